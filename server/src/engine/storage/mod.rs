//! This server's disk: the log, snapshots, transfers to learners, damage and free space.
//!
//! [`Storage`] never steps the consensus. It returns the result of an operation, or one of its
//! threads sends the result as a [`EngineEvent`].

mod damage;
mod disk;
mod disk_check;
pub(super) mod disk_monitor;
mod full_disk;
mod held;
mod log_thread;
mod low_disks;
mod replace;
mod snapshot_schedule;
mod snapshots;
mod transfers;

pub(super) use disk::{Disk, HEARTBEAT, OpenDisk};
pub(super) use log_thread::LogThread;
pub(super) use replace::Truncation;
pub(super) use snapshots::LOG_TIMEOUT;
#[cfg(test)]
pub(super) use transfers::write_snapshot;

use super::measurements::count_logged;
use super::{EngineError, EngineEvent};
use crate::net::peer::ReadAheadPermit;
use full_disk::FullDiskBackoff;
use held::HeldMessages;
use low_disks::LowDisks;
use snapshot_schedule::SnapshotSchedule;
use snapshots::Snapshots;
use std::mem;
use std::sync::{Arc, mpsc};
use std::time::Instant;
use transfers::LogSource;
use zk_config::ServerConfig;
use zk_frontend::Service;
use zk_protocol::ids::Zxid;
use zk_storage::{Damage, StorageError, TxnLog};
use zk_zab::Batch;

/// This server's files, and how they differ from the state in memory.
pub(super) struct Storage {
    service: Arc<Service>,
    events: mpsc::Sender<EngineEvent>,
    disk: Disk,
    pub(super) log: LogThread,
    log_source: LogSource,
    pub(super) snapshots: Snapshots,
    full_disk_backoff: FullDiskBackoff,
    pub(super) low_disks: LowDisks,
    /// Why the disk may lack acknowledged transactions. Cleared when a leader's snapshot is
    /// installed, or when an administrator accepts the loss.
    damage: Option<Damage>,
    /// Transactions that are not passed to the log thread yet.
    to_log: Vec<Batch>,
    pub(super) held_messages: HeldMessages,
    /// The tree in memory was freed before a leader's snapshot was installed. The disk still has
    /// it.
    tree_released: bool,
    /// The consensus treats the disk as empty until it installs the leader's snapshot, although the
    /// disk has data.
    counts_as_empty: bool,
}

impl Storage {
    /// Starts the log thread. `seed` determines when the first snapshot is due.
    pub(super) fn start(
        config: &ServerConfig,
        disk: Disk,
        log: TxnLog,
        damage: Option<Damage>,
        seed: u64,
        service: Arc<Service>,
        events: mpsc::Sender<EngineEvent>,
    ) -> Result<Self, EngineError> {
        let config = &config.storage;
        Ok(Storage {
            log: start_log_thread(log, &events, 0)?,
            log_source: LogSource::new(disk.directories().logs(), config.snapshot_size_factor),
            snapshots: Snapshots::new(
                disk.snapshots(),
                SnapshotSchedule::new(config.snap_count, config.snap_size_limit_bytes, seed),
                events.clone(),
            ),
            service,
            events,
            disk,
            full_disk_backoff: FullDiskBackoff::new(),
            low_disks: LowDisks::default(),
            damage,
            to_log: Vec::new(),
            held_messages: HeldMessages::default(),
            tree_released: false,
            counts_as_empty: false,
        })
    }

    /// Queues transactions for [`Storage::submit_appends`] or [`Storage::write_if_idle`].
    pub(super) fn append(&mut self, batch: Batch) {
        self.to_log.push(batch);
    }

    /// Passes the queued transactions to the log thread, which releases `read_ahead` once they are
    /// written.
    pub(super) fn submit_appends(
        &mut self,
        read_ahead: Vec<ReadAheadPermit>,
    ) -> Result<(), StorageError> {
        if self.to_log.is_empty() {
            return Ok(());
        }
        self.count_logged();
        self.log.append(mem::take(&mut self.to_log), read_ahead)
    }

    /// The number of queued transactions, and their bytes.
    fn queued_size(&self) -> (usize, usize) {
        let count = self.to_log.iter().map(Batch::count).sum();
        (count, self.to_log.iter().map(Batch::payload_bytes).sum())
    }

    fn count_logged(&mut self) {
        let (count, bytes) = self.queued_size();
        self.snapshots.schedule.count_logged(count, bytes);
        count_logged(&self.service, count);
    }

    pub(super) fn has_few_appends(&self) -> bool {
        /// With more transactions, further ones are likely to arrive during the write.
        const ENTRIES_MAX: usize = 4;
        const BYTES_MAX: usize = 64 << 10;
        let (count, bytes) = self.queued_size();
        (1..=ENTRIES_MAX).contains(&count) && bytes <= BYTES_MAX
    }

    /// Writes the queued transactions on this thread, if the log thread is idle. Returns how far
    /// the log is durable, and when the write began.
    pub(super) fn write_if_idle(&mut self) -> Result<Option<(Zxid, Instant)>, StorageError> {
        let Some(mut log) = self.log.lock_if_idle() else {
            return Ok(None);
        };
        for (zxid, payload) in self.to_log.iter().flat_map(Batch::payloads) {
            log.append(zxid, payload)?;
        }
        let begun = Instant::now();
        self.service.set_writing_log(true);
        let written = log.commit();
        self.service.set_writing_log(false);
        written?;
        let zxid = log.last_durable();
        drop(log);
        self.count_logged();
        self.to_log.clear();
        Ok(Some((zxid, begun)))
    }

    /// Writes a file on the log thread, after all earlier appends. Later messages are held until it
    /// is durable.
    pub(super) fn write_before_messages(
        &mut self,
        write: impl FnOnce() -> Result<(), StorageError> + Send + 'static,
    ) -> Result<(), EngineError> {
        self.held_messages.note_file_pending();
        Ok(self.log.write_and_notify(write)?)
    }

    /// Discards the queued transactions and held messages after a failure of the disk.
    pub(super) fn discard_unwritten(&mut self) {
        self.to_log.clear();
        self.held_messages = HeldMessages::default();
    }
}

fn start_log_thread(
    log: TxnLog,
    events: &mpsc::Sender<EngineEvent>,
    generation: u64,
) -> Result<LogThread, EngineError> {
    LogThread::start(log, events.clone(), generation)
        .map_err(|source| EngineError::System { operation: "start the log's thread", source })
}
