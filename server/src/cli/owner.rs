//! Lets a command that starts as root give directories to a user, and continue as that user.

use std::os::unix::fs::{MetadataExt, lchown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::str::FromStr;
use std::{env, fs, io};

#[derive(Clone, Copy)]
pub(super) struct Owner {
    pub(super) user: u32,
    pub(super) group: u32,
}

#[derive(Debug, thiserror::Error)]
#[error("can't change the owner of {}: {source}", path.display())]
pub(super) struct OwnerError {
    pub(super) path: PathBuf,
    pub(super) source: io::Error,
}

impl OwnerError {
    fn at(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| OwnerError { path: path.to_owned(), source }
    }
}

impl FromStr for Owner {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.split_once(':').map(|(user, group)| (user.parse(), group.parse())) {
            Some((Ok(user), Ok(group))) => Ok(Owner { user, group }),
            _ => Err("expected two numbers, such as 1000:1000"),
        }
    }
}

impl Owner {
    /// Creates a directory if it is missing, and gives it to this owner with everything in it. Follows
    /// no symbolic link, because the user may have made it.
    pub(super) fn take_directory(self, dir: &Path) -> Result<(), OwnerError> {
        // A trailing slash would hide a link.
        let dir = dir.components().as_path();
        if let Some(link) = dir.ancestors().find(|ancestor| ancestor.is_symlink()) {
            let problem = io::Error::other("it is a symbolic link; configure the real path");
            return Err(OwnerError::at(link)(problem));
        }
        fs::create_dir_all(dir).map_err(OwnerError::at(dir))?;
        self.take_recursively(dir)
    }

    fn take_recursively(self, dir: &Path) -> Result<(), OwnerError> {
        self.take(dir)?;
        for entry in fs::read_dir(dir).map_err(OwnerError::at(dir))? {
            let entry = entry.map_err(OwnerError::at(dir))?;
            let is_directory = entry.file_type().is_ok_and(|kind| kind.is_dir());
            let path = entry.path();
            if is_read_only(&path) {
                continue;
            }
            if is_directory {
                self.take_recursively(&path)?;
            } else {
                self.take(&path)?;
            }
        }
        Ok(())
    }

    /// Changes the owner of one file or directory.
    pub(super) fn take(self, path: &Path) -> Result<(), OwnerError> {
        if fs::symlink_metadata(path).is_ok_and(|meta| meta.uid() == self.user) {
            return Ok(());
        }
        lchown(path, Some(self.user), Some(self.group)).map_err(OwnerError::at(path))
    }

    /// Replaces this process by the same command, run as this owner. Returns only if that fails.
    pub(super) fn restart_program(self) -> io::Error {
        let arguments = env::args_os().skip(1);
        match env::current_exe() {
            Ok(path) => Command::new(path).args(arguments).uid(self.user).gid(self.group).exec(),
            Err(error) => error,
        }
    }
}

/// Whether `path` is read-only, so that its owner can't be changed. Examples are a mounted myid file,
/// and a storage server's directory `.snapshot`, which may be part of a writable mount.
fn is_read_only(path: &Path) -> bool {
    path.ends_with(".snapshot")
        || rustix::fs::access(path, rustix::fs::Access::WRITE_OK) == Err(rustix::io::Errno::ROFS)
}
