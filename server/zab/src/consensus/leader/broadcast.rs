//! Broadcast: sends proposals, collects acknowledgements, commits in order. Source: `Leader.java`
//! propose, processAck, tryToCommit.

use super::{Leader, Progress};
use crate::consensus::batch::Batch;
use crate::consensus::learners::Stage;
use crate::consensus::message::LeaderMessage;
use crate::consensus::sync::{SyncEvent, commit_message};
use crate::consensus::{Core, DisconnectReason, LearnerConn, Next, NowMs, Output};
use zk_protocol::dialect::Capability;
use zk_protocol::ids::{ServerId, Zxid};
use zk_protocol::server_list::Role;

impl Leader {
    /// Processes an ACK of NEWLEADER, UPTODATE or a proposal, and commits what a quorum has now.
    /// Disconnects a learner that acknowledges something that it was not sent.
    pub(super) fn acked(
        &mut self,
        core: &mut Core,
        now: NowMs,
        conn: LearnerConn,
        zxid: Zxid,
        out: &mut Vec<Output>,
    ) -> Next {
        if zxid > self.last_proposed.max(self.epoch.start()) {
            return self.disconnect(conn, DisconnectReason::AckOfUnsent, out);
        }
        let Some(learner) = self.learners.get_mut(conn) else {
            return Next::Stay;
        };
        match learner.stage {
            Stage::AwaitingNewLeaderAck if zxid == self.epoch.start() => {
                // An observer counts too if the proposed configuration gives it a vote.
                if core.configs.is_voter(learner.id) {
                    self.following.insert(learner.id);
                }
                self.synchronise(core, now, conn, SyncEvent::NewLeaderAcked, out);
                self.advance(core, now, out)
            }
            Stage::Synced => {
                // The second acknowledgement of the epoch answers UPTODATE.
                if zxid.counter() != 0 {
                    learner.acked(now, zxid, core.history.end());
                    return self.commit(core, out);
                }
                Next::Stay
            }
            _ => self.disconnect(conn, DisconnectReason::UnexpectedAck, out),
        }
    }

    /// Sends a batch to the synchronised followers and appends it to our log. Drops the batch if
    /// this leader does not serve.
    pub(in crate::consensus) fn propose(
        &mut self,
        core: &mut Core,
        now: NowMs,
        batch: Batch,
        out: &mut Vec<Output>,
    ) -> Next {
        if !self.is_serving() {
            return Next::Stay;
        }
        if self.next_zxid(batch.count() - 1) != Some(batch.last()) {
            return Next::Look(format!(
                "the {batch:?} do not follow {}: the epoch's counter is used up",
                self.last_proposed
            ));
        }
        // A commit of this batch completes the earlier syncs. So the followers must receive the round of
        // pings for those syncs before the batch.
        if self.is_round_due() {
            self.start_round(core, false, out);
        }
        self.last_proposed = batch.last();
        for config in core.configs_of_batch(&batch) {
            core.set_proposed_config(config, out);
        }
        core.history.append(batch.clone());
        for (conn, learner) in self.learners.iter_mut() {
            if learner.role == Role::Participant && learner.stage == Stage::Synced {
                learner.unacked_since.get_or_insert(now);
                let message = LeaderMessage::Proposals(batch.clone());
                out.push(Output::ToLearner { conn, message });
            }
        }
        // After the sends, so that our disk and theirs work at the same time.
        out.push(Output::Append(batch));
        Next::Stay
    }

    /// More of our log is durable. That may complete a quorum for NEWLEADER or a proposal.
    pub(in crate::consensus) fn persisted(
        &mut self,
        core: &mut Core,
        now: NowMs,
        out: &mut Vec<Output>,
    ) -> Next {
        if self.progress == Progress::Synchronization
            && !self.following.contains(&core.settings.me)
            && core.history.is_durable()
        {
            self.enter_synchronization(core, now, out);
            return self.advance(core, now, out);
        }
        self.commit(core, out)
    }

