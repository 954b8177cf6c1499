//! No limit traps a correct client.

use crate::security::access::Access;
use crate::security::sasl::log_in;
use crate::security::shares::{
    A, FEW_SESSIONS, anonymous, long_path, read, set_data, start, start_shared, watch_nodes,
};
use harness::wire::create_mode::{EPHEMERAL, PERSISTENT};
use harness::wire::{code, op, xid};
use harness::{Client, Connect, Encoder, PATIENCE, Server, Session, wait_for, wait_until};
use std::io;

/// Sends pairs of a read and a write of 900 kB, and reads nothing meanwhile. kazoo does that while it is
/// blocked in a write.
fn send_without_reading(client: &mut Client, pairs: usize) -> io::Result<()> {
    let data = vec![1; 900_000];
    client.stream.set_write_timeout(Some(PATIENCE))?;
    client.create("/large", &data, PERSISTENT)?;
    for _ in 0..pairs {
        client.send(op::GET_DATA, &read("/large", false).0)?;
        client.send(op::SET_DATA, &set_data("/large", &data).0)?;
    }
    Ok(())
}

#[test]
fn a_client_that_reads_only_after_it_has_written_gets_all_replies() {
    let ensemble = start("S", "connectionMemoryMaxBytes=134217728", |_| ());
    let mut client = anonymous(&ensemble.members[0]);
    send_without_reading(&mut client, 60).unwrap();
    for _ in 0..120 {
        assert_eq!(client.receive().unwrap().error, code::OK);
    }
}

#[test]
fn a_connection_that_is_stuck_beyond_its_share_of_memory_is_logged() {
    let ensemble = start("S", "connectionMemoryMaxBytes=8388608", |_| ());
    let member = &ensemble.members[0];
    let mut client = Client::connect(member.client, &Connect::default()).unwrap();
    send_without_reading(&mut client, 200).unwrap_err();
    member.wait_for_line(&["stuck in both directions"]).unwrap();
}

/// Resumes a session with the watches of [`watch_nodes`].
fn move_to(member: &Server, session: &Session, watches: usize) -> Client {
    let resume = || Client::connect(member.client, &Connect::resume(session)).ok();
    let mut client = wait_for("the session", PATIENCE, resume).unwrap();
    let paths: Vec<_> = (0..watches).map(|n| long_path(&format!("/{:x}", session.id), n)).collect();
    let mut restore = Encoder::default();
    restore
        .long(0)
        .strings(&[])
        .strings(&Vec::from_iter(paths.iter().map(String::as_str)))
        .strings(&[]);
    assert_eq!(client.request(op::SET_WATCHES, &restore).error, code::OK);
    client
}

#[test]
fn the_clients_of_a_failed_member_keep_their_watches_and_new_clients_get_theirs() {
    // Three such clients take 72 % of a member's budget.
    const WATCHES: usize = 60;
    let mut ensemble = start("SSS", "watchMaxBytes=1048576", |_| ());
    let try_watch = |member: &Server| {
        let mut client = anonymous(member);
        (watch_nodes(&mut client, "", WATCHES) == WATCHES).then_some(client)
    };
    let [failed, remaining] = ensemble.followers()[..] else { panic!("there are two followers") };
    let [moving, _staying] = [failed, remaining]
        .map(|index| [(); 3].map(|()| try_watch(&ensemble.members[index]).unwrap()));

    ensemble.members[failed].kill();
    let member = &ensemble.members[remaining];
    let mut moved = moving.map(|client| move_to(member, &client.session, WATCHES));
    wait_for("the watches of a new client", PATIENCE, || try_watch(member)).unwrap();

    // With all members, growth ends again. Watches that clients depend on continue.
    ensemble.start_all().unwrap();
    let member = &ensemble.members[remaining];
    wait_until("the usual limit", PATIENCE, || watch_nodes(&mut anonymous(member), "", 1) == 0)
        .unwrap();
    assert_eq!(anonymous(member).request(op::EXISTS, &read("/lock", true)).error, code::NO_NODE);
    let parent = format!("/{:x}", moved[0].session.id);
    let fired = long_path(&parent, 0);
    for path in [&parent, &fired] {
        assert_eq!(moved[0].create(path, b"", PERSISTENT).unwrap(), code::OK);
    }
    assert_eq!(moved[0].request(op::EXISTS, &read(&fired, true)).error, code::OK);
}

