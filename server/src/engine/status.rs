//! Publishes this member's state for probes, metrics, admin commands and the operator.

use super::consensus::ZabMember;
use super::measurements::Measurements;
use super::run_loop::Engine;
use crate::status::{LearnerStatus, MemberStatus};
use std::time::Instant;
use zk_admin_api::member::MemberState;
use zk_metrics::{METRICS, set_clock};
use zk_protocol::server_list::Role;
use zk_zab::shutdown_permission::ShutdownPermissions;
use zk_zab::{Zab, ZabState};

impl Engine {
    /// Derives the status from the engine's state; called after each batch of events. The learners'
    /// progress and the counters take longer to collect. They are copied only with
    /// `includes_progress`, or if the learners differ from the published ones.
    pub(super) fn publish_status(&mut self, includes_progress: bool) {
        let mut status = self.status.write();
        status.heartbeat = Instant::now();
        set_clock(status.heartbeat - self.clock.started);
        status.pending_syncs = match self.state.service() {
            Some(service) if self.mode.leads() => service.syncs.len(),
            _ => 0,
        };
        match self.mode.zab() {
            Some(zab) => publish_role(&mut status, zab),
            None => status.state = MemberState::Standalone,
        }
        if !includes_progress && self.mode.zab().is_none_or(|zab| has_same_learners(&status, zab)) {
            return;
        }
        if let Some(member) = self.mode.member() {
            publish_learners(&mut status, member, &mut self.measurements);
            if self.mode.leads() {
                let is_synced = |id| id == self.me || member.zab.synced_learner(id).is_some();
                self.frontend
                    .admission
                    .set_member_missing(!member.peers.member_ids().all(is_synced));
            } else if !self.state.is_synchronised() {
                // Until a heartbeat says otherwise. Apache's leader sends none.
                self.frontend.admission.set_member_missing(true);
            }
        }
        let (queued, removed) = self.writes.preparer.change_counts();
        METRICS.outstanding_changes_queued.set(queued);
        METRICS.outstanding_changes_removed.set(removed);
        self.measurements.record_learner_writes();
        self.sessions.make_password_check_due();
    }

    /// Keeps autopurge from deleting the logs that learners need next.
    pub(super) fn publish_syncing_from(&self) {
        self.status.write().syncing_from = self.mode.zab().and_then(Zab::syncing_from);
    }
}

fn publish_role(status: &mut MemberStatus, zab: &Zab) {
    status.role = zab.role();
    (status.state, status.leader_id) = match zab.state() {
        ZabState::Looking => (MemberState::Looking, None),
        ZabState::Leading { .. } => (MemberState::Leading, Some(status.server_id)),
        ZabState::Learning { leader, .. } if status.role == Role::Participant => {
            (MemberState::Following, Some(leader))
        }
        ZabState::Learning { leader, .. } => (MemberState::Observing, Some(leader)),
    };
    status.accepted_epoch = zab.accepted_epoch();
    status.current_epoch = zab.current_epoch();
    status.voters.clear();
    status.voters.extend(zab.config().membership.voters());
    status.successor = zab.successor();
    status.commit_log_bytes = zab.history().recent_bytes();
    if status.state != MemberState::Leading {
        status.shutdown_permissions = ShutdownPermissions::default();
    }
}

fn has_same_learners(status: &MemberStatus, zab: &Zab) -> bool {
    let published =
        status.learners.iter().map(|learner| (learner.id, learner.role, learner.synced));
    published.eq(zab.learners().map(|learner| (learner.id, learner.role, learner.synced)))
}

fn publish_learners(
    status: &mut MemberStatus,
    member: &ZabMember,
    measurements: &mut Measurements,
) {
    let learners = member.zab.learners().map(|learner| LearnerStatus {
        id: learner.id,
        role: learner.role,
        synced: learner.synced,
        zxid: learner.acked,
        ip: member.peers.learners.ip_of(learner.id),
        lag: measurements.lag(&learner, member.zab.history()),
    });
    status.learners = learners.collect();
    let connected = status.learners.iter().map(|learner| learner.id).chain([status.server_id]);
    status.shutdown_permissions.update_connected(&connected.collect());
}
