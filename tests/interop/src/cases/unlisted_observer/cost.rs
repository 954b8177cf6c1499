//! What an observer costs Apache's leader: ours, and one of Apache's at the same time.
//!
//! The leader has two threads for each observer, one that sends and one that reads. Linux counts the
//! CPU time and the bytes of each thread, so both observers are measured under the same writes.

use super::{Case, new_observer, wait_until_applied};
use crate::client::{connect, open};
use harness::{Context, Ensemble, Outcome, PATIENCE, wait_until};
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use zookeeper_client::{Client, CreateMode};

/// The beginnings of the names of those threads. Source: `LearnerHandler.java`.
const THREAD_NAMES: [&str; 2] = ["LearnerHandler", "Sender-"];
const TREE_MEGABYTES: usize = 20;
const WRITES: usize = 20_000;
const WRITE_BYTES: usize = 1000;
const WRITES_IN_FLIGHT: usize = 20;

pub(super) fn case() -> Case {
    Case::new("an unlisted observer: its cost for the leader".to_owned(), "JJJj", compare)
}

/// The directories of threads in `/proc`.
type Threads = BTreeSet<PathBuf>;

/// What some threads have used since their start.
#[derive(Clone, Copy, Default)]
struct Usage {
    cpu_ns: u64,
    sent_bytes: u64,
}

async fn compare(ensemble: &mut Ensemble) -> Outcome<String> {
    let mut of_apache = ensemble.members.pop().ok_or("there is no observer")?;
    ensemble.start_all()?;
    let leader = &ensemble.members[ensemble.leader()?];
    let client = connect(leader.client).await?;
    for number in 0..TREE_MEGABYTES {
        let (path, data) = (format!("/large-{number}"), vec![7; 1_000_000]);
        client.create(&path, &data, &open(CreateMode::Persistent)).await.context(&path)?;
    }
    // This also lets the JVM compile the code, and pushes the large nodes out of its recent transactions.
    write(&client).await?;

    let mut ours = new_observer(ensemble)?;
    let for_apache = new_threads(leader.pid()?, || {
        of_apache.start()?;
        of_apache.wait_until_it_serves()
    })?;
    let for_ours = new_threads(leader.pid()?, || {
        ours.start()?;
        ours.wait_until_it_follows().map(drop)
    })?;
    let joined = [usage_of(&for_ours)?, usage_of(&for_apache)?];

    let last = write(&client).await?;
    wait_until_applied(&ours, last)?;
    wait_until("Apache's observer to catch up", PATIENCE, || {
        of_apache.ask("srvr").is_some_and(|text| text.contains(&format!("Zxid: {last:#x}")))
    })?;
    let in_total = [usage_of(&for_ours)?, usage_of(&for_apache)?];

    let mut summary = String::new();
    for (index, name) in ["ours", "Apache's"].into_iter().enumerate() {
        let (joined, in_total) = (joined[index], in_total[index]);
        summary += &format!(
            "\n  {name}: {} bytes and {} ms to join; {} bytes and {:.1} µs for a write",
            joined.sent_bytes,
            joined.cpu_ns / 1_000_000,
            (in_total.sent_bytes - joined.sent_bytes) / WRITES as u64,
            (in_total.cpu_ns - joined.cpu_ns) as f64 / 1000.0 / WRITES as f64,
        );
    }

    // The two were connected for different times, and got different numbers of pings.
    let [sent_to_ours, sent_to_apache] = in_total.map(|usage| usage.sent_bytes);
    let payload = (TREE_MEGABYTES - 1) * 1_000_000 + WRITES * WRITE_BYTES;
    if sent_to_ours < payload as u64 || sent_to_ours > sent_to_apache + sent_to_apache / 100 {
        return Err(format!("the leader has sent other amounts to the two:{summary}"));
    }
    Ok(summary)
}

/// Returns the zxid of the last write.
async fn write(client: &Client) -> Outcome<i64> {
    let mut last = 0;
    for _ in 0..WRITES / WRITES_IN_FLIGHT {
        // This client sends a request when it is made, not when it is awaited.
        let requests =
            (0..WRITES_IN_FLIGHT).map(|_| client.set_data("/large-0", &[7; WRITE_BYTES], None));
        for reply in Vec::from_iter(requests) {
            last = reply.await.context("/large-0")?.mzxid;
        }
    }
    Ok(last)
}

/// The leader's threads for the observer that `join` starts.
fn new_threads(leader: u32, join: impl FnOnce() -> Outcome) -> Outcome<Threads> {
    let before = learner_threads(leader)?;
    join()?;
    let added = &learner_threads(leader)? - &before;
    if added.len() != THREAD_NAMES.len() {
        return Err(format!("the leader has started {} threads for an observer", added.len()));
    }
    Ok(added)
}

fn learner_threads(leader: u32) -> Outcome<Threads> {
    let tasks = fs::read_dir(format!("/proc/{leader}/task")).context("the leader's threads")?;
    let is_for_learner = |thread: &PathBuf| {
        let name = fs::read_to_string(thread.join("comm")).unwrap_or_default();
        THREAD_NAMES.iter().any(|beginning| name.starts_with(beginning))
    };
    Ok(tasks.flatten().map(|task| task.path()).filter(is_for_learner).collect())
}

fn usage_of(threads: &Threads) -> Outcome<Usage> {
    let mut usage = Usage::default();
    for thread in threads {
        // The first number after a label in one of the thread's files.
        let number = |file: &str, label: &str| -> Outcome<u64> {
            let text = fs::read_to_string(thread.join(file)).context(file)?;
            let word = text.split_once(label).and_then(|(_, rest)| rest.split_whitespace().next());
            word.and_then(|word| word.parse().ok()).ok_or_else(|| format!("{file} has {text:?}"))
        };
        usage.cpu_ns += number("schedstat", "")?;
        usage.sent_bytes += number("io", "wchar:")?;
    }
    Ok(usage)
}
