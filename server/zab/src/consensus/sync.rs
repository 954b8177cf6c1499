//! Synchronises a learner: DIFF, TRUNC or SNAP, the transactions that it lacks, NEWLEADER, the
//! transactions committed since, and UPTODATE. Source: `LearnerHandler.java` syncFollower,
//! queueCommittedProposals and run.
//!
//! A transfer does not fill a queue in memory: the next part is sent once the connection has taken
//! the previous one, and a learner receives new proposals only when it has all older ones. The
//! engine reads from disk what is no longer in memory.

use super::batch::Entry;
use super::config::Config;
use super::history::History;
use super::learners::{LearnerState, Learners, Stage, Transfer, TransferCounts};
use super::message::LeaderMessage;
use super::{Core, DisconnectReason, LearnerConn, NowMs, Output};
use std::sync::Arc;
use zk_protocol::dialect::Dialect;
use zk_protocol::ids::{Epoch, ServerId, Zxid};
use zk_protocol::server_list::Role;

pub(super) struct SyncParams {
    pub(super) epoch: Epoch,
    /// Sent with NEWLEADER.
    pub(super) config: Arc<Config>,
    pub(super) leader: ServerId,
    /// Whether to send UPTODATE once the learner is synchronised.
    pub(super) is_serving: bool,
}

pub(super) enum SyncEvent {
    /// Start; the learner's log ends here.
    Start(Option<Zxid>),
    /// See [`super::Input::LogSearched`].
    LogSearched(Option<Zxid>),
    /// A transfer is complete: the learner was sent everything committed up to here.
    TransferSent(Zxid),
    /// Everything up to NEWLEADER is durable on the learner.
    NewLeaderAcked,
}

struct LearnerSync<'a> {
    core: &'a Core,
    terms: &'a SyncParams,
    conn: LearnerConn,
    learner: &'a mut LearnerState,
    /// Of all learners.
    transfers: TransferCounts,
    now: NowMs,
}

impl Learners {
    /// Continues a learner's synchronisation, or closes its connection if that is impossible.
    pub(super) fn synchronise(
        &mut self,
        core: &Core,
        now: NowMs,
        conn: LearnerConn,
        terms: &SyncParams,
        step: SyncEvent,
        out: &mut Vec<Output>,
    ) {
        let transfers = self.transfer_counts();
        let Some(learner) = self.get_mut(conn) else {
            return;
        };
        let mut sync = LearnerSync { core, terms, conn, learner, transfers, now };
        if let Err(reason) = sync.handle(step, out) {
            self.disconnect(conn, reason, out);
        }
    }
}

