//! Limits the bytes of outstanding large requests: `largeRequestThreshold`, `largeRequestMaxBytes`.
//! Source: `ZooKeeperServer.java` checkRequestSizeWhenReceivingMessage and requestFinished.

use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use zk_config::ClientConfig;

pub(crate) struct LargeRequests {
    /// Longer requests are large; `None` if none is.
    threshold_bytes: Option<i64>,
    bytes_max: i64,
    outstanding_bytes: AtomicI64,
}

impl LargeRequests {
    pub(super) fn new(config: &ClientConfig) -> Self {
        LargeRequests {
            threshold_bytes: Some(config.large_request_threshold_bytes).filter(|it| *it >= 0),
            bytes_max: config.large_request_bytes_max,
            outstanding_bytes: AtomicI64::new(0),
        }
    }

    /// The length that counts: 0 unless the request is large.
    fn counted_bytes(&self, len_bytes: usize) -> i64 {
        let len = i64::try_from(len_bytes).unwrap_or(i64::MAX);
        match self.threshold_bytes {
            Some(threshold) if len > threshold => len,
            _ => 0,
        }
    }

    /// Whether a request with this announced length is within the limit.
    pub(crate) fn has_capacity(&self, len_bytes: usize) -> bool {
        let bytes = self.counted_bytes(len_bytes);
        bytes == 0 || self.outstanding_bytes.load(Relaxed) + bytes <= self.bytes_max
    }

    /// Counts a request as outstanding. Returns false, and does not count it, if it exceeds the limit.
    pub(crate) fn reserve(&self, len_bytes: usize) -> bool {
        let bytes = self.counted_bytes(len_bytes);
        if bytes > 0 && self.outstanding_bytes.fetch_add(bytes, Relaxed) + bytes > self.bytes_max {
            self.outstanding_bytes.fetch_sub(bytes, Relaxed);
            return false;
        }
        true
    }

    pub(super) fn release(&self, len_bytes: usize) {
        let bytes = self.counted_bytes(len_bytes);
        if bytes > 0 {
            self.outstanding_bytes.fetch_sub(bytes, Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(threshold_bytes: i64) -> LargeRequests {
        LargeRequests::new(&ClientConfig {
            large_request_threshold_bytes: threshold_bytes,
            large_request_bytes_max: 1000,
            ..ClientConfig::default()
        })
    }

    #[test]
    fn without_a_threshold_no_request_is_large() {
        assert!(limit(-1).has_capacity(usize::MAX) && limit(-1).reserve(usize::MAX));
    }

    #[test]
    fn large_requests_share_one_limit_and_small_ones_pass() {
        let limit = limit(100);
        assert!(limit.reserve(600) && limit.reserve(400));
        assert_eq!(limit.outstanding_bytes.load(Relaxed), 1000);
        assert!(!limit.has_capacity(101) && !limit.reserve(101));
        assert!(limit.has_capacity(100) && limit.reserve(100), "not large");
        limit.release(100);
        limit.release(400);
        assert_eq!(limit.outstanding_bytes.load(Relaxed), 600);
        assert!(limit.has_capacity(400));
    }
}
