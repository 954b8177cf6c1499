//! Limits outstanding requests: the request throttle, and the limit on large requests.
//! Source: `RequestThrottler.java`, `ZooKeeperServer.java` checkRequestSizeWhenReceivingMessage and
//! requestFinished.
//!
//! Java queues all requests of all clients and admits them one by one. Here, requests wait in their
//! connection's input, of which only a limited part is read until there is capacity. Java drops
//! "stale" requests, which have waited longer than their session's timeout. Here, the connection of
//! such a request is closed: unread input does not count as activity. With
//! `throttled_op_wait_time`, pings are still read, and a late request is refused in its turn.

use super::connection::Connection;
use parking_lot::{Mutex, MutexGuard};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;
use zk_config::ClientConfig;
use zk_metrics::METRICS;

pub struct RequestThrottle {
    /// Outstanding writes; 0 means no limit.
    requests_max: i64,
    /// How long a request may wait; `None` means no limit.
    wait_max: Option<Duration>,
    /// Longer requests are large; `None` if none is.
    large_from_bytes: Option<i64>,
    large_bytes_max: i64,
    /// Bytes of the outstanding large requests.
    large_bytes: AtomicI64,
    /// Connections that wait for capacity, oldest first, each once.
    waiting: Mutex<VecDeque<Arc<Connection>>>,
    /// Held while a connection compares the number of outstanding writes with the limit and adds one.
    admission: Mutex<()>,
}

impl RequestThrottle {
    pub(super) fn new(config: &ClientConfig) -> Self {
        let requests_max = i64::from(config.request_throttle_max_requests);
        let wait_ms = u64::try_from(config.throttled_op_wait_ms).unwrap_or(0);
        RequestThrottle {
            requests_max,
            wait_max: (wait_ms > 0 && requests_max > 0).then(|| Duration::from_millis(wait_ms)),
            large_from_bytes: Some(config.large_request_threshold_bytes).filter(|from| *from >= 0),
            large_bytes_max: config.large_request_bytes_max,
            large_bytes: AtomicI64::new(0),
            waiting: Mutex::new(VecDeque::new()),
            admission: Mutex::new(()),
        }
    }

