//! The path of a write, in reading order. A `setData` passes these steps:
//!
//! 1. [`Engine::receive_write`] takes it from a client's connection. A learner forwards it, and the
//!    leader takes it in [`Engine::process_learner_message`].
//! 2. [`Engine::propose`] prepares the transaction. [`Engine::propose_prepared`] passes it to the
//!    consensus, in a batch of consecutive transactions.
//!    [`Engine::prepare_ordinary`] shortens both steps for most writes of the leader's own clients.
//! 3. [`Engine::flush`] sends the proposal and passes it to the log. Followers do the same.
//! 4. [`Engine::acknowledge`] lets the consensus acknowledge it. With a quorum, the consensus
//!    commits it, and every member calls [`Engine::deliver`].
//! 5. [`Engine::apply_committed`] changes the tree, and the frontend writes the reply.
//!
//! The request stays in its connection's queue until then. [`super::hold`] says what happens to it if the
//! leader is lost meanwhile.
//!
//! The rest of this file handles the server's own writes. Source:
//! `PrepRequestProcessor.java`, `LeaderRequestProcessor.java`, `FollowerZooKeeperServer.java`.

use super::EngineError;
use super::lifecycle::State;
use super::measurements::{count_exceeded_quota, count_logged, record_applied_batch};
use super::sessions::{LocalResult, RevalidationOrigin};
use super::syncs::SyncOrigin;
use crate::engine::run_loop::Engine;
use bytes::Bytes;
use std::mem;
use std::sync::Arc;
use std::time::Instant;
use zk_frontend::{OPERATIONS_PER_LOCK, WriteRequest};
use zk_metrics::{METRICS, Site, ms, sample};
use zk_protocol::client::OpCode;
use zk_protocol::ids::{ServerId, WallMs, Zxid};
use zk_protocol::jute::Reader;
use zk_protocol::txn::{Request, TxnEntry};
use zk_tree::Database;
use zk_tree::prepare::{OwnLimit, Preparer};
use zk_tree::sessions::SessionPasswords;
use zk_zab::wire::{BatchEncoder, FromLearner};
use zk_zab::{Batch, Input, LearnerConn};

/// Writes between the client's request and the tree.
pub(super) struct Writes {
    pub(super) preparer: Preparer,
    /// Transactions that the consensus does not know yet. See [`Engine::propose_prepared`].
    pub(super) prepared: BatchEncoder,
    /// The time of the prepared transactions. The clock is read once for each batch.
    batch_time: WallMs,
    /// Transactions of [`zk_zab::Output::Deliver`] that are not applied yet.
    pub(super) deliveries: Vec<Batch>,
}

impl Writes {
    pub(super) fn new(preparer: Preparer) -> Self {
        Writes {
            preparer,
            prepared: BatchEncoder::default(),
            batch_time: WallMs(0),
            deliveries: Vec::new(),
        }
    }

    /// Discards the transactions that are not proposed yet. Proposed ones stay in the log.
    pub(super) fn end_role(&mut self) {
        self.prepared = BatchEncoder::default();
        self.preparer.reset();
    }
}

