//! The disk of a running server. One thread owns the [`Disk`]; the threads that it starts report
//! [`DiskEvent`]s. This file has appends and epochs, and the modules have the other operations.

mod free_space;
mod log_thread;
mod open;
mod replace;
mod snapshot_schedule;
mod snapshots;
mod transfers;

pub use open::DiskContent;
pub use replace::Truncation;
pub use snapshots::{LOG_TIMEOUT, SnapshotJob};
pub use transfers::LogRange;

use crate::files::epochs;
use crate::log::TxnLog;
use crate::retention::{MonitoredMember, start_monitor};
use crate::{Damage, Directories, StorageError};
use log_thread::{Guard, LogThread};
use snapshots::Snapshots;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::AtomicI64;
use std::time::{Duration, Instant};
use zk_config::ServerConfig;
use zk_protocol::ids::{Epoch, Zxid};
use zk_zab::{Batch, LearnerConn};

/// A result of one of the disk's threads. Discard it if it is [obsolete](Disk::is_obsolete).
#[derive(Debug)]
pub enum DiskEvent {
    /// The log has become durable.
    Persisted {
        /// Incremented whenever the end of the log is replaced.
        generation: u64,
        /// The last durable transaction.
        zxid: Zxid,
    },
    /// An epoch file or a leader's snapshot is durable, or the log for [`Disk::report_when_durable`].
    Written {
        /// Identifies the log thread.
        thread: u64,
    },
    /// The log thread has ended with [`Disk::log_failure`].
    LogFailed {
        /// Identifies the log thread.
        thread: u64,
    },
    /// The result of [`Disk::search_log`].
    LogSearched {
        /// The learner's connection.
        conn: LearnerConn,
        /// The position after which the log can be sent.
        found: Option<Zxid>,
    },
    /// A snapshot was written, failed or was cancelled. Pass it to [`Disk::finish_snapshot`].
    SnapshotDone(Result<Zxid, StorageError>),
}

/// Receives events; must not block.
pub type DiskSink = Arc<dyn Fn(DiskEvent) + Send + Sync>;

/// A server's locked directories, with the log open for appends.
pub struct Disk {
    config: ServerConfig,
    directories: Arc<Directories>,
    sink: DiskSink,
    log: LogThread,
    /// Transactions that are not passed to the log thread yet.
    queued: Vec<Batch>,
    snapshots: Snapshots,
    /// The last transaction that is committed and durable on this disk.
    sendable_end: Arc<AtomicI64>,
    damage: Option<Damage>,
    /// The marker of `init --adopt` exists.
    is_adopted: bool,
    /// A quorum has another tree. Only a leader's snapshot ends that.
    is_tree_wrong: bool,
    /// `currentEpoch` after the submitted jobs; `None` for a standalone server.
    current_epoch: Option<Epoch>,
}

impl Disk {
    /// dataDir and dataLogDir.
    pub fn directories(&self) -> &Directories {
        &self.directories
    }

    /// Starts the threads of [`crate::retention`].
    pub fn start_monitor(&self, member: Box<dyn MonitoredMember>) -> Result<(), StorageError> {
        start_monitor(&self.config, Arc::clone(&self.directories), self.snapshot_dir(), member)
            .map_err(|source| StorageError::Thread { thread: "the disk's threads", source })
    }

    /// Whether the event concerns a log that was truncated, replaced or opened again since.
    pub fn is_obsolete(&self, event: &DiskEvent) -> bool {
        match *event {
            DiskEvent::Persisted { generation, .. } => generation != self.log.generation(),
            DiskEvent::Written { thread } | DiskEvent::LogFailed { thread } => {
                thread != self.log.id()
            }
            DiskEvent::LogSearched { .. } | DiskEvent::SnapshotDone(_) => false,
        }
    }

    /// The error that ended the log thread.
    pub fn log_failure(&self) -> StorageError {
        self.log.failure()
    }

    /// When the log began its oldest unfinished write. Epoch files count too. `None` while it is idle.
    pub fn writing_since(&self) -> Option<Instant> {
        self.log.writing_since()
    }

    /// How long a write to the log has lately taken, with its fsync. Zero if there was none within `age_max`.
    pub fn sync_time(&self, age_max: Duration) -> Duration {
        self.log.sync_time(age_max)
    }

