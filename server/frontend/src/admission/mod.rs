//! All limits for clients. `docs/reference/limits.md` describes them for users.
//!
//! | what | limit | checked by | at the limit |
//! | --- | --- | --- | --- |
//! | **a new connection** | | | |
//! | connections, in total and from one address | `maxCnxns`, `maxClientCnxns` | [`Admission::accept`] | closed |
//! | the time until its session is open | [`FrontendConfig::handshake_timeout`] | the timer in `ports` | closed |
//! | the connect request | [`CONNECT_BYTES_MAX`] | `Task::serve_first` | closed |
//! | new sessions in a period | `connection_throttle_*` | [`connection_throttle`] | closed |
//! | failed logins of its address | `failedLoginsPerSecond` | [`crate::LoginLimit`] | it and its logins wait |
//! | connections before their login, on a shared ensemble | [`shares`] | `accept` | another one is closed |
//! | the sessions of a login, on a shared ensemble | [`shares`] | `Shares::assign` | closed |
//! | its identities | `identityMaxBytes` | `Identities::try_add` | login refused |
//! | **each request, before it is processed** | | | |
//! | its length | `jute.maxbuffer` | `next_frame` | closed |
//! | the connection's refused requests | [`rates`] | [`Admission::admit`] | [`Wait::Pause`] |
//! | outstanding writes of ended connections | [`orphaned_writes`] | `admit` | [`Wait::Pause`] |
//! | work while the locks are held once | [`ReadBudget`] | `admit` | [`Wait::NextTurn`] |
//! | the connection's unsent replies | [`OUTPUT_HIGH_WATER`] | `admit` | [`Wait::Backlog`] |
//! | the connection's unanswered requests | [`FrontendConfig`], [`ReadBudget::NODES`] | `admit` | [`Wait::Backlog`] |
//! | outstanding writes, except one for each connection | `globalOutstandingLimit` | `admit` | [`Wait::Backlog`] |
//! | their bytes, except one write for each connection | [`write_window`] | `admit` | [`Wait::Backlog`] |
//! | all outstanding writes | `request_throttle_max_requests` | `admit` | [`Wait::Throttle`] |
//! | the memory of all connections | `connectionMemoryMaxBytes` | `admit`, [`memory`] | [`Wait::Memory`] |
//! | outstanding long writes | [`large_writes`] | `admit` | [`Wait::Semaphore`] |
//! | the time at the request throttle | `throttled_op_wait_time` | `admit` | `ThrottledOp` |
//! | **a request in its turn** | | | |
//! | the rates of a user or subtree | `limit.NAME.*PerSecond`, a tenant's settings | [`RateLimits::allows`] | `OVER_LIMIT` |
//! | outstanding large requests | `largeRequestMaxBytes` | [`large_requests`] | closed |
//! | reads of thousands of nodes | [`long_reads`] | [`ReadBudget::try_spend`] | [`Wait::Semaphore`] |
//! | the reply to multiRead or getEphemerals | [`RESULTS_BYTES_MAX`] | `serve/queries.rs` | `MarshallingError` |
//! | a session's watches in a subtree | `limit.NAME.watchesPerSession` | [`watches`] | `OVER_LIMIT` |
//! | the memory of watches | `watchMaxBytes`, `sessionWatchMaxBytes` | [`zk_tree::Watches`] | `OVER_LIMIT` |
//! | **an event** | | | |
//! | the connection's unsent output | [`FrontendConfig::output_bytes_max`] | [`MemoryLimit::output_bytes_max`] | closed |
//!
//! On a shared ensemble, each login has a share of the limits across connections
//! (`connection/share.rs`).
//!
//! Limits that depend on the data, such as quotas, are the leader's: see [`zk_tree::prepare`].
//!
//! # Adding a limit
//!
//! 1. Define its key in [`zk_config::ClientConfig`], as `CONTRIBUTING.md` describes.
//! 2. Check it in [`Admission::accept`] or [`Admission::admit`]. A request that must fail gets
//!    [`Permit::is_refused`]. One that must wait gets a [`Wait`]: `Backlog` if the connection's own
//!    replies end the wait, or `Pause` to retry after a delay. A limit that Apache's server lacks
//!    answers with a code that clients of 3.4 know, and calls `Frontend::report_limit`.
//! 3. `admit` may run several times for one request, so count elsewhere:
//!    - A limit on one connection's outstanding requests is a count in its `RequestQueue`
//!      (`connection/queue.rs`), and a condition in `has_backlog`.
//!    - A limit across connections is a module here and a field of [`Admission`]. Count where a
//!      request is queued (`Dispatcher::read`, `enqueue_write`), and subtract in
//!      [`Admission::release`]. That also gets refused writes, which have the number 0.
//! 4. If it can change at run time, set it in [`Admission::set_limits`], and add its key to
//!    [`zk_admin_api::settings::LIVE_KEYS`].
//! 5. Add it to the table above and to `docs/reference/limits.md`. Test it in
//!    `server/src/engine/client_tests/limits.rs`.

