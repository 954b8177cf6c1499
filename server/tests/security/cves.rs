//! The attacks of Apache ZooKeeper's CVEs that no other test covers. `docs/operate/threat-model.md` lists all.

use crate::security::access::{Access, OPEN};
use crate::security::sasl::{log_in, try_log_in};
use crate::security::server::connect;
use harness::http::{SUPER_DIGEST, SUPERUSER};
use harness::wire::{ALL, code, op, xid};
use harness::{Client, Decoder, Encoder, Ensemble, Programs, connect_tcp, is_closed, request};
use serde_json::Value;
use std::io::{Write, read_to_string};

/// Only the client that sets this list may use the node.
const PRIVATE: [(i32, &str, &str); 1] = [(ALL, "auth", "")];

/// Always our server: Apache's server of the tests has many of these faults.
fn configure(config: &str) -> Ensemble {
    let programs = Programs::ours(env!("CARGO_BIN_EXE_zabra"));
    let config = format!("{SUPER_DIGEST}admin.rateLimiterIntervalInMS=0\n{config}");
    Ensemble::configure(&programs, "S", &config).unwrap()
}

fn start(config: &str) -> Ensemble {
    let mut server = configure(config);
    server.start_all().unwrap();
    server
}

fn connect_as_owner(server: &Ensemble) -> Client {
    let mut owner = connect(server);
    assert_eq!(owner.auth("digest", "owner:password"), code::OK);
    owner
}

fn set_data(client: &mut Client, path: &str, data: &[u8]) -> i32 {
    client.request(op::SET_DATA, Encoder::default().string(path).buffer(data).int(-1)).error
}

fn delete(client: &mut Client, path: &str) -> i32 {
    client.request(op::DELETE, Encoder::default().string(path).int(-1)).error
}

/// Sends a request, and returns the paths of the events before its reply.
fn events_before(client: &mut Client, op: i32, body: &Encoder) -> Vec<String> {
    client.send(op, &body.0).unwrap();
    let mut paths = Vec::new();
    loop {
        let reply = client.receive().unwrap();
        assert_eq!(reply.error, code::OK);
        if reply.xid != xid::EVENT {
            return paths;
        }
        paths.push(Decoder(&reply.body[8..]).string().unwrap());
    }
}

fn events(client: &mut Client) -> Vec<String> {
    events_before(client, op::SYNC, Encoder::default().string("/"))
}

/// Starts the server again from its log, and then from a new snapshot.
fn restart_from_log_and_snapshot(server: &mut Ensemble) {
    server.members[0].kill();
    server.start_all().unwrap();
    let ask = |method, path, body: &[u8]| {
        let request = server.members[0].admin_request(method, path).authorization(SUPERUSER);
        let response = request.body(body).send().unwrap();
        assert_eq!(response.status, 200, "{path}");
        response.body
    };
    ask("POST", "/commands/restore", &ask("GET", "/commands/snapshot", b""));
    server.members[0].stop().unwrap();
    server.start_all().unwrap();
}

#[test]
fn restored_watches_reveal_no_change_of_an_unreadable_node() {
    const ANY_WATCH: i32 = 3;
    let server = start("");
    let mut owner = connect_as_owner(&server);
    assert_eq!(owner.create_with_acl("/private", &PRIVATE), code::OK);
    for (op, lists) in [(op::SET_WATCHES, 3), (op::SET_WATCHES2, 5)] {
        for (index, kind) in ["data", "exist", "child"].into_iter().enumerate() {
            // The events, and whether the watch is set.
            let restore = |client: &mut Client, last_zxid| {
                let mut body = Encoder::default();
                body.long(last_zxid);
                for list in 0..lists {
                    body.strings(if list == index { &["/private"] } else { &[] });
                }
                let events = events_before(client, op, &body);
                let check = Encoder::default().string("/private").int(ANY_WATCH).clone();
                (events.len(), client.request(op::CHECK_WATCHES, &check).error)
            };
            assert_eq!(restore(&mut owner, 0), (1, code::NO_WATCHER), "{kind}");
            // Any difference would let a stranger search for the node's zxids.
            for last_zxid in [0, i64::MAX] {
                let mut stranger = connect(&server);
                assert_eq!(restore(&mut stranger, last_zxid), (0, code::OK), "{kind} {last_zxid}");
                assert_eq!(set_data(&mut owner, "/private", b""), code::OK);
                assert_eq!(owner.create_with_acl("/private/child", &PRIVATE), code::OK);
                assert_eq!(delete(&mut owner, "/private/child"), code::OK);
                assert_eq!(events(&mut stranger), [""; 0], "{kind}");
            }
        }
    }
}

