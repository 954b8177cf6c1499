//! A leader establishes an epoch with a quorum, synchronises learners, then broadcasts. Source:
//! `Leader.java` lead, `LearnerHandler.java` run.

mod broadcast;
mod hand_over;
mod handshake;
mod slow_disk;
mod syncs;

use super::election::Candidate;
use super::learners::{LearnerState, Learners, Stage};
use super::message::{LeaderMessage, LearnerMessage};
use super::sync::SyncEvent;
use super::{Core, DisconnectReason, LearnerConn, Next, NowMs, Output};
use slow_disk::{DiskWait, Strays};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use syncs::PendingSync;
use zk_protocol::ids::{Epoch, ServerId, Zxid};
use zk_protocol::server_list::Role;

const NO_QUORUM_LEFT: &str = "too few followers are left for a quorum";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    /// Collecting accepted epochs from a quorum.
    Discovery,
    /// Collecting ACKEPOCH from a quorum.
    EpochProposed,
    /// Synchronising a quorum.
    Synchronization,
    Broadcast,
}

pub(super) struct Leader {
    progress: Progress,
    /// Final after discovery. Until then, one above the highest epoch that this member or a learner
    /// may have accepted.
    epoch: Epoch,
    /// Voters that registered.
    connecting: BTreeSet<ServerId>,
    /// Voters that acknowledged our epoch.
    electing: BTreeSet<ServerId>,
    /// Voters with a history that answered our epoch, including those that don't count.
    answering: BTreeSet<ServerId>,
    /// Voters that acknowledged NEWLEADER.
    following: BTreeSet<ServerId>,
    learners: Learners,
    /// Among voters of only the proposed configuration, the one whose history is furthest ahead of
    /// ours. It could not propose itself in the election, and we may need it for a quorum.
    ahead: Option<Candidate>,
    last_proposed: Zxid,
    /// Oldest first.
    syncs: VecDeque<PendingSync>,
    /// The last round of pings.
    round: i64,
    counter_max: i64,
    /// When the current phase times out.
    deadline: NowMs,
    /// How long the connected followers may be no quorum.
    quorum_timeout_ms: u64,
    lacks_quorum_since: Option<NowMs>,
    disk_wait: Option<DiskWait>,
    /// By the follower that has reported them.
    strays: BTreeMap<ServerId, Strays>,
    next_ping: NowMs,
    /// Set during a handover: nothing new is proposed, and pending proposals may commit until then.
    hand_over_deadline: Option<NowMs>,
}

impl Leader {
    /// Starts to lead. A member that is a quorum by itself advances at once, so this also returns
    /// the next phase.
    pub(super) fn new(
        core: &mut Core,
        now: NowMs,
        quorum_timeout_ms: u64,
        out: &mut Vec<Output>,
    ) -> (Self, Next) {
        let mut leader = Leader {
            progress: Progress::Discovery,
            epoch: core.accepted_epoch.next(),
            connecting: BTreeSet::from([core.settings.me]),
            electing: BTreeSet::new(),
            answering: BTreeSet::from([core.settings.me]),
            following: BTreeSet::new(),
            learners: Learners::default(),
            ahead: None,
            last_proposed: core.history.end(),
            syncs: VecDeque::new(),
            round: 0,
            counter_max: core.settings.counter_max,
            deadline: now.plus(core.settings.init_limit_ms()),
            quorum_timeout_ms,
            lacks_quorum_since: None,
            disk_wait: None,
            strays: BTreeMap::new(),
            next_ping: now,
            hand_over_deadline: None,
        };
        let next = leader.advance(core, now, out);
        (leader, next)
    }

    /// Whether it accepts proposals.
    pub(super) fn is_serving(&self) -> bool {
        self.is_broadcasting() && self.hand_over_deadline.is_none()
    }

    /// The member that should lead if we can't. Java's ensembles stay without a leader here.
    pub(super) fn better_candidate(&self) -> Option<Candidate> {
        if self.progress == Progress::EpochProposed { self.ahead } else { None }
    }

    fn is_broadcasting(&self) -> bool {
        self.progress == Progress::Broadcast
    }

    /// The position for a transaction that follows `prepared` others in the next batch. `None` if
    /// this leader does not serve, or if the epoch's counter is used up.
    pub(super) fn next_zxid(&self, prepared: usize) -> Option<Zxid> {
        let left = self.counter_max - self.last_proposed.counter();
        (self.is_serving() && (prepared as i64) < left)
            .then(|| self.last_proposed.plus(prepared + 1))
    }

    #[cfg(test)]
    pub(super) fn set_last_proposed(&mut self, zxid: Zxid) {
        self.last_proposed = zxid;
    }

