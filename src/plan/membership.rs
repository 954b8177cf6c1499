//! The ensemble's membership, and the members that get or keep a pod.
//!
//! The committed membership comes from the members' reports. Without enough reports, the last
//! stored membership stays as it is: missing members never scale the ensemble in.

use super::addresses::reported_membership;
use super::bootstrap::{Rebootstrap, is_restoring, may_bootstrap, rebootstrap};
use super::observed::Observed;
use super::quorum::{Ensemble, majority};
use crate::spec::{ClusterMember, RequestedCluster, Role, ServerId, ValidCluster};
use std::collections::{BTreeMap, BTreeSet};

/// A membership in the format of `/zookeeper/config`.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Membership {
    /// The zxid of the `reconfig` that created it.
    pub version: i64,
    /// Each member's role.
    pub roles: BTreeMap<ServerId, Role>,
    /// Each member's host name.
    pub hosts: BTreeMap<ServerId, String>,
}

impl Membership {
    /// Reads `server.N=host:2888:3888:role;…` lines and `version=` in hexadecimal.
    /// None where the text has no member. Source: `QuorumMaj.java` toString.
    pub fn parse(text: &str) -> Option<Self> {
        let mut membership = Self::default();
        for line in text.lines() {
            let Some((key, value)) = line.split_once('=') else {
                continue;
            };
            if key == "version" {
                membership.version = i64::from_str_radix(value.trim(), 16).ok()?;
            } else if let Some(id) = key.strip_prefix("server.") {
                let servers = value.split(';').next().unwrap_or_default();
                let role =
                    if servers.ends_with(":observer") { Role::Observer } else { Role::Participant };
                let id = ServerId(id.trim().parse().ok()?);
                let host = servers.split(':').next().unwrap_or_default();
                membership.roles.insert(id, role);
                membership.hosts.insert(id, host.trim().to_owned());
            }
        }
        (!membership.roles.is_empty()).then_some(membership)
    }

    /// The ids of the voters.
    pub fn voters(&self) -> BTreeSet<ServerId> {
        self.roles
            .iter()
            .filter(|(_, role)| **role == Role::Participant)
            .map(|(id, _)| *id)
            .collect()
    }
}

/// The members that form the ensemble. A restored ensemble begins with one, so that the archive is
/// read once and no empty disk can outvote its data.
pub(super) fn initial_roles(
    cluster: &RequestedCluster,
    observed: &Observed,
) -> BTreeMap<ServerId, Role> {
    let is_restoring = is_restoring(cluster, observed);
    let members = cluster.members.iter().filter(|m| m.ordinal == 0 || !is_restoring);
    members.map(|m| (m.id, m.role)).collect()
}

/// The members that get or keep a pod, and the server list to store.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) struct Roster {
    /// The members with a pod, including joining ones, in order of their ordinals.
    pub members: Vec<ClusterMember>,
    /// The server list for members without a configuration on disk; it includes joining members.
    pub server_list: Vec<(ClusterMember, Role)>,
}

impl Roster {
    /// The roster to write now. `starting` is a joining member that gets its pod.
    pub(crate) fn new(
        cluster: &RequestedCluster,
        observed: &Observed,
        ensemble: &Ensemble,
        starting: Option<&ClusterMember>,
    ) -> Self {
        let pod_count = observed.objects.stateful_set.as_ref().and_then(|set| set.replicas);
        let Some(committed) = &ensemble.membership else {
            return match rebootstrap(cluster, observed, ensemble) {
                None => Self::from_config_map(cluster, observed, pod_count),
                Some(Rebootstrap::Stopping) => {
                    Self { members: Vec::new(), ..Self::from_config_map(cluster, observed, None) }
                }
                Some(Rebootstrap::Starting) => {
                    Self::from_roles(cluster, &initial_roles(cluster, observed), 0)
                }
            };
        };
        // A joining member is written to the server list before it gets its pod. Without the list,
        // an operator that restarts between these two writes would remove the member again.
        let listed = observed.stored_membership();
        let mut roles = committed.roles.clone();
        for member in &cluster.members {
            let has_pod = pod_count.is_some_and(|pods| member.ordinal < pods);
            let is_listed = listed.is_some_and(|listed| listed.roles.contains_key(&member.id));
            if has_pod || is_listed || starting == Some(member) {
                roles.entry(member.id).or_insert(member.role);
            }
        }
        Self::from_roles(cluster, &roles, 0)
    }

    fn from_config_map(
        cluster: &RequestedCluster,
        observed: &Observed,
        pod_count: Option<u8>,
    ) -> Self {
        let mut written = observed
            .stored_membership()
            .map_or_else(|| initial_roles(cluster, observed), |written| written.roles.clone());
        // The volumes of an earlier cluster need a quorum of its members, whatever the spec says. So
        // do volumes that are newer than a restored ConfigMap.
        let reported = reported_membership(observed.reports.values().flatten()).unwrap_or_default();
        let voters = reported.voters();
        let answers = |id| observed.reports.get(id).is_some_and(Result::is_ok);
        let lists_no_quorum = written.keys().all(answers)
            && written.keys().filter(|id| voters.contains(id)).count() < majority(voters.len());
        if (observed.cluster_id.is_none() || lists_no_quorum) && !may_bootstrap(cluster, observed) {
            for (id, role) in reported.roles {
                written.entry(id).or_insert(role);
            }
        }
        Self::from_roles(cluster, &written, pod_count.unwrap_or(0))
    }

    /// A StatefulSet's ordinals have no gaps, so every member below the highest one has a pod, too.
    fn from_roles(cluster: &ValidCluster, roles: &BTreeMap<ServerId, Role>, pods_min: u8) -> Self {
        let server_list: Vec<(ClusterMember, Role)> = roles
            .iter()
            .filter_map(|(id, role)| Some((cluster.member_with_id(*id)?, *role)))
            .collect();
        let highest = server_list.iter().map(|(member, _)| member.ordinal + 1).max();
        let pods = highest.unwrap_or(0).max(pods_min);
        Self { members: (0..pods).filter_map(|n| cluster.member(n)).collect(), server_list }
    }

    /// The members with a pod, except removed ones that keep their pod until higher ordinals are gone.
    pub(crate) fn listed_members(&self) -> impl Iterator<Item = &ClusterMember> {
        let is_listed =
            |member: &&ClusterMember| self.server_list.iter().any(|(it, _)| it.id == member.id);
        self.members.iter().filter(is_listed)
    }

    /// The StatefulSet's number of replicas.
    pub(crate) fn pods(&self) -> u8 {
        u8::try_from(self.members.len()).unwrap_or(u8::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_committed_configuration_is_parsed() {
        let text = "server.1=a:2888:3888:participant;0.0.0.0:2181\n\
                    server.12=b:2888:3888:observer;0.0.0.0:2181\nversion=10000000a";
        let membership = Membership::parse(text).expect("a membership");
        assert_eq!(membership.version, 0x1_0000_000a);
        assert_eq!(membership.voters(), [ServerId(1)].into());
        assert_eq!(membership.roles[&ServerId(12)], Role::Observer);
        assert_eq!(membership.hosts[&ServerId(12)], "b");
        assert_eq!(Membership::parse("version=0"), None);
        assert_eq!(Membership::parse("server.x=a:1:2"), None);
    }
}
