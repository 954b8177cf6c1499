//! The operator with pods and elections that take time. Generated histories contain faults, stale
//! reads, crashes between two writes, membership changes, a second operator, and restores of Kubernetes.
//!
//! Safety, which the fake API and [`reconcile`] check:
//! - No restart whose preconditions hold loses the quorum, and the leader restarts last.
//! - No membership change loses the quorum or changes two votes.
//! - No pod is deleted for good while its member is in the ensemble.
//! - No claim is deleted unless its member was removed, or a majority of the voters keeps its data.
//! - Once empty disks have lost their vote, they do not get it back.
//!
//! Liveness: once faults stop and the spec can be satisfied, exactly the spec's members serve, each
//! with its role and the newest template.

use crate::reconcile::fake_api::{
    CONFIG_MAP, OBSERVER_SET, OBSERVERS, STATEFUL_SET, State, claim_path, pod_path,
};
use crate::reconcile::test_cluster::{CLUSTER, TestCluster};
use proptest::prelude::*;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use zabra_operator::crd::names::{ANNOTATION_ADOPT, ANNOTATION_RESTART_POD};
use zk_protocol::server_list::Role;

#[derive(Clone, Debug)]
enum Event {
    Tick(u8),
    /// A new operator reads the state of `age` events ago. It may crash after some writes.
    Reconcile {
        age: usize,
        writes: Option<usize>,
    },
    /// Something happens to a pod. The number is reduced to an ordinal.
    Pod(PodEvent, u8),
    /// The pods get a new template, from which the server may be unable to start.
    ChangeTemplate {
        works: bool,
    },
    /// The pods get a new label and more memory, which need no restart.
    Resize,
    StallController(u8),
    /// The spec gets these numbers of voters and observers.
    Scale(u8, u8),
    /// The spec gets smaller volumes, which replace the current ones.
    ShrinkVolumes,
    /// All objects are created again, with new UIDs and without status.
    RecreateObjects,
}

#[derive(Clone, Copy, Debug)]
enum PodEvent {
    Delete,
    CrashServer,
    CrashSidecar,
    RepairSidecar,
    Disconnect,
    Reconnect,
    RequestRestart,
    /// The member loses its disk and its pod.
    LoseDisk,
}

fn events() -> impl Strategy<Value = Vec<Event>> {
    let reconcile = |ages| {
        // Other writes may precede the announcement of a restart. Each of the three counts ends a
        // tenth of the passes, so a tenth of the restarts crash between announcement and deletion.
        (ages, prop::option::weighted(0.3, 1_usize..4))
            .prop_map(|(age, writes)| Event::Reconcile { age, writes })
    };
    let pod = |event| any::<u8>().prop_map(move |number| Event::Pod(event, number));
    let event = prop_oneof![
        6 => (1_u8..15).prop_map(Event::Tick),
        12 => reconcile(0_usize..2),
        3 => reconcile(0_usize..12),
        1 => pod(PodEvent::Delete),
        1 => pod(PodEvent::CrashServer),
        2 => pod(PodEvent::CrashSidecar),
        1 => pod(PodEvent::RepairSidecar),
        1 => pod(PodEvent::Disconnect),
        1 => pod(PodEvent::Reconnect),
        1 => pod(PodEvent::RequestRestart),
        1 => pod(PodEvent::LoseDisk),
        2 => prop::bool::weighted(0.75).prop_map(|works| Event::ChangeTemplate { works }),
        1 => (1_u8..20).prop_map(Event::StallController),
        2 => (0_u8..8, 0_u8..3).prop_map(|(voters, observers)| Event::Scale(voters, observers)),
        1 => Just(Event::ShrinkVolumes),
        2 => Just(Event::Resize),
        1 => Just(Event::RecreateObjects),
    ];
    prop::collection::vec(event, 1..120)
}

