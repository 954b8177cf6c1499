//! Opens 20,000 sessions at an ensemble of three, each with an ephemeral node and two watches, and
//! stops half of the clients at once. Their sessions expire, every watch fires, the other sessions
//! stay responsive, and the members return the memory.
//!
//! The members are processes of their own, so that their memory can be measured. Two more processes
//! run the clients, since one may not open enough files on every machine.
//!
//! `MANY_SESSIONS=N` changes the number of sessions, `MANY_SESSIONS_WAVES=N` repeats the test.

mod client;
mod workers;

use harness::{Ensemble, Memory, Outcome, Programs};
use std::time::{Duration, Instant};
use workers::Counter::{
    ChildrenEvents, ClosedByServer, DeletedEvents, Opened, ParentsCreated, Watching,
};
use workers::Workers;

const SESSIONS: usize = 20_000;
/// The timeout of the sessions that survive.
const SURVIVING_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout of the sessions that expire.
const EXPIRING_TIMEOUT: Duration = Duration::from_secs(24);
/// The longest wait. It includes the expiry.
const PATIENCE: Duration = Duration::from_secs(90);
/// A session's timeout is at most 20 ticks.
const CONFIG: &str = "tickTime=1500\nclientPortListenBacklog=4096\nadmin.enableServer=false\n";

/// Raises the limit of open files, which the workers and members inherit.
fn raise_descriptor_limit(wanted: u64) {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let limit = getrlimit(Resource::Nofile);
    if limit.current.is_none_or(|current| current >= wanted) {
        return;
    }
    let raised =
        Rlimit { current: Some(wanted), maximum: limit.maximum.map(|maximum| maximum.max(wanted)) };
    setrlimit(Resource::Nofile, raised).unwrap_or_else(|error| {
        panic!("{wanted} open files are needed (run as root, or raise `ulimit -n`): {error}")
    });
}

/// Waits, and returns how long it took.
fn wait_until(what: &str, holds: impl FnMut() -> bool) -> Duration {
    let begun = Instant::now();
    harness::wait_until(what, PATIENCE, holds).unwrap();
    begun.elapsed()
}

/// A value of every member's `mntr`.
fn metric(ensemble: &Ensemble, name: &str) -> Outcome<Vec<i64>> {
    let members = ensemble.members.iter();
    members.map(|member| member.metric(name)).collect()
}

/// Waits until the ensemble has this number of client connections.
fn wait_for_connections(ensemble: &Ensemble, count: usize) {
    // `mntr` itself needs a connection to each member.
    let expected = (count + ensemble.members.len()) as i64;
    wait_until(&format!("{count} connections"), || {
        let connections = metric(ensemble, "zk_num_alive_connections");
        connections.is_ok_and(|of_members| of_members.iter().sum::<i64>() == expected)
    });
}

/// Waits until every member has this number of ephemeral nodes.
fn wait_for_ephemeral_nodes(ensemble: &Ensemble, count: usize) {
    let expected = Ok(vec![count as i64; ensemble.members.len()]);
    wait_until(&format!("{count} ephemeral nodes"), || {
        metric(ensemble, "zk_ephemerals_count") == expected
    });
}

/// The memory of all members without the pages of the program.
fn memory_bytes(ensemble: &Ensemble) -> u64 {
    let members = ensemble.members.iter();
    members.map(|member| member.memory_bytes(Memory::Anonymous).unwrap()).sum()
}

#[test]
#[ignore = "needs an idle machine: cargo xtask test full"]
fn half_of_twenty_thousand_sessions_expire_at_once_and_the_others_stay_responsive() {
    if let Ok(task) = std::env::var(workers::WORKER) {
        client::run_worker(&task);
        return;
    }
    let count = std::env::var("MANY_SESSIONS").map_or(SESSIONS, |n| n.parse().unwrap());
    assert!(count >= 8 && count.is_multiple_of(4));
    raise_descriptor_limit(count as u64 / 2 + 2000);
    let programs = Programs::ours(env!("CARGO_BIN_EXE_zabra"));
    let ensemble = Ensemble::start(&programs, "SSS", CONFIG).unwrap();
    let waves = std::env::var("MANY_SESSIONS_WAVES").map_or(1, |n| n.parse().unwrap());
    for _ in 0..waves {
        open_and_expire(&ensemble, count);
    }
}

