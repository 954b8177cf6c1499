//! All limits for clients. `docs/reference/limits.md` describes them for users.
//!
//! | what | limit | checked by | at the limit |
//! | --- | --- | --- | --- |
//! | **a new connection** | | | |
//! | connections, in total and from one address | `maxCnxns`, `maxClientCnxns` | [`Admission::accept`] | closed |
//! | the time until its session is open | [`FrontendConfig::handshake_timeout`] | the timer in `ports` | closed |
//! | the connect request | [`CONNECT_BYTES_MAX`] | `Task::serve_first` | closed |
//! | failed logins of its address | `failedLoginsPerSecond` | [`crate::LoginLimit`] | it and its logins wait |
//! | connections before their login, on a shared ensemble | [`newcomers`] | `accept` | it or an idle one is closed |
//! | the sessions of a login, on a shared ensemble | [`shares`] | `Shares::assign` | closed |
//! | a session whose watches keep being refused, or that keeps lacking its login | [`lockouts`] | `handshake.rs` | closed |
//! | its identities | `identityMaxBytes` | `Identities::try_add` | login refused |
//! | **each request, before it is processed** | | | |
//! | its length | `jute.maxbuffer` | `next_frame` | closed |
//! | the rates of a user, subtree, tenant or namespace | [`rates`] | [`Admission::admit`] | [`Wait::Rate`] |
//! | a namespace's small writes beyond its share of the log | [`log_use`] | `admit` | [`Wait::Rate`] |
//! | the threads that a namespace keeps busy | `ports/turns.rs` | its task | it waits |
//! | outstanding writes of ended connections | [`orphaned_writes`] | `admit` | [`Wait::Pause`] |
//! | work while the locks are held once | [`ReadBudget`] | `admit` | [`Wait::NextTurn`] |
//! | the connection's unsent replies | [`OUTPUT_HIGH_WATER`] | `admit` | [`Wait::Backlog`] |
//! | the connection's unanswered requests | [`FrontendConfig`], [`ReadBudget::NODES`] | `admit` | [`Wait::Backlog`] |
//! | outstanding writes, except one for each connection | `globalOutstandingLimit` | `admit` | [`Wait::Backlog`] |
//! | their bytes, and the operations of large ones | [`write_pool`] | `admit` | [`Wait::Backlog`], [`Wait::Semaphore`] |
//! | the memory of all connections | `connectionMemoryMaxBytes` | `admit`, [`memory`] | [`Wait::Memory`] |
//! | **a request in its turn** | | | |
//! | its operations times its identities | `CHECKED_BYTES_MAX` | `serve/mod.rs` | `OVER_LIMIT` |
//! | reads of thousands of nodes | [`long_reads`] | [`ReadBudget::try_spend`] | [`Wait::Semaphore`] |
//! | the reply to multiRead or getEphemerals | [`RESULTS_BYTES_MAX`] | `serve/queries.rs` | `MarshallingError` |
//! | a session's watches in a subtree | `limit.NAME.watchesPerSession` | [`watches`] | closed |
//! | the memory of watches | `watchMaxBytes`, `sessionWatchMaxBytes` | [`watches`] | closed |
//! | **an event** | | | |
//! | the connection's unsent output | [`MemoryLimit::connection_bytes_max`] | [`MemoryLimit::output_bytes_max`] | closed |
//! | the work for all events | [`event_work`] | [`EventWork::charge`] | closed |
//!
//! On a shared ensemble, each login has a share of the limits across connections
//! (`connection/share.rs`).
//!
//! Limits that depend on the data, such as quotas, are the leader's: see [`zk_tree::prepare`].
//!
//! # Adding a limit
//!
//! Every limit that Apache's server lacks is a new way to fail. First answer three questions. What does
//! a correct client do at the limit? What if a member fails just below it? How does the owner learn of it?
//!
//! 1. Define its key in [`zk_config::ClientConfig`], as `CONTRIBUTING.md` describes.
//! 2. Check it in [`Admission::accept`] or [`Admission::admit`]. Prefer a [`Wait`]: `Backlog` if the
//!    connection's own replies end the wait, or `Pause` to retry after a delay. If waiting does not help,
//!    close the connection: recipes such as Curator's TreeCache ignore error codes.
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

mod connection_count;
mod event_work;
mod lockouts;
mod log_use;
mod long_reads;
mod memory;
mod newcomers;
mod orphaned_writes;
mod rates;
mod shares;
mod wait_state;
pub(crate) mod watches;
mod write_pool;

