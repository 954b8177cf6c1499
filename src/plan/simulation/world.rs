//! Simulates an API server, the StatefulSet controller, and an ensemble with its disks, its
//! membership and its faults.

use crate::crd::names::{
    ANNOTATION_CONFIG_HASH, ANNOTATION_HAND_OVER, ANNOTATION_RESTART_POD, ANNOTATION_RESTARTING,
    ANNOTATION_TEMPLATE_HASH, LABEL_REVISION,
};
use crate::crd::{ZooKeeperCluster, ZooKeeperClusterSpec};
use crate::objects::{DesiredObject, Kind, Password};
use crate::observe::pods::view;
use crate::plan::certificates::peer_tls_in;
use crate::plan::membership::stored_membership;
use crate::plan::observed::{
    CertManager, Learner, MemberReport, MemberState, Observed, ReportError, Secrets,
    SuperuserPassword,
};
use crate::plan::rollout::HandOver;
use crate::plan::scale::{Change, Reconfig};
use crate::plan::{Action, Restart, plan};
use crate::spec::{OperatorSettings, Role, ServerId, ValidCluster};
use k8s_openapi::api::core::v1::{
    self as core, ContainerState, ContainerStateRunning, ContainerStateWaiting, ContainerStatus,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use k8s_openapi::jiff::Timestamp;
use proptest::prelude::*;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};

const PODS_MAX: usize = 10;

/// The restarts and membership changes that were checked for safety, and those decided on an
/// observation older than the last fault, which cannot be checked.
pub(super) static CHECKED: AtomicUsize = AtomicUsize::new(0);
pub(super) static UNCHECKED: AtomicUsize = AtomicUsize::new(0);

/// Numbers are the remaining ticks, which are seconds.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum ProcessState {
    Pending(u8),
    Starting(u8),
    Looking,
    Synced,
    Crashing,
}

#[derive(Clone, Debug)]
pub(super) struct Pod {
    uid: u64,
    resource_version: u64,
    config_hash: String,
    pub(super) template_hash: String,
    created: i64,
    pub(super) terminating: Option<u8>,
    restart_requested: bool,
    pub(super) state: ProcessState,
    /// The kubelet's report of the server's readiness, up to a tick old.
    ready: bool,
    all_ready: bool,
    /// When `all_ready` last changed.
    all_ready_changed: i64,
}

#[derive(Clone, Debug)]
pub(super) struct World {
    now: i64,
    pub(super) spec: ValidCluster,
    size: (usize, usize),
    config: u64,
    objects: BTreeMap<Kind, Value>,
    pub(super) pods: Vec<Option<Pod>>,
    /// The committed membership by ordinal; empty until the first server list is written.
    pub(super) roles: BTreeMap<usize, Role>,
    membership_version: i64,
    /// The members whose disks have the ensemble's data. Others have no vote.
    disks_with_data: BTreeSet<usize>,
    pub(super) leader: Option<usize>,
    election_ticks_left: u8,
    unreachable: BTreeSet<usize>,
    /// The ordinals whose pods have a crashing sidecar.
    pub(super) failing_sidecars: BTreeSet<usize>,
    last_quorum_at: i64,
    bad_config_hashes: BTreeSet<String>,
    /// For how many ticks the StatefulSet controller does nothing.
    controller_stalled: u8,
    counter: u64,
    /// The number of faults so far. It shows whether an observation is older than the last fault.
    pub(super) faults: u64,
}

#[derive(Clone, Debug)]
pub(super) enum Event {
    Tick(u8),
    /// An operator acts on the observation from `age` events ago. It may crash after one write.
    Operate {
        age: u8,
        crash: bool,
    },
    KillPod(u8),
    CrashProcess(u8),
    CrashSidecar(u8),
    RepairSidecar(u8),
    Disconnect(u8),
    Reconnect(u8),
    ChangeConfig {
        good: bool,
    },
    RequestRestart(u8),
    StallController(u8),
    /// The spec gets these numbers of voters and observers.
    Scale(u8, u8),
    /// A member loses its disk and its pod.
    LoseDisk(u8),
}

