//! Answers a read in its turn. [`super::queries`] writes the reply's body.

use super::queries::{Answer, ReadContext, ReadError, WriteBody, restore_watches};
use super::turn::Turn;
use crate::admission::{OUTPUT_HIGH_WATER, ReadBudget, has_long_reply};
use crate::connection::{CloseReason, ConnState, Connection, Queued, Wait, WatchRestore};
use crate::frontend::Frontend;
use crate::load::{LARGE_BYTES, LoadSample, one_request};
use crate::measurements::record_read;
use crate::replica::LazyWatches;
use crate::request::ClientRequest;
use std::sync::Arc;
use std::time::Instant;
use zk_admin_api::usage::Counts;
use zk_metrics::{METRICS, RESPONSE_SIZES, Site};
use zk_os::low_priority;
use zk_protocol::client::record::paths_in_request;
use zk_protocol::client::reply::{FRAME_PREFIX, Frame, PING_XID, write_bare_reply};
use zk_protocol::client::watches::SetWatches;
use zk_protocol::client::{ErrorCode, OpCode};
use zk_protocol::ids::{Xid, Zxid};
use zk_protocol::jute::Writer;
use zk_tree::{Database, FrozenDatabase};

/// Half of the length at which clients split their watches into several requests. Source:
/// `ClientCnxn.java` SET_WATCHES_MAX_LENGTH.
const SPLIT_WATCHES_BYTES_MIN: usize = 64 << 10;

