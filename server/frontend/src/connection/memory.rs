//! Counts the memory that connections hold. `admission/memory.rs` limits it.

use super::Lease;
use super::share::{Budget, Share};
use super::state::{ConnState, Wait};
use parking_lot::MutexGuard;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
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

    /// Subtracts an ended connection's memory from the sums and from its share.
    pub(super) fn release(&self, account: &mut Account) {
        account.set_share(None);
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

/// The long path of an event. Its memory counts once for all recipients with the same share.
#[derive(Debug)]
pub(crate) struct EventPath {
    pub(super) text: Arc<str>,
    memory: Arc<MemoryUse>,
    share: Option<Arc<Share>>,
}

impl EventPath {
    /// Shorter paths are copied for each recipient.
    pub(crate) const BYTES_MIN: usize = 1 << 10;

    pub(crate) fn new(text: Arc<str>, memory: Arc<MemoryUse>, recipient: &ConnState) -> Self {
        let path = EventPath { text, memory, share: recipient.share().cloned() };
        path.count(0, path.text.len());
        path
    }

    /// Whether this path counts against the recipient's share, so that the recipient can use it
    /// too.
    pub(crate) fn is_counted_for(&self, recipient: &ConnState) -> bool {
        self.share.as_ref().map(Arc::as_ptr) == recipient.share().map(Arc::as_ptr)
    }

    /// Replaces `before` by `now` bytes in the member's sum and in the share.
    fn count(&self, before: usize, now: usize) {
        adjust(&self.memory.held, before, now);
        if let Some(share) = &self.share {
            share.adjust(Budget::Memory, before, now);
        }
    }
}

impl Drop for EventPath {
    fn drop(&mut self) {
        self.count(self.text.len(), 0);
    }
}

/// One connection's part of the [`MemoryUse`], and how fast its client frees it.
#[derive(Debug)]
pub(crate) struct Account {
    share: Option<Arc<Share>>,
    /// What the share has counted for this connection.
    share_bytes: usize,
    share_ahead_bytes: usize,
    share_requests: usize,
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
            share: None,
            share_bytes: 0,
            share_ahead_bytes: 0,
            share_requests: 0,
            held_bytes: 0,
            identity_bytes: 0,
            waits_for_client: false,
            stalled_since: now,
            progress_bytes: 0,
        }
    }

    #[inline]
    pub(crate) fn share(&self) -> Option<&Arc<Share>> {
        self.share.as_ref()
    }

    /// Subtracts the connection's use from its old share, and sets the new one. The new share
    /// counts that use when the connection is unlocked.
    pub(crate) fn set_share(&mut self, share: Option<Arc<Share>>) {
        self.update_share(0, 0, 0);
        self.share = share;
    }

    /// Replaces what the share has counted for this connection by these amounts, if there is a
    /// share.
    fn update_share(&mut self, bytes: usize, ahead_bytes: usize, requests: usize) {
        if let Some(share) = &self.share {
            share.adjust(Budget::Memory, self.share_bytes, bytes);
            share.adjust(Budget::Requests, self.share_requests, requests);
            share.adjust(Budget::ReadAhead, self.share_ahead_bytes, ahead_bytes);
            (self.share_bytes, self.share_ahead_bytes, self.share_requests) =
                (bytes, ahead_bytes, requests);
        }
    }

    fn restart_stall_timer(&mut self) {
        self.stalled_since = Instant::now();
        self.progress_bytes = 0;
    }
}

impl ConnState {
    /// The queued requests that the share has not counted yet. It counts them when the connection
    /// is unlocked.
    pub(crate) fn uncounted_requests(&self) -> usize {
        self.queue.len().saturating_sub(self.account.share_requests)
    }

    /// Bytes that are held until the client reads or sends more, or until its rate allows more.
    pub(crate) fn stalled_bytes(&self) -> usize {
        let unfinished = match self.input.wait {
            Some(Wait::Rate) => self.input.total_bytes(),
            _ if self.input.is_partial => self.input.held_bytes,
            _ => 0,
        };
        match self.session.lease {
            Lease::Until { is_requested: true, .. } => unfinished,
            _ => self.output.unsent_bytes() + unfinished,
        }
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
        let held = state.output.held_bytes() + state.queue.held_bytes() + state.input.total_bytes();
        if state.account.share.is_some() {
            let restoring = state.watch_restore.as_ref().map_or(0, |restore| restore.held_bytes);
            let ahead = state.input.ahead_bytes;
            state.account.update_share(held - ahead + restoring, ahead, state.queue.len());
        }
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
