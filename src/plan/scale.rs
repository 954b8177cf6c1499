//! Changes the membership, one member at a time, and only while the quorum is safe.
//!
//! To add a member, its pod starts without a vote, synchronises with the leader and then gets its
//! vote. To remove one, the members first confirm its removal, then its pod is deleted. Voters are
//! added before others are removed, so that the ensemble is not weaker in between.

use super::membership::{Membership, Roster};
use super::observed::Observed;
use super::quorum::{Ensemble, majority};
use super::rollout::{FailedPredicate, HandOver, required_hand_over};
use crate::reasons::Predicate;
use crate::spec::{ClusterMember, EffectiveCluster, ROLES, ValidCluster};
use std::fmt;
use zk_protocol::server_list::Role;

/// A change of one member.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Change {
    /// Add the member with this role.
    SetRole(Role),
    /// Change the address of the member, which keeps this role.
    SetAddress(Role),
    /// Remove the member.
    Remove,
    /// Change no member. Like every other change, this removes the client ports from all lines.
    Rewrite,
}

/// A `reconfig` request.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct Reconfig {
    /// The member to change.
    pub member: ClusterMember,
    /// The change.
    pub change: Change,
    /// The membership at the decision. The ensemble refuses the request if it has another by then.
    pub from: Membership,
    /// The IP address of the leader's pod, which gets the request.
    pub leader_ip: String,
}

impl Reconfig {
    /// A change of the committed membership. `None` without a leader to send it to.
    pub(super) fn new(
        cluster: &ValidCluster,
        observed: &Observed,
        ensemble: &Ensemble,
        member: &ClusterMember,
        change: Change,
    ) -> Option<Self> {
        let leader = cluster.member_with_id(ensemble.leader?)?;
        let leader_ip = observed.pods.get(&leader.pod)?.ip.clone()?;
        let from = ensemble.membership.clone()?;
        Some(Reconfig { member: member.clone(), change, from, leader_ip })
    }

    /// The `server.N` lines after the change.
    pub(crate) fn server_lines(&self, cluster: &EffectiveCluster) -> Vec<String> {
        let Membership { mut roles, mut hosts, .. } = self.from.clone();
        match self.change {
            Change::SetRole(role) | Change::SetAddress(role) => {
                roles.insert(self.member.id, role);
                hosts.insert(self.member.id, cluster.host(&self.member));
            }
            Change::Remove => drop(roles.remove(&self.member.id)),
            Change::Rewrite => {}
        }
        let line = |(id, role)| format!("server.{id}={}", cluster.server_entry(&hosts[&id], role));
        roles.into_iter().map(line).collect()
    }
}

impl fmt::Display for Reconfig {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ClusterMember { pod, id, .. } = &self.member;
        match self.change {
            Change::SetRole(Role::Participant) => {
                write!(formatter, "{pod} (server {id}) becomes a voter")
            }
            Change::SetRole(Role::Observer) => {
                write!(formatter, "{pod} (server {id}) becomes an observer")
            }
            Change::SetAddress(_) => write!(formatter, "{pod} (server {id}) gets its new address"),
            Change::Remove => write!(formatter, "{pod} (server {id}) is removed from the ensemble"),
            Change::Rewrite => formatter.write_str("/zookeeper/config stops listing client ports"),
        }
    }
}

/// The next step towards the spec's membership.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) enum Step {
    /// Create the pod of a new member.
    Start(ClusterMember),
    /// Change the membership.
    Reconfig(Reconfig),
    /// Ask the leader to hand over before it loses its vote.
    HandOver(HandOver),
    /// Wait until these pods are in sync, and the failed predicates pass.
    Wait(Vec<String>),
}

/// The changes from the committed membership to the spec's, in order.
pub(crate) fn pending_changes(
    cluster: &ValidCluster,
    committed: &Membership,
) -> Vec<(ClusterMember, Change)> {
    let current = committed.roles.keys().rev().filter_map(|id| cluster.member_with_id(*id));
    let changes = |role: Role| {
        let missing = cluster
            .members
            .iter()
            .filter(|member| committed.roles.get(&member.id) != Some(&member.role));
        let added = missing.map(|member| (member.clone(), Change::SetRole(member.role)));
        let surplus = current.clone().filter(|member| !cluster.members.contains(member));
        let all = added.chain(surplus.map(|member| (member, Change::Remove)));
        all.filter(move |(member, _)| member.role == role)
    };
    ROLES.into_iter().flat_map(changes).collect()
}

