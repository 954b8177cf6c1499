//! Read access to the state machine, and its invariants.

use super::election::is_uninitialized_voter;
use super::learners::Learners;
use super::{
    Config, Core, History, LearnerConn, LearnerView, NowMs, OtherVoters, Phase, Zab, ZabSettings,
    ZabState,
};
use std::sync::Arc;
use zk_protocol::dialect::Dialect;
use zk_protocol::ids::{Epoch, ServerId, Zxid};
use zk_protocol::server_list::Role;

impl Zab {
    /// This member's role and progress.
    #[must_use]
    pub fn state(&self) -> ZabState {
        match &self.phase {
            Phase::Looking => ZabState::Looking,
            Phase::Learning(learner) => {
                ZabState::Learning { leader: learner.leader(), serving: learner.is_serving() }
            }
            Phase::Leading(leader) => ZabState::Leading { serving: leader.is_serving() },
        }
    }

    /// The position for a transaction that follows `prepared` others in the next batch, while
    /// leading and serving. Also `None` once the epoch's counter is used up: the leader steps down.
    #[must_use]
    pub fn next_zxid(&self, prepared: usize) -> Option<Zxid> {
        match &self.phase {
            Phase::Leading(leader) => leader.next_zxid(prepared),
            Phase::Looking | Phase::Learning(_) => None,
        }
    }

    /// The last round of pings that this leader has started; 0 on other members.
    #[must_use]
    pub fn round(&self) -> i64 {
        match &self.phase {
            Phase::Leading(leader) => leader.round(),
            Phase::Looking | Phase::Learning(_) => 0,
        }
    }

    /// Whether this member leads, and a quorum has answered this round of pings or a later one. No other
    /// leader had a quorum when that round began.
    #[must_use]
    pub fn is_confirmed(&self, round: i64) -> bool {
        matches!(&self.phase, Phase::Leading(leader) if leader.is_confirmed(&self.core, round))
    }

    /// Whether waiting for a leader is in vain: too many voters refuse this member's connections, or the
    /// leader of the others does. A silence shows neither.
    #[must_use]
    pub fn is_shut_out(&self, now: NowMs) -> bool {
        matches!(self.phase, Phase::Looking)
            && self.election.reachability.is_shut_out(&self.core, now)
    }

    /// What the other voters have. `None` unless this member looks for a leader, and its disk keeps it from
    /// voting.
    #[must_use]
    pub fn other_voters(&self, now: NowMs) -> Option<OtherVoters> {
        let waits = matches!(self.phase, Phase::Looking) && is_uninitialized_voter(&self.core);
        waits.then(|| self.census.result(&self.core, now))
    }

    /// The learners of a leader, or the observers of a follower.
    pub fn learners(&self) -> impl Iterator<Item = LearnerView> {
        self.known_learners().into_iter().flat_map(Learners::views)
    }

    /// The server at the other end of a learner's connection.
    #[must_use]
    pub fn learner_id(&self, conn: LearnerConn) -> Option<ServerId> {
        self.known_learners()?.id(conn)
    }

    /// The role of the learner at the other end of a connection.
    #[must_use]
    pub fn learner_role(&self, conn: LearnerConn) -> Option<Role> {
        self.known_learners()?.role(conn)
    }

    /// This member.
    #[must_use]
    pub fn id(&self) -> ServerId {
        self.core.settings.me
    }

    /// What this member can do.
    #[must_use]
    pub fn dialect(&self) -> Dialect {
        self.core.settings.dialect
    }

    /// The dialect of the link to a learner. `None` if it is not connected.
    #[must_use]
    pub fn learner_dialect(&self, conn: LearnerConn) -> Option<Dialect> {
        self.known_learners()?.dialect(conn)
    }

    /// The dialect of the link to the member that this one learns from. `None` until LEADERINFO arrives.
    #[must_use]
    pub fn leader_dialect(&self) -> Option<Dialect> {
        match &self.phase {
            Phase::Learning(learner) => learner.dialect(),
            Phase::Looking | Phase::Leading(_) => None,
        }
    }

