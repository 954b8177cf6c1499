//! Processes a connection's requests, as many at a time as one read of its socket returned.

use super::connection::{
    CloseReason, ConnState, Connection, Phase, Queued, WatchRestore, is_ready,
};
use super::incoming::{
    Class, NextFrame, RequestBodies, class_of_op, class_of_request, is_set_watches, is_throttlable,
    needs_tree, next_frame, parse, short_name,
};
use super::long_reads::{LongReads, Permit, ReadBudget};
use super::measurements::record_read;
use super::memory::has_long_reply;
use super::reads::{
    Answer, ReadContext, Refusal, WatchAccess, WriteBody, estimate_cost, restore_watches,
};
use super::stats::Latency;
use super::status::Serving;
use super::usage::{LARGE_BYTES, Sample};
use super::{Service, WriteRequest};
use crate::audit::path_in_request;
use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use zk_admin_api::usage::Counts;
use zk_metrics::{METRICS, RESPONSE_SIZES, Site};
use zk_protocol::client::record::paths_in_request;
use zk_protocol::client::reply::{FRAME_PREFIX, Frame, PING_XID, REQUEST_HEADER, write_bare_reply};
use zk_protocol::client::{ErrorCode, OpCode};
use zk_protocol::ids::{Xid, Zxid};
use zk_protocol::jute::Writer;
use zk_protocol::txn::Request;
use zk_tree::{Database, FrozenDatabase, WatchesFull};

/// With this much unsent output, no more requests of the connection are served. A reply may exceed
/// it, since its size is known only once it is written.
const OUTPUT_HIGH_WATER: usize = 256 << 10;

/// Writes of one input for which memory is allocated in advance.
const RESERVED_WRITES_MAX: usize = 64;

/// Watches that are set again or removed while the locks are held once.
pub(super) const WATCHES_AT_ONCE: usize = 1_000;

/// Logins while the connection's lock is held once. The engine may wait for that lock.
pub(super) const LOGINS_AT_ONCE: usize = 8;

/// Half of the length at which clients split their watches into several requests. Source:
/// `ClientCnxn.java` SET_WATCHES_MAX_LENGTH.
const SPLIT_WATCHES_BYTES_MIN: usize = 64 << 10;

/// The result of [`Service::serve`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ServeOutcome {
    /// Bytes of the input that were processed.
    pub consumed: usize,
    /// A limit was reached. Complete requests may be left: don't read more from the socket.
    pub held_back: bool,
    /// They wait at the request throttle, which needs their arrival times.
    pub waits_at_throttle: bool,
    /// They wait until other connections use less memory: retry soon.
    pub lacks_memory: bool,
    /// They wait because a limit has refused too many requests, or for orphaned writes: retry soon.
    pub is_paused: bool,
    /// A long read needs a permit from [`LongReads::acquire`].
    pub needs_read_permit: bool,
    /// A large write needs a permit for this many kilobytes from [`super::large_writes`].
    pub needs_write_kilobytes: Option<u32>,
}

