//! Cheap checks of clusters that have nothing to do.

use super::{Operator, lock};
use crate::crd::ZooKeeperCluster;
use crate::members::tls::OperatorTls;
use crate::objects::Kind;
use crate::observe::{Observation, read_metadata, read_secrets};
use crate::plan::archive::due_snapshot;
use crate::plan::observed::Secrets;
use crate::plan::storage::pending_expansions;
use crate::plan::{Action, Plan, Stage};
use crate::spec::{ClusterMember, MaintenanceWindows, Schedule, ValidCluster};
use kube::ResourceExt;
use kube::runtime::reflector::ObjectRef;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use zk_admin_api::disk::DiskReport;
use zk_admin_api::member::MemberReport;
use zk_protocol::ids::Zxid;

/// The time between two checks of an idle cluster, with few clusters.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// The most checks per second, with many clusters.
const CHECKS_PER_SECOND: u32 = 10;
/// The time between two full reads of a cluster's objects, with few clusters. They find changes
/// that the watches missed. Secrets that the spec names are read at every check.
const READ_INTERVAL: Duration = Duration::from_secs(600);
/// With many clusters, the average time between the full reads of two of them.
const READ_SPACING: Duration = Duration::from_secs(4);

/// How often idle clusters are checked and read. Many clusters share a fixed rate, which limits the
/// load. Changes that a watch reports, such as an unready pod, are always handled at once.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) struct Intervals {
    /// The time between two checks of a cluster.
    pub(super) check: Duration,
    /// The time between two full reads of a cluster's objects.
    read: Duration,
}

impl Intervals {
    /// The intervals for this number of clusters.
    pub(super) fn for_clusters(clusters: usize) -> Self {
        let clusters = u32::try_from(clusters).unwrap_or(u32::MAX);
        Self {
            check: CHECK_INTERVAL.max(Duration::from_secs(1) * clusters / CHECKS_PER_SECOND),
            read: READ_INTERVAL.max(READ_SPACING * clusters),
        }
    }
}

/// The last known state of a cluster with nothing to do.
pub(super) struct IdleCluster {
    /// The version of the resource, including the operator's last update of the status.
    resource_version: Option<String>,
    /// When all objects were last read.
    read_at: Instant,
    /// The leader, its address and its report, which covers the followers. If only a follower
    /// notices a fault, its pod becomes unready, and a watch reports that. With an archive, all
    /// members, because each may be archiving.
    members: Vec<(ClusterMember, String, MemberReport)>,
    /// When snapshots are archived.
    schedule: Option<Schedule>,
    /// When its update may begin. None unless one waits.
    update_windows: Option<MaintenanceWindows>,
    /// How to connect to the members.
    operator_tls: OperatorTls,
    /// The passwords, if the spec names Secrets. The operator cannot watch those.
    secrets: Option<(ValidCluster, Secrets)>,
    /// The operator's own Secrets with their versions. It cannot watch those either, so each check reads one.
    own_secrets: Vec<(Kind, Option<String>)>,
    /// The number of checks so far.
    checks: AtomicUsize,
}

/// The report without what changes all the time: zxids, numbers of clients and bytes, the order of
/// the learners, and times that advance.
fn without_volatile_fields(mut report: MemberReport) -> MemberReport {
    (report.last_zxid, report.connections, report.plaintext_clients) = Default::default();
    report.clients = None;
    report.learners.iter_mut().for_each(|learner| learner.zxid = Zxid::ZERO);
    report.learners.sort_by_key(|learner| learner.id);
    if let Some(disk) = &mut report.disk {
        (disk.free_bytes, disk.size_bytes, disk.reserve_bytes) = Default::default();
        (disk.full_at, disk.last_check) = Default::default();
        if let Some(oldest) = &mut disk.undo_from {
            (oldest.zxid, oldest.time) = Default::default();
        }
    }
    report.disk.take_if(|disk| *disk == DiskReport::default());
    if let Some(memory) = &mut report.memory {
        memory.used_bytes = 0;
    }
    if let Some(archive) = &mut report.archive {
        archive.size_bytes = 0;
        archive.lag_seconds = archive.lags().then_some(f64::INFINITY);
        if let Some(range) = &mut archive.restorable {
            range.until = range.from;
        }
    }
    report
}

impl Operator {
    /// The intervals for the current number of idle clusters.
    pub(super) fn intervals(&self) -> Intervals {
        Intervals::for_clusters(lock(&self.idle).len())
    }

    /// Whether the cluster was idle after its last pass, and the resource is still the same.
    pub(super) fn was_idle(&self, resource: &ZooKeeperCluster) -> bool {
        let idle = lock(&self.idle);
        let idle = idle.get(&ObjectRef::from_obj(resource));
        idle.is_some_and(|idle| idle.resource_version == resource.metadata.resource_version)
    }

