//! The volume of a member becomes full: first during a rollout, then during a scale-up.

use super::{ChangingEnsemble, NEW_VOTERS, OLD_VOTERS};
use crate::Outcome;
use crate::ensemble::{Member, READY_TIMEOUT, warning_events};
use crate::kube::{degraded, is_true, manifest};
use crate::small_volumes::{SIZE, SmallVolumes};
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use serde_json::{Value, json};
use std::time::Duration;

const NAME: &str = "small";
/// The longest time without an acknowledged write, in seconds. In the rollout, another member may be
/// restarting when the disk becomes full. In the scale-up, the member with the full disk is the leader.
const GAP_MAX: f64 = 15.0;
/// How long the server may take to need more space, and the operator to report the problem.
const REPORT_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn run(suite: &mut Suite) -> Outcome {
    suite.apply_example()?;
    let mut volumes = SmallVolumes::create(&suite.environment, &suite.kube)?;
    let outcome = run_with(suite, &mut volumes);
    if outcome.is_err() {
        // The ensemble no longer exists when the schedule prints its state.
        crate::diagnosis::print(&suite.kube);
    }
    let delete = ["delete", "zk", NAME, "--ignore-not-found"];
    suite.kube.run(&delete)?;
    volumes.delete()?;
    outcome
}

fn run_with(suite: &Suite, volumes: &mut SmallVolumes) -> Outcome {
    suite.kube.apply(&manifest(
        NAME,
        &json!({
            "replicas": OLD_VOTERS,
            // The log grows in small steps, so that a full disk has an effect soon.
            // Without a reserve, the member frees no space, and no write is refused before that.
            "config": {"preAllocSize": 64, "diskReserveMaxBytes": 0},
            "storage": {"data": {"size": SIZE, "storageClassName": volumes.class}},
            "pod": {"resources": {"requests": {"cpu": "10m", "memory": "32Mi"}}},
        }),
    ))?;
    let before = suite.wait_until_ready(NAME)?;
    let mut rollout = ChangingEnsemble::new(suite, NAME, before, "full-disk-rollout")?;
    suite.kube.restart_members(NAME, "full-disk")?;
    let state = "one member has restarted";
    let (restarted, message) = wait_until(state, REPORT_TIMEOUT, || rollout.rollout_progress())?;
    note!("  rollout: {message}");
    let member = rollout.before.member(&restarted[0])?.clone();
    let filler = volumes.fill(&member)?;
    let outcome = check_rollout(&mut rollout, &member);
    filler.remove()?;
    outcome?;
    let after = wait_until("the rollout is complete", READY_TIMEOUT, || {
        let after = suite.wait_until_ready(NAME)?;
        let uids = after.uids();
        let old = rollout
            .before
            .members
            .iter()
            .find(|old| uids.contains(&old.uid.as_str()));
        ensure(old.is_none(), || format!("{old:?} has not restarted"))?;
        Ok(after)
    })?;
    rollout.complete(&after, OLD_VOTERS, GAP_MAX)?;

    volumes.add(2)?;
    let mut scale_up = ChangingEnsemble::new(suite, NAME, after, "full-disk-scale-up")?;
    suite.kube.scale(NAME, NEW_VOTERS)?;
    let state = "one new member has its vote";
    let message = wait_until(state, REPORT_TIMEOUT, || scale_up.scale_up_progress())?;
    note!("  scale-up: {message}");
    let leader = &scale_up.resource()?["status"]["leader"];
    let leader = leader.as_str().ok_or("there is no leader")?;
    let member = scale_up.before.member(leader)?.clone();
    let filler = volumes.fill(&member)?;
    let outcome = check_scale_up(&mut scale_up, &member);
    filler.remove()?;
    outcome?;
    let after = suite.wait_until_ready(NAME)?;
    after.ensure_same_pods(&scale_up.before)?;
    scale_up.complete(&after, NEW_VOTERS, GAP_MAX)
}

/// The rollout must wait for the member with the full disk, while writes continue.
fn check_rollout(rollout: &mut ChangingEnsemble<'_>, full: &Member) -> Outcome {
    let state = "the rollout waits for the member with the full disk";
    let blocked_by = wait_until(state, REPORT_TIMEOUT, || {
        let resource = rollout.resource()?;
        full_disk_message(&resource, full)?;
        ensure(is_true(&resource, "QuorumAvailable"), || {
            "there is no quorum".to_owned()
        })?;
        let blocked_by = resource["status"]["blockedBy"].to_string();
        ensure(
            blocked_by.contains("RestartedMembersAreBack") && blocked_by.contains(&full.pod),
            || format!("blockedBy is {blocked_by}"),
        )?;
        Ok(blocked_by)
    })?;
    note!("  {blocked_by}");
    check_event(rollout, full)?;
    let pods = rollout.pods()?;
    let (_, remaining) = rollout.split_by_restart(&pods);
    let remaining: Vec<Member> = remaining.into_iter().cloned().collect();
    rollout.writer.wait_for_writes(200)?;
    rollout.ensure_not_restarted(&remaining.iter().collect::<Vec<_>>())
}

/// The scale-up must complete without the member with the full disk, while writes continue.
fn check_scale_up(scale_up: &mut ChangingEnsemble<'_>, full: &Member) -> Outcome {
    let state = "the new members have their votes";
    wait_until(state, REPORT_TIMEOUT, || {
        let resource = scale_up.resource()?;
        full_disk_message(&resource, full)?;
        ensure(is_true(&resource, "QuorumAvailable"), || {
            "there is no quorum".to_owned()
        })?;
        let voters = &resource["status"]["replicas"];
        ensure(*voters == NEW_VOTERS, || format!("{voters} voters"))
    })?;
    check_event(scale_up, full)?;
    scale_up.writer.wait_for_writes(200)
}

/// The message of `Degraded`. Fails unless it reports the full disk.
fn full_disk_message(resource: &Value, full: &Member) -> Outcome<String> {
    degraded(resource, "MemberFault", &[&full.pod, "the disk is full"])
}

fn check_event(ensemble: &ChangingEnsemble<'_>, full: &Member) -> Outcome {
    let resource = ensemble.resource()?;
    note!("  {}", full_disk_message(&resource, full)?);
    let events = warning_events(&ensemble.suite.kube)?;
    let mut faults = events.iter().filter(|event| event.contains("MemberFault"));
    ensure(faults.any(|event| event.contains(&full.pod)), || {
        format!("no Event reports the full disk: {events:?}")
    })
}
