//! A changed configuration restarts the members one at a time, while a client writes.

use crate::ensemble::{self, Ensemble, NAME};
use crate::network::get_admin_page;
use crate::suite::Suite;
use crate::wait::{adjust_for_load, ensure};
use crate::writer::now;
use harness::Outcome;
use serde_json::{Value, json};
use std::time::Instant;

/// The longest time without an acknowledged write, in seconds.
const GAP_MAX: f64 = 1.0;
/// How long the restart of all members may take, in seconds.
const DURATION_MAX: f64 = 30.0;

pub(super) fn run(suite: &mut Suite) -> Outcome {
    let before = suite.ensemble()?;
    suite.end_idle_period();
    let kube = &suite.kube;
    let writer = suite.start_writer(&before, "rolling-restart", 150)?;
    let earlier = ensemble::restart_events(kube)?.len();
    let warnings = ensemble::warning_events(kube)?;
    let (since, started) = (now(), Instant::now());
    // Earlier runs have probably set another value.
    let limit = json!(100 + std::process::id() % 900);
    ensure(!connection_limits(&before)?.contains(&limit), || {
        format!("a member already has the new limit of {limit} connections")
    })?;
    kube.patch_spec(NAME, &json!({"config": {"maxClientCnxns": limit}}))?;
    let after = ensemble::wait_until_replaced(kube, &before.uids())?;
    let duration = started.elapsed().as_secs_f64();
    note!("  all members restarted in {duration:.1} s");
    writer.check_longest_gap(since, GAP_MAX)?;

    let restarts = ensemble::restart_events(kube)?.split_off(earlier);
    let mut pods: Vec<&str> = restarts.iter().map(|(pod, _)| pod.as_str()).collect();
    note!("  order {pods:?}, the leader was {}", before.leader);
    ensure(pods.last() == Some(&before.leader.as_str()), || {
        format!("the leader did not restart last: {restarts:?}")
    })?;
    pods.sort_unstable();
    ensure(pods == before.pods(), || {
        format!("not every member restarted exactly once: {restarts:?}")
    })?;
    let reason = "its configuration changed";
    ensure(restarts.iter().all(|(_, note)| note.contains(reason)), || {
        format!("an Event does not contain the reason: {restarts:?}")
    })?;
    let limits = connection_limits(&after)?;
    ensure(limits.iter().all(|found| *found == limit), || {
        format!("the limits are {limits:?} instead of {limit}")
    })?;
    after.ensure_same_volumes(&before)?;
    ensure(duration < adjust_for_load(DURATION_MAX), || {
        format!("the restart took {duration:.1} s")
    })?;
    ensemble::ensure_no_new_warning(kube, &warnings)?;
    suite.stop_and_verify(writer, &after).map(drop)
}

/// The value of `maxClientCnxns` of each member.
fn connection_limits(ensemble: &Ensemble) -> Outcome<Vec<Value>> {
    let members = ensemble.members.iter();
    members
        .map(|member| {
            let path = "/commands/configuration";
            let mut page = get_admin_page(&member.uid, path)?;
            Ok(page["max_client_cnxns"].take())
        })
        .collect()
}
