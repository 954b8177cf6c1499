//! The work that is done for a connection while its lock is held once.

use crate::admission::watches::WatchesFull;
use crate::admission::{Cause, ReadBudget};
use crate::connection::{CloseReason, ConnState, Connection, Queued};
use crate::frontend::Frontend;
use crate::load::LoadSample;
use crate::stats::Latency;
use std::sync::Arc;
use std::time::Instant;
use zk_admin_api::usage::Counts;
use zk_metrics::{METRICS, Site};
use zk_protocol::client::record::paths_in_request;
use zk_protocol::client::reply::write_bare_reply;
use zk_protocol::client::{ErrorCode, OpCode};
use zk_protocol::ids::{Xid, Zxid};

/// A locked connection, and the work that it may still do. Counts are added to the shared counters
/// once, by [`Turn::finish`].
pub(super) struct Turn<'a> {
    pub(super) frontend: &'a Frontend,
    pub(super) connection: &'a Arc<Connection>,
    pub(super) state: &'a mut ConnState,
    pub(super) budget: ReadBudget<'a>,
    pub(super) now: Instant,
    /// A queued read was postponed. It needs a retry even if memory was freed since.
    pub(super) lacks_memory: bool,
    pub(super) received: u64,
    latency: Latency,
}

impl<'a> Turn<'a> {
    pub(super) fn new(
        frontend: &'a Frontend,
        connection: &'a Arc<Connection>,
        state: &'a mut ConnState,
        budget: ReadBudget<'a>,
        now: Instant,
    ) -> Self {
        let latency = Latency::default();
        Turn { frontend, connection, state, budget, now, lacks_memory: false, received: 0, latency }
    }

    /// Writes a reply without a body to a request that arrived `at`.
    pub(super) fn reply(&mut self, zxid: Zxid, xid: Xid, op: OpCode, err: ErrorCode, at: Instant) {
        write_bare_reply(&mut self.state.output.buffer, xid, zxid, err);
        self.count_reply(zxid, xid, op, at);
    }

    /// Writes a reply without a body at once, without locking the tree. Its zxid is not older than
    /// any that the client has been sent.
    pub(super) fn reply_without_tree(&mut self, xid: Xid, op: OpCode, err: ErrorCode) {
        let zxid = self.frontend.replica.applied().max(self.state.output.newest_zxid);
        self.reply(zxid, xid, op, err, self.now);
    }

    /// Counts a reply that was appended to the output, with its latency since the request's arrival
    /// `at`.
    #[inline]
    pub(super) fn count_reply(&mut self, zxid: Zxid, xid: Xid, op: OpCode, at: Instant) {
        self.state.count_reply(xid, op, zxid);
        self.latency.add(1, self.now.duration_since(at));
    }

    /// Refuses a request in its turn.
    pub(super) fn refuse(&mut self, xid: Xid, op: OpCode, err: ErrorCode) {
        if self.state.queue.is_empty() {
            self.reply_without_tree(xid, op, err);
            return;
        }
        self.state.queue.push(Queued::Write {
            known: Some(err),
            xid,
            op,
            number: 0,
            at: self.now,
            identity_bytes: 0,
            request: None,
            parts: None,
        });
    }

    /// Closes the connection without a reply, which the client might ignore.
    #[cold]
    pub(super) fn refuse_watches(&mut self, WatchesFull(limit): WatchesFull) {
        tracing::warn!(peer = %self.connection.peer, session = %self.state.session.id,
            "closing a client's connection: the client's watches exceed {limit}");
        self.state.close(CloseReason::WatchesFull);

        let (session, lockouts) = (&self.state.session, &self.frontend.admission.lockouts);
        let has_worked = self.now >= session.opened_at + session.timeout() / 2;
        if has_worked {
            lockouts.forget(session.id, Cause::Watches);
        }
        lockouts.add_failure(session.id, Cause::Watches, session.timeout(), self.now);
    }

    /// Reports to `top` and `doctor` that a limit has delayed or refused a request.
    #[cold]
    pub(super) fn record_limited(&self, op: OpCode, body: &[u8]) {
        let counts = Counts { limited: 1, ..Counts::default() };
        self.record_load(Some(LoadSample::start(1)), op, body, counts);
    }

    /// Attributes a request's work to this connection's client and to the request's first path.
    pub(super) fn record_load(
        &self,
        sample: Option<LoadSample>,
        op: OpCode,
        body: &[u8],
        counts: Counts,
    ) {
        self.frontend.load.record(sample, op, counts, || {
            let path = paths_in_request(op, body).next().unwrap_or_default();
            (self.connection.load_key(self.state), path)
        });
    }

    /// Adds the turn's received and answered requests to the connection's and the member's
    /// counters.
    pub(super) fn finish(&mut self) {
        let Turn { frontend, state, latency, received, now, .. } = self;
        state.stats.received += *received;
        if *received > 0 {
            frontend.stats.received(*received);
            if let Some(sample) = zk_metrics::sample(Site::RequestBatch) {
                let outstanding = frontend.admission.outstanding_writes();
                METRICS.read_commit_proc_issued.add_sample(sample, latency.count as f64);
                METRICS.write_commit_proc_req_queued.add_sample(sample, outstanding as f64);
                if !state.queue.is_empty() {
                    METRICS.requests_in_session_queue.add_sample(sample, state.queue.len() as f64);
                }
            }
        }
        state.stats.add_answered(latency, *now);
        frontend.stats.answered(latency);
    }
}
