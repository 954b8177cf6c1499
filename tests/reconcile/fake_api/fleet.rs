//! One API server for many ensembles, with watches and latency. It needs tokio's paused clock.
//!
//! Each ensemble is a `TestCluster` whose namespace `default` appears as `fleet-INDEX`. The addresses
//! of its pods appear as `INDEX/ADDRESS`.

use super::FakeApi;
use crate::reconcile::fleet::usage::{operator_cpu, unmeasured};
use crate::reconcile::test_cluster::{CLUSTER, TestCluster, size};
use futures::future::BoxFuture;
use futures::{FutureExt, StreamExt, stream};
use http::request::Parts;
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Bytes, Frame};
use k8s_openapi::jiff::Timestamp;
use kube::Client;
use kube::client::Body;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, advance, sleep};
use zabra_operator::clients::Clients;
use zabra_operator::controller::Operator;
use zabra_operator::crd::names::LABEL_CLUSTER;
use zabra_operator::members::tls::OperatorTls;
use zabra_operator::members::zookeeper::{
    EnsembleAdmin, EnsembleError, MembershipChange, StoredTenant,
};
use zabra_operator::objects::Password;
use zabra_operator::observe::MemberReader;
use zabra_operator::plan::archive::ArchiveCommand;
use zabra_operator::plan::observed::ReportError;
use zabra_operator::plan::shared_nodes::{NodeWrite, Znodes};
use zabra_operator::plan::tenants::UserNodes;
use zabra_operator::spec::ClusterMember;
use zk_admin_api::member::MemberReport;
use zk_protocol::tenant::Tenant;

/// The duration of each request, to the API server or to a member.
pub(crate) const LATENCY: Duration = Duration::from_millis(10);
const MEMBER_TIMEOUT: Duration = Duration::from_secs(2);
/// Nothing in an ensemble takes more ticks without a change of an object.
const ACTIVE_TICKS: u8 = 8;

#[derive(Clone)]
pub(crate) struct Fleet {
    server: Arc<Mutex<Server>>,
    started: (Instant, Timestamp),
}

#[derive(Default)]
pub(crate) struct Server {
    ensembles: Vec<Ensemble>,
    /// The ensemble and the path of each change. A position in it is a watch's resourceVersion.
    changes: Vec<(usize, String)>,
    has_changes: watch::Sender<()>,
    /// The operator's requests in order, with their ensemble. Watches and their lists have none.
    pub(crate) requests: Vec<(Option<usize>, Method)>,
    /// How much of the operator's CPU time the clock includes. None: computing takes no time.
    pub(crate) charged_cpu: Option<Duration>,
}

struct Ensemble {
    cluster: TestCluster,
    /// The resourceVersion of each object, as last published.
    versions: BTreeMap<String, Value>,
    /// The last labels of all objects, including deleted ones.
    labels: BTreeMap<String, Value>,
    /// For how many more ticks the controllers of Kubernetes run.
    active_ticks: u8,
}

impl Server {
    /// Changes an ensemble, and reports its changed objects to the watches.
    pub(crate) fn change<T>(&mut self, index: usize, change: impl FnOnce(&TestCluster) -> T) -> T {
        let Ensemble { cluster, versions, labels, active_ticks } = &mut self.ensembles[index];
        let result = change(cluster);
        let objects = &cluster.state().objects;
        let deleted = versions.extract_if(.., |path, _| !objects.contains_key(path));
        let mut changed: Vec<String> = deleted.map(|(path, _)| path).collect();
        for (path, object) in objects {
            let metadata = &object["metadata"];
            if versions.get(path) != Some(&metadata["resourceVersion"]) {
                versions.insert(path.clone(), metadata["resourceVersion"].clone());
                labels.insert(path.clone(), metadata["labels"].clone());
                changed.push(path.clone());
            }
        }
        if !changed.is_empty() {
            *active_ticks = ACTIVE_TICKS;
            self.changes.extend(changed.into_iter().map(|path| (index, path)));
            self.has_changes.send_replace(());
        }
        result
    }

    pub(crate) fn cluster(&self, index: usize) -> &TestCluster {
        &self.ensembles[index].cluster
    }

    fn tick(&mut self, now: Timestamp) {
        for index in 0..self.ensembles.len() {
            self.cluster(index).state().now = now;
            if let Some(left) = self.ensembles[index].active_ticks.checked_sub(1) {
                self.ensembles[index].active_ticks = left;
                self.change(index, |cluster| cluster.state().run_controllers());
            }
        }
    }

