//! The field `observation` of `/member`: what an unlisted observer has found out about its ensemble.

use serde::{Deserialize, Serialize};
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::moment::Position;

/// The sums since the observer's directory was created. They outlast restarts; a crash can lose the last
/// few seconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Observation {
    /// When the observer first started.
    pub since: WallMs,
    /// All transactions that it has received and applied.
    pub transactions: u64,
    /// Those after which its tree had the leader's digest. None count after a difference.
    pub agreed_transactions: u64,
    /// For how long it has followed a leader with such a tree.
    pub agreed_ms: u64,
    /// The first transaction after which its tree had another digest. It stays, even if a later snapshot
    /// replaces the tree.
    pub first_difference: Option<Position>,
    /// The last transaction that it has applied while it was in sync. That one is committed, so every later
    /// leader of the same ensemble has it.
    pub committed: Zxid,
    /// Whether a leader has lacked that transaction for good. It then follows no leader any more.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_outlived_history: bool,
    /// The most memory that its process has used, without pages of files.
    pub peak_memory_bytes: u64,
    /// The snapshots that leaders have begun to send to it.
    pub snapshots: u64,
    /// Those since it last stayed in sync for long. They determine its pause before it connects again.
    pub recent_snapshots: u32,
    /// Whether it has not been in sync since its last snapshot. Apache's leader sends a snapshot with parts of
    /// later transactions, so digests can differ until the observer has applied those.
    pub is_fuzzy: bool,
    /// Whether its last leader ran Apache's server.
    pub has_apache_leader: bool,
}
