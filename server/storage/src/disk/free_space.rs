//! Frees space on a full disk, and checks whether the server can resume.

use super::Disk;
use super::open::lock_directories;
use crate::files::free_space::can_allocate;
use crate::retention::{check_kept_snapshot, delete_all_quarantined, purge};
use crate::{Directories, StorageError};
use std::path::Path;
use tracing::info;
use zk_config::{PurgeConfig, ServerConfig};

/// Free space that is enough for zoo.cfg and the files of two configurations.
const CONFIG_BYTES: u64 = 16 << 10;

impl Disk {
    /// Like [`Disk::purge_after`], for a disk that is too full to be opened. No tree in memory
    /// could replace the snapshot that remains, so it is checked first.
    pub fn purge_before_start(config: &ServerConfig) -> Result<(), StorageError> {
        if config.purge.purge_interval.is_zero() {
            return Ok(());
        }
        let directories = lock_directories(config)?;
        check_kept_snapshot(&directories, config)?;
        purge_all_old_files(&directories)
    }

    /// Deletes everything that the newest intact snapshot does not need, if autopurge is enabled
    /// and `cause` is about this disk.
    pub fn purge_after(
        &self,
        cause: &StorageError,
        config: &PurgeConfig,
    ) -> Result<(), StorageError> {
        if config.purge_interval.is_zero() || self.other_directory(cause).is_some() {
            return Ok(());
        }
        purge_all_old_files(&self.directories)
    }

    /// Whether the server can resume after `cause`, a write to a full disk.
    pub fn has_free_space(&self, cause: &StorageError) -> Result<bool, StorageError> {
        match self.other_directory(cause) {
            // The next write of the configuration handles any other error.
            Some(dir) => Ok(can_allocate(dir, CONFIG_BYTES).unwrap_or(true)),
            None => self.directories.have_free_space(self.config.storage.pre_alloc_bytes),
        }
    }

    /// The directory of the failed write, unless it is in dataDir or dataLogDir. The files of the
    /// configuration can be on another disk.
    fn other_directory<'a>(&self, cause: &'a StorageError) -> Option<&'a Path> {
        let StorageError::Io { path, .. } = cause else {
            return None;
        };
        let own = &self.directories;
        let is_own = path.starts_with(own.data_dir()) || path.starts_with(own.log_dir());
        if is_own { None } else { path.parent() }
    }
}

/// Deletes the quarantined files, and everything that the newest intact snapshot does not need. The
/// older snapshots that autopurge usually retains could keep the disk full.
fn purge_all_old_files(directories: &Directories) -> Result<(), StorageError> {
    let _history = directories.lock_history();
    let purged = purge(&directories.snapshots(), &directories.logs(), 1, None)?;
    info!(files = purged.files.len(), "the disk is full: deleted old snapshots and logs");
    // A leader's snapshot has replaced these files, or an administrator accepted their loss.
    delete_all_quarantined(directories)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{SnapshotOptions, save_snapshot, snapshot};
    use std::fs;
    use zk_protocol::ids::Zxid;
    use zk_tree::Database;

    #[test]
    fn a_purge_before_the_start_needs_a_snapshot_that_can_be_loaded() {
        let temp = tempfile::tempdir().unwrap();
        let mut config = ServerConfig::without_file(&[]).unwrap();
        (config.data_dir, config.data_log_dir) = (temp.path().into(), temp.path().into());
        config.purge.purge_interval = std::time::Duration::from_secs(1);
        let dir = lock_directories(&config).unwrap().snapshots();
        for zxid in [Zxid(1), Zxid(2)] {
            let mut database = Database::new();
            database.set_last_processed(zxid);
            save_snapshot(&dir, zxid, &database.freeze(), SnapshotOptions::default()).unwrap();
        }
        let files = snapshot::list_snapshots(&dir).unwrap();
        let intact = fs::read(&files[0].path).unwrap();
        let at = intact.windows(3).position(|window| window == b"zoo").unwrap();
        // The children of /zookeeper lose their parent, but Adler-32 stays the same.
        fs::write(&files[0].path, [&intact[..at], b"{mp", &intact[at + 3..]].concat()).unwrap();
        snapshot::check(&files[0]).unwrap();
        assert!(Disk::purge_before_start(&config).is_err() && files[1].path.exists());
        fs::write(&files[0].path, intact).unwrap();
        assert!(Disk::purge_before_start(&config).is_ok() && !files[1].path.exists());
    }
}
