//! Takes snapshots. A thread writes each from a frozen tree, while the tree keeps changing.

use super::snapshot_schedule::SnapshotSchedule;
use super::{Disk, DiskEvent};
use crate::retention::log_step_bytes;
use crate::{Directories, SnapshotDir, SnapshotOptions, StorageError};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};
use tracing::{error, info};
use zk_config::ServerConfig;
use zk_metrics::METRICS;
use zk_protocol::ids::Zxid;
use zk_tree::FrozenDatabase;

/// How long a snapshot waits for a write to the log.
pub const LOG_TIMEOUT: Duration = Duration::from_secs(60);

/// A snapshot that another thread writes. Freeze its tree before [`Disk::snapshot_job`].
pub struct SnapshotJob {
    /// The log thread also stores configurations. A crash must not leave a snapshot with a
    /// reconfiguration whose files are missing.
    log_flushed: mpsc::Receiver<()>,
    cancel: Arc<AtomicBool>,
}

impl SnapshotJob {
    /// Writes the snapshot. It is cancelled if the log fails or hangs, or the member frees its tree.
    pub fn run(self, dir: &SnapshotDir, frozen: &FrozenDatabase) -> Result<PathBuf, StorageError> {
        if self.log_flushed.recv_timeout(LOG_TIMEOUT).is_err() {
            return Err(StorageError::SnapshotCancelled);
        }
        info!(zxid = %frozen.last_processed(), "writing a snapshot");
        match dir.save_while_serving(frozen, self.cancel.clone()) {
            Err(_) if self.cancel.load(Ordering::Relaxed) => Err(StorageError::SnapshotCancelled),
            saved => saved,
        }
    }
}

/// When the next snapshot starts.
pub(super) struct Snapshots {
    pub(super) dir: SnapshotDir,
    pub(super) schedule: SnapshotSchedule,
    is_requested: bool,
    failed_at: Option<Instant>,
    cancel: Arc<AtomicBool>,
}

impl Snapshots {
    pub(super) fn new(directories: &Directories, config: &ServerConfig) -> Self {
        let seed = config.server_id.map_or(0, |id| id.0.unsigned_abs());
        let storage = &config.storage;
        Snapshots {
            dir: SnapshotDir::new(directories, SnapshotOptions::of(storage))
                .with_log_reserve(log_step_bytes(directories, storage)),
            schedule: SnapshotSchedule::new(
                storage.snap_count,
                storage.snap_size_limit_bytes,
                seed,
            ),
            is_requested: false,
            failed_at: None,
            cancel: Arc::default(),
        }
    }
}

impl Disk {
    /// The directory, for other threads.
    pub fn snapshot_dir(&self) -> SnapshotDir {
        self.snapshots.dir.clone()
    }

    /// Makes a snapshot due, unless one is being written or has just failed.
    pub fn request_snapshot(&mut self) {
        const RETRY_AFTER: Duration = Duration::from_secs(30);
        let snapshots = &mut self.snapshots;
        let has_failed = snapshots.failed_at.is_some_and(|at| at.elapsed() < RETRY_AFTER);
        snapshots.is_requested = !snapshots.schedule.is_writing() && !has_failed;
    }

    /// Starts a snapshot and a log file if they are due. Call this only while serving. Then the tree
    /// has only committed transactions, so no later leader truncates what is in a snapshot.
    pub fn start_snapshot_if_due(
        &mut self,
        freeze: impl FnOnce() -> FrozenDatabase,
    ) -> Result<(), StorageError> {
        if self.snapshots.is_requested || self.snapshots.schedule.is_due(Instant::now) {
            self.roll_log()?;
            self.start_snapshot(freeze());
        }
        Ok(())
    }

    fn start_snapshot(&mut self, frozen: FrozenDatabase) {
        self.snapshots.is_requested = false;
        self.snapshots.schedule.start(Instant::now(), frozen.snapshot_bytes());
        let (job, dir) = (self.snapshot_job(), self.snapshots.dir.clone());
        let sink = Arc::clone(&self.sink);
        let spawned = thread::Builder::new().name("snapshot".into()).spawn(move || {
            sink(DiskEvent::SnapshotDone(job.run(&dir, &frozen).map(|_| frozen.last_processed())));
        });
        if let Err(source) = spawned {
            self.finish_snapshot(Err(StorageError::Thread {
                thread: "the snapshot's thread",
                source,
            }));
        }
    }

    /// Takes the result of [`DiskEvent::SnapshotDone`].
    pub fn finish_snapshot(&mut self, result: Result<Zxid, StorageError>) {
        self.snapshots.schedule.finish(Instant::now());
        match result {
            Err(cancelled @ StorageError::SnapshotCancelled) => info!("{cancelled}"),
            Ok(zxid) => info!(%zxid, "snapshot written"),
            Err(error) => {
                self.snapshots.failed_at = Some(Instant::now());
                METRICS.snapshot_error_count.add(1);
                error!(%error, "can't write a snapshot; the log still has all transactions")
            }
        }
    }

    /// A snapshot for another thread to write.
    pub fn snapshot_job(&self) -> SnapshotJob {
        SnapshotJob { log_flushed: self.log.start_flush(), cancel: self.snapshots.cancel.clone() }
    }

    /// Ends the running snapshots, which keep their trees in memory.
    pub fn cancel_snapshots(&mut self) {
        std::mem::take(&mut self.snapshots.cancel).store(true, Ordering::Relaxed);
    }
}
