//! The operator with pods and elections that take time. Generated histories contain faults, stale
//! reads, crashes between two writes, membership changes and a second operator.
//!
//! Safety, which the fake API and [`Simulation::reconcile`] check:
//! - No restart whose preconditions hold loses the quorum, and the leader restarts last.
//! - No membership change loses the quorum or changes two votes.
//! - No pod is deleted for good while its member is in the ensemble.
//!
//! Liveness: once faults stop and the spec can be satisfied, exactly the spec's members serve, each
//! with its role and the newest template.

use crate::reconcile::fake_api::{STATEFUL_SET, State, pod_path};
use crate::reconcile::test_cluster::{CLUSTER, TestCluster};
use proptest::prelude::*;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;
use zookeeper_operator::crd::names::ANNOTATION_RESTART_POD;
use zookeeper_operator::spec::Role;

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
    StallController(u8),
    /// The spec gets these numbers of voters and observers.
    Scale(u8, u8),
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
        // The first write is often that of the status.
        (ages, prop::option::weighted(0.1, 1_usize..4))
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
        2 => (1_u8..8, 0_u8..3).prop_map(|(voters, observers)| Event::Scale(voters, observers)),
    ];
    prop::collection::vec(event, 1..120)
}

struct Simulation {
    cluster: TestCluster,
}

impl Simulation {
    fn new(voters: u8, observers: u8) -> Self {
        let overrides = json!({"spec": {"containers": [{"name": "sidecar", "image": "sidecar"}]}});
        let spec =
            json!({"replicas": voters, "observers": observers, "pod": {"overrides": overrides}});
        let cluster = TestCluster::new(spec);
        cluster.state().delays();
        Self { cluster }
    }

    async fn ready(voters: u8) -> Self {
        let mut simulation = Self::new(voters, 0);
        simulation.settle().await;
        simulation
    }

    fn change_template(&self, works: bool) {
        let number = self.cluster.state().next_resource_version();
        self.cluster.set("config", json!({"snapCount": number}));
        self.cluster.set("image", if works { Value::Null } else { json!("crashes") });
    }

    fn scale(&self, voters: u8, observers: u8) {
        self.cluster.set("replicas", json!(voters));
        self.cluster.set("observers", json!(observers));
    }

    /// The StatefulSet's number of replicas.
    fn pod_count(&self) -> u64 {
        self.cluster.object(STATEFUL_SET)["spec"]["replicas"].as_u64().unwrap_or(0)
    }

    /// Lets a new operator reconcile once. It reads `earlier` if that is given, and crashes after `writes`.
    async fn reconcile(&mut self, earlier: Option<Arc<State>>, writes: Option<usize>) {
        let may_fail = earlier.is_some() || writes.is_some();
        let resource = match &earlier {
            Some(state) => {
                serde_json::from_value(state.objects[CLUSTER].clone()).expect("a resource")
            }
            None => self.cluster.resource(),
        };
        let before = self.cluster.state().ensemble.voters();
        self.cluster.state().stale_reads = earlier;
        self.cluster.state().writes_left = writes;
        self.cluster.replace_operator();
        let result = self.cluster.operator.reconcile(&resource).await;
        assert!(may_fail || result.is_ok(), "{result:?}");
        self.cluster.state().stale_reads = None;
        self.cluster.state().writes_left = None;

        let pods = self.pod_count();
        let ensemble = self.cluster.state().ensemble.clone();
        let has_pod = |id: &u8| u64::from(*id) <= pods;
        assert!(ensemble.roles.keys().all(has_pod), "{pods} pods for {:?}", ensemble.roles);
        let after = ensemble.voters();
        let changed = (1..=9).filter(|id| before.contains(id) != after.contains(id));
        assert!(changed.count() <= 1, "the voters changed from {before:?} to {after:?}");
    }

    /// Reconciles once in each tick.
    async fn run(&mut self, ticks: usize) {
        for _ in 0..ticks {
            self.reconcile(None, None).await;
            self.cluster.tick();
        }
    }

