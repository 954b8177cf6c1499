//! Reconciles clusters: observe, plan, apply, report.

mod backups;
mod idle;
mod logins;
mod pravega;
mod queue;
mod shared_users;
mod update_limiter;
mod watch;

pub use watch::{READ_TIMEOUT, WatchedCluster, run};

use crate::apply::{ApplyError, WriteOutcome, Writer};
use crate::crd::names::{ANNOTATION_OPERATOR, OPERATOR};
use crate::crd::status::UpdateState;
use crate::crd::{ZooKeeperCluster, ZooKeeperClusterStatus};
use crate::members::zookeeper::EnsembleAdmin;
use crate::metrics::Metrics;
use crate::objects::Kind;
use crate::observe::{
    Clock, MemberReader, ObserveError, ZoneCache, observe, observe_adoption, read_shared_users,
};
use crate::other_operators::OtherOperators;
use crate::plan::adoption::ObservedAdoption;
use crate::plan::bootstrap::is_restoring;
use crate::plan::update::update_state;
use crate::plan::{Action, Observed, Plan, Stage, Waiting, admission, drift, plan};
use crate::reasons::{EventReason, Reason};
use crate::spec::{InvalidSpec, OperatorSettings, RequestedCluster};
use crate::status::{Outcome, has_failed, is_worth_writing, status};
use idle::{CHECK_INTERVAL, IdleCluster, differ_only_in_status};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::core::error_boundary::InvalidObject;
use kube::runtime::events::{EventType, Reporter};
use kube::runtime::reflector::{ObjectRef, Store};
use kube::{Client, ResourceExt};
use std::collections::{HashMap, HashSet};
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::broadcast;
use update_limiter::UpdateLimiter;

/// The delay while something is in progress. Watches report most changes sooner, but the members'
/// state has to be queried.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The delay while something in progress takes long or needs a person.
const SLOW_POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The longest delay after errors.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(60);
/// How many changed tenants are queued. Others wait for their regular check.
const CHANGED_TENANTS_MAX: usize = 1024;