pub(super) fn events() -> impl Strategy<Value = Vec<Event>> {
    let turn = prop_oneof![
        6 => (1_u8..15).prop_map(Event::Tick),
        12 => (0_u8..2, prop::bool::weighted(0.1)).prop_map(|(age, crash)| Event::Operate { age, crash }),
        3 => (0_u8..12, prop::bool::weighted(0.1)).prop_map(|(age, crash)| Event::Operate { age, crash }),
        1 => any::<u8>().prop_map(Event::KillPod),
        1 => any::<u8>().prop_map(Event::CrashProcess),
        2 => any::<u8>().prop_map(Event::CrashSidecar),
        1 => any::<u8>().prop_map(Event::RepairSidecar),
        1 => any::<u8>().prop_map(Event::Disconnect),
        1 => any::<u8>().prop_map(Event::Reconnect),
        2 => prop::bool::weighted(0.75).prop_map(|good| Event::ChangeConfig { good }),
        1 => any::<u8>().prop_map(Event::RequestRestart),
        1 => (1_u8..20).prop_map(Event::StallController),
        2 => (1_u8..8, 0_u8..3).prop_map(|(voters, observers)| Event::Scale(voters, observers)),
        1 => any::<u8>().prop_map(Event::LoseDisk),
    ];
    prop::collection::vec(turn, 1..120)
}

fn cluster((replicas, observers): (usize, usize), config: u64) -> ValidCluster {
    let mut resource = ZooKeeperCluster::new(
        "demo",
        ZooKeeperClusterSpec {
            replicas: i32::try_from(replicas).expect("few"),
            observers: Some(i32::try_from(observers).expect("few")),
            config: Some(
                [("snapCount".to_owned(), IntOrString::String(config.to_string()))].into(),
            ),
            ..Default::default()
        },
    );
    resource.metadata.namespace = Some("default".to_owned());
    resource.metadata.uid = Some("uid".to_owned());
    let settings = OperatorSettings {
        default_image: "image".to_owned(),
        cluster_domain: "cluster.local".to_owned(),
        operator_namespace: None,
        operator_app_name: None,
        max_concurrent_updates: 1,
        assigns_user_ids: false,
    };
    ValidCluster::parse(&resource, &settings).expect("a valid spec")
}

impl World {
    pub(super) fn new(voters: usize, observers: usize) -> Self {
        Self {
            now: 1_700_000_000,
            spec: cluster((voters, observers), 0),
            size: (voters, observers),
            config: 0,
            objects: BTreeMap::new(),
            pods: vec![None; PODS_MAX],
            roles: BTreeMap::new(),
            membership_version: 0,
            disks_with_data: (0..PODS_MAX).collect(),
            leader: None,
            election_ticks_left: 3,
            unreachable: BTreeSet::new(),
            failing_sidecars: BTreeSet::new(),
            last_quorum_at: 1_700_000_000,
            bad_config_hashes: BTreeSet::new(),
            controller_stalled: 0,
            counter: 0,
            faults: 0,
        }
    }

    fn next_number(&mut self) -> u64 {
        self.counter += 1;
        self.counter
    }

    fn voters(&self) -> BTreeSet<usize> {
        let voters = self.roles.iter().filter(|(_, role)| **role == Role::Participant);
        voters.map(|(index, _)| *index).collect()
    }

    fn majority(&self) -> usize {
        self.voters().len() / 2 + 1
    }

    fn is_in_state(&self, index: usize, run: &ProcessState) -> bool {
        self.pods[index].as_ref().is_some_and(|pod| pod.terminating.is_none() && pod.state == *run)
    }

    /// The members that serve, observers included. Empty without a quorum.
    fn serving(&self) -> BTreeSet<usize> {
        let all: BTreeSet<usize> =
            (0..PODS_MAX).filter(|i| self.is_in_state(*i, &ProcessState::Synced)).collect();
        let voters = all.intersection(&self.voters()).count();
        let led = self.leader.is_some_and(|leader| all.contains(&leader));
        if led && voters >= self.majority() { all } else { BTreeSet::new() }
    }

    pub(super) fn synced_voters(&self) -> BTreeSet<usize> {
        self.serving().intersection(&self.voters()).copied().collect()
    }

