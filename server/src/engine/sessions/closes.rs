//! Closes sessions: those that have expired, and those that their clients close.
//!
//! Twenty thousand sessions may expire at once. Closing one is a transaction that deletes the
//! session's nodes. So only a few are in flight at a time, and other requests are processed between
//! them. A change of leader loses none: the next leader finds the session in its tree, and expires
//! it by the same rule (`zk_leases::SessionTracker`).
//!
//! # Sessions with very many nodes
//!
//! One transaction that deletes a million nodes would block every member for seconds, and followers
//! would disconnect from their leader. So the nodes of such a session are deleted in several
//! transactions before its `closeSession`. No client may resume a session that has lost nodes:
//!
//! - Before the first deletion, the leader refuses the session (`SessionTracker::set_closing`), and
//!   logs a `createSession` that sets the session's timeout to 0 ([`ENDING_TIMEOUT_MS`]).
//! - If the next leader has any of the deletions, it also has this transaction, which precedes them
//!   in the log. It refuses the session before it serves clients, and deletes the remaining nodes
//!   ([`Sessions::unfinished_closes`]).
//! - If the leader fails before this transaction is committed, the session still has all of its
//!   nodes and may continue.
//!
//! Apache's members apply these transactions like any others. If one of them becomes the leader in
//! between, it expires the session at its next tick (`ExpiryQueue.java` update), unless the client
//! reconnects before that tick: then the session would continue without the deleted nodes. So every
//! learner asks its leader to close such sessions as soon as it serves. Apache's leader then closes
//! even a session that is in use. Only while none of our members follows such a leader does the
//! session continue.

use super::Sessions;
use crate::engine::consensus::Mode;
use bytes::Bytes;
use std::collections::VecDeque;
use std::time::{Duration, Instant};
use tracing::field::display;
use tracing::{debug, info};
use zk_metrics::{METRICS, ms};
use zk_protocol::client::OpCode;
use zk_protocol::ids::{ServerId, SessionId};
use zk_protocol::txn::{Request, Txn, TxnEntry};
use zk_tree::prepare::ENDING_TIMEOUT_MS;

/// How many sessions and nodes may be in flight: their deletion is proposed, but not applied. One
/// commit includes this many at little cost, and a write behind them waits a few milliseconds.
pub(crate) const IN_FLIGHT_MAX: usize = 512;

/// A session to close.
enum PendingClose {
    /// The client closes the session through this member, or closing it has already begun.
    Requested(Request, ServerId),
    /// The session has expired. It continues if it is active again before its close is proposed.
    Expired(SessionId),
}

/// Sessions to close, in the order in which they became due.
#[derive(Default)]
pub(super) struct CloseQueue {
    /// [`PendingClose::Requested`].
    requested: VecDeque<(Request, ServerId)>,
    /// [`PendingClose::Expired`].
    expired: VecDeque<SessionId>,
    last_was_expired: bool,
    /// See [`IN_FLIGHT_MAX`].
    in_flight: usize,
}

/// How many bytes of a path cost as much as a node.
const BYTES_PER_NODE: usize = 1 << 10;

/// What it costs every member to delete a node: 1 if its path is short.
fn deletion_cost(path: &str) -> usize {
    1 + path.len() / BYTES_PER_NODE
}

/// What it costs every member to apply a transaction that closes a session, or is a step towards
/// that. Other transactions cost 0.
fn cost(entry: &TxnEntry) -> usize {
    match &entry.txn {
        Txn::CloseSession { paths_to_delete } => {
            let paths = paths_to_delete.iter().flatten();
            1 + paths.map(|path| deletion_cost(path)).sum::<usize>()
        }
        // No node may be deleted before this is applied, so it takes up the whole limit.
        Txn::CreateSession { timeout_ms } if *timeout_ms == ENDING_TIMEOUT_MS => IN_FLIGHT_MAX,
        Txn::Multi { txns } if entry.header.client_id == SessionId(0) => {
            let costs = txns.iter().map(|(_, txn)| match txn {
                Txn::Delete { path } => deletion_cost(path),
                _ => 0,
            });
            costs.sum()
        }
        _ => 0,
    }
}

impl CloseQueue {
    pub(super) fn subtract_applied(&mut self, entry: &TxnEntry) {
        self.in_flight = self.in_flight.saturating_sub(cost(entry));
    }

    /// Whether the next close can be proposed now.
    pub(super) fn is_ready(&self) -> bool {
        let has_next = !self.requested.is_empty() || !self.expired.is_empty();
        has_next && self.in_flight < IN_FLIGHT_MAX
    }

    /// Takes the next close, alternating between the two queues: a client that closes its session
    /// must not wait for thousands of expired ones.
    fn take_next(&mut self) -> Option<PendingClose> {
        let prefers_expired = !self.last_was_expired && !self.expired.is_empty();
        self.last_was_expired = prefers_expired || self.requested.is_empty();
        if self.last_was_expired {
            return self.expired.pop_front().map(PendingClose::Expired);
        }
        let (request, owner) = self.requested.pop_front()?;
        Some(PendingClose::Requested(request, owner))
    }
}

