//! An API server in memory. It supports the operator's requests: get, list, create, apply, merge
//! patch and delete with preconditions.
//!
//! The module `ensemble` simulates the StatefulSet controller, the kubelets and the members. They
//! react at once, unless a test turns on the module `delays`.

mod delays;
mod ensemble;
pub(crate) mod fleet;
mod resize;
mod role;
mod znodes;

use delays::Delays;
use ensemble::Ensemble;
use http::{Method, Request, Response, StatusCode, Uri};
use http_body_util::BodyExt;
use k8s_openapi::jiff::Timestamp;
use kube::Client;
use kube::client::Body;
use kube::client::retry::RetryPolicy;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tower::retry::Retry;
use zabra_operator::clients::Clients;
use zabra_operator::plan::Write;
use zabra_operator::plan::shared_nodes::Znodes;
use zk_admin_api::member::ClientsReport;

/// The creation time of all objects.
pub(crate) const CREATED: &str = "2026-01-01T00:00:00Z";
pub(crate) const CONFIG_MAP: &str = "/api/v1/namespaces/default/configmaps/demo-config";
pub(crate) const STATEFUL_SET: &str = "/apis/apps/v1/namespaces/default/statefulsets/demo";
pub(crate) const OBSERVER_SET: &str = "/apis/apps/v1/namespaces/default/statefulsets/demo-observer";

/// The path of an object of the core API group.
pub(crate) fn path(plural: &str, name: &str) -> String {
    format!("/api/v1/namespaces/default/{plural}/{name}")
}

/// The index of the first observer. A member's index is its server id minus 1.
pub(crate) const OBSERVERS: u64 = 100;

fn pod_name(index: u64) -> String {
    match index.checked_sub(OBSERVERS) {
        Some(ordinal) => format!("demo-observer-{ordinal}"),
        None => format!("demo-{index}"),
    }
}

/// The index of the member that a pod or a claim is named after.
fn index_of(path: &str) -> Option<u64> {
    let (prefix, ordinal) = path.rsplit_once('-')?;
    Some(ordinal.parse::<u64>().ok()? + if prefix.ends_with("-observer") { OBSERVERS } else { 0 })
}

pub(crate) fn pod_path(index: u64) -> String {
    path("pods", &pod_name(index))
}

pub(crate) fn claim_path(index: u64) -> String {
    path("persistentvolumeclaims", &format!("data-{}", pod_name(index)))
}

fn server_id(index: u64) -> u8 {
    u8::try_from(index + 1).expect("a server id")
}

/// Returns why a pod or a claim may not be created.
type Admission = fn(&State, &Value) -> Option<String>;
type Mutation = fn(&mut Value);

