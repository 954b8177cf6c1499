//! Measurements, not tests: count the elections under conditions that should depose no leader, with
//! the default tickTime and syncLimit. One fails only if its condition did not apply.

use super::Case;
use harness::cgroup::{self, Cgroup};
use harness::wire::{Encoder, code, op};
use harness::{Client, Connect, Context as _, Outcome, PATIENCE, Server, request, wait_for};
use histories::ensemble::{Ensemble, HUNG};
use histories::environment::Environment;
use std::fs;
use std::io::{self, BufReader, Write};
use std::net::SocketAddr;
use std::sync::mpsc;
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

pub(crate) const ALL: &[Case] = &[
    Case { name: "elections_under_full_load", run: full_load },
    Case { name: "elections_with_a_cpu_limit", run: cpu_limit },
    Case { name: "elections_with_stalling_disks", run: stalling_disks },
    Case { name: "elections_between_distant_members", run: distant_members },
];

const TICK: Duration = Duration::from_secs(2);
const CLIENTS_PER_MEMBER: usize = 4;
/// The writes that a client sends at once, and its pause after their replies.
type Load = (i32, Duration);
const FULL: Load = (250, Duration::ZERO);
const LIGHT: Load = (1, Duration::from_millis(100));
/// In each direction.
const DELAY: Duration = Duration::from_millis(80);

fn full_load(environment: &Environment) -> Outcome<String> {
    let ensemble = Ensemble::start_with_tick(environment, "SSS", TICK)?;
    Ok(measure(environment, &ensemble, FULL, |_| Ok(()))?.0)
}

fn cpu_limit(environment: &Environment) -> Outcome<String> {
    // Dropped after the ensemble, because only empty cgroups can be removed.
    let mut limits = Vec::new();
    let ensemble = Ensemble::start_with_tick(environment, "SSS", TICK)?;
    for member in &ensemble.members {
        let cgroup = Cgroup::enter(cgroup::CPU, member.pid()?).context("create a cgroup")?;
        // Kubernetes' limit of 100m.
        cgroup.set_limit(10_000).context("limit the CPU")?;
        limits.push(cgroup);
    }
    let (report, _) = measure(environment, &ensemble, FULL, |_| Ok(()))?;
    let read = |key| {
        limits
            .iter()
            .map(|cgroup| cgroup.statistic("cpu.stat", key).unwrap_or(0))
            .collect::<Vec<_>>()
    };
    let (throttled, all) = (read("nr_throttled"), read("nr_periods"));
    let report = format!("{report}; throttled in {throttled:?} of {all:?} periods");
    if throttled.iter().any(|count| *count > 0) { Ok(report) } else { Err(report) }
}

/// For 3 of every 5 s, in turn: all disks, the leader's, and the followers'.
fn stalling_disks(environment: &Environment) -> Outcome<String> {
    let ensemble = Ensemble::start_with_tick(environment, "SSS", TICK)?;
    let mut stalls = 0;
    let (report, latencies) = measure(environment, &ensemble, LIGHT, |ensemble| {
        let leader = ensemble.leader()?;
        let mut stalled =
            (0..3).filter(|member| [true, *member == leader, *member != leader][stalls % 3]);
        stalled.try_for_each(|member| ensemble.set_disk_delay(member, HUNG))?;
        sleep(Duration::from_secs(3));
        stalls += 1;
        (0..3).try_for_each(|member| ensemble.set_disk_delay(member, Duration::ZERO))
    })?;
    if latencies.last() < Some(&TICK) {
        return Err(format!("no write has waited: is the server linked statically? {report}"));
    }
    Ok(format!("{report}; {stalls} stalls"))
}

fn distant_members(environment: &Environment) -> Outcome<String> {
    let mut ensemble = Ensemble::start_with_tick(environment, "SSSSS", TICK)?;
    ensemble.restart_at_distance(DELAY)?;
    let (report, latencies) = measure(environment, &ensemble, LIGHT, |_| Ok(()))?;
    if latencies[0] < DELAY * 2 {
        Err(format!("a write was not delayed: {report}"))
    } else {
        Ok(report)
    }
}

/// Calls `disturb` after each pause of 2 s. Returns a report, and the sorted latencies of the batches.
fn measure(
    environment: &Environment,
    ensemble: &Ensemble,
    load: Load,
    mut disturb: impl FnMut(&Ensemble) -> Outcome,
) -> Outcome<(String, Vec<Duration>)> {
    let count_losses = || -> usize {
        ensemble
            .members
            .iter()
            .map(|member| member.log().matches("looking for a leader").count())
            .sum()
    };
    let (first_epoch, earlier_losses) = (read_epoch(ensemble)?, count_losses());
    let length = environment.election_count_length.unwrap_or_default();
    let end = Instant::now() + length;
    let (sender, results) = mpsc::channel();
    for member in ensemble.client_addresses().repeat(CLIENTS_PER_MEMBER) {
        let sender = sender.clone();
        spawn(move || {
            let record = |latency| sender.send(latency).unwrap_or_default();
            while Instant::now() < end
                && write_until(end, member, load, |latency| record(Some(latency))).is_err()
            {
                record(None);
                sleep(TICK / 4);
            }
        });
    }
    drop(sender);
    while Instant::now() < end {
        sleep(TICK);
        disturb(ensemble)?;
        ensemble.members.iter().try_for_each(purge).context("delete old files")?;
    }
    let results: Vec<_> = results.iter().collect();
    let mut latencies: Vec<_> = results.iter().flatten().copied().collect();
    latencies.sort();
    let slowest = latencies.last().ok_or("no write has succeeded")?;
    let report = format!(
        "{} elections in {length:?}; members lost their role {} times; {} failed connections; \
         {} writes in batches of {}, which took {:.1?} to {slowest:.1?}, median {:.1?}",
        read_epoch(ensemble)? - first_epoch,
        count_losses() - earlier_losses,
        results.len() - latencies.len(),
        latencies.len() * load.0 as usize,
        load.0,
        latencies[0],
        latencies[latencies.len() / 2],
    );
    Ok((report, latencies))
}

fn read_epoch(ensemble: &Ensemble) -> Outcome<i64> {
    wait_for("a write", PATIENCE, || {
        let mut client = Client::connect(ensemble.members[0].client, &Connect::default()).ok()?;
        Some(client.ask(op::CLOSE_SESSION, &[]).ok()?.zxid >> 32)
    })
}

fn write_until(
    end: Instant,
    member: SocketAddr,
    (batch, pause): Load,
    record: impl Fn(Duration),
) -> io::Result<()> {
    let mut stream =
        BufReader::new(Client::connect(member, &Connect::new_session(TICK * 15))?.stream);
    let mut body = Encoder::default();
    body.string("/").buffer(&[1; 100]).int(-1);
    let frames: Vec<_> = (1..=batch).flat_map(|xid| request(xid, op::SET_DATA, &body.0)).collect();
    while Instant::now() < end {
        let sent = Instant::now();
        stream.get_mut().write_all(&frames)?;
        for _ in 0..batch {
            let reply = harness::read_frame(&mut stream)?.unwrap_or_default();
            // The error code follows the xid and the zxid.
            if reply.get(12..16) != Some(&code::OK.to_be_bytes()) {
                return Err(io::Error::other("a write has failed"));
            }
        }
        record(sent.elapsed());
        sleep(pause);
    }
    Ok(())
}

/// Full load writes gigabytes of logs, and autopurge runs only every hour.
fn purge(member: &Server) -> io::Result<()> {
    histories::nemesis::list_logs(&member.dir)?.iter().rev().skip(4).try_for_each(fs::remove_file)
}
