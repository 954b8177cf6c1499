//! Moves a whole history into [quarantine](crate::files::quarantine).

use crate::error::StorageError;
use crate::files;
use crate::files::directories::Directories;
use crate::files::quarantine::{
    QUARANTINE_DIR, delete_quarantined, link_into_quarantine, move_into,
};
use crate::recovery::log_dir_id;
use crate::snapshot::list_snapshots;
use std::fs;
use std::path::{Path, PathBuf};

/// Files are collected here first, so that an interrupted move can be completed.
const STAGING_DIR: &str = "damaged.new";

/// Moves all logs and all snapshots except the one at `kept` into quarantine, in place of an older
/// set. The snapshot at `kept` must be durable: after a crash in between, the next start finds it
/// and the damage. From now on, the history continues in this directory of logs.
///
/// # Errors
/// [`StorageError::Io`].
pub(crate) fn quarantine_files(directories: &Directories, kept: &Path) -> Result<(), StorageError> {
    move_into(STAGING_DIR, list_history_except(directories, kept)?.into_iter())?;
    for dir in [directories.logs(), directories.snapshots()] {
        let gathered = dir.join(STAGING_DIR);
        if gathered.is_dir() {
            delete_quarantined(&dir)?;
            let aside = dir.join(QUARANTINE_DIR);
            fs::rename(&gathered, &aside).map_err(StorageError::io("replace", &aside))?;
            files::sync_dir(&dir)?;
            tracing::warn!(dir = %aside.display(), "moved damaged files here; you may delete them, and the next damage replaces them");
        }
    }
    log_dir_id::record(directories)
}

/// All snapshots and logs but one, in the order in which to move them away.
pub(crate) fn list_history_except(
    directories: &Directories,
    kept: &Path,
) -> Result<Vec<PathBuf>, StorageError> {
    // Snapshots first: with one that is newer than `kept`, the history would look complete without
    // its logs. Then the newest log first, so that no remaining log seems to follow an earlier one.
    let snapshots = list_snapshots(&directories.snapshots())?.into_iter().map(|file| file.path);
    let logs = files::list_logs(&directories.logs())?.into_iter().rev().map(|(_, path)| path);
    Ok(snapshots.filter(|path| path != kept).chain(logs).collect())
}

/// Keeps the newest snapshot and the logs after it, whatever happens to the originals.
pub(crate) fn link_newest_history(directories: &Directories) -> Result<(), StorageError> {
    let snapshot = list_snapshots(&directories.snapshots())?.into_iter().next();
    let start = snapshot.as_ref().map(|file| file.zxid);
    let logs = files::list_logs(&directories.logs())?;
    let first_needed = logs.iter().rposition(|(first, _)| Some(*first) <= start).unwrap_or(0);
    let logs = logs.into_iter().skip(first_needed).map(|(_, path)| path);
    logs.chain(snapshot.map(|file| file.path)).for_each(|path| link_into_quarantine(&path));
    Ok(())
}
