//! Decides the next step: `plan` turns one observation into one `Action`.
//!
//! It is pure and keeps no state, so an operator that is killed at any step continues after its
//! restart. Riskier steps come later: objects are written first, then volumes grow, then members
//! are restarted, and the ensemble's size changes last. `restart_permit` checks the quorum before
//! each restart.

pub(crate) mod addresses;
pub mod archive;
pub(crate) mod bootstrap;
pub mod certificates;
pub(crate) mod client_certificate;
pub(crate) mod drift;
pub mod membership;
mod network;
pub mod observed;
pub(crate) mod own_objects;
pub(crate) mod ownership;
pub(crate) mod quorum;
pub(crate) mod recovery;
pub mod reports;
pub(crate) mod restart_permit;
pub(crate) mod retention;
pub(crate) mod rollout;
pub mod scale;
pub(crate) mod secrets;
pub mod shared_users;
pub(crate) mod stale;
pub(crate) mod storage;
pub(crate) mod update;
pub(crate) mod users;
pub(crate) mod version;

pub(crate) use certificates::CertificateChange;
pub(crate) use membership::Roster;
pub(crate) use observed::Observed;
pub(crate) use retention::{ClaimAction, ClaimChange};
pub(crate) use rollout::{FailedPredicate, HandOver, Restart};
pub(crate) use scale::Reconfig;
pub(crate) use stale::RestartReason;
pub(crate) use storage::{Growth, Recreation};
pub(crate) use update::{Stage, Update};
pub(crate) use users::CredentialChange;

use crate::certificates::MEMBER_NAME;
use crate::crd::spec::{Retention, ServiceType};
use crate::objects::{
    BuildContext, DesiredObject, Kind, RenderedConfig, desired_objects, expand_placeholders,
};
use crate::reasons::Predicate;
use crate::spec::{ClusterMember, EffectiveCluster, PeerTls, RequestedCluster, ValidCluster};
use client_certificate::{ProvidedCertificate, UnavailableCertificate};
use observed::SuperuserPassword;
use ownership::ForeignObject;
use quorum::Ensemble;
use recovery::{Loss, Recovery};
use secrets::UnavailablePassword;
use std::collections::BTreeMap;
use std::net::Ipv6Addr;

/// The next step.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Action {
    /// The cluster is as the spec asks.
    Nothing,
    /// `spec.paused` is set: only `storage.retention: Retain` is still applied.
    Paused,
    /// Generate the superuser's password and store it in a Secret.
    GenerateSuperuserPassword,
    /// Renew certificates or their authorities.
    ChangeCertificates(CertificateChange),
    /// Issue passwords and certificates for users.
    IssueCredentials(CredentialChange),
    /// Create, update or delete these objects.
    Apply(Vec<DesiredObject>),
    /// Request a larger volume.
    GrowVolume(Growth),
    /// Set the owners of volume claims, or delete the claims of removed members.
    ChangeClaims(Vec<ClaimChange>),
    /// Delete the StatefulSet without its pods, so that it can be created again.
    RecreateStatefulSet(Recreation),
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
    /// The StatefulSet controller has to process the newest StatefulSet.
    StatefulSetNotObserved,
    /// An ensemble that never had a quorum bootstraps with another size once its old pods are gone.
    Rebootstrap,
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
}

/// The next step and what explains it.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// The settings that take effect now.
    pub effective: EffectiveCluster,
    /// The next step.
    pub action: Action,
    /// The member that archives, and the commands that are sent beside the action.
    pub archiving: archive::Archiving,
    /// Why no (other) member may be restarted or changed now.
    pub blocked_by: Vec<FailedPredicate>,
    /// The pods that need a restart, each with the reason.
    pub stale: Vec<(String, RestartReason)>,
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
    /// A volume that is too small and cannot grow.
    pub not_expandable: Option<storage::NotExpandable>,
    /// Passwords that are missing in the Secrets that the spec names, or invalid.
    pub unavailable_passwords: Vec<UnavailablePassword>,
    /// The certificate for connections of clients. None: the operator issues it.
    pub client_certificate: Option<Result<ProvidedCertificate, UnavailableCertificate>>,
    /// What a recovery of the lost quorum would lose.
    pub loss: Option<Loss>,
    /// Foreign objects whose names the cluster needs.
    pub foreign: Vec<ForeignObject>,
    /// The goal of a change between plaintext and TLS. None if there is no such change.
    pub peer_tls_goal: Option<PeerTls>,
    /// The last recovery of a lost quorum, running or complete.
    pub recovery: Option<Recovery>,
    /// The address of each ordinal's member for clients outside Kubernetes.
    pub client_addresses: BTreeMap<u8, String>,
}