impl Service {
    /// Processes queued and newly read requests until a limit is reached.
    pub fn serve(&self, connection: &Arc<Connection>, input: &[u8]) -> ServeOutcome {
        let mut writes = Vec::new();
        let serving = self.serving();
        let read_only = serving == Some(Serving::ReadOnly);
        let now = Instant::now();
        if now >= self.answer_deadline() {
            // The ensemble may have expired the clients' sessions by now.
            connection.close(CloseReason::NotServing);
            return ServeOutcome::default();
        }
        let was_admitted = connection.is_admitted.swap(false, Ordering::AcqRel);
        let max = self.settings.client.jute_buffer_bytes_max;
        let auth = &self.settings.auth;
        let wants_tree = connection.has_ready_reads() || needs_tree(input, max, read_only);
        // The database's lock comes before the connection's, so the need for it is checked first.
        let mut db = wants_tree.then(|| self.database.read());
        let mut watches = WatchAccess::Unlocked(&self.watches);
        let mut state = connection.state.lock();
        let mut batch = Batch {
            service: self,
            connection,
            state: &mut state,
            latency: Latency::default(),
            received: 0,
            lacks_memory: false,
            now,
            budget: ReadBudget::new(&self.long_reads, None, false),
        };
        batch.budget.permit = batch.state.long_read_permit.take();
        let mut change_place = batch.state.large_write_permit.take();
        let mut served = ServeOutcome::default();
        let mut bodies = RequestBodies::default();
        if let Some(db) = &db {
            batch.continue_watch_restore(db, &mut watches);
            batch.answer_ready_reads(db, &mut watches, OUTPUT_HIGH_WATER);
        }
        while batch.state.phase == Phase::Open {
            let frame = match next_frame(&input[served.consumed..], max) {
                NextFrame::Incomplete => {
                    batch.check_announced_length(&input[served.consumed..]);
                    break;
                }
                NextFrame::BadLength(len) => {
                    tracing::warn!(peer = %connection.peer, len, jute.maxbuffer = max,
                        "closing a client's connection: a request's length is negative or exceeds jute.maxbuffer");
                    batch.state.close(CloseReason::BadPacket);
                    break;
                }
                NextFrame::Complete(frame) => frame,
            };
            let Some((xid, op, body)) = parse(frame) else {
                batch.state.close(CloseReason::BadPacket);
                break;
            };
            let is_write = class_of_op(op) == Class::Write;
            if self.must_pause(connection, op) || (is_write && self.orphaned_writes.exceeds_limit())
            {
                served.held_back = true;
                served.is_paused = true;
                break;
            }
            let _until_counted = is_write.then(|| self.request_throttle.lock_admission());
            let was_woken = was_admitted && writes.is_empty();
            if batch.is_at_limit() || batch.waits_for_queue(op) || batch.is_throttled(op, was_woken)
            {
                served.held_back = true;
                break;
            }
            if self.memory.is_scarce() && db.as_ref().is_some_and(|db| has_long_reply(db, op, body))
            {
                served.held_back = true;
                served.lacks_memory = true;
                break;
            }
            let mut place = change_place.take();
            if place.is_none() && is_write {
                match self.large_writes.try_acquire(frame.len()) {
                    Ok(free) => place = free,
                    Err(kilobytes) => {
                        served.held_back = true;
                        served.needs_write_kilobytes = Some(kilobytes);
                        break;
                    }
                }
            }
            let len = FRAME_PREFIX + frame.len();
            served.consumed += len;
            batch.received += 1;
            let class = class_of_request(op, body, read_only);
            if class != Class::Auth && !batch.state.is_authenticated(auth) {
                let err = ErrorCode::SESSION_CLOSED_REQUIRE_SASL_AUTH;
                batch.record_refusal(op, path_in_request(op, body), err);
                batch.state.refuse_unauthenticated(connection, xid);
                break;
            }
            let waited = batch.state.arrivals.remove(now, len);
            if class != Class::Auth && self.request_throttle.is_late(waited) && is_throttlable(op) {
                batch.refuse_throttled(xid, op);
                continue;
            }
            let mut copy_body = |end| bodies.copy(input, end - body.len()..end, class);
            match class {
                Class::Read if op == OpCode::PING && batch.state.queue.is_empty() => {
                    batch.answer_ping();
                }
                Class::Read if op == OpCode::PING => batch.enqueue_read(xid, op, Bytes::new(), 0),
                Class::Read => {
                    let Some(db) = &db else {
                        // The read is behind those that `needs_tree` checked, or behind an
                        // authentication, which released the lock. Or it is a malformed write.
                        // Retry with the lock.
                        batch.received -= 1;
                        served.consumed -= len;
                        served.held_back = true;
                        connection.wake();
                        break;
                    };
                    if !batch.state.queue.is_empty() {
                        let cost = estimate_cost(db, op, body);
                        batch.enqueue_read(xid, op, copy_body(served.consumed), cost);
                    } else if !batch.read(db, &mut watches, xid, op, body, now) {
                        batch.received -= 1;
                        served.consumed -= len;
                        served.held_back = true;
                        break;
                    }
                }
                Class::Write => {
                    let sample = self.usage.sample(batch.state);
                    let is_admitted = self.admit(connection, batch.state, op, body);
                    if is_admitted {
                        self.charge(connection, &batch.state.auth, op, body, len);
                        if writes.is_empty() && served.consumed < input.len() {
                            // The other requests are probably writes of the same length.
                            let others = (input.len() - served.consumed) / len;
                            writes.reserve_exact(1 + others.min(RESERVED_WRITES_MAX));
                        }
                        let body = copy_body(served.consumed);
                        batch.enqueue_write(serving, xid, op, body, place, &mut writes);
                    } else {
                        batch.refuse_throttled(xid, op);
                    }
                    if sample.is_some() || len >= LARGE_BYTES {
                        batch.record_usage(sample, op, body, one_request(len, false, !is_admitted));
                    }
                }
                Class::Auth => {
                    // Hashing credentials takes long, and thousands of them may arrive at once.
                    watches = WatchAccess::Unlocked(&self.watches);
                    db = None;
                    batch.budget.spend(ReadBudget::NODES / LOGINS_AT_ONCE);
                    let login = if op == OpCode::SASL {
                        batch.state.authenticate_sasl(auth, connection, xid, body)
                    } else {
                        batch.state.authenticate(auth, connection, xid, body)
                    };
                    if let Some(login) = login {
                        self.record_login(connection, batch.state, login);
                    }
                }
                Class::Unknown => {
                    write_bare_reply(&mut batch.state.out, xid, Zxid(-1), ErrorCode::UNIMPLEMENTED);
                    batch.state.out_packets += 1;
                    batch.state.close(CloseReason::BadPacket);
                }
            }
        }
        if self.request_throttle.has_wait_limit()
            && connection.waits_at_throttle.load(Ordering::Acquire)
        {
            let waiting = input.len() - served.consumed;
            batch.state.arrivals.set_waiting(now, waiting);
            served.waits_at_throttle = served.held_back;
        }
        // Reads that wait for space in the output are retried once some of it is sent.
        if is_ready(batch.state.queue.front()) {
            served.held_back = true;
            served.lacks_memory |= batch.lacks_memory || self.memory.is_scarce();
        }
        served.held_back |= batch.state.watch_restore.is_some();
        served.needs_read_permit = batch.budget.needs_permit;
        if batch.budget.is_exhausted() {
            // Continue once other connections have been served.
            connection.wake();
        }
        batch.state.note_received(input.len(), served.consumed);
        let rest = &input[served.consumed..];
        if !batch.state.note_remaining_input(rest, served.held_back, &self.memory) {
            served.held_back = true;
            served.lacks_memory = true;
        }
        batch.state.waits_for_memory = served.lacks_memory;
        batch.state.is_held_back = served.held_back;
        batch.finish();
        // The engine needs these locks for the writes. The connection's lock stays: a connection
        // that takes over the session closes this one first, and so submits its writes later.
        drop((db, watches));
        if was_admitted && writes.is_empty() {
            // The write was refused, or has to wait for something else.
            self.request_throttle.wake(self.stats.outstanding());
        }
        self.submit(writes);
        served
    }

