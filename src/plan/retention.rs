//! Applies `storage.retention`. With `Delete`, volumes are deleted when the resource is deleted or
//! their member is removed.
//!
//! The StatefulSet's own retention policy stays `Retain`. `Delete` there would lose the data of a
//! running ensemble whenever somebody deletes the StatefulSet or scales it to zero. Instead, the
//! claims to delete have the resource as an owner, and no other claim is ever deleted.

use super::membership::Roster;
use super::observed::{ClaimView, Observed};
use super::quorum::Ensemble;
use crate::crd::spec::Retention;
use crate::objects::member_of_claim;
use crate::spec::{ClusterMember, ValidCluster};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;

/// A change of one volume claim, with the preconditions of the request.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ClaimChange {
    /// The claim's name.
    pub claim: String,
    /// Its UID.
    pub uid: String,
    /// Its resourceVersion.
    pub resource_version: String,
    /// The change.
    pub action: ClaimAction,
}

/// The change of a claim.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum ClaimAction {
    /// Replace its owners. The claim is deleted with the resource if that is one of them.
    SetOwners(Vec<OwnerReference>),
    /// Delete it, since its member was removed.
    Delete,
}

/// The changes that `storage.retention` requires.
pub(crate) fn changes(
    cluster: &ValidCluster,
    observed: &Observed,
    ensemble: &Ensemble,
    roster: &Roster,
) -> Vec<ClaimChange> {
    let change = |(name, claim): (&String, &ClaimView)| {
        let member = member_of_claim(cluster, name)?;
        let goes = claim.owners.iter().any(|owner| owner.uid == cluster.owner.uid);
        let stays = roster.members.contains(&member);
        // Before the first quorum no member can be removed, so claims beyond the size are kept.
        let is_left =
            observed.cluster_id.is_none() && usize::from(member.ordinal) >= cluster.members.len();
        let may_go = cluster.retention == Retention::Delete && !is_left;
        let action = if goes && !may_go {
            let mut owners = claim.owners.clone();
            owners.retain(|owner| owner.uid != cluster.owner.uid);
            ClaimAction::SetOwners(owners)
        } else if !goes && may_go && stays && belongs_to_resource(cluster, observed, claim) {
            let owner = OwnerReference {
                controller: None,
                block_owner_deletion: None,
                ..cluster.owner.clone()
            };
            ClaimAction::SetOwners(claim.owners.iter().cloned().chain([owner]).collect())
        } else if goes && was_removed(cluster, observed, ensemble, &member) {
            ClaimAction::Delete
        } else {
            return None;
        };
        Some(ClaimChange {
            claim: name.clone(),
            uid: claim.uid.clone(),
            resource_version: claim.resource_version.clone(),
            action,
        })
    };
    let claims = observed.claims.iter().filter(|(_, claim)| !claim.terminating);
    claims.filter_map(change).collect()
}

/// A claim that is older than the resource belongs to it only after the first quorum. So a resource
/// that finds the volumes of an earlier one and never serves does not delete them.
fn belongs_to_resource(cluster: &ValidCluster, observed: &Observed, claim: &ClaimView) -> bool {
    observed.cluster_id.is_some() || !claim.is_older_than(cluster)
}

fn was_removed(
    cluster: &ValidCluster,
    observed: &Observed,
    ensemble: &Ensemble,
    member: &ClusterMember,
) -> bool {
    let set = observed.objects.stateful_set.as_ref();
    let pods = set.and_then(|set| set.replicas);
    usize::from(member.ordinal) >= cluster.members.len()
        && pods.is_some_and(|pods| pods <= member.ordinal)
        && !observed.pods.contains_key(&member.pod)
        && ensemble.membership.as_ref().is_some_and(|m| !m.roles.contains_key(&member.id))
}
