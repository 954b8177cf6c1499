//! Changes the ensemble as the superuser: `reconfig` over the client protocol, and the leader's
//! hand-over and commands for the archive through the AdminServer. Also
//! reads and writes the nodes of ZooKeeperUsers.

mod nodes;

pub use nodes::{StoredTenant, read_nodes, read_settings, write_nodes};

use crate::members::http::{ConnectionError, send_request, socket_address};
use crate::members::tls::OperatorTls;
use crate::objects::Password;
use crate::plan::archive::ArchiveCommand;
use crate::plan::observed::SuperuserPassword;
use crate::plan::shared_nodes::{NodeWrite, Znodes};
use crate::plan::tenants::UserNodes;
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::future::Future;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use zk_admin_api::commands::{CommandStatus, HandOver};
use zk_client::http::{Method, Response};
use zk_client::{Connector, Handshake, Login, RequestError, Session, SessionOptions, within};
use zk_protocol::client::ErrorCode;
use zk_protocol::client::change::ReconfigRequest;
use zk_protocol::tenant::Tenant;

const RECONFIG_TIMEOUT: Duration = Duration::from_secs(20);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// A connection counts as lost after two thirds of this without a reply: 5 s.
const SESSION_TIMEOUT: Duration = Duration::from_millis(7500);
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(8);
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(3);
const PADDING_WRITES: usize = 500;
const ANSWER_BYTES_MAX: usize = 16 * 1024;

/// Why the ensemble did not confirm a request.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum EnsembleError {
    /// The membership changed after the decision, so the operator has to decide again.
    #[error("the membership has changed in the meantime")]
    Outdated,
    /// It is unknown whether the ensemble made the change. The next reconciliation finds out.
    #[error("{0}")]
    Unconfirmed(String),
    /// The request was not sent.
    #[error("cannot connect to the leader's client port: {0}")]
    Unreachable(String),
    /// The ensemble refused the request.
    #[error("{0}")]
    Refused(String),
}

/// A membership change as it is sent to the leader.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct MembershipChange {
    /// All `server.N=…` lines of the new membership. An incremental change would need client ports.
    pub server_lines: Vec<String>,
    /// The configuration version that the change is based on.
    pub from_version: i64,
}

/// Changes an ensemble. Tests use a simulated one.
pub trait EnsembleAdmin: Send + Sync {
    /// Asks the leader at this address for a `reconfig`.
    fn reconfigure<'a>(
        &'a self,
        leader_ip: &'a str,
        tls: &'a OperatorTls,
        password: &'a Password,
        change: &'a MembershipChange,
    ) -> BoxFuture<'a, Result<(), EnsembleError>>;

    /// Runs [`read_nodes`] through the leader at this address.
    fn read_nodes<'a>(
        &'a self,
        leader_ip: &'a str,
        tls: &'a OperatorTls,
        password: &'a Password,
        users: &'a [UserNodes],
        namespaces: &'a BTreeSet<String>,
    ) -> BoxFuture<'a, Result<Znodes, EnsembleError>>;

    /// Runs [`write_nodes`] through the leader at this address.
    fn write_nodes<'a>(
        &'a self,
        leader_ip: &'a str,
        tls: &'a OperatorTls,
        password: &'a Password,
        writes: &'a [NodeWrite],
    ) -> BoxFuture<'a, Result<(), EnsembleError>>;

    /// Runs [`read_settings`] through the leader at this address.
    fn read_settings<'a>(
        &'a self,
        leader_ip: &'a str,
        tls: &'a OperatorTls,
        password: &'a Password,
        tenant: Tenant<'a>,
    ) -> BoxFuture<'a, Result<StoredTenant, EnsembleError>>;

    /// Commits many transactions that change no znode, through the member at this address. A revert of an
    /// adoption uses them to push older transactions out of the cache of Apache's members.
    fn pad_history<'a>(
        &'a self,
        ip: &'a str,
        tls: &'a OperatorTls,
        password: &'a Password,
    ) -> BoxFuture<'a, Result<(), EnsembleError>>;

    /// Sends a command to the archiver of the member at this address.
    fn command_archiver<'a>(
        &'a self,
        ip: &'a str,
        tls: &'a OperatorTls,
        command: &'a ArchiveCommand,
    ) -> BoxFuture<'a, Result<(), EnsembleError>>;

    /// Asks the leader at this address to hand over leadership. The operator's certificate permits it.
    fn hand_over<'a>(
        &'a self,
        leader_ip: &'a str,
        tls: &'a OperatorTls,
    ) -> BoxFuture<'a, Result<(), EnsembleError>>;
}

