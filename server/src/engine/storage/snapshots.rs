//! Takes snapshots. A thread writes each from a frozen tree, while the tree keeps changing.

use super::Storage;
use super::snapshot_schedule::SnapshotSchedule;
use crate::engine::{EngineError, EngineEvent};
use std::path::PathBuf;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;
use tracing::{error, info};
use zk_metrics::METRICS;
use zk_protocol::ids::Zxid;
use zk_storage::{SnapshotDir, StorageError};
use zk_tree::FrozenDatabase;

/// How long a snapshot waits for a write to the log.
pub(crate) const LOG_TIMEOUT: Duration = Duration::from_secs(60);

/// A snapshot that another thread writes. Freeze its tree before [`Storage::snapshot_job`].
pub(crate) struct SnapshotJob {
    /// The log thread also stores configurations. A crash must not leave a snapshot with a
    /// reconfiguration whose files are missing.
    log_flushed: mpsc::Receiver<()>,
    cancel: CancellationToken,
}

impl SnapshotJob {
    /// Writes the snapshot. It is cancelled if the log fails or hangs, or the member frees its tree.
    pub(crate) fn run(
        self,
        dir: &SnapshotDir,
        frozen: &FrozenDatabase,
    ) -> Result<PathBuf, StorageError> {
        if self.log_flushed.recv_timeout(LOG_TIMEOUT).is_err() {
            return Err(StorageError::SnapshotCancelled);
        }
        info!(zxid = %frozen.last_processed(), "writing a snapshot");
        match dir.save_while_serving(frozen, self.cancel.clone()) {
            Err(_) if self.cancel.is_cancelled() => Err(StorageError::SnapshotCancelled),
            saved => saved,
        }
    }
}

/// Starts snapshots.
pub(crate) struct Snapshots {
    dir: SnapshotDir,
    pub(super) schedule: SnapshotSchedule,
    is_requested: bool,
    failed_at: Option<Instant>,
    cancel: CancellationToken,
    events: mpsc::Sender<EngineEvent>,
}

impl Snapshots {
    pub(super) fn new(
        dir: SnapshotDir,
        schedule: SnapshotSchedule,
        events: mpsc::Sender<EngineEvent>,
    ) -> Self {
        Snapshots {
            dir,
            schedule,
            is_requested: false,
            failed_at: None,
            cancel: CancellationToken::new(),
            events,
        }
    }

    /// Makes a snapshot due, unless one is being written or has just failed.
    pub(crate) fn request(&mut self) {
        const RETRY_AFTER: Duration = Duration::from_secs(30);
        let has_failed = self.failed_at.is_some_and(|at| at.elapsed() < RETRY_AFTER);
        self.is_requested = !self.schedule.is_writing() && !has_failed;
    }

    /// Ends the running snapshots, which keep their trees in memory.
    pub(super) fn cancel_running(&mut self) {
        std::mem::take(&mut self.cancel).cancel();
    }

    /// Writes a snapshot; durable on return.
    pub(super) fn write_now(
        &self,
        zxid: Zxid,
        frozen: &FrozenDatabase,
    ) -> Result<(), StorageError> {
        self.dir.save(zxid, frozen)?;
        Ok(())
    }

    pub(super) fn prepare_truncation(&self, to: Zxid) -> Result<(), StorageError> {
        self.dir.prepare_truncation(to)
    }

    pub(super) fn dir(&self) -> SnapshotDir {
        self.dir.clone()
    }

    /// Writes a snapshot on a new thread.
    fn start(&mut self, frozen: FrozenDatabase, job: SnapshotJob) {
        let zxid = frozen.last_processed();
        self.is_requested = false;
        self.schedule.note_started(Instant::now(), frozen.snapshot_bytes());
        let dir = self.dir.clone();
        let events = self.events.clone();
        let spawned = thread::Builder::new().name("snapshot".into()).spawn(move || {
            let result = job.run(&dir, &frozen).map(|_| zxid);
            let _engine_ended = events.send(EngineEvent::SnapshotDone(result));
        });
        if let Err(error) = spawned {
            self.schedule.note_finished(Instant::now());
            self.failed_at = Some(Instant::now());
            METRICS.snapshot_error_count.add(1);
            error!(%error, "can't start a thread for a snapshot");
        }
    }

    pub(crate) fn finish(&mut self, result: Result<Zxid, StorageError>) {
        self.schedule.note_finished(Instant::now());
        match result {
            Err(cancelled @ StorageError::SnapshotCancelled) => info!("{cancelled}"),
            Ok(zxid) => info!(%zxid, "snapshot written"),
            Err(error) => {
                self.failed_at = Some(Instant::now());
                METRICS.snapshot_error_count.add(1);
                error!(%error, "can't write a snapshot; the log still has all transactions")
            }
        }
    }
}

impl Storage {
    /// Call this only while serving. Then the tree has only committed transactions, so no later
    /// leader truncates what is in a snapshot.
    pub(crate) fn start_snapshot_if_due(&mut self) -> Result<(), EngineError> {
        let schedule = &mut self.snapshots.schedule;
        if !self.snapshots.is_requested && !schedule.is_due(Instant::now) {
            if schedule.take_due_roll() {
                self.log.roll()?;
            }
            return Ok(());
        }
        self.log.roll()?;
        let frozen = self.service.database.read().freeze();
        self.snapshots.start(frozen, self.snapshot_job());
        Ok(())
    }

    pub(crate) fn snapshot_job(&self) -> SnapshotJob {
        SnapshotJob { log_flushed: self.log.start_flush(), cancel: self.snapshots.cancel.clone() }
    }
}
