//! The state machine: it passes each input to the current phase, and changes between the phases.
//!
//! Invariants, after every step:
//! - `committed <= last_logged` and `persisted <= last_logged`. `committed` may pass `persisted`:
//!   a quorum can be faster than our disk.
//! - `current_epoch <= accepted_epoch`.
//! - A follower acknowledges a proposal, or NEWLEADER, only once its log up to there is durable
//!   (ZOOKEEPER-3911, 4643, 4646, 4785).

mod batch;
mod census;
mod config;
mod election;
mod history;
mod io;
mod leader;
mod learner;
mod learners;
mod message;
mod notification;
mod observer_master;
mod reachability;
mod settings;
mod sync;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod topology_tests;
mod view;

pub use batch::{Batch, Entry};
pub use census::OtherVoters;
pub use config::{Codec, Config};
pub use history::History;
pub use io::{DisconnectReason, Input, Output};
pub use learners::LearnerView;
pub use message::{LeaderMessage, LearnerMessage};
pub use notification::{Notification, PeerState, Reach, Vote};
pub use settings::{DurableState, SyncSettings, ZabSettings};

use census::Census;
use config::Configs;
use election::{Candidate, Election, RoundStart};
use leader::Leader;
use learner::Learner;
use learners::Learners;
use std::sync::Arc;
use sync::SyncEvent;
use zk_protocol::ids::{Epoch, ServerId, Zxid};
use zk_protocol::server_list::Role;

/// A voter with a new disk has forgotten the epochs that it accepted, so absent members may have used
/// later ones than its quorum knows. The leader skips this many, so that their history does not win
/// when they return.
pub const FORGOTTEN_EPOCHS_MAX: i64 = 500;

/// Milliseconds on a monotonic clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct NowMs(pub u64);

impl NowMs {
    /// `ms` milliseconds later.
    #[must_use]
    pub(crate) fn plus(self, ms: u64) -> NowMs {
        NowMs(self.0.saturating_add(ms))
    }
}

/// A learner's connection to this leader, or an observer's to this follower. The process never
/// reuses a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LearnerConn(pub u64);

/// A member's role and progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZabState {
    /// No leader yet.
    Looking,
    /// Following or observing this leader.
    Learning {
        /// The leader.
        leader: ServerId,
        /// Whether this member is synchronised and serves.
        serving: bool,
    },
    /// Leading.
    Leading {
        /// Whether a quorum has synchronised; false again during a handover.
        serving: bool,
    },
}

enum Phase {
    Looking,
    Learning(Learner),
    Leading(Leader),
}

/// State shared by all phases.
struct Core {
    settings: ZabSettings,
    configs: Configs,
    history: History,
    accepted_epoch: Epoch,
    current_epoch: Epoch,
    /// How often this member was elected, and has found no quorum, since it last served.
    failed_leaderships: u32,
    /// See [`Zab::set_waits_for_file`].
    waits_for_file: bool,
    /// This member has stepped down for a slow disk, and has neither followed nor led all voters since.
    has_given_way: bool,
}

impl Core {
    /// The epoch of the history, for votes. A log with a transaction of an epoch has the whole
    /// initial history of that epoch's leader, even before this member acknowledges NEWLEADER. By
    /// the epoch file alone, a member that has just received the history on a new disk would vote
    /// with epoch 0 and could help to elect a member without that history.
    fn history_epoch(&self) -> Epoch {
        self.current_epoch.max(self.history.end().epoch())
    }

    /// Commits and delivers the whole log.
    fn deliver_pending(&mut self, out: &mut Vec<Output>) {
        while let Some(batch) = self.history.commit_next(self.history.end()) {
            out.push(Output::Deliver(batch));
        }
    }

    fn accept_epoch(&mut self, epoch: Epoch, out: &mut Vec<Output>) {
        self.accepted_epoch = epoch;
        out.push(Output::WriteAcceptedEpoch(epoch));
    }

