//! One client can neither end the sessions of others, nor take their time or their log.

use crate::security::access::Access;
use crate::security::sasl::log_in;
use crate::security::shares::{
    A, B, anonymous, multi_read, set_data, set_limits_of_a, share, start, start_shared, superuser,
    tenant, watch_subtree,
};
use crate::tools::limits::assert_delayed;
use harness::http::SUPER_DIGEST;
use harness::wire::create_mode::{EPHEMERAL, PERSISTENT};
use harness::wire::{ALL, code, op, xid};
use harness::{
    Client, Connect, Encoder, Ensemble, PATIENCE, Programs, Server, Session, wait_until,
};
use std::fs;
use std::time::{Duration, Instant};
use zk_protocol::client::ErrorCode;
use zk_protocol::ids::SessionId;
use zk_protocol::tenant::{CONSENT_NODE, SETTINGS_ROOT};
use zk_tree::sessions::apache_password;

fn resumes(member: &Server, session: &Session) -> bool {
    Client::connect(member.client, &Connect::resume(session)).unwrap().session.id == session.id
}

fn with_computed_password(session: &Session) -> Session {
    Session { password: apache_password(SessionId(session.id)).into(), ..session.clone() }
}

/// The ensemble has had Apache's passwords. The third member is down, so it may be Apache's, and they stay.
fn start_two_of_three() -> Ensemble {
    let programs = Programs::ours(env!("CARGO_BIN_EXE_zabra"));
    let config = format!("{SUPER_DIGEST}maxSessionTimeout=600000\nkeyedPasswordsDelayMs=-1");
    let mut ensemble = Ensemble::configure(&programs, "SSS", &config).unwrap();
    ensemble.members.pop();
    ensemble.start_all().unwrap();
    assert_eq!(anonymous(&ensemble.members[0]).close().unwrap(), code::OK);
    for member in &mut ensemble.members {
        member.kill();
        member.edit_config(|text| text.replace("keyedPasswordsDelayMs=-1", "")).unwrap();
    }
    ensemble.start_all().unwrap();
    ensemble
}

#[test]
fn a_shared_ensemble_accepts_no_computed_password_although_a_member_has_never_started() {
    let ensemble = start_two_of_three();
    let member = &ensemble.members[0];
    let mut owner = superuser(member);
    owner.share_ensemble().unwrap();
    let victim = anonymous(member).session;
    assert!(!resumes(member, &with_computed_password(&victim)));
    assert!(!resumes(member, &with_computed_password(&owner.session)));
    assert!(resumes(&ensemble.members[1], &victim));
}

#[test]
fn sharing_waits_for_the_end_of_sessions_with_computable_passwords_or_for_consent() {
    for consents in [false, true] {
        let ensemble = start_two_of_three();
        let member = &ensemble.members[0];
        let (mut old, mut owner) = (anonymous(member), superuser(member));
        for _ in 0..5 {
            assert_eq!(
                owner.create(SETTINGS_ROOT, b"", PERSISTENT).unwrap(),
                ErrorCode::BAD_ARGUMENTS.0
            );
        }
        let new = anonymous(member).session;
        let ended =
            if consents { owner.create(CONSENT_NODE, b"", PERSISTENT) } else { old.close() };
        assert_eq!(ended.unwrap(), code::OK);
        owner.share_ensemble().unwrap();
        assert!(resumes(member, &new) && !resumes(member, &old.session));
    }
}

#[test]
fn a_revoked_tenant_loses_its_session_after_its_timeout_although_it_resumes_without_a_login() {
    let set_users = |member: &Server, users| fs::write(member.dir.join("users"), users).unwrap();
    let ensemble = share(start("SSS", "sasl.usersFile=DIR/users", |member| {
        set_users(member, "a.gone=secret")
    }));
    let [first, second] = [0, 1].map(|index| &ensemble.members[index]);
    let timeout = Duration::from_secs(10);
    let mut holder = Client::connect(first.client, &Connect::new_session(timeout)).unwrap();
    // An earlier login does not protect the session.
    assert_eq!(log_in(&mut holder, "b.app", "secret").error, code::OK);
    holder = Client::connect(first.client, &Connect::resume(&holder.session)).unwrap();
    assert_eq!(log_in(&mut holder, "a.gone", "secret").error, code::OK);
    let mut neighbour = tenant(first, "b.app").unwrap();
    assert!(resumes(second, &holder.session));

    let revoked_at = Instant::now();
    ensemble.members.iter().for_each(|member| set_users(member, "other=secret"));
    wait_until("the session's end", PATIENCE, || {
        let resumed = Client::connect(second.client, &Connect::resume(&holder.session));
        resumed.is_ok_and(|client| client.session.id == 0)
    })
    .unwrap();
    assert!(revoked_at.elapsed() >= timeout);
    assert_eq!(neighbour.read(B), code::OK);
}

#[test]
fn watchers_whose_permission_checks_would_stall_the_member_are_closed_and_others_get_every_event() {
    const WRITES: usize = 1000;
    let ensemble = start("S", "failedLoginsPerSecond=0", |_| ());
    let member = &ensemble.members[0];
    let [mut writer, mut reader] = [(); 2].map(|()| superuser(member));
    assert_eq!(writer.create_with_acl("/secret", &[(ALL, "digest", "other:hash")]), code::OK);
    let mut costly = [(); 50].map(|()| anonymous(member));
    for client in &mut costly {
        assert!((0..180).all(|n| client.auth("digest", &format!("{n}:x")) == code::OK));
        assert_eq!(watch_subtree(client, "/"), code::OK);
    }
    assert_eq!(watch_subtree(&mut reader, "/"), code::OK);

    let mut multi = Encoder::default();
    for _ in 0..WRITES {
        multi.multi_header(op::SET_DATA).string("/secret").buffer(b"").int(-1);
    }
    assert_eq!(writer.request(op::MULTI, multi.multi_end()).error, code::OK);
    assert!((0..WRITES).all(|_| reader.receive().unwrap().xid == xid::EVENT));
    assert!(costly.iter_mut().all(|client| client.ask(op::WHO_AM_I, &[]).is_err()));
}

