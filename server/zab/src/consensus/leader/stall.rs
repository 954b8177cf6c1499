//! Notices that this leader can't commit, although another leader might.
//!
//! A leader that misses some voters depends on the disks of the remaining ones, including its own. If one of
//! those disks hangs, the missing voters may be alive, and reach the healthy followers. Only an election can
//! show that. Apache's leader waits for `syncLimit`, or for ever if the disk is its own.

use super::Leader;
use crate::consensus::{Core, NowMs};
use zk_protocol::ids::Zxid;

/// The wait for the commit of the oldest pending proposal.
#[derive(Clone, Copy)]
pub(super) struct CommitWait {
    proposal: Zxid,
    /// How many followers have acknowledged it.
    acks: usize,
    /// Each acknowledgement restarts the wait, so that equally slow disks cause no election.
    since: NowMs,
}

impl Leader {
    /// Records since when the oldest pending proposal has made no progress.
    pub(super) fn update_commit_wait(&mut self, core: &Core, now: NowMs) {
        self.commit_wait = core.history.pending().front().map(|oldest| {
            let proposal = oldest.first();
            let acks = self.synced_followers().filter(|(_, acked)| *acked >= proposal).count();
            let since = match self.commit_wait {
                Some(wait) if wait.proposal == proposal && wait.acks >= acks => wait.since,
                _ => now,
            };
            CommitWait { proposal, acks, since }
        });
    }

    /// Whether a proposal has waited too long, although the followers that have it and the missing
    /// voters are a quorum without this leader.
    pub(super) fn is_stalled(&self, core: &Core, now: NowMs) -> bool {
        let Some(CommitWait { proposal, since, .. }) = self.commit_wait else {
            return false;
        };
        let limit_ms = core.settings.sync_limit_ms().min(2 * core.settings.leader_timeout_ms);
        let lags =
            |id| self.synced_followers().any(|(other, acked)| other == id && acked < proposal);
        self.is_serving()
            && now >= since.plus(limit_ms)
            && core.configs.is_quorum_of(|id| id != core.settings.me && !lags(id))
    }
}