    fn enter_epoch(&mut self, epoch: Epoch, out: &mut Vec<Output>) {
        self.current_epoch = epoch;
        out.push(Output::WriteCurrentEpoch(epoch));
    }
}

/// The phase after a step.
enum Next {
    Stay,
    /// Start an election.
    Look(String),
    /// Follow this leader without an election: a reconfiguration changed the leader or this
    /// member's role.
    Follow(ServerId, &'static str),
    /// Start an election with a vote for this candidate.
    Resign(Candidate),
}

/// One member's consensus state machine.
pub struct Zab {
    core: Core,
    election: Election,
    census: Census,
    phase: Phase,
}

impl Zab {
    /// Starts from the disk and looks for a leader.
    pub fn new(
        settings: ZabSettings,
        durable: DurableState,
        now: NowMs,
        out: &mut Vec<Output>,
    ) -> Self {
        Self::after_round(0, settings, durable, now, out)
    }

    /// Starts from the disk again, in the same process. Its connections stay, so only a new round makes
    /// Apache's members repeat their votes.
    pub fn restart(
        &mut self,
        settings: ZabSettings,
        durable: DurableState,
        now: NowMs,
        out: &mut Vec<Output>,
    ) {
        *self = Self::after_round(self.election.round(), settings, durable, now, out);
    }

    fn after_round(
        round: i64,
        settings: ZabSettings,
        durable: DurableState,
        now: NowMs,
        out: &mut Vec<Output>,
    ) -> Self {
        let mut core = Core {
            configs: Configs::new(settings.config.clone(), settings.proposed_configs.clone()),
            accepted_epoch: durable.accepted_epoch,
            current_epoch: durable.current_epoch,
            history: History::new(durable, settings.recent_max, settings.recent_bytes_max),
            settings,
            failed_leaderships: 0,
            waits_for_file: false,
            has_given_way: false,
        };
        core.match_proposed_config_to_history(out);
        // After a crash, the epoch files may be behind the log. Java refuses to start from such a
        // disk.
        let epoch = core.history_epoch();
        if epoch > core.accepted_epoch {
            core.accept_epoch(epoch, out);
        }
        if epoch > core.current_epoch {
            core.enter_epoch(epoch, out);
        }
        let (election, census) = (Election::after(round), Census::default());
        let mut zab = Zab { election, census, core, phase: Phase::Looking };
        zab.election.start(&zab.core, now, RoundStart::OwnVote, out);
        zab.check_election(now, out);
        zab
    }

