//! Decides the next step: `plan` turns one observation into one `Action`, and the writes beside it.
//!
//! It is pure and keeps no state, so an operator that is killed at any step continues after its
//! restart. Riskier steps come later: objects are written first, then volumes grow, then members
//! are restarted, and the ensemble's size changes last. `restart_permit` checks the quorum before
//! each restart.

pub(crate) mod addresses;
pub(crate) mod admission;
pub(crate) mod adoption;
pub mod archive;
pub(crate) mod bootstrap;
pub mod certificates;
pub(crate) mod client_certificate;
pub(crate) mod defaults;
pub(crate) mod drift;
pub(crate) mod in_place;
mod inherited_certificates;
pub mod membership;
mod memory;
mod network;
pub mod observed;
pub(crate) mod own_objects;
pub(crate) mod ownership;
mod protection;
pub(crate) mod questions;
pub(crate) mod quorum;
pub(crate) mod recovery;
pub(crate) mod restart_permit;
pub(crate) mod retention;
pub(crate) mod rollout;
pub mod scale;
pub(crate) mod sealed_credentials;
pub(crate) mod secrets;
pub mod shared_nodes;
pub(crate) mod shared_users;
pub(crate) mod stale;
pub(crate) mod storage;
mod teams;
pub mod tenants;
pub(crate) mod update;
pub(crate) mod users;
pub(crate) mod version;
mod writes;

pub(crate) use certificates::CertificateChange;
pub(crate) use membership::Roster;
pub(crate) use observed::Observed;
pub(crate) use retention::{ClaimAction, ClaimChange};
pub(crate) use rollout::{FailedPredicate, HandOver, Restart};
pub(crate) use scale::Reconfig;
pub(crate) use stale::RestartReason;
pub(crate) use update::{Stage, Update};
pub(crate) use users::CredentialChange;
pub use writes::Write;

use crate::certificates::MEMBER_NAME;
use crate::crd::adoption::AdoptionStatus;
use crate::crd::spec::{Retention, ServiceType};
use crate::objects::{
    BuildContext, DesiredObject, Kind, RenderedConfig, desired_objects, expand_placeholders,
};
use crate::reasons::Predicate;
use crate::spec::{
    ClusterMember, EffectiveCluster, Keytab, ROLES, RequestedCluster, ServerId, ValidCluster,
    parse_restore,
};
use adoption::{Adoption, SourcePatch};
use client_certificate::{ProvidedCertificate, UnavailableCertificate};
use in_place::{PodPatch, PodUpdate};
use inherited_certificates::InheritedCertificates;
use k8s_openapi::jiff::Timestamp;
use observed::SuperuserPassword;
use ownership::ForeignObject;
use questions::{Answers, Question};
use quorum::Ensemble;
use recovery::{Loss, Recovery};
use restart_permit::RestartContext;
use secrets::UnavailablePassword;
use shared_nodes::SharedNodes;
use std::collections::BTreeMap;
use std::net::Ipv6Addr;
use zk_admin_api::member::ProtectionLevel;
use zk_protocol::server_list::Role;

/// The next step.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Action {
    /// The cluster is as the spec asks.
    Nothing,
    /// `spec.paused` is set, and no write is due that protects data.
    Paused,
    /// Generate the superuser's password and store it in a Secret.
    GenerateSuperuserPassword,
    /// Renew certificates or their authorities.
    ChangeCertificates(CertificateChange),
    /// Issue passwords and certificates for users.
    IssueCredentials(CredentialChange),
    /// Create, update or delete these objects.
    Apply(Vec<DesiredObject>),
    /// Change objects of an adoption's source.
    PatchSource(Vec<SourcePatch>),
    /// Commit transactions that change no node, through the member at this address.
    PadHistory(String),
    /// Change the metadata of volume claims, expand them, or delete them.
    ChangeClaims(Vec<ClaimChange>),
    /// Delete a StatefulSet without its pods, so that it can be created again with this body.
    RecreateStatefulSet(DesiredObject),
    /// Create a pod and its claims in place of the StatefulSet controller.
    CreatePod(Box<admission::NextPod>),
    /// Change a running pod.
    PatchPod(PodPatch),
    /// Ask the leader to hand over before it is restarted or changed.
    HandOver(HandOver),
    /// Change the ensemble's membership.
    Reconfig(Reconfig),
    /// Delete a member's pod, so that it is created from the newest template.
    Restart(Restart),
    /// Do nothing until something else has happened.
    Wait(Waiting),
}

