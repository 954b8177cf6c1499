//! Clients that write in the background, continue after every error, and record which writes were
//! acknowledged and when.

use crate::wire::{Decoder, Encoder, code, create_mode, op};
use crate::{Client, Connect, Context as _, Ensemble, Outcome, PATIENCE, Server, wait_for};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle, sleep};
use std::time::{Duration, Instant};
use std::{fmt, io, mem};

/// A writer's pause before each attempt to connect.
const CONNECT_PAUSE: Duration = Duration::from_millis(3);
/// A writer tries its next server after this time without a session.
const CONNECT_LIMIT: Duration = Duration::from_secs(2);
/// Longer than any fail-over.
const SESSION_TIMEOUT: Duration = Duration::from_secs(30);

/// What writers write.
#[derive(Clone, Copy, Debug)]
pub enum WriteKind {
    /// Each write creates a child of [`Writers::PARENT`], so that a lost one can be found.
    Create,
    /// Each write sets the data of `/`, so that the tree does not grow.
    SetData,
}

/// An acknowledged write.
#[derive(Clone, Copy, Debug)]
struct Write {
    writer: usize,
    /// Counts the writer's attempts.
    number: u64,
    /// When it was acknowledged, since the start of the writers.
    at: Duration,
    latency: Duration,
}

#[derive(Debug)]
struct Shared {
    kind: WriteKind,
    /// After each write.
    pause: Duration,
    started: Instant,
    stop: AtomicBool,
    writes: Mutex<Vec<Write>>,
}

impl Shared {
    fn writes(&self) -> MutexGuard<'_, Vec<Write>> {
        self.writes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Running writers. They stop when this is dropped.
#[derive(Debug)]
pub struct Writers {
    shared: Arc<Shared>,
    /// Each returns the number of its failed writes.
    threads: Vec<JoinHandle<u64>>,
}

impl Writers {
    /// The parent of the created nodes.
    pub const PARENT: &str = "/writes";

    /// Starts a writer for each list of servers. It moves to its next server when it loses a connection.
    #[must_use]
    pub fn start(kind: WriteKind, pause: Duration, servers: &[Vec<SocketAddr>]) -> Self {
        let (started, stop, writes) = (Instant::now(), AtomicBool::new(false), Mutex::default());
        let shared = Arc::new(Shared { kind, pause, started, stop, writes });
        let threads = servers.iter().enumerate().map(|(index, servers)| {
            let writer = Writer::new(Arc::clone(&shared), index);
            let servers = servers.clone();
            thread::spawn(move || writer.run(&servers))
        });
        let threads = threads.collect();
        Writers { shared, threads }
    }

    /// Starts writers that create nodes, each at another member first. Returns once each has succeeded.
    ///
    /// # Errors
    /// One has not succeeded within [`PATIENCE`].
    pub fn on(ensemble: &Ensemble, count: usize, pause: Duration) -> Outcome<Self> {
        let addresses = ensemble.members.iter().map(|member| member.client);
        let from = |first| addresses.clone().cycle().skip(first).take(addresses.len()).collect();
        let writers = Self::start(WriteKind::Create, pause, &Vec::from_iter((0..count).map(from)));
        writers.wait_for_writes(1)?;
        Ok(writers)
    }

    /// The time since the start of the writers.
    #[must_use]
    pub fn now(&self) -> Duration {
        self.shared.started.elapsed()
    }

    /// Waits until each writer has `count` further acknowledged writes.
    ///
    /// # Errors
    /// One has not within [`PATIENCE`].
    pub fn wait_for_writes(&self, count: usize) -> Outcome {
        let earlier = self.shared.writes().len();
        wait_for("acknowledged writes of each writer", PATIENCE, || {
            let mut counts = vec![0; self.threads.len()];
            for write in &self.shared.writes()[earlier..] {
                counts[write.writer] += 1;
            }
            counts.iter().all(|written| *written >= count).then_some(())
        })
    }

    /// Stops the writers and returns their record.
    ///
    /// # Errors
    /// A writer has panicked.
    pub fn stop(mut self) -> Outcome<WriteRecord> {
        let end = self.now();
        self.shared.stop.store(true, Ordering::Relaxed);
        let (writers, mut failures) = (self.threads.len(), 0);
        for thread in mem::take(&mut self.threads) {
            failures += thread.join().map_err(|_| "a writer panicked".to_owned())?;
        }

        let mut writes = self.shared.writes().clone();
        writes.sort_unstable_by_key(|write| write.at);
        Ok(WriteRecord { writers, writes, failures, since: Duration::ZERO, end })
    }

    /// Stops the writers, and checks that every running member has all acknowledged nodes.
    ///
    /// # Errors
    /// As [`WriteRecord::check_all`].
    pub fn stop_and_check(self, ensemble: &Ensemble) -> Outcome<WriteRecord> {
        let record = self.stop()?;
        record.check_all(ensemble)?;
        Ok(record)
    }
}

impl Drop for Writers {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
    }
}

/// One client. As a client library does, it resumes its session on the next connection.
struct Writer {
    shared: Arc<Shared>,
    index: usize,
    request: Connect,
    attempts: u64,
    acknowledged: u64,
}

impl Writer {
    fn new(shared: Arc<Shared>, index: usize) -> Self {
        let request = Connect::new_session(SESSION_TIMEOUT);
        Writer { shared, index, request, attempts: 0, acknowledged: 0 }
    }

    /// Returns the number of failed writes.
    fn run(mut self, servers: &[SocketAddr]) -> u64 {
        for server in servers.iter().cycle() {
            if self.shared.stop.load(Ordering::Relaxed) {
                break;
            }
            // A member may close its connections when it loses its leader.
            let _disconnected = self.write_at(*server);
            sleep(CONNECT_PAUSE);
        }
        self.attempts - self.acknowledged
    }

