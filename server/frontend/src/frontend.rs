//! The parts of the frontend, and whether the member serves clients.

use crate::admission::Admission;
use crate::audit::{AuditLog, Auditor};
use crate::config::FrontendConfig;
use crate::connection::{CloseReason, Phase};
use crate::connections::Connections;
use crate::consensus::{Consensus, WriteRequest};
use crate::journal::Journal;
use crate::load::LoadMeter;
use crate::login::Logins;
use crate::replica::Replica;
use crate::serving::Serving;
use crate::session_ids::SessionIds;
use crate::stats::Stats;
use crossbeam_utils::CachePadded;
use parking_lot::RwLock;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use zk_config::ClientConfig;
use zk_protocol::ids::WallMs;
use zk_tree::Database;

/// A hundred years: a deadline while no other member can expire this server's sessions.
const NO_LIMIT_MS: u64 = 100 * 365 * 86_400_000;

/// Where a [`Frontend`] sends writes and records.
pub struct Backends {
    /// The link to the ensemble.
    pub consensus: Arc<dyn Consensus>,
    /// The audit log, which may be off.
    pub audit_log: AuditLog,
    /// `None` for a member without a disk.
    pub journal: Option<Journal>,
}

impl Backends {
    /// Without an audit log and a journal.
    #[must_use]
    pub fn new(consensus: Arc<dyn Consensus>) -> Self {
        Backends { consensus, audit_log: AuditLog::default(), journal: None }
    }
}

/// Serves this member's clients. The parts in an [`Arc`] are shared with background threads.
pub struct Frontend {
    /// Options and limits for clients at the start. For live keys, see [`Frontend::client_config`].
    pub config: FrontendConfig,
    client_config: RwLock<Arc<ClientConfig>>,
    /// The tree and the watches.
    pub replica: Arc<Replica>,
    /// All client connections.
    pub connections: Connections,
    /// The limits for clients.
    pub admission: Admission,
    /// The passwords, and the limit on guessing them.
    pub logins: Logins,
    /// The ids of new sessions.
    pub session_ids: SessionIds,
    /// Counters over all connections. They change with every request.
    pub stats: CachePadded<Stats>,
    /// Which clients cause the load.
    pub load: Arc<LoadMeter>,
    /// Reports clients to the audit log.
    pub audit: Auditor,
    /// `None` for a member without a disk.
    pub journal: Option<Journal>,
    pub(crate) consensus: Arc<dyn Consensus>,
    /// [`Frontend::announces_keeper_writes`].
    pub(crate) keeper_writes: AtomicBool,
    started: Instant,
    /// [`Serving::code`]; 0 while not serving.
    serving: AtomicU8,
    /// [`Frontend::open_sessions_until`].
    contact_end: Deadline,
    /// [`Frontend::answer_until`].
    pub(crate) lease_end: Deadline,
}

/// A time that threads share, in whole milliseconds.
pub(crate) struct Deadline {
    started: Instant,
    ms: AtomicU64,
}

impl Deadline {
    fn without_limit() -> Self {
        Deadline { started: Instant::now(), ms: AtomicU64::new(NO_LIMIT_MS) }
    }

    fn set(&self, until: Instant) {
        let ms = until.saturating_duration_since(self.started).as_millis();
        let ms = u64::try_from(ms).unwrap_or(NO_LIMIT_MS);
        // Every thread reads it for each request.
        if self.ms.load(Ordering::Relaxed) != ms {
            self.ms.store(ms, Ordering::Release);
        }
    }

    #[inline]
    pub(crate) fn get(&self) -> Instant {
        self.started + Duration::from_millis(self.ms.load(Ordering::Acquire))
    }
}

