//! The lease for which a member may answer clients without contact to the ensemble. It lasts
//! syncLimit, like the timeout after which members consider each other dead.
//!
//! With each answer, a client relies on its session for another timeout. The leader expires
//! sessions by the members' reports, and a new leader by what it knows about the old one. So a
//! member that is disconnected or paused must stop answering in time. Connections therefore check
//! the end of the lease themselves ([`crate::service::Service::answer_until`]), without the engine.

use super::NodeError;
use super::engine::{Engine, Mode};
use crate::zab::{Input, Zab, ZabState};
use std::time::Duration;

/// The last contact to the ensemble, and how long it allows answers.
pub(super) struct Lease {
    length_ms: i64,
    /// On a follower, when the last message from the leader was processed. On a leader, until when
    /// a quorum has certainly followed it, which stays true if a follower disconnects.
    last_contact_ms: i64,
}

impl Lease {
    pub(super) fn new(length_ms: i64) -> Self {
        Lease {
            length_ms,
            last_contact_ms: 0,
        }
    }

    pub(super) fn length_ms(&self) -> i64 {
        self.length_ms
    }

    /// Renews the lease after a message from the leader, or when this member starts serving.
    pub(super) fn note_contact(&mut self, now_ms: i64) {
        self.last_contact_ms = now_ms;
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
