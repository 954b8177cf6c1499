//! The field `disk` of `/member`.

use serde::{Deserialize, Serialize};
use zk_protocol::ids::WallMs;
use zk_protocol::moment::Position;

/// A member's disks. The sizes are those of the volume nearest to its reserve.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct DiskReport {
    /// The oldest snapshot from which the logs lead to the present.
    pub undo_from: Option<Position>,
    /// Whether that is less than `autopurge.retainHours` ago, because files were deleted for space.
    pub undo_shortened: bool,
    /// The volume's free space.
    pub free_bytes: u64,
    /// The volume's size.
    pub size_bytes: u64,
    /// The space that should remain free.
    pub reserve_bytes: u64,
    /// Whether less than the reserve is free.
    pub low: bool,
    /// When only the reserve will be left, if the data grows steadily.
    pub full_at: Option<WallMs>,
    /// Whether this leader refuses writes that add data, because too many disks are low.
    pub refusing_writes: bool,
    /// When the last check of all old files ended.
    pub last_check: Option<WallMs>,
    /// The last damaged file that a check found.
    pub last_damage: Option<DamageReport>,
}

/// A damaged snapshot or log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DamageReport {
    /// When it was found.
    pub time: WallMs,
    /// The file and what is wrong with it.
    pub problem: String,
    /// Whether the member's files are complete again.
    pub repaired: bool,
}