#[test]
fn persistent_watches_report_only_readable_nodes() {
    let server = start("");
    let (mut owner, mut stranger) = (connect_as_owner(&server), connect(&server));
    for (path, is_recursive) in [("/", 1), ("/private", 0)] {
        let body = Encoder::default().string(path).int(is_recursive).clone();
        assert_eq!(stranger.request(op::ADD_WATCH, &body).error, code::OK);
    }
    for (path, acl) in [("/private", PRIVATE), ("/open", OPEN)] {
        assert_eq!(owner.create_with_acl(path, &acl), code::OK);
        assert_eq!(set_data(&mut owner, path, b""), code::OK);
        assert_eq!(delete(&mut owner, path), code::OK);
    }
    assert_eq!(events(&mut stranger), ["/open"; 3]);
}

#[test]
fn a_multi_read_with_a_huge_reply_is_refused() {
    let server = start("");
    let mut client = connect(&server);
    assert_eq!(client.create("/large", &vec![0; 1_000_000], 0).unwrap(), code::OK);
    for (reads, expected) in [(1000, code::MARSHALLING_ERROR), (2, code::OK)] {
        let mut body = Encoder::default();
        for _ in 0..reads {
            body.multi_header(op::GET_DATA).string("/large").boolean(false);
        }
        assert_eq!(client.request(op::MULTI_READ, body.multi_end()).error, expected);
    }
}

#[test]
fn invalid_quota_nodes_stop_neither_the_server_nor_its_restart() {
    const VALUES: [&[u8]; 6] = [
        b"",
        b"\xff=,;=",
        b"count=x,bytes",
        b"count=99999999999999999999,bytes=1",
        b"count=9223372036854775807,bytes=9223372036854775807",
        b"count=-9223372036854775808,bytes=-9223372036854775808",
    ];
    let mut server = start("enforceQuota=true");
    let mut client = connect(&server);
    // A write may be refused, but must be answered.
    for (index, value) in VALUES.into_iter().enumerate() {
        let own = format!("/{index}");
        assert_eq!(client.create_with_acl(&own, &OPEN), code::OK);
        for subject in [&own, "", "/missing", "/zookeeper_limits", "/zookeeper", "/zookeeper/quota"]
        {
            let (quota, child) = (format!("/zookeeper/quota{subject}"), format!("{subject}/child"));
            client.create_with_acl(&quota, &OPEN);
            client.create(&format!("{quota}/zookeeper_limits"), b"count=9,bytes=99", 0).unwrap();
            for name in ["zookeeper_stats", "zookeeper_limits"] {
                let path = format!("{quota}/{name}");
                delete(&mut client, &path);
                client.create(&path, value, 0).unwrap();
                client.request(op::SET_DATA, Encoder::default().string(&path).null().int(-1));
                set_data(&mut client, &path, value);
                client.create_with_acl(&child, &OPEN);
                set_data(&mut client, &child, b"longer data");
                delete(&mut client, &child);
            }
        }
    }
    restart_from_log_and_snapshot(&mut server);
    let mut client = connect(&server);
    assert_eq!(client.read("/zookeeper/quota/0/zookeeper_limits"), code::OK);
    assert_eq!(client.create_with_acl("/after", &OPEN), code::OK);
    assert!(!server.members[0].log().contains("panicked"));
}

#[test]
fn a_sasl_client_cannot_choose_another_identity() {
    let server = start("sasl.user.eve@ELSEWHERE=password\nsuperUser=root");
    let mut client = connect(&server);
    assert_eq!(
        try_log_in(&mut client, "eve@ELSEWHERE", "password", Some("root")).unwrap().error,
        code::OK
    );
    assert_eq!(client.who_am_i(), ["sasl:eve@ELSEWHERE"]);
}

#[test]
fn an_access_list_applies_to_writes_before_it_is_committed() {
    let server = start("");
    let mut client = connect(&server);
    for path in ["/a", "/a/old"] {
        assert_eq!(client.create_with_acl(path, &OPEN), code::OK);
    }
    let body = |path| Encoder::default().string(path).clone();
    let requests = [
        request(1, op::SET_ACL, &body("/a").acl(&[(ALL, "ip", "192.0.2.1")]).int(-1).0),
        request(2, op::SET_DATA, &body("/a").null().int(-1).0),
        request(3, op::CREATE, &body("/a/new").null().open_acl().int(0).0),
        request(4, op::DELETE, &body("/a/old").int(-1).0),
        request(5, op::SET_ACL, &body("/a").open_acl().int(-1).0),
    ];
    // Requests that arrive together are prepared together.
    client.stream.write_all(&requests.concat()).unwrap();
    let [revocation, later @ ..] = requests.map(|_| client.receive().unwrap().error);
    assert_eq!((revocation, later), (code::OK, [code::NO_AUTH; 4]));
}

