//! Writes of every kind through one server, successful and refused.

use crate::client::{connect, connect_string, ensure, open};
use harness::{Context, Ensemble, Outcome, PATIENCE, Server};
use std::fmt::Debug;
use std::ops::Range;
use std::time::{Duration, Instant};
use zookeeper_client::{Acl, Acls, AuthId, Client, CreateMode, Error, Permission};

fn expect_error<T: Debug>(request: &str, result: Result<T, Error>, expected: &Error) -> Outcome {
    match result {
        Err(error) if error == *expected => Ok(()),
        other => Err(format!("{request}: {other:?}, not {expected:?}")),
    }
}

/// Writes through the servers with these indexes, each time below another node. Returns the open
/// sessions, which own ephemeral nodes.
pub(crate) async fn write_through(
    ensemble: &Ensemble,
    indexes: Range<usize>,
    name: &str,
) -> Outcome<Vec<Client>> {
    let mut clients = Vec::new();
    for index in indexes {
        let server = &ensemble.members[index];
        // The client may use other servers when a test stops this one.
        let client = connect(connect_string(ensemble, index)).await?;
        let parent = format!("/{name}-{}", server.id);
        write_everything(server, &client, &parent)
            .await
            .context(format!("writing through {server}"))?;
        clients.push(client);
    }
    Ok(clients)
}

async fn write_everything(server: &Server, client: &Client, parent: &str) -> Outcome {
    write_nodes(client, parent).await?;
    write_acls(client, parent).await?;
    write_multis(client, parent).await?;
    close_sessions(server, client, parent).await?;
    client.sync(parent).await.context("sync")
}

async fn write_nodes(client: &Client, parent: &str) -> Outcome {
    ensure(client, parent).await?;
    let persistent = open(CreateMode::Persistent);
    let path = format!("{parent}/data");
    client.create(&path, b"first", &persistent).await.context("create")?;
    for version in 0..3 {
        client
            .set_data(&path, version.to_string().as_bytes(), Some(version))
            .await
            .context("setData")?;
        expect_error(
            "create of an existing node",
            client.create(&path, b"first", &persistent).await,
            &Error::NodeExists,
        )?;
    }
    expect_error(
        "setData with an old version",
        client.set_data(&path, b"late", Some(0)).await,
        &Error::BadVersion,
    )?;
    let ttl = open(CreateMode::Persistent).with_ttl(Duration::from_secs(600));
    for (options, name) in [
        (&open(CreateMode::PersistentSequential), "sequential-"),
        (&open(CreateMode::Ephemeral), "ephemeral"),
        (&open(CreateMode::EphemeralSequential), "both-"),
        (&open(CreateMode::Container), "container"),
        (&persistent, "container/child"),
        (&ttl, "ttl"),
    ] {
        let path = format!("{parent}/{name}");
        // Not UTF-8.
        let data = [name.as_bytes(), &[0, 255, 1]].concat();
        client.create(&path, &data, options).await.context(format!("create {path}"))?;
    }
    let child = format!("{parent}/ephemeral/child");
    expect_error(
        "create below an ephemeral node",
        client.create(&child, b"", &persistent).await,
        &Error::NoChildrenForEphemerals,
    )?;
    expect_error("delete of a parent", client.delete(parent, None).await, &Error::NotEmpty)?;
    let path = format!("{parent}/deleted");
    ensure(client, &path).await?;
    client.delete(&path, Some(0)).await.context("delete")?;
    expect_error("delete of a missing node", client.delete(&path, None).await, &Error::NoNode)
}

async fn write_acls(client: &Client, parent: &str) -> Outcome {
    let path = format!("{parent}/owned");
    let owned = CreateMode::Persistent.with_acls(Acls::creator_all());
    client.create(&path, b"mine", &owned).await.context("create with an ACL")?;
    let acl =
        [Acl::new(Permission::ALL, AuthId::authed()), Acl::new(Permission::READ, AuthId::anyone())];
    client.set_acl(&path, &acl, Some(0)).await.context("setACL")?;
    expect_error(
        "setACL with an old version",
        client.set_acl(&path, &acl, Some(0)).await,
        &Error::BadVersion,
    )
}

async fn write_multis(client: &Client, parent: &str) -> Outcome {
    let persistent = open(CreateMode::Persistent);
    let path = format!("{parent}/by-multi");
    let child = format!("{path}/child");
    let mut writer = client.new_multi_writer();
    writer
        .add_create(&path, b"1", &persistent)
        .and_then(|()| writer.add_create(&child, b"", &persistent))
        .and_then(|()| writer.add_set_data(&path, b"2", Some(0)))
        .and_then(|()| writer.add_check_version(&path, 1))
        .and_then(|()| writer.add_delete(&child, None))
        .context("prepare a multi")?;
    writer.commit().await.context("multi")?;
    let mut writer = client.new_multi_writer();
    writer
        .add_create(&format!("{parent}/never"), b"", &persistent)
        .and_then(|()| writer.add_delete(&format!("{parent}/missing"), None))
        .and_then(|()| writer.add_set_data(&path, b"3", None))
        .context("prepare a multi")?;
    match writer.commit().await {
        Err(_) => Ok(()),
        Ok(results) => Err(format!("a multi with a failing operation: {results:?}")),
    }
}

/// Opens and closes sessions with ephemeral nodes while `client`'s session continues.
async fn close_sessions(server: &Server, client: &Client, parent: &str) -> Outcome {
    for number in 0..2 {
        let path = format!("{parent}/closed-{number}");
        let other = connect(server.client).await?;
        other
            .create(&path, b"", &open(CreateMode::Ephemeral))
            .await
            .context(format!("create {path}"))?;
        drop(other);
        wait_until_deleted(client, &path).await?;
    }
    Ok(())
}

/// Waits until `client`'s server has no such node.
async fn wait_until_deleted(client: &Client, path: &str) -> Outcome {
    let deadline = Instant::now() + PATIENCE;
    while client.check_stat(path).await.context(path)?.is_some() {
        if Instant::now() >= deadline {
            return Err(format!("{path} still exists"));
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

/// Waits until no server has any of the nodes.
pub(crate) async fn wait_until_deleted_everywhere(
    ensemble: &Ensemble,
    paths: &[String],
) -> Outcome {
    for server in &ensemble.members {
        let client = connect(server.client).await?;
        for path in paths {
            wait_until_deleted(&client, path).await.context(server)?;
        }
    }
    Ok(())
}

/// Creates nodes that the leader must delete: containers that lose their only child, and nodes with
/// a short time to live.
pub(crate) async fn expire_nodes(ensemble: &Ensemble) -> Outcome {
    let ttl = open(CreateMode::Persistent).with_ttl(Duration::from_millis(200));
    let mut paths = Vec::new();
    for server in &ensemble.members {
        let client = connect(server.client).await?;
        let container = format!("/used-{}", server.id);
        let child = format!("{container}/child");
        let short = format!("/short-{}", server.id);
        for (path, options) in [
            (&container, &open(CreateMode::Container)),
            (&child, &open(CreateMode::Persistent)),
            (&short, &ttl),
        ] {
            client
                .create(path, b"", options)
                .await
                .context(format!("create {path} through {server}"))?;
        }
        client.delete(&child, None).await.context("delete")?;
        paths.extend([container, short]);
    }
    wait_until_deleted_everywhere(ensemble, &paths).await
}
