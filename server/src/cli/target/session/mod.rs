//! A client session. Concurrent requests are pipelined, in the order of their first poll. A task keeps
//! the session alive, and moves it to another server if the connection is lost.

mod task;
mod watches;

pub(in crate::cli) use watches::WatchKind;

use super::{Login, Route, Target, TargetError};
use crate::cli::text::printable;
use std::time::Duration;
use tokio::sync::{broadcast, mpsc, oneshot};
use zk_protocol::client::create::CreateMode;
use zk_protocol::client::{Acl, ErrorCode, Id, OpCode, Stat};
use zk_protocol::ids::SessionId;
use zk_protocol::jute::{JuteError, Reader, Record, Writer};

/// Events that wait for a slow reader. The reader learns how many more were dropped.
const EVENTS_MAX: usize = 4096;

#[derive(Clone, Debug)]
pub(in crate::cli) enum Event {
    /// A watch fired. The name is Java's, such as `NodeDeleted`.
    Watch {
        name: &'static str,
        path: String,
    },
    Disconnected,
    Reconnected,
    /// The session has expired. See [`SessionOptions::replaces_expired`].
    Expired,
}

#[derive(Debug, thiserror::Error)]
#[error("{}: {} ({code})", printable(.path), explain(*.code))]
pub(in crate::cli) struct RequestError {
    pub(in crate::cli) code: ErrorCode,
    /// The node, or what else the request was about.
    pub(in crate::cli) path: String,
}

fn explain(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::NO_NODE => "the node does not exist",
        ErrorCode::NODE_EXISTS => "the node already exists",
        ErrorCode::NOT_EMPTY => "the node has children; deleteall deletes them, too",
        ErrorCode::NO_AUTH => "permission denied; check --user and the password",
        ErrorCode::BAD_VERSION => "the version does not match",
        ErrorCode::NO_CHILDREN_FOR_EPHEMERALS => "an ephemeral node can't have children",
        ErrorCode::INVALID_ACL => "the access control list is invalid",
        ErrorCode::SESSION_CLOSED_REQUIRE_SASL_AUTH => {
            "the server requires a login; check --user and the password"
        }
        ErrorCode::SESSION_EXPIRED => "the session has expired",
        ErrorCode::NO_WATCHER => "the session has no such watch",
        ErrorCode::NOT_READ_ONLY => {
            "the server has no quorum and serves only reads, or the disks are almost full"
        }
        ErrorCode::RECONFIG_DISABLED => "the servers need reconfigEnabled=true",
        ErrorCode::QUOTA_EXCEEDED | ErrorCode::THROTTLED_OP => "a quota or limit is exceeded",
        ErrorCode::UNIMPLEMENTED => {
            "not supported; nodes with a TTL need extendedTypesEnabled=true"
        }
        ErrorCode::CONNECTION_LOSS => {
            "the connection was lost; a write may have been applied, unless it was too large"
        }
        ErrorCode::OPERATION_TIMEOUT => "no reply within --timeout; a write may still be applied",
        _ => "the request failed",
    }
}

struct Request {
    op: OpCode,
    body: Vec<u8>,
    reply: oneshot::Sender<Result<Vec<u8>, ErrorCode>>,
}

#[derive(Clone, Copy, Default)]
pub(in crate::cli) struct SessionOptions {
    /// A server without a quorum may accept the session.
    pub(in crate::cli) allows_read_only: bool,
    /// A new session replaces an expired one. Otherwise all later requests fail, because they may
    /// rely on a lock that is gone.
    pub(in crate::cli) replaces_expired: bool,
}

pub(in crate::cli) struct Session {
    /// A session that replaces an expired one has another id.
    pub(in crate::cli) first_id: SessionId,
    requests: mpsc::UnboundedSender<Request>,
    events: broadcast::WeakSender<Event>,
    root: String,
    timeout: Duration,
}

impl Session {
    pub(in crate::cli) async fn open(
        target: Target,
        options: SessionOptions,
    ) -> Result<Self, TargetError> {
        let (requests, queue) = mpsc::unbounded_channel();
        let events = broadcast::Sender::new(EVENTS_MAX);
        let root = match &target.route {
            Route::Direct { servers, .. } => servers.root.clone(),
            Route::Kubernetes(_) => String::new(),
        };
        let mut state = task::State::new(&target, options, root.clone(), events.clone());
        let stream = state.connect(&target).await?;
        let session = Session {
            first_id: state.handshake.session,
            requests,
            events: events.downgrade(),
            root,
            timeout: target.timeout,
        };
        let expects_superuser = target.login.as_ref().is_some_and(Login::names_superuser);
        tokio::spawn(state.run(target, stream, queue));
        // The scheme digest accepts every password. Apache's servers before 3.7 list no identities.
        if expects_superuser
            && let Ok(ids) = session.identities().await
            && !ids.iter().any(|id| id.scheme == "super")
        {
            session.close().await;
            return Err(TargetError::NotSuperuser("the server".to_owned()));
        }
        Ok(session)
    }