fn new_cluster(voters: u8, observers: u8) -> TestCluster {
    let overrides = json!({"spec": {"containers": [{"name": "sidecar", "image": "sidecar"}]}});
    // A member that was scaled in returns with an empty disk.
    let spec = json!({"replicas": voters, "observers": {"replicas": observers},
        "pod": {"overrides": overrides}, "storage": {"retention": {"whenScaled": "Delete", "whenDeleted": "Delete"}}});
    let cluster = TestCluster::new(spec);
    cluster.state().delays();
    cluster
}

async fn ready_cluster(voters: u8) -> TestCluster {
    let mut cluster = new_cluster(voters, 0);
    settle(&mut cluster).await;
    cluster
}

fn change_template(cluster: &TestCluster, works: bool) {
    let number = cluster.state().next_resource_version();
    cluster.set("config", json!({"snapCount": number}));
    cluster.set("image", if works { Value::Null } else { json!("crashes") });
}

fn scale(cluster: &TestCluster, voters: u8, observers: u8) {
    cluster.set("replicas", json!(voters));
    cluster.set("observers", json!({"replicas": observers}));
}

/// Lets a new operator reconcile once. It reads `earlier` if that is given, and crashes after `writes`.
async fn reconcile(cluster: &mut TestCluster, earlier: Option<Arc<State>>, writes: Option<usize>) {
    let may_fail = earlier.is_some() || writes.is_some();
    let resource = match &earlier {
        Some(state) => serde_json::from_value(state.objects[CLUSTER].clone()).expect("a resource"),
        None => cluster.resource(),
    };
    let before = cluster.state().ensemble.voters();
    let had_quorum = cluster.object(CONFIG_MAP)["data"]["formed"].is_string();
    cluster.state().stale_reads = earlier;
    cluster.state().writes_left = writes;
    cluster.replace_operator();
    let result = cluster.reconcile_resource(&resource).await;
    assert!(may_fail || result.is_ok(), "{result:?}");
    cluster.state().stale_reads = None;
    cluster.state().writes_left = None;

    assert!(!had_quorum || cluster.empty_disk_voters() == "false");
    let ensemble = cluster.state().ensemble.clone();
    for (id, role) in &ensemble.roles {
        let set = cluster.object(if *role == Role::Observer { OBSERVER_SET } else { STATEFUL_SET });
        // A StatefulSet is missing while it is recreated, and has no pods in a stopped ensemble.
        let pods = set["spec"]["replicas"].as_u64().filter(|pods| *pods > 0);
        let ordinal = (u64::from(*id) - 1) % OBSERVERS;
        assert!(pods.is_none_or(|pods| ordinal < pods), "{pods:?} pods for {:?}", ensemble.roles);
    }
    let after = ensemble.voters();
    let changed = (1..=9).filter(|id| before.contains(id) != after.contains(id));
    assert!(changed.count() <= 1, "the voters changed from {before:?} to {after:?}");
}

/// Reconciles once in each tick.
async fn run(cluster: &mut TestCluster, ticks: usize) {
    for _ in 0..ticks {
        reconcile(cluster, None, None).await;
        cluster.tick();
    }
}

/// Runs until the cluster is as the spec asks. Most of the time passes while pods start, so the
/// operator reconciles only in every third tick.
async fn settle(cluster: &mut TestCluster) {
    for _ in 0..1000 {
        reconcile(cluster, None, None).await;
        if is_as_specified(cluster) {
            return;
        }
        (0..3).for_each(|_| cluster.tick());
    }
    panic!("the cluster never settles: {:#?}", cluster.status());
}

