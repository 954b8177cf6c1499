//! One client can neither end the sessions of others, nor take their time or their log.

use crate::security::access::Access;
use crate::security::sasl::log_in;
use crate::security::shares::{
    A, B, anonymous, multi_read, set_data, set_limits_of_a, share, start, start_by_default,
    start_shared, superuser, tenant, watch_subtree,
};
use crate::tools::limits::assert_delayed;
use harness::http::SUPER_DIGEST;
use harness::wire::create_mode::{EPHEMERAL, PERSISTENT};
use harness::wire::{ALL, code, op, xid};
use harness::{
    Client, Connect, Encoder, Ensemble, PATIENCE, Programs, Server, Session, wait_until,
};
use std::fs;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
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
fn a_session_that_was_locked_out_for_its_missing_login_returns_when_sharing_ends() {
    let ensemble = start_by_default("S", "minSessionTimeout=4000", |_| ());
    let member = &ensemble.members[0];
    let mut owner = superuser(member);
    let early = Client::connect(member.client, &Connect::new_session(Duration::from_secs(4)));
    let session = early.unwrap().session;
    owner.share_ensemble().unwrap();
    let is_refused = || Client::connect(member.client, &Connect::resume(&session)).is_err();
    wait_until("the lockout", PATIENCE, is_refused).unwrap();

    let request = Encoder::default().string("/zookeeper/config/tenants").int(-1).0.clone();
    assert_eq!(owner.ask(op::DELETE, &request).unwrap().error, code::OK);
    assert!(resumes(member, &session));
}

#[test]
fn sharing_requires_a_login() {
    let ensemble = start_by_default("S", "", |_| ());
    let mut early = anonymous(&ensemble.members[0]);
    assert_eq!(early.create("/owners", b"", PERSISTENT).unwrap(), code::OK);
    let ensemble = share(ensemble);
    let member = &ensemble.members[0];
    let mut with_any_name = anonymous(member);
    assert_eq!(with_any_name.auth("digest", "anybody:x"), code::OK);
    for mut client in [early, anonymous(member), with_any_name] {
        let reply = client.request(op::SET_DATA, &set_data("/owners", b"overwritten"));
        assert_eq!(reply.error, code::SASL_REQUIRED);
    }
    assert_eq!(tenant(member, "a.app").unwrap().read(A), code::OK);
}

#[test]
fn a_session_ends_without_a_login_although_no_member_knows_whose_it_is() {
    let timeout = Duration::from_secs(2);
    for stays_connected in [false, true] {
        let mut ensemble = share(start_by_default("S", "minSessionTimeout=2000", |_| ()));
        let member = &mut ensemble.members[0];
        let [revoked, mut honest] = [(); 2].map(|()| {
            let mut client =
                Client::connect(member.client, &Connect::new_session(timeout)).unwrap();
            assert_eq!(log_in(&mut client, "a.app", "secret").error, code::OK);
            let lock = format!("{A}/{}", client.session.id);
            assert_eq!(client.create(&lock, b"", EPHEMERAL).unwrap(), code::OK);
            client
        });
        ensemble.members[0].kill();
        ensemble.start_all().unwrap();
        let member = &ensemble.members[0];

        let resume = |session| Client::connect(member.client, &Connect::resume(session));
        let mut kept = resume(&revoked.session);
        let mut login = Encoder::default();
        login.int(0).string("ip").buffer(b"");
        wait_until("the lock's release", PATIENCE, || {
            std::thread::sleep(timeout / 8);
            let is_connected = |client: &mut Client| {
                client.ask(op::AUTH, &login.0).is_ok_and(|reply| reply.error == code::OK)
            };
            if !(stays_connected && kept.as_mut().is_ok_and(is_connected)) {
                kept = resume(&revoked.session);
            }
            honest = Client::connect(member.client, &Connect::resume(&honest.session)).unwrap();
            assert_eq!(log_in(&mut honest, "a.app", "secret").error, code::OK);
            honest.read(&format!("{A}/{}", revoked.session.id)) == code::NO_NODE
        })
        .unwrap();
        assert_eq!(honest.read(&format!("{A}/{}", honest.session.id)), code::OK);
    }
}

