//! Replaces the end of the history: by a truncation, or by a snapshot. Replace nothing while the
//! server serves.

use super::Disk;
use crate::files;
use crate::recovery::adoption;
use crate::recovery::quarantine::{
    add_to_quarantine, link_into_quarantine, list_history_except, quarantine_files,
};
use crate::{Damage, StorageError, TxnLog, UnpublishedSnapshot};
use std::mem;
use std::sync::Arc;
use tracing::{info, warn};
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

    /// Whether the next leader must send its snapshot, because this disk's tree is adopted or wrong.
    /// The history is complete, so the member votes with it.
    /// An adopted tree that `is_verified` needs no snapshot.
    pub fn wants_snapshot(&self, is_verified: bool) -> bool {
        self.is_tree_wrong || (self.is_adopted && !is_verified)
    }

    /// Sets [`Disk::wants_snapshot`] for this process, until a snapshot arrives.
    pub fn distrust_tree(&mut self) {
        self.is_tree_wrong = true;
    }

    /// Keeps any adopted files for good, because this server serves with them.
    pub fn end_adoption(&mut self) -> Result<(), StorageError> {
        if !mem::take(&mut self.is_adopted) {
            return Ok(());
        }
        let marker = adoption::marker_path(&self.directories);
        self.run_after_appends(move || files::remove(&marker).map(drop))
    }

    /// Installs the leader's snapshot on the log thread. Transactions after the snapshot were never
    /// committed, and are deleted once it is in place. The old files are quarantined if the disk is
    /// damaged or [wants the snapshot](Disk::wants_snapshot). [`super::DiskEvent::Written`] follows.
    pub fn install_snapshot(
        &mut self,
        zxid: Zxid,
        snapshot: UnpublishedSnapshot,
    ) -> Result<(), StorageError> {
        let is_damaged = self.damage.take().is_some();
        let is_wanted = mem::take(&mut self.is_adopted) | mem::take(&mut self.is_tree_wrong);
        let directories = Arc::clone(&self.directories);
        let (snapshots, notify) = (self.snapshots.dir.clone(), self.log.written_notifier());
        let install = move |log: &mut TxnLog| {
            snapshots.mark_gap(zxid)?;
            if is_wanted {
                // A snapshot of the old tree can have the same name.
                snapshots.wait_for_writer();
                link_into_quarantine(snapshot.path());
            }
            let installed = snapshot.publish()?;
            if is_damaged {
                quarantine_files(&directories, &installed)?;
            }
            if log.last_durable() > zxid {
                log.truncate(zxid)?;
            }
            log.continue_after_snapshot(zxid)?;
            if is_wanted {
                // Only now: after a crash at any step, the history is complete and the member votes.
                add_to_quarantine(&list_history_except(&directories, &installed)?)?;
                files::remove(&adoption::marker_path(&directories))?;
                info!(
                    "the leader's snapshot has replaced this member's files; the old ones are in version-2/damaged, and you may delete them"
                );
            }
            snapshots.delete_newer(zxid)?;
            notify();
            Ok(())
        };
        self.extend_history(zxid, |log| log.start_replacing_end(install))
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
