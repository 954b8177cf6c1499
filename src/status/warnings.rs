//! `status.warnings`: risks that do not keep the ensemble from serving.

use super::{archive, certificates, disks, kerberos, stored_time};
use crate::certificates::{CertificateUse, Renewal};
use crate::crd::spec::VolumeMismatchPolicy;
use crate::crd::status::Warning;
use crate::objects::{Kind, known_users};
use crate::plan::shared_users::SharedUsers;
use crate::plan::storage::stalled_expansion;
use crate::plan::{Action, Facts, Observed, Plan, has_foreign_discovery};
use crate::reasons::WarningReason;
use crate::spec::{ClusterMember, RequestedCluster};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

/// How long the failure of a server is reported.
const FAILURE_REPORTED: SignedDuration = SignedDuration::from_hours(1);
/// How long replaced credentials and an empty start are reported.
const REPLACEMENT_REPORTED: SignedDuration = SignedDuration::from_hours(24);

/// An entry of `status.warnings`. With `until`, it is dropped at that time.
fn warning(reason: WarningReason, message: String, until: Option<Timestamp>) -> Warning {
    Warning { reason: reason.name().to_owned(), message, until: until.map(stored_time) }
}

/// All current entries of `status.warnings`.
pub(super) fn warnings(
    cluster: &RequestedCluster,
    observed: &Observed,
    plan: &Plan,
) -> Vec<Warning> {
    let mut lasting = Vec::new();
    let domain = failure_domain(cluster, observed, &plan.facts);
    lasting.extend(domain.map(|message| (WarningReason::SingleFailureDomain, message)));
    for message in certificates::warnings(cluster, observed, &plan.facts) {
        lasting.push((WarningReason::CertificateProblem, message));
    }
    for (reason, message) in [
        (WarningReason::AuthorityPrepared, certificates::prepared_authority(observed, &plan.facts)),
        (WarningReason::WindowInvalid, cluster.maintenance_windows.problem()),
        (WarningReason::PrincipalsMissing, kerberos::warning(observed, &plan.facts)),
        (WarningReason::ReplayPossible, kerberos::replay_warning(&plan.facts)),
        (WarningReason::DiskFillingUp, disks::warning(observed, &plan.facts)),
        (WarningReason::UndoShortened, disks::undo_warning(observed, &plan.facts)),
        (WarningReason::MemoryLow, disks::memory_warning(observed, &plan.facts)),
        (WarningReason::ExpansionStalled, stalled_expansion(observed, &plan.facts.roster)),
        (WarningReason::VolumesDiffer, kept_volumes(cluster, &plan.facts)),
        (WarningReason::ArchiveGrowing, archive::warning(observed, plan)),
        (WarningReason::DrillOverdue, archive::overdue_drill(cluster, observed, plan)),
        (
            WarningReason::CredentialsNotKept,
            crate::plan::sealed_credentials::problem(cluster, observed),
        ),
        (WarningReason::RestoreSkipped, restore_skipped(cluster, observed)),
    ] {
        lasting.extend(message.map(|message| (reason, message)));
    }
    lasting.extend(setting_warnings(cluster, observed, plan));

    let mut all: Vec<Warning> =
        lasting.into_iter().map(|(reason, message)| warning(reason, message, None)).collect();
    all.extend(
        plan.facts.roster.members.iter().filter_map(|member| recent_failure(observed, member)),
    );
    all.extend(empty_start(&plan.facts));
    all.extend(replaced_credentials(cluster, observed, plan));
    all.extend(archive::new_credentials(cluster, observed).map(|message| {
        let until =
            cluster.created.and_then(|created| created.checked_add(REPLACEMENT_REPORTED).ok());
        warning(WarningReason::CredentialsNotKept, message, until)
    }));
    all.retain(|warning| warning.until.as_ref().is_none_or(|until| observed.now < until.0));
    all
}

