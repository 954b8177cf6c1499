//! Tests for free disk space by allocating some, because a file system's figures ignore quotas and
//! reserved blocks.

use crate::error::{StorageError, is_full};
use rustix::fs::statvfs;
use std::fs::{self, OpenOptions};
use std::io;
use std::path::Path;

/// Exists only while free space is tested.
const PROBE_FILE: &str = "zabra.space-probe";
const REQUIRED_BYTES_MIN: u64 = 1 << 20;

/// Free bytes that a member needs to resume after a full disk: two steps of the log, so that it
/// does not stop again at once, but at most a sixteenth of a small file system.
pub(crate) fn required_bytes(dir: &Path, pre_alloc_bytes: u64) -> u64 {
    let needed = pre_alloc_bytes.saturating_mul(2).max(REQUIRED_BYTES_MIN);
    match statvfs(dir) {
        Ok(stat) => needed.min(stat.f_blocks.saturating_mul(stat.f_frsize) / 16),
        Err(_) => needed,
    }
}

/// Free bytes as the file system reports them. Unlimited if it reports no size, as some FUSE
/// file systems do.
pub(crate) fn available_bytes(dir: &Path) -> io::Result<u64> {
    let stat = statvfs(dir)?;
    if stat.f_blocks == 0 {
        return Ok(u64::MAX);
    }
    Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
}

/// Whether `bytes` can be allocated now.
pub(crate) fn can_allocate(dir: &Path, bytes: u64) -> Result<bool, StorageError> {
    let path = dir.join(PROBE_FILE);
    let allocated =
        OpenOptions::new().write(true).create(true).truncate(true).open(&path).and_then(|file| {
            // If the file system can't allocate, use the reported free space.
            Ok(zk_os::allocate(&file, 0, bytes.max(1))? || available_bytes(dir)? >= bytes)
        });
    let removed = fs::remove_file(&path);
    match allocated {
        Ok(fits) => {
            removed.map_err(StorageError::io("delete", path))?;
            Ok(fits)
        }
        Err(error) if is_full(&error) => Ok(false),
        Err(error) => Err(StorageError::io("write", path)(error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn free_space_is_detected_and_no_file_remains() {
        let dir = tempfile::tempdir().unwrap();
        assert!(can_allocate(dir.path(), 4096).unwrap());
        // More than any file system has.
        assert!(!can_allocate(dir.path(), 1 << 60).unwrap_or(false));
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
        assert!(required_bytes(dir.path(), 0) <= REQUIRED_BYTES_MIN);
    }

    #[test]
    fn a_file_system_without_a_size_is_never_full() {
        let dir = Path::new("/proc");
        if dir.exists() {
            assert_eq!(available_bytes(dir).unwrap(), u64::MAX);
        }
    }

    #[test]
    fn a_missing_directory_is_an_error_and_not_a_full_disk() {
        let dir = tempfile::tempdir().unwrap();
        let problem = can_allocate(&dir.path().join("gone"), 1).unwrap_err();
        assert!(!problem.is_disk_full(), "{problem}");
    }
}
