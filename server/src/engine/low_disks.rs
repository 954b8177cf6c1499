//! Refuses writes that add data while the quorum depends on a member whose disk is almost full.

use crate::engine::consensus::Mode;
use crate::status::SharedStatus;
use std::collections::HashSet;
use tracing::{error, info};
use zk_protocol::ids::{ServerId, SessionId};
use zk_protocol::server_list::Role;
use zk_zab::LearnerConn;

/// A follower with a low disk ends its list of active sessions with this entry. No client has the
/// session 0, and all other leaders ignore unknown sessions (`SessionTrackerImpl.java` touchSession).
const LOW_DISK_MARK: (SessionId, i32) = (SessionId(0), i32::from_be_bytes(*b"DISK"));

/// The members with less free space than their reserve.
#[derive(Default)]
pub(super) struct LowDisks {
    includes_own: bool,
    learners: HashSet<LearnerConn>,
}

impl LowDisks {
    pub(super) fn update_from_ping(&mut self, conn: LearnerConn, touched: &[(SessionId, i32)]) {
        if touched.last() == Some(&LOW_DISK_MARK) {
            self.learners.insert(conn);
        } else {
            self.learners.remove(&conn);
        }
    }

    pub(super) fn set_own_disk_low(&mut self, is_low: bool) {
        self.includes_own = is_low;
    }

    pub(super) fn remove_learner(&mut self, conn: LearnerConn) {
        self.learners.remove(&conn);
    }

    pub(super) fn clear_learners(&mut self) {
        self.learners.clear();
    }

    /// Observers send no mark, because a follower would relay it as its own.
    pub(super) fn ping_mark(&self, mode: &Mode) -> Option<(SessionId, i32)> {
        let votes = mode.zab()?.role() == Role::Participant;
        (votes && self.includes_own).then_some(LOW_DISK_MARK)
    }

    /// The voters with low disks, if the other voters in sync are no quorum.
    fn critical_low_disks(&self, mode: &Mode, me: ServerId) -> Vec<ServerId> {
        let Some(zab) = mode.zab() else {
            return Vec::from_iter(self.includes_own.then_some(me));
        };
        let is_low = |id| {
            if id == me {
                return Some(self.includes_own);
            }
            zab.synced_learner(id).map(|conn| self.learners.contains(&conn))
        };
        let membership = &zab.config().membership;
        if membership.is_quorum_of(|id| is_low(id) == Some(false)) {
            return Vec::new();
        }
        let voters = membership.voters().iter().copied();
        voters.filter(|id| is_low(*id) == Some(true)).collect()
    }

    /// Publishes and returns whether writes that add data are refused.
    pub(super) fn update_refusal(
        &self,
        mode: &Mode,
        me: ServerId,
        serving: bool,
        status: &SharedStatus,
    ) -> bool {
        let members: Vec<_> = self.critical_low_disks(mode, me).iter().map(|id| id.0).collect();
        let leads = serving && mode.link().is_none();
        let refuses = leads && !members.is_empty();
        let refused = std::mem::replace(&mut status.write().refuses_writes, refuses);
        if refuses && !refused {
            error!(
                ?members,
                "disks that the quorum needs are almost full: writes that add data fail with NotReadOnly; enlarge the disks or delete nodes"
            );
        } else if leads && refused && !refuses {
            info!("a quorum has free disk space again: accepting all writes");
        }
        refuses
    }
}
