//! Applies committed transactions to the tree, and answers and notifies this member's clients.

mod delivery;
mod pieces;

use self::delivery::Delivery;
use self::pieces::first_piece;
use crate::admission::FinishedWrites;
use crate::audit::Author;
use crate::connection::{Barrier, CloseReason, ConnState, Connection, Phase, Queued, StateGuard};
use crate::connections::Registry;
use crate::consensus::WriteRequest;
use crate::frontend::Frontend;
use crate::load::LoadSample;
use crate::measurements::record_applied;
use crate::replica::LazyWatches;
use crate::request::short_name;
use crate::serve::answer_reads_before_write;
use crate::serving::Serving;
use crate::stats::Latency;
use std::sync::Arc;
use std::time::Instant;
use zk_admin_api::usage::Counts;
use zk_metrics::{METRICS, RESPONSE_SIZES, Site, ms};
use zk_protocol::client::reply::{FRAME_PREFIX, Frame, write_bare_reply};
use zk_protocol::client::{ErrorCode, OpCode};
use zk_protocol::ids::{ConnId, SessionId};
use zk_protocol::jute::Reader;
use zk_protocol::txn::{Request, Txn, TxnEntry};
use zk_tree::sessions::SessionPasswords;
use zk_tree::{Applied, Database, write_reply};

/// Operations applied before the locks are released, unless a single transaction has more.
pub const OPERATIONS_PER_LOCK: usize = 64;
/// After this many watch events, the locks are released before the next transaction.
pub(crate) const EVENTS_PER_LOCK: usize = 4_096;
/// Connections that the engine writes to itself, besides one for each transaction. More of them are
/// served by their tasks in parallel.
const EXTRA_SENDS_MAX: usize = 3;
/// A write to a socket takes about as long as applying this many small transactions.
const TRANSACTIONS_PER_SEND: usize = 16;

impl Frontend {
    /// Applies committed transactions in order. Replies to this server's clients and their watch
    /// events are in the connections' buffers before any later read is answered.
    pub fn apply(&self, batch: &[TxnEntry]) {
        self.apply_part(batch, true);
    }

    /// Applies committed transactions as [`Frontend::apply`] does. `is_only_part` is false if the
    /// batch is one of several that are applied in a row. More replies are then left to the
    /// connections' tasks, because sending them here would delay the later batches.
    pub fn apply_part(&self, batch: &[TxnEntry], is_only_part: bool) {
        let mut wake: Vec<Arc<Connection>> = Vec::new();
        let mut finished = Vec::new();
        // Thousands of sessions may end in one batch. Other threads get the locks between pieces.
        let mut rest = batch;
        while !rest.is_empty() {
            let (count, barriers) = self.apply_piece(rest, &mut wake, &mut finished);
            rest = &rest[count..];
            self.submit(barriers);
            // Before the replies, after which clients cause the next lines.
            for FinishedWrite { request, author, txn } in finished.drain(..) {
                self.audit.record_write(&request, &author, Some(txn));
            }

            // With several pieces, sending here delays the later ones. A learner can afford a few
            // sends, because it prepares no transactions.
            let is_only_piece = is_only_part && count == batch.len();
            let sends_max = match self.serving() {
                _ if is_only_piece => count + EXTRA_SENDS_MAX,
                Some(Serving::Follower | Serving::Observer) => count / TRANSACTIONS_PER_SEND,
                _ => 0,
            };
            let sends_directly = wake.len() <= sends_max;
            for connection in wake.drain(..) {
                let mut state = connection.lock();
                state.output.is_in_wake_list = false;
                let sent = if sends_directly { state.try_send() } else { None };
                drop(state);
                match sent {
                    Some(packets) => self.stats.sent(packets),
                    None => connection.wake(),
                }
            }
        }
    }