impl Action {
    /// Whether the action sends requests, which may fail.
    pub(crate) fn writes(&self) -> bool {
        !matches!(self, Self::Nothing | Self::Paused | Self::Wait(_))
    }
}

/// What the next step waits for.
#[derive(Clone, Debug, Eq, PartialEq)]
pub(crate) enum Waiting {
    /// Foreign objects have names that the cluster needs.
    ForeignObjects,
    /// An adoption needs a person's decision.
    Person,
    /// These managers of an adoption's source have to be stopped.
    Managers(Vec<String>),
    /// The Services have to stop sending clients to this pod, which runs Apache's server.
    Drain(String),
    /// The StatefulSet controller has to process the newest StatefulSet.
    StatefulSetNotObserved,
    /// An ensemble that never had a quorum bootstraps with another size once its old pods are gone.
    Rebootstrap,
    /// These pods have to stop.
    Stop(Vec<String>),
    /// These pods have to apply the newest settings.
    Settings(Vec<String>),
    /// These running pods have to get their new resources or metadata.
    InPlace(Vec<String>),
    /// The kubelet has to resize this pod, which otherwise restarts at the deadline.
    Resize { pod: String, problem: Option<String>, deadline: Timestamp },
    /// These pods have to serve.
    Members(Vec<String>),
    /// The failed predicates have to pass before the next restart.
    Rollout,
    /// These pods have to be in sync, or the failed predicates have to pass.
    Membership(Vec<String>),
    /// These pods have to read the newest certificates.
    Certificates(Vec<String>),
    /// These passwords have to be in the Secrets that the spec names.
    Secrets(Vec<UnavailablePassword>),
    /// The certificate for connections of clients has to be in this Secret.
    ClientCertificate(String),
    /// A usable keytab in the Secret with this name.
    Keytab(String),
}

/// The result of [`plan`].
pub(crate) enum Decision {
    /// Plan again, with the answers to these questions.
    Ask(Vec<Question>),
    /// Carry out this plan.
    Act(Box<Plan>),
}

/// All writes of a pass, and what explains them.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// The settings that take effect now.
    pub effective: EffectiveCluster,
    /// The next step.
    pub action: Action,
    /// The member that the action restarts, or prepares for its restart.
    pub restarting: Option<ServerId>,
    /// The member that archives, and the commands that are sent beside the action.
    pub archiving: archive::Archiving,
    /// The changes of logins that are written beside the action.
    pub users: users::UsersRefresh,
    /// The znodes of ZooKeeperUsers that are written beside the action.
    pub shared_nodes: SharedNodes,
    /// The answers that the plan is based on.
    pub answers: Answers,
    /// Why no (other) member may be restarted or changed now.
    pub blocked_by: Vec<FailedPredicate>,
    /// The pods that need a restart, each with the reason.
    pub stale: Vec<(String, RestartReason)>,
    /// The outdated pods that need none.
    pub in_place: Vec<PodUpdate>,
    /// Why the spec's memory limit is not applied.
    pub low_memory_limit: Option<String>,
    /// The ensemble, from its members' reports.
    pub ensemble: Ensemble,
    /// The members that get or keep a pod.
    pub roster: Roster,
    /// The membership changes that are left, in order.
    pub membership_changes: Vec<(ClusterMember, scale::Change)>,
    /// The zoo.cfg and the pod template to write.
    pub rendered: RenderedConfig,
    /// The pending or running update of the pods to this release of the operator.
    pub update: Option<Update>,
    /// The requested version, if it may not follow the running one.
    pub unsupported: Option<version::UnsupportedVersion>,
    /// The bound volume claims that differ from the spec.
    pub differing_claims: Vec<storage::DifferingClaim>,
    /// The pods whose volumes are to be replaced.
    pub replaced: Vec<String>,
    /// Passwords that are missing in the Secrets that the spec names, or invalid.
    pub unavailable_passwords: Vec<UnavailablePassword>,
    /// The certificate for connections of clients. None: the operator issues it.
    pub client_certificate: Option<Result<ProvidedCertificate, UnavailableCertificate>>,
    /// The other certificates of an adopted ensemble, or why they can't be used.
    pub inherited_certificates: Vec<Result<InheritedCertificates, String>>,
    /// The keytab for the members.
    pub keytab: Option<Keytab>,
    /// What a recovery of the lost quorum would lose.
    pub loss: Option<Loss>,
    /// Foreign objects whose names the cluster needs.
    pub foreign: Vec<ForeignObject>,
    /// The goal of a change between plaintext and TLS. None if there is no such change.
    pub peer_tls_goal: Option<ProtectionLevel>,
    /// The last recovery of a lost quorum, running or complete.
    pub recovery: Option<Recovery>,
    /// The address of each member for clients outside Kubernetes.
    pub client_addresses: BTreeMap<ServerId, String>,
    /// The state of `spec.adopt`.
    pub adoption: Option<AdoptionStatus>,
}