    /// Commits, in order, every proposal that is durable on a quorum.
    pub(super) fn commit(&mut self, core: &mut Core, out: &mut Vec<Output>) -> Next {
        if !self.is_broadcasting() {
            return Next::Stay;
        }
        let mut limit = self.commit_limit(core);
        while let Some(batch) = limit.next_end(core).and_then(|end| core.history.commit_next(end)) {
            let last = batch.last();
            let earlier_syncs = self.syncs.partition_point(|sync| sync.after < batch.first());
            self.complete_syncs(earlier_syncs, out);
            let has_sync = self.syncs.front().is_some_and(|sync| sync.after <= last);
            let proposed = core.configs.proposed().filter(|proposed| proposed.version == last);
            let Some(config) = proposed.cloned() else {
                let is_covered = !has_sync && limit.allows_next_plain_commit(core);
                self.send_commits(&batch, None, is_covered, out);
                out.push(Output::Deliver(batch));
                continue;
            };

            // The batch is a reconfiguration.
            let leader = core.designated_leader(&config, self.synced_followers());
            self.send_commits(&batch, Some(leader), false, out);
            out.push(Output::Deliver(batch));
            core.activate(config, out);
            if leader != core.settings.me {
                return Next::Follow(leader, "the reconfiguration names another leader");
            }
            limit = self.commit_limit(core);
        }

        self.complete_confirmed_syncs(core, out);
        let idle = core.history.pending().is_empty();
        if idle && self.hand_over_deadline.is_some() {
            return self.resign(core);
        }
        if idle && self.last_proposed.counter() >= self.counter_max {
            // All is committed, and nothing can follow in this epoch (ZOOKEEPER-1277).
            return Next::Look("the epoch's counter is used up".into());
        }
        Next::Stay
    }

    /// Sends commits to all synchronised learners. Only a reconfiguration names a `leader`.
    /// Zabra's followers get only the last one, and none if the next COMMIT covers it.
    fn send_commits(
        &self,
        batch: &Batch,
        leader: Option<ServerId>,
        is_covered: bool,
        out: &mut Vec<Output>,
    ) {
        let learners = self.learners.iter();
        for (conn, learner) in learners.filter(|(_, learner)| learner.stage == Stage::Synced) {
            let send = |message| Output::ToLearner { conn, message };
            let is_cumulative = learner.dialect.has(Capability::CumulativeAcks);
            if !is_cumulative || learner.role == Role::Observer || leader.is_some() {
                let entries = batch.entries();
                out.extend(entries.map(|entry| send(commit_message(learner.role, &entry, leader))));
            } else if !is_covered {
                out.push(send(LeaderMessage::Commit { zxid: batch.last() }));
            }
        }
    }

    /// Up to where the log is durable on quorums, by the followers' acknowledgements and our own
    /// disk.
    fn commit_limit(&self, core: &Core) -> CommitLimit {
        let learners = self.learners.values();
        let followers = learners.filter(|learner| learner.role == Role::Participant);
        let followers = followers.map(|learner| (learner.id, learner.acked));
        let durable = followers.chain([(core.settings.me, core.history.durable())]);
        let has_logged = |id, at| durable.clone().any(|(other, zxid)| other == id && zxid >= at);

        // The highest position above `committed` that a quorum has.
        let furthest = |a_quorum_has: &dyn Fn(Zxid) -> bool| {
            let positions = durable.clone().map(|(_, zxid)| zxid);
            positions.fold(core.history.committed(), |furthest, at| {
                if at > furthest && a_quorum_has(at) { at } else { furthest }
            })
        };

        let active = &core.configs.active().membership;
        let active_quorum = furthest(&|at| active.is_quorum_of(|id| has_logged(id, at)));
        let both_quorums = match core.configs.proposed() {
            Some(_) => furthest(&|at| core.configs.is_quorum_of(|id| has_logged(id, at))),
            None => active_quorum,
        };
        CommitLimit { active_quorum, both_quorums }
    }
}

/// Up to where proposals are durable on quorums.
struct CommitLimit {
    /// Of the active configuration.
    active_quorum: Zxid,
    /// Of the active and of the proposed configuration.
    both_quorums: Zxid,
}

impl CommitLimit {
    /// Up to where the oldest pending proposals can be committed together; `None` if they can't be
    /// committed yet. A reconfiguration is committed alone. It needs both quorums, and so does
    /// everything after it. Source: `Leader.java` propose and tryToCommit.
    fn next_end(&self, core: &Core) -> Option<Zxid> {
        let next = core.history.pending().front()?.first();
        let end = match core.configs.proposed().map(|config| config.version) {
            None => self.active_quorum,
            Some(version) if version > next => self.active_quorum.min(Zxid(version.0 - 1)),
            Some(version) if version == next => self.both_quorums.min(version),
            Some(_) => self.both_quorums,
        };
        (end >= next).then_some(end)
    }

    /// Whether the oldest pending proposal is committed next, and is no reconfiguration.
    fn allows_next_plain_commit(&self, core: &Core) -> bool {
        let reconfiguration = core.configs.proposed().map(|config| config.version);
        let next = core.history.pending().front().map(Batch::first);
        next != reconfiguration && self.next_end(core).is_some()
    }
}
