//! The condition `Progressing`.

use crate::plan::ownership::ForeignOwner;
use crate::plan::{Action, ClaimAction, Plan, TlsStep, Waiting};
use crate::reasons::Reason;
use crate::spec::PeerTls;

/// The step of a change between plaintext and TLS.
fn tls_step(TlsStep { now, wanted }: TlsStep) -> String {
    let when = if now == wanted { "after this last step" } else { "until the next step" };
    let now = match now {
        PeerTls::Off => "without TLS",
        PeerTls::Accepted => "without TLS, and accept TLS",
        PeerTls::Used => "with TLS, and still accept plaintext",
        PeerTls::Required => "with TLS only",
    };
    format!("; {when}, members connect to each other {now}")
}

/// Whether something is in progress, with the reason and a message.
pub(super) fn progress(plan: &Plan) -> (bool, Reason, String) {
    let restarting = !plan.stale.is_empty();
    let left = || {
        let pods: Vec<&str> = plan.stale.iter().map(|(pod, _)| pod.as_str()).collect();
        format!(
            "{} of {} members still have to restart: {}{}",
            pods.len(),
            plan.roster.members.len(),
            pods.join(", "),
            plan.tls_step.map(tls_step).unwrap_or_default()
        )
    };
    let changes_left = || {
        let pods: Vec<&str> = plan.membership_changes.iter().map(|(m, _)| m.pod.as_str()).collect();
        format!("still to change: {}", pods.join(", "))
    };
    let blocked = || {
        let why: Vec<&str> = plan.refusals.iter().map(|r| r.message.as_str()).collect();
        why.join("; ")
    };
    match &plan.action {
        Action::Nothing => (
            false,
            Reason::UpToDate,
            "every member is up to date".to_owned(),
        ),
        Action::Paused => (false, Reason::Paused, "spec.paused is set".to_owned()),
        Action::Apply(objects) => {
            let names: Vec<String> = objects
                .iter()
                .map(|object| format!("{} {}", object.kind.resource().kind, object.name))
                .collect();
            (
                true,
                Reason::ApplyingObjects,
                format!("writing {}", names.join(", ")),
            )
        }
        Action::GenerateSuperuserPassword => (
            true,
            Reason::GeneratingSuperuserPassword,
            "generating the superuser's password".to_owned(),
        ),
        Action::ChangeCertificates(_) => (
            true,
            Reason::RenewingCertificates,
            "renewing certificates".to_owned(),
        ),
        Action::IssueCredentials(change) => {
            let names = change.users.iter().map(|due| due.user.name.as_str());
            let names: Vec<&str> = names.collect();
            (
                true,
                Reason::IssuingCredentials,
                format!("issuing passwords and certificates for {}", names.join(", ")),
            )
        }
        Action::Wait(Waiting::Certificates(pods)) => (
            true,
            Reason::RenewingCertificates,
            format!("waiting until {} read the new certificates", pods.join(", ")),
        ),
        Action::RecreateStatefulSet(recreation) => (
            true,
            Reason::ExpandingVolume,
            format!(
                "recreating the StatefulSet around its pods, so that new members get {} for volume {}",
                recreation.to, recreation.volume
            ),
        ),
        Action::HandOver(asking) => (
            true,
            Reason::HandingOverLeadership,
            format!(
                "asking the leader {} to hand over leadership",
                asking.member.pod
            ),
        ),
        Action::Reconfig(reconfig) => (
            true,
            Reason::ChangingMembership,
            format!("{reconfig}; {}", changes_left()),
        ),
        Action::Wait(Waiting::Membership(pods)) => (
            true,
            Reason::ChangingMembership,
            match (pods.is_empty(), plan.refusals.is_empty()) {
                (true, _) => format!("{}; {}", changes_left(), blocked()),
                (false, true) => format!(
                    "waiting for {} to be in sync; {}",
                    pods.join(", "),
                    changes_left()
                ),
                (false, false) => format!(
                    "waiting for {}; {}; {}",
                    pods.join(", "),
                    changes_left(),
                    blocked()
                ),
            },
        ),
        Action::Wait(Waiting::ForeignObjects) => {
            let all: Vec<String> = plan.foreign.iter().map(ToString::to_string).collect();
            let leaving = plan.foreign.iter().all(|other| other.owner == ForeignOwner::DeletedCluster);
            if leaving {
                let message = format!(
                    "waiting for the deletion of {} of the deleted ZooKeeperCluster with this name",
                    all.join(", ")
                );
                (true, Reason::WaitingForDeletion, message)
            } else {
                let message = format!("waiting until these names are free: {}", all.join(", "));
                (true, Reason::NameConflict, message)
            }
        }
        Action::Wait(Waiting::Secrets(lacking)) => {
            let all: Vec<String> = lacking.iter().map(ToString::to_string).collect();
            (
                true,
                Reason::WaitingForSecret,
                format!("waiting for {}", all.join(", ")),
            )
        }
        Action::Wait(Waiting::ClientCertificate(secret)) => (
            true,
            Reason::WaitingForSecret,
            format!("waiting for a certificate for clients in the Secret {secret}"),
        ),
        Action::GrowVolume(growth) => (
            true,
            Reason::ExpandingVolume,
            format!(
                "expanding volume claim {} from {} to {}",
                growth.claim, growth.from, growth.to
            ),
        ),
        Action::ChangeClaims(changes) => {
            let names = |is_wanted: fn(&ClaimAction) -> bool| {
                let wanted = changes.iter().filter(|change| is_wanted(&change.action));
                let names: Vec<&str> = wanted.map(|change| change.claim.as_str()).collect();
                names.join(", ")
            };
            let deleted = names(|fate| *fate == ClaimAction::Delete);
            let message = if deleted.is_empty() {
                format!("changing the owners of volume claims {}", names(|_| true))
            } else {
                format!("deleting the volume claims {deleted} of removed members")
            };
            (true, Reason::ApplyingRetention, message)
        }
        Action::Restart(restart) => (
            true,
            Reason::RollingRestart,
            format!(
                "{} restarts because {}; {}",
                restart.permit.target().pod,
                restart.reason,
                left()
            ),
        ),
        Action::Wait(Waiting::StatefulSetNotObserved) => (
            true,
            Reason::WaitingForStatefulSet,
            "waiting for the StatefulSet controller to observe the newest template".to_owned(),
        ),
        Action::Wait(Waiting::Members(_) | Waiting::Rollout) if restarting => (
            true,
            Reason::RollingRestart,
            format!("{}; {}", left(), blocked()),
        ),
        Action::Wait(Waiting::Rebootstrap) => (
            true,
            Reason::FirstQuorumPending,
            "there was no quorum yet, so the ensemble restarts with the new size once its old pods are gone"
                .to_owned(),
        ),
        Action::Wait(Waiting::Members(pods)) => (
            true,
            Reason::WaitingForMembers,
            format!("waiting for {} to serve", pods.join(", ")),
        ),
        Action::Wait(Waiting::Rollout) => (true, Reason::RollingRestart, left()),
    }
}
