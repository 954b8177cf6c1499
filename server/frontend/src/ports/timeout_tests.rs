//! When a connection renews its session. The tests poll the task themselves, so they can stall it.

use super::guard::ConnectionGuard;
use super::task::Task;
use crate::ClientPort;
use crate::connection::Wait;
use crate::testing::new_frontend;
use crate::{CloseReason, Connection, Frontend, FrontendConfig, Serving};
use futures::FutureExt as _;
use futures::future::{BoxFuture, Fuse};
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncWriteExt as _, DuplexStream};
use tokio::time::{advance, timeout};
use zk_protocol::client::OpCode;
use zk_protocol::client::connect::ConnectRequest;
use zk_protocol::ids::{SessionId, Zxid};
use zk_protocol::jute::Record as _;
use zk_protocol::txn::Resumption;
use zk_tree::Limit;

const TIMEOUT: Duration = Duration::from_secs(30);
const SOCKET_BYTES: usize = 1_000;

/// A client that never reads, and its connection's task.
struct Client {
    frontend: Arc<Frontend>,
    connection: Arc<Connection>,
    socket: DuplexStream,
    task: Fuse<BoxFuture<'static, ()>>,
}

impl Client {
    /// Opens a session. The task has not noticed that yet.
    async fn connect(config: FrontendConfig) -> Self {
        let frontend = new_frontend(config);
        frontend.start_serving(Serving::Follower);
        let connection = frontend.accept(([127, 0, 0, 1], 1).into(), ClientPort::Plain).unwrap();
        let guard = ConnectionGuard::new(
            Arc::clone(&frontend),
            super::words::no_words(),
            Arc::clone(&connection),
        );
        let (socket, stream) = tokio::io::duplex(SOCKET_BYTES);
        let mut client = Client {
            frontend,
            connection,
            socket,
            task: Task::new(guard, stream).run().boxed().fuse(),
        };
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: Zxid::ZERO,
            timeout_ms: TIMEOUT.as_millis() as i32,
            session: SessionId(0),
            passwd: Vec::new(),
            read_only: None,
        };
        client.send(&request.to_vec()).await;
        let session = client.connection.lock().session.id;
        let conn = client.connection.id;
        client.frontend.complete_revalidation(conn, session, Resumption::Unmarked);
        client
    }

    /// Runs the task for this long, or until it ends.
    async fn run_for(&mut self, time: Duration) {
        let _ended = timeout(time, &mut self.task).await;
    }

    async fn send(&mut self, packet: &[u8]) {
        self.socket.write_u32(packet.len() as u32).await.unwrap();
        self.socket.write_all(packet).await.unwrap();
        self.run_for(Duration::ZERO).await;
    }

    async fn request(&mut self, op: OpCode) {
        self.send([1, op.0].map(i32::to_be_bytes).as_flattened()).await;
    }

    async fn read_root(&mut self) {
        let header_and_path_length = [1, OpCode::GET_DATA.0, 1].map(i32::to_be_bytes);
        self.send(&[header_and_path_length.as_flattened(), b"/\0"].concat()).await;
    }

    /// Begins a long read behind this many bytes of output. Its reply is passed to the result.
    async fn begin_long_read(&mut self, preceding_bytes: usize) -> impl FnOnce(Vec<u8>) + use<> {
        self.connection.lock().output.buffer.raw(&vec![0; preceding_bytes]);
        let sender = self.connection.lock().output.reserve_reply();
        self.run_for(Duration::ZERO).await;
        sender
    }

    /// Whether the next report to the leader has the session.
    fn take_activity(&self) -> bool {
        !self.frontend.connections.drain_touched().is_empty()
    }

    fn close_reason(&self) -> Option<CloseReason> {
        self.connection.lock().close_reason()
    }

    async fn assert_stall_ends_session(&mut self) {
        assert!(self.take_activity());
        // The session began at a time of the real clock, which may be ahead of the paused one.
        advance(2 * TIMEOUT).await;
        self.request(OpCode::PING).await;
        assert_eq!(self.close_reason(), Some(CloseReason::TimedOut));
        assert!(!self.take_activity());
    }
}