#[test]
fn a_client_cannot_forge_log_lines_or_audit_fields() {
    const TEXT: &str = "x\nforged\rforged\tforged=\",\"forged";
    let mut server = start(
        "authProvider.1=org.apache.zookeeper.server.auth.EnsembleAuthenticationProvider\n\
         ensembleAuthName=ours\nsasl.user.alice=password\naudit.enable=true\nlogLevel=debug",
    );
    let (mut client, id) = (connect(&server), format!("{TEXT}:x"));
    assert_eq!(client.auth("digest", &id), code::OK);
    let body = Encoder::default().string("/").acl(&[(ALL, "digest", &id)]).int(-1).clone();
    assert_eq!(client.request(op::SET_ACL, &body).error, code::OK);
    server.members[0].wait_for_line(&["setAcl", "forged"]).unwrap();
    assert_eq!(client.create_with_acl(&format!("/{TEXT}"), &OPEN), code::NO_AUTH);
    client.send(op::AUTH, &Encoder::default().int(0).string("ensemble").string(TEXT).0).unwrap();
    assert!(is_closed(&mut client.stream).unwrap());
    assert_eq!(connect(&server).auth(TEXT, ""), code::AUTH_FAILED);
    assert_eq!(log_in(&mut connect(&server), "x\nforged", "").error, code::AUTH_FAILED);
    server.members[0].stop().unwrap();
    for line in server.members[0].log().lines() {
        assert!(!line.starts_with("forged") && !line.contains(char::is_control), "{line}");
        if line.starts_with('{') {
            serde_json::from_str::<Value>(line).unwrap();
            assert!(!line.contains(",\"forged"), "{line}");
        }
    }
}

#[test]
fn a_client_cannot_delete_a_node_by_delete_container() {
    const DELETE_CONTAINER: i32 = 20;
    let server = start("");
    let mut owner = connect_as_owner(&server);
    assert_eq!(owner.create_with_acl("/private", &PRIVATE), code::OK);
    // Apache's releases encode the path with or without its length.
    for body in [&b"/private"[..], &Encoder::default().string("/private").0] {
        let reply = connect(&server).ask(DELETE_CONTAINER, body).unwrap();
        assert_eq!(reply.error, code::UNIMPLEMENTED);
    }
    assert_eq!(set_data(&mut owner, "/private", b""), code::OK);
}

#[test]
fn the_log_has_no_passwords_of_the_configuration() {
    let mut server = start(
        "logLevel=trace\nsasl.user.alice=hush\nssl.keyStore.password=hush\n\
         ssl.quorum.trustStore.password=hush\nmisspelled.pasword=hush",
    );
    assert_eq!(log_in(&mut connect(&server), "alice", "hush").error, code::OK);
    server.members[0].stop().unwrap();
    let log = server.members[0].log();
    assert!(log.contains("alice") && !log.contains("hush") && !log.contains("super:"), "{log}");
}

#[test]
fn a_forwarded_address_gives_no_rights_at_the_admin_server() {
    let server = start("");
    let body = Encoder::default().string("/").acl(&[(ALL, "ip", "192.0.2.1")]).int(-1).clone();
    assert_eq!(connect(&server).request(op::SET_ACL, &body).error, code::OK);
    let mut stream = connect_tcp(([127, 0, 0, 1], server.members[0].admin_port).into()).unwrap();
    let request = "GET /commands/snapshot HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
                   Authorization: ip 192.0.2.1\r\nX-Forwarded-For: 192.0.2.1\r\n\r\n";
    stream.write_all(request.as_bytes()).unwrap();
    let response = read_to_string(stream).unwrap();
    assert!(response.starts_with("HTTP/1.1 403"), "{response}");
}

#[test]
fn the_words_that_list_watches_are_off_by_default() {
    let mut server = configure("");
    server.members[0].edit_config(|text| text.replace("4lw.commands.whitelist=*", "")).unwrap();
    server.start_all().unwrap();
    for word in ["wchc", "wchp"] {
        assert!(server.members[0].ask(word).unwrap().contains("not in the whitelist"));
    }
}

/// `cargo xtask test` leaves these out.
mod full {
    use super::*;

    #[test]
    fn a_very_deep_tree_survives_snapshots_and_restarts() {
        const DEPTH: usize = 4000;
        let mut server = configure("");
        // With the usual stacks, recursion would fail only at a depth that takes minutes to create.
        server.members[0]
            .variables
            .push(("RUST_MIN_STACK".into(), (DEPTH * 64).to_string().into()));
        server.start_all().unwrap();
        let (mut client, mut path) = (connect(&server), String::new());
        for _ in 0..DEPTH {
            path.push_str("/a");
            assert_eq!(client.create_with_acl(&path, &OPEN), code::OK);
        }
        restart_from_log_and_snapshot(&mut server);
        assert_eq!(connect(&server).read(&path), code::OK);
    }
}
