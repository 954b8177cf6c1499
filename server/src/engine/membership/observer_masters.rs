//! `observerMasterPort`: observers connect to followers, which relieves the leader.
//! Source: `QuorumPeer.java` updateObserverMasterList and findLearnerMaster, `ObserverMaster.java`.

use super::{Peers, bind_address};
use crate::peers::Destination;
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;
use zk_config::QuorumConfig;
use zk_protocol::ids::ServerId;
use zk_protocol::server_list::HostPort;

/// The order in which an observer tries the followers, and the delays between its attempts.
pub(super) struct ObserverMasters {
    /// `observerMasterPort`, the same for all members; `None` if observers connect to the leader.
    port: Option<u16>,
    /// Gives each observer another order, which distributes the observers over the followers.
    seed: RandomState,
    /// Attempts made so far. Each starts with the next follower.
    attempts: usize,
    /// `observer.election.DelayMs`: the maximum delay after an observer has lost its leader.
    election_delay_ms: u32,
    /// `observer.reconnectDelayMs`: the maximum delay before another round through the followers.
    /// Without observer masters, every attempt has this delay.
    reconnect_delay_ms: u32,
}

impl ObserverMasters {
    pub(super) fn new(config: &QuorumConfig) -> Self {
        ObserverMasters {
            port: Some(config.observer_master_port).filter(|port| *port != 0),
            seed: RandomState::new(),
            attempts: 0,
            election_delay_ms: config.observer_election_delay_ms,
            reconnect_delay_ms: config.observer_reconnect_delay_ms,
        }
    }

    /// The delay before this attempt. It is random, so that observers don't all connect at once.
    /// Source: `Observer.java` waitForReconnectDelay and waitForObserverElectionDelay,
    /// `QuorumPeer.java` findLearnerMaster.
    fn random_delay(&self, followers: usize) -> Duration {
        let random_below = |limit_ms: u32, salt: u8| {
            let random = self.seed.hash_one((self.attempts, salt));
            random % u64::from(limit_ms.max(1))
        };
        let mut ms = 0;
        // Before the first attempt, the observer has not lost a leader.
        if self.attempts > 0 {
            ms += random_below(self.election_delay_ms, 0);
        }
        let is_retry =
            followers == 0 || (self.attempts > 0 && self.attempts.is_multiple_of(followers));
        if is_retry {
            ms += random_below(self.reconnect_delay_ms, 1);
        }
        Duration::from_millis(ms)
    }

    /// The followers in the order of this attempt.
    fn next_order(&mut self, mut followers: Vec<ServerId>) -> Vec<ServerId> {
        followers.sort_by_key(|id| self.seed.hash_one(id));
        if !followers.is_empty() {
            let first = self.attempts % followers.len();
            followers.rotate_left(first);
        }
        self.attempts = self.attempts.wrapping_add(1);
        followers
    }
}

impl Peers {
    /// The members to try to learn from, in order. An observer tries the followers first if they
    /// serve observers, then the leader. Java's observers don't try the leader then, even if it is
    /// the only voter.
    pub(super) fn next_destinations(
        &mut self,
        leader: ServerId,
        is_observer: bool,
    ) -> Vec<Destination> {
        let mut destinations = Vec::new();
        let mut delay = Duration::ZERO;
        if is_observer {
            let port = self.observer_masters.port;
            let followers: Vec<_> = if port.is_some() {
                self.active.voters().map(|voter| voter.id).filter(|id| *id != leader).collect()
            } else {
                Vec::new()
            };
            delay = self.observer_masters.random_delay(followers.len());
            let followers = self.observer_masters.next_order(followers);
            for id in followers {
                if let Some(port) = port
                    && let Some(member) = self.active.members.get(&id)
                {
                    destinations.push(Destination {
                        address: HostPort::new(member.address().host.clone(), port),
                        recent_ip: self.election.recent_ip(id),
                        delay,
                    });
                }
            }
        }
        // Followers start to serve observers shortly after the leader has a quorum, so the leader
        // is tried later.
        let delay = if destinations.is_empty() {
            delay
        } else {
            delay + self.link_settings.total_dial_timeout / 2
        };
        if let Some(address) = self.quorum_addresses.get(&leader) {
            destinations.push(Destination {
                address: address.clone(),
                recent_ip: self.election.recent_ip(leader),
                delay,
            });
        }
        destinations
    }

    /// Accepts observers on `observerMasterPort`, if it is set, until this member stops following.
    pub(crate) fn start_observer_master(&self) {
        if let (Some(port), Some(own)) = (self.observer_masters.port, &self.own_address) {
            let address = HostPort::new(own.host.clone(), port);
            let bind = bind_address(self.listen_on_all_ips, address);
            self.learners.accept_observers(&self.runtime, bind);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn masters(election_delay_ms: u32, reconnect_delay_ms: u32) -> ObserverMasters {
        ObserverMasters {
            port: Some(1),
            seed: RandomState::new(),
            attempts: 0,
            election_delay_ms,
            reconnect_delay_ms,
        }
    }

    #[test]
    fn an_observer_waits_after_losing_its_leader_and_longer_before_it_retries_a_follower() {
        let ms = |masters: &ObserverMasters, followers| masters.random_delay(followers).as_millis();
        let mut masters = masters(100, 1_000_000_000);
        assert_eq!(ms(&masters, 2), 0);
        masters.attempts = 1;
        assert!(ms(&masters, 2) < 100);
        masters.attempts = 2;
        // This fails once in ten million runs.
        assert!(ms(&masters, 2) >= 100);
        assert!(ms(&masters, 0) >= 100);
        let delays = (1..50).map(|attempts| {
            masters.attempts = attempts;
            ms(&masters, 100)
        });
        let delays = delays.collect::<std::collections::BTreeSet<_>>();
        assert!(delays.len() > 10, "{delays:?}");
        masters.election_delay_ms = 0;
        masters.reconnect_delay_ms = 0;
        assert_eq!(ms(&masters, 0), 0);
    }

    #[test]
    fn each_attempt_starts_with_the_next_follower_and_includes_all() {
        let followers = [1, 2, 3].map(ServerId).to_vec();
        let mut masters = masters(0, 0);
        let attempts = (0..4).map(|_| masters.next_order(followers.clone()));
        let attempts = attempts.collect::<Vec<_>>();
        for attempt in &attempts {
            let mut sorted = attempt.clone();
            sorted.sort();
            assert_eq!(sorted, followers);
        }
        let first = attempts.iter().map(|attempt| attempt[0]);
        let first = first.collect::<Vec<_>>();
        assert_eq!(first[0], first[3]);
        assert!(first[0] != first[1] && first[1] != first[2] && first[2] != first[0]);
        assert!(masters.next_order(Vec::new()).is_empty());
    }
}