    /// Processes one input and appends the resulting outputs to `out`.
    pub fn step(&mut self, now: NowMs, input: Input, out: &mut Vec<Output>) {
        let next = match input {
            Input::Tick => self.tick(now, out),
            Input::Notification { from, notification } => {
                self.receive_notification(now, from, notification, out);
                Next::Stay
            }
            Input::ElectionRefused { by } => {
                self.election.reachability.record_refusal(&self.core, by);
                Next::Stay
            }
            Input::PingAnswered { conn, round } => {
                if let Phase::Leading(leader) = &mut self.phase {
                    leader.record_answer(&self.core, conn, round, out);
                }
                Next::Stay
            }
            Input::Confirm => {
                if let Phase::Leading(leader) = &mut self.phase {
                    leader.start_round(&self.core, false, out);
                }
                Next::Stay
            }
            Input::FromLearner { conn, message } => {
                self.receive_from_learner(now, conn, message, out)
            }
            Input::LearnerActive { conn } => {
                if let Some(learners) = self.learners_mut() {
                    learners.restart_timeout(now, conn);
                }
                Next::Stay
            }
            Input::LearnerSilent { conn } => {
                if let Some(learner) =
                    self.learners_mut().and_then(|learners| learners.get_mut(conn))
                {
                    learner.is_silent = true;
                }
                Next::Stay
            }
            Input::LearnerDisconnected { conn } => self.remove_learner(conn),
            Input::TransferSent { conn, zxid } => {
                self.synchronise(now, conn, SyncEvent::TransferSent(zxid), out);
                Next::Stay
            }
            Input::LogSearched { conn, found } => {
                self.synchronise(now, conn, SyncEvent::LogSearched(found), out);
                Next::Stay
            }
            Input::LeaderConnected => {
                self.as_learner(|learner, core| learner.connected(core, now, out))
            }
            Input::FromLeader { message } => {
                self.as_learner(|learner, core| learner.receive(core, now, message, out))
            }
            Input::Snapshot { zxid, config } => self.as_learner(|learner, core| {
                learner.receive_snapshot(core, now, zxid, config.map(|config| *config), out)
            }),
            Input::LeaderActive => {
                if let Phase::Learning(learner) = &mut self.phase {
                    learner.restart_timeout(now);
                }
                Next::Stay
            }
            Input::LeaderDisconnected => {
                self.as_learner(|_, _| Next::Look("the connection to the leader ended".into()))
            }
            Input::LeaderUnreachable { is_refused } => self.give_up_leader(now, is_refused),
            Input::Persisted { zxid } => self.persisted(now, zxid, out),
            Input::Propose(batch) => {
                self.as_leader(|leader, core| leader.propose(core, now, batch, out))
            }
            Input::Sync => {
                if let Phase::Leading(leader) = &mut self.phase {
                    leader.add_sync(&self.core, out);
                }
                Next::Stay
            }
            Input::HandOver => self.as_leader(|leader, core| leader.hand_over(core, now, out)),
            Input::Truncated => {
                self.core.match_proposed_config_to_history(out);
                // The leader has the rest of the log in its own history.
                self.core.deliver_pending(out);
                Next::Stay
            }
            Input::SnapshotWanted => {
                if let Phase::Learning(learner) = &mut self.phase {
                    learner.wants_snapshot = true;
                }
                Next::Stay
            }
            Input::HistoryUnusable => self.discard_history(out),
            Input::StepDown { reason } => match &self.phase {
                Phase::Looking => Next::Stay,
                Phase::Learning(_) | Phase::Leading(_) => Next::Look(reason.into()),
            },
        };
        self.transition(now, next, out);
        self.finish_step(out);
    }

    /// Runs `step` if this member is a learner. Does nothing in another phase.
    fn as_learner(&mut self, step: impl FnOnce(&mut Learner, &mut Core) -> Next) -> Next {
        match &mut self.phase {
            Phase::Learning(learner) => step(learner, &mut self.core),
            Phase::Looking | Phase::Leading(_) => Next::Stay,
        }
    }

    /// Runs `step` if this member leads. Does nothing in another phase.
    fn as_leader(&mut self, step: impl FnOnce(&mut Leader, &mut Core) -> Next) -> Next {
        match &mut self.phase {
            Phase::Leading(leader) => step(leader, &mut self.core),
            Phase::Looking | Phase::Learning(_) => Next::Stay,
        }
    }

    /// Ends each step. If this member serves, clears what it has recorded about failed elections.
    fn finish_step(&mut self, out: &mut Vec<Output>) {
        let serving = match &self.phase {
            Phase::Looking => false,
            Phase::Learning(learner) => learner.is_serving(),
            Phase::Leading(leader) => leader.is_serving(),
        };
        if serving {
            self.core.failed_leaderships = 0;
            self.core.has_given_way &= matches!(self.phase, Phase::Leading(_));
            self.election.reachability.record_success();
            self.election.set_vote_epoch(self.core.current_epoch);
            self.core.clear_reported_config(out);
        }
        if cfg!(debug_assertions) {
            self.assert_invariants();
        }
    }

    /// Changes `recent_bytes_max` of the settings. It applies from the next commit on.
    pub fn set_recent_bytes_max(&mut self, bytes: usize) {
        self.core.settings.recent_bytes_max = bytes;
        self.core.history.set_recent_bytes_max(bytes);
    }

