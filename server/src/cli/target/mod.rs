//! The ensemble that a tool works on: its members, their AdminServers' pages, and client sessions.
//! The members are reached by their addresses, or through `kubectl port-forward`.

mod dev;
mod items;
mod kubernetes;
mod options;
pub(super) mod session;

pub(super) use dev::{DevEnsemble, DevMember};
pub(super) use kubernetes::Kubernetes;
pub(super) use options::{ConnectString, TargetOptions};
pub(super) use session::{RequestError, Session, SessionOptions};

use super::text::printable;
use crate::admin::client::{Response, send};
use crate::admin::connection::Stream;
use bytes::Bytes;
use http_body_util::Empty;
use hyper::{Request, header};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::TcpStream;
use zk_auth::Credentials;
use zk_protocol::server_list::{Ensemble, HostPort};
use zk_tls::{TlsClient, TlsError};

const CLIENT_PORT: u16 = 2181;
const ADMIN_PORT: u16 = 8080;
const SUPERUSER: &str = "super";
/// The longest page or reply that is read: 100,000 connections, or millions of children.
const RESPONSE_BYTES_MAX: usize = 256 << 20;
/// How long a list of members is used before it is read again.
const MEMBERS_AGE_MAX: Duration = Duration::from_secs(10);

#[derive(Debug, thiserror::Error)]
pub(super) enum TargetError {
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error("--user needs a password: use --password-file, or set ZOOKEEPER_PASSWORD")]
    NoPassword,
    #[error("can't read the password from {}: {}", .0.display(), .1)]
    PasswordFile(PathBuf, io::Error),
    #[error("{0} refuses the superuser's login; check the user and the password")]
    NotSuperuser(String),
    #[error("the password is not sent to {0} without TLS; use --admin https://HOST:PORT")]
    PasswordNeedsTls(String),
    #[error("{0}")]
    Kubernetes(String),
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
    #[error("can't open a session: {}", printable(&.0.join("; ")))]
    NoSession(Vec<String>),
}

/// A port of a host, or of a pod.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Endpoint {
    address: HostPort,
    uses_tls: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Member {
    /// The pod's name, or the address of the AdminServer.
    pub(super) name: String,
    endpoint: Endpoint,
}

impl Member {
    fn at(host: &str, port: u16, uses_tls: bool) -> Self {
        let address = HostPort::new(host, port);
        Member { name: address.to_string(), endpoint: Endpoint { address, uses_tls } }
    }
}

#[derive(Clone)]
enum Login {
    Sasl(Credentials),
    /// `name:password`.
    Digest(String),
}

impl Login {
    fn new(credentials: Credentials, is_digest: bool) -> Self {
        if is_digest || credentials.name == SUPERUSER {
            Login::Digest(format!("{}:{}", credentials.name, credentials.password))
        } else {
            Login::Sasl(credentials)
        }
    }

    fn names_superuser(&self) -> bool {
        matches!(self, Login::Digest(proof) if proof.split(':').next() == Some(SUPERUSER))
    }
}

#[derive(Clone)]
enum Route {
    Direct {
        servers: ConnectString,
        /// Whether `servers` expect TLS.
        uses_tls: bool,
        admins: Vec<Member>,
        tls: Option<Arc<TlsClient>>,
    },
    Kubernetes(Arc<Kubernetes>),
}

#[derive(Clone)]
struct KnownMembers {
    members: Vec<Member>,
    read_at: Instant,
}

#[derive(Clone)]
pub(super) struct Target {
    route: Route,
    login: Option<Login>,
    /// Set if `login` has the password of this ensemble, which no other server may receive.
    dev: Option<DevEnsemble>,
    timeout: Duration,
    known_members: Arc<Mutex<Option<KnownMembers>>>,
}

impl Target {
    /// `namespace/name` of the cluster, or the addresses of the AdminServers.
    pub(super) fn name(&self) -> String {
        match &self.route {
            Route::Kubernetes(cluster) => format!("{}/{}", cluster.namespace(), cluster.name()),
            Route::Direct { admins, .. } => {
                let names: Vec<_> = admins.iter().map(|admin| admin.name.as_str()).collect();
                names.join(",")
            }
        }
    }

