//! Limits orphaned writes: those that are still outstanding after their connection has ended.
//!
//! They stay in memory until they are applied, but no longer count for any connection. Under Apache's
//! leader, resuming a session needs no commit, so a client could add writes without limit.

use crate::connection::{ConnState, Queued};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Estimated memory of an outstanding write besides its body and its identities.
const WRITE_OVERHEAD_BYTES: usize = 512;

pub(crate) struct OrphanedWrites {
    /// Only counts, with one permit for each byte: an ending connection can't wait for the limit.
    bytes: Arc<Semaphore>,
}

impl Default for OrphanedWrites {
    fn default() -> Self {
        OrphanedWrites { bytes: Arc::new(Semaphore::new(Semaphore::MAX_PERMITS)) }
    }
}

impl OrphanedWrites {
    /// Whether the connection's new writes must wait. A namespace without orphans never waits.
    #[inline]
    pub(crate) fn exceeds(&self, bytes_max: usize, state: &ConnState) -> bool {
        let counted = |bytes: &Semaphore| Semaphore::MAX_PERMITS - bytes.available_permits();
        let is_exceeded = counted(&self.bytes) > bytes_max;
        state.share().map_or(is_exceeded, |share| {
            let bytes_max = if is_exceeded { 0 } else { bytes_max / 4 };
            counted(&share.namespace.orphaned_bytes) > bytes_max
        })
    }

    /// Counts the outstanding writes of an ending connection until the permits are dropped.
    pub(crate) fn add(&self, state: &ConnState) -> Vec<OwnedSemaphorePermit> {
        let bytes: usize = state
            .queue
            .iter()
            .filter(|queued| matches!(queued, Queued::Write { known: None, .. }))
            .map(|write| write.held_bytes() + WRITE_OVERHEAD_BYTES)
            .sum();
        if bytes == 0 {
            return Vec::new();
        }
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        let of_namespace = state.share().map(|share| &share.namespace.orphaned_bytes);
        let counters = of_namespace.into_iter().chain([&self.bytes]);
        counters
            .filter_map(|counter| Arc::clone(counter).try_acquire_many_owned(bytes).ok())
            .collect()
    }
}
