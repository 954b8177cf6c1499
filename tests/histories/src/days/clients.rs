//! The applications of a day, and what they have seen at its end.

use super::Burst;
use super::client::{RetryingClient, Seen};
use harness::Outcome;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::thread::{JoinHandle, sleep, spawn};
use std::time::{Duration, Instant};

/// Of all sessions but those of a burst. It is the default of Hadoop's electors.
pub const TIMEOUT: Duration = Duration::from_secs(10);
/// Between the requests of a busy client.
pub const PAUSE: Duration = Duration::from_millis(100);

/// What the applications have seen.
#[derive(Clone, Copy, Debug, Default)]
pub struct Observed {
    /// The longest, from the first attempt until one has succeeded.
    pub write_wait: Duration,
    /// Likewise.
    pub read_wait: Duration,
    /// By a member or by a client.
    pub closed_connections: usize,
    /// Their clients have opened new ones.
    pub lost_sessions: usize,
    /// From the death of its holder, if the day has a lock.
    pub lock_free_after: Option<Duration>,
}

/// Each client has a thread.
#[derive(Debug, Default)]
pub struct Clients {
    members: Vec<SocketAddr>,
    must_stop: Arc<AtomicBool>,
    moves: Arc<AtomicUsize>,
    writers: Vec<JoinHandle<Seen>>,
    readers: Vec<JoinHandle<Seen>>,
    idle: Vec<JoinHandle<Seen>>,
    burst: Vec<JoinHandle<Seen>>,
}

impl Clients {
    /// Each member gets one client that writes after each `pause`, one that reads, and an idle one.
    pub fn start(members: Vec<SocketAddr>, pause: Duration) -> Self {
        let mut clients = Clients::default();
        clients.members = members;
        let members = 0..clients.members.len();
        // Java's first requests are slow.
        members.clone().for_each(|member| clients.connect(member, TIMEOUT).write(10, 100));

        for member in members {
            let moves = Arc::clone(&clients.moves);
            clients.writers.push(clients.connect(member, TIMEOUT).keep_writing(pause));
            clients.readers.push(clients.connect(member, TIMEOUT).keep_reading(pause, moves));
            clients.idle.push(clients.connect(member, TIMEOUT).stay_idle());
        }
        clients
    }

    /// Another client, at the member with this index.
    pub fn connect(&self, member: usize, timeout: Duration) -> RetryingClient {
        RetryingClient::new(self.members.clone(), member, timeout, Arc::clone(&self.must_stop))
    }

    /// Each reader closes its connection, and goes to the next member.
    pub fn move_readers(&self) {
        self.moves.fetch_add(1, Relaxed);
    }

    /// Opens the sessions of `burst` at these members. Its writes are sent after `delay`, which counts from
    /// when all sessions are open.
    pub fn start_burst(&mut self, burst: Burst, members: &[usize], delay: Duration) {
        let members = members.iter().cycle().take(burst.clients);
        let senders = Vec::from_iter(members.map(|member| self.connect(*member, TIMEOUT * 3)));
        self.burst.extend(senders.into_iter().map(|mut client| {
            spawn(move || {
                sleep(delay);
                client.write(burst.bytes, burst.writes);
                client.seen
            })
        }));
    }

    /// Waits for at most `patience` until all writes of the burst have succeeded.
    pub fn wait_for_burst(&self, patience: Duration) {
        let started = Instant::now();
        while self.burst.iter().any(|sender| !sender.is_finished()) && started.elapsed() < patience
        {
            sleep(PAUSE);
        }
    }

    /// Waits for the requests that the clients have begun.
    pub fn end(&mut self) -> Outcome<Observed> {
        self.must_stop.store(true, Relaxed);
        let writers = join(self.writers.drain(..).chain(self.burst.drain(..)))?;
        let readers = join(self.readers.drain(..))?;
        let idle = join(self.idle.drain(..))?;
        let Seen { closed_connections, lost_sessions, .. } = writers.combine(readers).combine(idle);
        Ok(Observed {
            write_wait: writers.longest_wait,
            read_wait: readers.longest_wait,
            closed_connections,
            lost_sessions,
            lock_free_after: None,
        })
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        self.must_stop.store(true, Relaxed);
    }
}

fn join(clients: impl IntoIterator<Item = JoinHandle<Seen>>) -> Outcome<Seen> {
    let mut all = Seen::default();
    for client in clients {
        all = all.combine(client.join().map_err(|_| "a client has panicked")?);
    }
    Ok(all)
}
