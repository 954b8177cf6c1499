//! Voters and observers: their names, ids, pods and volumes.

use super::{ClusterMember, InvalidSpec, ServerId, ValidCluster, invalid, overrides};
use crate::crd::names::{DATA_VOLUME, LOG_VOLUME, OFFICIAL_LOG_VOLUME};
use crate::crd::rules::{
    DEFAULT_VOLUME_SIZE, EPHEMERAL_CANNOT_STOP, EPHEMERAL_HAS_NO_VOLUMES, OBSERVER_ID_OFFSET,
    OBSERVERS_MAX, REPLICAS_MAX, SERVER_IDS,
};
use crate::crd::spec::{PodOptions, StorageType, Volume, ZooKeeperClusterSpec};
use zk_protocol::server_list::Role;

/// The roles, each of which has a StatefulSet.
pub const ROLES: [Role; 2] = [Role::Participant, Role::Observer];

/// The names that a member's volumes can have.
pub(crate) const VOLUMES: [&str; 3] = [DATA_VOLUME, LOG_VOLUME, OFFICIAL_LOG_VOLUME];

/// One volume of each member.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct ValidVolume {
    /// The requested size, a Kubernetes quantity.
    pub size: String,
    /// The storage class. None: the default class.
    pub storage_class: Option<String>,
}

/// The members of one role.
#[derive(Clone, Debug)]
pub struct MemberGroup {
    /// How many the spec asks for. 0 for both roles while the ensemble is stopped.
    pub count: u8,
    /// Options for their pods.
    pub pod: PodOptions,
    /// The data volume. None: the data is kept in the pods.
    pub data: Option<ValidVolume>,
    /// The volume for the transaction log, if it is separate.
    pub log: Option<ValidVolume>,
    /// The name of that volume.
    pub log_name: &'static str,
}

impl MemberGroup {
    /// The volumes of each member, by name.
    pub(crate) fn volumes(&self) -> impl Iterator<Item = (&'static str, &ValidVolume)> {
        let all = [(DATA_VOLUME, &self.data), (self.log_name, &self.log)];
        all.into_iter().filter_map(|(name, volume)| Some((name, volume.as_ref()?)))
    }
}

/// The name of a role's StatefulSet in the cluster named `cluster`.
pub(crate) fn group_name(cluster: &str, role: Role) -> String {
    match role {
        Role::Participant => cluster.to_owned(),
        Role::Observer => format!("{cluster}-observer"),
    }
}

/// The value of the label `role`.
pub(crate) fn role_label(role: Role) -> &'static str {
    match role {
        Role::Participant => "voter",
        Role::Observer => "observer",
    }
}

impl ValidCluster {
    /// The members of a role.
    pub fn group(&self, role: Role) -> &MemberGroup {
        match role {
            Role::Participant => &self.voters,
            Role::Observer => &self.observers,
        }
    }

    /// Whether the spec asks that no member runs.
    pub fn is_stopped(&self) -> bool {
        self.voters.count == 0
    }

    /// Whether data is kept in the pods instead of in volumes.
    pub fn is_ephemeral(&self) -> bool {
        self.voters.data.is_none()
    }

    /// Whether the data is in the pods, and the voters are too few for a quorum while one restarts.
    pub(crate) fn loses_data_in_restart(&self) -> bool {
        self.is_ephemeral() && self.voters.count < 3
    }

    /// Whether pods run with the ServiceAccount that the operator creates. Observers name an account
    /// whenever the voters do.
    pub fn uses_own_service_account(&self) -> bool {
        self.voters.pod.service_account_name.is_none()
    }

    /// The member at an ordinal of a role's StatefulSet, even if the spec does not ask for it. None
    /// if it can have no server id.
    pub fn member(&self, role: Role, ordinal: u8) -> Option<ClusterMember> {
        let offset = match role {
            Role::Participant if ordinal < OBSERVER_ID_OFFSET => ordinal,
            Role::Participant => return None,
            Role::Observer => ordinal.checked_add(OBSERVER_ID_OFFSET)?,
        };
        let id = ServerId(self.first_server_id.0.checked_add(offset)?);
        let pod = format!("{}-{ordinal}", group_name(&self.name, role));
        Some(ClusterMember { ordinal, id, pod, role })
    }

    /// The first `count` members of a role.
    pub fn first_members(&self, role: Role, count: u8) -> impl Iterator<Item = ClusterMember> {
        (0..count).filter_map(move |ordinal| self.member(role, ordinal))
    }

