//! Writes and measures the snapshots of a running server.

use crate::error::StorageError;
use crate::files;
use crate::files::directories::Directories;
use crate::files::free_space;
use crate::snapshot::{SnapshotOptions, SnapshotWriter, list_snapshots};
use parking_lot::Mutex;
use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Instant, SystemTime};
use zk_config::Compression;
use zk_metrics::{METRICS, Report};
use zk_protocol::ids::Zxid;
use zk_tree::FrozenDatabase;

/// The directory of a server's snapshots, and how they are written.
#[derive(Clone, Debug)]
pub struct SnapshotDir {
    pub(super) snapshots: PathBuf,
    pub(super) logs: PathBuf,
    options: SnapshotOptions,
    /// Free bytes that a snapshot must leave for the log.
    log_reserve_bytes: u64,
    /// This value and its clones write one snapshot at a time, because the reserve of free space is for one.
    write_lock: Arc<Mutex<()>>,
}

impl SnapshotDir {
    /// The snapshots in these directories.
    #[must_use]
    pub fn new(directories: &Directories, options: SnapshotOptions) -> Self {
        SnapshotDir {
            snapshots: directories.snapshots(),
            logs: directories.logs(),
            options,
            log_reserve_bytes: 0,
            write_lock: Arc::default(),
        }
    }

    pub(crate) fn with_log_reserve(self, log_reserve_bytes: u64) -> Self {
        SnapshotDir { log_reserve_bytes, ..self }
    }

    /// The directories of the snapshots and of the logs.
    pub fn version_dirs(&self) -> (PathBuf, PathBuf) {
        (self.snapshots.clone(), self.logs.clone())
    }

    /// Like [`SnapshotDir::save`], for a member that serves. Fails at once if there is not enough
    /// free space for both the snapshot and the log's next extension. A snapshot that fails halfway
    /// would use up the space that the log needs meanwhile.
    ///
    /// # Errors
    /// As [`SnapshotDir::save`], and if `cancel` ends the snapshot early.
    pub(crate) fn save_while_serving(
        &self,
        frozen: &FrozenDatabase,
        cancel: Arc<AtomicBool>,
    ) -> Result<PathBuf, StorageError> {
        let _alone = self.write_lock.lock();
        if cancel.load(Ordering::Relaxed) {
            return Err(StorageError::SnapshotCancelled);
        }
        let wanted = self.estimate_bytes(frozen) + self.log_reserve_bytes;
        let free = free_space::available_bytes(&self.snapshots)
            .map_err(StorageError::io("inspect", &self.snapshots))?;
        if free < wanted {
            let full = io::Error::from(io::ErrorKind::StorageFull);
            return Err(StorageError::io("write a snapshot in", &self.snapshots)(full));
        }
        let file = self.create(frozen.last_processed())?;
        Self::write(file.sync_in_small_steps(cancel), frozen)
    }

    /// Waits until the snapshot that is being written, if any, has ended. Afterwards, no cancelled
    /// snapshot is published.
    pub(crate) fn wait_for_writer(&self) {
        drop(self.write_lock.lock());
    }

    pub(crate) fn estimate_bytes(&self, frozen: &FrozenDatabase) -> u64 {
        // Compressed snapshots usually have a third of the size.
        let compression_ratio = match self.options.compression {
            Compression::None => 1,
            Compression::Gzip | Compression::Snappy => 3,
        };
        frozen.snapshot_bytes() / compression_ratio
    }

    /// Records that this member's logs do not lead to `zxid`. Call this before saving the snapshot
    /// of that position.
    pub(crate) fn mark_gap(&self, zxid: Zxid) -> Result<(), StorageError> {
        files::gaps::mark_gap(&self.snapshots, zxid)
    }

    /// Writes a snapshot; durable on return. See [`super::save_snapshot`].
    ///
    /// # Errors
    /// [`StorageError::Io`]; no file is left then.
    pub(crate) fn save(
        &self,
        zxid: Zxid,
        frozen: &FrozenDatabase,
    ) -> Result<PathBuf, StorageError> {
        let _alone = self.write_lock.lock();
        Self::write(self.create(zxid)?, frozen)
    }

