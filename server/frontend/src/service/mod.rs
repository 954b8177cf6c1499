//! Serves clients: their connections, the database, and the link to the ensemble.
//!
//! Each connection's task answers reads under the database's read lock. Writes go to [`Consensus`]
//! and come back to every member through [`Service::apply`]. Replies and events are appended to the
//! connection's one output buffer while the database is locked, so no client sees a state before
//! the event that announces it.
//!
//! Lock order: database, watches, registry, connection. Only under the database's read lock may a
//! connection be locked before the watches.

mod apply;
mod arrivals;
mod audit;
mod auth;
mod connection;
mod connection_throttle;
#[cfg(test)]
mod fairness_tests;
mod handshake;
mod incoming;
mod journal;
mod large_writes;
mod log_limit;
mod long_reads;
mod measurements;
mod memory;
#[cfg(test)]
mod memory_tests;
mod orphaned_writes;
mod quota_counts;
mod rate_limits;
mod reads;
mod registry;
mod removed_users;
#[cfg(test)]
mod reply_tests;
mod request_throttle;
mod serve;
mod settings;
mod stats;
mod status;
#[cfg(any(test, feature = "testing"))]
pub mod test_client;
mod usage;

pub use apply::OPERATIONS_PER_LOCK;
pub use auth::identities;
#[cfg(test)]
pub use connection::PendingReply;
pub use connection::{CloseReason, Connection};
pub use connection::{IDLE_CAPACITY, Phase, Queued, TryWrite};
pub use incoming::{NextFrame, next_frame};
pub use log_limit::RefusalLogLimit;
pub use long_reads::Permit;
pub use memory::ConnectionMemory;
pub use registry::Registry;
pub use serve::ServeOutcome;
pub use settings::Settings;
pub use stats::{Latency, Stats};
pub use status::{Lag, LearnerStatus, MemberState, MemberStatus, Serving};

use crate::audit::AuditLog;
use connection_throttle::ConnectionThrottle;
use crossbeam_utils::CachePadded;
use large_writes::LargeWrites;
use log_limit::LogLimit;
use long_reads::LongReads;
use orphaned_writes::OrphanedWrites;
use parking_lot::{Mutex, RwLock};
use rate_limits::RateLimit;
use request_throttle::RequestThrottle;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU8, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};
use usage::Usage;
use zk_os::low_priority::drop_on_thread;
use zk_protocol::ids::{ConnId, SessionId, Zxid};
use zk_protocol::txn::Request;
use zk_tree::sessions::{Password, SessionPasswords};
use zk_tree::{Database, Watches};

/// A hundred years: the answer deadline while no other member can expire this server's sessions.
const NO_LIMIT_MS: u64 = 100 * 365 * 86_400_000;

/// A request for the ensemble: a write, reconfig, sync (9), createSession (-10, the body is the
/// timeout as an int) or closeSession (-11).
#[derive(Debug)]
pub struct WriteRequest {
    /// The connection that sent it.
    pub conn: ConnId,
    /// The request's number on its connection. An xid is not unique: clients may use it twice.
    pub number: u64,
    /// The request.
    pub request: Request,
    /// Held by a large write until it is applied, or by the sync after orphaned writes until it
    /// returns.
    pub permit: Option<Permit>,
}

/// The link to the ensemble. Implementations must neither block nor call the [`Service`] on the
/// same thread.
pub trait Consensus: Send + Sync {
    /// Submits requests for proposal. Their results arrive in order, by [`Service::apply`]. The
    /// result of a sync arrives by [`Service::complete_sync`], between the transactions that were
    /// proposed before and after it.
    fn submit(&self, requests: Vec<WriteRequest>);

    /// Asks the leader whether the session is alive, and moves it to this member. The answer
    /// arrives by [`Service::complete_revalidation`].
    ///
    /// An `unchecked` password must first pass [`Service::check_password`], once this member has
    /// applied everything that the leader has committed so far.
    fn revalidate(
        &self,
        conn: ConnId,
        session: SessionId,
        timeout_ms: i32,
        unchecked: Option<Password>,
    );

