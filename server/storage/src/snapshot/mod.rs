//! Snapshot files: a header, the database, and seals, each the Adler-32 of everything before it.
//! Source: `FileSnap.java`, `SnapStream.java`, `DataTree.java` serializeZxidDigest and
//! serializeLastProcessedZxid.

mod load;
mod name;
mod seal;
mod snappy;
mod write;

pub use load::{LoadedSnapshot, check, decompress, load, read_stream, scan, scan_parts};
pub use load::{SnapshotInfo, open_snapshot, read_snapshot_stream, verify_snapshot};
pub use name::{SnapshotFile, list_snapshots};
pub use write::remove_leftovers;
pub use write::{SnapshotOptions, SnapshotWriter, UnpublishedSnapshot, save_snapshot};

/// `ZKSN`. Source: `FileSnap.java` SNAP_MAGIC.
const MAGIC: [u8; 4] = *b"ZKSN";
const VERSION: i32 = 2;
/// Source: `FileSnap.java` dbId.
const DB_ID: i64 = -1;
const HEADER_LEN: usize = 16;
