//! Reads of thousands of nodes: lists of many children, sizes of subtrees.
//!
//! Such a read takes a frozen view under the database's lock, which is quick. A background thread
//! then writes the reply without any lock. The connection's later output, watch events included, is
//! sent after that reply. While a view lives, writes copy what they change, so only a few long
//! reads run at a time.

use super::connection::{Connection, PendingReply};
use super::reads::Refusal;
use std::future::Future;
use std::mem;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use zk_os::low_priority;
use zk_protocol::jute::Writer;

/// Long reads that run at a time, each on its own thread.
const PERMITS: usize = 4;
/// More permits, for reads that need their view before a write of the same session is applied.
/// That is rare: the write waits unless the read's nodes were small when the read arrived.
const URGENT_PERMITS: usize = 4;

/// The right to run a long read or to have a large write outstanding. Dropping it releases it.
pub type Permit = OwnedSemaphorePermit;

pub struct LongReads {
    permits: Arc<Semaphore>,
    urgent_permits: Arc<Semaphore>,
}

impl Default for LongReads {
    fn default() -> Self {
        LongReads {
            permits: Arc::new(Semaphore::new(PERMITS)),
            urgent_permits: Arc::new(Semaphore::new(URGENT_PERMITS)),
        }
    }
}

impl LongReads {
    /// Waits for a permit, in the order of the calls.
    pub fn acquire(&self) -> impl Future<Output = Option<Permit>> + Send + 'static {
        let place = Arc::clone(&self.permits).acquire_owned();
        // The semaphore is never closed.
        async { place.await.ok() }
    }

    /// Starts a thread that writes the connection's next packet. `out` is sent before that packet,
    /// and all later output after it.
    pub(super) fn start(
        connection: &Arc<Connection>,
        permit: Permit,
        out: &mut Writer,
        write: impl FnOnce(&mut Writer) + Send + 'static,
    ) -> PendingReply {
        let (written, reply) = mpsc::channel();
        let woken = Arc::clone(connection);
        let reply_bytes = Arc::new(AtomicUsize::new(0));
        let written_bytes = Arc::clone(&reply_bytes);
        let work = move || {
            let mut out = Writer::new();
            // This drops the view, before the permit is released.
            write(&mut out);
            drop(permit);
            written_bytes.store(out.len(), Ordering::Relaxed);
            // Fails where the connection has closed.
            let _ended = written.send(out.into_vec());
            woken.wake();
        };
        if let Err(error) = low_priority::spawn("long-read", work) {
            // The connection finds its channel closed, and closes.
            tracing::warn!(peer = %connection.peer, %error,
                "closing a client's connection: can't start a thread for a long read");
            connection.wake();
        }
        PendingReply { preceding_output: mem::take(out), reply, reply_bytes }
    }
}

/// Limits how many nodes are read before the database's lock is released.
pub(super) struct ReadBudget<'a> {
    long_reads: &'a LongReads,
    nodes_left: usize,
    /// No read can be postponed: the database is about to change.
    pub(super) is_urgent: bool,
    /// For a long read, which continues without the lock.
    pub(super) permit: Option<Permit>,
    pub(super) needs_permit: bool,
}

impl<'a> ReadBudget<'a> {
    /// Reading this many nodes takes less than a millisecond.
    pub(super) const NODES: usize = 4096;
    /// Queued reads are limited to [`Self::NODES`], but their nodes can grow while they wait.
    const URGENT_NODES: usize = 16 * Self::NODES;

    pub(super) fn new(long_reads: &'a LongReads, permit: Option<Permit>, is_urgent: bool) -> Self {
        ReadBudget {
            long_reads,
            nodes_left: if is_urgent { Self::URGENT_NODES } else { Self::NODES },
            is_urgent,
            permit,
            needs_permit: false,
        }
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.nodes_left == 0
    }

    /// Notes a read that costs as much as reading `nodes` nodes.
    pub(super) fn spend(&mut self, nodes: usize) {
        self.nodes_left = self.nodes_left.saturating_sub(nodes);
    }

    /// Whether a read of `nodes` nodes may run under the lock. If not, it is a long read, and
    /// `permit` is set.
    ///
    /// # Errors
    /// [`Refusal::Postponed`] where the read must wait for the next budget or for a permit.
    pub(super) fn try_spend(&mut self, nodes: usize) -> Result<bool, Refusal> {
        let is_short = nodes <= Self::NODES;
        if is_short && nodes <= self.nodes_left {
            self.spend(nodes);
            return Ok(true);
        }
        if is_short && !self.is_urgent {
            self.nodes_left = 0;
            return Err(Refusal::Postponed);
        }
        let places = |places: &Arc<Semaphore>| Arc::clone(places).try_acquire_owned().ok();
        let mut permit = self.permit.take();
        permit = permit.or_else(|| places(&self.long_reads.permits));
        if self.is_urgent {
            permit = permit.or_else(|| places(&self.long_reads.urgent_permits));
        }
        self.needs_permit = permit.is_none();
        self.permit = permit;
        if self.needs_permit {
            return Err(Refusal::Postponed);
        }
        Ok(false)
    }
}
