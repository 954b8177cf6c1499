//! Divides the threads' time between the namespaces of a shared ensemble.
//!
//! The runtime serves tasks in order, so a team would get time in proportion to its busy connections. Here a
//! task needs a permit of its namespace, which has one for each thread. After a [`SLICE`] of work, a permit
//! returns only once all other tasks that are ready have run. A namespace that is alone still uses all threads.

use crate::connection::Namespace;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore};

const SLICE: Duration = Duration::from_micros(200);

/// A task's place in the queue of its namespace.
#[derive(Default)]
pub(super) struct TurnQueue(Option<BoxFuture<'static, Result<OwnedSemaphorePermit, AcquireError>>>);

/// The right to use a thread.
pub(super) struct Turn {
    /// The semaphore is never closed.
    permit: Option<OwnedSemaphorePermit>,
    began: Instant,
}

impl TurnQueue {
    pub(super) fn poll(&mut self, namespace: &Namespace, cx: &mut Context<'_>) -> Poll<Turn> {
        let threads = || Arc::new(Semaphore::new(Handle::current().metrics().num_workers()));
        let threads = Arc::clone(namespace.threads.get_or_init(threads));
        let permit = if self.0.is_none()
            && let Ok(permit) = Arc::clone(&threads).try_acquire_owned()
        {
            Ok(permit)
        } else {
            ready!(self.0.get_or_insert_with(|| threads.acquire_owned().boxed()).poll_unpin(cx))
        };
        self.0 = None;
        Poll::Ready(Turn { permit: permit.ok(), began: Instant::now() })
    }
}

impl Turn {
    pub(super) fn end(self, namespace: &Namespace) {
        let ns = |time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        let took_ns = ns(self.began.elapsed());
        if namespace.slice_ns.fetch_add(took_ns, Relaxed).saturating_add(took_ns) >= ns(SLICE) {
            namespace.slice_ns.store(0, Relaxed);
            tokio::spawn(async move {
                // This also lets the runtime notice sockets that have become readable.
                tokio::task::yield_now().await;
                drop(self.permit);
            });
        }
    }
}
