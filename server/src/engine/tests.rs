//! The engine of a standalone server: how very many or very large sessions end, and what memory it
//! frees.

use super::EngineError;
use super::events::EventQueue;
use super::run_loop::Engine;
use super::sessions::IN_FLIGHT_MAX;
use super::settings::frontend_config;
use super::start::prepare;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use zk_config::ServerConfig;
use zk_frontend::testing::open_connection;
use zk_frontend::{Frontend, WriteRequest};
use zk_protocol::client::create::CreateRequest;
use zk_protocol::client::multi::{MultiRequest, WriteOp};
use zk_protocol::client::{Id, OpCode};
use zk_protocol::ids::{ConnId, SessionId, WallMs, Xid, Zxid};
use zk_protocol::jute::{Record as _, Writer};
use zk_protocol::txn::{Request, Txn, TxnEntry, TxnHeader};
use zk_tree::open_unsafe;
use zk_zab::{Entry, Output};

const PATIENCE: Duration = Duration::from_secs(30);

pub(super) async fn new_engine(config: &ServerConfig) -> Engine {
    prepare(config, frontend_config(config), EventQueue::new(), None, &Handle::current())
        .await
        .unwrap()
        .0
}

fn request(session: i64, op: OpCode, body: Vec<u8>) -> WriteRequest {
    let auth: Arc<[Id]> = Arc::from([]);
    WriteRequest {
        conn: ConnId(1),
        number: 1,
        request: Request { session: SessionId(session), xid: Xid(0), op, body: body.into(), auth },
        permit: None,
    }
}

fn create_session_request(session: i64, timeout_ms: i32) -> WriteRequest {
    let mut body = Writer::new();
    body.int(timeout_ms);
    request(session, OpCode::CREATE_SESSION, body.into_vec())
}

fn create_node_request(session: i64, path: &str) -> WriteRequest {
    let create = CreateRequest { path: path.to_owned(), data: None, acl: open_unsafe(), flags: 0 };
    request(session, OpCode::CREATE, create.to_vec())
}

/// A server whose engine the test runs step by step.
struct SteppedServer {
    engine: Engine,
    dir: tempfile::TempDir,
}

impl SteppedServer {
    async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().display().to_string();
        let config = ServerConfig::without_file(&[("dataDir".into(), data)]).unwrap();
        let mut engine = new_engine(&config).await;
        engine.start().unwrap();
        let mut server = SteppedServer { engine, dir };
        server.apply_until(|frontend| frontend.replica.read().tree.secret().is_some());
        server
    }

    /// Processes events until `done` returns true.
    fn apply_until(&mut self, done: impl Fn(&Frontend) -> bool) {
        while !done(&self.engine.frontend) {
            self.process_event();
        }
    }

    fn process_event(&mut self) {
        self.engine.flush().unwrap();
        let event = self.engine.events.wait(PATIENCE).unwrap();
        self.engine.handle(event).unwrap();
        self.engine.flush().unwrap();
    }

    /// Runs the engine's loop once, with one event.
    fn run_once(&mut self) {
        self.engine.expire_sessions().unwrap();
        self.process_event();
    }
}

/// The number of transactions that are prepared but not applied.
fn uncommitted(engine: &Engine) -> usize {
    let applied = engine.frontend.replica.read().last_processed();
    let next = engine.mode.next_zxid(engine.writes.prepared.count()).unwrap();
    (next.0 - applied.next().0) as usize
}

#[tokio::test]
async fn prepared_transactions_are_discarded_with_the_other_requests() {
    let mut server = SteppedServer::start().await;
    let engine = &mut server.engine;
    engine.receive_write(create_session_request(1, 60_000)).unwrap();
    assert_eq!(engine.writes.prepared.count(), 1);
    engine.start_recovery(String::new());
    engine.flush().unwrap();
    assert_eq!(uncommitted(engine), 0);
}

