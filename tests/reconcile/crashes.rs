//! Crashes of the operator before each of its writes, in every phase of a cluster's life.
//!
//! A write is a request that changes an object (also an Event or a status) or the ensemble. After a
//! crash, an operator without any state in memory continues.

use crate::reconcile::fake_api::{STATEFUL_SET, claim_path, pod_path};
use crate::reconcile::test_cluster::TestCluster;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use sha1::{Digest, Sha1};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Phase {
    Bootstrap,
    Roll,
    GrowVolumes,
    MoveVolumes,
    Upgrade,
    AddUsers,
    RotatePasswords,
    RecoverQuorum,
    ScaleUp,
    ScaleDown,
}

/// All phases in order. Each one starts where the previous one ended.
const PHASES: [Phase; 10] = [
    Phase::Bootstrap,
    Phase::Roll,
    Phase::GrowVolumes,
    Phase::MoveVolumes,
    Phase::Upgrade,
    Phase::AddUsers,
    Phase::RotatePasswords,
    Phase::RecoverQuorum,
    Phase::ScaleUp,
    Phase::ScaleDown,
];

/// The most passes, of a second each, that a crash may cost. If the operator crashes after it asked
/// the leader to hand over, the next operator gives the leader time to do so.
const EXTRA_PASSES_MAX: usize = 12;

fn new_cluster() -> TestCluster {
    let spec = json!({"replicas": 3, "storage": {"data": {"size": "1Gi"}}});
    let mut cluster = TestCluster::new(spec);
    install_release(&mut cluster, "0.1.0");
    cluster
}

fn install_release(cluster: &mut TestCluster, version: &str) {
    cluster.settings.default_image = format!("ensemble.dev/zabra:{version}");
    cluster.replace_operator();
}

fn resize(cluster: &TestCluster, voters: i32, observers: i32) {
    cluster.edit(|resource| {
        resource["spec"]["replicas"] = json!(voters);
        resource["spec"]["observers"] = json!({"replicas": observers});
    });
}

impl Phase {
    fn start(self, cluster: &mut TestCluster) {
        match self {
            Self::Bootstrap => {}
            Self::Roll => cluster.set("config", json!({"snapCount": 5000})),
            Self::GrowVolumes => cluster.set("storage", json!({"data": {"size": "2Gi"}})),
            Self::MoveVolumes => {
                let storage =
                    json!({"data": {"size": "1Gi"}, "log": {}, "mismatchPolicy": "Replace"});
                cluster.set("storage", storage);
            }
            Self::Upgrade => install_release(cluster, "0.2.0"),
            Self::AddUsers => {
                cluster.put_secret("alice-zk", "password", "first");
                let users = json!([{"name": "alice", "passwordSecretRef": {"name": "alice-zk"}}]);
                cluster.set("auth", json!({"users": users}));
            }
            Self::RotatePasswords => {
                cluster.put_secret("alice-zk", "password", "second");
                cluster.put_secret("demo-superuser", "password", "rotated");
                cluster.touch();
            }
            Self::RecoverQuorum => {
                cluster.state().lose_quorum(&[1, 2]);
                cluster.state().consents_to_data_loss = true;
                cluster.touch();
            }
            Self::ScaleUp => resize(cluster, 5, 1),
            Self::ScaleDown => resize(cluster, 1, 0),
        }
    }

    /// Panics unless the cluster is as the phase asks.
    fn assert_completed(self, cluster: &TestCluster) {
        cluster.assert_ready();
        assert!(!cluster.is_true("Degraded"), "{self:?}");
        let spec = cluster.resource().spec;
        let pods =
            u64::try_from(spec.replicas + spec.observers.map_or(0, |observers| observers.replicas))
                .expect("a size");
        assert_eq!(cluster.pod_count(), pods);
        assert_eq!(cluster.state().ensemble.roles.len() as u64, pods);
        assert_eq!(cluster.empty_disk_voters(), "false");
        let set = cluster.object(STATEFUL_SET);
        let mut pods =
            cluster.pod_indexes().into_iter().map(|ordinal| cluster.object(&pod_path(ordinal)));
        match self {
            Self::Bootstrap | Self::ScaleUp | Self::ScaleDown => {}
            Self::Roll | Self::AddUsers => {
                let config_hash = |object: &Value| {
                    object["metadata"]["annotations"]["zookeeper.ensemble.dev/config-hash"].clone()
                };
                let newest = config_hash(&set["spec"]["template"]);
                assert!(pods.all(|pod| config_hash(&pod) == newest));
            }
            Self::GrowVolumes | Self::MoveVolumes => {
                let size = if self == Self::GrowVolumes { "2Gi" } else { "1Gi" };
                let template = set["spec"]["volumeClaimTemplates"][0].clone();
                let claims = (0..3).map(|ordinal| cluster.object(&claim_path(ordinal)));
                for claim in claims.chain([template]) {
                    assert_eq!(claim["spec"]["resources"]["requests"]["storage"], size);
                }
            }
            Self::Upgrade => {
                for pod in pods {
                    let image = &pod["spec"]["containers"][0]["image"];
                    assert_eq!(image, "ensemble.dev/zabra:0.2.0");
                }
            }
            Self::RotatePasswords => {
                let users = cluster.secret("demo-auth", "users");
                assert!(users.ends_with("\nalice=second\n"));
                let digest = STANDARD.encode(Sha1::digest("super:rotated"));
                let stored = cluster.secret("demo-auth", "superDigest");
                assert_eq!(stored, format!("super:{digest}"));
            }
            Self::RecoverQuorum => {
                assert!(cluster.state().ensemble.empty_disks.is_empty());
                assert!(cluster.is_true("QuorumAvailable"));
            }
        }
    }