    /// Writes on one connection until the writers stop or a write fails.
    fn write_at(&mut self, server: SocketAddr) -> io::Result<()> {
        let mut client = Client::connect_timeout(server, &self.request, CONNECT_LIMIT)?;
        if client.session.id == 0 {
            self.request = Connect::new_session(SESSION_TIMEOUT);
            return Ok(());
        }
        self.request = Connect::resume(&client.session);
        // As Apache's client. Source: `ClientCnxn.java` readTimeout.
        let timeout = Duration::from_millis(client.session.timeout_ms.unsigned_abs().into());
        client.stream.set_read_timeout(Some(timeout * 2 / 3))?;

        if matches!(self.shared.kind, WriteKind::Create) && self.acknowledged == 0 {
            // It may exist. If it does not, the next write fails.
            client.create(Writers::PARENT, b"", create_mode::PERSISTENT)?;
        }
        while !self.shared.stop.load(Ordering::Relaxed) {
            self.write(&mut client)?;
            sleep(self.shared.pause);
        }
        client.close().map(drop)
    }

    fn write(&mut self, client: &mut Client) -> io::Result<()> {
        self.attempts += 1;
        let (writer, number) = (self.index, self.attempts);
        let sent_at = self.shared.started.elapsed();
        let error = match self.shared.kind {
            WriteKind::Create => {
                let path = format!("{}/{}", Writers::PARENT, node_name(writer, number));
                client.create(&path, path.as_bytes(), create_mode::PERSISTENT)?
            }
            WriteKind::SetData => {
                let mut body = Encoder::default();
                body.string("/").buffer(b"0123456789").int(-1);
                client.ask(op::SET_DATA, &body.0)?.error
            }
        };
        if error != code::OK {
            return Err(io::Error::other(format!("error {error}")));
        }

        self.acknowledged += 1;
        let at = self.shared.started.elapsed();
        self.shared.writes().push(Write { writer, number, at, latency: at - sent_at });
        Ok(())
    }
}

fn node_name(writer: usize, number: u64) -> String {
    format!("{writer}-{number}")
}

/// What writers have written.
#[derive(Debug)]
pub struct WriteRecord {
    writers: usize,
    writes: Vec<Write>,
    /// The servers may have applied these writes all the same.
    failures: u64,
    /// The period of the gaps and latencies.
    since: Duration,
    end: Duration,
}

impl WriteRecord {
    /// The writes that were refused or not answered.
    #[must_use]
    pub fn failures(&self) -> u64 {
        self.failures
    }

    /// Limits the gaps and latencies to the time from `since` on. See [`Writers::now`].
    #[must_use]
    pub fn since(self, since: Duration) -> Self {
        WriteRecord { since, ..self }
    }

    /// Checks that every running member has all nodes whose creation was acknowledged.
    ///
    /// # Errors
    /// As [`WriteRecord::check`].
    pub fn check_all(&self, ensemble: &Ensemble) -> Outcome {
        let mut running = ensemble.members.iter().filter(|member| member.is_running());
        running.try_for_each(|member| self.check(member))
    }

    /// Checks that a member has all nodes whose creation was acknowledged.
    ///
    /// # Errors
    /// It lacks one, or does not answer. A record without writes proves nothing, and is an error too.
    pub fn check(&self, member: &Server) -> Outcome {
        if self.writes.is_empty() {
            return Err("no write was acknowledged".to_owned());
        }
        let what = format!("{member} to list {}", Writers::PARENT);
        let found = wait_for(&what, PATIENCE, || list_nodes(member.client).ok())?;

        let names = self.writes.iter().map(|write| node_name(write.writer, write.number));
        let lost = Vec::from_iter(names.filter(|name| !found.contains(name)));
        let Some(first) = lost.first() else {
            return Ok(());
        };
        let (count, total) = (lost.len(), self.writes.len());
        Err(format!("{member} lost {count} of {total} acknowledged nodes, such as {first}"))
    }

    /// The longest time without an acknowledged write of any writer.
    #[must_use]
    pub fn longest_gap_of_all(&self) -> Duration {
        self.longest_gap(|_| true)
    }

    /// The longest time that any single writer was without an acknowledged write.
    #[must_use]
    pub fn longest_gap_of_one(&self) -> Duration {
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
    #[must_use]
    pub fn p99(&self) -> Duration {
        let writes = self.writes.iter().filter(|write| write.at >= self.since);
        let mut latencies = writes.map(|write| write.latency).collect::<Vec<_>>();
        latencies.sort_unstable();
        let p99 = latencies.get(latencies.len() * 99 / 100);
        p99.copied().unwrap_or_default()
    }
}

impl fmt::Display for WriteRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (count, gap_ms) = (self.writes.len(), self.longest_gap_of_one().as_millis());
        write!(f, "{count} writes acknowledged, {} failed, longest gap {gap_ms} ms", self.failures)
    }
}

/// The children of [`Writers::PARENT`] after a sync. There are none if the parent is lost too.
fn list_nodes(server: SocketAddr) -> Outcome<BTreeSet<String>> {
    let mut client = Client::connect(server, &Connect::default()).context("connect")?;
    client.ask(op::SYNC, &Encoder::default().string("/").0).context("sync")?;
    let mut body = Encoder::default();
    body.string(Writers::PARENT).boolean(false);
    let reply = client.ask(op::GET_CHILDREN, &body.0).context("list")?;
    client.close().context("close the session")?;

    match reply.error {
        code::OK => Ok(Decoder(&reply.body).strings().context("decode")?.into_iter().collect()),
        code::NO_NODE => Ok(BTreeSet::new()),
        error => Err(format!("error {error}")),
    }
}
