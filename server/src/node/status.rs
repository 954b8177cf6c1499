//! Publishes this member's state for probes, metrics, admin commands and the operator.

use super::consensus::Mode;
use super::measurements::Measurements;
use crate::ids::ServerId;
use crate::service::{LearnerStatus, MemberState, NodeStatus, Role};
use crate::shutdown_permission::ShutdownPermissions;
use crate::zab::{self, ZabState};

/// Copies the role, the epochs and the learners from the consensus.
pub(super) fn publish_role(
    status: &mut NodeStatus,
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
    status.role = match role {
        zab::Role::Participant => Role::Participant,
        zab::Role::Observer => Role::Observer,
    };
    (status.state, status.leader_id) = match zab.state() {
        ZabState::Looking => (MemberState::Looking, None),
        ZabState::Leading { .. } => (MemberState::Leading, Some(me)),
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