    /// The least number of writes. With fewer, the test would not cover the phase.
    fn writes_min(self) -> usize {
        match self {
            Self::Bootstrap => 16,
            Self::Roll | Self::Upgrade | Self::AddUsers => 18,
            Self::GrowVolumes => 15,
            Self::MoveVolumes => 25,
            Self::RotatePasswords => 3,
            Self::RecoverQuorum => 9,
            Self::ScaleUp => 20,
            Self::ScaleDown => 30,
        }
    }
}

/// Runs the phase. For each of its writes, the operator of a copy of the cluster crashes before that
/// write.
async fn crash_before_each_write(phase: Phase) {
    let mut cluster = new_cluster();
    for earlier in PHASES.into_iter().take_while(|earlier| *earlier != phase) {
        earlier.start(&mut cluster);
        cluster.settle().await;
        earlier.assert_completed(&cluster);
    }
    phase.start(&mut cluster);
    let (mut writes, mut passes, mut slowest) = (0, 0, 0);
    loop {
        let before = cluster.fork();
        cluster.state().writes_left = Some(usize::MAX);
        let is_settled = cluster.run_once().await;
        let left = cluster.state().writes_left.take();
        let written = usize::MAX - left.expect("the writes are counted");
        for first in 0..written {
            let mut crashed = before.fork();
            crashed.state().writes_left = Some(first);
            // Succeeds if only an Event is missing.
            let _ = crashed.reconcile().await;
            crashed.state().writes_left = None;
            crashed.replace_operator();
            slowest = slowest.max(passes + crashed.settle().await);
            phase.assert_completed(&crashed);
        }
        writes += written;
        if is_settled {
            break;
        }
        passes += 1;
    }
    phase.assert_completed(&cluster);
    assert!(
        slowest <= passes + EXTRA_PASSES_MAX,
        "{phase:?} takes {passes} passes, but {slowest} after a crash"
    );
    println!("{phase:?}: the operator crashed before each of {writes} writes");
    assert!(writes >= phase.writes_min(), "{phase:?} has only {writes} writes");
}

#[tokio::test]
async fn a_new_ensemble_forms_despite_a_crash_before_any_write() {
    crash_before_each_write(Phase::Bootstrap).await;
}

#[tokio::test]
async fn a_roll_completes_despite_a_crash_before_any_write() {
    crash_before_each_write(Phase::Roll).await;
}

#[tokio::test]
async fn volumes_grow_despite_a_crash_before_any_write() {
    crash_before_each_write(Phase::GrowVolumes).await;
}

#[tokio::test]
async fn an_upgrade_completes_despite_a_crash_before_any_write() {
    crash_before_each_write(Phase::Upgrade).await;
}

#[tokio::test]
async fn users_are_added_despite_a_crash_before_any_write() {
    crash_before_each_write(Phase::AddUsers).await;
}

#[tokio::test]
async fn passwords_change_despite_a_crash_before_any_write() {
    crash_before_each_write(Phase::RotatePasswords).await;
}

#[tokio::test]
async fn a_lost_quorum_is_recovered_despite_a_crash_before_any_write() {
    crash_before_each_write(Phase::RecoverQuorum).await;
}

#[tokio::test]
async fn every_phase_completes_although_the_operator_crashes_after_every_few_writes() {
    for writes in [2, 3, 5] {
        let mut cluster = new_cluster();
        for phase in PHASES {
            phase.start(&mut cluster);
            for turn in 0.. {
                assert!(turn < 50, "{phase:?} does not end with crashes after {writes} writes");
                cluster.state().writes_left = Some(writes);
                let result = cluster.reconcile().await;
                if result.is_err() {
                    cluster.replace_operator();
                }
                cluster.tick();
                if result.is_ok_and(|delay| delay.as_secs() >= 30) {
                    break;
                }
            }
            cluster.state().writes_left = None;
            cluster.settle().await;
            phase.assert_completed(&cluster);
        }
    }
}

/// `cargo xtask test` leaves these out.
mod full {
    use super::*;

    #[tokio::test]
    async fn volumes_are_replaced_despite_a_crash_before_any_write() {
        crash_before_each_write(Phase::MoveVolumes).await;
    }

    #[tokio::test]
    async fn members_are_added_despite_a_crash_before_any_write() {
        crash_before_each_write(Phase::ScaleUp).await;
    }

    #[tokio::test]
    async fn members_are_removed_despite_a_crash_before_any_write() {
        crash_before_each_write(Phase::ScaleDown).await;
    }
}
