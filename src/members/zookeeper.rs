//! Changes the ensemble as the superuser: `reconfig` over the client protocol, and the leader's
//! hand-over and commands for the archive through the AdminServer. Also
//! maintains the nodes of ZooKeeperUsers.

mod nodes;

pub use nodes::maintain_nodes;

use crate::crd::names::PORT_SECURE_CLIENT;
use crate::members::http::{Response, send_request, socket_address};
use crate::members::tls::OperatorTls;
use crate::objects::Password;
use crate::plan::archive::ArchiveCommand;
use crate::plan::scale::Change;
use crate::plan::shared_users::UserNodes;
use futures::FutureExt;
use futures::future::BoxFuture;
use http_body_util::Empty;
use std::future::Future;
use std::time::Duration;
use zookeeper_client::{Client, EnsembleUpdate, Error};

const RECONFIG_TIMEOUT: Duration = Duration::from_secs(20);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(8);
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(3);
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
    /// The member's server id.
    pub id: u8,
    /// The value of its `server.N`. A removal does not use it.
    pub address: String,
    /// The change.
    pub change: Change,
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

    /// Creates and corrects the nodes of a ZooKeeperUser through the leader at this address. Without
    /// a user, it creates only the nodes that contain those of all users.
    fn maintain_nodes<'a>(
        &'a self,
        leader_ip: &'a str,
        tls: &'a OperatorTls,
        password: &'a Password,
        nodes: Option<&'a UserNodes>,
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
        with_timeout(RECONFIG_TIMEOUT, reconfigure(leader_ip, tls, password, change))
    }

    fn maintain_nodes<'a>(
        &'a self,
        leader_ip: &'a str,
        tls: &'a OperatorTls,
        password: &'a Password,
        nodes: Option<&'a UserNodes>,
    ) -> BoxFuture<'a, Result<(), EnsembleError>> {
        with_timeout(RECONFIG_TIMEOUT, async move {
            maintain_nodes(&connect(leader_ip, tls, password).await?, nodes).await
        })
    }

    fn hand_over<'a>(
        &'a self,
        leader_ip: &'a str,
        tls: &'a OperatorTls,
    ) -> BoxFuture<'a, Result<(), EnsembleError>> {
        let request = post(leader_ip, tls, "hand_over", |page| page["leader"].is_number());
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
            post(ip, tls, command, |page| page["error"].is_null()).await
        })
    }
}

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

async fn reconfigure(
    leader_ip: &str,
    tls: &OperatorTls,
    password: &Password,
    change: &MembershipChange,
) -> Result<(), EnsembleError> {
    let client = match with_timeout(CONNECT_TIMEOUT, connect(leader_ip, tls, password)).await {
        Err(EnsembleError::Unconfirmed(why)) => return Err(EnsembleError::Unreachable(why)),
        connected => connected?,
    };
    let line = format!("server.{}={}", change.id, change.address);
    let leaving = change.id.to_string();
    let (joining, leaving): (Vec<&str>, Vec<&str>) = match change.change {
        Change::SetRole(_) | Change::SetAddress(_) => (vec![&line], vec![]),
        Change::Remove => (vec![], vec![&leaving]),
    };
    let update = EnsembleUpdate::Incremental {
        joinings: joining.into_iter(),
        leavings: leaving.into_iter(),
    };
    client
        .update_ensemble(update, Some(change.from_version))
        .await
        .map(drop)
        .map_err(|error| classify_error(&error))
}

/// Connects to the leader as the superuser. A failed handshake never leads to plaintext: anybody on
/// the path can cause one.
async fn connect(
    leader_ip: &str,
    tls: &OperatorTls,
    password: &Password,
) -> Result<Client, EnsembleError> {
    let port = u16::try_from(PORT_SECURE_CLIENT).expect("a port");
    let address = socket_address(leader_ip, port).map_err(EnsembleError::Unconfirmed)?;
    let leader = tls.forward_client(address).await;
    let leader = leader.map_err(|error| EnsembleError::Unconfirmed(format!("TLS: {error}")))?;
    Client::connector()
        .with_connection_timeout(Duration::from_secs(5))
        .with_auth("digest", format!("super:{}", password.0).as_bytes())
        .connect(&leader.to_string())
        .await
        .map_err(|error| classify_error(&error))
}

fn classify_error(error: &Error) -> EnsembleError {
    match error {
        Error::BadVersion => EnsembleError::Outdated,
        Error::NoAuth | Error::AuthFailed => EnsembleError::Refused(
            "the members reject the superuser's password. A changed password reaches them within \
             about a minute"
                .to_owned(),
        ),
        Error::ConnectionLoss | Error::Timeout | Error::SessionExpired | Error::NoHosts => {
            EnsembleError::Unconfirmed(error.to_string())
        }
        // NEWCONFIGNOQUORUM and RECONFIGINPROGRESS in `KeeperException.java`.
        Error::UnexpectedErrorCode(-13) => EnsembleError::Refused(
            "too few voters of the new membership are in sync with the leader".to_owned(),
        ),
        Error::UnexpectedErrorCode(-14) => {
            EnsembleError::Unconfirmed("another membership change is in progress".to_owned())
        }
        other => EnsembleError::Refused(other.to_string()),
    }
}

async fn post(
    ip: &str,
    tls: &OperatorTls,
    command: &str,
    confirms: fn(&serde_json::Value) -> bool,
) -> Result<(), EnsembleError> {
    let request = http::Request::post(format!("/commands/{command}"))
        .header("host", "member")
        .header("content-length", "0")
        .body(Empty::new());
    let answer = send_request(ip, tls, request, ANSWER_BYTES_MAX).await;
    let Response { status, body } = answer.map_err(EnsembleError::Unconfirmed)?;
    let bytes = body.map_err(EnsembleError::Unconfirmed)?;
    let page: serde_json::Value = serde_json::from_slice(&bytes).unwrap_or_default();
    // An unknown command is answered with 200 as well, as in Java.
    if status.is_success() && confirms(&page) {
        return Ok(());
    }
    let text = String::from_utf8_lossy(&bytes);
    Err(EnsembleError::Refused(format!("HTTP {status}: {}", text.trim())))
}