mod arrivals;
mod connection_count;
mod connection_throttle;
mod large_requests;
mod large_writes;
mod long_reads;
mod memory;
mod orphaned_writes;
mod rates;
mod request_throttle;
mod shares;
mod wait_state;
pub(crate) mod watches;
mod write_window;

pub(crate) use long_reads::ReadBudget;
pub use memory::MemoryLimit;
pub(crate) use memory::{
    SMALL_BYTES, has_long_reply, is_isolated, list_base_bytes, subtract_result,
};
pub use wait_state::WaitState;
pub use write_window::WriteWindow;

use crate::config::FrontendConfig;
use crate::connection::{Budget, CloseReason, ConnState, Connection, LimitState, Queued, Wait};
use crate::connections::Connections;
use crate::request::{Class, ClientRequest, class_of_op, is_limitable, is_set_watches};
use connection_count::ConnectionCountLimit;
use connection_throttle::ConnectionThrottle;
use crossbeam_utils::CachePadded;
use large_requests::LargeRequests;
use large_writes::LargeWrites;
use long_reads::LongReads;
use orphaned_writes::OrphanedWrites;
use parking_lot::{Mutex, MutexGuard};
use rates::RateLimits;
use request_throttle::RequestThrottle;
use shares::Shares;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::Instant;
use tokio::sync::OwnedSemaphorePermit;
use zk_config::ClientConfig;
use zk_metrics::METRICS;
use zk_protocol::client::OpCode;
use zk_tree::Database;

/// The longest connect request. Clients send 45 bytes, and none is authenticated yet.
pub(crate) const CONNECT_BYTES_MAX: usize = 1 << 10;
/// With this much unsent output, no more requests of the connection are served. A reply may exceed
/// it, since its size is known only once it is written.
pub(crate) const OUTPUT_HIGH_WATER: usize = 256 << 10;
/// The longest reply to a multiRead, a getEphemerals, or a list that reads the children.
pub(crate) const RESULTS_BYTES_MAX: usize = 64 << 20;

/// Decides which connections and requests are served, and when.
pub struct Admission {
    /// The memory of all connections.
    pub memory: MemoryLimit,
    /// The bytes of all outstanding writes.
    pub write_window: CachePadded<WriteWindow>,
    pub(crate) shares: Shares,
    pub(crate) rates: Arc<RateLimits>,
    pub(crate) request_throttle: RequestThrottle,
    pub(crate) orphaned_writes: OrphanedWrites,
    pub(crate) large_requests: LargeRequests,
    pub(crate) long_reads: LongReads,
    large_writes: LargeWrites,
    connection_count: ConnectionCountLimit,
    connection_throttle: Mutex<ConnectionThrottle>,
    queue_len_max: usize,
    queue_bytes_max: usize,
    global_outstanding_limit: AtomicI64,
    started: Instant,
}

/// The connection whose next request is to be admitted, with its lock held.
pub(crate) struct Requester<'a> {
    pub(crate) connection: &'a Arc<Connection>,
    pub(crate) state: &'a ConnState,
    pub(crate) budget: &'a ReadBudget<'a>,
    /// The database, if it is locked.
    pub(crate) db: Option<&'a Database>,
    /// The request throttle has woken the connection, which has submitted no write since.
    pub(crate) was_woken_by_throttle: bool,
    pub(crate) now: Instant,
}