impl Turn<'_> {
    /// Answers a read that arrived `at`, and has no request before it. If it has to wait, it has no
    /// effect.
    pub(super) fn read(
        &mut self,
        db: &Database,
        watches: &mut LazyWatches<'_>,
        request: ClientRequest<'_>,
        at: Instant,
    ) -> Result<(), Wait> {
        let (frontend, connection, state) = (self.frontend, self.connection, &mut *self.state);
        let ClientRequest { op, body, .. } = request;
        let zxid = db.last_processed();
        // A ping's reply always has this xid. Source: FinalRequestProcessor.java processRequest.
        let xid = if op == OpCode::PING { PING_XID } else { request.xid };
        let rates = &frontend.admission.rates;
        let sample = frontend.load.sample(&mut state.sampler);
        let (auth, out) = (state.identities.all(), &mut state.output.buffer);
        let reply_start = out.len();
        let mut context = ReadContext {
            db,
            watches,
            budget: &mut self.budget,
            conn: connection.id,
            session: state.session.id,
            auth,
            share: state.account.share(),
            frontend,
            keeper: &mut state.keeper,
            watch_peak_bytes: &mut state.watch_peak_bytes,
            skip_acl: frontend.config.auth.skip_acl,
            has_set_watch: false,
            refused: None,
        };

        let measured = zk_metrics::sample(Site::Read);
        let frame = Frame::begin_reply(out, xid, zxid, ErrorCode::OK);
        let answer = context.answer(op, body, out);
        let ReadContext { has_set_watch, refused, .. } = context;
        let is_long = matches!(answer, Ok(Answer::Long(_)));
        match answer {
            Ok(Answer::Written) => frame.end(out),
            Ok(Answer::Long(write)) => {
                frame.discard(out);
                self.begin_long_read(db.freeze(), request, write, has_set_watch);
            }
            Ok(Answer::Restore(lost)) => {
                frame.discard(out);
                self.begin_watch_restore(request, lost, at);
                self.continue_watch_restore(db, watches);
                return Ok(());
            }
            Err(ReadError::Postponed(wait)) => {
                frame.discard(out);
                return Err(wait);
            }
            Err(ReadError::WatchesFull(full)) => {
                frame.discard(out);
                self.record_limited(op, body);
                self.refuse_watches(full);
                return Ok(());
            }
            Err(error) => {
                end_with_error(frame, &error, xid, zxid, out);
                if let ReadError::OverLimit(reason) = error {
                    frontend.report_limit(state.session.id, reason);
                    self.record_limited(op, body);
                }
            }
        }

        // The reply to a long read is not written yet.
        if !is_long {
            let reply_bytes = self.state.output.buffer.len() - reply_start;
            let bytes = request.wire_bytes() + reply_bytes;
            rates.charge_reply(connection, self.state, request, reply_bytes);
            if (sample.is_some() || bytes >= LARGE_BYTES) && op != OpCode::PING {
                self.record_load(sample, op, body, one_request(bytes, has_set_watch));
            }
        }
        let reply_bytes = self.state.output.buffer.len().checked_sub(reply_start + FRAME_PREFIX);
        if let Some(bytes) = reply_bytes {
            RESPONSE_SIZES.add(bytes, measured.is_some());
        }
        if let Some(sample) = measured {
            record_read(sample, op, body, at, reply_bytes.unwrap_or(0));
        }
        if refused.is_some() {
            let event =
                || connection.audit_event(self.state).refused(op, refused, ErrorCode::NO_AUTH);
            frontend.audit.record(event);
        }
        self.budget.spend(1);
        self.count_reply(zxid, xid, op, at);
        Ok(())
    }

    /// Answers the requests at the front of the queue that wait for no transaction, while less than
    /// `bytes_max` of output is unsent.
    pub(super) fn answer_queued(
        &mut self,
        db: &Database,
        watches: &mut LazyWatches<'_>,
        bytes_max: usize,
    ) {
        let mut reads = 0_u32;
        while self.state.is_open()
            && self.state.output.unsent_bytes() < bytes_max
            && !self.must_postpone_reads()
            && self.state.queue.is_first_ready()
            && !self.first_lacks_memory(db)
            && let Some(queued) = self.state.queue.pop()
        {
            match queued {
                Queued::Read { xid, op, ref body, at, .. } => {
                    if self.read(db, watches, ClientRequest { xid, op, body }, at).is_err() {
                        self.state.queue.put_back(queued);
                        break;
                    }
                    reads += 1;
                }
                Queued::Write { xid, op, at, known, ref request, .. } => {
                    let err = known.unwrap_or(ErrorCode::OK);
                    self.reply(db.last_processed(), xid, op, err, at);
                    if op == OpCode::CLOSE_SESSION {
                        self.state.close(CloseReason::SessionClosed);
                    }
                    if let Some(request) = request.as_ref()
                        && op != OpCode::SYNC
                    {
                        let author = self.connection.audit_author(self.state);
                        self.frontend.audit.record_local_write(request, &author, err);
                    }
                }
            }
            self.frontend.admission.finish(&[queued]);
        }
        if reads > 0
            && let Some(sample) = zk_metrics::sample(Site::QueuedReads)
        {
            METRICS.reads_after_write_in_session_queue.add_sample(sample, reads.into());
            METRICS.reads_issued_from_session_queue.add_sample(sample, reads.into());
        }
    }

    /// Whether queued reads must wait, because the turn's budget allows no more or a long read is
    /// in progress. Urgent reads never wait for these reasons.
    fn must_postpone_reads(&self) -> bool {
        !self.budget.is_urgent
            && (self.budget.check().is_err() || !self.state.output.pending_replies.is_empty())
    }

    /// Whether the first queued request is a read whose long reply must wait for memory. Also records
    /// the answer in `lacks_memory`.
    fn first_lacks_memory(&mut self, db: &Database) -> bool {
        let Some(Queued::Read { op, body, .. }) = self.state.queue.first() else {
            return false;
        };
        let memory = &self.frontend.admission.memory;
        // An urgent read can't wait, so it may use the last quarter, too.
        let is_used_up = if self.budget.is_urgent {
            memory.is_exhausted(self.state)
        } else {
            memory.is_scarce(self.state)
        };
        self.lacks_memory =
            is_used_up && has_long_reply(db, self.state.identities.all(), *op, body);
        self.lacks_memory
    }

    /// Has a background thread write the reply from `view`, and count it.
    fn begin_long_read(
        &mut self,
        view: FrozenDatabase,
        request: ClientRequest<'_>,
        write: WriteBody,
        has_set_watch: bool,
    ) {
        let Some(permit) = self.budget.permit.take() else {
            return;
        };
        let (xid, op, body) = (request.xid, request.op, request.body.to_vec());
        let connection = Arc::clone(self.connection);
        let rates = Arc::clone(&self.frontend.admission.rates);
        let load = Arc::clone(&self.frontend.load);
        let client = connection.load_key(self.state);
        let (audit, event) = (self.frontend.audit.clone(), connection.audit_event(self.state));
        let is_counted = rates.may_apply(self.state.share());
        let deliver = self.state.output.reserve_reply();

        let work = move || {
            let sample = LoadSample::start(1);
            let zxid = view.last_processed();
            let mut out = Writer::new();
            let frame = Frame::begin_reply(&mut out, xid, zxid, ErrorCode::OK);
            let mut refused = None;
            match write(&view, &mut out, &mut refused) {
                Ok(()) => frame.end(&mut out),
                Err(error) => end_with_error(frame, &error, xid, zxid, &mut out),
            }
            if refused.is_some() {
                audit.record(|| event.refused(op, refused, ErrorCode::NO_AUTH));
            }

            RESPONSE_SIZES.add(out.len().saturating_sub(FRAME_PREFIX), true);
            let request = ClientRequest { xid, op, body: &body };
            let bytes = request.wire_bytes() + out.len();
            let path = paths_in_request(op, &body).next().unwrap_or_default();
            let counts = one_request(bytes, has_set_watch);
            load.record(Some(sample), op, counts, || (client, path));

            // The permit limits the number of views.
            drop(view);
            drop(permit.member);
            let mut reply = out.into_vec();
            // Only its length is counted, and an error may have replaced megabytes.
            reply.shrink_to(2 * reply.len());

            // This thread has a low priority, so it takes the lock only where needed. Unlocking counts
            // the reply, before the namespace begins its next one.
            let state = is_counted.then(|| connection.lock());
            if let Some(state) = &state {
                rates.charge_reply(&connection, state, request, reply.len());
            }
            deliver(reply);
            drop(state);
            drop(permit.namespace);
            connection.wake();
        };
        if let Err(error) = low_priority::spawn("long-read", work) {
            // The connection finds that the reply is lost, and closes.
            tracing::warn!(peer = %self.connection.peer, %error,
                "closing a client's connection: can't start a thread for a long read");
            self.connection.wake();
        }
    }

    /// Stores the watches of a setWatches request, which [`Self::continue_watch_restore`] sets in
    /// batches.
    fn begin_watch_restore(
        &mut self,
        request: ClientRequest<'_>,
        watches: SetWatches,
        at: Instant,
    ) {
        let ClientRequest { xid, op, body } = request;
        self.state.session.has_restored_watches = true;
        let may_have_more = body.len() >= SPLIT_WATCHES_BYTES_MIN;
        let held_bytes = body.len() + SetWatches::paths_in(body).count() * size_of::<String>();
        self.state.watch_restore =
            Some(Box::new(WatchRestore { xid, op, at, watches, held_bytes, may_have_more }));
        let counts = one_request(request.wire_bytes(), false);
        self.record_load(Some(LoadSample::start(1)), op, body, counts);
    }

    /// Sets the next batch of a reconnected client's watches, and appends the events that it has
    /// missed. Answers the setWatches request after the last batch. Does nothing if no watches are
    /// being restored.
    pub(super) fn continue_watch_restore(&mut self, db: &Database, watches: &mut LazyWatches<'_>) {
        let Some(mut restoring) = self.state.watch_restore.take() else {
            return;
        };
        let watches = watches.lock();
        let (before, sample) = (watches.len(), LoadSample::start(1));
        let restored = restore_watches(
            self.frontend,
            db,
            watches,
            self.connection.id,
            self.state,
            &mut restoring,
        );
        let counts = Counts { watches: (watches.len() - before) as u64, ..Counts::default() };
        self.record_load(Some(sample), restoring.op, &[], counts);
        let missed = match restored {
            Ok(missed) => missed,
            Err(full) => return self.refuse_watches(full),
        };
        for event in missed {
            self.state.output.write_event(&event, None);
        }
        if !restoring.watches.is_empty() {
            self.state.watch_restore = Some(restoring);
            self.budget.spend(ReadBudget::NODES);
            return;
        }

        let WatchRestore { xid, op, at, watches: lost, may_have_more, .. } = *restoring;
        let err = if lost.ends_at_null { ErrorCode::MARSHALLING_ERROR } else { ErrorCode::OK };
        // After a reconnect, the client asks for the events since its last reply. So its zxid must
        // not advance until all its watches are restored.
        let zxid = if may_have_more {
            lost.relative_zxid.min(db.last_processed()).max(self.state.stats.last_zxid)
        } else {
            db.last_processed()
        };
        self.reply(zxid, xid, op, err, at);
    }
}