    /// Sets whether this member's messages wait for an epoch file. The next [`Input::Tick`] acts on it.
    pub fn set_waits_for_file(&mut self, waits: bool) {
        self.core.waits_for_file = waits;
    }

    /// The latest time for the next [`Input::Tick`].
    #[must_use]
    pub fn next_deadline(&self) -> NowMs {
        match &self.phase {
            Phase::Looking => self.election.next_deadline(),
            Phase::Learning(learner) => learner.next_deadline(&self.core),
            Phase::Leading(leader) => leader.next_deadline(),
        }
    }

    fn receive_from_learner(
        &mut self,
        now: NowMs,
        conn: LearnerConn,
        message: LearnerMessage,
        out: &mut Vec<Output>,
    ) -> Next {
        match &mut self.phase {
            Phase::Leading(leader) => leader.receive(&mut self.core, now, conn, message, out),
            Phase::Learning(learner) => {
                learner.receive_from_observer(&self.core, now, conn, message, out);
                Next::Stay
            }
            Phase::Looking => {
                out.push(Output::CloseLearner { conn, reason: DisconnectReason::NotLeading });
                Next::Stay
            }
        }
    }

    fn remove_learner(&mut self, conn: LearnerConn) -> Next {
        match &mut self.phase {
            Phase::Leading(leader) => leader.remove_learner(&self.core, conn),
            Phase::Learning(learner) => {
                learner.observer_master_mut().observers_mut().remove(conn);
                Next::Stay
            }
            Phase::Looking => Next::Stay,
        }
    }

    /// Ends the role of a learner that can't connect to its leader. `is_refused` is true if the
    /// leader refused the connection, and false if it was silent.
    fn give_up_leader(&mut self, now: NowMs, is_refused: bool) -> Next {
        let Phase::Learning(_) = &self.phase else {
            return Next::Stay;
        };
        self.avoid_leader(now, is_refused);
        Next::Look("the leader can't be reached".into())
    }

    /// Makes this learner support other members for a while.
    fn avoid_leader(&mut self, now: NowMs, is_refused: bool) {
        let reachability = &mut self.election.reachability;
        if let Phase::Learning(learner) = &self.phase
            && reachability.applies(&self.core)
        {
            reachability.record_unreachable_leader(&self.core, now, learner.leader(), is_refused);
        }
    }

    /// Records that the log is durable up to `zxid`. A leader may then commit, and a learner may
    /// acknowledge.
    fn persisted(&mut self, now: NowMs, zxid: Zxid, out: &mut Vec<Output>) -> Next {
        self.core.history.persisted(zxid);
        match &mut self.phase {
            Phase::Leading(leader) => leader.persisted(&mut self.core, now, out),
            Phase::Learning(learner) => {
                // The leader may have been silent because it was waiting for our disk.
                learner.restart_timeout(now);
                learner.persisted(&mut self.core, out);
                Next::Stay
            }
            Phase::Looking => Next::Stay,
        }
    }

    /// Treats the disk as empty. A learner requests a snapshot; any other member starts an
    /// election.
    fn discard_history(&mut self, out: &mut Vec<Output>) -> Next {
        self.core.history.mark_uninitialized();
        match &mut self.phase {
            Phase::Learning(learner) => {
                learner.request_snapshot(out);
                Next::Stay
            }
            Phase::Looking | Phase::Leading(_) => {
                Next::Look("our history can't be reconciled with the leader's".into())
            }
        }
    }

    /// Continues the synchronisation of the learner at `conn`, as its leader or its observer
    /// master.
    fn synchronise(
        &mut self,
        now: NowMs,
        conn: LearnerConn,
        step: SyncEvent,
        out: &mut Vec<Output>,
    ) {
        let core = &self.core;
        match &mut self.phase {
            Phase::Leading(leader) => leader.synchronise(core, now, conn, step, out),
            Phase::Learning(learner) => {
                let hosting = learner.observer_master_mut();
                hosting.synchronise(core, now, conn, step, out);
            }
            Phase::Looking => {}
        }
    }

