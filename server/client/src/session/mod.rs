//! A client session. Concurrent requests are pipelined, in the order of their first poll. A task keeps
//! the session alive, and moves it to another server if the connection is lost.

mod task;
mod watches;

pub use watches::WatchKind;

use crate::connect::{Connector, Handshake, SessionOptions};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{broadcast, mpsc, oneshot};
use tokio::time::{Instant, timeout_at};
use zk_protocol::client::change::ReconfigRequest;
use zk_protocol::client::create::CreateMode;
use zk_protocol::client::multi::MultiHeader;
use zk_protocol::client::{Acl, ErrorCode, Id, OpCode, Stat};
use zk_protocol::ids::{SessionId, Zxid};
use zk_protocol::jute::{JuteError, Reader, Record, Writer};
use zk_protocol::paths::CONFIG_NODE;

/// Events that wait for a slow reader. The reader learns how many more were dropped.
const EVENTS_MAX: usize = 4096;

/// What a session learns without asking.
#[derive(Clone, Debug)]
pub enum Event {
    /// A watch fired.
    Watch {
        /// Java's name of the event, such as `NodeDeleted`.
        name: &'static str,
        /// The node.
        path: String,
    },
    /// The connection is lost.
    Disconnected,
    /// The same session has a connection again.
    Reconnected,
    /// The session has expired. See [`SessionOptions::replaces_expired`].
    Expired,
}

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
#[error("{path}: {code}")]
pub struct RequestError {
    /// The server's error, or the client's for a lost connection or a timeout.
    pub code: ErrorCode,
    /// The node, or what else the request was about.
    pub path: String,
}

struct Request {
    op: OpCode,
    body: Vec<u8>,
    reply: oneshot::Sender<Result<(Zxid, Vec<u8>), ErrorCode>>,
}

/// A session with an ensemble. Dropping it closes the session in the background.
pub struct Session {
    id: Arc<Mutex<SessionId>>,
    requests: mpsc::UnboundedSender<Request>,
    events: broadcast::WeakSender<Event>,
    root: String,
    timeout: Duration,
    /// When a request last got its reply.
    answered_at: Arc<Mutex<Instant>>,
}

impl Session {
    /// Connects, and starts the session's task.
    ///
    /// # Errors
    /// The connector's error.
    pub async fn open<C: Connector>(
        mut connector: C,
        options: SessionOptions,
    ) -> Result<Self, C::Error> {
        let mut handshake = Handshake::new(&options);
        let stream = connector.connect(&mut handshake).await?;
        let SessionOptions { root, request_timeout, replaces_expired, .. } = options;
        let (requests, queue) = mpsc::unbounded_channel();
        let events = broadcast::Sender::new(EVENTS_MAX);
        let id = Arc::new(Mutex::new(handshake.request.session));
        let answered_at = Arc::new(Mutex::new(Instant::now()));
        let session = Session {
            answered_at: Arc::clone(&answered_at),
            id: Arc::clone(&id),
            requests,
            events: events.downgrade(),
            root: root.clone(),
            timeout: request_timeout,
        };
        let watches = watches::Watches::default();
        let state =
            task::State { id, answered_at, handshake, watches, replaces_expired, root, events };
        tokio::spawn(state.run(connector, stream, queue));
        Ok(session)
    }

    /// The session's id. It changes when an expired session is replaced.
    pub fn id(&self) -> SessionId {
        *self.id.lock()
    }

    /// The identities that the server knows this session by.
    pub async fn identities(&self) -> Result<Vec<Id>, RequestError> {
        let read = |reply: &mut Reader<'_>| reply.vector::<Id>();
        self.request(OpCode::WHO_AM_I, "whoami", Vec::new(), read).await
    }

    /// The events from now on. `None` if the session is closed.
    pub fn events(&self) -> Option<broadcast::Receiver<Event>> {
        self.events.upgrade().map(|events| events.subscribe())
    }

    /// The server's name for a path of this session.
    pub fn absolute(&self, path: &str) -> String {
        match path {
            "/" if !self.root.is_empty() => self.root.clone(),
            _ => format!("{}{path}", self.root),
        }
    }

    /// This session's name for a path of the server.
    pub fn relative(&self, path: &str) -> String {
        relative(&self.root, path)
    }