    pub(in crate::cli) async fn identities(&self) -> Result<Vec<Id>, RequestError> {
        let read = |reply: &mut Reader<'_>| reply.vector::<Id>();
        self.request(OpCode::WHO_AM_I, "whoami", Vec::new(), read).await
    }

    /// The events from now on. `None` if the session is closed.
    pub(in crate::cli) fn events(&self) -> Option<broadcast::Receiver<Event>> {
        self.events.upgrade().map(|events| events.subscribe())
    }

    /// The server's name for a path of this session.
    pub(in crate::cli) fn absolute(&self, path: &str) -> String {
        match path {
            "/" if !self.root.is_empty() => self.root.clone(),
            _ => format!("{}{path}", self.root),
        }
    }

    /// This session's name for a path of the server.
    pub(in crate::cli) fn relative(&self, path: &str) -> String {
        relative(&self.root, path)
    }

    /// Sends a request. `subject` is for the error.
    pub(in crate::cli) async fn request<T>(
        &self,
        op: OpCode,
        subject: &str,
        body: Vec<u8>,
        read: impl FnOnce(&mut Reader<'_>) -> Result<T, JuteError>,
    ) -> Result<T, RequestError> {
        let (reply, receiver) = oneshot::channel();
        // If the task has ended, this drops `reply`.
        drop(self.requests.send(Request { op, body, reply }));
        let reply = match tokio::time::timeout(self.timeout, receiver).await {
            Ok(reply) => reply.unwrap_or(Err(ErrorCode::CONNECTION_LOSS)),
            Err(_) => Err(ErrorCode::OPERATION_TIMEOUT),
        };
        reply
            .and_then(|body| read(&mut Reader::new(&body)).or(Err(ErrorCode::MARSHALLING_ERROR)))
            .map_err(|code| RequestError { code, path: subject.to_owned() })
    }

    /// Sends a request that begins with a path. `write` appends the other fields.
    pub(in crate::cli) async fn request_on<T>(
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
    pub(in crate::cli) async fn read<T>(
        &self,
        op: OpCode,
        path: &str,
        watch: bool,
        read: impl FnOnce(&mut Reader<'_>) -> Result<T, JuteError>,
    ) -> Result<T, RequestError> {
        self.request_on(op, path, |body| body.boolean(watch), read).await
    }

    /// The names of the children, sorted.
    pub(in crate::cli) async fn children(
        &self,
        path: &str,
    ) -> Result<(Vec<String>, Stat), RequestError> {
        self.read(OpCode::GET_CHILDREN2, path, false, read_children).await
    }

    pub(in crate::cli) async fn data(
        &self,
        path: &str,
    ) -> Result<(Option<Vec<u8>>, Stat), RequestError> {
        self.read(OpCode::GET_DATA, path, false, read_data).await
    }

    pub(in crate::cli) async fn stat(&self, path: &str) -> Result<Stat, RequestError> {
        self.read(OpCode::EXISTS, path, false, Stat::read).await
    }

    pub(in crate::cli) async fn acl(&self, path: &str) -> Result<(Vec<Acl>, Stat), RequestError> {
        let read = |reply: &mut Reader<'_>| Ok((reply.vector()?, Stat::read(reply)?));
        self.request_on(OpCode::GET_ACL, path, |_| (), read).await
    }

    /// Creates a persistent node.
    pub(in crate::cli) async fn create(
        &self,
        path: &str,
        data: Option<&[u8]>,
        acl: &[Acl],
    ) -> Result<(), RequestError> {
        let created = self.create_as(CreateMode::Persistent, None, path, data, acl);
        created.await.map(drop)
    }

    /// Returns the path of the new node.
    pub(in crate::cli) async fn create_as(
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

    pub(in crate::cli) async fn set_data(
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

    pub(in crate::cli) async fn set_acl(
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

    pub(in crate::cli) async fn delete(
        &self,
        path: &str,
        version: i32,
    ) -> Result<(), RequestError> {
        self.request_on(OpCode::DELETE, path, |body| body.int(version), |_| Ok(())).await
    }

    /// Ends the session. If no server is reachable, the session expires instead.
    pub(in crate::cli) async fn close(&self) {
        let closed = self.request(OpCode::CLOSE_SESSION, "", Vec::new(), |_| Ok(()));
        drop(closed.await);
    }
}

pub(in crate::cli) fn read_children(
    reply: &mut Reader<'_>,
) -> Result<(Vec<String>, Stat), JuteError> {
    let mut names = reply.strings()?;
    names.sort_unstable();
    Ok((names, Stat::read(reply)?))
}

pub(in crate::cli) fn read_data(
    reply: &mut Reader<'_>,
) -> Result<(Option<Vec<u8>>, Stat), JuteError> {
    Ok((reply.buffer_or_null()?.map(Vec::from), Stat::read(reply)?))
}

/// `path` as seen with `root` as `/`. A path outside of `root` stays as it is.
pub(in crate::cli) fn relative(root: &str, path: &str) -> String {
    match path.strip_prefix(root) {
        Some("") => "/".to_owned(),
        Some(rest) if rest.starts_with('/') => rest.to_owned(),
        _ => path.to_owned(),
    }
}
