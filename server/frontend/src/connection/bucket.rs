//! A token bucket in one number (the generic cell rate algorithm).

use std::num::NonZeroU64;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

const SECOND_NS: u64 = 1_000_000_000;

/// Counts tokens by the time that they take to refill. More may be taken than it has, because a reply's size is
/// known only afterwards. It is then empty for longer.
#[derive(Debug, Default)]
pub(crate) struct Bucket {
    full_at_ns: AtomicU64,
}

/// The buckets of one rate limit. Each holds the tokens of one second.
#[derive(Debug, Default)]
pub(crate) struct RateBuckets {
    requests: Bucket,
    bytes: Bucket,
}

/// Limits for each second. `None` is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rates {
    pub(crate) requests: Option<NonZeroU64>,
    pub(crate) bytes: Option<NonZeroU64>,
}

/// The time until a bucket has tokens again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Debt {
    pub(crate) ns: u64,
    /// The name of the rate.
    pub(crate) key: &'static str,
}

impl RateBuckets {
    /// The longer debt. `None` if both rates allow a request now.
    pub(crate) fn debt(&self, now_ns: u64) -> Option<Debt> {
        let debt =
            |bucket: &Bucket, key| Some(Debt { ns: bucket.debt_ns(SECOND_NS, now_ns)?, key });
        debt(&self.requests, "requestsPerSecond").max(debt(&self.bytes, "bytesPerSecond"))
    }

    /// Takes tokens for these requests and bytes from each bucket that has a rate, even from an
    /// empty one.
    pub(crate) fn take(&self, requests: usize, bytes: usize, rates: Rates, now_ns: u64) {
        if let Some(per_second) = rates.requests {
            self.requests.take(requests as u64, per_second, now_ns);
        }
        if let Some(per_second) = rates.bytes {
            self.bytes.take(bytes as u64, per_second, now_ns);
        }
    }
}

impl Bucket {
    /// The time until it has tokens again, if it holds those of `size_ns`. `None` if it has some now.
    pub(crate) fn debt_ns(&self, size_ns: u64, now_ns: u64) -> Option<u64> {
        self.full_at_ns.load(Relaxed).checked_sub(now_ns.saturating_add(size_ns))
    }

    /// Takes tokens by postponing the time at which the bucket is full again.
    pub(crate) fn take(&self, tokens: u64, per_second: NonZeroU64, now_ns: u64) {
        self.full_at_ns.fetch_max(now_ns, Relaxed);
        self.full_at_ns.fetch_add(tokens.saturating_mul(SECOND_NS) / per_second, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_refills_at_its_rate_saves_one_second_and_carries_a_debt() {
        let (bucket, rate) = (Bucket::default(), NonZeroU64::new(10).unwrap());
        let admitted = |now_ms: u64, tokens| {
            let now_ns = now_ms * 1_000_000;
            let tries = (0..100).filter(|_| bucket.debt_ns(SECOND_NS, now_ns).is_none());
            tries.inspect(|_| bucket.take(tokens, rate, now_ns)).count()
        };
        assert_eq!(admitted(0, 1), 10);
        assert_eq!(admitted(500, 1), 5);
        assert_eq!(admitted(60_000, 1), 10);
        assert_eq!(admitted(70_000, 50), 1);
        assert_eq!(admitted(74_000, 1), 0);
        assert_eq!(admitted(74_100, 1), 1);
    }
}
