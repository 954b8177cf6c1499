//! The ZooKeeperCluster `demo` and its operator.

use crate::reconcile::fake_api::{
    CONFIG_MAP, CREATED, FakeApi, OBSERVER_SET, OBSERVERS, STATEFUL_SET, State, path,
};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;
use zabra_operator::controller::{Operator, ReconcileError};
use zabra_operator::crd::{ZooKeeperCluster, ZooKeeperClusterStatus};
use zabra_operator::metrics::Metrics;
use zabra_operator::spec::OperatorSettings;

pub(crate) const CLUSTER: &str =
    "/apis/zookeeper.ensemble.dev/v1beta1/namespaces/default/zookeeperclusters/demo";

/// A spec with this number of voters and observers.
pub(crate) fn size(voters: i32, observers: i32) -> Value {
    json!({"replicas": voters, "observers": {"replicas": observers}})
}

pub(crate) struct TestCluster {
    pub(crate) api: FakeApi,
    pub(crate) operator: Operator,
    /// They take effect with `replace_operator`.
    pub(crate) settings: OperatorSettings,
}

pub(crate) fn new_operator(
    api: &FakeApi,
    settings: OperatorSettings,
    metrics: Arc<Metrics>,
) -> Operator {
    let clock = api.clone();
    Operator::new(
        api.clients(),
        settings,
        Arc::new(api.clone()),
        Arc::new(api.clone()),
        metrics,
        None,
        Arc::new(move || clock.state().now),
    )
}

impl TestCluster {
    /// Creates the resource. The operator has not reconciled it yet.
    pub(crate) fn new(spec: Value) -> Self {
        let api = FakeApi::default();
        let created: Timestamp = CREATED.parse().expect("a time");
        api.state().now = created + SignedDuration::from_mins(10);
        let resource = json!({
            "apiVersion": "zookeeper.ensemble.dev/v1beta1", "kind": "ZooKeeperCluster",
            "metadata": {"name": "demo", "namespace": "default", "generation": 1, "creationTimestamp": CREATED},
            "spec": spec,
        });
        api.state().insert(CLUSTER, resource);
        let settings = OperatorSettings {
            default_image: "ensemble.dev/zabra:test".to_owned(),
            cluster_domain: "cluster.local".to_owned(),
            operator_namespace: Some("operators".to_owned()),
            operator_app_name: Some("zabra-operator".to_owned()),
            max_concurrent_updates: 1,
            assigns_user_ids: false,
            serves_pravega: false,
        };
        Self::with_new_operator(api, settings)
    }

    /// Creates the resource and reconciles it until the cluster is ready.
    pub(crate) async fn ready(spec: Value) -> Self {
        let mut cluster = Self::new(spec);
        cluster.settle_ready().await;
        cluster
    }

    /// A ready cluster as a release without safe defaults has left it.
    pub(crate) async fn upgraded(spec: Value) -> Self {
        let mut open = spec.clone();
        open["auth"]["requireAuthentication"] =
            json!(spec["auth"]["requireAuthentication"] == true);
        let mut cluster = Self::ready(open).await;
        cluster.set_spec(spec);
        cluster.forget_safe_defaults();
        cluster.settle_ready().await;
        cluster
    }

    /// Stores the objects as if a release without safe defaults had applied the spec's `auth`.
    pub(crate) fn forget_safe_defaults(&self) {
        let auth = self.object(CLUSTER)["spec"]["auth"].take();
        self.edit_object(CONFIG_MAP, |config| {
            let text = &mut config["data"]["rendered.json"];
            let mut stored: Value =
                serde_json::from_str(text.as_str().expect("a file")).expect("JSON");
            stored["request"].as_object_mut().expect("a request").remove("defaults");
            stored["request"]["spec"]["auth"] = auth;
            *text = json!(stored.to_string());
        });
        self.edit_object(STATEFUL_SET, |set| {
            let annotations = set["metadata"]["annotations"].as_object_mut().expect("annotations");
            annotations.remove("zookeeper.ensemble.dev/safe-defaults");
        });
        self.state().remove_objects("/networkpolicies/");
    }

    fn with_new_operator(api: FakeApi, settings: OperatorSettings) -> Self {
        Self { operator: new_operator(&api, settings.clone(), Arc::default()), api, settings }
    }

    /// Replaces the operator by one without any state in memory.
    pub(crate) fn replace_operator(&mut self) {
        self.operator = new_operator(&self.api, self.settings.clone(), Arc::default());
    }

