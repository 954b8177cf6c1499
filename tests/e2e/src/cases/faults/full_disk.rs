//! The volume of a member becomes full: first during a rollout, then during a scale-up.

use super::{ChangingEnsemble, NEW_VOTERS, OLD_VOTERS, is_ready};
use crate::ensemble::{MemberPod, READY_TIMEOUT, warning_events};
use crate::kube::{condition, degraded, is_true, manifest};
use crate::small_volumes::{SIZE, SmallVolumes};
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::Outcome;
use serde_json::{Value, json};
use std::time::Duration;

const NAME: &str = "small";
/// The longest time without an acknowledged write, in seconds. In the scale-up, the member with the
/// full disk is the leader.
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
    let member = start_and_pause(&rollout)?;
    let filler = volumes.fill(&member)?;
    let outcome = check_rollout(&mut rollout, &member);
    filler.remove()?;
    outcome?;
    let after = wait_until("the rollout is complete", READY_TIMEOUT, || {
        let after = suite.wait_until_ready(NAME)?;
        let uids = after.uids();
        let old = rollout.before.members.iter().find(|old| uids.contains(&old.uid.as_str()));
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

/// Starts a rollout, and pauses it during the first restart. Otherwise it could end before the member
/// needs more disk space. Returns that member once it serves again.
fn start_and_pause(rollout: &ChangingEnsemble<'_>) -> Outcome<MemberPod> {
    let kube = &rollout.suite.kube;
    kube.restart_members(NAME, "full-disk")?;
    let first = wait_until("the first pod is deleted", REPORT_TIMEOUT, || {
        let (deleted, _) = rollout.split_by_restart(&rollout.pods()?);
        let first = deleted.first().ok_or("no pod is deleted")?;
        Ok((*first).clone())
    })?;
    kube.patch_spec(NAME, &json!({"paused": true}))?;
    wait_until("its member serves again", READY_TIMEOUT, || {
        let pod = kube.get(&["pod", &first.pod])?;
        let serves = pod["metadata"]["uid"] != first.uid && is_ready(&pod);
        ensure(serves, || format!("{} is not ready", first.pod))
    })?;
    Ok(first)
}

/// The rollout must wait for the member with the full disk, while writes continue.
fn check_rollout(rollout: &mut ChangingEnsemble<'_>, full: &MemberPod) -> Outcome {
    wait_until("the disk is full", REPORT_TIMEOUT, || {
        full_disk_message(&rollout.resource()?, full)
    })?;
    let kube = &rollout.suite.kube;
    kube.patch_spec(NAME, &json!({"paused": false}))?;
    let state = "the rollout waits for the member with the full disk";
    let blocked_by = wait_until(state, REPORT_TIMEOUT, || {
        let resource = rollout.resource()?;
        full_disk_message(&resource, full)?;
        ensure(is_true(&resource, "QuorumAvailable"), || "there is no quorum".to_owned())?;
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
    let remaining: Vec<MemberPod> = remaining.into_iter().cloned().collect();
    rollout.writer.wait_for_writes(200)?;
    rollout.ensure_not_restarted(&remaining.iter().collect::<Vec<_>>())?;
    check_deleted_pod(rollout, remaining.first().ok_or("no member is left")?)
}

/// A disk can also become full just after the operator has deleted the next pod. That pod's member
/// must keep the quorum, and the status must report it.
fn check_deleted_pod(rollout: &mut ChangingEnsemble<'_>, member: &MemberPod) -> Outcome {
    let kube = &rollout.suite.kube;
    kube.run(&["delete", "pod", &member.pod, "--wait=false"])?;
    wait_until("the quorum includes the deleted pod", REPORT_TIMEOUT, || {
        let quorum = condition(&rollout.resource()?, "QuorumAvailable");
        let includes = quorum.as_ref().is_some_and(|condition| {
            condition.status == "True" && condition.message.contains("being deleted")
        });
        ensure(includes, || format!("QuorumAvailable is {quorum:?}"))
    })?;
    rollout.writer.wait_for_writes(300)?;
    rollout.ensure_not_restarted(&[member])
}

/// The scale-up must complete without the member with the full disk, while writes continue.
fn check_scale_up(scale_up: &mut ChangingEnsemble<'_>, full: &MemberPod) -> Outcome {
    let state = "the new members have their votes";
    wait_until(state, REPORT_TIMEOUT, || {
        let resource = scale_up.resource()?;
        full_disk_message(&resource, full)?;
        ensure(is_true(&resource, "QuorumAvailable"), || "there is no quorum".to_owned())?;
        let voters = &resource["status"]["replicas"];
        ensure(*voters == NEW_VOTERS, || format!("{voters} voters"))
    })?;
    check_event(scale_up, full)?;
    scale_up.writer.wait_for_writes(200)
}

/// The message of `Degraded`. Fails unless it reports the full disk.
fn full_disk_message(resource: &Value, full: &MemberPod) -> Outcome<String> {
    degraded(resource, "MemberFault", &[&full.pod, "the disk is full"])
}

fn check_event(ensemble: &ChangingEnsemble<'_>, full: &MemberPod) -> Outcome {
    let resource = ensemble.resource()?;
    note!("  {}", full_disk_message(&resource, full)?);
    wait_until("an Event reports the full disk", REPORT_TIMEOUT, || {
        let events = warning_events(&ensemble.suite.kube)?;
        let mut faults = events.iter().filter(|event| event.contains("MemberFault"));
        ensure(faults.any(|event| event.contains(&full.pod)), || {
            format!("the Events are {events:?}")
        })
    })
}
