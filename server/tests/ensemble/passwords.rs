//! Session passwords: another client cannot compute them, and they stay valid whatever happens to the
//! ensemble.

use crate::ensemble::{configure, delete_data, start, wait_until_logged};
use harness::http::{SUPER_DIGEST, SUPERUSER};
use harness::wire::{code, create_mode::EPHEMERAL, password};
use harness::{Client, Connect, Ensemble, PATIENCE, Server, Session, wait_for, wait_until};
use std::time::Instant;

/// Long enough for all restarts of a test.
const LONG_SESSIONS: &str = "maxSessionTimeout=120000\n";
/// The passwords of Apache's servers.
const APACHES_PASSWORDS: &str = "keyedPasswordsDelayMs=-1\n";
const KEYED_PASSWORDS: &str = "keyedPasswordsDelayMs=0\n";

/// Opens a session, or continues one. Returns `None` if the server refuses it.
fn connect(member: &Server, request: &Connect) -> Option<Client> {
    let connected = || Client::connect(member.client, request).ok();
    // Until the member serves again, it closes new connections.
    let client = wait_for("a connection", PATIENCE, connected).unwrap();
    (client.session.id != 0).then_some(client)
}

fn open(member: &Server) -> Client {
    let request = Connect { timeout_ms: 120_000, ..Connect::default() };
    connect(member, &request).unwrap()
}

/// The session as another client knows it, which has only seen its id.
fn computed(session: &Session) -> Session {
    Session { password: password(session.id).to_vec(), ..session.clone() }
}

fn is_keyed(session: &Session) -> bool {
    session.password != password(session.id)
}

/// Opens sessions until one has a keyed password.
fn open_keyed(member: &Server) -> Client {
    wait_for("a keyed password", PATIENCE, || {
        let client = open(member);
        is_keyed(&client.session).then_some(client)
    })
    .unwrap()
}

/// Continues the sessions at a member, as their clients do. They keep the password that they get.
fn resume_all(member: &Server, sessions: &mut [Session]) {
    for session in sessions {
        let client = connect(member, &Connect::resume(session));
        let client = client.unwrap_or_else(|| panic!("{member} refuses {session:x?}"));
        assert_eq!(client.session.id, session.id);
        *session = client.session;
    }
}

#[test]
fn only_the_client_of_a_session_can_continue_it() {
    let ensemble = start("SSSs", "");
    let mut owner = open_keyed(&ensemble.members[0]);
    assert_eq!(owner.create("/lock", b"", EPHEMERAL).unwrap(), code::OK);
    for member in &ensemble.members {
        let stolen = connect(member, &Connect::resume(&computed(&owner.session)));
        assert!(stolen.is_none(), "{member} lets another client in");
    }
    // The attempts have not disturbed the session.
    let again = owner.create("/lock", b"", EPHEMERAL).unwrap();
    assert_eq!(again, code::NODE_EXISTS);
    resume_all(&ensemble.members[1], &mut [owner.session.clone()]);
}

#[test]
fn the_first_sessions_of_a_new_ensemble_are_keyed_although_a_member_is_missing() {
    let mut ensemble = configure("SSSs", "");
    for member in &mut ensemble.members[..2] {
        member.start().unwrap();
    }
    std::thread::scope(|scope| {
        for member in &ensemble.members[..2] {
            // Without a pause, so that the request may arrive before the member has applied the key.
            scope.spawn(|| {
                let deadline = Instant::now() + PATIENCE;
                let attempts =
                    std::iter::repeat_with(|| Client::connect(member.client, &Connect::default()));
                let first = attempts.take_while(|_| Instant::now() < deadline).find_map(Result::ok);
                assert!(is_keyed(&first.unwrap().session));
            });
        }
    });
}

/// Runs `change-session-key` at a member.
pub(crate) fn change_key(member: &Server) -> std::process::Output {
    let admin = format!("--admin=127.0.0.1:{}", member.admin_port);
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_zabra"));
    command.args(["change-session-key", &admin, "--user=super", "--digest"]);
    command.env("ZOOKEEPER_PASSWORD", SUPERUSER.rsplit(':').next().unwrap()).output().unwrap()
}

#[test]
fn after_a_change_of_the_key_sessions_continue_and_former_passwords_are_refused() {
    for layout in ["S", "SSSs"] {
        let ensemble = start(layout, &format!("{SUPER_DIGEST}maxSessionTimeout=3000\n"));
        let member = ensemble.members.last().unwrap();
        let mut owner = open(member);
        let leaked = owner.session.clone();
        assert_eq!(owner.create("/lock", b"", EPHEMERAL).unwrap(), code::OK);
        let orderer = &ensemble.members[if layout == "S" { 0 } else { ensemble.leader().unwrap() }];

        std::thread::scope(|scope| {
            let change = scope.spawn(|| [change_key(orderer), change_key(orderer)]);
            // The client reconnects only when its member disconnects it.
            wait_until("the former key to be deleted", PATIENCE, || {
                if owner.create("/lock", b"", EPHEMERAL).is_err() {
                    owner = connect(member, &Connect::resume(&owner.session)).unwrap();
                }
                orderer.log().contains("deleting the former key")
            })
            .unwrap();
            let [first, second] = change.join().unwrap();
            assert!(first.status.success(), "{first:?}");
            assert!(String::from_utf8_lossy(&second.stderr).contains("not complete"), "{second:?}");
        });
        assert_eq!(owner.create("/lock", b"", EPHEMERAL).unwrap(), code::NODE_EXISTS);
        for stolen in [&leaked, &computed(&leaked)] {
            assert!(connect(member, &Connect::resume(stolen)).is_none(), "{layout}");
        }
        resume_all(&ensemble.members[0], &mut [owner.session.clone()]);
    }
}

