//! SASL DIGEST-MD5, seen from the client.

use crate::security::access::{Access, OPEN};
use crate::security::server::{connect, java, refusal, start, start_with_files};
use harness::digest_md5::responses;
use harness::wire::{ALL, code, op, xid};
use harness::{Client, Decoder, Encoder, Ensemble, Reply, is_closed, scratch};
use std::fs;

const JAAS: &str = "Server {\n  org.apache.zookeeper.server.auth.DigestLoginModule required\n  \
    user_alice=\"her secret\"\n  user_bob=\"his secret\";\n};\n";
const PROVIDER: &str =
    "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n";

/// Starts a server that knows two users.
fn start_with_users(config: &str) -> Ensemble {
    let jaas = "java.security.auth.login.config=DIR/jaas.conf";
    start_with_files(&format!("{jaas}\n{PROVIDER}{config}"), |dir| {
        fs::write(dir.join("jaas.conf"), JAAS).unwrap();
    })
}

/// A body with a null token.
const NULL: [u8; 4] = [0xff; 4];

fn send_token(client: &mut Client, token: &str) -> Reply {
    client.request(op::SASL, Encoder::default().string(token))
}

fn challenge(client: &mut Client) -> String {
    let reply = send_token(client, "");
    assert_eq!(reply.error, code::OK);
    Decoder(&reply.body).string().unwrap()
}

/// Logs in and returns the reply. Checks that the server proves that it knows the password.
pub(crate) fn log_in(client: &mut Client, user: &str, password: &str) -> Reply {
    try_log_in(client, user, password, None).unwrap()
}

/// The same for a client that asks for the identity `authzid`. Fails if the server closes the connection.
pub(crate) fn try_log_in(
    client: &mut Client,
    user: &str,
    password: &str,
    authzid: Option<&str>,
) -> std::io::Result<Reply> {
    let mut send = |token: &str| client.ask(op::SASL, &Encoder::default().string(token).0);
    let challenge = Decoder(&send("")?.body).string()?;
    let (response, expected) = responses(&challenge, user, password, authzid).unwrap();
    let reply = send(&response)?;
    if reply.error == code::OK && reply.body != NULL {
        assert_eq!(Decoder(&reply.body).string().unwrap(), expected);
    }
    Ok(reply)
}

#[test]
fn a_login_gives_the_client_an_identity() {
    let server = start_with_users("");
    let mut alice = connect(&server);
    assert_eq!(log_in(&mut alice, "alice", "her secret").error, 0);
    assert_eq!(alice.who_am_i(), ["sasl:alice"]);
    assert_eq!(alice.create_with_acl("/mine", &[(ALL, "sasl", "alice")]), 0);
    assert_eq!(alice.create_with_acl("/auth", &[(ALL, "auth", "")]), 0);
    assert_eq!(alice.acl("/auth"), Ok(vec!["sasl:alice".to_owned()]));
    assert_eq!(alice.read("/mine"), 0);
    let mut bob = connect(&server);
    assert_eq!(bob.read("/mine"), code::NO_AUTH);
    assert_eq!(log_in(&mut bob, "bob", "his secret").error, 0);
    assert_eq!(bob.read("/mine"), code::NO_AUTH);
}

#[test]
fn a_wrong_password_or_user_is_an_error_and_closes_the_connection() {
    let server = start_with_users("");
    for (user, password) in [("alice", "his secret"), ("mallory", "x"), ("bob", "")] {
        let mut client = connect(&server);
        let reply = log_in(&mut client, user, password);
        assert_eq!(reply.error, code::AUTH_FAILED, "{user}");
        assert_eq!(reply.body, NULL, "{user}");
        assert!(is_closed(&mut client.stream).unwrap(), "{user}");
    }
    let mut client = connect(&server);
    challenge(&mut client);
    assert_eq!(send_token(&mut client, "nonsense").error, code::AUTH_FAILED);
    assert!(is_closed(&mut client.stream).unwrap());
}

