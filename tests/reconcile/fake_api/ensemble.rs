//! Simulates the StatefulSet controller, the kubelets and the members of the ensemble.

use super::{
    CONFIG_MAP, CREATED, FakeApi, OBSERVER_SET, OBSERVERS, STATEFUL_SET, State, claim_path,
    index_of, path, pod_name, pod_path, server_id,
};
use crate::reconcile::test_cluster::CLUSTER;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::FutureExt;
use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::Secret;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use zabra_operator::certificates::{CertificateFacts, CertificateFiles, CertificateUse};
use zabra_operator::crd::names::ANNOTATION_TEMPLATE_HASH;
use zabra_operator::members::tls::OperatorTls;
use zabra_operator::members::zookeeper::{
    EnsembleAdmin, EnsembleError, MembershipChange, StoredTenant,
};
use zabra_operator::objects::{Password, peer_login_in, peer_tls_in, text_files};
use zabra_operator::observe::MemberReader;
use zabra_operator::plan::Write;
use zabra_operator::plan::archive::ArchiveCommand;
use zabra_operator::plan::membership::Membership;
use zabra_operator::plan::observed::ReportError;
use zabra_operator::plan::shared_nodes::{NodeWrite, Znodes};
use zabra_operator::plan::tenants::UserNodes;
use zabra_operator::spec::{ClusterMember, ServerId};
use zk_admin_api::kerberos::{KerberosReport, KeyReport};
use zk_admin_api::member::ProtectionLevel;
use zk_admin_api::member::{
    CertificateReport, CertificateReports, LearnerReport, LoginOutcome, MemberReport, MemberState,
};
use zk_admin_api::settings::{SettingsReport, live_settings};
use zk_protocol::ids::Zxid;
use zk_protocol::server_list::Role;
use zk_protocol::tenant::Tenant;

/// The replicated state of the ensemble and the state of its disks. Members are named by server id.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ensemble {
    /// The committed membership. It is empty before the first quorum.
    pub(crate) roles: BTreeMap<u8, Role>,
    /// Host names in the committed membership.
    pub(crate) hosts: BTreeMap<u8, String>,
    /// Whether the committed membership has client ports.
    pub(crate) lists_client_ports: bool,
    /// The version of the committed membership.
    pub(crate) version: i64,
    /// All committed memberships, in order.
    pub(crate) history: Vec<BTreeMap<u8, Role>>,
    /// The leader as long as it is in sync. Otherwise the voter with the highest id leads.
    pub(crate) leader: Option<u8>,
    /// The leaders that handed over, in order.
    pub(crate) handed_over: Vec<u8>,
    /// Members without usable data on disk, which have no vote.
    pub(crate) empty_disks: BTreeSet<u8>,
    /// The members among them whose disk is damaged instead of empty.
    pub(crate) damaged_disks: BTreeSet<u8>,
    /// Followers that the leader reports as out of sync.
    pub(crate) lagging: BTreeSet<u8>,
    /// Members with one more transaction than the others.
    pub(crate) ahead: BTreeSet<u8>,
    /// The number of empty transactions.
    pub(crate) padding: i64,
    /// Whether the preStop hooks keep the members of deleted pods running.
    pub(crate) delays_shutdowns: bool,
    /// The zoo.cfg that each member started with.
    pub(crate) initial_config: BTreeMap<u8, String>,
    /// The membership that an impostor reports in the leader's place.
    pub(crate) forged_config: Option<String>,
    /// The logins that each member reports, by user.
    pub(crate) password_logins: BTreeMap<String, LoginOutcome>,
}

impl Ensemble {
    pub(crate) fn voters(&self) -> Vec<u8> {
        self.roles
            .iter()
            .filter(|(_, role)| **role == Role::Participant)
            .map(|(id, _)| *id)
            .collect()
    }

    /// The content of `/zookeeper/config`.
    fn config(&self) -> String {
        let mut text = String::new();
        for (id, role) in &self.roles {
            let host = &self.hosts[id];
            let client = if self.lists_client_ports { ";0.0.0.0:2181" } else { "" };
            text += &format!("server.{id}={host}:2888:3888:{role}{client}\n");
        }
        text + &format!("version={:x}", self.version)
    }
}

/// The IP address of the pod of the member with this server id.
fn pod_ip(id: impl Into<u64>) -> String {
    format!("fd00::{:x}", id.into())
}

fn claim_volumes(set: &Value) -> impl Iterator<Item = Value> {
    let templates = set["spec"]["volumeClaimTemplates"].as_array().into_iter().flatten();
    templates.map(|template| json!({"name": template["metadata"]["name"]}))
}

fn first_transaction() -> Value {
    json!({"zxid": "0x100000001", "time": "2026-01-01T00:00:00.123Z"})
}

impl State {
    fn data(&self, path: &str, key: &str) -> Option<&str> {
        self.objects.get(path)?["data"][key].as_str()
    }

    /// The members whose server runs.
    pub(super) fn running(&self) -> BTreeSet<u8> {
        let prefix = path("pods", "");
        self.objects
            .iter()
            .filter(|(_, pod)| {
                !pod["status"]["containerStatuses"][0]["state"]["running"].is_null()
                    && (pod["metadata"]["deletionTimestamp"].is_null()
                        || self.ensemble.delays_shutdowns)
            })
            .filter_map(|(path, _)| index_of(path.strip_prefix(&prefix)?))
            .map(server_id)
            .collect()
    }

