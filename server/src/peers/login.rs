//! Logins between members. On the quorum port and the observer master port, they come first after
//! TLS, on the election port after the [`Hello`](zk_zab::wire::Hello).
//! Source: `SaslQuorumAuthServer.java`, `SaslQuorumAuthLearner.java`, `QuorumAuth.java`.

use super::stream::{PeerReadHalf, PeerStream, PeerWriteHalf, Proof, within};
use std::io;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};
use zk_admin_api::member::ProtectionLevel;
use zk_auth::digest_md5::{Exchange, MEMBER_REALM, Reply, Response};
use zk_auth::{Credentials, Users};
use zk_config::PeerAuthConfig;
use zk_os::random_nonce;
use zk_protocol::jute::Writer;
use zk_tls::HandshakeError;

/// Begins each message. A member that does not log in continues with the byte 0x00.
const MAGIC: i64 = 0x5f24_3501_3501_edcc;

const IN_PROGRESS: i32 = 0;
const SUCCESS: i32 = 1;
const ERROR: i32 = -1;

/// Source: RFC 2831 section 2.1.2.
const TOKEN_BYTES_MAX: usize = 4096;

/// How long to wait for an optional login. Some members send nothing until they receive something.
const OPTIONAL_LOGIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Delay before a refusal. It slows down guesses of passwords, and members that retry at once.
const REFUSAL_DELAY: Duration = Duration::from_secs(1);

/// How this member logs in to others, and who may log in to this one.
pub(super) struct Logins {
    credentials: Option<Credentials>,
    users: Users,
    is_required: bool,
}

impl Logins {
    /// `None` if the settings turn logins off.
    pub(super) fn new(settings: &PeerAuthConfig) -> Option<Self> {
        settings.enable_sasl.then(|| Logins {
            credentials: settings.credentials.clone(),
            users: settings.users.clone(),
            is_required: settings.server_require_sasl,
        })
    }

    /// How far this member uses logins: it requires them, logs in itself, or only accepts them.
    pub(super) fn level(&self) -> ProtectionLevel {
        match self.credentials {
            _ if self.is_required => ProtectionLevel::Required,
            Some(_) => ProtectionLevel::Used,
            None => ProtectionLevel::Accepted,
        }
    }

    /// Logs in to the member that accepted the connection, if the settings ask for it.
    pub(super) async fn log_in(
        &self,
        stream: &mut PeerStream,
        limit: Duration,
    ) -> Result<(), HandshakeError> {
        match &self.credentials {
            Some(own) => within(limit, async { Ok(exchange_as_client(own, stream).await?) }).await,
            None => Ok(()),
        }
    }

    /// Checks the login of a member that has connected. Without one, the connection is refused only
    /// if logins are required. A failed login is always refused.
    pub(super) async fn check(
        &self,
        stream: &mut PeerStream,
        limit: Duration,
    ) -> Result<Proof, HandshakeError> {
        let checked = within(limit, self.exchange_as_server(stream)).await;
        if checked.is_err() {
            sleep(REFUSAL_DELAY).await;
        }
        if let Err(HandshakeError::LoginFailed(_)) = checked {
            // The member may have disconnected.
            let _sent = send(&mut stream.write, ERROR, &[]).await;
        }
        checked
    }

    /// Runs the accepting side of a login. If logins are optional, it also succeeds when the peer
    /// begins with other bytes, or is silent for [`OPTIONAL_LOGIN_TIMEOUT`].
    async fn exchange_as_server(&self, stream: &mut PeerStream) -> Result<Proof, HandshakeError> {
        let PeerStream { read, write, .. } = stream;
        let first = if self.is_required {
            read.peek().await?
        } else {
            let first = timeout(OPTIONAL_LOGIN_TIMEOUT, read.peek()).await;
            first.unwrap_or(Ok(None))?
        };
        if first != Some(MAGIC.to_be_bytes()[0]) {
            return if self.is_required { Err(HandshakeError::NoLogin) } else { Ok(Proof::None) };
        }
        let mut exchange = Exchange::new(MEMBER_REALM, random_nonce()?);
        loop {
            let (_, token) = receive(read).await?;
            match exchange.respond(&self.users, &token)? {
                Reply::Challenge(challenge) => send(write, IN_PROGRESS, &challenge).await?,
                Reply::Authenticated { message, .. } => {
                    send(write, SUCCESS, &message).await?;
                    return Ok(Proof::Login);
                }
            }
        }
    }
}

