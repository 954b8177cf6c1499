//! Enforces the rates of [`Limit`]s, tenants and namespaces. A request above a rate waits. An error would
//! not do: Curator's TreeCache ignores it, and reports an incomplete tree as complete.
//!
//! A request waits only for the debt that exists when its turn comes. So connections take turns, and a
//! client that gives up leaves no reservation behind. A rate is briefly exceeded by at most one request
//! for each connection, which makes the next waits longer.

use super::memory::SMALL_BYTES;
use super::wait_state::RateCheck;
use crate::connection::{ConnState, Connection, Debt, RateBuckets, Rates, Share, Wait};
use crate::request::{ClientRequest, is_limitable, is_set_watches};
use parking_lot::RwLock;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Instant;
use zk_metrics::METRICS;
use zk_protocol::client::OpCode;
use zk_protocol::client::record::paths_in_request;
use zk_protocol::client::watches::SetWatches;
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
    Limit { name: &'a str, root: &'a str },
}

impl<'a> Scope<'a> {
    /// The subtree whose operations count.
    fn root(self) -> &'a str {
        match self {
            Scope::Tenant | Scope::Namespace => "/",
            Scope::Limit { root, .. } => root,
        }
    }
}

impl fmt::Display for Scope<'_> {
    /// What precedes the name of the rate.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Scope::Tenant => write!(f, "the tenant's "),
            Scope::Namespace => write!(f, "the namespace's "),
            Scope::Limit { name, .. } => write!(f, "limit.{name}."),
        }
    }
}

/// One of the rates that apply to a client.
struct AppliedRate<'a> {
    buckets: &'a RateBuckets,
    per_second: Rates,
}

/// The number of the request's operations that count against a rate of the subtree `root`.
fn operations_in(root: &str, ClientRequest { op, body, .. }: ClientRequest<'_>) -> usize {
    let covered = match is_set_watches(op) {
        true => SetWatches::paths_in(body).filter(|path| is_same_or_below(path, root)).count(),
        false => paths_in_request(op, body).filter(|path| is_same_or_below(path, root)).count(),
    };
    // Against a rate of the whole tree, a request without a path counts too.
    covered.max(usize::from(root == "/"))
}

/// A limit with a rate.
struct RateLimit {
    limit: Limit,
    shared: RateBuckets,
}

impl RateLimit {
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
        let rates = limits
            .iter()
            .filter(|limit| limit.requests_per_second.is_some() || limit.bytes_per_second.is_some())
            .map(|limit| RateLimit { limit: limit.clone(), shared: RateBuckets::default() });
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
        check: &mut RateCheck,
    ) -> Result<(), Wait> {
        if !self.applies(state, request.op) {
            return Ok(());
        }
        if matches!(check, RateCheck::Due) {
            *check = self.check(connection, state, request);
        }
        if let RateCheck::Waiting { root, until_ns } = check {
            // A change of the rate ends its debt early.
            let now_ns = self.now_ns();
            let mut has_debt = false;
            visit_rates(&self.all.read(), connection, state, |scope, rate| {
                has_debt |= *scope.root() == **root && rate.buckets.debt(now_ns).is_some();
            });
            if has_debt && now_ns < *until_ns {
                return Err(Wait::Rate);
            }
            *check = RateCheck::Passed;
        }
        Ok(())
    }

    /// Finds the longest debt among the rates of a request.
    fn check(
        &self,
        connection: &Connection,
        state: &ConnState,
        request: ClientRequest<'_>,
    ) -> RateCheck {
        // The holder of a lock must get its pings through after a reconnect, whatever others have used.
        if is_restore(state, request.op)
            && !state.session.has_restored_watches
            && request.body.len() <= SMALL_BYTES
        {
            return RateCheck::Passed;
        }

        let (limits, now_ns) = (self.all.read(), self.now_ns());
        let mut longest = None;
        visit_rates(&limits, connection, state, |scope, rate| {
            if let Some(debt) = rate.buckets.debt(now_ns)
                && operations_in(scope.root(), request) > 0
            {
                longest = longest.max(Some((debt, scope)));
            }
        });
        let Some((Debt { ns, key }, scope)) = longest else {
            return RateCheck::Passed;
        };

        METRICS.throttled_ops.add(1);
        tracing::warn!(peer = %connection.peer, session = %state.session.id,
            user = %connection.load_key(state).user.escape_debug(),
            "delaying requests: they exceed {scope}{key}");
        RateCheck::Waiting { root: scope.root().into(), until_ns: now_ns.saturating_add(ns) }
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
            visit_rates(&self.all.read(), connection, state, |scope, rate| {
                let operations = operations_in(scope.root(), request).div_ceil(discount);
                if operations > 0 {
                    rate.buckets.take(
                        operations,
                        bytes.div_ceil(discount),
                        rate.per_second,
                        now_ns,
                    );
                }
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
            visit_rates(&self.all.read(), connection, state, |scope, rate| {
                if operations_in(scope.root(), request) > 0 {
                    rate.buckets.take(0, bytes, rate.per_second, now_ns);
                }
            });
        }
    }
}

/// Visits the rates of a client, for all subtrees.
fn visit_rates<'a>(
    limits: &'a [RateLimit],
    connection: &Connection,
    state: &ConnState,
    mut visit: impl FnMut(Scope<'a>, AppliedRate<'_>),
) {
    if let Some(share) = state.share() {
        for (scope, rates) in
            [(Scope::Tenant, &share.rates), (Scope::Namespace, &share.namespace.rates)]
        {
            let rates = rates.read();
            if rates.per_second != Rates::default() {
                visit(scope, AppliedRate { buckets: &rates.buckets, per_second: rates.per_second });
            }
        }
    }
    for (index, rate) in limits.iter().enumerate() {
        let limit = &rate.limit;
        if limit.applies_to(state.identities.all()) {
            let scope = Scope::Limit { name: &limit.name, root: &limit.path };
            let per_second =
                Rates { requests: limit.requests_per_second, bytes: limit.bytes_per_second };
            rate.with_buckets(connection, index, |buckets| {
                visit(scope, AppliedRate { buckets, per_second })
            });
        }
    }
}