    /// To be held from [`RequestThrottle::admit_or_enqueue`] until the write is counted, so that two
    /// connections can't both use the last free place. `None` without a limit.
    pub(super) fn lock_admission(&self) -> Option<MutexGuard<'_, ()>> {
        (self.requests_max > 0).then(|| self.admission.lock())
    }

    pub(super) fn has_wait_limit(&self) -> bool {
        self.wait_max.is_some()
    }

    /// Whether a request that has waited this long is refused.
    pub(super) fn is_late(&self, waited: Duration) -> bool {
        self.wait_max.is_some_and(|most| waited > most)
    }

    /// Whether one more write may be submitted beside `outstanding` ones. If not, the connection is
    /// woken once there may be capacity. It stays first if it `was_woken` for capacity that another
    /// connection has taken.
    pub(super) fn admit_or_enqueue(
        &self,
        connection: &Arc<Connection>,
        outstanding: i64,
        was_woken: bool,
    ) -> bool {
        if self.requests_max == 0 || outstanding < self.requests_max {
            return true;
        }
        if !connection.waits_at_throttle.swap(true, Ordering::AcqRel) {
            METRICS.request_throttle_wait_count.add(1);
            match was_woken {
                true => self.waiting.lock().push_front(Arc::clone(connection)),
                false => self.waiting.lock().push_back(Arc::clone(connection)),
            }
        }
        false
    }

    /// Wakes as many connections as there is capacity for beside `outstanding` writes. Call it
    /// whenever that number has shrunk, after [`RequestThrottle::admit_or_enqueue`] has returned
    /// false, since capacity may have been freed in between, and when a connection does not use the
    /// capacity that it was woken for.
    pub(super) fn wake(&self, outstanding: i64) {
        if self.requests_max == 0 || outstanding >= self.requests_max {
            return;
        }
        let mut waiting = self.waiting.lock();
        for _ in outstanding..self.requests_max {
            let Some(connection) = waiting.pop_front() else {
                return;
            };
            connection.is_admitted.store(true, Ordering::Release);
            connection.waits_at_throttle.store(false, Ordering::Release);
            connection.wake();
        }
    }

    /// Removes a closed connection from the queue.
    pub(super) fn remove(&self, connection: &Arc<Connection>) {
        if connection.waits_at_throttle.swap(false, Ordering::AcqRel) {
            self.waiting.lock().retain(|waiting| !Arc::ptr_eq(waiting, connection));
        }
    }

    /// The length that counts: 0 unless the request is large.
    fn counted_bytes(&self, len_bytes: usize) -> i64 {
        let len = i64::try_from(len_bytes).unwrap_or(i64::MAX);
        match self.large_from_bytes {
            Some(from) if len > from => len,
            _ => 0,
        }
    }

    /// Whether a request with this announced length is within the limit for large requests.
    pub(super) fn has_capacity(&self, len_bytes: usize) -> bool {
        let weight = self.counted_bytes(len_bytes);
        weight == 0 || self.large_bytes.load(Ordering::Relaxed) + weight <= self.large_bytes_max
    }

    /// Counts a request as outstanding. Returns false, and does not count it, if it exceeds the
    /// limit for large requests.
    pub(super) fn reserve(&self, len_bytes: usize) -> bool {
        let weight = self.counted_bytes(len_bytes);
        if weight == 0 {
            return true;
        }
        let before = self.large_bytes.fetch_add(weight, Ordering::Relaxed);
        if before + weight > self.large_bytes_max {
            self.large_bytes.fetch_sub(weight, Ordering::Relaxed);
            return false;
        }
        true
    }

    pub(super) fn release(&self, len_bytes: usize) {
        let weight = self.counted_bytes(len_bytes);
        if weight > 0 {
            self.large_bytes.fetch_sub(weight, Ordering::Relaxed);
        }
    }

    #[cfg(test)]
    fn large_bytes(&self) -> i64 {
        self.large_bytes.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::service::ConnectionMemory;
    use std::net::{Ipv4Addr, SocketAddr};
    use zk_protocol::ids::ConnId;

    fn throttle(requests_max: u32, large: Option<i64>) -> RequestThrottle {
        RequestThrottle::new(&ClientConfig {
            request_throttle_max_requests: requests_max,
            large_request_threshold_bytes: large.unwrap_or(-1),
            large_request_bytes_max: 1000,
            ..ClientConfig::default()
        })
    }

    fn connection(id: u64) -> Arc<Connection> {
        let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        let memory = Arc::new(ConnectionMemory::new(usize::MAX));
        Arc::new(Connection::new(ConnId(id), peer, &memory))
    }

    fn signalled(connection: &Connection) -> bool {
        connection.signalled.swap(false, Ordering::AcqRel)
    }

    #[test]
    fn waiting_connections_are_woken_in_order_and_only_up_to_the_capacity() {
        let throttle = throttle(2, None);
        let all: Vec<_> = (1..=3).map(connection).collect();
        assert!(throttle.admit_or_enqueue(&all[0], 1, false));
        for waiting in &all {
            assert!(!throttle.admit_or_enqueue(waiting, 2, false));
            assert!(!throttle.admit_or_enqueue(waiting, 2, false), "asked again");
        }
        throttle.wake(2);
        assert!(!all.iter().any(|one| signalled(one)), "no capacity");
        throttle.wake(1);
        let woken: Vec<bool> = all.iter().map(|one| signalled(one)).collect();
        assert_eq!(woken, [true, false, false]);
        throttle.remove(&all[1]);
        throttle.wake(0);
        let woken: Vec<bool> = all.iter().map(|one| signalled(one)).collect();
        assert_eq!(woken, [false, false, true]);
        assert!(throttle.waiting.lock().is_empty());
    }

    #[test]
    fn without_a_limit_no_connection_waits() {
        let throttle = throttle(0, None);
        assert!(throttle.admit_or_enqueue(&connection(1), i64::MAX, false));
        assert!(throttle.has_capacity(usize::MAX) && throttle.reserve(usize::MAX));
    }

    #[test]
    fn large_requests_share_one_limit_and_small_ones_pass() {
        let throttle = throttle(0, Some(100));
        assert!(throttle.reserve(600) && throttle.reserve(400));
        assert_eq!(throttle.large_bytes(), 1000);
        assert!(!throttle.has_capacity(101) && !throttle.reserve(101));
        assert!(throttle.has_capacity(100) && throttle.reserve(100), "not large");
        throttle.release(100);
        throttle.release(400);
        assert_eq!(throttle.large_bytes(), 600);
        assert!(throttle.has_capacity(400));
    }
}
