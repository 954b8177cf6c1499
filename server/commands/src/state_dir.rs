//! The files that the tools and `dev` keep for a user.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// The directory for this user's state.
pub fn state_dir() -> io::Result<PathBuf> {
    let state = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from);
    let state = state.filter(|dir| dir.is_absolute());
    let state = state.or_else(|| Some(std::env::home_dir()?.join(".local/state")));
    let state = state.ok_or_else(|| io::Error::other("HOME is not set"))?;
    Ok(state.join("zabra"))
}

pub(crate) fn create_state_dir() -> io::Result<PathBuf> {
    let dir = state_dir()?;
    fs::create_dir_all(&dir).map(|()| dir)
}

/// Opens a file to read and write. Only this user can read a new file.
pub fn open_private(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    options.read(true).write(true).create(true).truncate(false);
    options.mode(0o600).open(path)
}
