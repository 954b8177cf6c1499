//! Enforces the rates of [`Limit`]s. A write is checked when it arrives, a read in its turn.

use crate::connection::{ConnState, Connection, RateBuckets};
use crate::log_limit::LogLimit;
use crate::request::{ClientRequest, is_limitable, is_set_watches};
use std::num::NonZeroU64;
use std::time::Instant;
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

pub(crate) struct RateLimits {
    all: Vec<RateLimit>,
    started: Instant,
}

impl RateLimits {
    pub(super) fn new(limits: &[Limit]) -> Self {
        let limits = limits.iter();
        let rates = limits.filter(|it| it.requests_per_second.or(it.bytes_per_second).is_some());
        let all = rates.map(|limit| RateLimit {
            limit: limit.clone(),
            shared: RateBuckets::default(),
            log: LogLimit::default(),
        });
        RateLimits { all: all.collect(), started: Instant::now() }
    }

    /// A new connection's own buckets: one for each limit, up to the last one with `perSession`.
    pub(super) fn session_buckets(&self) -> Box<[RateBuckets]> {
        let count = self.all.iter().rposition(|it| it.limit.is_per_session).map_or(0, |at| at + 1);
        (0..count).map(|_| RateBuckets::default()).collect()
    }

    fn now_ns(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Whether the connection's next request has to wait, because too many were refused.
    #[inline]
    pub(super) fn must_pause(&self, connection: &Connection, op: OpCode) -> bool {
        !self.all.is_empty()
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
        if self.all.is_empty() {
            return true;
        }
        for (rate, buckets, _) in self.rates_of(connection, state.identities.all(), request) {
            let now_ns = self.now_ns();
            let key = if buckets.requests.is_empty(now_ns) {
                "requestsPerSecond"
            } else if buckets.bytes.is_empty(now_ns) {
                "bytesPerSecond"
            } else {
                continue;
            };
            // Thousands of queued reads may be refused at once. The pause must stay short.
            let refusals = &connection.limits.refusals;
            if !refusals.is_empty(now_ns) {
                let tokens = 1 + request.body.len() / BYTES_PER_REFUSAL;
                refusals.take(tokens as u64, REFUSALS_PER_SECOND, now_ns);
            }
            if rate.log.allows_now() {
                tracing::warn!(peer = %connection.peer, session = %state.session.id,
                    user = %connection.load_key(state).user.escape_debug(),
                    "refusing requests with ThrottledOp: they exceed limit.{}.{key}", rate.limit.name);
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
        if self.all.is_empty() {
            return;
        }
        for (rate, buckets, operations) in self.rates_of(connection, auth, request) {
            let now_ns = self.now_ns();
            if let Some(per_second) = rate.limit.requests_per_second {
                buckets.requests.take(operations as u64, per_second, now_ns);
            }
            if let Some(per_second) = rate.limit.bytes_per_second {
                buckets.bytes.take(bytes as u64, per_second, now_ns);
            }
        }
    }

    /// The limits of a request, each with the number of the request's operations in its subtree.
    fn rates_of<'a>(
        &'a self,
        connection: &'a Connection,
        auth: &[Id],
        request: ClientRequest<'_>,
    ) -> impl Iterator<Item = (&'a RateLimit, &'a RateBuckets, usize)> {
        let ClientRequest { op, body, .. } = request;
        self.all.iter().enumerate().filter_map(move |(index, rate)| {
            let limit = &rate.limit;
            if !is_limitable(op) || !limit.applies_to(auth) {
                return None;
            }
            let covered = match is_set_watches(op) {
                true => SetWatches::paths_in(body).filter(|path| limit.covers(path)).count(),
                false => paths_in_request(op, body).filter(|path| limit.covers(path)).count(),
            };
            let operations = covered.max(usize::from(limit.path == "/"));
            let buckets = match limit.is_per_session {
                true => &connection.limits.rates[index],
                false => &rate.shared,
            };
            (operations > 0).then_some((rate, buckets, operations))
        })
    }
}