fn is_as_specified(cluster: &TestCluster) -> bool {
    let spec = cluster.resource().spec;
    let count = |count: i32| u8::try_from(count).expect("few");
    let voters = (1..=count(spec.replicas)).map(|id| (id, Role::Participant));
    let observers = 101..101 + count(spec.observers.map_or(0, |observers| observers.replicas));
    let roles: BTreeMap<u8, Role> =
        voters.chain(observers.map(|id| (id, Role::Observer))).collect();
    let size =
        if spec.replicas >= 3 { spec.storage.and_then(|storage| storage.data?.size) } else { None };
    let has_size = |id: &u8| {
        let claim = cluster.object(&claim_path(u64::from(*id) - 1));
        size.iter().all(|size| claim["spec"]["resources"]["requests"]["storage"] == size.0)
    };
    let has_volumes = roles.keys().all(has_size);
    let is_idle = cluster.condition("Progressing").reason == "UpToDate";
    let state = cluster.state();
    let pods = || state.objects.iter().filter(|(path, _)| path.contains("/pods/"));
    is_idle
        && has_volumes
        && state.ensemble.roles == roles
        && state.serving().0.iter().eq(roles.keys())
        && roles.keys().all(|id| state.is_up_to_date(*id))
        && pods().count() == roles.len()
        && pods().all(|(_, pod)| pod["metadata"]["annotations"][ANNOTATION_RESTART_POD].is_null())
}

/// Runs a history, then repairs all faults and waits until the cluster is as the spec asks.
async fn run_history(cluster: &mut TestCluster, events: &[Event]) {
    let mut states = Vec::new();
    for event in events {
        states.push(Arc::new(cluster.state().clone()));
        match *event {
            Event::Tick(ticks) => (0..ticks).for_each(|_| cluster.tick()),
            Event::Reconcile { age, writes } => {
                let earlier = &states[states.len().saturating_sub(age + 1)];
                reconcile(cluster, (age > 0).then(|| earlier.clone()), writes).await;
            }
            Event::Pod(event, number) => affect_pod(cluster, event, number),
            Event::ChangeTemplate { works } => change_template(cluster, works),
            Event::StallController(ticks) => cluster.state().delays().controller_stall = ticks,
            Event::Scale(voters, observers) => scale(cluster, voters, observers),
            Event::RecreateObjects => {
                recreate_objects(cluster);
                // No operator of the old Kubernetes writes to the new one.
                states.clear();
            }
            Event::Resize => cluster.edit(|resource| {
                let memory = format!("{}Gi", resource["metadata"]["generation"]);
                resource["spec"]["pod"]["labels"] = json!({"memory": memory});
                resource["spec"]["pod"]["resources"] = json!({"limits": {"memory": memory}});
            }),
            Event::ShrinkVolumes => cluster.edit(|resource| {
                let size = 10_000 - resource["metadata"]["generation"].as_i64().expect("a number");
                resource["spec"]["storage"]["data"] = json!({"size": format!("{size}Mi")});
                resource["spec"]["storage"]["mismatchPolicy"] = json!("Replace");
            }),
        }
    }
    if cluster.resource().spec.replicas == 0 {
        cluster.set("replicas", json!(3));
    }
    cluster.state().unreachable.clear();
    cluster.state().failing_sidecars.clear();
    cluster.state().ensemble.empty_disks.clear();
    change_template(cluster, true);
    settle(cluster).await;
}

/// Restores all objects but the pods as Velero does, and hands them to the new resource as its status asks.
fn recreate_objects(cluster: &TestCluster) {
    let mut state = cluster.state();
    let mut objects = std::mem::take(&mut state.objects);
    objects.retain(|path, object| {
        !path.contains("/pods/") && object["metadata"]["deletionTimestamp"].is_null()
    });
    state.delays = Some(Default::default());
    state.faults += 1;

    for (path, mut object) in objects {
        object["status"] = Value::Null;
        object["metadata"]["ownerReferences"] = Value::Null;
        if path.contains("claims/") {
            // Volumes come first, and Kubernetes binds them at once.
            object["metadata"]["creationTimestamp"] = json!("2025-12-31T23:59:00Z");
            object["status"] = json!({"phase": "Bound"});
        } else if path != CLUSTER {
            object["metadata"]["annotations"][ANNOTATION_ADOPT] = json!("demo");
        }
        state.insert(&path, object);
    }
}