    fn handle(&mut self, request: &Parts, body: &[u8]) -> (StatusCode, String) {
        let uri = request.uri.to_string();
        let index = uri.split_once("/fleet-").and_then(|(_, rest)| rest.split('/').next());
        let index = index.map(|index| index.parse().expect("an index"));
        self.requests.push((index, request.method.clone()));
        if let Some(selection) = Selection::of(request) {
            return (StatusCode::OK, self.list(&selection));
        }
        // The first ensemble also serves what has no namespace.
        let index = index.unwrap_or(0);
        let uri = uri.replace(&format!("/fleet-{index}/"), "/default/").parse().expect("a URI");
        let body = String::from_utf8_lossy(body)
            .replace(&format!(r#""namespace":"fleet-{index}""#), r#""namespace":"default""#);
        let body = serde_json::from_str(&body).unwrap_or_default();
        let content_type =
            request.headers.get("content-type").and_then(|value| value.to_str().ok());
        let handle = |cluster: &TestCluster| {
            cluster.state().handle(&request.method, &uri, content_type.unwrap_or_default(), &body)
        };
        let (status, answer) = match request.method {
            Method::GET => handle(self.cluster(index)),
            _ => self.change(index, handle),
        };
        (status, as_seen_by_operator(index, &answer))
    }

    fn is_selected(&self, selection: &Selection, index: usize, path: &str) -> bool {
        let has_label = || !self.ensembles[index].labels[path][LABEL_CLUSTER].is_null();
        path.starts_with(&selection.prefix)
            && selection.has_label.is_none_or(|is_wanted| is_wanted == has_label())
    }

    /// The object as a watch reports it, and whether it exists.
    fn watched_object(&self, index: usize, path: &str) -> (String, bool) {
        let mut object = self.cluster(index).object(path);
        let exists = !object.is_null();
        if !exists {
            object["metadata"] = json!({"name": path.rsplit('/').next(), "resourceVersion": "0",
                "labels": self.ensembles[index].labels[path]});
        }
        object["metadata"]["namespace"] = json!("default");
        if path == CLUSTER {
            let entries = ["spec", "status"].map(
                |part| json!({"manager": part, "fieldsV1": {format!("f:{part}"): fields(&object[part])}}),
            );
            object["metadata"]["managedFields"] = json!(entries);
        }
        (as_seen_by_operator(index, &object), exists)
    }

    fn list(&self, selection: &Selection) -> String {
        let (version, first) = selection.continues.unwrap_or((self.changes.len(), 0));
        let (mut items, mut next) = (Vec::new(), String::new());
        for (index, ensemble) in self.ensembles.iter().enumerate().skip(first) {
            if items.len() >= selection.limit {
                next = format!("{version}-{index}");
                break;
            }
            let paths = ensemble.versions.keys();
            let paths = paths.filter(|path| self.is_selected(selection, index, path));
            items.extend(paths.map(|path| self.watched_object(index, path).0));
        }
        let metadata = json!({"resourceVersion": version.to_string(), "continue": next});
        format!(r#"{{"metadata":{metadata},"items":[{}]}}"#, items.join(","))
    }

    /// The next event of a watch. A bookmark follows, because objects have their ensemble's versions.
    fn next_event(&self, selection: &Selection, position: &mut usize) -> Option<String> {
        let (index, path) = self.changes[*position..].iter().find(|(index, path)| {
            *position += 1;
            self.is_selected(selection, *index, path)
        })?;
        let (object, exists) = self.watched_object(*index, path);
        let type_ = if exists { "MODIFIED" } else { "DELETED" };
        let bookmark = json!({"type": "BOOKMARK", "object": {"apiVersion": "", "kind": "",
            "metadata": {"resourceVersion": position.to_string()}}});
        Some(format!("{{\"type\":\"{type_}\",\"object\":{object}}}\n{bookmark}\n"))
    }
}

fn as_seen_by_operator(index: usize, value: &Value) -> String {
    value
        .to_string()
        .replace(r#""namespace":"default""#, &format!(r#""namespace":"fleet-{index}""#))
        .replace(r#""podIP":""#, &format!(r#""podIP":"{index}/"#))
}

/// The `fieldsV1` of a manager that owns this value. Lists are atomic.
fn fields(value: &Value) -> Value {
    let entries = value.as_object().into_iter().flatten();
    Value::Object(entries.map(|(key, value)| (format!("f:{key}"), fields(value))).collect())
}

/// A watch of all namespaces, or the list that it begins with.
#[derive(Clone)]
struct Selection {
    prefix: String,
    /// Whether objects must have the label of a cluster, or must not.
    has_label: Option<bool>,
    limit: usize,
    /// The version of the list, and the first ensemble of this page.
    continues: Option<(usize, usize)>,
    /// The position at which a watch begins, and its duration.
    watch: Option<(usize, Duration)>,
}

impl Selection {
    fn of(request: &Parts) -> Option<Self> {
        let parameter = |name: &str| {
            let mut parts = request.uri.query()?.split('&');
            parts.find_map(|part| part.strip_prefix(name)?.strip_prefix('='))
        };
        let number = |text: &str| text.parse::<usize>().expect("a number");
        let (group, plural) = request.uri.path().rsplit_once('/')?;
        if group.contains("/namespaces/") || plural == "nodes" {
            return None;
        }
        let seconds = parameter("timeoutSeconds").and_then(|seconds| seconds.parse().ok());
        let position = parameter("watch").and(parameter("resourceVersion")).map(number);
        let continues = parameter("continue").and_then(|token| token.split_once('-'));
        Some(Self {
            prefix: format!("{group}/namespaces/default/{plural}/"),
            has_label: parameter("labelSelector").map(|selector| !selector.starts_with("%21")),
            limit: parameter("limit").or(parameter("resourceVersion")).map(number)?,
            continues: continues.map(|(version, first)| (number(version), number(first))),
            watch: position.zip(seconds.map(Duration::from_secs)),
        })
    }
}

impl Fleet {
    /// Creates the resources of ensembles with three members.
    pub(crate) fn new(ensembles: usize) -> Self {
        let server = unmeasured(|| {
            let mut server = Server::default();
            for index in 0..ensembles {
                let cluster = TestCluster::new(size(3, 0));
                let (versions, labels) = Default::default();
                server.ensembles.push(Ensemble { cluster, versions, labels, active_ticks: 0 });
                server.change(index, |_| {});
            }
            Arc::new(Mutex::new(server))
        });
        let now = server.lock().expect("no panic").cluster(0).state().now;
        let fleet = Self { server, started: (Instant::now(), now) };
        let ticking = fleet.clone();
        tokio::spawn(async move {
            loop {
                sleep(Duration::from_secs(1)).await;
                ticking.with(|server| server.tick(ticking.now()));
            }
        });
        fleet
    }

    pub(crate) fn with<T: Clone>(&self, work: impl FnOnce(&mut Server) -> T) -> T {
        unmeasured(|| work(&mut self.server.lock().expect("no panic")))
    }

    fn now(&self) -> Timestamp {
        self.started.1 + self.started.0.elapsed()
    }

    pub(crate) fn new_operator(&self) -> Operator {
        let (api, clock) = (self.clone(), self.clone());
        let service = tower::service_fn(move |request| api.clone().respond(request));
        let client = Client::new(service, "default");
        Operator::new(
            Clients { patient: client.clone(), once: client },
            self.with(|server| server.cluster(0).settings.clone()),
            Arc::new(self.clone()),
            Arc::new(self.clone()),
            Arc::default(),
            None,
            Arc::new(move || clock.now()),
        )
    }

    /// Advances the clock by the time that the operator has computed, then waits for the latency.
    async fn delay_request(&self) {
        let cpu = operator_cpu();
        let charged = self
            .server
            .lock()
            .expect("no panic")
            .charged_cpu
            .as_mut()
            .map(|charged| cpu.saturating_sub(std::mem::replace(charged, cpu)));
        advance(charged.unwrap_or_default()).await;
        sleep(LATENCY).await;
    }

    async fn respond(
        self,
        request: Request<Body>,
    ) -> Result<Response<impl hyper::body::Body<Data = Bytes, Error = !>>, !> {
        let (request, body) = request.into_parts();
        let body = body.collect().await.expect("a body in memory").to_bytes();
        self.delay_request().await;
        let selection = unmeasured(|| Selection::of(&request));
        let watch = selection.and_then(|selection| Some((selection.watch?, selection)));
        let (status, chunks) = match watch {
            Some(((position, duration), selection)) => {
                self.with(|server| server.requests.push((None, Method::GET)));
                let events = stream::unfold((self, selection, position), next_event);
                (StatusCode::OK, events.take_until(sleep(duration)).boxed())
            }
            None => {
                let (status, text) = self.with(|server| server.handle(&request, &body));
                (status, stream::iter([text]).boxed())
            }
        };
        let frames = chunks.map(|text| Ok(Frame::data(Bytes::from(text))));
        let mut response = Response::new(StreamBody::new(frames));
        *response.status_mut() = status;
        Ok(response)
    }

    /// Sends a request to the ensemble of a pod.
    async fn ask<T: Clone>(
        &self,
        address: &str,
        request: impl FnOnce(&FakeApi, &str) -> Option<T>,
    ) -> T {
        self.delay_request().await;
        let (index, ip) = address.split_once('/').expect("the address of a pod");
        let index = index.parse().expect("an index");
        self.with(|server| request(&server.cluster(index).api, ip)).expect("an answer at once")
    }

    fn command<'a, T: Clone + Send + 'a>(
        &'a self,
        address: &'a str,
        command: impl FnOnce(&FakeApi, &str) -> Option<Result<T, EnsembleError>> + Send + 'a,
    ) -> BoxFuture<'a, Result<T, EnsembleError>> {
        let answer =
            self.ask(address, |api, ip| Some(command(api, ip)?.map_err(|error| error.to_string())));
        answer.map(|answer| answer.map_err(EnsembleError::Refused)).boxed()
    }
}

type Watch = (Fleet, Selection, usize);

async fn next_event((fleet, selection, mut position): Watch) -> Option<(String, Watch)> {
    let mut changes = fleet.with(|server| server.has_changes.subscribe());
    loop {
        if let Some(event) = fleet.with(|server| server.next_event(&selection, &mut position)) {
            return Some((event, (fleet, selection, position)));
        }
        changes.changed().await.ok()?;
    }
}

impl MemberReader for Fleet {
    fn read<'a>(
        &'a self,
        member: &'a ClusterMember,
        address: &'a str,
        tls: &'a OperatorTls,
    ) -> BoxFuture<'a, Result<MemberReport, ReportError>> {
        async move {
            let report =
                self.ask(address, |api, ip| api.read(member, ip, tls).now_or_never()).await;
            if matches!(&report, Err(ReportError::Unreachable(why)) if why.contains("no answer")) {
                sleep(MEMBER_TIMEOUT).await;
            }
            report
        }
        .boxed()
    }

    fn four_letter_word<'a>(
        &'a self,
        address: &'a str,
        word: &'a str,
    ) -> BoxFuture<'a, Result<String, ReportError>> {
        self.ask(address, |api, ip| api.four_letter_word(ip, word).now_or_never()).boxed()
    }

