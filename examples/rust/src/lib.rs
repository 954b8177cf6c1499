//! Functions that connect to an ensemble and repeat requests.

pub mod lock;

use std::future::Future;
use std::time::Duration;
use zookeeper_client::{Acls, Client, CreateMode, CreateOptions, Error};

/// A node that exists until it is deleted.
pub const PERSISTENT: CreateOptions = CreateMode::Persistent.with_acls(Acls::anyone_all());
/// A node that exists as long as the session that created it.
const EPHEMERAL: CreateOptions = CreateMode::Ephemeral.with_acls(Acls::anyone_all());

/// Connects to the servers in the program's argument. The default is the ensemble in `deploy/compose`. If the
/// server of a client stops, the client connects to another one.
///
/// # Errors
/// If the argument is invalid.
pub async fn connect() -> Result<Client, Error> {
    let servers = std::env::args().nth(1);
    let servers =
        servers.unwrap_or_else(|| "localhost:2181,localhost:2182,localhost:2183".to_owned());
    loop {
        let connector = Client::connector().with_session_timeout(Duration::from_secs(10));
        match connector.connect(&servers).await {
            Err(error) if !matches!(error, Error::BadArguments(_)) => {
                eprintln!("no server answers at {servers} ({error}); trying again");
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            connected => return connected,
        }
    }
}

/// Creates an ephemeral node. Returns false if it belongs to another session, which may be that of an earlier run.
///
/// # Errors
/// All other errors of the server.
pub async fn claim(client: &Client, path: &str, data: &[u8]) -> Result<bool, Error> {
    match retry(|| client.create(path, data, &EPHEMERAL)).await {
        Ok(_) => Ok(true),
        // An earlier attempt may have succeeded although its reply was lost.
        Err(Error::NodeExists) => match retry(|| client.check_stat(path)).await? {
            Some(stat) => Ok(stat.ephemeral_owner == client.session_id().0),
            None => Ok(false),
        },
        Err(error) => Err(error),
    }
}

/// Repeats a request until a server answers. If a server stops before it answers, it may have executed the request.
/// So each request must be harmless when it is executed twice.
///
/// # Errors
/// The errors of the server.
pub async fn retry<T, F>(request: impl Fn() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    loop {
        match request().await {
            // Custom errors are network errors.
            Err(Error::ConnectionLoss | Error::Custom(_)) => {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            answer => return answer,
        }
    }
}
