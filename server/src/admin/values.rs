//! Values that several commands report.
//! Source: `Commands.java`.

use std::net::SocketAddr;
use zk_frontend::Frontend;
use zk_protocol::ids::{ConnId, SessionId};
use zk_tree::Database;
use zk_tree::hash::HashMap;

/// The number of nodes as Apache's server reports it. Java counts the root twice, as `""` and `"/"`.
pub(super) fn java_node_count(db: &Database) -> usize {
    db.tree.node_count() + 1
}

/// Formats an address like `InetSocketAddress.toString`, without the slash.
pub(super) fn java_address(peer: SocketAddr) -> String {
    let ip = peer.ip().to_canonical();
    match ip {
        std::net::IpAddr::V4(ip) => format!("{ip}:{}", peer.port()),
        std::net::IpAddr::V6(ip) => {
            let parts: Vec<String> = ip.segments().iter().map(|part| format!("{part:x}")).collect();
            format!("[{}]:{}", parts.join(":"), peer.port())
        }
    }
}

/// Milliseconds since 1970; 0 for `None`.
pub(super) fn epoch_ms(time: Option<std::time::SystemTime>) -> u128 {
    let since = time.and_then(|time| time.duration_since(std::time::UNIX_EPOCH).ok());
    since.map_or(0, |since| since.as_millis())
}

/// The wall-clock time of a past instant.
pub(super) fn wall_time(at: std::time::Instant) -> Option<std::time::SystemTime> {
    std::time::SystemTime::now().checked_sub(at.elapsed())
}

pub(super) fn sessions_by_connection(frontend: &Frontend) -> HashMap<ConnId, SessionId> {
    frontend.connections.summaries().map(|connection| (connection.id, connection.session)).collect()
}

/// The paths of each session's data watches. Locks one shard at a time, because writes wait for the
/// lock, and one session can have most of the watches.
pub(super) fn watched_paths_by_session(
    frontend: &Frontend,
) -> Result<HashMap<SessionId, Vec<String>>, PageTooLong> {
    let sessions = sessions_by_connection(frontend);
    let mut page = PageLimit::new(frontend);
    let mut paths: HashMap<_, Vec<_>> = HashMap::default();
    let parts = frontend.replica.watches().data_shard_count();
    for part in 0..parts {
        for (path, conns) in frontend.replica.watches().data_by_path(part) {
            for session in conns.filter_map(|conn| sessions.get(&conn)) {
                page.count_entry(path)?;
                paths.entry(*session).or_default().push(path.to_owned());
            }
        }
    }
    Ok(paths)
}

#[derive(Debug, thiserror::Error)]
#[error(
    "This page is larger than a quarter of connectionMemoryMaxBytes; raise that limit to read it"
)]
pub(super) struct PageTooLong;

/// Limits the size of a page. A list of paths can be far longer than its data in memory: a path is
/// stored once however many sessions watch it, and a node stores only its own name.
pub(super) struct PageLimit {
    remaining: usize,
}

impl PageLimit {
    pub(super) fn new(frontend: &Frontend) -> Self {
        PageLimit { remaining: frontend.admission.memory.connection_bytes_max() }
    }

    /// Counts a path or session. Fails once the page exceeds its limit.
    pub(super) fn count_entry(&mut self, text: &str) -> Result<(), PageTooLong> {
        /// Bytes that an entry takes besides its text.
        const ENTRY_BYTES: usize = 64;
        let left = self.remaining.checked_sub(text.len() + ENTRY_BYTES);
        self.remaining = left.ok_or(PageTooLong)?;
        Ok(())
    }
}
