//! The state of a client's connection that its task shares with the rest of the server.

use super::WriteRequest;
use super::arrivals::Arrivals;
use super::long_reads::Permit;
use super::memory::{AccountedMutex, ConnectionMemory};
use super::rate_limits::ConnectionRates;
use super::stats::Latency;
use crate::load::Sampler;
use atomic_waker::AtomicWaker;
use bytes::Bytes;
use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::mem;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak, mpsc};
use std::time::{Duration, Instant, SystemTime};
use zk_auth::digest_md5::Exchange;
use zk_metrics::METRICS;
use zk_protocol::client::reply::{Frame, NOTIFICATION_XID};
use zk_protocol::client::watches::SetWatches;
use zk_protocol::client::{ErrorCode, Id, OpCode};
use zk_protocol::ids::{ConnId, SessionId, Xid, Zxid};
use zk_protocol::jute::Writer;
use zk_protocol::txn::{Request, TxnHeader};
use zk_tree::WatchEvent;

/// Bytes of capacity that an idle connection's buffers may keep.
pub const IDLE_CAPACITY: usize = 4 << 10;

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
    /// The watches that the client restores exceed their limit.
    WatchesFull,
    /// The outstanding large requests would exceed largeRequestMaxBytes.
    LargeRequestLimit,
    /// Too many connections.
    TooManyConnections,
    /// Too many sessions were opened in a short time.
    RateLimited,
    /// More long reads or waiting requests than the server can process.
    Overloaded,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The connect request has not arrived, or waits until the member is ready for it.
    New,
    /// The session is being created or validated; nothing is read from the connection meanwhile.
    Opening,
    /// Requests are served.
    Open,
    /// No more requests are served; buffered output may still be sent.
    Closed,
}

/// A request that waits for its turn.
#[derive(Debug)]
pub enum Queued {
    /// A write or sync that the ensemble processes.
    Write {
        xid: Xid,
        op: OpCode,
        /// See [`WriteRequest::number`]. 0 for a refused request, which counts as outstanding only
        /// for its connection.
        number: u64,
        at: Instant,
        /// The path that a sync's reply repeats.
        echo: Option<Bytes>,
        /// Length of the request's body, which is held here or by the ensemble.
        len_bytes: usize,
        /// The connection's identities, which a follower copies into every write that it forwards.
        identity_bytes: usize,
        /// The result of a request that the ensemble does not process.
        known: Option<ErrorCode>,
        /// What the audit log needs, if it is on.
        request: Option<Box<Request>>,
    },
    /// A read behind a write.
    Read {
        xid: Xid,
        op: OpCode,
        body: Bytes,
        at: Instant,
        /// See [`super::reads::estimate_cost`].
        cost: usize,
    },
}

impl Queued {
    pub fn len_bytes(&self) -> usize {
        match self {
            Queued::Write { len_bytes, .. } => *len_bytes,
            Queued::Read { body, .. } => body.len(),
        }
    }

    pub fn xid_op_and_arrival(&self) -> (Xid, OpCode, Instant) {
        let (Queued::Write { xid, op, at, .. } | Queued::Read { xid, op, at, .. }) = *self;
        (xid, op, at)
    }

    /// Bytes that count towards the limits on memory.
    pub fn held_bytes(&self) -> usize {
        match self {
            Queued::Write { identity_bytes, .. } => self.len_bytes() + identity_bytes,
            Queued::Read { .. } => self.len_bytes(),
        }
    }

    fn read_cost(&self) -> usize {
        match self {
            Queued::Write { .. } => 0,
            Queued::Read { cost, .. } => *cost,
        }
    }

    /// Takes the request for the audit log.
    pub fn take_request(&mut self) -> Option<Box<Request>> {
        match self {
            Queued::Write { request, .. } => request.take(),
            Queued::Read { .. } => None,
        }
    }
}

/// Whether the first request of a queue can be answered now.
pub(super) fn is_ready(first: Option<&Queued>) -> bool {
    match first {
        Some(Queued::Read { .. }) => true,
        Some(Queued::Write { known, .. }) => known.is_some(),
        None => false,
    }
}