impl Plan {
    /// Whether the member's pod needs a restart.
    pub(crate) fn is_stale(&self, member: &ClusterMember) -> bool {
        self.stale.iter().any(|(pod, _)| *pod == member.pod)
    }

    /// Why certificates from others' Secrets can't be used. Each message tells a person what to do.
    pub(crate) fn certificate_problems(&self) -> impl Iterator<Item = &String> {
        let for_clients = match &self.client_certificate {
            Some(Err(UnavailableCertificate::Problem(problem))) => Some(problem),
            _ => None,
        };
        let inherited = self.inherited_certificates.iter();
        for_clients.into_iter().chain(inherited.filter_map(|found| found.as_ref().err()))
    }

    /// The first claim that is too small, cannot grow, and is not replaced.
    pub(crate) fn not_expandable(&self) -> Option<&storage::DifferingClaim> {
        self.kept_claims().find(|claim| claim.difference == storage::Difference::NotExpandable)
    }

    /// The claims that differ from the spec, and are neither expanded nor replaced.
    pub(crate) fn kept_claims(&self) -> impl Iterator<Item = &storage::DifferingClaim> {
        self.differing_claims.iter().filter(|claim| {
            claim.difference != storage::Difference::Expandable
                && !self.replaced.contains(&claim.member.pod)
        })
    }
}

/// Decides the next step.
pub(crate) fn plan(
    requested: &RequestedCluster,
    observed: &Observed,
    answers: &Answers,
) -> Decision {
    let draft = draft(requested, observed, answers);
    let questions = questions::open_questions(observed, &draft);
    if questions.is_empty() { Decision::Act(Box::new(draft)) } else { Decision::Ask(questions) }
}

/// The plan if no open question changes it.
fn draft(requested: &RequestedCluster, observed: &Observed, answers: &Answers) -> Plan {
    let unsupported = version::unsupported(requested, observed);
    let ensemble = Ensemble::from_reports(requested, observed);
    let roster = Roster::new(requested, observed, &ensemble, None);
    let shared_nodes = SharedNodes::plan(requested, observed);
    let mut effective =
        effective(requested, observed, &ensemble, &roster, &shared_nodes, unsupported.as_ref());
    let low_memory_limit = memory::hold_low_limits(&mut effective, observed);
    let reported = observed.reports.values().flatten().filter_map(|report| report.peer_tls.known());
    // Apache's members do not report their level.
    let changes_tls = !requested.constraints.may_run_apache
        && reported.chain([effective.peer_tls]).any(|tls| tls != requested.peer_tls);

    let loss = recovery::loss(requested, observed, &ensemble);
    let recovery = recovery::recovery(requested, observed, &ensemble, loss.as_ref());
    let size_changes = match &ensemble.membership {
        Some(committed) if !requested.is_stopped() => scale::pending_changes(requested, committed),
        _ => Vec::new(),
    };
    let membership_changes =
        addresses::address_changes(requested, observed, &ensemble).chain(size_changes).collect();

    let differing_claims = storage::differing_claims(requested, observed);
    let replaced = storage::replaced_pods(requested, observed, &ensemble, &differing_claims);
    let stale::OutdatedPods { stale, in_place } = stale::outdated_pods(
        requested,
        answers,
        &roster,
        observed,
        &ensemble,
        recovery.as_ref(),
        &replaced,
    );
    let (rendered, update) =
        update::choose(requested, &effective, observed, answers, unsupported.as_ref());

    let mut plan = Plan {
        action: Action::Nothing,
        restarting: None,
        adoption: None,
        archiving: archive::plan(requested, observed, &ensemble),
        users: users::UsersRefresh::default(),
        shared_nodes,
        answers: answers.clone(),
        blocked_by: Vec::new(),
        client_addresses: client_addresses(&effective, observed, &roster),
        differing_claims,
        replaced,
        unavailable_passwords: secrets::unavailable_passwords(requested, observed),
        client_certificate: client_certificate::find(requested, observed),
        inherited_certificates: inherited_certificates::find(requested, observed),
        keytab: secrets::keytab(observed),
        foreign: ownership::foreign(requested, observed),
        stale,
        in_place,
        low_memory_limit,
        ensemble,
        roster,
        membership_changes,
        rendered,
        update,
        unsupported,
        loss,
        recovery,
        peer_tls_goal: changes_tls.then_some(requested.peer_tls),
        effective,
    };

    let adoption = Adoption::new(requested, observed);
    plan.adoption = adoption.map(|adoption| adoption.status(&plan));
    let mut next = decide(requested, observed, &mut plan);
    if let Some(adoption) = adoption {
        next = adoption.keep_apache_pods(next, &plan);
    }
    plan.restarting = match &next {
        Action::Restart(restart) => Some(restart.id),
        Action::HandOver(request) if plan.is_stale(&request.member) => Some(request.member.id),
        _ => None,
    };
    plan.action = adoption.and_then(|adoption| adoption.drain_before(&next)).unwrap_or(next);

    plan.archiving.drill = archive::drill(&plan.effective, observed);
    let context = build_context(requested, observed, &plan, &plan.roster);
    plan.users = users::refresh(&plan.effective, observed, &plan.roster, &context);
    if is_update_complete(observed, &plan) {
        plan.update = None;
    }
    plan
}