impl LearnerSync<'_> {
    /// Advances the synchronisation by one event. Ignores an event that does not fit the learner's
    /// stage. The error says why the connection must be closed.
    fn handle(&mut self, step: SyncEvent, out: &mut Vec<Output>) -> Result<(), DisconnectReason> {
        match (step, self.learner.stage) {
            (SyncEvent::Start(last_logged), _) => self.begin(last_logged, out),
            (SyncEvent::LogSearched(found), Stage::Searching { end }) => {
                let dialect = self.learner.dialect;
                let plan =
                    found.map_or(Plan::Snap, |before| plan_at_divergence(end, before, dialect));
                self.carry_out(plan, out)
            }
            (SyncEvent::TransferSent(zxid), Stage::Sending) => {
                self.learner.sent = zxid;
                self.send_next(out)
            }
            (SyncEvent::NewLeaderAcked, Stage::AwaitingNewLeaderAck) => {
                self.learner.has_acked_new_leader = true;
                self.learner.acked = self.learner.acked.max(self.learner.sent);
                self.send_next(out)
            }
            _ => Ok(()),
        }
    }

    /// Chooses how to synchronise a learner whose log ends at `last_logged`, and starts that
    /// transfer.
    fn begin(
        &mut self,
        last_logged: Option<Zxid>,
        out: &mut Vec<Output>,
    ) -> Result<(), DisconnectReason> {
        self.learner.sync_began = self.now;
        let plan = if self.core.settings.sync.force_snapshot {
            Plan::Snap
        } else {
            plan(&self.core.history, last_logged, self.learner.dialect)
        };
        self.carry_out(plan, out)
    }

    /// Starts the transfer that `plan` names. Fails for an observer if too many transfers of that
    /// kind are running.
    fn carry_out(&mut self, plan: Plan, out: &mut Vec<Output>) -> Result<(), DisconnectReason> {
        let committed = self.core.history.committed();
        let transfer = match plan {
            Plan::Snap => Transfer::Snapshot,
            Plan::Diff(_) | Plan::Trunc(_) | Plan::Search(_) => Transfer::Log,
        };
        // Participants are never refused. Source: `LearnerHandler.java` run, exemptFromThrottle.
        let is_refused = self.learner.role == Role::Observer
            && self.learner.transfer != Some(transfer)
            && self.transfers.is_at_limit(&self.core.settings.sync, transfer);
        if is_refused {
            return Err(DisconnectReason::TooManySyncs);
        }
        self.learner.transfer = Some(transfer);
        let conn = self.conn;
        match plan {
            Plan::Diff(from) => {
                self.send(LeaderMessage::Diff { zxid: committed }, out);
                self.learner.sent = from;
                self.send_next(out)
            }
            Plan::Trunc(to) => {
                self.send(LeaderMessage::Trunc { zxid: to }, out);
                self.learner.sent = to;
                self.send_next(out)
            }
            Plan::Search(end) => {
                self.learner.stage = Stage::Searching { end };
                let log_from = self.core.history.log_from();
                out.push(Output::SearchLog { conn, end, log_from, dialect: self.learner.dialect });
                Ok(())
            }
            Plan::Snap => {
                self.learner.stage = Stage::Sending;
                self.learner.sent = committed;
                let zxid = committed;
                out.push(Output::SnapshotToLearner { conn, zxid });
                Ok(())
            }
        }
    }

    /// Sends what is committed after `sent`, from memory or from disk. Then sends NEWLEADER or,
    /// once that is acknowledged, the proposed transactions and UPTODATE.
    fn send_next(&mut self, out: &mut Vec<Output>) -> Result<(), DisconnectReason> {
        let (core, conn) = (self.core, self.conn);
        let Some(missing) = core.history.committed_after(self.learner.sent) else {
            let is_changed = core.configs.active().version > self.learner.new_leader_config_version;
            if self.learner.has_acked_new_leader && is_changed {
                // A transfer from disk does not know which COMMIT activates the configuration.
                return Err(DisconnectReason::Reconfigured);
            }
            self.learner.stage = Stage::Sending;
            out.push(Output::LogToLearner {
                conn,
                role: self.learner.role,
                after: self.learner.sent,
                log_from: core.history.log_from(),
            });
            return Ok(());
        };
        for entry in missing {
            self.send_committed(&entry, out);
        }
        self.learner.sent = core.history.committed();
        if self.learner.has_acked_new_leader {
            self.finish(out);
        } else {
            self.learner.stage = Stage::AwaitingNewLeaderAck;
            self.learner.new_leader_config_version = self.terms.config.version;
            self.learner.sync_took_ms = self.now.0.saturating_sub(self.learner.sync_began.0);
            let message = LeaderMessage::NewLeader {
                zxid: self.terms.epoch.start(),
                config_text: self.terms.config.text.clone(),
            };
            self.send(message, out);
        }
        Ok(())
    }

    /// Ends the synchronisation: sends a follower the uncommitted proposals, and sends UPTODATE if
    /// this member serves.
    fn finish(&mut self, out: &mut Vec<Output>) {
        if self.learner.role == Role::Participant {
            for batch in self.core.history.pending() {
                self.send(LeaderMessage::Proposals(batch.clone()), out);
            }
        }
        self.learner.stage = Stage::Synced;
        self.learner.transfer = None;
        let acked = self.learner.acked;
        self.learner.acked(self.now, acked, self.core.history.end());
        if self.terms.is_serving {
            self.send(LeaderMessage::UpToDate, out);
        }
    }

    fn send_committed(&self, entry: &Entry, out: &mut Vec<Output>) {
        // UPTODATE activates the configuration that NEWLEADER contained. Later ones are activated
        // by their commits.
        let is_activated = self.learner.has_acked_new_leader
            && self.core.config_of_proposal(&entry.payload).is_some();
        let leader = is_activated.then_some(self.terms.leader);
        if self.learner.role == Role::Participant {
            self.send(LeaderMessage::Proposals(entry.clone().into()), out);
        }
        self.send(commit_message(self.learner.role, entry, leader), out);
    }

    fn send(&self, message: LeaderMessage, out: &mut Vec<Output>) {
        let conn = self.conn;
        out.push(Output::ToLearner { conn, message });
    }
}

