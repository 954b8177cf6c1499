//! The ensemble that a tool works on: its members, their AdminServers' pages, and client sessions.
//! The members are reached by their addresses, or through `kubectl port-forward`.

mod advice;
mod dev;
mod fleet;
mod items;
mod kubernetes;
mod leader;
mod local;
mod observer;
mod options;
mod pods;
mod proof;
mod resource;
mod session;
mod sizes;
mod tls;

pub use dev::{DevEnsemble, DevMember};
pub use fleet::{Clusters, Fleet};
pub use kubernetes::ClusterOptions;
pub(crate) use kubernetes::{
    Kubectl, KubectlOptions, Kubernetes, elements, failure as kubectl_failure, name, text,
};
pub use local::{FindMember, LocalMember};
pub use observer::ObserverRecord;
pub use options::{AddressOptions, ClientOptions, ConnectString, Location, TargetOptions};
pub(crate) use pods::PodsWithAddress;
pub(crate) use resource::{BackupResource, ClusterResource};
pub use tls::{ClientTls, Connection};

use crate::process::{Exit, Failure};
use crate::text::printable;
use local::Local;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::TcpStream;
use tokio::sync::watch;
use zk_admin_api::commands::CommandStatus;
use zk_admin_api::member::MemberReport;
use zk_auth::Credentials;
use zk_client::http::{Method, Request, Response};
use zk_client::{Login, RESPONSE_BYTES_MAX, within};
use zk_protocol::ids::ServerId;
use zk_protocol::server_list::{Ensemble, HostPort};

type Stream = Box<dyn Connection>;

const CLIENT_PORT: u16 = 2181;
const ADMIN_PORT: u16 = 8080;
const SUPERUSER: &str = "super";
/// How long a list of members is used before it is read again.
const MEMBERS_AGE_MAX: Duration = Duration::from_secs(10);

/// Why a tool can't reach or use the ensemble.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs)] // See the messages.
pub enum TargetError {
    #[error(transparent)]
    Tls(Box<dyn std::error::Error + Send + Sync>),
    #[error("--user needs a password: use --password-file, or set ZOOKEEPER_PASSWORD")]
    NoPassword,
    #[error("can't read the password from {}: {}", .0.display(), .1)]
    PasswordFile(PathBuf, io::Error),
    #[error("can't read {}: {}; --observer takes the directory of `zabra observe`, and needs the same Unix user", .0.display(), .1)]
    NoObserver(PathBuf, io::Error),
    #[error("can't read {}: {}; restart `zabra dev`, or use --server", .0.display(), .1)]
    DevRecord(PathBuf, serde_json::Error),
    #[error("the observer of {} does not run; start it again with `zabra observe`", .0.display())]
    ObserverStopped(PathBuf),
    #[error("{0} refuses the superuser's login; check the user and the password")]
    NotSuperuser(String),
    #[error("the password is not sent to {0} without TLS; use --admin https://HOST:PORT")]
    PasswordNeedsTls(String),
    #[error(
        "the program at {0} is no member of this ensemble, or the password is wrong; the password was not sent"
    )]
    Unproven(String),
    #[error("{1}")]
    Kubernetes(Exit, String),
    #[error("can't reach {member}: {}", printable(&.source.to_string()))]
    Unreachable { member: String, source: io::Error },
    #[error("can't read {path} of {member} (HTTP {status}): {text}")]
    Page { member: String, path: String, status: u16, text: String },
    #[error("only the superuser may do this; log in with --user super")]
    NeedsSuperuser,
    /// The member and its error.
    #[error("{0}: {1}")]
    Stream(String, String),
    /// One reason for each server.
    #[error("can't open a session: {}", printable(&.1.join("; ")))]
    NoSession(Exit, Vec<String>),
}

