//! Limits the memory that all connections hold together: replies and events that clients have not
//! read, and requests that are incomplete or not answered yet.
//!
//! From three quarters of the limit on, long replies and requests wait, and short ones pass. To
//! free memory for those that wait, the server closes connections of slow clients. It also closes
//! waiting connections if their own requests hold that memory.

use super::Service;
use super::connection::{CloseReason, ConnState, Connection, Phase};
use super::registry::Registry;
use parking_lot::{Mutex, MutexGuard};
use std::cmp::Reverse;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use zk_protocol::client::OpCode;
use zk_protocol::client::reply::FRAME_PREFIX;
use zk_protocol::client::watches::WatchedRead;
use zk_protocol::jute::{Reader, Writer};
use zk_tree::Database;

/// Replies and requests up to this length never wait for memory.
const SMALL_BYTES: usize = 16 << 10;
/// Events up to this length may always be buffered for a client.
const EVENT_BYTES_MIN: usize = 4 << 10;
/// A client that takes longer than this to read or send one of the [`PARTS`] is slow: its
/// connection may be closed when others wait for memory.
const STALL_TIMEOUT: Duration = Duration::from_millis(500);
/// The memory held for a client is divided into this many parts. So a client may take up to ten
/// seconds for all of it.
const PARTS: usize = 20;
/// Minimum time between two checks of all connections.
const CHECK_INTERVAL_MS: u64 = 50;

/// The memory that all connections hold.
#[derive(Debug)]
pub struct ConnectionMemory {
    bytes_max: usize,
    held: AtomicUsize,
    /// Identities are limited for each connection and not counted in `held`.
    identities: AtomicUsize,
    closed: AtomicU64,
    started: Instant,
    checked_ms: AtomicU64,
}

impl ConnectionMemory {
    pub(super) fn new(bytes_max: usize) -> Self {
        ConnectionMemory {
            bytes_max,
            held: AtomicUsize::new(0),
            identities: AtomicUsize::new(0),
            closed: AtomicU64::new(0),
            started: Instant::now(),
            checked_ms: AtomicU64::new(0),
        }
    }

    /// Bytes that connections hold, without identities.
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        self.held.load(Ordering::Relaxed)
    }

    /// Bytes of the identities that clients have proven.
    #[must_use]
    pub fn identity_bytes(&self) -> usize {
        self.identities.load(Ordering::Relaxed)
    }

    /// Connections closed since the start because others needed the memory.
    #[must_use]
    pub fn closed_connections(&self) -> u64 {
        self.closed.load(Ordering::Relaxed)
    }

    /// Whether only short replies and requests may be added.
    pub(super) fn is_scarce(&self) -> bool {
        self.held_bytes() >= self.scarce_from_bytes()
    }

    fn scarce_from_bytes(&self) -> usize {
        self.bytes_max / 4 * 3
    }

    /// Whether the limit is exceeded, as by events, which can't wait.
    pub(super) fn is_exhausted(&self) -> bool {
        self.held_bytes() > self.bytes_max
    }

    /// Events that each connection may buffer while the limit is exceeded: an equal share, so that
    /// all together hold about twice the limit at most.
    pub(super) fn event_bytes_max(&self, connections: usize) -> usize {
        if self.is_exhausted() {
            (self.bytes_max / connections.max(1)).max(EVENT_BYTES_MIN)
        } else {
            usize::MAX
        }
    }

    /// Returns true to one caller when the next check of all connections is due.
    fn try_start_check(&self) -> bool {
        let now = u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX);
        let last = self.checked_ms.load(Ordering::Relaxed);
        now >= last + CHECK_INTERVAL_MS
            && self
                .checked_ms
                .compare_exchange(last, now, Ordering::Relaxed, Ordering::Relaxed)
                .is_ok()
    }
}

/// Replaces `before` by `now` in a sum.
fn adjust(sum: &AtomicUsize, before: usize, now: usize) {
    if now >= before {
        sum.fetch_add(now - before, Ordering::Relaxed);
    } else {
        sum.fetch_sub(before - now, Ordering::Relaxed);
    }
}

/// A connection's state behind its lock. Unlocking it updates the [`ConnectionMemory`].
#[derive(Debug)]
pub struct AccountedMutex {
    state: Mutex<ConnState>,
    memory: Arc<ConnectionMemory>,
}

