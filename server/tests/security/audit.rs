//! The audit log of a real server.

use crate::security::access::{Access, OPEN};
use crate::security::sasl::log_in;
use crate::security::server::{connect, java, start};
use crate::security::tls::{open, start_secure};
use harness::pki::Authority;
use harness::wire::{ALL, code, op};
use harness::{Client, Connect, Encoder, Ensemble, PATIENCE, Programs, wait_until};
use serde_json::{Value, json};

const USER: &str = "sasl.user.alice=her secret\n";

fn set_acl(client: &mut Client, path: &str, acl: &[(i32, &str, &str)]) -> i32 {
    let mut body = Encoder::default();
    body.string(path).acl(acl).int(-1);
    client.request(op::SET_ACL, &body).error
}

fn delete(client: &mut Client, path: &str) -> i32 {
    let body = Encoder::default().string(path).int(-1).clone();
    client.request(op::DELETE, &body).error
}

/// Stops the server. Returns the lines of its audit log without those fields that are the same in
/// all or differ between runs, and checks these.
fn stop_and_read(server: &mut Ensemble) -> Vec<Value> {
    let server = &mut server.members[0];
    server.stop().unwrap();
    let log = server.log();
    assert!(!log.contains("secret"), "{log}");
    let lines = log.lines().filter(|line| line.starts_with('{'));
    let lines = lines.map(|line| {
        let mut line: Value = serde_json::from_str(line).unwrap();
        let fields = line.as_object_mut().unwrap();
        let time = fields.remove("timestamp").unwrap();
        let time = time.as_str().unwrap();
        assert!(time.len() == 24 && time.ends_with('Z'), "{time}");
        assert_eq!(fields.remove("target"), Some(json!("audit")));
        assert_eq!(fields.remove("ip"), Some(json!("127.0.0.1")));
        // A certificate is checked before the session begins.
        let has_session = fields.get("scheme") != Some(&json!("x509"));
        let session = fields.remove("session");
        assert_eq!(session.is_some(), has_session, "{line}");
        line
    });
    lines.collect()
}

#[test]
fn the_audit_log_has_logins_refused_requests_and_changes_of_access_lists() {
    if java().is_some() {
        return;
    }
    let mut server = start(&format!("{USER}audit.enable=true"));
    let mut alice = connect(&server);
    assert_eq!(log_in(&mut alice, "alice", "her secret").error, 0);
    assert_eq!(alice.create_with_acl("/mine", &OPEN), 0);
    assert_eq!(set_acl(&mut alice, "/mine", &[(ALL, "sasl", "alice")]), 0);
    // A busy connection can send the reply to a write before the engine has queued its line.
    server.members[0].wait_for_line(&["setAcl"]).unwrap();
    let mut bob = connect(&server);
    assert_eq!(bob.auth("digest", "bob:his secret"), 0);
    assert_eq!(bob.read("/mine"), code::NO_AUTH);
    assert_eq!(set_acl(&mut bob, "/mine", &OPEN), code::NO_AUTH);
    assert_eq!(bob.create_with_acl("/mine/a", &OPEN), code::NO_AUTH);
    server.members[0].wait_for_line(&["/mine/a"]).unwrap();
    assert_eq!(bob.read("/none"), code::NO_NODE);
    assert_eq!(log_in(&mut bob, "alice", "a wrong secret").error, code::AUTH_FAILED);
    let (alice, bob) = (json!(["sasl:alice"]), json!(["digest:bob"]));
    let expected = [
        json!({"user": alice, "operation": "login", "scheme": "sasl", "result": "success"}),
        json!({"user": alice, "operation": "setAcl", "znode": "/mine",
            "acl": ["sasl:alice:cdrwa"], "result": "success"}),
        json!({"user": bob, "operation": "login", "scheme": "digest", "result": "success"}),
        json!({"user": bob, "operation": "getData", "znode": "/mine",
            "result": "failure", "error": "NoAuth"}),
        json!({"user": bob, "operation": "setAcl", "znode": "/mine",
            "acl": ["world:anyone:cdrwa"], "result": "failure", "error": "NoAuth"}),
        json!({"user": bob, "operation": "create", "znode": "/mine/a",
            "result": "failure", "error": "NoAuth"}),
        json!({"user": bob, "operation": "login", "scheme": "sasl",
            "result": "failure", "error": "wrong password for user `alice`"}),
    ];
    assert_eq!(stop_and_read(&mut server), expected);
}

