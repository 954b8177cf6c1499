//! The leases of earlier leaders, which let a session's timeout continue across an election.
//!
//! A leader grants a lease only when a quorum remembers it. Each voter tells a new leader what it remembers,
//! and the newest table of a quorum has all leases. The tables are only in memory, so a restarted member
//! has none, and does not count. Until a quorum has sent one, the leader presumes that every session has
//! just got the longest lease.

use super::Sessions;
use super::lease::LEASE_MS_MAX;
use crate::engine::consensus::Mode;
use std::collections::BTreeMap;
use tracing::info;
use zk_protocol::dialect::Capability;
use zk_protocol::ids::{Epoch, ServerId, SessionId, Zxid};
use zk_protocol::server_list::Role;
use zk_tree::hash::HashMap;
use zk_tree::sessions::SessionTracker;
use zk_tree::sparse_tables::ShrinkIfSparse as _;
use zk_zab::Zab;
use zk_zab::wire::{FromLearner, LeaderHeartbeat, LeaseTable, Leases, SessionLease};

/// What this voter remembers of its last leader, which may be itself. See [`LeaseTable`].
pub(super) struct Remembered {
    epoch: Epoch,
    round: i64,
    config_version: Zxid,
    /// That leader's session clock.
    stamp: i64,
    /// The end of each session's lease on that clock.
    ends: HashMap<SessionId, i64>,
}

impl Remembered {
    /// What a leader knows at the end of its term. No follower knows more.
    pub(super) fn of_leader(
        epoch: Epoch,
        config_version: Zxid,
        tracker: &SessionTracker,
        now_ms: i64,
    ) -> Self {
        Remembered {
            epoch,
            round: i64::MAX,
            config_version,
            stamp: now_ms,
            ends: tracker.lease_ends().collect(),
        }
    }

    pub(super) fn remove(&mut self, session: SessionId) {
        if self.ends.remove(&session).is_some() {
            self.ends.shrink_if_sparse();
        }
    }

    fn to_table(&self) -> LeaseTable {
        let ends = self.ends.iter().map(|(session, end_ms)| (*session, *end_ms));
        let Remembered { epoch, round, config_version, stamp, .. } = *self;
        LeaseTable { epoch, round, config_version, leases: relative_to(stamp, ends) }
    }
}

/// The leases, with ends that count from `stamp`.
pub(super) fn relative_to(
    stamp: i64,
    ends: impl IntoIterator<Item = (SessionId, i64)>,
) -> Vec<SessionLease> {
    let relative = |(session, end_ms): (SessionId, i64)| {
        let end_ms = end_ms.saturating_sub(stamp).clamp(i32::MIN.into(), i32::MAX.into());
        SessionLease { session, end_ms: end_ms as i32 }
    };
    ends.into_iter().map(relative).collect()
}

/// What an elected member knows about the leases of its predecessors.
pub(super) enum Inheritance {
    /// The voters' tables so far, each with its arrival on the session clock.
    Collecting(BTreeMap<ServerId, (LeaseTable, i64)>),
    Complete,
}

impl Default for Inheritance {
    fn default() -> Self {
        Inheritance::Collecting(BTreeMap::new())
    }
}

// On a follower.
impl Sessions {
    /// Sends a new leader the leases that this voter remembers. Forgets them instead if this member
    /// is an observer, or the leader sends no heartbeats. Call this when the dialect of a new link
    /// is known.
    pub(crate) fn send_lease_table(&mut self, mode: &Mode) {
        let votes = mode.zab().is_some_and(|zab| zab.role() == Role::Participant);
        if !votes || !mode.leader_link_has(Capability::Heartbeats) {
            // This member will not learn of this leader's leases.
            self.remembered = None;
        }
        if let Some(remembered) = &self.remembered {
            mode.send_to_leader(FromLearner::LeaseTable(Box::new(remembered.to_table())));
        }
    }

