//! Decides when a client's sync is complete. Apache's leader waits only for its earlier proposals, so
//! it also answers after it was replaced. This leader also waits until a quorum has followed it since
//! the sync arrived, as Raft's ReadIndex does. The commit of a later proposal shows that, and so do
//! the answers to a round of pings. The same rounds confirm the members' leases.

use super::Leader;
use crate::consensus::learners::Stage;
use crate::consensus::{Core, LeaderMessage, LearnerConn, Output};
use zk_protocol::ids::Zxid;

pub(super) struct PendingSync {
    /// The last proposal before it.
    pub(super) after: Zxid,
    /// The first round of confirmations after it.
    round: i64,
}

impl Leader {
    /// Queues a client's sync behind the last proposal. The next round of pings can confirm it.
    pub(in crate::consensus) fn add_sync(&mut self, core: &Core, out: &mut Vec<Output>) {
        self.syncs.push_back(PendingSync { after: core.history.end(), round: self.round + 1 });
        self.complete_confirmed_syncs(core, out);
    }

    /// Whether a sync waits for a round of pings that has not started yet.
    pub(super) fn is_round_due(&self) -> bool {
        self.syncs.back().is_some_and(|sync| sync.round > self.round)
    }

    /// Pings the synchronised voters, and with `wants_report` the observers too.
    pub(in crate::consensus) fn start_round(
        &mut self,
        core: &Core,
        wants_report: bool,
        out: &mut Vec<Output>,
    ) {
        self.round += 1;
        for (conn, learner) in self.learners.iter() {
            if learner.stage == Stage::Synced && (wants_report || core.configs.is_voter(learner.id))
            {
                let message = LeaderMessage::Ping { round: self.round, wants_report };
                out.push(Output::ToLearner { conn, message });
            }
        }
    }

    /// Records that a learner has answered `round` of pings, and completes the syncs that this
    /// confirms.
    pub(in crate::consensus) fn record_answer(
        &mut self,
        core: &Core,
        conn: LearnerConn,
        round: i64,
        out: &mut Vec<Output>,
    ) {
        if let Some(learner) = self.learners.get_mut(conn) {
            learner.confirmed_round = learner.confirmed_round.max(round.min(self.round));
        }
        self.complete_confirmed_syncs(core, out);
    }

    pub(in crate::consensus) fn round(&self) -> i64 {
        self.round
    }

    /// Whether a quorum has answered this round of pings or a later one.
    pub(in crate::consensus) fn is_confirmed(&self, core: &Core, round: i64) -> bool {
        let has_answered = |id| {
            let mut learners = self.learners.values();
            learners.any(|learner| learner.id == id && learner.confirmed_round >= round)
        };
        core.configs.is_quorum_of(|id| id == core.settings.me || has_answered(id))
    }

    /// Completes the oldest syncs whose earlier proposals are committed and whose round a quorum
    /// has answered.
    pub(super) fn complete_confirmed_syncs(&mut self, core: &Core, out: &mut Vec<Output>) {
        let count = self.syncs.partition_point(|sync| {
            sync.after <= core.history.committed() && self.is_confirmed(core, sync.round)
        });
        self.complete_syncs(count, out);
    }

    pub(super) fn complete_syncs(&mut self, count: usize, out: &mut Vec<Output>) {
        if count > 0 {
            self.syncs.drain(..count);
            out.push(Output::SyncsComplete { count });
        }
    }
}
