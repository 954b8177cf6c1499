//! Clients that retry.

use harness::{Ensemble, PATIENCE, Server, Writers};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use tokio::time::sleep;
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

/// Starts a writer without pauses. Returns after its first acknowledgement.
pub(crate) fn start_writer(ensemble: &Ensemble) -> Writers {
    Writers::on(ensemble, 1, Duration::ZERO).unwrap()
}
