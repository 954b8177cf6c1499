//! Enforces the rates of [`Limit`]s and of tenants. A write is checked when it arrives, a read in its
//! turn.

use crate::connection::{ConnState, Connection, RateBuckets, Share};
use crate::request::{ClientRequest, is_limitable, is_set_watches};
use parking_lot::RwLock;
use std::fmt;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Instant;
use zk_metrics::METRICS;
use zk_protocol::client::record::paths_in_request;
use zk_protocol::client::watches::SetWatches;
use zk_protocol::client::{Id, OpCode};
use zk_protocol::paths::is_same_or_below;
use zk_tree::Limit;

/// A refusal costs as much as a read. So a connection with more refusals is not read from, or a
/// client that retries at once would cause the same load as without a limit.
const REFUSALS_PER_SECOND: NonZeroU64 = NonZeroU64::new(1000).unwrap();
/// Receiving this many bytes counts as another refusal.
const BYTES_PER_REFUSAL: usize = 16 << 10;

/// The number of the request's operations that count against a rate of the subtree `root`.
fn operations_in(root: &str, ClientRequest { op, body, .. }: ClientRequest<'_>) -> usize {
    let covered = match is_set_watches(op) {
        true => SetWatches::paths_in(body).filter(|path| is_same_or_below(path, root)).count(),
        false => paths_in_request(op, body).filter(|path| is_same_or_below(path, root)).count(),
    };
    covered.max(usize::from(root == "/"))
}

/// A limit with a rate.
struct RateLimit {
    limit: Limit,
    shared: RateBuckets,
}

impl RateLimit {
    /// The number of the request's operations that count against this limit.
    fn operations(&self, auth: &[Id], request: ClientRequest<'_>) -> usize {
        if self.limit.applies_to(auth) { operations_in(&self.limit.path, request) } else { 0 }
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
        let rates =
            rates.map(|limit| RateLimit { limit: limit.clone(), shared: RateBuckets::default() });
        let mut all = self.all.write();
        *all = rates.collect();
        self.has_any.store(!all.is_empty(), Relaxed);
    }

    #[inline]
    pub(crate) fn may_apply(&self, share: Option<&Arc<Share>>) -> bool {
        self.has_any.load(Relaxed) || share.is_some()
    }

    fn now_ns(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Whether the connection's next request has to wait, because too many were refused.
    #[inline]
    pub(super) fn must_pause(
        &self,
        connection: &Connection,
        state: &ConnState,
        op: OpCode,
    ) -> bool {
        self.may_apply(state.share())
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
        !self.may_apply(state.share())
            || !is_limitable(request.op)
            || self.check(connection, state, request)
    }

    fn check(
        &self,
        connection: &Connection,
        state: &ConnState,
        request: ClientRequest<'_>,
    ) -> bool {
        let now_ns = self.now_ns();
        let refuse = |rate: fmt::Arguments<'_>| {
            // Thousands of queued reads may be refused at once. The pause must stay short.
            let refusals = &connection.limits.refusals;
            if !refusals.is_empty(now_ns) {
                let tokens = 1 + request.body.len() / BYTES_PER_REFUSAL;
                refusals.take(tokens as u64, REFUSALS_PER_SECOND, now_ns);
            }
            METRICS.requests_over_limit.add(1);
            tracing::warn!(peer = %connection.peer, session = %state.session.id,
                    user = %connection.load_key(state).user.escape_debug(),
                    "refusing requests: they exceed {rate}");
            false
        };
        let exceeded = |share: &Arc<Share>| share.rates.read().as_ref()?.buckets.exceeded(now_ns);
        if let Some(key) = state.share().and_then(exceeded) {
            return refuse(format_args!("the tenant's {key}"));
        }
        for (index, rate) in self.all.read().iter().enumerate() {
            if rate.operations(state.identities.all(), request) > 0
                && let Some(key) = rate.with_buckets(connection, index, |it| it.exceeded(now_ns))
            {
                return refuse(format_args!("limit.{}.{key}", rate.limit.name));
            }
        }
        true
    }

    /// Counts an allowed request against its rates, with the `bytes` of request and reply.
    #[inline]
    pub(crate) fn charge(
        &self,
        connection: &Connection,
        state: &ConnState,
        request: ClientRequest<'_>,
        bytes: usize,
    ) {
        if self.may_apply(state.share()) && is_limitable(request.op) {
            self.take_tokens(connection, state, request, bytes);
        }
    }

    fn take_tokens(
        &self,
        connection: &Connection,
        state: &ConnState,
        request: ClientRequest<'_>,
        bytes: usize,
    ) {
        if let Some(share) = state.share()
            && let Some(rates) = &*share.rates.read()
        {
            rates.buckets.take(
                [operations_in("/", request), bytes],
                rates.per_second,
                self.now_ns(),
            );
        }
        for (index, rate) in self.all.read().iter().enumerate() {
            let operations = rate.operations(state.identities.all(), request);
            if operations > 0 {
                let per_second = [rate.limit.requests_per_second, rate.limit.bytes_per_second];
                rate.with_buckets(connection, index, |buckets| {
                    buckets.take([operations, bytes], per_second, self.now_ns());
                });
            }
        }
    }
}
