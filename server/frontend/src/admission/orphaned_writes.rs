//! Limits orphaned writes: those that are still outstanding after their connection has ended.
//!
//! They stay in memory until they are applied, but no longer count for any connection. Under Apache's
//! leader, resuming a session needs no commit, so a client could add writes without limit.

use crate::connection::{Queued, RequestQueue};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Estimated memory of an outstanding write besides its body and its identities.
const WRITE_OVERHEAD_BYTES: usize = 512;

pub(crate) struct OrphanedWrites {
    /// Only counts, with one permit for each byte: an ending connection can't wait for the limit.
    bytes: Arc<Semaphore>,
    bytes_max: usize,
}

impl OrphanedWrites {
    pub(crate) fn new(bytes_max: usize) -> Self {
        OrphanedWrites { bytes: Arc::new(Semaphore::new(Semaphore::MAX_PERMITS)), bytes_max }
    }

    /// Whether new writes must wait.
    pub(crate) fn exceeds_limit(&self) -> bool {
        Semaphore::MAX_PERMITS - self.bytes.available_permits() > self.bytes_max
    }

    /// Counts the outstanding writes of an ending connection until the permit is dropped. Returns
    /// `None` if there are none.
    pub(crate) fn add(&self, queue: &RequestQueue) -> Option<OwnedSemaphorePermit> {
        let bytes: usize = queue
            .iter()
            .filter(|queued| matches!(queued, Queued::Write { known: None, .. }))
            .map(|write| write.held_bytes() + WRITE_OVERHEAD_BYTES)
            .sum();
        if bytes == 0 {
            return None;
        }
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        Arc::clone(&self.bytes).try_acquire_many_owned(bytes).ok()
    }
}
