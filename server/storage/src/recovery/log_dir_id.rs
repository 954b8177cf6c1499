//! Ties a separate `dataLogDir` to its `dataDir`. Without its log, a snapshot looks like a complete
//! history, so a member whose log volume is new or not mounted would vote with old data.
//!
//! Both directories have a file with the same random id. Java ignores these files.

use crate::error::StorageError;
use crate::files::directories::Directories;
use crate::files::{self, LOG_DIR_ID_FILE, migration};
use crate::log::watermark;
use crate::snapshot::list_snapshots;
use std::hash::{BuildHasher, RandomState};
use std::path::Path;

/// Beside the snapshots.
pub(crate) const EXPECTED_ID_FILE: &str = "expectedLogDirId";

/// Fails if the snapshots were continued in another directory of logs.
pub(crate) fn check(directories: &Directories) -> Result<(), StorageError> {
    let (snap_dir, log_dir) = (directories.snapshots(), directories.logs());
    let own = migration::locate(&log_dir, LOG_DIR_ID_FILE);
    let has_changed = match read(&snap_dir.join(EXPECTED_ID_FILE))? {
        Some(expected) => Some(expected) != read(&own)?,
        // The log has continued in dataDir since this directory was used.
        None => {
            directories.is_log_separate()
                && read(&own)?.is_some()
                && watermark::read(&snap_dir)?.is_some()
        }
    };
    if has_changed && !list_snapshots(&snap_dir)?.is_empty() {
        return Err(StorageError::LogDirChanged { log_dir, snap_dir });
    }
    Ok(())
}

/// Whether one of the two files is gone. A script that deletes by age takes them for old logs.
pub(crate) fn is_deleted(directories: &Directories) -> Result<bool, StorageError> {
    Ok(directories.is_log_separate()
        && (read(&directories.logs().join(LOG_DIR_ID_FILE))?.is_none()
            || read(&directories.snapshots().join(EXPECTED_ID_FILE))?.is_none()))
}

/// Records that the snapshots continue in this directory of logs. Call it before appending there.
pub(crate) fn record(directories: &Directories) -> Result<(), StorageError> {
    let expected = directories.snapshots().join(EXPECTED_ID_FILE);
    if !directories.is_log_separate() {
        return files::remove(&expected).map(drop);
    }
    let own = directories.logs().join(LOG_DIR_ID_FILE);
    let found = read(&own)?;
    if found.is_some() && found == read(&expected)? {
        return Ok(());
    }
    // First, so that a crash does not leave two different ids.
    files::remove(&expected)?;
    let id = generate();
    files::replace(&own, id.as_bytes())?;
    files::replace(&expected, id.as_bytes())
}

/// The content of a file with a new id.
pub(crate) fn generate() -> String {
    format!("{:016x}\n", RandomState::new().hash_one(()))
}

/// Reads the id in a file. `None` if the file is missing. A damaged file has an id that equals no other.
pub(crate) fn read(path: &Path) -> Result<Option<String>, StorageError> {
    match files::identity::read_id(path) {
        Err(problem) if problem.is_damage() => {
            tracing::warn!(path = %path.display(), "the id of the log's directory is damaged");
            Ok(Some(generate()))
        }
        id => id,
    }
}