    /// Makes this leader hand over leadership, if another member can lead. Check
    /// [`MemberStatus::successor`] first. [`MemberStatus::state`] then shows the result.
    fn hand_over(&self);
}

/// Serves this member's clients. Fields that change with every write have their own cache lines.
pub struct Service {
    /// Options and limits for clients.
    pub settings: Settings,
    /// Sessions and nodes. Hold its locks only briefly.
    pub database: CachePadded<RwLock<Database>>,
    /// This member's state, written by the node.
    pub status: RwLock<MemberStatus>,
    /// Counters over all connections.
    pub stats: CachePadded<Stats>,
    pub watches: Mutex<Watches>,
    pub registry: Mutex<Registry>,
    pub request_throttle: RequestThrottle,
    /// Memory that all connections use together.
    pub memory: Arc<ConnectionMemory>,
    pub usage: Usage,
    rate_limits: Vec<RateLimit>,
    pub long_reads: LongReads,
    pub large_writes: LargeWrites,
    orphaned_writes: OrphanedWrites,
    connection_throttle: Mutex<ConnectionThrottle>,
    audit_log: OnceLock<AuditLog>,
    pub journal: OnceLock<journal::Journal>,
    wrong_password_log: LogLimit,
    connection_limit_log: RefusalLogLimit,
    pub plaintext_log: LogLimit,
    pub tls_log: RefusalLogLimit,
    started: Instant,
    consensus: RwLock<Option<Arc<dyn Consensus>>>,
    next_session: AtomicI64,
    leader_checks_keyed: AtomicBool,
    local_session_count: AtomicUsize,
    /// The database's last processed zxid, for pings, which must not wait for the database's lock.
    applied: CachePadded<AtomicI64>,
    /// `registry.serving` for callers that can't take its lock; 0 while not serving.
    serving_code: AtomicU8,
    /// [`Service::answer_until`], in milliseconds since `started`.
    answer_deadline_ms: AtomicU64,
    /// For background threads.
    weak_self: Weak<Service>,
    is_counting_quotas: AtomicBool,
    /// The engine waits for the disk, and can't update its heartbeat.
    is_writing_log: AtomicBool,
}

impl Service {
    /// Creates a service that does not serve yet. New session ids start with `now_ms`, the wall
    /// clock's time.
    #[must_use]
    pub fn new(settings: Settings, database: Database, now_ms: i64) -> Arc<Self> {
        let first = zk_tree::sessions::first_session_id(settings.server_id, now_ms);
        let status = MemberStatus { server_id: settings.server_id, ..MemberStatus::default() };
        Arc::new_cyclic(|this| Service {
            weak_self: Weak::clone(this),
            is_counting_quotas: AtomicBool::new(false),
            is_writing_log: AtomicBool::new(false),
            request_throttle: RequestThrottle::new(&settings.client),
            memory: Arc::new(ConnectionMemory::new(settings.client.connection_bytes_max)),
            usage: Usage::default(),
            rate_limits: settings.client.limits.iter().filter_map(RateLimit::new).collect(),
            long_reads: LongReads::default(),
            large_writes: LargeWrites::default(),
            orphaned_writes: OrphanedWrites::new(settings.client.connection_bytes_max / 4),
            connection_throttle: Mutex::new(ConnectionThrottle::new(
                settings.client.connection_throttle.clone(),
                0,
                now_ms.cast_unsigned(),
            )),
            audit_log: OnceLock::new(),
            journal: OnceLock::new(),
            wrong_password_log: LogLimit::default(),
            connection_limit_log: RefusalLogLimit::default(),
            plaintext_log: LogLimit::default(),
            tls_log: RefusalLogLimit::default(),
            started: Instant::now(),
            watches: Mutex::new(settings.empty_watches()),
            settings,
            database: RwLock::new(database).into(),
            status: RwLock::new(status),
            stats: Stats::default().into(),
            registry: Mutex::new(Registry::default()),
            consensus: RwLock::new(None),
            next_session: AtomicI64::new(first.0),
            leader_checks_keyed: AtomicBool::new(true),
            local_session_count: AtomicUsize::new(0),
            applied: AtomicI64::new(0).into(),
            serving_code: AtomicU8::new(0),
            answer_deadline_ms: AtomicU64::new(NO_LIMIT_MS),
        })
    }

