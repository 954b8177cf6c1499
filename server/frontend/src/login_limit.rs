//! Limits the failed logins of each address: `failedLoginsPerSecond`.
//!
//! Each failure adds to the address's debt, which time pays off. An attempt waits for the debt that
//! exists when it arrives. So an address exceeds its rate by at most one attempt for each of its
//! connections, and later failures cannot starve an attempt. Correct credentials wait too: a quick
//! answer would confirm a guess.

use parking_lot::Mutex;
use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::iter;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The debt that causes no delay.
const BURST: Duration = Duration::from_secs(10);
/// Addresses with the same hash share a slot. The hash has a secret key.
const SLOTS: usize = 1 << 14;
/// An IPv6 /64 has the rate of this many addresses. It may be one host, or all pods of a node.
const ADDRESSES_PER_PREFIX: u64 = 16;
/// Once this many `digest` credentials are remembered, all are forgotten.
const DIGESTS_MAX: usize = 25_000;

/// The debts of all addresses, in constant memory.
pub struct LoginLimit {
    /// The debt for one failure. 0: no limit.
    cost_ns: u64,
    /// When each debt is paid, counted from `started`.
    paid_at_ns: Box<[AtomicU64]>,
    /// Hashes of an address and `digest` credentials that it has sent.
    digests: Mutex<HashSet<u64>>,
    hasher: RandomState,
    started: Instant,
}

impl LoginLimit {
    pub(crate) fn new(per_second: u32) -> Self {
        LoginLimit {
            cost_ns: 1_000_000_000_u64.checked_div(per_second.into()).unwrap_or(0),
            paid_at_ns: (0..SLOTS).map(|_| AtomicU64::new(0)).collect(),
            digests: Mutex::default(),
            hasher: RandomState::new(),
            started: Instant::now(),
        }
    }

    /// The debts that apply to an address, each with the cost of a failure.
    fn debts(&self, ip: IpAddr) -> impl Iterator<Item = (&AtomicU64, u64)> {
        let ip = ip.to_canonical();
        let prefix = match ip {
            IpAddr::V4(_) => None,
            IpAddr::V6(ip) => Some(self.hasher.hash_one(ip.to_bits() >> 64)),
        };
        iter::once((self.hasher.hash_one(ip), self.cost_ns))
            .chain(prefix.map(|hash| (hash, self.cost_ns / ADDRESSES_PER_PREFIX)))
            .map(|(hash, cost_ns)| (&self.paid_at_ns[hash as usize % SLOTS], cost_ns))
    }

    /// How long an attempt that arrives `now` must wait before its credentials are checked.
    pub fn delay(&self, ip: IpAddr, now: Instant) -> Option<Duration> {
        let paid_at_ns = self.debts(ip).map(|(paid_at_ns, _)| paid_at_ns.load(Relaxed)).max()?;
        let delay = Duration::from_nanos(paid_at_ns).checked_sub(now - self.started + BURST)?;
        tracing::warn!(peer = %ip, ms = delay.as_millis() as u64,
            "delaying a client: its address exceeds failedLoginsPerSecond");
        Some(delay)
    }

    /// Counts a failure.
    pub fn charge(&self, ip: IpAddr) {
        let now_ns = self.started.elapsed().as_nanos() as u64;
        for (paid_at_ns, cost_ns) in self.debts(ip) {
            paid_at_ns.fetch_max(now_ns, Relaxed);
            paid_at_ns.fetch_add(cost_ns, Relaxed);
        }
    }

    /// Remembers credentials of the scheme `digest`. Returns whether they are new for this address.
    /// The scheme accepts any password, so only that tells a guess from an application's next session.
    pub(crate) fn remember_digest(&self, ip: IpAddr, credentials: &[u8]) -> bool {
        let hash = self.hasher.hash_one((ip, credentials));
        let mut digests = self.digests.lock();
        if digests.len() >= DIGESTS_MAX {
            digests.clear();
        }
        digests.insert(hash)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_delay_their_address_for_a_time_and_those_of_many_addresses_their_ipv6_prefix() {
        let limit = LoginLimit::new(1);
        let ip = |network, host| IpAddr::from([0xfd00, 0, 0, network, 0, 0, 0, host]);
        // One of several addresses may share a slot by chance.
        let are_delayed =
            |ips: [IpAddr; 3], now| ips.iter().all(|ip| limit.delay(*ip, now).is_some());
        let neighbours = [1, 2, 3].map(|host| ip(0, host));
        (0..100).for_each(|_| limit.charge(ip(0, 0)));
        let now = Instant::now();
        assert!(limit.delay(ip(0, 0), now).is_some());
        assert_eq!(limit.delay(ip(0, 0), now + Duration::from_secs(100)), None);
        (100..1_000).for_each(|host| limit.charge(ip(0, host)));
        assert!(are_delayed(neighbours, now));
        assert!(!are_delayed([1, 2, 3].map(|network| ip(network, 0)), Instant::now()));
    }
}
