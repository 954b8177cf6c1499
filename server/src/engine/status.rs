//! Publishes this member's state for probes, metrics, admin commands and the operator.

use super::consensus::Mode;
use super::measurements::Measurements;
use zk_frontend::{LearnerStatus, MemberState, MemberStatus};
use zk_protocol::ids::ServerId;
use zk_protocol::server_list::Role;
use zk_zab::ZabState;
use zk_zab::shutdown_permission::ShutdownPermissions;

/// Copies the role, the epochs and the learners from the consensus.
pub(super) fn publish_role(
    status: &mut MemberStatus,
    me: ServerId,
    mode: &Mode,
    measurements: &mut Measurements,
) {
    let Mode::Member(member) = mode else {
        status.state = MemberState::Standalone;
        return;
    };
    let zab = &member.zab;
    let membership = &zab.config().membership;
    let role = zab.role();
    status.role = role;
    (status.state, status.leader_id) = match zab.state() {
        ZabState::Looking => (MemberState::Looking, None),
        ZabState::Leading { .. } => (MemberState::Leading, Some(me)),
        ZabState::Learning { leader, .. } if role == Role::Participant => {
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
            role: learner.role,
            synced: learner.synced,
            zxid: learner.acked,
            ip: member.peers.learners.ip_of(learner.id),
            lag: measurements.lag(&learner, zab.history()),
        })
        .collect();
    if status.state == MemberState::Leading {
        let learners = status.learners.iter().map(|learner| learner.id);
        let connected = learners.chain([me]).collect();
        status.shutdown_permissions.update_connected(&connected);
    } else {
        status.shutdown_permissions = ShutdownPermissions::default();
    }
}