impl Engine {
    /// Loads the nodes of requests that this server is about to prepare into the CPU's cache.
    pub(super) fn prefetch<'a>(&self, bodies: impl Iterator<Item = &'a Bytes> + Clone) {
        if self.may_propose() && bodies.clone().nth(1).is_some() {
            // The body of a write to a single node starts with the path. Others match no node.
            let paths = bodies.filter_map(|body| Reader::new(body).buffer().ok());
            self.frontend.replica.read().tree.prefetch(paths);
        }
    }

    /// Prepares the first requests under one lock, as long as they need nothing else of
    /// [`Engine::submit`]. Returns their number.
    pub(super) fn prepare_ordinary(
        &mut self,
        writes: &[WriteRequest],
    ) -> Result<usize, EngineError> {
        if !self.state.submits_requests() || !self.may_propose() || self.sessions.allows_local() {
            return Ok(0);
        }
        let frontend = Arc::clone(&self.frontend);
        let db = frontend.replica.read();
        let mut count = 0;
        while let Some(WriteRequest { request, .. }) = writes.get(count)
            && !matches!(request.op, OpCode::SYNC | OpCode::CLOSE_SESSION | OpCode::RECONFIG)
            && !self.writes.prepared.is_full()
            && let Some(zxid) = self.mode.next_zxid(self.writes.prepared.count())
        {
            self.prepare_at(zxid, &db, request, self.me);
            count += 1;
        }
        // A step of the consensus can apply transactions.
        drop(db);
        if self.writes.prepared.is_full() {
            self.propose_prepared()?;
        }
        Ok(count)
    }

    /// Takes a write or sync of one of this server's clients.
    pub(super) fn receive_write(&mut self, request: WriteRequest) -> Result<(), EngineError> {
        // Otherwise its connection is being closed, or repeats its connect request. Or this is a copy, and
        // `submit_unanswered` takes the original from the connection's queue.
        if self.state.submits_requests() { self.submit(request) } else { Ok(()) }
    }

    /// Passes a client's write or sync on to be ordered, unless this server can answer the request
    /// itself.
    fn submit(&mut self, request: WriteRequest) -> Result<(), EngineError> {
        let Request { session, op, .. } = request.request;
        // Its connection is being closed. The sync of such a connection holds the permit of its writes.
        if op != OpCode::SYNC && self.sessions.has_moved_from(session, None) {
            return Ok(());
        }
        // Apache's leader would close the connection to this member.
        if let Err(limit) = self.mode.compatibility_of_leader().check_request(&request.request) {
            self.frontend.report_limit(session, limit.reason());
            self.frontend.answer_locally(request.conn, request.number, limit.code());
            return Ok(());
        }
        match self.sessions.submit_local(&self.mode, &request) {
            LocalResult::Answered => return Ok(()),
            LocalResult::Submit => {}
            LocalResult::Upgrade(creation) => self.propose_or_forward(&creation)?,
        }
        let WriteRequest { conn, number, request, permit } = request;
        if request.op == OpCode::SYNC {
            let origin = SyncOrigin::Client { conn, number, _permit: permit };
            return self.sync(&request, origin);
        }
        self.propose_or_forward(&request)
    }

    /// Proposes a request of this server or its clients, or forwards it to the leader.
    fn propose_or_forward(&mut self, request: &Request) -> Result<(), EngineError> {
        if self.mode.orders_transactions() {
            return self.propose(request, self.me);
        }
        if let Some(link) = self.mode.link() {
            link.forward(request);
        }
        Ok(())
    }

    /// Processes a learner's message that does not concern the consensus.
    pub(super) fn process_learner_message(
        &mut self,
        conn: LearnerConn,
        message: FromLearner,
    ) -> Result<(), EngineError> {
        // This drops what arrives on a link that a newer one has replaced. A hold's fence relies on that.
        let Some(owner) = self.mode.zab().and_then(|zab| zab.learner_id(conn)) else {
            return Ok(());
        };
        if let FromLearner::Request { session, cxid: xid, op: op @ OpCode::SYNC, body, auth } =
            message
        {
            return self.sync(&Request { session, xid, op, body, auth }, SyncOrigin::Learner(conn));
        }
        if self.mode.is_learner() && !matches!(message, FromLearner::Digest { .. }) {
            self.sessions.relay_to_leader(&self.mode, conn, message);
            return Ok(());
        }
        match message {
            FromLearner::Heartbeat(heartbeat) => {
                self.step(Input::PingAnswered { conn, round: heartbeat.round })?;
                if let Some(report) = heartbeat.report {
                    if report.observer.is_none()
                        && self.shortages.update_learner(conn, report.resources)
                    {
                        self.update_write_refusal();
                    }
                    self.sessions.step(&self.mode, |leases, cx| {
                        leases.apply_report(cx, conn, owner, report)
                    });
                }
            }
            FromLearner::Ping { round, sessions } => {
                self.sessions.leases.apply_apache_report(
                    self.clock.now_ms(),
                    conn,
                    round,
                    &sessions,
                );
                self.step(Input::PingAnswered { conn, round })?;
            }
            FromLearner::LeaseTable(table) => {
                self.sessions
                    .step(&self.mode, |leases, cx| leases.receive_table(cx, owner, *table));
            }
            FromLearner::SessionMoved { marker } => self.record_closed_connection(conn, marker),
            FromLearner::Digest { zxid, digest } => {
                self.receive_digest(conn, owner, zxid, digest)?
            }
            FromLearner::Revalidate { session, timeout_ms } => {
                let origin = RevalidationOrigin::Learner(conn);
                self.resume_session(origin, session, timeout_ms, owner)?;
            }
            FromLearner::Request { session, cxid, op, body, auth } => {
                let request = Request { session, xid: cxid, op, body, auth };
                self.measurements.count_learner_write();
                self.propose(&request, owner)?;
            }
            FromLearner::Zab(_) => {}
        }
        Ok(())
    }

    /// Turns a request into a transaction of the next batch. Queues a closeSession instead.
    fn propose(&mut self, request: &Request, owner: ServerId) -> Result<(), EngineError> {
        if !self.mode.orders_transactions() {
            // This member is no longer the leader, so the connection is closed or submits it again.
            return Ok(());
        }
        if request.op == OpCode::CLOSE_SESSION {
            self.sessions.queue_close(request.clone(), owner);
            return self.propose_session_closes();
        }
        if request.op == OpCode::RECONFIG
            && let Some(member) = self.mode.member()
            && let Some(view) = member.peers.ensemble_view(&member.zab)
        {
            self.writes.preparer.set_ensemble(view);
        }
        self.prepare(request, owner)
    }

    fn prepare(&mut self, request: &Request, owner: ServerId) -> Result<(), EngineError> {
        let Some(zxid) = self.next_zxid()? else {
            return Ok(());
        };
        let frontend = Arc::clone(&self.frontend);
        self.prepare_at(zxid, &frontend.replica.read(), request, owner);
        // The next reconfiguration is checked against this one, so the consensus must know it.
        if self.writes.prepared.is_full() || request.op == OpCode::RECONFIG {
            self.propose_prepared()?;
        }
        Ok(())
    }

    /// Turns a request into the transaction `zxid`, and adds that to the next batch. `owner` is the
    /// member through which the request came.
    fn prepare_at(&mut self, zxid: Zxid, db: &Database, request: &Request, owner: ServerId) {
        if self.writes.prepared.count() == 0 {
            self.writes.batch_time = zk_os::now();
        }
        let sample = sample(Site::Prepare);
        let close_started = (request.op == OpCode::CLOSE_SESSION).then(Instant::now);
        let check = self.sessions.check_or_add(request, owner, zxid);
        let entry = self.writes.preparer.prepare(db, request, check, zxid, self.writes.batch_time);
        self.sessions.track_proposal(request, owner, &entry);
        count_exceeded_quota(request, &entry.txn);
        if let Some(limit) = self.writes.preparer.take_exceeded_limit() {
            self.frontend.report_limit(request.session, limit.reason());
            if limit == OwnLimit::ComputablePasswords {
                self.sessions.request_keyed_passwords();
            }
        }
        if let Some(started) = close_started {
            METRICS.close_session_prep_time.add_ms_since(started);
        }
        let encoding_started = sample.map(|sample| {
            METRICS.prep_process_time.add_elapsed_ms(sample);
            Instant::now()
        });
        self.writes.prepared.push(zxid, &entry);
        if let Some((sample, started)) = sample.zip(encoding_started) {
            let took = ms(started.elapsed());
            METRICS.proposal_process_time.add_sample(sample, took);
        }
    }

    /// The position of the next proposal. `None` if the epoch has none left: then this leader steps
    /// down.
    pub(super) fn next_zxid(&mut self) -> Result<Option<Zxid>, EngineError> {
        let zxid = self.mode.next_zxid(self.writes.prepared.count());
        if zxid.is_none() {
            let reason = "the epoch's counter is used up (ZOOKEEPER-1277)";
            self.step(Input::StepDown { reason })?;
        }
        Ok(zxid)
    }

    /// Passes the prepared transactions to the consensus. Call this before any other step, because
    /// a step can end the leader's role. Also call it before reading the last proposed zxid.
    pub(super) fn propose_prepared(&mut self) -> Result<(), EngineError> {
        let Some(batch) = self.writes.prepared.take() else {
            return Ok(());
        };
        self.shortages.add_proposed(&batch);
        self.check_tree_size();
        self.step(Input::Propose(batch))
    }

    /// Sends queued messages to other members, passes appended transactions to the log thread and
    /// applies committed ones.
    pub(super) fn flush(&mut self) -> Result<(), EngineError> {
        self.propose_prepared()?;
        self.mode.send_queued();
        count_logged(&self.frontend, self.disk.queued_count());
        self.disk.submit_queued(self.mode.take_read_ahead())?;
        match self.state {
            // No quorum may have them yet, and the held connections must not see them.
            State::Holding(_) => Ok(()),
            _ => self.apply_committed(),
        }
    }

    /// Tells the consensus that the log is durable up to `zxid`.
    pub(super) fn acknowledge(&mut self, zxid: Zxid) -> Result<(), EngineError> {
        self.measurements.record_durable(&self.frontend, self.me, zxid);
        self.step(Input::Persisted { zxid })
    }

    /// Queues delivered transactions for [`Engine::apply_committed`].
    pub(super) fn deliver(&mut self, batch: Batch) {
        if let State::Holding(hold) = &mut self.state {
            hold.count_deferred(&batch);
        } else if self.state.is_synchronised() {
            self.measurements.sample_commits(&self.mode, &self.frontend, &batch);
        }
        self.writes.deliveries.push(batch);
    }

    /// Applies the committed transactions to the tree, and answers the requests that wait for them.
    fn apply_committed(&mut self) -> Result<(), EngineError> {
        let Some(last) = self.writes.deliveries.last().map(Batch::last) else {
            return Ok(());
        };
        self.assert_may_apply(self.writes.deliveries[0].first());

        // Taken, so that nothing is applied twice after an undecodable transaction, which is fatal.
        let mut deliveries = mem::take(&mut self.writes.deliveries);
        let count = deliveries.iter().map(Batch::count).sum();
        self.measurements.record_commits(&self.frontend, count, last);
        let sample = sample(Site::ApplyBatch);
        // Only a few at a time, so that they are still in the CPU's cache when they are applied.
        let mut decoded = Vec::with_capacity(OPERATIONS_PER_LOCK.min(count));
        let checks_before =
            self.unlisted.is_some().then(|| self.frontend.replica.read().digest_checks());
        let mut last_time = WallMs(0);
        for (zxid, payload) in deliveries.iter().flat_map(Batch::payloads) {
            match TxnEntry::read_borrowed(&mut Reader::new(payload)) {
                Ok(entry) => decoded.push(entry),
                Err(source) => return Err(EngineError::Undecodable { zxid, source }),
            }
            if decoded.len() == OPERATIONS_PER_LOCK || zxid == last {
                self.sessions.track_committed(&self.mode, &decoded);
                self.frontend.apply_part(&decoded, decoded.len() == count);
                last_time = decoded.last().map_or(last_time, |entry| entry.header.time);
                decoded.clear();
            }
        }
        drop(decoded);
        if let (Some(unlisted), Some(before)) = (&mut self.unlisted, checks_before) {
            let after = self.frontend.replica.read().digest_checks();
            unlisted.record_applied(count, last_time, before, after);
        }
        if let Some(sample) = sample {
            record_applied_batch(sample, count);
        }
        self.shortages.remove_applied(&deliveries);
        self.check_tree_size();
        deliveries.clear();
        self.writes.deliveries = deliveries;
        self.writes.preparer.mark_applied(last);
        Ok(())
    }

    // The server's own writes.

    /// Closes expired sessions as soon as they are due.
    pub(super) fn expire_sessions(&mut self) -> Result<(), EngineError> {
        if self.may_propose() {
            self.sessions.queue_expired();
            self.propose_session_closes()?;
        }
        Ok(())
    }

    fn propose_session_closes(&mut self) -> Result<(), EngineError> {
        while self.mode.orders_transactions()
            && let Some((request, owner)) = self.sessions.next_close()
        {
            self.prepare(&request, owner)?;
        }
        Ok(())
    }

    /// Closes the sessions that an earlier leader has begun to close in several transactions. A
    /// learner asks its leader to do so.
    pub(super) fn resume_session_closes(&mut self) -> Result<(), EngineError> {
        for request in self.sessions.unfinished_closes() {
            if self.mode.is_learner() {
                self.propose_or_forward(&request)?;
            } else {
                self.sessions.queue_close(request, self.me);
            }
        }
        Ok(())
    }

    /// Deletes empty containers and expired TTL nodes.
    pub(super) fn delete_unused_nodes(&mut self) -> Result<(), EngineError> {
        if !self.may_propose() {
            self.containers.stop();
            return Ok(());
        }
        for request in self.containers.due_deletions(&self.frontend) {
            if self.may_propose()
                && let Some(zxid) = self.next_zxid()?
            {
                self.containers.set_last_proposed(zxid);
                self.prepare(&request, self.me)?;
            }
        }
        Ok(())
    }

    /// Proposes another mode of session passwords if the members require or allow it.
    pub(super) fn update_password_mode(&mut self) -> Result<(), EngineError> {
        if !self.may_propose() {
            return Ok(());
        }
        let passwords = self.sessions.next_passwords(&self.mode);
        passwords.map_or(Ok(()), |passwords| self.propose_passwords(passwords))
    }

    /// Proposes a new key for session passwords, if this member leads and there is a key to replace.
    pub(super) fn change_session_key(&mut self) -> Result<(), EngineError> {
        if !self.may_propose() {
            return Ok(());
        }
        let passwords = self.sessions.passwords_with_new_key();
        passwords.map_or(Ok(()), |passwords| self.propose_passwords(passwords))
    }

    fn propose_passwords(&mut self, passwords: SessionPasswords) -> Result<(), EngineError> {
        let Some(zxid) = self.next_zxid()? else {
            return Ok(());
        };
        let now = zk_os::now();
        let entry = {
            let database = self.frontend.replica.read();
            let preparer = &mut self.writes.preparer;
            let data = (passwords != SessionPasswords::default()).then(|| passwords.encode());
            preparer.prepare_secret(&database, data, zxid, now)
        };
        self.sessions.set_proposed_passwords(passwords, now);
        self.writes.prepared.push(zxid, &entry);
        self.propose_prepared()
    }

    pub(super) fn may_propose(&self) -> bool {
        self.state.is_synchronised() && self.mode.orders_transactions()
    }
}