#[test]
fn a_recorded_response_is_refused() {
    let server = start_with_users("");
    let mut alice = connect(&server);
    let first = challenge(&mut alice);
    let (response, _) = responses(&first, "alice", "her secret", None).unwrap();
    assert_eq!(send_token(&mut alice, &response).error, 0);
    let mut mallory = connect(&server);
    assert_ne!(challenge(&mut mallory), first);
    // The second client sends it on its own connection.
    for client in [&mut mallory, &mut alice] {
        assert_eq!(send_token(client, &response).error, code::AUTH_FAILED);
        assert!(is_closed(&mut client.stream).unwrap());
    }
}

#[test]
fn a_client_whose_login_failed_may_stay_without_an_identity_if_configured() {
    let server = start_with_users("allowSaslFailedClients=true");
    let mut client = connect(&server);
    let reply = log_in(&mut client, "alice", "wrong");
    assert_eq!((reply.error, &reply.body[..]), (0, &NULL[..]));
    assert_eq!(client.who_am_i(), Vec::<String>::new());
    assert_eq!(client.create_with_acl("/open", &OPEN), 0);
}

#[test]
fn if_a_login_is_required_other_requests_before_it_are_refused() {
    let server = start_with_users("sessionRequireClientSASLAuth=true\nallowSaslFailedClients=true");
    for op in [op::PING, op::WHO_AM_I, op::GET_DATA] {
        let mut client = connect(&server);
        let reply = client.request(op, Encoder::default().string("/").boolean(false));
        assert_eq!(reply.error, code::SASL_REQUIRED, "{op}");
        assert!(reply.body.is_empty(), "{op}");
        assert!(is_closed(&mut client.stream).unwrap(), "{op}");
    }
    let mut client = connect(&server);
    let reply = log_in(&mut client, "alice", "wrong");
    assert_eq!(reply.error, code::SASL_REQUIRED);
    assert!(is_closed(&mut client.stream).unwrap());
    // Another scheme succeeds, but does not count as the login.
    let mut client = connect(&server);
    assert_eq!(client.auth("digest", "a:b"), 0);
    let reply = client.request(op::PING, &Encoder::default());
    assert_eq!(reply.error, code::SASL_REQUIRED);
    let mut alice = connect(&server);
    assert_eq!(log_in(&mut alice, "alice", "her secret").error, 0);
    assert_eq!(alice.create_with_acl("/served", &OPEN), 0);
}

#[test]
fn watches_that_arrive_during_a_login_are_restored_after_it() {
    if java().is_some() {
        return;
    }
    let server = start_with_users("sessionRequireClientSASLAuth=true");
    let mut owner = connect(&server);
    log_in(&mut owner, "alice", "her secret");
    assert_eq!(owner.create_with_acl("/hers", &[(ALL, "sasl", "alice")]), code::OK);
    let watches = Encoder::default().long(0).strings(&["/hers"]).int(0).int(0).clone();
    let begin_login = |requests| {
        let mut client = connect(&server);
        let (response, _) =
            responses(&challenge(&mut client), "alice", "her secret", None).unwrap();
        for _ in 0..requests {
            client.send_as(xid::SET_WATCHES, op::SET_WATCHES, &watches.0).unwrap();
        }
        (client, response)
    };
    let (mut client, response) = begin_login(2);
    assert_eq!(send_token(&mut client, &response).error, code::OK);
    for expected in [xid::EVENT, xid::SET_WATCHES].repeat(2) {
        let reply = client.receive().unwrap();
        assert_eq!((reply.xid, reply.error), (expected, code::OK));
    }
    // The server keeps only a limited number of them.
    assert_eq!(begin_login(64).0.receive().unwrap().error, code::SASL_REQUIRED);
}

