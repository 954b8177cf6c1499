//! A client that behaves as Apache's Java client does, and notes what an application would see. Source:
//! `ClientCnxn.java` SendThread.

use harness::wire::{Encoder, code, op, xid};
use harness::{Client, Connect, Reply};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::thread::{JoinHandle, sleep, spawn};
use std::time::{Duration, Instant};

/// Between two attempts to connect. Java's client waits up to a second, which would hide the servers'
/// differences.
const RECONNECT_PAUSE: Duration = Duration::from_millis(100);

/// A request that has not succeeded by then counts with this time.
const REQUEST_PATIENCE: Duration = Duration::from_secs(60);

/// What a client has seen.
#[derive(Clone, Copy, Debug, Default)]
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
#[derive(Debug)]
pub struct RetryingClient {
    members: Vec<SocketAddr>,
    member: usize,
    timeout: Duration,
    request: Connect,
    connection: Option<Client>,
    last_sent: Instant,
    last_heard: Instant,
    /// It begins no more requests once this is set.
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
        let (connection, last_sent, last_heard) = (None, Instant::now(), Instant::now());
        let mut client = RetryingClient {
            members,
            member,
            timeout,
            request,
            connection,
            last_sent,
            last_heard,
            must_stop,
            seen,
        };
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
                (self.last_sent, self.last_heard) = (Instant::now(), Instant::now());
                let has_timeout =
                    client.stream.set_write_timeout(Some(self.timeout * 2 / 3)).is_ok();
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

    /// The next reply before `until`. Pings after a third of the timeout without a request, and fails after
    /// two thirds without a reply.
    fn receive(&mut self, until: Instant) -> io::Result<Option<Reply>> {
        let connection = self.connection.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        while Instant::now() < until {
            let (ping_at, end) =
                (self.last_sent + self.timeout / 3, self.last_heard + self.timeout * 2 / 3);
            let wait = ping_at.min(end).min(until).saturating_duration_since(Instant::now());
            connection.stream.set_read_timeout(Some(wait.max(Duration::from_millis(1))))?;
            let peeked = connection.stream.peek(&mut [0]);
            if !peeked.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock) {
                connection.stream.set_read_timeout(Some(self.timeout * 2 / 3))?;
                let reply = connection.receive()?;
                self.last_heard = Instant::now();
                if reply.xid != xid::PING {
                    self.request.last_zxid = self.request.last_zxid.max(reply.zxid);
                    return Ok(Some(reply));
                }
            } else if Instant::now() >= end {
                return Err(io::ErrorKind::TimedOut.into());
            } else if Instant::now() >= ping_at {
                connection.send_as(xid::PING, op::PING, &[])?;
                self.last_sent = Instant::now();
            }
        }
        Ok(None)
    }

    /// Stays connected for `length`, without a request.
    fn rest(&mut self, length: Duration) {
        let until = Instant::now() + length;
        while Instant::now() < until {
            if self.connection.is_none() {
                self.connect();
            } else if self.receive(until).is_err() {
                self.seen.closed_connections += 1;
                self.move_on();
            }
        }
    }

    /// Sends `count` equal requests at once, and again those without a reply. Returns the last error code,
    /// or `None` after [`REQUEST_PATIENCE`].
    fn ask(&mut self, operation: i32, body: &[u8], mut count: usize) -> Option<i32> {
        let (started, mut error) = (Instant::now(), None);
        while count > 0 && started.elapsed() < REQUEST_PATIENCE {
            let Some(connection) = &mut self.connection else {
                self.connect();
                continue;
            };
            let are_sent = (0..count).all(|_| connection.send(operation, body).is_ok());
            self.last_sent = Instant::now();
            while are_sent
                && count > 0
                && let Ok(Some(reply)) = self.receive(started + REQUEST_PATIENCE)
            {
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

    /// Sets the root's value `count` times at once.
    pub fn write(&mut self, bytes: usize, count: usize) {
        let mut body = Encoder::default();
        body.string("/").buffer(&vec![1; bytes]).int(-1);
        self.ask(op::SET_DATA, &body.0, count);
    }

    /// Whether its member says that there is no such znode.
    pub fn is_missing(&mut self, path: &str) -> bool {
        let mut body = Encoder::default();
        body.string(path).boolean(false);
        self.ask(op::EXISTS, &body.0, 1) == Some(code::NO_NODE)
    }

    /// Writes after each `pause`, until it has to stop.
    pub(super) fn keep_writing(mut self, pause: Duration) -> JoinHandle<Seen> {
        spawn(move || {
            while !self.must_stop.load(Relaxed) {
                self.write(10, 1);
                self.rest(pause);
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
                self.rest(pause);
            }
            self.seen
        })
    }

    /// Only pings, like the holder of a lock, until it has to stop.
    pub(super) fn stay_idle(mut self) -> JoinHandle<Seen> {
        spawn(move || {
            while !self.must_stop.load(Relaxed) {
                self.rest(RECONNECT_PAUSE);
            }
            self.seen
        })
    }
}
