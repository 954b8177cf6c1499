//! Members with empty disks may vote until the first quorum and never after.

use crate::reconcile::fake_api::{CREATED, claim_path};
use crate::reconcile::test_cluster::{CLUSTER, TestCluster, size};
use k8s_openapi::jiff::SignedDuration;
use serde_json::{Value, json};

#[tokio::test]
async fn empty_disks_may_vote_until_the_first_quorum_and_never_after() {
    let cluster = TestCluster::new(size(3, 0));
    cluster.run(3).await;
    assert_eq!(cluster.empty_disk_voters(), "true");
    cluster.run(4).await;
    assert_eq!(cluster.empty_disk_voters(), "false");
    cluster.assert_restarts(0);
}

#[tokio::test]
async fn a_pause_before_the_first_quorum_does_not_keep_the_votes_of_empty_disks() {
    let mut cluster = TestCluster::new(size(3, 0));
    cluster.run(3).await;
    assert_eq!(cluster.empty_disk_voters(), "true");
    let zoo_cfg = cluster.config_file("zoo.cfg");

    cluster.set("paused", json!(true));
    cluster.set("config", json!({"maxClientCnxns": 9}));
    cluster.run(4).await;
    assert!(cluster.is_true("QuorumAvailable"));
    assert_eq!(cluster.empty_disk_voters(), "false");
    assert_eq!(cluster.config_file("zoo.cfg"), zoo_cfg);

    let writes = cluster.state().writes.len();
    cluster.run(3).await;
    cluster.assert_only_status_written_since(writes);

    cluster.set("paused", json!(false));
    cluster.settle_ready().await;
    assert!(cluster.config_file("zoo.cfg").contains("maxClientCnxns=9"));
}

#[tokio::test]
async fn a_paused_member_without_a_volume_or_other_members_keeps_the_vote_of_its_empty_disk() {
    let cluster = TestCluster::new(json!({"replicas": 1, "storage": {"type": "Ephemeral"}}));
    cluster.run(3).await;
    cluster.set("paused", json!(true));
    cluster.run(4).await;
    assert!(cluster.is_true("QuorumAvailable"));
    assert_eq!(cluster.empty_disk_voters(), "true");
}

/// A cluster of three with a volume of an earlier cluster of the same name.
fn with_older_volume() -> TestCluster {
    let cluster = TestCluster::new(size(3, 0));
    let claim = json!({"metadata": {"name": "data-demo-1", "creationTimestamp": "2025-01-01T00:00:00Z",
        "labels": {"zookeeper.ensemble.dev/cluster": "demo"}}});
    cluster.state().insert(&claim_path(1), claim);
    cluster
}

#[tokio::test]
async fn volumes_older_than_the_resource_forbid_empty_disks_to_vote() {
    let cluster = with_older_volume();
    cluster.run(3).await;
    assert_eq!(cluster.empty_disk_voters(), "false");
}

#[tokio::test]
async fn a_volume_from_a_snapshot_forbids_empty_disks_to_vote_whatever_its_age() {
    let cluster = with_older_volume();
    cluster.edit_object(&claim_path(1), |claim| {
        claim["metadata"]["creationTimestamp"] = json!(CREATED);
        claim["spec"]["dataSource"] = json!({"kind": "VolumeSnapshot", "name": "nightly"});
    });
    cluster.run(3).await;
    assert_eq!(cluster.empty_disk_voters(), "false");
}

#[tokio::test]
async fn a_volume_that_is_applied_together_with_the_resource_forbids_empty_disks_to_vote() {
    let cluster = with_older_volume();
    cluster.edit_object(&claim_path(1), |claim| {
        claim["metadata"]["creationTimestamp"] = json!(CREATED);
    });
    cluster.state().failing_pods = [0, 2].into();
    cluster.run(8).await;
    assert_eq!(cluster.empty_disk_voters(), "false");

    cluster.annotate("bootstrap", "true");
    cluster.run(3).await;
    assert_eq!(cluster.empty_disk_voters(), "true");
}

