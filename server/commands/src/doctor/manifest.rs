//! Checks of a ZooKeeperCluster: settings that the API server accepts, but that are a risk, and
//! the warnings in its status. The spec stays JSON here, because a file may have an invalid one.

use super::checks;
use super::report::Severity::{Error, Warning};
use super::report::{Check, DoctorReport};
use serde_json::Value;
use zabra_api::ZooKeeperClusterStatus;
use zabra_api::reasons::WarningReason;

const HOSTNAME: &str = "kubernetes.io/hostname";

fn name(cluster: &Value) -> &str {
    cluster["metadata"]["name"].as_str().unwrap_or("The cluster")
}

/// Checks the planned access, size and placement. A running ensemble shows the actual ones.
pub(super) fn check_plan(cluster: &Value, report: &mut DoctorReport) {
    let (name, pod) = (name(cluster), &cluster["spec"]["pod"]);
    let auth = &cluster["spec"]["auth"];
    if auth["requireAuthentication"] != true && auth["userNamespaces"][0].is_null() {
        checks::unprotected_root(name, report);
    }
    let Some(voters) = cluster["spec"]["replicas"].as_u64() else {
        let problem = format!("{name} has no valid spec.replicas.");
        return report.add(Error, Check::Size, problem, "Set spec.replicas to 3 or 5.");
    };
    checks::size(name, voters, report);
    if voters <= 1 {
        return;
    }
    let anti_affinity = &pod["affinity"]["podAntiAffinity"];
    let is_spread = anti_affinity.is_null()
        || names_hostname(anti_affinity)
        || names_hostname(&pod["topologySpreadConstraints"]);
    if let Some(node) = pod["nodeSelector"][HOSTNAME].as_str() {
        report.add(
            Warning,
            Check::Placement,
            format!("{name} runs all members on the node {node}, and stops when that node fails."),
            "In spec.pod.nodeSelector, use a label that several nodes have.",
        );
    } else if !is_spread {
        report.add(
            Warning,
            Check::Placement,
            format!(
                "{name} may run its members on one node: its podAntiAffinity replaces the default."
            ),
            "In spec.pod.affinity.podAntiAffinity, add a term with the topologyKey kubernetes.io/hostname.",
        );
    }
}

/// Whether a rule, at any depth, has nodes as its topology.
fn names_hostname(rules: &Value) -> bool {
    match rules {
        Value::Array(rules) => rules.iter().any(names_hostname),
        Value::Object(fields) => {
            rules["topologyKey"] == HOSTNAME || fields.values().any(names_hostname)
        }
        _ => false,
    }
}

/// Reports the operator's warnings. Only the operator knows the zones of the nodes.
pub(super) fn check_status(status: &ZooKeeperClusterStatus, report: &mut DoctorReport) {
    use WarningReason::*;
    for warning in status.warnings.iter().flatten() {
        let (reason, message) = (&warning.reason, &warning.message);
        let (check, advice) = match WarningReason::parse(reason) {
            Some(SingleFailureDomain) => (
                Check::Placement,
                "Spread the voters so that a majority remains without any one node or zone: see \
                 spec.pod.affinity and spec.pod.topologySpreadConstraints.",
            ),
            // Other checks find these.
            Some(
                EphemeralStorage | EvenVoters | DiskFillingUp | SettingMissing | PrincipalsMissing
                | ReplayPossible,
            ) => continue,
            _ => (Check::Operator, "Follow the warning."),
        };
        report.add(Warning, check, format!("The operator warns ({reason}): {message}."), advice);
    }
}

/// Warns about risky settings in the spec: ephemeral storage, disabled purging, and a CPU limit.
pub(super) fn check_settings(cluster: &Value, report: &mut DoctorReport) {
    let (name, spec) = (name(cluster), &cluster["spec"]);
    if spec["storage"]["type"] == "Ephemeral" {
        report.add(
            Warning,
            Check::Storage,
            format!(
                "{name} keeps its data in the pods. The loss of a majority of the pods can lose \
                 writes, and the loss of all pods loses all data."
            ),
            "Unless this is a test, create the cluster with spec.storage.type Persistent.",
        );
    }
    let purge_interval = &spec["config"]["autopurge.purgeInterval"];
    if purge_interval == 0 || purge_interval == "0" {
        report.add(
            Warning,
            Check::Storage,
            format!("{name} never deletes old snapshots and logs, so its disks will fill up."),
            "Remove autopurge.purgeInterval from spec.config.",
        );
    }
    if !spec["pod"]["resources"]["limits"]["cpu"].is_null() {
        report.add(
            Warning,
            Check::CpuLimit,
            format!(
                "{name} has a CPU limit. A member that reaches it is paused, and its clients wait."
            ),
            "Remove spec.pod.resources.limits.cpu, and request the CPU that the members need.",
        );
    }
}
