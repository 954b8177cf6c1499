//! The lease for which a member may answer clients without contact to the ensemble. It lasts
//! syncLimit, like the timeout after which members consider each other dead.
//!
//! With each answer, a client relies on its session for another timeout. The leader expires
//! sessions by the members' reports, and a new leader by what it knows about the old one. So a
//! member that is disconnected or paused must stop answering in time. Connections therefore check
//! the end of the lease themselves ([`zk_frontend::Frontend::answer_until`]), without the engine.

use super::{Sessions, SyncOrigin};
use crate::engine::consensus::Mode;
use zk_protocol::ids::ServerId;
use zk_tree::hash::HashMap;
use zk_zab::{Zab, ZabState};

/// The last contact to the ensemble, and how long it allows answers.
pub(super) struct Lease {
    length_ms: i64,
    /// On a follower, when the last message from the leader was processed. On a leader, until when
    /// a quorum has certainly followed it, which stays true if a follower disconnects.
    last_contact_ms: i64,
    /// While this is set, the leader's messages may be old, and do not renew the lease.
    suspended_at_ms: Option<i64>,
    /// On a leader, when it sent the newest ping that each voter has answered.
    answered_pings_ms: HashMap<ServerId, i64>,
}

impl Lease {
    pub(super) fn new(length_ms: i64) -> Self {
        Lease {
            length_ms,
            last_contact_ms: 0,
            suspended_at_ms: None,
            answered_pings_ms: HashMap::default(),
        }
    }

    pub(super) fn length_ms(&self) -> i64 {
        self.length_ms
    }

    fn end_ms(&self) -> i64 {
        self.last_contact_ms + self.length_ms
    }

    /// Renews the lease after a message from the leader.
    pub(super) fn renew(&mut self, now_ms: i64) {
        if self.suspended_at_ms.is_none() {
            self.last_contact_ms = now_ms;
        }
    }

    pub(super) fn record_answered_ping(&mut self, voter: ServerId, sent_ms: i64) {
        let newest_ms = self.answered_pings_ms.entry(voter).or_insert(sent_ms);
        *newest_ms = sent_ms.max(*newest_ms);
    }

    pub(super) fn start(&mut self, now_ms: i64) {
        (self.last_contact_ms, self.suspended_at_ms) = (now_ms, None);
        self.answered_pings_ms.clear();
    }

    /// The leader has answered the sync of [`Sessions::suspend_lease_renewal`].
    pub(super) fn confirm(&mut self, sent_ms: i64) {
        self.last_contact_ms = self.last_contact_ms.max(sent_ms);
        self.suspended_at_ms.take_if(|at_ms| *at_ms <= sent_ms);
    }
}

impl Sessions {
    /// A learner's lease begins when it starts serving. A leader's begins at its election, because
    /// the acknowledgements that let it serve may have waited during a pause of this process.
    pub(crate) fn start_lease(&mut self) {
        self.lease.start(self.clock.now_ms());
    }

    pub(crate) fn record_leader_contact(&mut self) {
        self.lease.renew(self.clock.now_ms());
    }

    pub(crate) fn is_lease_expired(&self) -> bool {
        self.lease.end_ms() < self.clock.now_ms()
    }

    /// For how long the ensemble may have committed transactions without this member.
    pub(crate) fn without_contact_ms(&self, mode: &Mode) -> i64 {
        let last_contact_ms = self.lease.last_contact_ms;
        mode.zab().map_or(0, |_| self.clock.now_ms() - last_contact_ms)
    }

    /// When this leader sent the newest ping that a quorum has answered. Until then, that quorum
    /// did not follow another leader.
    fn last_quorum_contact_ms(&self, zab: &Zab) -> i64 {
        let (membership, now_ms) = (&zab.config().membership, self.clock.now_ms());
        let contact_ms = |id| match id == self.me {
            true => Some(now_ms),
            false => self.lease.answered_pings_ms.get(&id).copied(),
        };
        let contacts = membership.voters().iter().filter_map(|id| contact_ms(*id));
        contacts
            .filter(|at_ms| membership.is_quorum_of(|id| contact_ms(id) >= Some(*at_ms)))
            .max()
            .unwrap_or(i64::MIN)
    }

    /// Call this after the disk has blocked a learner. Messages that arrived meanwhile do not
    /// show that the leader is still there. Those after the answer to the returned sync do.
    pub(crate) fn suspend_lease_renewal(&mut self) -> SyncOrigin {
        let sent_ms = self.clock.now_ms();
        self.lease.suspended_at_ms = Some(sent_ms);
        SyncOrigin::Lease { sent_ms }
    }

    /// Lets connections answer clients until the end of the lease.
    pub(crate) fn renew_lease(&mut self, mode: &Mode, serving: bool) {
        if let Some(zab) = mode.zab()
            && matches!(zab.state(), ZabState::Leading { .. })
        {
            let followed_ms = self.last_quorum_contact_ms(zab);
            let last_contact_ms = &mut self.lease.last_contact_ms;
            *last_contact_ms = followed_ms.max(*last_contact_ms);
        }
        // No other server can expire the sessions of a standalone server.
        if serving && mode.member().is_some() {
            let end_ms = u64::try_from(self.lease.end_ms()).unwrap_or(0);
            self.frontend.answer_until(self.clock.instant_at(end_ms));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_stall_only_messages_behind_the_latest_sync_renew_the_lease() {
        let mut lease = Lease::new(10_000);
        let contact = |lease: &mut Lease, now_ms| {
            lease.renew(now_ms);
            lease.last_contact_ms
        };
        lease.start(1_000);
        lease.suspended_at_ms = Some(6_000);
        assert_eq!(contact(&mut lease, 6_001), 1_000);
        // The sync of an earlier stall.
        lease.confirm(4_000);
        assert_eq!(contact(&mut lease, 6_002), 4_000);
        lease.confirm(6_000);
        assert_eq!(contact(&mut lease, 6_003), 6_003);
        // A sync that was lost with its leader does not affect the next lease.
        lease.suspended_at_ms = Some(9_000);
        lease.start(20_000);
        assert_eq!(contact(&mut lease, 20_001), 20_001);
    }
}
