//! Publishes this member's state for probes, metrics, admin commands and the operator.

use super::engine::{Engine, Mode};
use crate::metrics::{METRICS, set_clock};
use crate::service::{LearnerStatus, MemberState, Role};
use crate::shutdown_permission::ShutdownPermissions;
use crate::zab::{self, ZabState};
use std::time::Instant;

impl Engine {
    /// Updates the heartbeat, and the rest of the status if it may have changed.
    pub(super) fn update_status(&mut self) {
        let mut status = self.service.status.write();
        status.heartbeat = Instant::now();
        set_clock(status.heartbeat - self.started);
        if let Some(zab) = self.zab() {
            status.commit_log_bytes = zab.history().recent_bytes();
        }
        if !self.status_is_stale {
            return;
        }
        self.status_is_stale = false;
        let (queued, removed) = self.writes.preparer.change_counts();
        METRICS.outstanding_changes_queued.set(queued);
        METRICS.outstanding_changes_removed.set(removed);
        let learner_writes = std::mem::take(&mut self.measurements.learner_writes);
        METRICS
            .requests_not_forwarded_to_commit_processor
            .add(learner_writes);
        status.pending_syncs = self.sessions.held_syncs.len();
        let Mode::Member(member) = &self.mode else {
            status.state = MemberState::Standalone;
            return;
        };
        let zab = &member.zab;
        let membership = &zab.config().membership;
        let role = zab.role();
        status.role = match role {
            zab::Role::Participant => Role::Participant,
            zab::Role::Observer => Role::Observer,
        };
        (status.state, status.leader_id) = match zab.state() {
            ZabState::Looking => (MemberState::Looking, None),
            ZabState::Leading { .. } => (MemberState::Leading, Some(self.me)),
            ZabState::Learning { leader, .. } if role == zab::Role::Participant => {
                (MemberState::Following, Some(leader))
            }
            ZabState::Learning { leader, .. } => (MemberState::Observing, Some(leader)),
        };
        status.accepted_epoch = zab.accepted_epoch();
        status.current_epoch = zab.current_epoch();
        status.voters = membership.voters().iter().copied().collect();
        status.successor = zab.successor();
        status.learners = zab
            .learners()
            .into_iter()
            .map(|learner| LearnerStatus {
                id: learner.id,
                role: match learner.role {
                    zab::Role::Participant => Role::Participant,
                    zab::Role::Observer => Role::Observer,
                },
                synced: learner.synced,
                zxid: learner.acked,
                lag: self.measurements.lag(&learner, zab.history()),
            })
            .collect();
        if status.state == MemberState::Leading {
            let learners = status.learners.iter().map(|learner| learner.id);
            let connected = learners.chain([self.me]).collect();
            status.shutdown_permissions.update_connected(&connected);
        } else {
            status.shutdown_permissions = ShutdownPermissions::default();
        }
    }
}