/// A node, or one of several zones, whose loss would end the quorum.
fn failure_domain(
    cluster: &RequestedCluster,
    observed: &Observed,
    facts: &Facts,
) -> Option<String> {
    let ensemble = &facts.ensemble;
    // An ensemble that grows, as after a restore, gets its other voters by itself.
    if cluster.is_stopped() || ensemble.voters.len() < cluster.voters.count.into() {
        return None;
    }

    let voters = ensemble.voters.iter().filter_map(|id| cluster.member_with_id(*id));
    let voters: Vec<String> = voters.map(|member| member.pod).collect();
    let nodes: Vec<Option<&String>> = voters.iter().map(|pod| observed.node_of(pod)).collect();
    let zones: Vec<Option<&String>> =
        nodes.iter().map(|node| observed.zones.get((*node)?)?.as_ref()).collect();

    // `domains` has the node or the zone of each voter.
    let describe_fatal = |kind: &str, domains: Vec<Option<&String>>| {
        let mut pods: BTreeMap<&String, Vec<&str>> = BTreeMap::new();
        for (pod, domain) in voters.iter().zip(domains) {
            if let Some(domain) = domain {
                pods.entry(domain).or_default().push(pod);
            }
        }
        let is_fatal = |pods: &Vec<&str>| voters.len() - pods.len() < ensemble.majority();
        let (domain, pods) = pods.into_iter().find(|(_, pods)| is_fatal(pods))?;
        let remedy = if ensemble.tolerates_no_failure() {
            "Set replicas to 3".to_owned()
        } else {
            format!(
                "Provide other {kind}s, and restart a voter there. To enforce the spread, use \
                 spec.pod"
            )
        };
        Some(format!(
            "the loss of the {kind} {domain} would end the quorum: that {kind} runs {}. {remedy}",
            pods.join(", ")
        ))
    };

    if let Some(message) = describe_fatal("node", nodes) {
        return Some(message);
    }
    let known_zones: BTreeSet<&String> = observed.zones.values().flatten().collect();
    if known_zones.len() > 1 { describe_fatal("zone", zones) } else { None }
}

/// The ensemble has other data than `spec.restoreFrom` names.
fn restore_skipped(cluster: &RequestedCluster, observed: &Observed) -> Option<String> {
    let wanted = cluster.spec.restore_from.as_ref()?;
    let claims = &observed.older_claims;
    let cause = if !claims.is_empty() {
        format!("volumes of an earlier cluster exist ({})", claims.join(", "))
    } else if let Some(restored) = archive::restored_from(cluster, observed) {
        let url = wanted.archive.as_ref()?.url.as_ref();
        let is_as_wanted = wanted.at.as_deref().unwrap_or("latest") == restored.at
            && url.is_none_or(|url| *url == restored.url);
        if is_as_wanted || restored.is_rebuild == Some(true) {
            return None;
        }
        format!("the ensemble has already {restored}")
    } else if observed.life.has_formed() {
        "the ensemble exists already".to_owned()
    } else {
        return None;
    };
    Some(format!(
        "spec.restoreFrom has no effect, because {cause}. To keep the current data, remove the field. To \
         restore, create a cluster with another name"
    ))
}

/// Warns, for [`REPLACEMENT_REPORTED`], that the ensemble has lost all data with its pods and starts
/// empty.
fn empty_start(facts: &Facts) -> Option<Warning> {
    let since = facts.recovery.as_ref().filter(|recovery| recovery.starts_empty())?.since;
    let message = format!(
        "all data had been lost with the pods at {since:.0}, so the ensemble starts empty: \
         restart its clients, and let them write their data again. To prevent this, create a \
         cluster with volumes"
    );
    Some(warning(
        WarningReason::StartedEmpty,
        message,
        since.checked_add(REPLACEMENT_REPORTED).ok(),
    ))
}

/// Warns of a PVC that differs from the spec, and stays because `storage.mismatchPolicy` is `Keep`.
fn kept_volumes(cluster: &RequestedCluster, facts: &Facts) -> Option<String> {
    if cluster.volume_mismatch != VolumeMismatchPolicy::Keep {
        return None;
    }

    let kept = facts.kept_claims().next()?;
    Some(format!(
        "{kept}: set the spec back, or set storage.mismatchPolicy to Replace to give one member at a \
         time new volumes"
    ))
}

