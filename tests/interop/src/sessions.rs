//! Sessions that move from server to server, are closed, and expire.

use crate::client::{connect_with, connector, ensure, open};
use crate::connection::{self, expect, expect_refusal, resume};
use crate::workload::wait_until_deleted_everywhere;
use harness::wire::{code, create_mode::EPHEMERAL};
use harness::{Context, Ensemble, Outcome, PATIENCE};
use tokio::time::timeout;
use zookeeper_client::{Client, Connector, CreateMode, SessionInfo};

/// A connector whose clients leave their sessions open.
fn detached() -> Connector {
    connector().with_detached()
}

/// Drops a detached client. Waits until its task has ended, which could take the session back.
async fn into_session(client: Client) -> Outcome<SessionInfo> {
    let mut watcher = client.state_watcher();
    let session = client.into_session();
    while !watcher.state().is_terminated() {
        let changed = timeout(PATIENCE, watcher.changed()).await;
        changed.context("end a client")?;
    }
    Ok(session)
}

/// Moves a session through all servers and back to the first one. It must keep its id and its
/// ephemeral nodes. Returns the number of moves.
pub(crate) async fn move_through_all(ensemble: &Ensemble) -> Outcome<usize> {
    let mut server = &ensemble.members[0];
    let mut client = connect_with(detached, server.client).await?;
    ensure(&client, "/moved").await?;
    let id = client.session_id().0;
    let mut nodes = Vec::new();
    for next in ensemble.members.iter().skip(1).chain([server]) {
        let path = format!("/moved/before-{}", nodes.len());
        let created = client.create(&path, b"", &open(CreateMode::Ephemeral)).await;
        created.context(server)?;
        nodes.push(path);
        server = next;
        // A sync at Java's leader does not wait until it has applied its commits. A new session does.
        if server.is_java() {
            connection::open(server)?.close().context(server)?;
        }
        let session = into_session(client).await?;
        client = connect_with(|| detached().with_session(session.clone()), server.client).await?;
        if client.session_id().0 != id {
            return Err(format!("{server} opened another session"));
        }
        client.sync("/").await.context(server)?;
        for path in &nodes {
            let stat = client.check_stat(path).await.context(server)?;
            if stat.map(|stat| stat.ephemeral_owner) != Some(id) {
                return Err(format!("{server} has a wrong stat of {path}: {stat:?}"));
            }
        }
    }
    let session = into_session(client).await?;
    let attached = || connector().with_session(session.clone());
    // Dropping this client closes the session, which deletes its nodes.
    drop(connect_with(attached, server.client).await?);
    wait_until_deleted_everywhere(ensemble, &nodes).await?;
    Ok(nodes.len())
}

/// Moves a session from each server to the next. This needs the session's password, and ends the
/// session's writes through the old connection.
pub(crate) fn check_old_connections(ensemble: &Ensemble) -> Outcome {
    let servers = &ensemble.members;
    for (from, to) in servers.iter().zip(servers.iter().cycle().skip(1)) {
        let mut old = connection::open(from)?;
        let path = format!("/before-move-{}", from.id);
        expect(from, &path, old.create(&path, b"", EPHEMERAL), code::OK)?;
        let mut forged = old.session.clone();
        forged.password[0] ^= 1;
        expect_refusal(to, &forged)?;
        let mut new = resume(to, &old.session, old.last_xid)?;
        let path = format!("/after-move-{}", from.id);
        expect(to, &path, new.create(&path, b"", EPHEMERAL), code::OK)?;
        // Both connections number the session's requests together: see `resume`.
        old.last_xid = new.last_xid;
        match old.create("/never", b"", EPHEMERAL) {
            // Java may close the connection without a reply.
            Ok(code::SESSION_MOVED) | Err(_) => {}
            Ok(other) => {
                return Err(format!(
                    "{from} answered {other} to a write of a session that moved to {to}"
                ));
            }
        }
        new.last_xid = old.last_xid;
        expect(to, "closeSession", new.close(), code::OK)?;
    }
    Ok(())
}

/// Leaves a session at each server without a client, and waits until all have expired.
pub(crate) async fn expire_at_each(ensemble: &Ensemble) -> Outcome {
    let mut nodes = Vec::new();
    for server in &ensemble.members {
        let mut client = connection::open(server)?;
        let path = format!("/expires-{}", server.id);
        expect(server, &path, client.create(&path, b"", EPHEMERAL), code::OK)?;
        connection::abandon(server, client);
        nodes.push(path);
    }
    wait_until_deleted_everywhere(ensemble, &nodes).await
}
