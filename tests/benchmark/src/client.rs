//! A client that reconnects.

use harness::wire::{Encoder, code, create_mode, op};
use harness::{Client, Connect, Outcome, Reply};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

/// A session timeout longer than any pause between two requests.
pub(crate) const LONG_TIMEOUT: Duration = Duration::from_secs(40);
/// How long a response may take.
const RESPONSE_LIMIT: Duration = Duration::from_secs(5);
/// Nodes that one multi creates.
const NODES_PER_MULTI: usize = 1_000;

/// Opens a session with this timeout.
pub(crate) fn open_session(server: SocketAddr, timeout: Duration) -> io::Result<Client> {
    Client::connect_timeout(server, &Connect::new_session(timeout), RESPONSE_LIMIT)
}

/// A client that sends one request at a time and opens a new session if it has lost its connection.
#[derive(Debug)]
pub(crate) struct ReconnectingClient {
    server: SocketAddr,
    /// The connection, if there is one.
    pub(crate) connection: Option<Client>,
}

impl ReconnectingClient {
    /// A client that connects when it sends its first request.
    pub(crate) fn new(server: SocketAddr) -> Self {
        ReconnectingClient { server, connection: None }
    }

    /// Sends a request and returns its reply.
    pub(crate) fn ask(&mut self, op: i32, body: &Encoder) -> io::Result<Reply> {
        let mut client = match self.connection.take() {
            Some(client) => client,
            None => open_session(self.server, LONG_TIMEOUT)?,
        };
        let reply = client.ask(op, &body.0)?;
        self.connection = Some(client);
        Ok(reply)
    }

    /// Sends a request that has to succeed.
    pub(crate) fn ask_ok(&mut self, op: i32, body: &Encoder) -> Outcome {
        match self.ask(op, body) {
            Ok(reply) if reply.error == code::OK => Ok(()),
            Ok(reply) => Err(format!("a request failed with error {}", reply.error)),
            Err(error) => Err(format!("a request got no reply: {error}")),
        }
    }

    /// Creates a persistent node.
    pub(crate) fn create(&mut self, path: &str, data: &[u8]) -> Outcome {
        let mut body = Encoder::default();
        body.string(path).buffer(data).open_acl();
        self.ask_ok(op::CREATE, body.int(create_mode::PERSISTENT))
    }

    /// Creates `count` nodes, named by numbers.
    pub(crate) fn create_children(
        &mut self,
        parent: &str,
        count: usize,
        data: &[u8],
        create_mode: i32,
    ) -> Outcome {
        for first in (0..count).step_by(NODES_PER_MULTI) {
            let mut body = Encoder::default();
            for child in first..count.min(first + NODES_PER_MULTI) {
                body.multi_header(op::CREATE);
                body.string(&format!("{parent}/{child}")).buffer(data);
                body.open_acl().int(create_mode);
            }
            self.ask_ok(op::MULTI, body.multi_end())?;
        }
        Ok(())
    }
}
