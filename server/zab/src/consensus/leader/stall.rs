//! Notices that this leader can't commit, although another leader might.
//!
//! A leader that misses some voters depends on the disks of the remaining ones, including its own. If one of
//! those disks hangs, the missing voters may be alive, and reach the healthy followers. Only an election can
//! show that. Apache's leader waits for `syncLimit`, or for ever if the disk is its own.

use super::Leader;
use crate::consensus::{Core, Next, NowMs};
use zk_protocol::ids::{ServerId, Zxid};

const COMMITS_STALL: &str =
    "commits wait for a slow member, and another leader may reach the voters that this one misses";

/// The wait for the commit of the oldest pending proposal.
#[derive(Clone, Copy)]
pub(super) struct CommitWait {
    proposal: Zxid,
    /// How many followers have acknowledged it.
    acks: usize,
    /// Each acknowledgement restarts the wait: a disk is slow only in comparison with the others.
    since: NowMs,
}

impl Leader {
    /// Ends the role if a proposal has waited too long, and other voters might commit it.
    pub(super) fn step_down_if_stalled(&mut self, core: &mut Core, now: NowMs) -> Next {
        self.update_commit_wait(core, now);
        if core.has_stalled && self.leads_all_voters(core) {
            core.has_stalled = false;
        }
        let Some(CommitWait { proposal, since, .. }) = self.commit_wait else {
            return Next::Stay;
        };
        if !self.is_serving()
            || now < since.plus(stall_limit_ms(core))
            || !self.might_others_commit(core, proposal)
        {
            return Next::Stay;
        }
        core.has_stalled = true;
        Next::Look(COMMITS_STALL.into())
    }

    /// Records since when the oldest pending proposal has made no progress.
    fn update_commit_wait(&mut self, core: &Core, now: NowMs) {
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

    fn leads_all_voters(&self, core: &Core) -> bool {
        let is_synced = |id| self.synced_followers().any(|(synced, _)| synced == id);
        let voters = core.configs.active().membership.voters();
        voters.iter().all(|id| *id == core.settings.me || is_synced(*id))
    }

    /// Whether the followers that have `proposal` and the missing voters are a quorum without this leader.
    /// A voter that is being synchronised is not missing: an election would only restart its transfer.
    fn might_others_commit(&self, core: &Core, proposal: Zxid) -> bool {
        let lags = |id: ServerId| {
            let mut learners = self.learners.values();
            learners
                .any(|learner| learner.id == id && !learner.is_silent && learner.acked < proposal)
        };
        core.configs.is_quorum_of(|id| id != core.settings.me && !lags(id))
    }
}

/// How long a proposal may wait. A member that leads again after a stall has learned that the election
/// did not help. It then waits longer, because slow commits are better than one election after another.
fn stall_limit_ms(core: &Core) -> u64 {
    let sync_limit_ms = core.settings.sync_limit_ms();
    if core.has_stalled {
        sync_limit_ms
    } else {
        sync_limit_ms.min(2 * core.settings.leader_timeout_ms)
    }
}