pub(crate) use event_work::{EventWork, Work};
pub(crate) use lockouts::Cause;
pub(crate) use long_reads::ReadBudget;
pub use memory::MemoryLimit;
pub(crate) use memory::{
    SMALL_BYTES, has_long_reply, is_isolated, list_base_bytes, subtract_result,
};
pub(crate) use newcomers::Stage;
pub(crate) use wait_state::NextRequest;
pub use wait_state::WaitState;
pub use write_pool::WritePool;

use crate::config::FrontendConfig;
use crate::connection::{
    Budget, ClientPort, CloseReason, ConnState, Connection, LimitState, Queued, Wait,
};
use crate::connections::Connections;
use crate::request::{Class, ClientRequest, class_of_op, is_limitable, is_set_watches};
use connection_count::ConnectionCountLimit;
use crossbeam_utils::CachePadded;
use lockouts::Lockouts;
use long_reads::LongReads;
use orphaned_writes::OrphanedWrites;
use parking_lot::Mutex;
use rates::RateLimits;
use shares::Shares;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use tokio::sync::OwnedSemaphorePermit;
use zk_config::ClientConfig;
use zk_protocol::client::OpCode;
use zk_tree::Database;

/// The longest connect request. Clients send 45 bytes, and none is authenticated yet.
pub(crate) const CONNECT_BYTES_MAX: usize = 1 << 10;
/// With this much unsent output, no more requests of the connection are served. A reply may exceed
/// it, since its size is known only once it is written.
pub(crate) const OUTPUT_HIGH_WATER: usize = 256 << 10;
/// The longest reply to a multiRead, a getEphemerals, or a list that reads the children.
pub(crate) const RESULTS_BYTES_MAX: usize = 64 << 20;

/// How many times its budget for watches or sessions a member may use for the clients of a failed
/// member. All of them may choose the same new member.
const FAILOVER_FACTOR: usize = 2;

/// Decides which connections and requests are served, and when.
pub struct Admission {
    /// The memory of all connections.
    pub memory: MemoryLimit,
    /// The bytes of all outstanding writes.
    pub write_pool: CachePadded<WritePool>,
    pub(crate) shares: Shares,
    pub(crate) rates: Arc<RateLimits>,
    pub(crate) orphaned_writes: OrphanedWrites,
    pub(crate) long_reads: LongReads,
    /// Only the thread that applies transactions uses it.
    pub(crate) event_work: Mutex<EventWork>,
    pub(crate) lockouts: Arc<Lockouts>,
    outstanding_writes: CachePadded<AtomicI64>,
    pub(crate) connection_count: ConnectionCountLimit,
    queue_len_max: usize,
    queue_bytes_max: usize,
    global_outstanding_limit: AtomicI64,
}

/// The connection whose next request is to be admitted, with its lock held.
pub(crate) struct Requester<'a> {
    pub(crate) connection: &'a Arc<Connection>,
    pub(crate) state: &'a ConnState,
    pub(crate) budget: &'a ReadBudget<'a>,
    /// The database, if it is locked.
    pub(crate) db: Option<&'a Database>,
}

/// Writes that are no longer outstanding.
#[derive(Clone, Copy, Default)]
pub(crate) struct FinishedWrites {
    count: i64,
    bytes: usize,
}