#[tokio::test]
async fn a_claim_of_a_person_is_not_deleted_while_it_waits_for_its_volume() {
    let cluster = with_older_volume();
    cluster.edit_object(&claim_path(1), |claim| {
        claim["metadata"]["labels"]["team"] = json!("a");
        claim["status"] = json!({"phase": "Pending"});
    });
    cluster.run(5).await;
    assert_eq!(cluster.object(&claim_path(1))["metadata"]["labels"]["team"], "a");
}

#[tokio::test]
async fn resizing_before_the_first_quorum_does_not_abandon_older_volumes() {
    let cluster = with_older_volume();
    cluster.state().failing_pods = [1, 2].into();
    cluster.run(5).await;
    cluster.set_spec(size(1, 0));
    cluster.run(5).await;
    assert_eq!(cluster.pod_count(), 3);
}

#[tokio::test]
async fn resizing_before_the_first_quorum_starts_a_new_ensemble_once_the_old_pods_are_gone() {
    for (from, to, failing_pods) in [(3, 1, [1, 2].as_slice()), (1, 3, &[0])] {
        let cluster = TestCluster::new(size(from, 0));
        cluster.state().failing_pods = failing_pods.iter().copied().collect();
        cluster.run(5).await;
        assert!(!cluster.is_true("QuorumAvailable"));
        cluster.set_spec(size(to, 0));
        // The certificate gets the names of new members first.
        cluster.reconcile().await.expect("the pass succeeds");
        for _ in 0..4 {
            cluster.reconcile().await.expect("the pass succeeds");
            assert_eq!(cluster.pod_count(), 0);
            // The old pods terminate slowly.
            let mut state = cluster.state();
            let pods = state.objects.iter_mut().filter(|(path, _)| path.contains("/pods/"));
            pods.for_each(|(_, pod)| pod["metadata"]["deletionTimestamp"] = json!(CREATED));
        }
        cluster.run(8).await;
        assert!(cluster.is_true("QuorumAvailable"), "{from} to {to}");
        assert_eq!(i32::try_from(cluster.pod_count()), Ok(to));
        // With two server lists at a time, two leaders could be elected.
        let history = cluster.state().ensemble.history.clone();
        assert_eq!(history.len(), 1, "{history:?}");
        assert_eq!(i32::try_from(history[0].len()), Ok(to));
    }
}

#[tokio::test]
async fn the_first_quorum_is_detected_and_reported_even_if_the_operator_cannot_reach_any_member() {
    let cluster = TestCluster::new(size(3, 0));
    cluster.state().unreachable = [1, 2, 3].into();
    cluster.run(4).await;
    assert_eq!(cluster.empty_disk_voters(), "false");
    let quorum = cluster.condition("QuorumAvailable");
    assert_eq!((quorum.status.as_str(), quorum.reason.as_str()), ("True", "ReadyMajority"));
    // At first, the cause may also be a node that has just failed.
    assert!(!cluster.is_true("Degraded"));
    cluster.run(70).await;
    let message = cluster.assert_degraded("MembersUnreachable");
    let advice = "Allow TCP 8080 and 2281 from the namespace operators";
    assert!(message.contains(advice), "{message}");
    // If the other members respond, one node is disconnected, and its member need not serve.
    cluster.state().unreachable = [3].into();
    cluster.run(70).await;
    assert!(!cluster.is_true("Degraded"));
    cluster.state().now += SignedDuration::from_mins(5);
    cluster.run(1).await;
    let message = cluster.assert_degraded("MembersUnreachable");
    assert!(message.contains("connect to demo-2,"), "{message}");
}

#[tokio::test]
async fn empty_disks_get_no_vote_after_the_loss_of_the_status() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    // A backup was restored without status, and two disks are lost.
    cluster.state().lose_quorum(&[1, 2]);
    cluster.edit(|resource| resource["status"] = Value::Null);
    for _ in 0..3 {
        cluster.run(1).await;
        assert_eq!(cluster.empty_disk_voters(), "false");
    }
    cluster.assert_degraded("QuorumLost");
}

