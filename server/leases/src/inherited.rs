//! The leases of earlier leaders, which let a session's timeout continue across an election.
//!
//! A leader grants a lease only when a quorum remembers it. Each voter tells a new leader what it remembers,
//! and the newest table of a quorum has all leases. The tables are only in memory, so a restarted member
//! has none, and does not count. Until a quorum has sent one, the leader presumes that every member has
//! just got the longest lease, and can use it for every session.

use crate::grants::Term;
use crate::summary::{Summary, relative_to, summary_from};
use crate::tracker::SessionTracker;
use crate::{Context, Leases, Output};
use std::collections::BTreeMap;
use zk_protocol::ids::{Epoch, ServerId, SessionId, Zxid};
use zk_protocol::server_list::Role;
use zk_tree::hash::HashMap;
use zk_tree::sparse_tables::ShrinkIfSparse as _;
use zk_zab::Zab;
use zk_zab::wire::{self, FromLearner, LeaderHeartbeat, LeaseTable};

/// What this voter remembers of its last leader, which may be itself. See [`LeaseTable`].
pub(crate) struct Remembered {
    epoch: Epoch,
    round: i64,
    config_version: Zxid,
    /// That leader's session clock.
    stamp: i64,
    /// With times on that clock.
    sessions: HashMap<SessionId, Summary>,
}

impl Remembered {
    /// What a leader knows at the end of its term. No follower knows more.
    pub(crate) fn of_leader(term: &Term, tracker: &SessionTracker, stamp: i64) -> Self {
        let (Term { epoch, config_version, .. }, sessions) = (term, tracker.summaries().collect());
        Remembered {
            epoch: *epoch,
            round: i64::MAX,
            config_version: *config_version,
            stamp,
            sessions,
        }
    }

    pub(crate) fn remove(&mut self, session: SessionId) {
        if self.sessions.remove(&session).is_some() {
            self.sessions.shrink_if_sparse();
        }
    }

    fn to_table(&self) -> LeaseTable {
        let sessions = self.sessions.iter().map(|(session, summary)| (*session, *summary));
        let Remembered { epoch, round, config_version, stamp, .. } = *self;
        LeaseTable { epoch, round, config_version, leases: relative_to(stamp, sessions) }
    }
}

/// What an elected member knows about the leases of its predecessors.
pub(crate) enum Inheritance {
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
impl Leases {
    /// Sends a new leader the leases that this voter remembers. Forgets them instead if this member
    /// is an observer, or the leader sends no heartbeats. Call this when the dialect of a new link
    /// is known.
    pub fn send_table(&mut self, cx: Context<'_>) {
        if cx.zab.role() != Role::Participant || !cx.leader_grants() {
            // This member will not learn of this leader's leases.
            self.remembered = None;
        }
        if let Some(remembered) = &self.remembered {
            let table = FromLearner::LeaseTable(Box::new(remembered.to_table()));
            self.outputs.push(Output::ToLeader(table));
        }
    }

    /// Stores the leases in a leader's heartbeat, for the next leader. Call this before answering
    /// the heartbeat, because the answer confirms that they are stored.
    pub(crate) fn remember(&mut self, zab: &Zab, heartbeat: &LeaderHeartbeat) {
        let (epoch, config_version, stamp) =
            (zab.accepted_epoch(), zab.config().version, heartbeat.stamp);
        let leases = match &heartbeat.leases {
            wire::Leases::All(leases) => {
                self.reports.has_all_leases = true;
                // The last round stays if this leader replaces its own table.
                let earlier = self.remembered.take().filter(|earlier| earlier.epoch == epoch);
                let (round, sessions) =
                    (earlier.map_or(0, |earlier| earlier.round), HashMap::default());
                self.remembered =
                    Some(Remembered { epoch, round, config_version, stamp, sessions });
                leases
            }
            wire::Leases::Renewed(leases) => leases,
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
            let new = summary_from(stamp, lease);
            let known = remembered.sessions.entry(lease.session).or_insert(new);
            *known = Summary { end_ms: new.end_ms.max(known.end_ms), ..new };
        }
    }
}

// On a leader.
impl Leases {
    pub(crate) fn begin_inheritance(&mut self, cx: Context<'_>) {
        // The time until now had no quorum.
        let now_ms = self.clock.at(cx.now_ms);
        if let Inheritance::Collecting(tables) = &mut self.inheritance {
            tables.values_mut().for_each(|(_, arrived_ms)| *arrived_ms = now_ms);
            let own = self.remembered.as_ref().map(Remembered::to_table);
            tables.extend(own.map(|own| (self.settings.me, (own, now_ms))));
        }
        self.complete_inheritance(cx);
    }

    /// Processes the table of the member `from`.
    pub fn receive_table(&mut self, cx: Context<'_>, from: ServerId, table: LeaseTable) {
        let Inheritance::Collecting(tables) = &mut self.inheritance else {
            return;
        };
        // A table of this leader shows nothing about the earlier ones.
        let is_older = table.epoch < cx.zab.accepted_epoch();
        let mut configs = [cx.zab.config()].into_iter().chain(cx.zab.proposed_config());
        if is_older && configs.any(|config| config.membership.is_voter(from)) {
            tables.insert(from, (table, self.clock.at(cx.now_ms)));
        }
        self.complete_inheritance(cx);
    }

    /// Once a quorum has sent its lease tables, shortens the presumed leases to those of the newest
    /// table. They keep their full length if a member runs Apache's server.
    fn complete_inheritance(&mut self, cx: Context<'_>) {
        let (Some(term), Inheritance::Collecting(tables)) = (&mut self.term, &mut self.inheritance)
        else {
            return;
        };
        // Quorums of different configurations need not overlap.
        let config = cx.zab.config();
        tables.retain(|_, (table, _)| table.config_version == config.version);
        if !config.membership.is_quorum_of(|id| tables.contains_key(&id)) {
            return;
        }

        let newest = tables
            .values()
            .max_by_key(|(table, arrived_ms)| (table.epoch, table.round, -arrived_ms));
        // Apache's members answer without leases, so a table lacks their clients' last packets.
        if !cx.has_apache_member
            && let Some((table, arrived_ms)) = newest
        {
            self.outputs.push(Output::Inherited(table.epoch));
            let now_ms = self.clock.at(cx.now_ms);
            // Its last heartbeat was sent before the table arrived.
            for lease in &table.leases {
                self.tracker.shorten_inherited(
                    lease.session,
                    summary_from(*arrived_ms, lease),
                    now_ms,
                );
            }
        }
        term.send_all_leases_again();
        self.inheritance = Inheritance::Complete;
    }
}
