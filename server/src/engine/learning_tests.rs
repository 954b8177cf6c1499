//! Tests of an engine that learns from a leader whose messages the tests send.

use super::events::EventSender;
use super::maintenance::Query;
use super::tests::new_engine;
use super::{EngineError, EngineEvent};
use crate::peers::{PeerEvent, write_snapshot};
use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};
use zk_config::{IdNeed, read_config};
use zk_frontend::ClientPort;
use zk_frontend::Frontend;
use zk_protocol::client::OpCode;
use zk_protocol::dialect::Dialect;
use zk_protocol::ids::{ConnId, Epoch, ServerId, SessionId, WallMs, Xid, Zxid};
use zk_protocol::jute::Record;
use zk_protocol::txn::{Txn, TxnDigest, TxnEntry, TxnHeader};
use zk_storage::{SnapshotOptions, StorageError, inspect, save_snapshot};
use zk_tree::{Database, Watches, open_unsafe};
use zk_zab::wire::{FromLeader, Grant, LeaderHeartbeat, Leases, PacketType, Ping};
use zk_zab::{Entry, LeaderMessage, Notification, PeerState, Vote};

const PATIENCE: Duration = Duration::from_secs(30);
const EPOCH: Epoch = Epoch(2);
const CONFIG: &str = "server.1=127.0.0.1:1:2:participant\nversion=100000009";
const PROPOSED_FILE: &str = "zoo.cfg.dynamic.next";

/// A tree with one node besides the default ones.
fn tree(path: &str, zxid: Zxid) -> Database {
    let mut database = Database::new();
    create(&mut database, path, zxid);
    database
}

/// Creates a node. Returns the proposal, with the tree's new digest.
fn create(database: &mut Database, path: &str, zxid: Zxid) -> LeaderMessage {
    let header = TxnHeader {
        client_id: SessionId(1),
        cxid: Xid(1),
        zxid,
        time: WallMs(1),
        op: OpCode::CREATE,
    };
    let txn = Txn::Create {
        path: path.into(),
        data: None,
        acl: open_unsafe().into(),
        ephemeral: false,
        parent_cversion: -1,
    };
    let mut entry = TxnEntry { header, txn, digest: None };
    database.apply(&entry, &mut Vec::new(), &mut Watches::new());
    entry.digest = Some(TxnDigest { version: 2, tree_digest: database.digest() });
    let payload = entry.to_vec().into();
    LeaderMessage::Proposals(Entry { zxid, payload }.into())
}

fn send(leader: &mut TcpStream, message: LeaderMessage) {
    let bytes = FromLeader::Zab(message).into_vec();
    leader.write_all(&bytes).unwrap();
}

/// Sends a snapshot with the node `path`, whose last transaction has set [`CONFIG`].
fn send_snapshot_with_config(leader: &mut TcpStream, path: &str) {
    let zxid = Zxid::new(Epoch(1), 9);
    let mut database = tree(path, zxid);
    database.set_config(CONFIG.as_bytes(), zxid, WallMs(1));
    write_snapshot(leader, zxid, &database.freeze()).unwrap();
}

/// Reads a packet without identities, and returns its type. Closing a socket with unread bytes
/// resets the connection.
fn receive(leader: &mut TcpStream) -> PacketType {
    let mut read_int = || {
        let mut bytes = [0; 4];
        leader.read_exact(&mut bytes).expect("a packet");
        i32::from_be_bytes(bytes)
    };
    let [kind, _epoch, _counter, data_bytes] = [(); 4].map(|()| read_int());
    let mut data_and_identities = vec![0; data_bytes.max(0) as usize + 4];
    leader.read_exact(&mut data_and_identities).unwrap();
    // Only a member that has had a leader sends that.
    if PacketType(kind) == PacketType::LEASE_TABLE { receive(leader) } else { PacketType(kind) }
}

/// A member whose leader, member 2, is the test. It has a client that wants to resume its session.
struct Learner {
    client: ConnId,
    events: EventSender,
    frontend: Arc<Frontend>,
    leader: TcpListener,
}

