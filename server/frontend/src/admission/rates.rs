//! Enforces the rates of [`Limit`]s. A write is checked when it arrives, a read in its turn.

use crate::connection::{ConnState, Connection, RateBuckets};
use crate::log_limit::LogLimit;
use crate::request::{ClientRequest, is_limitable, is_set_watches};
use parking_lot::RwLock;
use std::num::NonZeroU64;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Instant;
use zk_metrics::METRICS;
use zk_protocol::client::record::paths_in_request;
use zk_protocol::client::watches::SetWatches;
use zk_protocol::client::{Id, OpCode};
use zk_tree::Limit;

/// A refusal costs as much as a read. So a connection with more refusals is not read from, or a
/// client that retries at once would cause the same load as without a limit.
const REFUSALS_PER_SECOND: NonZeroU64 = NonZeroU64::new(1000).unwrap();
/// Receiving this many bytes counts as another refusal.
const BYTES_PER_REFUSAL: usize = 16 << 10;

/// A limit with a rate.
struct RateLimit {
    limit: Limit,
    shared: RateBuckets,
    log: LogLimit,
}

impl RateLimit {
    /// The number of the request's operations that count against this limit.
    fn operations(&self, auth: &[Id], request: ClientRequest<'_>) -> usize {
        let (limit, ClientRequest { op, body, .. }) = (&self.limit, request);
        if !is_limitable(op) || !limit.applies_to(auth) {
            return 0;
        }
        let covered = match is_set_watches(op) {
            true => SetWatches::paths_in(body).filter(|path| limit.covers(path)).count(),
            false => paths_in_request(op, body).filter(|path| limit.covers(path)).count(),
        };
        covered.max(usize::from(limit.path == "/"))
    }

    /// Calls `visit` with the buckets of a connection. `index` is the position of this limit.
    fn with_buckets<T>(
        &self,
        connection: &Connection,
        index: usize,
        visit: impl FnOnce(&RateBuckets) -> T,
    ) -> T {
        if !self.limit.is_per_session {
            return visit(&self.shared);
        }
        let mut own = connection.limits.rates.lock();
        if own.len() <= index {
            own.resize_with(index + 1, RateBuckets::default);
        }
        visit(&own[index])
    }
}

pub(crate) struct RateLimits {
    all: RwLock<Vec<RateLimit>>,
    /// Whether `all` has an entry. Without one, requests take no lock.
    has_any: AtomicBool,
    started: Instant,
}

impl RateLimits {
    pub(super) fn new(limits: &[Limit]) -> Self {
        let rates = RateLimits {
            all: RwLock::default(),
            has_any: AtomicBool::default(),
            started: Instant::now(),
        };
        rates.set_limits(limits);
        rates
    }

    /// Replaces the limits. The caller must then clear the buckets of all connections.
    pub(super) fn set_limits(&self, limits: &[Limit]) {
        let limits = limits.iter();
        let rates = limits.filter(|it| it.requests_per_second.or(it.bytes_per_second).is_some());
        let rates = rates.map(|limit| RateLimit {
            limit: limit.clone(),
            shared: RateBuckets::default(),
            log: LogLimit::default(),
        });
        let mut all = self.all.write();
        *all = rates.collect();
        self.has_any.store(!all.is_empty(), Relaxed);
    }

    fn now_ns(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Whether the connection's next request has to wait, because too many were refused.
    #[inline]
    pub(super) fn must_pause(&self, connection: &Connection, op: OpCode) -> bool {
        self.has_any.load(Relaxed)
            && is_limitable(op)
            && connection.limits.refusals.is_empty(self.now_ns())
    }

    /// Whether the request is within all rates. If not, the caller must refuse it.
    #[inline]
    pub(crate) fn allows(
        &self,
        connection: &Connection,
        state: &ConnState,
        request: ClientRequest<'_>,
    ) -> bool {
        if !self.has_any.load(Relaxed) {
            return true;
        }
        for (index, rate) in self.all.read().iter().enumerate() {
            if rate.operations(state.identities.all(), request) == 0 {
                continue;
            }
            let now_ns = self.now_ns();
            let are_empty =
                |it: &RateBuckets| (it.requests.is_empty(now_ns), it.bytes.is_empty(now_ns));
            let key = match rate.with_buckets(connection, index, are_empty) {
                (true, _) => "requestsPerSecond",
                (_, true) => "bytesPerSecond",
                _ => continue,
            };
            // Thousands of queued reads may be refused at once. The pause must stay short.
            let refusals = &connection.limits.refusals;
            if !refusals.is_empty(now_ns) {
                let tokens = 1 + request.body.len() / BYTES_PER_REFUSAL;
                refusals.take(tokens as u64, REFUSALS_PER_SECOND, now_ns);
            }
            METRICS.requests_over_limit.add(1);
            if rate.log.allows_now() {
                tracing::warn!(peer = %connection.peer, session = %state.session.id,
                    user = %connection.load_key(state).user.escape_debug(),
                    "refusing requests: they exceed limit.{}.{key}", rate.limit.name);
            }
            return false;
        }
        true
    }

    /// Counts an allowed request against its rates, with the `bytes` of request and reply.
    #[inline]
    pub(crate) fn charge(
        &self,
        connection: &Connection,
        auth: &[Id],
        request: ClientRequest<'_>,
        bytes: usize,
    ) {
        if !self.has_any.load(Relaxed) {
            return;
        }
        for (index, rate) in self.all.read().iter().enumerate() {
            let operations = rate.operations(auth, request);
            if operations == 0 {
                continue;
            }
            let now_ns = self.now_ns();
            rate.with_buckets(connection, index, |buckets| {
                if let Some(per_second) = rate.limit.requests_per_second {
                    buckets.requests.take(operations as u64, per_second, now_ns);
                }
                if let Some(per_second) = rate.limit.bytes_per_second {
                    buckets.bytes.take(bytes as u64, per_second, now_ns);
                }
            });
        }
    }
}