fn open_and_expire(ensemble: &Ensemble, count: usize) {
    let addresses = ensemble.members.iter().map(|member| member.client);
    let mut workers = Workers::start(&addresses.collect::<Vec<_>>(), count);
    workers.send("create-parents");
    wait_until("the parents", || workers.counts([ParentsCreated]) == [1]);
    let memory_before = memory_bytes(ensemble);
    let half = count / 2;

    let begun = Instant::now();
    workers.send("open-surviving");
    wait_until("half of the sessions", || workers.counts([Opened]) == [half]);
    workers.send("open-expiring");
    wait_until("all sessions", || workers.counts([Opened]) == [count]);
    wait_for_ephemeral_nodes(ensemble, count);
    let opened_in = begun.elapsed();
    workers.send("watch");
    let watched_in = wait_until("all watches", || workers.counts([Watching]) == [count]);
    let events = [DeletedEvents, ChildrenEvents];
    assert_eq!(workers.counts(events), [0, 0], "no node has changed yet");
    let memory_full = memory_bytes(ensemble);

    workers.send("disconnect");
    let expired_in =
        wait_until("an event for every watch", || workers.counts(events) == [half, half]);
    wait_until("the server to close the silent connections", || {
        workers.counts([ClosedByServer]) == [half / 2]
    });
    wait_for_connections(ensemble, half);
    wait_for_ephemeral_nodes(ensemble, half);
    // The survivors' watches have fired, and those of expired sessions are removed.
    assert_eq!(metric(ensemble, "zk_watch_count"), Ok(vec![0; 3]));
    assert_eq!(workers.counts(events), [half, half], "one event a watch");

    workers.send("close");
    let pings_us = workers.finish();
    wait_for_connections(ensemble, 0);
    wait_for_ephemeral_nodes(ensemble, 0);
    let growth = memory_full.saturating_sub(memory_before);
    let mut memory_after = 0;
    let returned_in = wait_until("the members to return the memory", || {
        memory_after = memory_bytes(ensemble);
        memory_after <= memory_before + growth * 3 / 10
    });
    // The time within which a share of the pings was answered.
    let ping_ms = |share: f64| {
        let index = (pings_us.len().saturating_sub(1) as f64 * share) as usize;
        pings_us.get(index).map_or(f64::NAN, |us| *us as f64 / 1e3)
    };
    println!(
        "{count} sessions opened in {:.1} s, watches set in {:.1} s; {half} clients stopped, all events received after \
         {:.1} s (timeout {} s); {} pings since then: median {:.1} ms, 99th percentile {:.1} ms, maximum {:.1} ms; \
         memory of the three members: {} MiB before, {} MiB with all sessions ({:.1} KiB each), {} MiB {:.1} s after \
         the last was closed",
        opened_in.as_secs_f64(),
        watched_in.as_secs_f64(),
        expired_in.as_secs_f64(),
        EXPIRING_TIMEOUT.as_secs(),
        pings_us.len(),
        ping_ms(0.5),
        ping_ms(0.99),
        ping_ms(1.0),
        memory_before >> 20,
        memory_full >> 20,
        growth as f64 / 1024.0 / count as f64,
        memory_after >> 20,
        returned_in.as_secs_f64(),
    );
    assert!(pings_us.len() >= half, "not every survivor pinged");
    // A client pings after a third of the timeout and gives up after two thirds.
    let limit_ms = EXPIRING_TIMEOUT.as_millis() as f64 / 3.0;
    assert!(ping_ms(1.0) < limit_ms, "a ping took {} ms", ping_ms(1.0));
}