impl Admission {
    pub(crate) fn new(config: &FrontendConfig) -> Self {
        let client = &config.client;
        let lockouts = Arc::default();
        Admission {
            memory: MemoryLimit::new(client.connection_bytes_max),
            write_pool: CachePadded::default(),
            shares: Shares::new(client, Arc::clone(&lockouts)),
            rates: Arc::new(RateLimits::new(&client.limits)),
            orphaned_writes: OrphanedWrites::default(),
            event_work: Mutex::default(),
            lockouts,
            outstanding_writes: CachePadded::default(),
            long_reads: LongReads::default(),
            connection_count: ConnectionCountLimit::new(client),
            queue_len_max: config.connection_outstanding_limit,
            queue_bytes_max: config.connection_outstanding_bytes,
            global_outstanding_limit: AtomicI64::new(client.global_outstanding_limit.into()),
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
        self.memory.set_limit(config.connection_bytes_max);
        if config.limits != previous.limits {
            self.rates.set_limits(&config.limits);
            for connection in connections.all() {
                connection.limits.rates.lock().clear();
            }
        }
    }

    /// Sets whether this member may have to serve the clients of another one.
    pub fn set_member_missing(&self, is_missing: bool) {
        self.shares.is_member_missing.store(is_missing, Relaxed);
    }

    /// What [`Admission::set_member_missing`] has set.
    pub fn is_member_missing(&self) -> bool {
        self.shares.is_member_missing.load(Relaxed)
    }

    /// Adds a connection to `connections`, unless there are too many.
    pub(crate) fn accept(
        &self,
        connections: &Connections,
        peer: SocketAddr,
        port: ClientPort,
    ) -> Result<Arc<Connection>, CloseReason> {
        let mut registry = self.connection_count.check(connections.lock(), peer, port)?;
        let limits = LimitState::default();
        let connection =
            Connection::new(registry.next_id(), peer, port, self.memory.counter(), limits);
        let connection = Arc::new(connection);
        registry.insert(Arc::clone(&connection));
        drop(registry);
        if self.shares.is_shared() {
            self.shares.add_newcomer(&connection, connections);
        }
        Ok(connection)
    }

    /// Decides whether a connection's next request is processed now. A large write gets a permit, which
    /// it holds until it is applied. If there is none, the connection joins the queue for one.
    #[inline]
    pub(crate) fn admit(
        &self,
        request: ClientRequest<'_>,
        from: &Requester<'_>,
        waiting: &mut WaitState,
    ) -> Result<Option<OwnedSemaphorePermit>, Wait> {
        let ClientRequest { op, body, .. } = request;
        let is_write = class_of_op(op) == Class::Write;
        if is_write && self.orphaned_writes.exceeds(self.memory.connection_bytes_max(), from.state)
        {
            return Err(Wait::Pause);
        }
        from.budget.check()?;
        if self.has_backlog(from.state, op)
            || (is_write && self.write_pool.is_full_for(&from.state.queue))
        {
            return Err(Wait::Backlog);
        }
        self.rates.admit(from.connection, from.state, request, &mut waiting.next.rates)?;
        if is_write
            && is_limitable(op)
            && let Some(share) = from.state.share()
        {
            self.shares.log_use.admit(&share.namespace.name, &mut waiting.next.log_ready_at)?;
        }
        if self.memory.is_scarce(from.state)
            && from.db.is_some_and(|db| has_long_reply(db, from.state.identities.all(), op, body))
        {
            return Err(Wait::Memory);
        }

        match waiting.large_write.take() {
            None if is_write => {
                self.write_pool.take_parts(request, from.connection, from.state, waiting)
            }
            granted => Ok(granted.map(|permits| permits.member)),
        }
    }

    /// Whether a request has to wait for the earlier ones of its connection.
    #[inline]
    fn has_backlog(&self, state: &ConnState, op: OpCode) -> bool {
        let ConnState { queue, output, .. } = state;
        let waits_for_queue = match op {
            // Its client would give up while the writes before it wait for a slow disk.
            OpCode::PING => false,
            _ if is_set_watches(op) => !queue.is_empty(),
            _ => {
                // Before a later write, the engine would have to answer all queued reads at once.
                queue.read_cost() >= ReadBudget::NODES
                    || queue.held_bytes() >= self.queue_bytes_max
                    // Source: ZooKeeperServer.java shouldThrottle: one outstanding request is always allowed.
                    || (!queue.is_empty() && self.has_too_many_outstanding(state))
            }
        };
        waits_for_queue
            // Requests behind a long read wait with it, so that there are few long reads.
            || !output.pending_replies.is_empty()
            || state.watch_restore.is_some()
            || output.unsent_bytes() >= OUTPUT_HIGH_WATER
            || queue.len() >= self.queue_len_max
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

    /// Counts a submitted write, whose body has this length.
    #[inline]
    pub(crate) fn add_write(&self, bytes: usize) {
        self.outstanding_writes.fetch_add(1, Relaxed);
        self.write_pool.add_submitted(bytes);
    }

    /// Subtracts a request that has left its connection's queue. If it was an outstanding write, it is
    /// added to `writes`, which the caller passes to [`Admission::finish_writes`]: once for a batch, to avoid
    /// contention.
    pub(crate) fn release(&self, done: &Queued, writes: &mut FinishedWrites) {
        if let Queued::Write { number: 1.., .. } = done {
            writes.count += 1;
            writes.bytes += done.len_bytes();
        }
    }

    pub(crate) fn finish_writes(&self, writes: FinishedWrites) {
        if writes.count > 0 {
            self.write_pool.add_finished(writes.bytes);
            self.outstanding_writes.fetch_sub(writes.count, Relaxed);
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
        self.outstanding_writes.load(Relaxed)
    }
}
