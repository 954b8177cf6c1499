//! Limits the memory that all connections hold together: replies and events that clients have not
//! read, and requests that are incomplete or not answered yet.
//!
//! From three quarters of the limit on, long replies and requests wait, and short ones pass. To
//! free memory for those that wait, the server closes connections of slow clients. It also closes
//! waiting connections if their own requests hold that memory.
//!
//! On a shared ensemble, the same happens within each namespace once it has used its share.

use crate::connection::{
    Budget, CloseReason, ConnState, Connection, MemoryUse, Namespace, StateGuard, Wait,
};
use crate::connections::{Connections, Registry};
use crate::request::announced_length;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use zk_protocol::client::read::{NodeRead, Query};
use zk_protocol::client::{Id, OpCode};
use zk_protocol::jute::Reader;
use zk_protocol::tenant::Access;
use zk_tree::{Database, NodeRef};

/// Replies and requests up to this length never wait for memory.
pub(crate) const SMALL_BYTES: usize = 16 << 10;
/// However small a share is, a reply may be this long.
const SHARE_REPLY_BYTES_MIN: usize = 4 << 20;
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
    bytes_max: AtomicUsize,
    closed: AtomicU64,
    started: Instant,
    checked_ms: AtomicU64,
}

impl MemoryLimit {
    pub(super) fn new(bytes_max: usize) -> Self {
        MemoryLimit {
            used: Arc::default(),
            bytes_max: AtomicUsize::new(bytes_max),
            closed: AtomicU64::new(0),
            started: Instant::now(),
            checked_ms: AtomicU64::new(0),
        }
    }

    pub(super) fn set_limit(&self, bytes_max: usize) {
        self.bytes_max.store(bytes_max, Ordering::Relaxed);
    }

    #[inline]
    fn bytes_max(&self) -> usize {
        self.bytes_max.load(Ordering::Relaxed)
    }

    /// The part of the limit that one connection may hold.
    #[inline]
    pub fn connection_bytes_max(&self) -> usize {
        self.bytes_max() / 4
    }

    /// Whether a connection may read more input that it cannot process yet. That ends at half of the limit,
    /// well before memory is scarce. A namespace may take three eighths.
    pub(crate) fn allows_read_ahead(&self, state: &ConnState) -> bool {
        let half = self.bytes_max() / 2;
        self.held_bytes() < half
            && state
                .share()
                .is_none_or(|share| share.namespace.used.of(Budget::ReadAhead) < half / 4 * 3)
    }

