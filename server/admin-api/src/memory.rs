//! The field `memory` of `/member`.

use serde::{Deserialize, Serialize};

/// The default of `commitLogMaxBytes` is an eighth of the memory, but at least this.
pub const COMMIT_LOG_BYTES_MIN: usize = 4 << 20;
/// The lowest default of `connectionMemoryMaxBytes`.
pub const CONNECTION_BYTES_MIN: usize = 32 << 20;
/// The lowest default of `watchMaxBytes`.
pub const WATCH_BYTES_MIN: usize = 16 << 20;

/// The memory of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct MemoryReport {
    /// The memory that it uses, and that the system cannot reclaim.
    pub used_bytes: u64,
    /// The system kills the member if it uses more. 0: it has no limit.
    pub limit_bytes: u64,
    /// Whether it is near its limit.
    pub low: bool,
    /// Whether this leader refuses writes that add data, because a voter is near its limit.
    pub refusing_writes: bool,
}