#[test]
fn a_person_is_declared_once_after_a_verified_login_and_is_one_short_word() {
    if java().is_some() {
        return;
    }
    let mut server = start(&format!("{USER}audit.enable=true"));
    let mut client = connect(&server);
    assert_eq!(client.auth("digest", "super:guess"), 0);
    assert_eq!(client.auth("ip", "person=jane"), 0);
    assert_eq!(log_in(&mut client, "alice", "her secret").error, 0);
    assert_eq!(client.auth("ip", &format!("person=jane as super\n{}", "x".repeat(500))), 0);
    assert_eq!(client.auth("ip", "person=joe"), 0);
    assert_eq!(set_acl(&mut client, "/", &[(ALL, "auth", "")]), 0);
    server.members[0].wait_for_line(&["setAcl"]).unwrap();
    let lines = stop_and_read(&mut server);
    let name = format!("jane%20as%20super%0A{}…", "x".repeat(108));
    let persons = Vec::from_iter(lines.iter().map(|line| line["person"].as_str()));
    assert_eq!(persons, [[None; 3], [Some(name.as_str()); 3]].concat());
    assert_eq!(lines[5]["acl"], json!(["digest:super:cdrwa", "sasl:alice:cdrwa"]));
}

#[test]
fn a_wrong_password_of_the_superuser_is_a_failed_login() {
    if java().is_some() {
        return;
    }
    let digest = "DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=";
    let mut server = start(&format!("{digest}\naudit.enable=true"));
    let mut client = connect(&server);
    for credentials in ["super:a secret", "superb:a secret", "super:test"] {
        assert_eq!(client.auth("digest", credentials), 0);
    }
    let lines = stop_and_read(&mut server);
    let results: Vec<_> = lines.iter().map(|line| &line["result"]).collect();
    assert_eq!(results, ["failure", "success", "success"]);
}

#[test]
fn the_audit_log_has_accepted_and_refused_certificates() {
    if java().is_some() {
        return;
    }
    let (ours, theirs) = (Authority::new("ours"), Authority::new("theirs"));
    let (mut server, secure) = start_secure(&ours, "audit.enable=true");
    open(&ours, secure, Some(&ours.issue("alice"))).unwrap();
    assert!(open(&ours, secure, Some(&theirs.issue("mallory"))).is_err());
    server.members[0].wait_for_line(&["audit", "`CN=mallory`", "not trusted"]).unwrap();
    let mut lines = stop_and_read(&mut server);
    // The fingerprint in the middle differs between runs.
    let error = lines[1].as_object_mut().unwrap().remove("error").unwrap();
    let error = error.as_str().unwrap();
    assert!(
        error.starts_with("the certificate of `CN=mallory` (issuer `CN=theirs`")
            && error.ends_with("its issuer is not trusted (UnknownIssuer)"),
        "{error}"
    );
    let expected = [
        json!({"user": ["x509:CN=alice"], "operation": "login", "scheme": "x509",
            "result": "success"}),
        json!({"user": [], "operation": "login", "scheme": "x509", "result": "failure"}),
    ];
    assert_eq!(lines, expected);
}

#[test]
fn each_member_records_the_writes_of_its_own_clients() {
    if java().is_some() {
        return;
    }
    let programs = Programs::ours(env!("CARGO_BIN_EXE_zabra"));
    let config = "audit.enable=true\naudit.writes=true";
    let mut ensemble = Ensemble::start(&programs, "SSS", config).unwrap();
    let path = |id| format!("/through-{id}");
    for member in &ensemble.members {
        let mut client = Client::connect(member.client, &Connect::default()).unwrap();
        assert_eq!(client.create(&path(member.id), b"", 0).unwrap(), 0);
    }
    for member in &mut ensemble.members {
        member.stop().unwrap();
        let log = member.log();
        let lines = log.lines().filter(|line| line.contains("/through-"));
        let lines: Vec<&str> = lines.collect();
        assert_eq!(lines.len(), 1, "{lines:?}");
        assert!(lines[0].contains(&path(member.id)), "{lines:?}");
    }
}

#[test]
fn the_audit_log_has_sessions_that_expire() {
    if java().is_some() {
        return;
    }
    let server = start("audit.enable=true\naudit.writes=true\nminSessionTimeout=100");
    let request = Connect { timeout_ms: 100, ..Connect::default() };
    let client = Client::connect(server.members[0].client, &request).unwrap();
    let session = format!("\"session\":\"{:#x}\"", client.session.id);
    drop(client);
    wait_until("the line of an expired session", PATIENCE, || {
        let log = server.members[0].log();
        let mut lines = log.lines().filter(|line| line.contains(&session));
        lines.any(|line| line.contains("\"operation\":\"expireSession\""))
    })
    .unwrap();
}