/// Decides which of the requested settings take effect now.
fn effective(
    requested: &RequestedCluster,
    observed: &Observed,
    ensemble: &Ensemble,
    roster: &Roster,
    shared_nodes: &SharedNodes,
    unsupported: Option<&version::UnsupportedVersion>,
) -> EffectiveCluster {
    let levels = protection::levels(requested, observed, ensemble, roster);
    let mut effective = EffectiveCluster {
        peer_tls: levels.tls,
        peer_login: levels.login,
        domain: addresses::domain(requested, observed),
        ..EffectiveCluster::as_requested(requested.clone())
    };
    effective.apply_defaults(defaults::choose(requested, observed));
    effective.limit_exposure(defaults::may_rely_on_login(observed));
    if let Some(unsupported) = unsupported {
        effective.image.clone_from(&unsupported.image);
        if unsupported.by_spec {
            // Otherwise the stored request would record the refused image as applied.
            effective.spec.image = Some(unsupported.image.clone());
        }
    }

    let valid = &mut effective.valid;
    valid.users.retain(|user| observed.shared_users.may_log_in(user, shared_nodes));
    // The credentials belong to the earlier cluster's volumes, which this one does not own yet.
    if observed.cluster_id.is_none() && !bootstrap::older_claims(requested, observed).is_empty() {
        valid.when_deleted = Retention::Retain;
    }
    for (role, group) in ROLES.into_iter().zip([&mut valid.voters, &mut valid.observers]) {
        if group.log.is_none() && group.data.is_some() {
            group.log = storage::kept_log_volume(requested, observed, ensemble, role);
        }
    }

    // These are part of the pod template, but their removal needs no restart.
    if let Some(stored) = &observed.objects.config.rendered {
        // After a restore, its ZooKeeperBackup may be deleted or replaced.
        if effective.spec.restore_from.as_ref().is_some_and(|restore| restore.backup_ref.is_some())
        {
            effective.spec.restore_from = stored.restore_from().cloned();
            effective.restore_from = parse_restore(&effective.spec).unwrap_or_default();
        }
        valid.restarted_at = valid.restarted_at.take().or_else(|| stored.restarted_at().cloned());
        if observed.cluster_id.is_some() {
            valid.bootstrap_allowed = stored.has_bootstrap_flag();
        }
    }
    if bootstrap::releases_restore_volume(&effective, observed) {
        (effective.restore_from, effective.spec.restore_from) = (None, None);
    }
    effective
}