    pub(super) fn tick(&mut self) {
        self.now += 1;
        self.run_controller();
        for index in 0..self.pods.len() {
            self.advance_pod(index);
        }
        self.elect();
        let now = self.now;
        if !self.serving().is_empty() {
            self.last_quorum_at = now;
        }
        let mut changed = false;
        for (index, pod) in self.pods.iter_mut().enumerate() {
            let Some(pod) = pod else { continue };
            let ready = pod.state == ProcessState::Synced;
            let whole = ready && !self.failing_sidecars.contains(&index);
            if (pod.ready, pod.all_ready) != (ready, whole) {
                if pod.all_ready != whole {
                    pod.all_ready_changed = now;
                }
                (pod.ready, pod.all_ready) = (ready, whole);
                self.counter += 1;
                pod.resource_version = self.counter;
                changed = true;
            }
        }
        if changed {
            self.touch_set();
        }
    }

    fn run_controller(&mut self) {
        if self.controller_stalled > 0 {
            self.controller_stalled -= 1;
            return;
        }
        let Some(set) = self.objects.get_mut(&Kind::StatefulSet) else {
            return;
        };
        let annotations = &set["spec"]["template"]["metadata"]["annotations"];
        let hash = |key: &str| annotations[key].as_str().unwrap_or_default().to_owned();
        let (config_hash, template_hash) =
            (hash(ANNOTATION_CONFIG_HASH), hash(ANNOTATION_TEMPLATE_HASH));
        let generation = set["metadata"]["generation"].clone();
        if set["status"]["observedGeneration"] != generation {
            set["status"] =
                json!({"observedGeneration": generation, "updateRevision": template_hash});
            self.touch_set();
        }
        let replicas = self.replicas();
        for index in replicas..PODS_MAX {
            // A scale-in deletes the pod and its volume.
            if let Some(pod) = self.pods[index].as_mut() {
                pod.terminating.get_or_insert(1);
                self.disks_with_data.remove(&index);
            }
        }
        for index in 0..replicas {
            if self.pods[index].is_none() {
                let (uid, resource_version) = (self.next_number(), self.next_number());
                self.pods[index] = Some(Pod {
                    uid,
                    resource_version,
                    config_hash: config_hash.clone(),
                    template_hash: template_hash.clone(),
                    created: self.now,
                    terminating: None,
                    restart_requested: false,
                    state: ProcessState::Pending(2),
                    ready: false,
                    all_ready: false,
                    all_ready_changed: self.now,
                });
                self.touch_set();
            }
        }
    }

    fn replicas(&self) -> usize {
        let set = self.objects.get(&Kind::StatefulSet);
        let replicas = set.and_then(|set| set["spec"]["replicas"].as_u64());
        usize::try_from(replicas.unwrap_or(0)).expect("few")
    }

    fn touch_set(&mut self) {
        let version = self.next_number();
        if let Some(set) = self.objects.get_mut(&Kind::StatefulSet) {
            set["metadata"]["resourceVersion"] = json!(version.to_string());
        }
    }

    fn advance_pod(&mut self, index: usize) {
        let crashes = |pod: &Pod, bad: &BTreeSet<String>| bad.contains(&pod.config_hash);
        let Some(pod) = self.pods[index].as_mut() else {
            return;
        };
        if let Some(left) = pod.terminating {
            if left > 0 {
                pod.terminating = Some(left - 1);
                return;
            }
            self.pods[index] = None;
            return self.touch_set();
        }
        let before = pod.state.clone();
        pod.state = match &pod.state {
            ProcessState::Pending(0) => ProcessState::Starting(3),
            ProcessState::Pending(left) => ProcessState::Pending(left - 1),
            ProcessState::Starting(0) if crashes(pod, &self.bad_config_hashes) => {
                ProcessState::Crashing
            }
            ProcessState::Starting(0) => ProcessState::Looking,
            ProcessState::Starting(left) => ProcessState::Starting(left - 1),
            other => other.clone(),
        };
        if before != pod.state {
            let version = self.counter + 1;
            self.counter = version;
            pod.resource_version = version;
        }
    }