    /// Answers the reads at the front of the connection's queue before a write of the same session
    /// is applied: they must not see it.
    pub(super) fn answer_ready_reads(
        &self,
        connection: &Arc<Connection>,
        state: &mut ConnState,
        db: &Database,
        watches: &mut WatchAccess<'_>,
    ) {
        if !is_ready(state.queue.front()) {
            return;
        }
        let mut batch = Batch {
            service: self,
            connection,
            state,
            latency: Latency::default(),
            received: 0,
            lacks_memory: false,
            now: Instant::now(),
            budget: ReadBudget::new(&self.long_reads, None, true),
        };
        let mut bytes_max = self.settings.output_bytes_max;
        if self.memory.is_exhausted() {
            bytes_max = bytes_max.min(OUTPUT_HIGH_WATER);
        }
        batch.answer_ready_reads(db, watches, bytes_max);
        let is_overloaded = batch.budget.needs_permit;
        batch.finish();
        if state.phase == Phase::Open && is_overloaded {
            tracing::warn!(peer = %connection.peer, session = %state.session,
                "closing a client's connection: too many reads of thousands of nodes are in progress");
            state.close(CloseReason::Overloaded);
        } else if state.phase == Phase::Open && is_ready(state.queue.front()) {
            tracing::warn!(peer = %connection.peer, session = %state.session, bytes_max,
                "closing a client's connection: replies that must precede its next write exceed its share of connectionMemoryMaxBytes");
            state.close(CloseReason::SlowReader);
            state.clear_buffers();
        }
    }
}

