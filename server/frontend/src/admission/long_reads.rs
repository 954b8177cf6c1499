//! Reads of thousands of nodes: lists of many children, sizes of subtrees.
//!
//! Such a read takes a frozen view under the database's lock, which is quick. A background thread
//! then writes the reply without any lock. The connection's later output, watch events included, is
//! sent after that reply. While a view lives, writes copy what they change, so only a few long
//! reads run at a time.

use super::wait_state::{Permits, WaitState};
use crate::connection::{Connection, Share, Wait};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Long reads that run at a time, each on its own thread.
const PERMITS: usize = 4;
/// More permits, for reads that need their view before a write of the same session is applied.
/// That is rare: the write waits unless the read's nodes were small when the read arrived.
const URGENT_PERMITS: usize = 4;

pub(crate) struct LongReads {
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

/// Limits how many nodes are read before the database's lock is released.
pub(crate) struct ReadBudget<'a> {
    long_reads: &'a LongReads,
    nodes_left: usize,
    /// No read can be postponed: the database is about to change.
    pub(crate) is_urgent: bool,
    /// For a long read, which continues without the lock.
    pub(crate) permit: Option<Permits>,
    pub(crate) needs_permit: bool,
}

impl<'a> ReadBudget<'a> {
    /// Reading this many nodes takes less than a millisecond.
    pub(crate) const NODES: usize = 4096;
    /// Queued reads are limited to [`Self::NODES`], but their nodes can grow while they wait.
    const URGENT_NODES: usize = 16 * Self::NODES;

    pub(crate) fn new(long_reads: &'a LongReads, permit: Option<Permits>) -> Self {
        ReadBudget {
            long_reads,
            nodes_left: Self::NODES,
            is_urgent: false,
            permit,
            needs_permit: false,
        }
    }

    /// Allows nothing while the task is in the queue for a permit. Otherwise each retry would look up the
    /// nodes of the long read again.
    pub(crate) fn for_task(long_reads: &'a LongReads, waiting: &mut WaitState) -> Self {
        ReadBudget {
            needs_permit: waiting.long_read.is_requested(),
            ..Self::new(long_reads, waiting.long_read.take())
        }
    }

    pub(crate) fn urgent(long_reads: &'a LongReads) -> Self {
        ReadBudget {
            nodes_left: Self::URGENT_NODES,
            is_urgent: true,
            ..Self::new(long_reads, None)
        }
    }

    /// Fails if no further request may be processed with this budget.
    pub(crate) fn check(&self) -> Result<(), Wait> {
        match self {
            ReadBudget { needs_permit: true, .. } => Err(Wait::Semaphore),
            ReadBudget { nodes_left: 0, .. } => Err(Wait::NextTurn),
            _ => Ok(()),
        }
    }

    /// Releases an unused permit, and has the connection woken for what this budget has postponed.
    pub(crate) fn continue_later(
        &mut self,
        connection: &Connection,
        share: Option<&Arc<Share>>,
        waiting: &mut WaitState,
    ) {
        self.permit = None;
        if self.needs_permit {
            let namespace = share.map(|share| &share.namespace.long_read);
            waiting.long_read.request(&self.long_reads.permits, || 1, namespace, connection);
        }
        if self.is_exhausted() {
            // Other connections are served first.
            connection.wake();
        }
    }

    pub(crate) fn is_exhausted(&self) -> bool {
        self.nodes_left == 0
    }

    /// Counts a read that costs as much as reading `nodes` nodes.
    pub(crate) fn spend(&mut self, nodes: usize) {
        self.nodes_left = self.nodes_left.saturating_sub(nodes);
    }

    /// Whether a read of `nodes` nodes may run under the lock. If not, it is a long read, and
    /// `permit` is set.
    ///
    /// # Errors
    /// If the read must wait for the next budget or for a permit.
    pub(crate) fn try_spend(
        &mut self,
        nodes: usize,
        share: Option<&Arc<Share>>,
    ) -> Result<bool, Wait> {
        let is_short = nodes <= Self::NODES;
        if is_short && nodes <= self.nodes_left {
            self.spend(nodes);
            return Ok(true);
        }
        if is_short && !self.is_urgent {
            self.nodes_left = 0;
            return Err(Wait::NextTurn);
        }

        if self.permit.is_none() {
            self.permit = self.try_acquire(share);
        }
        self.needs_permit = self.permit.is_none();
        if self.needs_permit {
            return Err(Wait::Semaphore);
        }
        Ok(false)
    }

    /// Takes a permit of the connection's namespace, if it has one, and then a permit of this member.
    fn try_acquire(&self, share: Option<&Arc<Share>>) -> Option<Permits> {
        let namespace = match share.map(|share| &share.namespace) {
            Some(namespace) => {
                Some(self.try_acquire_one(&namespace.long_read, &namespace.urgent_long_read)?)
            }
            None => None,
        };
        let member =
            self.try_acquire_one(&self.long_reads.permits, &self.long_reads.urgent_permits)?;
        Some(Permits { member, namespace })
    }

    /// Takes a usual permit. Only an urgent read may take an urgent one instead.
    fn try_acquire_one(
        &self,
        usual: &Arc<Semaphore>,
        urgent: &Arc<Semaphore>,
    ) -> Option<OwnedSemaphorePermit> {
        match Arc::clone(usual).try_acquire_owned() {
            Ok(permit) => Some(permit),
            Err(_) if self.is_urgent => Arc::clone(urgent).try_acquire_owned().ok(),
            Err(_) => None,
        }
    }
}