/// A reply that a background thread is writing.
#[derive(Debug)]
pub struct PendingReply {
    pub preceding_output: Writer,
    /// The complete packet, once it is written.
    pub reply: mpsc::Receiver<Vec<u8>>,
    /// Length of `reply`, 0 until it is written.
    pub reply_bytes: Arc<AtomicUsize>,
}

impl PendingReply {
    fn bytes(&self) -> usize {
        self.preceding_output.len() + self.reply_bytes.load(Ordering::Relaxed)
    }
}

/// Watches of a reconnected client that are not restored yet.
#[derive(Debug)]
pub struct WatchRestore {
    pub xid: Xid,
    pub op: OpCode,
    pub at: Instant,
    pub watches: SetWatches,
    /// The request is so long that the client may have split its watches.
    pub may_have_more: bool,
}

/// The part of a connection that is behind its lock.
#[derive(Debug)]
pub struct ConnState {
    pub phase: Phase,
    /// Replies and events in the order of sending, after those in `pending_replies`.
    pub out: Writer,
    pub pending_replies: VecDeque<PendingReply>,
    pub watch_restore: Option<Box<WatchRestore>>,
    pub long_read_permit: Option<Permit>,
    pub large_write_permit: Option<Permit>,
    /// Packets in `out`.
    pub out_packets: u64,
    /// In the client's order. Change it only by methods that also update the two sums below.
    pub queue: VecDeque<Queued>,
    /// The sum of [`Queued::held_bytes`] in `queue`.
    pub queued_bytes: usize,
    /// The sum of the costs of the reads in `queue`, in nodes.
    pub(super) queued_read_cost: usize,
    /// Writes and syncs submitted so far.
    pub submitted: u64,
    /// Whether a sync has returned since this connection resumed its session; always true for a new
    /// session. Until then, a transaction may answer a request of the session's former connection.
    /// See [`ConnState::barrier_sync`].
    pub has_passed_barrier: bool,
    /// When the session was opened on this connection; until then, when the client connected.
    pub opened_at: Instant,
    /// The session existed before this connection.
    pub(super) is_resumed: bool,
    /// Arrival times of the input that waits at the request throttle.
    pub arrivals: Arrivals,
    /// The newest zxid sent to the client. A ping's reply must not have an older one: some clients
    /// take the last zxid that they read for the newest that they have seen.
    pub newest_zxid: Zxid,
    pub session: SessionId,
    pub timeout_ms: i32,
    /// Whether the client knows of read-only servers: the connect response then has the flag.
    pub supports_read_only: bool,
    pub is_on_secure_port: bool,
    pub auth: Arc<[Id]>,
    /// Memory that `auth` takes; 0 while it has only the client's address.
    pub identity_bytes: usize,
    /// The SASL login in progress.
    pub sasl: Option<Box<Exchange>>,
    pub close: Option<CloseReason>,
    /// Bytes of output that the task is writing to the socket. They are no longer in `out`.
    pub sending_bytes: usize,
    /// Input that is kept besides `queue`. A large incomplete request counts with its full length.
    pub input_bytes: usize,
    /// The input that is kept is the beginning of a request.
    pub has_partial_request: bool,
    /// What [`ConnectionMemory::held_bytes`] includes for this connection.
    pub accounted_bytes: usize,
    /// What [`ConnectionMemory::identity_bytes`] includes for this connection.
    pub accounted_identity_bytes: usize,
    /// See [`ConnState::note_progress`].
    pub stall_timer_started: Instant,
    /// Bytes that the client has read or sent since then.
    pub progress_bytes: usize,
    /// Memory is held until the client reads or sends more.
    pub waits_for_client: bool,
    /// A long reply or request waits until other connections use less memory.
    pub waits_for_memory: bool,
    /// The task does not read from the socket, and resumes only after a wake-up.
    pub is_held_back: bool,
    /// How much of the incomplete request had arrived when it was last checked.
    pub received_bytes: usize,
    pub is_in_wake_list: bool,
    /// Whether the session journal has this connection with its current identities.
    pub(super) is_in_journal: bool,
    pub(super) sampler: Sampler,
    pub info: ConnInfo,
}

