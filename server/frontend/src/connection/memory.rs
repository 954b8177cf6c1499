//! Counts the memory that connections hold. `admission/memory.rs` limits it.

use super::state::ConnState;
use parking_lot::MutexGuard;
use std::ops::{Deref, DerefMut};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Instant;

/// A client makes progress when it has read or sent one of this many parts of its stalled bytes.
const PARTS: usize = 20;

/// The sums over all connections.
#[derive(Debug, Default)]
pub(crate) struct MemoryUse {
    held: AtomicUsize,
    /// Identities are limited for each connection and not counted in `held`.
    identities: AtomicUsize,
}

impl MemoryUse {
    pub(crate) fn held_bytes(&self) -> usize {
        self.held.load(Relaxed)
    }

    pub(crate) fn identity_bytes(&self) -> usize {
        self.identities.load(Relaxed)
    }

    pub(super) fn release(&self, account: &Account) {
        adjust(&self.held, account.held_bytes, 0);
        adjust(&self.identities, account.identity_bytes, 0);
    }
}

/// Replaces `before` by `now` in a sum.
fn adjust(sum: &AtomicUsize, before: usize, now: usize) {
    if now >= before {
        sum.fetch_add(now - before, Relaxed);
    } else {
        sum.fetch_sub(before - now, Relaxed);
    }
}

/// One connection's part of the [`MemoryUse`], and how fast its client frees it.
#[derive(Debug)]
pub(crate) struct Account {
    held_bytes: usize,
    identity_bytes: usize,
    /// Memory is held until the client reads or sends more.
    waits_for_client: bool,
    /// When that wait began, or the client last made progress.
    pub(crate) stalled_since: Instant,
    /// Bytes that the client has read or sent since then.
    progress_bytes: usize,
}

impl Account {
    pub(super) fn new(now: Instant) -> Self {
        Account {
            held_bytes: 0,
            identity_bytes: 0,
            waits_for_client: false,
            stalled_since: now,
            progress_bytes: 0,
        }
    }

    fn restart_stall_timer(&mut self) {
        self.stalled_since = Instant::now();
        self.progress_bytes = 0;
    }
}

impl ConnState {
    /// Bytes that are held until the client reads or sends more.
    pub(crate) fn stalled_bytes(&self) -> usize {
        let unfinished = if self.input.is_partial { self.input.held_bytes } else { 0 };
        self.output.unsent_bytes() + unfinished
    }

    /// Adds bytes that the client has read, or sent of an incomplete request. Only a whole part
    /// restarts the stall timer, so that a few bytes now and then don't keep a connection open.
    pub(crate) fn add_progress(&mut self, bytes: usize) {
        self.account.progress_bytes += bytes;
        if self.account.progress_bytes >= self.stalled_bytes() / PARTS {
            self.account.restart_stall_timer();
        }
    }
}

/// A connection's locked state. Unlocking it updates the [`MemoryUse`].
pub(crate) struct StateGuard<'a> {
    state: MutexGuard<'a, ConnState>,
    memory: &'a MemoryUse,
}

impl<'a> StateGuard<'a> {
    pub(super) fn new(state: MutexGuard<'a, ConnState>, memory: &'a MemoryUse) -> Self {
        StateGuard { state, memory }
    }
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
        let held = state.output.unsent_bytes() + state.queue.held_bytes() + state.input.held_bytes;
        if held != state.account.held_bytes {
            let waits = state.stalled_bytes() > 0;
            let account = &mut state.account;
            if waits && !account.waits_for_client {
                account.restart_stall_timer();
            }
            account.waits_for_client = waits;
            adjust(&self.memory.held, account.held_bytes, held);
            account.held_bytes = held;
        }
        if state.identities.bytes != state.account.identity_bytes {
            adjust(&self.memory.identities, state.account.identity_bytes, state.identities.bytes);
            state.account.identity_bytes = state.identities.bytes;
        }
    }
}
