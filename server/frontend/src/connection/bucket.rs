//! A token bucket in one number (the generic cell rate algorithm).

use std::num::NonZeroU64;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

const SECOND_NS: u64 = 1_000_000_000;

/// Holds the tokens of one second. More may be taken than it has, because a reply's size is known
/// only afterwards. It is then empty for longer.
#[derive(Debug, Default)]
pub(crate) struct Bucket {
    full_at_ns: AtomicU64,
}

/// The buckets of one rate limit.
#[derive(Debug, Default)]
pub(crate) struct RateBuckets {
    requests: Bucket,
    bytes: Bucket,
}

impl RateBuckets {
    /// The name of a rate that allows no request now.
    pub(crate) fn exceeded(&self, now_ns: u64) -> Option<&'static str> {
        let requests = self.requests.is_empty(now_ns).then_some("requestsPerSecond");
        requests.or_else(|| self.bytes.is_empty(now_ns).then_some("bytesPerSecond"))
    }

    /// Both arrays have the requests first, then the bytes.
    pub(crate) fn take(
        &self,
        tokens: [usize; 2],
        per_second: [Option<NonZeroU64>; 2],
        now_ns: u64,
    ) {
        for (index, bucket) in [&self.requests, &self.bytes].into_iter().enumerate() {
            if let Some(per_second) = per_second[index] {
                bucket.take(tokens[index] as u64, per_second, now_ns);
            }
        }
    }
}

impl Bucket {
    pub(crate) fn is_empty(&self, now_ns: u64) -> bool {
        self.full_at_ns.load(Relaxed) >= now_ns + SECOND_NS
    }

    pub(crate) fn take(&self, tokens: u64, per_second: NonZeroU64, now_ns: u64) {
        let refill_ns = tokens.saturating_mul(SECOND_NS) / per_second;
        self.full_at_ns.fetch_max(now_ns, Relaxed);
        self.full_at_ns.fetch_add(refill_ns, Relaxed);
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
            let tries = (0..100).filter(|_| !bucket.is_empty(now_ns));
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
