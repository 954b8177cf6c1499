//! Processes a connection's requests, as many at a time as one read of its socket returned.

mod queries;
mod read;
mod results;
mod turn;

pub(crate) use read::{answer_queued_pings, answer_reads_before_write};

use crate::admission::{
    NextRequest, OUTPUT_HIGH_WATER, ReadBudget, Requester, SMALL_BYTES, WaitState,
};
use crate::audit::path_in_request;
use crate::connection::{Barrier, CloseReason, Connection, Queued, Standing, Wait};
use crate::consensus::WriteRequest;
use crate::frontend::Frontend;
use crate::load::{LARGE_BYTES, one_request};
use crate::login;
use crate::replica::LazyWatches;
use crate::request::{
    AfterWatches, Class, ClientRequest, NextFrame, RequestBodies, after_watches, class_of_op,
    class_of_request, is_set_watches, needs_tree, next_frame,
};
use crate::serving::Serving;
use bytes::Bytes;
use parking_lot::RwLockReadGuard;
use queries::estimate_cost;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::OwnedSemaphorePermit;
use turn::Turn;
use zk_protocol::client::record::paths_in_request;
use zk_protocol::client::reply::PING_XID;
use zk_protocol::client::{ErrorCode, OpCode, keeper};
use zk_protocol::ids::Zxid;
use zk_protocol::txn::Request;
use zk_tree::Database;

/// Writes of one input for which memory is allocated in advance.
const RESERVED_WRITES_MAX: usize = 64;

/// A learner forwards the identities with each write, so more than these count against a rate.
const USUAL_IDENTITY_BYTES: usize = 1 << 10;

/// The limit on a request's operations times the bytes of its identities. Each operation may compare them all
/// with an ACL. With the usual identities, no request reaches it.
const CHECKED_BYTES_MAX: usize = 64 << 20;

/// Logins while the connection's lock is held once. The engine may wait for that lock.
pub(crate) const LOGINS_AT_ONCE: usize = 8;

/// The result of [`Frontend::serve`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Served {
    /// Bytes of the input that were processed.
    pub consumed: usize,
    /// Why requests are left in the input or in the queue.
    pub wait: Option<Wait>,
}

impl Frontend {
    /// Processes queued and newly read requests until a limit is reached.
    pub fn serve(
        &self,
        connection: &Arc<Connection>,
        input: &[u8],
        waiting: &mut WaitState,
    ) -> Served {
        let is_read_only = self.serving() == Some(Serving::ReadOnly);
        let now = Instant::now();
        // The database's lock comes before the connection's, so the need for it is checked first.
        let has_ready_work = connection.lock().has_ready_work();
        let bytes_max = self.config.client.jute_buffer_bytes_max;
        let wants_tree = has_ready_work
            || needs_tree(input, bytes_max, is_read_only, &mut waiting.next.is_malformed);
        let db = wants_tree.then(|| self.replica.read());
        let mut state = connection.lock();
        if self.admission.shares.is_outdated(&state) {
            self.admission.shares.assign(connection, &mut state);
        }
        let budget = ReadBudget::for_task(&self.admission.long_reads, waiting);
        let mut dispatcher = Dispatcher {
            turn: Turn::new(self, connection, &mut state, budget, now),
            db,
            watches: self.replica.lazy_watches(),
            input,
            consumed: 0,
            bodies: RequestBodies::default(),
            writes: Vec::new(),
            is_read_only,
        };

        dispatcher.serve_queue();
        let input_wait = dispatcher.serve_input(waiting).err();
        let wait = dispatcher.begin_wait(input_wait, waiting);
        dispatcher.turn.finish();
        if dispatcher.consumed > 0 {
            self.cover_requests(connection, dispatcher.turn.state);
        }

        // The engine needs these locks for the writes. The connection's lock stays: a connection
        // that takes over the session closes this one first, and so submits its writes later.
        dispatcher.unlock_tree();
        self.submit(dispatcher.writes);
        Served { consumed: dispatcher.consumed, wait }
    }
}

/// One call of [`Frontend::serve`].
struct Dispatcher<'a> {
    turn: Turn<'a>,
    /// Locked only if a read is expected.
    db: Option<RwLockReadGuard<'a, Database>>,
    watches: LazyWatches<'a>,
    input: &'a [u8],
    /// Where the current request begins.
    consumed: usize,
    bodies: RequestBodies,
    /// They are submitted together at the end.
    writes: Vec<WriteRequest>,
    is_read_only: bool,
}

impl<'a> Dispatcher<'a> {
    /// Continues with requests that earlier calls have accepted.
    fn serve_queue(&mut self) {
        if let Some(db) = &self.db {
            self.turn.continue_watch_restore(db, &mut self.watches);
            self.turn.answer_queued(db, &mut self.watches, OUTPUT_HIGH_WATER);
        }
    }

