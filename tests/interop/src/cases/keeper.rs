//! ClickHouse Keeper's writing extensions beside Apache's servers, and on their disks.

use super::{Case, swap_program};
use crate::connection::{expect, resume, sync_and_find};
use crate::tree::{self, assert_equal_digests, assert_equal_trees};
use harness::keeper::{self, CREATE_IF_NOT_EXISTS, Operation, announces_writes};
use harness::wire::create_mode::{EPHEMERAL, PERSISTENT};
use harness::wire::{ALL, code, op};
use harness::{
    Client, Connect, Context, Decoder, Ensemble, Outcome, PATIENCE, Server, Stat, is_closed,
    wait_until,
};
use std::io;
use std::time::Duration;

/// Sessions outlast the start of a JVM without pings, and Java can check their passwords.
const CONFIG: &str = "maxSessionTimeout=600000\nkeyedPasswordsDelayMs=-1\n";

/// No transaction has written this node. Apache's leader takes it from its snapshot.
const SKIPPED: [&str; 1] = ["/zookeeper/config"];

const CHECK_ANY: Operation = Operation::CheckStat { version: -1, stat: Stat::ANY };

pub(super) fn cases() -> Vec<Case> {
    [
        Case::new("Keeper's writes are observed and replayed by Java".into(), "SSSj", replay)
            .short(),
        Case::new("Keeper's writing flags need voters that are all ours".into(), "SSJ", flags),
    ]
    .map(|case| case.with_config(CONFIG))
    .into()
}

async fn replay(ensemble: &mut Ensemble) -> Outcome<String> {
    ensemble.start_all()?;
    for server in &ensemble.members[..3] {
        write(server, &mut wait_for_flags(server)?)?;
    }
    let nodes = assert_equal_trees(ensemble).await?;
    let before = tree::read(&ensemble.members[0], &SKIPPED).await?;

    // After SIGKILL, the writes are only in the logs. No server is left that could send its tree.
    ensemble.members.iter_mut().for_each(Server::kill);
    for server in &mut ensemble.members[..2] {
        swap_program(server)?;
        server.start()?;
    }
    ensemble.wait_until_all_serve()?;
    for server in &ensemble.members[..2] {
        tree::compare(
            (&ensemble.members[2], &before),
            (server, &tree::read(server, &SKIPPED).await?),
        )?;
        assert_equal_digests(server)?;
    }
    Ok(format!("{nodes} nodes equal"))
}

async fn flags(ensemble: &mut Ensemble) -> Outcome<String> {
    ensemble.start_led_by_the_last_voter()?;
    on_ours(ensemble, expect_no_flags)?;
    ensemble.elect(0)?;
    let early_readers = on_ours(ensemble, expect_no_flags)?;
    ensemble.members[2].stop()?;
    on_ours(ensemble, expect_no_flags)?;

    swap_program(&mut ensemble.members[2])?;
    ensemble.start_all()?;
    let (mut writers, others) = (on_ours(ensemble, wait_for_flags)?, on_ours(ensemble, open)?);
    for (server, writer) in ensemble.members.iter().zip(&mut writers) {
        write(server, writer)?;
    }

    ensemble.members[2].stop()?;
    swap_program(&mut ensemble.members[2])?;
    ensemble.start_all()?;
    for (server, mut writer) in ensemble.members.iter().zip(writers) {
        if !is_closed(&mut writer.stream).context(format!("the writer's connection to {server}"))? {
            return Err(format!("{server} kept a connection that has read the writing flags"));
        }
        let mut resumed = resume(server, &writer.session, writer.last_xid)?;
        let path = format!("/{}/ephemeral", server.id);
        expect(server, &path, sync_and_find(&mut resumed, &path), code::OK)?;
    }
    for clients in [early_readers, others] {
        for (server, mut client) in ensemble.members.iter().zip(clients) {
            expect(server, "another connection", sync_and_find(&mut client, "/"), code::OK)?;
        }
    }
    on_ours(ensemble, expect_no_flags)?;
    Ok(format!("{} nodes equal", assert_equal_trees(ensemble).await?))
}

