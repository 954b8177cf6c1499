//! The lease for which a member may answer clients without contact to the ensemble. It lasts
//! syncLimit, like the timeout after which members consider each other dead.
//!
//! With each answer, a client relies on its session for another timeout. The leader expires
//! sessions by the members' reports, and a new leader by what it knows about the old one. So a
//! member that is disconnected or paused must stop answering in time. Connections therefore check
//! the end of the lease themselves ([`crate::service::Service::answer_until`]), without the engine.

use super::NodeError;
use super::engine::{Engine, Mode};
use super::requests::SyncOrigin;
use crate::zab::{Input, Zab, ZabState};
use std::time::Duration;

/// The last contact to the ensemble, and how long it allows answers.
pub(super) struct Lease {
    length_ms: i64,
    /// On a follower, when the last message from the leader was processed. On a leader, until when
    /// a quorum has certainly followed it, which stays true if a follower disconnects.
    last_contact_ms: i64,
    /// While this is set, the leader's messages may be old, and do not renew the lease.
    suspended_at_ms: Option<i64>,
}

impl Lease {
    pub(super) fn new(length_ms: i64) -> Self {
        Lease {
            length_ms,
            last_contact_ms: 0,
            suspended_at_ms: None,
        }
    }

    pub(super) fn length_ms(&self) -> i64 {
        self.length_ms
    }

    /// Renews the lease after a message from the leader.
    pub(super) fn note_contact(&mut self, now_ms: i64) {
        if self.suspended_at_ms.is_none() {
            self.last_contact_ms = now_ms;
        }
    }

    /// Begins a new lease when this member starts serving.
    pub(super) fn start(&mut self, now_ms: i64) {
        (self.last_contact_ms, self.suspended_at_ms) = (now_ms, None);
    }

    /// The leader has answered the sync of [`Engine::suspend_lease_renewal`].
    pub(super) fn confirm(&mut self, sent_ms: i64) {
        self.last_contact_ms = self.last_contact_ms.max(sent_ms);
        self.suspended_at_ms.take_if(|at_ms| *at_ms <= sent_ms);
    }
}

impl Engine {
    /// The end of the lease on the engine's clock. `None` on a standalone server, whose sessions no
    /// other server can expire.
    fn lease_end_ms(&self) -> Option<i64> {
        let Mode::Member(_) = &self.mode else {
            return None;
        };
        let lease = &self.sessions.lease;
        Some(lease.last_contact_ms + lease.length_ms)
    }

    /// For how long the ensemble may have committed transactions without this member.
    pub(super) fn without_contact_ms(&self) -> i64 {
        let last_contact_ms = self.sessions.lease.last_contact_ms;
        self.zab().map_or(0, |_| self.now_ms() - last_contact_ms)
    }

    /// When this leader sent the newest ping that a quorum has answered. Until then, that quorum
    /// did not follow another leader.
    fn last_quorum_contact_ms(&self, zab: &Zab) -> i64 {
        let tracker = &self.sessions.tracker;
        let membership = &zab.config().membership;
        let has_reported = |at_ms| {
            membership.is_quorum_of(|id| {
                id == self.me
                    || tracker
                        .reported_until(id)
                        .is_some_and(|until| until >= at_ms)
            })
        };
        let reports = membership.voters().iter().map(|id| {
            if *id == self.me {
                self.now_ms()
            } else {
                tracker.reported_until(*id).unwrap_or(i64::MIN)
            }
        });
        reports
            .filter(|at_ms| has_reported(*at_ms))
            .max()
            .unwrap_or(i64::MIN)
    }

    /// Call this after the disk has blocked a learner's engine. Messages that arrived meanwhile do not
    /// show that the leader is still there. Those after the answer to a new sync do.
    pub(super) fn suspend_lease_renewal(&mut self) -> Result<(), NodeError> {
        let sent_ms = self.now_ms();
        self.sessions.lease.suspended_at_ms = Some(sent_ms);
        self.sync_without_session(SyncOrigin::Lease { sent_ms })
    }

    /// Lets connections answer clients until the end of the lease.
    pub(super) fn renew_lease(&mut self) {
        if let Some(zab) = self.zab()
            && matches!(zab.state(), ZabState::Leading { .. })
        {
            let followed_ms = self.last_quorum_contact_ms(zab);
            let last_contact_ms = &mut self.sessions.lease.last_contact_ms;
            *last_contact_ms = followed_ms.max(*last_contact_ms);
        }
        if self.serving
            && let Some(end_ms) = self.lease_end_ms()
        {
            let end = Duration::from_millis(u64::try_from(end_ms).unwrap_or(0));
            self.service.answer_until(self.started + end);
        }
    }

    /// Makes a learner step down if its lease has expired. Call this before processing events:
    /// after a pause of this process, messages that arrived during the pause must not renew the
    /// lease.
    pub(super) fn step_down_if_lease_expired(&mut self) -> Result<(), NodeError> {
        let follows = self.serving && self.link().is_some();
        if follows
            && self
                .lease_end_ms()
                .is_some_and(|end_ms| end_ms < self.now_ms())
        {
            let reason = "no message from the leader was processed for syncLimit: check the network, and whether this member was paused or its disk is slow";
            return self.step(Input::StepDown { reason });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_stall_only_messages_behind_the_latest_sync_renew_the_lease() {
        let mut lease = Lease::new(10_000);
        let contact = |lease: &mut Lease, now_ms| {
            lease.note_contact(now_ms);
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
