//! The part of a connection that is behind its lock.

use super::event_costs::EventCosts;
use super::identities::Identities;
use super::memory::Account;
use super::output::{Output, ReplyLost};
use super::queue::RequestQueue;
use super::share::Share;
use super::summary::ConnectionStats;
use crate::consensus::WriteRequest;
use crate::load::Sampler;
use crate::request::short_name;
use bytes::Bytes;
use std::mem;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use zk_metrics::METRICS;
use zk_protocol::client::OpCode;
use zk_protocol::client::watches::SetWatches;
use zk_protocol::ids::{ConnId, SessionId, Xid, Zxid};
use zk_protocol::txn::Request;

/// Why a connection is closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CloseReason {
    /// The client disconnected.
    ClientGone,
    /// The client closed its session.
    SessionClosed,
    /// The session has expired or never existed.
    SessionExpired,
    /// The session moved to another connection.
    SessionMoved,
    /// The client was silent for the session's timeout, or the handshake took too long.
    TimedOut,
    /// The client violated the protocol.
    BadPacket,
    /// Authentication failed.
    AuthFailed,
    /// The server is not serving clients.
    NotServing,
    /// The client has seen a newer zxid than this server has.
    ZxidAhead,
    /// The client reads its replies or sends its requests too slowly.
    SlowReader,
    /// A four-letter word was answered.
    FourLetterWord,
    /// The client's watches exceed a limit.
    WatchesFull,
    /// Too many connections.
    TooManyConnections,
    /// More long reads, waiting requests or events than the server can process.
    Overloaded,
}

/// Why a connection's requests wait. Its socket is not read from meanwhile, except as in
/// `ports/read_ahead.rs`. Of several reasons, the last one in this list counts. So those that need a retry
/// come last, and `Memory` at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Wait {
    /// For its own earlier requests to be answered, or their replies to be sent.
    Backlog,
    /// For its next turn with the locks, after other connections.
    NextTurn,
    /// In the queue for the permit of a long read or a large write.
    Semaphore,
    /// For ever, because the member stops.
    Drain,
    /// For some time: there are too many orphaned writes or failed logins.
    Pause,
    /// For the tokens of a rate.
    Rate,
    /// For other connections to use less memory.
    Memory,
}

impl Wait {
    /// Whether the task has to retry after a delay, because nothing wakes it.
    pub(crate) fn needs_retry(self) -> bool {
        matches!(self, Wait::Pause | Wait::Rate | Wait::Memory)
    }
}

/// How far a connection is in its life.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The connect request has not arrived, or waits until the member is ready for it.
    New,
    /// The session is being created or validated; nothing is read from the connection meanwhile.
    Opening,
    /// Requests are served.
    Open,
    /// No more requests are served; buffered output may still be sent.
    Closed(CloseReason),
}

/// How far a connection is admitted to a shared ensemble. See `admission/shares.rs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Standing {
    /// The ensemble was not shared when the connection was last served.
    Unshared,
    /// Its session counts against no share yet.
    Newcomer,
    Admitted,
}

/// The part of a connection that its task and the engine change under the connection's lock.
#[derive(Debug)]
pub(crate) struct ConnState {
    pub standing: Standing,
    pub phase: Phase,
    pub session: Session,
    pub identities: Identities,
    pub input: Input,
    pub queue: RequestQueue,
    pub watch_restore: Option<Box<WatchRestore>>,
    /// The most memory that the connection's watches have taken.
    pub watch_peak_bytes: usize,
    pub event_costs: EventCosts,
    pub output: Output,
    pub account: Account,
    pub sampler: Sampler,
    pub stats: ConnectionStats,
    pub keeper: KeeperClient,
}

/// What a client has read of Keeper's system nodes.
#[derive(Debug, Default)]
pub(crate) struct KeeperClient {
    /// It has asked for the flags, so it expects Keeper's replies to a multiRead.
    pub has_read_flags: bool,
    /// The flags that the client read announced Keeper's writes.
    pub knows_writes: bool,
}

