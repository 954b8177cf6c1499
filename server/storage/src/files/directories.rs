//! A server's `dataDir` and `dataLogDir`, checked and locked at its start.

use crate::error::StorageError;
use crate::files;
use crate::files::{LOCK_FILE, LOG_DIR_ID_FILE, VERSION_DIR, free_space, migration};
use parking_lot::{Mutex, MutexGuard};
use rustix::io::Errno;
use std::fs::{self, File, OpenOptions};
use std::io::{ErrorKind, Read, Seek, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// A server's directories. No other zabra process can open them until this is dropped.
#[derive(Debug)]
pub struct Directories {
    data_dir: PathBuf,
    log_dir: PathBuf,
    is_log_separate: bool,
    history_lock: Mutex<()>,
    _locks: Vec<File>,
}

impl Directories {
    /// Creates missing directories if `create` is set, locks them, and checks that they are
    /// writable and not mixed up.
    /// Source: `FileTxnSnapLog.java` constructor, ZOOKEEPER-1161 and 2967.
    ///
    /// # Errors
    /// [`StorageError`] that names the directory and what to do.
    pub fn open(data_dir: &Path, log_dir: &Path, create: bool) -> Result<Self, StorageError> {
        let directories = Self::open_before_move(data_dir, log_dir, create)?;
        directories.check_no_logs_in_data_dir()?;
        Ok(directories)
    }

    /// Like [`Directories::open`], but accepts logs in dataDir, for [`crate::move_log()`].
    ///
    /// # Errors
    /// [`StorageError`] that names the directory and what to do.
    pub fn open_before_move(
        data_dir: &Path,
        log_dir: &Path,
        create: bool,
    ) -> Result<Self, StorageError> {
        let mut roots = vec![data_dir, log_dir];
        for root in &roots {
            let dir = root.join(VERSION_DIR);
            if !dir.is_dir() {
                if !create {
                    return Err(StorageError::DirectoryMissing { path: dir });
                }
                fs::create_dir_all(&dir).map_err(StorageError::io("create", &dir))?;
            }
        }
        // A symbolic link or a mount can give one directory two paths.
        let is_same = directory_id(data_dir)? == directory_id(log_dir)?;
        if is_same {
            roots.pop();
        }
        let mut locks = Vec::new();
        for root in &roots {
            locks.push(lock(root)?);
            check_writable(&root.join(VERSION_DIR))?;
            migration::rename(&root.join(VERSION_DIR), LOG_DIR_ID_FILE)?;
            sync_with_parents(root)?;
        }
        let directories = Directories {
            data_dir: data_dir.to_owned(),
            log_dir: log_dir.to_owned(),
            is_log_separate: !is_same,
            history_lock: Mutex::default(),
            _locks: locks,
        };
        directories.check_lacks(directories.logs(), "snapshot.", "snapshots, but is for logs")?;
        Ok(directories)
    }

    /// For reading only: a server may be using the directories.
    pub(crate) fn unlocked(data_dir: &Path, log_dir: &Path) -> Self {
        Directories {
            data_dir: data_dir.to_owned(),
            log_dir: log_dir.to_owned(),
            is_log_separate: directory_id(data_dir).ok() != directory_id(log_dir).ok(),
            history_lock: Mutex::default(),
            _locks: Vec::new(),
        }
    }

    /// Locks the set of snapshots and logs. A thread must hold this lock while it removes such
    /// files, or relies on a list of them. The disk's monitor begins to delete only while the
    /// member serves, but may finish later.
    pub(crate) fn lock_history(&self) -> MutexGuard<'_, ()> {
        self.history_lock.lock()
    }

    pub(crate) fn check_no_logs_in_data_dir(&self) -> Result<(), StorageError> {
        self.check_lacks(self.snapshots(), "log.", "logs, but is for snapshots")
    }

    /// Fails if dataLogDir is separate and `dir` has a file whose name starts with `prefix`.
    /// `found` describes such files in the error.
    fn check_lacks(
        &self,
        dir: PathBuf,
        prefix: &str,
        found: &'static str,
    ) -> Result<(), StorageError> {
        if self.is_log_separate && !files::list_with_prefix(&dir, prefix)?.is_empty() {
            return Err(StorageError::DirectoriesMixedUp { path: dir, found });
        }
        Ok(())
    }

    /// Whether dataLogDir is another directory than dataDir, and not only another path.
    pub(crate) fn is_log_separate(&self) -> bool {
        self.is_log_separate
    }

    /// dataDir.
    #[must_use]
    pub fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    /// dataLogDir.
    #[must_use]
    pub fn log_dir(&self) -> &Path {
        &self.log_dir
    }

    /// Whether both directories have enough free space for a member whose log grows in steps of
    /// `pre_alloc_bytes`.
    ///
    /// # Errors
    /// [`StorageError::Io`] for any failure except a full disk.
    pub(crate) fn have_free_space(&self, pre_alloc_bytes: u64) -> Result<bool, StorageError> {
        for dir in [self.snapshots(), self.logs()] {
            if !free_space::can_allocate(&dir, free_space::required_bytes(&dir, pre_alloc_bytes))? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The directory of snapshots and epoch files: `version-2` in dataDir.
    #[must_use]
    pub fn snapshots(&self) -> PathBuf {
        self.data_dir.join(VERSION_DIR)
    }

    /// The directory of logs: `version-2` in dataLogDir.
    #[must_use]
    pub fn logs(&self) -> PathBuf {
        self.log_dir.join(VERSION_DIR)
    }
}

/// The directory's device and inode.
fn directory_id(dir: &Path) -> Result<(u64, u64), StorageError> {
    let meta = fs::metadata(dir).map_err(StorageError::io("read", dir))?;
    Ok((meta.dev(), meta.ino()))
}

/// Syncs a directory and its ancestors on the same device. A script or an earlier start may have
/// just created them, and a power cut could then remove them with all synced files inside.
fn sync_with_parents(root: &Path) -> Result<(), StorageError> {
    files::sync_dir(root)?;
    let (device, _) = directory_id(root)?;
    let is_on_device = |dir: &&Path| directory_id(dir).is_ok_and(|(other, _)| other == device);
    let absolute = std::path::absolute(root).map_err(StorageError::io("read", root))?;
    for parent in absolute.ancestors().skip(1).take_while(is_on_device) {
        let _may_be_unreadable = files::sync_dir(parent);
    }
    Ok(())
}

/// Fails if the directory is not writable, so that the start fails instead of the first write. A
/// full disk is not an error here.
fn check_writable(dir: &Path) -> Result<(), StorageError> {
    free_space::can_allocate(dir, 1).map(drop)
}

/// Locks the directory whose `version-2` contains this file. `None` if no server has locked it yet.
pub fn lock_directory_of(file: &Path) -> Result<Option<File>, StorageError> {
    let file = fs::canonicalize(file).map_err(StorageError::io("read", file))?;
    let dir = file.parent().filter(|dir| dir.ends_with(VERSION_DIR));
    // A new lock file might belong to another user than the server.
    let root = dir.and_then(Path::parent).filter(|root| has_lock_file(root));
    root.map(lock).transpose()
}

/// Whether Zabra has ever used this `dataDir` or `dataLogDir`.
#[must_use]
pub fn has_lock_file(root: &Path) -> bool {
    migration::locate(root, LOCK_FILE).exists()
}

/// Takes an advisory lock, which the kernel releases when the process ends.
fn lock(root: &Path) -> Result<File, StorageError> {
    let path = migration::locate(root, LOCK_FILE);
    let mut file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(&path)
        .map_err(StorageError::io("write to", root))?;
    match file.try_lock() {
        Ok(()) => {}
        Err(fs::TryLockError::WouldBlock) => {
            let mut text = String::new();
            let _ = file.read_to_string(&mut text);
            return Err(StorageError::InUse {
                path: root.to_owned(),
                holder: text.trim().parse().ok(),
            });
        }
        // NFS without its lock service, for example. Apache's server takes no lock.
        Err(fs::TryLockError::Error(error))
            if error.kind() == ErrorKind::Unsupported
                || Errno::from_io_error(&error) == Some(Errno::NOLCK) =>
        {
            tracing::warn!(path = %path.display(), %error, "this file system has no locks: run only one server on the directory");
        }
        Err(fs::TryLockError::Error(error)) => return Err(StorageError::io("lock", path)(error)),
    }
    migration::rename(root, LOCK_FILE)?;
    // The process id only helps in another server's error message: failing to write it is harmless.
    let _ = file
        .set_len(0)
        .and_then(|()| file.rewind())
        .and_then(|()| writeln!(file, "{}", std::process::id()));
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_serves_one_server_at_a_time() {
        let dir = tempfile::tempdir().unwrap();
        let (data, link) = (dir.path().join("data"), dir.path().join("log"));
        std::os::unix::fs::symlink(&data, &link).unwrap();
        for log in [&data, &link] {
            let first = Directories::open(&data, log, true).unwrap();
            let refused = Directories::open(&data, log, true).unwrap_err();
            assert!(
                matches!(&refused, StorageError::InUse { holder: Some(pid), .. } if *pid == std::process::id()),
                "{refused}"
            );
            drop(first);
            Directories::open(&data, log, true).unwrap();
        }
    }

    #[test]
    fn a_missing_directory_is_created_only_if_allowed() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path().join("a/b");
        let refused = Directories::open(&data, &data, false).unwrap_err();
        assert_eq!(
            refused.to_string(),
            format!(
                "{}/version-2 is missing and datadir.autocreate is false; create it, or check dataDir and dataLogDir",
                data.display()
            )
        );
        Directories::open(&data, &data, true).unwrap();
        assert!(data.join("version-2").is_dir());
    }

    #[test]
    fn mixed_up_directories_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let (data, log) = (dir.path().join("data"), dir.path().join("log"));
        drop(Directories::open(&data, &log, true).unwrap());
        fs::write(log.join("version-2/snapshot.0"), b"").unwrap();
        let refused = Directories::open(&data, &log, true).unwrap_err();
        assert!(matches!(refused, StorageError::DirectoriesMixedUp { .. }), "{refused}");
    }
}