fn affect_pod(cluster: &TestCluster, event: PodEvent, number: u8) {
    let pods = cluster.pod_indexes();
    let ordinal = pods.get(usize::from(number) % pods.len().max(1)).copied().unwrap_or(0);
    let id = u8::try_from(ordinal + 1).expect("few");
    let mut state = cluster.state();
    let delete = |state: &mut State| state.faults += usize::from(state.delete_pod(ordinal, 1));
    match event {
        PodEvent::Delete => delete(&mut state),
        PodEvent::CrashServer => state.crash_server(ordinal),
        PodEvent::CrashSidecar => drop(state.failing_sidecars.insert(ordinal)),
        PodEvent::RepairSidecar => drop(state.failing_sidecars.remove(&ordinal)),
        PodEvent::Disconnect => drop(state.unreachable.insert(id)),
        PodEvent::Reconnect => drop(state.unreachable.remove(&id)),
        PodEvent::RequestRestart => state.update(&pod_path(ordinal), |pod| {
            pod["metadata"]["annotations"][ANNOTATION_RESTART_POD] = json!("yes");
        }),
        PodEvent::LoseDisk => {
            // The operator does not recover from a majority of lost disks without a person.
            let voters = state.ensemble.voters();
            // It may not have seen this loss when it replaces another disk.
            let is_moving = state.objects[CLUSTER]["spec"]["storage"]["mismatchPolicy"].is_string();
            if voters.len() > 1
                && !is_moving
                && !voters.iter().any(|id| state.ensemble.empty_disks.contains(id))
            {
                state.ensemble.empty_disks.insert(id);
                delete(&mut state);
            }
        }
    }
}

/// The ordinals of the pods whose server crashes at its start.
fn crashing(cluster: &TestCluster) -> Vec<u64> {
    let crashes = |ordinal: &u64| {
        let server = &cluster.object(&pod_path(*ordinal))["status"]["containerStatuses"][0];
        server["state"]["waiting"]["reason"] == "CrashLoopBackOff"
    };
    cluster.pod_indexes().into_iter().filter(crashes).collect()
}

fn serving_count(cluster: &TestCluster) -> usize {
    cluster.state().serving().0.len()
}

#[track_caller]
fn assert_blocked_by(cluster: &TestCluster, predicate: &str) {
    let blocked = cluster.blocked_by();
    assert!(blocked.iter().any(|by| by == predicate), "{blocked:?}");
}

/// The number of generated histories: 60, or PROPTEST_CASES.
fn history_count() -> u32 {
    std::env::var("PROPTEST_CASES").ok().and_then(|cases| cases.parse().ok()).unwrap_or(60)
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, cases: history_count(), ..ProptestConfig::default() })]

    #[test]
    fn no_history_of_faults_makes_the_planner_take_the_quorum_away_and_every_one_ends_well(
        voters in 1_u8..8,
        observers in 0_u8..3,
        events in events(),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime.block_on(async { run_history(&mut new_cluster(voters, observers), &events).await });
    }
}

#[tokio::test]
async fn the_simulation_checks_most_restarts() {
    // If no restart were checked, the property test would pass with any planner.
    let mut events = Vec::new();
    for round in 0..40 {
        events.extend([Event::Reconcile { age: 0, writes: None }, Event::Tick(5)]);
        if round == 20 {
            events.push(Event::ChangeTemplate { works: true });
        }
    }
    let mut cluster = new_cluster(5, 0);
    run_history(&mut cluster, &events).await;
    assert!(cluster.state().safety_checks >= 5);
}

#[tokio::test]
async fn an_ensemble_that_formed_unobserved_and_lost_its_pod_does_not_bootstrap_again() {
    let mut events = vec![Event::StallController(5)];
    events.extend(vec![Event::Reconcile { age: 0, writes: None }; 3]);
    events.extend([Event::Tick(12), Event::Reconcile { age: 0, writes: None }, Event::Scale(1, 1)]);
    events.extend([Event::Pod(PodEvent::Delete, 0), Event::StallController(3)]);
    run_history(&mut new_cluster(1, 0), &events).await;
}