    /// Processes the complete requests of the input, until one has to wait.
    fn serve_input(&mut self, waiting: &mut WaitState) -> Result<(), Wait> {
        let frontend = self.turn.frontend;
        while self.turn.state.is_open()
            && let Some(request) = self.next_request()
        {
            if is_set_watches(request.op) && self.waits_for_login(waiting)? {
                break;
            }
            if self.turn.state.session.is_draining {
                return Err(Wait::Drain);
            }
            let Turn { connection, state, .. } = &mut self.turn;
            if state.standing == Standing::Newcomer
                && !frontend.admission.shares.admit_newcomer(connection, state, request.op)
            {
                break;
            }
            let from = Requester {
                connection: self.turn.connection,
                state: self.turn.state,
                budget: &self.turn.budget,
                db: self.db.as_deref(),
            };
            let served = frontend.admission.admit(request, &from, waiting).and_then(|permit| {
                let is_malformed = &mut waiting.next.is_malformed;
                let class = class_of_request(request, self.is_read_only, is_malformed);
                self.dispatch(request, class, permit)
            });
            if let Err(wait @ (Wait::Rate | Wait::Semaphore)) = served {
                self.keep_connected(request, wait, waiting);
            }
            served?;
            waiting.next = NextRequest::default();
            self.charge_rates(request);
            self.consumed += request.wire_bytes();
            self.turn.received += 1;
        }
        Ok(())
    }

    /// Keeps the client connected. Its pings wait behind the request, so it gets their replies in advance.
    #[cold]
    fn keep_connected(&mut self, request: ClientRequest<'_>, wait: Wait, waiting: &mut WaitState) {
        let (now, timeout) = (self.turn.now, self.turn.state.session.timeout());
        match waiting.next.ping_due {
            None if wait == Wait::Rate => self.turn.record_limited(request.op, request.body),
            None => {}
            // The client relies on its session from now on. The reply's zxid must overtake neither other
            // replies nor missed events.
            Some(due)
                if now >= due
                    && self.turn.frontend.has_lease(self.turn.state, now)
                    && self.turn.state.queue.is_empty()
                    && !is_set_watches(request.op) =>
            {
                self.turn.reply_without_tree(PING_XID, OpCode::PING, ErrorCode::OK);
            }
            Some(_) => return,
        }
        // The client may have been idle for a third of its timeout, and gives up after two thirds.
        waiting.next.ping_due = Some(now + timeout / 6);
    }

    #[inline]
    fn charge_rates(&self, request: ClientRequest<'_>) {
        let Turn { frontend, connection, state, .. } = &self.turn;
        let mut bytes = request.wire_bytes();
        if class_of_op(request.op) == Class::Write {
            bytes += state.identities.bytes.saturating_sub(USUAL_IDENTITY_BYTES);
        }
        frontend.admission.rates.charge_request(connection, state, request, bytes);
    }

    /// Whether a setWatches stays in the input until the end of a SASL login arrives, which then
    /// overtakes it. Rust's `zookeeper-client` sends them in this order, and would lose its watches.
    #[cold]
    fn waits_for_login(&self, waiting: &mut WaitState) -> Result<bool, Wait> {
        let Turn { frontend, connection, state, .. } = &self.turn;
        if !state.identities.sasl.as_ref().is_some_and(|login| login.awaits_response()) {
            return Ok(false);
        }
        let bytes_max = frontend.config.client.jute_buffer_bytes_max;
        let rest = &self.input[self.consumed..];
        match after_watches(rest, bytes_max) {
            AfterWatches::Incomplete
                if rest.len() > SMALL_BYTES && frontend.admission.memory.is_scarce(state) =>
            {
                Err(Wait::Memory)
            }
            AfterWatches::Incomplete => Ok(true),
            AfterWatches::Sasl(position) => {
                waiting.overtaking = Some(position);
                connection.wake();
                Err(Wait::NextTurn)
            }
            AfterWatches::Other => Ok(false),
        }
    }

