//! Leaders that lose their followers, and ensembles that restart.

use super::run::Run;
use harness::{Outcome, PATIENCE, Server, wait_for};
use histories::ensemble::SYNC_LIMIT;
use histories::environment::Environment;
use std::time::{Duration, Instant};

/// The followers' packets reach the leader, but not the other way round.
pub(crate) fn can_only_receive(environment: &Environment) -> Outcome<String> {
    block(environment, "receive-only", |from, _, leader| from == leader)
}

/// The leader's packets reach the followers, but not the other way round.
pub(crate) fn can_only_send(environment: &Environment) -> Outcome<String> {
    block(environment, "send-only", |_, to, leader| to == leader)
}

/// Drops the packets for which `is_dropped(from, to, leader)` is true. The others elect a new
/// leader, and the old one follows it afterwards.
fn block(
    environment: &Environment,
    name: &str,
    is_dropped: fn(usize, usize, usize) -> bool,
) -> Outcome<String> {
    let run = Run::start(environment)?;
    let ensemble = &run.ensemble;
    let old = ensemble.leader()?;
    let started = Instant::now();
    let partition = ensemble.partition(|from, to| is_dropped(from, to, old));
    ensemble.network.set_faults(&partition, 0)?;
    let new = ensemble.leader_except(old)?;
    let elected = started.elapsed();
    run.workload.wait_for_write()?;
    let wrote = started.elapsed();
    wait_for("the old leader to stop serving", PATIENCE, || {
        (ensemble.mode(old).as_deref() != Some("leader")).then_some(())
    })?;
    ensemble.network.heal()?;
    let healed = Instant::now();
    run.wait_until_it_follows(old)?;
    let followed = healed.elapsed();
    let (old, new) = (old + 1, new + 1);
    let report = run.finish(environment, name)?;
    Ok(format!(
        "member {new} replaced member {old} after {elected:.1?}, next write after {wrote:.1?}; \
         the old leader followed {followed:.1?} after the partition; {report}"
    ))
}

/// A leader is paused for longer than syncLimit.
pub(crate) fn paused(environment: &Environment) -> Outcome<String> {
    let mut run = Run::start(environment)?;
    let old = run.ensemble.leader()?;
    run.ensemble.pause(old)?;
    let started = Instant::now();
    run.ensemble.leader_except(old)?;
    run.workload.wait_for_write()?;
    let wrote = started.elapsed();
    std::thread::sleep((SYNC_LIMIT * 2).saturating_sub(started.elapsed()));
    run.ensemble.start_all()?;
    let resumed = Instant::now();
    run.wait_until_it_follows(old)?;
    let followed = resumed.elapsed();
    let report = run.finish(environment, "paused-leader")?;
    Ok(format!(
        "next write after {wrote:.1?}; the old leader followed {followed:.1?} after it resumed; \
         {report}"
    ))
}

/// All members are killed at once and restarted, three times.
pub(crate) fn all_killed(environment: &Environment) -> Outcome<String> {
    let mut run = Run::start(environment)?;
    let mut waits = Vec::new();
    for _ in 0..3 {
        run.ensemble.members.iter_mut().for_each(Server::kill);
        run.ensemble.start_all()?;
        waits.push(run.workload.wait_for_write()?);
        std::thread::sleep(Duration::from_millis(300));
    }
    let report = run.finish(environment, "all-killed")?;
    Ok(format!("next write after {waits:.1?}; {report}"))
}