    /// Stores the leases in a leader's heartbeat, for the next leader. Call this before answering
    /// the heartbeat, because the answer confirms that they are stored.
    pub(super) fn remember(&mut self, zab: &Zab, heartbeat: &LeaderHeartbeat) {
        let (epoch, config_version, stamp) =
            (zab.accepted_epoch(), zab.config().version, heartbeat.stamp);
        let leases = match &heartbeat.leases {
            Leases::All(leases) => {
                self.reports.has_all_leases = true;
                // The last round stays if this leader replaces its own table.
                let earlier = self.remembered.take().filter(|earlier| earlier.epoch == epoch);
                let round = earlier.map_or(0, |earlier| earlier.round);
                self.remembered = Some(Remembered {
                    epoch,
                    round,
                    config_version,
                    stamp,
                    ends: HashMap::default(),
                });
                leases
            }
            Leases::Renewed(leases) => leases,
        };
        let Some(remembered) = &mut self.remembered else {
            return;
        };
        if !self.reports.has_all_leases {
            return;
        }

        (remembered.config_version, remembered.stamp) = (config_version, stamp);
        if let Some(ping) = heartbeat.ping {
            remembered.round = ping.round;
        }
        for lease in leases {
            let end_ms = stamp.saturating_add(lease.end_ms.into());
            let known_ms = remembered.ends.entry(lease.session).or_insert(end_ms);
            *known_ms = end_ms.max(*known_ms);
        }
    }
}

// On a leader.
impl Sessions {
    /// Starts to track all sessions. A standalone server has no predecessor that could still answer.
    pub(super) fn inherit_sessions(&mut self, mode: &Mode) {
        let now_ms = self.clock.now_ms();
        let lease_end_ms = if mode.member().is_some() { now_ms + LEASE_MS_MAX } else { now_ms };
        self.tracker = SessionTracker::new(self.tick_ms);
        for (session, timeout_ms) in self.frontend.replica.read().sessions().iter() {
            self.tracker.inherit(*session, *timeout_ms, lease_end_ms);
        }

        // The time until now had no quorum.
        if let Inheritance::Collecting(tables) = &mut self.inheritance {
            tables.values_mut().for_each(|(_, arrived_ms)| *arrived_ms = now_ms);
            tables.extend(self.remembered.as_ref().map(|own| (self.me, (own.to_table(), now_ms))));
        }
        self.complete_inheritance(mode);
    }

    pub(crate) fn receive_lease_table(&mut self, mode: &Mode, from: ServerId, table: LeaseTable) {
        let (Some(zab), Inheritance::Collecting(tables)) = (mode.zab(), &mut self.inheritance)
        else {
            return;
        };
        // A table of this leader shows nothing about the earlier ones.
        let is_older = table.epoch < zab.accepted_epoch();
        let mut configs = [zab.config()].into_iter().chain(zab.proposed_config());
        if is_older && configs.any(|config| config.membership.is_voter(from)) {
            tables.insert(from, (table, self.clock.now_ms()));
        }
        self.complete_inheritance(mode);
    }

    /// Once a quorum has sent its lease tables, shortens the presumed leases to those of the newest
    /// table. They keep their full length if a member runs Apache's server.
    fn complete_inheritance(&mut self, mode: &Mode) {
        let (Some(zab), Some(term)) = (mode.zab(), &mut self.term) else {
            return;
        };
        let Inheritance::Collecting(tables) = &mut self.inheritance else {
            return;
        };
        // Quorums of different configurations need not overlap.
        tables.retain(|_, (table, _)| table.config_version == zab.config().version);
        if !zab.config().membership.is_quorum_of(|id| tables.contains_key(&id)) {
            return;
        }

        let newest = tables
            .values()
            .max_by_key(|(table, arrived_ms)| (table.epoch, table.round, -arrived_ms));
        // Apache's members answer without leases, so a table lacks their clients' last packets.
        let has_apache_member =
            mode.member().is_some_and(|member| member.dialects.has_apache_member());
        if !has_apache_member && let Some((table, arrived_ms)) = newest {
            info!(epoch = %table.epoch, "the sessions' timeouts continue from the last leader");
            // Its last heartbeat was sent before the table arrived.
            for lease in &table.leases {
                self.tracker.shorten_inherited(lease.session, arrived_ms + i64::from(lease.end_ms));
            }
        }
        term.send_all_leases_again();
        self.inheritance = Inheritance::Complete;
    }
}