#[test]
fn the_audit_log_has_all_writes_if_configured() {
    if java().is_some() {
        return;
    }
    let mut server = start("audit.enable=true\naudit.writes=true");
    let mut client = connect(&server);
    assert_eq!(client.create("/a", b"", 1).unwrap(), 0);
    let mut multi = Encoder::default();
    multi.multi_header(op::CHECK).string("/a").int(0);
    multi.multi_header(op::SET_DATA).string("/a").buffer(b"x").int(-1);
    multi.multi_header(op::DELETE).string("/a").int(-1).multi_end();
    assert_eq!(client.request(op::MULTI, &multi).error, 0);
    assert_eq!(client.request(op::MULTI, &multi).error, 0);
    assert_eq!(delete(&mut client, "/a"), code::NO_NODE);
    client.close().unwrap();
    let line = |operation: &str, more: Value| {
        let mut line = json!({"user": [], "operation": operation, "result": "success"});
        let (fields, more) = (line.as_object_mut().unwrap(), more.as_object().unwrap());
        fields.extend(more.clone());
        line
    };
    let missing = json!({"znode": "/a", "result": "failure", "error": "NoNode"});
    let expected = [
        line("createSession", json!({})),
        line("create", json!({"znode": "/a", "znode_type": "ephemeral"})),
        line("setData", json!({"znode": "/a"})),
        line("delete", json!({"znode": "/a"})),
        line("multiOperation", missing.clone()),
        line("delete", missing),
        line("closeSession", json!({})),
    ];
    assert_eq!(stop_and_read(&mut server), expected);
}

#[test]
fn the_audit_log_has_wrong_session_passwords() {
    if java().is_some() {
        return;
    }
    let mut server = start("audit.enable=true");
    let owner = connect(&server);
    let mut guess = Connect::resume(&owner.session);
    guess.password[0] ^= 1;
    let _refused = Client::connect(server.members[0].client, &guess);
    let expected = json!({"user": [], "operation": "login", "scheme": "session",
        "result": "failure", "error": "wrong password"});
    assert_eq!(stop_and_read(&mut server), [expected]);
}

#[test]
fn writes_continue_while_the_audit_log_is_blocked_and_dropped_lines_are_counted() {
    if java().is_some() {
        return;
    }
    let server = start("audit.enable=true\naudit.writes=true\naudit.file=DIR/audit");
    let member = &server.members[0];
    // Opening a pipe blocks until it has a reader.
    let pipe = member.dir.join("pipe");
    harness::create_fifo(&pipe).unwrap();
    std::fs::rename(pipe, member.dir.join("audit")).unwrap();
    let mut client = connect(&server);
    let path = format!("/{}", "x".repeat(1_000));
    assert_eq!(client.create(&path, b"", 0).unwrap(), 0);
    let mut multi = Encoder::default();
    for _ in 0..200 {
        multi.multi_header(op::SET_DATA).string(&path).buffer(b"").int(-1);
    }
    multi.multi_end();
    // More than one address can have in the blocked batch and in the queue together.
    for _ in 0..100 {
        assert_eq!(client.request(op::MULTI, &multi).error, 0);
    }
    assert_eq!(delete(&mut client, &path), 0);
    let has_dropped = || member.metric("zk_audit_lines_dropped").is_ok_and(|lines| lines > 0);
    wait_until("dropped lines", PATIENCE, has_dropped).unwrap();
}

#[test]
fn a_digest_login_that_is_not_enough_is_a_failure_with_its_reason() {
    if java().is_some() {
        return;
    }
    let mut server = start(&format!("{USER}audit.enable=true\nsessionRequireClientSASLAuth=true"));
    for credentials in ["alice:a secret", "bob:his secret", "alice:her secret"] {
        assert_eq!(connect(&server).auth("digest", credentials), 0);
    }
    let lines = stop_and_read(&mut server);
    assert_eq!(
        Value::from_iter(lines.iter().map(|line| json!([line["user"], line["error"]]))),
        json!([
            [["digest:alice"], "wrong password for the user"],
            [["digest:bob"], "unknown user, and a login is required"],
            [["sasl:alice", "digest:alice"], null],
        ])
    );
}