/// The first step that is due, in the order that the documentation of this module gives.
fn decide(requested: &RequestedCluster, observed: &Observed, plan: &mut Plan) -> Action {
    if let Some(action) = release_retained(requested, observed, plan) {
        return action;
    }
    if requested.paused {
        let record = bootstrap::record_first_quorum(&plan.effective, observed);
        return record.map_or(Action::Paused, |config_map| Action::Apply(vec![config_map]));
    }
    if let Some(action) =
        Adoption::new(requested, observed).and_then(|adoption| adoption.next(plan))
    {
        return action;
    }
    if !plan.foreign.is_empty() {
        return Action::Wait(Waiting::ForeignObjects);
    }

    let unbound = storage::unbound_replacements(&plan.effective, observed);
    if !unbound.is_empty() {
        return Action::ChangeClaims(unbound);
    }

    if observed.secrets.superuser == SuperuserPassword::NotGenerated {
        return Action::GenerateSuperuserPassword;
    }
    let (change, lagging) = certificates::change(plan, observed);
    if let Some(change) = change {
        return Action::ChangeCertificates(change);
    }
    let context = build_context(requested, observed, plan, &plan.roster);
    let connection = || crate::objects::connection_entries(&plan.effective, &context);
    if let Some(action) = sealed_credentials::restore(&plan.effective, observed, connection) {
        return action;
    }
    if !sealed_credentials::are_withheld(&plan.effective, observed)
        && let Some(change) = users::due(&plan.effective, observed, &context)
    {
        return Action::IssueCredentials(change);
    }

    let mut differing = objects_to_write(requested, observed, plan, &plan.roster);
    if let Some(set) = stateful_set_to_recreate(observed, plan, context) {
        // The new pod template may mount a new volume, so it comes afterwards. Other objects come
        // before: one that is refused would leave the pods without a StatefulSet.
        differing.retain(|object| !matches!(object.kind, Kind::ConfigMap | Kind::StatefulSet(_)));
        if differing.is_empty() {
            return Action::RecreateStatefulSet(set);
        }
    }
    if !differing.is_empty() {
        return Action::Apply(differing);
    }

    let expansions = storage::expansions(&plan.differing_claims, &plan.replaced);
    let marks = retention::changes(&plan.effective, observed, &plan.ensemble, &plan.roster);
    if let Some(changes) = [marks, expansions].into_iter().find(|changes| !changes.is_empty()) {
        return Action::ChangeClaims(changes);
    }

    if requested.is_stopped() {
        let pods: Vec<String> = observed.pods.keys().cloned().collect();
        return if pods.is_empty() { Action::Nothing } else { Action::Wait(Waiting::Stop(pods)) };
    }
    if !observed.is_stateful_set_observed() {
        // Until then a deleted pod would be created from the old template.
        return Action::Wait(Waiting::StatefulSetNotObserved);
    }
    if let Some(next) = admission::skipped_pod(observed, plan) {
        return Action::CreatePod(Box::new(next));
    }
    change_members(requested, observed, plan)
        .unwrap_or_else(|| remaining_step(requested, observed, plan, lagging))
}

/// Removes the resource from the owners of what `Retain` keeps. Nothing may delay this: until then,
/// deleting the resource deletes the volumes and the credentials.
fn release_retained(
    requested: &RequestedCluster,
    observed: &Observed,
    plan: &Plan,
) -> Option<Action> {
    let claims = retention::releases(requested, observed);
    if !claims.is_empty() {
        return Some(Action::ChangeClaims(claims));
    }

    let secrets =
        observed.objects.generated_secrets.values().chain(observed.secrets.generated.values());
    let mut owners = secrets.flat_map(|secret| secret.metadata.owner_references.iter().flatten());
    if requested.when_deleted == Retention::Delete
        || !owners.any(|owner| owner.uid == requested.owner.uid)
    {
        return None;
    }
    let mut secrets = objects_to_write(requested, observed, plan, &plan.roster);
    secrets.retain(|secret| {
        secret.kind.has_credentials() && secret.existing.is_some() && secret.body.is_some()
    });
    (!secrets.is_empty()).then_some(Action::Apply(secrets))
}

/// The new form of a StatefulSet whose claim templates are outdated.
fn stateful_set_to_recreate(
    observed: &Observed,
    plan: &Plan,
    context: BuildContext<'_>,
) -> Option<DesiredObject> {
    let is_outdated =
        |role: &Role| storage::has_outdated_templates(&plan.effective, observed, *role);
    let kind = Kind::StatefulSet(ROLES.into_iter().find(is_outdated)?);
    let context = BuildContext { current_claim_templates: BTreeMap::new(), ..context };
    let set = desired_objects(&plan.effective, &context)
        .into_iter()
        .find(|object| object.kind == kind)?;
    set.body.is_some().then(|| DesiredObject { existing: observed.objects.version(kind), ..set })
}

