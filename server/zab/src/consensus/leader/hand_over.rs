//! Hands over leadership: stops proposing, commits what is proposed, then starts an election and
//! votes for the follower that has everything. To the others this looks like a crash of the leader,
//! so it also works with members that run Apache's server.

use super::Leader;
use crate::consensus::election::Candidate;
use crate::consensus::{Core, Next, NowMs, Output};
use zk_protocol::ids::{ServerId, Zxid};

impl Leader {
    /// Starts a handover if another member could lead. It always ends this leader's role, so the
    /// requests that arrive meanwhile need no queue: their members submit them to the next leader.
    pub(in crate::consensus) fn hand_over(
        &mut self,
        core: &Core,
        now: NowMs,
        out: &mut Vec<Output>,
    ) -> Next {
        if !self.is_serving() || self.successor(core).is_none() {
            return Next::Stay;
        }
        if core.history.pending().is_empty() {
            return self.resign(core);
        }

        // Followers that no longer acknowledge must not delay the handover by more than a tick.
        self.hand_over_deadline = Some(now.plus(core.settings.tick_ms));
        out.push(Output::HandOverStarted);
        Next::Stay
    }

    /// The member that would be elected without us, and the end of its log. `None` if the other
    /// synchronised members are no quorum.
    pub(in crate::consensus) fn successor(&self, core: &Core) -> Option<(ServerId, Zxid)> {
        if !self.is_broadcasting() {
            return None;
        }
        let others = || self.synced_followers().filter(|(id, _)| *id != core.settings.me);
        if !core.configs.is_quorum_of(|id| others().any(|(other, _)| other == id)) {
            return None;
        }
        let membership = &core.configs.active().membership;
        others().filter(|(id, _)| membership.may_lead(*id)).max_by_key(|(id, acked)| (*acked, *id))
    }

    /// Ends a handover: starts an election, with a vote for the successor if there still is one.
    pub(super) fn resign(&self, core: &Core) -> Next {
        match self.successor(core) {
            Some((id, zxid)) => Next::Resign(Candidate { epoch: core.history_epoch(), zxid, id }),
            None => Next::Look("followers have disconnected during the handover".into()),
        }
    }
}
