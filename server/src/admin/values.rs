//! Metrics and other values that several commands report.
//! Source: `Commands.java`, `ServerMetrics.java`.

use crate::ids::{ConnId, SessionId};
use crate::service::{LearnerStatus, Role, Service, Serving};
use crate::tree::Database;
use hashbrown::HashMap;
use std::net::SocketAddr;
use std::sync::LazyLock;
use std::time::Instant;

static STARTED: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Starts the clock of [`uptime_ms`].
pub(super) fn note_start() {
    LazyLock::force(&STARTED);
}

pub(super) fn uptime_ms() -> u64 {
    u64::try_from(STARTED.elapsed().as_millis()).unwrap_or(u64::MAX)
}

/// Java counts the root twice, as `""` and `"/"`.
pub(super) fn java_node_count(db: &Database) -> usize {
    db.tree.node_count() + 1
}

/// Formats an address like `InetSocketAddress.toString`, without the slash.
pub(super) fn java_address(peer: SocketAddr) -> String {
    let ip = peer.ip().to_canonical();
    match ip {
        std::net::IpAddr::V4(ip) => format!("{ip}:{}", peer.port()),
        std::net::IpAddr::V6(ip) => {
            let parts: Vec<String> = ip
                .segments()
                .iter()
                .map(|part| format!("{part:x}"))
                .collect();
            format!("[{}]:{}", parts.join(":"), peer.port())
        }
    }
}

/// The value of a metric in `mntr` and `/commands/monitor`.
#[derive(Clone, Copy, Debug, PartialEq, serde::Serialize)]
#[serde(untagged)]
pub(super) enum MetricValue {
    Integer(i64),
    Float(f64),
}

impl std::fmt::Display for MetricValue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            MetricValue::Integer(value) => write!(f, "{value}"),
            // Java prints doubles with at least one decimal.
            MetricValue::Float(value) => write!(f, "{value:?}"),
        }
    }
}

fn integer(value: impl TryInto<i64>) -> MetricValue {
    MetricValue::Integer(value.try_into().unwrap_or(i64::MAX))
}

/// All metrics by Java's names, without the prefix `zk_`.
pub(super) fn metrics(service: &Service) -> Vec<(&'static str, MetricValue)> {
    let stats = &service.stats;
    let latency = stats.latency();
    let mut all = vec![
        ("avg_latency", MetricValue::Float(latency.average_ms())),
        ("min_latency", integer(latency.min_ms)),
        ("max_latency", integer(latency.max_ms)),
        ("packets_received", integer(stats.packets_received())),
        ("packets_sent", integer(stats.packets_sent())),
        ("num_alive_connections", integer(service.connection_count())),
        ("plaintext_clients", integer(stats.plaintext_clients())),
        ("outstanding_requests", integer(stats.outstanding())),
        ("wrong_session_passwords", integer(stats.wrong_passwords())),
    ];
    {
        let db = service.database.read();
        all.extend([
            ("znode_count", integer(java_node_count(&db))),
            ("ephemerals_count", integer(db.tree.ephemerals_count())),
            (
                "approximate_data_size",
                integer(db.tree.approximate_data_size()),
            ),
            ("global_sessions", integer(db.sessions().len())),
            ("local_sessions", integer(service.local_session_count())),
            ("digest_mismatches_count", integer(db.digest_mismatches())),
        ]);
    }
    let memory = &service.memory;
    all.extend([
        ("connection_memory_bytes", integer(memory.held_bytes())),
        ("identity_bytes", integer(memory.identity_bytes())),
        (
            "connections_closed_for_memory",
            integer(memory.closed_connections()),
        ),
    ]);
    {
        let watches = service.watches.lock();
        all.push(("watch_count", integer(watches.len())));
        all.push(("watch_bytes", integer(watches.bytes())));
    }
    if let Some(log) = service.audit_log() {
        all.push(("audit_lines_dropped", integer(log.dropped_lines())));
    }
    all.push(("uptime", integer(uptime_ms())));
    if let Some((open, max)) = file_descriptors() {
        all.push(("open_file_descriptor_count", integer(open)));
        all.push(("max_file_descriptor_count", integer(max)));
    }
    let status = service.status.read();
    let synced = |role: Role| {
        let counts = |learner: &&LearnerStatus| learner.synced && learner.role == role;
        status.learners.iter().filter(counts).count()
    };
    if service.serving() == Some(Serving::Follower) && !status.learners.is_empty() {
        all.push(("synced_observers", integer(synced(Role::Observer))));
    }
    if service.serving() == Some(Serving::Leader) {
        let (last, min, max) = status.proposal_bytes;
        all.extend([
            ("learners", integer(status.learners.len())),
            ("synced_followers", integer(synced(Role::Participant))),
            ("synced_observers", integer(synced(Role::Observer))),
            ("synced_non_voting_followers", MetricValue::Integer(0)),
            ("last_proposal_size", MetricValue::Integer(last)),
            ("min_proposal_size", MetricValue::Integer(min)),
            ("max_proposal_size", MetricValue::Integer(max)),
        ]);
    }
    all.push(("commit_log_bytes", integer(status.commit_log_bytes)));
    if !status.voters.is_empty() {
        all.push(("quorum_size", integer(status.voters.len())));
    }
    all
}

/// The number of open file descriptors and its limit.
fn file_descriptors() -> Option<(usize, u64)> {
    let open = std::fs::read_dir("/proc/self/fd").ok()?.count();
    let limits = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    Some((open, limits.current.unwrap_or(u64::MAX)))
}

/// Milliseconds since 1970; 0 for `None`.
pub(super) fn epoch_ms(time: Option<std::time::SystemTime>) -> u128 {
    let since = time.and_then(|time| time.duration_since(std::time::UNIX_EPOCH).ok());
    since.map_or(0, |since| since.as_millis())
}

pub(super) fn sessions_by_connection(service: &Service) -> HashMap<ConnId, SessionId> {
    let mut sessions = HashMap::new();
    service.for_each_connection(|connection| {
        sessions.insert(connection.id, connection.state.lock().session);
    });
    sessions
}

pub(super) const TOO_LONG: &str =
    "This page is larger than a quarter of connectionMemoryMaxBytes; raise that limit to read it";

/// Limits the size of a page. A list of paths can be far longer than its data in memory: a path is
/// stored once however many sessions watch it, and a node stores only its own name.
pub(super) struct PageLimit {
    remaining: usize,
}

impl PageLimit {
    pub(super) fn new(service: &Service) -> Self {
        PageLimit {
            remaining: service.settings.output_bytes_max,
        }
    }

    /// Counts a path or session. Fails with [`TOO_LONG`] once the page exceeds its limit.
    pub(super) fn count_entry(&mut self, text: &str) -> Result<(), &'static str> {
        /// Bytes that an entry takes besides its text.
        const ENTRY_BYTES: usize = 64;
        let left = self.remaining.checked_sub(text.len() + ENTRY_BYTES);
        self.remaining = left.ok_or(TOO_LONG)?;
        Ok(())
    }
}
