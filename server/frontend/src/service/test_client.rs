//! A client without a socket, for tests of the code behind the connections.

#![allow(clippy::unwrap_used)]

use super::{CloseReason, Connection, Service};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};
use zk_protocol::client::connect::ConnectRequest;
use zk_protocol::client::create::CreateRequest;
use zk_protocol::client::{ErrorCode, OpCode};
use zk_protocol::ids::{ConnId, SessionId, Zxid};
use zk_protocol::jute::{Reader, Record, Writer};
use zk_tree::open_unsafe;
use zk_tree::sessions::apache_password;

const TIMEOUT: Duration = Duration::from_secs(30);

/// A client whose requests get their xids from the test.
pub struct Client {
    service: Arc<Service>,
    pub connection: Arc<Connection>,
}

impl Drop for Client {
    fn drop(&mut self) {
        self.service.remove_connection(&self.connection);
    }
}

impl Client {
    /// Connects with this session, 0 for a new one.
    pub fn connect(service: &Arc<Service>, session: SessionId) -> Self {
        let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        let connection = service.accept(peer).unwrap();
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: Zxid::ZERO,
            timeout_ms: 30_000,
            session,
            passwd: apache_password(session).to_vec(),
            read_only: Some(false),
        };
        service.connect(&connection, &request.to_vec());
        Client { service: Arc::clone(service), connection }
    }

    pub fn conn(&self) -> ConnId {
        self.connection.id
    }

    pub fn session(&self) -> SessionId {
        self.connection.state.lock().session
    }

    pub fn closed(&self) -> Option<CloseReason> {
        self.connection.state.lock().close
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
        let served = self.service.serve(&self.connection, input.as_slice());
        assert_eq!(served.consumed, input.len());
    }

    /// The packets since the last call: xid and error of each reply. The connect response, which is
    /// the first packet, counts as xid 0.
    pub fn replies(&self) -> Vec<(i32, ErrorCode)> {
        let out = std::mem::take(&mut self.connection.state.lock().out);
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