/// The StatefulSet is recreated before the first quorum is stored.
#[tokio::test]
async fn an_ensemble_that_formed_unobserved_and_was_stopped_starts_with_its_old_members() {
    use Event::{ChangeTemplate, Reconcile, Scale, ShrinkVolumes, Tick};
    let pass = |age, writes| Reconcile { age, writes };
    let mut events = vec![pass(1, None), ChangeTemplate { works: true }, pass(1, None)];
    events.extend([ShrinkVolumes, pass(1, None), Tick(14), pass(0, Some(3)), pass(10, Some(1))]);
    events.extend([Scale(0, 2), Tick(0), pass(1, None)]);
    run_history(&mut new_cluster(5, 0), &events).await;
}

/// Its zoo.cfg lists no server meanwhile.
#[tokio::test]
async fn an_ensemble_that_was_stopped_before_its_first_quorum_starts() {
    use Event::{ChangeTemplate, Pod, Reconcile, Scale, Tick};
    let pass = |age, writes| Reconcile { age, writes };
    let mut events =
        vec![Scale(0, 2), pass(1, None), pass(0, None), pass(1, Some(2)), pass(1, Some(2))];
    events.extend([
        Scale(0, 0),
        pass(0, Some(2)),
        Pod(PodEvent::Delete, 99),
        ChangeTemplate { works: true },
    ]);
    events.extend([pass(4, Some(1)), pass(2, Some(2)), pass(1, None), pass(1, None), Scale(3, 2)]);
    events.extend([pass(0, None), Scale(2, 1), pass(1, None), pass(0, None), Tick(9)]);
    run_history(&mut new_cluster(1, 0), &events).await;
}

/// The operator crashes between the deletions of a claim and of its pod.
#[tokio::test]
async fn a_voter_whose_claim_is_being_deleted_does_not_count_for_the_next_replacement() {
    use Event::{Pod, Reconcile, ShrinkVolumes, Tick};
    let pass = |age, writes| Reconcile { age, writes };
    let mut events = vec![Tick(1), ShrinkVolumes, pass(0, None), pass(0, None), Tick(1)];
    events.extend([ShrinkVolumes, pass(0, Some(1)), pass(2, None), Tick(3), pass(0, None)]);
    events.extend([Pod(PodEvent::CrashSidecar, 0), Tick(8), pass(0, None)]);
    events.extend([Pod(PodEvent::Disconnect, 12), Tick(12), Pod(PodEvent::Reconnect, 93)]);
    events.extend([Pod(PodEvent::CrashSidecar, 187), pass(4, None), pass(0, None), Tick(14)]);
    events.extend([pass(0, None), ShrinkVolumes, pass(1, Some(3))]);
    run_history(&mut new_cluster(4, 1), &events).await;
}

#[tokio::test]
async fn a_roll_without_faults_restarts_each_member_once_and_the_leader_last() {
    for voters in 1..8 {
        let mut cluster = ready_cluster(voters).await;
        cluster.assert_restarts(0);
        change_template(&cluster, true);
        settle(&mut cluster).await;
        let (restarts, count) = (cluster.restarts(), usize::from(voters));
        let pods: BTreeSet<_> = restarts.iter().map(|note| note.split(' ').next()).collect();
        assert_eq!([restarts.len(), pods.len()], [count; 2], "{restarts:?}");
        assert!(
            restarts[..count - 1].iter().all(|note| note.contains(", follower)")),
            "{restarts:?}"
        );
    }
}

#[tokio::test]
async fn a_roll_restarts_every_member_despite_crashing_sidecars() {
    let mut cluster = ready_cluster(3).await;
    // They crash in every pod, before its restart and afterwards.
    cluster.state().failing_sidecars = [0, 1, 2].into();
    change_template(&cluster, true);
    settle(&mut cluster).await;
    cluster.assert_restarts(3);
}

