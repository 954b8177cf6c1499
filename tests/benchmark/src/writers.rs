//! Clients that write at a steady rate and record when each write was acknowledged.

use harness::wire::{Encoder, code, op};
use harness::{Client, Connect, Outcome, PATIENCE, wait_for};
use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{JoinHandle, sleep};
use std::time::{Duration, Instant};

/// A writer's pause after each write and before each attempt to connect.
const PAUSE: Duration = Duration::from_millis(3);
/// A writer reconnects after this time without a session.
const CONNECT_LIMIT: Duration = Duration::from_secs(2);
/// Longer than any fail-over.
const SESSION_TIMEOUT: Duration = Duration::from_secs(30);

/// An acknowledged write.
#[derive(Clone, Copy, Debug)]
struct Write {
    writer: usize,
    /// When it was acknowledged, since the start of the writers.
    at: Duration,
    latency: Duration,
}

#[derive(Debug)]
struct Shared {
    started: Instant,
    stop: AtomicBool,
    writes: Mutex<Vec<Write>>,
}

impl Shared {
    fn writes(&self) -> MutexGuard<'_, Vec<Write>> {
        self.writes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Running writers.
#[derive(Debug)]
pub(crate) struct Writers {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

impl Writers {
    /// Starts a writer at each server.
    pub(crate) fn start(servers: &[SocketAddr]) -> Self {
        let shared = Arc::new(Shared {
            started: Instant::now(),
            stop: AtomicBool::new(false),
            writes: Mutex::default(),
        });
        let threads = servers.iter().enumerate().map(|(writer, server)| {
            let (shared, server) = (Arc::clone(&shared), *server);
            std::thread::spawn(move || {
                while !shared.stop.load(Ordering::Relaxed) {
                    // A member may close its connections when it loses its leader.
                    let _disconnected = write(&shared, writer, server);
                    sleep(PAUSE);
                }
            })
        });
        let threads = threads.collect();
        Writers { shared, threads }
    }

    /// The time since the start of the writers.
    pub(crate) fn now(&self) -> Duration {
        self.shared.started.elapsed()
    }

    /// Lets the writers write for `length`, and then until each has another acknowledged write.
    pub(crate) fn wait_for_writes(&self, length: Duration) -> Outcome {
        sleep(length);
        let since = self.now();
        wait_for("an acknowledged write of each writer", PATIENCE, || {
            let writes = self.shared.writes();
            let recent = writes.iter().rev().take_while(|write| write.at > since);
            let writers = recent.map(|write| write.writer).collect::<BTreeSet<_>>();
            (writers.len() == self.threads.len()).then_some(())
        })
    }

    /// Stops the writers and returns their record from `since` on.
    pub(crate) fn stop(self, since: Duration) -> Outcome<Record> {
        let end = self.now();
        self.shared.stop.store(true, Ordering::Relaxed);
        let writers = self.threads.len();
        for thread in self.threads {
            thread.join().map_err(|_| "a writer panicked".to_owned())?;
        }
        let mut writes = self.shared.writes().clone();
        writes.sort_unstable_by_key(|write| write.at);
        Ok(Record { writers, writes, since, end })
    }
}

/// The writes of a period.
#[derive(Debug)]
pub(crate) struct Record {
    writers: usize,
    writes: Vec<Write>,
    since: Duration,
    end: Duration,
}

impl Record {
    /// The longest time without an acknowledged write of any writer.
    pub(crate) fn longest_gap_of_all(&self) -> Duration {
        self.longest_gap(|_| true)
    }

    /// The longest time that any single writer was without an acknowledged write.
    pub(crate) fn longest_gap_of_one(&self) -> Duration {
        let gaps = (0..self.writers).map(|writer| self.longest_gap(|write| write.writer == writer));
        gaps.max().unwrap_or_default()
    }

    /// The longest gap that ends in the period or lasts until its end.
    fn longest_gap(&self, counts: impl Fn(&Write) -> bool) -> Duration {
        let mut last = Duration::ZERO;
        let mut longest = Duration::ZERO;
        for write in self.writes.iter().filter(|write| counts(write)) {
            let at = write.at.min(self.end);
            if at >= self.since {
                longest = longest.max(at - last);
            }
            last = at;
        }
        longest.max(self.end - last)
    }

    /// The 99th percentile of the latencies.
    pub(crate) fn p99(&self) -> Duration {
        let writes = self.writes.iter().filter(|write| write.at >= self.since);
        let mut latencies = writes.map(|write| write.latency).collect::<Vec<_>>();
        latencies.sort_unstable();
        let p99 = latencies.get(latencies.len() * 99 / 100);
        p99.copied().unwrap_or_default()
    }
}

/// Writes on one connection until the writers stop or the connection is lost.
fn write(shared: &Shared, writer: usize, server: SocketAddr) -> io::Result<()> {
    let mut client =
        Client::connect_timeout(server, &Connect::new_session(SESSION_TIMEOUT), CONNECT_LIMIT)?;
    // As Apache's client. Source: `ClientCnxn.java` readTimeout.
    client.stream.set_read_timeout(Some(SESSION_TIMEOUT * 2 / 3))?;
    let mut body = Encoder::default();
    body.string("/").buffer(b"0123456789").int(-1);
    while !shared.stop.load(Ordering::Relaxed) {
        let sent_at = shared.started.elapsed();
        let error = client.ask(op::SET_DATA, &body.0)?.error;
        if error != code::OK {
            return Err(io::Error::other(format!("error {error}")));
        }
        let at = shared.started.elapsed();
        shared.writes().push(Write { writer, at, latency: at - sent_at });
        sleep(PAUSE);
    }
    client.close().map(drop)
}