/// The message that commits a transaction. Only a reconfiguration names a `leader`.
pub(super) fn commit_message(role: Role, entry: &Entry, leader: Option<ServerId>) -> LeaderMessage {
    let zxid = entry.zxid;
    let payload = || entry.payload.clone();
    match (role, leader) {
        (Role::Participant, None) => LeaderMessage::Commit { zxid },
        (Role::Participant, Some(leader)) => LeaderMessage::CommitAndActivate { zxid, leader },
        (Role::Observer, None) => LeaderMessage::Inform { zxid, payload: payload() },
        (Role::Observer, Some(leader)) => {
            LeaderMessage::InformAndActivate { zxid, payload: payload(), leader }
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Plan {
    /// Send DIFF and what is committed after this position.
    Diff(Zxid),
    /// Send TRUNC to this position and what is committed after it.
    Trunc(Zxid),
    /// Search the log on disk for this position, the end of the learner's log.
    Search(Zxid),
    Snap,
}

/// Chooses how to bring a learner's log, which ends at `learner_end`, to our committed history. The
/// plan is a snapshot whenever the two logs may differ in a way that TRUNC can't repair.
fn plan(history: &History, learner_end: Option<Zxid>, dialect: Dialect) -> Plan {
    let Some(end) = learner_end else {
        // An uninitialised disk has no history to continue.
        return Plan::Snap;
    };
    let committed = history.committed();
    // Only standalone servers write in this epoch, and all of them use the same zxids.
    let was_standalone = end > Zxid::ZERO && end.epoch() == Epoch(0);
    // After an accepted loss, a log of a later epoch need not contain `committed`.
    let may_differ = was_standalone || end.epoch() > committed.epoch();
    // A Java learner would keep the part of its log that is ahead of the snapshot.
    if may_differ && (end <= committed || !dialect.is_apache()) {
        Plan::Snap
    } else if end == committed {
        Plan::Diff(end)
    } else if end > committed {
        // A learner's log ends at an epoch's first position if the learner synchronised with that
        // epoch's leader and received nothing since. That position has no transaction, and the
        // learner can't truncate from there.
        if end.counter() == 0 { Plan::Snap } else { Plan::Trunc(committed) }
    } else if let Some(before) = history.last_committed_up_to(end) {
        plan_at_divergence(end, before, dialect)
    } else if end >= history.log_from() {
        Plan::Search(end)
    } else {
        Plan::Snap
    }
}

/// How to continue a log that ends at `end`, when `before` is our last transaction up to there.
fn plan_at_divergence(end: Zxid, before: Zxid, dialect: Dialect) -> Plan {
    if before == end || end.counter() == 0 {
        Plan::Diff(end)
    } else if dialect.is_apache() {
        // Apache's server truncates only its log. If it has won an election in vain, it has a snapshot with
        // the uncommitted transactions, and would load that. Its own leader sends a snapshot, too. Source:
        // `LearnerHandler.java` queueCommittedProposals.
        Plan::Snap
    } else if before.epoch() == end.epoch() {
        Plan::Trunc(before)
    } else {
        // The learner has transactions that we never had. TRUNC must not cross an epoch: the
        // learner may have no transaction of the earlier one.
        Plan::Snap
    }
}