    pub(super) fn next_deadline(&self) -> NowMs {
        if self.is_round_due() {
            NowMs(0)
        } else if self.is_broadcasting() {
            self.hand_over_deadline.map_or(self.next_ping, |at| self.next_ping.min(at))
        } else {
            self.deadline.min(self.next_ping)
        }
    }

    pub(super) fn learners(&self) -> &Learners {
        &self.learners
    }

    pub(super) fn learners_mut(&mut self) -> &mut Learners {
        &mut self.learners
    }

    pub(super) fn receive(
        &mut self,
        core: &mut Core,
        now: NowMs,
        conn: LearnerConn,
        message: LearnerMessage,
        out: &mut Vec<Output>,
    ) -> Next {
        self.learners.restart_timeout(now, conn);
        match message {
            LearnerMessage::Info { id, role, accepted_epoch, config_version, dialect } => {
                // The next election gives us that configuration.
                if config_version > core.configs.active().version.0
                    && core.settings.reconfig_enabled
                    && !self.is_broadcasting()
                    && core.configs.is_member(id)
                {
                    return Next::Look(format!("member {id} has a newer configuration"));
                }
                if core.configs.lacks_reconfiguration(Zxid(config_version)) {
                    return self.disconnect(conn, DisconnectReason::NewerConfig, out);
                }
                let dialect = core.settings.dialect.common(dialect);
                let learner = LearnerState::new(id, role, dialect, Stage::Registered, now);
                self.register(core, now, conn, learner, accepted_epoch, out)
            }
            LearnerMessage::AckEpoch { last_logged, current_epoch } => {
                self.epoch_acked(core, now, conn, last_logged, current_epoch, out)
            }
            LearnerMessage::Ack { zxid } => self.acked(core, now, conn, zxid, out),
        }
    }

    /// Enters each following phase whose quorum is complete.
    fn advance(&mut self, core: &mut Core, now: NowMs, out: &mut Vec<Output>) -> Next {
        let me = core.settings.me;
        if self.progress == Progress::Discovery
            && core.configs.is_quorum_of(|id| self.connecting.contains(&id))
        {
            self.progress = Progress::EpochProposed;
            self.deadline = now.plus(core.settings.init_limit_ms());
            self.electing.insert(me);
            let registered = self.learners.conns_in(|stage| stage == Stage::Registered);
            for conn in registered {
                self.propose_epoch(core, conn, out);
            }
            // After LEADERINFO, so that our disk and theirs work at the same time. No history of this
            // epoch is sent before our file is durable.
            core.accept_epoch(self.epoch, out);
        }
        if self.progress == Progress::EpochProposed
            && core.configs.is_quorum_of(|id| self.electing.contains(&id))
        {
            self.progress = Progress::Synchronization;
            self.deadline = now.plus(core.settings.init_limit_ms());
            // The elected leader's whole history counts as committed from here on. Source:
            // `Leader.java` lead, loadData.
            core.deliver_pending(out);
            self.last_proposed = self.epoch.start();
            // Our log must be durable before any learner synchronises with it.
            if core.history.is_durable() {
                self.enter_synchronization(core, now, out);
            }
        }
        if self.progress == Progress::Synchronization
            && self.following.contains(&me)
            && core.configs.is_quorum_of(|id| self.following.contains(&id))
        {
            return self.start_broadcast(core, now, out);
        }
        Next::Stay
    }

    /// A quorum has our history, so all of it is committed, including a proposed configuration.
    /// Source: `Leader.java` startZkServer.
    fn start_broadcast(&mut self, core: &mut Core, now: NowMs, out: &mut Vec<Output>) -> Next {
        self.progress = Progress::Broadcast;
        self.next_ping = now;
        // A member whose role a reconfiguration changes connects again meanwhile.
        (self.quorum_timeout_ms, self.lacks_quorum_since) = (core.settings.tick_ms / 4, None);
        let mut leader = core.settings.me;
        if let Some(config) = core.configs.proposed().cloned() {
            // Former observers may be the only voters from here on.
            let synced = self.learners.values();
            let synced = synced.filter(|learner| learner.stage == Stage::Synced);
            leader = core.designated_leader(&config, synced.map(|one| (one.id, one.acked)));
            core.activate(config, out);
        }
        out.push(Output::Serve);
        for conn in self.learners.conns_in(|stage| stage == Stage::Synced) {
            out.push(Output::ToLearner { conn, message: LeaderMessage::UpToDate });
        }
        if leader != core.settings.me {
            return Next::Follow(leader, "the completed reconfiguration names a different leader");
        }
        Next::Stay
    }

