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

/// Sends a request, and checks that a rate delays it.
#[track_caller]
pub(crate) fn assert_delayed(server: &Server, client: &mut Client, op: i32, body: &[u8]) {
    let delayed = || server.metric("zk_throttled_ops").unwrap();
    let before = delayed();
    client.send(op, body).unwrap();
    harness::wait_until("the delay", harness::PATIENCE, || delayed() > before).unwrap();
    client.stream.set_nonblocking(true).unwrap();
    assert_eq!(client.receive().unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
    client.stream.set_nonblocking(false).unwrap();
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
fn requests_above_a_subtrees_rate_wait_and_others_pass() {
    let ensemble =
        start("S", &format!("{SUPERUSER_CONFIG}\nlimit.app.path=/app\nlimit.app.bytesPerSecond=1"));
    let server = &ensemble.members[0];
    let [mut admin, mut client] = ["super", "alice"].map(|user| log_in(server, user));
    create_all(&mut admin, &["/app", "/apple"]);
    let mut reads = Encoder::default();
    for path in ["/apple", "/app"] {
        reads.multi_header(op::GET_DATA).string(path).boolean(false);
    }
    let before = client.ask(op::GET_DATA, &read("/app", false)).unwrap();
    for (op, body) in [
        (op::SET_DATA, write("/app")),
        (op::GET_DATA, read("/app/a", false)),
        (op::MULTI, creates(["/b", "/app/b"])),
        (op::MULTI_READ, reads.multi_end().0.clone()),
    ] {
        assert_delayed(server, &mut log_in(server, "alice"), op, &body);
        assert_eq!(ask(&mut client, op::SET_DATA, &write("/apple")), code::OK);
    }
    let after = admin.ask(op::GET_DATA, &read("/app", false)).unwrap();
    assert_eq!((after.error, after.body), (code::OK, before.body));
    let is_logged = || server.log().contains("exceed limit.app.bytesPerSecond");
    harness::wait_until("the warning", harness::PATIENCE, is_logged).unwrap();
}

/// Curator's TreeCache loads a tree like this, and would ignore errors.
#[test]
fn a_burst_above_a_rate_is_answered_completely_and_in_order() {
    let ensemble = start("S", "limit.all.requestsPerSecond=500");
    let mut client = log_in(&ensemble.members[0], "alice");
    let frames = (0..1500).flat_map(|xid| request(xid, op::GET_DATA, &read("/", true)));
    client.stream.write_all(&Vec::from_iter(frames)).unwrap();
    for xid in 0..1500 {
        let reply = client.receive().unwrap();
        assert_eq!((reply.xid, reply.error), (xid, code::OK));
    }
}

#[test]
fn a_users_sessions_share_a_rate_but_can_always_ping_and_close() {
    let ensemble = start("S", "limit.a.user=digest:alice\nlimit.a.requestsPerSecond=1");
    let [mut first, mut second, mut bob] =
        ["alice", "alice", "bob"].map(|user| log_in(&ensemble.members[0], user));
    let thousand = creates((0..1000).map(|number| format!("/{number}")));
    assert_eq!(ask(&mut first, op::MULTI, &thousand), code::OK);
    assert_delayed(&ensemble.members[0], &mut second, op::WHO_AM_I, &[]);
    assert_eq!(ask(&mut bob, op::WHO_AM_I, &[]), code::OK);
    first.send_as(xid::PING, op::PING, &[]).unwrap();
    assert_eq!(first.receive().unwrap().error, code::OK);
    assert_eq!(first.close().unwrap(), code::OK);
}

#[test]
fn set_watches_may_exceed_limits_only_after_a_reconnect() {
    let ensemble = start(
        "S",
        "limit.a.path=/a\nlimit.a.watchesPerSession=2\n\
         limit.b.path=/b\nlimit.b.requestsPerSecond=1",
    );
    let server = &ensemble.members[0];
    let watches = |paths: &[&str]| {
        Encoder::default().long(0).strings(&[]).strings(paths).strings(&[]).0.clone()
    };
    let [allowed, over_count, over_rate] =
        [&["/a/1", "/a/2", "/c"][..], &["/a/3"], &["/b"; 1000]].map(watches);
    let [mut first, mut second] = ["alice"; 2].map(|user| log_in(server, user));
    assert_eq!(ask(&mut first, op::SET_WATCHES, &allowed), code::OK);
    assert!(first.ask(op::SET_WATCHES, &over_count).is_err());
    assert_eq!(ask(&mut second, op::SET_WATCHES, &over_rate), code::OK);
    assert_delayed(server, &mut second, op::SET_WATCHES, &over_rate);

    let mut resumed = Client::connect(server.client, &Connect::resume(&first.session)).unwrap();
    for body in [&over_rate, &allowed, &over_count] {
        assert_eq!(ask(&mut resumed, op::SET_WATCHES, body), code::OK);
    }
    assert_delayed(server, &mut resumed, op::SET_WATCHES, &over_rate);
}

#[test]
fn a_long_list_of_children_counts_against_the_rate_of_its_own_session() {
    let ensemble = start("S", "limit.all.perSession=true\nlimit.all.bytesPerSecond=100");
    let [mut writer, mut reader] = ["alice"; 2].map(|user| log_in(&ensemble.members[0], user));
    let children = creates((0..5000).map(|number| format!("/{number}")));
    assert_eq!(ask(&mut writer, op::MULTI, &children), code::OK);
    assert_eq!(ask(&mut reader, op::GET_CHILDREN, &read("/", false)), code::OK);
    assert_delayed(&ensemble.members[0], &mut reader, op::GET_CHILDREN, &read("/", false));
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
        (op::SET_DATA, write("/a/1"), code::OK),
        (op::EXISTS, read("/a/2", true), code::OK),
    ] {
        assert_eq!(ask(&mut client, op, &body), error, "{op} {body:?}");
        assert_eq!(ask(&mut admin, op, &body), code::OK);
    }
    assert!(client.ask(op::ADD_WATCH, &recursive).is_err());
    assert_eq!(ask(&mut admin, op::ADD_WATCH, &recursive), code::OK);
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