impl AccountedMutex {
    pub(super) fn new(memory: Arc<ConnectionMemory>, state: ConnState) -> Self {
        AccountedMutex { state: Mutex::new(state), memory }
    }

    pub fn lock(&self) -> StateGuard<'_> {
        StateGuard { state: self.state.lock(), memory: &self.memory }
    }
}

impl Drop for AccountedMutex {
    fn drop(&mut self) {
        let state = self.state.get_mut();
        adjust(&self.memory.held, state.accounted_bytes, 0);
        adjust(&self.memory.identities, state.accounted_identity_bytes, 0);
    }
}

pub struct StateGuard<'a> {
    state: MutexGuard<'a, ConnState>,
    memory: &'a ConnectionMemory,
}

impl Deref for StateGuard<'_> {
    type Target = ConnState;

    fn deref(&self) -> &ConnState {
        &self.state
    }
}

impl DerefMut for StateGuard<'_> {
    fn deref_mut(&mut self) -> &mut ConnState {
        &mut self.state
    }
}

impl Drop for StateGuard<'_> {
    fn drop(&mut self) {
        let state = &mut *self.state;
        let (before, now) = (state.accounted_bytes, state.held_bytes());
        if before != now {
            let waits = state.stalled_bytes() > 0;
            if waits && !state.waits_for_client {
                state.restart_stall_timer();
            }
            state.waits_for_client = waits;
            adjust(&self.memory.held, before, now);
            state.accounted_bytes = now;
        }
        let (before, now) = (state.accounted_identity_bytes, state.identity_bytes);
        if before != now {
            adjust(&self.memory.identities, before, now);
            state.accounted_identity_bytes = now;
        }
    }
}

impl ConnState {
    fn held_bytes(&self) -> usize {
        self.unsent_bytes() + self.queued_bytes + self.input_bytes
    }

    /// Bytes that are held until the client reads or sends more.
    fn stalled_bytes(&self) -> usize {
        let unfinished = if self.has_partial_request { self.input_bytes } else { 0 };
        self.unsent_bytes() + unfinished
    }

    fn restart_stall_timer(&mut self) {
        self.stall_timer_started = Instant::now();
        self.progress_bytes = 0;
    }

    /// Notes bytes that the client has read, or sent of an incomplete request. Only a whole part
    /// restarts the stall timer, so that a few bytes now and then don't keep a connection open.
    pub fn note_progress(&mut self, bytes: usize) {
        self.progress_bytes += bytes;
        if self.progress_bytes >= self.stalled_bytes() / PARTS {
            self.restart_stall_timer();
        }
    }

    /// Notes the length of the input and of its processed part. Call it before
    /// [`ConnState::note_remaining_input`].
    pub(super) fn note_received(&mut self, input_bytes: usize, consumed_bytes: usize) {
        if self.has_partial_request {
            self.note_progress(input_bytes.saturating_sub(self.received_bytes));
            self.has_partial_request = consumed_bytes == 0;
        }
    }

    /// Notes the rest of the input: waiting requests, or the beginning of a request, which counts
    /// with its full length from now on. Returns false if a long request must wait for memory; one
    /// that is already being received never does.
    pub(super) fn note_remaining_input(
        &mut self,
        rest: &[u8],
        waits: bool,
        memory: &ConnectionMemory,
    ) -> bool {
        let has_begun = self.has_partial_request && self.input_bytes > SMALL_BYTES;
        self.has_partial_request = !waits && !rest.is_empty();
        self.input_bytes = rest.len();
        self.received_bytes = rest.len();
        let Some((prefix, _)) = rest.split_first_chunk::<FRAME_PREFIX>() else {
            return true;
        };
        let announced = usize::try_from(i32::from_be_bytes(*prefix)).unwrap_or(0);
        if waits || announced <= SMALL_BYTES {
            return true;
        }
        if memory.is_scarce() && !has_begun {
            // The client waits for the server, not the server for the client.
            self.has_partial_request = false;
            return false;
        }
        self.input_bytes = rest.len().max(announced);
        true
    }

    /// Frees the buffers of a closed connection that sends nothing more.
    pub(super) fn clear_buffers(&mut self) {
        self.out = Writer::new();
        self.pending_replies.clear();
        self.watch_restore = None;
        self.sending_bytes = 0;
        self.input_bytes = 0;
    }
}

