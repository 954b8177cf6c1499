//! Limits for users and subtrees. At one byte per second, a first request of a kilobyte exhausts a
//! limit for the rest of a test.

use crate::tools::{SUPERUSER_CONFIG, start};
use harness::wire::{code, create_mode::PERSISTENT, op, xid};
use harness::{Client, Connect, Encoder, Server, request};
use std::io::Write as _;

pub(crate) fn log_in(server: &Server, user: &str) -> Client {
    let request = Connect { timeout_ms: 180_000, ..Connect::default() };
    let mut client = Client::connect(server.client, &request).unwrap();
    let mut login = Encoder::default();
    login.int(0).string("digest").string(&format!("{user}:change-me"));
    assert_eq!(client.ask(op::AUTH, &login.0).unwrap().error, code::OK);
    client
}

pub(crate) fn read(path: &str, watch: bool) -> Vec<u8> {
    Encoder::default().string(path).boolean(watch).0.clone()
}

pub(crate) fn write(path: &str) -> Vec<u8> {
    Encoder::default().string(path).buffer(b"new").int(-1).0.clone()
}

pub(crate) fn ask(client: &mut Client, op: i32, body: &[u8]) -> i32 {
    client.ask(op, body).unwrap().error
}

pub(crate) fn create_all(client: &mut Client, paths: &[&str]) {
    for path in paths {
        assert_eq!(client.create(path, &[0; 1000], PERSISTENT).unwrap(), code::OK, "{path}");
    }
}

/// A multi that creates empty nodes.
fn creates(paths: impl IntoIterator<Item = impl AsRef<str>>) -> Vec<u8> {
    let mut multi = Encoder::default();
    for path in paths {
        multi.multi_header(op::CREATE).string(path.as_ref());
        multi.buffer(b"").open_acl().int(PERSISTENT);
    }
    multi.multi_end().0.clone()
}

#[test]
fn requests_above_a_subtrees_rate_are_refused_in_order_and_change_nothing() {
    let ensemble =
        start("S", &format!("{SUPERUSER_CONFIG}\nlimit.app.path=/app\nlimit.app.bytesPerSecond=1"));
    let server = &ensemble.members[0];
    let [mut admin, mut client] = ["super", "alice"].map(|user| log_in(server, user));
    create_all(&mut admin, &["/app", "/apple"]);
    let mut reads = Encoder::default();
    for path in ["/apple", "/app"] {
        reads.multi_header(op::GET_DATA).string(path).boolean(false);
    }
    let requests = [
        (op::SET_DATA, write("/apple"), code::OK),
        (op::SET_DATA, write("/app"), code::SYSTEM_ERROR),
        (op::GET_DATA, read("/app/a", false), code::SYSTEM_ERROR),
        (op::SET_DATA, write("/apple"), code::OK),
        (op::MULTI, creates(["/b", "/app/b"]), code::SYSTEM_ERROR),
        (op::MULTI_READ, reads.multi_end().0.clone(), code::SYSTEM_ERROR),
        (op::EXISTS, read("/b", false), code::NO_NODE),
    ];
    let before = client.ask(op::GET_DATA, &read("/app", false)).unwrap();
    let numbered = || (100..).zip(&requests);
    let frames: Vec<_> =
        numbered().flat_map(|(xid, (op, body, _))| request(xid, *op, body)).collect();
    client.stream.write_all(&frames).unwrap();
    for (xid, (_, _, error)) in numbered() {
        let reply = client.receive().unwrap();
        assert_eq!((reply.xid, reply.error), (xid, *error));
    }
    let after = admin.ask(op::GET_DATA, &read("/app", false)).unwrap();
    assert_eq!((after.error, after.body), (code::OK, before.body));
    let is_logged = || server.log().contains("exceed limit.app.bytesPerSecond");
    harness::wait_until("the warning", harness::PATIENCE, is_logged).unwrap();
}

#[test]
fn a_users_sessions_share_a_rate_but_can_always_ping_and_close() {
    let ensemble = start("S", "limit.a.user=digest:alice\nlimit.a.requestsPerSecond=1");
    let [mut first, mut second, mut bob] =
        ["alice", "alice", "bob"].map(|user| log_in(&ensemble.members[0], user));
    let thousand = creates((0..1000).map(|number| format!("/{number}")));
    assert_eq!(ask(&mut first, op::MULTI, &thousand), code::OK);
    assert_eq!(ask(&mut second, op::WHO_AM_I, &[]), code::SYSTEM_ERROR);
    assert_eq!(ask(&mut bob, op::WHO_AM_I, &[]), code::OK);
    second.send_as(xid::PING, op::PING, &[]).unwrap();
    assert_eq!(second.receive().unwrap().error, code::OK);
    assert_eq!(second.close().unwrap(), code::OK);
}

