//! A write as it reaches the leader.

use crate::client::{Id, OpCode};
use crate::ids::{SessionId, Xid, Zxid};
use bytes::Bytes;
use std::sync::Arc;

/// A request that needs a transaction, whichever member received it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The session that sent it; 0 is the ensemble itself.
    pub session: SessionId,
    /// The client's number for the request.
    pub xid: Xid,
    /// The request's type.
    pub op: OpCode,
    /// The request's record, without the request header.
    pub body: Bytes,
    /// The connection's identities, `ip` included.
    pub auth: Arc<[Id]>,
}

impl Request {
    /// A request of a server, not of a client. It has the xid 0 and no identities.
    pub fn internal(session: SessionId, op: OpCode, body: Bytes) -> Self {
        Request { session, xid: Xid(0), op, body, auth: Arc::from([]) }
    }
}

/// The answer to a client that wants to resume its session on a new connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resumption {
    /// The session has ended.
    Refused,
    /// The connection opens. Apache's leader logs no [marker](super::TxnEntry::session_resumed), so only a sync
    /// shows when the former connection's results are through.
    Unmarked,
    /// It opens, and no write of the former connection can take effect any more. This marker may follow.
    Fenced(Zxid),
    /// It opens, but such writes are possible until this marker is applied. Its reads wait for that.
    Behind(Zxid),
}

impl Resumption {
    /// The answer without a marker.
    #[must_use]
    pub fn unmarked(is_open: bool) -> Self {
        if is_open { Resumption::Unmarked } else { Resumption::Refused }
    }
}

/// The state of a request's session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionCheck {
    /// It is alive, and the request came from the server that it is connected to.
    Ok,
    /// It has expired, is closing, or never existed.
    Expired,
    /// It is connected to another server by now.
    Moved,
    /// A local session, which only its own member knows. It may not create ephemeral nodes.
    Local,
}
