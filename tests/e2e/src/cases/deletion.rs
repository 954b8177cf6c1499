//! Deletes pods while a client writes.

use crate::ensemble::{self, Ensemble, NAME};
use crate::operator;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use crate::writer::{Writer, now};
use harness::Outcome;
use std::time::{Duration, Instant};

/// The longest time without an acknowledged write while two of three members are deleted, in seconds.
const GAP_MAX: f64 = 1.0;

pub(super) fn run(suite: &mut Suite) -> Outcome {
    let first = suite.ensemble()?;
    suite.end_idle_period();
    let warnings = ensemble::warning_events(&suite.kube)?;
    let writer = suite.start_writer(&first, "deletion", 150)?;
    let current = delete(suite, &writer, &first, &[&first.leader])?;
    let mut followers = first.pods();
    followers.retain(|pod| *pod != first.leader);
    let since = now();
    let current = delete(suite, &writer, &current, &followers)?;
    // One of them waits with its shutdown until the other serves again.
    writer.check_longest_gap(since, GAP_MAX)?;

    let since = now();
    let operators = operator::pod_names(&suite.kube)?;
    operator::delete_pods(&suite.kube, &operators, &["--timeout=60s"])?;
    wait_until("another operator pod reconciles", Duration::from_secs(60), || {
        let pods = operator::pod_names(&suite.kube)?;
        ensure(pods.iter().all(|pod| !operators.contains(pod)), || {
            format!("the pods are {pods:?}")
        })?;
        let count = operator::reconcile_count(&suite.kube, &suite.environment)?;
        ensure(count > 0, || "not yet".to_owned())
    })?;
    note!("  longest gap without an operator: {:.2} s", writer.longest_gap(since));
    let last = suite.wait_until_ready(NAME)?;
    last.ensure_same_volumes(&first)?;
    last.ensure_same_members(&current)?;
    ensemble::ensure_no_new_warning(&suite.kube, &warnings)?;
    suite.stop_and_verify(writer, &last).map(drop)
}

/// Deletes pods at the same time, and waits until new ones serve with the same volumes.
fn delete(suite: &Suite, writer: &Writer, before: &Ensemble, pods: &[&str]) -> Outcome<Ensemble> {
    let members = pods.iter().map(|pod| before.member(pod));
    let uids: Vec<&str> =
        members.map(|member| member.map(|member| member.uid.as_str())).collect::<Outcome<_>>()?;
    let (since, started) = (now(), Instant::now());
    let delete = ["delete", "pod", "--wait=false"];
    suite.kube.run(&[&delete, pods].concat())?;
    let after = ensemble::wait_until_replaced(&suite.kube, &uids)?;
    note!(
        "  {} deleted and serving again after {:.1} s; longest gap {:.2} s",
        pods.join(" and "),
        started.elapsed().as_secs_f32(),
        writer.longest_gap(since)
    );
    after.ensure_same_volumes(before)?;
    Ok(after)
}