    /// Applies the first transactions of `batch`, as many as may hold the locks at once. Returns their
    /// number, and syncs to submit once the locks are released.
    pub(crate) fn apply_piece<'a>(
        &self,
        batch: &'a [TxnEntry],
        wake: &mut Vec<Arc<Connection>>,
        finished: &mut Vec<FinishedWrite<'a>>,
    ) -> (usize, Vec<WriteRequest>) {
        let (mut count, mut events) = (0, 0);
        let piece_sample = zk_metrics::sample(Site::ApplyPiece);
        let mut db = self.replica.write();
        let paths = first_piece(batch).flat_map(|(entry, _)| paths_of(&entry.txn));
        db.tree.prefetch(paths.map(str::as_bytes));
        let mut watches = self.replica.lazy_watches();
        // The watches must be locked before the registry.
        watches.lock();
        let registry = self.connections.lock();
        self.admission.memory.free_for_events(&registry);
        let now = Instant::now();
        let mut event_work = self.admission.event_work.lock();
        event_work.begin(now);
        let mut answers = Answers {
            now,
            writes: FinishedWrites::default(),
            latency: Latency::default(),
            wake,
            finished,
            barriers: Vec::new(),
        };
        let (mut origin, mut long_paths) = (Origin::default(), Vec::new());
        for (entry, operations) in first_piece(batch) {
            if events >= EVENTS_PER_LOCK {
                break;
            }
            count += 1;
            origin.select(&registry, entry.header.client_id);
            let mut sample = None;
            if let Some((connection, state)) = origin.lock() {
                answer_reads_before_write(self, connection, state, &db, &mut watches);
                // A connection is open without `serving` only during a hold or a stop.
                if state.queue.is_first_sync() && self.serving().is_none() {
                    self.answer_lost_syncs(connection, state, entry, &db, &mut watches);
                }
                sample = self.load.sample(&mut state.sampler);
            }
            if operations > 1 {
                // The connection's task would block its thread for that long.
                origin.unlock();
            }
            let measured = zk_metrics::sample(Site::Apply);
            let mut delivery = Delivery {
                frontend: self,
                registry: &registry,
                origin: &mut origin,
                wake: answers.wake,
                events: &mut events,
                work: &mut event_work,
                tenants: db.tree.tenants().cloned(),
                long_paths: &mut long_paths,
            };
            let applied = db.apply(entry, &mut delivery, watches.lock());
            if entry.header.op == OpCode::CLOSE_SESSION {
                self.admission.shares.end_session(entry.header.client_id);
            }
            if self.admission.shares.is_shared() {
                let writer = origin.lock().and_then(|(_, state)| state.share());
                let writer = writer.map(|share| share.namespace.name.as_str());
                let path = paths_of(&entry.txn).next();
                self.admission.shares.log_use.add(path, writer, entry.encoded_len(), now);
            }
            // Pings report this without a lock: only after the events, but before the reply.
            self.replica.publish_applied(&db);
            if let Some((connection, state)) = origin.lock() {
                if sample.is_some() {
                    self.record_load(sample, connection, state, entry, applied.err);
                }
                if entry.header.op == OpCode::CREATE_SESSION {
                    self.complete_session(connection, state, &db);
                } else {
                    self.reply(connection, state, entry, &applied, &mut answers);
                }
            }
            if let Some(sample) = measured {
                record_applied(sample, entry);
            }
        }
        self.admission.shares.follow(&db);
        origin.unlock();
        self.stats.answered(&answers.latency);
        self.admission.finish_writes(answers.writes);
        if let Some(sample) = piece_sample {
            METRICS.write_batch_time_in_commit_processor.add_sample(sample, ms(now.elapsed()));
            METRICS
                .time_waiting_empty_pool_in_commit_processor_read_ms
                .add_sample(sample, ms(now - sample.at));
            METRICS.write_commit_proc_issued.add_sample(sample, count as f64);
            METRICS.session_queues_drained.add_sample(sample, answers.wake.len() as f64);
        }
        self.replica.count_quotas(&db);
        (count, answers.barriers)
    }

    /// Adds the time and the result to a write that was counted when it arrived.
    fn record_load(
        &self,
        sample: Option<LoadSample>,
        connection: &Connection,
        state: &ConnState,
        entry: &TxnEntry,
        err: ErrorCode,
    ) {
        let counts = Counts {
            limited: matches!(err, ErrorCode::QUOTA_EXCEEDED | ErrorCode::OVER_LIMIT).into(),
            ..Counts::default()
        };
        let path = match &entry.txn {
            Txn::Multi { txns } => txns.first().and_then(|(_, first)| first.path()),
            txn => txn.path(),
        };
        // The transaction of a refused request does not name the operation.
        let op = match state.queue.first() {
            Some(Queued::Write { op, .. }) if state.queue.expects(&entry.header) => *op,
            _ => return,
        };
        self.load
            .record(sample, op, counts, || (connection.load_key(state), path.unwrap_or_default()));
    }

    /// Opens a new session that is created now. If the connection is already open, its local session
    /// has become a global one. If it resumes the session, it waits for the leader's answer to the
    /// revalidation.
    fn complete_session(&self, connection: &Connection, state: &mut ConnState, db: &Database) {
        if state.phase == Phase::Opening && !state.session.is_resumed {
            let password = SessionPasswords::of(db).password(state.session.id);
            self.open_session(connection, state, password);
            // Not by the wake list: the task has kept what the client sent with its connect request,
            // and has to notice that the session is open.
            connection.wake();
        }
    }

    /// Answers the request that became `entry`, if this connection sent it. The session and xid of
    /// a transaction don't prove that: the session may have had other connections, here or
    /// elsewhere, whose requests had the same xids.
    fn reply<'a>(
        &self,
        connection: &Arc<Connection>,
        state: &mut ConnState,
        entry: &'a TxnEntry,
        applied: &Applied,
        answers: &mut Answers<'_, 'a>,
    ) {
        let header = &entry.header;
        let is_end = header.op == OpCode::CLOSE_SESSION;
        if entry.is_session_resumed() {
            // The connection that resumes the session opens afterwards, or knows its marker.
            if state.is_open() && header.zxid > state.session.marker {
                state.close(CloseReason::SessionMoved);
                add_to_wake_list(connection, state, answers.wake);
            } else if header.zxid == state.session.marker {
                state.queue.barrier = Barrier::Passed;
                add_to_wake_list(connection, state, answers.wake);
            }
            return;
        }
        let is_resuming = state.phase == Phase::Opening && state.session.is_resumed;
        if !is_end && (is_resuming || state.queue.barrier != Barrier::Passed) {
            return;
        }

        let is_expected = state.queue.expects(header);
        if applied.session_moved() {
            // Either this connection or the session's previous one sent the refused request. In the
            // latter case, the result of this connection's request is still to come.
            if is_expected {
                answers.barriers.push(state.barrier_sync(connection.id));
            }
            return;
        }
        add_to_wake_list(connection, state, answers.wake);
        let Some(write) = state.queue.pop_if(is_expected) else {
            match state.phase {
                Phase::Opening if is_end => self.refuse_session(state),
                _ if is_end => state.close(CloseReason::SessionExpired),
                // A connection at another member uses the session.
                _ => state.close(CloseReason::SessionMoved),
            }
            return;
        };
        self.admission.release(&write, &mut answers.writes);
        if state.is_open() {
            Self::write_result(state, &write, entry, applied, answers);
        }
        if self.audit.log().is_enabled()
            && let Some(request) = write.into_audited()
        {
            answers.finished.push(FinishedWrite {
                request,
                author: connection.audit_author(state),
                txn: &entry.txn,
            });
        }
    }

    /// Appends the reply to an applied write to the connection's output, and counts its latency.
    /// Closes the connection if the write has ended the session.
    fn write_result(
        state: &mut ConnState,
        write: &Queued,
        TxnEntry { header, .. }: &TxnEntry,
        applied: &Applied,
        answers: &mut Answers<'_, '_>,
    ) {
        let (xid, op, at) = write.xid_op_and_arrival();
        let now = answers.now;
        let took = now.duration_since(at);
        let mut latency = Latency::default();
        latency.add(1, took);
        answers.latency.add(1, took);
        state.stats.add_answered(&latency, now);
        state.count_reply(xid, op, header.zxid);

        let out = &mut state.output.buffer;
        let reply_start = out.len() + FRAME_PREFIX;
        let frame = Frame::begin_reply(out, xid, header.zxid, applied.err);
        write_reply(op, write.body(), applied, out);
        frame.end(out);

        let sample = zk_metrics::sample(Site::Reply);
        RESPONSE_SIZES.add(out.len() - reply_start, sample.is_some());
        if let Some(sample) = sample {
            METRICS.updatelatency.add_sample(sample, ms(sample.at - at));
            METRICS.write_commitproc_time_ms.add_sample(sample, ms(now - at));
        }
        if header.op == OpCode::CLOSE_SESSION {
            state.close(CloseReason::SessionClosed);
        }
    }

    /// Counts a request that a limit of this server refuses, and logs the reason.
    #[cold]
    pub fn report_limit(&self, session: SessionId, reason: &'static str) {
        METRICS.requests_over_limit.add(1);
        tracing::warn!(%session, "refusing a request: {reason}");
    }

    /// Answers the connection's request `number` with `err` in its turn, without the ensemble.
    pub fn answer_locally(&self, conn: ConnId, number: u64, err: ErrorCode) {
        if let Some(connection) = self.connections.get(conn)
            && connection.lock().queue.set_result(number, err)
        {
            connection.wake();
        }
    }

    /// Answers the connection's sync `number`. To be called when the leader has returned it, after
    /// everything that was proposed before it.
    pub fn complete_sync(&self, conn: ConnId, number: u64) {
        let db = self.replica.read();
        let Some(connection) = self.connections.get(conn) else {
            return;
        };
        let mut watches = self.replica.lazy_watches();
        let mut state = connection.lock();
        answer_reads_before_write(self, &connection, &mut state, &db, &mut watches);
        state.queue.barrier = Barrier::Passed;
        let first = match state.queue.first() {
            Some(Queued::Write { number: first, op, known: None, .. })
                if *op != OpCode::CLOSE_SESSION =>
            {
                *first
            }
            // A closeSession may wait for its turn, and is never refused.
            _ => return,
        };
        if first < number {
            // The request was submitted before this sync, but no transaction has answered it: the
            // leader refused it because the session has moved to another member.
            // Source: FinalRequestProcessor.java SessionMovedException, ZOOKEEPER-710.
            state.close(CloseReason::SessionMoved);
        }
        if let Some(sync) = state.queue.pop_if(first == number) {
            self.answer_sync(&mut state, sync, &db);
        }
        drop(state);
        connection.wake();
    }

    /// Answers the syncs before the write that became `entry`. The old leader's answers are lost, but
    /// whatever was complete when the client sent them precedes that write.
    #[cold]
    fn answer_lost_syncs(
        &self,
        connection: &Arc<Connection>,
        state: &mut ConnState,
        entry: &TxnEntry,
        db: &Database,
        watches: &mut LazyWatches<'_>,
    ) {
        let write = state.queue.submitted().find(|(_, request)| request.op != OpCode::SYNC);
        let is_result = write.is_some_and(|(_, request)| request.xid == entry.header.cxid)
            && state.queue.barrier == Barrier::Passed
            && !matches!(entry.txn, Txn::Error { err: ErrorCode::SESSION_MOVED });
        while let Some(sync) = state.queue.pop_if(is_result && state.queue.is_first_sync()) {
            self.answer_sync(state, sync, db);
            answer_reads_before_write(self, connection, state, db, watches);
            connection.wake();
        }
    }

    /// Appends the reply to a sync if the connection is open, and releases the sync from the
    /// limits.
    fn answer_sync(&self, state: &mut ConnState, sync: Queued, db: &Database) {
        let (xid, op, at) = sync.xid_op_and_arrival();
        if state.is_open() {
            let mut latency = Latency::default();
            latency.add(1, at.elapsed());
            self.stats.answered(&latency);
            state.stats.add_answered(&latency, Instant::now());
            state.stats.last_op = short_name(op);
            let zxid = db.last_processed();
            state.output.count_packet(zxid);
            match Reader::new(sync.body()).string_or_null() {
                Ok(path) => {
                    let frame =
                        Frame::begin_reply(&mut state.output.buffer, xid, zxid, ErrorCode::OK);
                    state.output.buffer.string_or_null(path.as_deref());
                    frame.end(&mut state.output.buffer);
                }
                Err(_) => {
                    let err = ErrorCode::MARSHALLING_ERROR;
                    write_bare_reply(&mut state.output.buffer, xid, zxid, err);
                }
            }
        }
        self.admission.finish(&[sync]);
    }
}

