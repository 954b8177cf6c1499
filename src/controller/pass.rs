//! One pass over a cluster: observe, plan, report, apply.

use super::{LastReport, Operator, POLL_INTERVAL, ReconcileError, SLOW_POLL_INTERVAL};
use crate::apply::{ApplyError, WriteOutcome};
use crate::crd::ZooKeeperCluster;
use crate::observe::{Observation, observe};
use crate::plan::life::Life;
use crate::plan::questions::{Answers, Question};
use crate::plan::update::is_up_to_date;
use crate::plan::{Action, Decision, Observed, Plan, Waiting, Write, plan};
use crate::spec::RequestedCluster;
use crate::status::{Outcome, has_failed};
use kube::ResourceExt;
use kube::runtime::reflector::ObjectRef;
use std::collections::BTreeMap;
use std::time::Duration;

impl Operator {
    /// Observes a cluster, plans one step, reports the status and carries the step out. Returns the
    /// delay until the next pass. `on_plan` gets the planned writes before the first one is made.
    pub(super) async fn run_pass(
        &self,
        resource: &ZooKeeperCluster,
        last: &mut LastReport,
        on_plan: impl FnOnce(Vec<Write>),
    ) -> Result<Duration, ReconcileError> {
        let observation = observe(&self.reader, &self.settings, resource).await?;
        let Observation { cluster, observed, .. } = &observation;

        let mut plan = self.decide(resource, &observation).await?;
        on_plan(plan.writes());
        self.record_state(cluster, observed, &plan);
        self.update_limiter
            .set_up_to_date(ObjectRef::from_obj(resource), is_up_to_date(observed, &plan.facts));

        // While an action keeps failing, `Degraded` stays True during each retry. Otherwise every
        // retry would write status twice, and each write would trigger the next retry at once.
        let is_retry =
            has_failed(last.status.as_ref()) && (plan.action.writes() || plan.users.writes());
        // Status comes first, because the action may rely on the recorded cluster id, and may fail.
        let outcome = Outcome::of_plan(cluster, observed, &plan, is_retry);
        let is_degraded = self.report_status(resource, last, &outcome).await?;

        let applied = self.writer.apply(resource, &observation, &plan).await;
        self.wake_tenants(&plan.users.changed_tenants);
        if matches!(applied.action, Ok(WriteOutcome::Written)) {
            self.count_action(cluster, &plan.action);
        }

        let is_postponed = matches!(applied.action, Ok(WriteOutcome::Postponed));
        let written = applied.action.and(applied.logins);
        let has_node_writes = !plan.shared_nodes.writes.is_empty();
        if has_node_writes {
            plan.shared_nodes.record(applied.nodes.as_ref().map(drop));
        }
        if has_node_writes || (is_retry && written.is_ok() && !is_postponed) {
            let outcome = Outcome::of_plan(cluster, observed, &plan, written.is_err());
            self.report_status(resource, last, &outcome).await?;
        }
        written?;

        self.record_if_idle(
            resource,
            last.resource_version.clone(),
            &observation,
            &plan,
            is_degraded,
        );
        let delay = is_postponed
            .then_some(SLOW_POLL_INTERVAL)
            .or_else(|| action_delay(&plan, is_degraded))
            .or_else(|| users_delay(&plan, has_node_writes && applied.nodes.is_ok()))
            .or_else(|| archive_delay(observed, &plan, applied.archive.is_ok()));
        Ok(delay.unwrap_or(self.intervals().check))
    }

