//! Limits the large writes of this member's clients: at most a megabyte of them is outstanding.
//!
//! A multi of a megabyte may have 45,000 operations, which keep the leader's engine and every
//! member's locks busy for tens of milliseconds. While a large write waits for its permit, its
//! connection is not read from: the client's requests stay in order, and their bytes stay counted.

use super::wait_state::WaitState;
use crate::connection::{ConnState, Connection, Wait};
use crate::request::ClientRequest;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use zk_protocol::client::reply::REQUEST_HEADER;

/// Longer writes need a permit.
const SMALL_BYTES: usize = 64 << 10;
/// Kilobytes of all large writes together. A longer write takes all of them.
const KILOBYTES_MAX: u32 = 1 << 10;

pub(super) struct LargeWrites {
    kilobytes: Arc<Semaphore>,
}

impl Default for LargeWrites {
    fn default() -> Self {
        LargeWrites { kilobytes: Arc::new(Semaphore::new(KILOBYTES_MAX as usize)) }
    }
}

impl LargeWrites {
    /// Returns a permit for a write, `None` if it needs none. If there is none now, the connection
    /// joins the queue for one.
    #[inline]
    pub(super) fn admit_or_enqueue(
        &self,
        write: ClientRequest<'_>,
        connection: &Connection,
        state: &ConnState,
        waiting: &mut WaitState,
    ) -> Result<Option<OwnedSemaphorePermit>, Wait> {
        let len_bytes = REQUEST_HEADER + write.body.len();
        if len_bytes <= SMALL_BYTES {
            return Ok(None);
        }
        let kilobytes = u32::try_from(len_bytes >> 10).unwrap_or(u32::MAX).min(KILOBYTES_MAX);
        Arc::clone(&self.kilobytes).try_acquire_many_owned(kilobytes).map(Some).map_err(|_| {
            let namespace = state.share().map(|share| &share.namespace.large_write);
            waiting.large_write.request(&self.kilobytes, kilobytes, namespace, connection);
            Wait::Semaphore
        })
    }
}
