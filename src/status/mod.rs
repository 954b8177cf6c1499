//! Derives `status` from the observed state.
//!
//! The previous status provides only the cluster id, the transition times of conditions, and the
//! last known data of members that do not answer. After a failure, the other fields stay.

mod access;
mod adoption;
mod archive;
mod certificates;
mod disks;
mod kerberos;
mod problems;
mod progress;
mod stalled;
mod user;
mod warnings;

pub(crate) use archive::{BackupProgress, backup_reason, backup_status};
pub(crate) use user::{quota_warning, user_status};

use crate::crd::RELEASE;
use crate::crd::names::{ANNOTATION_UPDATE, LABEL_ROLE};
use crate::crd::status::{
    Binding, BlockedBy, MemberMode, MemberRole, MemberStatus, UpdateState, UpdateStatus,
    ZooKeeperClusterStatus,
};
use crate::objects::Kind;
use crate::plan::archive::CONDITION as ARCHIVING;
use crate::plan::life::Life;
use crate::plan::observed::Observed;
use crate::plan::ownership::ForeignOwner;
use crate::plan::{
    Action, Facts, Plan, Stage, Update, Waiting, is_ready, pods_with_old_settings,
    runs_newest_template,
};
use crate::reasons::{Explanation, Reason};
use crate::spec::{ClusterMember, InvalidSpec, RequestedCluster, ServerId, role_label};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use problems::{describe_cause, describe_voters_not_serving, worst_problem};
use progress::{STOPPED, progress};
use zk_admin_api::member::MemberState;
use zk_protocol::server_list::Role;