/// Whether the reply to a read may be long.
pub(super) fn has_long_reply(db: &Database, op: OpCode, body: &[u8]) -> bool {
    /// Typical length of a child's name in a list, with its prefix.
    const CHILD_BYTES: usize = 16;
    let node = || {
        let request = WatchedRead::read(&mut Reader::new(body)).ok()?;
        db.tree.get(&request.path)
    };
    match op {
        OpCode::GET_DATA => {
            let data = node().and_then(|node| node.data());
            data.is_some_and(|data| data.len() > SMALL_BYTES)
        }
        OpCode::GET_CHILDREN | OpCode::GET_CHILDREN2 => {
            node().is_some_and(|node| node.num_children() > SMALL_BYTES / CHILD_BYTES)
        }
        OpCode::MULTI_READ | OpCode::GET_EPHEMERALS | OpCode::GET_ACL => true,
        _ => false,
    }
}

impl Service {
    /// Closes connections of slow clients if memory is scarce.
    pub fn free_memory(&self) {
        if self.memory.is_scarce() && self.memory.try_start_check() {
            let registry = self.registry.lock();
            self.close_stalled(&registry);
            self.close_deadlocked(&registry);
        }
    }

    /// Closes connections of slow clients if the limit is exceeded.
    pub(super) fn free_memory_for_events(&self, registry: &Registry) {
        if self.memory.is_exhausted() && self.memory.try_start_check() {
            self.close_stalled(registry);
        }
    }

    /// Closes connections of slow clients until half of the limit is free. Those that hold the most
    /// for the longest time are closed first.
    fn close_stalled(&self, registry: &Registry) {
        let now = Instant::now();
        let stalled = registry.all().filter_map(|connection| {
            let state = connection.state.lock();
            let bytes = state.stalled_bytes();
            let since = now.saturating_duration_since(state.stall_timer_started);
            let counts = state.phase != Phase::Closed && bytes > 0 && since >= STALL_TIMEOUT;
            counts.then(|| (since.as_millis() * bytes as u128, connection))
        });
        let mut stalled: Vec<(u128, &Arc<Connection>)> = stalled.collect();
        stalled.sort_unstable_by_key(|(weight, _)| Reverse(*weight));
        let bytes_max = self.memory.bytes_max;
        for (_, connection) in stalled {
            if self.memory.held_bytes() <= bytes_max / 2 {
                return;
            }
            let state = connection.state.lock();
            tracing::warn!(peer = %connection.peer, session = %state.session,
                bytes = state.stalled_bytes(), connectionMemoryMaxBytes = bytes_max,
                "closing a client's connection: it reads or sends too slowly, and others need the memory");
            self.close_for_memory(connection, state, CloseReason::SlowReader);
        }
    }

    /// If the requests that wait for memory keep it scarce by themselves, none would ever continue.
    /// Then this closes the connections with most of them, until they hold half of the limit.
    fn close_deadlocked(&self, registry: &Registry) {
        let waiting = registry.all().filter_map(|connection| {
            let state = connection.state.lock();
            let waits = state.phase != Phase::Closed && state.waits_for_memory;
            waits.then(|| (state.queued_bytes + state.input_bytes, connection))
        });
        let mut waiting: Vec<_> = waiting.collect();
        let mut waiting_bytes: usize = waiting.iter().map(|(bytes, _)| bytes).sum();
        if waiting_bytes < self.memory.scarce_from_bytes() {
            return;
        }
        waiting.sort_unstable_by_key(|(bytes, _)| *bytes);
        let bytes_max = self.memory.bytes_max;
        while waiting_bytes > bytes_max / 2
            && let Some((bytes, connection)) = waiting.pop()
        {
            waiting_bytes -= bytes;
            let state = connection.state.lock();
            tracing::warn!(peer = %connection.peer, session = %state.session,
                bytes, connectionMemoryMaxBytes = bytes_max,
                "closing a client's connection: waiting requests hold the memory that they wait for");
            self.close_for_memory(connection, state, CloseReason::Overloaded);
        }
    }

    fn close_for_memory(
        &self,
        connection: &Connection,
        mut state: StateGuard<'_>,
        reason: CloseReason,
    ) {
        state.close(reason);
        state.clear_buffers();
        drop(state);
        connection.wake();
        self.memory.closed.fetch_add(1, Ordering::Relaxed);
    }
}