#[test]
fn all_logins_of_a_namespace_share_its_rate() {
    let ensemble = start_shared("S", "");
    let member = &ensemble.members[0];
    set_limits_of_a(member, r#"{"namespace":{"bytesPerSecond":1}}"#);
    let [mut first, mut second, mut b] =
        ["a.app", "a.other", "b.app"].map(|user| tenant(member, user).unwrap());
    assert_eq!(first.request(op::MULTI_READ, &multi_read(A)).error, code::OK);
    assert_delayed(member, &mut second, op::WHO_AM_I, &[]);
    assert_eq!(b.read(B), code::OK);
}

#[test]
fn a_namespace_that_has_used_its_share_of_the_log_can_still_lock_and_delete() {
    let ensemble = start_shared("S", "");
    let member = &ensemble.members[0];
    set_limits_of_a(member, r#"{"namespace":{"logBytesPerDay":3500000}}"#);
    let [mut a, mut b] = ["a.app", "b.app"].map(|user| tenant(member, user).unwrap());
    let overwrite = |client: &mut Client, path, bytes| {
        let errors =
            (0..1000).map(|_| client.request(op::SET_DATA, &set_data(path, &vec![0; bytes])).error);
        errors.take_while(|error| *error != ErrorCode::QUOTA_EXCEEDED.0).count()
    };
    let paths: Vec<_> = (0..200).map(|n| format!("{A}/{n}")).collect();
    assert_eq!(overwrite(&mut a, A, 1_000_000), 3);
    assert!(overwrite(&mut a, A, 2000) < 1000);
    assert_eq!(overwrite(&mut b, B, 2000), 1000);

    let mut deletes = Encoder::default();
    for path in &paths {
        assert_eq!(a.create(path, b"holder", EPHEMERAL).unwrap(), code::OK);
        deletes.multi_header(op::DELETE).string(path).int(-1);
    }
    a.request(op::MULTI, deletes.multi_end());
    assert_eq!(a.read(&paths[0]), code::NO_NODE);
}

#[test]
fn a_multi_with_thousands_of_checks_for_hundreds_of_identities_is_refused() {
    let ensemble = start("S", "", |_| ());
    let mut client = anonymous(&ensemble.members[0]);
    let mut multi = Encoder::default();
    for _ in 0..5000 {
        multi.multi_header(op::CHECK).string("/").int(-1);
    }
    assert_eq!(client.request(op::MULTI, multi.multi_end()).error, code::OK);
    assert!((0..180).all(|n| client.auth("digest", &format!("{n}:x")) == code::OK));
    assert_eq!(client.request(op::MULTI, &multi).error, code::SYSTEM_ERROR);
}

#[test]
fn a_failed_multi_counts_against_the_share_of_the_log_with_its_expanded_acls() {
    let ensemble = start_shared("S", "");
    set_limits_of_a(&ensemble.members[0], r#"{"namespace":{"logBytesPerDay":1}}"#);
    let mut client = tenant(&ensemble.members[0], "a.app").unwrap();
    assert_eq!(client.auth("digest", &format!("{:01200}:x", 0)), code::OK);
    let mut multi = Encoder::default();
    for _ in 0..2 {
        multi
            .multi_header(op::CREATE)
            .string(&format!("{A}/twice"))
            .buffer(b"")
            .acl(&[(ALL, "auth", "")])
            .int(PERSISTENT);
    }
    assert_eq!(client.request(op::MULTI, multi.multi_end()).error, ErrorCode::QUOTA_EXCEEDED.0);
}

#[test]
fn during_a_refusal_neither_short_sessions_nor_shrinking_data_use_up_the_reserves() {
    let ensemble = start("S", "", |_| ());
    let member = &ensemble.members[0];
    assert_eq!(anonymous(member).create("/large", &[0; 500_000], PERSISTENT).unwrap(), code::OK);
    member.edit_config(|text| text + "memoryLimitBytes=1\n").unwrap();
    member.wait_for_line(&["near its memory limit"]).unwrap();

    let run_job = |bytes| {
        let mut job = anonymous(member);
        assert_eq!(job.create("/lock", &[0; 300], EPHEMERAL).unwrap(), code::OK);
        let error = job.create(&format!("/{}", job.session.id), &vec![0; bytes], PERSISTENT);
        assert_eq!(job.close().unwrap(), code::OK);
        error.unwrap()
    };
    for bytes in [200_000, 3000, 0] {
        assert!((0..2000).any(|_| run_job(bytes) == code::NOT_READ_ONLY));
    }
    assert_eq!(anonymous(member).create("/lock", &[0; 1000], EPHEMERAL).unwrap(), code::OK);

    let shrink =
        |bytes| anonymous(member).request(op::SET_DATA, &set_data("/large", &vec![0; bytes])).error;
    assert_eq!([shrink(499_999), shrink(100_000)], [code::NOT_READ_ONLY, code::OK]);
}