    /// The metrics of a new operator after one pass.
    pub(crate) async fn metrics(&self) -> String {
        let metrics = Arc::new(Metrics::default());
        let operator = new_operator(&self.api, self.settings.clone(), metrics.clone());
        operator.reconcile(&self.resource()).await.expect("the pass succeeds");
        metrics.encode()
    }

    /// Whether a new operator sets this gauge of the cluster to 1.
    pub(crate) async fn sets_gauge(&self, name: &str) -> bool {
        let line = format!("cluster_{name}{{namespace=\"default\",name=\"demo\"}} 1");
        self.metrics().await.contains(&line)
    }

    /// An independent copy of the cluster, with a new operator.
    pub(crate) fn fork(&self) -> Self {
        Self::with_new_operator(self.api.fork(), self.settings.clone())
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.api.state()
    }

    pub(crate) async fn reconcile(&self) -> Result<Duration, ReconcileError> {
        self.reconcile_resource(&self.resource()).await
    }

    /// Panics if the pass writes anything that its plan does not list.
    pub(crate) async fn reconcile_resource(
        &self,
        resource: &ZooKeeperCluster,
    ) -> Result<Duration, ReconcileError> {
        let allow = |writes| self.state().planned_writes = Some(writes);
        allow(Vec::new());
        let result = self.operator.reconcile_with(resource, allow).await;
        self.state().planned_writes = None;
        result
    }

    /// Reconciles `passes` times and runs the controllers of Kubernetes after each pass.
    pub(crate) async fn run(&self, passes: usize) {
        for _ in 0..passes {
            self.reconcile().await.expect("the pass succeeds");
            self.tick();
        }
    }

    /// Runs one pass, and returns whether there is nothing left to write.
    pub(crate) async fn run_once(&self) -> bool {
        let writes = self.state().writes.len();
        let delay = self.reconcile().await.expect("the pass succeeds");
        self.tick();
        self.state().writes.len() == writes && delay.as_secs() >= 30
    }

    /// Runs until nothing is written any more, and returns the number of passes.
    pub(crate) async fn settle(&mut self) -> usize {
        for pass in 0..400 {
            if self.run_once().await {
                return pass;
            }
        }
        panic!("the cluster never settles: {:#?}", self.status());
    }

    pub(crate) async fn settle_ready(&mut self) {
        self.settle().await;
        self.assert_ready();
    }

    /// Advances time by a second and runs the controllers of Kubernetes.
    pub(crate) fn tick(&self) {
        self.state().now += SignedDuration::from_secs(1);
        self.state().run_controllers();
        self.state().assert_members_can_connect();
        let consents = self.state().consents_to_data_loss;
        if consents
            && let Some(consent) = self.requested_consent()
            && self.object(CLUSTER)["metadata"]["annotations"][RECOVER] != consent
        {
            self.annotate("recover-quorum", &consent);
        }
    }

    /// The value of the annotation `recover-quorum` that the condition `Degraded` asks for.
    pub(crate) fn requested_consent(&self) -> Option<String> {
        let conditions = self.resource().status?.conditions?;
        let degraded = conditions.iter().find(|c| c.type_ == "Degraded")?;
        let (_, consent) = degraded.message.split_once(&format!("{RECOVER}="))?;
        Some(consent.to_owned())
    }

    /// Changes the resource. The new generation makes the operator read all objects.
    pub(crate) fn edit(&self, edit: impl FnOnce(&mut Value)) {
        let mut state = self.state();
        let version = state.next_resource_version();
        let resource = state.objects.get_mut(CLUSTER).expect("the resource");
        edit(resource);
        let metadata = &mut resource["metadata"];
        metadata["resourceVersion"] = json!(version);
        metadata["generation"] = json!(metadata["generation"].as_i64().unwrap_or(0) + 1);
    }

    /// Makes the operator read all objects, as a watch event would.
    pub(crate) fn touch(&self) {
        self.edit(|_| {});
    }

    pub(crate) fn set_spec(&self, spec: Value) {
        self.edit(|resource| resource["spec"] = spec);
    }

    /// Sets one field of the spec.
    pub(crate) fn set(&self, field: &str, value: Value) {
        self.edit(|resource| resource["spec"][field] = value);
    }

    /// Sets an annotation of the operator's group.
    pub(crate) fn annotate(&self, name: &str, value: &str) {
        let key = format!("zookeeper.ensemble.dev/{name}");
        self.edit(|resource| resource["metadata"]["annotations"][key] = json!(value));
    }

    /// The object at this path, or null.
    pub(crate) fn object(&self, path: &str) -> Value {
        self.state().objects.get(path).cloned().unwrap_or_default()
    }

