//! An ensemble with the operator's timing, its clients, and the faults of a bad day.

use super::clients::{RetryingClient, Seen};
use harness::wire::{code, create_mode};
use harness::{Client, Connect, Context as _, Outcome};
use histories::ensemble::Ensemble;
use histories::environment::Environment;
use histories::network::CLIENTS;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::thread::{JoinHandle, sleep, spawn};
use std::time::{Duration, Instant};

pub(super) const TICK: Duration = Duration::from_secs(2);
/// Of all sessions but those of a burst. It is the default of Hadoop's electors.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);
/// A lock that is not free by then counts with this time.
pub(super) const LOCK_PATIENCE: Duration = Duration::from_secs(60);
const LOCK: &str = "/lock";
pub(super) const PAUSE: Duration = Duration::from_millis(100);

/// What the applications have seen.
#[derive(Clone, Copy, Default)]
pub(super) struct Observed {
    pub(super) write_wait: Duration,
    pub(super) read_wait: Duration,
    pub(super) closed_connections: usize,
    pub(super) lost_sessions: usize,
    /// From the death of its holder.
    pub(super) lock_free_after: Option<Duration>,
}

pub(super) struct Day {
    pub(super) ensemble: Ensemble,
    /// At the start.
    pub(super) leader: usize,
    must_stop: Arc<AtomicBool>,
    moves: Arc<AtomicUsize>,
    writers: Vec<JoinHandle<Seen>>,
    readers: Vec<JoinHandle<Seen>>,
    idle: Vec<JoinHandle<Seen>>,
    burst: Vec<JoinHandle<Seen>>,
    /// Returns how long the lock has stayed.
    rival: Option<JoinHandle<Duration>>,
}

impl Day {
    /// Starts the members of `layout`. Each gets one client that writes, one that reads, and an idle one.
    pub(super) fn start(environment: &Environment, layout: &str) -> Outcome<Self> {
        Self::begin(Ensemble::start_with_tick(environment, layout, TICK)?, PAUSE)
    }

    /// The same for an ensemble that serves, with `pause` between a client's requests.
    pub(super) fn begin(ensemble: Ensemble, pause: Duration) -> Outcome<Self> {
        let members = 0..ensemble.members.len();
        let mut day = Day {
            leader: ensemble.leader()?,
            ensemble,
            must_stop: Arc::default(),
            moves: Arc::default(),
            writers: Vec::new(),
            readers: Vec::new(),
            idle: Vec::new(),
            burst: Vec::new(),
            rival: None,
        };
        // Java's first requests are slow.
        members.clone().for_each(|member| day.client(member, TIMEOUT).write(10, 100));

        for member in members {
            day.writers.push(day.client(member, TIMEOUT).keep_writing(pause));
            day.readers
                .push(day.client(member, TIMEOUT).keep_reading(pause, Arc::clone(&day.moves)));
            day.idle.push(day.client(member, TIMEOUT).stay_idle());
        }
        sleep(TICK);
        Ok(day)
    }

    fn client(&self, member: usize, timeout: Duration) -> RetryingClient {
        let members = self.ensemble.client_addresses();
        RetryingClient::new(members, member, timeout, Arc::clone(&self.must_stop))
    }

    /// The followers at the start, with rising ids.
    pub(super) fn followers(&self) -> Vec<usize> {
        (0..self.ensemble.members.len()).filter(|member| *member != self.leader).collect()
    }

    /// A client takes a lock at this member, and dies at once.
    pub(super) fn lose_lock_holder(&mut self, member: usize) -> Outcome {
        let mut rival = self.client((member + 1) % self.ensemble.members.len(), TIMEOUT);
        let address = self.ensemble.members[member].client;
        let mut holder =
            Client::connect(address, &Connect::new_session(TIMEOUT)).context("the holder")?;
        let died = Instant::now();
        if holder.create(LOCK, b"", create_mode::EPHEMERAL).context("the holder")? != code::OK {
            return Err("the holder got no lock".into());
        }

        // After a write, the rival's member has the lock.
        rival.write(10, 1);
        self.rival = Some(spawn(move || {
            while !rival.is_missing(LOCK) && died.elapsed() < LOCK_PATIENCE {
                sleep(PAUSE);
            }
            // Its machine has failed, so nothing has closed its connection.
            drop(holder);
            died.elapsed().min(LOCK_PATIENCE)
        }));
        Ok(())
    }

    /// Waits for `length`, or until the lock is free. Returns whether it is still held.
    pub(super) fn wait_for_lock(&self, length: Duration) -> bool {
        let (started, is_held) =
            (Instant::now(), || self.rival.iter().any(|rival| !rival.is_finished()));
        while is_held() && started.elapsed() < length {
            sleep(PAUSE);
        }
        is_held()
    }

    /// The machine fails, and closes no connection.
    pub(super) fn lose_machine(&mut self, member: usize) -> Outcome {
        let host = self.ensemble.network.host(member);
        let mut partition = self.ensemble.partition(|from, to| from == member || to == member);
        partition.extend([(CLIENTS, host), (host, CLIENTS)]);
        self.ensemble.network.set_faults(&partition, 0)?;
        self.ensemble.members[member].kill();
        Ok(())
    }

    /// Drops the packets between these pairs of members for `length`.
    pub(super) fn cut(&self, length: Duration, is_cut: impl Fn(usize, usize) -> bool) -> Outcome {
        let partition = self.ensemble.partition(|from, to| is_cut(from, to) || is_cut(to, from));
        self.ensemble.network.set_faults(&partition, 0)?;
        sleep(length);
        self.ensemble.network.heal()
    }

    pub(super) fn delay_all_disks(&self, delay: Duration) -> Outcome {
        (0..self.ensemble.members.len())
            .try_for_each(|member| self.ensemble.set_disk_delay(member, delay))
    }

    /// Each reader closes its connection, and goes to the next member.
    pub(super) fn move_readers(&self) {
        self.moves.fetch_add(1, Relaxed);
    }

    /// Opens the sessions of a burst, at all members.
    pub(super) fn connect_many(&self, count: usize) -> Vec<RetryingClient> {
        let running = self.ensemble.running();
        running.iter().cycle().take(count).map(|member| self.client(*member, TIMEOUT * 3)).collect()
    }

    /// Each of `clients` sends `count` writes at once.
    pub(super) fn start_burst(&mut self, clients: Vec<RetryingClient>, count: usize, bytes: usize) {
        self.burst.extend(clients.into_iter().map(|mut client| {
            spawn(move || {
                client.write(bytes, count);
                client.seen
            })
        }));
    }

    /// Waits for at most `patience` until all writes of the burst have succeeded.
    pub(super) fn wait_for_burst(&self, patience: Duration) {
        let started = Instant::now();
        while self.burst.iter().any(|sender| !sender.is_finished()) && started.elapsed() < patience
        {
            sleep(PAUSE);
        }
    }

    /// Waits for the lock, and for the requests that the clients have begun.
    pub(super) fn end(&mut self) -> Outcome<Observed> {
        let rival = self.rival.take().map(JoinHandle::join).transpose();
        let lock_free_after = rival.map_err(|_| "the lock's rival has panicked")?;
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
            lock_free_after,
        })
    }
}

impl Drop for Day {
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
