//! A proxy between an operator and the API server that kills the operator at each of its writes.
//!
//! The operator runs as a process on this machine, because the kubelet restarts a container that is
//! killed repeatedly only after growing delays. It is the program of the chart's pod, in the pods'
//! network and with the permissions of the chart's service account. The proxy kills it with SIGKILL at
//! every write that no earlier operator attempted in the same phase, and starts the next operator at
//! once. That one has the same identity, like a restarted container, so it still holds the Lease.

mod api_server;
mod operators;
mod write;

use crate::kube::{OPERATOR_NAMESPACE, is_true};
use crate::network::in_cluster_network;
use crate::suite::Suite;
use crate::wait::ensure;
use crate::{operator, processes};
use api_server::ApiServer;
use harness::Outcome;
use http::{HeaderValue, Request, Response, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use operators::Operators;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::runtime::Runtime;
use write::Write;

/// A request that fails closes the operator's connection.
type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

const REQUEST_BYTES_MAX: usize = 4 << 20;

/// When the operator is killed.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) enum CrashPoint {
    /// Before the API server gets the write.
    BeforeWrite,
    /// After the API server has carried out the write, before the operator gets the response.
    AfterWrite,
}

/// What happened during one change of the ensemble.
#[derive(Debug, Default)]
pub(crate) struct Phase {
    /// The writes at which operators were killed.
    crashes: BTreeSet<(CrashPoint, String)>,
    /// The number of successful writes.
    pub(crate) writes: usize,
    /// The pods that the operators deleted.
    pub(crate) deleted_pods: Vec<String>,
    violations: Vec<String>,
}

impl Phase {
    /// How many operators were killed at this point of a write.
    pub(crate) fn crashes(&self, point: CrashPoint) -> usize {
        self.crashes.iter().filter(|crash| crash.0 == point).count()
    }
}

struct Shared {
    api_server: ApiServer,
    /// The operator's service account.
    user: HeaderValue,
    namespace: String,
    crash_points: Vec<CrashPoint>,
    phase: Mutex<Phase>,
    operators: Mutex<Operators>,
}

