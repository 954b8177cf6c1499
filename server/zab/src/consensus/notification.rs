//! The message of an election, decoded.

use std::collections::BTreeSet;
use zk_protocol::ids::{Epoch, ServerId, Zxid};

/// A peer's state. Source: `QuorumPeer.java` ServerState.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerState {
    /// 0: without a leader.
    Looking,
    /// 1: a participant with a leader.
    Following,
    /// 2: the leader.
    Leading,
    /// 3: an observer with a leader.
    Observing,
}

/// A vote for a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Vote {
    /// The proposed leader.
    pub leader: ServerId,
    /// The end of the proposed leader's log.
    pub zxid: Zxid,
    /// The proposed leader's current epoch.
    pub peer_epoch: Epoch,
    /// The round of the vote.
    pub round: i64,
}

impl Vote {
    /// Order of votes: epoch, then log, then server id. Source: totalOrderPredicate.
    pub(super) fn rank(&self) -> (Epoch, Zxid, ServerId) {
        (self.peer_epoch, self.zxid, self.leader)
    }
}

/// An election message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notification {
    /// The sender's state.
    pub state: PeerState,
    /// Its vote, or its leader if it has one.
    pub vote: Vote,
    /// Its active configuration; empty in old versions of the message.
    pub config_text: String,
    /// Its proposed configuration; empty if there is none or if the sender is Apache's server.
    pub proposed_text: String,
    /// `None` if the sender is Apache's server.
    pub reach: Option<Reach>,
}

/// Whom the sender of a notification can follow, and whether it can lead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reach {
    /// The epoch and the end of its own history. Its vote may name another one.
    pub history: (Epoch, Zxid),
    /// The members that it hears from, unless their histories are older than its own.
    pub can_follow: BTreeSet<ServerId>,
    /// The members whose notifications the sender receives.
    pub hears: BTreeSet<ServerId>,
    /// Whether a quorum can follow it. Otherwise its vote for itself counts for nobody.
    pub can_lead: bool,
}
