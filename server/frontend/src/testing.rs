//! A frontend without an engine and clients without sockets, for tests.

#![allow(clippy::unwrap_used, missing_docs)]

use crate::ClientPort;
use crate::admission::WaitState;
use crate::config::FrontendConfig;
use crate::connection::{CloseReason, Connection, Phase};
use crate::consensus::Activity;
use crate::consensus::{Consensus, WriteRequest};
use crate::frontend::{Backends, Frontend};
use parking_lot::Mutex;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};
use zk_protocol::client::connect::ConnectRequest;
use zk_protocol::client::create::CreateRequest;
use zk_protocol::client::{ErrorCode, OpCode};
use zk_protocol::ids::{ConnId, SessionId, WallMs, Zxid};
use zk_protocol::jute::{Reader, Record, Writer};
use zk_tree::sessions::{Password, apache_password};
use zk_tree::{Database, open_unsafe};

const TIMEOUT: Duration = Duration::from_secs(30);

/// A [`Consensus`] that keeps all writes outstanding.
#[derive(Default)]
pub struct Submitted(pub Mutex<Vec<WriteRequest>>);

impl Consensus for Submitted {
    fn submit(&self, requests: Vec<WriteRequest>) {
        self.0.lock().extend(requests);
    }

    fn revalidate(&self, _: ConnId, _: SessionId, _: i32, _: Option<Password>) {}

    fn request_lease(&self, _: Activity) {}
}

/// A frontend with an empty tree. It does not serve yet.
#[must_use]
pub fn new_frontend(config: FrontendConfig) -> Arc<Frontend> {
    frontend_with(config, Database::new()).0
}

/// A frontend, and the requests that it submits.
#[must_use]
pub fn frontend_with(config: FrontendConfig, db: Database) -> (Arc<Frontend>, Arc<Submitted>) {
    let submitted = Arc::new(Submitted::default());
    (Frontend::new(config, db, Backends::new(submitted.clone()), WallMs(1)), submitted)
}

/// A connection that is open without a handshake. Unless `session` is 0, it has that session,
/// which counts as active.
pub fn open_connection(frontend: &Frontend, session: SessionId) -> Arc<Connection> {
    let connection = frontend.accept((Ipv4Addr::LOCALHOST, 1).into(), ClientPort::Plain).unwrap();
    let mut state = connection.lock();
    (state.phase, state.session.id) = (Phase::Open, session);
    state.session.timeout_ms = 30_000;
    drop(state);
    if session.0 != 0 {
        frontend.connections.lock().bind(session, &connection);
        connection.mark_active(Instant::now());
    }
    connection
}

/// A client whose requests get their xids from the test.
pub struct Client {
    frontend: Arc<Frontend>,
    pub connection: Arc<Connection>,
}

impl Drop for Client {
    fn drop(&mut self) {
        self.frontend.remove_connection(&self.connection);
        self.frontend.replica.watches().remove_some(self.connection.id, usize::MAX);
    }
}

impl Client {
    /// Connects with this session, 0 for a new one.
    pub fn connect(frontend: &Arc<Frontend>, session: SessionId) -> Self {
        let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        let connection = frontend.accept(peer, ClientPort::Plain).unwrap();
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: Zxid::ZERO,
            timeout_ms: 30_000,
            session,
            passwd: apache_password(session).to_vec(),
            read_only: Some(false),
        };
        frontend.connect(&connection, &request.to_vec());
        Client { frontend: Arc::clone(frontend), connection }
    }

    pub fn conn(&self) -> ConnId {
        self.connection.id
    }

    pub fn session(&self) -> SessionId {
        self.connection.lock().session.id
    }

    pub fn closed(&self) -> Option<CloseReason> {
        self.connection.lock().close_reason()
    }

    /// Sends all requests in one piece.
    pub fn send(&self, requests: &[(i32, OpCode, Vec<u8>)]) {
        let mut input = Writer::new();
        for (xid, op, body) in requests {
            let mut request = Writer::new();
            request.int(*xid);
            request.int(op.0);
            request.raw(body);
            input.buffer(request.as_slice());
        }
        let served =
            self.frontend.serve(&self.connection, input.as_slice(), &mut WaitState::default());
        assert_eq!(served.consumed, input.len());
    }

    /// The packets since the last call: xid and error of each reply. The connect response, which is
    /// the first packet, counts as xid 0.
    pub fn replies(&self) -> Vec<(i32, ErrorCode)> {
        let out = std::mem::take(&mut self.connection.lock().output.buffer);
        let mut packets = Reader::new(out.as_slice());
        let mut replies = Vec::new();
        while !packets.is_empty() {
            let packet = packets.buffer().unwrap();
            let mut packet = Reader::new(packet);
            let xid = packet.int().unwrap();
            packet.long().unwrap();
            replies.push((xid, ErrorCode(packet.int().unwrap())));
        }
        replies
    }

    pub fn await_replies(&self, count: usize) -> Vec<(i32, ErrorCode)> {
        let deadline = Instant::now() + TIMEOUT;
        let mut replies = self.replies();
        while replies.len() < count {
            assert!(
                Instant::now() < deadline,
                "only {replies:?} arrived, and the connection's close reason is {:?}",
                self.closed()
            );
            std::thread::sleep(Duration::from_millis(1));
            replies.extend(self.replies());
        }
        replies
    }
}

/// A request to create a persistent node.
pub fn create(xid: i32, path: &str) -> (i32, OpCode, Vec<u8>) {
    let request = CreateRequest { path: path.to_owned(), data: None, acl: open_unsafe(), flags: 0 };
    (xid, OpCode::CREATE, request.to_vec())
}

pub fn sync(xid: i32) -> (i32, OpCode, Vec<u8>) {
    let mut path = Writer::new();
    path.string("/");
    (xid, OpCode::SYNC, path.into_vec())
}