    /// Whether the learner is connected, and its heartbeats arrive.
    #[must_use]
    pub fn hears_learner(&self, conn: LearnerConn) -> bool {
        let mut learners = self.known_learners().into_iter().flat_map(Learners::iter);
        learners.any(|(known, learner)| known == conn && !learner.is_silent)
    }

    /// The connection of a synchronised learner.
    #[must_use]
    pub fn synced_learner(&self, id: ServerId) -> Option<LearnerConn> {
        self.known_learners()?.synced_conn(id)
    }

    /// The oldest position from which a learner may still be sent the log on disk.
    pub fn syncing_from(&self) -> Option<Zxid> {
        self.known_learners()?.syncing_from()
    }

    /// The learners that are being synchronised.
    pub fn transfer_counts(&self) -> super::learners::TransferCounts {
        self.known_learners().map(Learners::transfer_counts).unwrap_or_default()
    }

    fn known_learners(&self) -> Option<&Learners> {
        match &self.phase {
            Phase::Leading(leader) => Some(leader.learners()),
            Phase::Learning(learner) => Some(learner.observer_master().observers()),
            Phase::Looking => None,
        }
    }

    /// The log and what of it is committed and durable.
    #[must_use]
    pub fn history(&self) -> &History {
        &self.core.history
    }

    /// The newest accepted epoch.
    #[must_use]
    pub fn accepted_epoch(&self) -> Epoch {
        self.core.accepted_epoch
    }

    /// The epoch of the last leader synchronised with.
    #[must_use]
    pub fn current_epoch(&self) -> Epoch {
        self.core.current_epoch
    }

    /// The settings for a restart, with the active configuration. The disk has the proposed ones.
    #[must_use]
    pub fn settings(&self) -> ZabSettings {
        ZabSettings {
            config: Config::clone(self.core.configs.active()),
            proposed_configs: Vec::new(),
            ..self.core.settings.clone()
        }
    }

    /// See [`ZabSettings::ping_interval_ms`].
    #[must_use]
    pub fn ping_interval_ms(&self) -> u64 {
        self.core.settings.ping_interval_ms()
    }

    /// tickTime.
    #[must_use]
    pub fn tick_ms(&self) -> u64 {
        self.core.settings.tick_ms
    }

    /// The active configuration.
    #[must_use]
    pub fn config(&self) -> &Arc<Config> {
        self.core.configs.active()
    }

    /// A newer configuration that is proposed and not known to be committed.
    #[must_use]
    pub fn proposed_config(&self) -> Option<&Arc<Config>> {
        self.core.configs.proposed()
    }

    /// This member's role in the active configuration.
    #[must_use]
    pub fn role(&self) -> Role {
        self.core.configs.role(self.core.settings.me)
    }

    /// The next leader if this leader handed over now; `None` if there would be none, or if this
    /// member does not lead.
    #[must_use]
    pub fn successor(&self) -> Option<ServerId> {
        match &self.phase {
            Phase::Leading(leader) => leader.successor(&self.core).map(|(id, _)| id),
            Phase::Looking | Phase::Learning(_) => None,
        }
    }

    /// Checks what must hold after every step. Development builds do so at the end of each step.
    ///
    /// # Panics
    /// If an invariant is violated.
    pub fn assert_invariants(&self) {
        let Core { history, configs, current_epoch, accepted_epoch, .. } = &self.core;
        history.assert_invariants();
        let active = configs.active().version;
        if let Some(proposed) = configs.proposed().map(|proposed| proposed.version) {
            assert!(
                proposed > active,
                "configuration {proposed} is proposed, but {active} is active"
            );
        }
        assert!(
            current_epoch <= accepted_epoch,
            "current epoch {current_epoch} is past the accepted epoch {accepted_epoch}"
        );
    }
}
