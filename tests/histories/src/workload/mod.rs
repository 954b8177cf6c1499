//! Clients that invoke random operations and record their histories.

mod generator;
mod worker;

use crate::ensemble::TICK;
use crate::history::{ClientHistory, History, Nanos, nanos, unix_ms};
use harness::random::Rng;
use harness::{Outcome, PATIENCE, wait_for};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, UNIX_EPOCH};

/// Groups of registers in use at a time.
const GROUPS: usize = 4;
/// Operations on a group before a new one replaces it. The time to check linearizability grows
/// faster than the length of a group's history.
const OPERATIONS_PER_GROUP: u64 = 160;

/// An indeterminate operation counts as this many, because each can double that time.
const INDETERMINATE_WEIGHT: u64 = 16;

/// Phases of a workload.
const RUNNING: usize = 0;
/// The clients keep their sessions, and send only pings.
const IDLE: usize = 1;
const ENDED: usize = 2;

/// The number and the pace of the clients.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The number of clients.
    pub clients: usize,
    /// Determines their requests.
    pub seed: u64,
    /// The members' tickTime. The clients' timeouts are multiples of it.
    pub tick: Duration,
    /// If set, all clients send a few requests at each multiple of this time on the wall clock, and
    /// none in between. So few requests suffice to have concurrent ones.
    pub burst_interval: Option<Duration>,
    /// Whether a member is Apache's, which guarantees less.
    pub has_apache: bool,
    /// Whether half of the connections use Keeper's extensions. Their lists grow with the history.
    pub uses_extensions: bool,
    /// Whether a session is local to its member until it creates its ephemeral node.
    pub has_local_sessions: bool,
}

impl Settings {
    /// Clients without pauses for members with the tickTime [`TICK`].
    pub fn new(clients: usize, seed: u64) -> Self {
        Settings {
            clients,
            seed,
            tick: TICK,
            burst_interval: None,
            has_apache: false,
            uses_extensions: false,
            has_local_sessions: false,
        }
    }

    /// The timeout of the sessions.
    pub fn session_timeout(&self) -> Duration {
        self.tick * 15
    }

    /// The time until the next burst.
    pub fn until_burst(&self) -> Duration {
        let now = nanos(UNIX_EPOCH.elapsed().unwrap_or_default());
        let left = |interval| Duration::from_nanos(nanos(interval) - now % nanos(interval));
        self.burst_interval.map_or(Duration::ZERO, left)
    }
}

/// What the clients share.
#[derive(Debug)]
struct Shared {
    settings: Settings,
    started: Instant,
    started_ms: u64,
    members: RwLock<Vec<SocketAddr>>,
    phase: AtomicUsize,
    /// The sessions of idle clients.
    idle_sessions: Mutex<BTreeSet<i64>>,
    acknowledged_writes: AtomicU64,
    /// The number of next actions, of any clients, that are pipelines without a pause.
    due_pipelines: AtomicUsize,
    /// Operations so far on the groups of each slot.
    group_uses: [AtomicU64; GROUPS],
}

impl Shared {
    fn now(&self) -> Nanos {
        nanos(self.started.elapsed())
    }

    fn phase(&self) -> usize {
        self.phase.load(Ordering::Acquire)
    }

    /// Picks a member; returns its index and its present address.
    fn pick_member(&self, random: &mut Rng) -> (usize, SocketAddr) {
        let members = self.members.read().unwrap_or_else(PoisonError::into_inner);
        let index = random.usize(..members.len());
        (index, members[index])
    }

    fn take_due_pipeline(&self) -> bool {
        let take = |due: usize| due.checked_sub(1);
        self.due_pipelines.try_update(Ordering::Relaxed, Ordering::Relaxed, take).is_ok()
    }

    fn is_member(&self, address: SocketAddr) -> bool {
        self.members.read().unwrap_or_else(PoisonError::into_inner).contains(&address)
    }

    /// A random time between two multiples of a tenth of a tick.
    fn tenths(&self, random: &mut Rng, min: u32, max: u32) -> Duration {
        self.settings.tick * random.u32(100 * min..=100 * max) / 1_000
    }