/// Writes that are no longer outstanding.
#[derive(Clone, Copy, Default)]
pub(crate) struct FinishedWrites {
    count: i64,
    bytes: usize,
}

/// The right to process one request now.
pub(crate) struct Permit<'a> {
    /// The request must be answered with `ThrottledOp` instead.
    pub(crate) is_refused: bool,
    /// A large write holds this until it is applied.
    pub(crate) large_write: Option<OwnedSemaphorePermit>,
    /// Keeps a write's place at the request throttle until the write is counted.
    _throttle: Option<MutexGuard<'a, ()>>,
}

impl Admission {
    /// `seed` is for the connections that the connection throttle drops at random.
    pub(crate) fn new(config: &FrontendConfig, seed: u64) -> Self {
        let client = &config.client;
        let connection_throttle =
            ConnectionThrottle::new(client.connection_throttle.clone(), 0, seed);
        Admission {
            memory: MemoryLimit::new(client.connection_bytes_max, config.output_bytes_max),
            write_window: CachePadded::default(),
            shares: Shares::new(client),
            rates: Arc::new(RateLimits::new(&client.limits)),
            request_throttle: RequestThrottle::new(client),
            orphaned_writes: OrphanedWrites::new(client.connection_bytes_max / 4),
            large_requests: LargeRequests::new(client),
            long_reads: LongReads::default(),
            large_writes: LargeWrites::default(),
            connection_count: ConnectionCountLimit::new(client),
            connection_throttle: Mutex::new(connection_throttle),
            queue_len_max: config.connection_outstanding_limit,
            queue_bytes_max: config.connection_outstanding_bytes,
            global_outstanding_limit: AtomicI64::new(client.global_outstanding_limit.into()),
            started: Instant::now(),
        }
    }

    /// Applies the live keys. Buckets whose settings are unchanged keep their tokens.
    pub(crate) fn set_limits(
        &self,
        previous: &ClientConfig,
        config: &ClientConfig,
        connections: &Connections,
    ) {
        self.connection_count.set_limits(config);
        self.shares.set_limits(config);
        self.global_outstanding_limit.store(config.global_outstanding_limit.into(), Relaxed);
        self.request_throttle.set_limits(config);
        if config.connection_throttle != previous.connection_throttle {
            let settings = config.connection_throttle.clone();
            self.connection_throttle.lock().restart(settings, self.now_ms());
        }
        if config.limits != previous.limits {
            self.rates.set_limits(&config.limits);
            for connection in connections.all() {
                connection.limits.rates.lock().clear();
            }
        }
    }

    fn now_ms(&self) -> i64 {
        i64::try_from(self.started.elapsed().as_millis()).unwrap_or(i64::MAX)
    }

    /// Adds a connection to `connections`, unless there are too many.
    pub(crate) fn accept(
        &self,
        connections: &Connections,
        peer: SocketAddr,
    ) -> Result<Arc<Connection>, CloseReason> {
        let mut registry = self.connection_count.check(connections.lock(), peer)?;
        let limits = LimitState::default();
        let connection = Connection::new(registry.next_id(), peer, self.memory.counter(), limits);
        let connection = Arc::new(connection);
        registry.insert(Arc::clone(&connection));
        drop(registry);
        if self.shares.is_shared() {
            self.shares.add_newcomer(&connection);
        }
        Ok(connection)
    }

    /// Whether a new or resumed session may be opened now.
    pub(crate) fn admit_session(&self, is_new: bool) -> bool {
        let now_ms = self.now_ms();
        let mut throttle = self.connection_throttle.lock();
        METRICS.connection_token_deficit.add(throttle.used_tokens().into());
        throttle.try_admit(is_new, now_ms)
    }

