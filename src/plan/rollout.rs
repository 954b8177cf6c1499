//! Chooses the next member to restart, and whether it hands over leadership first.
//!
//! Pods that cannot run come first, then those that run without serving, then members that serve,
//! the leader last. `restart_permit` checks whether the chosen pod may be deleted.

use super::membership::Roster;
use super::observed::Observed;
use super::quorum::Ensemble;
use super::restart_permit::{self, Candidate, RestartContext, RestartPermit};
use super::stale::RestartReason;
use crate::reasons::named_enum;
use crate::spec::{ClusterMember, PeerTls, ServerId};
use k8s_openapi::jiff::SignedDuration;

/// While there is no leader, a member is restarted only after it has not served for this long. A
/// restart must not interrupt an election or the reading of a snapshot.
pub const IDLE_GRACE: SignedDuration = SignedDuration::from_secs(60);

/// How long an announced restart blocks restarts of other members. It covers the time between the
/// announcement and the deletion of the pod, by any operator.
pub const ANNOUNCEMENT_TTL: SignedDuration = SignedDuration::from_secs(15);

/// How long the operator waits for a leader to hand over.
pub const HAND_OVER_GRACE: SignedDuration = SignedDuration::from_secs(10);
/// After this time a leader in the same pod is asked again.
const HAND_OVER_REQUEST_TTL: SignedDuration = SignedDuration::from_mins(5);

/// A member to restart.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Restart {
    /// The pod to delete, and the proof that this is safe.
    pub permit: RestartPermit,
    /// The member's id.
    pub id: ServerId,
    /// leader, follower, observer, or the member's state.
    pub role: &'static str,
    /// Why the member restarts.
    pub reason: RestartReason,
}

/// A request to the leader to hand over.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct HandOver {
    /// The leader.
    pub member: ClusterMember,
    /// Its pod's UID.
    pub uid: String,
    /// Its pod's IP address.
    pub address: String,
    /// The StatefulSet's resourceVersion: of two operators only one can announce the request.
    pub stateful_set_version: String,
}

/// The next step of a rollout.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Step {
    /// Restart a member.
    Restart(Restart),
    /// Ask the leader to hand over before its restart.
    HandOver(HandOver),
}

named_enum! {
    /// A condition for restarting a member or changing the membership.
    Predicate {
        /// Every member's pod exists and is not being deleted.
        EveryPodIsThere,
        /// Every restarted member serves again.
        RestartedMembersAreBack,
        /// The other voters that are in sync with the leader are a quorum.
        OthersAreQuorum,
        /// Without a leader, the member has not served for [`IDLE_GRACE`].
        IdleForLong,
        /// No other member's restart was announced within [`ANNOUNCEMENT_TTL`].
        NoRestartUnderWay,
        /// The leader has handed over, or had [`HAND_OVER_GRACE`] to do so.
        LeaderHandsOver,
        /// The synced voters after a change of the membership are a quorum of its voters.
        NewVotersAreQuorum,
        /// No volume that a new member would reuse, or that the quorum needs, is being deleted.
        VolumeIsSettled,
    }
}

/// A failed predicate.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct FailedPredicate {
    /// The predicate.
    pub predicate: Predicate,
    /// Why it failed.
    pub message: String,
}

/// The next step of the rollout, among the members that `may_restart` accepts. Failed predicates
/// are added to `refusals`.
pub fn next(
    observed: &Observed,
    ensemble: &Ensemble,
    roster: &Roster,
    stale: &[(String, RestartReason)],
    may_restart: impl Fn(&ClusterMember) -> bool,
    refusals: &mut Vec<FailedPredicate>,
) -> Option<Step> {
    let situation = RestartContext { observed, ensemble, roster, stale };
    let candidates = stale.iter().filter_map(|(name, why)| {
        Some(Candidate {
            member: roster.members.iter().find(|member| &member.pod == name)?,
            pod: observed.pods.get(name).filter(|pod| !pod.terminating)?,
            reason: *why,
        })
    });
    let candidates = candidates.filter(|candidate| may_restart(candidate.member));
    let first = candidates.min_by_key(|candidate| {
        let id = candidate.member.id;
        (
            situation.restart_cost(*candidate),
            ensemble.leader == Some(id),
            situation.check_volume_is_settled(candidate.member).is_err(),
            ensemble.synced_voters.contains(&id),
            candidate.pod.ready,
            std::cmp::Reverse(candidate.member.ordinal),
        )
    });
    let Some(first) = first else {
        if !stale.is_empty() {
            // The stale pods are already being deleted. On a dead node that does not end by itself.
            refusals.extend(situation.check_every_pod_is_there().err());
        }
        return None;
    };
    let permit = match restart_permit::check(situation, first) {
        Ok(clearance) => clearance,
        Err(found) => {
            refusals.extend(found);
            return None;
        }
    };
    if ensemble.leader == Some(first.member.id) {
        match required_hand_over(observed, ensemble, first.member) {
            None => {}
            Some(Some(asking)) => return Some(Step::HandOver(asking)),
            Some(None) => {
                refusals.push(FailedPredicate {
                    predicate: Predicate::LeaderHandsOver,
                    message: format!("{} was asked to hand over and still leads", first.member.pod),
                });
                return None;
            }
        }
    }
    Some(Step::Restart(Restart {
        permit,
        id: first.member.id,
        role: role(observed, ensemble, first.member.id),
        reason: first.reason,
    }))
}

/// The hand-over that has to come before the leader is restarted or changed. None if there is
/// nothing to wait for; `Some(None)` while the leader may still hand over after a request.
pub fn required_hand_over(
    observed: &Observed,
    ensemble: &Ensemble,
    leader: &ClusterMember,
) -> Option<Option<HandOver>> {
    let pod = observed.pods.get(&leader.pod)?;
    // A hand-over needs another synced voter, and the request needs the operator's certificate. A
    // leader without TLS hands over when it stops.
    let reported = observed.report(leader.id)?.peer_tls;
    let has_tls = Some(reported).min(observed.objects.config.peer_tls) > Some(PeerTls::Off);
    if ensemble.synced_voters.len() < 2 || !has_tls {
        return None;
    }
    let set = observed.objects.stateful_set.as_ref()?;
    let asked = set
        .last_hand_over
        .as_ref()
        .filter(|asked| asked.pod_uid == pod.uid)
        .map(|asked| observed.now.duration_since(asked.at))
        .filter(|ago| *ago < HAND_OVER_REQUEST_TTL);
    match asked {
        Some(ago) if ago < HAND_OVER_GRACE => Some(None),
        Some(_) => None,
        None => Some(Some(HandOver {
            member: leader.clone(),
            uid: pod.uid.clone(),
            address: pod.ip.clone()?,
            stateful_set_version: set.resource_version.clone(),
        })),
    }
}

fn role(observed: &Observed, ensemble: &Ensemble, id: ServerId) -> &'static str {
    if ensemble.leader == Some(id) {
        return "leader";
    }
    match observed.reports.get(&id) {
        Some(Ok(_)) if ensemble.synced_voters.contains(&id) => "follower",
        Some(Ok(_)) if ensemble.serving.contains(&id) => "observer",
        Some(Ok(report)) => report.state.as_str(),
        _ => "unresponsive",
    }
}
