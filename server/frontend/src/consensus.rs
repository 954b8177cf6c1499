//! The link to the ensemble.

use std::time::Instant;
use tokio::sync::OwnedSemaphorePermit;
use zk_protocol::ids::{ConnId, SessionId};
use zk_protocol::txn::Request;
use zk_tree::sessions::Password;

/// A request for the ensemble: a write, reconfig, sync (9), createSession (-10, the body is the
/// timeout as an int) or closeSession (-11).
#[derive(Debug)]
pub struct WriteRequest {
    /// The connection that sent it.
    pub conn: ConnId,
    /// The request's number on its connection. An xid is not unique: clients may use it twice.
    pub number: u64,
    /// The request.
    pub request: Request,
    /// A sync holds what the writes of an ended connection take of the limits, until it returns.
    pub permit: Option<OwnedSemaphorePermit>,
}

/// A session that was active on a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Activity {
    /// The connection, which may have closed.
    pub conn: ConnId,
    /// The session.
    pub session: SessionId,
    /// The session's timeout on that connection.
    pub timeout_ms: i32,
    /// When the member last read from the client. A lease counts from then.
    pub at: Instant,
}

/// Where the frontend sends what only the ensemble can decide. Implementations must neither block
/// nor call the frontend on the same thread. The server's is `EventSender`, in
/// `server/src/engine/events.rs`.
pub trait Consensus: Send + Sync {
    /// Submits requests for proposal. Their results arrive in order, by `Frontend::apply`. The
    /// result of a sync arrives by `Frontend::complete_sync`, between the transactions that were
    /// proposed before and after it.
    fn submit(&self, requests: Vec<WriteRequest>);

    /// Asks the leader whether the session is alive, and moves it to this member. The answer
    /// arrives by `Frontend::complete_revalidation`.
    ///
    /// An `unchecked` password must first pass `Frontend::check_password`, once this member has
    /// applied everything that the leader has committed so far.
    fn revalidate(
        &self,
        conn: ConnId,
        session: SessionId,
        timeout_ms: i32,
        unchecked: Option<Password>,
    );

    /// Reports a session to the leader at once, because its connection waits for a lease. The
    /// answer arrives by `Connections::grant_leases`. Never called before `Frontend::open_sessions_until`.
    fn request_lease(&self, activity: Activity);
}
