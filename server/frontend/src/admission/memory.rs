//! Limits the memory that all connections hold together: replies and events that clients have not
//! read, and requests that are incomplete or not answered yet.
//!
//! From three quarters of the limit on, long replies and requests wait, and short ones pass. To
//! free memory for those that wait, the server closes connections of slow clients. It also closes
//! waiting connections if their own requests hold that memory.

use crate::connection::{CloseReason, ConnState, Connection, MemoryUse, StateGuard, Wait};
use crate::connections::{Connections, Registry};
use crate::request::announced_length;
use std::cmp::Reverse;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use zk_protocol::client::OpCode;
use zk_protocol::client::watches::WatchedRead;
use zk_protocol::jute::Reader;
use zk_tree::Database;

/// Replies and requests up to this length never wait for memory.
const SMALL_BYTES: usize = 16 << 10;
/// Events up to this length may always be buffered for a client.
const EVENT_BYTES_MIN: usize = 4 << 10;
/// A client that takes longer than this to read or send a twentieth of its bytes is slow: its
/// connection may be closed when others wait for memory. So it may take ten seconds for all.
const STALL_TIMEOUT: Duration = Duration::from_millis(500);
/// Minimum time between two checks of all connections.
const CHECK_INTERVAL_MS: u64 = 50;

/// The memory that all connections hold, and its limit.
#[derive(Debug)]
pub struct MemoryLimit {
    used: Arc<MemoryUse>,
    bytes_max: usize,
    output_bytes_max: usize,
    closed: AtomicU64,
    started: Instant,
    checked_ms: AtomicU64,
}

impl MemoryLimit {
    pub(super) fn new(bytes_max: usize, output_bytes_max: usize) -> Self {
        MemoryLimit {
            used: Arc::default(),
            bytes_max,
            output_bytes_max,
            closed: AtomicU64::new(0),
            started: Instant::now(),
            checked_ms: AtomicU64::new(0),
        }
    }

    /// Where a new connection counts its memory.
    pub(super) fn counter(&self) -> Arc<MemoryUse> {
        Arc::clone(&self.used)
    }