    fn elect(&mut self) {
        if self.serving().is_empty() {
            self.leader = None;
            for pod in self.pods.iter_mut().flatten() {
                if pod.state == ProcessState::Synced {
                    pod.state = ProcessState::Looking;
                }
            }
            let able: Vec<usize> = self
                .voters()
                .into_iter()
                .filter(|i| {
                    self.is_in_state(*i, &ProcessState::Looking) && self.disks_with_data.contains(i)
                })
                .collect();
            if able.len() < self.majority() {
                self.election_ticks_left = 3;
            } else if self.election_ticks_left > 0 {
                self.election_ticks_left -= 1;
            } else {
                let chosen = usize::try_from(self.counter).unwrap_or(0) % able.len();
                self.leader = Some(able[chosen]);
                for index in able {
                    if let Some(pod) = self.pods[index].as_mut() {
                        pod.state = ProcessState::Synced;
                    }
                }
            }
        } else if let Some(index) =
            (0..PODS_MAX).find(|index| self.is_in_state(*index, &ProcessState::Looking))
            && let Some(pod) = self.pods[index].as_mut()
        {
            // One member synchronises with the leader in each tick.
            pod.state = ProcessState::Synced;
            self.disks_with_data.insert(index);
        }
    }

    fn time(&self, seconds: i64) -> Timestamp {
        Timestamp::from_second(seconds).expect("in range")
    }

    /// The pod as an API object, so that the simulation also covers how the operator reads pods.
    fn api_pod(&self, index: usize, pod: &Pod) -> core::Pod {
        let time = |seconds| Some(Time(self.time(seconds)));
        let flag = |value: bool| if value { "True" } else { "False" }.to_owned();
        let waiting = |reason: &str| ContainerState {
            waiting: Some(ContainerStateWaiting {
                reason: Some(reason.to_owned()),
                ..Default::default()
            }),
            ..Default::default()
        };
        let running = || ContainerState {
            running: Some(ContainerStateRunning::default()),
            ..Default::default()
        };
        let container = |name: &str, ready: bool, state: ContainerState| ContainerStatus {
            name: name.to_owned(),
            ready,
            state: Some(state),
            ..Default::default()
        };
        let server = match pod.state {
            ProcessState::Pending(_) => waiting("ContainerCreating"),
            ProcessState::Crashing => waiting("CrashLoopBackOff"),
            ProcessState::Starting(_) | ProcessState::Looking | ProcessState::Synced => running(),
        };
        let sidecar = if self.failing_sidecars.contains(&index) {
            container("sidecar", false, waiting("CrashLoopBackOff"))
        } else {
            container("sidecar", true, running())
        };
        let annotations = [
            (ANNOTATION_CONFIG_HASH, Some(&pod.config_hash)),
            (ANNOTATION_TEMPLATE_HASH, Some(&pod.template_hash)),
            (ANNOTATION_RESTART_POD, pod.restart_requested.then_some(&pod.template_hash)),
        ];
        core::Pod {
            metadata: ObjectMeta {
                uid: Some(pod.uid.to_string()),
                resource_version: Some(pod.resource_version.to_string()),
                creation_timestamp: time(pod.created),
                deletion_timestamp: pod.terminating.and_then(|_| time(self.now)),
                labels: Some([(LABEL_REVISION.to_owned(), pod.template_hash.clone())].into()),
                annotations: Some(
                    annotations
                        .into_iter()
                        .filter_map(|(key, value)| Some((key.to_owned(), value?.clone())))
                        .collect(),
                ),
                ..Default::default()
            },
            status: Some(core::PodStatus {
                phase: Some("Running".to_owned()),
                pod_ip: Some("10.0.0.1".to_owned()),
                conditions: Some(vec![core::PodCondition {
                    type_: "Ready".to_owned(),
                    status: flag(pod.all_ready),
                    last_transition_time: time(pod.all_ready_changed),
                    ..Default::default()
                }]),
                container_statuses: Some(vec![container("zookeeper", pod.ready, server), sidecar]),
                ..Default::default()
            }),
            ..Default::default()
        }
    }

