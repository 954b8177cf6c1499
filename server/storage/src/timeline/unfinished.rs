//! A file marks the directory of a restore from its start to its end. No server starts from such a
//! directory, and the next restore may empty it.

use super::RestoreError;
use crate::{Directories, StorageError, files};
use std::path::Path;

const MARKER: &str = "restoring";

/// Marks empty directories, or those of an unfinished restore, which it empties.
pub fn begin_restore(target: &Directories) -> Result<(), RestoreError> {
    let marker = target.snapshots().join(MARKER);
    if files::exists(&marker)? {
        return Ok(remove_results(target)?);
    }
    for dir in [target.snapshots(), target.logs()] {
        if let Some(file) = files::list_with_prefix(&dir, "")?.pop() {
            return Err(RestoreError::NotEmpty(file));
        }
    }
    // Not by a temporary file, which the next restore would take for data.
    std::fs::File::create(&marker).map_err(StorageError::io("create", &marker))?;
    Ok(files::sync_dir(&target.snapshots())?)
}

pub(super) fn finish_restore(dir: &Path) -> Result<(), StorageError> {
    files::remove(&dir.join(MARKER))?;
    files::sync_dir(dir)
}

/// Leaves the directories of an unfinished restore as they were before it.
pub fn discard_unfinished_restore(target: &Directories) -> Result<(), StorageError> {
    if files::exists(&target.snapshots().join(MARKER))? {
        remove_results(target)?;
        finish_restore(&target.snapshots())?;
    }
    Ok(())
}

/// Fails if there is a log: Apache's server ignores the marker, and may have used the directory.
fn remove_results(target: &Directories) -> Result<(), StorageError> {
    if !files::list_logs(&target.logs())?.is_empty() {
        return check_no_unfinished_restore(target);
    }
    for prefix in ["snapshot.", "tmp.snapshot.", "acceptedEpoch", "currentEpoch"] {
        for path in files::list_with_prefix(&target.snapshots(), prefix)? {
            files::remove(&path)?;
        }
    }
    Ok(())
}

pub(crate) fn check_no_unfinished_restore(directories: &Directories) -> Result<(), StorageError> {
    let path = directories.snapshots().join(MARKER);
    if files::exists(&path)? { Err(StorageError::UnfinishedRestore { path }) } else { Ok(()) }
}
