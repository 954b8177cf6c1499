//! `gap.<hex>`: empty files beside the snapshots, at the positions that the logs do not lead to.
//!
//! Java marks no gaps. The empty file `apache.<hex>` tells how far its files reach.

use crate::error::StorageError;
use crate::files::{self, epochs};
use std::fs::File;
use std::path::{Path, PathBuf};
use zk_protocol::ids::Zxid;

const JAVA_PREFIX: &str = "apache.";

pub(crate) fn gap_path(snap_dir: &Path, zxid: Zxid) -> PathBuf {
    snap_dir.join(format!("gap.{:x}", zxid.0))
}

/// Records that the earlier logs do not lead to `zxid`. Durable with the next snapshot.
pub(crate) fn mark_gap(snap_dir: &Path, zxid: Zxid) -> Result<(), StorageError> {
    let path = gap_path(snap_dir, zxid);
    let created = File::create(&path);
    created.map(drop).map_err(StorageError::io("create", path))
}

/// The positions that the earlier logs do not lead to, oldest first.
pub fn list_gaps(snap_dir: &Path) -> Result<Vec<Zxid>, StorageError> {
    Ok(list_marks(snap_dir, "gap.")?.into_iter().map(|(zxid, ..)| zxid).collect())
}

/// Records that Java may have left gaps before `zxid`. Durable with the next epoch file.
pub(crate) fn mark_end_of_java(snap_dir: &Path, zxid: Zxid) -> Result<(), StorageError> {
    for (_, path, ()) in list_marks(snap_dir, JAVA_PREFIX)? {
        files::remove(&path)?;
    }
    let path = snap_dir.join(format!("{JAVA_PREFIX}{:x}", zxid.0));
    File::create(&path).map(drop).map_err(StorageError::io("create", path))
}

/// The position from which every gap that a leader's snapshot has left is in [`list_gaps`].
pub fn gaps_marked_from(snap_dir: &Path) -> Result<Zxid, StorageError> {
    if epochs::has_file_of_java(snap_dir) {
        return Ok(Zxid(i64::MAX));
    }
    Ok(list_marks(snap_dir, JAVA_PREFIX)?.pop().map_or(Zxid::ZERO, |(zxid, ..)| zxid))
}

fn list_marks(snap_dir: &Path, prefix: &str) -> Result<Vec<(Zxid, PathBuf, ())>, StorageError> {
    files::list(snap_dir, |name| Some((files::parse_zxid(name.strip_prefix(prefix)?)?, ())))
}