    pub(super) fn observe(&self) -> Observed {
        let synced = self.serving();
        let report = |index: usize| {
            if self.unreachable.contains(&index) {
                return Err(ReportError::Unreachable("hidden".to_owned()));
            }
            let runs = self.pods[index].as_ref().filter(|pod| pod.terminating.is_none());
            let state = match runs.map(|pod| &pod.state) {
                Some(ProcessState::Synced) if self.leader == Some(index) => MemberState::Leading,
                Some(ProcessState::Synced) => MemberState::Following,
                Some(ProcessState::Looking) => MemberState::Looking,
                Some(ProcessState::Starting(_)) => MemberState::Starting,
                Some(ProcessState::Pending(_) | ProcessState::Crashing) | None => {
                    return Err(ReportError::NoAddress);
                }
            };
            let role = |index: usize| {
                let wanted = if index < self.size.0 { Role::Participant } else { Role::Observer };
                self.roles.get(&index).copied().unwrap_or(wanted)
            };
            let state = match state {
                MemberState::Following if role(index) == Role::Observer => MemberState::Observing,
                state => state,
            };
            let learners = synced.iter().filter(|other| **other != index).map(|other| Learner {
                id: id(*other),
                role: role(*other),
                synced: true,
            });
            Ok(MemberReport {
                server_id: id(index),
                state,
                role: role(index),
                serving: synced.contains(&index),
                leader_id: self.leader.map(id),
                version: "1".to_owned(),
                archive: None,
                disk: None,
                last_zxid: "0x0".to_owned(),
                config_version: format!("{:#x}", self.membership_version),
                config: (!self.roles.is_empty()).then(|| self.config_text()),
                fault: None,
                cluster_id: None,
                voters: self.voters().into_iter().map(id).collect(),
                plaintext_clients: 0,
                learners: if state == MemberState::Leading {
                    learners.collect()
                } else {
                    Vec::new()
                },
                peer_tls: self
                    .objects
                    .get(&Kind::ConfigMap)
                    .and_then(peer_tls_in)
                    .unwrap_or_default(),
                certificates: Default::default(),
            })
        };
        Observed {
            now: self.time(self.now),
            cluster_id: Some(self.spec.cluster_id.clone()),
            status: None,
            may_update: false,
            accepted_drift: BTreeSet::new(),
            objects: self.objects.clone(),
            pods: (0..PODS_MAX)
                .filter_map(|i| {
                    let pod = self.api_pod(i, self.pods[i].as_ref()?);
                    Some((format!("demo-{i}"), view(&pod, self.time(self.last_quorum_at))))
                })
                .collect(),
            claims: BTreeMap::new(),
            foreign: BTreeMap::new(),
            isolated_pods: Vec::new(),
            foreign_claims: BTreeMap::new(),
            reports: (0..PODS_MAX)
                .filter(|i| *i < self.size.0 + self.size.1 || self.pods[*i].is_some())
                .map(|i| (ServerId(id(i)), report(i)))
                .collect(),
            resolved: BTreeSet::new(),
            secrets: Secrets {
                superuser: SuperuserPassword::Known(Password("secret".to_owned())),
                ..Secrets::default()
            },
            cert_manager: CertManager::Missing,
            unreadable_namespaces: Vec::new(),
        }
    }

    fn config_text(&self) -> String {
        let mut text = String::new();
        for (index, role) in &self.roles {
            let member = self.spec.member_with_id(ServerId(id(*index))).expect("a member");
            let line = format!("server.{}={}\n", member.id, self.spec.server_entry(&member, *role));
            text.push_str(&line);
        }
        text + &format!("version={:x}", self.membership_version)
    }

    /// `seen_faults` is the number of faults at the observation that led to the action.
    pub(super) fn carry_out(
        &mut self,
        action: &Action,
        crash: bool,
        seen_faults: u64,
    ) -> Result<(), String> {
        match action {
            Action::Apply(objects) => self.write_all(objects, crash),
            Action::ChangeCertificates(change) => {
                let secrets = change.renew(&self.spec, self.time(self.now));
                self.write_all(&secrets.expect("randomness"), crash)
            }
            Action::Restart(restart) => self.restart(restart, crash, seen_faults),
            Action::HandOver(asking) => {
                self.hand_over(asking, crash);
                Ok(())
            }
            Action::Reconfig(reconfig) => self.reconfigure(reconfig, seen_faults),
            Action::Nothing
            | Action::Paused
            | Action::GenerateSuperuserPassword
            | Action::IssueCredentials(_)
            | Action::GrowVolume(_)
            | Action::ChangeClaims(_)
            | Action::RecreateStatefulSet(_)
            | Action::Wait(_) => Ok(()),
        }
    }

