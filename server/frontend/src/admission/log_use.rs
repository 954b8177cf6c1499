//! Slows down a namespace that would push everybody's history out of the log with small writes.
//!
//! The leader refuses large writes beyond `logBytesPerDay`. It can't refuse small ones, which locks need, and it
//! can't delay one client. So each member counts the transactions that it applies, and delays its own clients. A
//! namespace waits only if the others have left nothing of their shares.

use crate::connection::Wait;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use zk_metrics::METRICS;
use zk_protocol::tenant::Tenant;
use zk_tree::Tenants;

const DAY_S: f64 = 86_400.0;
/// What a namespace may always write: about twenty locks each second.
const BYTES_PER_SECOND_MIN: f64 = 4096.0;
/// No write waits longer.
const DEBT_MAX_S: f64 = 10.0;

#[derive(Default)]
pub(crate) struct LogUse(Mutex<Levels>);

#[derive(Default)]
struct Levels {
    /// Those that have a share.
    namespaces: BTreeMap<String, Level>,
    /// All of them together. Half of their shares stay in reserve for those that have not written yet.
    pool: Level,
}

/// A leaky bucket of bytes.
#[derive(Clone, Copy, Default)]
struct Level {
    bytes: f64,
    at: Option<Instant>,
    capacity: f64,
    per_second: f64,
}

impl Level {
    fn bytes_at(&self, now: Instant) -> f64 {
        let passed = self.at.map_or(Duration::ZERO, |at| now.saturating_duration_since(at));
        (self.bytes - passed.as_secs_f64() * self.per_second).max(0.0)
    }

    fn add(&mut self, bytes: usize, now: Instant) {
        let bytes_max = self.capacity + DEBT_MAX_S * self.per_second;
        self.bytes = (self.bytes_at(now) + bytes as f64).min(bytes_max);
        self.at = Some(now);
    }

    /// The seconds until it has space again.
    fn debt_s(&self, now: Instant) -> f64 {
        ((self.bytes_at(now) - self.capacity) / self.per_second).clamp(0.0, DEBT_MAX_S)
    }
}

impl Levels {
    fn set_shares<'a>(&mut self, bytes_per_day: impl Iterator<Item = (&'a str, u64)>) {
        let level = |(namespace, bytes): (&str, u64)| {
            let before = self.namespaces.get(namespace).copied().unwrap_or_default();
            let capacity = bytes as f64;
            let per_second = (capacity / DAY_S).max(BYTES_PER_SECOND_MIN);
            (namespace.to_owned(), Level { capacity, per_second, ..before })
        };
        self.namespaces = bytes_per_day.map(level).collect();
        self.pool.capacity = self.namespaces.values().map(|level| level.capacity / 2.0).sum();
        self.pool.per_second = self.namespaces.values().map(|level| level.per_second).sum();
    }

    fn add(&mut self, namespace: &str, bytes: usize, now: Instant) {
        if let Some(level) = self.namespaces.get_mut(namespace) {
            level.add(bytes, now);
            self.pool.add(bytes, now);
        }
    }

    fn delay(&self, namespace: &str, now: Instant) -> Duration {
        let debt_s = |own: &Level| own.debt_s(now).min(self.pool.debt_s(now));
        Duration::from_secs_f64(self.namespaces.get(namespace).map_or(0.0, debt_s))
    }
}

impl LogUse {
    pub(super) fn set_shares(&self, tenants: Option<&Tenants>) {
        let shares = tenants.into_iter().flat_map(|tenants| {
            tenants.iter().filter_map(|(Tenant { namespace, .. }, _)| {
                Some((namespace, tenants.namespace_quota(namespace).log_bytes_per_day?.get()))
            })
        });
        self.0.lock().set_shares(shares);
    }

    /// Counts a transaction for the namespace of its path, and for that of its `writer`. Only the member
    /// with the client knows the latter, which alone tells whose a failed write was.
    pub(crate) fn add(&self, path: Option<&str>, writer: Option<&str>, bytes: usize, now: Instant) {
        let owner = path.and_then(Tenant::of_path).map(|(tenant, _)| tenant.namespace);
        let other = if writer == owner { None } else { writer };
        let mut levels = self.0.lock();
        for namespace in owner.into_iter().chain(other) {
            levels.add(namespace, bytes, now);
        }
    }

    /// Decides whether a write has to wait. It waits only for the debt that exists when its turn comes, so
    /// connections take turns.
    pub(super) fn admit(
        &self,
        namespace: &str,
        ready_at: &mut Option<Instant>,
    ) -> Result<(), Wait> {
        let now = Instant::now();
        let ready_at = ready_at.get_or_insert_with(|| {
            let delay = self.0.lock().delay(namespace, now);
            if !delay.is_zero() {
                METRICS.throttled_ops.add(1);
                tracing::warn!(
                    namespace,
                    "delaying writes: they exceed the namespace's logBytesPerDay"
                );
            }
            now + delay
        });
        if now < *ready_at { Err(Wait::Rate) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARE: u64 = 86_400 * 10_000;

    /// The bytes that each of the first namespaces writes on the second day, if it never pauses.
    fn written_in_a_day(writers: usize) -> Vec<u64> {
        let namespaces = ["a", "b", "c", "d"];
        let mut levels = Levels::default();
        levels.set_shares(namespaces.into_iter().map(|name| (name, SHARE)));
        let (start, mut written) = (Instant::now(), vec![0; writers]);
        for second in 0..2 * 86_400 {
            let now = start + Duration::from_secs(second);
            for (name, sum) in namespaces.iter().zip(&mut written) {
                if levels.delay(name, now).is_zero() {
                    levels.add(name, 100_000, now);
                    *sum += if second < 86_400 { 0 } else { 100_000 };
                }
            }
        }
        written
    }

    #[test]
    fn a_namespace_gets_its_share_and_what_the_others_leave() {
        let percent = |bytes: u64| (100 * bytes + SHARE / 2) / SHARE;
        assert_eq!(percent(written_in_a_day(1)[0]), 400);
        assert!(written_in_a_day(4).into_iter().all(|bytes| percent(bytes) >= 100));
        assert!(percent(written_in_a_day(4).into_iter().sum()) < 800);
    }
}
