//! What a client without a login can cause. Only ours has these limits.

use crate::security::access::Access;
use crate::security::sasl::log_in;
use crate::security::server::{connect, java, start};
use crate::security::tls::{open, start_secure};
use harness::pki::Authority;
use harness::wire::{ALL, code};
use harness::{Client, Connect, Ensemble, connect_tcp};
use serde_json::Value;
use std::io::{Read, Write};
use std::net::SocketAddr;

const CONFIG: &str = "failedLoginsPerSecond=1\nsasl.user.alice=secret\nmaxClientCnxns=0\n";
const DELAYED: &str = "exceeds failedLoginsPerSecond";

/// Repeats an attempt until the server delays it.
fn assert_is_limited(config: &str, mut attempt: impl FnMut(&Ensemble, SocketAddr, usize)) {
    if java().is_some() {
        return;
    }
    let (server, secure) = start_secure(&Authority::new("ours"), &format!("{CONFIG}{config}"));
    assert!((0..100).any(|number| {
        attempt(&server, secure, number);
        server.members[0].log().contains(DELAYED)
    }));
    // The limit only delays.
    assert_eq!(log_in(&mut connect(&server), "alice", "secret").error, code::OK);
}

#[test]
fn guesses_of_digest_passwords_are_delayed() {
    let mut client = None;
    assert_is_limited("", |server, _, number| {
        client.get_or_insert_with(|| connect(server)).auth("digest", &format!("bob:{number}"));
    });
    assert_is_limited("", |server, _, number| {
        connect(server).auth("digest", &format!("alice:{number}"));
    });
}

#[test]
fn repeated_credentials_are_delayed_while_a_required_login_is_missing() {
    let mut client = None;
    assert_is_limited("sessionRequireClientSASLAuth=true", |server, _, _| {
        client.get_or_insert_with(|| connect(server)).auth("ip", "");
    });
}

#[test]
fn guesses_by_sasl_are_delayed_across_connections() {
    assert_is_limited("", |server, _, _| _ = log_in(&mut connect(server), "alice", "wrong"));
}

#[test]
fn sessions_that_are_abandoned_before_a_required_login_are_delayed() {
    assert_is_limited("sessionRequireClientSASLAuth=true", |server, _, _| drop(connect(server)));
}

#[test]
fn guesses_of_session_passwords_are_delayed() {
    assert_is_limited("", |server, _, _| {
        let mut guess = Connect::resume(&connect(server).session);
        guess.password[0] ^= 1;
        let _refused = Client::connect(server.members[0].client, &guess);
    });
}

#[test]
fn failed_tls_handshakes_are_delayed() {
    let theirs = Authority::new("theirs");
    assert_is_limited("", |_, secure, _| assert!(open(&theirs, secure, None).is_err()));
}

#[test]
fn guesses_at_the_admin_server_are_delayed() {
    assert_is_limited("", |server, _, _| {
        let mut stream =
            connect_tcp(([127, 0, 0, 1], server.members[0].admin_port).into()).unwrap();
        let request =
            "GET /commands/snapshot HTTP/1.0\r\nAuthorization: digest super:wrong\r\n\r\n";
        stream.write_all(request.as_bytes()).unwrap();
        stream.read_to_end(&mut Vec::new()).unwrap();
    });
}

#[test]
fn many_sessions_with_the_same_credentials_are_not_delayed() {
    if java().is_some() {
        return;
    }
    let mut server = start(CONFIG);
    for _ in 0..50 {
        let mut client = connect(&server);
        assert_eq!(client.auth("digest", "bob:secret"), code::OK);
        assert_eq!(log_in(&mut client, "alice", "secret").error, code::OK);
    }
    server.members[0].stop().unwrap();
    assert!(!server.members[0].log().contains(DELAYED));
}

#[test]
fn repeated_lines_of_both_logs_are_counted_instead_of_written() {
    const REPEATS: u64 = 500;
    if java().is_some() {
        return;
    }
    let mut server = start("audit.enable=true\nmaxClientCnxns=0");
    let mut client = connect(&server);
    assert_eq!(client.create_with_acl("/closed", &[(ALL, "digest", "a:b")]), code::OK);
    for number in 0..REPEATS {
        assert_eq!(client.auth("digest", "bob:secret"), code::OK);
        assert_eq!(client.create(&format!("/closed/{number}"), b"", 0).unwrap(), code::NO_AUTH);
        assert_eq!(connect(&server).auth(&format!("scheme{number}"), ""), code::AUTH_FAILED);
    }
    let member = &mut server.members[0];
    let suppressed = member.metric("zk_log_lines_suppressed");
    member.stop().unwrap();
    let log = member.log();
    let audit: Vec<Value> =
        log.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    assert!(audit.len() < 300, "{} lines", audit.len());
    let events = audit.iter().map(|line| line["repeated"].as_u64().unwrap_or(1));
    assert_eq!(events.sum::<u64>(), 3 * REPEATS);
    let written = log.matches("credentials are refused").count() as u64;
    assert!(written < REPEATS);
    assert_eq!(suppressed, Ok((REPEATS - written).cast_signed()));
}