    /// Runs the planner until it has a plan. The planner does no I/O, so it returns questions, such as
    /// whether Kubernetes would accept a pod. This function finds the answers and runs the planner again.
    async fn decide(
        &self,
        resource: &ZooKeeperCluster,
        Observation { cluster, observed, .. }: &Observation,
    ) -> Result<Box<Plan>, ApplyError> {
        let mut answers = Answers::default();
        loop {
            let questions = match plan(cluster, observed, &answers) {
                Decision::Act(plan) => return Ok(plan),
                Decision::Ask(questions) => questions,
            };
            for question in questions {
                match question {
                    Question::DryRun(object) => {
                        let result = self.writer.dry_run(&cluster.namespace, &object).await;
                        answers.dry_runs.insert(object.kind, result);
                    }
                    Question::UpdateSlot => {
                        answers.has_update_slot =
                            Some(self.update_limiter.try_reserve_slot(resource));
                    }
                    Question::PodPatch(patch) => {
                        let verdict = self.writer.try_pod_patch(&cluster.namespace, &patch).await?;
                        answers.patches.insert((patch.pod, patch.part), verdict);
                    }
                    Question::Namespaces(addresses) => {
                        let (cache, own) = (&self.reader.namespaces, &cluster.namespace);
                        let found = cache.get(&self.reader.client, own, addresses, observed.now);
                        answers.namespaces = Some(found.await);
                    }
                    Question::Admission(next) => {
                        let refusal = self.writer.try_pod(&cluster.namespace, &next).await?;
                        answers.admissions.insert(next.pod.name_any(), refusal.map_or(Ok(()), Err));
                    }
                }
            }
        }
    }

    fn count_action(&self, cluster: &RequestedCluster, action: &Action) {
        let (namespace, name) = (&cluster.namespace, &cluster.name);
        match action {
            Action::Restart(_) => self.metrics.count_restart(namespace, name),
            Action::Reconfig(_) => self.metrics.count_membership_change(namespace, name),
            _ => {}
        }
    }

    /// Updates the cluster's metrics about its quorum, its members, its users and its archive.
    fn record_state(&self, cluster: &RequestedCluster, observed: &Observed, plan: &Plan) {
        let (namespace, name) = (&cluster.namespace, &cluster.name);
        let count = |number: usize| i64::try_from(number).unwrap_or(i64::MAX);
        let (serving, wanted) =
            (count(plan.facts.ensemble.serving.len()), count(cluster.members.len()));
        self.metrics.set_serving_state(
            namespace,
            name,
            plan.facts.ensemble.serves(),
            serving,
            wanted,
        );
        if cluster.is_stopped() || cluster.paused {
            self.metrics.set_quota_use(namespace, name, &BTreeMap::new());
        } else if let Some(percents) = &plan.shared_nodes.quotas.percents {
            self.metrics.set_quota_use(namespace, name, percents);
        }
        let lacks_archiver = cluster.backup.is_some() && plan.archiving.member.is_none();
        let runs = !cluster.is_stopped();
        self.metrics.set_archive_state(
            namespace,
            name,
            observed.life == Life::Restoring,
            lacks_archiver && runs,
        );
        // A stopped ensemble must raise no alert. Nor must one of Apache's that is not adopted yet: its
        // owner's alerts still watch it.
        if !runs || observed.is_adoption_only_planned() {
            self.metrics.clear_serving_state(namespace, name);
        }
    }
}

/// When to reconcile again while something is in progress. None if nothing is.
fn action_delay(plan: &Plan, degraded: bool) -> Option<Duration> {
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
        | Action::PatchPod(_)
        | Action::HandOver(_)
        | Action::Reconfig(_)
        | Action::Restart(_)
        | Action::Wait(_) => POLL_INTERVAL,
    };
    Some(pause)
}

/// When to continue with the logins and the znodes of users. None if the members have them all.
fn users_delay(plan: &Plan, has_written_nodes: bool) -> Option<Duration> {
    if has_written_nodes || plan.users.writes() {
        return Some(POLL_INTERVAL);
    }
    plan.users.is_pending.then_some(SLOW_POLL_INTERVAL)
}

/// When to check the archive again: after a command to a member's archiver (`is_accepted`: it has succeeded),
/// or while the archiver reports neither restorable data nor an error. None at other times.
fn archive_delay(observed: &Observed, plan: &Plan, is_accepted: bool) -> Option<Duration> {
    if !plan.archiving.commands.is_empty() {
        return Some(if is_accepted { POLL_INTERVAL } else { SLOW_POLL_INTERVAL });
    }
    let report = observed.archive(plan.archiving.member.as_ref()?.id)?;
    (report.restorable.is_none() && report.error.is_none()).then_some(SLOW_POLL_INTERVAL)
}
