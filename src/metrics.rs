//! The operator's own metrics.

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Metric, Registry, Unit};
use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

#[derive(Clone, Debug, EncodeLabelSet, Eq, Hash, PartialEq)]
struct OutcomeLabel {
    outcome: &'static str,
}

#[derive(Clone, Debug, EncodeLabelSet, Eq, Hash, PartialEq)]
struct ClusterLabels {
    namespace: String,
    name: String,
}

#[derive(Clone, Debug, EncodeLabelSet, Eq, Hash, PartialEq)]
struct UserLabels {
    namespace: String,
    name: String,
    user: String,
}

/// The metrics with their registry.
pub struct Metrics {
    registry: Registry,
    reconciles: Family<OutcomeLabel, Counter>,
    duration: Histogram,
    restarts: Family<ClusterLabels, Counter>,
    changes: Family<ClusterLabels, Counter>,
    degraded: Family<ClusterLabels, Gauge>,
    quorum: Family<ClusterLabels, Gauge>,
    serving: Family<ClusterLabels, Gauge>,
    wanted: Family<ClusterLabels, Gauge>,
    restoring: Family<ClusterLabels, Gauge>,
    archiver_missing: Family<ClusterLabels, Gauge>,
    left_alone: Family<ClusterLabels, Gauge>,
    quota_used: Family<UserLabels, Gauge>,
    /// The users that each cluster has in `quota_used`.
    users: Mutex<HashMap<ClusterLabels, Vec<UserLabels>>>,
}

fn register<M: Metric + Clone + Default>(registry: &mut Registry, name: &str, help: &str) -> M {
    let metric = M::default();
    registry.register(name, help, metric.clone());
    metric
}

impl Default for Metrics {
    fn default() -> Self {
        let mut registry = Registry::with_prefix("zookeeper_operator");
        let all = &mut registry;
        let reconciles = register(all, "reconciles", "Reconciliations, by outcome");
        let duration = Histogram::new(exponential_buckets(0.005, 2.0, 12));
        let help = "Duration of a reconciliation";
        all.register_with_unit("reconcile_duration", help, Unit::Seconds, duration.clone());
        Self {
            reconciles,
            duration,
            restarts: register(all, "member_restarts", "Members the operator restarted"),
            changes: register(
                all,
                "membership_changes",
                "Membership changes that the operator made",
            ),
            degraded: register(all, "cluster_degraded", "1 while the condition Degraded is True"),
            quorum: register(all, "cluster_quorum_available", "1 while a quorum serves clients"),
            serving: register(all, "cluster_members_serving", "Members that serve"),
            wanted: register(all, "cluster_members_wanted", "Members the spec asks for"),
            left_alone: register(
                all,
                "cluster_left_alone",
                "1 while the operator of another namespace is responsible for the cluster",
            ),
            restoring: register(
                all,
                "cluster_restoring",
                "1 until the data of spec.restoreFrom is served",
            ),
            archiver_missing: register(
                all,
                "cluster_archiver_missing",
                "1 while spec.backup is set and no serving member can archive",
            ),
            quota_used: register(
                all,
                "user_quota_used_percent",
                "Share of a ZooKeeperUser's fullest quota",
            ),
            users: Mutex::default(),
            registry,
        }
    }
}

/// Removes the metrics of the clusters when it is dropped. An operator without the Lease does not update
/// them, so they would keep alerts firing, or hide that no operator works.
pub struct Active<'a>(&'a Metrics);

impl Drop for Active<'_> {
    fn drop(&mut self) {
        let Metrics {
            registry: _,
            duration: _,
            reconciles,
            restarts,
            changes,
            degraded,
            quorum,
            serving,
            wanted,
            restoring,
            archiver_missing,
            left_alone,
            quota_used,
            users,
        } = self.0;
        quota_used.clear();
        users.lock().unwrap_or_else(PoisonError::into_inner).clear();
        reconciles.clear();
        for counters in [restarts, changes] {
            counters.clear();
        }
        for gauges in [degraded, quorum, serving, wanted, restoring, archiver_missing, left_alone] {
            gauges.clear();
        }
    }
}

