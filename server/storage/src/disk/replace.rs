//! Replaces the end of the history: by a truncation, or by a snapshot. Replace nothing while the
//! server serves.

use super::Disk;
use crate::files;
use crate::files::quarantine::{add_to_quarantine, link_into_quarantine};
use crate::recovery::adoption;
use crate::recovery::quarantine::{link_newest_history, list_history_except, quarantine_files};
use crate::{Damage, StorageError, TxnLog, UnpublishedSnapshot};
use std::mem;
use std::sync::Arc;
use tracing::{info, warn};
use zk_protocol::ids::{Epoch, Zxid};
use zk_tree::FrozenDatabase;
use zk_zab::FORGOTTEN_EPOCHS_MAX;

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
        let history = self.directories.lock_history();
        let prepared = self.snapshots.dir.prepare_truncation(to);
        // The log thread may need the lock for an earlier job.
        drop(history);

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
    /// `epoch` is the leader's.
    pub fn install_snapshot(
        &mut self,
        zxid: Zxid,
        epoch: Epoch,
        snapshot: UnpublishedSnapshot,
    ) -> Result<(), StorageError> {
        let is_damaged = self.damage.take().is_some();
        let is_wanted = mem::take(&mut self.is_adopted) | mem::take(&mut self.is_tree_wrong);
        let directories = Arc::clone(&self.directories);
        let (snapshots, notify) = (self.snapshots.dir.clone(), self.log.written_notifier());
        let install = move |log: &mut TxnLog| {
            let _history = directories.lock_history();
            snapshots.mark_gap(zxid)?;
            if is_wanted {
                // A snapshot of the old tree can have the same name.
                snapshots.wait_for_writer();
                link_into_quarantine(snapshot.path());
            }

            let end = log.last_durable();
            // A leader skips epochs if an empty disk has voted, and so does a restore. It counts from its
            // own epoch, which may be lower than ours.
            let may_be_lost =
                end > Zxid::ZERO && epoch.0 > end.epoch().0 + FORGOTTEN_EPOCHS_MAX / 2;
            if may_be_lost && end <= zxid && !is_damaged && !is_wanted {
                link_newest_history(&directories)?;
                warn!(
                    %end,
                    "the leader's history may lack transactions of this member; version-2/damaged keeps this member's newest snapshot and logs"
                );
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
            snapshots.quarantine_newer(zxid)?;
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::open::lock_directories;
    use crate::files::quarantine::QUARANTINE_DIR;
    use crate::retention::{DiskStatus, MonitoredMember, WantedFiles};
    use crate::snapshot::list_snapshots;
    use crate::{DiskEvent, SnapshotOptions, save_snapshot};
    use std::cell::Cell;
    use std::sync::mpsc;
    use std::time::{Duration, Instant};
    use zk_config::{PurgeConfig, ServerConfig};
    use zk_tree::Database;

    /// Stalls its monitor between the decision to delete files and the deletion.
    struct StallingMember {
        since: Instant,
        purge: PurgeConfig,
        questions: Cell<u32>,
        has_decided: mpsc::Sender<()>,
        is_installed: mpsc::Receiver<()>,
    }

    impl MonitoredMember for StallingMember {
        fn serving_since(&self) -> Option<Instant> {
            Some(self.since)
        }
        fn freeze_if_changed(&self, _: Zxid) -> Option<FrozenDatabase> {
            None
        }
        fn archived(&self) -> Option<Zxid> {
            None
        }
        /// The monitor asks once for its plan, and again directly before it deletes.
        fn syncing_from(&self) -> Option<Zxid> {
            if self.questions.replace(self.questions.get() + 1) == 1 {
                self.has_decided.send(()).unwrap();
                let _installed_or_waiting = self.is_installed.recv_timeout(Duration::from_secs(1));
            }
            None
        }
        fn purge_config(&self) -> PurgeConfig {
            self.purge.clone()
        }
        fn publish(&self, _: DiskStatus) {}
        fn report(&self, _: bool, _: WantedFiles) -> bool {
            false
        }
    }

    fn tree_at(zxid: i64) -> FrozenDatabase {
        let mut database = Database::new();
        database.set_last_processed(Zxid(zxid));
        database.freeze()
    }

    #[test]
    fn a_leaders_snapshot_waits_for_a_deletion_that_has_begun() {
        let temp = tempfile::tempdir().unwrap();
        let mut config = ServerConfig::without_file(&[]).unwrap();
        (config.data_dir, config.data_log_dir) = (temp.path().into(), temp.path().into());
        config.purge.purge_interval = Duration::from_secs(1);
        config.purge.retain_hours = 0;
        config.storage.reserve_bytes_max = 0;
        let dir = lock_directories(&config).unwrap().snapshots();
        for zxid in 1..=5 {
            save_snapshot(&dir, Zxid(zxid), &tree_at(zxid), SnapshotOptions::default()).unwrap();
        }

        let (installed, is_installed) = mpsc::channel();
        let (written, is_written) = mpsc::channel();
        let sink = move |event| {
            if matches!(event, DiskEvent::Written { .. }) {
                let _monitor_has_ended = installed.send(());
                written.send(()).unwrap();
            }
        };
        let (mut disk, _) = Disk::open(&config, Arc::new(sink)).unwrap();
        let (has_decided, decision) = mpsc::channel();
        let member = StallingMember {
            since: Instant::now(),
            purge: config.purge.clone(),
            questions: Cell::new(0),
            has_decided,
            is_installed,
        };
        disk.start_monitor(Box::new(member)).unwrap();
        decision.recv().unwrap();

        let (tree, mut file) = (tree_at(9), disk.snapshot_dir().create(Zxid(9)).unwrap());
        tree.write_snapshot(&mut file).unwrap();
        disk.distrust_tree();
        disk.install_snapshot(Zxid(9), Epoch(0), file.complete(tree.digest()).unwrap()).unwrap();
        is_written.recv().unwrap();

        let kept_aside = list_snapshots(&dir.join(QUARANTINE_DIR)).unwrap();
        assert_eq!(Vec::from_iter(kept_aside.iter().map(|file| file.zxid.0)), [5, 4, 3]);
    }
}