/// Statistics for `cons` and `stat`.
#[derive(Debug, Clone)]
pub struct ConnInfo {
    pub received: u64,
    pub sent: u64,
    pub latency: Latency,
    pub last_op: &'static str,
    pub last_cxid: i64,
    pub last_zxid: Zxid,
    pub last_latency_ms: u64,
    pub last_response: Option<Instant>,
}

impl Default for ConnInfo {
    fn default() -> Self {
        ConnInfo {
            received: 0,
            sent: 0,
            latency: Latency::default(),
            last_op: "NA",
            last_cxid: -1,
            last_zxid: Zxid(-1),
            last_latency_ms: 0,
            last_response: None,
        }
    }
}

/// A socket that does not block.
pub trait TryWrite: fmt::Debug + Send + Sync {
    /// Writes as much as the socket accepts now.
    fn try_write(&self, bytes: &[u8]) -> io::Result<usize>;
}

/// A connection. Its task owns the socket; all others append to `state.out`, and call
/// [`Connection::send_or_wake`].
#[derive(Debug)]
pub struct Connection {
    pub id: ConnId,
    pub peer: SocketAddr,
    pub established: SystemTime,
    pub state: AccountedMutex,
    pub waker: AtomicWaker,
    pub(super) rates: ConnectionRates,
    /// Not set for connections with TLS.
    socket: OnceLock<Weak<dyn TryWrite>>,
    /// The task has something to send, serve or close.
    pub signalled: AtomicBool,
    /// Whether the session was active since the last call of [`super::Service::drain_touched`].
    was_active: AtomicBool,
    pub waits_at_throttle: AtomicBool,
    /// The throttle has woken the connection, which may submit a write now.
    pub is_admitted: AtomicBool,
    /// The connection waits for a long read or a permit. It is not read from meanwhile, so the
    /// client's silence does not count.
    waits_for_server: AtomicBool,
}

impl Connection {
    pub fn new(id: ConnId, peer: SocketAddr, memory: &Arc<ConnectionMemory>) -> Self {
        Connection {
            id,
            peer,
            established: SystemTime::now(),
            state: AccountedMutex::new(
                Arc::clone(memory),
                ConnState {
                    phase: Phase::New,
                    out: Writer::new(),
                    pending_replies: VecDeque::new(),
                    watch_restore: None,
                    long_read_permit: None,
                    large_write_permit: None,
                    out_packets: 0,
                    queue: VecDeque::new(),
                    queued_bytes: 0,
                    queued_read_cost: 0,
                    submitted: 0,
                    has_passed_barrier: false,
                    opened_at: Instant::now(),
                    is_resumed: false,
                    arrivals: Arrivals::default(),
                    newest_zxid: Zxid::ZERO,
                    session: SessionId(0),
                    timeout_ms: 0,
                    supports_read_only: false,
                    is_on_secure_port: false,
                    auth: Arc::from([Id::new("ip", super::auth::host_address(peer.ip()))]),
                    identity_bytes: 0,
                    sasl: None,
                    close: None,
                    sending_bytes: 0,
                    input_bytes: 0,
                    has_partial_request: false,
                    accounted_bytes: 0,
                    accounted_identity_bytes: 0,
                    stall_timer_started: Instant::now(),
                    progress_bytes: 0,
                    waits_for_client: false,
                    waits_for_memory: false,
                    is_held_back: false,
                    received_bytes: 0,
                    is_in_wake_list: false,
                    is_in_journal: false,
                    sampler: Sampler::new(id.0),
                    info: ConnInfo::default(),
                },
            ),
            waker: AtomicWaker::new(),
            rates: ConnectionRates::default(),
            socket: OnceLock::new(),
            signalled: AtomicBool::new(false),
            was_active: AtomicBool::new(false),
            waits_at_throttle: AtomicBool::new(false),
            is_admitted: AtomicBool::new(false),
            waits_for_server: AtomicBool::new(false),
        }
    }