    fn write(file: SnapshotWriter, frozen: &FrozenDatabase) -> Result<PathBuf, StorageError> {
        let started = Instant::now();
        file.save(frozen).inspect(|_| METRICS.snapshottime.add_ms_since(started))
    }

    /// Creates the file of a snapshot, under a temporary name.
    ///
    /// # Errors
    /// [`StorageError::Io`].
    pub fn create(&self, zxid: Zxid) -> Result<SnapshotWriter, StorageError> {
        SnapshotWriter::create(&self.snapshots, zxid, self.options)
    }

    /// The newest snapshot by name, and its modification time.
    ///
    /// # Errors
    /// [`StorageError::Io`].
    pub fn newest(&self) -> Result<Option<(Zxid, SystemTime)>, StorageError> {
        let Some(file) = list_snapshots(&self.snapshots)?.into_iter().next() else {
            return Ok(None);
        };
        let written = fs::metadata(&file.path).and_then(|meta| meta.modified());
        let written = written.map_err(StorageError::io("inspect", file.path))?;
        Ok(Some((file.zxid, written)))
    }

    /// The bytes of all files in the directories of snapshots and of logs.
    ///
    /// # Errors
    /// [`StorageError::Io`].
    pub fn sizes(&self) -> Result<(u64, u64), StorageError> {
        Ok((files::bytes_in(&self.snapshots)?, files::bytes_in(&self.logs)?))
    }

    /// Adds the metrics of the files and their file systems.
    pub fn report(&self, report: &mut Report) -> Result<(), StorageError> {
        for (label, dir) in [("data", &self.snapshots), ("log", &self.logs)] {
            let stat = rustix::fs::statvfs(dir).map_err(io::Error::from);
            let stat = stat.map_err(StorageError::io("inspect", dir))?;
            let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
            report.set_labelled(&METRICS.disk_free_bytes, label, bytes(stat.f_bavail));
            report.set_labelled(&METRICS.disk_size_bytes, label, bytes(stat.f_blocks));
        }
        // A file may have been purged in the meantime.
        let size = |path: &PathBuf| fs::metadata(path).map_or(0, |meta| meta.len());
        let (logs, snapshots) = (files::list_logs(&self.logs)?, list_snapshots(&self.snapshots)?);
        let bytes: u64 = logs.iter().map(|(_, path)| size(path)).sum();
        report.set(&METRICS.log_size_bytes, bytes);
        let bytes: u64 = snapshots.iter().map(|file| size(&file.path)).sum();
        report.set(&METRICS.snapshot_size_bytes, bytes);
        if let Some(Ok(newest)) = snapshots.first().map(|file| fs::metadata(&file.path))
            && let Ok(written) = newest.modified()
        {
            report.set(&METRICS.last_snapshot_size_bytes, newest.len());
            let age = written.elapsed().unwrap_or_default();
            report.set(&METRICS.last_snapshot_age_seconds, age.as_secs());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;
    use std::time::Duration;

    #[test]
    fn free_space_is_checked_only_once_the_previous_snapshot_is_written() {
        let dir = tempfile::tempdir().unwrap();
        let directories = Directories::open(dir.path(), dir.path(), true).unwrap();
        let snapshots = SnapshotDir::new(&directories, SnapshotOptions::default());
        let second = snapshots.clone().with_log_reserve(u64::MAX / 2);
        let first = snapshots.write_lock.lock();
        let (done, result) = mpsc::channel();
        let tree = zk_tree::Database::new().freeze();
        std::thread::spawn(move || done.send(second.save_while_serving(&tree, Arc::default())));
        assert!(result.recv_timeout(Duration::from_millis(100)).is_err());
        drop(first);
        assert!(result.recv().unwrap().unwrap_err().is_disk_full());
    }
}