    /// Picks a group of registers.
    fn pick_group(&self, random: &mut Rng) -> u64 {
        let slot = random.usize(..GROUPS);
        let uses = self.group_uses[slot].fetch_add(1, Ordering::Relaxed);
        slot as u64 + GROUPS as u64 * (uses / OPERATIONS_PER_GROUP)
    }

    fn count_indeterminate(&self, group: u64) {
        self.group_uses[group as usize % GROUPS].fetch_add(INDETERMINATE_WEIGHT, Ordering::Relaxed);
    }

    fn idle_sessions(&self) -> MutexGuard<'_, BTreeSet<i64>> {
        let sessions = self.idle_sessions.lock();
        sessions.unwrap_or_else(PoisonError::into_inner)
    }
}

/// Running clients.
#[derive(Debug)]
pub struct Workload {
    shared: Arc<Shared>,
    workers: Vec<JoinHandle<ClientHistory>>,
}

impl Workload {
    /// Creates the parents of all nodes, and starts the clients.
    pub fn start(members: Vec<SocketAddr>, settings: Settings) -> Outcome<Self> {
        worker::create_parents(&members, settings.clients)?;
        let shared = Arc::new(Shared {
            settings,
            // Read first, so that no session seems to expire earlier than it did.
            started_ms: unix_ms(),
            started: Instant::now(),
            members: RwLock::new(members),
            phase: AtomicUsize::new(RUNNING),
            idle_sessions: Mutex::default(),
            acknowledged_writes: AtomicU64::new(0),
            due_pipelines: AtomicUsize::new(0),
            group_uses: Default::default(),
        });
        let workers = (0..settings.clients)
            .map(|client| {
                let worker = worker::Worker::new(Arc::clone(&shared), client);
                std::thread::spawn(move || worker.run())
            })
            .collect();
        Ok(Workload { shared, workers })
    }

    /// Gives the clients new addresses of the members.
    pub fn set_members(&self, members: Vec<SocketAddr>) {
        let known = self.shared.members.write();
        *known.unwrap_or_else(PoisonError::into_inner) = members;
    }

    /// Begins the next burst with pipelines, so that a fault finds many requests in flight.
    pub fn request_pipelines(&self) {
        self.shared.due_pipelines.store(3 * self.workers.len(), Ordering::Relaxed);
    }

    /// The number of writes acknowledged so far.
    fn acknowledged_writes(&self) -> u64 {
        self.shared.acknowledged_writes.load(Ordering::Relaxed)
    }

    /// Waits for an acknowledged write, and returns how long it took.
    pub fn wait_for_write(&self) -> Outcome<Duration> {
        let started = Instant::now();
        let before = self.acknowledged_writes();
        wait_for("an acknowledged write", PATIENCE, || {
            (self.acknowledged_writes() > before).then_some(started.elapsed())
        })
    }

    /// Stops the operations. The clients keep their sessions open until [`Workload::end`]; returns
    /// these sessions.
    pub fn stop_operations(&self) -> Outcome<BTreeSet<i64>> {
        self.shared.phase.store(IDLE, Ordering::Release);
        // Faults last for a number of ticks, and TCP may wait as long again to repeat a packet.
        let limit = PATIENCE + self.shared.settings.tick * 50;
        wait_for("all clients to have their replies and be idle", limit, || {
            let sessions = self.shared.idle_sessions();
            (sessions.len() >= self.workers.len()).then(|| sessions.clone())
        })
    }

    /// Ends the clients and returns their histories.
    pub fn end(self) -> Outcome<History> {
        self.shared.phase.store(ENDED, Ordering::Release);
        let clients = self
            .workers
            .into_iter()
            .map(|worker| worker.join().map_err(|_| "a client panicked".to_owned()))
            .collect::<Outcome<Vec<_>>>()?;
        let started_ms = self.shared.started_ms;
        Ok(History { clients, started_ms, has_apache: self.shared.settings.has_apache })
    }
}
