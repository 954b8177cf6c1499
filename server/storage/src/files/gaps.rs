//! `gap.<hex>`: empty files beside the snapshots, at the positions that the logs do not lead to.

use crate::error::StorageError;
use crate::files;
use std::fs::File;
use std::path::{Path, PathBuf};
use zk_protocol::ids::Zxid;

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
    let parse = |name: &str| Some((files::parse_zxid(name.strip_prefix("gap.")?)?, ()));
    let gaps = files::list(snap_dir, parse)?;
    Ok(gaps.into_iter().map(|(zxid, ..)| zxid).collect())
}
