//! What the conditions of a ZooKeeperCluster mean, for `doctor` and `status`.

use super::report::{Check, DoctorReport, Severity};
use crate::target::ClusterResource;
use jiff::Timestamp;
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeSet;
use zabra_api::reasons::Reason;

/// How long after its end a Lease counts as held, to allow for a wrong clock.
const LEASE_MARGIN_SECONDS: i64 = 45;

/// A condition of a ZooKeeperCluster.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
#[allow(missing_docs)] // As in the JSON output.
pub struct Condition {
    #[serde(rename = "type")]
    pub name: String,
    pub status: String,
    pub reason: String,
    pub message: String,
    pub last_transition_time: String,
}

impl Condition {
    /// The cluster's conditions, the most severe first.
    pub(crate) fn all_of(cluster: &ClusterResource) -> Vec<Self> {
        let conditions = cluster.status.conditions.iter().flatten().cloned();
        let mut all = Vec::from_iter(conditions.map(|condition| Self {
            name: condition.type_,
            status: condition.status,
            reason: condition.reason,
            message: condition.message,
            last_transition_time: condition.last_transition_time.0.to_string(),
        }));
        all.sort_by_key(|condition| (condition.severity().is_none(), condition.severity()));
        all
    }

    /// How serious the condition is. `None` if all is well. The first matching arm wins: a cluster
    /// that is stopped, or that waits for its first quorum, gets only a warning.
    pub fn severity(&self) -> Option<Severity> {
        match (self.name.as_str(), self.status.as_str(), Reason::parse(&self.reason)) {
            ("Degraded" | "Progressing" | "Paused", "False", _) => None,
            ("Progressing" | "Paused" | "Stalled", ..)
            | (_, "False", Some(Reason::Stopping | Reason::Stopped | Reason::FirstQuorumPending)) => {
                Some(Severity::Warning)
            }
            ("Degraded", "True", _)
            | ("QuorumAvailable", "False", _)
            | (_, "False", Some(Reason::ArchivingFailed | Reason::VerificationFailed)) => {
                Some(Severity::Error)
            }
            (_, "True", _) => None,
            _ => Some(Severity::Warning),
        }
    }
}

/// Why the status may not describe the present. `lease` is the operator's, or null.
pub(crate) fn staleness(
    cluster: &ClusterResource,
    lease: &Value,
    now: Timestamp,
) -> Option<String> {
    let renewed =
        lease["spec"]["renewTime"].as_str().and_then(|time| time.parse::<Timestamp>().ok());
    // The operator takes a longer Lease while the API server is slow.
    let seconds = lease["spec"]["leaseDurationSeconds"].as_i64().unwrap_or(0);
    if let Some(renewed) = renewed
        && now.duration_since(renewed).as_secs() - LEASE_MARGIN_SECONDS > seconds
    {
        let namespace = cluster.status.operator.as_deref().unwrap_or_default();
        return Some(format!(
            "the operator in the namespace {namespace} has not renewed its Lease since {renewed:.0}"
        ));
    }
    let generation = cluster.metadata.generation?;
    (cluster.status.observed_generation < Some(generation))
        .then(|| format!("no operator has processed generation {generation} of the spec"))
}

/// Reports the conditions that show a problem, one for each reason, and a stale status.
pub(super) fn check(
    cluster: &ClusterResource,
    lease: &Value,
    now: Timestamp,
    report: &mut DoctorReport,
) {
    let subject = cluster.name();
    // One cause often sets several conditions.
    let mut reasons = BTreeSet::new();
    for condition in &Condition::all_of(cluster) {
        let Condition { name, status, reason, message, .. } = condition;
        if let Some(severity) = condition.severity()
            && reasons.insert(reason.clone())
        {
            let problem = format!("{subject} has {name}={status} ({reason}): {message}.");
            let advice =
                "Follow the message. A change continues by itself, unless a pod can't run.";
            report.add(severity, Check::Conditions, problem, advice);
        }
    }
    if let Some(why) = staleness(cluster, lease, now) {
        let problem = format!("The status of {subject} is stale: {why}.");
        let advice = "If this lasts, check that the operator runs and watches this namespace.";
        report.add(Severity::Warning, Check::Conditions, problem, advice);
    }
}
