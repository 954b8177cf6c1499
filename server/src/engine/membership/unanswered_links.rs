//! Retries of a learner whose connections end before the leader's first message. A proxy causes that:
//! it accepts a connection, whether or not it can reach the leader.

use crate::peers::Destination;
use std::time::Duration;
use zk_protocol::ids::ServerId;

/// Connections also end that way when an election is repeated, so the first attempts stay unchanged.
const IMMEDIATE_ATTEMPTS: u64 = 3;
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Counts the consecutive attempts without an answer.
#[derive(Default)]
pub(crate) struct UnansweredLinks {
    leader: Option<ServerId>,
    /// Unanswered attempts to reach `leader`.
    count: u64,
    /// Unanswered attempts to reach any leader.
    total: u32,
}

impl UnansweredLinks {
    /// The leader has answered.
    pub(crate) fn reset(&mut self) {
        (self.count, self.total) = (0, 0);
    }

    /// Whether more than [`IMMEDIATE_ATTEMPTS`] consecutive attempts to reach this leader,
    /// including the current one, have got no answer.
    pub(crate) fn keep_failing(&self) -> bool {
        self.count > IMMEDIATE_ATTEMPTS
    }

    /// The limit for the current attempt's first answer. It doubles with each earlier one, because the
    /// proxy may just be slow.
    pub(super) fn lengthen(&self, limit: Duration) -> Duration {
        limit.saturating_mul(2_u32.saturating_pow(self.total.saturating_sub(1)))
    }

    /// Counts an attempt, and adjusts its destinations if several have failed.
    pub(super) fn start_attempt(&mut self, leader: ServerId, destinations: &mut [Destination]) {
        if self.leader.replace(leader) != Some(leader) {
            self.count = 0;
        }
        if let Some(retry) = self.count.checked_sub(IMMEDIATE_ATTEMPTS) {
            for destination in destinations {
                destination.delay += RETRY_DELAY;
                // The recent address may be a proxy's, or DNS may be stale. So attempts alternate.
                if retry.is_multiple_of(2) {
                    destination.recent_ip = None;
                }
            }
        }
        self.count += 1;
        self.total = self.total.saturating_add(1);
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

    #[test]
    fn each_attempt_waits_longer_for_its_first_answer_whoever_leads() {
        let mut links = UnansweredLinks::default();
        let attempt = |links: &mut UnansweredLinks, leader| {
            links.start_attempt(ServerId(leader), &mut []);
            (links.lengthen(Duration::from_secs(1)).as_secs(), links.keep_failing())
        };
        let attempts = [1, 2, 2, 2, 2].map(|leader| attempt(&mut links, leader));
        assert_eq!(attempts, [(1, false), (2, false), (4, false), (8, false), (16, true)]);
        links.reset();
        assert_eq!(attempt(&mut links, 2), (1, false));
    }
}