    /// Whether the first request in the queue can be answered now, or watches are being restored.
    pub fn has_ready_reads(&self) -> bool {
        let state = self.state.lock();
        is_ready(state.queue.front()) || state.watch_restore.is_some()
    }

    /// Lets [`Connection::send_or_wake`] write to the socket. Only the first call counts.
    pub fn set_socket(&self, socket: Weak<impl TryWrite + 'static>) {
        let _already_set = self.socket.set(socket);
    }

    /// Sends the output on the caller's thread if the task would do nothing else: waking the task
    /// takes several times as long. Returns the number of packets sent.
    pub fn send_or_wake(&self) -> u64 {
        if let Some(socket) = self.socket.get().and_then(Weak::upgrade)
            && let Some(packets) = self.state.lock().try_send(&*socket)
        {
            return packets;
        }
        self.wake();
        0
    }

    pub fn wake(&self) {
        self.signalled.store(true, Ordering::Release);
        self.waker.wake();
    }

    /// Records activity of the session for the next report.
    pub fn note_activity(&self) {
        self.was_active.store(true, Ordering::SeqCst);
    }

    /// Whether the session was active since the last call, or its connection was not read from.
    pub fn take_activity(&self) -> bool {
        // Read first, because the task notes activity before it ends the wait.
        let waits = self.waits_for_server();
        self.was_active.swap(false, Ordering::SeqCst) || waits
    }

    pub fn waits_for_server(&self) -> bool {
        self.waits_for_server.load(Ordering::SeqCst)
    }

    pub fn set_waits_for_server(&self, waits: bool) {
        self.waits_for_server.store(waits, Ordering::SeqCst);
    }

    /// Closes the connection once the buffered output is sent.
    pub fn close(&self, reason: CloseReason) {
        self.state.lock().close(reason);
        self.wake();
    }
}

impl ConnState {
    /// Closes the connection once `out` is sent. The first reason stays.
    pub fn close(&mut self, reason: CloseReason) {
        if self.phase != Phase::Closed {
            match (reason, self.phase) {
                (CloseReason::ClientGone, _) => METRICS.connection_drop_count.add(1),
                (CloseReason::TimedOut, Phase::New | Phase::Opening) => {
                    METRICS.sessionless_connections_expired.add(1)
                }
                _ => {}
            }
            self.phase = Phase::Closed;
            self.close = Some(reason);
        }
    }

    /// Whether limits don't apply to setWatches. A session must get its watches back even if a
    /// limit was lowered. Some clients send other requests first, so only the time decides.
    pub(super) fn is_reconnecting(&self, now: Instant) -> bool {
        let timeout = Duration::from_millis(self.timeout_ms.unsigned_abs().into());
        self.is_resumed && now < self.opened_at + timeout
    }

    pub fn enqueue(&mut self, queued: Queued) {
        self.queued_bytes += queued.held_bytes();
        self.queued_read_cost += queued.read_cost();
        self.queue.push_back(queued);
    }

    /// Removes the first request. Pass it to [`super::Service::note_finished`] or put it back.
    pub fn dequeue(&mut self) -> Option<Queued> {
        let queued = self.queue.pop_front()?;
        self.queued_bytes -= queued.held_bytes();
        self.queued_read_cost -= queued.read_cost();
        Some(queued)
    }

    pub fn dequeue_if(&mut self, wanted: bool) -> Option<Queued> {
        if wanted { self.dequeue() } else { None }
    }

    pub fn next_number(&mut self) -> u64 {
        self.submitted += 1;
        self.submitted
    }

    /// A sync that no client waits for. It returns after the transactions of all earlier requests.
    pub fn barrier_sync(&mut self, conn: ConnId) -> WriteRequest {
        WriteRequest {
            conn,
            number: self.next_number(),
            request: Request::internal(self.session, OpCode::SYNC, Bytes::new()),
            permit: None,
        }
    }