/// The outcome of a reconciliation.
pub(crate) enum Outcome<'a> {
    /// The spec is invalid.
    Invalid(&'a InvalidSpec),
    /// The spec needs a backup that may still be completed.
    Incomplete(&'a InvalidSpec),
    /// Something that the operator has stored cannot be read.
    Unreadable(&'a str),
    /// A read failed, with this message.
    Unobserved(&'a str),
    /// A write failed, with this message.
    Failed(&'a str),
    /// The API server has found an object invalid, with this message. A retry is unlikely to help.
    Refused(&'a str),
    /// The next step was decided.
    Planned(&'a RequestedCluster, &'a Observed, &'a Plan),
    /// The next step was decided after a failure. The failure is still reported, because the step
    /// may fail again.
    Retried(&'a RequestedCluster, &'a Observed, &'a Plan),
}

impl<'a> Outcome<'a> {
    /// The outcome of a pass that has a plan. `keeps_failure` leaves the last failure in the conditions.
    pub(crate) fn of_plan(
        cluster: &'a RequestedCluster,
        observed: &'a Observed,
        plan: &'a Plan,
        keeps_failure: bool,
    ) -> Self {
        if keeps_failure {
            Self::Retried(cluster, observed, plan)
        } else {
            Self::Planned(cluster, observed, plan)
        }
    }

    /// Why the operator does not know the members' state. None if it does.
    pub(crate) fn unobserved_reason(&self) -> Option<Reason> {
        match self {
            Outcome::Invalid(_) | Outcome::Incomplete(_) => Some(Reason::InvalidSpec),
            Outcome::Unreadable(_) => Some(Reason::StoredDataUnreadable),
            Outcome::Unobserved(_) => Some(Reason::ReconcileFailed),
            Outcome::Failed(_)
            | Outcome::Refused(_)
            | Outcome::Planned(..)
            | Outcome::Retried(..) => None,
        }
    }
}

/// Derives the new status from the previous one and the outcome.
pub(crate) fn status(
    previous: Option<&ZooKeeperClusterStatus>,
    generation: Option<i64>,
    now: Timestamp,
    outcome: &Outcome<'_>,
) -> ZooKeeperClusterStatus {
    let mut status = match outcome {
        Outcome::Planned(cluster, observed, plan) | Outcome::Retried(cluster, observed, plan) => {
            observed_fields(cluster, observed, plan)
        }
        Outcome::Invalid(_)
        | Outcome::Incomplete(_)
        | Outcome::Unreadable(_)
        | Outcome::Unobserved(_)
        | Outcome::Failed(_)
        | Outcome::Refused(_) => previous.cloned().unwrap_or_default(),
    };
    // The cluster id is never removed.
    status.cluster_id = previous.and_then(|status| status.cluster_id.clone()).or(status.cluster_id);

    let mut states = match outcome {
        Outcome::Planned(cluster, observed, plan) => evaluate_conditions(cluster, observed, plan),
        Outcome::Retried(cluster, observed, plan) => {
            // The conditions left out here keep their previous values, which report the failure.
            let mut states = evaluate_conditions(cluster, observed, plan);
            states
                .retain(|state| !matches!(state.type_, "Ready" | "Degraded" | stalled::CONDITION));
            states
        }
        Outcome::Invalid(error) | Outcome::Incomplete(error) => {
            let sentence = error.to_string();
            vec![
                condition_state("Ready", false, Reason::InvalidSpec.with(&sentence)),
                condition_state(
                    "Progressing",
                    false,
                    Reason::InvalidSpec
                        .with("the ensemble is not changed until the spec is corrected"),
                ),
                condition_state("Degraded", true, Reason::InvalidSpec.with(&sentence)),
            ]
        }
        Outcome::Unreadable(sentence)
        | Outcome::Unobserved(sentence)
        | Outcome::Failed(sentence)
        | Outcome::Refused(sentence) => {
            let reason = outcome.unobserved_reason().unwrap_or(Reason::ReconcileFailed);
            vec![
                // The members may serve all the same.
                condition_state("Ready", None, reason.with(*sentence)),
                condition_state("Degraded", true, reason.with(*sentence)),
            ]
        }
    };
    states.extend(
        stalled::by_spec(outcome, previous)
            .map(|cause| condition_state(stalled::CONDITION, true, cause)),
    );
    if let Some(reason) = outcome.unobserved_reason() {
        let message =
            "the operator neither checks nor replaces the archiver: see the condition Degraded";
        states.push(condition_state(ARCHIVING, None, reason.with(message)));
        // A lost quorum stays reported, because its time identifies the loss in a recovery.
        if previous.and_then(|status| status.false_since("QuorumAvailable")).is_none() {
            let message = "the operator does not check the members: see the condition Degraded";
            states.push(condition_state("QuorumAvailable", None, reason.with(message)));
        }
    }

    // A failed reconciliation has not checked this generation, so the old one stays. Otherwise
    // `kubectl wait` would accept an outdated Ready.
    status.observed_generation = match outcome {
        Outcome::Unobserved(_) | Outcome::Failed(_) | Outcome::Retried(..) => {
            previous.and_then(|status| status.observed_generation)
        }
        Outcome::Invalid(_)
        | Outcome::Incomplete(_)
        | Outcome::Unreadable(_)
        | Outcome::Refused(_)
        | Outcome::Planned(..) => generation,
    };

    let is_stalled = states.iter().any(|state| state.type_ == stalled::CONDITION);
    let mut conditions = merge_conditions(previous, states, generation, now);
    // By the convention of kstatus, it exists only while it is True.
    conditions.retain(|condition| condition.type_ != stalled::CONDITION || is_stalled);
    conditions.retain(|condition| condition.type_ != ARCHIVING || status.backup.is_some());
    status.conditions = Some(conditions);
    status
}

/// Whether the last reconciliation failed.
pub(crate) fn has_failed(status: Option<&ZooKeeperClusterStatus>) -> bool {
    let conditions = status.and_then(|status| status.conditions.as_ref());
    conditions.into_iter().flatten().any(|condition| {
        (condition.type_.as_str(), condition.reason.as_str())
            == ("Degraded", Reason::ReconcileFailed.name())
    })
}

/// Whether a new status is worth writing. Zxids and their times alone are not: they change with
/// every transaction. Neither are small changes of the number of clients, or of times that advance.
pub(crate) fn is_worth_writing(
    old: Option<&ZooKeeperClusterStatus>,
    new: &ZooKeeperClusterStatus,
    now: Timestamp,
) -> bool {
    let is_similar = |old: i32, new: i32| old < 2 * new && new < 2 * old || old == new;
    let old_clients = old.and_then(|old| old.plaintext_clients);
    let similar_clients =
        old_clients.filter(|old| new.plaintext_clients.is_some_and(|new| is_similar(*old, new)));

    let stable_fields = |status: &ZooKeeperClusterStatus| {
        let mut status = status.clone();
        status.plaintext_clients = similar_clients.or(status.plaintext_clients);
        (status.undo_from, status.disk_full_at) = (None, None);
        if let Some(archive) = &mut status.backup {
            (archive.restorable_to, archive.last_zxid) = (None, None);
        }
        for member in status.members.iter_mut().flatten() {
            member.zxid = None;
            member.last_seen = None;
        }
        status
    };
    old.is_none_or(|old| {
        stable_fields(old) != stable_fields(new) || has_outdated_times(old, new, now)
    })
}

/// Whether a time that advances by itself has moved so far that the stored one would mislead.
fn has_outdated_times(
    old: &ZooKeeperClusterStatus,
    new: &ZooKeeperClusterStatus,
    now: Timestamp,
) -> bool {
    const TOLERANCE: SignedDuration = SignedDuration::from_hours(1);
    // The distance from now. An unset time counts as now.
    let offset = |time: &Option<Time>| time.as_ref().map_or(now, |time| time.0).duration_since(now);
    let change = |old: &_, new: &_| (offset(old) - offset(new)).abs();
    let archive_grew = old.backup.as_ref().zip(new.backup.as_ref()).is_some_and(|(old, new)| {
        old.last_zxid != new.last_zxid && change(&old.restorable_to, &new.restorable_to) > TOLERANCE
    });
    // While a cluster is not ready, `lastSeen` shows how long a member has been silent. So it has to stay
    // current for the members that answer.
    let last_answer = |status: &ZooKeeperClusterStatus| {
        status.members.iter().flatten().filter_map(|member| member.last_seen.clone()).max()
    };
    let has_answered = new.false_since("Ready").is_some()
        && change(&last_answer(old), &last_answer(new)) > SignedDuration::from_secs(15);
    archive_grew
        || has_answered
        || (old.undo_from.is_none() && new.undo_from.is_some())
        || change(&old.undo_from, &new.undo_from) > TOLERANCE
        || change(&old.disk_full_at, &new.disk_full_at)
            > TOLERANCE.max(offset(&new.disk_full_at) / 2)
}

/// A condition without its transition time and generation.
struct ConditionState {
    type_: &'static str,
    /// `None` if it is unknown.
    status: Option<bool>,
    explanation: Explanation,
}

/// `status` is true, false, or `None` for Unknown.
fn condition_state(
    type_: &'static str,
    status: impl Into<Option<bool>>,
    explanation: Explanation,
) -> ConditionState {
    ConditionState { type_, status: status.into(), explanation }
}

/// The status without its conditions and its observed generation.
fn observed_fields(
    cluster: &RequestedCluster,
    observed: &Observed,
    plan: &Plan,
) -> ZooKeeperClusterStatus {
    let name_of = |id: ServerId| cluster.member_with_id(id).map(|member| member.pod);
    let leader_report = plan.facts.ensemble.leader.and_then(|id| observed.report(id));
    let count = |number: usize| i32::try_from(number).unwrap_or(i32::MAX);
    let members = all_members(cluster, &plan.facts);
    let count_pods = |role: Role, holds: &dyn Fn(&ClusterMember) -> bool| {
        let all = members
            .iter()
            .filter(|member| member.role == role && observed.pods.contains_key(&member.pod));
        Some(count(all.filter(|member| holds(member)).count()))
    };
    let is_updated = |member: &ClusterMember| {
        !plan.facts.is_stale(member)
            && plan.facts.in_place.iter().all(|update| update.member != *member)
    };
    let voters = &plan.facts.ensemble.voters;
    let ready_voters = voters.iter().filter(|id| serves(cluster, observed, &plan.facts, **id));
    ZooKeeperClusterStatus {
        ready_replicas: Some(count(ready_voters.count())),
        replicas: match plan.facts.ensemble.membership {
            Some(_) => Some(count(voters.len())),
            None => count_pods(Role::Participant, &|_| true),
        },
        updated_replicas: count_pods(Role::Participant, &is_updated),
        observers: count_pods(Role::Observer, &|_| true),
        ready_observers: count_pods(Role::Observer, &|member| {
            serves(cluster, observed, &plan.facts, member.id)
        }),
        updated_observers: count_pods(Role::Observer, &is_updated),
        selector: Some(format!(
            "{},{LABEL_ROLE}={}",
            cluster.selector(),
            role_label(Role::Participant)
        )),
        leader: plan.facts.ensemble.leader.and_then(name_of),
        version: oldest_version(observed),
        members: Some(
            members.iter().map(|member| member_status(observed, &plan.facts, member)).collect(),
        ),
        client_endpoint: Some(plan.facts.effective.client_endpoint()),
        kerberos_principals: kerberos::principals(observed, &plan.facts),
        plaintext_clients: plaintext_clients(observed, &plan.facts),
        binding: observed
            .objects
            .contains(Kind::BindingSecret)
            .then(|| Binding { name: Kind::BindingSecret.name(&cluster.name) }),
        config_version: leader_report.map(|report| report.config_version.to_string()),
        cluster_id: observed.life.has_formed().then(|| cluster.cluster_id.clone()),
        undo_from: disks::undo_from(observed, &plan.facts),
        disk_full_at: disks::full_at(observed, &plan.facts),
        backup: cluster.backup.is_some().then(|| archive::archive_status(cluster, observed, plan)),
        restored_from: archive::restored_from(cluster, observed),
        adoption: plan.adoption.clone(),
        update: plan
            .facts
            .update
            .as_ref()
            .map(|update| update_status(cluster, &plan.facts, update)),
        warnings: Some(warnings::warnings(cluster, observed, plan)).filter(|all| !all.is_empty()),
        blocked_by: (!plan.blocked_by.is_empty()).then(|| {
            plan.blocked_by
                .iter()
                .map(|failed| BlockedBy {
                    predicate: failed.predicate.name().to_owned(),
                    message: failed.message.clone(),
                })
                .collect()
        }),
        ..ZooKeeperClusterStatus::default()
    }
}

/// `status.update`: the state of the pods' update to this release of the operator. The message does not name
/// the clusters that it waits for, because their progress would then rewrite this status.
fn update_status(cluster: &RequestedCluster, facts: &Facts, update: &Update) -> UpdateStatus {
    let what = match &update.images {
        Some((old, new)) => format!("the members' image changes from {old} to {new}"),
        None => "the members' pod template or zoo.cfg changes".to_owned(),
    };
    let (state, message) = match update.stage {
        Stage::Waiting => (UpdateState::Waiting, format!("{what}. {}", update_conditions(cluster))),
        Stage::Held if cluster.loses_data_in_restart() => (
            UpdateState::Held,
            format!(
                "{what}, and a restart would lose the data. To keep the data, set spec.replicas \
                 to 3. To let the next pod run the new release, annotate the resource with \
                 {ANNOTATION_UPDATE}={RELEASE}"
            ),
        ),
        Stage::Held => (
            UpdateState::Held,
            format!(
                "{what}. To allow the update, annotate the resource with \
                 {ANNOTATION_UPDATE}={RELEASE}"
            ),
        ),
        Stage::Unsupported => {
            (UpdateState::Held, facts.unsupported.as_ref().map_or(what, ToString::to_string))
        }
        Stage::RollingOut => {
            (UpdateState::RollingOut, "the members are being restarted one at a time".to_owned())
        }
    };
    UpdateStatus { state, release: RELEASE.to_owned(), message }
}

/// What an automatic update waits for.
fn update_conditions(cluster: &RequestedCluster) -> String {
    let windows = cluster.spec.maintenance_windows.as_ref().filter(|windows| !windows.is_empty());
    let wave = cluster.spec.update_wave.filter(|wave| *wave > 0);
    let sentences = [
        windows.map(|_| "The update begins only in one of spec.maintenanceWindows".to_owned()),
        wave.map(|wave| format!("All clusters whose updateWave is below {wave} are updated first")),
        Some(format!(
            "At most {} clusters are updated at the same time, and no other update starts while one of \
             them is Degraded. To begin now, annotate the resource with {ANNOTATION_UPDATE}={RELEASE}",
            cluster.settings.max_concurrent_updates
        )),
    ];
    Vec::from_iter(sentences.into_iter().flatten()).join(". ")
}

/// The members that the spec asks for, and those that are not removed yet.
fn all_members(cluster: &RequestedCluster, facts: &Facts) -> Vec<ClusterMember> {
    let mut all = cluster.members.clone();
    all.extend(facts.roster.members.iter().cloned());
    all.extend(facts.roster.server_list.iter().map(|(member, _)| member.clone()));
    all.sort_by_key(|member| member.id);
    all.dedup();
    all
}

/// Whether the member serves in the ensemble, and also passes its readiness probe.
fn serves(cluster: &RequestedCluster, observed: &Observed, facts: &Facts, id: ServerId) -> bool {
    facts.ensemble.serving.contains(&id)
        && cluster.member_with_id(id).is_some_and(|member| is_ready(observed, &member.pod))
}

/// The number of serving members and of all members that the spec asks for.
fn count_serving(cluster: &RequestedCluster, observed: &Observed, facts: &Facts) -> (usize, usize) {
    let members = &cluster.members;
    let ready = members.iter().filter(|member| serves(cluster, observed, facts, member.id));
    (ready.count(), members.len())
}

/// The members that do not serve, in parentheses. The rest of the message may be about others.
fn list_not_serving(cluster: &RequestedCluster, observed: &Observed, facts: &Facts) -> String {
    let members = cluster.members.iter();
    let absent: Vec<&str> = members
        .filter(|member| !serves(cluster, observed, facts, member.id))
        .map(|member| member.pod.as_str())
        .collect();
    match absent.as_slice() {
        [] => String::new(),
        [one] => format!(" ({one} does not)"),
        more => format!(" ({} do not)", more.join(", ")),
    }
}

/// The member's entry in the last status.
fn last_known<'a>(observed: &'a Observed, member: &ClusterMember) -> Option<&'a MemberStatus> {
    let members = observed.status.as_ref()?.members.as_ref()?;
    members.iter().find(|known| known.pod == member.pod)
}

/// The member's entry in `status.members`.
fn member_status(observed: &Observed, facts: &Facts, member: &ClusterMember) -> MemberStatus {
    let report = observed.report(member.id);
    let known = last_known(observed, member);
    let role = match &facts.ensemble.membership {
        Some(membership) => membership.roles.get(&member.id).copied(),
        None => Some(report.and_then(|report| report.role.known()).unwrap_or(member.role)),
    };
    let node =
        if facts.effective.is_stopped() { None } else { observed.node_of(&member.pod).cloned() };
    MemberStatus {
        pod: member.pod.clone(),
        id: i32::from(member.id.0),
        role: match role {
            Some(Role::Participant) => MemberRole::Voter,
            Some(Role::Observer) => MemberRole::Observer,
            None => MemberRole::Joining,
        },
        mode: match report.and_then(|report| report.state.known()) {
            Some(MemberState::Leading | MemberState::Standalone) => MemberMode::Leading,
            Some(MemberState::Following) => MemberMode::Following,
            Some(MemberState::Observing) => MemberMode::Observing,
            Some(MemberState::Looking) => MemberMode::Looking,
            Some(MemberState::Starting) => MemberMode::Starting,
            None => MemberMode::Unknown,
        },
        zone: node.as_ref().and_then(|node| observed.zones.get(node)?.clone()),
        node,
        // The last known values show what is lost with a member that no longer answers.
        zxid: report.map_or_else(
            || known.and_then(|known| known.zxid.clone()),
            |report| Some(report.last_zxid.to_string()),
        ),
        last_seen: report.map_or_else(
            || known.and_then(|known| known.last_seen.clone()),
            |_| Some(Time(whole_seconds(observed.now))),
        ),
        version: report.map(|report| report.version.clone()),
        client_address: facts.client_addresses.get(&member.id).cloned(),
    }
}

/// The number of clients without TLS. Without a report of each member, the last known number.
fn plaintext_clients(observed: &Observed, facts: &Facts) -> Option<i32> {
    let count = |member: &ClusterMember| {
        let report = observed.report(member.id)?;
        i32::try_from(report.plaintext_clients).ok()
    };
    let counts: Option<Vec<i32>> = facts.roster.members.iter().map(count).collect();
    match counts {
        Some(counts) => Some(counts.into_iter().fold(0, i32::saturating_add)),
        None => observed.status.as_ref()?.plaintext_clients,
    }
}

/// The oldest version among the serving members, compared by the numbers in it.
fn oldest_version(observed: &Observed) -> Option<String> {
    let numbers = |version: &str| -> Vec<u64> {
        version.split(|c: char| !c.is_ascii_digit()).filter_map(|part| part.parse().ok()).collect()
    };
    observed
        .reports
        .values()
        .flatten()
        .filter(|report| report.serving)
        .map(|report| report.version.clone())
        .min_by_key(|version| numbers(version))
}

/// All conditions of a cluster that was observed and has a plan. `Ready` needs all members to serve, no
/// problem, and no pending change other than of certificates.
fn evaluate_conditions(
    cluster: &RequestedCluster,
    observed: &Observed,
    plan: &Plan,
) -> Vec<ConditionState> {
    let (serving, wanted) = count_serving(cluster, observed, &plan.facts);
    let degraded = worst_problem(cluster, observed, plan);
    let mut progress = match &plan.action {
        Action::Wait(Waiting::Members(pods)) if observed.life == Life::Restoring => {
            let pods = pods.join(", ");
            Reason::Restoring.with(format!(
                "{pods} reads the archive and restores its data; then the other members join"
            ))
        }
        _ => progress(plan),
    };
    let waits = |member: &&ClusterMember| {
        observed.pods.get(&member.pod).is_some_and(|pod| problems::may_get_scheduled(observed, pod))
    };
    if let Some(member) = plan.facts.roster.members.iter().find(waits)
        && let Some(cause) = problems::describe_cause(observed, &plan.facts, member)
    {
        progress.message += &format!(". {cause}");
    }

    let is_progressing =
        !matches!(plan.action, Action::Nothing | Action::Paused | Action::Wait(Waiting::Person));
    let is_steady = match plan.action {
        Action::Nothing | Action::Wait(Waiting::Certificates(_)) => true,
        Action::Paused => {
            runs_newest_template(observed, &plan.facts)
                && pods_with_old_settings(observed, &plan.facts).is_empty()
                && plan.facts.membership_changes.is_empty()
                && (!cluster.is_stopped() || observed.pods.is_empty())
        }
        _ => false,
    };
    let is_ready = is_steady && serving == wanted && degraded.is_none();
    let count = format!("{serving} of {wanted} members serve");
    let readiness = match &degraded {
        Some(problem) => problem.clone(),
        None if is_ready && cluster.is_stopped() => Reason::Stopped.with(STOPPED),
        None if is_ready => Reason::AllMembersServing.with(count),
        None => {
            let others = list_not_serving(cluster, observed, &plan.facts);
            let causes = cluster
                .members
                .iter()
                .filter_map(|member| describe_cause(observed, &plan.facts, member));
            let causes: String = causes.take(3).map(|cause| format!("; {cause}")).collect();
            progress.reason.with(format!("{count}{others}: {}{causes}", progress.message))
        }
    };

    let stalled = stalled::cause(observed, plan, degraded.as_ref());
    // With the following problems the ensemble still serves its clients. They set `Degraded`, but are added
    // only here, so that they affect neither `Ready` nor `Stalled`.
    let degraded = degraded
        .or_else(|| archive::problem(cluster, observed, plan))
        .or_else(|| access::undecided(observed, &plan.facts));
    let as_expected = || Reason::AsExpected.with("no action is needed");
    let mut conditions = vec![
        condition_state("Ready", is_ready, readiness),
        condition_state("Progressing", is_progressing, progress),
        condition_state("Degraded", degraded.is_some(), degraded.unwrap_or_else(as_expected)),
        quorum_condition(cluster, observed, &plan.facts),
        if cluster.paused {
            condition_state(
                "Paused",
                true,
                Reason::PausedBySpec.with("spec.paused is set: the operator changes nothing"),
            )
        } else {
            condition_state("Paused", false, Reason::NotPaused.with("the operator applies changes"))
        },
    ];
    conditions.extend(stalled.map(|cause| condition_state(stalled::CONDITION, true, cause)));
    if cluster.backup.is_some() {
        conditions.push(archive::condition(cluster, observed, plan));
    }
    conditions
}

/// The condition `QuorumAvailable`. The first case that applies decides: a stopped cluster, then evidence of
/// a quorum from strongest to weakest, then reasons why the operator cannot know. If no case applies, there
/// is no quorum.
fn quorum_condition(
    cluster: &RequestedCluster,
    observed: &Observed,
    facts: &Facts,
) -> ConditionState {
    let ensemble = &facts.ensemble;
    let (synced, voters, majority) =
        (ensemble.synced_voters.len(), ensemble.voters.len(), ensemble.majority());
    if cluster.is_stopped() && !ensemble.serves() {
        return condition_state(
            "QuorumAvailable",
            false,
            Reason::Stopped.with("spec.replicas is 0"),
        );
    }
    if ensemble.has_quorum() {
        let leader = ensemble
            .leader
            .and_then(|id| cluster.member_with_id(id))
            .map_or("the leader".to_owned(), |member| member.pod);
        return condition_state(
            "QuorumAvailable",
            true,
            Reason::SyncedMajority.with(format!(
                "{leader} leads, and at least {majority} of {voters} voters serve in sync"
            )),
        );
    }
    if ensemble.has_quorum_with_terminating {
        return condition_state(
            "QuorumAvailable",
            true,
            Reason::SyncedMajority.with(format!(
                "at least {majority} of {voters} voters serve in sync, including members whose pods are being \
                 deleted. These members stop soon"
            )));
    }
    if ensemble.serves() {
        return condition_state(
            "QuorumAvailable",
            true,
            Reason::ReadyMajority.with(format!(
                "{} of {voters} voters pass their readiness probes, so there is a quorum, but the operator \
                 cannot connect to any voter",
                ensemble.ready_by_probe.len()
            )));
    }
    // The members of an orphaned StatefulSet may still serve.
    if observed.foreign.get(&Kind::StatefulSet(Role::Participant)) == Some(&ForeignOwner::Removed) {
        let message = format!(
            "the operator does not check the pods of StatefulSet {}, because this cluster does not own it",
            cluster.name
        );
        return condition_state("QuorumAvailable", None, Reason::NameConflict.with(message));
    }
    if observed.is_adoption_only_planned() && observed.reports.values().any(Result::is_err) {
        let message = "the operator can't read the state of each of the source's members";
        return condition_state("QuorumAvailable", None, Reason::AdoptionRefused.with(message));
    }
    let reason = match (ensemble.leader, observed.life) {
        (Some(_), _) => Reason::NoSyncedMajority,
        (None, Life::Formed) if observed.was_stopped() => Reason::Stopped,
        (None, Life::Formed) => Reason::NoLeader,
        (None, Life::New | Life::Restoring | Life::OnOlderVolumes) => Reason::FirstQuorumPending,
    };
    condition_state(
        "QuorumAvailable",
        false,
        reason.with(format!(
            "{synced} of {voters} voters serve in sync, {majority} are needed. {}",
            describe_voters_not_serving(cluster, observed, facts).join("; ")
        )),
    )
}

/// A condition with this reason and message. Its transition time changes only with its status.
fn single_condition(
    old: Option<&[Condition]>,
    type_: &str,
    is_true: impl Into<Option<bool>>,
    (reason, message): (&str, &str),
    generation: Option<i64>,
    now: Timestamp,
) -> Condition {
    let status = match is_true.into() {
        Some(true) => "True",
        Some(false) => "False",
        None => "Unknown",
    };
    let same = old.into_iter().flatten().find(|old| old.type_ == type_ && old.status == status);
    Condition {
        type_: type_.to_owned(),
        status: status.to_owned(),
        reason: reason.to_owned(),
        message: message.to_owned(),
        observed_generation: generation,
        last_transition_time: same.map_or(stored_time(now), |old| old.last_transition_time.clone()),
    }
}

/// The previous conditions, with each of `states` replacing the one of its type or being appended. The
/// others stay unchanged.
fn merge_conditions(
    previous: Option<&ZooKeeperClusterStatus>,
    states: Vec<ConditionState>,
    generation: Option<i64>,
    now: Timestamp,
) -> Vec<Condition> {
    let mut conditions = previous.and_then(|status| status.conditions.clone()).unwrap_or_default();
    for state in states {
        let old = conditions.iter().position(|condition| condition.type_ == state.type_);
        let why = (state.explanation.reason.name(), state.explanation.message.as_str());
        let new =
            single_condition(Some(&conditions), state.type_, state.status, why, generation, now);
        match old {
            Some(index) => conditions[index] = new,
            None => conditions.push(new),
        }
    }
    conditions
}

/// Rounds down to a whole second. The API server stores whole seconds, so fractions would always look
/// like a change.
fn whole_seconds(now: Timestamp) -> Timestamp {
    Timestamp::from_second(now.as_second()).unwrap_or(now)
}

fn stored_time(time: Timestamp) -> Time {
    Time(whole_seconds(time))
}

/// The beginning of a period, rounded up so that the stored time is within the period.
fn earliest_time(time: Timestamp) -> Time {
    let later = time.checked_add(SignedDuration::from_millis(999));
    Time(whole_seconds(later.unwrap_or(time)))
}
