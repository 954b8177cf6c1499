//! Slow disks. One of them delays no writes; without a quorum of fast ones, writes are slow.

use super::run::Run;
use harness::Outcome;
use histories::ensemble::SYNC_LIMIT;
use histories::environment::Environment;
use std::fs;
use std::time::Duration;

/// An fsync of a slow disk, far below syncLimit.
const SLOW: Duration = Duration::from_millis(150);
/// An fsync of a disk that hangs, above syncLimit.
const HANGING: Duration = Duration::from_millis(1_800);
const _: () = assert!(HANGING.as_millis() > SYNC_LIMIT.as_millis());
/// How long each stage lasts.
const STAGE: Duration = Duration::from_millis(1_200);

/// A killed follower restarts with a slow disk under steady writes. It joins at the first attempt
/// and stays.
pub(crate) fn rejoin(environment: &Environment) -> Outcome<String> {
    let mut run = Run::start(environment)?;
    let slow = (run.ensemble.leader()? + 1) % 3;
    run.ensemble.members[slow].kill();
    run.ensemble.set_disk_delay(slow, Duration::from_millis(200))?;
    run.workload.wait_for_write()?;
    let log = run.ensemble.members[slow].dir.join("log.txt");
    fs::write(&log, "").map_err(|error| format!("{}: {error}", log.display()))?;
    run.ensemble.start_member(slow)?;
    run.wait_until_it_follows(slow)?;
    std::thread::sleep(2 * SYNC_LIMIT);
    run.wait_until_it_follows(slow)?;
    let log = run.ensemble.members[slow].log();
    if log.contains("looking for a leader") {
        return Err(format!("the follower did not stay:\n{log}"));
    }
    run.ensemble.set_disk_delay(slow, Duration::ZERO)?;
    run.finish(environment, "rejoin")
}

/// Writes continue in every stage.
pub(crate) fn run(environment: &Environment) -> Outcome<String> {
    /// Its name, the delay of the affected disks, and `(member, leader)` to whether a member's disk
    /// is affected.
    type Stage = (&'static str, Duration, fn(usize, usize) -> bool);
    let stages: [Stage; 5] = [
        ("fast disks", SLOW, |_, _| false),
        ("a slow leader", SLOW, |member, leader| member == leader),
        ("a slow follower", SLOW, |member, leader| member == (leader + 1) % 3),
        ("slow disks", SLOW, |_, _| true),
        ("a hanging leader", HANGING, |member, leader| member == leader),
    ];
    let run = Run::start(environment)?;
    let mut reports = Vec::new();
    for (name, delay, is_affected) in stages {
        let leader = run.ensemble.leader()?;
        for member in 0..3 {
            let delay = if is_affected(member, leader) { delay } else { Duration::ZERO };
            run.ensemble.set_disk_delay(member, delay)?;
        }
        let before = run.workload.acknowledged_writes();
        std::thread::sleep(STAGE);
        run.workload.wait_for_write()?;
        let writes = run.workload.acknowledged_writes() - before;
        reports.push(format!("{writes} with {name}"));
    }
    for member in 0..3 {
        run.ensemble.set_disk_delay(member, Duration::ZERO)?;
    }
    let report = run.finish(environment, "disks")?;
    Ok(format!("writes: {}; {report}", reports.join(", ")))
}
