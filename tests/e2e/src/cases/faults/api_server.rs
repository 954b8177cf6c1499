//! The API server accepts connections, but does not answer.

use super::{Changes, prepare};
use crate::ensemble::restart_events;
use crate::operator;
use crate::processes;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::Outcome;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Longer than the operator keeps a Lease that it cannot renew.
const DURATION: Duration = Duration::from_secs(14);
/// The longest time without an acknowledged write, in seconds. The members need no API server.
const GAP_MAX: f64 = 5.0;

pub(crate) fn run(rolling: &mut Suite, scaling: &mut Suite) -> Outcome {
    prepare(rolling, scaling)?;
    let earlier_rolling = restart_events(&rolling.kube)?.len();
    let earlier_scaling = restart_events(&scaling.kube)?.len();
    let mut changes = Changes::start(rolling, scaling, "api-server", None)?;
    changes.claim.release()?;
    let pid = rolling.environment.process_id("kube-apiserver")?;
    processes::signal("-STOP", &[pid])?;
    let stopped = Instant::now();
    let state = "the API server has been stopped long enough";
    let written = wait_until(state, DURATION * 2, || {
        changes.rollout.writer.wait_for_writes(100)?;
        changes.scale_up.writer.wait_for_writes(100)?;
        ensure(stopped.elapsed() >= DURATION, || "not yet".to_owned())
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
    // The operator could not report the problem in any status, but its container has an error message.
    let pod = operator::pod(&rolling.kube)?;
    let container = &pod["status"]["containerStatuses"][0];
    let message = container["lastState"]["terminated"]["message"].as_str();
    let message = message.ok_or_else(|| format!("the operator did not end: {container}"))?;
    note!("  the operator ended with: {}", message.lines().last().unwrap_or_default());
    ensure(message.contains("the lease"), || message.to_owned())
}
