//! Passwords that change while the server runs. Only ours has these keys.

use crate::security::access::Access;
use crate::security::sasl::log_in;
use crate::security::server::{connect, java, start_with_files};
use crate::security::tls::{open, start_secure};
use harness::pki::Authority;
use harness::wire::{ALL, code, op};
use harness::{Client, Connect, Ensemble, PATIENCE, Programs, wait_until};
use std::fs;
use std::io::{Read, Write};
use zk_auth::password_hash::PasswordHash;
use zk_auth::serial;

const CONFIG: &str = "sasl.usersFile=DIR/users\nX509AuthenticationProvider.usersOnly=true";

/// Replaces the users, and waits until the server knows alice's password.
fn set_users(server: &Ensemble, of_alice: &str, others: &str) {
    fs::write(server.members[0].dir.join("users"), format!("alice={of_alice}\n{others}")).unwrap();
    let is_known = || log_in(&mut connect(server), "alice", of_alice).error == code::OK;
    wait_until("the new password", PATIENCE, is_known).unwrap();
}

fn wait_for_disconnection(client: &mut Client<impl Read + Write>) {
    wait_until("the disconnection", PATIENCE, || client.ask(op::WHO_AM_I, b"").is_err()).unwrap();
}

#[test]
fn a_new_password_or_a_removal_revokes_the_certificates_and_connections_of_one_user() {
    if java().is_some() {
        return;
    }
    let ours = Authority::new("ours");
    let (server, secure) = start_secure(&ours, &format!("{CONFIG}\nsasl.user.dave=old"));
    let with_certificate = |user, password, salt| {
        let holder = ours.issue_with_serial(user, serial::for_password(password, [salt; 6]));
        open(&ours, secure, Some(&holder))
    };
    set_users(&server, "old", "bob=old\ncarol=old");
    let [carol, dave, alice, bob] = ["carol", "dave", "alice", "bob"].map(|user| {
        let mut client = connect(&server);
        assert_eq!(log_in(&mut client, user, "old").error, code::OK);
        // A renewal leaves the previous certificate valid.
        (user, client, [2, 1].map(|salt| with_certificate(user, "old", salt).unwrap()))
    });
    set_users(&server, "new", "carol=old");
    for (user, mut by_password, mut by_certificate) in [alice, bob] {
        assert!(with_certificate(user, "old", 1).is_err(), "{user}");
        assert_eq!(log_in(&mut connect(&server), user, "old").error, code::AUTH_FAILED);
        wait_for_disconnection(&mut by_password);
        by_certificate.iter_mut().for_each(wait_for_disconnection);
    }
    for (user, mut by_password, mut by_certificate) in [carol, dave] {
        assert_eq!(by_password.who_am_i(), [format!("sasl:{user}")]);
        assert_eq!(by_certificate[0].who_am_i(), [format!("x509:CN={user}")]);
    }
    assert_eq!(with_certificate("alice", "new", 3).unwrap().who_am_i(), ["x509:CN=alice"]);
}

#[test]
fn a_certificate_gets_no_session_until_its_user_is_known() {
    if java().is_some() {
        return;
    }
    let ours = Authority::new("ours");
    let (server, secure) = start_secure(&ours, CONFIG);
    let alice = ours.issue("alice");
    assert!(open(&ours, secure, Some(&alice)).is_err());
    set_users(&server, "secret", "");
    assert_eq!(open(&ours, secure, Some(&alice)).unwrap().who_am_i(), ["x509:CN=alice"]);
}

#[test]
fn a_new_password_of_the_superuser_ends_the_connections_of_the_old_one() {
    if java().is_some() {
        return;
    }
    let digest = |credentials| PasswordHash::Sha1.id_of(credentials);
    let server =
        start_with_files("DigestAuthenticationProvider.superDigestFile=DIR/super", |dir| {
            fs::write(dir.join("super"), digest("super:old")).unwrap();
        });
    let [mut other, mut superuser] = ["bob:old", "super:old"].map(|credentials| {
        let mut client = connect(&server);
        assert_eq!(client.auth("digest", credentials), code::OK);
        client
    });
    fs::write(server.members[0].dir.join("super"), digest("super:new")).unwrap();
    wait_for_disconnection(&mut superuser);
    assert_eq!(other.who_am_i(), ["digest:bob"]);
}

