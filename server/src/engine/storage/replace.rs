//! Replaces the tree or the end of the log: by a truncation, by a snapshot, or by the content of
//! the disk. Replace nothing while the server serves.

use super::disk::run_with_heartbeat;
use super::{Storage, start_log_thread};
use crate::engine::EngineError;
use crate::net::peer::LeaderSnapshot;
use tracing::{info, warn};
use zk_protocol::ids::Zxid;
use zk_storage::{Damage, EpochFiles, StorageError};
use zk_tree::Database;
use zk_zab::DurableState;

/// The result of [`Storage::truncate`].
pub(crate) enum Truncation {
    Done,
    /// The member needs a snapshot from the leader.
    HistoryUnusable,
}

impl Storage {
    /// Fails if the tree was freed, so that the engine reads the disk again.
    pub(crate) fn fail_if_tree_released(&self) -> Result<(), EngineError> {
        if self.tree_released {
            return Err(EngineError::ReloadDisk(
                "the leader's snapshot did not arrive, and this member has already freed its own tree",
            ));
        }
        Ok(())
    }

    pub(crate) fn counts_as_empty(&self) -> bool {
        self.counts_as_empty
    }

    /// Frees the tree before another one is read, because there may not be enough memory for both.
    pub(crate) fn drop_tree(&mut self) {
        self.snapshots.cancel_running();
        let last = self.service.database.read().last_processed();
        let mut empty = Database::new();
        // Keep a negative zxid: it marks a disk without a usable history.
        empty.set_last_processed(last.min(Zxid::ZERO));
        self.service.replace_database(empty);
        self.tree_released = true;
    }

    pub(crate) fn truncate(&mut self, to: Zxid, reload: bool) -> Result<Truncation, EngineError> {
        warn!(%to, reload, "truncating the log: the leader does not have the later transactions");
        let (snapshots, log) = (&self.snapshots, &mut self.log);
        let truncated = run_with_heartbeat(&self.service, || {
            snapshots.prepare_truncation(to)?;
            log.truncate(to)
        });
        match truncated {
            Ok(()) => {}
            Err(EngineError::Storage(problem))
                if problem.is_damage() || matches!(problem, StorageError::CantTruncate { .. }) =>
            {
                warn!(%to, %problem, "can't truncate the log; requesting a snapshot from the leader");
                if problem.is_damage() {
                    self.damage = Some(Damage::new(problem, to));
                }
                self.counts_as_empty = true;
                return Ok(Truncation::HistoryUnusable);
            }
            Err(error) => return Err(error),
        }
        // Otherwise a freed tree stays freed: the disk has transactions that are delivered next.
        if reload {
            self.drop_tree();
            let recovered = run_with_heartbeat(&self.service, || self.disk.recover())?;
            let database = recovered.ensure_undamaged()?.database;
            if database.last_processed() > to {
                return Err(EngineError::TruncationFailed { to, at: database.last_processed() });
            }
            self.service.replace_database(database);
            self.tree_released = false;
        }
        Ok(Truncation::Done)
    }

    pub(crate) fn install_snapshot(
        &mut self,
        zxid: Zxid,
        snapshot: LeaderSnapshot,
    ) -> Result<(), EngineError> {
        let LeaderSnapshot { database, file, .. } = snapshot;
        info!(%zxid, nodes = database.tree.node_count(), "installing the leader's snapshot");
        let damaged = self.damage.as_ref().map(|_| self.disk.shared_directories());
        self.log.install(zxid, file, self.snapshots.dir(), damaged)?;
        self.held_messages.note_file_pending();
        self.service.replace_database(*database);
        self.tree_released = false;
        self.counts_as_empty = false;
        if self.damage.take().is_some() {
            self.report_damage();
        }
        Ok(())
    }

    /// Replaces the tree by `database`, whose zxid is after all logged ones; durable on return.
    pub(crate) fn restore(&mut self, database: Database) -> Result<(), EngineError> {
        let (zxid, tree) = (database.last_processed(), database.freeze());
        let (snapshots, log) = (&self.snapshots, &mut self.log);
        run_with_heartbeat(&self.service, || {
            log.flush()?;
            snapshots.dir().mark_gap(zxid)?;
            snapshots.write_now(zxid, &tree)?;
            log.continue_after_snapshot(zxid)
        })?;
        self.service.replace_database(database);
        Ok(())
    }

    /// Reads the tree from the disk and starts a new log thread. Returns the last logged zxid and,
    /// on a member of an ensemble, the state from which the consensus starts.
    pub(crate) fn reload(
        &mut self,
    ) -> Result<(Zxid, Option<(DurableState, EpochFiles)>), EngineError> {
        // The log thread may still be writing transactions that were appended before the failure.
        self.log.stop();
        self.drop_tree();
        let opened = run_with_heartbeat(&self.service, || self.disk.open())?;
        self.log = start_log_thread(opened.log, &self.events, self.log.generation() + 1)?;
        self.service.replace_database(opened.database);
        self.tree_released = false;
        self.counts_as_empty = false;
        self.damage = opened.damage;
        Ok((opened.last_logged, opened.durable))
    }
}