impl TargetError {
    pub(crate) fn exit(&self) -> Exit {
        match self {
            Self::Tls(_)
            | Self::NoPassword
            | Self::PasswordFile(..)
            | Self::DevRecord(..)
            | Self::PasswordNeedsTls(_) => Exit::Usage,
            Self::NotSuperuser(_)
            | Self::Unproven(_)
            | Self::NeedsSuperuser
            | Self::Page { status: 401 | 403, .. } => Exit::Denied,
            Self::Unreachable { source, .. }
                if source.kind() == io::ErrorKind::PermissionDenied =>
            {
                Exit::Denied
            }
            Self::Unreachable { .. } | Self::ObserverStopped(_) => Exit::Unavailable,
            Self::NoObserver(_, error) => error.into(),
            Self::Kubernetes(exit, _) | Self::NoSession(exit, _) => *exit,
            Self::Page { .. } | Self::Stream(..) => Exit::Failed,
        }
    }
}

impl From<TargetError> for Failure {
    fn from(error: TargetError) -> Self {
        Failure::new(error.exit(), error)
    }
}

/// A port of a host, or of a pod.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Endpoint {
    address: HostPort,
    uses_tls: bool,
}

/// A member's AdminServer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct MemberAddress {
    /// The pod's name, or the address of the AdminServer.
    pub(crate) name: String,
    endpoint: Endpoint,
    /// The member that should be there, if the address is only derived from another member's.
    guessed_for: Option<ServerId>,
}

impl MemberAddress {
    pub(crate) fn of_pod(pod: &str) -> Self {
        MemberAddress { name: pod.to_owned(), ..MemberAddress::at(pod, ADMIN_PORT, false) }
    }

    fn at(host: &str, port: u16, uses_tls: bool) -> Self {
        let address = HostPort::new(host, port);
        MemberAddress {
            name: address.to_string(),
            endpoint: Endpoint { address, uses_tls },
            guessed_for: None,
        }
    }
}

/// A login by SASL, or with the scheme `digest` if `is_digest`. The superuser always uses `digest`.
fn login_with(credentials: Credentials, is_digest: bool) -> Login {
    if is_digest || credentials.name == SUPERUSER {
        Login::Digest(format!("{}:{}", credentials.name, credentials.password))
    } else {
        Login::Sasl(credentials)
    }
}

/// The options that have a value, as the words of a command line.
fn option_words<const N: usize>(options: [(&str, Option<String>); N]) -> Vec<String> {
    let pairs = options.into_iter().filter_map(|(name, value)| Some([name.to_owned(), value?]));
    pairs.flatten().collect()
}

/// How the members are reached: by their addresses, or through kubectl.
#[derive(Clone)]
enum Route {
    Direct {
        servers: ConnectString,
        /// Whether `servers` expect TLS.
        uses_tls: bool,
        admins: Vec<MemberAddress>,
        tls: Option<Arc<dyn ClientTls>>,
    },
    Kubernetes(Arc<Kubernetes>),
}

#[derive(Clone)]
struct KnownMembers {
    members: Vec<MemberAddress>,
    read_at: Instant,
}

/// An ensemble, the way to its members, and a login.
#[derive(Clone)]
pub struct Target {
    route: Route,
    login: Option<Login>,
    /// Set if `login` has the password of this ensemble, which no other server may receive.
    local: Option<Local>,
    /// Set if the only AdminServer is an observer's. `login` is then for the ensemble's members alone.
    pub(crate) observer: Option<ObserverRecord>,
    timeout: Duration,
    /// The options that select this ensemble and login again.
    selection: Vec<String>,
    known_members: Arc<Mutex<Option<KnownMembers>>>,
    /// Receives the progress of long reads. Without it, the terminal shows that.
    pub(crate) progress: Option<watch::Sender<Step>>,
}

/// What is being read, and how many thousandths of it are done.
pub type Step = (String, i32);

impl Target {
    fn new(route: Route, login: Option<Login>, timeout: Duration) -> Self {
        Target {
            route,
            login,
            local: None,
            observer: None,
            timeout,
            selection: Vec::new(),
            known_members: Arc::default(),
            progress: None,
        }
    }