/// Answers the reads at the front of the connection's queue before a write of the same session is
/// applied: they must not see it. If they can't be answered now, closes the connection.
pub(crate) fn answer_reads_before_write(
    frontend: &Frontend,
    connection: &Arc<Connection>,
    state: &mut ConnState,
    db: &Database,
    watches: &mut LazyWatches<'_>,
) {
    if !state.queue.is_first_ready() {
        return;
    }
    let mut bytes_max = frontend.admission.memory.connection_bytes_max();
    if frontend.admission.memory.is_exhausted(state) {
        bytes_max = bytes_max.min(OUTPUT_HIGH_WATER);
    }
    let budget = ReadBudget::urgent(&frontend.admission.long_reads);
    let mut turn = Turn::new(frontend, connection, state, budget, Instant::now());
    turn.answer_queued(db, watches, bytes_max);
    turn.finish();
    let is_overloaded = turn.budget.needs_permit;
    if state.is_open() && is_overloaded {
        tracing::warn!(peer = %connection.peer, session = %state.session.id,
            "closing a client's connection: too many reads of thousands of nodes are in progress");
        state.close(CloseReason::Overloaded);
    } else if state.is_open() && state.queue.is_first_ready() {
        tracing::warn!(peer = %connection.peer, session = %state.session.id, bytes_max,
            "closing a client's connection: the replies to the reads before the client's next write exceed the connection's share of connectionMemoryMaxBytes");
        state.abort(CloseReason::SlowReader);
    }
}

/// Ends a begun reply with the error's code. A postponed read and a refused watch get no reply.
fn end_with_error(frame: Frame, error: &ReadError, xid: Xid, zxid: Zxid, out: &mut Writer) {
    match error {
        ReadError::WithBody(err) => frame.end_with_error(out, *err),
        ReadError::Bare(err) => {
            frame.discard(out);
            write_bare_reply(out, xid, zxid, *err);
        }
        ReadError::OverLimit(_) => {
            end_with_error(frame, &ErrorCode::OVER_LIMIT.into(), xid, zxid, out)
        }
        ReadError::Postponed(_) | ReadError::WatchesFull(_) => frame.discard(out),
    }
}

/// Answers the pings that wait behind writes.
pub(crate) fn answer_queued_pings(
    frontend: &Frontend,
    connection: &Arc<Connection>,
    state: &mut ConnState,
) {
    let budget = ReadBudget::urgent(&frontend.admission.long_reads);
    let mut turn = Turn::new(frontend, connection, state, budget, Instant::now());
    for _ in 0..turn.state.queue.remove_pings() {
        turn.reply_without_tree(PING_XID, OpCode::PING, ErrorCode::OK);
        connection.wake();
    }
    turn.finish();
}