    /// The serving members and their leader. Without a quorum there are none.
    pub(crate) fn serving(&self) -> (BTreeSet<u8>, Option<u8>) {
        let mut running = self.running();
        if let Some(delays) = &self.delays {
            running.retain(|id| delays.synced.contains(id));
        }
        let voters = self.ensemble.voters();
        let synced: Vec<u8> = voters
            .iter()
            .copied()
            .filter(|id| running.contains(id) && !self.ensemble.empty_disks.contains(id))
            .collect();
        let successor = if self.delays.is_none() { synced.last().copied() } else { None };
        let leader = self.ensemble.leader.filter(|leader| synced.contains(leader)).or(successor);
        if leader.is_none() || synced.len() <= voters.len() / 2 {
            return (BTreeSet::new(), None);
        }
        // Removed members do not serve, joining members do.
        let listed = self.listed_roles();
        running.retain(|id| self.ensemble.roles.contains_key(id) || listed.contains_key(id));
        (running, leader)
    }

    /// The server list in the ConfigMap.
    fn server_list(&self) -> Membership {
        let config = self.data(CONFIG_MAP, "zoo.cfg").unwrap_or_default();
        Membership::parse(config).unwrap_or_default()
    }

    fn listed_roles(&self) -> BTreeMap<u8, Role> {
        let roles = self.server_list().roles.into_iter();
        roles.map(|(id, role)| (id.0, role)).collect()
    }

    /// Runs the StatefulSet controller, the kubelets and the members once.
    pub(crate) fn run_controllers(&mut self) {
        self.run_resizes();
        if self.delays.is_some() {
            return self.advance_delays();
        }
        if self.objects.contains_key(STATEFUL_SET) {
            self.run_stateful_set_controller();
            self.form_ensemble(&self.running());
            self.sync_members();
        }
    }

    pub(super) fn run_stateful_set_controller(&mut self) {
        let pods: BTreeSet<_> = self
            .objects
            .keys()
            .filter(|path| path.contains("/pods/"))
            .map(|path| index_of(path))
            .collect();
        // Kubernetes keeps a deleted claim as long as its pod.
        self.objects.retain(|path, object| {
            !path.contains("claims/")
                || object["metadata"]["deletionTimestamp"].is_null()
                || object["metadata"]["finalizers"].is_null()
                || pods.contains(&index_of(path))
        });
        self.run_stateful_set(STATEFUL_SET, 0);
        self.run_stateful_set(OBSERVER_SET, OBSERVERS);
    }

    /// `first` is the index of the member with ordinal 0.
    fn run_stateful_set(&mut self, path: &str, first: u64) {
        let Some(set) = self.objects.get_mut(path) else {
            return;
        };
        let annotations = &set["spec"]["template"]["metadata"]["annotations"];
        set["status"] = json!({
            "observedGeneration": set["metadata"]["generation"],
            "updateRevision": annotations[ANNOTATION_TEMPLATE_HASH].as_str().unwrap_or("apache"),
        });
        let set = set.clone();
        let revision = set["status"]["updateRevision"].as_str().expect("a name");
        let stored =
            STATEFUL_SET.replace("statefulsets/demo", &format!("controllerrevisions/{revision}"));
        let owner = json!({
            "apiVersion": "apps/v1",
            "kind": "StatefulSet",
            "name": set["metadata"]["name"],
            "uid": set["metadata"]["uid"],
        });
        self.objects.entry(stored).or_insert_with(|| {
            json!({
                "metadata": {"name": revision, "ownerReferences": [owner]},
                "revision": 1,
                "data": {"spec": {"template": set["spec"]["template"]}},
            })
        });
        let replicas = set["spec"]["replicas"].as_u64().unwrap_or(0);
        let mut has_failed = false;
        for ordinal in first..first + replicas {
            if !has_failed && self.create_claims(&set, ordinal) {
                self.create_pod(&set, ordinal);
            }
            // The controller fails to add a volume to a pod, and skips the higher ordinals.
            has_failed |= self.objects.get(&pod_path(ordinal)).is_some_and(|pod| {
                let volumes = pod["spec"]["volumes"].as_array().expect("volumes");
                claim_volumes(&set).any(|volume| !volumes.contains(&volume))
            });
            if let Some(pod) = self.objects.get_mut(&pod_path(ordinal)) {
                pod["metadata"]["ownerReferences"] = json!([{"apiVersion": "apps/v1",
                    "kind": "StatefulSet", "name": set["metadata"]["name"], "uid": set["metadata"]["uid"], "controller": true}]);
            }
        }
        let deletes = set["spec"]["persistentVolumeClaimRetentionPolicy"]["whenScaled"] == "Delete";
        for ordinal in first + replicas..first + 20 {
            if self.delete_pod(ordinal, 1) && deletes {
                self.objects.remove(&claim_path(ordinal));
            }
        }
    }

