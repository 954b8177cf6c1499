//! Enforces the rates of [`Limit`]s. A write is checked when it arrives, a read in its turn.

use super::Service;
use super::connection::{ConnState, Connection};
use super::incoming::{is_limitable, is_set_watches};
use super::log_limit::LogLimit;
use super::usage::nanoseconds_since;
use crate::load::Bucket;
use std::num::NonZeroU64;
use std::sync::OnceLock;
use zk_protocol::client::record::paths_in_request;
use zk_protocol::client::watches::SetWatches;
use zk_protocol::client::{Id, OpCode};
use zk_tree::Limit;

/// A refusal costs as much as a read. So a connection with more refusals is not read from, or a
/// client that retries at once would cause the same load as without a limit.
const REFUSALS_PER_SECOND: NonZeroU64 = NonZeroU64::new(1000).unwrap();
/// Receiving this many bytes counts as another refusal.
const BYTES_PER_REFUSAL: usize = 16 << 10;

#[derive(Debug, Default)]
struct Buckets {
    requests: Bucket,
    bytes: Bucket,
}

/// A limit with a rate.
pub(super) struct RateLimit {
    limit: Limit,
    shared: Buckets,
    log: LogLimit,
}

impl RateLimit {
    pub(super) fn new(limit: &Limit) -> Option<Self> {
        limit.requests_per_second.or(limit.bytes_per_second).map(|_| RateLimit {
            limit: limit.clone(),
            shared: Buckets::default(),
            log: LogLimit::default(),
        })
    }
}

#[derive(Debug, Default)]
pub(super) struct ConnectionRates {
    /// For `perSession`, in the order of the service's [`RateLimit`]s.
    own: OnceLock<Box<[Buckets]>>,
    refusals: Bucket,
}

impl Service {
    /// Whether the connection's next request has to wait, because too many were refused.
    #[inline]
    pub(super) fn must_pause(&self, connection: &Connection, op: OpCode) -> bool {
        !self.rate_limits.is_empty()
            && is_limitable(op)
            && connection.rates.refusals.is_empty(nanoseconds_since(self.started))
    }

    /// Whether the request is within all rates. If not, the caller must refuse it.
    #[inline]
    pub(super) fn admit(
        &self,
        connection: &Connection,
        state: &ConnState,
        op: OpCode,
        body: &[u8],
    ) -> bool {
        if self.rate_limits.is_empty() {
            return true;
        }
        for (rate, buckets, _) in self.rates_of(connection, &state.auth, op, body) {
            let now_ns = nanoseconds_since(self.started);
            let key = if buckets.requests.is_empty(now_ns) {
                "requestsPerSecond"
            } else if buckets.bytes.is_empty(now_ns) {
                "bytesPerSecond"
            } else {
                continue;
            };
            // Thousands of queued reads may be refused at once. The pause must stay short.
            let refusals = &connection.rates.refusals;
            if !refusals.is_empty(now_ns) {
                let tokens = 1 + body.len() / BYTES_PER_REFUSAL;
                refusals.take(tokens as u64, REFUSALS_PER_SECOND, now_ns);
            }
            if rate.log.allows_now() {
                tracing::warn!(peer = %connection.peer, session = %state.session,
                    user = %connection.usage_key(state).user.escape_debug(),
                    "refusing requests with ThrottledOp: they exceed limit.{}.{key}", rate.limit.name);
            }
            return false;
        }
        true
    }

    /// Counts an admitted request against its rates, with the `bytes` of request and reply.
    #[inline]
    pub(super) fn charge(
        &self,
        connection: &Connection,
        auth: &[Id],
        op: OpCode,
        body: &[u8],
        bytes: usize,
    ) {
        if self.rate_limits.is_empty() {
            return;
        }
        for (rate, buckets, operations) in self.rates_of(connection, auth, op, body) {
            let now_ns = nanoseconds_since(self.started);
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
        op: OpCode,
        body: &[u8],
    ) -> impl Iterator<Item = (&'a RateLimit, &'a Buckets, usize)> {
        let all = &self.rate_limits;
        all.iter().enumerate().filter_map(move |(index, rate)| {
            let limit = &rate.limit;
            if !is_limitable(op) || !limit.applies_to(auth) {
                return None;
            }
            let covered = match is_set_watches(op) {
                true => SetWatches::paths_in(body).filter(|path| limit.covers(path)).count(),
                false => paths_in_request(op, body).filter(|path| limit.covers(path)).count(),
            };
            let operations = covered.max(usize::from(limit.path == "/"));
            let new = || all.iter().map(|_| Buckets::default()).collect();
            let buckets = match limit.is_per_session {
                true => &connection.rates.own.get_or_init(new)[index],
                false => &rate.shared,
            };
            (operations > 0).then_some((rate, buckets, operations))
        })
    }
}
