//! What `cons`, `stat` and the metrics show of a connection.

use crate::stats::Latency;
use std::net::SocketAddr;
use std::time::{Instant, SystemTime};
use zk_protocol::ids::{ConnId, SessionId, Zxid};

/// A connection's state at one moment.
#[derive(Clone, Debug)]
pub struct ConnectionSummary {
    /// The connection.
    pub id: ConnId,
    /// The client's address.
    pub peer: SocketAddr,
    /// When it was accepted.
    pub established: SystemTime,
    /// Whether its requests are served.
    pub is_open: bool,
    /// Whether the client has connected to `secureClientPort`.
    pub is_on_secure_port: bool,
    /// 0 before the connect request.
    pub session: SessionId,
    /// The session's timeout.
    pub timeout_ms: i32,
    /// Requests that are not answered yet.
    pub outstanding_requests: usize,
    /// Replies and events that the client has not read.
    pub unsent_bytes: usize,
    /// Its counters.
    pub stats: ConnectionStats,
}

/// A connection's counters since it was accepted, or since the last reset.
#[derive(Clone, Copy, Debug)]
pub struct ConnectionStats {
    /// Packets received.
    pub received: u64,
    /// Packets sent.
    pub sent: u64,
    /// Of all answered requests.
    pub latency: Latency,
    /// Java's short name of the last answered request.
    pub last_op: &'static str,
    /// That request's xid.
    pub last_cxid: i64,
    /// The zxid of its reply.
    pub last_zxid: Zxid,
    /// Its latency.
    pub last_latency_ms: u64,
    /// When it was answered.
    pub last_response: Option<Instant>,
}

impl Default for ConnectionStats {
    fn default() -> Self {
        ConnectionStats {
            received: 0,
            sent: 0,
            latency: Latency::default(),
            last_op: "NA",
            last_cxid: -1,
            last_zxid: Zxid(-1),
            last_latency_ms: 0,
            last_response: None,
        }
    }
}

impl ConnectionStats {
    /// Adds requests that were answered together.
    #[inline]
    pub(crate) fn add_answered(&mut self, batch: &Latency, now: Instant) {
        if batch.count == 0 {
            return;
        }
        let sum = &mut self.latency;
        sum.min_ms = if sum.count == 0 { batch.min_ms } else { sum.min_ms.min(batch.min_ms) };
        sum.max_ms = sum.max_ms.max(batch.max_ms);
        sum.count += batch.count;
        sum.total_ms += batch.total_ms;
        self.last_latency_ms = batch.max_ms;
        self.last_response = Some(now);
    }
}
