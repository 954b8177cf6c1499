//! What clients see, byte for byte: real sockets and raw frames against a standalone server. The tests
//! can pause its engine, and look into its frontend.

mod admin;
mod auth;
mod bad_input;
mod corners;
mod limits;
mod ordering;
mod sessions;

use super::EngineEvent;
use super::events::{EventQueue, EventSender};
use super::maintenance::Query;
use super::start::prepare;
use crate::admin::{AdminContext, four_letter};
use harness::wire::{code, op, xid};
use harness::{
    Client, Connect, Decoder, Encoder, PATIENCE, Reply, Session, connect_tcp, frame, is_closed,
    read_frame, request, wait_until,
};
use std::io::Write as _;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;
use tokio::runtime::{Builder, Handle};
use zk_config::ServerConfig;
use zk_frontend::ports::Listener;
use zk_frontend::{Frontend, FrontendConfig};
use zk_protocol::ids::ServerId;

fn config() -> FrontendConfig {
    let mut config = FrontendConfig { server_id: ServerId(1), ..FrontendConfig::default() };
    config.client.min_session_timeout_ms = 400;
    config.client.max_session_timeout_ms = 40_000;
    let words = ["ruok", "stat", "mntr", "conf", "isro", "wchs"];
    config.client.four_letter_words = words.map(str::to_owned).to_vec();
    config
}

/// A running server.
struct Server {
    frontend: Arc<Frontend>,
    address: SocketAddr,
    events: EventSender,
}

impl Server {
    /// Blocks the engine until the returned value is dropped.
    fn pause_engine(&self) -> mpsc::Sender<()> {
        let (has_paused, paused) = mpsc::channel();
        let (pause, end) = mpsc::channel();
        self.events.send(EngineEvent::Query(Query(Box::new(move |_| {
            has_paused.send(()).unwrap();
            end.recv().unwrap_err();
        }))));
        paused.recv().unwrap();
        pause
    }
}

/// Starts a server and runs `test` on a thread that may block.
fn with_server(frontend_config: FrontendConfig, test: impl FnOnce(&Server) + Send + 'static) {
    let dir = harness::scratch().unwrap();
    let settings = [("dataDir", dir.path().display().to_string()), ("tickTime", "200".to_owned())];
    let config = ServerConfig::without_file(&settings.map(|(key, value)| (key.to_owned(), value)));
    let config = config.unwrap();

    let runtime = Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    runtime.block_on(async move {
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let listener = Listener::bind(any, frontend_config.client.listen_backlog).unwrap();
        let (queue, peers) = (EventQueue::new(), Handle::current());
        let (engine, _) = prepare(&config, frontend_config, queue, None, &peers).await.unwrap();
        let (frontend, events) = (Arc::clone(&engine.frontend), engine.events.sender());
        let engine = thread::spawn(move || engine.run());
        wait_until("the server", PATIENCE, || frontend.serving().is_some()).unwrap();

        let address = listener.local_address().unwrap();
        let words = four_letter::handler(Arc::new(AdminContext::new(Arc::clone(&frontend))));
        tokio::spawn(listener.run(Arc::clone(&frontend), words));
        let server = Server { frontend, address, events: events.clone() };
        tokio::task::spawn_blocking(move || test(&server)).await.unwrap();

        events.send(EngineEvent::Shutdown);
        engine.join().unwrap().unwrap();
    });
}

/// Connects with a new session.
fn connect(server: &Server) -> Client {
    Client::connect(server.address, &Connect::default()).unwrap()
}

/// Connects with a new session that has a timeout.
fn connect_for(server: &Server, timeout_ms: i32) -> Client {
    let request = Connect { timeout_ms, ..Connect::default() };
    Client::connect(server.address, &request).unwrap()
}

/// Connects with a session that exists, or existed.
fn resume(server: &Server, session: &Session) -> Client {
    Client::connect(server.address, &Connect::resume(session)).unwrap()
}

fn ping() -> Vec<u8> {
    request(xid::PING, op::PING, &[])
}

/// A request with a path and a watch flag.
fn read(xid: i32, op: i32, path: &str, watch: bool) -> Vec<u8> {
    request(xid, op, &Encoder::default().string(path).boolean(watch).0)
}

fn create(xid: i32, path: &str, data: &[u8], create_mode: i32) -> Vec<u8> {
    let mut body = Encoder::default();
    body.string(path).buffer(data).open_acl().int(create_mode);
    request(xid, op::CREATE, &body.0)
}

fn set_data(xid: i32, path: &str, data: &[u8]) -> Vec<u8> {
    let mut body = Encoder::default();
    body.string(path).buffer(data).int(-1);
    request(xid, op::SET_DATA, &body.0)
}

/// Sends frames of the test's own and reads whatever arrives next.
trait RawFrames {
    /// Sends bytes: a part of a frame, or any number of frames.
    fn write(&mut self, bytes: &[u8]);
    /// Reads the next reply or event.
    fn next_reply(&mut self) -> Reply;

    fn exchange(&mut self, frame: &[u8]) -> Reply {
        self.write(frame);
        self.next_reply()
    }

    fn exchange_ok(&mut self, frame: &[u8]) -> Reply {
        let reply = self.exchange(frame);
        assert_eq!(reply.error, code::OK, "xid {}", reply.xid);
        reply
    }

    /// Reads a watch event: its type, path and zxid.
    fn next_event(&mut self) -> (i32, String, i64) {
        let event = self.next_reply();
        assert_eq!(event.xid, xid::EVENT);
        let mut body = Decoder(&event.body);
        let kind = body.int().unwrap();
        assert_eq!(body.int().unwrap(), 3, "SyncConnected");
        (kind, body.string().unwrap(), event.zxid)
    }
}

impl RawFrames for Client {
    fn write(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).unwrap();
    }

    fn next_reply(&mut self) -> Reply {
        self.receive().unwrap()
    }
}

fn assert_closed(stream: &mut TcpStream) {
    let is_closed = is_closed(stream).expect("the server closes the connection");
    assert!(is_closed, "the server sent something before it closed");
}
