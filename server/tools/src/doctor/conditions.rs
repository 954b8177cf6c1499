//! What the conditions of a ZooKeeperCluster mean, for `doctor` and `status`.

use super::report::{Check, DoctorReport, Severity};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;

/// The operator renews its Lease every 4 s. The rest allows for a wrong clock.
const LEASE_AGE_MAX: SignedDuration = SignedDuration::from_secs(60);

#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Condition {
    #[serde(rename = "type")]
    pub(crate) name: String,
    pub(crate) status: String,
    pub(crate) reason: String,
    pub(crate) message: String,
    pub(crate) last_transition_time: String,
}

impl Condition {
    /// The worst comes first.
    pub(crate) fn all_of(cluster: &Value) -> Vec<Self> {
        let mut all: Vec<Self> =
            Deserialize::deserialize(&cluster["status"]["conditions"]).unwrap_or_default();
        all.sort_by_key(|it| (it.severity().is_none(), it.severity()));
        all
    }

    /// `None` if all is well.
    pub(crate) fn severity(&self) -> Option<Severity> {
        match (self.name.as_str(), self.status.as_str(), self.reason.as_str()) {
            ("Degraded" | "Progressing" | "Paused", "False", _) => None,
            ("Progressing" | "Paused", ..)
            | (_, "False", "Stopping" | "Stopped" | "FirstQuorumPending") => {
                Some(Severity::Warning)
            }
            ("Degraded", "True", _)
            | ("QuorumAvailable", "False", _)
            | (_, "False", "ArchivingFailed" | "VerificationFailed") => Some(Severity::Error),
            (_, "True", _) => None,
            _ => Some(Severity::Warning),
        }
    }
}

/// Why the status may not describe the present. `lease` is the operator's, or null.
pub(crate) fn staleness(cluster: &Value, lease: &Value, now: Timestamp) -> Option<String> {
    let renewed = lease["spec"]["renewTime"].as_str().and_then(|it| it.parse::<Timestamp>().ok());
    if let Some(renewed) = renewed.filter(|it| now.duration_since(*it) > LEASE_AGE_MAX) {
        let namespace = cluster["status"]["operator"].as_str().unwrap_or_default();
        return Some(format!(
            "the operator in the namespace {namespace} has not renewed its Lease since {renewed:.0}"
        ));
    }
    let generation = cluster["metadata"]["generation"].as_i64()?;
    (cluster["status"]["observedGeneration"].as_i64() < Some(generation))
        .then(|| format!("no operator has processed generation {generation} of the spec"))
}

pub(super) fn check(cluster: &Value, lease: &Value, now: Timestamp, report: &mut DoctorReport) {
    let subject = crate::target::name(cluster);
    // One cause often sets several conditions.
    let mut reasons = BTreeSet::new();
    for condition in &Condition::all_of(cluster) {
        let Condition { name, status, reason, message, .. } = condition;
        if let Some(severity) = condition.severity().filter(|_| reasons.insert(reason.clone())) {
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