impl Metrics {
    /// Shows that this operator is active, even if it has no cluster to reconcile.
    #[must_use]
    pub fn activate(&self) -> Active<'_> {
        for outcome in ["success", "error"] {
            self.reconciles.get_or_create(&OutcomeLabel { outcome }).inc_by(0);
        }
        Active(self)
    }

    /// Counts a reconciliation.
    pub fn record_reconcile(&self, succeeded: bool, took: Duration) {
        let outcome = if succeeded { "success" } else { "error" };
        self.reconciles.get_or_create(&OutcomeLabel { outcome }).inc();
        self.duration.observe(took.as_secs_f64());
    }

    /// Counts a restart of a member.
    pub fn count_restart(&self, namespace: &str, name: &str) {
        self.restarts.get_or_create(&cluster(namespace, name)).inc();
    }

    /// Counts a membership change.
    pub fn count_membership_change(&self, namespace: &str, name: &str) {
        self.changes.get_or_create(&cluster(namespace, name)).inc();
    }

    /// Records whether the condition `Degraded` is True.
    pub fn set_degraded(&self, namespace: &str, name: &str, degraded: bool) {
        let gauge = self.degraded.get_or_create(&cluster(namespace, name));
        gauge.set(i64::from(degraded));
    }

    /// Records whether a cluster has a quorum, and how many of its members serve.
    pub fn set_serving_state(
        &self,
        namespace: &str,
        name: &str,
        quorum: bool,
        serving: i64,
        wanted: i64,
    ) {
        let cluster = cluster(namespace, name);
        self.quorum.get_or_create(&cluster).set(i64::from(quorum));
        self.serving.get_or_create(&cluster).set(serving);
        self.wanted.get_or_create(&cluster).set(wanted);
        // Prometheus misses the first increase of a counter that does not begin at 0.
        self.restarts.get_or_create(&cluster).inc_by(0);
        self.changes.get_or_create(&cluster).inc_by(0);
    }

    /// Removes values that may be outdated. The alerts then use the members' own metrics.
    pub fn clear_serving_state(&self, namespace: &str, name: &str) {
        let cluster = cluster(namespace, name);
        self.quorum.remove(&cluster);
        self.serving.remove(&cluster);
    }

    /// Records whether a cluster is being restored, and whether it lacks a member that can archive.
    pub fn set_archive_state(
        &self,
        namespace: &str,
        name: &str,
        is_restoring: bool,
        lacks_archiver: bool,
    ) {
        let cluster = cluster(namespace, name);
        self.restoring.get_or_create(&cluster).set(is_restoring.into());
        self.archiver_missing.get_or_create(&cluster).set(lacks_archiver.into());
    }

    /// Replaces the shares of their quotas that a cluster's ZooKeeperUsers have used.
    pub fn set_quota_use(&self, namespace: &str, name: &str, percents: &BTreeMap<String, i64>) {
        let mut all = self.users.lock().unwrap_or_else(PoisonError::into_inner);
        let former = all.remove(&cluster(namespace, name)).unwrap_or_default();
        for labels in former.iter().filter(|labels| !percents.contains_key(&labels.user)) {
            self.quota_used.remove(labels);
        }
        for (user, percent) in percents {
            let labels = UserLabels {
                namespace: namespace.to_owned(),
                name: name.to_owned(),
                user: user.clone(),
            };
            self.quota_used.get_or_create(&labels).set(*percent);
            all.entry(cluster(namespace, name)).or_default().push(labels);
        }
    }

    /// Records that the operator of another namespace is responsible for a cluster.
    pub fn set_left_alone(&self, namespace: &str, name: &str) {
        self.left_alone.get_or_create(&cluster(namespace, name)).set(1);
    }

    /// Records that this operator is responsible for a cluster again.
    pub fn clear_left_alone(&self, namespace: &str, name: &str) {
        self.left_alone.remove(&cluster(namespace, name));
    }

    /// Removes the metrics of a deleted cluster.
    pub fn remove_cluster(&self, namespace: &str, name: &str) {
        let cluster = cluster(namespace, name);
        self.restarts.remove(&cluster);
        self.changes.remove(&cluster);
        self.degraded.remove(&cluster);
        self.clear_serving_state(namespace, name);
        self.wanted.remove(&cluster);
        self.restoring.remove(&cluster);
        self.archiver_missing.remove(&cluster);
        self.left_alone.remove(&cluster);
        self.set_quota_use(namespace, name, &BTreeMap::new());
    }

    /// All metrics in the OpenMetrics text format.
    pub fn encode(&self) -> String {
        let mut text = String::new();
        match prometheus_client::encoding::text::encode(&mut text, &self.registry) {
            Ok(()) => text,
            Err(error) => format!("# {error}\n"),
        }
    }
}

fn cluster(namespace: &str, name: &str) -> ClusterLabels {
    ClusterLabels { namespace: namespace.to_owned(), name: name.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operator_that_is_no_longer_active_has_the_metrics_of_a_standby() {
        let metrics = Metrics::default();
        let standby = metrics.encode();
        let active = metrics.activate();
        metrics.set_serving_state("default", "demo", false, 1, 3);
        assert_ne!(metrics.encode(), standby);
        drop(active);
        assert_eq!(metrics.encode(), standby);
    }
}