    /// Writes objects until one has changed. An operator that crashes writes only the first.
    fn write_all(&mut self, objects: &[DesiredObject], crash: bool) -> Result<(), String> {
        for object in objects {
            if !self.write(object)? || crash {
                return Ok(());
            }
        }
        Ok(())
    }

    /// Writes an object. False if it has changed since the observation.
    fn write(&mut self, object: &DesiredObject) -> Result<bool, String> {
        let version = self.next_number().to_string();
        let Some(mut body) = object.body.clone() else {
            return Err(format!("{} was to be deleted", object.name));
        };
        if let Some(old) = self.objects.get(&object.kind) {
            let is = old["metadata"]["resourceVersion"].as_str();
            let seen = object.existing.as_ref();
            if seen.map(|seen| seen.resource_version.as_str()) != is {
                return Ok(false);
            }
            let same = old["spec"] == body["spec"];
            let generation = old["metadata"]["generation"].as_i64().unwrap_or(0) + i64::from(!same);
            body["metadata"]["generation"] = json!(generation);
            body["status"] = old["status"].clone();
            for key in [ANNOTATION_RESTARTING, ANNOTATION_HAND_OVER] {
                let kept = &old["metadata"]["annotations"][key];
                if !kept.is_null() {
                    body["metadata"]["annotations"][key] = kept.clone();
                }
            }
        } else if object.existing.is_some() {
            return Ok(false);
        } else {
            body["metadata"]["generation"] = json!(1);
        }
        body["metadata"]["resourceVersion"] = json!(version);
        if object.kind == Kind::StatefulSet {
            let pods =
                usize::try_from(body["spec"]["replicas"].as_u64().unwrap_or(0)).expect("few");
            self.check_removal(pods)?;
        }
        self.objects.insert(object.kind, body);
        if object.kind == Kind::ConfigMap && self.roles.is_empty() {
            // The first server list is the ensemble's first membership.
            let list = stored_membership(&self.observe()).ok_or("the server list is empty")?;
            self.roles =
                list.roles.into_iter().map(|(id, role)| (usize::from(id.0) - 1, role)).collect();
            // Later members start with empty disks.
            self.disks_with_data = self.roles.keys().copied().collect();
        }
        Ok(true)
    }

    fn check_removal(&self, pods: usize) -> Result<(), String> {
        match self.roles.keys().find(|index| **index >= pods) {
            Some(member) => Err(format!(
                "the pod of member {member} is removed while it is in the ensemble: {self:#?}"
            )),
            None => Ok(()),
        }
    }

    fn restart(&mut self, restart: &Restart, crash: bool, seen_faults: u64) -> Result<(), String> {
        let target = restart.permit.target();
        if !self.announce(ANNOTATION_RESTARTING, &target.uid, &target.stateful_set_version) || crash
        {
            return Ok(());
        }
        let index = usize::from(restart.id.0) - 1;
        let Some(pod) = self.pods[index].as_ref() else {
            return Ok(());
        };
        if pod.uid.to_string() != target.uid
            || pod.resource_version.to_string() != target.resource_version
        {
            return Ok(());
        }
        self.check_restart(index, seen_faults)?;
        let version = self.next_number();
        if let Some(pod) = self.pods[index].as_mut() {
            pod.terminating.get_or_insert(2);
            pod.resource_version = version;
        }
        self.elect_after_loss();
        Ok(())
    }