    /// The same target, whose long reads send their progress to `progress`.
    pub fn reporting_to(&self, progress: watch::Sender<Step>) -> Self {
        Target { progress: Some(progress), ..self.clone() }
    }

    /// The same target, which waits at most this long for a connection or a reply.
    pub(crate) fn with_timeout(&self, timeout: Duration) -> Self {
        Target { timeout, ..self.clone() }
    }

    /// The same target, with its ZooKeeperCluster as that is now.
    pub async fn refreshed(&self) -> Result<Self, TargetError> {
        let Some(cluster) = self.kubernetes() else { return Ok(self.clone()) };
        let route = Route::Kubernetes(Arc::new(cluster.refreshed().await?));
        Ok(Target { route, ..self.clone() })
    }

    /// Whether members of the ZooKeeperCluster ran Apache's server when it was read.
    pub fn is_being_adopted(&self) -> bool {
        self.kubernetes().is_some_and(|cluster| !cluster.resource.apache_pods().is_empty())
    }

    /// Whether the past is read from `zabra observe`.
    pub fn has_observer(&self) -> bool {
        self.observer.is_some()
    }

    /// `namespace/name` of the cluster, or the addresses of the AdminServers.
    pub fn name(&self) -> String {
        match &self.route {
            Route::Kubernetes(cluster) => format!("{}/{}", cluster.namespace(), cluster.name()),
            Route::Direct { servers, .. } if self.observer.is_some() => servers.text.clone(),
            Route::Direct { admins, .. } => {
                let names: Vec<_> = admins.iter().map(|admin| admin.name.as_str()).collect();
                names.join(",")
            }
        }
    }

    pub(crate) fn kubernetes(&self) -> Option<&Kubernetes> {
        match &self.route {
            Route::Kubernetes(cluster) => Some(cluster),
            Route::Direct { .. } => None,
        }
    }

    /// The target's ZooKeeperCluster, for the commands that only the plugin has. Panics for a
    /// target that is not on Kubernetes.
    pub(crate) fn cluster(&self) -> &Kubernetes {
        self.kubernetes().expect("the plugin's targets are on Kubernetes")
    }

    /// Whether the connect string ends with a path.
    pub fn has_chroot(&self) -> bool {
        matches!(&self.route, Route::Direct { servers, .. } if !servers.root.is_empty())
    }

    /// The same login and certificates for other servers. `None` for a Kubernetes cluster, whose
    /// credentials must not reach other servers. A local login is dropped for the same reason.
    pub(crate) fn with_servers(&self, others: ConnectString) -> Option<Target> {
        let mut target = self.clone();
        let Route::Direct { servers, .. } = &mut target.route else {
            return None;
        };
        let selection = ["--server".to_owned(), others.text.clone()];
        *servers = others;
        target.observer = None;
        target.deselect(&["--server", "--admin", "--observer"]);
        target.selection.extend(selection);
        if target.local.take().is_some() {
            target.login = None;
        }
        Some(target)
    }

    /// All members, also those that are down. If the list can't be read again, the last one stays.
    pub(crate) async fn members(&self) -> Result<Vec<MemberAddress>, TargetError> {
        let known = match self.known_members.lock().clone() {
            Some(known) if known.read_at.elapsed() < MEMBERS_AGE_MAX => return Ok(known.members),
            known => known.map(|known| known.members),
        };
        let members = match (&self.route, known) {
            (Route::Kubernetes(cluster), None) => kubernetes::members(cluster, &cluster.resource)?,
            (Route::Kubernetes(cluster), Some(known)) => {
                cluster.read_members().await.unwrap_or(known)
            }
            (Route::Direct { admins, .. }, known) => {
                let [first] = admins.as_slice() else {
                    return Ok(admins.clone());
                };
                let report = self.member_report(first).await.ok();
                let members = report.and_then(|report| configured_members(first, &report));
                members.or(known).unwrap_or_else(|| admins.clone())
            }
        };
        *self.known_members.lock() =
            Some(KnownMembers { members: members.clone(), read_at: Instant::now() });
        Ok(members)
    }