/// The connection of the session whose transaction is being applied, if it is at this member. It
/// stays locked for the session's consecutive transactions.
#[derive(Default)]
struct Origin<'a> {
    session: Option<SessionId>,
    connection: Option<&'a Arc<Connection>>,
    state: Option<StateGuard<'a>>,
}

impl<'a> Origin<'a> {
    /// Switches to the connection of `session`. Unlocks the previous one if the session differs.
    fn select(&mut self, registry: &'a Registry, session: SessionId) {
        if self.session != Some(session) {
            self.unlock();
            (self.session, self.connection) = (Some(session), registry.by_session(session));
        }
    }

    /// Locks the selected connection, unless it is locked already. `None` if the session has no
    /// connection at this member.
    fn lock(&mut self) -> Option<(&'a Arc<Connection>, &mut ConnState)> {
        let connection = self.connection?;
        let state = self.state.get_or_insert_with(|| connection.lock());
        Some((connection, state))
    }

    fn unlock(&mut self) {
        self.state = None;
    }
}

/// The results of the writes that one [`Frontend::apply_piece`] answers. The counts are added to the
/// shared counters once, to avoid contention.
struct Answers<'a, 'txn> {
    now: Instant,
    writes: FinishedWrites,
    latency: Latency,
    wake: &'a mut Vec<Arc<Connection>>,
    finished: &'a mut Vec<FinishedWrite<'txn>>,
    /// Syncs to submit: only their return can show which connection sent a request.
    barriers: Vec<WriteRequest>,
}

/// A write for the audit log, whose transaction is committed.
pub(crate) struct FinishedWrite<'a> {
    request: Request,
    author: Author,
    txn: &'a Txn<'a>,
}

/// The path of a transaction, or those of a multi's operations.
fn paths_of<'a>(txn: &'a Txn) -> impl Iterator<Item = &'a str> {
    let operations = match txn {
        Txn::Multi { txns } => &txns[..],
        _ => &[],
    };
    operations.iter().filter_map(|(_, operation)| operation.path()).chain(txn.path())
}

/// Adds the connection to those whose output is sent after this piece, unless it is among them.
fn add_to_wake_list(
    connection: &Arc<Connection>,
    state: &mut ConnState,
    wake: &mut Vec<Arc<Connection>>,
) {
    if !state.output.is_in_wake_list {
        state.output.is_in_wake_list = true;
        wake.push(Arc::clone(connection));
    }
}