    /// Runs until the cluster is as the spec asks. Most of the time passes while pods start, so the
    /// operator reconciles only in every third tick.
    async fn settle(&mut self) {
        for _ in 0..1000 {
            self.reconcile(None, None).await;
            if self.is_as_specified() {
                return;
            }
            (0..3).for_each(|_| self.cluster.tick());
        }
        panic!("the cluster never settles: {:#?}", self.cluster.status());
    }

    fn is_as_specified(&self) -> bool {
        let spec = self.cluster.resource().spec;
        let role =
            |id| if i32::from(id) <= spec.replicas { Role::Participant } else { Role::Observer };
        let count = u8::try_from(spec.replicas + spec.observers.unwrap_or(0)).expect("few");
        let is_idle = self.cluster.condition("Progressing").reason == "UpToDate";
        let state = self.cluster.state();
        let pods = || state.objects.iter().filter(|(path, _)| path.contains("/pods/"));
        is_idle
            && state.ensemble.roles == (1..=count).map(|id| (id, role(id))).collect()
            && state.serving().0.into_iter().eq(1..=count)
            && (1..=count).all(|id| state.is_up_to_date(id))
            && pods().count() == usize::from(count)
            && pods()
                .all(|(_, pod)| pod["metadata"]["annotations"][ANNOTATION_RESTART_POD].is_null())
    }

    /// Runs a history, then repairs all faults and waits until the cluster is as the spec asks.
    async fn run_history(&mut self, events: &[Event]) {
        let mut states = Vec::new();
        for event in events {
            states.push(Arc::new(self.cluster.state().clone()));
            match *event {
                Event::Tick(ticks) => (0..ticks).for_each(|_| self.cluster.tick()),
                Event::Reconcile { age, writes } => {
                    let earlier = &states[states.len().saturating_sub(age + 1)];
                    self.reconcile((age > 0).then(|| earlier.clone()), writes).await;
                }
                Event::Pod(event, number) => self.affect_pod(event, number),
                Event::ChangeTemplate { works } => self.change_template(works),
                Event::StallController(ticks) => {
                    self.cluster.state().delays().controller_stall = ticks
                }
                Event::Scale(voters, observers) => self.scale(voters, observers),
            }
        }
        self.cluster.state().unreachable.clear();
        self.cluster.state().failing_sidecars.clear();
        self.cluster.state().ensemble.empty_disks.clear();
        self.change_template(true);
        self.settle().await;
    }

    fn affect_pod(&self, event: PodEvent, number: u8) {
        let ordinal = u64::from(number) % self.pod_count().max(1);
        let id = u8::try_from(ordinal + 1).expect("few");
        let mut state = self.cluster.state();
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
                if voters.len() > 1
                    && !voters.iter().any(|id| state.ensemble.empty_disks.contains(id))
                {
                    state.ensemble.empty_disks.insert(id);
                    delete(&mut state);
                }
            }
        }
    }

    /// The ordinals of the pods whose server crashes at its start.
    fn crashing(&self) -> Vec<u64> {
        let crashes = |ordinal: &u64| {
            let server =
                &self.cluster.object(&pod_path(*ordinal))["status"]["containerStatuses"][0];
            server["state"]["waiting"]["reason"] == "CrashLoopBackOff"
        };
        (0..self.pod_count()).filter(crashes).collect()
    }

    fn serving_count(&self) -> usize {
        self.cluster.state().serving().0.len()
    }

    #[track_caller]
    fn assert_blocked_by(&self, predicate: &str) {
        let blocked = self.cluster.blocked_by();
        assert!(blocked.iter().any(|by| by == predicate), "{blocked:?}");
    }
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
        runtime.block_on(async { Simulation::new(voters, observers).run_history(&events).await });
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
    let mut simulation = Simulation::new(5, 0);
    simulation.run_history(&events).await;
    assert!(simulation.cluster.state().safety_checks >= 5);
}

#[tokio::test]
async fn a_roll_without_faults_restarts_each_member_once_and_the_leader_last() {
    for voters in 1..8 {
        let mut simulation = Simulation::ready(voters).await;
        simulation.cluster.assert_restarts(0);
        simulation.change_template(true);
        simulation.settle().await;
        let (restarts, count) = (simulation.cluster.restarts(), usize::from(voters));
        let pods: BTreeSet<_> = restarts.iter().map(|note| note.split(' ').next()).collect();
        assert_eq!([restarts.len(), pods.len()], [count; 2], "{restarts:?}");
        assert!(
            restarts[..count - 1].iter().all(|note| note.contains(", follower)")),
            "{restarts:?}"
        );
    }
}

