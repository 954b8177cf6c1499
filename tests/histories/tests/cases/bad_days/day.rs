//! An ensemble with the operator's timing, its clients, and the faults of a bad day.

use harness::wire::{code, create_mode};
use harness::{Client, Connect, Context as _, Outcome};
use histories::days::{Clients, Observed, PAUSE, TIMEOUT};
use histories::ensemble::Ensemble;
use histories::environment::Environment;
use histories::network::CLIENTS;
use std::thread::{JoinHandle, sleep, spawn};
use std::time::{Duration, Instant};

pub(super) const TICK: Duration = Duration::from_secs(2);
/// A lock that is not free by then counts with this time.
pub(super) const LOCK_PATIENCE: Duration = Duration::from_secs(60);
const LOCK: &str = "/lock";

pub(super) struct Day {
    pub(super) ensemble: Ensemble,
    /// At the start.
    pub(super) leader: usize,
    pub(super) clients: Clients,
    /// Returns how long the lock has stayed.
    rival: Option<JoinHandle<Duration>>,
}

impl Day {
    /// Starts the members of `layout`, and their clients.
    pub(super) fn start(environment: &Environment, layout: &str) -> Outcome<Self> {
        Self::begin(Ensemble::start_with_tick(environment, layout, TICK)?, PAUSE)
    }

    /// The same for an ensemble that serves, with `pause` between a client's requests.
    pub(super) fn begin(ensemble: Ensemble, pause: Duration) -> Outcome<Self> {
        let leader = ensemble.leader()?;
        let clients = Clients::start(ensemble.client_addresses(), pause);
        sleep(TICK);
        Ok(Day { ensemble, leader, clients, rival: None })
    }

    /// The followers at the start, with rising ids.
    pub(super) fn followers(&self) -> Vec<usize> {
        (0..self.ensemble.members.len()).filter(|member| *member != self.leader).collect()
    }

    /// A client takes a lock at this member, and dies at once.
    pub(super) fn lose_lock_holder(&mut self, member: usize) -> Outcome {
        let mut rival = self.clients.connect((member + 1) % self.ensemble.members.len(), TIMEOUT);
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

    /// Waits for the lock, and for the requests that the clients have begun.
    pub(super) fn end(&mut self) -> Outcome<Observed> {
        let rival = self.rival.take().map(JoinHandle::join).transpose();
        let lock_free_after = rival.map_err(|_| "the lock's rival has panicked")?;
        Ok(Observed { lock_free_after, ..self.clients.end()? })
    }
}