    /// Annotates the StatefulSet, unless it has changed since the observation.
    fn announce(&mut self, annotation: &str, uid: &str, resource_version: &str) -> bool {
        let set = &self.objects[&Kind::StatefulSet];
        if set["metadata"]["resourceVersion"] != json!(resource_version) {
            return false;
        }
        let announcement = format!("{uid} {}", self.time(self.now));
        self.touch_set();
        if let Some(set) = self.objects.get_mut(&Kind::StatefulSet) {
            set["metadata"]["annotations"][annotation] = json!(announcement);
        }
        true
    }

    fn hand_over(&mut self, asking: &HandOver, crash: bool) {
        let index = usize::from(asking.member.id.0) - 1;
        if !self.announce(ANNOTATION_HAND_OVER, &asking.uid, &asking.stateful_set_version)
            || crash
            || self.leader != Some(index)
        {
            return;
        }
        let mut others = self.synced_voters();
        others.remove(&index);
        // Some hand-overs fail.
        if !self.counter.is_multiple_of(4)
            && let Some(next) = others.last()
        {
            self.leader = Some(*next);
        }
    }

    fn reconfigure(&mut self, reconfig: &Reconfig, seen_faults: u64) -> Result<(), String> {
        let leader = usize::from(reconfig.leader.0.id.0) - 1;
        if reconfig.from_version != self.membership_version
            || self.leader != Some(leader)
            || self.synced_voters().is_empty()
        {
            return Ok(());
        }
        let index = usize::from(reconfig.member.id.0) - 1;
        let mut roles = self.roles.clone();
        match reconfig.change {
            Change::SetRole(role) | Change::SetAddress(role) => drop(roles.insert(index, role)),
            Change::Remove => drop(roles.remove(&index)),
        }
        let voters: BTreeSet<usize> = roles
            .iter()
            .filter(|(_, role)| **role == Role::Participant)
            .map(|(index, _)| *index)
            .collect();
        let acknowledges = |index: &&usize| self.roles.get(index) != Some(&Role::Observer);
        let followers = self.serving();
        let synced = voters.intersection(&followers).filter(acknowledges).count();
        if synced <= voters.len() / 2 {
            // The server would refuse it, but the planner must not even request it.
            if seen_faults != self.faults {
                UNCHECKED.fetch_add(1, Ordering::Relaxed);
                return Ok(());
            }
            return Err(format!("{reconfig:?} would lose the quorum: {self:#?}"));
        }
        CHECKED.fetch_add(1, Ordering::Relaxed);
        let changed = voters.symmetric_difference(&self.voters()).count();
        if changed > 1 {
            return Err(format!("{reconfig:?} changes {changed} votes at once"));
        }
        self.roles = roles;
        self.membership_version += 1;
        if !voters.contains(&leader) {
            self.leader = None;
            self.election_ticks_left = 3;
        }
        Ok(())
    }

    fn elect_after_loss(&mut self) {
        if self.leader.is_some_and(|leader| !self.is_in_state(leader, &ProcessState::Synced)) {
            self.leader = None;
            self.election_ticks_left = 3;
        }
    }

    /// Checks the safety property when a pod is deleted.
    fn check_restart(&self, index: usize, seen_faults: u64) -> Result<(), String> {
        // The planner cannot know of faults after its observation.
        if seen_faults != self.faults {
            UNCHECKED.fetch_add(1, Ordering::Relaxed);
            return Ok(());
        }
        CHECKED.fetch_add(1, Ordering::Relaxed);
        let synced = self.synced_voters();
        let without = synced.iter().filter(|other| **other != index).count();
        let spares_nobody = self.voters().len() <= self.majority();
        if synced.contains(&index) && without < self.majority() && !spares_nobody {
            return Err(format!(
                "member {index} was restarted though only {without} others serve: {self:#?}"
            ));
        }
        if self.leader == Some(index) && synced.contains(&index) {
            let newest = self.newest_hash();
            let others: Vec<usize> = synced
                .iter()
                .copied()
                .filter(|other| *other != index)
                .filter(|other| {
                    self.pods[*other]
                        .as_ref()
                        .is_some_and(|pod| Some(&pod.template_hash) != newest.as_ref())
                })
                .collect();
            if !others.is_empty() {
                return Err(format!("the leader {index} was restarted before {others:?}"));
            }
        }
        Ok(())
    }