    pub(super) fn kubernetes(&self) -> Option<&Kubernetes> {
        match &self.route {
            Route::Kubernetes(cluster) => Some(cluster),
            Route::Direct { .. } => None,
        }
    }

    pub(super) fn has_chroot(&self) -> bool {
        matches!(&self.route, Route::Direct { servers, .. } if !servers.root.is_empty())
    }

    /// The same login and certificates for other servers. `None` for a Kubernetes cluster, whose
    /// credentials must not reach other servers. The login of `dev` is dropped for the same reason.
    pub(super) fn with_servers(&self, others: ConnectString) -> Option<Target> {
        let mut target = self.clone();
        let Route::Direct { servers, .. } = &mut target.route else {
            return None;
        };
        *servers = others;
        if target.dev.take().is_some() {
            target.login = None;
        }
        Some(target)
    }

    /// All members, also those that are down. If the list can't be read again, the last one stays.
    pub(super) async fn members(&self) -> Result<Vec<Member>, TargetError> {
        let known = match self.known_members.lock().clone() {
            Some(known) if known.read_at.elapsed() < MEMBERS_AGE_MAX => return Ok(known.members),
            known => known.map(|known| known.members),
        };
        let members = match (&self.route, known) {
            (Route::Kubernetes(cluster), None) => kubernetes::members(&cluster.resource)?,
            (Route::Kubernetes(cluster), Some(known)) => {
                cluster.read_members().await.unwrap_or(known)
            }
            (Route::Direct { admins, .. }, known) => {
                let [first] = admins.as_slice() else {
                    return Ok(admins.clone());
                };
                let page = self.get(first, "/member").await.unwrap_or_default();
                let members = configured_members(first, &page);
                members.or(known).unwrap_or_else(|| admins.clone())
            }
        };
        *self.known_members.lock() =
            Some(KnownMembers { members: members.clone(), read_at: Instant::now() });
        Ok(members)
    }

    /// Reads a JSON page of a member's AdminServer, without the password.
    pub(super) async fn get<T: DeserializeOwned>(
        &self,
        member: &Member,
        path: &str,
    ) -> Result<T, TargetError> {
        self.get_with_proof(member, path, None).await
    }

    /// Reads a page that may need the superuser. With any TLS option, the password is sent only
    /// over TLS.
    pub(super) async fn get_protected<T: DeserializeOwned>(
        &self,
        member: &Member,
        path: &str,
    ) -> Result<T, TargetError> {
        let has_password = matches!(self.login, Some(Login::Digest(_)));
        match self.get_with_proof(member, path, self.proof_for(member)).await {
            Err(TargetError::Page { status: 401 | 403, .. }) if has_password => {
                Err(self.login_error(member))
            }
            page => page,
        }
    }

    fn proof_for(&self, member: &Member) -> Option<&str> {
        let Some(Login::Digest(proof)) = &self.login else {
            return None;
        };
        let requires_tls = matches!(self.route, Route::Direct { tls: Some(_), .. });
        (member.endpoint.uses_tls || !requires_tls).then_some(proof)
    }

    /// Why a member has refused a page that needs the superuser.
    fn login_error(&self, member: &Member) -> TargetError {
        match (&self.login, self.proof_for(member)) {
            (_, Some(_)) => TargetError::NotSuperuser(member.name.clone()),
            (Some(Login::Digest(_)), None) => TargetError::PasswordNeedsTls(member.name.clone()),
            _ => TargetError::NeedsSuperuser,
        }
    }