    /// Makes our epoch the current one, and starts to synchronise the learners that have
    /// acknowledged it. Our log must be durable.
    fn enter_synchronization(&mut self, core: &mut Core, now: NowMs, out: &mut Vec<Output>) {
        self.following.insert(core.settings.me);
        core.enter_epoch(self.epoch, out);
        let has_apache_learner = self.learners.values().any(|learner| learner.dialect.is_apache());
        core.set_initial_config_version(self.epoch.start(), has_apache_learner, out);
        let waiting = self
            .learners
            .iter()
            .filter_map(|(conn, learner)| match learner.stage {
                Stage::EpochAcked { last_logged } => Some((conn, last_logged)),
                _ => None,
            })
            .collect::<Vec<_>>();
        for (conn, last_logged) in waiting {
            self.synchronise(core, now, conn, SyncEvent::Start(last_logged), out);
        }
    }

    /// Synchronised participants that are not silent, and the last position that each has acknowledged.
    fn synced_followers(&self) -> impl Iterator<Item = (ServerId, Zxid)> {
        self.learners
            .values()
            .filter(|learner| learner.role == Role::Participant && learner.stage == Stage::Synced)
            .filter(|learner| !learner.is_silent)
            .map(|learner| (learner.id, learner.acked))
    }

    /// Sends the pings that are due, and disconnects unresponsive learners. Ends the role if a
    /// quorum is late or lost, if a disk is slow, or if a handover is due.
    pub(super) fn tick(&mut self, core: &mut Core, now: NowMs, out: &mut Vec<Output>) -> Next {
        if now >= self.deadline && self.is_synchronising_voters(core) {
            // Each of these learners has its own timeout, which restarts whenever it receives more
            // of a large snapshot.
            self.deadline = now.plus(core.settings.tick_ms);
        }
        if !self.is_broadcasting() && now >= self.deadline {
            return Next::Look(format!(
                "no quorum in time: {} in discovery, {} acknowledged the epoch, {} synchronised",
                self.connecting.len(),
                self.electing.len(),
                self.following.len()
            ));
        }
        if now >= self.next_ping {
            self.next_ping = now.plus(core.settings.ping_interval_ms());
            self.learners.disconnect_unresponsive(core, now, out);
            self.start_round(core, true, out);
        } else if self.is_round_due() {
            self.start_round(core, false, out);
        }
        if let next @ Next::Look(_) = self.check_quorum(core, now) {
            return next;
        }
        if let next @ Next::Look(_) = self.give_way_to_faster_quorum(core, now) {
            return next;
        }
        // A quorum could commit without our disk until our memory is full.
        if self.is_serving()
            && core.history.disk_lags()
            && let next @ Next::Resign(..) = self.hand_over(core, now, out)
        {
            return next;
        }
        if self.hand_over_deadline.is_some_and(|at| now >= at) {
            return self.resign(core);
        }
        Next::Stay
    }

    /// Forgets a learner whose connection has ended. Steps down at once if no quorum is left: the
    /// follower looks for another leader, so waiting would only delay our
    /// clients.
    pub(super) fn remove_learner(&mut self, core: &Core, conn: LearnerConn) -> Next {
        // A member whose role a reconfiguration has changed connects again without an election.
        let was_follower = self.learners.role(conn) == Some(Role::Participant)
            && self.learners.id(conn).is_some_and(|id| core.configs.is_voter(id));
        self.learners.remove(conn);

        if was_follower && self.is_serving() && !self.is_quorum_connected(core) {
            return Next::Look(NO_QUORUM_LEFT.into());
        }
        Next::Stay
    }

    /// A follower that is being synchronised counts: an election would only begin that again.
    fn is_quorum_connected(&self, core: &Core) -> bool {
        // The configuration that a new leader completes can give an observer a vote.
        let votes = |role| role == Role::Participant || !self.is_broadcasting();
        let alive = || self.learners.values().filter(|one| votes(one.role) && !one.is_silent);
        core.configs.is_quorum_of(|id| id == core.settings.me || alive().any(|one| one.id == id))
    }

    /// Ends the role after a while without a quorum, because another one may need this member or its followers.
    fn check_quorum(&mut self, core: &mut Core, now: NowMs) -> Next {
        if self.is_quorum_connected(core) {
            self.lacks_quorum_since = None;
            return Next::Stay;
        }
        if now < self.lacks_quorum_since.get_or_insert(now).plus(self.quorum_timeout_ms) {
            return Next::Stay;
        }
        if self.is_broadcasting() {
            return Next::Look(NO_QUORUM_LEFT.into());
        }
        core.failed_leaderships += 1;
        Next::Look("this member was elected, but no quorum is connected to it".into())
    }

    fn is_synchronising_voters(&self, core: &Core) -> bool {
        let mut learners = self.learners.values();
        self.progress == Progress::Synchronization
            && learners.any(|one| one.stage.is_synchronising() && core.configs.is_voter(one.id))
    }

    fn disconnect(
        &mut self,
        conn: LearnerConn,
        reason: DisconnectReason,
        out: &mut Vec<Output>,
    ) -> Next {
        self.learners.disconnect(conn, reason, out);
        Next::Stay
    }
}
