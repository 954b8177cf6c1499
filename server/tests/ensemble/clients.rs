//! Clients that retry, and a writer that records which writes were acknowledged.

use harness::{Ensemble, PATIENCE, Server};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use zookeeper_client::{Acls, Client, CreateMode, CreateOptions, Error};

pub(crate) const PERSISTENT: CreateOptions = CreateMode::Persistent.with_acls(Acls::anyone_all());
/// The parent of the nodes that [`assert_has_writes`] checks.
pub(crate) const PARENT: &str = "/writes";

/// The client library closes a connection after two fifths of this time without a reply.
pub(crate) const SESSION_TIMEOUT: Duration = Duration::from_secs(30);

/// Opens a session at one of the servers, and retries until one accepts it.
pub(crate) async fn connect(servers: impl ToString) -> Client {
    let servers = servers.to_string();
    let deadline = Instant::now() + PATIENCE;
    loop {
        let connector = Client::connector().with_session_timeout(SESSION_TIMEOUT);
        match connector.connect(&servers).await {
            Ok(client) => return client,
            Err(error) => assert!(Instant::now() < deadline, "no session at {servers}: {error}"),
        }
        sleep(Duration::from_millis(50)).await;
    }
}

/// Creates a persistent node.
pub(crate) async fn create(client: &Client, path: &str, data: &[u8]) {
    let created = client.create(path, data, &PERSISTENT).await;
    created.unwrap_or_else(|error| panic!("can't create {path}: {error}"));
}

/// Creates a persistent node, and retries if the connection is lost.
pub(crate) async fn create_with_retries(client: &Client, path: &str) {
    loop {
        match client.create(path, b"", &PERSISTENT).await {
            // An attempt without a reply can have succeeded.
            Ok(_) | Err(Error::NodeExists) => return,
            Err(Error::ConnectionLoss) => {}
            Err(error) => panic!("can't create {path}: {error}"),
        }
    }
}

/// Whether a member has a node.
pub(crate) async fn has_node(member: &Server, path: &str) -> bool {
    let client = connect(member.client).await;
    client.sync("/").await.unwrap();
    client.check_stat(path).await.unwrap().is_some()
}

/// Checks that a member has all of these children of [`PARENT`].
pub(crate) async fn assert_has_writes(member: &Server, expected: &BTreeSet<String>) {
    let client = connect(member.client).await;
    client.sync("/").await.unwrap();
    let children = client.list_children(PARENT).await.unwrap();
    let found = children.into_iter().collect::<BTreeSet<_>>();
    let lost = expected.difference(&found).collect::<Vec<_>>();
    assert!(
        lost.is_empty(),
        "{member} lost {} of {} acknowledged writes, such as {:?}",
        lost.len(),
        expected.len(),
        lost.first()
    );
}

/// Creates children of [`PARENT`] in the background, and continues after every error.
pub(crate) struct Writer {
    stop: Arc<AtomicBool>,
    /// Notified of each acknowledgement.
    written: Arc<Notify>,
    task: tokio::task::JoinHandle<(BTreeSet<String>, Duration)>,
}

impl Writer {
    /// Returns after the first acknowledgement.
    pub(crate) async fn start(ensemble: &Ensemble) -> Self {
        let servers = ensemble.connect_string();
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let written = Arc::new(Notify::new());
        let notifier = Arc::clone(&written);
        let task = tokio::spawn(async move {
            let mut client = connect(&servers).await;
            create_with_retries(&client, PARENT).await;
            let mut acknowledged = BTreeSet::new();
            let mut longest_gap = Duration::ZERO;
            let mut last = Instant::now();
            let mut number = 0_u64;
            while !stopped.load(Ordering::Relaxed) {
                number += 1;
                let name = format!("{number:010}");
                let path = format!("{PARENT}/{name}");
                if client.create(&path, name.as_bytes(), &PERSISTENT).await.is_ok() {
                    acknowledged.insert(name);
                    notifier.notify_waiters();
                    longest_gap = longest_gap.max(last.elapsed());
                    last = Instant::now();
                } else {
                    if client.state().is_terminated() {
                        client = connect(&servers).await;
                    }
                    sleep(Duration::from_millis(10)).await;
                }
            }
            (acknowledged, longest_gap)
        });
        let writer = Writer { stop, written, task };
        writer.wait_for_writes(1).await;
        writer
    }

    /// Waits until at least `count` further writes are acknowledged.
    pub(crate) async fn wait_for_writes(&self, count: usize) {
        for _ in 0..count {
            let written = timeout(PATIENCE, self.written.notified()).await;
            written.expect("the ensemble acknowledges a write");
        }
    }

    /// Returns the names of the nodes whose creation was acknowledged.
    pub(crate) async fn stop(self) -> BTreeSet<String> {
        self.stop.store(true, Ordering::Relaxed);
        let (acknowledged, longest_gap) = self.task.await.unwrap();
        let count = acknowledged.len();
        println!("{count} writes acknowledged, longest gap {longest_gap:?}");
        acknowledged
    }

    /// Stops, and checks that every member has all acknowledged writes.
    pub(crate) async fn stop_and_check(self, ensemble: &Ensemble) {
        let acknowledged = self.stop().await;
        for member in &ensemble.members {
            assert_has_writes(member, &acknowledged).await;
        }
    }
}