    /// Bytes that connections hold, without identities.
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        self.used.held_bytes()
    }

    /// Bytes of the identities that clients have proven.
    #[must_use]
    pub fn identity_bytes(&self) -> usize {
        self.used.identity_bytes()
    }

    /// Connections closed since the start because others needed the memory.
    #[must_use]
    pub fn closed_connections(&self) -> u64 {
        self.closed.load(Ordering::Relaxed)
    }

    /// Whether only short replies and requests may be added.
    pub(crate) fn is_scarce(&self) -> bool {
        self.held_bytes() >= self.scarce_from_bytes()
    }

    fn scarce_from_bytes(&self) -> usize {
        self.bytes_max / 4 * 3
    }

    /// Whether the limit is exceeded, as by events, which can't wait.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.held_bytes() > self.bytes_max
    }

    /// The output that a connection may have in its buffer after an event. While the limit is
    /// exceeded, that is an equal share, so that all together hold about twice the limit at most.
    pub(crate) fn output_bytes_max(&self, connections: usize) -> usize {
        if !self.is_exhausted() {
            return self.output_bytes_max;
        }
        let share = (self.bytes_max / connections.max(1)).max(EVENT_BYTES_MIN);
        share.min(self.output_bytes_max)
    }

    /// Counts the input that the task keeps after `consumed` bytes were processed: waiting requests,
    /// or the beginning of a request, which counts with its full length from now on. Returns `wait`,
    /// or [`Wait::Memory`] if a long request may not begin; one that has begun never waits.
    pub(crate) fn keep_input(
        &self,
        state: &mut ConnState,
        input: &[u8],
        consumed: usize,
        mut wait: Option<Wait>,
    ) -> Option<Wait> {
        if state.input.is_partial {
            state.add_progress(input.len().saturating_sub(state.input.received_bytes));
        }
        // A connection is closed for an invalid length, which may be 2 GiB.
        let is_open = state.is_open();
        let (kept, rest) = (&mut state.input, &input[consumed..]);
        let has_begun = kept.is_partial && consumed == 0 && kept.held_bytes > SMALL_BYTES;
        (kept.received_bytes, kept.held_bytes) = (rest.len(), rest.len());
        if wait.is_none()
            && is_open
            && let Some(announced) = announced_length(rest).filter(|bytes| *bytes > SMALL_BYTES)
        {
            if has_begun || !self.is_scarce() {
                kept.held_bytes = rest.len().max(announced);
            } else {
                wait = Some(Wait::Memory);
            }
        }
        // Otherwise the client waits for the server, not the server for the client.
        kept.is_partial = wait.is_none() && !rest.is_empty();
        kept.wait = wait;
        wait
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

    /// Closes connections of slow clients if memory is scarce.
    pub(crate) fn free(&self, connections: &Connections) {
        if self.is_scarce() && self.try_start_check() {
            let registry = connections.lock();
            self.close_stalled(&registry);
            self.close_deadlocked(&registry);
        }
    }

    /// Closes connections of slow clients if the limit is exceeded.
    pub(crate) fn free_for_events(&self, registry: &Registry) {
        if self.is_exhausted() && self.try_start_check() {
            self.close_stalled(registry);
        }
    }

    /// Closes connections of slow clients until half of the limit is free. Those that hold the most
    /// for the longest time are closed first.
    fn close_stalled(&self, registry: &Registry) {
        let now = Instant::now();
        let stalled = registry.all().filter_map(|connection| {
            let state = connection.lock();
            let bytes = state.stalled_bytes();
            let since = now.saturating_duration_since(state.account.stalled_since);
            let counts = state.close_reason().is_none() && bytes > 0 && since >= STALL_TIMEOUT;
            counts.then(|| (since.as_millis() * bytes as u128, connection))
        });
        let mut stalled: Vec<(u128, &Arc<Connection>)> = stalled.collect();
        stalled.sort_unstable_by_key(|(weight, _)| Reverse(*weight));
        let bytes_max = self.bytes_max;
        for (_, connection) in stalled {
            if self.held_bytes() <= bytes_max / 2 {
                return;
            }
            let state = connection.lock();
            tracing::warn!(peer = %connection.peer, session = %state.session.id,
                bytes = state.stalled_bytes(), connectionMemoryMaxBytes = bytes_max,
                "closing a client's connection: it reads or sends too slowly, and others need the memory");
            self.close_for_memory(connection, state, CloseReason::SlowReader);
        }
    }

    /// If the requests that wait for memory keep it scarce by themselves, none would ever continue.
    /// Then this closes the connections with most of them, until they hold half of the limit.
    fn close_deadlocked(&self, registry: &Registry) {
        let waiting = registry.all().filter_map(|connection| {
            let state = connection.lock();
            let waits = state.close_reason().is_none() && state.input.wait == Some(Wait::Memory);
            waits.then(|| (state.queue.held_bytes() + state.input.held_bytes, connection))
        });
        let mut waiting: Vec<_> = waiting.collect();
        let mut waiting_bytes: usize = waiting.iter().map(|(bytes, _)| bytes).sum();
        if waiting_bytes < self.scarce_from_bytes() {
            return;
        }
        waiting.sort_unstable_by_key(|(bytes, _)| *bytes);
        let bytes_max = self.bytes_max;
        while waiting_bytes > bytes_max / 2
            && let Some((bytes, connection)) = waiting.pop()
        {
            waiting_bytes -= bytes;
            let state = connection.lock();
            tracing::warn!(peer = %connection.peer, session = %state.session.id,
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
        state.abort(reason);
        drop(state);
        connection.wake();
        self.closed.fetch_add(1, Ordering::Relaxed);
    }
}

/// Whether the reply to a read may be long.
pub(crate) fn has_long_reply(db: &Database, op: OpCode, body: &[u8]) -> bool {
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
