//! Snapshot files: a header, the database, and seals, each the Adler-32 of everything before it.
//! Source: `FileSnap.java`, `SnapStream.java`, `DataTree.java` serializeZxidDigest and
//! serializeLastProcessedZxid.

mod dir;
mod load;
mod name;
mod seal;
mod snappy;
mod truncate;
mod write;

pub use dir::SnapshotDir;
pub use load::{
    InvalidSnapshot, LoadedSnapshot, SnapshotInfo, open_snapshot, read_snapshot_stream, scan,
    scan_parts, verify_snapshot,
};
pub(crate) use load::{check, decompress, load, read_stream};
pub use name::{SnapshotFile, list_snapshots};
pub(crate) use write::remove_leftovers;
pub use write::{SnapshotOptions, SnapshotWriter, UnpublishedSnapshot, save_snapshot};

/// `ZKSN`. Source: `FileSnap.java` SNAP_MAGIC.
const MAGIC: [u8; 4] = *b"ZKSN";
const VERSION: i32 = 2;
/// Source: `FileSnap.java` dbId.
const DB_ID: i64 = -1;
const HEADER_LEN: usize = 16;
