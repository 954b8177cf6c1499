//! Keeps damaged, replaced and given-up files: an administrator can look for lost data in them. They are
//! deleted when space is short, by the command `purge`, or when a damaged disk is replaced.

use crate::error::StorageError;
use crate::files;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// The directory of these files, in each `version-2` directory.
pub(crate) const QUARANTINE_DIR: &str = "damaged";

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

pub(crate) fn move_into(
    subdirectory: &str,
    paths: impl Iterator<Item = PathBuf>,
) -> Result<(), StorageError> {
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
