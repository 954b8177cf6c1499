//! Decides when a client's sync is complete. Apache's leader waits only for its earlier proposals, so
//! it also answers after it was replaced. This leader also waits until a quorum has followed it since
//! the sync arrived, as Raft's ReadIndex does. The commit of a later proposal shows that, and so do
//! the answers to a [`LeaderMessage::Confirm`].

use super::Leader;
use crate::consensus::learners::Stage;
use crate::consensus::{Core, LeaderMessage, Output};
use zk_protocol::dialect::Capability;
use zk_protocol::ids::Zxid;

pub(super) struct PendingSync {
    /// The last proposal before it.
    pub(super) after: Zxid,
    /// The first round of confirmations after it.
    round: i64,
}

impl Leader {
    pub(in crate::consensus) fn add_sync(&mut self, core: &Core, out: &mut Vec<Output>) {
        self.syncs.push_back(PendingSync { after: core.history.end(), round: self.round + 1 });
        self.complete_confirmed_syncs(core, out);
    }

    pub(super) fn is_round_due(&self) -> bool {
        self.syncs.back().is_some_and(|sync| sync.round > self.round)
    }

    /// Starts one round for all pending syncs.
    pub(super) fn request_confirmations(&mut self, core: &Core, out: &mut Vec<Output>) {
        if self.syncs.is_empty() {
            return;
        }
        self.round += 1;
        for (conn, learner) in self.learners.iter() {
            if learner.stage == Stage::Synced && core.configs.is_voter(learner.id) {
                let message = if learner.dialect.has(Capability::Confirmations) {
                    LeaderMessage::Confirm { round: self.round }
                } else {
                    LeaderMessage::Ping { stamp: -self.round }
                };
                out.push(Output::ToLearner { conn, message });
            }
        }
    }

    pub(super) fn complete_confirmed_syncs(&mut self, core: &Core, out: &mut Vec<Output>) {
        let has_confirmed = |id, round| {
            id == core.settings.me
                || self.learners.values().any(|it| it.id == id && it.confirmed_round >= round)
        };
        let count = self.syncs.partition_point(|sync| {
            sync.after <= core.history.committed()
                && core.configs.is_quorum_of(|id| has_confirmed(id, sync.round))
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