#[test]
fn a_digest_login_is_revoked_and_the_new_password_has_the_users_nodes() {
    if java().is_some() {
        return;
    }
    let config = format!("{CONFIG}\nsessionRequireClientSASLAuth=true");
    let (server, _) = start_secure(&Authority::new("ours"), &config);
    let by_digest = |credentials| {
        let mut client = connect(&server);
        assert_eq!(client.auth("digest", credentials), code::OK);
        client
    };
    set_users(&server, "o:ld", "bob=his\nempty=");
    let mut old = by_digest("alice:o:ld");
    assert_eq!(old.who_am_i(), ["sasl:alice", "digest:alice"]);
    assert_eq!(old.create_with_acl("/mine", &[(ALL, "auth", "")]), code::OK);
    assert_eq!(old.acl("/mine").unwrap(), ["sasl:alice"]);
    assert_eq!(by_digest("bob:his").read("/mine"), code::NO_AUTH);

    set_users(&server, "new", "bob=his\nempty=");
    wait_for_disconnection(&mut old);
    assert_eq!(by_digest("alice:new").read("/mine"), code::OK);
    let mut thief = by_digest("bob:his");
    assert_eq!(thief.auth("digest", "alice:o:ld"), code::OK);
    assert_eq!(thief.read("/mine"), code::NO_AUTH);
    for wrong in ["alice:o:ld", "alice:his", "alice:new ", "alice", "carol:new", "empty:", "empty"]
    {
        assert_eq!(by_digest(wrong).read("/"), code::SASL_REQUIRED, "{wrong}");
    }
}

#[test]
fn the_acl_auth_omits_only_the_digest_of_a_users_password_on_every_member() {
    if java().is_some() {
        return;
    }
    let programs = Programs::ours(env!("CARGO_BIN_EXE_zabra"));
    let config = "sasl.user.alice=secret\naudit.enable=true\naudit.writes=true";
    let mut ensemble = Ensemble::start(&programs, "SSS", config).unwrap();
    let other = format!("digest:{}", PasswordHash::Sha1.id_of("alice:other"));
    for member in &ensemble.members {
        let mut client = Client::connect(member.client, &Connect::default()).unwrap();
        for credentials in ["alice:secret", "alice:other"] {
            assert_eq!(client.auth("digest", credentials), code::OK);
        }
        let path = format!("/{}", member.id);
        assert_eq!(client.create_with_acl(&path, &[(ALL, "auth", "")]), code::OK);
        assert_eq!(client.acl(&path).unwrap(), ["sasl:alice", &other]);
    }

    let member = &mut ensemble.members[0];
    member.stop().unwrap();
    let log = member.log();
    assert!(log.contains("digest:alice") && !log.contains("user-digest"), "{log}");
}

#[test]
fn the_acl_auth_keeps_the_digest_while_the_way_back_to_apaches_server_is_open() {
    let programs = Programs::ours(env!("CARGO_BIN_EXE_zabra"));
    let config = "sasl.user.alice=secret\nkeyedPasswordsDelayMs=-1";
    let ensemble = Ensemble::start(&programs, "SS", config).unwrap();
    let mut client = Client::connect(ensemble.members[0].client, &Connect::default()).unwrap();
    assert_eq!(client.auth("digest", "alice:secret"), code::OK);
    assert_eq!(client.create_with_acl("/a", &[(ALL, "auth", "")]), code::OK);
    let digest = format!("digest:{}", PasswordHash::Sha1.id_of("alice:secret"));
    assert_eq!(client.acl("/a").unwrap(), ["sasl:alice", &digest]);
}

#[test]
#[ignore = "needs Java"]
fn apaches_leader_stores_the_digest_of_a_users_login_and_not_its_marker() {
    let programs = Programs::from_env().unwrap();
    let mut ensemble = Ensemble::configure(&programs, "SSJ", "sasl.user.alice=secret").unwrap();
    ensemble.start_led_by_the_last_voter().unwrap();
    let mut client = Client::connect(ensemble.members[0].client, &Connect::default()).unwrap();
    assert_eq!(client.auth("digest", "alice:secret"), code::OK);
    assert_eq!(client.create_with_acl("/a", &[(ALL, "auth", "")]), code::OK);
    let digest = format!("digest:{}", PasswordHash::Sha1.id_of("alice:secret"));
    assert_eq!(client.acl("/a").unwrap(), [digest]);
}