/// Connects to each of the two members that never run Java.
fn on_ours(ensemble: &Ensemble, connect: fn(&Server) -> Outcome<Client>) -> Outcome<Vec<Client>> {
    ensemble.members[..2].iter().map(connect).collect()
}

fn open(server: &Server) -> Outcome<Client> {
    Client::connect(server.client, &Connect::new_session(Duration::from_mins(10))).context(server)
}

fn wait_for_flags(server: &Server) -> Outcome<Client> {
    let (mut client, what) = (open(server)?, format!("the writing flags of {server}"));
    wait_until(&what, PATIENCE, || announces_writes(&mut client).unwrap_or(false))?;
    Ok(client)
}

/// The server neither announces nor executes writing extensions.
fn expect_no_flags(server: &Server) -> Outcome<Client> {
    let mut client = open(server)?;
    if announces_writes(&mut client).context(server)? {
        return Err(format!("{server} announces writing flags beside a voter of Apache's"));
    }
    let plain = ("/refused", create(op::CREATE, PERSISTENT));
    for extension in [create(CREATE_IF_NOT_EXISTS, PERSISTENT), CHECK_ANY] {
        for parts in [&[(plain.0, extension)][..], &[plain, (plain.0, extension)]] {
            expect(
                server,
                &format!("{parts:?}"),
                ask(&mut open(server)?, parts),
                code::UNIMPLEMENTED,
            )?;
        }
    }
    expect(server, plain.0, sync_and_find(&mut client, plain.0), code::NO_NODE)?;
    Ok(client)
}

fn create(op: i32, mode: i32) -> Operation {
    Operation::Create { op, data: "created", permissions: ALL, mode }
}

/// Causes each kind of transaction that an extension can become.
fn write(server: &Server, client: &mut Client) -> Outcome {
    let paths =
        ["", "/child", "/ephemeral", "/missing/x"].map(|suffix| format!("/{}{suffix}", server.id));
    let [root, child, ephemeral, missing] = paths.each_ref().map(String::as_str);
    let (ensure, set) =
        (create(CREATE_IF_NOT_EXISTS, PERSISTENT), Operation::SetData { data: "set" });
    let check = |version| Operation::CheckStat { version: -1, stat: Stat { version, ..Stat::ANY } };
    let requests: [(&[(&str, Operation)], i32); 12] = [
        (&[(root, ensure)], code::OK),
        (&[(root, ensure)], code::OK),
        (&[(missing, ensure)], code::NO_NODE),
        (&[(ephemeral, create(CREATE_IF_NOT_EXISTS, EPHEMERAL))], code::OK),
        (&[(root, check(0))], code::OK),
        (&[(root, check(1))], code::BAD_VERSION),
        (&[(root, ensure), (root, CHECK_ANY)], code::OK),
        (&[(root, ensure), (child, ensure), (child, check(1)), (root, ensure)], code::BAD_VERSION),
        (&[(child, ensure), (child, ensure), (child, set), (child, check(1))], code::OK),
        (&[(child, Operation::Delete), (child, ensure), (child, check(0))], code::OK),
        (&[(child, ensure)], code::OK),
        (&[(root, set)], code::OK),
    ];
    for (parts, error) in requests {
        expect(server, &format!("{parts:?}"), ask(client, parts), error)?;
    }
    Ok(())
}

/// Sends one operation alone, or several as a multi. Returns the first error code.
fn ask(client: &mut Client, parts: &[(&str, Operation)]) -> io::Result<i32> {
    if let [(path, single)] = parts {
        return Ok(single.ask(client, path)?.error);
    }
    let reply = client.ask(op::MULTI, &keeper::multi(parts))?;
    let (mut input, mut error) = (Decoder(&reply.body), reply.error);
    while error == code::OK
        && let Some(Err(next)) = input.multi_header()?
    {
        error = next;
    }
    Ok(error)
}
