//! Local sessions, which only one server knows, and their upgrade to global ones.

use super::Case;
use crate::connection::{abandon, expect, expect_refusal, open, resume, sync_and_find};
use harness::wire::code::{EPHEMERAL_ON_LOCAL_SESSION, NO_NODE, OK};
use harness::wire::create_mode::{EPHEMERAL, PERSISTENT};
use harness::{Ensemble, Outcome, PATIENCE, Server, disconnect, wait_until};

const WITH_UPGRADE: &str = "localSessionsEnabled=true\nlocalSessionsUpgradingEnabled=true\n";
const WITHOUT_UPGRADE: &str = "localSessionsEnabled=true\nlocalSessionsUpgradingEnabled=false\n";

pub(super) fn cases() -> Vec<Case> {
    [
        ("JSJ", WITHOUT_UPGRADE),
        ("SJS", WITHOUT_UPGRADE),
        ("JSJ", WITH_UPGRADE),
        ("SJS", WITH_UPGRADE),
    ]
    .map(|(layout, config)| {
        let can_upgrade = config == WITH_UPGRADE;
        let with = if can_upgrade { "with" } else { "without" };
        let name = format!("local sessions {with} upgrade in {layout}");
        Case::new(name, layout, async move |ensemble| test(ensemble, can_upgrade))
            .with_config(config)
    })
    .into()
}

fn test(ensemble: &mut Ensemble, can_upgrade: bool) -> Outcome<String> {
    ensemble.start_led_by_the_last_voter()?;
    let servers = &ensemble.members;
    for (server, other) in servers.iter().zip(servers.iter().cycle().skip(1)) {
        only_its_server_knows_a_session(server, other)?;
        if can_upgrade {
            an_ephemeral_node_makes_a_session_global(server, other)?;
        } else {
            a_session_cannot_own_nodes(server, other)?;
        }
        a_session_expires(server)?;
    }
    Ok(format!("{} servers", servers.len()))
}

fn only_its_server_knows_a_session(server: &Server, other: &Server) -> Outcome {
    let global = server.metric("zk_global_sessions")?;
    let local = server.metric("zk_local_sessions")?;
    let mut client = open(server)?;
    let path = format!("/local-{}", server.id);
    expect(server, &path, client.create(&path, b"", PERSISTENT), OK)?;
    if server.metric("zk_global_sessions")? > global {
        return Err(format!("{server} opened a global session"));
    }
    wait_until("one more local session", PATIENCE, || {
        server.metric("zk_local_sessions").is_ok_and(|now| now > local)
    })?;
    expect_refusal(other, &client.session)?;
    let mut client = resume(server, &client.session, client.last_xid)?;
    expect(server, "closeSession", client.close(), OK)?;
    expect_refusal(server, &client.session)
}

fn a_session_cannot_own_nodes(server: &Server, other: &Server) -> Outcome {
    let mut client = open(server)?;
    let never = format!("/never-{}", server.id);
    for path in [&never, &format!("{never}/deep")] {
        let created = client.create(path, b"", EPHEMERAL);
        expect(server, path, created, EPHEMERAL_ON_LOCAL_SESSION)?;
    }
    let path = format!("/still-{}", server.id);
    expect(server, &path, client.create(&path, b"", PERSISTENT), OK)?;
    expect(server, "closeSession", client.close(), OK)?;
    let mut reader = open(other)?;
    expect(other, &never, sync_and_find(&mut reader, &never), NO_NODE)?;
    expect(other, "closeSession", reader.close(), OK)
}

fn an_ephemeral_node_makes_a_session_global(server: &Server, other: &Server) -> Outcome {
    let mut client = open(server)?;
    let first = format!("/owned-{}", server.id);
    expect(server, &first, client.create(&first, b"", EPHEMERAL), OK)?;
    let mut reader = open(other)?;
    expect(other, &first, sync_and_find(&mut reader, &first), OK)?;
    let mut moved = resume(other, &client.session, client.last_xid)?;
    let second = format!("{first}-elsewhere");
    expect(other, &second, moved.create(&second, b"", EPHEMERAL), OK)?;
    expect(other, "closeSession", moved.close(), OK)?;
    for path in [&first, &second] {
        expect(other, path, sync_and_find(&mut reader, path), NO_NODE)?;
    }
    expect(other, "closeSession", reader.close(), OK)
}

fn a_session_expires(server: &Server) -> Outcome {
    // It survives its first connection.
    let first = open(server)?;
    disconnect(first.stream);
    let session = abandon(server, resume(server, &first.session, 0)?);
    // A metric, since a request would keep the session alive.
    wait_until("the session to expire", PATIENCE, || {
        server.metric("zk_local_sessions").is_ok_and(|count| count == 0)
    })?;
    expect_refusal(server, &session)
}
