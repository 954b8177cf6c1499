//! The condition `Progressing`.

use crate::plan::ownership::ForeignOwner;
use crate::plan::{Action, ClaimAction, ClaimChange, Plan, Waiting};
use crate::reasons::{Explanation, Reason};
use crate::spec::PeerTls;
use std::fmt::Display;

/// The step of a change between plaintext and TLS.
fn tls_step(now: PeerTls, goal: PeerTls) -> String {
    let when = if now == goal { "after this last step" } else { "until the next step" };
    let now = match now {
        PeerTls::Off => "without TLS",
        PeerTls::Accepted => "without TLS, and accept TLS",
        PeerTls::Used => "with TLS, and still accept plaintext",
        PeerTls::Required => "with TLS only",
    };
    format!("; {when}, members connect to each other {now}")
}

/// What is in progress.
pub(super) fn progress(plan: &Plan) -> Explanation {
    match &plan.action {
        Action::Nothing => Reason::UpToDate.with("every member is up to date"),
        Action::Paused => Reason::Paused.with("spec.paused is set"),
        Action::Apply(objects) => {
            let names = objects.iter().map(|it| format!("{} {}", it.kind.resource().kind, it.name));
            Reason::ApplyingObjects.with(format!("writing {}", list(names)))
        }
        Action::GenerateSuperuserPassword => {
            Reason::GeneratingSuperuserPassword.with("generating the superuser's password")
        }
        Action::ChangeCertificates(_) => Reason::RenewingCertificates.with("renewing certificates"),
        Action::IssueCredentials(change) => {
            let users = list(change.users.iter().map(|due| &due.user.name));
            Reason::IssuingCredentials
                .with(format!("issuing passwords and certificates for {users}"))
        }
        Action::GrowVolume(growth) => Reason::ExpandingVolume.with(format!(
            "expanding volume claim {} from {} to {}",
            growth.claim, growth.from, growth.to
        )),
        Action::RecreateStatefulSet(recreation) => Reason::ExpandingVolume.with(format!(
            "recreating the StatefulSet around its pods, so that new members get {} for volume {}",
            recreation.to, recreation.volume
        )),
        Action::ChangeClaims(changes) => Reason::ApplyingRetention.with(claim_changes(changes)),
        Action::HandOver(request) => Reason::HandingOverLeadership
            .with(format!("asking the leader {} to hand over leadership", request.member.pod)),
        Action::Reconfig(reconfig) => {
            Reason::ChangingMembership.with(format!("{reconfig}; {}", changes_left(plan)))
        }
        Action::Restart(restart) => {
            let (pod, reason) = (&restart.permit.target().pod, restart.reason);
            Reason::RollingRestart
                .with(format!("{pod} restarts because {reason}; {}", restarts_left(plan)))
        }
        Action::Wait(waiting) => waiting_for(plan, waiting),
    }
}

fn waiting_for(plan: &Plan, waiting: &Waiting) -> Explanation {
    let blocked: Vec<&str> = plan.blocked_by.iter().map(|it| it.message.as_str()).collect();
    let blocked = blocked.join("; ");
    match waiting {
        Waiting::ForeignObjects => {
            let names = list(&plan.foreign);
            if plan.foreign.iter().all(|other| other.owner == ForeignOwner::DeletedCluster) {
                Reason::WaitingForDeletion.with(format!(
                    "waiting for the deletion of {names} of the deleted ZooKeeperCluster with this name"
                ))
            } else {
                Reason::NameConflict.with(format!("waiting until these names are free: {names}"))
            }
        }
        Waiting::StatefulSetNotObserved => Reason::WaitingForStatefulSet
            .with("waiting for the StatefulSet controller to observe the newest template"),
        Waiting::Rebootstrap => Reason::FirstQuorumPending.with(
            "there was no quorum yet, so the ensemble restarts with the new size once its old \
             pods are gone",
        ),
        Waiting::Members(pods) if plan.stale.is_empty() => {
            Reason::WaitingForMembers.with(format!("waiting for {} to serve", list(pods)))
        }
        Waiting::Members(_) | Waiting::Rollout => {
            Reason::RollingRestart.with(format!("{}; {blocked}", restarts_left(plan)))
        }
        Waiting::Membership(pods) => {
            let (pods, left) = (list(pods), changes_left(plan));
            Reason::ChangingMembership.with(match (pods.is_empty(), blocked.is_empty()) {
                (true, _) => format!("{left}; {blocked}"),
                (false, true) => format!("waiting for {pods} to be in sync; {left}"),
                (false, false) => format!("waiting for {pods}; {left}; {blocked}"),
            })
        }
        Waiting::Certificates(pods) => Reason::RenewingCertificates
            .with(format!("waiting until {} read the new certificates", list(pods))),
        Waiting::Secrets(passwords) => {
            Reason::WaitingForSecret.with(format!("waiting for {}", list(passwords)))
        }
        Waiting::ClientCertificate(secret) => Reason::WaitingForSecret
            .with(format!("waiting for a certificate for clients in the Secret {secret}")),
    }
}

fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

fn restarts_left(plan: &Plan) -> String {
    format!(
        "{} of {} members still have to restart: {}{}",
        plan.stale.len(),
        plan.roster.members.len(),
        list(plan.stale.iter().map(|(pod, _)| pod)),
        plan.peer_tls_goal.map(|goal| tls_step(plan.effective.peer_tls, goal)).unwrap_or_default()
    )
}

fn changes_left(plan: &Plan) -> String {
    let pods = plan.membership_changes.iter().map(|(member, _)| &member.pod);
    format!("still to change: {}", list(pods))
}

fn claim_changes(changes: &[ClaimChange]) -> String {
    let deletions = changes.iter().filter(|change| change.action == ClaimAction::Delete);
    let deleted = list(deletions.map(|change| &change.claim));
    if deleted.is_empty() {
        let claims = list(changes.iter().map(|change| &change.claim));
        format!("changing the owners of volume claims {claims}")
    } else {
        format!("deleting the volume claims {deleted} of removed members")
    }
}
