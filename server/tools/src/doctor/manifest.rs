//! Checks of a ZooKeeperCluster: settings that the API server accepts, but that are a risk.

use super::checks;
use super::report::Severity::{Error, Warning};
use super::report::{Check, DoctorReport};
use serde_json::Value;

const HOSTNAME: &str = "kubernetes.io/hostname";

fn name(cluster: &Value) -> &str {
    cluster["metadata"]["name"].as_str().unwrap_or("The cluster")
}

/// Checks the planned size and placement. A running ensemble shows the actual ones.
pub(super) fn check_plan(cluster: &Value, report: &mut DoctorReport) {
    let (name, pod) = (name(cluster), &cluster["spec"]["pod"]);
    let Some(voters @ 1..) = cluster["spec"]["replicas"].as_u64() else {
        let problem = format!("{name} has no valid spec.replicas.");
        return report.add(Error, Check::Size, problem, "Set spec.replicas to 3 or 5.");
    };
    checks::size(name, voters, report);
    if voters == 1 {
        return;
    }
    let mut constraints = pod["topologySpreadConstraints"].as_array().into_iter().flatten();
    let is_spread = pod["affinity"].is_null()
        || pod["affinity"]["podAntiAffinity"].is_object()
        || constraints.any(|constraint| constraint["topologyKey"] == HOSTNAME);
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
                "{name} may run its members on one node: spec.pod.affinity replaces the default."
            ),
            "Add a podAntiAffinity with the topologyKey kubernetes.io/hostname.",
        );
    }
}

pub(super) fn check_settings(cluster: &Value, report: &mut DoctorReport) {
    let (name, spec) = (name(cluster), &cluster["spec"]);
    if spec["storage"]["ephemeral"] == true {
        report.add(
            Warning,
            Check::Storage,
            format!("{name} keeps its data in the pods. The loss of a majority loses all data."),
            "Unless this is a test, create the cluster without spec.storage.ephemeral.",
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