/// Requests processed while the connection's lock is held once.
struct Batch<'a> {
    service: &'a Service,
    connection: &'a Arc<Connection>,
    state: &'a mut ConnState,
    latency: Latency,
    received: u64,
    /// A queued read was postponed. It needs a retry even if memory was freed since.
    lacks_memory: bool,
    now: Instant,
    budget: ReadBudget<'a>,
}

impl Batch<'_> {
    fn is_at_limit(&self) -> bool {
        let Service { settings, stats, .. } = self.service;
        let mine = self.state.outstanding();
        // Requests behind a long read wait with it, so that there are few long reads.
        if self.budget.is_exhausted()
            || self.budget.needs_permit
            || !self.state.pending_replies.is_empty()
            || self.state.watch_restore.is_some()
            || self.state.unsent_bytes() >= OUTPUT_HIGH_WATER
            || mine >= settings.connection_outstanding_limit
            || self.state.queued_bytes >= settings.connection_outstanding_bytes
        {
            return true;
        }
        // Source: ZooKeeperServer.java shouldThrottle: one outstanding request is always allowed.
        mine > 0 && stats.outstanding() > i64::from(settings.client.global_outstanding_limit)
    }

    fn waits_for_queue(&self, op: OpCode) -> bool {
        match op {
            OpCode::PING => false,
            _ if is_set_watches(op) => !self.state.queue.is_empty(),
            // Before a later write, the engine would have to answer all queued reads at once.
            _ => self.state.queued_read_cost >= ReadBudget::NODES,
        }
    }

    fn is_throttled(&self, op: OpCode, was_woken: bool) -> bool {
        let Service { stats, request_throttle, .. } = self.service;
        // Closing a session only frees capacity.
        if class_of_op(op) != Class::Write || op == OpCode::CLOSE_SESSION {
            return false;
        }
        let let_in =
            request_throttle.admit_or_enqueue(self.connection, stats.outstanding(), was_woken);
        if !let_in {
            // A write that finished before the connection was enqueued has not woken it.
            request_throttle.wake(stats.outstanding());
        }
        !let_in
    }

    /// Refuses, in its turn, a request that exceeds a rate or has waited too long at the throttle.
    fn refuse_throttled(&mut self, xid: Xid, op: OpCode) {
        METRICS.throttled_ops.add(1);
        let state = &mut *self.state;
        if state.queue.is_empty() {
            let zxid = self.service.applied().max(state.newest_zxid);
            self.write_reply(zxid, xid, op, ErrorCode::THROTTLED_OP, self.now);
            return;
        }
        state.enqueue(Queued::Write {
            known: Some(ErrorCode::THROTTLED_OP),
            xid,
            op,
            number: 0,
            at: self.now,
            len_bytes: 0,
            identity_bytes: 0,
            echo: None,
            request: None,
        });
    }

    /// Checks the announced length of an incomplete request, to refuse it before it has arrived.
    fn check_announced_length(&mut self, input: &[u8]) {
        if let Some((prefix, _)) = input.split_first_chunk::<FRAME_PREFIX>()
            && let Ok(len) = usize::try_from(i32::from_be_bytes(*prefix))
            && !self.service.request_throttle.has_capacity(len)
        {
            self.refuse_large(len);
        }
    }

    /// Closes the connection: with this request, the outstanding large ones would exceed their
    /// limit. Source: `ZooKeeperServer.java` checkRequestSizeWhenReceivingMessage.
    fn refuse_large(&mut self, len_bytes: usize) {
        METRICS.large_requests_rejected.add(1);
        tracing::warn!(peer = %self.connection.peer, len = len_bytes,
            "closing a client's connection: outstanding large requests would exceed largeRequestMaxBytes");
        self.state.close(CloseReason::LargeRequestLimit);
    }

    fn must_postpone_reads(&self) -> bool {
        !self.budget.is_urgent
            && (self.budget.is_exhausted() || !self.state.pending_replies.is_empty())
    }

    /// Answers reads at the front of the queue while less than `bytes_max` of output is unsent.
    fn answer_ready_reads(
        &mut self,
        db: &Database,
        watches: &mut WatchAccess<'_>,
        bytes_max: usize,
    ) {
        let mut reads = 0_u32;
        while self.state.phase == Phase::Open
            && self.state.unsent_bytes() < bytes_max
            && !self.must_postpone_reads()
            && is_ready(self.state.queue.front())
            && !self.first_lacks_memory(db)
            && let Some(mut queued) = self.state.dequeue()
        {
            let request = queued.take_request();
            match &queued {
                Queued::Read { xid, op, body, at, .. } => {
                    if !self.read(db, watches, *xid, *op, body, *at) {
                        self.state.put_back(queued);
                        break;
                    }
                    reads += 1;
                }
                Queued::Write { xid, op, at, known, .. } => {
                    let err = known.unwrap_or(ErrorCode::OK);
                    self.write_local_result(db, *xid, *op, err, *at);
                    if let Some(request) = request {
                        let ip = self.connection.peer.ip();
                        self.service.record_local_write(&request, ip, err);
                    }
                }
            }
            self.service.note_finished(&[queued]);
        }
        if reads > 0
            && let Some(sample) = zk_metrics::sample(Site::QueuedReads)
        {
            METRICS.reads_after_write_in_session_queue.add_sample(sample, reads.into());
            METRICS.reads_issued_from_session_queue.add_sample(sample, reads.into());
        }
    }

    fn first_lacks_memory(&mut self, db: &Database) -> bool {
        let Some(Queued::Read { op, body, .. }) = self.state.queue.front() else {
            return false;
        };
        // An urgent read can't wait, so it may use the last quarter, too.
        let is_used_up = match self.budget.is_urgent {
            true => self.service.memory.is_exhausted(),
            false => self.service.memory.is_scarce(),
        };
        self.lacks_memory = is_used_up && has_long_reply(db, *op, body);
        self.lacks_memory
    }

    /// Returns false where the read is postponed and nothing was done.
    fn read(
        &mut self,
        db: &Database,
        watches: &mut WatchAccess<'_>,
        xid: Xid,
        op: OpCode,
        body: &[u8],
        at: Instant,
    ) -> bool {
        let zxid = db.last_processed();
        let state = &mut *self.state;
        // A ping's reply always has this xid. Source: FinalRequestProcessor.java processRequest.
        let xid = if op == OpCode::PING { PING_XID } else { xid };
        let sample = self.service.usage.sample(state);
        let is_exempt = is_set_watches(op) && state.is_reconnecting(at);
        let is_admitted = is_exempt || self.service.admit(self.connection, state, op, body);
        let reply_start = state.out.len();
        let mut reads = ReadContext {
            db,
            watches,
            budget: &mut self.budget,
            conn: self.connection.id,
            session: state.session,
            auth: &state.auth,
            skip_acl: self.service.settings.auth.skip_acl,
            limits: &self.service.settings.client.limits,
            has_set_watch: false,
            refused: None,
        };
        let measured = zk_metrics::sample(Site::Read);
        let frame = Frame::begin_reply(&mut state.out, xid, zxid, ErrorCode::OK);
        let answer = match is_admitted {
            true => reads.answer(op, body, &mut state.out),
            false => {
                METRICS.throttled_ops.add(1);
                Err(Refusal::Bare(ErrorCode::THROTTLED_OP))
            }
        };
        let has_set_watch = reads.has_set_watch;
        let is_long = matches!(answer, Ok(Answer::Long(_)));
        let is_over_limit =
            !is_admitted || matches!(answer, Err(Refusal::Bare(ErrorCode::QUOTA_EXCEEDED)));
        let refused = reads.refused.take();
        match answer {
            Err(Refusal::Postponed) => {
                frame.discard(&mut state.out);
                return false;
            }
            Ok(Answer::Restore(watches_lost)) => {
                frame.discard(&mut state.out);
                if !is_exempt {
                    self.service.charge(
                        self.connection,
                        &state.auth,
                        op,
                        body,
                        request_bytes(body),
                    );
                }
                state.watch_restore = Some(Box::new(WatchRestore {
                    xid,
                    op,
                    at,
                    watches: watches_lost,
                    may_have_more: body.len() >= SPLIT_WATCHES_BYTES_MIN,
                }));
                self.record_usage(
                    Some(Sample::start(1)),
                    op,
                    body,
                    one_request(request_bytes(body), false, false),
                );
                self.continue_watch_restore(db, watches);
                return true;
            }
            Ok(Answer::Long(write)) => {
                frame.discard(&mut state.out);
                let account = self.long_read_accounting(op, body, has_set_watch);
                self.begin_long_read(db.freeze(), xid, write, account);
            }
            Ok(Answer::Written) => frame.end(&mut state.out),
            Err(refusal) => end_refused(frame, &refusal, xid, zxid, &mut state.out),
        }
        if !is_long {
            let bytes = request_bytes(body) + self.state.out.len() - reply_start;
            if is_admitted {
                self.service.charge(self.connection, &self.state.auth, op, body, bytes);
            }
            if (sample.is_some() || bytes >= LARGE_BYTES) && op != OpCode::PING {
                self.record_usage(
                    sample,
                    op,
                    body,
                    one_request(bytes, has_set_watch, is_over_limit),
                );
            }
        }
        // The reply to a long read is not written yet.
        let reply_bytes = self.state.out.len().checked_sub(reply_start + FRAME_PREFIX);
        if let Some(bytes) = reply_bytes {
            RESPONSE_SIZES.add(bytes, measured.is_some());
        }
        if let Some(sample) = measured {
            record_read(sample, op, body, at, reply_bytes.unwrap_or(0));
        }
        if refused.is_some() {
            self.record_refusal(op, refused, ErrorCode::NO_AUTH);
        }
        if !is_admitted && is_set_watches(op) {
            // Clients ignore this error and would miss events.
            self.state.close(CloseReason::WatchesFull);
        }
        self.budget.spend(1);
        self.note_reply(zxid, xid, op, at);
        true
    }

    fn record_usage(&self, sample: Option<Sample>, op: OpCode, body: &[u8], counts: Counts) {
        self.service.usage.record(sample, op, counts, || {
            let path = paths_in_request(op, body).next().unwrap_or_default();
            (self.connection.usage_key(self.state), path)
        });
    }

    /// Returns a function that counts a long read, given the bytes of its reply.
    fn long_read_accounting(
        &self,
        op: OpCode,
        body: &[u8],
        has_set_watch: bool,
    ) -> impl FnOnce(Sample, usize) + Send + use<> {
        let (service, connection) = (self.service.weak_self.clone(), Arc::clone(self.connection));
        let (client, auth) = (connection.usage_key(self.state), Arc::clone(&self.state.auth));
        let body = body.to_vec();
        move |sample, reply_bytes| {
            let Some(service) = service.upgrade() else {
                return;
            };
            let bytes = request_bytes(&body) + reply_bytes;
            service.charge(&connection, &auth, op, &body, bytes);
            let path = paths_in_request(op, &body).next().unwrap_or_default();
            let counts = one_request(bytes, has_set_watch, false);
            service.usage.record(Some(sample), op, counts, || (client, path));
        }
    }

    /// Has a background thread write the reply from `view`.
    fn begin_long_read(
        &mut self,
        view: FrozenDatabase,
        xid: Xid,
        write: WriteBody,
        account: impl FnOnce(Sample, usize) + Send + 'static,
    ) {
        let Some(permit) = self.budget.permit.take() else {
            return;
        };
        let reply = move |out: &mut Writer| {
            let sample = Sample::start(1);
            let zxid = view.last_processed();
            let frame = Frame::begin_reply(out, xid, zxid, ErrorCode::OK);
            match write(&view, out) {
                Ok(()) => frame.end(out),
                Err(refusal) => end_refused(frame, &refusal, xid, zxid, out),
            }
            RESPONSE_SIZES.add(out.len().saturating_sub(FRAME_PREFIX), true);
            account(sample, out.len());
        };
        let state = &mut *self.state;
        let unfinished = LongReads::start(self.connection, permit, &mut state.out, reply);
        state.pending_replies.push_back(unfinished);
    }

    /// Sets the next watches of a reconnected client again.
    fn continue_watch_restore(&mut self, db: &Database, watches: &mut WatchAccess<'_>) {
        let Some(mut restoring) = self.state.watch_restore.take() else {
            return;
        };
        let (conn, lost) = (self.connection.id, &mut restoring.watches);
        let (before, sample) = (watches.lock().len(), Sample::start(1));
        let restored = restore_watches(db, watches, conn, lost, WATCHES_AT_ONCE);
        let counts =
            Counts { watches: (watches.lock().len() - before) as u64, ..Counts::default() };
        self.record_usage(Some(sample), restoring.op, &[], counts);
        let exceeds_limit = !self.state.is_reconnecting(restoring.at)
            && self.service.settings.client.limits.iter().any(|limit| {
                let count = watches.lock().len_in_subtree(conn, &limit.path);
                limit.watches_per_session.is_some_and(|max| count > max.get())
                    && limit.applies_to(&self.state.auth)
            });
        let err = match restored {
            Ok(_) if exceeds_limit => ErrorCode::QUOTA_EXCEEDED,
            Ok(missed) => {
                for event in missed {
                    self.state.write_event(&event);
                }
                if !lost.is_empty() {
                    self.state.watch_restore = Some(restoring);
                    self.budget.spend(ReadBudget::NODES);
                    return;
                }
                if lost.ends_at_null { ErrorCode::MARSHALLING_ERROR } else { ErrorCode::OK }
            }
            Err(WatchesFull) => ErrorCode::QUOTA_EXCEEDED,
        };
        let WatchRestore { xid, op, at, .. } = *restoring;
        // After a reconnect, the client asks for the events since its last reply, even if that was
        // an error. So its zxid must not advance until all its watches are restored.
        let zxid = if err == ErrorCode::QUOTA_EXCEEDED || restoring.may_have_more {
            let seen = restoring.watches.relative_zxid.min(db.last_processed());
            seen.max(self.state.info.last_zxid)
        } else {
            db.last_processed()
        };
        self.write_reply(zxid, xid, op, err, at);
        if err == ErrorCode::QUOTA_EXCEEDED {
            // Clients ignore this error and would miss events.
            tracing::warn!(peer = %self.connection.peer, session = %self.state.session,
                "closing a client's connection: its watches exceed watchMaxBytes, sessionWatchMaxBytes or watchesPerSession");
            self.state.close(CloseReason::WatchesFull);
        }
    }

    /// Answers a ping without the tree, which thousands of writes may keep locked.
    fn answer_ping(&mut self) {
        let xid = PING_XID;
        let state = &mut *self.state;
        let zxid = self.service.applied().max(state.newest_zxid);
        write_bare_reply(&mut state.out, xid, zxid, ErrorCode::OK);
        state.out_packets += 1;
        self.latency.add(1, Duration::ZERO);
        state.info.last_op = short_name(OpCode::PING);
        state.info.last_cxid = i64::from(xid.0);
        state.info.last_zxid = zxid;
        state.newest_zxid = zxid;
    }

    fn write_local_result(
        &mut self,
        db: &Database,
        xid: Xid,
        op: OpCode,
        err: ErrorCode,
        at: Instant,
    ) {
        self.write_reply(db.last_processed(), xid, op, err, at);
        if op == OpCode::CLOSE_SESSION {
            self.state.close(CloseReason::SessionClosed);
        }
    }

    fn write_reply(&mut self, zxid: Zxid, xid: Xid, op: OpCode, err: ErrorCode, at: Instant) {
        write_bare_reply(&mut self.state.out, xid, zxid, err);
        self.note_reply(zxid, xid, op, at);
    }

    fn note_reply(&mut self, zxid: Zxid, xid: Xid, op: OpCode, at: Instant) {
        let state = &mut *self.state;
        state.out_packets += 1;
        state.newest_zxid = state.newest_zxid.max(zxid);
        self.latency.add(1, self.now.duration_since(at));
        state.info.last_op = short_name(op);
        state.info.last_cxid = i64::from(xid.0);
        state.info.last_zxid = zxid;
    }

    fn enqueue_read(&mut self, xid: Xid, op: OpCode, body: Bytes, cost: usize) {
        if !self.service.request_throttle.reserve(body.len()) {
            self.refuse_large(body.len());
            return;
        }
        self.state.enqueue(Queued::Read { xid, op, body, at: self.now, cost });
    }

    fn enqueue_write(
        &mut self,
        serving: Option<Serving>,
        xid: Xid,
        op: OpCode,
        body: Bytes,
        permit: Option<Permit>,
        writes: &mut Vec<WriteRequest>,
    ) {
        if serving == Some(Serving::ReadOnly) {
            let state = &mut *self.state;
            // A read-only server queues no requests, so the reply is in order.
            let zxid = Zxid(state.info.last_zxid.0.max(0));
            state.out_packets += 1;
            if op == OpCode::CLOSE_SESSION {
                write_bare_reply(&mut state.out, xid, zxid, ErrorCode::OK);
                state.close(CloseReason::SessionClosed);
            } else {
                write_bare_reply(&mut state.out, xid, zxid, ErrorCode::NOT_READ_ONLY);
            }
            return;
        }
        if !self.service.request_throttle.reserve(body.len()) {
            self.refuse_large(body.len());
            return;
        }
        let state = &mut *self.state;
        if !state.has_passed_barrier && state.submitted == 0 && op != OpCode::SYNC {
            writes.push(state.barrier_sync(self.connection.id));
        }
        if !state.is_in_journal && !matches!(op, OpCode::SYNC | OpCode::CLOSE_SESSION) {
            self.service.add_to_journal(self.connection, state);
        }
        let number = state.next_number();
        let request =
            Request { session: state.session, xid, op, body, auth: Arc::clone(&state.auth) };
        let is_audited = op != OpCode::SYNC && self.service.audit_log().is_some();
        state.enqueue(Queued::Write {
            known: None,
            xid,
            op,
            number,
            at: self.now,
            len_bytes: request.body.len(),
            identity_bytes: state.identity_bytes,
            echo: (op == OpCode::SYNC).then(|| request.body.clone()),
            request: is_audited.then(|| Box::new(request.clone())),
        });
        self.service.stats.add_outstanding(1);
        writes.push(WriteRequest { conn: self.connection.id, number, request, permit });
    }

    /// Reports a request that this member has refused to the audit log.
    fn record_refusal(&self, op: OpCode, znode: Option<String>, err: ErrorCode) {
        if let Some(log) = self.service.audit_log() {
            let event = self.connection.audit_event(self.state);
            log.record([event.refused(op, znode, err)]);
        }
    }

    fn finish(self) {
        let Batch { service, state, latency, received, now, .. } = self;
        state.info.received += received;
        if received > 0 {
            service.stats.received(received);
            if let Some(sample) = zk_metrics::sample(Site::RequestBatch) {
                METRICS.read_commit_proc_issued.add_sample(sample, latency.count as f64);
                METRICS
                    .write_commit_proc_req_queued
                    .add_sample(sample, service.stats.outstanding() as f64);
                if !state.queue.is_empty() {
                    METRICS.requests_in_session_queue.add_sample(sample, state.queue.len() as f64);
                }
            }
        }
        state.note_answered(&latency, now);
        service.stats.answered(&latency);
    }
}