    /// Where a new connection counts its memory.
    pub(crate) fn counter(&self) -> Arc<MemoryUse> {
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

    /// Whether the connection may add only short replies and requests.
    #[inline]
    pub(crate) fn is_scarce(&self, state: &ConnState) -> bool {
        match state.share() {
            Some(_) => self.is_share_used_up(state),
            None => self.held_bytes() >= scarce_from(self.bytes_max()),
        }
    }

    /// Whether the connection has a share, and its memory is scarce. It then gets one request at a
    /// time, because the short ones of hundreds of connections would add up.
    #[inline]
    pub(crate) fn is_share_used_up(&self, state: &ConnState) -> bool {
        state.share().is_some_and(|share| !share.allows(Budget::Memory, 0, self.bytes_max()))
    }

    /// Whether the limit, or twice the connection's share, is exceeded, as by events, which can't wait.
    #[inline]
    pub(crate) fn is_exhausted(&self, state: &ConnState) -> bool {
        match state.share() {
            Some(share) => !share.allows(Budget::Memory, 0, self.bytes_max().saturating_mul(2)),
            None => self.held_bytes() > self.bytes_max(),
        }
    }

    /// The longest reply to a connection that has a share.
    pub(crate) fn share_reply_bytes_max(&self) -> usize {
        (self.bytes_max() / 4).max(SHARE_REPLY_BYTES_MIN)
    }

    /// The output that a connection may have in its buffer after an event. While the limit is
    /// exceeded, that is an equal part, so that all together hold about twice the limit at most.
    #[inline]
    pub(crate) fn output_bytes_max(&self, state: &ConnState, connections: usize) -> usize {
        if !self.is_exhausted(state) {
            return self.connection_bytes_max();
        }
        let bytes_max =
            if state.share().is_some() { self.bytes_max() / 4 } else { self.bytes_max() };
        (bytes_max / connections.max(1)).max(EVENT_BYTES_MIN).min(self.connection_bytes_max())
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
            if has_begun || !self.is_scarce(state) {
                state.input.held_bytes = rest.len().max(announced);
            } else {
                wait = Some(Wait::Memory);
            }
        }

        // Otherwise the client waits for the server, not the server for the client.
        state.input.is_partial = wait.is_none() && !rest.is_empty();
        state.input.wait = wait;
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

    /// Closes connections of slow clients where memory is scarce.
    pub(crate) fn free(&self, connections: &Connections) {
        if self.try_start_check() {
            self.free_now(&connections.lock());
        }
    }

    /// Like [`Self::free`], for a caller that has locked the registry. Acts only if the limit is exceeded.
    pub(crate) fn free_for_events(&self, registry: &Registry) {
        if self.held_bytes() > self.bytes_max() && self.try_start_check() {
            self.free_now(registry);
        }
    }

    fn free_now(&self, registry: &Registry) {
        let (mut namespaces, mut candidates) = (BTreeMap::new(), Vec::new());
        for connection in registry.all() {
            match connection.lock().share().map(|share| Arc::clone(&share.namespace)) {
                Some(namespace) => {
                    let entry = namespaces.entry(namespace.name.clone());
                    let (_, connections) = entry.or_insert((namespace, Vec::new()));
                    connections.push(connection);
                }
                None => candidates.push(connection),
            }
        }

        let held = |namespace: &Namespace| namespace.used.of(Budget::Memory);
        // Memory is scarce from three quarters of this limit on, which is a namespace's share.
        let namespace_bytes_max = self.bytes_max() / 3;
        for (namespace, connections) in namespaces.values() {
            self.close_stalled(connections, || held(namespace), namespace_bytes_max);
            self.close_deadlocked(connections.iter().copied(), namespace_bytes_max);
        }

        // A namespace loses no connection because another one holds far more.
        let most = namespaces.values().map(|(namespace, _)| held(namespace)).max().unwrap_or(0);
        let heavy = namespaces.into_values().filter(|(namespace, _)| held(namespace) >= most / 2);
        candidates.extend(heavy.flat_map(|(_, connections)| connections));
        self.close_stalled(&candidates, || self.held_bytes(), self.bytes_max());
        self.close_deadlocked(registry.all(), self.bytes_max());
    }

    /// If memory is scarce, closes connections of slow clients until half of `bytes_max` is free. Those
    /// that hold the most for the longest time are closed first.
    fn close_stalled(
        &self,
        connections: &[&Arc<Connection>],
        held_bytes: impl Fn() -> usize,
        bytes_max: usize,
    ) {
        if held_bytes() < scarce_from(bytes_max) {
            return;
        }
        let now = Instant::now();
        let stalled = connections.iter().filter_map(|&connection| {
            let state = connection.lock();
            let bytes = state.stalled_bytes();
            let since = now.saturating_duration_since(state.account.stalled_since);
            let is_stalled = state.close_reason().is_none() && bytes > 0 && since >= STALL_TIMEOUT;
            is_stalled.then(|| (since.as_millis() * bytes as u128, connection))
        });
        let mut stalled: Vec<(u128, &Arc<Connection>)> = stalled.collect();
        stalled.sort_unstable_by_key(|(weight, _)| Reverse(*weight));

        for (_, connection) in stalled {
            if held_bytes() <= bytes_max / 2 {
                return;
            }
            let state = connection.lock();
            tracing::warn!(peer = %connection.peer, session = %state.session.id,
                bytes = state.stalled_bytes(), connectionMemoryMaxBytes = self.bytes_max(),
                "closing a client's connection: connectionMemoryMaxBytes or a namespace's share of it is nearly used up, and this client holds memory while it reads slowly, sends slowly or is delayed by a rate limit");
            self.close_for_memory(connection, state, CloseReason::SlowReader);
        }
    }

    /// If the requests that wait for memory keep it scarce by themselves, none would ever continue.
    /// Then this closes the connections with most of them, until they hold half of the limit.
    fn close_deadlocked<'a>(
        &self,
        connections: impl Iterator<Item = &'a Arc<Connection>>,
        bytes_max: usize,
    ) {
        let waiting = connections.filter_map(|connection| {
            let state = connection.lock();
            let waits = state.close_reason().is_none() && state.input.wait == Some(Wait::Memory);
            waits.then(|| (state.queue.held_bytes() + state.input.total_bytes(), connection))
        });
        let mut waiting: Vec<_> = waiting.collect();
        let mut waiting_bytes: usize = waiting.iter().map(|(bytes, _)| bytes).sum();
        if waiting_bytes < scarce_from(bytes_max) {
            return;
        }

        waiting.sort_unstable_by_key(|(bytes, _)| *bytes);
        while waiting_bytes > bytes_max / 2
            && let Some((bytes, connection)) = waiting.pop()
        {
            waiting_bytes -= bytes;
            let state = connection.lock();
            tracing::warn!(peer = %connection.peer, session = %state.session.id,
                bytes, connectionMemoryMaxBytes = self.bytes_max(),
                "closing a client's connection: requests that wait for memory have themselves nearly used up connectionMemoryMaxBytes or their namespace's share of it, so none of them could continue");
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

/// The number of held bytes from which memory is scarce.
fn scarce_from(bytes_max: usize) -> usize {
    bytes_max / 4 * 3
}

/// Whether the ensemble is shared, and keeps the client from reading `path`.
#[inline]
pub(crate) fn is_isolated(db: &Database, auth: &[Id], path: &str) -> bool {
    db.tree.tenants().is_some_and(|tenants| !tenants.allows(auth, path, Access::Read))
}

/// Whether the reply to a read may be long. A wait must not reveal another tenant's node.
pub(crate) fn has_long_reply(db: &Database, auth: &[Id], op: OpCode, body: &[u8]) -> bool {
    match op {
        op if op.is_node_read() => NodeRead::read(op, &mut Reader::new(body)).is_ok_and(|read| {
            db.tree.get(&read.path).is_some_and(|node| {
                !is_isolated(db, auth, &read.path)
                    && subtract_result(SMALL_BYTES, read.query, &node).is_none()
            })
        }),
        OpCode::MULTI_READ | OpCode::GET_EPHEMERALS | OpCode::GET_ACL => true,
        _ => false,
    }
}

/// What a list counts whatever its result is, so that a limit on bytes also limits the work.
pub(crate) fn list_base_bytes(query: Query, node: &NodeRef<'_>) -> usize {
    const CHECKED_CHILD_BYTES: usize = 32;
    let child_bytes = if query.reads_children() { CHECKED_CHILD_BYTES } else { size_of::<i32>() };
    node.num_children() * child_bytes
}

/// What is left of `bytes` after the node's data or list. `None` if that is longer.
pub(crate) fn subtract_result(bytes: usize, query: Query, node: &NodeRef<'_>) -> Option<usize> {
    const STAT_BYTES: usize = 68;
    let data_bytes = |node: &NodeRef<'_>| node.data().map_or(0, <[u8]>::len);
    match query.op {
        OpCode::EXISTS => Some(bytes),
        OpCode::GET_DATA => bytes.checked_sub(data_bytes(node)),
        _ => {
            let bytes = bytes.checked_sub(list_base_bytes(query, node))?;
            node.filtered_children(query.filter).try_fold(bytes, |left, child| {
                let stat = if query.with_stats { STAT_BYTES } else { 0 };
                let data = if query.with_data { size_of::<i32>() + data_bytes(&child) } else { 0 };
                left.checked_sub(child.name().len() + stat + data)
            })
        }
    }
}