    /// The first election: it succeeds once a majority runs and can resolve all host names.
    pub(super) fn form_ensemble(&mut self, running: &BTreeSet<u8>) {
        if !self.ensemble.roles.is_empty() {
            return;
        }
        let listed = self.listed_roles();
        let running = running - &self.ensemble.empty_disks;
        let resolves_all_hosts = |id: &u8| {
            let list = Membership::parse(&self.ensemble.initial_config[id]).unwrap_or_default();
            list.hosts.values().all(|host| host.ends_with(&self.dns_domain))
        };
        let voters = listed.iter().filter(|(_, role)| **role == Role::Participant);
        let (electing, others): (Vec<u8>, Vec<u8>) = voters
            .map(|(id, _)| *id)
            .partition(|id| running.contains(id) && resolves_all_hosts(id));
        if electing.len() > others.len() {
            self.ensemble.history.push(listed.clone());
            self.ensemble.roles = listed;
            self.ensemble.lists_client_ports = self.server_list().lists_client_ports;
            let hosts = self.server_list().hosts.into_iter();
            self.ensemble.hosts = hosts.map(|(id, host)| (id.0, host)).collect();
        }
    }

    /// If there is a leader, copies its data to empty disks and lets the readiness probes of all
    /// serving members pass.
    fn sync_members(&mut self) {
        let (serving, leader) = self.serving();
        if leader.is_none() {
            return;
        }
        self.ensemble.empty_disks.clear();
        for id in serving {
            if let Some(pod) = self.objects.get_mut(&pod_path(u64::from(id) - 1)) {
                pod["status"]["containerStatuses"][0]["ready"] = json!(true);
                let mut containers =
                    pod["status"]["containerStatuses"].as_array().into_iter().flatten();
                if containers.all(|container| container["ready"] == true) {
                    pod["status"]["conditions"][0]["status"] = json!("True");
                }
            }
        }
    }

    /// Empties the disks of these members, which are too many for a quorum: no member has been ready
    /// for a long time.
    pub(crate) fn lose_quorum(&mut self, empty_disks: &[u8]) {
        self.ensemble.empty_disks = empty_disks.iter().copied().collect();
        let prefix = path("pods", "demo-");
        for (_, pod) in self.objects.iter_mut().filter(|(path, _)| path.starts_with(&prefix)) {
            pod["status"]["containerStatuses"][0]["ready"] = json!(false);
            pod["status"]["conditions"][0] =
                json!({"type": "Ready", "status": "False", "lastTransitionTime": CREATED});
        }
    }

    /// The init container: reads the server list and whether an empty disk may vote.
    fn init_member(&mut self, id: u8) {
        let config = self.data(CONFIG_MAP, "zoo.cfg").unwrap_or_default();
        let config = config.to_owned();
        let voters = self.data(CONFIG_MAP, "bootstrap").unwrap_or_default().trim();
        if voters == "true" || voters.split(',').any(|voter| voter == id.to_string()) {
            self.ensemble.empty_disks.remove(&id);
        }
        self.ensemble.initial_config.insert(id, config);
    }

    /// Creates a pod or a claim at the operator's request, as its StatefulSet would.
    pub(super) fn create_for_set(&mut self, path: &str, index: u64) {
        let set = if index < OBSERVERS { STATEFUL_SET } else { OBSERVER_SET };
        let set = self.objects[set].clone();
        if self.create_claims(&set, index) && path.contains("/pods/") {
            self.create_pod(&set, index);
        }
    }

    /// Returns whether all claims exist. Those of the class `misspelt` are never bound.
    fn create_claims(&mut self, set: &Value, ordinal: u64) -> bool {
        let templates = set["spec"]["volumeClaimTemplates"].as_array();
        for template in templates.into_iter().flatten() {
            let volume = template["metadata"]["name"].as_str().expect("a name");
            let name = format!("{volume}-{}", pod_name(ordinal));
            let path = path("persistentvolumeclaims", &name);
            if self.objects.contains_key(&path) {
                continue;
            }
            let mut claim = template.clone();
            claim["metadata"]["name"] = json!(name);
            claim["metadata"]["creationTimestamp"] = json!(CREATED);
            let class = claim["spec"]["storageClassName"].as_str().unwrap_or("standard").to_owned();
            claim["status"]["phase"] = json!(if class == "misspelt" { "Pending" } else { "Bound" });
            claim["spec"]["storageClassName"] = json!(class);
            if self.refusal(&claim).is_some() {
                return false;
            }
            self.insert(&path, claim);
            let id = server_id(ordinal);
            // With delays, a joining member's disk is empty until the member has synchronised.
            let joins = self.delays.is_some() && !self.ensemble.roles.is_empty();
            if volume == "data" && (joins || self.ensemble.roles.contains_key(&id)) {
                self.ensemble.empty_disks.insert(id);
            }
        }
        true
    }