async fn client_that_waits_for_memory() -> Client {
    let mut config = FrontendConfig::default();
    config.client.connection_bytes_max = 1 << 20;
    let mut client = Client::connect(config).await;
    client.request(OpCode::PING).await;
    // Outstanding writes, for which no connection is closed.
    let other = client.frontend.accept(([127, 0, 0, 1], 2).into(), ClientPort::Plain).unwrap();
    other.lock().queue.pretend_to_hold(1 << 20);
    client.socket.write_u32(100_000).await.unwrap();
    client.run_for(Duration::ZERO).await;
    client
}

#[tokio::test(start_paused = true)]
async fn a_late_ping_does_not_renew_its_session() {
    let mut client = Client::connect(FrontendConfig::default()).await;
    client.request(OpCode::PING).await;
    client.assert_stall_ends_session().await;
}

#[tokio::test(start_paused = true)]
async fn a_task_that_notices_its_session_after_the_timeout_does_not_renew_it() {
    let mut client = Client::connect(FrontendConfig::default()).await;
    client.assert_stall_ends_session().await;
}

#[tokio::test(start_paused = true)]
async fn a_retry_after_the_timeout_does_not_renew_its_session() {
    let mut client = client_that_waits_for_memory().await;
    client.assert_stall_ends_session().await;
}

#[tokio::test(start_paused = true)]
async fn waiting_for_memory_renews_a_session_for_one_timeout() {
    let mut client = client_that_waits_for_memory().await;
    client.run_for(TIMEOUT * 3 / 2).await;
    assert_eq!(client.close_reason(), None);
    client.run_for(TIMEOUT).await;
    assert_eq!(client.close_reason(), Some(CloseReason::TimedOut));
}

async fn client_that_waits_for_a_rate() -> Client {
    let mut config = FrontendConfig::default();
    let bytes_per_second = 1.try_into().ok();
    config.client.limits =
        [Limit { path: "/".to_owned(), bytes_per_second, ..Limit::default() }].into();
    let mut client = Client::connect(config).await;
    // The reply to the first uses up the rate for more than a minute of the real clock.
    client.read_root().await;
    client.read_root().await;
    assert_eq!(client.connection.lock().input.wait, Some(Wait::Rate));
    client
}

#[tokio::test(start_paused = true)]
async fn a_client_that_waits_for_a_rate_and_pings_keeps_its_connection() {
    let mut client = client_that_waits_for_a_rate().await;
    for _ in 0..9 {
        client.run_for(TIMEOUT / 3).await;
        client.connection.lock().output.buffer.raw(&[0]);
        client.request(OpCode::PING).await;
    }
    assert_eq!(client.close_reason(), None);
}

#[tokio::test(start_paused = true)]
async fn old_requests_that_wait_for_a_rate_do_not_keep_a_silent_client() {
    let mut client = client_that_waits_for_a_rate().await;
    for _ in 0..9 {
        // Stands for the reply to one of many old requests.
        client.connection.lock().output.buffer.raw(&[0]);
        client.run_for(TIMEOUT / 3).await;
    }
    assert_eq!(client.close_reason(), Some(CloseReason::TimedOut));
}

#[tokio::test(start_paused = true)]
async fn a_long_read_does_not_keep_the_session_of_a_client_that_stopped_reading() {
    let mut client = Client::connect(FrontendConfig::default()).await;
    let reply = client.begin_long_read(2 * SOCKET_BYTES).await;
    reply(vec![0]);
    assert!(client.take_activity());
    client.run_for(2 * TIMEOUT).await;
    assert_eq!(client.close_reason(), Some(CloseReason::TimedOut));
    assert!(!client.take_activity());
}

#[tokio::test(start_paused = true)]
async fn the_timeout_restarts_after_a_long_read() {
    let mut client = Client::connect(FrontendConfig::default()).await;
    let reply = client.begin_long_read(0).await;
    advance(TIMEOUT).await;
    reply(vec![0]);
    client.request(OpCode::PING).await;
    assert_eq!(client.close_reason(), None);
}
