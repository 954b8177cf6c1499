//! A lock: a queue of sequential nodes, of which the first one has the lock.
//!
//! `Client::lock` of zookeeper-client 0.11 can leave its node behind when a connection is reset. All later clients
//! then wait for that node as long as its session lives.

use crate::retry;
use zookeeper_client::{Acls, Client, CreateMode, Error};

/// Waits until this session has the lock, and returns the path of its node below `queue`. The node of a crashed client
/// is deleted when its session expires.
///
/// # Errors
/// The errors of the server.
pub async fn acquire(client: &Client, queue: &str) -> Result<String, Error> {
    let prefix = format!("{}-lock-", client.session_id());
    retry(|| async {
        // An earlier attempt may have created the node although its reply was lost. After `sync`, the server has it.
        client.sync(queue).await?;
        loop {
            let mut names = client.list_children(queue).await?;
            names.sort_by(|a, b| a.rsplit('-').next().cmp(&b.rsplit('-').next()));
            let path = |name: &str| format!("{queue}/{name}");
            match names.iter().position(|name| name.starts_with(&prefix)) {
                None => {
                    let mode = CreateMode::EphemeralSequential.with_acls(Acls::anyone_all());
                    client.create(&path(&prefix), b"", &mode).await?;
                }
                Some(0) => return Ok(path(&names[0])),
                // Each client watches only the node before its own, so a release notifies a single client and causes
                // no "herd effect".
                Some(own) => match client.get_and_watch_data(&path(&names[own - 1])).await {
                    Ok((_, _, watcher)) => drop(watcher.changed().await),
                    Err(Error::NoNode) => {}
                    Err(error) => return Err(error),
                },
            }
        }
    })
    .await
}

/// Deletes the node that [`acquire`] has returned.
///
/// # Errors
/// The errors of the server.
pub async fn release(client: &Client, node: &str) -> Result<(), Error> {
    match retry(|| client.delete(node, None)).await {
        // An earlier attempt may have succeeded although its reply was lost.
        Err(Error::NoNode) => Ok(()),
        deleted => deleted,
    }
}
