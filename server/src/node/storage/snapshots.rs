//! Decides when to take a snapshot. A thread writes it from a frozen tree, while the tree keeps
//! changing.

use super::Storage;
use crate::ids::Zxid;
use crate::metrics::METRICS;
use crate::node::{NodeError, NodeEvent};
use crate::storage::{SnapshotDir, StorageError};
use crate::tree::FrozenDatabase;
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};
use tracing::{error, info};

/// Counts logged transactions and starts snapshots.
pub(crate) struct Snapshots {
    dir: SnapshotDir,
    /// The maximum number of transactions between snapshots. Source: `SyncRequestProcessor.java`
    /// shouldSnapshot.
    snap_count: u64,
    /// The maximum size of the log between snapshots; 0 for no limit.
    snap_bytes: u64,
    transactions: u64,
    bytes: u64,
    /// The next snapshot is due at this fraction of the limits. It is random, so that members don't
    /// take snapshots at the same time.
    due_fraction: f64,
    is_writing: bool,
    is_requested: bool,
    failed_at: Option<Instant>,
    events: mpsc::Sender<NodeEvent>,
}

impl Snapshots {
    pub(super) fn new(
        dir: SnapshotDir,
        snap_count: u64,
        snap_bytes: u64,
        seed: u64,
        events: mpsc::Sender<NodeEvent>,
    ) -> Self {
        Snapshots {
            dir,
            snap_count,
            snap_bytes,
            transactions: 0,
            bytes: 0,
            due_fraction: due_fraction(seed),
            is_writing: false,
            is_requested: false,
            failed_at: None,
            events,
        }
    }

    /// Makes a snapshot due, unless one is being written or has just failed.
    pub(crate) fn request(&mut self) {
        const RETRY_AFTER: Duration = Duration::from_secs(30);
        let has_failed = self.failed_at.is_some_and(|at| at.elapsed() < RETRY_AFTER);
        self.is_requested = !self.is_writing && !has_failed;
    }

    pub(super) fn count_logged(&mut self, transactions: usize, bytes: usize) {
        self.transactions += transactions as u64;
        self.bytes += bytes as u64;
    }

    #[allow(
        clippy::cast_precision_loss,
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss
    )]
    fn is_due(&self) -> bool {
        let threshold = |limit: u64| (limit as f64 * self.due_fraction) as u64;
        !self.is_writing
            && (self.is_requested
                || self.transactions > threshold(self.snap_count)
                || (self.snap_bytes > 0 && self.bytes > threshold(self.snap_bytes)))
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

    /// Writes a snapshot on a new thread, after a message from `log_flushed`.
    fn start(&mut self, frozen: FrozenDatabase, log_flushed: mpsc::Receiver<()>) {
        let zxid = frozen.last_processed();
        self.is_requested = false;
        self.transactions = 0;
        self.bytes = 0;
        self.due_fraction = due_fraction(zxid.0.unsigned_abs());
        let dir = self.dir.clone();
        let events = self.events.clone();
        let spawned = thread::Builder::new()
            .name("snapshot".into())
            .spawn(move || {
                let result = log_flushed.recv().ok().map(|()| {
                    info!(%zxid, "writing a snapshot");
                    dir.save_if_space_allows(zxid, &frozen).map(|_| zxid)
                });
                let _engine_ended = events.send(NodeEvent::SnapshotDone(result));
            });
        match spawned {
            Ok(_) => self.is_writing = true,
            Err(error) => error!(%error, "can't start a thread for a snapshot"),
        }
    }

    pub(crate) fn finish(&mut self, result: Option<Result<Zxid, StorageError>>) {
        self.is_writing = false;
        match result {
            None => info!("the snapshot was cancelled, because a write to the log failed"),
            Some(Ok(zxid)) => info!(%zxid, "snapshot written"),
            Some(Err(error)) => {
                self.failed_at = Some(Instant::now());
                METRICS.snapshot_error_count.add(1);
                error!(%error, "can't write a snapshot; the log still has all transactions")
            }
        }
    }
}

/// A hash of `seed` between 0.5 and 1. Source: `SyncRequestProcessor.java` resetSnapshotStats.
#[allow(clippy::cast_precision_loss)]
fn due_fraction(seed: u64) -> f64 {
    let mixed = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 11;
    0.5 + mixed as f64 / (1_u64 << 53) as f64 / 2.0
}

impl Storage {
    /// Call this only while serving. Then the tree has only committed transactions, so no later
    /// leader truncates what is in a snapshot.
    pub(crate) fn start_snapshot_if_due(&mut self) -> Result<(), NodeError> {
        if !self.snapshots.is_due() {
            return Ok(());
        }
        self.log.roll()?;
        let frozen = self.service.database.read().freeze();
        // The log thread also stores configurations. A crash must not leave a snapshot with a
        // reconfiguration whose files are missing.
        self.snapshots.start(frozen, self.log.start_flush()?);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshots_are_due_at_half_the_limits_or_later_depending_on_the_seed() {
        let fractions = (0..1_000).map(due_fraction).collect::<Vec<_>>();
        assert!(fractions.iter().all(|it| (0.5..1.0).contains(it)));
        assert!(fractions.iter().any(|it| *it < 0.6));
        assert!(fractions.iter().any(|it| *it > 0.9));
    }
}