#[test]
fn hadoops_election_continues_beside_a_writer_whose_data_is_refused() {
    let ensemble = start("S", "memoryLimitBytes=1", |_| ());
    let member = &ensemble.members[0];
    let mut writer = anonymous(member);
    let mut errors =
        (0..100).map(|n| writer.create(&format!("/{n}"), &[0; 100], PERSISTENT).unwrap());
    assert!(errors.any(|error| error == code::NOT_READ_ONLY));

    // Source: ActiveStandbyElector.java, writeBreadCrumbNode.
    for term in 0..20 {
        let mut elector = anonymous(member);
        assert_eq!(elector.create("/lock", &[term; 50], EPHEMERAL).unwrap(), code::OK);
        let written = match term {
            0 => elector.create("/breadcrumb", &[term; 50], PERSISTENT).unwrap(),
            _ => elector.request(op::SET_DATA, &set_data("/breadcrumb", &[term; 50])).error,
        };
        assert_eq!((written, elector.close().unwrap()), (code::OK, code::OK));
    }
}

#[test]
fn new_connections_displace_none_that_is_about_to_log_in() {
    let ensemble = start_shared("S", FEW_SESSIONS);
    let member = &ensemble.members[0];
    let nearly_done = [(); 16].map(|()| anonymous(member));
    let _new = [(); 16].map(|()| Client::connect(member.client, &Connect::default()));
    for mut client in nearly_done {
        assert_eq!(log_in(&mut client, "a.app", "secret").error, code::OK);
        assert_eq!(client.read(A), code::OK);
    }
}

#[test]
fn a_larger_budget_for_connections_applies_without_a_restart() {
    let ensemble = start_shared("S", FEW_SESSIONS);
    let member = &ensemble.members[0];
    let is_admitted = || anonymous(member).ask(op::WHO_AM_I, &[]).is_ok();
    assert_eq!((0..100).take_while(|_| is_admitted()).count(), 16);
    member
        .edit_config(|text| text.replace(FEW_SESSIONS, "connectionMemoryMaxBytes=2097152"))
        .unwrap();
    member.wait_for_line(&["applied the live keys"]).unwrap();
    assert_eq!((0..100).take_while(|_| is_admitted()).count(), 16);
}

#[test]
fn a_busy_lock_and_new_locks_continue_while_data_is_refused() {
    let ensemble = start("S", "memoryLimitBytes=1", |_| ());
    let mut client = anonymous(&ensemble.members[0]);
    for round in 0..1500 {
        // kazoo's locks have persistent parents.
        if round % 30 == 0 {
            assert_eq!(client.create(&format!("/{round}"), b"", PERSISTENT).unwrap(), code::OK);
        }
        assert_eq!(client.create("/0/lock", &[0; 300], EPHEMERAL).unwrap(), code::OK);
        client.request(op::DELETE, Encoder::default().string("/0/lock").int(-1));
    }
}

#[test]
fn a_client_whose_watches_never_fit_loses_its_session_and_so_its_locks() {
    let ensemble = start("S", "sessionWatchMaxBytes=1024", |_| ());
    let member = &ensemble.members[0];
    let connect = Connect { timeout_ms: 4000, ..Connect::default() };
    let session = Client::connect(member.client, &connect).unwrap().session;
    wait_until("the expiry", PATIENCE, || {
        Client::connect(member.client, &Connect::resume(&session)).is_ok_and(|mut client| {
            assert_eq!(watch_nodes(&mut client, "", 1), 0);
            client.session.id == 0
        })
    })
    .unwrap();
}

#[test]
fn a_session_gets_its_watches_back_although_its_limit_is_now_far_lower() {
    let ensemble = start("S", "sessionWatchMaxBytes=1024", |_| ());
    move_to(&ensemble.members[0], &anonymous(&ensemble.members[0]).session, 10);
}

#[test]
fn a_client_gets_replies_to_its_pings_while_a_request_waits_for_a_rate() {
    let ensemble = start("S", "limit.all.bytesPerSecond=1", |_| ());
    let mut client = Client::connect(ensemble.members[0].client, &Connect::default()).unwrap();
    assert_eq!(client.read("/"), code::OK);
    client.send(op::WHO_AM_I, &[]).unwrap();
    client.send_as(xid::PING, op::PING, &[]).unwrap();
    assert_eq!(client.receive().unwrap().xid, xid::PING);
}
