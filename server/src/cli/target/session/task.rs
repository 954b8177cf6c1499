//! The task that owns a session's connection. Source: `ClientCnxn.java`.

use super::watches::Watches;
use super::{Event, Request, SessionOptions, relative};
use crate::admin::connection::Stream;
use crate::cli::target::{Login, RESPONSE_BYTES_MAX, Target, TargetError, within};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::io::{self, ErrorKind};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::sync::{broadcast, mpsc};
use zk_auth::Credentials;
use zk_auth::digest_md5::{CLIENT_REALM, Response};
use zk_os::random_nonce;
use zk_protocol::client::auth::AuthPacket;
use zk_protocol::client::connect::ConnectRequest;
use zk_protocol::client::reply::{NOTIFICATION_XID, PING_XID};
use zk_protocol::client::{ErrorCode, OpCode};
use zk_protocol::ids::{SessionId, Xid, Zxid};
use zk_protocol::jute::{JuteError, Reader, Record, Writer};

const AUTH_XID: Xid = Xid(-4);
const SET_WATCHES_XID: Xid = Xid(-8);
const SESSION_TIMEOUT_MIN: Duration = Duration::from_secs(30);
const RECONNECT_INTERVAL: Duration = Duration::from_millis(500);

type Queue = mpsc::UnboundedReceiver<Request>;

/// What outlives a connection.
pub(super) struct State {
    pub(super) handshake: ConnectRequest,
    /// The bodies of the auth requests to repeat.
    logins: Vec<Vec<u8>>,
    watches: Watches,
    /// Counts connection attempts, so that each goes to the next server.
    attempts: usize,
    replaces_expired: bool,
    root: String,
    events: broadcast::Sender<Event>,
}

impl State {
    pub(super) fn new(
        target: &Target,
        options: SessionOptions,
        root: String,
        events: broadcast::Sender<Event>,
    ) -> Self {
        let timeout = SESSION_TIMEOUT_MIN.max(target.timeout * 3);
        let mut logins = Vec::new();
        if let Some(Login::Digest(proof)) = &target.login {
            let (scheme, auth) = ("digest".to_owned(), proof.clone().into());
            logins.push(AuthPacket { kind: 0, scheme, auth }.to_vec());
        }
        let handshake = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: Zxid::ZERO,
            timeout_ms: timeout.as_millis().try_into().unwrap_or(i32::MAX),
            session: SessionId(0),
            passwd: vec![0; 16],
            read_only: Some(options.allows_read_only),
        };
        State {
            handshake,
            logins,
            watches: Watches::default(),
            attempts: 0,
            replaces_expired: options.replaces_expired,
            root,
            events,
        }
    }

    /// Runs until the session is closed or dropped.
    pub(super) async fn run(mut self, target: Target, mut stream: Stream, mut queue: Queue) {
        while self.serve(stream, &mut queue).await.is_err() {
            self.notify(Event::Disconnected);
            let session = self.handshake.session;
            stream = loop {
                tokio::time::sleep(RECONNECT_INTERVAL).await;
                if queue.is_closed() {
                    return;
                }
                if let Ok(stream) = self.connect(&target).await {
                    break stream;
                }
            };
            if self.handshake.session == session {
                self.notify(Event::Reconnected);
            } else {
                self.watches = Watches::default();
                self.notify(Event::Expired);
                if !self.replaces_expired {
                    while let Some(request) = queue.recv().await {
                        drop(request.reply.send(Err(ErrorCode::SESSION_EXPIRED)));
                    }
                    return;
                }
            }
        }
    }

    fn notify(&self, event: Event) {
        // Only the shell reads events.
        drop(self.events.send(event));
    }

    /// Tries each server once.
    pub(super) async fn connect(&mut self, target: &Target) -> Result<Stream, TargetError> {
        let servers = target.client_endpoints().await?;
        let mut reasons = Vec::new();
        for _ in &servers {
            let server = &servers[self.attempts % servers.len()];
            self.attempts += 1;
            let login = target.login.as_ref();
            let error = match target.connect(server, |stream| self.open(stream, login)).await {
                Ok(stream) => return Ok(stream),
                Err(error) => error,
            };
            let at = &server.address;
            reasons.push(match error.kind() {
                ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset => {
                    let expected = if server.uses_tls { "plaintext or --cert" } else { "TLS" };
                    format!(
                        "{at} closed the connection: it may have no quorum, or expect {expected}"
                    )
                }
                _ => format!("{at}: {error}"),
            });
        }
        Err(TargetError::NoSession(reasons))
    }

    async fn open(&mut self, mut stream: Stream, login: Option<&Login>) -> io::Result<Stream> {
        write_frame(&mut stream, &self.handshake.to_vec()).await?;
        let response = read_frame(&mut stream).await?;
        if !self.accept_session(&response).map_err(io::Error::other)? {
            return Err(io::Error::other("the session has expired"));
        }
        if let Some(Login::Sasl(credentials)) = login {
            log_in_with_sasl(&mut stream, credentials).await?;
        }
        for login in &self.logins {
            login_step(&mut stream, &encode(AUTH_XID, OpCode::AUTH, login)).await?;
        }
        Ok(stream)
    }

    /// Returns false if the session has expired. The next handshake then asks for a new one.
    fn accept_session(&mut self, response: &[u8]) -> Result<bool, JuteError> {
        let mut response = Reader::new(response);
        let (_version, timeout_ms) = (response.int()?, response.int()?);
        if timeout_ms <= 0 {
            self.handshake.session = SessionId(0);
            return Ok(false);
        }
        self.handshake.timeout_ms = timeout_ms;
        self.handshake.session = SessionId(response.long()?);
        self.handshake.passwd = response.buffer()?.to_vec();
        Ok(true)
    }

    /// Returns an error if the connection is lost, which fails all requests that were sent on it.
    async fn serve(&mut self, stream: Stream, queue: &mut Queue) -> io::Result<()> {
        let (input, mut output) = tokio::io::split(stream);
        let mut input = BufReader::new(input);
        let ping_interval =
            Duration::from_millis(self.handshake.timeout_ms.unsigned_abs().into()) / 3;
        let watches = self.watches.requests(self.handshake.last_zxid_seen);
        let sent = Mutex::new(HashMap::new());
        let send = async {
            for body in watches {
                write_frame(&mut output, &encode(SET_WATCHES_XID, OpCode::SET_WATCHES2, &body))
                    .await?;
            }
            for number in (1..i32::MAX).cycle() {
                let message = match tokio::time::timeout(ping_interval, queue.recv()).await {
                    Err(_) => encode(PING_XID, OpCode::PING, &[]),
                    Ok(None) => break,
                    // The request has timed out or was interrupted.
                    Ok(Some(request)) if request.reply.is_closed() => continue,
                    Ok(Some(request)) => {
                        let xid = if request.op == OpCode::AUTH { AUTH_XID } else { Xid(number) };
                        let message = encode(xid, request.op, &request.body);
                        sent.lock().insert(xid, request);
                        message
                    }
                };
                write_frame(&mut output, &message).await?;
            }
            Ok(())
        };
        let receive = async {
            loop {
                let frame = within(ping_interval * 2, read_frame(&mut input)).await?;
                let answered = self.receive(&frame, &mut sent.lock());
                if answered.map_err(io::Error::other)? == Some(OpCode::CLOSE_SESSION) {
                    return Ok(());
                }
            }
        };
        tokio::select! {
            biased;
            result = receive => result,
            result = send => result,
        }
    }

    /// Handles a reply or an event. Returns the type of the request that a reply answers.
    fn receive(
        &mut self,
        frame: &[u8],
        sent: &mut HashMap<Xid, Request>,
    ) -> Result<Option<OpCode>, JuteError> {
        let (xid, zxid, code, mut body) = decode(frame)?;
        if xid == NOTIFICATION_XID {
            let (event, _state, path) = (body.int()?, body.int()?, body.string()?);
            let name = self.watches.fire(event, &path);
            let path = relative(&self.root, &path);
            self.notify(Event::Watch { name, path });
        }
        let Some(request) = sent.remove(&xid) else {
            return Ok(None);
        };
        self.handshake.last_zxid_seen = zxid.max(self.handshake.last_zxid_seen);
        self.watches.record(request.op, &request.body, code)?;
        if (request.op, code) == (OpCode::AUTH, ErrorCode::OK) {
            self.logins.push(request.body);
        }
        let reply = (code == ErrorCode::OK).then(|| body.rest().to_vec());
        drop(request.reply.send(reply.ok_or(code)));
        Ok(Some(request.op))
    }
}