impl Learner {
    /// Announces the leader until the member connects, then continues up to ACKEPOCH.
    fn join(&self) -> TcpStream {
        let vote =
            Vote { leader: ServerId(2), zxid: Zxid::new(Epoch(1), 9), peer_epoch: EPOCH, round: 9 };
        let started = Instant::now();
        let mut leader = loop {
            match self.leader.accept() {
                Ok((stream, _)) => break stream,
                Err(error) => assert_eq!(error.kind(), ErrorKind::WouldBlock, "{error}"),
            }
            assert!(started.elapsed() < PATIENCE, "the member does not connect");
            for (from, state) in [(3, PeerState::Following), (2, PeerState::Leading)] {
                let notification = Notification {
                    state,
                    vote,
                    config_text: String::new(),
                    proposed_text: String::new(),
                    reach: None,
                };
                let from = ServerId(from);
                let event = PeerEvent::Notification {
                    from,
                    dialect: Dialect::Apache35,
                    notification,
                    permit: None,
                };
                assert!(self.events.send(event));
            }
            let revalidate = EngineEvent::Revalidate {
                unchecked: None,
                conn: self.client,
                session: SessionId(5),
                timeout_ms: 1000,
            };
            assert!(self.events.send(revalidate));
            thread::sleep(Duration::from_millis(10));
        };
        leader.set_nonblocking(false).unwrap();
        leader.set_read_timeout(Some(PATIENCE)).unwrap();
        // A leader closes the connection if the first message is any other.
        assert_eq!(receive(&mut leader), PacketType::FOLLOWER_INFO);
        send(&mut leader, LeaderMessage::Info { epoch: EPOCH, dialect: Dialect::OWN });
        assert_eq!(receive(&mut leader), PacketType::ACK_EPOCH);
        leader
    }

    fn has(&self, path: &str) -> bool {
        self.frontend.replica.read().tree.get(path).is_some()
    }

    fn wait(&self, what: &str, done: impl Fn(&Self) -> bool) {
        let started = Instant::now();
        while !done(self) {
            assert!(started.elapsed() < PATIENCE, "timed out waiting for {what}");
            thread::sleep(Duration::from_millis(5));
        }
    }
}

fn write_disk(dir: &Path, leader_port: u16, end: Zxid) -> std::path::PathBuf {
    let version = dir.join("version-2");
    std::fs::create_dir(&version).unwrap();
    let frozen = tree("/kept", end).freeze();
    save_snapshot(&version, end, &frozen, SnapshotOptions::default()).unwrap();
    let ports = harness::free_ports(6);
    let text = format!(
        "dataDir={}\ninitLimit=10\nsyncLimit=5\nreconfigEnabled=true\ndb.autocreate=true\n\
         server.1=127.0.0.1:{}:{}\nserver.2=127.0.0.1:{leader_port}:{}\nserver.3=127.0.0.1:{}:{}\n",
        dir.display(),
        ports[0],
        ports[1],
        ports[2],
        ports[3],
        ports[4],
    );
    std::fs::write(dir.join("myid"), "1").unwrap();
    let file = dir.join("zoo.cfg");
    std::fs::write(&file, text).unwrap();
    file
}