pub(crate) struct CrashProxy {
    shared: Arc<Shared>,
    runtime: Runtime,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl CrashProxy {
    /// Runs `work` while crashing operators serve the suite's namespace, in place of the installed one.
    pub(crate) fn replace_operator(
        suite: &Suite,
        crash_points: &[CrashPoint],
        work: impl FnOnce(&Self) -> Outcome,
    ) -> Outcome {
        let program = copy_program(suite)?;
        // The installed operator releases its Lease when it stops.
        operator::scale(&suite.kube, 0)?;
        let outcome = Self::start(suite, &program, crash_points).and_then(|proxy| {
            let worked = work(&proxy).map_err(|error| format!("{error}\n{}", proxy.log_tail()));
            // A violation is reported first, since it may explain why the work failed.
            let errors = [proxy.check(), worked, proxy.stop()].into_iter();
            let errors: Vec<String> = errors.filter_map(Outcome::err).collect();
            ensure(errors.is_empty(), || errors.join("\n"))
        });
        outcome.and(operator::scale(&suite.kube, 1))
    }

    fn start(suite: &Suite, program: &Path, crash_points: &[CrashPoint]) -> Outcome<Self> {
        let (environment, directory) = (&suite.environment, suite.directory());
        let namespace = &suite.kube.namespace;
        let describe = |error: &dyn std::fmt::Display| format!("start the proxy: {error}");
        let runtime = Runtime::new().map_err(|error| describe(&error))?;
        let api_server = ApiServer::connect(environment, directory)?;
        let listener = in_cluster_network(environment, || {
            std::net::TcpListener::bind("127.0.0.1:0")
                .and_then(|listener| listener.set_nonblocking(true).map(|()| listener))
                .map_err(|error| format!("listen in the cluster's network: {error}"))
        })?;
        let address = listener.local_addr().map_err(|error| describe(&error))?;
        let user = format!("system:serviceaccount:{}:{}", OPERATOR_NAMESPACE, operator::RELEASE);
        let operators = Operators::new(environment, namespace, program, directory, address)?;
        let shared = Arc::new(Shared {
            api_server,
            user: HeaderValue::try_from(user).map_err(|error| describe(&error))?,
            namespace: namespace.clone(),
            crash_points: crash_points.to_vec(),
            phase: Mutex::default(),
            operators: Mutex::new(operators),
        });
        let listener = runtime
            .block_on(async { tokio::net::TcpListener::from_std(listener) })
            .map_err(|error| describe(&error))?;
        runtime.spawn(serve(listener, shared.clone()));
        lock(&shared.operators).start_next()?;
        Ok(Self { shared, runtime })
    }

    /// Returns the current phase and begins the next one.
    pub(crate) fn end_phase(&self) -> Outcome<Phase> {
        self.check()?;
        Ok(std::mem::take(&mut *lock(&self.shared.phase)))
    }

    /// Fails if an operator ended by itself, or restarted a member while another one did not serve.
    pub(crate) fn check(&self) -> Outcome {
        lock(&self.shared.operators).ensure_running()?;
        let phase = lock(&self.shared.phase);
        ensure(phase.violations.is_empty(), || phase.violations.join("; "))
    }

    /// The end of the operators' log.
    fn log_tail(&self) -> String {
        lock(&self.shared.operators).log_tail()
    }

    /// Stops the operator with SIGTERM, so that it releases its Lease.
    fn stop(self) -> Outcome {
        // The operator still sends requests, which need the lock.
        let process = lock(&self.shared.operators).take_process()?;
        let stopped = operators::stop(process);
        self.runtime.shutdown_background();
        stopped
    }
}

/// Copies the program that runs in the operator's pod.
fn copy_program(suite: &Suite) -> Outcome<PathBuf> {
    let pods = operator::pods(&suite.kube)?;
    let uid = pods.first().and_then(|pod| pod["metadata"]["uid"].as_str());
    let pid = processes::operator_pid(uid.ok_or("the operator has no pod")?)?;
    let running = format!("/proc/{pid}/exe");
    let program = suite.directory().join("zabra-operator");
    std::fs::copy(&running, &program).map_err(|error| format!("copy {running}: {error}"))?;
    Ok(program)
}

async fn serve(listener: tokio::net::TcpListener, shared: Arc<Shared>) {
    while let Ok((stream, _)) = listener.accept().await {
        let shared = shared.clone();
        let operator = lock(&shared.operators).current();
        tokio::spawn(async move {
            let service = service_fn(move |request| forward(shared.clone(), operator, request));
            // The connection fails when its operator is killed.
            let _ = hyper::server::conn::http1::Builder::new()
                .serve_connection(TokioIo::new(stream), service)
                .await;
        });
    }
}

/// Forwards a request to the API server and returns the response, unless the operator is killed.
async fn forward(
    shared: Arc<Shared>,
    operator: usize,
    request: Request<Incoming>,
) -> Result<Response<Incoming>> {
    let (mut parts, body) = request.into_parts();
    let body = Limited::new(body, REQUEST_BYTES_MAX).collect().await?;
    let body = body.to_bytes();
    let write = Write::from_request(&parts.method, &parts.uri, &body);
    if shared.is_killed(operator, CrashPoint::BeforeWrite, write.as_ref()) {
        return Err("killed before a write".into());
    }
    if let Some(pod) = write.as_ref().and_then(Write::deleted_pod) {
        shared.check_other_members(pod).await;
    }
    for own in [header::HOST, header::CONNECTION, header::AUTHORIZATION] {
        parts.headers.remove(own);
    }
    let user = shared.user.clone();
    parts.headers.insert("impersonate-user", user);
    let request = Request::from_parts(parts, Full::new(body));
    let (mut parts, body) = shared.api_server.send(request).await?.into_parts();
    if let Some(write) = &write
        && parts.status.is_success()
    {
        shared.record(write);
        if shared.is_killed(operator, CrashPoint::AfterWrite, Some(write)) {
            return Err("killed after a write".into());
        }
    }
    parts.version = http::Version::HTTP_11;
    for own in [header::TRANSFER_ENCODING, header::CONNECTION] {
        parts.headers.remove(own);
    }
    Ok(Response::from_parts(parts, body))
}

impl Shared {
    /// Kills the operator if this point of the write is new. Returns whether the operator is dead.
    fn is_killed(&self, operator: usize, point: CrashPoint, write: Option<&Write>) -> bool {
        let mut operators = lock(&self.operators);
        if operators.current() != operator {
            return true;
        }
        let Some(write) = write else {
            return false;
        };
        if !self.crash_points.contains(&point) {
            return false;
        }
        let mut phase = lock(&self.phase);
        if !phase.crashes.insert((point, write.content.clone())) {
            return false;
        }
        if let Err(error) = operators.kill_and_start_next(&format!("{point:?} {}", write.name)) {
            phase.violations.push(error);
        }
        true
    }

    fn record(&self, write: &Write) {
        let mut phase = lock(&self.phase);
        phase.writes += 1;
        phase.deleted_pods.extend(write.deleted_pod().map(str::to_owned));
    }

    /// Records a violation if the operator deletes a pod while another member does not serve. In this
    /// namespace nobody else deletes pods.
    async fn check_other_members(&self, deleted: &str) {
        let path = format!("/api/v1/namespaces/{}/pods", self.namespace);
        let violation = match self.api_server.get(&path).await {
            Ok(list) => {
                let pods = list["items"].as_array().into_iter().flatten();
                let away: Vec<String> = pods
                    .filter(|pod| pod["metadata"]["name"] != deleted)
                    .filter(|pod| {
                        !is_true(pod, "Ready") || !pod["metadata"]["deletionTimestamp"].is_null()
                    })
                    .map(|pod| pod["metadata"]["name"].to_string())
                    .collect();
                if away.is_empty() {
                    return;
                }
                format!("{deleted} was deleted although {} did not serve", away.join(", "))
            }
            Err(error) => format!("cannot list the other members of {deleted}: {error}"),
        };
        lock(&self.phase).violations.push(violation);
    }
}
