//! Measures this member's memory, and derives its capacity: the largest tree that it can hold.
//!
//! The used memory alone could not end a refusal, because the allocator keeps much of what deletes
//! free. New nodes use that memory again, so a capacity stays valid while the tree shrinks.

use super::EngineEvent;
use super::events::EventSender;
use super::shortages::is_near;
use crate::status::{MemoryStatus, SharedStatus, used_memory_bytes};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use zk_config::{ServerConfig, cgroup_limit_bytes};
use zk_frontend::Frontend;

const INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone, Copy)]
struct Measurement {
    tree_bytes: u64,
    used_bytes: u64,
    limit_bytes: u64,
}

impl Measurement {
    /// The size of the tree at which `eighths` of the limit would be used. Each byte of the tree
    /// counts twice, for the copies in the commit log and in buffers.
    fn tree_bytes_at(self, eighths: u64) -> u64 {
        let level = self.limit_bytes / 8 * eighths;
        (self.tree_bytes + level / 2).saturating_sub(self.used_bytes / 2)
    }

    /// The tree may grow until three quarters of the limit are used. The rest is for snapshots,
    /// learners, clients and the kernel. While those take half of it, the capacity is lower.
    fn capacity_bytes(self, highest_bytes: &mut u64) -> u64 {
        *highest_bytes = self.tree_bytes_at(6).max(*highest_bytes);
        self.tree_bytes_at(7).min(*highest_bytes)
    }
}

pub(super) struct MemoryMonitor {
    frontend: Arc<Frontend>,
    status: Arc<SharedStatus>,
    config: watch::Receiver<ServerConfig>,
    events: EventSender,
    /// The memory limit at the last measurement.
    last_limit_bytes: u64,
    /// The highest capacity since the limit last changed.
    highest_capacity_bytes: u64,
}

impl MemoryMonitor {
    /// Measures at once, so that the first write is checked too.
    pub(super) fn new(
        frontend: Arc<Frontend>,
        status: Arc<SharedStatus>,
        config: watch::Receiver<ServerConfig>,
        events: EventSender,
    ) -> Self {
        let mut monitor = MemoryMonitor {
            frontend,
            status,
            config,
            events,
            last_limit_bytes: 0,
            highest_capacity_bytes: 0,
        };
        monitor.update();
        monitor
    }

    /// Measures until it is dropped.
    pub(super) async fn run(mut self) {
        loop {
            tokio::time::sleep(INTERVAL).await;
            // Otherwise the memory may hold a tree that is being loaded or freed.
            if self.frontend.serving().is_some() {
                self.update();
            }
        }
    }

    /// Measures the tree and the used memory. `None` if there is no memory limit, or the usage is
    /// unknown. Reads only files of the kernel, so it waits for no disk.
    fn measure(&self) -> Option<Measurement> {
        let configured = self.config.borrow().memory_limit_bytes;
        // Kubernetes can resize a running container.
        let limits = configured.into_iter().chain(cgroup_limit_bytes());
        let limit_bytes = limits.min().filter(|bytes| *bytes > 0)?;
        let tree_bytes = self.frontend.replica.read().tree.memory_bytes();
        Some(Measurement { tree_bytes, used_bytes: used_memory_bytes()?, limit_bytes })
    }

    fn update(&mut self) {
        let measured = self.measure().map(|measured| {
            let Measurement { tree_bytes, used_bytes, limit_bytes } = measured;
            if self.last_limit_bytes != limit_bytes {
                self.last_limit_bytes = limit_bytes;
                self.highest_capacity_bytes = 0;
            }
            let capacity_bytes = measured.capacity_bytes(&mut self.highest_capacity_bytes);
            let is_low = is_near(tree_bytes, capacity_bytes);
            (MemoryStatus { used_bytes, limit_bytes, is_low }, capacity_bytes)
        });
        let (memory, capacity_bytes) = measured.unzip();
        self.status.write().memory = memory;
        self.events.send(EngineEvent::MemoryMeasured { capacity_bytes });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_capacity_outlasts_deletes_and_is_lower_only_while_the_limit_is_close() {
        let mut highest = 0;
        let steps =
            [(0, 40), (280, 500), (330, 600), (250, 600), (250, 720), (250, 600), (250, 400)];
        let capacities = steps.map(|(tree_bytes, used_bytes)| {
            Measurement { tree_bytes, used_bytes, limit_bytes: 800 }.capacity_bytes(&mut highest)
        });
        assert_eq!(capacities, [280, 330, 330, 300, 240, 300, 350]);
    }
}
