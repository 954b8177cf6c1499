//! Derives the state of the quorum from the reports of the leader and of each member.

use super::membership::Membership;
use super::observed::{Observed, ReportError};
use crate::spec::{ClusterMember, ServerId, ValidCluster};
use k8s_openapi::jiff::Timestamp;
use std::collections::BTreeSet;
use zk_admin_api::member::{MemberReport, MemberState};
use zk_protocol::server_list::Role;

/// The state of the ensemble on which its members' reports agree.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub(crate) struct Ensemble {
    /// The serving leader; None if no member, or more than one, reports that it leads.
    pub leader: Option<ServerId>,
    /// The voters among `serving`.
    pub synced_voters: BTreeSet<ServerId>,
    /// The voters from the leader's report, else from the stored server list, else from the spec.
    pub voters: BTreeSet<ServerId>,
    /// The leader, and the members that serve in sync with it. Their own reports and the leader's
    /// have to agree on that.
    pub serving: BTreeSet<ServerId>,
    /// The members among `serving` that acknowledge proposals: all but observers.
    pub acknowledging: BTreeSet<ServerId>,
    /// The voters that pass their readiness probes, if the operator can reach no voter. Only status
    /// uses them, never a decision.
    pub ready_by_probe: BTreeSet<ServerId>,
    /// Whether a majority serves if members of terminating pods count, too. Their preStop hook keeps
    /// them running while the quorum needs them. Only status uses this, never a decision.
    pub has_quorum_with_terminating: bool,
    /// The committed membership: the leader's, once a majority of the voters reports its version.
    pub membership: Option<Membership>,
}

impl Ensemble {
    /// The ensemble as its members report it.
    pub(crate) fn from_reports(cluster: &ValidCluster, observed: &Observed) -> Self {
        let expected = || {
            observed.stored_membership().map_or_else(
                || {
                    let voters = cluster.first_members(Role::Participant, cluster.voters.count);
                    voters.map(|member| member.id).collect()
                },
                |written| written.voters(),
            )
        };
        let reports = || {
            observed.reports.iter().filter_map(|(id, report)| Some((*id, report.as_ref().ok()?)))
        };
        let mut leaders = reports().filter(|(_, report)| {
            report.serving
                && matches!(
                    report.state.known(),
                    Some(MemberState::Leading | MemberState::Standalone)
                )
        });
        // At most one of two reported leaders is right. Neither counts until one steps down.
        let (Some((leader, leader_report)), None) = (leaders.next(), leaders.next()) else {
            let voters = expected();
            return Self {
                ready_by_probe: ready_by_probe(cluster, observed, &voters),
                has_quorum_with_terminating: has_terminating_leader(observed, &voters),
                voters,
                ..Self::default()
            };
        };
        let voters: BTreeSet<ServerId> =
            leader_report.voters.iter().copied().filter_map(ServerId::from_report).collect();
        // An adoption changes no membership, though pravega's pods do while they join.
        let is_adopting = cluster.constraints.may_run_apache;
        let voters = if voters.is_empty() || is_adopting { expected() } else { voters };
        let mut serving: BTreeSet<ServerId> = reports()
            .filter(|(id, report)| follows(*id, report, leader, leader_report))
            .map(|(id, _)| id)
            .collect();
        serving.insert(leader);
        let acknowledging = reports()
            .filter(|(id, report)| serving.contains(id) && report.state != MemberState::Observing)
            .map(|(id, _)| id)
            .collect();
        let synced_voters: BTreeSet<ServerId> = serving.intersection(&voters).copied().collect();

        let agreeing = reports()
            .filter(|(id, report)| {
                synced_voters.contains(id) && report.config_version == leader_report.config_version
            })
            .count();
        // A configuration that only the leader has may still be lost with it.
        let membership = if agreeing >= majority(voters.len()) && !is_adopting {
            Membership::parse(&leader_report.config)
                .filter(|membership| membership.voters() == voters)
        } else {
            None
        };

        let terminating = leader_report
            .learners
            .iter()
            .filter(|learner| learner.synced)
            .filter_map(|learner| ServerId::from_report(learner.id))
            .filter(|id| voters.contains(id) && is_terminating(observed, *id));
        Self {
            has_quorum_with_terminating: synced_voters.len() + terminating.count()
                >= majority(voters.len()),
            leader: Some(leader),
            synced_voters,
            voters,
            serving,
            acknowledging,
            ready_by_probe: BTreeSet::new(),
            membership,
        }
    }

    /// Whether a majority of the voters serves in sync.
    pub(crate) fn has_quorum(&self) -> bool {
        self.synced_voters.len() >= self.majority()
    }