    fn learners_mut(&mut self) -> Option<&mut Learners> {
        match &mut self.phase {
            Phase::Leading(leader) => Some(leader.learners_mut()),
            Phase::Learning(learner) => Some(learner.observer_master_mut().observers_mut()),
            Phase::Looking => None,
        }
    }

    fn tick(&mut self, now: NowMs, out: &mut Vec<Output>) -> Next {
        match &mut self.phase {
            Phase::Looking => {
                self.election.tick(&self.core, now, out);
                self.check_election(now, out);
                Next::Stay
            }
            Phase::Learning(learner) => learner.tick(&self.core, now, out),
            Phase::Leading(leader) => leader.tick(&mut self.core, now, out),
        }
    }

    /// Processes an election message in any phase. A looking member adopts a newer configuration
    /// and counts the vote. Any other member tells a looking sender who leads. It starts a new
    /// election instead if the message shows that the last winner can't get a quorum.
    fn receive_notification(
        &mut self,
        now: NowMs,
        from: ServerId,
        notification: Notification,
        out: &mut Vec<Output>,
    ) {
        if matches!(self.phase, Phase::Looking)
            && let Some(config) = self.core.newer_config_of(&notification.config_text)
        {
            // Source: `FastLeaderElection.java` WorkerReceiver.
            let same_members = config.membership == self.core.configs.active().membership;
            self.core.activate(Arc::new(config), out);
            if !same_members {
                self.election.start(&self.core, now, RoundStart::OwnVote, out);
            }
        }
        if matches!(self.phase, Phase::Looking) {
            self.core.set_reported_config(from, &notification.proposed_text, out);
        }
        // Apache's members answer each message from a server without a vote. An answer to theirs would
        // keep both sides busy until the election ends.
        if self.core.settings.me.is_unlisted() && notification.state == PeerState::Looking {
            return;
        }
        self.election.reachability.record_notification(&self.core, now, from, &notification);
        self.census.record(&self.core, now, from, &notification);
        let state = match &self.phase {
            Phase::Looking => PeerState::Looking,
            Phase::Leading(_) => PeerState::Leading,
            Phase::Learning(_) => match self.core.configs.role(self.core.settings.me) {
                Role::Participant => PeerState::Following,
                Role::Observer => PeerState::Observing,
            },
        };
        // Don't wait for initLimit if the other members elect another leader.
        let is_outvoted = match &self.phase {
            Phase::Leading(leader) if !leader.is_serving() => {
                let is_connected = |id| leader.learners().values().any(|learner| learner.id == id);
                self.election.has_lost_quorum(&self.core, from, &notification, is_connected)
            }
            Phase::Learning(learner) if learner.is_connecting() => {
                from == learner.leader() && self.election.looks_in_later_round(&notification)
            }
            _ => false,
        };
        if is_outvoted {
            // Count this vote before the new round can have a result. Counted later, it would
            // change the vote that a new leader reports to late members.
            self.election.keep_for_next_round(now, from, notification);
            // A winner gives up at about the time at which we would give up connecting to it.
            if matches!(&self.phase, Phase::Learning(learner) if learner.is_long_connecting(&self.core, now))
            {
                self.avoid_leader(now, false);
            }
            self.start_election(now, "the others elect another leader".into(), out);
        } else if state == PeerState::Looking {
            self.election.receive(&self.core, now, from, notification, out);
            self.check_election(now, out);
        } else {
            self.election.answer(&self.core, now, state, from, &notification, out);
            self.pass_on_strays(now, from, notification, out);
        }
    }