/// The next step. None if the membership is the spec's or unknown, or a rollout comes first.
pub(crate) fn next(
    cluster: &ValidCluster,
    observed: &Observed,
    ensemble: &Ensemble,
    roster: &Roster,
    is_rolling_out: bool,
    blocked_by: &mut Vec<FailedPredicate>,
) -> Option<Step> {
    let differing = pending_changes(cluster, ensemble.membership.as_ref()?);
    // During a rollout only members that do not serve are removed.
    let lost = |(member, change): &&(ClusterMember, Change)| {
        *change == Change::Remove && !ensemble.serving.contains(&member.id)
    };
    let (member, change) = if is_rolling_out {
        differing.iter().find(lost)?
    } else {
        first_change(&differing, ensemble)?
    };
    Some(match step(cluster, observed, ensemble, roster, member, *change) {
        Ok(step) => step,
        Err(failed) => {
            blocked_by.push(failed);
            Step::Wait(Vec::new())
        }
    })
}

/// The change to make first. None if `differing` is empty.
///
/// Of the members that lose their votes, those out of sync come first: otherwise the remaining
/// voters might have no majority in between. The leader comes last, since its successor might be
/// another member that loses its vote.
fn first_change<'a>(
    differing: &'a [(ClusterMember, Change)],
    ensemble: &Ensemble,
) -> Option<&'a (ClusterMember, Change)> {
    let loses_its_vote = |(member, change): &&(ClusterMember, Change)| {
        ensemble.voters.contains(&member.id) && *change != Change::SetRole(Role::Participant)
    };
    let first = differing.first()?;
    if !loses_its_vote(&first) {
        return Some(first);
    }
    differing.iter().filter(loses_its_vote).min_by_key(|(member, _)| {
        (ensemble.synced_voters.contains(&member.id), ensemble.leader == Some(member.id))
    })
}

/// The next step of one member's change: start its pod, wait until it is in sync, hand over
/// leadership, or send the `reconfig`. The error is the predicate that blocks the change.
fn step(
    cluster: &ValidCluster,
    observed: &Observed,
    ensemble: &Ensemble,
    roster: &Roster,
    member: &ClusterMember,
    change: Change,
) -> Result<Step, FailedPredicate> {
    let joins = matches!(change, Change::SetRole(_));
    if joins && !roster.members.iter().any(|other| other.id == member.id) {
        check_volume_is_settled(observed, member)?;
        return Ok(Step::Start(member.clone()));
    }
    let votes = ensemble.voters.contains(&member.id);
    if joins
        && !(ensemble.serving.contains(&member.id) && super::is_ready(observed, &member.pod))
        // A member that loses its vote need not be in sync.
        && !votes
    {
        return Ok(Step::Wait(vec![member.pod.clone()]));
    }
    check_new_voters_are_quorum(ensemble, member, change)?;
    let Some(reconfig) = Reconfig::new(cluster, observed, ensemble, member, change) else {
        return Ok(Step::Wait(Vec::new()));
    };
    if votes
        && ensemble.leader == Some(member.id)
        && let Some(request) = required_hand_over(observed, ensemble, member)?
    {
        return Ok(Step::HandOver(request));
    }
    Ok(Step::Reconfig(reconfig))
}

/// Fails while a volume claim of the member is being deleted. A new pod would reuse that volume,
/// and then lose it.
fn check_volume_is_settled(
    observed: &Observed,
    member: &ClusterMember,
) -> Result<(), FailedPredicate> {
    match observed.terminating_claim(&member.pod) {
        None => Ok(()),
        Some(name) => Err(FailedPredicate {
            predicate: Predicate::VolumeIsSettled,
            message: format!("{} starts once its old volume claim {name} is deleted", member.pod),
        }),
    }
}

/// Fails unless the ensemble has a quorum now, and a majority of the voters after the change is in
/// sync.
fn check_new_voters_are_quorum(
    ensemble: &Ensemble,
    member: &ClusterMember,
    change: Change,
) -> Result<(), FailedPredicate> {
    let mut voters = ensemble.voters.clone();
    match change {
        Change::SetRole(Role::Participant) => drop(voters.insert(member.id)),
        Change::SetRole(Role::Observer) | Change::Remove => drop(voters.remove(&member.id)),
        Change::SetAddress(_) | Change::Rewrite => {}
    }
    let synced = voters.iter().filter(|id| ensemble.acknowledging.contains(id)).count();
    if ensemble.has_quorum() && !voters.is_empty() && synced >= majority(voters.len()) {
        return Ok(());
    }
    Err(FailedPredicate {
        predicate: Predicate::NewVotersAreQuorum,
        message: format!(
            "after the change {} members would vote, {} of them are in sync with the leader, and \
             {} are needed: bring the missing members back first",
            voters.len(),
            synced,
            majority(voters.len())
        ),
    })
}