#[tokio::test]
async fn other_requests_are_processed_while_thousands_of_sessions_are_closed() {
    const SESSIONS: i64 = 3 * IN_FLIGHT_MAX as i64;
    for are_closed_by_clients in [false, true] {
        let mut server = SteppedServer::start().await;
        let timeout_ms = if are_closed_by_clients { 60_000 } else { 1 };
        let sessions = |frontend: &Frontend| frontend.replica.read().sessions().len();
        for session in 1..=SESSIONS {
            let creation = create_session_request(session, timeout_ms);
            server.engine.receive_write(creation).unwrap();
        }
        let other = SESSIONS + 1;
        let creation = create_session_request(other, 60_000);
        server.engine.receive_write(creation).unwrap();
        server.apply_until(|frontend| sessions(frontend) == other as usize);
        let before = server.engine.frontend.replica.read().last_processed();
        if are_closed_by_clients {
            for session in 1..=SESSIONS {
                let end = request(session, OpCode::CLOSE_SESSION, Vec::new());
                server.engine.receive_write(end).unwrap();
            }
        } else {
            while uncommitted(&server.engine) < IN_FLIGHT_MAX {
                server.engine.expire_sessions().unwrap();
            }
        }
        let create = create_node_request(other, "/other");
        server.engine.receive_write(create).unwrap();
        server.apply_until(|frontend| frontend.replica.read().tree.get("/other").is_some());
        {
            let database = server.engine.frontend.replica.read();
            let created = database.tree.get("/other").unwrap().stat().czxid;
            assert_eq!(created.0 - before.0, IN_FLIGHT_MAX as i64 + 1);
        }
        // The other sessions are closed, too.
        while sessions(&server.engine.frontend) > 1 {
            let left = sessions(&server.engine.frontend);
            server.engine.expire_sessions().unwrap();
            // On a slow machine, they may not have expired yet.
            if uncommitted(&server.engine) > 0 {
                server.apply_until(|frontend| sessions(frontend) < left);
            }
        }
    }
}

#[tokio::test]
async fn nothing_is_applied_after_an_undecodable_transaction() {
    const UNDECODABLE: Zxid = Zxid(71);
    let mut server = SteppedServer::start().await;
    let engine = &mut server.engine;
    for zxid in (2..=200).map(Zxid) {
        let header = TxnHeader {
            client_id: SessionId(zxid.0),
            cxid: Xid(0),
            zxid,
            time: WallMs(1),
            op: OpCode::CREATE_SESSION,
        };
        let (txn, digest) = (Txn::CreateSession { timeout_ms: 60_000 }, None);
        let mut payload = TxnEntry { header, txn, digest }.to_vec();
        if zxid == UNDECODABLE {
            payload.pop();
        }
        let payload = payload.into();
        engine.deliver(Entry { zxid, payload }.into());
    }
    let flushed = engine.flush();
    assert!(matches!(flushed, Err(EngineError::Undecodable { zxid: UNDECODABLE, .. })));
    // The engine flushes again before it ends.
    engine.flush().unwrap();
    assert!(engine.frontend.replica.read().last_processed() < UNDECODABLE);
}

#[tokio::test]
async fn a_client_that_closes_its_session_does_not_wait_for_thousands_that_have_expired() {
    const SESSIONS: i64 = 3 * IN_FLIGHT_MAX as i64;
    let mut server = SteppedServer::start().await;
    for session in 1..=SESSIONS {
        let creation = create_session_request(session, 1);
        server.engine.receive_write(creation).unwrap();
    }
    let closed = SessionId(SESSIONS + 1);
    let creation = create_session_request(closed.0, 60_000);
    server.engine.receive_write(creation).unwrap();
    let has_session =
        |frontend: &Frontend| frontend.replica.read().sessions().contains_key(&closed);
    server.apply_until(has_session);
    while uncommitted(&server.engine) < IN_FLIGHT_MAX {
        server.engine.expire_sessions().unwrap();
    }
    let end = request(closed.0, OpCode::CLOSE_SESSION, Vec::new());
    server.engine.receive_write(end).unwrap();
    while has_session(&server.engine.frontend) {
        server.run_once();
    }
    let left = server.engine.frontend.replica.read().sessions().len();
    assert!(left >= IN_FLIGHT_MAX, "{left}");
}

#[tokio::test]
async fn activity_is_collected_every_half_tick_even_if_sessions_expire_more_often() {
    let mut server = SteppedServer::start().await;
    let engine = &mut server.engine;
    open_connection(&engine.frontend, SessionId(1));
    engine.sessions.set_next_activity_report(Instant::now() + PATIENCE);
    engine.sessions.leases.tracker.add(SessionId(2), 0, -1_000);
    engine.sessions.report_to_self_if_due(&engine.mode);
    engine.expire_sessions().unwrap();
    assert_eq!(uncommitted(engine), 1, "the second session is closed");
    assert_eq!(
        engine.frontend.connections.drain_touched().len(),
        1,
        "its activity was already collected"
    );
}

/// Ephemeral nodes whose deletion takes several transactions.
const LARGE: usize = 2_000;