#[tokio::test]
async fn a_roll_that_breaks_a_sidecar_stops_after_one_pod() {
    let mut cluster = ready_cluster(3).await;
    change_template(&cluster, true);
    for _ in 0..200 {
        run(&mut cluster, 1).await;
        let restarts = cluster.restarts();
        let is_restarted = |ordinal: &u64| restarts.concat().contains(&format!("demo-{ordinal} "));
        cluster.state().failing_sidecars = (0..3).filter(is_restarted).collect();
    }
    cluster.assert_restarts(1);
    cluster.state().failing_sidecars.clear();
    settle(&mut cluster).await;
}

#[tokio::test]
async fn one_becomes_three_becomes_five_and_one_again_one_vote_at_a_time() {
    let mut cluster = ready_cluster(1).await;
    for (voters, observers) in [(3, 0), (5, 0), (3, 2), (5, 1), (3, 0), (1, 0)] {
        let start = cluster.state().now;
        scale(&cluster, voters, observers);
        settle(&mut cluster).await;
        assert!(cluster.state().now.duration_since(start).as_secs() < 500);
    }
}

#[tokio::test]
async fn a_lost_member_can_be_removed_while_a_roll_waits_for_it() {
    let mut cluster = ready_cluster(5).await;
    cluster.state().keep_pending(4);
    change_template(&cluster, true);
    scale(&cluster, 4, 0);
    settle(&mut cluster).await;
}

#[tokio::test]
async fn scale_in_removes_lost_voters_first_and_the_leader_last() {
    let mut cluster = ready_cluster(5).await;
    // The node of two members is down. If server 5 were removed first, two of four voters would serve.
    cluster.state().ensemble.leader = Some(5);
    for ordinal in [2, 3] {
        cluster.state().keep_pending(ordinal);
    }
    scale(&cluster, 3, 0);
    run(&mut cluster, 200).await;
    let history = cluster.state().ensemble.history.clone();
    let members =
        Vec::from_iter(history.into_iter().map(|roles| Vec::from_iter(roles.into_keys())));
    assert_eq!(members, [vec![1, 2, 3, 4, 5], vec![1, 2, 3, 5], vec![1, 2, 3]]);
    assert_eq!(serving_count(&cluster), 2);
}

#[tokio::test]
async fn a_roll_that_waits_for_a_terminating_pod_reports_it() {
    let mut cluster = ready_cluster(1).await;
    change_template(&cluster, true);
    while cluster.restarts().is_empty() {
        run(&mut cluster, 1).await;
    }
    reconcile(&mut cluster, None, None).await;
    assert_eq!(cluster.blocked_by(), ["EveryPodIsThere"]);
}

/// `cargo xtask test` leaves these out.
mod full {
    use super::*;

    #[tokio::test]
    async fn a_newcomer_that_cannot_run_from_the_newest_template_holds_a_roll_up() {
        let mut cluster = ready_cluster(3).await;
        scale(&cluster, 4, 0);
        while cluster.object(&pod_path(3)).is_null() {
            run(&mut cluster, 1).await;
        }
        change_template(&cluster, false);
        run(&mut cluster, 300).await;
        assert_eq!(crashing(&cluster), [3], "no voter was restarted");
        assert_blocked_by(&cluster, "RestartedMembersAreBack");
        change_template(&cluster, true);
        settle(&mut cluster).await;
    }

    #[tokio::test]
    async fn a_bad_configuration_costs_one_member_and_its_correction_brings_it_back() {
        let mut cluster = ready_cluster(3).await;
        change_template(&cluster, false);
        run(&mut cluster, 600).await;
        assert_eq!((crashing(&cluster).len(), serving_count(&cluster)), (1, 2));
        assert_blocked_by(&cluster, "RestartedMembersAreBack");
        change_template(&cluster, true);
        settle(&mut cluster).await;
    }
}
