//! Replaces the end of the history: by a truncation, or by a snapshot. Replace nothing while the
//! server serves.

use super::Disk;
use crate::recovery::quarantine::quarantine_files;
use crate::{Damage, StorageError, UnpublishedSnapshot};
use std::sync::Arc;
use tracing::warn;
use zk_protocol::ids::Zxid;
use zk_tree::FrozenDatabase;

/// The result of [`Disk::truncate`].
pub enum Truncation {
    /// The history ends at the position.
    Done,
    /// The member needs a snapshot from the leader.
    HistoryUnusable,
}

impl Disk {
    /// Deletes all transactions after `to`, and the snapshots that have any of them.
    pub fn truncate(&mut self, to: Zxid) -> Result<Truncation, StorageError> {
        let prepared = self.snapshots.dir.prepare_truncation(to);
        match prepared.and_then(|()| self.log.replace_end(move |log| log.truncate(to).map(drop))) {
            Ok(()) => Ok(Truncation::Done),
            Err(problem)
                if problem.is_damage() || matches!(problem, StorageError::CantTruncate { .. }) =>
            {
                warn!(%to, %problem, "can't truncate the log; requesting a snapshot from the leader");
                if problem.is_damage() {
                    self.damage = Some(Damage::new(problem, to));
                }
                Ok(Truncation::HistoryUnusable)
            }
            Err(error) => Err(error),
        }
    }

    /// Installs the leader's snapshot on the log thread. Transactions after the snapshot were never
    /// committed, and are deleted once it is in place. The old files of a damaged disk are
    /// quarantined. [`super::DiskEvent::Written`] follows.
    pub fn install_snapshot(
        &mut self,
        zxid: Zxid,
        snapshot: UnpublishedSnapshot,
    ) -> Result<(), StorageError> {
        let damaged = self.damage.as_ref().map(|_| Arc::clone(&self.directories));
        let (snapshots, notify) = (self.snapshots.dir.clone(), self.log.written_notifier());
        self.log.start_replacing_end(move |log| {
            snapshots.mark_gap(zxid)?;
            snapshot.publish()?;
            if let Some(directories) = damaged {
                quarantine_files(&directories, zxid)?;
            }
            if log.last_durable() > zxid {
                log.truncate(zxid)?;
            }
            log.continue_after_snapshot(zxid)?;
            snapshots.delete_newer(zxid)?;
            notify();
            Ok(())
        })?;
        self.damage = None;
        Ok(())
    }

    /// Continues the history with `tree`, whose zxid is after all logged ones.
    pub fn restore(&mut self, tree: &FrozenDatabase) -> Result<(), StorageError> {
        let zxid = tree.last_processed();
        self.log.flush()?;
        self.snapshots.dir.mark_gap(zxid)?;
        self.snapshots.dir.save(zxid, tree)?;
        self.log.replace_end(move |log| log.continue_after_snapshot(zxid))
    }
}