fn ephemeral_count(server: &SteppedServer) -> usize {
    let database = server.engine.frontend.replica.read();
    database.tree.ephemerals_count()
}

/// A server with a session that has [`LARGE`] nodes and that its client has just closed.
async fn closing_large_session(session: i64) -> SteppedServer {
    let mut server = SteppedServer::start().await;
    let creation = create_session_request(session, 60_000);
    server.engine.receive_write(creation).unwrap();
    for part in 0..4 {
        let creation = |node| {
            let request = CreateRequest {
                path: format!("/{part}-{node}"),
                data: None,
                acl: open_unsafe(),
                flags: 1,
            };
            WriteOp::Create(OpCode::CREATE, request)
        };
        let ops = (0..LARGE / 4).map(creation).collect();
        let creations = request(session, OpCode::MULTI, MultiRequest { ops }.to_vec());
        server.engine.receive_write(creations).unwrap();
    }
    server.apply_until(|frontend| frontend.replica.read().tree.ephemerals_count() == LARGE);
    let end = request(session, OpCode::CLOSE_SESSION, Vec::new());
    server.engine.receive_write(end).unwrap();
    server
}

#[tokio::test]
async fn other_requests_are_processed_while_a_session_with_very_many_nodes_is_closed() {
    let mut server = closing_large_session(1).await;
    server.engine.receive_write(create_session_request(2, 60_000)).unwrap();
    server.apply_until(|frontend| {
        let database = frontend.replica.read();
        database.sessions().contains_key(&SessionId(2))
    });
    assert_eq!(ephemeral_count(&server), LARGE);
    while ephemeral_count(&server) > 0 {
        let before = ephemeral_count(&server);
        server.run_once();
        assert!(before - ephemeral_count(&server) <= IN_FLIGHT_MAX);
    }
}

#[tokio::test]
async fn a_member_frees_its_tree_before_it_reads_its_disk_again() {
    for truncates in [false, true] {
        let mut server = SteppedServer::start().await;
        let creation = create_session_request(1, 60_000);
        server.engine.receive_write(creation).unwrap();
        let sessions = |frontend: &Frontend| frontend.replica.read().sessions().len();
        server.apply_until(|frontend| sessions(frontend) == 1);
        // Recovery starts by removing unfinished snapshots, and fails because this is a directory.
        let unfinished = server.dir.path().join("version-2/tmp.snapshot.1");
        std::fs::create_dir(unfinished).unwrap();
        server.engine.end_role().unwrap();
        let (to, reload) = (Zxid(1), true);
        let read = if truncates {
            server.engine.perform(Output::Truncate { to, reload })
        } else {
            server.engine.reload_disk()
        };
        assert!(read.is_err());
        assert_eq!(sessions(&server.engine.frontend), 0);
    }
}

#[tokio::test]
async fn the_next_leader_refuses_and_closes_a_session_whose_nodes_are_partly_deleted() {
    let mut server = closing_large_session(1).await;
    while ephemeral_count(&server) == LARGE {
        server.run_once();
    }
    assert!(ephemeral_count(&server) > 0);
    server.engine.end_role().unwrap();
    server.engine.start().unwrap();
    let now_ms = server.engine.clock.now_ms();
    let tracker = &mut server.engine.sessions.leases.tracker;
    assert!(!tracker.touch(SessionId(1), 60_000, now_ms));
    while !server.engine.sessions.leases.tracker.is_empty() {
        server.run_once();
    }
    assert_eq!(ephemeral_count(&server), 0);
}

#[tokio::test]
async fn a_sync_holds_its_permit_until_earlier_writes_are_applied_or_the_role_ends() {
    let mut server = SteppedServer::start().await;
    let permits = Arc::new(Semaphore::new(1));
    let write_and_sync = |server: &mut SteppedServer, write: WriteRequest| {
        server.engine.receive_write(write).unwrap();
        let mut sync = request(1, OpCode::SYNC, Vec::new());
        sync.permit = Arc::clone(&permits).try_acquire_owned().ok();
        server.engine.receive_write(sync).unwrap();
        assert_eq!(permits.available_permits(), 0);
    };
    write_and_sync(&mut server, create_session_request(1, 60_000));
    server.apply_until(|_| permits.available_permits() == 1);
    write_and_sync(&mut server, create_node_request(1, "/a"));
    server.engine.start_recovery(String::new());
    assert_eq!(permits.available_permits(), 1);
}