    pub(crate) async fn member_report(
        &self,
        member: &MemberAddress,
    ) -> Result<MemberReport, TargetError> {
        self.get(member, "/member").await
    }

    /// Reads a JSON page of a member's AdminServer, without the password.
    pub(crate) async fn get<T: DeserializeOwned>(
        &self,
        member: &MemberAddress,
        path: &str,
    ) -> Result<T, TargetError> {
        self.request(Method::GET, member, path, None).await
    }

    /// Reads a page that may need the superuser. With any TLS option, the password is sent only
    /// over TLS.
    pub(crate) async fn get_protected<T: DeserializeOwned>(
        &self,
        member: &MemberAddress,
        path: &str,
    ) -> Result<T, TargetError> {
        self.check_member(member).await?;
        let has_password = self.observer.is_some() || matches!(self.login, Some(Login::Digest(_)));
        match self.request(Method::GET, member, path, self.proof_for(member).as_deref()).await {
            Err(TargetError::Page { status: 401 | 403, .. }) if has_password => {
                Err(self.login_error(member))
            }
            page => page,
        }
    }

    /// Runs a command of the AdminServer as the superuser.
    pub(crate) async fn post<T: DeserializeOwned>(
        &self,
        member: &MemberAddress,
        path: &str,
    ) -> Result<T, TargetError> {
        self.check_member(member).await?;
        match self.request(Method::POST, member, path, self.proof_for(member).as_deref()).await {
            Err(TargetError::Page { status: 401 | 403, .. }) => Err(self.login_error(member)),
            page => page,
        }
    }

    /// The HTTP header `Host` for a request to `member`. A member trusts a forwarded port only if
    /// the request names no other host.
    fn host_header(&self, member: &MemberAddress) -> String {
        match self.route {
            Route::Kubernetes(_) => "localhost".to_owned(),
            Route::Direct { .. } => member.endpoint.address.to_string(),
        }
    }

    /// The `user:password` to send to a member's AdminServer. `None` without a `digest` login, or
    /// if TLS is configured but this AdminServer has none.
    fn proof_for(&self, member: &MemberAddress) -> Option<String> {
        if let Some(observer) = &self.observer {
            return Some(format!("{SUPERUSER}:{}", observer.password));
        }
        let Some(Login::Digest(proof)) = &self.login else {
            return None;
        };
        let requires_tls = matches!(self.route, Route::Direct { tls: Some(_), .. });
        (member.endpoint.uses_tls || !requires_tls).then(|| proof.clone())
    }

    /// Why a member has refused a page that needs the superuser.
    fn login_error(&self, member: &MemberAddress) -> TargetError {
        match (&self.login, self.proof_for(member)) {
            (_, Some(_)) => TargetError::NotSuperuser(member.name.clone()),
            (Some(Login::Digest(_)), None) => TargetError::PasswordNeedsTls(member.name.clone()),
            _ => TargetError::NeedsSuperuser,
        }
    }

    /// Sends an HTTP request to a member's AdminServer, and parses the JSON page. `proof` is the
    /// `user:password` to send. A page with an `error` fails even if its status is 200.
    async fn request<T: DeserializeOwned>(
        &self,
        method: Method,
        member: &MemberAddress,
        path: &str,
        proof: Option<&str>,
    ) -> Result<T, TargetError> {
        if self
            .kubernetes()
            .is_some_and(|cluster| cluster.resource.apache_pods().contains(&member.name))
        {
            let text =
                format!("{} runs Apache's server, which this command can't ask", member.name);
            return Err(TargetError::Kubernetes(Exit::Unavailable, text));
        }
        let host = self.host_header(member);
        let request = Request { method, host: &host, path, digest: proof };
        let Response { status, body } = self
            .connect(&member.endpoint, |stream| request.fetch(stream, RESPONSE_BYTES_MAX))
            .await
            .map_err(|source| TargetError::Unreachable { member: member.name.clone(), source })?;
        let text = match serde_json::from_str(&body) {
            Ok(CommandStatus { error: Some(error) }) => error,
            Ok(_) if status == 200 => match serde_json::from_str(&body) {
                Ok(page) => return Ok(page),
                Err(error) => error.to_string(),
            },
            _ => body,
        };
        Err(TargetError::Page {
            member: member.name.clone(),
            path: path.to_owned(),
            status: status.as_u16(),
            text: printable(&text.trim().chars().take(300).collect::<String>()),
        })
    }