    /// Creates the pod unless it exists. Containers with the image `crashes` do not start.
    fn create_pod(&mut self, set: &Value, ordinal: u64) {
        let path = pod_path(ordinal);
        let claim = self.objects.get(&claim_path(ordinal));
        let is_unbound = claim.is_some_and(|claim| claim["status"]["phase"] == "Pending");
        // Once its claims are bound, a pod that has waited starts like a new one.
        let waits = |pod: &Value| pod["status"]["conditions"][0]["type"] == "PodScheduled";
        if self.objects.get(&path).is_some_and(|pod| is_unbound || !waits(pod)) {
            return;
        }
        let template = &set["spec"]["template"];
        let mut pod =
            json!({"kind": "Pod", "metadata": template["metadata"], "spec": template["spec"]});
        if self.refusal(&pod).is_some() {
            return;
        }
        let volumes = template["spec"]["volumes"].as_array().into_iter().flatten().cloned();
        pod["spec"]["volumes"] = volumes.chain(claim_volumes(set)).collect();
        // Tests find the server at index 0.
        let containers = pod["spec"]["containers"].as_array_mut().expect("containers");
        containers.sort_by_key(|container| container["name"] != "zookeeper");
        containers.iter_mut().for_each(super::resize::default_requests);
        self.init_member(server_id(ordinal));
        pod["metadata"]["name"] = json!(pod_name(ordinal));
        pod["metadata"]["namespace"] = json!("default");
        pod["metadata"]["creationTimestamp"] = json!(CREATED);
        pod["metadata"]["labels"]["controller-revision-hash"] =
            set["status"]["updateRevision"].clone();
        // The server's readiness probe fails before the first quorum.
        let mut is_ready = !self.ensemble.roles.is_empty();
        if let Some(delays) = &mut self.delays {
            delays.start_pod(ordinal);
            pod["metadata"]["creationTimestamp"] = json!(self.now.to_string());
            is_ready = false;
        }
        pod["status"] = self.pod_status(ordinal, &pod, is_ready);
        if is_unbound {
            pod["status"] = json!({"phase": "Pending", "conditions": [{"type": "PodScheduled",
                "status": "False", "reason": "Unschedulable", "message": "pod has unbound immediate PersistentVolumeClaims"}]});
        }
        self.insert(&path, pod);
    }

    /// Whether the pod's server crashes at its start. With delays, it runs while it reads its disk.
    pub(super) fn server_crashes(&self, ordinal: u64, pod: &Value) -> bool {
        pod["spec"]["containers"][0]["image"] == "crashes" || self.failing_pods.contains(&ordinal)
    }