    /// Whether the transaction can be the result of the first request in the queue.
    pub fn expects(&self, header: &TxnHeader) -> bool {
        let Some(Queued::Write { xid, op, known: None, .. }) = self.queue.front() else {
            return false;
        };
        match header.op {
            // The session ended as requested, by this or another request.
            OpCode::CLOSE_SESSION => *op == OpCode::CLOSE_SESSION,
            // A closeSession is never refused, and a sync has no transaction.
            OpCode::ERROR if matches!(*op, OpCode::CLOSE_SESSION | OpCode::SYNC) => false,
            OpCode::ERROR => header.cxid == *xid,
            made => header.cxid == *xid && made == *op,
        }
    }

    pub fn put_back(&mut self, queued: Queued) {
        self.queued_bytes += queued.held_bytes();
        self.queued_read_cost += queued.read_cost();
        self.queue.push_front(queued);
    }

    /// Takes the output that can be sent now. `spare` is an empty buffer to reuse.
    pub fn take_output(&mut self, spare: Vec<u8>) -> Option<Vec<u8>> {
        if let Some(first) = self.pending_replies.front_mut() {
            if !first.preceding_output.is_empty() {
                return Some(mem::take(&mut first.preceding_output).into_vec());
            }
            let reply = match first.reply.try_recv() {
                Ok(reply) => Some(reply),
                Err(mpsc::TryRecvError::Empty) => return None,
                Err(mpsc::TryRecvError::Disconnected) => {
                    self.close(CloseReason::Overloaded);
                    None
                }
            };
            self.pending_replies.pop_front();
            return reply;
        }
        if self.out.is_empty() && spare.capacity() == 0 {
            // Keep its buffer for the next replies.
            return None;
        }
        let out = mem::replace(&mut self.out, Writer::append_to(spare));
        (!out.is_empty()).then(|| out.into_vec())
    }

    /// Sends all output, unless something else is waiting, too. Returns the number of packets sent,
    /// `None` if the task has to continue.
    fn try_send(&mut self, socket: &dyn TryWrite) -> Option<u64> {
        let is_only_output = self.phase == Phase::Open
            && self.sending_bytes == 0
            && self.input_bytes == 0
            && !self.is_held_back
            && self.queue.is_empty()
            && self.pending_replies.is_empty()
            && self.watch_restore.is_none();
        if !is_only_output {
            return None;
        }
        let mut output = mem::take(&mut self.out).into_vec();
        // The task gets the same error.
        let written = socket.try_write(&output).unwrap_or(0);
        METRICS.response_bytes.add(written);
        output.drain(..written);
        output.shrink_to(IDLE_CAPACITY);
        self.out = Writer::append_to(output);
        if !self.out.is_empty() {
            return None;
        }
        let packets = mem::take(&mut self.out_packets);
        self.info.sent += packets;
        Some(packets)
    }

    pub fn outstanding(&self) -> usize {
        self.queue.len()
    }

    /// Appends a watch event: type, the state `SyncConnected` (3), path.
    pub fn write_event(&mut self, event: &WatchEvent) {
        let start = self.out.len();
        let frame = Frame::begin_reply(&mut self.out, NOTIFICATION_XID, event.zxid, ErrorCode::OK);
        self.out.int(event.kind as i32);
        self.out.int(3);
        self.out.string(&event.path);
        frame.end(&mut self.out);
        METRICS.watch_bytes.add(self.out.len() - start);
        self.out_packets += 1;
        self.newest_zxid = self.newest_zxid.max(event.zxid);
    }

    pub fn unsent_bytes(&self) -> usize {
        let unfinished = self.pending_replies.iter().map(PendingReply::bytes);
        self.out.len() + self.sending_bytes + unfinished.sum::<usize>()
    }

    /// Whether too much output is buffered. Output that is being sent does not count: a single
    /// reply may have any size, and a slow client may still be reading it.
    pub fn exceeds_output_limit(&self, bytes_max: usize) -> bool {
        self.out.len() > bytes_max
    }
}