/// A reconciliation that failed.
#[derive(Debug, thiserror::Error)]
pub enum ReconcileError {
    /// A read failed.
    #[error(transparent)]
    Observe(#[from] ObserveError),
    /// A write failed.
    #[error(transparent)]
    Apply(#[from] ApplyError),
}

impl ReconcileError {
    fn is_namespace_terminating(&self) -> bool {
        match self {
            Self::Observe(_) => false,
            Self::Apply(error) => error.is_namespace_terminating(),
        }
    }
}

/// Reconciles clusters.
pub struct Operator {
    client: Client,
    settings: OperatorSettings,
    members: Arc<dyn MemberReader>,
    writer: Writer,
    metrics: Arc<Metrics>,
    clock: Clock,
    /// The number of consecutive failures, for the delay of the next retry.
    failures: Mutex<HashMap<ObjectRef<ZooKeeperCluster>, u32>>,
    /// The last known state of idle clusters. It saves reads; no decision is based on it.
    idle: Mutex<HashMap<ObjectRef<ZooKeeperCluster>, Arc<IdleCluster>>>,
    /// Clusters with changed objects that have not been read again.
    changed: Mutex<HashSet<ObjectRef<ZooKeeperCluster>>>,
    /// Clusters whose namespace is being deleted.
    terminating: Mutex<HashMap<ObjectRef<ZooKeeperCluster>, TerminatingNamespace>>,
    /// The tenants whose passwords have changed. The operator cannot watch their Secrets.
    changed_tenants: broadcast::Sender<String>,
    update_limiter: UpdateLimiter,
    other_operators: OtherOperators,
    zones: ZoneCache,
    /// Clusters of other operators, with the operator's namespace. Each is logged once.
    left_alone: Mutex<HashMap<ObjectRef<ZooKeeperCluster>, String>>,
}

/// The last reported status of a cluster.
struct LastReport {
    status: Option<ZooKeeperClusterStatus>,
    /// The resource's version with that status. None if the spec changed, too.
    resource_version: Option<String>,
}

impl LastReport {
    fn from_resource(resource: &ZooKeeperCluster) -> Self {
        Self { status: resource.status.clone(), resource_version: resource.resource_version() }
    }
}

/// A cluster whose namespace was being deleted at the time `seen_at`.
struct TerminatingNamespace {
    /// The resource's UID. A new resource may get the same name.
    uid: Option<String>,
    seen_at: Timestamp,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Operator {
    /// An operator that uses `client`, and `members` to query the members.
    pub fn new(
        client: Client,
        settings: OperatorSettings,
        members: Arc<dyn MemberReader>,
        ensemble: Arc<dyn EnsembleAdmin>,
        metrics: Arc<Metrics>,
        instance: Option<String>,
        clock: Clock,
    ) -> Self {
        let reporter = Reporter { controller: OPERATOR.to_owned(), instance };
        let writer = Writer::new(client.clone(), reporter, ensemble, clock.clone());
        let own_namespace = settings.operator_namespace.clone();
        Self {
            update_limiter: UpdateLimiter::new(
                own_namespace.clone(),
                settings.max_concurrent_updates,
            ),
            other_operators: OtherOperators::new(client.clone(), own_namespace, clock.clone()),
            zones: ZoneCache::default(),
            left_alone: Mutex::default(),
            client,
            settings,
            members: Arc::new(queue::SlotFreeingReader(members)),
            writer,
            metrics,
            clock,
            failures: Mutex::default(),
            idle: Mutex::default(),
            changed: Mutex::default(),
            terminating: Mutex::default(),
            changed_tenants: broadcast::Sender::new(CHANGED_TENANTS_MAX),
        }
    }

    /// Sets the caches of all watched clusters.
    pub fn set_caches(&self, caches: Vec<Store<WatchedCluster>>) {
        self.update_limiter.set_caches(caches);
    }

    /// Makes the next reconciliation read all objects of this cluster.
    fn mark_changed(&self, cluster: ObjectRef<ZooKeeperCluster>) {
        lock(&self.changed).insert(cluster);
    }

    /// Reconciles one cluster. Returns the delay until its next reconciliation.
    pub async fn reconcile(&self, resource: &ZooKeeperCluster) -> Result<Duration, ReconcileError> {
        if resource.metadata.deletion_timestamp.is_some() {
            // Kubernetes deletes the owned objects. There is no finalizer.
            return Ok(CHECK_INTERVAL);
        }
        let key = ObjectRef::from_obj(resource);
        if self.is_namespace_terminating(resource, &key) {
            return Ok(CHECK_INTERVAL);
        }
        if let Some(other) = self.other_operators.responsible_namespace(resource).await {
            self.ignore_foreign_cluster(resource, key, other).await;
            return Ok(CHECK_INTERVAL);
        }
        if lock(&self.left_alone).remove(&key).is_some() {
            let namespace = resource.namespace().unwrap_or_default();
            self.metrics.clear_left_alone(&namespace, &resource.name_any());
        }
        let touched = lock(&self.changed).remove(&key);
        let may_update = update_state(resource) == Some(UpdateState::Waiting)
            && self.update_limiter.has_free_slot(&key);
        if !touched && !may_update && self.is_still_idle(resource, &key).await {
            return Ok(self.intervals().check);
        }
        // If this reconciliation fails, the next one has to read everything.
        lock(&self.idle).remove(&key);
        let mut last = LastReport::from_resource(resource);
        let result = match Box::pin(self.parse(resource)).await {
            // A pass has a large future, and most calls end before it.
            Ok(Ok((cluster, adoption))) => {
                Box::pin(self.reconcile_valid_cluster(resource, cluster, adoption, &mut last)).await
            }
            Ok(Err(error)) => {
                self.report_status(resource, &mut last, &Outcome::Invalid(&error)).await?;
                return Ok(CHECK_INTERVAL);
            }
            Err(error) => Err(error.into()),
        };
        match result {
            Ok(pause) => {
                lock(&self.terminating).remove(&key);
                Ok(pause)
            }
            Err(error) if error.is_namespace_terminating() => {
                self.ignore_terminating_cluster(resource, key);
                Ok(CHECK_INTERVAL)
            }
            Err(error) => {
                let message = error.to_string();
                let outcome = match error {
                    ReconcileError::Observe(_) => Outcome::Unobserved(&message),
                    ReconcileError::Apply(_) => Outcome::Failed(&message),
                };
                // The first error is the one that matters.
                if let Err(second) = self.report_status(resource, &mut last, &outcome).await {
                    tracing::debug!(%second, "cannot write the failure into status");
                }
                Err(error)
            }
        }
    }

    /// Parses a cluster, with what it gets from a backup or from the source of its adoption.
    async fn parse(
        &self,
        resource: &ZooKeeperCluster,
    ) -> Result<Result<(RequestedCluster, Option<ObservedAdoption>), InvalidSpec>, ObserveError>
    {
        Ok(match self.parse_with_backup(resource).await? {
            Ok(cluster) if cluster.spec.adopt.is_some() => {
                let adoption = observe_adoption(&self.client, &cluster).await?;
                let inheritance = adoption.record.inheritance.clone();
                let cluster =
                    RequestedCluster::parse_adopted(resource, &self.settings, inheritance);
                cluster.map(|cluster| (cluster, Some(adoption)))
            }
            parsed => parsed.map(|cluster| (cluster, None)),
        })
    }

    /// Reports a resource that this release cannot read, by an Event: its status may contain fields
    /// that a write would lose.
    async fn report_unreadable(&self, problem: &InvalidObject) {
        let mut resource = ZooKeeperCluster::new("", Default::default());
        resource.metadata = problem.metadata.clone();
        let (namespace, name) = (resource.namespace(), resource.name_any());
        tracing::warn!(namespace, name, error = %problem, "ignoring a cluster that this release cannot read");
        let note = format!(
            "this release of the operator cannot read the resource, and changes nothing: {problem}. Correct \
             the spec, or install a newer release"
        );
        let reason = Reason::InvalidSpec.name();
        self.writer.record_warning(&resource, reason, note).await;
    }

    /// Whether the cluster's namespace was being deleted a moment ago. Each deletion of an object
    /// triggers a reconciliation, which would try in vain to create the object again.
    fn is_namespace_terminating(
        &self,
        resource: &ZooKeeperCluster,
        key: &ObjectRef<ZooKeeperCluster>,
    ) -> bool {
        let pause = SignedDuration::try_from(CHECK_INTERVAL).unwrap_or(SignedDuration::MAX);
        lock(&self.terminating).get(key).is_some_and(|ending| {
            ending.uid == resource.uid() && (self.clock)().duration_since(ending.seen_at) < pause
        })
    }

    /// Ignores a cluster whose namespace is being deleted. Its status need not be reported.
    fn ignore_terminating_cluster(
        &self,
        resource: &ZooKeeperCluster,
        key: ObjectRef<ZooKeeperCluster>,
    ) {
        let now = TerminatingNamespace { uid: resource.uid(), seen_at: (self.clock)() };
        let before = lock(&self.terminating).insert(key, now);
        if before.is_none_or(|before| before.uid != resource.uid()) {
            tracing::info!(
                namespace = resource.namespace(),
                name = resource.name_any(),
                "the namespace is being deleted; ignoring the cluster"
            );
        }
    }

    /// Ignores a cluster that the operator of another namespace is responsible for.
    async fn ignore_foreign_cluster(
        &self,
        resource: &ZooKeeperCluster,
        key: ObjectRef<ZooKeeperCluster>,
        other: String,
    ) {
        if lock(&self.left_alone).get(&key) == Some(&other) {
            return;
        }
        let (namespace, name) = (resource.namespace().unwrap_or_default(), resource.name_any());
        self.forget(&namespace, &name);
        self.metrics.set_left_alone(&namespace, &name);
        let own = self.settings.operator_namespace.as_deref();
        let own = own.unwrap_or("no namespace");
        let note = format!(
            "the operator in namespace {other} is responsible for this cluster, so the operator in {own} \
             changes nothing. Uninstall one of them, or set different watchNamespaces. To choose an \
             operator for this cluster, annotate it with {ANNOTATION_OPERATOR}=<namespace>"
        );
        tracing::warn!(namespace, name, other, "{note}");
        lock(&self.left_alone).insert(key, other);
        let reason = EventReason::ManagedByOtherOperator.name();
        self.writer.record_warning(resource, reason, note).await;
    }

    async fn reconcile_valid_cluster(
        &self,
        resource: &ZooKeeperCluster,
        mut cluster: RequestedCluster,
        adoption: Option<ObservedAdoption>,
        last: &mut LastReport,
    ) -> Result<Duration, ReconcileError> {
        let shared = read_shared_users(&self.client, &cluster).await?;
        let logins = shared.logins(&cluster);
        cluster.valid.users.extend(logins);
        let (mut observed, operator_tls) = observe(
            &self.client,
            &cluster,
            resource.status.as_ref(),
            self.members.as_ref(),
            &self.clock,
        )
        .await?;
        observed.adoption = adoption;
        observed.unreadable_namespaces = shared.unreadable_namespaces();
        observed.zones = self.zones.get(&self.client, &observed).await;
        if !self.maintain_shared_nodes(&cluster, &shared, &mut observed, &operator_tls).await {
            shared.withhold_new_logins(&mut cluster.valid);
        }
        let cluster = &cluster;
        let mut plan = self.plan_with_accepted_drift(cluster, &mut observed).await;
        let key = ObjectRef::from_obj(resource);
        let waits = plan.update.as_ref().is_some_and(|update| update.stage == Stage::Waiting);
        // Wait until nothing else is to be done, so that a failing ensemble does not occupy a slot.
        let is_idle =
            matches!(plan.action, Action::Nothing | Action::Wait(Waiting::Certificates(_)));
        if waits && is_idle && self.update_limiter.try_reserve_slot(&key) {
            observed.may_update = true;
            plan = crate::plan::plan(cluster, &observed);
        }
        let plan = self.plan_with_refusals(cluster, &mut observed, plan).await?;
        self.record_state(cluster, &observed, &plan);
        // Status is written first, because the next action may rely on the recorded cluster id, and
        // because the action may fail.
        let planned = Outcome::Planned(cluster, &observed, &plan);
        // While an action keeps failing, `Degraded` stays True during each retry. Otherwise every
        // retry would write status twice, and each write would trigger the next retry at once.
        let retries =
            has_failed(last.status.as_ref()) && (plan.action.writes() || plan.users.writes());
        let degraded = if retries {
            let retried = Outcome::Retried(cluster, &observed, &plan);
            self.report_status(resource, last, &retried).await?
        } else {
            self.report_status(resource, last, &planned).await?
        };
        let version = last.resource_version.clone();
        let decision = (&cluster.valid, &observed, &plan);
        self.record_if_idle(resource, version, decision, operator_tls.clone(), degraded);
        let (tls, superuser) = (&operator_tls, &observed.secrets.superuser);
        let (commanded, done) = futures::join!(
            self.writer.command_archivers(resource, &observed, tls, &plan.archiving.commands),
            self.writer.execute(resource, &plan.effective, superuser, tls, &plan.action),
        );
        // Afterwards, because a restart fails if its pod has changed.
        let refreshed = self.refresh_users(cluster, &plan.users).await;
        let done = done?;
        let (namespace, name) = (&cluster.namespace, &cluster.name);
        match plan.action {
            Action::Restart(_) if done == WriteOutcome::Written => {
                self.metrics.count_restart(namespace, name)
            }
            Action::Reconfig(_) if done == WriteOutcome::Written => {
                self.metrics.count_membership_change(namespace, name);
            }
            _ => {}
        }
        let users_delay = refreshed?;
        if retries {
            self.report_status(resource, last, &planned).await?;
        }
        let delay = requeue_delay(&plan, degraded)
            .or(users_delay)
            .or_else(|| archive_delay(&observed, &plan, commanded.is_ok()));
        Ok(delay.unwrap_or(self.intervals().check))
    }

    fn record_state(&self, cluster: &RequestedCluster, observed: &Observed, plan: &Plan) {
        let (namespace, name) = (&cluster.namespace, &cluster.name);
        let count = |number: usize| i64::try_from(number).unwrap_or(i64::MAX);
        let (serving, wanted) = (count(plan.ensemble.serving.len()), count(cluster.members.len()));
        self.metrics.set_serving_state(namespace, name, plan.ensemble.serves(), serving, wanted);
        let lacks_archiver = cluster.backup.is_some() && plan.archiving.member.is_none();
        let runs = !cluster.is_stopped();
        self.metrics.set_archive_state(
            namespace,
            name,
            is_restoring(cluster, observed),
            lacks_archiver && runs,
        );
        if !runs {
            self.metrics.clear_serving_state(namespace, name);
        }
    }

    /// Tries missing pods, and the next pod of a member to restart. After a refusal, it plans again.
    async fn plan_with_refusals(
        &self,
        cluster: &RequestedCluster,
        observed: &mut Observed,
        mut planned: Plan,
    ) -> Result<Plan, ApplyError> {
        loop {
            let known = observed.refusals.len();
            for next in admission::pods_to_try(observed, &planned) {
                let refusal = self.writer.try_pod(&cluster.namespace, &next).await?;
                observed.refusals.extend(refusal.map(|refusal| (next.pod.name_any(), refusal)));
            }
            if observed.refusals.len() == known {
                return Ok(planned);
            }
            planned = plan(cluster, observed);
        }
    }

    /// Plans without writes that have no effect, for example because a mutating webhook repeats its
    /// change. Such a write would stay the next action forever.
    async fn plan_with_accepted_drift(
        &self,
        cluster: &RequestedCluster,
        observed: &mut Observed,
    ) -> Plan {
        loop {
            let plan = plan(cluster, observed);
            let Action::Apply(objects) = &plan.action else {
                return plan;
            };
            let mut has_accepted = false;
            for object in objects {
                if let (Some(body), Some(live)) =
                    (&object.body, observed.objects.live.get(&object.kind))
                    && drift::has_drifted(body, &live.json)
                    && let Some(result) = self.writer.dry_run(&cluster.namespace, object).await
                    && (drift::are_equal_in(body, &live.json, &result.json)
                        // Otherwise a webhook's outage would restart all ensembles together.
                        || (matches!(object.kind, Kind::StatefulSet(_))
                            && drift::manages_all_fields(&live.metadata, &result.metadata)))
                {
                    has_accepted |= observed.accepted_drift.insert(object.kind);
                }
            }
            if !has_accepted {
                return plan;
            }
        }
    }

    /// Writes status if it changed, and an Event for each new problem or warning. Returns whether
    /// the cluster is degraded.
    async fn report_status(
        &self,
        resource: &ZooKeeperCluster,
        last: &mut LastReport,
        outcome: &Outcome<'_>,
    ) -> Result<bool, ApplyError> {
        let old = last.status.take();
        let old = old.as_ref();
        let mut new = status(old, resource.metadata.generation, (self.clock)(), outcome);
        new.operator.clone_from(&self.settings.operator_namespace);
        if new.update.as_ref().is_none_or(|update| update.state != UpdateState::RollingOut) {
            self.update_limiter.release_slot(&ObjectRef::from_obj(resource));
        }
        let trouble = |status: Option<&ZooKeeperClusterStatus>| {
            let conditions = status.and_then(|status| status.conditions.as_ref())?;
            let degraded =
                conditions.iter().find(|c| c.type_ == "Degraded" && c.status == "True")?;
            Some((degraded.reason.clone(), degraded.message.clone()))
        };
        let (before, after) = (trouble(old), trouble(Some(&new)));
        let (namespace, name) = (resource.namespace().unwrap_or_default(), resource.name_any());
        self.metrics.set_degraded(&namespace, &name, after.is_some());
        // The alert for a lost quorum must not end while nobody checks the members.
        if outcome.unobserved_reason().is_some() && new.false_since("QuorumAvailable").is_none() {
            self.metrics.clear_serving_state(&namespace, &name);
        }
        if is_worth_writing(old, &new, (self.clock)()) {
            let written = match self.writer.write_status(resource, &new).await {
                Ok(written) => written,
                Err(error) => {
                    last.status = old.cloned();
                    return Err(error);
                }
            };
            // The operator's own write needs no new read of all objects, unless the spec changed
            // meanwhile.
            last.resource_version = written
                .filter(|written| differ_only_in_status(resource, written))
                .and_then(|written| written.resource_version());
        }
        if let Some((reason, message)) = &after
            && before.as_ref().map(|(reason, _)| reason) != Some(reason)
        {
            self.writer
                .without_recent_events()
                .record_warning(resource, reason, message.clone())
                .await;
        }
        if let Some(restored) = &new.restored_from
            && old.is_none_or(|old| old.restored_from != new.restored_from)
        {
            let type_ = match restored.warnings {
                Some(_) => EventType::Warning,
                None => EventType::Normal,
            };
            let (reason, note) = (EventReason::Restored.name(), restored.to_string());
            self.writer.record_event(resource, type_, reason, "Reconcile", note, None).await;
        }
        let known = old.and_then(|status| status.warnings.clone());
        for warning in new.warnings.iter().flatten() {
            if !known.iter().flatten().any(|known| known == warning) {
                let writer = self.writer.without_recent_events();
                writer.record_warning(resource, &warning.reason, warning.message.clone()).await;
            }
        }
        let trouble = after.is_some();
        last.status = Some(new);
        Ok(trouble)
    }

    fn record_failure(&self, resource: &ZooKeeperCluster, error: &ReconcileError) -> Duration {
        let key = ObjectRef::from_obj(resource);
        let mut failures = lock(&self.failures);
        let count = failures.entry(key).or_insert(0);
        *count = count.saturating_add(1);
        let pause = backoff(*count);
        tracing::warn!(namespace = resource.namespace(), name = resource.name_any(), %error, ?pause, "reconciliation failed; retrying");
        pause
    }

    /// Drops what is kept about a cluster.
    fn forget(&self, namespace: &str, name: &str) {
        let key = ObjectRef::new(name).within(namespace);
        lock(&self.failures).remove(&key);
        lock(&self.idle).remove(&key);
        lock(&self.changed).remove(&key);
        lock(&self.terminating).remove(&key);
        lock(&self.left_alone).remove(&key);
        self.update_limiter.release_slot(&key);
        self.metrics.remove_cluster(namespace, name);
    }

    fn record_success(&self, resource: &ZooKeeperCluster) {
        let key = ObjectRef::from_obj(resource);
        lock(&self.failures).remove(&key);
    }
}

/// 1 s, 2 s, 4 s and so on up to a minute. Each delay is shortened by up to a half at random, so
/// that a thousand clusters that failed together do not retry together.
fn backoff(failures: u32) -> Duration {
    let full = Duration::from_secs(1 << failures.saturating_sub(1).min(6)).min(RETRY_DELAY_MAX);
    let random = RandomState::new().hash_one(failures) % 512;
    full.mul_f64(1.0 - f64::from(u32::try_from(random).unwrap_or(0)) / 1024.0)
}

/// When to reconcile again while something is in progress. None if nothing is.
fn requeue_delay(plan: &Plan, degraded: bool) -> Option<Duration> {
    let pause = match &plan.action {
        Action::Nothing | Action::Paused => return None,
        Action::Wait(Waiting::StatefulSetNotObserved) => POLL_INTERVAL,
        Action::Wait(Waiting::Person) if !degraded => return None,
        Action::Wait(Waiting::Settings(_) | Waiting::Stop(_) | Waiting::Managers(_)) => {
            SLOW_POLL_INTERVAL
        }
        Action::Wait(_) if degraded => SLOW_POLL_INTERVAL,
        // The pods cannot start before the next write.
        Action::GenerateSuperuserPassword => Duration::ZERO,
        Action::ChangeCertificates(change) if change.existing.is_empty() => Duration::ZERO,
        Action::Apply(_)
        | Action::ChangeCertificates(_)
        | Action::IssueCredentials(_)
        | Action::PatchSource(_)
        | Action::PadHistory(_)
        | Action::ChangeClaims(_)
        | Action::RecreateStatefulSet(_)
        | Action::CreatePod(_)
        | Action::HandOver(_)
        | Action::Reconfig(_)
        | Action::Restart(_)
        | Action::Wait(_) => POLL_INTERVAL,
    };
    Some(pause)
}

/// When to check what a command for the archive has caused. None if nothing is about to change.
fn archive_delay(observed: &Observed, plan: &Plan, is_accepted: bool) -> Option<Duration> {
    if !plan.archiving.commands.is_empty() {
        return Some(if is_accepted { POLL_INTERVAL } else { SLOW_POLL_INTERVAL });
    }
    let report = observed.archive(plan.archiving.member.as_ref()?.id)?;
    (report.restorable.is_none() && report.error.is_none()).then_some(SLOW_POLL_INTERVAL)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_delays_grow_to_a_minute_and_are_never_zero() {
        for failures in [1, 2, 5, 7, 100, u32::MAX] {
            let delay = backoff(failures);
            assert!(
                delay >= Duration::from_millis(500) && delay <= RETRY_DELAY_MAX,
                "{failures}: {delay:?}"
            );
        }
        assert!(backoff(7) >= Duration::from_secs(30));
    }
}