/// The result of the connect request.
#[derive(Debug)]
pub(crate) struct Session {
    /// 0 before the connect request.
    pub id: SessionId,
    pub timeout_ms: i32,
    /// The timeout in the connect request.
    pub requested_timeout_ms: i32,
    /// When the session was opened on this connection; until then, when the client connected.
    pub opened_at: Instant,
    /// The session existed before this connection.
    pub is_resumed: bool,
    /// This connection has sent a setWatches.
    pub has_restored_watches: bool,
    /// Whether the client knows of read-only servers: the connect response then has the flag.
    pub supports_read_only: bool,
    pub lease: Lease,
    /// The next output waits for a lease that covers this time, at which the client was active.
    pub uncovered: Option<Instant>,
    /// The member stops, and accepts no more requests.
    pub is_draining: bool,
    /// The `session_resumed` of this connection, if it was opened before that was applied.
    pub marker: Zxid,
}

/// Until when a connection may answer requests. See [`crate::lease`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum Lease {
    /// No other server can expire the session.
    Unlimited,
    /// With `is_requested`, the next grant wakes the connection.
    Until { end: Instant, is_requested: bool },
}

impl Session {
    pub(crate) fn timeout(&self) -> Duration {
        Duration::from_millis(self.timeout_ms.unsigned_abs().into())
    }

    /// Whether the session was resumed less than one timeout ago. A setWatches then has the wider
    /// limits for restored watches, because a session must get its watches back even if a limit was
    /// lowered. Some clients send other requests first, so only the time decides.
    pub(crate) fn is_reconnecting(&self, now: Instant) -> bool {
        self.is_resumed && now < self.opened_at + self.timeout()
    }
}

/// The input that the task keeps: waiting requests, or the beginning of one.
#[derive(Debug, Default)]
pub(crate) struct Input {
    pub(crate) received_bytes: usize,
    /// The bytes that count against the limits: `received_bytes`, except that a long incomplete
    /// request counts with its full length.
    pub(crate) held_bytes: usize,
    /// The server waits for the rest of a request.
    pub(crate) is_partial: bool,
    pub(crate) wait: Option<Wait>,
    /// Further input, which was read during a wait.
    pub(crate) ahead_bytes: usize,
}

impl Input {
    pub(crate) fn total_bytes(&self) -> usize {
        self.held_bytes + self.ahead_bytes
    }
}

/// Watches of a reconnected client that are not restored yet.
#[derive(Debug)]
pub(crate) struct WatchRestore {
    pub xid: Xid,
    pub op: OpCode,
    pub at: Instant,
    pub watches: SetWatches,
    pub held_bytes: usize,
    /// The request is so long that the client may have split its watches.
    pub may_have_more: bool,
}

impl ConnState {
    pub(super) fn new(id: ConnId, ip: IpAddr) -> Self {
        let now = Instant::now();
        ConnState {
            standing: Standing::Unshared,
            phase: Phase::New,
            session: Session {
                id: SessionId(0),
                timeout_ms: 0,
                opened_at: now,
                is_resumed: false,
                has_restored_watches: false,
                requested_timeout_ms: 0,
                supports_read_only: false,
                lease: Lease::Unlimited,
                uncovered: None,
                is_draining: false,
                marker: Zxid::ZERO,
            },
            identities: Identities::new(ip),
            input: Input::default(),
            queue: RequestQueue::default(),
            watch_restore: None,
            watch_peak_bytes: 0,
            event_costs: EventCosts::default(),
            output: Output::default(),
            account: Account::new(now),
            sampler: Sampler::new(id.0),
            stats: ConnectionStats::default(),
            keeper: KeeperClient::default(),
        }
    }

    /// The share that this connection's use counts against. `None` for the superuser, and unless
    /// the ensemble is shared.
    #[inline]
    pub(crate) fn share(&self) -> Option<&Arc<Share>> {
        self.account.share()
    }