    async fn get_with_proof<T: DeserializeOwned>(
        &self,
        member: &Member,
        path: &str,
        proof: Option<&str>,
    ) -> Result<T, TargetError> {
        let response = self.connect(&member.endpoint, |stream| async {
            send(stream, page_request(member, path, proof)?, RESPONSE_BYTES_MAX).await
        });
        let response = response
            .await
            .map_err(|source| TargetError::Unreachable { member: member.name.clone(), source })?;
        parse_page(&response).map_err(|text| TargetError::Page {
            member: member.name.clone(),
            path: path.to_owned(),
            status: response.status,
            text: printable(&text.trim().chars().take(300).collect::<String>()),
        })
    }

    async fn client_endpoints(&self) -> Result<Vec<Endpoint>, TargetError> {
        if let Route::Direct { servers, uses_tls, .. } = &self.route {
            return Ok(servers.endpoints(*uses_tls));
        }
        // A forwarded connection comes from the pod itself, for which plaintext is always allowed.
        let client_port = |mut member: Member| {
            member.endpoint.address.port = CLIENT_PORT;
            member.endpoint
        };
        Ok(self.members().await?.into_iter().map(client_port).collect())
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

    async fn open_stream(&self, to: &Endpoint) -> io::Result<Stream> {
        let HostPort { host, port } = &to.address;
        let stream = match self.kubernetes() {
            Some(cluster) => cluster.connect(&to.address).await?,
            None => TcpStream::connect((host.as_str(), *port)).await?,
        };
        // After the connect, so that the port can't change its owner between the check and its use.
        if let Some(dev) = &self.dev {
            dev.ensure_running()?;
        }
        stream.set_nodelay(true)?;
        match &self.route {
            Route::Direct { tls: Some(tls), .. } if to.uses_tls => {
                tls.connect(stream, host).await.map(Stream::Left)
            }
            _ => Ok(Stream::Right(stream)),
        }
    }
}

fn page_request(
    member: &Member,
    path: &str,
    proof: Option<&str>,
) -> io::Result<Request<Empty<Bytes>>> {
    let mut request = Request::get(path)
        .header(header::HOST, member.endpoint.address.to_string())
        .header(header::CONNECTION, "close");
    if let Some(proof) = proof {
        request = request.header(header::AUTHORIZATION, format!("digest {proof}"));
    }
    request.body(Empty::new()).map_err(io::Error::other)
}

async fn within<T>(limit: Duration, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    tokio::time::timeout(limit, work).await.map_err(|_| {
        let text = format!("no reply within {} s", limit.as_secs());
        io::Error::new(io::ErrorKind::TimedOut, text)
    })?
}

fn parse_page<T: DeserializeOwned>(response: &Response) -> Result<T, String> {
    let page: Value = serde_json::from_str(&response.body).map_err(|_| response.body.clone())?;
    match page["error"].as_str() {
        Some(error) => Err(error.to_owned()),
        None if response.status != 200 => Err(response.body.clone()),
        None => serde_json::from_value(page).map_err(|error| error.to_string()),
    }
}

/// The members on the page `/member` of `first`. `None` if members share a host, because their
/// AdminServers then have ports that no configuration lists.
fn configured_members(first: &Member, page: &Value) -> Option<Vec<Member>> {
    let ensemble = Ensemble::parse(page["config"].as_str()?).ok()?;
    let Endpoint { address, uses_tls } = &first.endpoint;
    let mut hosts = BTreeSet::new();
    let mut members = vec![first.clone()];
    for member in ensemble.members.values() {
        let host = &member.address().host;
        hosts.insert(host).then_some(())?;
        if page["serverId"] != member.id.0 {
            members.push(Member::at(host, address.port, *uses_tls));
        }
    }
    Some(members)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn one_admin_server_names_the_others_unless_they_share_a_host() {
        let first = Member::at("localhost", 9090, true);
        let members =
            |config| configured_members(&first, &json!({"serverId": 2, "config": config}));
        assert_eq!(
            members("server.1=a:1:2\nserver.2=b:1:2"),
            Some(vec![first.clone(), Member::at("a", 9090, true)])
        );
        assert_eq!(members("server.1=a:1:2\nserver.2=a:3:4"), None);
    }
}