/// Settings that are allowed but not recommended, and what the operator may not read or write.
fn setting_warnings(
    cluster: &RequestedCluster,
    observed: &Observed,
    plan: &Plan,
) -> Vec<(WarningReason, String)> {
    let mut all = Vec::new();
    let voters = cluster.voters.count;
    if voters > 0 && voters.is_multiple_of(2) {
        let message = format!(
            "{voters} voters tolerate the loss of {}, just like {}: use an odd number of replicas",
            (voters - 1) / 2,
            voters - 1
        );
        all.push((WarningReason::EvenVoters, message));
    }
    if cluster.is_ephemeral() {
        let mut message =
            "storage.type Ephemeral keeps data in the pods: the loss of a majority of them stops \
             the ensemble and can lose writes, and the loss of all pods loses all data"
                .to_owned();
        if cluster.members.len() == 1 && cluster.restore_from.is_some() {
            message += ". Each new pod of a single member restores the archive again: keep the archive \
                        and the Secrets of spec.restoreFrom. With spec.backup, set its restorePolicy to \
                        IfPresent";
        }
        all.push((WarningReason::EphemeralStorage, message));
    }
    let unreadable = observed.shared_users.unreadable_namespaces();
    if !unreadable.is_empty() {
        let message = format!(
            "the operator may not read the ZooKeeperUsers in {}: no new user there gets a login, and \
             existing logins stay without their grants. Add the namespaces to userNamespaces in the \
             chart's values, or remove them from auth.userNamespaces",
            unreadable.join(", ")
        );
        all.push((WarningReason::NamespaceUnreadable, message));
    }
    let SharedUsers { unparsed, known, .. } = &observed.shared_users;
    for tenant in unparsed.intersection(known) {
        let message = format!(
            "this release cannot read the ZooKeeperUser of {tenant}: its login stays with the owner's limits, \
             and without its grants. The operator's log has the error"
        );
        all.push((WarningReason::UserUnreadable, message));
    }
    let missing = observed.reports.values().flatten().flat_map(|report| &report.settings.missing);
    for setting in BTreeSet::from_iter(missing) {
        let message =
            format!("the data needs {setting}. Set it in spec.config, spec.auth or spec.tls");
        all.push((WarningReason::SettingMissing, message));
    }
    let unknown = observed.reports.values().flatten().flat_map(|report| &report.settings.unknown);
    for sentence in BTreeSet::from_iter(unknown) {
        all.push((WarningReason::SettingUnknown, format!("in spec.config, {sentence}")));
    }
    if let Some(problem) = &plan.shared_nodes.problem {
        all.push((WarningReason::SharedNodesUnverified, problem.clone()));
    }
    let quotas = &plan.shared_nodes.quotas;
    all.extend(quotas.near.clone().map(|message| (WarningReason::UsersNearQuota, message)));
    all.extend(
        quotas.left_behind.clone().map(|message| (WarningReason::FormerTeamsHaveData, message)),
    );
    if !cluster.user_namespaces.is_empty() && !plan.facts.effective.authentication_required {
        let message = "the ensemble is shared, and a team can avoid its limits by connecting without \
                       a login: set auth.requireAuthentication to true";
        all.push((WarningReason::SharedWithoutLogin, message.to_owned()));
    }
    if has_foreign_discovery(observed) {
        let message = format!(
            "the ConfigMap {} was not created by the operator and stays unchanged: delete or rename it, \
             or let applications use the Secret {}",
            Kind::DiscoveryConfigMap.name(&cluster.name),
            Kind::BindingSecret.name(&cluster.name)
        );
        all.push((WarningReason::DiscoveryNameTaken, message));
    }
    all
}

/// Warns of the last failure of a member's server, for [`FAILURE_REPORTED`] after it.
fn recent_failure(observed: &Observed, member: &ClusterMember) -> Option<Warning> {
    let failure = observed.pods.get(&member.pod)?.last_failure.as_ref()?;
    let message =
        format!("the server of {} ended at {}: {}", member.pod, failure.at, failure.cause);
    Some(warning(
        WarningReason::MemberFailed,
        message,
        failure.at.checked_add(FAILURE_REPORTED).ok(),
    ))
}

/// Warns of lost credentials that the next step generates again, since clients may hold the old ones.
/// Also returns the earlier warnings of this kind, which the caller drops once they expire.
fn replaced_credentials(
    cluster: &RequestedCluster,
    observed: &Observed,
    plan: &Plan,
) -> Vec<Warning> {
    let had_clients = observed.life.has_formed() || !observed.older_claims.is_empty();
    // An adoption generates the first credentials of an ensemble that already has clients. None were lost.
    let is_first =
        cluster.constraints.may_run_apache && !observed.objects.contains(Kind::BindingSecret);
    let lost = match &plan.action {
        _ if !had_clients || is_first => Vec::new(),
        Action::GenerateSuperuserPassword => vec![Kind::SuperuserSecret.name(&cluster.name)],
        Action::ChangeCertificates(change)
            if change.renewals.contains(&Renewal::CreateAuthority(CertificateUse::Clients))
                && change.files.issuer(CertificateUse::Clients).is_none() =>
        {
            vec![Kind::AuthoritySecret.name(&cluster.name)]
        }
        Action::IssueCredentials(change) => {
            let known = observed.objects.auth_secret.as_ref().map(known_users).unwrap_or_default();
            let users = change.users.iter();
            let lost = users.filter(|due| due.password.is_none() && known.contains(&due.user.name));
            lost.map(|due| due.user.secret.clone()).collect()
        }
        _ => Vec::new(),
    };

    let reason = WarningReason::CredentialsReplaced;
    let earlier = observed.status.iter().flat_map(|status| status.warnings.iter().flatten());
    let mut all: Vec<Warning> =
        earlier.filter(|warning| warning.reason == reason.name()).cloned().collect();
    for secret in lost {
        let message = format!(
            "the Secret {secret} was missing and has new credentials: clients with a copy of the old \
             ones need the new ones"
        );
        if all.iter().all(|known| known.message != message) {
            all.push(warning(reason, message, observed.now.checked_add(REPLACEMENT_REPORTED).ok()));
        }
    }
    all
}
