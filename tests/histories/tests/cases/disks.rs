//! A member that joins with a slow disk.

use super::run::Run;
use harness::Outcome;
use histories::ensemble::SYNC_LIMIT;
use histories::environment::Environment;
use std::fs;
use std::time::Duration;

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
