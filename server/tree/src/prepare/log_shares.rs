//! Limits what each namespace adds to the log. A full volume loses its oldest logs, and with them
//! everybody's undo.

use crate::hash::HashMap;
use std::num::NonZeroU64;
use zk_protocol::ids::WallMs;

const DAY_MS: i128 = 86_400_000;

/// A leaky bucket for each namespace, which holds the bytes of one day. Only this leader's writes count.
#[derive(Debug, Default)]
pub(super) struct LogShares(HashMap<String, Bucket>);

#[derive(Debug)]
pub(super) struct Bucket {
    /// Bytes times [`DAY_MS`], so that a millisecond drains a whole number.
    level: i128,
    capacity: i128,
    drained_at: WallMs,
}

impl LogShares {
    /// The namespace's bucket as it is `now`.
    pub(super) fn bucket(
        &mut self,
        namespace: &str,
        bytes_per_day: NonZeroU64,
        now: WallMs,
    ) -> &mut Bucket {
        let empty = Bucket { level: 0, capacity: 0, drained_at: now };
        let bucket = self.0.entry(namespace.to_owned()).or_insert(empty);
        let bytes_per_day = i128::from(bytes_per_day.get());
        let passed_ms = i128::from(now.0.saturating_sub(bucket.drained_at.0)).clamp(0, DAY_MS);
        bucket.level = (bucket.level - passed_ms * bytes_per_day).max(0);
        (bucket.capacity, bucket.drained_at) = (bytes_per_day * DAY_MS, now);
        bucket
    }
}

impl Bucket {
    pub(super) fn has_space_for(&self, bytes: i64) -> bool {
        self.level + i128::from(bytes) * DAY_MS <= self.capacity
    }

    /// Counts written bytes. The level stops at the capacity, so that a refusal ends soon after its
    /// cause.
    pub(super) fn add(&mut self, bytes: i64) {
        self.level = (self.level + i128::from(bytes) * DAY_MS).min(self.capacity);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_used_share_returns_evenly_during_a_day() {
        let (mut shares, per_day) = (LogShares::default(), NonZeroU64::new(2400).unwrap());
        shares.bucket("a", per_day, WallMs(0)).add(1_000_000);
        assert!(shares.bucket("b", per_day, WallMs(0)).has_space_for(2400));
        let after_an_hour = shares.bucket("a", per_day, WallMs(3_600_000));
        assert!(after_an_hour.has_space_for(100) && !after_an_hour.has_space_for(101));
    }
}
