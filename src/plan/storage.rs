//! Grows volumes, and the StatefulSet's volume templates after them.

use super::drift::parse_quantity;
use super::membership::Roster;
use super::observed::Observed;
use crate::objects::{DATA_VOLUME, LOG_VOLUME, claim_name};
use crate::spec::{ValidCluster, ValidVolume};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::jiff::SignedDuration;
use std::fmt;

/// How long a volume may take to grow before that is reported.
const EXPANSION_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);

/// A volume claim to grow.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct Growth {
    /// The claim's name.
    pub claim: String,
    /// The size that it requests now.
    pub from: String,
    /// The size in the spec.
    pub to: String,
    /// Its resourceVersion, a precondition of the request.
    pub resource_version: String,
}

/// A volume claim that is too small and whose storage class does not allow expansion.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct NotExpandable {
    /// The claim's name.
    pub claim: String,
    /// Its storage class.
    pub storage_class: String,
    /// The size that it requests.
    pub from: String,
    /// The size in the spec.
    pub to: String,
}

impl fmt::Display for NotExpandable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} cannot be expanded from {} to {}, because the storage class {} does not allow it: \
             set allowVolumeExpansion there",
            self.claim, self.from, self.to, self.storage_class
        )
    }
}

/// A StatefulSet to create again while its pods run, since its volume templates are immutable.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct Recreation {
    /// The StatefulSet's UID.
    pub uid: String,
    /// Its resourceVersion.
    pub resource_version: String,
    /// The volume whose template has the old size.
    pub volume: String,
    /// The size for new members.
    pub to: String,
}

/// The size that a claim requests.
pub(crate) fn requested_size(claim: &PersistentVolumeClaim) -> Option<&str> {
    Some(&claim.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?.get("storage")?.0)
}

fn volumes(cluster: &ValidCluster) -> impl Iterator<Item = (&'static str, &ValidVolume)> {
    let all = [(DATA_VOLUME, Some(&cluster.data)), (LOG_VOLUME, cluster.log.as_ref())];
    all.into_iter()
        .filter(|_| !cluster.ephemeral)
        .filter_map(|(name, volume)| Some((name, volume?)))
}

/// The claims that are smaller than in the spec: those that can grow, and those that cannot.
fn too_small(
    cluster: &ValidCluster,
    observed: &Observed,
    roster: &Roster,
) -> (Vec<Growth>, Vec<NotExpandable>) {
    let (mut growing, mut fixed) = (Vec::new(), Vec::new());
    for member in &roster.members {
        for (name, volume) in volumes(cluster) {
            let claim = claim_name(name, &member.pod);
            let Some(view) = observed.claims.get(&claim).filter(|view| !view.terminating) else {
                continue;
            };
            let Some(from) = view.requested.clone() else {
                continue;
            };
            let to = volume.size.clone();
            match (parse_quantity(&from), parse_quantity(&to)) {
                (Some(is), Some(wanted)) if is < wanted => {}
                _ => continue,
            }
            if view.expandable == Some(false) {
                let storage_class = view.storage_class.clone().unwrap_or_default();
                fixed.push(NotExpandable { claim, storage_class, from, to });
            } else {
                growing.push(Growth {
                    claim,
                    from,
                    to,
                    resource_version: view.resource_version.clone(),
                });
            }
        }
    }
    (growing, fixed)
}

/// The first claim to grow. Kubernetes expands a volume without a restart of its pod.
pub(super) fn growth(
    cluster: &ValidCluster,
    observed: &Observed,
    roster: &Roster,
) -> Option<Growth> {
    // Kubernetes refuses to expand an unbound claim. Trying it would block the restart that may let
    // its pod be scheduled.
    let mut growing = too_small(cluster, observed, roster).0.into_iter();
    growing.find(|growth| observed.claims.get(&growth.claim).is_some_and(|claim| !claim.pending))
}

/// The first claim that is too small and cannot grow.
pub(crate) fn not_expandable(
    cluster: &ValidCluster,
    observed: &Observed,
    roster: &Roster,
) -> Option<NotExpandable> {
    too_small(cluster, observed, roster).1.into_iter().next()
}

/// A volume that is smaller than its claim requests.
pub(crate) struct PendingExpansion {
    message: String,
    pub(crate) is_late: bool,
}

pub(crate) fn pending_expansions(
    observed: &Observed,
    roster: &Roster,
) -> impl Iterator<Item = PendingExpansion> {
    let claims = roster
        .members
        .iter()
        .flat_map(|member| [DATA_VOLUME, LOG_VOLUME].map(|volume| claim_name(volume, &member.pod)));
    claims.filter_map(|name| {
        let claim = observed.claims.get(&name)?;
        let (capacity, requested) = (claim.capacity.as_ref()?, claim.requested.as_ref()?);
        let is_late = observed.now.duration_since(claim.changed?) > EXPANSION_TIMEOUT;
        (parse_quantity(capacity)? < parse_quantity(requested)?).then(|| PendingExpansion {
            message: format!(
                "{name} has not grown from {capacity} to {requested}: `kubectl describe pvc {name}` \
                 shows why"
            ),
            is_late,
        })
    })
}

/// Describes the first volume that has not grown in time.
pub(crate) fn stalled_expansion(observed: &Observed, roster: &Roster) -> Option<String> {
    let late = pending_expansions(observed, roster).find(|expansion| expansion.is_late);
    late.map(|expansion| expansion.message)
}

/// The StatefulSet to create again, once all claims have the new size but its template has not.
pub(super) fn recreation(
    cluster: &ValidCluster,
    observed: &Observed,
    roster: &Roster,
) -> Option<Recreation> {
    let set = observed.objects.stateful_set.as_ref()?;
    let (growing, fixed) = too_small(cluster, observed, roster);
    if !growing.is_empty() || !fixed.is_empty() {
        return None;
    }
    volumes(cluster).find_map(|(name, volume)| {
        let template =
            set.claim_templates.iter().find(|it| it.metadata.name.as_deref() == Some(name))?;
        (parse_quantity(requested_size(template)?)? < parse_quantity(&volume.size)?).then(|| {
            Recreation {
                uid: set.uid.clone(),
                resource_version: set.resource_version.clone(),
                volume: name.to_owned(),
                to: volume.size.clone(),
            }
        })
    })
}
