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
    /// Until when the next request waits for a rate at most. `None` if no rate has delayed it.
    pub(crate) rate_deadline: Option<Instant>,
    /// When the client is next told that the server is alive, during that wait.
    pub(crate) ping_due: Option<Instant>,
    /// When the newest bytes of the input were read. `None` stands for now.
    pub(crate) read_at: Option<Instant>,
}

impl WaitState {
    /// Returns true if a permit was granted. The next call of `Frontend::serve` uses or releases it.
    pub(crate) fn poll_permits(&mut self, cx: &mut Context<'_>) -> bool {
        self.long_read.poll(cx) | self.large_write.poll(cx)
    }

    pub(crate) fn has_requested_permit(&self) -> bool {
        self.long_read.requested.is_some() || self.large_write.requested.is_some()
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
    /// first, so that namespaces take turns however many connections they have.
    #[cold]
    pub(super) fn request(
        &mut self,
        from: &Arc<Semaphore>,
        count: u32,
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
                Ok(Permits { member: from.acquire_many_owned(count).await?, namespace })
            }));
            // The future joins the queue only when the task polls it.
            connection.wake();
        }
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> bool {
        let Some(Poll::Ready(permit)) = self.requested.as_mut().map(|it| it.poll_unpin(cx)) else {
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
