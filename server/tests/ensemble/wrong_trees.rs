//! Members whose files are intact, but whose trees may differ: adopted ones, and those that a quorum
//! contradicts.

use super::{configure, use_own_addresses};
use harness::wire::{code, create_mode, op};
use harness::{
    Client, Connect, Encoder, Ensemble, PATIENCE, Program, Programs, Server, free_ports,
};
use std::path::Path;
use std::process::Command;
use zk_protocol::client::OpCode;
use zk_protocol::ids::{SessionId, WallMs, Xid};
use zk_protocol::txn::{Txn, TxnEntry, TxnHeader};
use zk_storage::{SnapshotOptions, inspect, list_logs, save_snapshot};
use zk_tree::Watches;

const SERVER: &str = env!("CARGO_BIN_EXE_zabra");
const CONFIG: &str = "keyedPasswordsDelayMs=-1\nmaxSessionTimeout=600000\ndataLogDir=DIR/logs\n";
const REPLACED: &str = "has replaced this member's files";

/// Opens a session that outlasts the test, so that no transaction happens by itself.
fn connect(member: &Server) -> Client {
    Client::connect(member.client, &Connect::new_session(10 * PATIENCE)).unwrap()
}

pub(super) fn create(member: &Server, path: &str) {
    assert_eq!(connect(member).create(path, b"", create_mode::PERSISTENT).unwrap(), code::OK);
}

fn exists(member: &Server, path: &str) -> bool {
    let mut request = Encoder::default();
    request.string(path).boolean(false);
    connect(member).ask(op::EXISTS, &request.0).unwrap().error == code::OK
}

fn wait_until_logged(member: &Server, path: &str) {
    let read = || inspect(&member.dir.join("data"), &member.dir.join("logs")).ok().flatten();
    let is_logged = || read().is_some_and(|database| database.tree.get(path).is_some());
    harness::wait_until("the node on disk", PATIENCE, is_logged).unwrap();
}

/// Gives a stopped member a valid snapshot that lacks a node.
fn lose_node(member: &Server, path: &str) {
    lose_node_in(&member.dir.join("data"), &member.dir.join("logs"), path);
}

pub(super) fn lose_node_in(data_dir: &Path, log_dir: &Path, path: &str) {
    let mut database = inspect(data_dir, log_dir).unwrap().unwrap();
    assert!(database.tree.get(path).is_some());
    let last = database.last_processed();
    let header = TxnHeader {
        client_id: SessionId(1),
        cxid: Xid(1),
        zxid: last,
        time: WallMs(0),
        op: OpCode::DELETE,
    };
    let entry = TxnEntry { header, txn: Txn::Delete { path: path.into() }, digest: None };
    database.apply(&entry, &mut Vec::new(), &mut Watches::new());
    save_snapshot(
        &data_dir.join("version-2"),
        last,
        &database.freeze(),
        SnapshotOptions::default(),
    )
    .unwrap();
}