/// Decides the next step.
pub(crate) fn plan(requested: &RequestedCluster, observed: &Observed) -> Plan {
    let unsupported = version::unsupported(requested, observed);
    let ensemble = Ensemble::from_reports(requested, observed);
    let roster = Roster::new(requested, observed, &ensemble, None);
    let effective = effective(requested, observed, &ensemble, &roster, unsupported.as_ref());
    let reported = observed.reports.values().flatten().map(|report| report.peer_tls);
    let changes_tls = reported.chain([effective.peer_tls]).any(|tls| tls != requested.peer_tls);
    let loss = recovery::loss(requested, observed, &ensemble);
    let recovery = recovery::recovery(requested, observed, &ensemble, loss.as_ref());
    let sizes = ensemble.membership.iter().flat_map(|now| scale::pending_changes(requested, now));
    let membership_changes =
        addresses::address_changes(requested, observed, &ensemble).chain(sizes).collect();
    let stale = stale::stale_pods(&roster, observed, &ensemble, recovery.as_ref());
    let (rendered, update) = update::choose(requested, &effective, observed, unsupported.as_ref());
    let mut plan = Plan {
        action: Action::Nothing,
        archiving: archive::plan(requested, observed, &ensemble),
        blocked_by: Vec::new(),
        client_addresses: client_addresses(requested, observed, &roster),
        not_expandable: storage::not_expandable(requested, observed, &roster),
        unavailable_passwords: secrets::unavailable_passwords(requested, observed),
        client_certificate: client_certificate::find(requested, observed),
        foreign: ownership::foreign(requested, observed),
        stale,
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
    plan.action = decide(requested, observed, &mut plan);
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
    unsupported: Option<&version::UnsupportedVersion>,
) -> EffectiveCluster {
    let mut effective = EffectiveCluster {
        peer_tls: certificates::peer_tls(requested.peer_tls, observed, ensemble, roster),
        domain: addresses::domain(requested, observed),
        ..EffectiveCluster::as_requested(requested.clone())
    };
    if let Some(unsupported) = unsupported {
        effective.image.clone_from(&unsupported.image);
        if unsupported.by_spec {
            // Otherwise the stored request would record the refused image as applied.
            effective.spec.image = Some(unsupported.image.clone());
        }
    }
    if bootstrap::releases_restore_volume(requested, observed) {
        (effective.restore_from, effective.spec.restore_from) = (None, None);
    }
    effective
}

fn decide(requested: &RequestedCluster, observed: &Observed, plan: &mut Plan) -> Action {
    let claims = retention::changes(requested, observed, &plan.ensemble, &plan.roster);
    // Nothing may delay this: until then, deleting the resource deletes the volumes.
    if requested.retention == Retention::Retain && !claims.is_empty() {
        return Action::ChangeClaims(claims);
    }
    if requested.paused {
        return Action::Paused;
    }
    if !plan.foreign.is_empty() {
        return Action::Wait(Waiting::ForeignObjects);
    }
    if observed.secrets.superuser == SuperuserPassword::NotGenerated {
        return Action::GenerateSuperuserPassword;
    }
    let (change, lagging) = certificates::change(
        &plan.effective,
        observed,
        &plan.ensemble,
        &plan.roster,
        &plan.client_addresses,
        plan.client_certificate.as_ref(),
    );
    if let Some(change) = change {
        return Action::ChangeCertificates(change);
    }
    let context = build_context(requested, observed, plan, &plan.roster);
    if let Some(change) = users::due(&plan.effective, observed, &context) {
        return Action::IssueCredentials(change);
    }
    let differing = objects_to_write(requested, observed, plan, &plan.roster);
    if !differing.is_empty() {
        return Action::Apply(differing);
    }
    if let Some(growth) = storage::growth(requested, observed, &plan.roster) {
        return Action::GrowVolume(growth);
    }
    if !claims.is_empty() {
        return Action::ChangeClaims(claims);
    }
    if !observed.is_stateful_set_observed() {
        // Until then a deleted pod would be created from the old template.
        return Action::Wait(Waiting::StatefulSetNotObserved);
    }
    if let Some(recreation) = storage::recreation(requested, observed, &plan.roster) {
        return Action::RecreateStatefulSet(recreation);
    }
    change_members(requested, observed, plan)
        .unwrap_or_else(|| remaining_step(requested, observed, plan, lagging))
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
    let is_stopped = plan.unsupported.as_ref().is_some_and(|it| it.stops_rollout);
    let next = rollout::next(
        observed,
        &plan.ensemble,
        &plan.roster,
        &plan.stale,
        |member| !is_stopped || needs_repair(observed, plan.recovery.as_ref(), member),
        &mut plan.blocked_by,
    );
    if next.is_some() {
        return next;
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

/// Whether pods have to restart before the ensemble's size changes.
fn restarts_come_first(cluster: &ValidCluster, plan: &Plan) -> bool {
    // A member whose claim was deleted can restart only after others have joined.
    let grows_first = usize::from(cluster.voter_count) > plan.ensemble.voters.len()
        && plan.blocked_by.iter().any(|it| it.predicate == Predicate::VolumeIsSettled);
    !plan.stale.is_empty() && !grows_first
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
    if !missing.is_empty() {
        Action::Wait(Waiting::Members(missing))
    } else if restarts_come_first(cluster, plan) {
        Action::Wait(Waiting::Rollout)
    } else if let Some(request) = certificate_request(cluster, observed, plan) {
        Action::Apply(vec![request])
    } else if !lagging.is_empty() {
        Action::Wait(Waiting::Certificates(lagging))
    } else if !plan.unavailable_passwords.is_empty() {
        Action::Wait(Waiting::Secrets(plan.unavailable_passwords.clone()))
    } else if let (Some(Err(_)), Some(secret)) =
        (&plan.client_certificate, cluster.client_certificate_secret())
    {
        Action::Wait(Waiting::ClientCertificate(secret))
    } else {
        Action::Nothing
    }
}

/// Whether the member cannot run, or gets a vote in a recovery of the quorum.
fn needs_repair(observed: &Observed, recovery: Option<&Recovery>, member: &ClusterMember) -> bool {
    let pod = observed.pods.get(&member.pod);
    pod.is_some_and(|pod| matches!(pod.container, observed::ContainerView::Stuck { .. }))
        || recovery.is_some_and(|it| it.voting.contains(&member.id))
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
    client_certificate::request(cluster, observed, &hosts)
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

fn is_update_complete(observed: &Observed, plan: &Plan) -> bool {
    plan.update.as_ref().is_some_and(|update| update.stage == Stage::RollingOut)
        && runs_newest_template(observed, plan)
        && pods_not_serving(observed, plan).is_empty()
}

/// Whether every pod was created from the newest template.
pub(crate) fn runs_newest_template(observed: &Observed, plan: &Plan) -> bool {
    let has_newest = observed.objects.stateful_set.as_ref().is_some_and(|set| {
        set.template_hash.as_deref() == plan.rendered.template_hash() && set.is_observed
    });
    has_newest && plan.stale.is_empty()
}

fn objects_to_write(
    requested: &RequestedCluster,
    observed: &Observed,
    plan: &Plan,
    roster: &Roster,
) -> Vec<DesiredObject> {
    let context = build_context(requested, observed, plan, roster);
    let mut desired = desired_objects(&plan.effective, &context);
    if has_foreign_discovery(observed) {
        desired.retain(|desired| desired.kind != Kind::DiscoveryConfigMap);
    }
    let config_map = desired.iter().find(|d| d.kind == Kind::ConfigMap).cloned();
    let mut differing = drift::differing(desired, observed);
    let has = |differing: &[DesiredObject], kind| differing.iter().position(|d| d.kind == kind);
    // A StatefulSet that does not exist has no resourceVersion to check. So the ConfigMap is
    // written first: that write fails if another operator has changed it.
    if !observed.objects.contains(Kind::StatefulSet)
        && has(&differing, Kind::ConfigMap).is_none()
        && let Some(index) = has(&differing, Kind::StatefulSet)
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
        pod_count: roster.pods(),
        server_list: &roster.server_list,
        current_claim_templates: observed
            .objects
            .stateful_set
            .as_ref()
            .map_or(&[], |set| &set.claim_templates),
        password: observed.secrets.superuser.known(),
        users: observed
            .secrets
            .users
            .iter()
            .filter_map(|(name, password)| Some((name.as_str(), password.known()?)))
            .collect(),
        current_auth_secret: observed.objects.auth_secret.as_ref(),
        client_authorities: certificates::client_authorities(observed),
        client_addresses: plan.client_addresses.clone(),
        network_access: network::access(requested, observed, plan),
        current_member_services: observed
            .objects
            .services
            .keys()
            .filter_map(|kind| match kind {
                Kind::MemberService(ordinal) => Some(*ordinal),
                _ => None,
            })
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
) -> BTreeMap<u8, String> {
    let Some(options) = &cluster.member_services else {
        return BTreeMap::new();
    };
    let address = |member: &ClusterMember| {
        let service = observed.objects.services.get(&Kind::MemberService(member.ordinal))?;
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
        Some((member.ordinal, address))
    };
    roster.members.iter().filter_map(address).collect()
}

/// Whether the pod exists, is not being deleted, and its server passes the readiness probe.
pub(crate) fn is_ready(observed: &Observed, pod: &str) -> bool {
    observed.pods.get(pod).is_some_and(|pod| {
        !pod.terminating && pod.container == observed::ContainerView::Running { ready: true }
    })
}
