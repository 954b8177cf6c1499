//! Opens or resumes a session on a new connection. Source: `ClientCnxn.java`.

use crate::wire::{AUTH_XID, decode, encode, read_frame, with_length, write_frame};
use std::io;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use zk_auth::digest_md5::{CLIENT_REALM, Response};
use zk_auth::{Credentials, person};
use zk_os::random_nonce;
use zk_protocol::client::auth::AuthPacket;
use zk_protocol::client::connect::ConnectRequest;
use zk_protocol::client::{ErrorCode, OpCode};
use zk_protocol::ids::{SessionId, Xid, Zxid};
use zk_protocol::jute::{JuteError, Reader, Record};

/// Provides the connections of a session: the first one, and another after each loss.
pub trait Connector: Send + 'static {
    /// A connection to a server's client port.
    type Stream: AsyncRead + AsyncWrite + Send + Unpin + 'static;
    /// Why there is no connection.
    type Error;

    /// Connects to a server, and returns the result of [`Handshake::perform`]. The connector chooses
    /// the servers to try and sets the time limits.
    fn connect(
        &mut self,
        handshake: &mut Handshake,
    ) -> impl Future<Output = Result<Self::Stream, Self::Error>> + Send;
}

/// How a session logs in.
#[derive(Clone)]
pub enum Login {
    /// With SASL DIGEST-MD5.
    Sasl(Credentials),
    /// With the scheme `digest`, as `name:password`.
    Digest(String),
}

/// The settings of a session.
#[derive(Clone)]
pub struct SessionOptions {
    /// The login, which is repeated on each connection.
    pub login: Option<Login>,
    /// The person who uses the login, for the history and the audit log.
    pub person: Option<String>,
    /// The node that the session sees as `/`; empty for the real root.
    pub root: String,
    /// The timeout to ask for. A connection counts as lost after two thirds of it without a reply.
    pub session_timeout: Duration,
    /// How long a request waits for its reply, once the earlier requests have theirs.
    pub request_timeout: Duration,
    /// A server without a quorum may accept the session.
    pub allows_read_only: bool,
    /// A new session replaces an expired one. Otherwise all later requests fail, because they may
    /// rely on a lock that is gone.
    pub replaces_expired: bool,
}

impl Default for SessionOptions {
    fn default() -> Self {
        SessionOptions {
            login: None,
            person: None,
            root: String::new(),
            session_timeout: Duration::from_secs(30),
            request_timeout: Duration::from_secs(10),
            allows_read_only: false,
            replaces_expired: false,
        }
    }
}

/// What a session sends first on each connection: its id and password, and its logins.
pub struct Handshake {
    pub(crate) request: ConnectRequest,
    sasl: Option<Credentials>,
    /// The bodies of the auth requests to repeat.
    pub(crate) logins: Vec<Vec<u8>>,
}

impl Handshake {
    pub(crate) fn new(options: &SessionOptions) -> Self {
        let (sasl, mut logins) = match options.login.clone() {
            None => (None, Vec::new()),
            Some(Login::Sasl(credentials)) => (Some(credentials), Vec::new()),
            Some(Login::Digest(proof)) => {
                let packet =
                    AuthPacket { kind: 0, scheme: "digest".to_owned(), auth: proof.into() };
                (None, vec![packet.to_vec()])
            }
        };
        logins.extend(options.person.as_deref().map(|name| {
            let (scheme, auth) = (person::SCHEME.to_owned(), person::declare(name));
            AuthPacket { kind: 0, scheme, auth }.to_vec()
        }));
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: Zxid::ZERO,
            timeout_ms: options.session_timeout.as_millis().try_into().unwrap_or(i32::MAX),
            session: SessionId(0),
            passwd: vec![0; 16],
            read_only: Some(options.allows_read_only),
        };
        Handshake { request, sasl, logins }
    }

    /// Opens or resumes the session on `stream`, and logs in.
    ///
    /// # Errors
    /// Any I/O error, and [`io::ErrorKind::PermissionDenied`] if the server refuses a login.
    pub async fn perform<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        mut stream: S,
    ) -> io::Result<S> {
        write_frame(&mut stream, &self.request.to_vec()).await?;
        let response = read_frame(&mut stream).await?;
        if !self.accept_session(&response).map_err(io::Error::other)? {
            return Err(io::Error::other("the session has expired"));
        }
        if let Some(credentials) = &self.sasl {
            log_in_with_sasl(&mut stream, credentials).await?;
        }
        for login in &self.logins {
            login_step(&mut stream, &encode(AUTH_XID, OpCode::AUTH, login)).await?;
        }
        Ok(stream)
    }

    /// Stores the session id, password and timeout of a connect response for the next handshake,
    /// and returns true. Returns false if the session has expired, which the server shows by a
    /// timeout of 0. The next handshake then asks for a new session.
    fn accept_session(&mut self, response: &[u8]) -> Result<bool, JuteError> {
        let mut response = Reader::new(response);
        let (_version, timeout_ms) = (response.int()?, response.int()?);
        if timeout_ms <= 0 {
            self.request.session = SessionId(0);
            return Ok(false);
        }
        self.request.timeout_ms = timeout_ms;
        self.request.session = SessionId(response.long()?);
        self.request.passwd = response.buffer()?.to_vec();
        Ok(true)
    }
}

/// Logs in with DIGEST-MD5, and verifies that the server knows the password too.
async fn log_in_with_sasl(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    credentials: &Credentials,
) -> io::Result<()> {
    let challenge = sasl_step(stream, &[]).await?;
    // Source: `ZooKeeperServer.java` processSasl, without a section `Server` in its JAAS file.
    if challenge.is_empty() {
        let text = "the server has no SASL logins; for ACLs of the scheme `digest`, add --digest";
        return Err(io::Error::other(text));
    }
    let response = Response::new(CLIENT_REALM, credentials, &random_nonce()?, &challenge);
    let response = response.map_err(io::Error::other)?;
    let proof = sasl_step(stream, &response.message).await?;
    response.verify(&proof).map_err(io::Error::other)
}

/// Sends one SASL token, and returns the server's token.
async fn sasl_step(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    token: &[u8],
) -> io::Result<Vec<u8>> {
    let reply = login_step(stream, &encode(Xid(0), OpCode::SASL, &with_length(token))).await?;
    let token = Reader::new(&reply).buffer().map(Vec::from);
    token.map_err(io::Error::other)
}

/// Sends an encoded request, and returns the body of its reply. Any error code in the reply becomes
/// [`io::ErrorKind::PermissionDenied`].
async fn login_step(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    request: &[u8],
) -> io::Result<Vec<u8>> {
    write_frame(stream, request).await?;
    match decode(&read_frame(stream).await?).map_err(io::Error::other)? {
        (_, _, ErrorCode::OK, body) => Ok(body.rest().to_vec()),
        _ => Err(io::Error::new(
            io::ErrorKind::PermissionDenied,
            "the login failed; check the user and the password",
        )),
    }
}