    /// Whether clients are served, by the members' reports or their readiness probes.
    /// Members of terminating pods count, too.
    pub(crate) fn serves(&self) -> bool {
        self.has_quorum()
            || self.has_quorum_with_terminating
            || self.ready_by_probe.len() >= self.majority()
    }

    /// Whether the other synced voters are a majority.
    pub(crate) fn has_quorum_without(&self, id: ServerId) -> bool {
        self.synced_voters.iter().filter(|other| **other != id).count() >= self.majority()
    }

    /// The number of voters that are a majority.
    pub(crate) fn majority(&self) -> usize {
        majority(self.voters.len())
    }

    /// Whether the loss of any voter loses the quorum.
    pub(crate) fn tolerates_no_failure(&self) -> bool {
        self.voters.len().saturating_sub(1) < self.majority()
    }
}

/// The number of voters that are a majority of `voters`.
pub(crate) fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

fn is_terminating(observed: &Observed, id: ServerId) -> bool {
    observed.reports.get(&id) == Some(&Err(ReportError::Terminating))
}

/// Whether a voter serves as the follower of a leader whose pod is terminating. A follower serves
/// only while its leader has a quorum.
fn has_terminating_leader(observed: &Observed, voters: &BTreeSet<ServerId>) -> bool {
    let reports = voters.iter().filter_map(|id| observed.report(*id));
    reports
        .filter(|report| report.serving && report.state == MemberState::Following)
        .filter_map(|report| ServerId::from_report(report.leader_id?))
        .any(|leader| is_terminating(observed, leader))
}

/// The unreachable voters that pass their readiness probes. Empty if any voter has answered.
fn ready_by_probe(
    cluster: &ValidCluster,
    observed: &Observed,
    voters: &BTreeSet<ServerId>,
) -> BTreeSet<ServerId> {
    let answers = |id| matches!(observed.reports.get(id), Some(Ok(_)));
    if voters.iter().any(answers) {
        return BTreeSet::new();
    }
    let ready = voters.iter().filter(|id| {
        let member = cluster.member_with_id(**id);
        member.is_some_and(|member| is_ready_but_unreachable(observed, &member))
    });
    ready.copied().collect()
}

/// Whether a member passes its readiness probe although the operator cannot reach it.
pub(crate) fn is_ready_but_unreachable(observed: &Observed, member: &ClusterMember) -> bool {
    matches!(observed.reports.get(&member.id), Some(Err(ReportError::Unreachable(_))))
        && super::is_ready(observed, &member.pod)
        && node_lost_since(observed, member).is_none()
}

/// Since when the node of an unreachable member has not been ready.
pub(crate) fn node_lost_since(observed: &Observed, member: &ClusterMember) -> Option<Timestamp> {
    let pod = observed.pods.get(&member.pod)?;
    let answers = matches!(observed.reports.get(&member.id), Some(Ok(_)));
    if answers { None } else { pod.node_unready_since }
}

/// Whether the member `id` serves in sync with `leader`, as a follower or as an observer.
///
/// Both reports have to agree. A leader reports a hanging follower as synced for a while, and a
/// follower that serves reads may lag behind the leader.
fn follows(
    id: ServerId,
    report: &MemberReport,
    leader: ServerId,
    leader_report: &MemberReport,
) -> bool {
    report.serving
        && report.leader_id == Some(leader.into())
        && leader_report.learners.iter().any(|learner| {
            let role = match report.state.known() {
                Some(MemberState::Following) => Role::Participant,
                Some(MemberState::Observing) => Role::Observer,
                _ => return false,
            };
            learner.id == id.into() && learner.synced && learner.role == role
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ensemble(synced: &[u8], voters: u8) -> Ensemble {
        Ensemble {
            leader: synced.first().copied().map(ServerId),
            synced_voters: synced.iter().copied().map(ServerId).collect(),
            voters: (1..=voters).map(ServerId).collect(),
            ..Ensemble::default()
        }
    }

    #[test]
    fn a_bare_majority_needs_each_of_its_members_and_no_other() {
        let bare = ensemble(&[1, 2], 3);
        assert!(bare.has_quorum());
        assert!(!bare.has_quorum_without(ServerId(2)));
        assert!(bare.has_quorum_without(ServerId(3)));
        assert!(ensemble(&[1, 2, 3], 3).has_quorum_without(ServerId(1)));
        assert!(!ensemble(&[1, 2, 3], 5).has_quorum_without(ServerId(1)));
        assert!(!ensemble(&[1, 2], 4).has_quorum());
        assert!(!ensemble(&[1], 1).has_quorum_without(ServerId(1)));
    }
}