/// Starts a member on a disk whose last transaction is `end`. Returns it with its engine's thread.
async fn start(dir: &Path, end: Zxid) -> (Learner, thread::JoinHandle<Result<(), EngineError>>) {
    let leader = TcpListener::bind("127.0.0.1:0").unwrap();
    leader.set_nonblocking(true).unwrap();
    let file = write_disk(dir, leader.local_addr().unwrap().port(), end);
    let config = read_config(&file, &[], IdNeed::Required).unwrap();
    let engine = new_engine(&config).await;
    let (frontend, events) = (Arc::clone(&engine.frontend), engine.events.sender());
    let engine = thread::spawn(move || engine.run());
    let client = frontend.accept(([127, 0, 0, 1], 1).into(), ClientPort::Plain).unwrap().id;
    let learner = Learner { client, events, frontend, leader };
    (learner, engine)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_sends_followerinfo_before_it_revalidates_sessions() {
    let dir = tempfile::tempdir().unwrap();
    let (learner, engine) = start(dir.path(), Zxid::new(Epoch(1), 5)).await;
    tokio::task::block_in_place(|| drop(learner.join()));
    assert!(learner.events.send(EngineEvent::Shutdown));
    engine.join().unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_stores_the_configuration_of_a_snapshot_that_no_newleader_follows() {
    let dir = tempfile::tempdir().unwrap();
    let (learner, engine) = start(dir.path(), Zxid::new(Epoch(1), 5)).await;
    tokio::task::block_in_place(|| {
        let mut leader = learner.join();
        send_snapshot_with_config(&mut leader, "/sent");
        learner.wait("the snapshot", |learner| learner.has("/sent"));
    });
    assert!(learner.events.send(EngineEvent::Shutdown));
    engine.join().unwrap().unwrap();
    let stored = std::fs::read_to_string(dir.path().join(PROPOSED_FILE));
    assert_eq!(stored.unwrap().trim(), CONFIG);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_keeps_its_proposed_configuration_if_a_snapshot_without_it_is_not_installed() {
    let dir = tempfile::tempdir().unwrap();
    let (learner, engine) = start(dir.path(), Zxid::new(Epoch(1), 5)).await;
    let (fail, must_fail) = mpsc::channel();
    let path = dir.path().join("version-2");
    let fail_later = Query(Box::new(move |engine| {
        let job = move || {
            must_fail.recv().unwrap();
            let first = Zxid::ZERO;
            Err(StorageError::DiskFull { first, path })
        };
        engine.disk.run_after_appends(job).unwrap();
    }));
    tokio::task::block_in_place(|| {
        let mut leader = learner.join();
        send_snapshot_with_config(&mut leader, "/first");
        drop(leader);
        let mut leader = learner.join();
        assert!(learner.events.send(EngineEvent::Query(fail_later)));
        let earlier = Zxid::new(Epoch(1), 8);
        write_snapshot(&mut leader, earlier, &tree("/second", earlier).freeze()).unwrap();
        learner.wait("the second snapshot", |learner| learner.has("/second"));
        fail.send(()).unwrap();
        learner.wait("the tree from the disk", |learner| learner.has("/first"));
    });
    assert!(learner.events.send(EngineEvent::Shutdown));
    engine.join().unwrap().unwrap();
    let stored = std::fs::read_to_string(dir.path().join(PROPOSED_FILE));
    assert_eq!(stored.unwrap().trim(), CONFIG);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_serves_its_own_tree_again_if_the_leaders_snapshot_is_incomplete() {
    let dir = tempfile::tempdir().unwrap();
    let end = Zxid::new(Epoch(1), 5);
    let (learner, engine) = start(dir.path(), end).await;
    tokio::task::block_in_place(|| {
        assert!(learner.has("/kept"));
        let mut leader = learner.join();
        send(&mut leader, LeaderMessage::Snap { zxid: end.next() });
        // The memory may not suffice for two trees.
        learner.wait("the old tree to be freed", |learner| !learner.has("/kept"));
        drop(leader);
        // The next leader sends no transactions, so the member must read its tree from the disk.
        while learner.frontend.serving().is_none() {
            let mut leader = learner.join();
            send(&mut leader, LeaderMessage::Diff { zxid: end });
            let zxid = EPOCH.start();
            let config_text = String::new();
            send(&mut leader, LeaderMessage::NewLeader { zxid, config_text });
            assert_eq!(receive(&mut leader), PacketType::ACK);
            let heartbeat = LeaderHeartbeat {
                ping: Some(Ping { round: 1, wants_report: true }),
                stamp: 0,
                committed: end,
                voters: Dialect::OWN,
                leases: Leases::All(Vec::new()),
                grants: Vec::new(),
                is_member_missing: false,
            };
            let grants = vec![Grant { length_ms: i64::MAX, spans_ping: true, refused: Vec::new() }];
            let answer = LeaderHeartbeat { ping: None, grants, ..heartbeat.clone() };
            for heartbeat in [heartbeat, answer] {
                leader.write_all(&FromLeader::Heartbeat(Box::new(heartbeat)).into_vec()).unwrap();
            }
            send(&mut leader, LeaderMessage::UpToDate);
            // The member serves, or first closes the connection and reads its disk. It may
            // acknowledge UPTODATE before it serves, and then sends nothing more.
            let pause = Duration::from_millis(5);
            leader.set_read_timeout(Some(pause)).unwrap();
            let is_closed = |leader: &mut TcpStream| match leader.read(&mut [0; 64]) {
                Ok(read) => read == 0,
                Err(error) => error.kind() != ErrorKind::WouldBlock,
            };
            while learner.frontend.serving().is_none() && !is_closed(&mut leader) {}
            learner.wait("the complete tree", |learner| {
                learner.frontend.serving().is_none() || learner.has("/kept")
            });
        }
        assert!(learner.has("/kept"));
    });
    assert!(learner.events.send(EngineEvent::Shutdown));
    engine.join().unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_truncation_after_an_incomplete_snapshot_applies_no_transaction_twice() {
    let dir = tempfile::tempdir().unwrap();
    let end = Zxid::new(Epoch(1), 5);
    let (learner, engine) = start(dir.path(), end).await;
    tokio::task::block_in_place(|| {
        let mut leader = learner.join();
        send(&mut leader, LeaderMessage::Diff { zxid: end });
        let mut database = tree("/kept", end);
        for (count, path) in (1..).zip(["/first", "/second", "/truncated"]) {
            send(&mut leader, create(&mut database, path, end.plus(count)));
        }
        drop(leader);
        let mut leader = learner.join();
        send(&mut leader, LeaderMessage::Snap { zxid: end });
        learner.wait("the old tree to be freed", |learner| !learner.has("/kept"));
        drop(leader);
        let mut leader = learner.join();
        send(&mut leader, LeaderMessage::Trunc { zxid: end.plus(2) });
        learner.wait("the tree from the disk", |learner| learner.has("/second"));
    });
    assert!(learner.events.send(EngineEvent::Shutdown));
    engine.join().unwrap().unwrap();
    assert!(learner.has("/kept") && !learner.has("/truncated"));
    assert_eq!(learner.frontend.replica.read().digest_mismatches(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn digests_are_compared_only_after_the_transactions_in_a_fuzzy_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let (learner, engine) = start(dir.path(), Zxid::new(Epoch(1), 5)).await;
    tokio::task::block_in_place(|| {
        let mut leader = learner.join();
        let zxid = Zxid::new(Epoch(1), 9);
        let mut database = tree("/first", zxid);
        let contained = [1, 2].map(|n| create(&mut database, &format!("/{n}"), zxid.plus(n)));
        write_snapshot(&mut leader, zxid, &database.freeze()).unwrap();
        let wrong = create(&mut Database::new(), "/wrong", zxid.plus(3));
        for (n, proposal) in (1..).zip(contained.into_iter().chain([wrong])) {
            send(&mut leader, proposal);
            send(&mut leader, LeaderMessage::Commit { zxid: zxid.plus(n) });
        }
        let (zxid, config_text) = (EPOCH.start(), String::new());
        send(&mut leader, LeaderMessage::NewLeader { zxid, config_text });
        assert_eq!(receive(&mut leader), PacketType::ACK);
        send(&mut leader, LeaderMessage::UpToDate);
        learner.wait("the last transaction", |learner| learner.has("/wrong"));
    });
    assert!(learner.events.send(EngineEvent::Shutdown));
    engine.join().unwrap().unwrap();
    assert_eq!(learner.frontend.replica.read().digest_mismatches(), 1);
    let restarted = inspect(dir.path(), dir.path()).unwrap().unwrap();
    assert_eq!(restarted.digest_mismatches(), 1);
}

/// Otherwise Apache's server would not start on this disk.
#[tokio::test(flavor = "multi_thread")]
async fn the_epoch_file_keeps_up_with_an_unfinished_synchronisation() {
    for is_snapshot in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let (end, zxid) = (Zxid::new(Epoch(1), 5), EPOCH.start().next());
        let (learner, engine) = start(dir.path(), end).await;
        tokio::task::block_in_place(|| {
            let mut leader = learner.join();
            if is_snapshot {
                let mut database = tree("/new", zxid);
                database.set_config(CONFIG.as_bytes(), Zxid::new(Epoch(1), 9), WallMs(1));
                write_snapshot(&mut leader, zxid, &database.freeze()).unwrap();
            } else {
                send(&mut leader, LeaderMessage::Diff { zxid });
                send(&mut leader, create(&mut tree("/kept", end), "/new", zxid));
            }
            let read = || std::fs::read(dir.path().join("version-2/currentEpoch")).unwrap();
            learner.wait("the epoch file", |_| read().starts_with(b"+2\n"));
            assert_eq!(inspect(dir.path(), dir.path()).unwrap().unwrap().last_processed(), zxid);
        });
        assert!(learner.events.send(EngineEvent::Shutdown));
        engine.join().unwrap().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_tree_is_replaced_only_once() {
    let dir = tempfile::tempdir().unwrap();
    let end = Zxid::new(Epoch(1), 5);
    let (learner, engine) = start(dir.path(), end).await;
    tokio::task::block_in_place(|| {
        let differs = FromLeader::DigestResult { differs: true }.into_vec();
        let mut leader = learner.join();
        send(&mut leader, LeaderMessage::Diff { zxid: end });
        leader.write_all(&differs).unwrap();
        let mut leader = learner.join();
        send_snapshot_with_config(&mut leader, "/new");
        leader.write_all(&differs).unwrap();
        leader.write_all(&FromLeader::DigestRequest.into_vec()).unwrap();
        assert_eq!(receive(&mut leader), PacketType::DIGEST);
    });
    assert!(learner.events.send(EngineEvent::Shutdown));
    engine.join().unwrap().unwrap();
}
