//! A ZooKeeperCluster, reached by running kubectl. So every kubeconfig and login method works, and
//! the plugin needs no Kubernetes client.

use super::{
    ClusterResource, Clusters, Fleet, Location, MemberAddress, Route, SUPERUSER, Target,
    TargetError, login_with,
};
use crate::process::Exit;
use crate::text::printable;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use clap::Args;
use parking_lot::Mutex;
use serde_json::Value;
use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use zabra_api::common::list_item;
use zabra_api::names::LABEL_CLUSTER;
use zabra_api::status::MemberRole;
use zk_admin_api::api_group::CLUSTERS;
use zk_auth::Credentials;
use zk_client::{Login, within};
use zk_protocol::server_list::HostPort;

/// Selects a Kubernetes and a namespace.
#[derive(Args, Clone)]
pub struct KubectlOptions {
    /// The cluster's namespace. Default: that of the context.
    #[arg(short, long)]
    namespace: Option<String>,
    /// The context of the kubeconfig to use.
    #[arg(long)]
    context: Option<String>,
    /// The kubeconfig file to use.
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<String>,
}

impl KubectlOptions {
    /// A kubectl with these options. Without `--context`, it keeps the context that is current now.
    pub(crate) async fn resolve(&self) -> Kubectl {
        let KubectlOptions { namespace, context, kubeconfig } = self.clone();
        let mut kubectl = Kubectl { namespace, context, kubeconfig, timeout: None };
        // The context and the namespace are fixed now: a later `kubectl config use-context` must not
        // move a running shell to another cluster. In a pod, there is no context.
        if kubectl.context.is_none() {
            let current = kubectl.run(&["config", "current-context"]).await;
            kubectl.context = current.ok().map(|name| name.trim().to_owned());
        }
        kubectl
    }

    /// The named cluster, or the only one in the namespace, without a login.
    pub(crate) async fn find(
        &self,
        cluster: Option<&str>,
        timeout: Duration,
    ) -> Result<Target, TargetError> {
        let kubectl = self.resolve().await;
        let resource = match cluster {
            Some(name) => kubectl.get(&[CLUSTERS, name.trim_start_matches("zk/")]).await?,
            None => only_cluster(&kubectl, &kubectl.get(&[CLUSTERS]).await?)?,
        };
        Ok(kubectl.into_target(resource.into(), timeout))
    }
}

/// Selects a ZooKeeperCluster and a login.
#[derive(Args)]
pub struct ClusterOptions {
    /// The ZooKeeperCluster, as NAME or zk/NAME. Default: the only one in the namespace.
    #[arg(value_parser = cluster_name)]
    cluster: Option<String>,
    #[command(flatten)]
    kubectl: KubectlOptions,
    #[command(flatten)]
    login: LoginOptions,
}

/// Selects the login for a ZooKeeperCluster.
#[derive(Args)]
pub(super) struct LoginOptions {
    /// Log in as this user of spec.auth.users. Default: the superuser, if you may read its Secret.
    #[arg(short, long, value_name = "NAME")]
    user: Option<String>,
    /// Do not log in, and read no Secret.
    #[arg(long, conflicts_with = "user")]
    anonymous: bool,
}

impl Location for ClusterOptions {
    async fn resolve(self, timeout: Duration) -> Result<Target, TargetError> {
        let target = self.kubectl.find(self.cluster.as_deref(), timeout).await?;
        self.login.apply(target).await
    }

    async fn resolve_fleet(self, timeout: Duration) -> Result<Fleet, TargetError> {
        let named = match &self.cluster {
            Some(name) => Some(self.kubectl.find(Some(name), timeout).await?.name()),
            None => None,
        };
        let kubectl = self.kubectl.resolve().await;
        let mut clusters = Clusters { kubectl, login: self.login, timeout, named };
        // The first request has no timeout, because kubectl may ask a person to log in.
        if clusters.named.is_none() {
            clusters.list().await?;
        }
        clusters.kubectl.timeout = Some(timeout);
        Ok(Fleet::Clusters(clusters))
    }
}

impl LoginOptions {
    /// Gives a cluster's target its login.
    pub(super) async fn apply(&self, target: Target) -> Result<Target, TargetError> {
        Ok(Target { login: self.login(target.cluster()).await?, ..target })
    }

