//! Clients that behave as Apache's Java client does, and note what an application would see. Source:
//! `ClientCnxn.java` SendThread.

use harness::wire::{Encoder, code, op, xid};
use harness::{Client, Connect};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::thread::{JoinHandle, sleep, spawn};
use std::time::{Duration, Instant};

/// Between two attempts to connect. Java's client waits up to a second, which would hide the servers'
/// differences.
const RECONNECT_PAUSE: Duration = Duration::from_millis(100);

/// What a client has seen.
#[derive(Clone, Copy, Default)]
pub(super) struct Seen {
    /// From the first attempt of a request until one has succeeded.
    pub(super) longest_wait: Duration,
    /// By the member, or by the client after two thirds of its timeout without a reply.
    pub(super) closed_connections: usize,
    pub(super) lost_sessions: usize,
}

impl Seen {
    pub(super) fn combine(self, other: Seen) -> Seen {
        Seen {
            longest_wait: self.longest_wait.max(other.longest_wait),
            closed_connections: self.closed_connections + other.closed_connections,
            lost_sessions: self.lost_sessions + other.lost_sessions,
        }
    }
}

/// A session that moves to the next member whenever its connection fails.
pub(super) struct RetryingClient {
    members: Vec<SocketAddr>,
    member: usize,
    timeout: Duration,
    request: Connect,
    connection: Option<Client>,
    /// It gives up its request once this is set.
    must_stop: Arc<AtomicBool>,
    pub(super) seen: Seen,
}

impl RetryingClient {
    /// Opens a session at the member with this index, if that serves.
    pub(super) fn new(
        members: Vec<SocketAddr>,
        member: usize,
        timeout: Duration,
        must_stop: Arc<AtomicBool>,
    ) -> Self {
        let request = Connect::new_session(timeout);
        let seen = Seen::default();
        let mut client =
            RetryingClient { members, member, timeout, request, connection: None, must_stop, seen };
        client.connect();
        client
    }

    fn connect(&mut self) {
        let limit = self.timeout / self.members.len() as u32;
        match Client::connect_timeout(self.members[self.member], &self.request, limit) {
            Ok(refused) if refused.session.id == 0 => {
                self.seen.lost_sessions += 1;
                self.request = Connect::new_session(self.timeout);
            }
            Ok(client) => {
                let last_zxid = self.request.last_zxid;
                self.request = Connect { last_zxid, ..Connect::resume(&client.session) };
                let has_timeout =
                    client.stream.set_read_timeout(Some(self.timeout * 2 / 3)).is_ok();
                self.connection = has_timeout.then_some(client);
            }
            Err(_) => self.move_on(),
        }
    }

    /// Leaves its member.
    fn move_on(&mut self) {
        self.connection = None;
        self.member = (self.member + 1) % self.members.len();
        sleep(RECONNECT_PAUSE);
    }

    /// Sends `count` equal requests at once, and again those without a reply. Returns the last error code,
    /// or `None` if the client has to stop before.
    pub(super) fn ask(&mut self, operation: i32, body: &[u8], mut count: usize) -> Option<i32> {
        let (started, mut error) = (Instant::now(), None);
        while count > 0 && !self.must_stop.load(Relaxed) {
            let Some(connection) = &mut self.connection else {
                self.connect();
                continue;
            };
            let are_sent = (0..count).all(|_| connection.send(operation, body).is_ok());
            while are_sent
                && count > 0
                && let Ok(reply) = connection.receive()
            {
                self.request.last_zxid = self.request.last_zxid.max(reply.zxid);
                (count, error) = (count - 1, Some(reply.error));
            }
            if count > 0 {
                self.seen.closed_connections += 1;
                self.move_on();
            }
        }
        self.seen.longest_wait = self.seen.longest_wait.max(started.elapsed());
        if count == 0 { error } else { None }
    }

    pub(super) fn write(&mut self, bytes: usize, count: usize) {
        let mut body = Encoder::default();
        body.string("/").buffer(&vec![1; bytes]).int(-1);
        self.ask(op::SET_DATA, &body.0, count);
    }

    pub(super) fn is_missing(&mut self, path: &str) -> bool {
        let mut body = Encoder::default();
        body.string(path).boolean(false);
        self.ask(op::EXISTS, &body.0, 1) == Some(code::NO_NODE)
    }

    /// Writes after each `pause`, until it has to stop.
    pub(super) fn keep_writing(mut self, pause: Duration) -> JoinHandle<Seen> {
        spawn(move || {
            while !self.must_stop.load(Relaxed) {
                self.write(10, 1);
                sleep(pause);
            }
            self.seen
        })
    }

    /// Reads after each `pause`, until it has to stop. Moves to the next member whenever `moves` rises.
    pub(super) fn keep_reading(
        mut self,
        pause: Duration,
        moves: Arc<AtomicUsize>,
    ) -> JoinHandle<Seen> {
        spawn(move || {
            let mut moved = 0;
            while !self.must_stop.load(Relaxed) {
                if moves.load(Relaxed) > moved {
                    moved += 1;
                    self.move_on();
                }
                self.is_missing("/");
                sleep(pause);
            }
            self.seen
        })
    }

    /// Only pings, like the holder of a lock, until it has to stop.
    pub(super) fn stay_idle(mut self) -> JoinHandle<Seen> {
        spawn(move || {
            while !self.must_stop.load(Relaxed) {
                let Some(connection) = &mut self.connection else {
                    self.connect();
                    continue;
                };
                if wait_and_ping(connection, self.timeout / 3).is_err() {
                    self.seen.closed_connections += 1;
                    self.move_on();
                }
            }
            self.seen
        })
    }
}

/// Pings after `interval`, and waits as long for the answer. Fails at once if the member closes the connection.
fn wait_and_ping(connection: &mut Client, interval: Duration) -> io::Result<()> {
    connection.stream.set_read_timeout(Some(interval))?;
    let _timed_out_or_closed = connection.stream.peek(&mut [0]);
    connection.send_as(xid::PING, op::PING, &[])?;
    connection.receive().map(drop)
}
