//! Sessions of the `zookeeper-client` crate, which shares no code with either server.

use harness::{Ensemble, Outcome, PATIENCE};
use std::fmt::Display;
use std::time::{Duration, Instant};
use zookeeper_client::{Acls, Client, Connector, CreateMode, CreateOptions, Error};

/// A connector with an identity, and with a session timeout longer than any outage in the tests.
pub(crate) fn connector() -> Connector {
    Client::connector()
        .with_session_timeout(Duration::from_secs(10))
        .with_auth("digest", b"alice:secret")
}

/// A connector whose sessions send no create2, so that they work with all releases.
pub(crate) fn connector_for_3_4() -> Connector {
    connector().with_server_version(3, 4, 0)
}

/// A connect string with all servers. Clients try them in this order, which begins with the index
/// `first`.
pub(crate) fn connect_string(ensemble: &Ensemble, first: usize) -> String {
    let servers = ensemble.members.iter().cycle().skip(first);
    let addresses = servers.map(|server| server.client.to_string());
    let addresses = addresses.take(ensemble.members.len());
    addresses.collect::<Vec<_>>().join(",")
}

/// Opens a session, retrying until a server accepts it.
pub(crate) async fn connect(cluster: impl Display) -> Outcome<Client> {
    connect_with(connector, cluster).await
}

/// Opens a session with another connector, retrying until a server accepts it.
pub(crate) async fn connect_with(
    connector: impl Fn() -> Connector,
    cluster: impl Display,
) -> Outcome<Client> {
    let cluster = cluster.to_string();
    let deadline = Instant::now() + PATIENCE;
    loop {
        match connector().connect(&cluster).await {
            Ok(client) => return Ok(client),
            Err(error) if Instant::now() >= deadline => {
                return Err(format!("no session with {cluster}: {error}"));
            }
            Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
        }
    }
}

/// Options for a node that everybody may use.
pub(crate) fn open(mode: CreateMode) -> CreateOptions<'static> {
    mode.with_acls(Acls::anyone_all())
}

/// Creates a persistent node unless it exists. Retries after errors, since connections end when a
/// test kills servers.
pub(crate) async fn ensure(client: &Client, path: &str) -> Outcome {
    let deadline = Instant::now() + PATIENCE;
    let options = open(CreateMode::Persistent);
    loop {
        match client.create(path, b"", &options).await {
            Ok(_) | Err(Error::NodeExists) => return Ok(()),
            Err(_) if Instant::now() < deadline => {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            Err(error) => return Err(format!("create {path}: {error}")),
        }
    }
}