fn request_bytes(body: &[u8]) -> usize {
    FRAME_PREFIX + REQUEST_HEADER + body.len()
}

fn one_request(bytes: usize, has_set_watch: bool, is_refused: bool) -> Counts {
    Counts {
        requests: 1,
        bytes: bytes as u64,
        watches: has_set_watch.into(),
        time_ns: 0,
        refused: is_refused.into(),
    }
}

/// Ends the reply to a refused read.
fn end_refused(frame: Frame, refusal: &Refusal, xid: Xid, zxid: Zxid, out: &mut Writer) {
    match refusal {
        Refusal::WithBody(err) => frame.end_with_error(out, *err),
        Refusal::Bare(err) => {
            frame.discard(out);
            write_bare_reply(out, xid, zxid, *err);
        }
        Refusal::Postponed => frame.discard(out),
    }
}

impl ConnState {
    pub(super) fn note_answered(&mut self, batch: &Latency, now: Instant) {
        if batch.count == 0 {
            return;
        }
        let info = &mut self.info;
        info.latency.min_ms = if info.latency.count == 0 {
            batch.min_ms
        } else {
            info.latency.min_ms.min(batch.min_ms)
        };
        info.latency.max_ms = info.latency.max_ms.max(batch.max_ms);
        info.latency.count += batch.count;
        info.latency.total_ms += batch.total_ms;
        info.last_latency_ms = batch.max_ms;
        info.last_response = Some(now);
    }
}