    /// Sends a request, and decodes the body of its reply with `read`. `subject` becomes
    /// [`RequestError::path`] if the request fails.
    pub async fn request<T>(
        &self,
        op: OpCode,
        subject: &str,
        body: Vec<u8>,
        read: impl FnOnce(&mut Reader<'_>) -> Result<T, JuteError>,
    ) -> Result<T, RequestError> {
        let reply = self.exchange(op, body).await;
        reply
            .and_then(|(_, body)| {
                read(&mut Reader::new(&body)).or(Err(ErrorCode::MARSHALLING_ERROR))
            })
            .map_err(|code| RequestError { code, path: subject.to_owned() })
    }

    /// Waits until the server has the leader's committed transactions, and returns its last zxid.
    pub async fn sync(&self, path: &str) -> Result<Zxid, RequestError> {
        let mut body = Writer::new();
        body.string(&self.absolute(path));
        let reply = self.exchange(OpCode::SYNC, body.into_vec()).await;
        reply.map(|(zxid, _)| zxid).map_err(|code| RequestError { code, path: path.to_owned() })
    }

    /// Sends a request. Returns the last transaction that the server had applied, and the reply's body.
    pub async fn exchange(&self, op: OpCode, body: Vec<u8>) -> Result<(Zxid, Vec<u8>), ErrorCode> {
        let (reply, mut receiver) = oneshot::channel();
        // If the task has ended, this drops `reply`.
        drop(self.requests.send(Request { op, body, reply }));
        let mut since = Instant::now();
        loop {
            if let Ok(reply) = timeout_at(since + self.timeout, &mut receiver).await {
                return reply.unwrap_or(Err(ErrorCode::CONNECTION_LOSS));
            }
            // Replies come in order, so the time of the earlier requests does not count.
            let answered_at = *self.answered_at.lock();
            if answered_at <= since {
                return Err(ErrorCode::OPERATION_TIMEOUT);
            }
            since = answered_at;
        }
    }

    /// Sends a request that begins with a path. `write` appends the other fields.
    pub async fn request_on<T>(
        &self,
        op: OpCode,
        path: &str,
        write: impl FnOnce(&mut Writer),
        read: impl FnOnce(&mut Reader<'_>) -> Result<T, JuteError>,
    ) -> Result<T, RequestError> {
        let mut body = Writer::new();
        body.string(&self.absolute(path));
        write(&mut body);
        self.request(op, path, body.into_vec(), read).await
    }

    /// Sends a read that can set a watch.
    pub async fn read<T>(
        &self,
        op: OpCode,
        path: &str,
        watch: bool,
        read: impl FnOnce(&mut Reader<'_>) -> Result<T, JuteError>,
    ) -> Result<T, RequestError> {
        self.request_on(op, path, |body| body.boolean(watch), read).await
    }

    /// The names of the children, sorted.
    pub async fn children(&self, path: &str) -> Result<(Vec<String>, Stat), RequestError> {
        self.read(OpCode::GET_CHILDREN2, path, false, read_children).await
    }

    /// The data of a node.
    pub async fn data(&self, path: &str) -> Result<(Option<Vec<u8>>, Stat), RequestError> {
        self.read(OpCode::GET_DATA, path, false, read_data).await
    }

    /// The stat of a node.
    pub async fn stat(&self, path: &str) -> Result<Stat, RequestError> {
        self.read(OpCode::EXISTS, path, false, Stat::read).await
    }

    /// The access control list of a node.
    pub async fn acl(&self, path: &str) -> Result<(Vec<Acl>, Stat), RequestError> {
        let read = |reply: &mut Reader<'_>| Ok((reply.vector()?, Stat::read(reply)?));
        self.request_on(OpCode::GET_ACL, path, |_| (), read).await
    }

    /// Creates a persistent node.
    pub async fn create(
        &self,
        path: &str,
        data: Option<&[u8]>,
        acl: &[Acl],
    ) -> Result<(), RequestError> {
        let created = self.create_as(CreateMode::Persistent, None, path, data, acl);
        created.await.map(drop)
    }

    /// Creates a node of any mode, and returns its path, which includes the number of a sequential
    /// node. Pass `ttl_ms` only for the modes with a time to live.
    pub async fn create_as(
        &self,
        mode: CreateMode,
        ttl_ms: Option<i64>,
        path: &str,
        data: Option<&[u8]>,
        acl: &[Acl],
    ) -> Result<String, RequestError> {
        let mut body = Writer::new();
        if mode.is_sequential() {
            // The prefix `/` names a child of the root.
            body.string(&format!("{}{path}", self.root));
        } else {
            body.string(&self.absolute(path));
        }
        body.buffer_or_null(data);
        body.vector(acl);
        body.int(mode as i32);
        let op = match ttl_ms {
            Some(ttl_ms) => {
                body.long(ttl_ms);
                OpCode::CREATE_TTL
            }
            None if mode == CreateMode::Container => OpCode::CREATE_CONTAINER,
            None => OpCode::CREATE,
        };
        let created = self.request(op, path, body.into_vec(), |reply| reply.string());
        Ok(self.relative(&created.await?))
    }

    /// Replaces the data of a node. The version -1 matches every version.
    pub async fn set_data(
        &self,
        path: &str,
        data: Option<&[u8]>,
        version: i32,
    ) -> Result<Stat, RequestError> {
        let write = |body: &mut Writer| {
            body.buffer_or_null(data);
            body.int(version);
        };
        self.request_on(OpCode::SET_DATA, path, write, Stat::read).await
    }

    /// Replaces the access control list of a node. The version -1 matches every version.
    pub async fn set_acl(
        &self,
        path: &str,
        acl: &[Acl],
        version: i32,
    ) -> Result<Stat, RequestError> {
        let write = |body: &mut Writer| {
            body.vector(acl);
            body.int(version);
        };
        self.request_on(OpCode::SET_ACL, path, write, Stat::read).await
    }

    /// Deletes a node. The version -1 matches every version.
    pub async fn delete(&self, path: &str, version: i32) -> Result<(), RequestError> {
        self.request_on(OpCode::DELETE, path, |body| body.int(version), |_| Ok(())).await
    }

    /// Changes the ensemble's members. Returns the new configuration.
    pub async fn reconfig(
        &self,
        request: &ReconfigRequest,
    ) -> Result<(Option<Vec<u8>>, Stat), RequestError> {
        self.request(OpCode::RECONFIG, CONFIG_NODE, request.to_vec(), read_data).await
    }

    /// Ends the session. If no server is reachable, the session expires instead. Dropping the session
    /// also ends it, but only if the runtime runs long enough afterwards.
    pub async fn close(&self) {
        let closed = self.request(OpCode::CLOSE_SESSION, "", Vec::new(), |_| Ok(()));
        drop(closed.await);
    }
}

/// Reads the reply to `getChildren2`, and sorts the names.
pub fn read_children(reply: &mut Reader<'_>) -> Result<(Vec<String>, Stat), JuteError> {
    let mut names = reply.strings()?;
    names.sort_unstable();
    Ok((names, Stat::read(reply)?))
}

/// Reads the reply to `getData`.
pub fn read_data(reply: &mut Reader<'_>) -> Result<(Option<Vec<u8>>, Stat), JuteError> {
    Ok((reply.buffer_or_null()?.map(Vec::from), Stat::read(reply)?))
}

/// Reads the reply to a multi. Returns `None` if it succeeded. Otherwise no operation was applied,
/// and the result is the index and the error of the one that failed. A reply without results, or a
/// refusal without an error, counts as a marshalling error.
pub fn read_multi_error(reply: &mut Reader<'_>) -> Result<Option<(usize, ErrorCode)>, JuteError> {
    for index in 0.. {
        let header = MultiHeader::read(reply)?;
        if header.done {
            break;
        }
        // In a refused multi, all results have this type.
        if header.op != OpCode::ERROR {
            return Ok(None);
        }
        match ErrorCode(reply.int()?) {
            ErrorCode::OK => {}
            code => return Ok(Some((index, code))),
        }
    }
    Ok(Some((0, ErrorCode::MARSHALLING_ERROR)))
}

/// `path` as seen with `root` as `/`. A path outside of `root` stays as it is.
pub fn relative(root: &str, path: &str) -> String {
    match path.strip_prefix(root) {
        Some("") => "/".to_owned(),
        Some(rest) if rest.starts_with('/') => rest.to_owned(),
        _ => path.to_owned(),
    }
}
