//! Names of snapshot files: `snapshot.<hex>`, with the compression as extension.

use crate::error::StorageError;
use crate::files;
use std::path::{Path, PathBuf};
use zk_config::Compression;
use zk_protocol::ids::Zxid;

/// A snapshot file by its name; its content is unchecked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotFile {
    /// Every transaction up to here is included.
    pub zxid: Zxid,
    /// The file.
    pub path: PathBuf,
    /// Its compression.
    pub compression: Compression,
}

impl SnapshotFile {
    /// The snapshot at a path; `None` if the name is not a snapshot's.
    #[must_use]
    pub fn at(path: &Path) -> Option<Self> {
        let (zxid, compression) = parse_name(path.file_name()?.to_str()?)?;
        Some(SnapshotFile { zxid, path: path.to_owned(), compression })
    }
}

/// Source: `Util.java` makeSnapshotName.
pub(super) fn snapshot_name(zxid: Zxid, compression: Compression) -> String {
    let extension = match compression {
        Compression::None => "",
        Compression::Gzip => ".gz",
        Compression::Snappy => ".snappy",
    };
    format!("snapshot.{:x}{extension}", zxid.0)
}

/// `None` for other files, including unfinished snapshots.
pub(super) fn parse_name(name: &str) -> Option<(Zxid, Compression)> {
    let rest = name.strip_prefix("snapshot.")?;
    let (zxid, compression) = match rest.split_once('.') {
        None => (rest, Compression::None),
        Some((zxid, "gz")) => (zxid, Compression::Gzip),
        Some((zxid, "snappy")) => (zxid, Compression::Snappy),
        Some(_) => return None,
    };
    Some((files::parse_zxid(zxid)?, compression))
}

/// The snapshots of a `version-2` directory, newest first.
///
/// # Errors
/// [`StorageError::Io`].
pub fn list_snapshots(dir: &Path) -> Result<Vec<SnapshotFile>, StorageError> {
    let mut found: Vec<SnapshotFile> = files::list(dir, parse_name)?
        .into_iter()
        .map(|(zxid, path, compression)| SnapshotFile { zxid, path, compression })
        .collect();
    found.reverse();
    Ok(found)
}