/// Changes an ensemble over the network.
#[derive(Clone, Copy, Debug, Default)]
pub struct EnsembleClient;

impl EnsembleAdmin for EnsembleClient {
    fn reconfigure<'a>(
        &'a self,
        leader_ip: &'a str,
        tls: &'a OperatorTls,
        password: &'a Password,
        change: &'a MembershipChange,
    ) -> BoxFuture<'a, Result<(), EnsembleError>> {
        with_timeout(RECONFIG_TIMEOUT, async move {
            match with_timeout(CONNECT_TIMEOUT, connect(leader_ip, tls, password)).await {
                Err(EnsembleError::Unconfirmed(why)) => Err(EnsembleError::Unreachable(why)),
                session => reconfigure(&session?, change).await,
            }
        })
    }

    fn read_nodes<'a>(
        &'a self,
        leader_ip: &'a str,
        tls: &'a OperatorTls,
        password: &'a Password,
        users: &'a [UserNodes],
        namespaces: &'a BTreeSet<String>,
    ) -> BoxFuture<'a, Result<Znodes, EnsembleError>> {
        with_timeout(CONNECT_TIMEOUT, async move {
            read_nodes(&connect(leader_ip, tls, password).await?, users, namespaces).await
        })
    }

    fn write_nodes<'a>(
        &'a self,
        leader_ip: &'a str,
        tls: &'a OperatorTls,
        password: &'a Password,
        writes: &'a [NodeWrite],
    ) -> BoxFuture<'a, Result<(), EnsembleError>> {
        with_timeout(RECONFIG_TIMEOUT, async move {
            write_nodes(&connect(leader_ip, tls, password).await?, writes).await
        })
    }

    fn read_settings<'a>(
        &'a self,
        leader_ip: &'a str,
        tls: &'a OperatorTls,
        password: &'a Password,
        tenant: Tenant<'a>,
    ) -> BoxFuture<'a, Result<StoredTenant, EnsembleError>> {
        with_timeout(CONNECT_TIMEOUT, async move {
            read_settings(&connect(leader_ip, tls, password).await?, tenant).await
        })
    }

    fn pad_history<'a>(
        &'a self,
        ip: &'a str,
        tls: &'a OperatorTls,
        password: &'a Password,
    ) -> BoxFuture<'a, Result<(), EnsembleError>> {
        with_timeout(RECONFIG_TIMEOUT, async move {
            let session = connect(ip, tls, password).await?;
            // A write that fails is a transaction, too.
            let writes = (0..PADDING_WRITES).map(|_| session.delete("/zookeeper/padding", -1));
            let mut errors = join_all(writes).await.into_iter().filter_map(Result::err);
            match errors.find(|error| error.code != ErrorCode::NO_NODE) {
                Some(error) => Err(error.into()),
                None => Ok(()),
            }
        })
    }

    fn hand_over<'a>(
        &'a self,
        leader_ip: &'a str,
        tls: &'a OperatorTls,
    ) -> BoxFuture<'a, Result<(), EnsembleError>> {
        let request = post(leader_ip, tls, "hand_over", |_: HandOver| true);
        with_timeout(HAND_OVER_TIMEOUT, request)
    }

    fn command_archiver<'a>(
        &'a self,
        ip: &'a str,
        tls: &'a OperatorTls,
        command: &'a ArchiveCommand,
    ) -> BoxFuture<'a, Result<(), EnsembleError>> {
        with_timeout(ARCHIVE_TIMEOUT, async move {
            let command = match command {
                ArchiveCommand::Start => "archive?active=true",
                ArchiveCommand::Stop => "archive?active=false",
                ArchiveCommand::Backup(name) => &format!("backup?name={name}"),
            };
            post(ip, tls, command, |page: CommandStatus| page.error.is_none()).await
        })
    }
}

/// Runs `work` for at most `limit`. A timeout is [`EnsembleError::Unconfirmed`], because the request
/// may have taken effect.
fn with_timeout<'a, T>(
    limit: Duration,
    work: impl Future<Output = Result<T, EnsembleError>> + Send + 'a,
) -> BoxFuture<'a, Result<T, EnsembleError>> {
    async move {
        tokio::time::timeout(limit, work).await.unwrap_or_else(|_| {
            let seconds = limit.as_secs();
            Err(EnsembleError::Unconfirmed(format!("no answer within {seconds} s")))
        })
    }
    .boxed()
}

/// Sends a `reconfig` in a session of the superuser. The session never repeats a request.
///
/// # Errors
/// The ensemble did not confirm the change.
pub async fn reconfigure(
    session: &Session,
    change: &MembershipChange,
) -> Result<(), EnsembleError> {
    let request = ReconfigRequest {
        joining_servers: None,
        leaving_servers: None,
        new_members: Some(change.server_lines.join(",")),
        current_config_id: change.from_version,
    };
    session.reconfig(&request).await?;
    Ok(())
}

