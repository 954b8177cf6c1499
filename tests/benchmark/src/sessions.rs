//! What many sessions cost, idle ones and those that watch the same node.

use crate::client::{LONG_TIMEOUT, ReconnectingClient, open_session};
use crate::figures::{Figure, Figures};
use crate::load::{Target, cpu_time};
use harness::wire::{Encoder, op, xid};
use harness::{Client, Context, Ensemble, Memory, Outcome};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// File descriptors of a process with a connection for each session. Containers often allow no
/// more.
const DESCRIPTORS: u64 = 20_000;
/// Threads that open sessions.
const THREADS: usize = 50;
/// How often a client without requests sends a ping, with a session timeout of 30 s.
const PING_INTERVAL: Duration = Duration::from_secs(10);
/// With more watches than this, each client watches several nodes.
const WATCHERS_MAX: usize = 10_000;
/// Changes of the watched nodes.
const CHANGES: u32 = 5;

/// Raises the limit of this process, which the members inherit.
pub(crate) fn raise_descriptor_limit() -> Outcome {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).context("the limit of open files")?;
    if soft < DESCRIPTORS {
        setrlimit(Resource::RLIMIT_NOFILE, DESCRIPTORS, hard.max(DESCRIPTORS))
            .context(format!("raise the limit of open files to {DESCRIPTORS}"))?;
    }
    Ok(())
}

/// Opens `count` sessions at the members in turn, with many threads.
fn open(members: &[SocketAddr], count: usize) -> Outcome<Vec<Client>> {
    let opened = std::thread::scope(|scope| {
        let threads = (0..THREADS).map(|thread| {
            let numbers = (thread..count).step_by(THREADS);
            scope.spawn(move || {
                numbers
                    .map(|number| open_session(members[number % members.len()], LONG_TIMEOUT))
                    .collect::<Result<Vec<_>, _>>()
            })
        });
        let threads = threads.collect::<Vec<_>>().into_iter();
        threads
            .map(|thread| {
                let sessions = thread.join().map_err(|_| "a client panicked")?;
                sessions.context("open a session")
            })
            .collect::<Outcome<Vec<_>>>()
    })?;
    Ok(opened.into_iter().flatten().collect())
}

fn memory(ensemble: &Ensemble) -> Outcome<u64> {
    let members = ensemble.members.iter();
    members.map(|member| member.memory_bytes(Memory::Anonymous)).sum()
}

/// What the members do by themselves.
pub(crate) fn measure_none(
    targets: &[Target],
    warm_up: Duration,
    length: Duration,
) -> Outcome<Figures> {
    std::thread::sleep(warm_up);
    let before = cpu_time(targets)?;
    std::thread::sleep(length);
    let cpu = cpu_time(targets)?.saturating_sub(before);
    Ok(Figures::from([(Figure::IdleCpuPercent, 100.0 * cpu.div_duration_f64(length))]))
}

/// Opens sessions that only send pings.
pub(crate) fn measure_idle(
    ensemble: &Ensemble,
    targets: &[Target],
    clients: usize,
) -> Outcome<Figures> {
    let members = targets.iter().map(|target| target.client);
    let members = members.collect::<Vec<_>>();
    let memory_before = memory(ensemble)?;
    let begun = Instant::now();
    let mut sessions = open(&members, clients)?;
    let opened_per_second = clients as f64 / begun.elapsed().as_secs_f64();
    let grown = memory(ensemble)?.saturating_sub(memory_before);
    let (cpu_before, begun) = (cpu_time(targets)?, Instant::now());
    for (number, session) in sessions.iter_mut().enumerate() {
        // Spread over the interval, as those of independent clients.
        let at = PING_INTERVAL.mul_f64(number as f64 / clients as f64);
        std::thread::sleep(at.saturating_sub(begun.elapsed()));
        session.send_as(xid::PING, op::PING, &[]).context("a ping")?;
        session.receive().context("a ping's reply")?;
    }
    let cpu = cpu_time(targets)?.saturating_sub(cpu_before);
    Ok(Figures::from([
        (Figure::OpenedPerSecond, opened_per_second),
        (Figure::MemoryMib, grown as f64 / f64::from(1 << 20)),
        (Figure::IdleCpuPercent, 100.0 * cpu.as_secs_f64() / begun.elapsed().as_secs_f64()),
    ]))
}

/// Lets all clients watch the same nodes, and measures how long after a change the last event arrives.
pub(crate) fn measure_watches(targets: &[Target], watches: usize) -> Outcome<Figures> {
    let members = targets.iter().map(|target| target.client);
    let members = members.collect::<Vec<_>>();
    let mut writer = ReconnectingClient::new(members[0]);
    let (mut requests, mut change) = (Vec::new(), Encoder::default());
    for node in 0..watches.div_ceil(WATCHERS_MAX) {
        let path = format!("/watched-{watches}-{node}");
        writer.create(&path, b"")?;
        requests.push(Encoder::default().string(&path).boolean(true).0.clone());
        change.multi_header(op::SET_DATA).string(&path);
        change.buffer(b"").int(-1);
    }
    change.multi_end();
    let mut sessions = open(&members, watches.min(WATCHERS_MAX))?;
    let mut total = Duration::ZERO;
    for _ in 0..CHANGES {
        for watch in &requests {
            for session in &mut sessions {
                session.ask(op::EXISTS, watch).context("a watch")?;
            }
        }
        let begun = Instant::now();
        writer.ask_ok(op::MULTI, &change)?;
        for session in &mut sessions {
            for _ in &requests {
                let event = session.receive().context("an event")?;
                if event.xid != xid::EVENT {
                    return Err(format!("reply {} in place of an event", event.xid));
                }
            }
        }
        total += begun.elapsed();
    }
    let last_event = total / CHANGES;
    Ok(Figures::from([(Figure::LastEventMs, last_event.as_secs_f64() * 1e3)]))
}
