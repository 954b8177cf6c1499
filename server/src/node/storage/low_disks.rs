//! Refuses writes that add data while the quorum depends on a member whose disk is almost full.

use super::engine::Engine;
use crate::ids::{ServerId, SessionId};
use crate::zab::{LearnerConn, Role};
use std::collections::HashSet;
use tracing::{error, info};

/// A follower with a low disk ends its list of active sessions with this entry. No client has the
/// session 0, and all other leaders ignore unknown sessions (`SessionTrackerImpl.java` touchSession).
const LOW_DISK_MARK: (SessionId, i32) = (SessionId(0), i32::from_be_bytes(*b"DISK"));

/// The members with less free space than their reserve.
#[derive(Default)]
pub(super) struct LowDisks {
    pub(super) includes_own: bool,
    pub(super) learners: HashSet<LearnerConn>,
}

impl LowDisks {
    pub(super) fn note_ping(&mut self, conn: LearnerConn, touched: &[(SessionId, i32)]) {
        if touched.last() == Some(&LOW_DISK_MARK) {
            self.learners.insert(conn);
        } else {
            self.learners.remove(&conn);
        }
    }
}

impl Engine {
    /// Observers send no mark, because a follower would relay it as its own.
    pub(super) fn low_disk_mark(&self) -> Option<(SessionId, i32)> {
        let votes = self.zab()?.role() == Role::Participant;
        (votes && self.storage.low_disks.includes_own).then_some(LOW_DISK_MARK)
    }

    /// The voters with low disks, if the other voters in sync are no quorum.
    fn critical_low_disks(&self) -> Vec<ServerId> {
        let low = &self.storage.low_disks;
        let Some(zab) = self.zab() else {
            return Vec::from_iter(low.includes_own.then_some(self.me));
        };
        let is_low = |id| {
            if id == self.me {
                return Some(low.includes_own);
            }
            zab.synced_learner(id)
                .map(|conn| low.learners.contains(&conn))
        };
        let membership = &zab.config().membership;
        if membership.is_quorum_of(|id| is_low(id) == Some(false)) {
            return Vec::new();
        }
        let voters = membership.voters().iter().copied();
        voters.filter(|id| is_low(*id) == Some(true)).collect()
    }

    pub(super) fn update_write_refusal(&mut self) {
        let members: Vec<_> = self.critical_low_disks().iter().map(|id| id.0).collect();
        let leads = self.serving && self.link().is_none();
        let refuses = leads && !members.is_empty();
        self.writes.preparer.set_refuses_data(refuses);
        let refused = std::mem::replace(&mut self.service.status.write().refuses_writes, refuses);
        if refuses && !refused {
            error!(
                ?members,
                "disks that the quorum needs are almost full: writes that add data fail with NotReadOnly; enlarge the disks or delete nodes"
            );
        } else if leads && refused && !refuses {
            info!("a quorum has free disk space again: accepting all writes");
        }
    }
}
