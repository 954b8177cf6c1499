//! Load during failures: writers whose acknowledged nodes must not be lost, and sessions that must
//! not expire.

use crate::client::{connect, connect_string, connect_with, connector_for_3_4, ensure, open};
use harness::{Context, Ensemble, Outcome, PATIENCE};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;
use zookeeper_client::{Client, CreateMode};

/// Tasks that create nodes until they are stopped.
pub(crate) struct Writers {
    stop: Arc<AtomicBool>,
    tasks: Vec<JoinHandle<Outcome<WriteResults>>>,
}

/// The results of writers.
#[derive(Default)]
pub(crate) struct WriteResults {
    /// Names of the acknowledged nodes, by their parent.
    nodes: BTreeMap<String, BTreeSet<String>>,
    /// Requests that failed; the servers may have executed them.
    failures: usize,
    /// The longest time between two acknowledgements of one writer.
    longest_gap: Duration,
}

impl Writers {
    /// Starts writers that connect to any server of `cluster` and pause after each node.
    pub(crate) fn start(cluster: &str, count: usize, pause: Duration) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let tasks = (0..count)
            .map(|number| {
                let parent = format!("/load-{number}");
                tokio::spawn(write(cluster.to_owned(), parent, pause, Arc::clone(&stop)))
            })
            .collect();
        Writers { stop, tasks }
    }

    /// Stops the writers and merges their reports.
    pub(crate) async fn stop(self) -> Outcome<WriteResults> {
        self.stop.store(true, Ordering::Relaxed);
        let mut total = WriteResults::default();
        for task in self.tasks {
            let report = task.await.context("a writer")??;
            total.nodes.extend(report.nodes);
            total.failures += report.failures;
            total.longest_gap = total.longest_gap.max(report.longest_gap);
        }
        Ok(total)
    }
}

async fn write(
    cluster: String,
    parent: String,
    pause: Duration,
    stop: Arc<AtomicBool>,
) -> Outcome<WriteResults> {
    let mut client = connect_with(connector_for_3_4, &cluster).await?;
    ensure(&client, &parent).await?;
    let mut names = BTreeSet::new();
    let mut report = WriteResults::default();
    let mut last = Instant::now();
    for number in 1_u64.. {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let name = format!("{number:010}");
        let path = format!("{parent}/{name}");
        let options = open(CreateMode::Persistent);
        match client.create(&path, path.as_bytes(), &options).await {
            Ok(_) => {
                names.insert(name);
                report.longest_gap = report.longest_gap.max(last.elapsed());
                last = Instant::now();
                tokio::time::sleep(pause).await;
            }
            Err(_) => {
                report.failures += 1;
                if client.state().is_terminated() {
                    client = connect_with(connector_for_3_4, &cluster).await?;
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
    }
    report.nodes.insert(parent, names);
    Ok(report)
}

impl WriteResults {
    /// Fails if a running server lacks an acknowledged node.
    pub(crate) async fn assert_complete(&self, ensemble: &Ensemble) -> Outcome {
        for server in ensemble.members.iter().filter(|server| server.is_running()) {
            let client = connect(server.client).await?;
            client.sync("/").await.context(server)?;
            for (parent, names) in &self.nodes {
                let children = client.list_children(parent).await.context(server)?;
                let found = children.into_iter().collect();
                let lost = names.difference(&found).collect::<Vec<_>>();
                if !lost.is_empty() {
                    return Err(format!(
                        "{server} lost {} of {} acknowledged nodes below {parent}, such as {}",
                        lost.len(),
                        names.len(),
                        lost[0]
                    ));
                }
            }
        }
        Ok(())
    }
}

impl fmt::Display for WriteResults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} writes acknowledged and none lost, {} failed, longest gap {} ms",
            self.nodes.values().map(BTreeSet::len).sum::<usize>(),
            self.failures,
            self.longest_gap.as_millis()
        )
    }
}

/// A session that must survive, with an ephemeral node.
pub(crate) struct LongSession {
    client: Client,
    path: String,
    czxid: i64,
}

impl LongSession {
    /// Opens a session for each index. All sessions know all servers, and first connect to the one
    /// with their index; the index after the last server is the first one again.
    pub(crate) async fn open(ensemble: &Ensemble, indexes: Range<usize>) -> Outcome<Vec<Self>> {
        let mut sessions = Vec::new();
        for index in indexes {
            let client = connect_with(connector_for_3_4, connect_string(ensemble, index)).await?;
            ensure(&client, "/sessions").await?;
            let path = format!("/sessions/{index}");
            client
                .create(&path, b"", &open(CreateMode::Ephemeral))
                .await
                .context(format!("create {path}"))?;
            let czxid = client.get_data(&path).await.context(&path)?.1.czxid;
            sessions.push(LongSession { client, path, czxid });
        }
        Ok(sessions)
    }

    /// Fails if a session has expired or its node was created again.
    pub(crate) async fn assert_alive(sessions: &[Self]) -> Outcome {
        for session in sessions {
            session.assert_owns_its_node().await?;
        }
        Ok(())
    }

    async fn assert_owns_its_node(&self) -> Outcome {
        let path = &self.path;
        let expected = Some((self.czxid, self.client.session_id().0));
        let deadline = Instant::now() + PATIENCE;
        loop {
            match self.client.check_stat(path).await {
                Ok(stat) if stat.map(|stat| (stat.czxid, stat.ephemeral_owner)) == expected => {
                    return Ok(());
                }
                Ok(other) => return Err(format!("{path} is not the same node: {other:?}")),
                Err(error) if self.client.state().is_terminated() => {
                    return Err(format!("the session of {path} ended: {error}"));
                }
                Err(error) if Instant::now() >= deadline => {
                    return Err(format!("can't read {path}: {error}"));
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
    }
}