#[test]
fn everybody_can_continue_a_session_with_apaches_password() {
    let ensemble = start("SSS", APACHES_PASSWORDS);
    let owner = open(&ensemble.members[0]);
    for member in &ensemble.members {
        let stolen = connect(member, &Connect::resume(&computed(&owner.session)));
        assert!(stolen.is_some(), "{member}");
        assert_eq!(member.find_log_with(b"session-passwords"), None);
    }
}

#[test]
fn a_session_continues_after_restarts_and_at_a_member_with_an_empty_disk() {
    let mut ensemble = start("SSS", LONG_SESSIONS);
    let mut sessions = [open_keyed(&ensemble.members[0]).session];
    let first = sessions.clone();
    let leader = ensemble.leader().unwrap();
    ensemble.members[leader].kill();
    ensemble.leader_except(Some(leader)).unwrap();
    resume_all(&ensemble.members[(leader + 1) % 3], &mut sessions);
    ensemble.members.iter_mut().for_each(Server::kill);
    ensemble.start_all().unwrap();
    for member in &ensemble.members {
        resume_all(member, &mut sessions);
    }
    let emptied = ensemble.followers()[0];
    ensemble.members[emptied].kill();
    delete_data(&ensemble.members[emptied]);
    ensemble.start_all().unwrap();
    resume_all(&ensemble.members[emptied], &mut sessions);
    assert_eq!(sessions, first, "a session keeps its password");
}

/// Restarts the members one after another with a changed `zoo.cfg`. After each restart, all sessions
/// move through all members, and new ones begin.
fn restart_each(ensemble: &mut Ensemble, from: &str, to: &str, sessions: &mut Vec<Session>) {
    for index in 0..ensemble.members.len() {
        let member = &mut ensemble.members[index];
        member.stop().unwrap();
        member.edit_config(|text| text.replace(from, to)).unwrap();
        ensemble.start_all().unwrap();
        for member in &ensemble.members {
            sessions.push(open(member).session);
            resume_all(member, sessions);
        }
    }
}

#[test]
fn the_upgrade_of_an_idle_ensemble_can_be_undone_for_a_day() {
    let mut ensemble = start("SSS", APACHES_PASSWORDS);
    open(&ensemble.members[0]).close().unwrap();
    for member in &mut ensemble.members {
        member.kill();
        let without = |text: String| text.replace(APACHES_PASSWORDS, "");
        member.edit_config(without).unwrap();
    }
    ensemble.start_all().unwrap();
    let leader = &ensemble.members[ensemble.leader().unwrap()];
    wait_until("the delay", PATIENCE, || {
        let log = leader.log();
        assert!(!log.contains("new sessions get keyed passwords"));
        log.contains("new sessions get them after the delay")
    })
    .unwrap();
}

#[test]
fn a_session_continues_after_its_client_has_met_a_read_only_member_that_cannot_know_it() {
    let config = format!("{LONG_SESSIONS}readonlymode.enabled=true\n");
    let mut ensemble = start("SSS", &config);
    let created = open_keyed(&ensemble.members[0]).create("/keyed", b"", 0);
    assert_eq!(created.unwrap(), code::OK);
    wait_until_logged(&ensemble.members[0], b"/keyed");
    ensemble.members[0].kill();
    let session = open(&ensemble.members[1]).session;
    ensemble.members.iter_mut().for_each(Server::kill);
    ensemble.members[0].start().unwrap();
    ensemble.members[0].wait_for_mode("read-only").unwrap();
    let resume = Connect { read_only: Some(true), ..Connect::resume(&session) };
    let reader = Client::connect(ensemble.members[0].client, &resume).unwrap();
    assert_eq!(reader.session, session);
    // The others may have changed the passwords, so the client has to ask them.
    let with_other_password = Connect { password: vec![1; 16], ..resume };
    let other = Client::connect(ensemble.members[0].client, &with_other_password);
    assert!(other.is_err(), "{other:?}");
    ensemble.start_all().unwrap();
    resume_all(&ensemble.members[0], &mut [session]);
}

/// `cargo xtask test` leaves these out.
mod full {
    use super::*;

    #[test]
    fn sessions_continue_while_members_change_to_keyed_passwords_and_back() {
        let mut ensemble = configure("SSS", &format!("{LONG_SESSIONS}{APACHES_PASSWORDS}"));
        ensemble.start_all().unwrap();
        let mut sessions = vec![open(&ensemble.members[0]).session];
        for _ in 0..2 {
            restart_each(&mut ensemble, APACHES_PASSWORDS, KEYED_PASSWORDS, &mut sessions);
            sessions.push(open_keyed(&ensemble.members[0]).session);
            restart_each(&mut ensemble, KEYED_PASSWORDS, APACHES_PASSWORDS, &mut sessions);
            // Now Apache's servers can replace the members.
            assert!(!sessions.iter().any(is_keyed), "{sessions:x?}");
        }
    }
}