/// The next restart or change of the membership, or what it waits for.
fn change_members(
    requested: &RequestedCluster,
    observed: &Observed,
    plan: &mut Plan,
) -> Option<Action> {
    if !certificates::has_old_certificate(observed)
        && let Some(action) =
            addresses::next(requested, observed, &plan.ensemble, &mut plan.blocked_by)
    {
        return Some(action);
    }
    if let Some(patch) = in_place::next(observed, plan) {
        return Some(Action::PatchPod(patch));
    }

    let is_resizing = in_place::is_resizing(observed, plan);
    let Plan { ensemble, roster, stale, replaced, answers, blocked_by, .. } = plan;
    let endangers_data =
        |member: &ClusterMember| adoption::endangers_data(requested, observed, ensemble, member);
    let next = rollout::next(
        RestartContext { cluster: requested, observed, answers, ensemble, roster, stale, replaced },
        |member| {
            let waits_for_resize = is_resizing && is_ready(observed, &member.pod);
            !waits_for_resize && !endangers_data(member)
        },
        blocked_by,
    );
    if next.is_some() {
        return next;
    }
    if blocked_by.is_empty() && !stale.is_empty() {
        let needed = roster.members.iter().find(|member| endangers_data(member));
        blocked_by.extend(needed.map(|member| restart_permit::no_quorum_without(ensemble, member)));
    }

    let rolling = restarts_come_first(requested, plan);
    let step = scale::next(
        requested,
        observed,
        &plan.ensemble,
        &plan.roster,
        rolling,
        &mut plan.blocked_by,
    );
    Some(match step? {
        scale::Step::Start(member) => {
            let grown = Roster::new(requested, observed, &plan.ensemble, Some(&member));
            Action::Apply(objects_to_write(requested, observed, plan, &grown))
        }
        scale::Step::Reconfig(reconfig) => Action::Reconfig(reconfig),
        scale::Step::HandOver(request) => Action::HandOver(request),
        scale::Step::Wait(pods) => Action::Wait(Waiting::Membership(pods)),
    })
}

/// Whether voters have to restart before the ensemble's size changes.
fn restarts_come_first(cluster: &ValidCluster, plan: &Plan) -> bool {
    // A member whose data ends with its pod cannot restart without a quorum of others.
    let (wanted, current) = (usize::from(cluster.voters.count), plan.ensemble.voters.len());
    let resizes_first = if cluster.is_ephemeral() {
        wanted != current && plan.ensemble.tolerates_no_failure()
    } else {
        wanted > current
            && plan.blocked_by.iter().any(|failed| failed.predicate == Predicate::VolumeIsSettled)
    };
    let mut voters = plan.roster.members.iter().filter(|member| member.role == Role::Participant);
    voters.any(|voter| plan.is_stale(voter)) && !resizes_first
}

/// What is left while no member can be changed. `lagging` are the pods with outdated certificates.
fn remaining_step(
    cluster: &ValidCluster,
    observed: &Observed,
    plan: &Plan,
    lagging: Vec<String>,
) -> Action {
    if plan.roster.members.is_empty() {
        return Action::Wait(Waiting::Rebootstrap);
    }
    let missing = pods_not_serving(observed, plan);
    let is_voter = |pod: &String| {
        cluster.member_of_pod(pod).is_some_and(|member| member.role == Role::Participant)
    };
    let are_voters_settled = !missing.iter().any(is_voter) && !restarts_come_first(cluster, plan);
    let outdated = pods_with_old_settings(observed, plan);
    if are_voters_settled && let Some(request) = certificate_request(cluster, observed, plan) {
        Action::Apply(vec![request])
    } else if !missing.is_empty() {
        Action::Wait(Waiting::Members(missing))
    } else if !plan.stale.is_empty() {
        Action::Wait(Waiting::Rollout)
    } else if !plan.in_place.is_empty() {
        Action::Wait(in_place::waiting(observed, &plan.in_place))
    } else if let Some(pods) = users::pods_with_old_users(observed, &plan.roster) {
        Action::Wait(Waiting::Settings(pods))
    } else if let Some(pods) = secrets::pods_with_old_keytab(observed, plan) {
        Action::Wait(Waiting::Settings(pods))
    } else if !outdated.is_empty() {
        Action::Wait(Waiting::Settings(outdated))
    } else if !lagging.is_empty() {
        Action::Wait(Waiting::Certificates(lagging))
    } else if !plan.unavailable_passwords.is_empty() {
        Action::Wait(Waiting::Secrets(plan.unavailable_passwords.clone()))
    } else if let (Some(Err(_)), Some(secret)) =
        (&plan.client_certificate, cluster.client_certificate_secret())
    {
        Action::Wait(Waiting::ClientCertificate(secret))
    } else if let (Some(Err(_)), Some(kerberos)) = (&observed.secrets.keytab, &cluster.kerberos) {
        Action::Wait(Waiting::Keytab(kerberos.secret.clone()))
    } else {
        addresses::unlist_client_ports(cluster, observed, &plan.ensemble).unwrap_or(Action::Nothing)
    }
}

