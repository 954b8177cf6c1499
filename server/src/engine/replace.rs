//! Replaces this server's data: by a truncation, by the leader's snapshot, or by an administrator's.

use super::EngineError;
use super::consensus::Mode;
use super::lifecycle::State;
use super::maintenance::RestoreRequest;
use super::run_loop::{Engine, FollowUp, HEARTBEAT};
use super::standalone::Standalone;
use crate::admin::maintenance::RestoreError;
use crate::peers::LeaderSnapshot;
use crate::status::SharedStatus;
use std::sync::mpsc;
use std::thread;
use std::time::Instant;
use tracing::{info, warn};
use zk_protocol::ids::Zxid;
use zk_storage::{StorageError, Truncation};
use zk_tree::Database;
use zk_zab::{Input, Zab};

/// Whether the tree in memory is this server's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TreeState {
    Loaded,
    /// It was freed for the leader's snapshot. The disk still has it.
    Released,
    /// As `Released`, and the consensus treats the disk as empty until that snapshot is installed.
    HistoryDiscarded,
}

impl Engine {
    /// Removes the logged transactions after `to`, which the leader does not have. With `reload`,
    /// also reads the tree from the disk again. If the disk has no usable history afterwards, frees
    /// the tree and tells the consensus.
    pub(super) fn truncate(&mut self, to: Zxid, reload: bool) -> Result<(), EngineError> {
        self.flush()?;
        warn!(%to, reload, "truncating the log: the leader does not have the later transactions");
        let disk = &mut self.disk;
        let truncation = run_with_heartbeat(&self.status, || disk.truncate(to))?;
        if let Truncation::HistoryUnusable = truncation {
            self.drop_tree();
            self.tree = TreeState::HistoryDiscarded;
            self.follow_up = Some(FollowUp::Step(Input::HistoryUnusable));
            return Ok(());
        }
        // Otherwise a freed tree stays freed: the disk has transactions that are delivered next.
        if reload {
            self.drop_tree();
            let disk = &self.disk;
            let database = run_with_heartbeat(&self.status, || disk.read_tree())?;
            if database.last_processed() > to {
                return Err(EngineError::TruncationFailed { to, at: database.last_processed() });
            }
            self.set_tree(database);
        }
        self.follow_up = Some(FollowUp::Step(Input::Truncated));
        Ok(())
    }

    /// Frees this member's tree while the leader's snapshot arrives, so that memory holds only one
    /// of them. If the snapshot does not arrive, the member reads its own tree from the disk again.
    pub(super) fn release_tree(&mut self) -> Result<(), EngineError> {
        if self.state.is_synchronised() {
            let reason = "the leader sent a snapshot, but this member is already synchronised";
            return self.step(Input::StepDown { reason });
        }
        self.flush()?;
        self.drop_tree();
        Ok(())
    }

    /// Replaces the tree and the data on disk with the snapshot that the leader has sent. Messages
    /// to other members wait until the snapshot is durable.
    pub(super) fn install_snapshot(&mut self, zxid: Zxid) -> Result<(), EngineError> {
        self.flush()?;
        let received = self.mode.learner_mut().and_then(|learner| learner.received_snapshot.take());
        let snapshot = received.ok_or(EngineError::MissingSnapshot { zxid })?;
        let LeaderSnapshot { database, file, .. } = snapshot;
        info!(%zxid, nodes = database.tree.node_count(), "installing the leader's snapshot");
        let was_damaged = self.disk.damage().is_some();
        let epoch = self.mode.zab().map(Zab::accepted_epoch).unwrap_or_default();
        self.disk.install_snapshot(zxid, epoch, file)?;
        self.delayed_messages.add_pending_file();
        self.digests.record_installed_snapshot();
        self.set_tree(*database);
        if was_damaged {
            self.report_damage();
        }
        Ok(())
    }

    /// Replaces the tree of a standalone server. The new tree gets a zxid after all logged ones. So
    /// neither clients nor a later start take earlier transactions for its history. Java restores
    /// only the tree in memory, and a restart reverts that.
    pub(super) fn restore(&mut self, request: RestoreRequest) -> Result<(), EngineError> {
        let RestoreRequest { mut database, result } = request;
        let Mode::Standalone(alone) = &self.mode else {
            let _receiver_dropped = result.send(Err(RestoreError::InEnsemble));
            return Ok(());
        };
        if !matches!(self.state, State::Serving(_)) {
            let _receiver_dropped = result.send(Err(RestoreError::Failed));
            return Ok(());
        }
        let zxid = alone.last_proposed().max(database.last_processed()).next();
        warn!(%zxid, nodes = database.tree.node_count(), "replacing all data with a snapshot");
        self.end_role()?;
        database.set_last_processed(zxid);
        let (disk, tree) = (&mut self.disk, database.freeze());
        run_with_heartbeat(&self.status, move || disk.restore(&tree))?;
        self.set_tree(*database);
        self.mode = Mode::Standalone(Standalone::new(zxid));
        self.start()?;
        let _receiver_dropped = result.send(Ok(zxid));
        Ok(())
    }

    /// Frees the tree before another one is read, because there may not be enough memory for both.
    pub(super) fn drop_tree(&mut self) {
        self.give_up_hold("this member replaces its tree");
        self.assert_no_sessions();
        // The next tree has these transactions, unless they are lost.
        self.writes.deliveries.clear();

        self.disk.cancel_snapshots();
        let last = self.frontend.replica.read().last_processed();
        let mut empty = Database::new();
        // Keep a negative zxid: it marks a disk without a usable history.
        empty.set_last_processed(last.min(Zxid::ZERO));
        self.frontend.replica.replace(empty);
        if self.tree == TreeState::Loaded {
            self.tree = TreeState::Released;
        }
    }

    pub(super) fn set_tree(&mut self, database: Database) {
        self.assert_no_sessions();
        self.frontend.replica.replace(database);
        self.tree = TreeState::Loaded;
    }

    /// Fails if the tree was freed, so that the engine reads the disk again.
    pub(super) fn require_tree(&self) -> Result<(), EngineError> {
        if self.tree != TreeState::Loaded {
            return Err(EngineError::ReloadDisk(
                "the leader's snapshot did not arrive, and this member has already freed its own tree",
            ));
        }
        Ok(())
    }
}

/// Runs `work` on its own thread and waits for it, updating the heartbeat. Reading or writing a
/// large tree can take minutes, and `/live` must fail only for a hanging engine, not for a slow
/// disk.
pub(super) fn run_with_heartbeat<T: Send>(
    status: &SharedStatus,
    work: impl FnOnce() -> Result<T, StorageError> + Send,
) -> Result<T, EngineError> {
    thread::scope(|scope| {
        let (done, result) = mpsc::channel();
        thread::Builder::new()
            .name("disk".into())
            .spawn_scoped(scope, move || {
                // The receiver waits below.
                let _ = done.send(work());
            })
            .map_err(|source| EngineError::System {
                operation: "start a thread for the disk",
                source,
            })?;
        loop {
            match result.recv_timeout(HEARTBEAT) {
                Ok(result) => return Ok(result?),
                Err(mpsc::RecvTimeoutError::Timeout) => {
                    status.set_heartbeat(Instant::now());
                }
                // The thread has panicked; the scope will panic too.
                Err(mpsc::RecvTimeoutError::Disconnected) => {
                    return Err(EngineError::EngineStopped);
                }
            }
        }
    })
}