    pub(crate) fn is_open(&self) -> bool {
        matches!(self.phase, Phase::Open)
    }

    /// Why the connection was closed; `None` while it is not.
    pub(crate) fn close_reason(&self) -> Option<CloseReason> {
        match self.phase {
            Phase::Closed(reason) => Some(reason),
            Phase::New | Phase::Opening | Phase::Open => None,
        }
    }

    /// Closes the connection once its output is sent. The first reason stays.
    pub(crate) fn close(&mut self, reason: CloseReason) {
        match (self.phase, reason) {
            (Phase::Closed(_), _) => return,
            (_, CloseReason::ClientGone) => METRICS.connection_drop_count.add(1),
            (_, CloseReason::SlowReader | CloseReason::Overloaded | CloseReason::WatchesFull) => {
                METRICS.connections_over_limit.add(1);
            }
            (Phase::New | Phase::Opening, CloseReason::TimedOut) => {
                METRICS.sessionless_connections_expired.add(1);
            }
            _ => {}
        }
        self.phase = Phase::Closed(reason);
    }

    /// Closes the connection, and frees its buffers instead of sending them.
    pub(crate) fn abort(&mut self, reason: CloseReason) {
        self.close(reason);
        self.output.discard();
        self.watch_restore = None;
        (self.input.held_bytes, self.input.ahead_bytes) = (0, 0);
    }

    /// Whether the first request in the queue can be answered now, or watches are being restored.
    pub(crate) fn has_ready_work(&self) -> bool {
        self.queue.is_first_ready() || self.watch_restore.is_some()
    }

    /// A sync that no client waits for. It returns after the transactions of all earlier requests.
    pub(crate) fn barrier_sync(&mut self, conn: ConnId) -> WriteRequest {
        WriteRequest {
            conn,
            number: self.queue.next_number(),
            request: Request::internal(self.session.id, OpCode::SYNC, Bytes::new()),
            permit: None,
        }
    }

    /// Counts a reply that was appended to the output's buffer.
    #[inline]
    pub(crate) fn count_reply(&mut self, xid: Xid, op: OpCode, zxid: Zxid) {
        self.output.count_packet(zxid);
        self.stats.last_op = short_name(op);
        // A ping has a negative number. Source: `ServerCnxn.java` updateStatsForResponse.
        if xid.0 >= 0 {
            self.stats.last_cxid = i64::from(xid.0);
        }
        self.stats.last_zxid = zxid;
    }

    /// Takes the output that can be sent now. `spare` is an empty buffer to reuse.
    pub(crate) fn take_output(&mut self, spare: Vec<u8>) -> Option<Vec<u8>> {
        self.output.take(spare).unwrap_or_else(|ReplyLost| {
            self.close(CloseReason::Overloaded);
            None
        })
    }

    /// Counts the packets of the output as sent, and returns their number.
    pub(crate) fn count_sent(&mut self) -> u64 {
        let packets = mem::take(&mut self.output.packets);
        self.stats.sent += packets;
        packets
    }

    /// Sends the output on the caller's thread if the task would do nothing else: waking the task
    /// takes several times as long. Returns the number of packets sent, `None` if the task has to
    /// continue.
    pub(crate) fn try_send(&mut self) -> Option<u64> {
        let is_only_output = self.is_open()
            && self.session.uncovered.is_none()
            && self.input.held_bytes == 0
            && self.input.wait.is_none()
            && self.queue.is_empty()
            && self.watch_restore.is_none();
        (is_only_output && self.output.try_send()).then(|| self.count_sent())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    #[test]
    fn a_ping_does_not_replace_the_last_xid_that_cons_shows() {
        let mut state = ConnState::new(ConnId(1), Ipv4Addr::LOCALHOST.into());
        state.count_reply(Xid(7), OpCode::GET_DATA, Zxid(1));
        state.count_reply(Xid(-2), OpCode::PING, Zxid(1));
        assert_eq!(state.stats.last_cxid, 7);
    }
}