#[test]
fn small_writes_beyond_the_share_of_the_log_wait_unless_others_leave_theirs_unused() {
    let ensemble = start_shared("S", "");
    let member = &ensemble.members[0];
    let set_share = |tenant: &str, bytes: u64| {
        let json = format!(r#"{{"namespace":{{"logBytesPerDay":{bytes}}}}}"#);
        let settings = set_data(&format!("{SETTINGS_ROOT}/{tenant}"), json.as_bytes());
        assert_eq!(superuser(member).request(op::SET_DATA, &settings).error, code::OK);
    };
    let mut a = tenant(member, "a.app").unwrap();
    let mut write = |count| {
        let began = Instant::now();
        assert!(
            (0..count).all(|_| a.request(op::SET_DATA, &set_data(A, &[0; 800])).error == code::OK)
        );
        began.elapsed()
    };
    set_share("a.app", 10_000);
    set_share("b.app", 10_000_000);
    write(100);
    assert_eq!(member.metric("zk_throttled_ops"), Ok(0));

    set_share("b.app", 10_000);
    // At 4 KiB each second.
    assert!(write(2) > Duration::from_secs(5));
    assert_eq!(
        tenant(member, "b.app").unwrap().request(op::SET_DATA, &set_data(B, b"")).error,
        code::OK
    );
    member.wait_for_line(&["delaying writes", "logBytesPerDay"]).unwrap();
}

#[test]
fn a_backlog_of_empty_containers_delays_no_ttl_node_of_another_namespace() {
    let config = "extendedTypesEnabled=true\nznode.container.checkIntervalMs=100\n\
                  znode.container.maxPerMinute=600\nznode.container.maxNeverUsedIntervalMs=1";
    let ensemble = start_shared("S", config);
    let [mut a, mut b] = ["a.app", "b.app"].map(|user| tenant(&ensemble.members[0], user).unwrap());
    let create = |multi: &mut Encoder, op, path: &str, mode| {
        multi.multi_header(op).string(path).buffer(b"").acl(&[(ALL, "world", "anyone")]).int(mode);
    };
    let mut containers = Encoder::default();
    (0..500).for_each(|n| create(&mut containers, op::CREATE_CONTAINER, &format!("{A}/{n:03}"), 4));
    assert_eq!(a.request(op::MULTI, containers.multi_end()).error, code::OK);
    let mut left = || (0..500).filter(|n| a.read(&format!("{A}/{n:03}")) == code::OK).count();
    wait_until("a deletion", PATIENCE, || left() < 500).unwrap();

    let (mut with_ttl, path) = (Encoder::default(), format!("{B}/lease"));
    create(&mut with_ttl, op::CREATE_TTL, &path, 5);
    assert_eq!(b.request(op::MULTI, with_ttl.long(1).multi_end()).error, code::OK);
    wait_until("the node's end", 2 * PATIENCE, || b.read(&path) == code::NO_NODE).unwrap();
    assert!(left() > 100);
}

#[test]
fn a_namespace_gets_no_more_of_a_members_time_by_having_more_connections() {
    const CONNECTIONS: usize = 64;
    const BATCH: usize = 200;
    let ensemble = start_shared("S", "maxClientCnxns=0");
    let member = &ensemble.members[0];
    let is_done = AtomicBool::new(false);
    let batches = [AtomicUsize::new(0), AtomicUsize::new(0)];
    let users = std::iter::repeat_n(("a.app", A, 0), CONNECTIONS).chain([("b.app", B, 1)]);
    let clients: Vec<_> =
        users.map(|(user, path, team)| (tenant(member, user).unwrap(), path, team)).collect();
    let [crowd, single] = std::thread::scope(|scope| {
        for (mut client, path, team) in clients {
            let (is_done, batches) = (&is_done, &batches[team]);
            scope.spawn(move || {
                let mut reads = Encoder::default();
                for _ in 0..BATCH {
                    reads.multi_header(op::GET_DATA).string(path).boolean(false);
                }
                reads.multi_end();
                while !is_done.load(Relaxed) {
                    assert_eq!(client.request(op::MULTI_READ, &reads).error, code::OK);
                    batches.fetch_add(1, Relaxed);
                }
            });
        }
        let counts = || batches.each_ref().map(|count| count.load(Relaxed));
        let wait_for_crowd = |count| wait_until("reads", 4 * PATIENCE, || counts()[0] >= count);
        let before = wait_for_crowd(500).map(|()| counts());
        let after = wait_for_crowd(counts()[0] + 3000).map(|()| counts());
        is_done.store(true, Relaxed);
        let (before, after) = (before.unwrap(), after.unwrap());
        [0, 1].map(|team| after[team] - before[team])
    });
    // In the order of their arrival, it would get one part in 65.
    assert!(single * CONNECTIONS > 3 * crowd, "{single} of {crowd}");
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
    let large_share = br#"{"namespace":{"logBytesPerDay":1000000000}}"#;
    superuser(member)
        .request(op::SET_DATA, &set_data(&format!("{SETTINGS_ROOT}/b.app"), large_share));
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