    fn resolves<'a>(&'a self, host: &'a str, address: &'a str) -> BoxFuture<'a, bool> {
        self.ask(address, |api, ip| api.resolves(host, ip).now_or_never()).boxed()
    }
}

impl EnsembleAdmin for Fleet {
    fn pad_history<'a>(
        &'a self,
        ip: &'a str,
        tls: &'a OperatorTls,
        password: &'a Password,
    ) -> BoxFuture<'a, Result<(), EnsembleError>> {
        self.command(ip, move |api, ip| api.pad_history(ip, tls, password).now_or_never())
    }

    fn command_archiver<'a>(
        &'a self,
        address: &'a str,
        tls: &'a OperatorTls,
        command: &'a ArchiveCommand,
    ) -> BoxFuture<'a, Result<(), EnsembleError>> {
        self.command(address, |api, ip| api.command_archiver(ip, tls, command).now_or_never())
    }

    fn reconfigure<'a>(
        &'a self,
        leader: &'a str,
        tls: &'a OperatorTls,
        password: &'a Password,
        change: &'a MembershipChange,
    ) -> BoxFuture<'a, Result<(), EnsembleError>> {
        self.command(leader, |api, ip| api.reconfigure(ip, tls, password, change).now_or_never())
    }

    fn read_nodes<'a>(
        &'a self,
        leader: &'a str,
        tls: &'a OperatorTls,
        password: &'a Password,
        users: &'a [UserNodes],
        namespaces: &'a BTreeSet<String>,
    ) -> BoxFuture<'a, Result<Znodes, EnsembleError>> {
        self.command(leader, move |api, ip| {
            api.read_nodes(ip, tls, password, users, namespaces).now_or_never()
        })
    }

    fn write_nodes<'a>(
        &'a self,
        leader: &'a str,
        tls: &'a OperatorTls,
        password: &'a Password,
        writes: &'a [NodeWrite],
    ) -> BoxFuture<'a, Result<(), EnsembleError>> {
        self.command(leader, move |api, ip| {
            api.write_nodes(ip, tls, password, writes).now_or_never()
        })
    }

    fn read_settings<'a>(
        &'a self,
        _: &'a str,
        _: &'a OperatorTls,
        _: &'a Password,
        _: Tenant<'a>,
    ) -> BoxFuture<'a, Result<StoredTenant, EnsembleError>> {
        unreachable!("a fleet has no ZooKeeperUsers")
    }

    fn hand_over<'a>(
        &'a self,
        leader: &'a str,
        tls: &'a OperatorTls,
    ) -> BoxFuture<'a, Result<(), EnsembleError>> {
        self.command(leader, |api, ip| api.hand_over(ip, tls).now_or_never())
    }
}
