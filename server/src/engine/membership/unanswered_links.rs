//! Retries of a learner whose connections end before the leader's first message. A proxy causes that:
//! it accepts a connection, whether or not it can reach the leader.

use crate::peers::Destination;
use std::time::Duration;
use zk_protocol::ids::ServerId;

/// Connections also end that way when an election is repeated, so the first attempts stay unchanged.
const IMMEDIATE_ATTEMPTS: u64 = 3;
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Counts the consecutive attempts that one leader has not answered.
#[derive(Default)]
pub(crate) struct UnansweredLinks {
    leader: Option<ServerId>,
    count: u64,
}

impl UnansweredLinks {
    /// The leader has answered.
    pub(crate) fn reset(&mut self) {
        self.count = 0;
    }

    /// Counts an attempt, and adjusts its destinations if several have failed.
    pub(super) fn start_attempt(&mut self, leader: ServerId, destinations: &mut [Destination]) {
        if self.leader.replace(leader) != Some(leader) {
            self.reset();
        }
        if let Some(retry) = self.count.checked_sub(IMMEDIATE_ATTEMPTS) {
            for destination in destinations {
                destination.delay += RETRY_DELAY;
                // The recent address may be a proxy's, or DNS may be stale. So attempts alternate.
                destination.recent_ip.take_if(|_| retry.is_multiple_of(2));
            }
        }
        self.count += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_protocol::server_list::HostPort;

    #[test]
    fn later_attempts_at_one_leader_wait_and_alternate_between_its_name_and_its_address() {
        let mut links = UnansweredLinks::default();
        let attempts = [1, 1, 1, 1, 1, 1, 2].map(|leader| {
            let mut to = [Destination {
                address: HostPort::new("zk", 2888),
                recent_ip: Some([10, 0, 0, 1].into()),
                delay: Duration::ZERO,
            }];
            links.start_attempt(ServerId(leader), &mut to);
            (to[0].delay.as_millis(), to[0].recent_ip.is_some())
        });
        let (at_once, by_name) = ((0, true), (200, false));
        assert_eq!(attempts, [at_once, at_once, at_once, by_name, (200, true), by_name, at_once]);
    }
}
