//! Enforces the rates of [`Limit`]s, tenants and namespaces. A request above a rate waits. An error would
//! not do: Curator's TreeCache ignores it, and reports an incomplete tree as complete.
//!
//! A request waits only for the debt that exists when its turn comes. So connections take turns, and a
//! client that gives up leaves no reservation behind. A rate is briefly exceeded by at most one request
//! for each connection, which makes the next waits longer.

use super::memory::SMALL_BYTES;
use super::wait_state::WaitState;
use crate::connection::{ConnState, Connection, Debt, RateBuckets, Rates, Share, Wait};
use crate::request::{ClientRequest, is_limitable, is_set_watches};
use parking_lot::RwLock;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};
use zk_metrics::METRICS;
use zk_protocol::client::record::paths_in_request;
use zk_protocol::client::watches::SetWatches;
use zk_protocol::client::{Id, OpCode};
use zk_protocol::paths::is_same_or_below;
use zk_tree::Limit;

/// Restored watches count this many times less. A client has paid for them once, but resuming a session
/// must not be a way around its rates.
const RESTORE_DISCOUNT: usize = 100;

fn is_restore(state: &ConnState, op: OpCode) -> bool {
    is_set_watches(op) && state.session.is_reconnecting(Instant::now())
}

/// Whose rate it is.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Scope<'a> {
    Tenant,
    Namespace,
    Limit(&'a str),
}

impl fmt::Display for Scope<'_> {
    /// What precedes the name of the rate.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Scope::Tenant => write!(f, "the tenant's "),
            Scope::Namespace => write!(f, "the namespace's "),
            Scope::Limit(name) => write!(f, "limit.{name}."),
        }
    }
}

/// One of the rates that apply to a request.
struct AppliedRate<'a> {
    buckets: &'a RateBuckets,
    per_second: Rates,
    /// The request's operations that count against it.
    operations: usize,
}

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

    #[inline]
    fn applies(&self, state: &ConnState, op: OpCode) -> bool {
        self.may_apply(state.share()) && is_limitable(op)
    }

    /// Decides whether the connection's next request has to wait.
    #[inline]
    pub(super) fn admit(
        &self,
        connection: &Connection,
        state: &ConnState,
        request: ClientRequest<'_>,
        waiting: &mut WaitState,
    ) -> Result<(), Wait> {
        if !self.applies(state, request.op) {
            return Ok(());
        }
        // The holder of a lock must get its pings through after a reconnect, whatever others have used.
        if is_restore(state, request.op)
            && !state.session.has_restored_watches
            && request.body.len() <= SMALL_BYTES
        {
            return Ok(());
        }

        let (limits, now_ns) = (self.all.read(), self.now_ns());
        let mut longest = None;
        visit_rates(&limits, connection, state, request, |scope, rate| {
            longest = longest.max(rate.buckets.debt(now_ns).zip(Some(scope)));
        });
        let Some((Debt { ns, key }, scope)) = longest else {
            return Ok(());
        };

        let now = Instant::now();
        let deadline = waiting.rate_deadline.get_or_insert_with(|| {
            METRICS.throttled_ops.add(1);
            tracing::warn!(peer = %connection.peer, session = %state.session.id,
                user = %connection.load_key(state).user.escape_debug(),
                "delaying requests: they exceed {scope}{key}");
            now + Duration::from_nanos(ns)
        });
        if now < *deadline { Err(Wait::Rate) } else { Ok(()) }
    }

    /// Counts an admitted request, with this many `bytes`.
    #[inline]
    pub(crate) fn charge_request(
        &self,
        connection: &Connection,
        state: &ConnState,
        request: ClientRequest<'_>,
        bytes: usize,
    ) {
        if self.applies(state, request.op) {
            let now_ns = self.now_ns();
            let discount = if is_restore(state, request.op) { RESTORE_DISCOUNT } else { 1 };
            visit_rates(&self.all.read(), connection, state, request, |_, rate| {
                rate.buckets.take(
                    rate.operations.div_ceil(discount),
                    bytes.div_ceil(discount),
                    rate.per_second,
                    now_ns,
                );
            });
        }
    }

    /// Counts the `bytes` of the reply to a read.
    #[inline]
    pub(crate) fn charge_reply(
        &self,
        connection: &Connection,
        state: &ConnState,
        request: ClientRequest<'_>,
        bytes: usize,
    ) {
        if self.applies(state, request.op) {
            let now_ns = self.now_ns();
            visit_rates(&self.all.read(), connection, state, request, |_, rate| {
                rate.buckets.take(0, bytes, rate.per_second, now_ns);
            });
        }
    }
}

fn visit_rates<'a>(
    limits: &'a [RateLimit],
    connection: &Connection,
    state: &ConnState,
    request: ClientRequest<'_>,
    mut visit: impl FnMut(Scope<'a>, AppliedRate<'_>),
) {
    if let Some(share) = state.share() {
        for (scope, rates) in
            [(Scope::Tenant, &share.rates), (Scope::Namespace, &share.namespace.rates)]
        {
            let rates = rates.read();
            if rates.per_second != Rates::default() {
                let operations = operations_in("/", request);
                visit(
                    scope,
                    AppliedRate {
                        buckets: &rates.buckets,
                        per_second: rates.per_second,
                        operations,
                    },
                );
            }
        }
    }
    for (index, rate) in limits.iter().enumerate() {
        let operations = rate.operations(state.identities.all(), request);
        if operations > 0 {
            let limit = &rate.limit;
            let per_second =
                Rates { requests: limit.requests_per_second, bytes: limit.bytes_per_second };
            rate.with_buckets(connection, index, |buckets| {
                visit(Scope::Limit(&limit.name), AppliedRate { buckets, per_second, operations });
            });
        }
    }
}
