//! Hands over leadership: stops proposing, commits what is proposed, then starts an election and
//! votes for the follower that has everything. To the others this looks like a crash of the leader,
//! so it also works with members that run Apache's server.

use super::Leader;
use crate::consensus::election::Candidate;
use crate::consensus::{Core, Next, NowMs};
use zk_protocol::ids::{ServerId, Zxid};

impl Leader {
    /// Starts a handover if another member could lead.
    pub(in crate::consensus) fn hand_over(&mut self, core: &Core, now: NowMs) -> Next {
        if !self.is_serving() || self.successor(core).is_none() {
            return Next::Stay;
        }
        // Followers that no longer acknowledge must not delay the handover by more than a tick.
        self.hand_over_deadline = Some(now.plus(core.settings.tick_ms));
        if core.history.pending().is_empty() { self.resign(core) } else { Next::Stay }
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

    pub(super) fn resign(&mut self, core: &Core) -> Next {
        self.hand_over_deadline = None;
        match self.successor(core) {
            Some((id, zxid)) => Next::Resign(Candidate { epoch: core.history_epoch(), zxid, id }),
            // The followers have disconnected meanwhile: continue to lead.
            None => Next::Stay,
        }
    }
}
