//! Writes and deletes the snapshots of a running server.

use crate::directories::Directories;
use crate::error::StorageError;
use crate::files;
use crate::free_space;
use crate::log::read_log;
use crate::purge::{Purged, purge};
use crate::recover::follows;
use crate::snapshot;
use crate::snapshot::{SnapshotOptions, SnapshotWriter, list_snapshots};
use parking_lot::Mutex;
use std::fs;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Instant, SystemTime};
use tokio_util::sync::CancellationToken;
use zk_config::{Compression, ServerConfig};
use zk_metrics::{METRICS, Report};
use zk_protocol::ids::Zxid;
use zk_tree::FrozenDatabase;

/// The directory of a server's snapshots, and how they are written.
#[derive(Clone, Debug)]
pub struct SnapshotDir {
    snapshots: PathBuf,
    logs: PathBuf,
    options: SnapshotOptions,
    /// Free bytes that a snapshot must leave for the log.
    log_reserve_bytes: u64,
    /// This value and its clones write one snapshot at a time, which limits the load on the disk.
    write_lock: Arc<Mutex<()>>,
}

impl SnapshotDir {
    /// The directory of a server, with its configured options.
    #[must_use]
    pub fn of(directories: &Directories, config: &ServerConfig) -> Self {
        SnapshotDir {
            log_reserve_bytes: crate::log_step_bytes(directories, &config.storage),
            ..Self::new(directories, SnapshotOptions::of(&config.storage))
        }
    }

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
    pub fn save_while_serving(
        &self,
        frozen: &FrozenDatabase,
        cancel: CancellationToken,
    ) -> Result<PathBuf, StorageError> {
        let wanted = self.estimate_bytes(frozen) + self.log_reserve_bytes;
        let free = free_space::available_bytes(&self.snapshots)
            .map_err(StorageError::io("inspect", &self.snapshots))?;
        if free < wanted {
            let full = io::Error::from(io::ErrorKind::StorageFull);
            return Err(StorageError::io("write a snapshot in", &self.snapshots)(full));
        }
        let file = self.create(frozen.last_processed())?;
        self.write(file.sync_in_small_steps(cancel), frozen)
    }

    pub fn estimate_bytes(&self, frozen: &FrozenDatabase) -> u64 {
        // Compressed snapshots usually have a third of the size.
        let packed = match self.options.compression {
            Compression::None => 1,
            Compression::Gzip | Compression::Snappy => 3,
        };
        frozen.snapshot_bytes() / packed
    }

    /// To be called before a snapshot is saved that this member's logs do not lead to.
    pub fn mark_gap(&self, zxid: Zxid) -> Result<(), StorageError> {
        crate::mark_gap(&self.snapshots, zxid)
    }

    /// Writes a snapshot; durable on return. See [`snapshot::save_snapshot`].
    ///
    /// # Errors
    /// [`StorageError::Io`]; no file is left then.
    pub fn save(&self, zxid: Zxid, frozen: &FrozenDatabase) -> Result<PathBuf, StorageError> {
        self.write(self.create(zxid)?, frozen)
    }

    fn write(
        &self,
        file: SnapshotWriter,
        frozen: &FrozenDatabase,
    ) -> Result<PathBuf, StorageError> {
        let _alone = self.write_lock.lock();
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

    /// Deletes old snapshots and logs. See [`purge`].
    ///
    /// # Errors
    /// [`StorageError::Io`].
    pub fn purge(&self, retain: usize) -> Result<Purged, StorageError> {
        purge(&self.snapshots, &self.logs, retain)
    }

    /// Deletes every snapshot with transactions after `to`, before the log is truncated to `to`.
    /// After a crash in between, an older snapshot and the complete log remain: the history is too
    /// long, but has no gap. Java can leave a gap (ZOOKEEPER-5094), and keeps the newer snapshots.
    ///
    /// # Errors
    /// [`StorageError::CantTruncate`], before anything is deleted, if the remaining snapshots and
    /// the log do not lead to `to`. The leader must send a snapshot then.
    pub fn prepare_truncation(&self, to: Zxid) -> Result<(), StorageError> {
        let mut behind = Vec::new();
        let mut base = None;
        for file in list_snapshots(&self.snapshots)? {
            if file.zxid > to {
                behind.push(file.path);
                continue;
            }
            match snapshot::check(&file) {
                // Java's snapshots can have parts of transactions after the zxid in their name.
                Ok(info) if info.fuzzy_until <= to => {
                    base = Some(file.zxid);
                    break;
                }
                Ok(_) | Err(StorageError::InvalidFile { .. }) => behind.push(file.path),
                Err(other) => return Err(other),
            }
        }
        if behind.is_empty() {
            return Ok(());
        }
        match base {
            Some(base) if self.log_connects(base, to)? => {}
            _ => return Err(StorageError::CantTruncate { to }),
        }
        for path in behind {
            files::remove(&path)?;
        }
        Ok(())
    }

    /// Deletes every snapshot newer than `zxid`, after the leader's tree at `zxid` was saved and
    /// the log truncated, so that the next start uses that tree.
    ///
    /// # Errors
    /// [`StorageError::Io`].
    pub fn delete_newer(&self, zxid: Zxid) -> Result<(), StorageError> {
        for file in list_snapshots(&self.snapshots)? {
            if file.zxid > zxid {
                files::remove(&file.path)?;
            }
        }
        Ok(())
    }

    /// Whether the log has every transaction between a snapshot and a position.
    fn log_connects(&self, base: Zxid, to: Zxid) -> Result<bool, StorageError> {
        let mut last = base;
        for entry in read_log(&self.logs, base.next())? {
            let (zxid, _) = entry?;
            if zxid > to {
                break;
            }
            if !follows(last, zxid) {
                return Ok(false);
            }
            last = zxid;
        }
        // `to` can be the start of an epoch, which is no transaction.
        Ok(last == to || (last < to && to.counter() == 0))
    }
}