    /// Connects and runs `exchange`, both within the timeout.
    async fn connect<T, F: Future<Output = io::Result<T>>>(
        &self,
        to: &Endpoint,
        exchange: impl FnOnce(Stream) -> F,
    ) -> io::Result<T> {
        let result =
            within(self.timeout, async { exchange(self.open_stream(to).await?).await }).await;
        if let (Err(_), Some(cluster)) = (&result, self.kubernetes()) {
            // kubectl may keep forwarding to a pod that has been replaced.
            cluster.stop_forwarding(&to.address);
        }
        result
    }

    /// Opens a connection, with TLS if the endpoint uses it. For a server on this machine, first
    /// checks who owns the port.
    async fn open_stream(&self, to: &Endpoint) -> io::Result<Stream> {
        let HostPort { host, port } = &to.address;
        let stream = match self.kubernetes() {
            Some(cluster) => cluster.connect(&to.address).await?,
            None => {
                let (host, port) = (host.clone(), *port);
                let found =
                    tokio::task::spawn_blocking(move || zk_os::dns::lookup(&host, port)).await??;
                TcpStream::connect(&found[..]).await?
            }
        };
        // After the connect, so that the port can't change its owner between the check and its use.
        if let Some(local) = &self.local {
            local.check_port(&to.address)?;
        }
        if let Some(observer) = &self.observer
            && to.address == HostPort::new(ObserverRecord::HOST, observer.admin_port)
        {
            observer.check_port()?;
        }
        stream.set_nodelay(true)?;
        match &self.route {
            Route::Direct { tls: Some(tls), .. } if to.uses_tls => tls.connect(stream, host).await,
            _ => Ok(Box::new(stream)),
        }
    }
}

/// The AdminServers of all members in the `report` of `first`, assuming that all use the port of
/// `first`. `None` if members share a host, because their AdminServers then have ports that no
/// configuration lists. `None` for an unlisted observer too: the members do not know its password.
fn configured_members(first: &MemberAddress, report: &MemberReport) -> Option<Vec<MemberAddress>> {
    if report.server_id.is_unlisted() {
        return None;
    }
    let ensemble = Ensemble::parse(&report.config).ok()?;
    let Endpoint { address, uses_tls } = &first.endpoint;
    let mut hosts = BTreeSet::new();
    let mut members = vec![first.clone()];
    for member in ensemble.members.values() {
        let host = &member.address().host;
        hosts.insert(host).then_some(())?;
        if report.server_id != member.id {
            let guessed = MemberAddress::at(host, address.port, *uses_tls);
            members.push(MemberAddress { guessed_for: Some(member.id), ..guessed });
        }
    }
    Some(members)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_admin_server_names_the_others_unless_they_share_a_host() {
        let first = MemberAddress::at("localhost", 9090, true);
        let members = |config: &str| {
            let (server_id, config) = (ServerId(2), config.to_owned());
            configured_members(
                &first,
                &MemberReport { server_id, config, ..MemberReport::default() },
            )
        };
        assert_eq!(
            members("server.1=a:1:2\nserver.2=b:1:2"),
            Some(vec![
                first.clone(),
                MemberAddress {
                    guessed_for: Some(ServerId(1)),
                    ..MemberAddress::at("a", 9090, true)
                }
            ])
        );
        assert_eq!(members("server.1=a:1:2\nserver.2=a:3:4"), None);
    }
}
