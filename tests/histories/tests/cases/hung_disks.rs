//! Disks that hang, with the default tickTime and syncLimit. A minority of them delays no client.

use harness::wire::{code, create_mode};
use harness::{Client, Connect, Outcome, PATIENCE, wait_for};
use histories::ensemble::{Ensemble, HUNG};
use histories::environment::Environment;
use std::thread::sleep;
use std::time::{Duration, Instant};

const TICK: Duration = Duration::from_secs(2);
const STALL: Duration = Duration::from_secs(4);
const BURST: Duration = Duration::from_millis(300);
/// Far above the time of a write, and far below [`STALL`].
const WRITE_MAX: Duration = Duration::from_secs(2);
/// Far above the time of an election, and far below syncLimit and initLimit.
const FAIL_OVER_MAX: Duration = Duration::from_secs(5);

/// A follower's disk stalls after fast syncs, while a client of that follower writes.
pub(crate) fn stalled_follower(environment: &Environment) -> Outcome<String> {
    let ensemble = Ensemble::start_with_tick(environment, "SSS", TICK)?;
    let follower = (ensemble.leader()? + 1) % 3;
    let mut client = connect(&ensemble, follower)?;
    let mut slowest = Duration::ZERO;
    // On a busy machine, not every stall follows a fast sync.
    for _ in 0..5 {
        slowest_write(&mut client, BURST)?;
        ensemble.set_disk_delay(follower, STALL)?;
        slowest = slowest.max(slowest_write(&mut client, BURST)?);
        ensemble.set_disk_delay(follower, Duration::ZERO)?;
    }
    check(&ensemble, "the slowest write", slowest, WRITE_MAX)
}

/// The disk of the member that would win hangs, then the leader stops. Without appends, that member
/// notices it only after it has won.
pub(crate) fn election(environment: &Environment, has_appends: bool) -> Outcome<String> {
    let mut ensemble = Ensemble::start_with_tick(environment, "SSSSS", TICK)?;
    let leader = ensemble.leader()?;
    let hung = if leader == 4 { 3 } else { 4 };
    let mut client = connect(&ensemble, leader)?;
    // Until the log and the file of its durable end are synced.
    sleep(Duration::from_millis(1_500));
    ensemble.set_disk_delay(hung, HUNG)?;
    if has_appends {
        write(&mut client, &vec![0; 100_000])?;
    }
    let stopped = Instant::now();
    ensemble.members[leader].stop()?;
    write_when_serving(&ensemble, usize::from(leader == 0))?;
    let report = check(&ensemble, "the next write", stopped.elapsed(), FAIL_OVER_MAX)?;
    ensemble.set_disk_delay(hung, Duration::ZERO)?;
    write_when_serving(&ensemble, hung)?;
    Ok(report)
}

/// The leader's disk hangs. It commits with the followers' disks, and SIGTERM still ends it.
pub(crate) fn leader(environment: &Environment) -> Outcome<String> {
    let mut ensemble = Ensemble::start_with_tick(environment, "SSS", TICK)?;
    let leader = ensemble.leader()?;
    let mut client = connect(&ensemble, leader)?;
    ensemble.set_disk_delay(leader, HUNG)?;
    let slowest = slowest_write(&mut client, STALL)?;
    let writes = check(&ensemble, "the slowest write", slowest, WRITE_MAX)?;
    let stopped = Instant::now();
    ensemble.members[leader].stop()?;
    let took = stopped.elapsed();
    write_when_serving(&ensemble, (leader + 1) % 3)?;
    Ok(format!("{writes}; the leader stopped after {took:.2?}"))
}

/// Every disk is too slow for a new leader's first timeout. The members elect one all the same.
pub(crate) fn all_slow(environment: &Environment) -> Outcome<String> {
    const FSYNC: Duration = Duration::from_millis(1_200);
    let mut ensemble = Ensemble::start_with_tick(environment, "SSSSS", TICK)?;
    let leader = ensemble.leader()?;
    (0..5).try_for_each(|member| ensemble.set_disk_delay(member, FSYNC))?;
    let killed = Instant::now();
    ensemble.members[leader].kill();
    write_when_serving(&ensemble, (leader + 1) % 5)?;
    Ok(format!("the next write took {:.2?} with fsyncs of {FSYNC:?}", killed.elapsed()))
}

fn connect(ensemble: &Ensemble, member: usize) -> Outcome<Client> {
    let member = &ensemble.members[member];
    Client::connect_timeout(member.client, &Connect::new_session(10 * TICK), PATIENCE)
        .map_err(|error| format!("can't open a session at {member}: {error}"))
}

fn write(client: &mut Client, data: &[u8]) -> Outcome {
    match client.create("/node-", data, create_mode::PERSISTENT_SEQUENTIAL) {
        Ok(code::OK) => Ok(()),
        other => Err(format!("a write failed: {other:?}")),
    }
}

fn write_when_serving(ensemble: &Ensemble, member: usize) -> Outcome {
    wait_for("a write", PATIENCE, || write(&mut connect(ensemble, member).ok()?, b"").ok())
        .map_err(|error| format!("{error}\n{}", ensemble.explain("hung-disks")))
}

/// Writes for `length`, with pauses in which the members' logs become idle.
fn slowest_write(client: &mut Client, length: Duration) -> Outcome<Duration> {
    let (end, mut slowest) = (Instant::now() + length, Duration::ZERO);
    while Instant::now() < end {
        let sent = Instant::now();
        write(client, b"")?;
        slowest = slowest.max(sent.elapsed());
        sleep(Duration::from_millis(10));
    }
    Ok(slowest)
}

fn check(ensemble: &Ensemble, what: &str, took: Duration, limit: Duration) -> Outcome<String> {
    let report = format!("{what} took {took:.2?}");
    if took > limit {
        return Err(format!("{report}, more than {limit:?}\n{}", ensemble.explain("hung-disks")));
    }
    Ok(report)
}
