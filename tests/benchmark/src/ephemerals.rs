//! `getEphemerals` with a prefix. go-zookeeper lacks this request, so the benchmark's own client sends it.

use crate::client::{LONG_TIMEOUT, open_session};
use crate::figures::{Figure, Figures};
use crate::load::{Target, cpu_time, wait_until_warm};
use harness::wire::{Decoder, Encoder, code, create_mode, op};
use harness::{Client, Context, Outcome};
use std::thread;
use std::time::{Duration, Instant};

const NODES: usize = 10_000;
/// Creates that are sent before their replies are read.
const BATCH: usize = 500;
/// The nodes are created below these in turn.
const PARENTS: usize = 10;
const PREFIX: &str = "/locks-3/lock-001";
const MATCHES: i32 = 10;

/// One session at the first member asks again and again.
pub(crate) fn measure(members: &[Target], warm_up: Duration, length: Duration) -> Outcome<Figures> {
    let mut client = open_session(members[0].client, LONG_TIMEOUT).context("open a session")?;
    let parent = |number: usize| format!("/locks-{}", number % PARENTS);
    create(&mut client, (0..PARENTS).map(parent), create_mode::PERSISTENT)?;
    for first in (0..NODES).step_by(BATCH) {
        let path = |number| format!("{}/lock-{number:05}", parent(number));
        create(&mut client, (first..first + BATCH).map(path), create_mode::EPHEMERAL)?;
    }
    thread::scope(|scope| {
        let warming = scope.spawn(|| wait_until_warm(members, warm_up));
        ask_until(&mut client, || warming.is_finished())?;
        warming.join().map_err(|_| "the warm-up panicked")?
    })?;

    let (cpu_before, begun) = (cpu_time(members)?, Instant::now());
    let mut latencies = ask_until(&mut client, || begun.elapsed() >= length)?;
    let (cpu, elapsed) = (cpu_time(members)?.saturating_sub(cpu_before), begun.elapsed());
    client.close().context("close the session")?;
    latencies.sort_unstable();
    let count = latencies.len() as f64;
    Ok(Figures::from([
        (Figure::PerSecond, count / elapsed.as_secs_f64()),
        (Figure::MedianMs, latencies[latencies.len() / 2].as_secs_f64() * 1e3),
        (Figure::CpuUs, cpu.as_secs_f64() * 1e6 / count),
    ]))
}

fn create(client: &mut Client, paths: impl ExactSizeIterator<Item = String>, mode: i32) -> Outcome {
    let count = paths.len();
    for path in paths {
        let mut request = Encoder::default();
        request.string(&path).buffer(b"").open_acl().int(mode);
        client.send(op::CREATE, &request.0).context("create")?;
    }
    (0..count).try_for_each(|_| match client.receive().context("create")?.error {
        code::OK => Ok(()),
        error => Err(format!("create: error {error}")),
    })
}

/// The latencies of at least one request.
fn ask_until(client: &mut Client, is_done: impl Fn() -> bool) -> Outcome<Vec<Duration>> {
    let (request, mut latencies) = (Encoder::default().string(PREFIX).0.clone(), Vec::new());
    while latencies.is_empty() || !is_done() {
        let sent = Instant::now();
        let reply = client.ask(op::GET_EPHEMERALS, &request).context("getEphemerals")?;
        latencies.push(sent.elapsed());
        if reply.error != code::OK || Decoder(&reply.body).int().ok() != Some(MATCHES) {
            return Err(format!("getEphemerals has not found {MATCHES} nodes: {reply:?}"));
        }
    }
    Ok(latencies)
}