    /// Lets a leader know of the voters that miss it, but could follow one of its followers.
    fn pass_on_strays(
        &mut self,
        now: NowMs,
        from: ServerId,
        Notification { state, reach, .. }: Notification,
        out: &mut Vec<Output>,
    ) {
        let core = &self.core;
        if !self.election.reachability.applies(core) || !core.configs.is_voter(from) {
            return;
        }
        match (&mut self.phase, state, reach) {
            (Phase::Learning(learner), PeerState::Looking, _) if !learner.is_connecting() => {
                self.election.report_strays(core, now, learner.leader(), out);
            }
            (Phase::Leading(leader), PeerState::Following, Some(reach)) => {
                leader.record_strays(from, reach.hears, now.plus(reachability::recent_ms(core)));
            }
            _ => {}
        }
    }

    /// Ends the election if it has a winner.
    fn check_election(&mut self, now: NowMs, out: &mut Vec<Output>) {
        let Phase::Looking = self.phase else { return };
        self.election.reconsider(&self.core, now, out);
        let Some(leader) = self.election.elected_leader(now) else {
            return;
        };
        self.start_role(now, leader, out);
    }

    /// Leads if `leader` is this member, and otherwise connects to `leader`.
    fn start_role(&mut self, now: NowMs, leader: ServerId, out: &mut Vec<Output>) {
        self.election.reachability.end_election(now);
        if leader == self.core.settings.me {
            out.push(Output::Lead);
            let quorum_timeout_ms = self.quorum_timeout_ms();
            let (leader, next) = Leader::new(&mut self.core, now, quorum_timeout_ms, out);
            self.phase = Phase::Leading(leader);
            self.transition(now, next, out);
        } else {
            out.push(Output::ConnectToLeader { leader });
            let elected_at = self.election.elected_at();
            self.phase = Phase::Learning(Learner::new(&self.core, leader, elected_at, now));
        }
    }

    /// How long an elected member keeps its followers waiting for a quorum. It doubles with each failure,
    /// so that slow handshakes don't prevent every leader.
    fn quorum_timeout_ms(&self) -> u64 {
        let settings = &self.core.settings;
        if !self.election.reachability.applies(&self.core) {
            return u64::MAX;
        }
        settings
            .leader_timeout_ms
            .saturating_mul(2_u64.saturating_pow(self.core.failed_leaderships))
    }

    fn transition(&mut self, now: NowMs, next: Next, out: &mut Vec<Output>) {
        match next {
            Next::Stay => {}
            Next::Look(reason) => self.start_election(now, reason, out),
            Next::Follow(leader, reason) => {
                let reason = reason.to_owned();
                out.push(Output::Looking { reason });
                self.phase = Phase::Looking;
                self.election.set_leader(&self.core, leader);
                self.start_role(now, leader, out);
            }
            Next::Resign(successor) => {
                let mut reason = format!("handing over leadership to member {}", successor.id);
                if self.core.history.disk_lags() {
                    reason += ": this member's disk is much slower than those of a quorum";
                }
                out.push(Output::Looking { reason });
                self.phase = Phase::Looking;
                let begin = RoundStart::Supporting(successor);
                self.election.start(&self.core, now, begin, out);
                self.check_election(now, out);
            }
        }
    }

    /// Ends the current role and starts an election. `reason` is for the log.
    fn start_election(&mut self, now: NowMs, reason: String, out: &mut Vec<Output>) {
        out.push(Output::Looking { reason });
        let begin = match &self.phase {
            Phase::Learning(learner) => {
                if learner.is_leader_stalled(&self.core, now) {
                    self.election.refuse_leader(&self.core, now);
                }
                RoundStart::LeaderLost(learner.leader())
            }
            Phase::Leading(leader) => {
                leader.better_candidate().map_or(RoundStart::OwnVote, RoundStart::Supporting)
            }
            Phase::Looking => RoundStart::OwnVote,
        };
        self.phase = Phase::Looking;
        self.election.start(&self.core, now, begin, out);
        self.check_election(now, out);
    }
}
