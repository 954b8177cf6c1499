//! Limits the number of connections on each port: `maxCnxns` and `maxClientCnxns`.
//! Source: `QuorumPeerMain.java` runFromConfig, which makes a factory with these limits for each port.

use crate::connection::{ClientPort, CloseReason};
use crate::connections::Registry;
use parking_lot::MutexGuard;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use tokio::sync::{Semaphore, SemaphorePermit};
use zk_config::ClientConfig;
use zk_metrics::METRICS;

/// One of this many sockets may linger.
const SOCKETS_PER_LINGERING: usize = 4;

/// 0 means no limit.
pub(crate) struct ConnectionCountLimit {
    total_max: AtomicU32,
    address_max: AtomicU32,
    /// The sockets that the limit of open files allows.
    sockets_max: usize,
    /// Sockets of ended connections whose clients may still read their last replies.
    lingering: Semaphore,
}

impl ConnectionCountLimit {
    pub(super) fn new(config: &ClientConfig) -> Self {
        let sockets_max = config.cnxns_ceiling.unwrap_or(u32::MAX) as usize;
        let limit = ConnectionCountLimit {
            total_max: AtomicU32::new(0),
            address_max: AtomicU32::new(0),
            sockets_max,
            lingering: Semaphore::new(sockets_max / SOCKETS_PER_LINGERING),
        };
        limit.set_limits(config);
        limit
    }

    pub(super) fn set_limits(&self, config: &ClientConfig) {
        self.total_max.store(config.connections_max(), Relaxed);
        self.address_max.store(config.max_client_cnxns, Relaxed);
    }

    /// The right to keep the socket of an ended connection open for a moment.
    pub(crate) fn try_linger(&self) -> Option<SemaphorePermit<'_>> {
        self.lingering.try_acquire().ok()
    }

    /// Returns the registry, still locked, if one more connection from `peer` may be added.
    pub(super) fn check<'a>(
        &self,
        registry: MutexGuard<'a, Registry>,
        peer: SocketAddr,
        port: ClientPort,
    ) -> Result<MutexGuard<'a, Registry>, CloseReason> {
        let (total_max, address_max) =
            (self.total_max.load(Relaxed), self.address_max.load(Relaxed));
        let lingering =
            self.sockets_max / SOCKETS_PER_LINGERING - self.lingering.available_permits();
        let is_full = (total_max > 0 && registry.count_of_port(port) >= total_max as usize)
            || registry.len() + lingering >= self.sockets_max;
        if !is_full
            && (address_max == 0 || registry.count_of_address(peer.ip(), port) < address_max)
        {
            return Ok(registry);
        }
        // Logging can block, and every write needs the registry.
        drop(registry);
        if is_full {
            tracing::error!(%peer, maxCnxns = total_max, "refusing a client: too many connections");
        } else {
            tracing::warn!(%peer, maxClientCnxns = address_max,
                "refusing a client: too many connections from its address");
        }
        METRICS.connection_rejected.add(1);
        Err(CloseReason::TooManyConnections)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FrontendConfig;
    use crate::testing::new_frontend;

    #[test]
    fn each_port_has_its_own_limits() {
        for (max_cnxns, max_client_cnxns) in [(1, 0), (0, 1)] {
            let mut config = FrontendConfig::default();
            config.client = ClientConfig { max_cnxns, max_client_cnxns, ..config.client };
            let frontend = new_frontend(config);
            let accept = |port| frontend.accept(([127, 0, 0, 1], 1).into(), port).is_ok();
            for port in [ClientPort::Plain, ClientPort::Secure] {
                assert_eq!([accept(port), accept(port)], [true, false], "{port:?}");
            }
        }
    }
}