    /// The kubelet's report about a pod whose server, if it runs, passes or fails its readiness probe.
    pub(super) fn pod_status(&self, ordinal: u64, pod: &Value, is_ready: bool) -> Value {
        let is_pending = self.delays.as_ref().is_some_and(|delays| delays.is_pending(ordinal));
        let is_starting =
            self.delays.as_ref().is_some_and(|delays| delays.is_starting(server_id(ordinal)));
        let mut statuses = Vec::new();
        for container in pod["spec"]["containers"].as_array().into_iter().flatten() {
            let is_server = statuses.is_empty();
            let has_crashed = if is_server {
                !is_starting && self.server_crashes(ordinal, pod)
            } else {
                container["image"] == "crashes" || self.failing_sidecars.contains(&ordinal)
            };
            let state = if is_server && is_pending {
                json!({"waiting": {"reason": "ContainerCreating"}})
            } else if has_crashed {
                json!({"waiting": {"reason": "CrashLoopBackOff", "message": "back-off"}})
            } else {
                match &pod["status"]["containerStatuses"][statuses.len()]["state"] {
                    running if running["running"].is_object() => running.clone(),
                    _ => json!({"running": {"startedAt": self.now.to_string()}}),
                }
            };
            let ready = state["running"].is_object() && (!is_server || is_ready);
            statuses.push(json!({"name": container["name"], "ready": ready, "restartCount": 0,
                "image": "", "imageID": "", "state": state, "resources": container["resources"]}));
        }
        let ready =
            if statuses.iter().all(|status| status["ready"] == true) { "True" } else { "False" };
        let since = match &pod["status"]["conditions"][0] {
            Value::Null => pod["metadata"]["creationTimestamp"].clone(),
            old if old["status"] == ready => old["lastTransitionTime"].clone(),
            _ => json!(self.now.to_string()),
        };
        json!({
            "phase": "Running", "podIP": pod_ip(ordinal + 1), "hostIP": "2001:db8::1",
            "conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": since}],
            "containerStatuses": statuses
        })
    }

    /// `kubectl delete statefulset`: deletes the pods, and the volumes if its policy says so.
    pub(crate) fn delete_stateful_set(&mut self) {
        let set = self.objects.remove(STATEFUL_SET).expect("the StatefulSet exists");
        let policy = &set["spec"]["persistentVolumeClaimRetentionPolicy"]["whenDeleted"];
        if policy == "Delete" {
            self.remove_objects("/persistentvolumeclaims/");
        }
        self.remove_objects("/pods/");
    }

    /// Removes an owner from its pods and revisions, as the garbage collector does if a StatefulSet
    /// is deleted without them. The next StatefulSet adopts the pods.
    /// Returns whether there were any pods.
    pub(super) fn orphan_pods(&mut self, owner: &Value) -> bool {
        let mut had_pods = false;
        for (path, object) in &mut self.objects {
            if object["metadata"]["ownerReferences"][0]["uid"] == *owner {
                object["metadata"]["ownerReferences"] = json!([]);
                had_pods |= path.contains("/pods/");
            }
        }
        had_pods
    }

    /// Panics unless the spec asks for the deletion, and a majority of the voters keeps its data.
    pub(super) fn assert_claim_may_be_deleted(&self, id: u8) {
        let storage = &self.objects[CLUSTER]["spec"]["storage"];
        if !self.ensemble.roles.contains_key(&id) && storage["retention"]["whenScaled"] == "Delete"
        {
            return;
        }
        assert_eq!(storage["mismatchPolicy"], "Replace", "a claim of server {id} was deleted");
        let keeps_data = |other: &&u8| {
            let claim = self.objects.get(&claim_path(u64::from(**other) - 1));
            **other != id
                && !self.ensemble.empty_disks.contains(other)
                && claim.is_some_and(|claim| claim["metadata"]["deletionTimestamp"].is_null())
        };
        let voters = self.ensemble.voters();
        let others = voters.iter().filter(keeps_data).count();
        assert!(
            !voters.contains(&id) || others > voters.len() / 2,
            "the claim of server {id} was deleted while only {others} of {voters:?} had data"
        );
    }

    /// Whether the operator has read a state before the last fault. Its decision may be unsafe then.
    fn has_unseen_fault(&self) -> bool {
        self.as_read().faults != self.faults
    }

    /// Panics if the restart of a serving member leaves an ensemble of three or more voters without a
    /// quorum, or if the leader restarts before a serving voter with an old template.
    pub(super) fn assert_restart_is_safe(&mut self, id: u8) {
        if self.has_unseen_fault() {
            return;
        }
        self.safety_checks += 1;
        let (serving, leader) = self.serving();
        let voters = self.ensemble.voters();
        let others = voters.iter().filter(|other| **other != id && serving.contains(other));
        assert!(
            !serving.contains(&id) || voters.len() < 3 || others.count() > voters.len() / 2,
            "server {id} was restarted while only {serving:?} of the voters {voters:?} served"
        );
        let outdated = voters
            .iter()
            .find(|other| **other != id && serving.contains(other) && !self.is_up_to_date(**other));
        assert!(
            leader != Some(id) || outdated.is_none(),
            "the leader {id} was restarted before {outdated:?}"
        );
    }

    /// Whether the member's pod has the StatefulSet's template.
    pub(crate) fn is_up_to_date(&self, id: u8) -> bool {
        let hash = |pod: &Value| pod["metadata"]["annotations"][ANNOTATION_TEMPLATE_HASH].clone();
        let index = u64::from(id) - 1;
        let set = self.objects.get(if index < OBSERVERS { STATEFUL_SET } else { OBSERVER_SET });
        set.is_some_and(|set| {
            hash(&self.objects[&pod_path(index)]) == hash(&set["spec"]["template"])
        })
    }

    fn is_superuser_password(&self, password: &Password) -> bool {
        let stored = self.data(&path("secrets", "demo-superuser"), "password");
        stored == Some(&STANDARD.encode(&password.0))
    }

    fn report(&self, member: &ClusterMember) -> Result<MemberReport, ReportError> {
        let (id, ensemble) = (member.id.0, &self.ensemble);
        if self.unreachable.contains(&id) {
            return Err(ReportError::Unreachable("no answer within 2 s".to_owned()));
        }
        if !self.running().contains(&id) {
            return Err(ReportError::Unreachable("connection refused".to_owned()));
        }
        let (serving, leader) = self.serving();
        let listed = self.listed_roles();
        let role = |id: u8| ensemble.roles.get(&id).or(listed.get(&id)).copied();
        let own_role = role(id).unwrap_or(member.role);
        let serves = serving.contains(&id);
        let had_quorum = !ensemble.roles.is_empty();
        let zxid = match (ensemble.empty_disks.contains(&id), had_quorum) {
            (true, _) => -1,
            (false, true) if ensemble.ahead.contains(&id) => 0x1_0000_0002,
            (false, true) => 0x1_0000_0001 + ensemble.padding,
            (false, false) => 0,
        };
        let reported = |id: u8| zk_protocol::ids::ServerId(id.into());
        let is_damaged = ensemble.damaged_disks.contains(&id);
        let learners = serving.iter().filter(|other| leader == Some(id) && **other != id);
        Ok(MemberReport {
            server_id: reported(id),
            state: match leader {
                _ if self.delays.as_ref().is_some_and(|delays| delays.is_starting(id)) => {
                    MemberState::Starting
                }
                Some(leader) if leader == id => MemberState::Leading,
                Some(_) if serves && own_role == Role::Observer => MemberState::Observing,
                Some(_) if serves => MemberState::Following,
                _ => MemberState::Looking,
            }
            .into(),
            role: own_role.into(),
            serving: serves,
            leader_id: leader.map(reported),
            version: format!("3.9.5-{}", self.version(id)),
            last_zxid: Zxid(zxid),
            config_version: Zxid(ensemble.version),
            config: if let (Some(forged), true) = (&ensemble.forged_config, leader == Some(id)) {
                forged.clone()
            } else if had_quorum {
                ensemble.config()
            } else {
                ensemble.initial_config[&id].clone()
            },
            fault: is_damaged.then(|| "the log is damaged: run accept-loss".to_owned()),
            cluster_id: None,
            voters: ensemble.voters().into_iter().map(reported).collect(),
            plaintext_clients: self.plaintext_clients,
            clients: Some(self.clients.clone()),
            learners: learners
                .map(|other| LearnerReport {
                    id: reported(*other),
                    zxid: Zxid(zxid),
                    role: role(*other).unwrap_or(Role::Participant).into(),
                    synced: !ensemble.lagging.contains(other),
                })
                .collect(),
            peer_tls: self.peer_tls(id).into(),
            peer_login: self.peer_login(id).into(),
            certificates: self.certificates(id),
            archive: ensemble.initial_config[&id].contains("archive.url=").then(|| {
                let mut report = self.archivers.get(&id).cloned().unwrap_or(json!({}));
                report["restoredCredentials"] = json!(self.restored_credentials);
                serde_json::from_value(report).expect("a valid report")
            }),
            disk: serde_json::from_value(
                self.disks
                    .get(&id)
                    .cloned()
                    .unwrap_or_else(|| json!({"undoFrom": first_transaction()})),
            )
            .expect("a valid report"),
            memory: self
                .memories
                .get(&id)
                .map(|memory| Deserialize::deserialize(memory).expect("a valid report")),
            settings: self.settings(id),
            kerberos: self.kerberos(id),
            password_logins: ensemble.password_logins.clone(),
            users_version: self.old_users_versions.get(&id).copied().unwrap_or_else(|| {
                let file = self.data(&path("secrets", "demo-auth"), "users")?;
                zk_auth::users::file_version(&STANDARD.decode(file).expect("base64"))
            }),
            ..MemberReport::default()
        })
    }

    /// The tag of the member's image, if that is a version.
    fn version(&self, id: u8) -> &str {
        let image =
            self.objects[&pod_path(u64::from(id) - 1)]["spec"]["containers"][0]["image"].as_str();
        let tag = image.and_then(|image| image.rsplit(':').next());
        tag.filter(|tag| tag.starts_with("0.")).unwrap_or("0.1.0")
    }

    fn answer_as_apache(&self, ip: &str, word: &str) -> Result<String, ReportError> {
        let id = self.running().into_iter().find(|id| pod_ip(*id) == ip);
        let id = id.ok_or_else(|| ReportError::Unreachable("connection refused".to_owned()))?;
        let (serving, leader) = self.serving();
        let mode = if leader == Some(id) { "leader" } else { "follower" };
        Ok(match word {
            _ if !serving.contains(&id) => {
                "This ZooKeeper instance is not currently serving requests".to_owned()
            }
            // The provider for Prometheus gives every number a fraction.
            "mntr" => {
                format!("zk_synced_followers\t{}.0", (&serving - &self.ensemble.lagging).len() - 1)
            }
            _ => format!("Zookeeper version: 3.9.3-c26634f\nZxid: 0x100000001\nMode: {mode}"),
        })
    }

    fn kerberos(&self, id: u8) -> Option<KerberosReport> {
        if self.without_keytab.contains(&id) {
            return None;
        }
        let file = self.data(&path("secrets", "demo-auth"), "keytab")?;
        let file = STANDARD.decode(file).ok()?;
        let keys = zk_kerberos::Keytab::parse(&file, "*").ok()?.entries.into_iter().map(|entry| {
            KeyReport {
                principal: entry.principal.to_string(),
                version: entry.version,
                cipher: entry.cipher.to_string(),
                supported: entry.cipher.is_supported(),
            }
        });
        Some(KerberosReport { keys: keys.collect(), ..KerberosReport::default() })
    }

    fn settings(&self, id: u8) -> SettingsReport {
        let current = if self.old_config_maps.contains(&id) {
            None
        } else {
            self.data(CONFIG_MAP, "zoo.cfg")
        };
        let config = current.unwrap_or(&self.ensemble.initial_config[&id]);
        let problem = config.contains("=invalid").then(|| "a value is invalid".to_owned());
        let config = if problem.is_some() { &self.ensemble.initial_config[&id] } else { config };
        SettingsReport {
            unknown_schemes: BTreeSet::new(),
            live: live_settings(config),
            problem,
            missing: self.missing_settings.clone(),
            unknown: Vec::from_iter(
                config.contains("maxClientCnxn=").then(|| "maxClientCnxn is unknown".to_owned()),
            ),
        }
    }

    fn command_archiver(
        &mut self,
        ip: &str,
        command: &ArchiveCommand,
    ) -> Result<(), EnsembleError> {
        self.accept_admin_request()?;
        let id = self.running().into_iter().find(|id| pod_ip(*id) == ip);
        let id = match id {
            Some(id) if !self.refuses_archive_commands => id,
            _ => return Err(EnsembleError::Refused("HTTP 500".to_owned())),
        };
        self.assert_planned(&Write::Archiver(ServerId(id)));
        self.writes.push(format!("archive {command:?} {id}"));
        let (report, first) = (self.archivers.entry(id).or_default(), first_transaction());
        match command {
            ArchiveCommand::Start => {
                *report = json!({"active": true, "lagSeconds": 0.0, "backups": [],
                    "restorable": {"from": first, "until": first}, "newestSnapshot": first,
 "namedBackups": []});
            }
            ArchiveCommand::Stop => *report = json!({"active": false}),
            ArchiveCommand::Backup(name) => {
                let backups = report["backups"].as_array_mut().expect("no standby");
                backups.retain(|backup| backup["name"] != *name || backup["state"] != "failed");
                if backups.iter().all(|backup| backup["name"] != *name) {
                    backups.push(json!({"name": name, "state": "running"}));
                }
            }
        }
        Ok(())
    }

    /// The content of the Secrets with the authorities and the members' certificates.
    pub(crate) fn certificate_files(&self) -> CertificateFiles {
        let files = |name| {
            let secret = self.objects.get(&path("secrets", name));
            secret
                .map(|secret| text_files(&Secret::deserialize(secret).expect("a Secret")))
                .unwrap_or_default()
        };
        CertificateFiles {
            authorities: files("demo-authorities"),
            members: files("demo-certificates"),
        }
    }

    /// The certificates in the Secret, which members read again when it changes.
    fn certificates(&self, id: u8) -> CertificateReports {
        let files = self.certificate_files();
        let fingerprint = |pem: &str| CertificateFacts::of(pem).expect("valid").fingerprint;
        let report = |usage| CertificateReport {
            fingerprint: files.certificate(usage).map(fingerprint).unwrap_or_default(),
            trusted: files.all_trusted(usage).into_iter().map(|pem| fingerprint(&pem)).collect(),
            ..CertificateReport::default()
        };
        CertificateReports {
            members: (self.peer_tls(id) != ProtectionLevel::Off)
                .then(|| report(CertificateUse::Members)),
            clients: Some(report(CertificateUse::Clients)),
        }
    }

    pub(crate) fn peer_tls(&self, id: u8) -> ProtectionLevel {
        self.level_of_apache(id, "ZOO_TLS_QUORUM_ENABLE")
            .unwrap_or_else(|| peer_tls_in(&self.ensemble.initial_config[&id]))
    }

    pub(crate) fn peer_login(&self, id: u8) -> ProtectionLevel {
        self.level_of_apache(id, "ZOO_ENABLE_QUORUM_AUTH")
            .unwrap_or_else(|| peer_login_in(&self.ensemble.initial_config[&id]))
    }

    /// The level of the protection that a variable of Bitnami's image turns on. None for a pod of the operator.
    fn level_of_apache(&self, id: u8, variable: &str) -> Option<ProtectionLevel> {
        let variables = self.container_of_apache(id)?["env"].as_array();
        let definition = variables.into_iter().flatten().rfind(|found| found["name"] == variable);
        let is_on =
            definition.is_some_and(|found| found["value"] == "yes" || found["value"] == "true");
        Some(if is_on { ProtectionLevel::Required } else { ProtectionLevel::Off })
    }

    fn container_of_apache(&self, id: u8) -> Option<&Value> {
        let pod = self.objects.get(&pod_path(u64::from(id) - 1))?;
        let container = &pod["spec"]["containers"][0];
        container["image"].as_str()?.contains("apache-zookeeper").then_some(container)
    }

    /// Checks that every two members can connect to each other, also after a container's restart.
    pub(crate) fn assert_members_can_connect(&self) {
        let mut running = self.running();
        for (protection, level_of) in
            [("TLS", Self::peer_tls as fn(&Self, u8) -> _), ("logins", Self::peer_login)]
        {
            let levels = Vec::from_iter(running.iter().map(|id| level_of(self, *id)));
            let can_connect =
                |one: &ProtectionLevel| levels.iter().all(|other| one.next(*other) == *other);
            assert!(
                levels.iter().all(can_connect) || self.ensemble.roles.is_empty(),
                "the levels {levels:?} of {protection} run together"
            );
        }

        running.retain(|id| self.container_of_apache(*id).is_none());
        let have = |line: &str| {
            let has = |id: &u8| self.ensemble.initial_config[id].lines().any(|has| has == line);
            running.iter().map(has).collect::<Vec<_>>()
        };
        let require_certificates = have("admin.needClientAuth=true").contains(&true);
        assert!(
            !require_certificates || !have("admin.portUnification=true").contains(&false),
            "a member asks the others without a certificate"
        );
    }

    fn reconfigure(
        &mut self,
        leader_ip: &str,
        password: &Password,
        change: &MembershipChange,
    ) -> Result<(), EnsembleError> {
        self.accept_admin_request()?;
        self.writes.push(format!("reconfig {:?}", change.server_lines));
        let (serving, leader) = self.serving();
        if leader.map(pod_ip).as_deref() != Some(leader_ip) {
            return Err(EnsembleError::Unconfirmed("not the leader".to_owned()));
        }
        if !self.is_superuser_password(password) {
            return Err(EnsembleError::Refused("NoAuth".to_owned()));
        }
        if change.from_version != self.ensemble.version {
            return Err(EnsembleError::Outdated);
        }
        let mut changed = self.ensemble.clone();
        let next = Membership::parse(&change.server_lines.join("\n")).expect("a membership");
        changed.roles = next.roles.into_iter().map(|(id, role)| (id.0, role)).collect();
        changed.hosts = next.hosts.into_iter().map(|(id, host)| (id.0, host)).collect();
        changed.lists_client_ports = next.lists_client_ports;
        let differs = |id: &u8| {
            changed.roles.get(id) != self.ensemble.roles.get(id)
                || changed.hosts.get(id) != self.ensemble.hosts.get(id)
        };
        assert!((0..=u8::MAX).filter(differs).count() <= 1, "several members change: {change:?}");
        let acknowledges =
            |id: &&u8| serving.contains(id) && self.ensemble.roles.get(id) != Some(&Role::Observer);
        let voters = changed.voters();
        if voters.iter().filter(acknowledges).count() <= voters.len() / 2 {
            // The leader refuses it, but the operator must not even request it.
            assert!(
                self.has_unseen_fault(),
                "the voters {voters:?} have no quorum among {serving:?}"
            );
            return Err(EnsembleError::Refused("NewConfigNoQuorum".to_owned()));
        }
        self.safety_checks += 1;
        changed.version += 1;
        changed.history.push(changed.roles.clone());
        self.ensemble = changed;
        Ok(())
    }

    fn hand_over(&mut self, leader_ip: &str) -> Result<(), EnsembleError> {
        self.accept_admin_request()?;
        let (serving, leader) = self.serving();
        let leader = leader
            .filter(|id| leader_ip == pod_ip(*id))
            .ok_or_else(|| EnsembleError::Refused("not the leader".to_owned()))?;
        let config = &self.ensemble.initial_config[&leader];
        assert!(config.contains("admin.superUser="), "the leader cannot identify the operator");
        if self.delays.is_some() && self.last_version.is_multiple_of(4) {
            // Some leaders accept the request, and keep leading.
            return Ok(());
        }
        let mut voters = self.ensemble.voters().into_iter();
        self.ensemble.leader =
            voters.find(|id| serving.contains(id) && *id != leader).or(Some(leader));
        self.ensemble.handed_over.push(leader);
        Ok(())
    }

    fn accept_admin_request(&mut self) -> Result<(), EnsembleError> {
        let crashed = || EnsembleError::Unconfirmed("the operator has crashed".to_owned());
        self.accepts_request(true).then_some(()).ok_or_else(crashed)
    }
}