    /// Reads the password of `--user`, or else of the superuser, from its Secret. `None` with
    /// `--anonymous`, or if no user is named and the superuser's password can't be read.
    async fn login(&self, cluster: &Kubernetes) -> Result<Option<Login>, TargetError> {
        if self.anonymous {
            return Ok(None);
        }
        let name = self.user.as_deref().unwrap_or(SUPERUSER).to_owned();
        match cluster.password(&name).await {
            Ok(password) => Ok(Some(login_with(Credentials { name, password }, false))),
            Err(error) if self.user.is_none() => {
                eprintln!("kubectl zk: continuing without a login: {error}");
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}

/// Parses the argument `CLUSTER`, and refuses a node's path in its place.
fn cluster_name(text: &str) -> Result<String, &'static str> {
    if text.starts_with('/') {
        return Err("this is a path, but the cluster's name comes first");
    }
    Ok(text.to_owned())
}

/// The only ZooKeeperCluster in kubectl's `list`. Fails if there are none or several.
fn only_cluster(kubectl: &Kubectl, list: &Value) -> Result<Value, TargetError> {
    let (exit, text) = match elements(&list["items"]) {
        [cluster] => return Ok(cluster.clone()),
        [] => {
            let list = kubectl.advice(&["zk", "status", "-A"]);
            (Exit::NotFound, format!("the namespace has no ZooKeeperCluster; to list all: {list}"))
        }
        clusters => {
            let names = Vec::from_iter(clusters.iter().map(name)).join(", ");
            (Exit::Usage, format!("name one of the namespace's ZooKeeperClusters: {names}"))
        }
    };
    Err(TargetError::Kubernetes(exit, text))
}

/// The elements of a JSON array. Empty for any other value.
pub(crate) fn elements(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// The content of a JSON string. Empty for any other value.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(crate) fn name(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

/// The AdminServers of the members in the status of `cluster`, which may be newer than
/// `from.resource`. Fails if the cluster is stopped or has no members yet.
pub(super) fn members(
    from: &Kubernetes,
    cluster: &ClusterResource,
) -> Result<Vec<MemberAddress>, TargetError> {
    from.require_started(cluster)?;
    let members: Vec<_> =
        cluster.members().iter().map(|member| MemberAddress::of_pod(&member.pod)).collect();
    if members.is_empty() {
        let name = cluster.name();
        let status = from.kubectl.advice(&["zk", "status", name]);
        let text = format!("{name} has no members yet; to see why: {status}");
        return Err(TargetError::Kubernetes(Exit::Unavailable, text));
    }
    Ok(members)
}

/// Locked while the forwarder starts, so that concurrent requests share it.
type ForwarderSlot = Arc<tokio::sync::Mutex<Option<Forwarder>>>;

/// A ZooKeeperCluster, and the forwarded ports of its pods.
pub(crate) struct Kubernetes {
    /// The ZooKeeperCluster at the start of the program.
    pub(crate) resource: ClusterResource,
    pub(crate) kubectl: Kubectl,
    /// By pod and port.
    forwarders: Arc<Mutex<HashMap<HostPort, ForwarderSlot>>>,
}

impl Kubernetes {
    pub(crate) fn name(&self) -> &str {
        self.resource.name()
    }

    pub(crate) fn namespace(&self) -> &str {
        self.resource.namespace()
    }

    /// Fails if the cluster is scaled to 0, with the command that starts it again. `resource` may
    /// be newer than `self.resource`.
    pub(crate) fn require_started(&self, resource: &ClusterResource) -> Result<(), TargetError> {
        if resource.spec.replicas != 0 {
            return Ok(());
        }
        let members = resource.members().iter();
        let former = members.filter(|member| member.role == MemberRole::Voter).count();
        let voters = if former == 0 { 3 } else { former };
        let start = self.command("scale", &["--replicas", &voters.to_string()]);
        let text = format!("{} is stopped. To start it:\n  {start}", self.name());
        Err(TargetError::Kubernetes(Exit::Unavailable, text))
    }

    /// Reads the pods that have the cluster's label.
    pub(crate) async fn pods(&self) -> Result<Vec<Value>, TargetError> {
        let selector = format!("--selector={LABEL_CLUSTER}={}", self.name());
        let list = self.kubectl.get(&["pods", &selector]).await?;
        Ok(elements(&list["items"]).to_vec())
    }

    pub(super) async fn read_members(&self) -> Result<Vec<MemberAddress>, TargetError> {
        members(self, &self.read_again().await?)
    }

    /// Reads the ZooKeeperCluster as it is now. `self.resource` stays unchanged.
    pub(crate) async fn read_again(&self) -> Result<ClusterResource, TargetError> {
        Ok(self.kubectl.get(&[CLUSTERS, self.name()]).await?.into())
    }

    /// The ZooKeeperCluster as it is now, with the same forwarded ports.
    pub(super) async fn refreshed(&self) -> Result<Self, TargetError> {
        let (kubectl, forwarders) = (self.kubectl.clone(), Arc::clone(&self.forwarders));
        Ok(Kubernetes { resource: self.read_again().await?, kubectl, forwarders })
    }

    /// The Kubernetes user. `None` if kubectl or the API server can't tell, as before version 1.27.
    pub(super) async fn read_user(&self) -> Option<String> {
        let whoami = ["auth", "whoami", "--output=jsonpath={.status.userInfo.username}"];
        Some(self.kubectl.run(&whoami).await.ok()?.trim().to_owned())
    }

    /// Reads a user's password from the Secret that the spec names, or else from the Secret that
    /// the operator generates.
    async fn password(&self, user: &str) -> Result<String, TargetError> {
        let (cluster, auth) = (self.name(), self.resource.spec.auth.clone().unwrap_or_default());
        let mut users = auth.users.into_iter().flatten();
        let listed = users.find(|spec| spec.name == user);
        let index = listed.as_ref().and_then(|spec| spec.password_index);
        let (named, generated) = match listed {
            Some(spec) => (spec.password_secret_ref, format!("{cluster}-user-{user}")),
            None if user == SUPERUSER => (
                auth.superuser.and_then(|spec| spec.password_secret_ref),
                format!("{cluster}-superuser"),
            ),
            None => {
                let text = format!("{cluster} has no user {user} in spec.auth.users");
                return Err(TargetError::Kubernetes(Exit::Denied, text));
            }
        };
        let name = named.as_ref().map_or(&generated, |secret| &secret.name);
        let key = named.as_ref().and_then(|secret| secret.key.as_deref()).unwrap_or("password");
        // In this form, kubectl can't take a name from the spec for an option.
        let secret = self.kubectl.get(&[&format!("secret/{name}")]).await?;
        secret["data"][key]
            .as_str()
            .and_then(|text| BASE64_STANDARD.decode(text).ok())
            .map(|password| zk_protocol::text::value(&password))
            .and_then(|entry| match index {
                Some(index) => list_item(&entry, index).map(str::to_owned),
                None => Some(entry),
            })
            .ok_or_else(|| {
                TargetError::Kubernetes(Exit::Denied, format!("the Secret {name} has no key {key}"))
            })
    }

    /// Connects to a pod's port. Starts a forwarder if none is running.
    pub(super) async fn connect(&self, to: &HostPort) -> io::Result<TcpStream> {
        let slot = Arc::clone(self.forwarders.lock().entry(to.clone()).or_default());
        let mut slot = slot.lock().await;
        slot.take_if(|forwarder| !matches!(forwarder.process.try_wait(), Ok(None)));
        let address = match &*slot {
            Some(forwarder) => forwarder.address,
            None => slot.insert(self.kubectl.forward(to).await?).address,
        };
        TcpStream::connect(address).await
    }

    /// Drops the forwarder to a pod's port, so that the next connection starts a new one.
    pub(super) fn stop_forwarding(&self, to: &HostPort) {
        self.forwarders.lock().remove(to);
    }
}

/// A running `kubectl port-forward`, which is killed on drop.
struct Forwarder {
    process: Child,
    address: SocketAddr,
    _watchdog: Child,
}

/// Starts a watchdog in a new process group, and returns it with the group's id. The group is
/// killed when the watchdog's input closes: on drop, or when this program ends in any way. A
/// parent-death signal would miss a kubectl behind a wrapper, such as snap's. The group also keeps
/// the terminal's Ctrl-C away from kubectl.
fn start_watchdog() -> io::Result<(Child, i32)> {
    let watchdog = Command::new("/bin/sh")
        .args(["-c", "trap '' HUP TTIN TTOU; read -r _; kill -s KILL 0"])
        .process_group(0)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()?;
    let group = watchdog.id().ok_or(io::ErrorKind::NotFound)?;
    Ok((watchdog, group.cast_signed()))
}

/// Runs kubectl with a fixed namespace, context and kubeconfig.
#[derive(Clone)]
pub(crate) struct Kubectl {
    pub(super) namespace: Option<String>,
    pub(super) context: Option<String>,
    pub(super) kubeconfig: Option<String>,
    /// None for the first request, during which a person may have to log in to Kubernetes.
    pub(crate) timeout: Option<Duration>,
}

impl Kubectl {
    /// The target for a cluster that this kubectl has read, without a login.
    pub(crate) fn into_target(mut self, resource: ClusterResource, timeout: Duration) -> Target {
        self.namespace.get_or_insert_with(|| resource.namespace().to_owned());
        self.timeout = Some(timeout);
        let selection = self.selection();
        let cluster = Kubernetes { resource, kubectl: self, forwarders: Arc::default() };
        Target { selection, ..Target::new(Route::Kubernetes(Arc::new(cluster)), None, timeout) }
    }

    /// The target of each cluster, without a login: in all namespaces, or else in this kubectl's.
    pub(crate) async fn list_clusters(
        &self,
        in_all_namespaces: bool,
        timeout: Duration,
    ) -> Result<Vec<Target>, TargetError> {
        let mut what = vec![CLUSTERS];
        what.extend(in_all_namespaces.then_some("--all-namespaces"));
        let list = self.get(&what).await?;

        let resources = elements(&list["items"]).iter().cloned().map(ClusterResource::from);
        let target = |resource: ClusterResource| {
            self.in_namespace(resource.namespace()).into_target(resource, timeout)
        };
        Ok(resources.map(target).collect())
    }

    /// Prepares a kubectl process with these options and piped output. The process is killed on
    /// drop.
    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new("kubectl");
        let Kubectl { namespace, context, kubeconfig, .. } = self;
        let options = [("kubeconfig", kubeconfig), ("namespace", namespace), ("context", context)];
        let options = options.map(|(name, value)| Some(format!("--{name}={}", value.as_ref()?)));
        command.args(arguments).args(options.iter().flatten()).kill_on_drop(true);
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// Runs kubectl, and returns its standard output.
    pub(crate) async fn run(&self, arguments: &[&str]) -> Result<String, TargetError> {
        let output = self.run_with_input(arguments, "").await?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Creates an object, and fails if it exists. The configuration is saved, so that a later
    /// `kubectl apply` removes the fields that the applied manifest lacks.
    pub(crate) async fn create(&self, object: &Value) -> Result<(), TargetError> {
        self.run_with_input(&["create", "--save-config", "--filename=-"], &object.to_string())
            .await
            .map(drop)
    }

    /// Runs kubectl with `input` on its standard input. Fails if kubectl fails or exceeds the
    /// timeout.
    pub(crate) async fn run_with_input(
        &self,
        arguments: &[&str],
        input: &str,
    ) -> Result<std::process::Output, TargetError> {
        let output = async {
            let mut process = self.command(arguments).stdin(Stdio::piped()).spawn()?;
            if let Some(mut stdin) = process.stdin.take() {
                // If kubectl has ended, its own error says more.
                let _closed = stdin.write_all(input.as_bytes()).await;
            }
            process.wait_with_output().await
        };
        match within(self.timeout.unwrap_or(Duration::MAX), output).await {
            Ok(output) if output.status.success() => Ok(output),
            Ok(output) => Err(kubectl_error(failure(&output).to_string())),
            Err(error) => Err(TargetError::Kubernetes(
                Exit::Unavailable,
                format!("can't run kubectl: {error}"),
            )),
        }
    }

    /// Runs `kubectl get` with the arguments `what`, and parses the JSON.
    pub(crate) async fn get(&self, what: &[&str]) -> Result<Value, TargetError> {
        let text = self.run(&[&["get"], what, &["--output=json"]].concat()).await?;
        Self::parse(text.as_bytes())
    }

    /// Reads what kubectl has printed for `--output=json`.
    pub(crate) fn parse(printed: &[u8]) -> Result<Value, TargetError> {
        serde_json::from_slice(printed).map_err(|error| {
            TargetError::Kubernetes(Exit::Failed, format!("kubectl printed no JSON: {error}"))
        })
    }

    pub(crate) fn in_namespace(&self, namespace: &str) -> Self {
        Kubectl { namespace: Some(namespace.to_owned()), ..self.clone() }
    }

    /// Starts `kubectl port-forward` to a pod's port, and waits until kubectl prints the local
    /// address.
    async fn forward(&self, to: &HostPort) -> io::Result<Forwarder> {
        let (pod, port) = (format!("pod/{}", to.host), format!(":{}", to.port));
        let mut command = self.command(&["port-forward", &pod, &port, "--address=127.0.0.1"]);
        let (watchdog, group) = start_watchdog()?;
        let mut process = command.process_group(group).spawn()?;
        let output = process.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let mut lines = BufReader::new(output).lines();
        // "Forwarding from 127.0.0.1:40123 -> 8080"
        while let Some(line) = lines.next_line().await? {
            if let Some(address) = line.split(' ').find_map(|word| word.parse().ok()) {
                // kubectl prints a line for each connection, and would block on a full pipe.
                discard(lines.into_inner());
                process.stderr.take().into_iter().for_each(discard);
                return Ok(Forwarder { process, address, _watchdog: watchdog });
            }
        }
        Err(failure(&process.wait_with_output().await?))
    }
}

/// Reads and drops `output` in the background.
fn discard(mut output: impl AsyncRead + Send + Unpin + 'static) {
    tokio::spawn(async move { tokio::io::copy(&mut output, &mut tokio::io::sink()).await });
}

/// kubectl's error, and any explanation from its credential plugin. Its kind is `PermissionDenied`
/// if the API server has refused the user.
pub(crate) fn failure(output: &std::process::Output) -> io::Error {
    let text = String::from_utf8_lossy(&output.stderr);
    let mut lines: Vec<String> = Vec::new();
    for line in text.lines().filter(|line| !is_log_line(line)) {
        let line = printable(line.trim().trim_start_matches("error: "));
        // kubectl runs a failing plugin several times.
        if !line.is_empty() && !lines.contains(&line) {
            lines.push(line);
        }
    }
    if lines.is_empty() {
        return io::Error::other(format!("kubectl ended with {}", output.status));
    }
    let text = lines.join("; ");
    if text.contains(" is forbidden: User ") {
        let advice = if text.contains("at the cluster scope") {
            "select one namespace with -n, or ask an administrator for this permission"
        } else {
            "ask an administrator for this permission, or for the role `edit` in the namespace"
        };
        return io::Error::new(io::ErrorKind::PermissionDenied, format!("{text}; {advice}"));
    }
    io::Error::other(text)
}

/// Chooses the exit code for kubectl's error `text`. kubectl exits with 1 for every error, so only
/// the text shows the kind. The first kind that matches wins.
fn kubectl_error(text: String) -> TargetError {
    let kinds: [(Exit, &[&str]); 4] = [
        (
            Exit::Denied,
            &["(Forbidden)", " is forbidden", "must be logged in", "getting credentials"],
        ),
        (Exit::NotFound, &["(NotFound)", "doesn't have a resource type"]),
        (
            Exit::Unavailable,
            &["Unable to connect", "connection to the server", "(ServiceUnavailable)", "(Timeout)"],
        ),
        (Exit::Usage, &["context was not found", "does not exist", "no such file"]),
    ];
    let kind = kinds.iter().find(|(_, signs)| signs.iter().any(|sign| text.contains(sign)));
    TargetError::Kubernetes(kind.map_or(Exit::Failed, |kind| kind.0), text)
}

/// Whether the line is from kubectl's own log. klog begins a line with its level and date, such as
/// `E1229`.
fn is_log_line(line: &str) -> bool {
    let date = line.strip_prefix(['I', 'W', 'E']).and_then(|rest| rest.get(..4));
    date.is_some_and(|date| date.bytes().all(|byte| byte.is_ascii_digit()))
}
