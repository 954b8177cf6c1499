//! What a connection's task keeps while its requests wait.

use crate::connection::Connection;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use std::ops::Range;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;
use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore};

/// A connection's places in the queues of the limits. Its task keeps this between the calls of
/// `Frontend::serve`. Dropping it gives the places up.
#[derive(Default)]
pub struct WaitState {
    /// The position of a request in the remaining input, which the task must move to the front.
    pub(crate) overtaking: Option<Range<usize>>,
    pub(crate) long_read: PermitSlot,
    pub(crate) large_write: PermitSlot,
    pub(crate) next: NextRequest,
}

/// What is known about the first request of the input. A retry must not decode it again: it may have a
/// megabyte, and the client can cause a retry with each byte that it sends.
#[derive(Default)]
pub(crate) struct NextRequest {
    /// Whether it is a write that can't be decoded. `None` until that is checked.
    pub(crate) is_malformed: Option<bool>,
    pub(crate) rates: RateCheck,
    /// When its namespace may add to the log again. `None` until that is checked.
    pub(crate) log_ready_at: Option<Instant>,
    /// When the client is next told that the server is alive, during a wait for a rate or a permit.
    pub(crate) ping_due: Option<Instant>,
}

/// How far a request has come with the rates.
#[derive(Default)]
pub(crate) enum RateCheck {
    #[default]
    Due,
    /// For a rate of the subtree `root`, at most until this time of the rates' clock.
    Waiting {
        root: Box<str>,
        until_ns: u64,
    },
    Passed,
}

impl WaitState {
    /// Returns true if a permit was granted. The next call of `Frontend::serve` uses or releases it.
    pub(crate) fn poll_permits(&mut self, cx: &mut Context<'_>) -> bool {
        self.long_read.poll(cx) | self.large_write.poll(cx)
    }

    pub(crate) fn has_requested_permit(&self) -> bool {
        self.long_read.is_requested() || self.large_write.is_requested()
    }
}

/// A permit of the member, and on a shared ensemble one of the client's namespace.
pub(crate) struct Permits {
    pub(crate) member: OwnedSemaphorePermit,
    pub(crate) namespace: Option<OwnedSemaphorePermit>,
}

/// A permit that a connection waits for, or has got.
#[derive(Default)]
pub(crate) struct PermitSlot {
    requested: Option<BoxFuture<'static, Result<Permits, AcquireError>>>,
    granted: Option<Permits>,
}

impl PermitSlot {
    /// Joins the semaphore's queue, unless the connection is in it. A permit of `namespace` comes
    /// first, so that namespaces take turns however many connections they have. `count` is called then.
    #[cold]
    pub(super) fn request(
        &mut self,
        from: &Arc<Semaphore>,
        count: impl FnOnce() -> u32 + Send + 'static,
        namespace: Option<&Arc<Semaphore>>,
        connection: &Connection,
    ) {
        if self.requested.is_none() {
            let (from, namespace) = (Arc::clone(from), namespace.cloned());
            self.requested = Some(Box::pin(async move {
                let namespace = match namespace {
                    Some(namespace) => Some(namespace.acquire_owned().await?),
                    None => None,
                };
                Ok(Permits { member: from.acquire_many_owned(count()).await?, namespace })
            }));
            // The future joins the queue only when the task polls it.
            connection.wake();
        }
    }

    pub(crate) fn is_requested(&self) -> bool {
        self.requested.is_some()
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> bool {
        let Some(Poll::Ready(permit)) =
            self.requested.as_mut().map(|request| request.poll_unpin(cx))
        else {
            return false;
        };
        // The semaphores are never closed.
        (self.requested, self.granted) = (None, permit.ok());
        true
    }

    #[inline]
    pub(crate) fn take(&mut self) -> Option<Permits> {
        self.granted.take()
    }
}