#[tokio::test]
async fn a_bad_configuration_costs_one_member_and_its_correction_brings_it_back() {
    let mut simulation = Simulation::ready(3).await;
    simulation.change_template(false);
    simulation.run(600).await;
    assert_eq!((simulation.crashing().len(), simulation.serving_count()), (1, 2));
    simulation.assert_blocked_by("RestartedMembersAreBack");
    simulation.change_template(true);
    simulation.settle().await;
}

#[tokio::test]
async fn a_roll_restarts_every_member_despite_crashing_sidecars() {
    let mut simulation = Simulation::ready(3).await;
    // They crash in every pod, before its restart and afterwards.
    simulation.cluster.state().failing_sidecars = [0, 1, 2].into();
    simulation.change_template(true);
    simulation.settle().await;
    simulation.cluster.assert_restarts(3);
}

#[tokio::test]
async fn a_roll_that_breaks_a_sidecar_stops_after_one_pod() {
    let mut simulation = Simulation::ready(3).await;
    simulation.change_template(true);
    for _ in 0..200 {
        simulation.run(1).await;
        let restarts = simulation.cluster.restarts();
        let is_restarted = |ordinal: &u64| restarts.concat().contains(&format!("demo-{ordinal} "));
        simulation.cluster.state().failing_sidecars = (0..3).filter(is_restarted).collect();
    }
    simulation.cluster.assert_restarts(1);
    simulation.cluster.state().failing_sidecars.clear();
    simulation.settle().await;
}

#[tokio::test]
async fn one_becomes_three_becomes_five_and_one_again_one_vote_at_a_time() {
    let mut simulation = Simulation::ready(1).await;
    for (voters, observers) in [(3, 0), (5, 0), (3, 2), (5, 1), (3, 0), (1, 0)] {
        let start = simulation.cluster.state().now;
        simulation.scale(voters, observers);
        simulation.settle().await;
        assert!(simulation.cluster.state().now.duration_since(start).as_secs() < 500);
    }
}

#[tokio::test]
async fn a_lost_member_can_be_removed_while_a_roll_waits_for_it() {
    let mut simulation = Simulation::ready(5).await;
    simulation.cluster.state().keep_pending(4);
    simulation.change_template(true);
    simulation.scale(4, 0);
    simulation.settle().await;
}

#[tokio::test]
async fn scale_in_removes_lost_voters_first_and_the_leader_last() {
    let mut simulation = Simulation::ready(5).await;
    // The node of two members is down. If server 5 were removed first, two of four voters would serve.
    simulation.cluster.state().ensemble.leader = Some(5);
    for ordinal in [2, 3] {
        simulation.cluster.state().keep_pending(ordinal);
    }
    simulation.scale(3, 0);
    simulation.run(200).await;
    let mut changes = simulation.cluster.state().writes.clone();
    changes.retain(|write| write.starts_with("reconfig"));
    assert_eq!(changes, ["reconfig Remove 4", "reconfig Remove 5"]);
    assert_eq!(simulation.serving_count(), 2);
}

#[tokio::test]
async fn a_newcomer_that_cannot_run_from_the_newest_template_holds_a_roll_up() {
    let mut simulation = Simulation::ready(3).await;
    simulation.scale(4, 0);
    while simulation.cluster.object(&pod_path(3)).is_null() {
        simulation.run(1).await;
    }
    simulation.change_template(false);
    simulation.run(300).await;
    assert_eq!(simulation.crashing(), [3], "no voter was restarted");
    simulation.assert_blocked_by("RestartedMembersAreBack");
    simulation.change_template(true);
    simulation.settle().await;
}

#[tokio::test]
async fn a_roll_that_waits_for_a_terminating_pod_reports_it() {
    let mut simulation = Simulation::ready(1).await;
    simulation.change_template(true);
    while simulation.cluster.restarts().is_empty() {
        simulation.run(1).await;
    }
    simulation.reconcile(None, None).await;
    assert_eq!(simulation.cluster.blocked_by(), ["EveryPodIsThere"]);
}