/// The Certificate for cert-manager, if it has to be written or deleted. This comes last, because
/// cert-manager may refuse it, and nothing else depends on it.
fn certificate_request(
    cluster: &ValidCluster,
    observed: &Observed,
    plan: &Plan,
) -> Option<DesiredObject> {
    let (ensemble, addresses) = (&plan.ensemble, &plan.client_addresses);
    let mut hosts = certificates::client_hosts(&plan.effective, observed, ensemble, addresses);
    // Only the operator uses this name, and only with its own certificates.
    hosts.remove(MEMBER_NAME);
    client_certificate::request(cluster, observed, &plan.answers, &hosts)
}

fn pods_not_serving(observed: &Observed, plan: &Plan) -> Vec<String> {
    plan.roster
        .members
        .iter()
        .filter(|member| {
            !plan.ensemble.serving.contains(&member.id) || !is_ready(observed, &member.pod)
        })
        .map(|member| member.pod.clone())
        .collect()
}

/// The pods whose members have not applied the newest live settings. The kubelet takes up to a minute
/// or two to update a mounted ConfigMap.
pub(crate) fn pods_with_old_settings(observed: &Observed, plan: &Plan) -> Vec<String> {
    let wanted = plan.rendered.live_settings();
    let is_outdated = |member: &&ClusterMember| {
        observed.report(member.id).is_some_and(|report| report.settings.live != wanted)
    };
    plan.roster.members.iter().filter(is_outdated).map(|member| member.pod.clone()).collect()
}

fn is_update_complete(observed: &Observed, plan: &Plan) -> bool {
    plan.update.as_ref().is_some_and(|update| update.stage == Stage::RollingOut)
        && runs_newest_template(observed, plan)
        && pods_not_serving(observed, plan).is_empty()
}

/// Whether every pod has the newest template.
pub(crate) fn runs_newest_template(observed: &Observed, plan: &Plan) -> bool {
    let mut sets = observed.objects.stateful_sets.iter();
    let has_newest =
        sets.all(|(role, set)| set.template_hash.as_deref() == plan.rendered.template_hash(*role));
    has_newest
        && observed.is_stateful_set_observed()
        && plan.stale.is_empty()
        && plan.in_place.is_empty()
}

/// The objects that differ from what the plan and the roster ask for, in the order of writing.
fn objects_to_write(
    requested: &RequestedCluster,
    observed: &Observed,
    plan: &Plan,
    roster: &Roster,
) -> Vec<DesiredObject> {
    let context = build_context(requested, observed, plan, roster);
    let mut desired = desired_objects(&plan.effective, &context);
    // The cluster waits for those that it needs.
    desired.retain(|desired| !observed.foreign.contains_key(&desired.kind));
    if sealed_credentials::are_withheld(&plan.effective, observed) {
        desired.retain(|desired| desired.kind != Kind::BindingSecret);
    }
    let config_map = desired.iter().find(|object| object.kind == Kind::ConfigMap).cloned();
    let mut differing = drift::differing(desired, observed, &plan.answers);

    // A StatefulSet that does not exist has no resourceVersion to check. So the ConfigMap is
    // written first: that write fails if another operator has changed it.
    let is_new_set = |object: &DesiredObject| {
        matches!(object.kind, Kind::StatefulSet(_)) && !observed.objects.contains(object.kind)
    };
    if differing.iter().all(|object| object.kind != Kind::ConfigMap)
        && let Some(index) = differing.iter().position(is_new_set)
    {
        differing.splice(index..index, config_map);
    }
    for desired in &mut differing {
        desired.existing = observed.objects.version(desired.kind);
    }

    // Before the members' Secret, which names the former users.
    let mut all = users::secrets_to_write(&plan.effective, observed, &context);
    all.append(&mut differing);
    all
}