#[tokio::test]
async fn an_ensemble_with_a_wrong_cluster_domain_forms_once_the_domain_is_corrected() {
    let mut cluster = TestCluster::new(size(3, 0));
    cluster.state().dns_domain = "svc.cluster.local".to_owned();
    // The others form the ensemble without this member.
    cluster.state().failing_pods = [2].into();
    cluster.settings.cluster_domain = "wrong.example".to_owned();
    cluster.replace_operator();
    cluster.run(10).await;
    assert!(!cluster.is_true("QuorumAvailable"));
    cluster.assert_restarts(0);
    cluster.settings.cluster_domain = "cluster.local".to_owned();
    cluster.replace_operator();
    cluster.run(10).await;
    assert!(cluster.is_true("QuorumAvailable"));
    cluster.assert_restarts(2);
}

#[tokio::test]
async fn an_ephemeral_member_may_vote_with_an_empty_disk_exactly_while_it_is_alone() {
    let spec = json!({"replicas": 1, "storage": {"type": "Ephemeral"}});
    let mut cluster = TestCluster::ready(spec).await;
    // The first member restarts once the others have joined.
    cluster.set("config", json!({"snapCount": 5000}));
    for replicas in [3, 1] {
        cluster.set("replicas", json!(replicas));
        for _ in 0..12 {
            cluster.run(1).await;
            let is_alone = !cluster.config_file("zoo.cfg").contains("server.2=")
                && !cluster.config_file("zoo.cfg").contains("server.3=");
            assert_eq!(cluster.empty_disk_voters(), is_alone.to_string());
        }
        cluster.settle_ready().await;
    }
}

/// A new resource with the volumes of a deleted cluster of three.
async fn recreated() -> TestCluster {
    let cluster = TestCluster::ready(size(3, 0)).await;
    let is_retained = |path: &str| path == CLUSTER || path.contains("/persistentvolumeclaims/");
    cluster.state().objects.retain(|path, _| is_retained(path));
    cluster.edit_object(&claim_path(0), |claim| {
        claim["metadata"]["creationTimestamp"] = json!("2025-01-01T00:00:00Z");
    });
    cluster.edit(|resource| {
        resource["metadata"]["uid"] = json!("another");
        resource["status"] = Value::Null;
    });
    cluster
}

async fn run_without_quorum(cluster: &TestCluster, empty_disks: &[u8]) {
    for _ in 0..6 {
        // The fake makes each new pod ready, even without a quorum.
        cluster.state().lose_quorum(empty_disks);
        cluster.run(1).await;
    }
}

#[tokio::test]
async fn a_cluster_that_is_recreated_with_too_few_members_starts_its_old_ones_and_then_shrinks() {
    let mut cluster = recreated().await;
    cluster.set_spec(size(1, 0));
    run_without_quorum(&cluster, &[]).await;
    cluster.settle_ready().await;
    assert_eq!(cluster.state().ensemble.roles.len(), 1);
}

#[tokio::test]
async fn a_cluster_that_is_recreated_with_a_minority_of_its_disks_recovers_with_consent() {
    let cluster = recreated().await;
    run_without_quorum(&cluster, &[2, 3]).await;
    cluster.assert_degraded("PreexistingVolumes");
    assert_eq!(cluster.empty_disk_voters(), "false");
    let consent = cluster.requested_consent().expect("a request for consent");
    cluster.annotate("recover-quorum", &consent);
    cluster.run(1).await;
    assert_eq!(cluster.empty_disk_voters(), "2");
    cluster.run(5).await;
    assert!(cluster.is_true("QuorumAvailable"));
}

#[tokio::test]
async fn objects_that_are_restored_from_before_a_growth_start_the_members_that_the_disk_needs() {
    let mut cluster = TestCluster::ready(size(1, 0)).await;
    let backup = cluster.state().objects.clone();
    cluster.set_spec(size(3, 0));
    cluster.settle_ready().await;
    cluster.state().remove_objects("/pods/");
    cluster.state().objects.extend(backup);
    cluster.touch();
    cluster.state().lose_quorum(&[]);
    cluster.run(1).await;
    assert_eq!(cluster.pod_count(), 3);
    cluster.settle_ready().await;
}