/// Runs the connecting side of a login, and verifies that the other member knows the password, too.
async fn exchange_as_client(credentials: &Credentials, stream: &mut PeerStream) -> io::Result<()> {
    let PeerStream { read, write, .. } = stream;
    send(write, IN_PROGRESS, &[]).await?;
    let challenge = receive_reply(read, IN_PROGRESS).await?;
    let response = Response::new(MEMBER_REALM, credentials, &random_nonce()?, &challenge);
    let response = response.map_err(io::Error::other)?;
    send(write, IN_PROGRESS, &response.message).await?;
    let proof = receive_reply(read, SUCCESS).await?;
    response.verify(&proof).map_err(io::Error::other)
}

async fn send(write: &mut PeerWriteHalf, status: i32, token: &[u8]) -> io::Result<()> {
    let mut out = Writer::new();
    out.long(MAGIC);
    out.int(status);
    out.buffer(token);
    write.write_all(out.as_slice()).await?;
    write.flush().await
}

/// Reads a message's status and token.
async fn receive(read: &mut PeerReadHalf) -> io::Result<(i32, Vec<u8>)> {
    let invalid = |problem| io::Error::new(io::ErrorKind::InvalidData, problem);
    if read.read_i64().await? != MAGIC {
        return Err(invalid("expected a message of a login"));
    }
    let status = read.read_i32().await?;
    // -1 means that there is no token.
    let length = usize::try_from(read.read_i32().await?).unwrap_or(0);
    if length > TOKEN_BYTES_MAX {
        return Err(invalid("a message of a login is too long"));
    }
    let mut token = vec![0; length];
    read.read_exact(&mut token).await?;
    Ok((status, token))
}

/// Reads a message and returns its token. A status other than `expected` means that the login was
/// refused.
async fn receive_reply(read: &mut PeerReadHalf, expected: i32) -> io::Result<Vec<u8>> {
    match receive(read).await {
        Ok((status, token)) if status == expected => Ok(token),
        Ok(_) => Err(io::Error::new(
            io::ErrorKind::PermissionDenied,
            "the other member refused this member's login; its log has the reason",
        )),
        Err(error) => {
            Err(io::Error::new(error.kind(), format!("no reply to this member's login: {error}")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::PeerSecurity;
    use super::*;
    use tokio::net::{TcpListener, TcpStream};

    const LIMIT: Duration = Duration::from_secs(60);

    /// Sends `bytes` to a member and checks the login there.
    async fn check(is_required: bool, bytes: &[u8]) -> (PeerStream, Result<Proof, HandshakeError>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut learner = TcpStream::connect(address).await.unwrap();
        learner.write_all(bytes).await.unwrap();
        let (accepted, from) = listener.accept().await.unwrap();
        let plain = PeerSecurity::plain();
        let mut stream = plain.accept(accepted, from, LIMIT).await.unwrap();
        let logins = Logins { credentials: None, users: Users::default(), is_required };
        let checked = logins.check(&mut stream, LIMIT).await;
        (stream, checked)
    }

    #[tokio::test]
    async fn a_member_that_does_not_log_in_is_refused_or_loses_no_byte() {
        let (_, required) = check(true, &[0, 7]).await;
        assert!(matches!(required, Err(HandshakeError::NoLogin)));
        let (mut stream, optional) = check(false, &[0, 7]).await;
        assert_eq!(optional.unwrap(), Proof::None);
        assert_eq!(stream.read.read_u16().await.unwrap(), 7);
        let (_, silent) = check(false, &[]).await;
        assert_eq!(silent.unwrap(), Proof::None);
    }

    #[tokio::test]
    async fn a_message_that_is_too_long_is_refused_before_it_arrives() {
        let mut message = Writer::new();
        message.long(MAGIC);
        message.int(IN_PROGRESS);
        message.int(i32::MAX);
        let (_, refused) = check(false, message.as_slice()).await;
        let error = refused.unwrap_err().to_string();
        assert_eq!(error, "a message of a login is too long");
    }
}