fn build_context<'a>(
    requested: &RequestedCluster,
    observed: &'a Observed,
    plan: &'a Plan,
    roster: &'a Roster,
) -> BuildContext<'a> {
    let (listed, pods) = (roster.server_list.iter(), observed.pods.keys());
    let members = listed.map(|(member, _)| member.clone()).chain(roster.members.clone());
    let mut members = members.chain(pods.filter_map(|pod| requested.member_of_pod(pod)));
    let sets = observed.objects.stateful_sets.iter();
    BuildContext {
        rendered: &plan.rendered,
        empty_disk_voters: bootstrap::disks_to_initialize(
            requested,
            observed,
            roster,
            plan.recovery.as_ref(),
        ),
        had_quorum: observed.cluster_id.is_some(),
        recovery: plan.recovery.as_ref().map(Recovery::text),
        sealed_credentials: sealed_credentials::sealed(&plan.effective, observed),
        members: &roster.members,
        foreign_pods: &observed.foreign_pods,
        has_observers: members.any(|member| member.role == Role::Observer),
        voter_count: plan.ensemble.voters.len().min(requested.voters.count.into()),
        generated_secrets: &observed.objects.generated_secrets,
        server_list: &roster.server_list,
        current_claim_templates: sets
            .map(|(role, set)| (*role, &set.claim_templates[..]))
            .collect(),
        password: observed.secrets.superuser.known(),
        users: observed
            .secrets
            .users
            .iter()
            .filter_map(|(name, password)| Some((name.as_str(), password.known()?)))
            .collect(),
        keytab: plan.keytab.as_ref(),
        member_logins: secrets::member_logins(observed, plan),
        revoked_users: users::revoked(observed),
        current_auth_secret: observed.objects.auth_secret.as_ref(),
        client_authorities: certificates::client_authorities(observed),
        client_addresses: plan.client_addresses.clone(),
        network_access: network::access(requested, observed, plan),
        current_member_services: observed
            .objects
            .services
            .keys()
            .copied()
            .filter(|kind| matches!(kind, Kind::MemberService(..)))
            .collect(),
    }
}

/// Whether a foreign ConfigMap, such as an application's, has the name of the discovery ConfigMap.
/// The operator then writes none.
pub(crate) fn has_foreign_discovery(observed: &Observed) -> bool {
    observed.foreign.contains_key(&Kind::DiscoveryConfigMap)
}

/// The address of each member for clients outside Kubernetes: the host from the spec, else the one
/// that Kubernetes assigned to the member's Service.
fn client_addresses(
    cluster: &ValidCluster,
    observed: &Observed,
    roster: &Roster,
) -> BTreeMap<ServerId, String> {
    let Some(options) = &cluster.member_services else {
        return BTreeMap::new();
    };
    let address = |member: &ClusterMember| {
        let service = observed.objects.services.get(&Kind::service_of(member))?;
        let (own_host, port) = match options.type_.unwrap_or_default() {
            ServiceType::ClusterIP => (service.cluster_ip.as_ref(), None),
            ServiceType::NodePort => (
                observed.pods.get(&member.pod).and_then(|pod| pod.node_ip.as_ref()),
                service.node_port,
            ),
            ServiceType::LoadBalancer => (service.load_balancer.as_ref(), None),
        };
        let host = match &options.host {
            Some(host) => expand_placeholders(host, member),
            None => own_host?.to_owned(),
        };
        let port = port.unwrap_or(cluster.client_port());
        let address = match host.parse::<Ipv6Addr>() {
            Ok(host) => format!("[{host}]:{port}"),
            Err(_) => format!("{host}:{port}"),
        };
        Some((member.id, address))
    };
    roster.server_list.iter().filter_map(|(member, _)| address(member)).collect()
}

/// Whether the pod exists, is not being deleted, and its server passes the readiness probe.
pub(crate) fn is_ready(observed: &Observed, pod: &str) -> bool {
    observed.pods.get(pod).is_some_and(|pod| {
        !pod.terminating && pod.container == observed::ContainerView::Running { ready: true }
    })
}