impl MemberReader for FakeApi {
    fn read<'a>(
        &'a self,
        member: &'a ClusterMember,
        _: &'a str,
        _: &'a OperatorTls,
    ) -> BoxFuture<'a, Result<MemberReport, ReportError>> {
        let mut state = self.state();
        state.member_queries += 1;
        std::future::ready(state.as_read().report(member)).boxed()
    }

    fn four_letter_word<'a>(
        &'a self,
        ip: &'a str,
        word: &'a str,
    ) -> BoxFuture<'a, Result<String, ReportError>> {
        std::future::ready(self.state().answer_as_apache(ip, word)).boxed()
    }

    fn resolves<'a>(&'a self, host: &'a str, _: &'a str) -> BoxFuture<'a, bool> {
        std::future::ready(host.ends_with(&self.state().dns_domain)).boxed()
    }
}

impl EnsembleAdmin for FakeApi {
    fn pad_history<'a>(
        &'a self,
        _: &'a str,
        _: &'a OperatorTls,
        _: &'a Password,
    ) -> BoxFuture<'a, Result<(), EnsembleError>> {
        self.state().assert_planned(&Write::History);
        self.state().ensemble.padding += 100;
        std::future::ready(Ok(())).boxed()
    }

    fn command_archiver<'a>(
        &'a self,
        ip: &'a str,
        _: &'a OperatorTls,
        command: &'a ArchiveCommand,
    ) -> BoxFuture<'a, Result<(), EnsembleError>> {
        std::future::ready(self.state().command_archiver(ip, command)).boxed()
    }

    fn reconfigure<'a>(
        &'a self,
        leader_ip: &'a str,
        _: &'a OperatorTls,
        password: &'a Password,
        change: &'a MembershipChange,
    ) -> BoxFuture<'a, Result<(), EnsembleError>> {
        self.state().assert_planned(&Write::Membership);
        std::future::ready(self.state().reconfigure(leader_ip, password, change)).boxed()
    }

    fn read_nodes<'a>(
        &'a self,
        _: &'a str,
        _: &'a OperatorTls,
        _: &'a Password,
        _: &'a [UserNodes],
        _: &'a BTreeSet<String>,
    ) -> BoxFuture<'a, Result<Znodes, EnsembleError>> {
        let mut state = self.state();
        state.now = state.now + state.znode_read_time;
        std::future::ready(Ok(state.read_nodes())).boxed()
    }

    fn write_nodes<'a>(
        &'a self,
        _: &'a str,
        _: &'a OperatorTls,
        _: &'a Password,
        writes: &'a [NodeWrite],
    ) -> BoxFuture<'a, Result<(), EnsembleError>> {
        let written = writes.iter().try_for_each(|write| self.state().write_node(write));
        std::future::ready(written).boxed()
    }

    fn read_settings<'a>(
        &'a self,
        _: &'a str,
        _: &'a OperatorTls,
        _: &'a Password,
        tenant: Tenant<'a>,
    ) -> BoxFuture<'a, Result<StoredTenant, EnsembleError>> {
        let state = self.state();
        let stored =
            StoredTenant { settings: state.settings_of(tenant), usage: state.shared_usage() };
        std::future::ready(Ok(stored)).boxed()
    }

    fn hand_over<'a>(
        &'a self,
        leader_ip: &'a str,
        _: &'a OperatorTls,
    ) -> BoxFuture<'a, Result<(), EnsembleError>> {
        self.state().assert_planned(&Write::Leadership);
        std::future::ready(self.state().hand_over(leader_ip)).boxed()
    }
}