#[derive(Clone, Default)]
pub(crate) struct State {
    pub(crate) now: Timestamp,
    /// Objects by path.
    pub(crate) objects: BTreeMap<String, Value>,
    /// Writes of objects and membership changes in order, including refused ones.
    pub(crate) writes: Vec<String>,
    /// Reason and note of each Event, in order.
    pub(crate) events: Vec<(String, String)>,
    pub(crate) ensemble: Ensemble,
    /// What members with an archive report about it, by server id.
    pub(crate) archivers: BTreeMap<u8, Value>,
    /// The sealed credentials that `init` has found in the archive.
    pub(crate) restored_credentials: Option<Value>,
    /// Whether members refuse commands for the archive.
    pub(crate) refuses_archive_commands: bool,
    /// What members report about their disks, by server id.
    pub(crate) disks: BTreeMap<u8, Value>,
    /// The znodes of a shared ensemble.
    pub(crate) znodes: Znodes,
    /// How long reading them takes.
    pub(crate) znode_read_time: Duration,
    /// Whether the ensemble refuses to change them.
    pub(crate) refuses_znode_writes: bool,
    /// What the running pass of the cluster may write. It is empty until the pass has its plan.
    pub(crate) planned_writes: Option<Vec<Write>>,
    /// Ordinals of the pods whose server cannot start.
    pub(crate) failing_pods: BTreeSet<u64>,
    /// Ordinals of the pods whose other containers crash.
    pub(crate) failing_sidecars: BTreeSet<u64>,
    /// What is in progress, if pods and elections take time.
    pub(crate) delays: Option<Delays>,
    /// An earlier state that answers all reads of the operator.
    pub(crate) stale_reads: Option<Arc<State>>,
    /// The number of crashes and deletions of pods that the operator did not cause.
    pub(crate) faults: usize,
    /// The number of restarts and membership changes whose safety was checked.
    pub(crate) safety_checks: usize,
    /// The number of clients without TLS of each member.
    pub(crate) plaintext_clients: usize,
    /// Who is connected to each member.
    pub(crate) clients: ClientsReport,
    /// The UIDs of the namespaces that were created again. None: the operator may not read the namespace.
    pub(crate) namespace_uids: BTreeMap<String, Option<String>>,
    /// Server ids of the members that the operator cannot connect to.
    pub(crate) unreachable: BTreeSet<u8>,
    /// DNS resolves the names in this domain.
    pub(crate) dns_domain: String,
    /// Whether a person consents to each data loss that the operator asks about.
    pub(crate) consents_to_data_loss: bool,
    /// The number of read requests.
    pub(crate) reads: usize,
    /// How often the operator queried a member.
    pub(crate) member_queries: usize,
    /// After this many more writes every request fails, as if the operator had crashed.
    pub(crate) writes_left: Option<usize>,
    /// Whether the namespace is being deleted, so that no object can be created.
    pub(crate) namespace_terminating: bool,
    /// A namespace in which the operator has no permissions.
    pub(crate) unwatched_namespace: Option<String>,
    /// Whether the API server does not know cert-manager's resources.
    pub(crate) has_no_cert_manager: bool,
    /// Whether the CRD is of a release without `status.undoFrom`.
    pub(crate) has_older_crd: bool,
    /// This many deletions are answered with the status 429.
    pub(crate) throttled_deletions: usize,
    /// Requests with this method and this end of the path wait in the API server's queue for so long.
    pub(crate) slow_requests: Option<(Method, &'static str, Duration)>,
    /// Whether pods cannot be listed.
    pub(crate) hides_pods: bool,
    /// Whether pods cannot be patched.
    pub(crate) refuses_pod_patches: bool,
    /// Whether pods lack the subresource `resize`, as in Kubernetes 1.32.
    pub(crate) has_no_resize: bool,
    /// Why kubelets apply no resize: `Deferred` or `Infeasible`.
    pub(crate) pending_resizes: Option<&'static str>,
    /// Whether no object can be created for another reason, such as a quota.
    pub(crate) creation_forbidden: bool,
    /// Path and content of an object that another client writes just before the operator does.
    pub(crate) concurrent_write: Option<(String, Value)>,
    /// A kind, and its mutating webhook.
    pub(crate) webhook: Option<(&'static str, Mutation)>,
    /// The admission of pods and claims, in dry runs and for the StatefulSet controller.
    pub(crate) admission: Option<Admission>,
    /// What members report about their memory, by server id.
    pub(crate) memories: BTreeMap<u8, Value>,
    /// The settings that all members report as missing.
    pub(crate) missing_settings: Vec<String>,
    /// Members whose kubelet has not updated the mounted ConfigMap since their start.
    pub(crate) old_config_maps: BTreeSet<u8>,
    /// The version of the users' file of members whose kubelet does not update it. None: no version.
    pub(crate) old_users_versions: BTreeMap<u8, Option<u64>>,
    /// Members whose kubelet has not delivered a keytab.
    pub(crate) without_keytab: BTreeSet<u8>,
    last_version: u64,
}

/// Annotations that the operator sets by merge patches. An apply without them keeps them.
const PATCHED_ANNOTATIONS: [&str; 2] =
    ["zookeeper.ensemble.dev/restarting", "zookeeper.ensemble.dev/hand-over"];

#[derive(Clone, Default)]
pub(crate) struct FakeApi(Arc<Mutex<State>>);

impl State {
    pub(crate) fn next_resource_version(&mut self) -> String {
        self.last_version += 1;
        self.last_version.to_string()
    }

    /// Creates or replaces an object as another client would.
    pub(crate) fn insert(&mut self, path: &str, mut object: Value) {
        let version = self.next_resource_version();
        object["metadata"]["uid"] = json!(format!("uid-{version}"));
        object["metadata"]["resourceVersion"] = json!(version);
        self.objects.insert(path.to_owned(), object);
    }

    /// Removes all objects whose path contains this text.
    pub(crate) fn remove_objects(&mut self, text: &str) {
        self.objects.retain(|path, _| !path.contains(text));
    }

    fn handle(
        &mut self,
        method: &Method,
        uri: &Uri,
        content_type: &str,
        body: &Value,
    ) -> (StatusCode, Value) {
        let (path, query) = (uri.path(), uri.query().unwrap_or_default());
        role::assert_allows(method, path);
        if self
            .unwatched_namespace
            .as_ref()
            .is_some_and(|namespace| path.contains(&format!("/namespaces/{namespace}/")))
        {
            return failure(StatusCode::FORBIDDEN);
        }
        let is_dry_run = query.contains("dryRun=All");
        if *method == Method::POST && is_dry_run && self.accepts_request(false) {
            return self.try_create(path, body);
        }
        let resized = path.strip_suffix("/resize");
        if let Some(pod) = resized
            && is_dry_run
            && self.accepts_request(false)
        {
            return self.clone().resize(pod, body);
        }
        let is_pod_patch = *method == Method::PATCH && path.contains("/pods/");
        if is_pod_patch && is_dry_run && !self.refuses_pod_patches && self.accepts_request(false) {
            return self.clone().merge(path, body);
        }
        let path = resized.unwrap_or(path);
        let is_write = *method != Method::GET;
        let name = body["metadata"]["name"].as_str().unwrap_or_default();
        let new_path = format!("{path}/{name}");
        if is_write && !is_dry_run {
            self.assert_object_is_planned(if *method == Method::POST { &new_path } else { path });
        }
        if is_write
            && let Some((target, object)) =
                self.concurrent_write.take_if(|(target, _)| target == path || *target == new_path)
        {
            self.insert(&target, object);
        }
        if !self.accepts_request(is_write) {
            return failure(StatusCode::INTERNAL_SERVER_ERROR);
        }
        if *method == Method::DELETE && self.throttled_deletions > 0 {
            self.throttled_deletions -= 1;
            return failure(StatusCode::TOO_MANY_REQUESTS);
        }
        self.reads += usize::from(!is_write);
        if self.has_no_cert_manager && path.starts_with("/apis/cert-manager.io/") {
            return (StatusCode::NOT_FOUND, json!("404 page not found"));
        }
        if self.hides_pods && path.ends_with("/pods") {
            return failure(StatusCode::FORBIDDEN);
        }
        if self.refuses_pod_patches && *method == Method::PATCH && path.contains("/pods/") {
            return failure(StatusCode::FORBIDDEN);
        }
        if self.has_older_crd && !body["status"]["undoFrom"].is_null() {
            let (code, mut answer) = failure(StatusCode::INTERNAL_SERVER_ERROR);
            answer["message"] = json!(".status.undoFrom: field not declared in schema");
            return (code, answer);
        }
        let creates = *method == Method::POST
            || (content_type.contains("apply-patch")
                && !path.ends_with("/status")
                && !self.objects.contains_key(path));
        let forbidden = self.creation_forbidden && !path.ends_with("/events");
        if creates && (self.namespace_terminating || forbidden) {
            self.writes.push(format!("refused {path}"));
            let (code, mut answer) = failure(StatusCode::FORBIDDEN);
            if self.namespace_terminating {
                answer["details"] = json!({"causes": [{"reason": "NamespaceTerminating",
                    "message": "namespace default is being terminated", "field": "metadata.namespace"}]});
            }
            return (code, answer);
        }
        if body["spec"]["loadBalancerSourceRanges"].is_array()
            && body["spec"]["type"] != "LoadBalancer"
        {
            return failure(StatusCode::UNPROCESSABLE_ENTITY);
        }
        let body = &mut body.clone();
        if let Some((_, mutate)) = self.webhook.filter(|(kind, _)| body["kind"] == *kind) {
            mutate(body);
        }
        match *method {
            Method::PATCH if resized.is_some() => self.resize(path, body),
            Method::PATCH if is_dry_run => self.clone().apply(path, body),
            Method::GET => self.as_read().get(path, query),
            Method::PATCH if content_type.contains("apply-patch") => self.apply(path, body),
            Method::PATCH => self.merge(path, body),
            Method::DELETE => self.delete(path, body),
            Method::POST if path.ends_with("/events") => {
                let text = |key: &str| body[key].as_str().unwrap_or_default().to_owned();
                self.events.push((text("reason"), text("note")));
                (StatusCode::CREATED, body.clone())
            }
            Method::POST => self.create(&new_path, query, body),
            _ => failure(StatusCode::METHOD_NOT_ALLOWED),
        }
    }

    fn assert_planned(&self, write: &Write) {
        if let Some(planned) = &self.planned_writes {
            assert!(planned.contains(write), "the plan does not list {write:?}: {planned:?}");
        }
    }

    fn assert_object_is_planned(&self, path: &str) {
        // An object of another namespace keeps its whole path, and so is in no plan.
        let object = path.split_once("/namespaces/default/").map_or(path, |(_, object)| object);
        let (plural, name) = object.split_once('/').expect("the path of an object");
        if plural != "events" && object != "zookeeperclusters/demo/status" {
            self.assert_planned(&Write::Object {
                plural: plural.to_owned(),
                name: name.to_owned(),
            });
        }
    }

    /// The state that the operator reads.
    fn as_read(&self) -> &Self {
        self.stale_reads.as_deref().unwrap_or(self)
    }

    /// Counts a request. Returns false if it has to fail because of `writes_left`.
    fn accepts_request(&mut self, is_write: bool) -> bool {
        match &mut self.writes_left {
            Some(0) => return false,
            Some(left) => *left -= usize::from(is_write),
            None => {}
        }
        true
    }

    fn get(&self, path: &str, query: &str) -> (StatusCode, Value) {
        if let Some(name) =
            path.strip_prefix("/api/v1/namespaces/").filter(|name| !name.contains('/'))
        {
            return match self
                .namespace_uids
                .get(name)
                .cloned()
                .unwrap_or(Some(format!("uid-{name}")))
            {
                Some(uid) => (StatusCode::OK, json!({"metadata": {"name": name, "uid": uid}})),
                None => failure(StatusCode::FORBIDDEN),
            };
        }
        if path == "/api/v1/pods" {
            let has_address = |pod: &&Value| {
                let address = pod["status"]["podIP"].as_str();
                address
                    .is_some_and(|address| query.contains(&format!("status.podIP%3D{address}%2C")))
            };
            let items = Vec::from_iter(self.objects.values().filter(has_address));
            return (StatusCode::OK, json!({"metadata": {}, "items": items}));
        }
        if [
            "/pods",
            "/persistentvolumeclaims",
            "/services",
            "/networkpolicies",
            "/zookeeperusers",
            "/nodes",
            "/resourcequotas",
        ]
        .iter()
        .any(|list| path.ends_with(list))
        {
            let prefix = format!("{path}/");
            let selector = query
                .split('&')
                .find_map(|part| part.strip_prefix("labelSelector="))
                .map(|text| text.replace("%2F", "/").replace("%3D", "="));
            let selector = selector.as_ref().and_then(|text| text.split_once('='));
            let is_selected = |object: &Value| {
                selector.is_none_or(|(key, value)| object["metadata"]["labels"][key] == value)
            };
            let items: Vec<&Value> = self
                .objects
                .iter()
                .filter(|(key, object)| key.starts_with(&prefix) && is_selected(object))
                .map(|(_, object)| object)
                .collect();
            let number = |key: &str| {
                query.split('&').find_map(|pair| pair.strip_prefix(key)?.parse::<usize>().ok())
            };
            let (start, limit) = (number("continue=").unwrap_or(0), number("limit="));
            assert!(limit.is_some() || !path.ends_with("/zookeeperusers"), "teams can pad these");
            let next = limit.map(|limit| start + limit).filter(|next| *next < items.len());
            let list = json!({
                "metadata": {"resourceVersion": "1", "continue": next.map(|next| next.to_string())},
                "items": items[start..next.unwrap_or(items.len())],
            });
            return (StatusCode::OK, list);
        }
        self.objects.get(path).map_or_else(
            || failure(StatusCode::NOT_FOUND),
            |object| (StatusCode::OK, object.clone()),
        )
    }

    fn refusal(&self, object: &Value) -> Option<String> {
        self.admission.and_then(|admit| admit(self, object))
    }

    fn try_create(&self, path: &str, body: &Value) -> (StatusCode, Value) {
        let name = body["metadata"]["name"].as_str().expect("a name");
        let (field, code, text) = match self.refusal(body) {
            Some(message) => ("message", StatusCode::FORBIDDEN, message),
            None if self.objects.contains_key(&format!("{path}/{name}")) => {
                ("reason", StatusCode::CONFLICT, "AlreadyExists".to_owned())
            }
            None => return (StatusCode::CREATED, body.clone()),
        };
        let (code, mut answer) = failure(code);
        answer[field] = json!(text);
        (code, answer)
    }

    fn create(&mut self, path: &str, query: &str, body: &Value) -> (StatusCode, Value) {
        if self.objects.contains_key(path) {
            return failure(StatusCode::CONFLICT);
        }
        self.writes.push(format!("create {path}"));
        if let Some(index) = index_of(path)
            && (path.contains("/pods/") || path.contains("claims/"))
        {
            self.create_for_set(path, index);
            return (StatusCode::CREATED, body.clone());
        }
        let mut object = body.clone();
        object["metadata"]["generation"] = json!(1);
        object["metadata"]["creationTimestamp"] = json!(self.now.to_string());
        object["metadata"]["managedFields"] = query
            .split('&')
            .filter_map(|part| part.strip_prefix("fieldManager="))
            .map(|manager| json!({"manager": manager, "operation": "Update"}))
            .collect();
        self.insert(path, object);
        (StatusCode::CREATED, self.objects[path].clone())
    }

    fn apply(&mut self, path: &str, body: &Value) -> (StatusCode, Value) {
        self.writes.push(format!("apply {path}"));
        let version = self.next_resource_version();
        if let Some(owner) = path.strip_suffix("/status") {
            let Some(object) = self.objects.get_mut(owner) else {
                return failure(StatusCode::NOT_FOUND);
            };
            object["status"] = body["status"].clone();
            object["metadata"]["resourceVersion"] = json!(version);
            return (StatusCode::OK, object.clone());
        }
        let old = self.objects.get(path).cloned().unwrap_or(json!({}));
        let (expected, current) = (&body["metadata"], &old["metadata"]);
        // Without an object, a UID is a conflict, but a resourceVersion is not.
        let conflicts = if current.is_null() {
            !expected["uid"].is_null()
        } else {
            !expected["resourceVersion"].is_null()
                && expected["resourceVersion"] != current["resourceVersion"]
        };
        if conflicts {
            return failure(StatusCode::CONFLICT);
        }
        let mut object = body.clone();
        // An apply does not remove fields that another manager owns as well.
        let mut managers = current["managedFields"].as_array().into_iter().flatten();
        if managers.any(|entry| entry["manager"] == "zabra-operator-create") {
            object = old.clone();
            merge(&mut object, body);
        }
        for key in PATCHED_ANNOTATIONS {
            let value = &current["annotations"][key];
            if !value.is_null() {
                object["metadata"]["annotations"][key] = value.clone();
            }
        }
        let generation = current["generation"].as_i64().unwrap_or(0);
        let metadata = &mut object["metadata"];
        metadata["managedFields"] = json!([{"manager": "zabra-operator", "operation": "Apply",
            "time": self.now.to_string()}]);
        metadata["uid"] = match &current["uid"] {
            Value::Null => json!(format!("uid-{version}")),
            uid => uid.clone(),
        };
        metadata["creationTimestamp"] = match &current["creationTimestamp"] {
            Value::Null => json!(self.now.to_string()),
            time => time.clone(),
        };
        metadata["generation"] = json!(generation + i64::from(old["spec"] != body["spec"]));
        metadata["resourceVersion"] = json!(version);
        object["status"] = old["status"].clone();
        self.objects.insert(path.to_owned(), object.clone());
        (StatusCode::OK, object)
    }

    fn merge(&mut self, path: &str, body: &Value) -> (StatusCode, Value) {
        self.writes.push(format!("merge {path}"));
        let version = self.next_resource_version();
        let Some(object) = self.objects.get_mut(path) else {
            return failure(StatusCode::NOT_FOUND);
        };
        let expected = &body["metadata"]["resourceVersion"];
        if !expected.is_null() && *expected != object["metadata"]["resourceVersion"] {
            return failure(StatusCode::CONFLICT);
        }
        merge(object, body);
        object["metadata"]["resourceVersion"] = json!(version);
        (StatusCode::OK, object.clone())
    }

    fn delete(&mut self, path: &str, body: &Value) -> (StatusCode, Value) {
        self.writes.push(format!("delete {path}"));
        let ordinal = index_of(path);
        let is_claim = path.contains("/persistentvolumeclaims/");
        // No spec of the simulation makes any other object unnecessary.
        let may_go = ordinal.is_some() || path.ends_with("-observer") || path == STATEFUL_SET;
        assert!(self.delays.is_none() || may_go, "{path} was deleted");
        let Some(object) = self.objects.get(path) else {
            return failure(StatusCode::NOT_FOUND);
        };
        for key in ["uid", "resourceVersion"] {
            let expected = &body["preconditions"][key];
            assert!(expected.is_string(), "a delete request without a {key} precondition: {body}");
            if *expected != object["metadata"][key] {
                return failure(StatusCode::CONFLICT);
            }
        }
        if path.contains("/pods/") {
            let (pod, ordinal) = (object.clone(), ordinal.expect("a member's pod"));
            self.assert_restart_is_safe(server_id(ordinal));
            self.delete_pod(ordinal, 2);
            return (StatusCode::OK, pod);
        }
        if is_claim && object["status"]["phase"] != "Pending" {
            let (claim, index) = (object.clone(), ordinal.expect("a member's claim"));
            self.assert_claim_may_be_deleted(server_id(index));
            if self.objects.contains_key(&pod_path(index)) {
                let now = json!(self.now.to_string());
                self.update(path, |claim| {
                    claim["metadata"]["deletionTimestamp"] = now;
                    claim["metadata"]["finalizers"] = json!(["kubernetes.io/pvc-protection"]);
                });
                return (StatusCode::OK, claim);
            }
        }
        if path.contains("/statefulsets/") {
            let had_pods = self.orphan_pods(&body["preconditions"]["uid"]);
            assert!(
                body["propagationPolicy"] == "Orphan" || !had_pods,
                "pods would be deleted, too"
            );
        }
        let object = self.objects.remove(path).expect("the object exists");
        (StatusCode::OK, object)
    }
}

/// Applies a JSON merge patch.
pub(crate) fn merge(into: &mut Value, patch: &Value) {
    match (into, patch) {
        (Value::Object(into), Value::Object(patch)) => {
            for (key, value) in patch {
                match value {
                    Value::Null => drop(into.remove(key)),
                    value => merge(into.entry(key.clone()).or_insert(json!({})), value),
                }
            }
        }
        (into, patch) => *into = patch.clone(),
    }
}

fn failure(code: StatusCode) -> (StatusCode, Value) {
    let reason = code.canonical_reason().unwrap_or_default().replace(' ', "");
    (
        code,
        json!({"kind": "Status", "status": "Failure", "message": reason, "reason": reason, "code": code.as_u16()}),
    )
}

impl FakeApi {
    /// A server with the same state, which changes independently from now on.
    pub(crate) fn fork(&self) -> Self {
        Self(Arc::new(Mutex::new(self.state().clone())))
    }

    /// Panics if the test already holds the state: waiting for it would be a deadlock.
    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.try_lock().expect("the state is not locked")
    }

    /// Clients with the layers that `Clients::new` gives them.
    pub(crate) fn clients(&self) -> Clients {
        let api = self.clone();
        let service = tower::service_fn(move |request: Request<Body>| {
            let api = api.clone();
            async move {
                let (parts, body) = request.into_parts();
                let slow = api.state().slow_requests.clone();
                if let Some((_, _, delay)) = slow.filter(|(method, end, _)| {
                    parts.method == method && parts.uri.path().ends_with(end)
                }) {
                    api.state().now += delay;
                    tokio::time::sleep(delay).await;
                }
                let bytes = body.collect().await.expect("a body in memory").to_bytes();
                let body = serde_json::from_slice(&bytes).unwrap_or(Value::Null);
                let content_type = parts.headers.get("content-type");
                let content_type = content_type.and_then(|value| value.to_str().ok());
                let (status, answer) = api.state().handle(
                    &parts.method,
                    &parts.uri,
                    content_type.unwrap_or_default(),
                    &body,
                );
                let mut response = Response::new(Body::from(answer.to_string().into_bytes()));
                *response.status_mut() = status;
                Ok::<_, tower::BoxError>(response)
            }
        });
        let patient = Retry::new(RetryPolicy::server_retry(), service.clone());
        Clients { patient: Client::new(patient, "default"), once: Client::new(service, "default") }
    }
}