    /// `None` if the next request is incomplete, or if it is invalid and the connection is closed.
    fn next_request(&mut self) -> Option<ClientRequest<'a>> {
        let (frontend, rest) = (self.turn.frontend, &self.input[self.consumed..]);
        let bytes_max = frontend.config.client.jute_buffer_bytes_max;
        match next_frame(rest, bytes_max) {
            NextFrame::Complete(frame) => {
                if let Some(request) = ClientRequest::parse(frame) {
                    return Some(request);
                }
            }
            NextFrame::Incomplete => return None,
            NextFrame::BadLength(len) => {
                tracing::warn!(peer = %self.turn.connection.peer, len, jute.maxbuffer = bytes_max,
                    "closing a client's connection: a request's length is negative or exceeds jute.maxbuffer");
            }
        }
        self.turn.state.close(CloseReason::BadPacket);
        None
    }

    /// Answers, queues or refuses a request. A read or login may still have to wait, without effect.
    fn dispatch(
        &mut self,
        request: ClientRequest<'_>,
        class: Class,
        permit: Option<OwnedSemaphorePermit>,
    ) -> Result<(), Wait> {
        let ClientRequest { xid, op, body } = request;
        let Turn { frontend, connection, state, .. } = &mut self.turn;
        match class {
            Class::Auth => {
                self.log_in(request)?;
                self.turn.frontend.admission.shares.assign(self.turn.connection, self.turn.state);
            }
            _ if !login::is_authenticated(state, &frontend.config.auth) => {
                let err = ErrorCode::SESSION_CLOSED_REQUIRE_SASL_AUTH;
                let refused =
                    || connection.audit_event(state).refused(op, path_in_request(op, body), err);
                frontend.audit.record(refused);
                login::refuse_unauthenticated(connection, state, xid);
            }
            Class::Read | Class::Write if has_too_many_checks(request, state.identities.bytes) => {
                frontend.report_limit(
                    state.session.id,
                    "the multi needs too many ACL checks; use fewer operations, or fewer identities on this connection",
                );
                self.turn.refuse(xid, op, ErrorCode::OVER_LIMIT);
            }
            Class::Read => self.read(request)?,
            Class::Write => self.write(request, permit),
            Class::Unknown => {
                state.output.write_bare_reply(xid, Zxid(-1), ErrorCode::UNIMPLEMENTED);
                state.close(CloseReason::BadPacket);
            }
        }
        Ok(())
    }

    /// Answers a read, or queues it behind the connection's outstanding writes.
    fn read(&mut self, request: ClientRequest<'_>) -> Result<(), Wait> {
        let ClientRequest { op, body, .. } = request;
        let queue = &self.turn.state.queue;
        // Restored watches only report changes, so they can precede a marker.
        let is_first = queue.is_empty() && (queue.barrier != Barrier::Marker || is_set_watches(op));
        let cost = match &self.db {
            // Without the tree, which thousands of writes may keep locked.
            _ if op == OpCode::PING && self.answers_ping_at_once() => {
                self.turn.reply_without_tree(PING_XID, op, ErrorCode::OK);
                return Ok(());
            }
            _ if op == OpCode::PING => 0,
            Some(db) if is_first => {
                return self.turn.read(db, &mut self.watches, request, self.turn.now);
            }
            Some(db) => estimate_cost(db, self.turn.state.identities.all(), op, body),
            None => {
                // The read is behind those that `needs_tree` checked, or behind a login, which
                // released the lock. Or it is a malformed write. Retry with the lock.
                self.turn.connection.wake();
                return Err(Wait::NextTurn);
            }
        };
        let body = match op {
            OpCode::PING => Bytes::new(),
            _ => self.copy_body(request, Class::Read),
        };
        let (xid, at) = (request.xid, self.turn.now);
        self.turn.state.queue.push(Queued::Read { xid, op, body, at, cost });
        Ok(())
    }

    /// Clients accept a ping's reply out of order (`ClientCnxn.java` readResponse), so it need not wait for
    /// an election or a slow write. Old ones do not, so it overtakes only what might make a client give up.
    fn answers_ping_at_once(&self) -> bool {
        let Turn { frontend, state, now, .. } = &self.turn;
        let is_slow =
            |first: &Queued| *now >= first.xid_op_and_arrival().2 + state.session.timeout() / 6;
        state.queue.first().is_none_or(is_slow) || frontend.serving().is_none()
    }

    /// Submits a write. [`Frontend::apply`] writes the reply.
    fn write(&mut self, request: ClientRequest<'_>, permit: Option<OwnedSemaphorePermit>) {
        let Turn { frontend, state, .. } = &mut self.turn;
        let bytes = request.wire_bytes();
        let sample = frontend.load.sample(&mut state.sampler);
        if self.is_read_only {
            self.refuse_read_only(request);
        } else if !frontend.announces_keeper_writes() && keeper::has_write(request.op, request.body)
        {
            let reason = "ClickHouse Keeper's writes need every voter to run Zabra";
            frontend.report_limit(state.session.id, reason);
            self.turn.refuse(request.xid, request.op, ErrorCode::UNIMPLEMENTED);
        } else {
            self.enqueue_write(request, permit);
        }
        if sample.is_some() || bytes >= LARGE_BYTES {
            let counts = one_request(bytes, false);
            self.turn.record_load(sample, request.op, request.body, counts);
        }
    }

    /// Adds a write to the connection's queue, and to the requests for the ensemble.
    fn enqueue_write(&mut self, request: ClientRequest<'_>, permit: Option<OwnedSemaphorePermit>) {
        let ClientRequest { xid, op, .. } = request;
        let following = self.input.len() - self.consumed - request.wire_bytes();
        if self.writes.is_empty() && following > 0 {
            // The other requests are probably writes of the same length.
            let others = following / request.wire_bytes();
            self.writes.reserve_exact(1 + others.min(RESERVED_WRITES_MAX));
        }
        let body = self.copy_body(request, Class::Write);
        let Turn { frontend, connection, state, now, .. } = &mut self.turn;
        if state.queue.needs_barrier() && op != OpCode::SYNC {
            self.writes.push(state.barrier_sync(connection.id));
        }
        if !state.identities.are_in_journal
            && !matches!(op, OpCode::SYNC | OpCode::CLOSE_SESSION)
            && let Some(journal) = &frontend.journal
        {
            journal.add(connection, state, frontend.replica.applied().max(state.session.marker));
        }
        let number = state.queue.next_number();
        let auth = Arc::clone(state.identities.for_writes());
        let request = Request { session: state.session.id, xid, op, body, auth };
        let queued = Queued::Write {
            known: None,
            xid,
            op,
            number,
            at: *now,
            identity_bytes: state.identities.bytes,
            request: Some(request.clone()),
            parts: permit,
        };
        state.queue.push(queued);
        frontend.admission.add_write(request.body.len());
        self.writes.push(WriteRequest { conn: connection.id, number, request, permit: None });
    }

    /// A read-only server queues no requests, so the reply is in order.
    fn refuse_read_only(&mut self, request: ClientRequest<'_>) {
        let state = &mut *self.turn.state;
        let zxid = Zxid(state.stats.last_zxid.0.max(0));
        if request.op == OpCode::CLOSE_SESSION {
            state.output.write_bare_reply(request.xid, zxid, ErrorCode::OK);
            state.close(CloseReason::SessionClosed);
        } else {
            state.output.write_bare_reply(request.xid, zxid, ErrorCode::NOT_READ_ONLY);
        }
    }

    fn log_in(&mut self, request: ClientRequest<'_>) -> Result<(), Wait> {
        // Hashing credentials takes long, and thousands of them may arrive at once.
        self.unlock_tree();
        let Turn { frontend, connection, state, budget, now, .. } = &mut self.turn;
        frontend.logins.admit(connection, state, *now)?;
        budget.spend(ReadBudget::NODES / LOGINS_AT_ONCE);
        let tenants = frontend.admission.shares.tenants();
        if let Some(login) = frontend.logins.process(
            &frontend.config.auth,
            tenants.as_deref(),
            connection,
            state,
            request,
        ) {
            frontend.audit.record_login(login, || connection.audit_event(state));
        }
        Ok(())
    }

    /// Returns why the connection waits now, and arranges for it to continue. `input_wait` is why the
    /// next request of the input waits.
    fn begin_wait(&mut self, input_wait: Option<Wait>, waiting: &mut WaitState) -> Option<Wait> {
        let Turn { frontend, connection, state, budget, lacks_memory, .. } = &mut self.turn;
        let admission = &frontend.admission;
        // Other connections may wait for a permit that this one could not use.
        drop(waiting.large_write.take());
        budget.continue_later(connection, state.share(), waiting);
        let queue_wait = match state.queue.is_first_ready() {
            true if *lacks_memory || admission.memory.is_scarce(state) => Some(Wait::Memory),
            // Reads that wait for space in the output are retried once some of it is sent.
            true => Some(Wait::Backlog),
            false => state.watch_restore.as_ref().map(|_| Wait::NextTurn),
        };
        admission.memory.keep_input(state, self.input, self.consumed, input_wait.max(queue_wait))
    }

    /// The body of the current request, for the queue.
    fn copy_body(&mut self, request: ClientRequest<'_>, class: Class) -> Bytes {
        let end = self.consumed + request.wire_bytes();
        self.bodies.copy(self.input, end - request.body.len()..end, class)
    }

    fn unlock_tree(&mut self) {
        self.watches.unlock();
        self.db = None;
    }
}

#[inline]
fn has_too_many_checks(request: ClientRequest<'_>, identity_bytes: usize) -> bool {
    identity_bytes > USUAL_IDENTITY_BYTES
        && matches!(request.op, OpCode::MULTI | OpCode::MULTI_READ)
        && paths_in_request(request.op, request.body).count() > CHECKED_BYTES_MAX / identity_bytes
}