    /// Changes an object as another client would.
    pub(crate) fn edit_object(&self, path: &str, edit: impl FnOnce(&mut Value)) {
        let mut state = self.state();
        edit(state.objects.get_mut(path).expect("the object exists"));
    }

    /// The indexes of the pods that the StatefulSets ask for.
    pub(crate) fn pod_indexes(&self) -> Vec<u64> {
        let count = |set| self.object(set)["spec"]["replicas"].as_u64().unwrap_or(0);
        (0..count(STATEFUL_SET)).chain(OBSERVERS..OBSERVERS + count(OBSERVER_SET)).collect()
    }

    pub(crate) fn pod_count(&self) -> u64 {
        self.pod_indexes().len() as u64
    }

    /// A file of the ConfigMap that the members mount.
    pub(crate) fn config_file(&self, name: &str) -> String {
        let text = &self.object(CONFIG_MAP)["data"][name];
        text.as_str().expect("a file").to_owned()
    }

    /// Which members may vote with an empty disk: all (`true`), none (`false`) or some server ids.
    pub(crate) fn empty_disk_voters(&self) -> String {
        self.config_file("bootstrap").trim_end().to_owned()
    }

    /// Creates or replaces a Secret with one key.
    pub(crate) fn put_secret(&self, name: &str, key: &str, value: &str) {
        let secret = json!({"metadata": {"name": name}, "data": {key: STANDARD.encode(value)}});
        self.state().insert(&path("secrets", name), secret);
    }

    /// The decoded value of a Secret's key, or an empty text.
    pub(crate) fn secret(&self, name: &str, key: &str) -> String {
        let secret = self.object(&path("secrets", name));
        let text = secret["data"][key].as_str().unwrap_or_default();
        String::from_utf8(STANDARD.decode(text).expect("base64")).expect("UTF-8")
    }

    pub(crate) fn resource(&self) -> ZooKeeperCluster {
        serde_json::from_value(self.object(CLUSTER)).expect("a ZooKeeperCluster")
    }

    pub(crate) fn status(&self) -> ZooKeeperClusterStatus {
        self.resource().status.expect("a status")
    }

    pub(crate) fn condition(&self, type_: &str) -> Condition {
        let mut conditions = self.status().conditions.into_iter().flatten();
        let condition = conditions.find(|condition| condition.type_ == type_);
        condition.expect("the condition exists")
    }

    pub(crate) fn is_true(&self, condition: &str) -> bool {
        self.condition(condition).status == "True"
    }

    #[track_caller]
    pub(crate) fn assert_ready(&self) {
        assert!(self.is_true("Ready"), "{:#?}", self.resource());
    }

    /// Returns the message of the condition `Degraded`.
    #[track_caller]
    pub(crate) fn assert_degraded(&self, reason: &str) -> String {
        let degraded = self.condition("Degraded");
        let state = (degraded.status.as_str(), degraded.reason.as_str());
        assert_eq!(state, ("True", reason), "{degraded:?}");
        degraded.message
    }

    /// The messages of `status.warnings`.
    pub(crate) fn warnings(&self) -> Vec<String> {
        self.status().warnings.into_iter().flatten().map(|warning| warning.message).collect()
    }

    /// The message of the first warning with this reason.
    pub(crate) fn warning(&self, reason: &str) -> Option<String> {
        let mut warnings = self.status().warnings.into_iter().flatten();
        warnings.find(|warning| warning.reason == reason).map(|warning| warning.message)
    }

    /// The safety checks that block the next step.
    pub(crate) fn blocked_by(&self) -> Vec<String> {
        let blocked = self.status().blocked_by.into_iter().flatten();
        blocked.map(|check| check.predicate).collect()
    }

    /// The notes of all Events with this reason.
    pub(crate) fn events(&self, reason: &str) -> Vec<String> {
        let state = self.state();
        let events = state.events.iter().filter(|(of, _)| of == reason);
        events.map(|(_, note)| note.clone()).collect()
    }

    /// Panics if the operator wrote anything but status after the first `count` writes.
    #[track_caller]
    pub(crate) fn assert_only_status_written_since(&self, count: usize) {
        let writes = self.state().writes[count..].to_vec();
        let is_status = |write: &String| write.ends_with("/status");
        assert!(writes.iter().all(is_status), "{writes:?}");
    }

    pub(crate) fn restarts(&self) -> Vec<String> {
        self.events("RestartingMember")
    }

    #[track_caller]
    pub(crate) fn assert_restarts(&self, count: usize) {
        let restarts = self.restarts();
        assert_eq!(restarts.len(), count, "{restarts:#?}");
    }
}

const RECOVER: &str = "zookeeper.ensemble.dev/recover-quorum";