#[test]
fn set_watches_may_exceed_limits_only_after_a_reconnect() {
    let ensemble = start(
        "S",
        "limit.a.path=/a\nlimit.a.watchesPerSession=2\n\
         limit.b.path=/b\nlimit.b.requestsPerSecond=1",
    );
    let server = &ensemble.members[0];
    let watch = |client: &mut Client, paths: &[&str]| {
        let mut body = Encoder::default();
        body.long(0).strings(&[]).strings(paths).strings(&[]);
        ask(client, op::SET_WATCHES, &body.0)
    };
    for (allowed, excess, error) in [
        (&["/a/1", "/a/2", "/c"][..], "/a/3", code::SYSTEM_ERROR),
        (&["/b"; 1000], "/b/1", code::SYSTEM_ERROR),
    ] {
        let mut client = log_in(server, "alice");
        assert_eq!(watch(&mut client, allowed), code::OK);
        assert_eq!(watch(&mut client, &[excess]), error);
        assert!(harness::is_closed(&mut client.stream).unwrap());
        let mut client = Client::connect(server.client, &Connect::resume(&client.session)).unwrap();
        assert_eq!(watch(&mut client, allowed), code::OK);
        assert_eq!(watch(&mut client, &[excess]), code::OK);
    }
}

#[test]
fn a_long_list_of_children_counts_against_the_rate_of_its_own_session() {
    let ensemble = start("S", "limit.all.perSession=true\nlimit.all.bytesPerSecond=100");
    let [mut writer, mut reader] = ["alice"; 2].map(|user| log_in(&ensemble.members[0], user));
    let children = creates((0..5000).map(|number| format!("/{number}")));
    assert_eq!(ask(&mut writer, op::MULTI, &children), code::OK);
    for error in [code::OK, code::SYSTEM_ERROR] {
        assert_eq!(ask(&mut reader, op::GET_CHILDREN, &read("/", false)), error);
    }
}

#[test]
fn a_session_at_its_limit_of_watches_gets_another_when_one_has_fired() {
    let ensemble =
        start("S", &format!("{SUPERUSER_CONFIG}\nlimit.a.path=/a\nlimit.a.watchesPerSession=2"));
    let [mut admin, mut client] = ["super", "alice"].map(|user| log_in(&ensemble.members[0], user));
    create_all(&mut admin, &["/a", "/a/1", "/a/2"]);
    let recursive = Encoder::default().string("/a").int(1).0.clone();
    for (op, body, error) in [
        (op::GET_DATA, read("/", true), code::OK),
        (op::GET_CHILDREN, read("/a", true), code::OK),
        (op::GET_DATA, read("/a/1", true), code::OK),
        (op::EXISTS, read("/a/1", true), code::OK),
        (op::GET_CHILDREN, read("/", true), code::OK),
        (op::EXISTS, read("/a/2", true), code::SYSTEM_ERROR),
        (op::ADD_WATCH, recursive, code::SYSTEM_ERROR),
        (op::SET_DATA, write("/a/1"), code::OK),
        (op::EXISTS, read("/a/2", true), code::OK),
    ] {
        assert_eq!(ask(&mut client, op, &body), error, "{op} {body:?}");
        assert_eq!(ask(&mut admin, op, &body), code::OK);
    }
}

#[test]
fn the_limit_on_children_holds_on_every_member_and_within_a_multi() {
    let ensemble = start("SSS", "limit.q.user=digest:alice\nlimit.q.path=/q\nlimit.q.children=2");
    let [mut alice, mut bob] = ["alice", "bob"].map(|user| log_in(&ensemble.members[0], user));
    create_all(&mut alice, &["/a", "/b", "/q", "/q/1"]);
    ask(&mut alice, op::MULTI, &creates(["/q/2", "/q/3"]));
    // Succeeds only if the multi has failed.
    create_all(&mut alice, &["/q/2"]);
    for member in &ensemble.members {
        let error = log_in(member, "alice").create("/q/3", b"", PERSISTENT);
        assert_eq!(error.unwrap(), code::SYSTEM_ERROR);
    }
    create_all(&mut bob, &["/q/3"]);
}
