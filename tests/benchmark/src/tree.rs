//! What a large tree costs: memory, snapshots, and the time until a member serves again.

use crate::client::{LONG_TIMEOUT, ReconnectingClient};
use crate::figures::{Figure, Figures};
use crate::load::{Load, Requests, TREE_CHILDREN, Target};
use harness::http::{Request, SUPERUSER};
use harness::wire::create_mode;
use harness::{Client, Connect, Context, Ensemble, Memory, Outcome, Server, wait_for};
use std::fs;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// One voter and one observer, which catches up like a follower: three of Apache's servers with ten
/// million nodes would need too much memory. Log files are small, because a restart
/// reads the last one from its start.
pub(crate) const CONFIG: &str = "standaloneEnabled=false\ninitLimit=300\nadmin.enableServer=true\n\
    admin.rateLimiterIntervalInMS=0\ntxnLogSizeLimitInKb=16384\n";
/// Memory for ten million nodes, and the garbage collector that returns free memory to the system.
pub(crate) const JVM_OPTIONS: [&str; 3] = ["-Xmx9g", "-XX:-UseParallelGC", "-XX:+UseG1GC"];
/// How long a member may take to serve.
pub(crate) const LIMIT: Duration = Duration::from_secs(15 * 60);
/// How long a writer writes before its pauses count.
const BEFORE: Duration = Duration::from_secs(1);
const LOAD: Load = Load::new(Requests::Writes, 16, 1);

/// Fills the tree and measures everything. `length` is how long writes are measured without a
/// snapshot.
pub(crate) fn measure(
    ensemble: &mut Ensemble,
    nodes: usize,
    warm_up: Duration,
    length: Duration,
) -> Outcome<Figures> {
    let [leader, observer] = ensemble.members.as_mut_slice() else {
        return Err("a voter and an observer are needed".into());
    };
    fill(leader, nodes)?;
    let mut figures = Figures::new();
    collect_garbage(leader)?;
    let memory = leader.memory_bytes(Memory::Resident)?;
    figures.insert(Figure::MemoryMib, (memory >> 20) as f64);

    let target = [Target::plain(leader.client, leader.pid()?)];
    let per_second = |load: Load, warm_up, length| {
        let figures = load.run(&target, warm_up, length)?;
        figures.get(&Figure::PerSecond).copied().ok_or(format!("{load} had no result"))
    };
    let scattered =
        Load { data_bytes: 0, ..Load::new(Requests::Scattered { nodes, read_percent: 0 }, 30, 32) };
    figures.insert(Figure::ScatteredPerSecond, per_second(scattered, warm_up, length)?);
    figures.insert(Figure::PerSecond, per_second(LOAD, warm_up / 5, length)?);
    let alone = time(|| take_snapshot(leader))?;
    figures.insert(Figure::SnapshotS, alone.as_secs_f64());
    // The snapshot takes longer beside the writes, so they are measured only while it is written.
    let request = snapshot_request(leader);
    let snapshot = std::thread::spawn(|| request.fetch());
    figures.insert(Figure::PerSecondDuringSnapshot, per_second(LOAD, Duration::ZERO, alone)?);
    snapshot.join().map_err(|_| "taking a snapshot panicked")??;
    let (_, gap_ms) = time_beside_writer(leader, || take_snapshot(leader))?;
    figures.insert(Figure::GapDuringSnapshotMs, gap_ms);

    leader.kill();
    let restart = time(|| start(leader))?;
    figures.insert(Figure::RestartS, restart.as_secs_f64());
    observer.kill();
    fs::remove_dir_all(observer.dir.join("data/version-2")).context("empty a member's disk")?;
    let (catch_up, gap_ms) = time_beside_writer(leader, || start(observer))?;
    figures.insert(Figure::CatchUpS, catch_up.as_secs_f64());
    figures.insert(Figure::GapMs, gap_ms);
    Ok(figures)
}

/// Returns how long `work` takes, and a writer's longest pause meanwhile in milliseconds.
fn time_beside_writer(leader: &Server, work: impl FnOnce() -> Outcome) -> Outcome<(Duration, f64)> {
    let writers = crate::start_writers(&[leader.client], BEFORE)?;
    let since = writers.now();
    let took = time(work)?;
    let gap = writers.stop()?.since(since).longest_gap_of_all();
    Ok((took, gap.as_secs_f64() * 1e3))
}

/// Creates the tree of [`Requests::Scattered`].
pub(crate) fn fill(leader: &Server, nodes: usize) -> Outcome {
    let mut client = ReconnectingClient::new(leader.client);
    // Without the usual limit for a response, which a garbage collection can exceed.
    let session = Client::connect(leader.client, &Connect::new_session(LONG_TIMEOUT));
    client.connection = Some(session.context("open a session")?);
    for parent in 0..nodes.div_ceil(TREE_CHILDREN) {
        let path = format!("/{parent}");
        client.create(&path, b"")?;
        let children = TREE_CHILDREN.min(nodes - parent * TREE_CHILDREN);
        client.create_children(&path, children, b"", create_mode::PERSISTENT)?;
    }
    Ok(())
}

pub(crate) fn time(work: impl FnOnce() -> Outcome) -> Outcome<Duration> {
    let begun = Instant::now();
    work()?;
    Ok(begun.elapsed())
}

pub(crate) fn start(member: &mut Server) -> Outcome {
    member.start()?;
    wait_for("the member to serve", LIMIT, || member.mode()).map(drop)
}

/// Frees what a JVM no longer uses, so that its memory can be compared.
fn collect_garbage(member: &Server) -> Outcome {
    if member.is_java() {
        let mut jcmd = Command::new("jcmd");
        jcmd.args([&member.pid()?.to_string(), "GC.run"]);
        let status = jcmd.stdout(Stdio::null()).status();
        let status = status.context("jcmd, which a JDK contains")?;
        if !status.success() {
            return Err(format!("jcmd failed with {status}"));
        }
    }
    Ok(())
}

/// Makes a server write a snapshot, and waits until it is complete.
pub(crate) fn take_snapshot(member: &Server) -> Outcome {
    snapshot_request(member).fetch().map(drop)
}

fn snapshot_request(member: &Server) -> Request {
    let request = member.admin_request("GET", "/commands/snapshot?streaming=false");
    request.authorization(SUPERUSER).timeout(LIMIT)
}
