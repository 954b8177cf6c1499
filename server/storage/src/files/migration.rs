//! The files that format 1 has named differently. No other code knows these names.

use crate::error::StorageError;
use crate::files;
use std::fs;
use std::path::{Path, PathBuf};

/// Today's name, and that of format 1.
const RENAMED: [(&str, &str); 2] =
    [(files::LOCK_FILE, "zookeeper-server.lock"), (files::LOG_DIR_ID_FILE, "logDirId")];

/// The path of the file `name` in `dir`, for a reader that may not change the directory.
pub(crate) fn locate(dir: &Path, name: &str) -> PathBuf {
    let path = dir.join(name);
    let former = RENAMED.iter().find(|(current, _)| *current == name);
    let former = former.map(|(_, former)| dir.join(former));
    former.filter(|former| !path.exists() && former.exists()).unwrap_or(path)
}

/// Gives the file `name` in `dir` today's name. A lock on the file stays in effect.
pub(crate) fn rename(dir: &Path, name: &str) -> Result<(), StorageError> {
    let (found, path) = (locate(dir, name), dir.join(name));
    if found == path {
        return Ok(());
    }
    fs::rename(&found, path).map_err(StorageError::io("rename", &found))?;
    files::sync_dir(dir)
}
