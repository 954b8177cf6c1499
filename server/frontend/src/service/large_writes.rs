//! Limits the large writes of this member's clients: at most a megabyte of them is outstanding.
//!
//! A multi of a megabyte may have 45,000 operations, which keep the leader's engine and every
//! member's locks busy for tens of milliseconds. While a large write waits for its permit, its
//! connection is not read from: the client's requests stay in order, and their bytes stay counted.

use super::long_reads::Permit;
use std::future::Future;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Longer writes need a permit.
const SMALL_BYTES: usize = 64 << 10;
/// Kilobytes of all large writes together. A longer write takes all of them.
const KILOBYTES_MAX: u32 = 1 << 10;

pub struct LargeWrites {
    kilobytes: Arc<Semaphore>,
}

impl Default for LargeWrites {
    fn default() -> Self {
        LargeWrites { kilobytes: Arc::new(Semaphore::new(KILOBYTES_MAX as usize)) }
    }
}

impl LargeWrites {
    /// Waits for a permit, in the order of the calls.
    pub fn acquire(&self, kilobytes: u32) -> impl Future<Output = Option<Permit>> + Send + 'static {
        let place = Arc::clone(&self.kilobytes).acquire_many_owned(kilobytes);
        // The semaphore is never closed.
        async move { place.await.ok() }
    }

    /// Returns a permit for a write of this length, `Ok(None)` where it needs none.
    ///
    /// # Errors
    /// The kilobytes to wait for.
    pub(super) fn try_acquire(&self, len_bytes: usize) -> Result<Option<Permit>, u32> {
        if len_bytes <= SMALL_BYTES {
            return Ok(None);
        }
        let kilobytes = u32::try_from(len_bytes >> 10).unwrap_or(u32::MAX);
        let kilobytes = kilobytes.min(KILOBYTES_MAX);
        let place = Arc::clone(&self.kilobytes).try_acquire_many_owned(kilobytes);
        place.map(Some).map_err(|_| kilobytes)
    }
}