#[test]
fn superusers_may_read_any_node() {
    let server = start_with_users("superUser=bob");
    let mut alice = connect(&server);
    log_in(&mut alice, "alice", "her secret");
    assert_eq!(alice.create_with_acl("/mine", &[(ALL, "sasl", "alice")]), 0);
    let mut bob = connect(&server);
    assert_eq!(log_in(&mut bob, "bob", "his secret").error, 0);
    assert_eq!(bob.read("/mine"), 0);
}

#[test]
fn without_users_tokens_get_a_null_reply_and_access_lists_cannot_name_sasl() {
    let server = start("");
    let mut client = connect(&server);
    let reply = send_token(&mut client, "");
    assert_eq!((reply.error, &reply.body[..]), (0, &NULL[..]));
    let error = client.create_with_acl("/x", &[(ALL, "sasl", "alice")]);
    assert_eq!(error, code::INVALID_ACL);
    assert_eq!(client.auth("sasl", "alice"), code::AUTH_FAILED);
}

/// Only ours has these keys.
#[test]
fn users_may_be_in_the_configuration_or_in_a_file_of_their_own() {
    if java().is_some() {
        return;
    }
    let config = "sasl.user.alice=her secret\nsasl.usersFile=DIR/users";
    let server = start_with_files(config, |dir| {
        fs::write(dir.join("users"), "# a comment\nbob=his secret\n").unwrap();
    });
    for (user, password) in [("alice", "her secret"), ("bob", "his secret")] {
        let mut client = connect(&server);
        assert_eq!(log_in(&mut client, user, password).error, 0);
        let path = format!("/{user}");
        assert_eq!(client.create_with_acl(&path, &[(ALL, "sasl", user)]), 0);
    }
}

/// Only ours: `super` is no provider's scheme in Java.
#[test]
fn if_a_login_is_required_the_superuser_may_log_in_by_digest() {
    if java().is_some() {
        return;
    }
    let enforced =
        "sasl.user.alice=x\nenforce.auth.enabled=true\nenforce.auth.schemes=sasl,super\n";
    let (line, _) = refusal(scratch().unwrap().path(), enforced);
    assert!(line.contains("the scheme super is not active"), "{line}");
    // The digest is that of `super:test`.
    let digest = "DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=";
    let server = start(&format!("{enforced}{digest}"));
    let mut other = connect(&server);
    assert_eq!(other.auth("digest", "super:wrong"), 0);
    let reply = other.request(op::PING, &Encoder::default());
    assert_eq!(reply.error, code::SASL_REQUIRED);
    let mut superuser = connect(&server);
    assert_eq!(superuser.auth("digest", "super:test"), 0);
    assert_eq!(superuser.create_with_acl("/x", &OPEN), 0);
}

/// Only ours: Java reports these errors elsewhere.
#[test]
fn an_invalid_jaas_file_or_scheme_is_refused_with_its_place() {
    if java().is_some() {
        return;
    }
    let dir = scratch().unwrap();
    let jaas = "java.security.auth.login.config=DIR/jaas.conf";
    let (line, code) = refusal(dir.path(), jaas);
    assert!(line.contains("DIR/jaas.conf: can't be read"), "{line}");
    assert_eq!(code, Some(2));
    for (file, config, expected) in [
        (
            "Server {\n  module mandatory;\n};",
            jaas,
            "DIR/jaas.conf:2: a module's class must be followed by one of",
        ),
        (
            "Server { com.sun.security.auth.module.Krb5LoginModule required; };",
            jaas,
            "section Server: Krb5LoginModule needs useKeyTab=true, keyTab and principal",
        ),
        ("", "sessionRequireClientSASLAuth=true", "the scheme sasl is not active"),
        ("", "enforce.auth.enabled=true", "enforce.auth.schemes: must name a scheme"),
    ] {
        fs::write(dir.path().join("jaas.conf"), file).unwrap();
        let (line, _) = refusal(dir.path(), config);
        assert!(line.contains(expected), "{line}");
    }
}
