//! A directory with passwords that one command uses at a time.

use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::Path;
use zk_commands::state_dir::open_private;

/// Why a directory can't be used.
pub(super) enum LockError {
    /// Another user could have left a password there, or a link to one of this user's files.
    Shared,
    InUse,
    Io(io::Error),
}

impl From<io::Error> for LockError {
    fn from(error: io::Error) -> Self {
        LockError::Io(error)
    }
}

/// Creates the directory for this user alone, unless it exists. It is locked by the file `name` until the
/// result is closed.
pub(super) fn lock(dir: &Path, name: &str) -> Result<File, LockError> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    let metadata = fs::metadata(dir)?;
    if metadata.uid() != rustix::process::geteuid().as_raw() || metadata.mode() & 0o002 != 0 {
        return Err(LockError::Shared);
    }

    let file = open_private(&dir.join(name))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(LockError::InUse),
        Err(TryLockError::Error(error)) => Err(error.into()),
    }
}