    /// The member with this id, even if the spec does not ask for it. None below the first id.
    pub fn member_with_id(&self, id: ServerId) -> Option<ClusterMember> {
        let offset = id.0.checked_sub(self.first_server_id.0)?;
        match offset.checked_sub(OBSERVER_ID_OFFSET) {
            Some(ordinal) => self.member(Role::Observer, ordinal),
            None => self.member(Role::Participant, offset),
        }
    }

    /// The member whose pod has this name.
    pub fn member_of_pod(&self, pod: &str) -> Option<ClusterMember> {
        let ordinal = pod.rsplit_once('-')?.1.parse().ok()?;
        ROLES
            .into_iter()
            .filter_map(|role| self.member(role, ordinal))
            .find(|member| member.pod == pod)
    }
}

/// Checks the members' numbers, pods and storage. Returns the first server id, the voters and the
/// observers.
pub(super) fn parse(
    spec: &ZooKeeperClusterSpec,
) -> Result<(ServerId, MemberGroup, MemberGroup), InvalidSpec> {
    let (storage, observers) =
        (spec.storage.clone().unwrap_or_default(), spec.observers.clone().unwrap_or_default());
    let count = |field: &str, count: i32, max: i32| {
        let count = u8::try_from(count).ok().filter(|count| i32::from(*count) <= max);
        count.ok_or_else(|| invalid(format!("set {field} to a number from 0 to {max}")))
    };
    let voter_count = count("replicas", spec.replicas, REPLICAS_MAX)?;
    let observer_count = count("observers.replicas", observers.replicas, OBSERVERS_MAX)?;
    let span = if observer_count > 0 { OBSERVER_ID_OFFSET + observer_count } else { voter_count };
    let first = u8::try_from(spec.first_server_id.unwrap_or(1)).ok();
    let first = first.filter(|id| *id > 0 && id.checked_add(span.saturating_sub(1)).is_some());
    let first = first.ok_or_else(|| invalid(SERVER_IDS))?;
    let is_ephemeral = storage.type_ == Some(StorageType::Ephemeral);
    if is_ephemeral && voter_count == 0 {
        return Err(invalid(EPHEMERAL_CANNOT_STOP));
    }
    let volumes = (storage.data, storage.log);
    let observer_volumes = observers.storage.map_or(volumes.clone(), |own| (own.data, own.log));
    if is_ephemeral && [&volumes, &observer_volumes] != [&(None, None); 2] {
        return Err(invalid(EPHEMERAL_HAS_NO_VOLUMES));
    }
    let pod = spec.pod.clone().unwrap_or_default();
    overrides::check_pod("pod", &pod)?;
    let observer_pod = with_defaults(observers.pod.unwrap_or_default(), pod.clone());
    overrides::check_pod("observers.pod", &observer_pod)?;
    let group = |count, pod, (data, log): (Option<Volume>, Option<Volume>)| MemberGroup {
        count: if voter_count == 0 { 0 } else { count },
        pod,
        data: (!is_ephemeral).then(|| volume(data.unwrap_or_default())),
        log: log.map(volume),
        log_name: LOG_VOLUME,
    };
    let voters = group(voter_count, pod, volumes);
    Ok((ServerId(first), voters, group(observer_count, observer_pod, observer_volumes)))
}

fn volume(given: Volume) -> ValidVolume {
    ValidVolume {
        size: given.size.map_or_else(|| DEFAULT_VOLUME_SIZE.to_owned(), |size| size.0),
        storage_class: given.storage_class_name,
    }
}

pub(super) fn with_defaults(own: PodOptions, defaults: PodOptions) -> PodOptions {
    PodOptions {
        resources: own.resources.or(defaults.resources),
        affinity: own.affinity.or(defaults.affinity),
        topology_spread_constraints: own
            .topology_spread_constraints
            .or(defaults.topology_spread_constraints),
        tolerations: own.tolerations.or(defaults.tolerations),
        node_selector: own.node_selector.or(defaults.node_selector),
        labels: own.labels.or(defaults.labels),
        annotations: own.annotations.or(defaults.annotations),
        service_account_name: own.service_account_name.or(defaults.service_account_name),
        priority_class_name: own.priority_class_name.or(defaults.priority_class_name),
        termination_grace_period_seconds: own
            .termination_grace_period_seconds
            .or(defaults.termination_grace_period_seconds),
        overrides: own.overrides.or(defaults.overrides),
    }
}