    /// Whether nothing changed since the cluster became idle: no watch reported a change, the
    /// reports are the same, and neither an update nor a snapshot is due.
    pub(super) async fn is_still_idle(
        &self,
        resource: &ZooKeeperCluster,
        key: &ObjectRef<ZooKeeperCluster>,
    ) -> bool {
        let Some(idle) = lock(&self.idle).get(key).cloned() else {
            return false;
        };
        let unread_max = self.intervals().read;
        // Random, so that clusters that were created together are not read together.
        let spread = RandomState::new().hash_one(key) % 256;
        let spread = unread_max / 4 * u32::try_from(spread).unwrap_or(0) / 256;
        if idle.resource_version != resource.metadata.resource_version
            || idle.read_at.elapsed() + spread > unread_max
        {
            return false;
        }
        if idle.update_windows.as_ref().is_some_and(|windows| windows.are_open((self.clock)()))
            && self.update_limiter.has_free_slot(resource)
        {
            return false;
        }
        if let Some((cluster, secrets)) = &idle.secrets
            && !read_secrets(&self.client, cluster).await.is_ok_and(|read| read == *secrets)
        {
            return false;
        }
        // Each check reads one of the operator's own Secrets, in turn.
        let checks = idle.checks.fetch_add(1, Ordering::Relaxed);
        if let Some((kind, version)) = idle.own_secrets.iter().cycle().nth(checks) {
            let namespace = resource.namespace().unwrap_or_default();
            let read = read_metadata(&self.client, &namespace, &key.name, *kind).await;
            if !matches!(read, Ok(Some(metadata)) if metadata.resource_version == *version) {
                return false;
            }
        }
        for (member, address, before) in &idle.members {
            if let (Some(schedule), Some(archive)) = (&idle.schedule, &before.archive)
                && due_snapshot(schedule, archive, (self.clock)()).is_some()
            {
                return false;
            }
            let tls = &idle.operator_tls;
            let report = self.reader.members.read(member, address, tls).await;
            if !report.is_ok_and(|report| without_volatile_fields(report) == *before) {
                return false;
            }
        }
        true
    }

    /// Remembers the cluster's state after a pass that has left nothing to do, so that `is_still_idle` can
    /// replace the next passes. A cluster does not count as idle if it may need a pass although no object and
    /// no report changes. `resource_version` is the resource's version after the write of its status.
    pub(super) fn record_if_idle(
        &self,
        resource: &ZooKeeperCluster,
        resource_version: Option<String>,
        Observation { cluster, observed, tls }: &Observation,
        plan: &Plan,
        degraded: bool,
    ) {
        let key = ObjectRef::from_obj(resource);
        let archiver =
            plan.archiving.member.as_ref().and_then(|member| observed.archive(member.id));
        // A failing archiver is replaced after some time, without any change of its report.
        let is_archive_unsettled = !plan.archiving.commands.is_empty()
            || plan.archiving.drill.is_some()
            || archiver.is_some_and(|report| report.error.is_some() || report.lags());
        // An unready pod and a slow volume expansion are reported after a timeout, although no object
        // changes.
        let awaits_timeout = observed.pods.values().any(|pod| !pod.ready)
            || pending_expansions(observed, &plan.facts.roster).any(|expansion| !expansion.is_late);
        // No report shows that a restore has changed the nodes of ZooKeeperUsers.
        let nodes = &plan.shared_nodes;
        let checks_nodes =
            nodes.is_shared || nodes.problem.is_some() || nodes.quotas.left_behind.is_some();
        // While a new CA for clients is prepared, the status lists the clients with old certificates. A
        // person waits for that list to become empty, so it has to stay current.
        let lists_clients = cluster.prepared_since.is_some()
            && observed.objects.certificates.prepared_issuer().is_some();
        if degraded
            || lists_clients
            || checks_nodes
            || awaits_timeout
            || is_archive_unsettled
            || !matches!(plan.action, Action::Nothing | Action::Paused)
        {
            lock(&self.idle).remove(&key);
            return;
        }
        let leads = |member: &ClusterMember| plan.facts.ensemble.leader == Some(member.id);
        let watched = plan
            .facts
            .roster
            .members
            .iter()
            .filter(|member| leads(member) || cluster.backup.is_some());
        let members = watched.filter_map(|member| {
            let address = observed.pods.get(&member.pod)?.ip.clone()?;
            let report = observed.report(member.id)?;
            Some((member.clone(), address, without_volatile_fields(report.clone())))
        });
        let members: Vec<_> = members.collect();
        if !members.iter().any(|(member, ..)| leads(member)) && !observed.pods.is_empty() {
            // Without a leader, one request cannot tell whether the ensemble changed.
            lock(&self.idle).remove(&key);
            return;
        }
        let own_secrets = observed.objects.live.iter().filter(|(kind, _)| kind.has_credentials());
        let waits_for_update =
            plan.facts.update.as_ref().is_some_and(|update| update.stage == Stage::Waiting);
        let idle = IdleCluster {
            own_secrets: own_secrets
                .map(|(kind, secret)| (*kind, secret.metadata.resource_version.clone()))
                .collect(),
            checks: AtomicUsize::new(0),
            resource_version,
            read_at: Instant::now(),
            members,
            schedule: cluster.backup.as_ref().map(|backup| backup.schedule.clone()),
            update_windows: waits_for_update.then(|| cluster.maintenance_windows.clone()),
            operator_tls: tls.clone(),
            secrets: cluster
                .names_secrets()
                .then(|| (cluster.valid.clone(), observed.secrets.clone())),
        };
        lock(&self.idle).insert(key, Arc::new(idle));
    }
}

/// Whether two versions of a resource differ in status only.
pub(super) fn differ_only_in_status(one: &ZooKeeperCluster, other: &ZooKeeperCluster) -> bool {
    one.uid() == other.uid()
        && one.metadata.generation == other.metadata.generation
        && one.annotations() == other.annotations()
        && one.labels() == other.labels()
        && one.metadata.deletion_timestamp == other.metadata.deletion_timestamp
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_clusters_are_checked_twice_a_minute_and_a_thousand_share_ten_checks_a_second() {
        for few in [0, 1, 300] {
            assert_eq!(Intervals::for_clusters(few).check, CHECK_INTERVAL, "{few}");
        }
        assert_eq!(Intervals::for_clusters(1).read, READ_INTERVAL);
        assert_eq!(Intervals::for_clusters(1000).check, Duration::from_secs(100));
        assert_eq!(Intervals::for_clusters(1000).read, Duration::from_secs(4000));
        // No overflow.
        assert!(Intervals::for_clusters(usize::MAX).check > CHECK_INTERVAL);
    }
}