/// Connects to the leader as the superuser.
async fn connect(
    leader_ip: &str,
    tls: &OperatorTls,
    password: &Password,
) -> Result<Session, EnsembleError> {
    let address = socket_address(leader_ip, tls.secure_client_port()).map_err(unconfirmed)?;
    let options = SessionOptions {
        login: Some(Login::Digest(format!("super:{}", password.0))),
        session_timeout: SESSION_TIMEOUT,
        request_timeout: RECONFIG_TIMEOUT,
        ..SessionOptions::default()
    };
    Session::open(SecureClientPort { address, tls: tls.clone() }, options).await
}

/// Connects a session to a member's client port with TLS. A failed TLS handshake never leads to
/// plaintext: anybody on the path can cause one.
struct SecureClientPort {
    address: SocketAddr,
    tls: OperatorTls,
}

impl Connector for SecureClientPort {
    type Stream = TlsStream<TcpStream>;
    type Error = EnsembleError;

    async fn connect(&mut self, handshake: &mut Handshake) -> Result<Self::Stream, EnsembleError> {
        // The session also calls this to reconnect, outside of the pass and its time limits.
        let stream = within(HANDSHAKE_TIMEOUT, self.tls.connect_client(self.address)).await;
        let stream = stream.map_err(|error| unconfirmed(ConnectionError::Tls(error)))?;
        within(HANDSHAKE_TIMEOUT, handshake.perform(stream)).await.map_err(|error| {
            match error.kind() {
                ErrorKind::PermissionDenied => wrong_password(),
                _ => unconfirmed(error.into()),
            }
        })
    }
}

fn unconfirmed(error: ConnectionError) -> EnsembleError {
    EnsembleError::Unconfirmed(error.to_string())
}

/// The superuser's password, for a request that needs it.
pub(crate) fn known_password(superuser: &SuperuserPassword) -> Result<&Password, EnsembleError> {
    let unknown = || EnsembleError::Refused("the superuser's password is not known".to_owned());
    superuser.known().ok_or_else(unknown)
}

fn wrong_password() -> EnsembleError {
    EnsembleError::Refused(
        "the members reject the superuser's password. A changed password reaches them within \
         about a minute"
            .to_owned(),
    )
}

impl From<RequestError> for EnsembleError {
    fn from(error: RequestError) -> Self {
        match error.code {
            ErrorCode::BAD_VERSION => Self::Outdated,
            ErrorCode::NO_AUTH | ErrorCode::AUTH_FAILED => wrong_password(),
            ErrorCode::CONNECTION_LOSS => {
                Self::Unconfirmed("the connection to the leader was lost".to_owned())
            }
            ErrorCode::NOT_READ_ONLY => Self::Refused(
                "the ensemble refuses writes: it has no quorum, or its disks are almost full"
                    .to_owned(),
            ),
            ErrorCode::INVALID_ACL => {
                Self::Unconfirmed("the leader accepts users only after its restart".to_owned())
            }
            ErrorCode::RECONFIG_DISABLED => {
                Self::Refused("the members run with reconfigEnabled=false".to_owned())
            }
            ErrorCode::OPERATION_TIMEOUT | ErrorCode::SESSION_EXPIRED => {
                Self::Unconfirmed(error.to_string())
            }
            ErrorCode::NEW_CONFIG_NO_QUORUM => Self::Refused(
                "too few voters of the new membership are in sync with the leader".to_owned(),
            ),
            ErrorCode::RECONFIG_IN_PROGRESS => {
                Self::Unconfirmed("another membership change is in progress".to_owned())
            }
            _ => Self::Refused(error.to_string()),
        }
    }
}

/// Sends a command to the AdminServer. It has succeeded if `confirms` accepts the answer.
async fn post<T: DeserializeOwned>(
    ip: &str,
    tls: &OperatorTls,
    command: &str,
    confirms: fn(T) -> bool,
) -> Result<(), EnsembleError> {
    let path = format!("/commands/{command}");
    let answer = send_request(ip, tls, Method::POST, &path, ANSWER_BYTES_MAX).await;
    let Response { status, body } = answer.map_err(unconfirmed)?;
    // An unknown command is answered with 200 as well, as in Java.
    if status.is_success() && serde_json::from_str(&body).is_ok_and(confirms) {
        return Ok(());
    }
    Err(EnsembleError::Refused(format!("HTTP {status}: {}", body.trim())))
}