impl Frontend {
    /// Creates a frontend that does not serve yet. New session ids start with the time `now`.
    #[must_use]
    pub fn new(
        config: FrontendConfig,
        database: Database,
        backends: Backends,
        now: WallMs,
    ) -> Arc<Self> {
        Arc::new(Frontend {
            replica: Arc::new(Replica::new(database, &config.client)),
            connections: Connections::default(),
            admission: Admission::new(&config),
            session_ids: SessionIds::new(config.server_id, now),
            logins: Logins::new(&config.auth),
            stats: CachePadded::default(),
            load: Arc::default(),
            keeper_writes: AtomicBool::new(false),
            audit: Auditor::new(backends.audit_log),
            journal: backends.journal,
            consensus: backends.consensus,
            started: Instant::now(),
            serving: AtomicU8::new(0),
            contact_end: Deadline::without_limit(),
            lease_end: Deadline::without_limit(),
            client_config: RwLock::new(Arc::new(config.client.clone())),
            config,
        })
    }

    /// The options and limits for clients that are in effect.
    pub fn client_config(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.client_config.read())
    }

    /// Applies the live keys. A lower limit closes no connection and removes no watch.
    pub fn set_client_config(&self, config: &ClientConfig) {
        let mut current = self.client_config.write();
        self.replica.watches().set_limits(config.watches(), &config.limits);
        let previous = std::mem::replace(&mut *current, Arc::new(config.clone()));
        drop(current);
        self.admission.set_limits(&previous, config, &self.connections);
    }

    /// Milliseconds since the frontend was created.
    pub fn uptime_ms(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }

    /// How clients are served, `None` while they are not.
    #[must_use]
    pub fn serving(&self) -> Option<Serving> {
        Serving::from_code(self.serving.load(Ordering::Acquire))
    }

    /// How new clients are served. `None` while this member does not serve, or has lost contact.
    #[must_use]
    pub fn serving_with_contact(&self) -> Option<Serving> {
        let serving = self.serving()?;
        if Instant::now() < self.contact_end.get() { Some(serving) } else { None }
    }

    /// Starts serving clients. A member must have set the end of its contact, except for read-only mode.
    pub fn start_serving(&self, serving: Serving) {
        if serving == Serving::ReadOnly {
            self.contact_end.ms.store(NO_LIMIT_MS, Ordering::Release);
        }
        {
            let db = self.replica.read();
            self.replica.publish_applied(&db);
            self.replica.count_quotas(&db);
            self.admission.shares.follow(&db);
            self.admission.shares.retain_sessions(&db);
        }
        self.serving.store(serving.code(), Ordering::Release);
    }

    /// Marks the member as not serving. Holds the registry's lock, so that no connection gets a
    /// session afterwards.
    pub(crate) fn clear_serving(&self) {
        let _registry = self.connections.lock();
        self.serving.store(0, Ordering::Release);
    }

    /// Closes the connections of all open sessions and drops their requests and watches.
    /// Other connections may wait for the next leader.
    pub fn stop_serving(&self) {
        self.clear_serving();
        let connections = self.connections.lock().unbind_all();
        for connection in connections {
            let mut state = connection.lock();
            match state.phase {
                Phase::New | Phase::Opening => state.phase = Phase::New,
                Phase::Open | Phase::Closed(_) => state.close(CloseReason::NotServing),
            }
            drop(state);
            connection.wake();
        }
        // Under the lock, so that the new table misses no change of its limits.
        self.replica.clear_watches(&self.client_config.read());
    }

    /// Afterwards this member opens no sessions, so that new clients go to one with contact to the ensemble.
    /// From the first call on, each connection needs a lease.
    pub fn open_sessions_until(&self, until: Instant) {
        self.contact_end.set(until);
    }

    /// Sets the end of this member's own lease. Afterwards no connection can use its session's.
    pub fn answer_until(&self, until: Instant) {
        self.lease_end.set(until);
    }

    /// Whether other members can expire this server's sessions.
    pub(crate) fn needs_leases(&self) -> bool {
        self.contact_end.ms.load(Ordering::Acquire) != NO_LIMIT_MS
    }

    /// Passes the requests to the ensemble, if there are any.
    pub(crate) fn submit(&self, requests: Vec<WriteRequest>) {
        if !requests.is_empty() {
            self.consensus.submit(requests);
        }
    }
}
