//! The schemes `digest`, `ip` and `ensemble`, and schemes that every client must use.

use crate::security::access::Access;
use crate::security::server::{connect, start};
use harness::wire::{ALL, code, op};
use harness::{Encoder, is_closed};

const READ: i32 = 1;
const ADMIN: i32 = 16;

#[test]
fn only_clients_that_may_change_an_access_list_see_its_hashes() {
    let server = start("");
    let mut owner = connect(&server);
    assert_eq!(owner.auth("digest", "user:pass"), 0);
    let hash = "user:smGaoVKd/cQkjm7b88GyorAUz20=";
    let list = [(ALL, "digest", hash), (READ, "world", "anyone")];
    assert_eq!(owner.create_with_acl("/masked", &list), 0);
    let complete = vec![format!("digest:{hash}"), "world:anyone".to_owned()];
    assert_eq!(owner.acl("/masked"), Ok(complete.clone()));
    let mut other = connect(&server);
    let masked = vec!["digest:user:x".to_owned(), "world:anyone".to_owned()];
    assert_eq!(other.acl("/masked"), Ok(masked));
    // ADMIN shows the hashes, but does not include READ.
    let list = [(ALL, "digest", hash), (ADMIN, "world", "anyone")];
    assert_eq!(owner.create_with_acl("/admin", &list), 0);
    assert_eq!(other.acl("/admin").unwrap()[0], complete[0]);
    assert_eq!(other.read("/admin"), code::NO_AUTH);
    let list = [(ALL, "digest", hash)];
    assert_eq!(owner.create_with_acl("/closed", &list), 0);
    assert_eq!(other.acl("/closed"), Err(code::NO_AUTH));
}

#[test]
fn the_superuser_by_digest_may_read_any_node() {
    let digest = "DigestAuthenticationProvider.superDigest=super:D/InIHSb7yEEbrWz8b9l71RjZJU=";
    let server = start(digest);
    let mut owner = connect(&server);
    owner.auth("digest", "user:pass");
    assert_eq!(owner.create_with_acl("/mine", &[(ALL, "auth", "")]), 0);
    let mut other = connect(&server);
    assert_eq!(other.auth("digest", "super:wrong"), 0);
    assert_eq!(other.read("/mine"), code::NO_AUTH);
    assert_eq!(other.auth("digest", "super:test"), 0);
    assert_eq!(other.read("/mine"), 0);
}

#[test]
fn the_configured_hash_determines_the_identities_of_digest() {
    let server = start("DigestAuthenticationProvider.digestAlg=SHA-256");
    let mut owner = connect(&server);
    owner.auth("digest", "user:pass");
    for (path, hash, expected) in [
        ("/sha256", "user:70yRTFkWmLJo2zxkFj6v2nIJpjDyNuvw7r8EVGDfcjo=", code::OK),
        ("/sha1", "user:smGaoVKd/cQkjm7b88GyorAUz20=", code::NO_AUTH),
    ] {
        assert_eq!(owner.create_with_acl(path, &[(ALL, "digest", hash)]), 0);
        assert_eq!(owner.read(path), expected, "{path}");
    }
}

#[test]
fn authentication_by_an_inactive_scheme_fails() {
    let server = start("DigestAuthenticationProvider.enabled=false");
    for scheme in ["digest", "sasl", "x509", "world", "auth", "super", "ensemble", ""] {
        let mut client = connect(&server);
        let error = client.auth(scheme, "user:pass");
        assert_eq!(error, code::AUTH_FAILED, "{scheme}");
        assert!(is_closed(&mut client.stream).unwrap(), "{scheme}");
    }
    let mut client = connect(&server);
    assert_eq!(client.auth("ip", ""), 0);
    let list = [(ALL, "ip", "127.0.0.0/8")];
    assert_eq!(client.create_with_acl("/here", &list), 0);
    assert_eq!(client.read("/here"), 0);
}

#[test]
fn a_client_of_another_ensemble_is_disconnected_without_a_reply() {
    let server = start(
        "authProvider.1=org.apache.zookeeper.server.auth.EnsembleAuthenticationProvider\n\
         ensembleAuthName=ours, also",
    );
    let mut client = connect(&server);
    for name in ["ours", "also", ""] {
        assert_eq!(client.auth("ensemble", name), 0, "{name}");
    }
    assert_eq!(client.who_am_i(), Vec::<String>::new());
    let mut body = Encoder::default();
    body.int(0).string("ensemble").string("theirs");
    client.send(op::AUTH, &body.0).unwrap();
    assert!(is_closed(&mut client.stream).unwrap());
}

#[test]
fn if_a_scheme_is_enforced_requests_without_it_are_refused() {
    let server = start("enforce.auth.enabled=true\nenforce.auth.schemes=digest");
    let mut client = connect(&server);
    let reply = client.request(op::PING, &Encoder::default());
    assert_eq!(reply.error, code::SASL_REQUIRED);
    assert!(is_closed(&mut client.stream).unwrap());
    let mut client = connect(&server);
    assert_eq!(client.auth("ip", ""), 0);
    assert_eq!(client.read("/"), code::SASL_REQUIRED);
    let mut client = connect(&server);
    assert_eq!(client.auth("digest", "user:pass"), 0);
    assert_eq!(client.read("/"), 0);
}
