//! Keeps damaged and replaced files: an administrator can look for lost data in them. They are
//! deleted when space is short, by the command `purge`, or when a damaged disk is replaced.

use crate::error::StorageError;
use crate::files;
use crate::files::directories::Directories;
use crate::recovery::log_dir_id;
use crate::snapshot::list_snapshots;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The directory of these files, in each `version-2` directory.
pub(crate) const QUARANTINE_DIR: &str = "damaged";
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

/// Keeps a file that is about to be overwritten, if it exists and its file system has hard links.
pub(crate) fn link_into_quarantine(path: &Path) {
    let dir = path.with_file_name(QUARANTINE_DIR);
    let link = dir.join(path.file_name().unwrap_or_default());
    let _only_a_copy = fs::create_dir_all(dir).and_then(|()| fs::hard_link(path, link));
}

/// Moves files into quarantine, in this order, beside those that are there.
pub(crate) fn add_to_quarantine(paths: &[PathBuf]) -> Result<(), StorageError> {
    move_into(QUARANTINE_DIR, paths.iter().cloned())
}

fn move_into(subdirectory: &str, paths: impl Iterator<Item = PathBuf>) -> Result<(), StorageError> {
    for path in paths {
        let gathered = path.with_file_name(subdirectory);
        fs::create_dir_all(&gathered).map_err(StorageError::io("create", &gathered))?;
        let name = path.file_name().unwrap_or_default();
        fs::rename(&path, gathered.join(name)).map_err(StorageError::io("move", &path))?;
        path.parent().map_or(Ok(()), files::sync_dir)?;
    }
    Ok(())
}

/// Deletes the quarantined files of a directory. Returns where they were, if there were any.
///
/// # Errors
/// [`StorageError::Io`].
pub fn delete_quarantined(dir: &Path) -> Result<Option<PathBuf>, StorageError> {
    let aside = dir.join(QUARANTINE_DIR);
    match fs::remove_dir_all(&aside) {
        Ok(()) => Ok(Some(aside)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(StorageError::io("delete", aside)(error)),
    }
}