    pub fn set_writing_log(&self, is_writing: bool) {
        self.is_writing_log.store(is_writing, Ordering::Relaxed);
    }

    pub fn is_writing_log(&self) -> bool {
        self.is_writing_log.load(Ordering::Relaxed)
    }

    pub fn uptime_ms(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }

    /// The probability that a new session is refused at random.
    pub fn drop_chance(&self) -> f64 {
        self.connection_throttle.lock().drop_chance()
    }

    /// Sets where writes are submitted.
    pub fn set_consensus(&self, consensus: Arc<dyn Consensus>) {
        *self.consensus.write() = Some(consensus);
    }

    pub fn consensus(&self) -> Option<Arc<dyn Consensus>> {
        self.consensus.read().clone()
    }

    /// An id that no session has.
    fn new_session_id(&self, database: &Database) -> SessionId {
        let passwords = SessionPasswords::of(database);
        let leader_checks_keyed = self.leader_checks_keyed.load(Ordering::Relaxed);
        loop {
            let next = SessionId(self.next_session.fetch_add(1, Ordering::Relaxed));
            let session = passwords.mark(next, leader_checks_keyed);
            // The generation replaces a part of the time, so that ids repeat after 49 days.
            if database.sessions().get(&session).is_none() {
                return session;
            }
        }
    }

    /// Sets whether the leader can check keyed passwords. New sessions get none otherwise.
    pub fn set_leader_checks_keyed(&self, checks_keyed: bool) {
        self.leader_checks_keyed.store(checks_keyed, Ordering::Relaxed);
    }

    /// Starts serving clients. A member must have set the end of its lease, except for read-only mode.
    pub fn start_serving(&self, serving: Serving) {
        if serving == Serving::ReadOnly {
            self.answer_deadline_ms.store(NO_LIMIT_MS, Ordering::Release);
        }
        {
            let db = self.database.read();
            self.note_applied(&db);
            self.count_quotas(&db);
        }
        let mut registry = self.registry.lock();
        registry.serving = Some(serving);
        self.serving_code.store(serving.code(), Ordering::Release);
    }

    /// Closes the connections of all open sessions and drops their requests and watches: the member
    /// has lost its leader, or stops. Other connections may wait for the next leader.
    pub fn stop_serving(&self) {
        let dropped = {
            let mut registry = self.registry.lock();
            registry.serving = None;
            self.serving_code.store(0, Ordering::Release);
            registry.unbind_all()
        };
        for connection in dropped {
            let mut state = connection.state.lock();
            match state.phase {
                Phase::New | Phase::Opening => state.phase = Phase::New,
                Phase::Open | Phase::Closed => state.close(CloseReason::NotServing),
            }
            drop(state);
            connection.wake();
        }
        let old = std::mem::replace(&mut *self.watches.lock(), self.settings.empty_watches());
        drop_on_thread(old);
    }

    /// Sets the time until which clients are answered. The node extends it while it has contact
    /// with the ensemble; after that time, other members may expire the clients' sessions.
    pub fn answer_until(&self, until: Instant) {
        let until_ms = until.saturating_duration_since(self.started).as_millis();
        let until_ms = u64::try_from(until_ms).unwrap_or(NO_LIMIT_MS);
        self.answer_deadline_ms.store(until_ms, Ordering::Release);
    }

    pub fn answer_deadline(&self) -> Instant {
        let until_ms = self.answer_deadline_ms.load(Ordering::Acquire);
        self.started + Duration::from_millis(until_ms)
    }

    /// How clients are served, `None` while they are not.
    #[must_use]
    pub fn serving(&self) -> Option<Serving> {
        Serving::from_code(self.serving_code.load(Ordering::Acquire))
    }

    pub fn note_applied(&self, db: &Database) {
        self.applied.store(db.last_processed().0, Ordering::Release);
    }

    /// The last processed zxid, read without a lock.
    pub fn applied(&self) -> Zxid {
        Zxid(self.applied.load(Ordering::Acquire))
    }