/// Runs `init` as a pod does.
fn adopt(member: &mut Server, id: &str) {
    let mut init = Command::new(SERVER);
    init.arg("init").arg(member.dir.join("zoo.cfg")).arg(format!("--id={}", member.id));
    let output = init.args(["--adopt", id, "--cluster-id=demo"]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    member.program = Program::Ours(SERVER.into());
}

fn has_logs_aside(member: &Server) -> bool {
    !list_logs(&member.dir.join("logs/version-2/damaged")).unwrap().is_empty()
}

pub(super) fn configure_apache(layout: &str, config: &str) -> Ensemble {
    let classpath = std::env::var("ZOOKEEPER_CLASSPATH").ok();
    Ensemble::configure(&Programs { server: SERVER.into(), classpath }, layout, config).unwrap()
}

/// Both voters are needed, so the leader establishes each epoch with the adopted member.
fn adopt_twice(mut ensemble: Ensemble) {
    ensemble.start_all().unwrap();
    let source = ensemble.members[0].program.clone();
    for (round, id) in [(1, "first"), (2, "second")] {
        let path = format!("/{id}");
        create(&ensemble.members[1], &path);
        ensemble.members.iter_mut().for_each(Server::kill);
        adopt(&mut ensemble.members[0], id);
        lose_node(&ensemble.members[0], &path);
        // Another `init` with this id has no effect.
        for _ in 0..2 {
            adopt(&mut ensemble.members[0], id);
            ensemble.start_all().unwrap();
            let member = &ensemble.members[0];
            assert!(exists(member, &path));
            assert_eq!(member.log().matches(REPLACED).count(), round);
            assert!(has_logs_aside(member));
            ensemble.members.iter_mut().for_each(Server::kill);
        }
        ensemble.members[0].program = source.clone();
        ensemble.start_all().unwrap();
        assert!(exists(&ensemble.members[0], &path));
    }
}

#[test]
fn an_adopted_member_takes_the_snapshot_of_our_leader_once_for_each_adoption() {
    adopt_twice(configure("SS", CONFIG));
}

#[test]
#[ignore = "needs Java: cargo xtask test"]
fn apaches_standalone_server_becomes_an_ensemble_of_one_and_moves_back_with_its_sessions() {
    let mut ensemble = configure_apache("J", CONFIG);
    ensemble.start_all().unwrap();
    let server = &mut ensemble.members[0];
    let (apache, session) = (server.program.clone(), connect(server).session);
    let as_member = format!(
        "standaloneEnabled=false\ndb.autocreate=false\nserver.1=127.0.0.1:{}:{}\n",
        server.quorum_port, server.election_port
    );
    let resume = |server: &Server, path: &str| {
        let mut client = Client::connect(server.client, &Connect::resume(&session)).unwrap();
        client.create(path, b"", create_mode::EPHEMERAL).unwrap()
    };
    for path in ["/in", "/back", "/again"] {
        assert_eq!(resume(server, path), code::OK);
        server.kill();
        if server.is_java() {
            server.edit_config(|text| text + &as_member).unwrap();
            adopt(server, path);
        } else {
            assert!(!has_logs_aside(server) && !server.dir.join("data/version-2/adopted").exists());
            server.edit_config(|text| text.replace(&as_member, "")).unwrap();
            server.program = apache.clone();
        }
        server.start().unwrap();
        server.wait_for_mode(if server.is_java() { "standalone" } else { "leader" }).unwrap();
        assert_eq!(resume(server, path), code::NODE_EXISTS);
    }
}

#[test]
#[ignore = "needs Java: cargo xtask test"]
fn the_digests_of_a_jvm_with_another_charset_are_no_damage() {
    let mut ensemble = configure_apache("S", &format!("{CONFIG}standaloneEnabled=false\n"));
    ensemble.start_all().unwrap();
    let server = &mut ensemble.members[0];
    let session = connect(server).session;
    let apache = Program::Java(std::env::var("ZOOKEEPER_CLASSPATH").unwrap());
    for (program, options, expected) in [
        (apache, vec!["-Dfile.encoding=US-ASCII".to_owned()], code::OK),
        (server.program.clone(), Vec::new(), code::NODE_EXISTS),
    ] {
        server.kill();
        (server.program, server.options) = (program, options);
        server.start().unwrap();
        server.wait_until_it_serves().unwrap();
        // With the old session, this is the first transaction of the epoch.
        let mut client = Client::connect(server.client, &Connect::resume(&session)).unwrap();
        assert_eq!(client.create("/größe", b"", create_mode::PERSISTENT).unwrap(), expected);
    }
    assert_eq!(server.metric("zk_digest_mismatches_count"), Ok(1));
}

/// Three members, of which one lacks the node `/lost`.
fn stopped_with_wrong_tree(wrong: usize) -> Ensemble {
    let mut ensemble = configure("SSS", CONFIG);
    stop_with_node(&mut ensemble);
    lose_node(&ensemble.members[wrong], "/lost");
    ensemble
}

/// Leaves the same log on all members. It has the node `/lost`.
fn stop_with_node(ensemble: &mut Ensemble) {
    ensemble.start_all().unwrap();
    create(&ensemble.members[0], "/lost");
    ensemble.members.iter().for_each(|member| wait_until_logged(member, "/lost"));
    // Otherwise the remaining members could begin another epoch.
    ensemble.members.iter().for_each(|member| member.pause().unwrap());
    ensemble.members.iter_mut().for_each(Server::kill);
}

fn start_first_and_last(ensemble: &mut Ensemble) {
    for index in [0, 2] {
        ensemble.members[index].start().unwrap();
    }
    ensemble.wait_until_all_serve().unwrap();
    assert_eq!(ensemble.leader(), Ok(2));
}

#[test]
fn a_wrong_leader_and_its_copy_do_not_replace_an_adopted_tree_that_matches_its_log() {
    let mut ensemble = stopped_with_wrong_tree(2);
    adopt(&mut ensemble.members[0], "id");
    start_first_and_last(&mut ensemble);
    assert!(exists(&ensemble.members[0], "/lost"));
    // A tree without a later transaction is unverified, so this member takes the snapshot.
    lose_node(&ensemble.members[1], "/lost");
    adopt(&mut ensemble.members[1], "id");
    ensemble.members[1].start().unwrap();
    ensemble.members[1].wait_for_line(&[REPLACED]).unwrap();
    ensemble.members[2].wait_for_line(&["no quorum agrees on a digest", "members=3"]).unwrap();
    assert!(exists(&ensemble.members[0], "/lost"));
}

#[test]
fn a_follower_or_leader_replaces_its_tree_only_if_a_quorum_agrees_on_another() {
    for wrong in [0, 2] {
        let mut ensemble = stopped_with_wrong_tree(wrong);
        start_first_and_last(&mut ensemble);
        // One against one decides nothing.
        assert!(!exists(&ensemble.members[wrong], "/lost"));
        ensemble.members[2].wait_for_line(&["no quorum agrees on a digest"]).unwrap();
        assert!(!ensemble.members.iter().any(has_logs_aside));

        ensemble.members[1].start().unwrap();
        ensemble.members[wrong].wait_for_line(&[REPLACED]).unwrap();
        ensemble.wait_until_all_serve().unwrap();
        for (index, member) in ensemble.members.iter().enumerate() {
            assert!(exists(member, "/lost"), "{member}");
            assert_eq!(has_logs_aside(member), index == wrong);
            assert_eq!(member.metric("zk_wrong_trees_replaced"), Ok((index == wrong).into()));
        }
    }
}

/// Two voters, of which the second will lead, and an observer that will learn from the first.
fn stopped_with_observer_master() -> Ensemble {
    let port = free_ports(1)[0];
    let mut ensemble = configure("SSs", &format!("{CONFIG}observerMasterPort={port}\n"));
    use_own_addresses(&ensemble);
    stop_with_node(&mut ensemble);
    ensemble
}

/// The observer starts last, because it would learn from the leader if no follower served.
fn start_and_write(ensemble: &mut Ensemble) {
    ensemble.members[..2].iter_mut().for_each(|voter| voter.start().unwrap());
    ensemble.members[0].wait_for_mode("follower").unwrap();
    ensemble.members[2].start().unwrap();
    ensemble.wait_until_all_serve().unwrap();
    create(&ensemble.members[0], "/shows-the-mismatch");
}

#[test]
fn an_observer_replaces_a_tree_that_differs_from_its_followers_and_a_quorums() {
    let mut ensemble = stopped_with_observer_master();
    lose_node(&ensemble.members[2], "/lost");
    start_and_write(&mut ensemble);

    ensemble.members[2].wait_for_line(&[REPLACED]).unwrap();
    ensemble.wait_until_all_serve().unwrap();
    assert!(exists(&ensemble.members[2], "/lost"));
    assert!(!ensemble.members[..2].iter().any(has_logs_aside));
}

#[test]
fn a_follower_with_a_copy_of_a_wrong_tree_does_not_replace_its_observers() {
    let mut ensemble = stopped_with_observer_master();
    ensemble.members[..2].iter().for_each(|voter| lose_node(voter, "/lost"));
    adopt(&mut ensemble.members[0], "id");
    start_and_write(&mut ensemble);

    ensemble.members[1].wait_for_line(&["no quorum agrees on a digest", "members=2"]).unwrap();
    assert!(exists(&ensemble.members[2], "/lost"));
    assert!(!has_logs_aside(&ensemble.members[2]));
}

/// `cargo xtask test` leaves these out.
mod full {
    use super::*;

    #[test]
    #[ignore = "needs Java: cargo xtask test full"]
    fn an_adopted_member_takes_the_snapshot_of_apaches_leader_and_moves_back() {
        adopt_twice(configure_apache("JJ", CONFIG));
    }
}
