//! The connections of a shared ensemble that count against no share yet, and which one has to yield.
//!
//! When thousands of clients reconnect at once, a new connection must not displace one that is nearly
//! open: none would ever finish. So only these yield: connections for which the server has done nothing,
//! those whose client stalls, and those of an address with far more than the new connection's.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};
use zk_protocol::ids::ConnId;

/// How long a client may take for its TLS handshake, and again for its login, before it counts as stalled.
const PATIENCE: Duration = Duration::from_secs(3);
/// An address has far more connections than another if it has twice as many, and this many more.
const ADDRESS_MARGIN: usize = 4;

/// How far a new connection has come.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Stage {
    /// The server has received nothing.
    Silent,
    /// The client's connect request or login is due, since this time.
    WaitsForClient(Instant),
    /// The ensemble creates or resumes its session.
    WaitsForServer,
}

impl Stage {
    fn is_idle(self, now: Instant) -> bool {
        match self {
            Stage::Silent => true,
            Stage::WaitsForClient(since) => now >= since + PATIENCE,
            Stage::WaitsForServer => false,
        }
    }
}

/// A client's address and connection.
pub(super) type Key = (IpAddr, ConnId);

#[derive(Default)]
pub(super) struct Newcomers(BTreeMap<Key, Stage>);

impl Newcomers {
    /// Adds a connection. If there are more than `max` then, removes and returns one, which may be the new one.
    pub(super) fn add(&mut self, new: Key, max: usize, now: Instant) -> Option<ConnId> {
        self.0.insert(new, Stage::Silent);
        if self.0.len() <= max {
            return None;
        }

        let mut counts = BTreeMap::<IpAddr, usize>::new();
        for (address, _) in self.0.keys() {
            *counts.entry(*address).or_default() += 1;
        }
        let fair_count = 2 * counts[&new.0] + ADDRESS_MARGIN;
        let candidates = self.0.iter().filter_map(|(&(address, conn), stage)| {
            let (count, is_idle) = (counts[&address], stage.is_idle(now));
            // The busiest address yields first, then an idle connection, then the oldest one.
            let rank = (count, is_idle, Reverse(conn));
            (is_idle || count > fair_count).then_some((rank, (address, conn)))
        });
        let (_, displaced) = candidates.max()?;
        self.remove(displaced);
        Some(displaced.1)
    }

    pub(super) fn set_stage(&mut self, key: Key, stage: Stage) {
        self.0.entry(key).and_modify(|known| *known = stage);
    }

    pub(super) fn remove(&mut self, key: Key) {
        self.0.remove(&key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_in_progress_yields_only_to_a_less_busy_address() {
        let key = |host, conn| (IpAddr::from([10, 0, 0, host]), ConnId(conn));
        let start = Instant::now();
        for (stage, waited, host, displaced) in [
            (Stage::Silent, Duration::ZERO, 1, 0),
            (Stage::WaitsForClient(start), Duration::ZERO, 1, 16),
            (Stage::WaitsForClient(start), PATIENCE, 1, 0),
            (Stage::WaitsForServer, PATIENCE, 1, 16),
            (Stage::WaitsForServer, Duration::ZERO, 2, 0),
        ] {
            let mut newcomers = Newcomers::default();
            for conn in 0..16 {
                assert_eq!(newcomers.add(key(1, conn), 16, start), None);
                newcomers.set_stage(key(1, conn), stage);
            }
            let yielded = newcomers.add(key(host, 16), 16, start + waited);
            assert_eq!(yielded, Some(ConnId(displaced)), "{stage:?}");
        }
    }
}