    fn newest_hash(&self) -> Option<String> {
        let set = self.objects.get(&Kind::StatefulSet)?;
        set["spec"]["template"]["metadata"]["annotations"][ANNOTATION_TEMPLATE_HASH]
            .as_str()
            .map(str::to_owned)
    }

    pub(super) fn change_config(&mut self, good: bool) {
        self.config = self.next_number();
        self.spec = cluster(self.size, self.config);
        if !good {
            let text = crate::objects::zoo_cfg(&self.spec);
            self.bad_config_hashes.insert(crate::objects::short_hash(text.as_bytes()));
        }
    }

    pub(super) fn scale(&mut self, voters: usize, observers: usize) {
        self.size = (voters, observers);
        self.spec = cluster(self.size, self.config);
    }

    /// Repairs unreachable members, crashing sidecars, bad configurations and lost disks.
    pub(super) fn heal(&mut self) {
        self.unreachable.clear();
        self.failing_sidecars.clear();
        self.disks_with_data.extend(self.roles.keys());
        self.change_config(true);
    }

    pub(super) fn apply_event(&mut self, turn: &Event) {
        let count = self.replicas().max(1);
        match turn {
            Event::Tick(ticks) => (0..*ticks).for_each(|_| self.tick()),
            Event::KillPod(index) => {
                let version = self.next_number();
                if let Some(pod) = self.pods[*index as usize % count].as_mut() {
                    pod.terminating.get_or_insert(1);
                    pod.resource_version = version;
                    self.faults += 1;
                    self.elect_after_loss();
                }
            }
            Event::CrashProcess(index) => {
                let version = self.next_number();
                if let Some(pod) = self.pods[*index as usize % count].as_mut()
                    && matches!(pod.state, ProcessState::Synced | ProcessState::Looking)
                {
                    pod.state = ProcessState::Starting(3);
                    pod.resource_version = version;
                    self.faults += 1;
                    self.elect_after_loss();
                }
            }
            Event::CrashSidecar(index) => {
                self.failing_sidecars.insert(*index as usize % count);
            }
            Event::RepairSidecar(index) => {
                self.failing_sidecars.remove(&(*index as usize % count));
            }
            Event::Disconnect(index) => drop(self.unreachable.insert(*index as usize % count)),
            Event::Reconnect(index) => drop(self.unreachable.remove(&(*index as usize % count))),
            Event::ChangeConfig { good } => self.change_config(*good),
            Event::RequestRestart(index) => {
                let version = self.next_number();
                if let Some(pod) = self.pods[*index as usize % count].as_mut() {
                    pod.restart_requested = true;
                    pod.resource_version = version;
                }
            }
            Event::StallController(ticks) => self.controller_stalled = *ticks,
            Event::Scale(voters, observers) => {
                self.scale(usize::from(*voters), usize::from(*observers));
            }
            Event::LoseDisk(index) => {
                let index = *index as usize % count;
                // The planner does not recover from a majority of lost disks without a person.
                let lost = self.voters().difference(&self.disks_with_data).count();
                if lost == 0 && self.majority() > 1 {
                    self.disks_with_data.remove(&index);
                    self.apply_event(&Event::KillPod(u8::try_from(index).expect("few")));
                }
            }
            Event::Operate { .. } => {}
        }
    }

    pub(super) fn is_done(&self) -> bool {
        let newest = self.newest_hash();
        let (voters, observers) = self.size;
        let wanted = voters + observers;
        let roles: Vec<Role> = self.roles.values().copied().collect();
        let as_asked = self.roles.keys().copied().eq(0..wanted)
            && roles.iter().filter(|role| **role == Role::Participant).count() == voters
            && roles[..voters].iter().all(|role| *role == Role::Participant);
        as_asked
            && self.serving().len() == wanted
            && self.pods.iter().flatten().count() == wanted
            && self
                .pods
                .iter()
                .flatten()
                .all(|pod| Some(&pod.template_hash) == newest.as_ref() && !pod.restart_requested)
            && plan(&self.spec, &self.observe()).action == Action::Nothing
    }
}

fn id(index: usize) -> u8 {
    u8::try_from(index + 1).expect("few")
}