    /// Queues transactions for [`Disk::submit_queued`].
    pub fn append(&mut self, batch: Batch) {
        self.queued.push(batch);
    }

    /// The number of queued transactions.
    pub fn queued_count(&self) -> usize {
        self.queued.iter().map(Batch::count).sum()
    }

    /// Discards the queued transactions after a failure.
    pub fn discard_queued(&mut self) {
        self.queued.clear();
    }

    /// Passes the queued transactions to the log thread. It drops `permits` once they are written.
    /// [`DiskEvent::Persisted`] follows.
    pub fn submit_queued(&mut self, permits: Vec<impl Send + 'static>) -> Result<(), StorageError> {
        if self.queued.is_empty() {
            return Ok(());
        }
        let bytes = self.queued.iter().map(Batch::payload_bytes).sum();
        self.snapshots.schedule.count_logged(self.queued_count(), bytes);
        let guard = (!permits.is_empty()).then(|| Box::new(permits) as Guard);

        let mut batches = mem::take(&mut self.queued);
        while let Some(at) = batches.iter().position(|batch| self.is_in_later_epoch(batch.first()))
        {
            let first = batches[at].first();
            let up_to_new_epoch = batches.drain(..=at).collect();
            self.extend_history(first, |log| log.append(up_to_new_epoch, None))?;
        }
        self.log.append(batches, guard)
    }

    fn is_in_later_epoch(&self, zxid: Zxid) -> bool {
        self.current_epoch.is_some_and(|current| current < zxid.epoch())
    }

    /// Submits a `write` that takes the history to the epoch of `zxid`, and keeps `currentEpoch` in
    /// step: Apache's server does not start if that is behind the history (ZOOKEEPER-4269). No vote
    /// changes, because the consensus uses the later of the two.
    fn extend_history(
        &mut self,
        zxid: Zxid,
        write: impl FnOnce(&mut LogThread) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        if !self.is_in_later_epoch(zxid) {
            return write(&mut self.log);
        }
        self.current_epoch = Some(zxid.epoch());
        let dir = self.directories.snapshots();
        self.run_after_appends(move || epochs::prepare_current(&dir, zxid.epoch()))?;
        write(&mut self.log)?;
        let dir = self.directories.snapshots();
        self.run_after_appends(move || epochs::commit_current(&dir))
    }

    /// Starts a new log file after the submitted transactions.
    pub fn roll_log(&self) -> Result<(), StorageError> {
        self.log.run(TxnLog::roll)
    }

    /// Sends [`DiskEvent::Written`] once the submitted transactions and jobs are durable.
    pub fn report_when_durable(&self) -> Result<(), StorageError> {
        let notify = self.log.written_notifier();
        self.run_after_appends(move || {
            notify();
            Ok(())
        })
    }

    /// Waits until the submitted transactions and jobs are durable. Returns false after `timeout`.
    pub fn flush_log_within(&self, timeout: Duration) -> Result<bool, StorageError> {
        self.log.flush_within(timeout)
    }

    /// Runs `job` on the log thread, after the submitted transactions. If it fails, the thread ends
    /// without writing later transactions.
    pub fn run_after_appends(
        &self,
        job: impl FnOnce() -> Result<(), StorageError> + Send + 'static,
    ) -> Result<(), StorageError> {
        self.log.run(move |_| job())
    }

    /// Writes `acceptedEpoch` after the submitted transactions. [`DiskEvent::Written`] follows.
    pub fn write_accepted_epoch(&self, epoch: Epoch) -> Result<(), StorageError> {
        let (dir, notify) = (self.directories.snapshots(), self.log.written_notifier());
        self.run_after_appends(move || epochs::write_accepted(&dir, epoch).map(|()| notify()))
    }

    /// Writes `currentEpoch` after the submitted transactions. [`DiskEvent::Written`] follows.
    pub fn write_current_epoch(&mut self, epoch: Epoch) -> Result<(), StorageError> {
        self.current_epoch = Some(epoch);
        let (dir, notify) = (self.directories.snapshots(), self.log.written_notifier());
        self.run_after_appends(move || epochs::write_current(&dir, epoch).map(|()| notify()))
    }
}