    /// Decides whether a connection's next request is processed now. If it has to wait for the
    /// throttle or a permit, the connection joins that queue.
    #[inline]
    pub(crate) fn admit(
        &self,
        request: ClientRequest<'_>,
        from: &Requester<'_>,
        waiting: &mut WaitState,
    ) -> Result<Permit<'_>, Wait> {
        let ClientRequest { op, body, .. } = request;
        let is_write = class_of_op(op) == Class::Write;
        if self.rates.must_pause(from.connection, from.state, op)
            || (is_write && self.orphaned_writes.exceeds_limit(from.state))
        {
            return Err(Wait::Pause);
        }
        let throttle = if is_write { self.request_throttle.lock() } else { None };
        from.budget.check()?;
        if self.has_backlog(from.state, op)
            || (is_write && self.write_window.is_full_for(&from.state.queue))
        {
            return Err(Wait::Backlog);
        }
        // Closing a session only frees capacity.
        if is_write && op != OpCode::CLOSE_SESSION {
            self.request_throttle.admit_or_enqueue(from.connection, from.was_woken_by_throttle)?;
        }
        if self.memory.is_scarce(from.state)
            && from.db.is_some_and(|db| has_long_reply(db, from.state.identities.all(), op, body))
        {
            return Err(Wait::Memory);
        }
        let mut large_write = waiting.large_write.take().map(|permits| permits.member);
        if is_write && large_write.is_none() {
            large_write = self.large_writes.admit_or_enqueue(
                request,
                from.connection,
                from.state,
                waiting,
            )?;
        }
        let waited = waiting.arrivals.remove(from.now, request.wire_bytes());
        let is_refused = self.request_throttle.is_late(waited) && is_limitable(op);
        Ok(Permit { is_refused, large_write, _throttle: throttle })
    }

    /// Whether a request has to wait for the earlier ones of its connection.
    #[inline]
    fn has_backlog(&self, state: &ConnState, op: OpCode) -> bool {
        let ConnState { queue, output, .. } = state;
        let waits_for_queue = match op {
            OpCode::PING => false,
            _ if is_set_watches(op) => !queue.is_empty(),
            // Before a later write, the engine would have to answer all queued reads at once.
            _ => queue.read_cost() >= ReadBudget::NODES,
        };
        waits_for_queue
            // Requests behind a long read wait with it, so that there are few long reads.
            || !output.pending_replies.is_empty()
            || state.watch_restore.is_some()
            || output.unsent_bytes() >= OUTPUT_HIGH_WATER
            || queue.len() >= self.queue_len_max
            || queue.held_bytes() >= self.queue_bytes_max
            // Source: ZooKeeperServer.java shouldThrottle: one outstanding request is always allowed.
            || (!queue.is_empty() && self.has_too_many_outstanding(state))
            || (self.memory.is_share_used_up(state) && queue.len() + output.unsent_bytes() > 0)
    }

    #[inline]
    fn has_too_many_outstanding(&self, state: &ConnState) -> bool {
        let max = self.global_outstanding_limit.load(Relaxed);
        let Some(share) = state.share() else {
            return self.outstanding_writes() > max;
        };
        !share.allows(Budget::Requests, state.uncounted_requests(), max.try_into().unwrap_or(0))
    }

    /// Subtracts a request that has left its connection's queue. If it was an outstanding write, it is
    /// added to `writes`, which the caller passes to [`Admission::finish_writes`]: once for a batch, to avoid
    /// contention.
    pub(crate) fn release(&self, done: &Queued, writes: &mut FinishedWrites) {
        self.large_requests.release(done.len_bytes());
        if let Queued::Write { number: 1.., .. } = done {
            writes.count += 1;
            writes.bytes += done.len_bytes();
        }
    }

    pub(crate) fn finish_writes(&self, writes: FinishedWrites) {
        if writes.count > 0 {
            self.write_window.add_finished(writes.bytes);
            self.request_throttle.finish_writes(writes.count);
        }
    }

    /// Subtracts requests that are answered or dropped.
    pub(crate) fn finish(&self, done: &[Queued]) {
        let mut writes = FinishedWrites::default();
        done.iter().for_each(|done| self.release(done, &mut writes));
        self.finish_writes(writes);
    }

    /// Writes that are submitted and not answered. Reads that wait for them are not counted.
    #[must_use]
    pub fn outstanding_writes(&self) -> i64 {
        self.request_throttle.outstanding()
    }

    /// The probability that a new session is refused at random.
    #[must_use]
    pub fn session_drop_chance(&self) -> f64 {
        self.connection_throttle.lock().drop_chance()
    }
}