    /// Replaces the database, for instance by the leader's snapshot. Only while not serving.
    pub fn replace_database(&self, database: Database) {
        let old = std::mem::replace(&mut *self.database.write(), database);
        drop_on_thread(old);
    }

    /// Closes the session's connection on this server, if any, because the session has ended.
    pub fn close_session_connections(&self, session: SessionId) {
        let connection = self.registry.lock().by_session(session).cloned();
        if let Some(connection) = connection {
            connection.close(CloseReason::SessionExpired);
        }
    }

    /// Whether the session has a connection on this server.
    pub fn has_session(&self, session: SessionId) -> bool {
        self.registry.lock().by_session(session).is_some()
    }

    /// Closes the session's connection on this server: the session has moved to another member.
    pub fn close_moved_session(&self, session: SessionId) {
        let connection = self.registry.lock().by_session(session).cloned();
        let Some(connection) = connection else {
            return;
        };
        {
            let mut state = connection.state.lock();
            // A connection that is still opening requested the session after that move: keep it.
            if state.phase != Phase::Open {
                return;
            }
            state.close(CloseReason::SessionMoved);
        }
        connection.wake();
    }

    /// Returns the sessions that were active since the last call, with their timeouts in
    /// milliseconds. They include sessions whose connections have closed. A learner reports them in
    /// its PING, a leader to its own tracker.
    pub fn drain_touched(&self) -> Vec<(SessionId, i32)> {
        self.registry.lock().drain_touched()
    }

    /// Calls `f` on every connection, in the order of their ids.
    pub fn for_each_connection(&self, mut f: impl FnMut(&Connection)) {
        let mut all: Vec<Arc<Connection>> = self.registry.lock().all().cloned().collect();
        all.sort_unstable_by_key(|connection| connection.id);
        for connection in all {
            f(&connection);
        }
    }

    /// What `conf` prints, with the client port that a reconfiguration has set.
    pub fn configuration(&self) -> Vec<(String, String)> {
        let mut lines = self.settings.configuration.clone();
        let port = self.status.read().client_port;
        for (key, value) in &mut lines {
            if let (Some(port), "clientPort") = (port, key.as_str()) {
                *value = port.to_string();
            }
        }
        lines
    }

    pub fn is_connected(&self, conn: ConnId) -> bool {
        self.registry.lock().get(conn).is_some()
    }

    /// The number of client connections.
    #[must_use]
    pub fn connection_count(&self) -> usize {
        self.registry.lock().len()
    }

    /// Subtracts answered or dropped requests from the counts of outstanding requests.
    pub fn note_finished(&self, done: &[Queued]) {
        let mut changes = 0;
        for queued in done {
            self.request_throttle.release(queued.len_bytes());
            changes += i64::from(matches!(queued, Queued::Write { number: 1.., .. }));
        }
        self.note_finished_writes(changes);
    }

    fn note_finished_writes(&self, count: i64) {
        if count > 0 {
            self.stats.add_outstanding(-count);
            self.request_throttle.wake(self.stats.outstanding());
        }
    }

    pub fn set_local_session_count(&self, count: usize) {
        self.local_session_count.store(count, Ordering::Relaxed);
    }

    /// The number of sessions that only this member knows (`localSessionsEnabled`).
    #[must_use]
    pub fn local_session_count(&self) -> usize {
        self.local_session_count.load(Ordering::Relaxed)
    }

    /// Answers the connection's request `number` with `err` in its turn, without the ensemble.
    pub fn answer_locally(&self, conn: ConnId, number: u64, err: zk_protocol::client::ErrorCode) {
        self.finish_locally(conn, number, err);
    }

    /// Answers the connection's sync `number`. To be called when the leader has returned it, after
    /// everything that was proposed before it.
    pub fn complete_sync(&self, conn: ConnId, number: u64) {
        self.finish_sync(conn, number);
    }

    /// Opens or refuses the session, as the leader has answered [`Consensus::revalidate`].
    pub fn complete_revalidation(&self, conn: ConnId, session: SessionId, valid: bool) {
        self.finish_revalidation(conn, session, valid);
    }
}