async fn log_in_with_sasl(stream: &mut Stream, credentials: &Credentials) -> io::Result<()> {
    let challenge = sasl_step(stream, &[]).await?;
    let response = Response::new(CLIENT_REALM, credentials, &random_nonce()?, &challenge);
    let response = response.map_err(io::Error::other)?;
    let proof = sasl_step(stream, &response.message).await?;
    response.verify(&proof).map_err(io::Error::other)
}

async fn sasl_step(stream: &mut Stream, token: &[u8]) -> io::Result<Vec<u8>> {
    let reply = login_step(stream, &encode(Xid(0), OpCode::SASL, &with_length(token))).await?;
    let token = Reader::new(&reply).buffer().map(Vec::from);
    token.map_err(io::Error::other)
}

async fn login_step(stream: &mut Stream, request: &[u8]) -> io::Result<Vec<u8>> {
    write_frame(stream, request).await?;
    match decode(&read_frame(stream).await?).map_err(io::Error::other)? {
        (_, _, ErrorCode::OK, body) => Ok(body.rest().to_vec()),
        _ => Err(io::Error::other("the login failed; check the user and the password")),
    }
}

fn encode(xid: Xid, op: OpCode, body: &[u8]) -> Vec<u8> {
    [&xid.0.to_be_bytes(), &op.0.to_be_bytes(), body].concat()
}

fn decode(frame: &[u8]) -> Result<(Xid, Zxid, ErrorCode, Reader<'_>), JuteError> {
    let mut reply = Reader::new(frame);
    let (xid, zxid, code) = (reply.int()?, reply.long()?, reply.int()?);
    Ok((Xid(xid), Zxid(zxid), ErrorCode(code), reply))
}

fn with_length(bytes: &[u8]) -> Vec<u8> {
    let mut out = Writer::new();
    out.buffer(bytes);
    out.into_vec()
}

async fn write_frame(output: &mut (impl AsyncWrite + Unpin), content: &[u8]) -> io::Result<()> {
    output.write_all(&with_length(content)).await?;
    output.flush().await
}

async fn read_frame(input: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let length = input.read_u32().await? as usize;
    if length > RESPONSE_BYTES_MAX {
        let text = "the reply is not ZooKeeper's; the port may be wrong, or expect TLS";
        return Err(io::Error::other(text));
    }
    let mut frame = vec![0; length];
    input.read_exact(&mut frame).await?;
    Ok(frame)
}
