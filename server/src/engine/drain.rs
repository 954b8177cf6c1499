//! Closes the connections of a server that stops. They are closed one after the other, so that their
//! clients don't all reconnect at once. Each first gets the results of its submitted writes.

use std::sync::Arc;
use std::time::{Duration, Instant};
use zk_frontend::{Connection, Frontend};

/// After this time, the remaining connections are closed without their results.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The time between two groups of connections.
const STEP: Duration = Duration::from_millis(2);
/// The groups are so large that there are no more than this many.
const STEPS_MAX: usize = 500;

/// The connections that are still open.
pub(super) struct Drain {
    started: Instant,
    /// The number of connections at the start.
    count: usize,
    /// Connections that still accept requests.
    waiting: Vec<Arc<Connection>>,
    /// Connections that wait for their last replies.
    closing: Vec<Arc<Connection>>,
}

impl Drain {
    /// The frontend opens no more sessions afterwards.
    pub(super) fn begin(frontend: &Frontend) -> Self {
        let waiting = frontend.stop_accepting();
        Drain { started: Instant::now(), count: waiting.len(), waiting, closing: Vec::new() }
    }

    /// Starts to close the connections whose turn has come, and forgets those that have closed.
    pub(super) fn close_due_connections(&mut self, frontend: &Frontend) {
        let steps = 1 + self.started.elapsed().div_duration_f32(STEP) as usize;
        let not_due = self.count.saturating_sub(steps * self.count.div_ceil(STEPS_MAX));
        self.closing.extend(self.waiting.drain(not_due..));
        self.closing.retain(|connection| !frontend.drain(connection));
    }

    pub(super) fn has_ended(&self) -> bool {
        let are_all_closed = self.waiting.is_empty() && self.closing.is_empty();
        are_all_closed || self.started.elapsed() >= TIMEOUT
    }

    /// When to call [`Drain::close_due_connections`] again.
    pub(super) fn next_deadline() -> Instant {
        Instant::now() + STEP
    }
}
