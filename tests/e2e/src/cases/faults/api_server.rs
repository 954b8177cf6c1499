//! The API server accepts connections, but does not answer.

use super::{Changes, prepare};
use crate::ensemble::restart_events;
use crate::kube::OPERATOR_NAMESPACE;
use crate::operator;
use crate::processes;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::Outcome;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// The longest time without an acknowledged write, in seconds. The members need no API server.
const GAP_MAX: f64 = 5.0;

pub(crate) fn run(rolling: &mut Suite, scaling: &mut Suite) -> Outcome {
    prepare(rolling, scaling)?;
    let earlier_rolling = restart_events(&rolling.kube)?.len();
    let earlier_scaling = restart_events(&scaling.kube)?.len();
    let container = operator_container(rolling)?;
    let mut changes = Changes::start(rolling, scaling, "api-server", None)?;
    let duration = lease_duration(rolling)?;
    changes.claim.release()?;
    let pid = rolling.environment.process_id("kube-apiserver")?;
    processes::signal("-STOP", &[pid])?;
    let stopped = Instant::now();
    let state = "the API server has been stopped long enough";
    let written = wait_until(state, duration * 2, || {
        changes.rollout.writer.wait_for_writes(100)?;
        changes.scale_up.writer.wait_for_writes(100)?;
        ensure(stopped.elapsed() >= duration, || "not yet".to_owned())
    });
    processes::signal("-CONT", &[pid])?;
    written?;
    changes.complete(GAP_MAX)?;
    // Every member has restarted. One Event may be missing, if the API server stopped just before it.
    let restarts = restart_events(&rolling.kube)?.split_off(earlier_rolling);
    let pods: BTreeSet<&String> = restarts.iter().map(|(pod, _)| pod).collect();
    ensure(pods.len() == restarts.len(), || {
        format!("a member restarted more than once: {restarts:?}")
    })?;
    let restarts = restart_events(&scaling.kube)?.split_off(earlier_scaling);
    ensure(restarts.is_empty(), || format!("the scale-up restarted {restarts:?}"))?;
    ensure(operator_container(rolling)? == container, || "the operator has restarted".to_owned())?;
    // The operator could not report the problem in any status.
    let pod = operator::pod_names(&rolling.kube)?.concat();
    let log = rolling.kube.run(&["logs", &pod, "--namespace", OPERATOR_NAMESPACE])?;
    ensure(log.contains("lost the lease"), || format!("the operator kept its Lease: {log}"))
}

fn operator_container(suite: &Suite) -> Outcome<String> {
    let pod = operator::pod(&suite.kube)?;
    let id = pod["status"]["containerStatuses"][0]["containerID"].as_str();
    id.map(str::to_owned).ok_or_else(|| format!("the operator has no container: {pod}"))
}

/// Longer than the operator works with a Lease that it cannot renew.
fn lease_duration(suite: &Suite) -> Outcome<Duration> {
    let lease = suite.kube.get(&["lease", operator::RELEASE, "--namespace", OPERATOR_NAMESPACE])?;
    let seconds = lease["spec"]["leaseDurationSeconds"].as_u64();
    seconds.map(Duration::from_secs).ok_or_else(|| format!("the Lease has no duration: {lease}"))
}