impl Sessions {
    /// When activity must be collected or a session closed next.
    pub(crate) fn next_deadline(&self, tracks_sessions: bool, closes_sessions: bool) -> Instant {
        if closes_sessions && self.close_queue.is_ready() {
            return Instant::now();
        }
        let next_check =
            self.leases.tracker.next_check_ms().and_then(|at_ms| self.leases.clock.reaches(at_ms));
        let next_check = next_check.map(|at_ms| self.clock.instant_at_ms(at_ms));
        let others = [
            tracks_sessions.then_some(self.next_own_report),
            if closes_sessions { next_check } else { None },
        ];
        others.into_iter().flatten().fold(self.next_half_tick, Instant::min)
    }

    /// Does the sessions' periodic work, and returns whether half a tick has passed since it last
    /// returned true. Expired local sessions end at that interval.
    pub(crate) fn pass_time(&mut self, is_synchronised: bool) -> bool {
        self.leases.pass_time(self.clock.now_ms());
        let now = Instant::now();
        if now < self.next_half_tick {
            return false;
        }

        let pause = now.duration_since(self.next_half_tick);
        if pause > self.half_tick() * 2 {
            METRICS.jvm_pause_time_ms.add(ms(pause));
        }
        self.next_half_tick = now + self.half_tick();
        if is_synchronised {
            self.expire_local_sessions();
        }
        true
    }

    fn half_tick(&self) -> Duration {
        Duration::from_millis((self.tick_ms / 2).max(1).unsigned_abs().into())
    }

    /// Collects the activity of a leader or a standalone server if that is due. It is as often as learners
    /// report, because it visits every connection.
    pub(crate) fn report_to_self_if_due(&mut self, mode: &Mode) {
        let now = Instant::now();
        if now >= self.next_own_report {
            let ping_interval = mode.zab().map(|zab| Duration::from_millis(zab.ping_interval_ms()));
            self.next_own_report = now + ping_interval.unwrap_or(self.half_tick());
            self.report_to_self(mode);
        }
    }

    /// Queues the sessions that have expired.
    pub(crate) fn queue_expired(&mut self) {
        let now_ms = self.now_ms();
        let next_check_ms = self.leases.tracker.next_check_ms();
        if next_check_ms.is_some_and(|at_ms| at_ms <= now_ms) {
            let expired = self.leases.tracker.expired(now_ms);
            if !expired.is_empty() {
                METRICS.stale_sessions_expired.add(expired.len());
                info!(sessions = expired.len(), "sessions have expired");
            }
            self.close_queue.expired.extend(expired);
        }
    }

    /// Queues a closeSession. From now on, the session's other requests are refused.
    pub(crate) fn queue_close(&mut self, request: Request, owner: ServerId) {
        self.leases.tracker.set_closing(request.session);
        self.close_queue.requested.push_back((request, owner));
    }

    /// Requests for the sessions that an earlier leader has begun to close in several transactions.
    pub(crate) fn unfinished_closes(&self) -> Vec<Request> {
        let database = self.frontend.replica.read();
        let sessions = database.sessions().iter();
        let ending = sessions.filter(|(_, timeout_ms)| **timeout_ms == ENDING_TIMEOUT_MS);
        ending.map(|(session, _)| close_request(*session)).collect()
    }

    /// The next closeSession to propose and its member, up to the limit of [`IN_FLIGHT_MAX`].
    pub(crate) fn next_close(&mut self) -> Option<(Request, ServerId)> {
        while self.close_queue.is_ready() {
            match self.close_queue.take_next()? {
                PendingClose::Requested(request, owner) => return Some((request, owner)),
                PendingClose::Expired(session) => {
                    let now_ms = self.now_ms();
                    if self.leases.tracker.close_if_expired(session, now_ms) {
                        let epoch = self.leases.epoch().map(display);
                        debug!(%session, epoch, "session expired");
                        return Some((close_request(session), self.me));
                    }
                }
            }
        }
        None
    }

    /// Counts a proposal as in flight. If it is only a step towards closing a session, queues the request again.
    pub(crate) fn track_proposal(&mut self, request: &Request, owner: ServerId, entry: &TxnEntry) {
        self.close_queue.in_flight += cost(entry);
        let is_step = matches!(entry.txn, Txn::CreateSession { .. } | Txn::Multi { .. });
        if request.op == OpCode::CLOSE_SESSION && is_step {
            self.close_queue.requested.push_back((request.clone(), owner));
        }
    }
}

/// A request of this server, not of a client, to close a session.
fn close_request(session: SessionId) -> Request {
    Request::internal(session, OpCode::CLOSE_SESSION, Bytes::new())
}
