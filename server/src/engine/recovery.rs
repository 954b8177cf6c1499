//! Recovers from a full or damaged disk, and replaces this server's data by a truncation or a
//! snapshot.
//!
//! On a full disk, the member discards what it could not write, stops serving and voting, and waits
//! for free space. Then it reads its disk again and rejoins the ensemble as after a restart, with
//! only what is durable. So a member with a full disk neither leads nor acknowledges anything, and
//! never votes with transactions that are only in memory. It resumes without a restart.
//!
//! A member also rejoins like this, without the wait, whenever its state in memory is no longer
//! usable: see [`EngineError::ReloadDisk`].

use super::consensus::Mode;
use super::maintenance::RestoreRequest;
use super::standalone::Standalone;
use super::storage::{HEARTBEAT, Truncation};
use super::{EngineError, EngineEvent};
use crate::admin::maintenance::RestoreError;
use crate::engine::run_loop::Engine;
use std::sync::mpsc;
use std::time::{Duration, Instant};
use tracing::{error, info, warn};
use zk_metrics::METRICS;
use zk_protocol::ids::Zxid;
use zk_storage::StorageError;
use zk_zab::{Input, Zab};

/// How often a standalone server checks whether the loss was accepted.
const LOSS_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Why a wait ended.
#[derive(PartialEq, Eq)]
pub(super) enum WaitResult {
    /// The member continues.
    Resume,
    /// The member was asked to shut down.
    Shutdown,
}

impl Engine {
    /// Recovers from the error that ended the run loop. Returns the error if that is not possible.
    pub(super) fn recover(
        &mut self,
        mut error: EngineError,
        events: &mpsc::Receiver<EngineEvent>,
    ) -> Result<WaitResult, EngineError> {
        if let EngineError::Storage(_) = error {
            METRICS.unrecoverable_error_count.add(1);
        }
        let reason = match &error {
            EngineError::ReloadDisk(reason) => Some((*reason).to_owned()),
            EngineError::Storage(problem) if problem.is_damage() => Some(problem.to_string()),
            _ => None,
        };
        if let Some(reason) = reason {
            match self.rejoin_from_disk(&reason) {
                Ok(()) => return Ok(WaitResult::Resume),
                Err(next) => error = next,
            }
        }
        match error {
            EngineError::Storage(problem) if problem.is_disk_full() => {
                self.wait_for_disk_space(problem, events)
            }
            error => Err(error),
        }
    }

    /// Stops serving and voting, waits for free disk space, and rejoins from disk.
    fn wait_for_disk_space(
        &mut self,
        mut problem: StorageError,
        events: &mpsc::Receiver<EngineEvent>,
    ) -> Result<WaitResult, EngineError> {
        error!(
            %problem,
            "the disk is full: this member stops serving and voting until there is free disk space; no acknowledged write is lost"
        );
        self.stop_participating(format!("the disk is full: {problem}"));
        let mut pause = self.storage.purge_full_disk(&problem);
        loop {
            if self.discard_events_for(pause, events) == WaitResult::Shutdown {
                return Ok(WaitResult::Shutdown);
            }
            if !self.storage.has_free_space(&problem)? {
                continue;
            }
            match self.reload_disk() {
                Ok(()) => {
                    info!("the disk has free space again: resuming");
                    self.storage.note_resumed();
                    return Ok(WaitResult::Resume);
                }
                Err(EngineError::Storage(next)) if next.is_disk_full() => {
                    problem = next;
                    warn!(%problem, "the disk is full again");
                    pause = self.storage.purge_full_disk(&problem);
                }
                Err(other) => return Err(other),
            }
        }
    }

    /// Discards the state in memory, reads the disk and starts an election, as after a restart.
    fn rejoin_from_disk(&mut self, reason: &str) -> Result<(), EngineError> {
        warn!(reason, "reading the disk again, as after a restart");
        self.stop_participating("the member is reading its disk again".to_owned());
        self.reload_disk()
    }

    /// Stops serving clients and members, and discards all unfinished work.
    fn stop_participating(&mut self, fault: String) {
        self.serving = false;
        self.measurements.note_not_serving();
        self.service.stop_serving();
        if let Some(peers) = self.mode.peers() {
            peers.learners.set_leading(false);
            peers.election.discard_notifications();
        }
        if let Some(member) = self.mode.member_mut() {
            member.link = None;
            member.received_snapshot = None;
            member.read_ahead.clear();
            member.read_only.cancel_timer();
        }
        self.writes.deliveries.clear();
        self.storage.discard_unwritten();
        self.outputs.clear();
        self.discard_requests();
        let mut status = self.service.status.write();
        status.fault = Some(fault);
        status.state = zk_frontend::MemberState::Looking;
        status.leader_id = None;
        status.learners.clear();
    }

    /// Waits for `pause`. Discards the events of clients and other members: they are meant for a
    /// member that participates.
    fn discard_events_for(
        &mut self,
        pause: Duration,
        events: &mpsc::Receiver<EngineEvent>,
    ) -> WaitResult {
        let until = Instant::now() + pause;
        loop {
            self.service.status.write().heartbeat = Instant::now();
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return WaitResult::Resume;
            }
            match events.recv_timeout(left.min(HEARTBEAT)) {
                Ok(EngineEvent::Shutdown) | Err(mpsc::RecvTimeoutError::Disconnected) => {
                    return WaitResult::Shutdown;
                }
                Ok(EngineEvent::SnapshotDone(result)) => self.storage.snapshots.finish(result),
                Ok(_) | Err(mpsc::RecvTimeoutError::Timeout) => {}
            }
        }
    }

    /// Replaces the state in memory by the content of the disk, as at the start of the process.
    pub(super) fn reload_disk(&mut self) -> Result<(), EngineError> {
        let (last_logged, durable) = self.storage.reload()?;
        let now = self.clock.now();
        match &mut self.mode {
            Mode::Standalone(standalone) => *standalone = Standalone::new(last_logged),
            Mode::Member(member) => {
                let Some((durable, epochs)) = durable else {
                    return Err(EngineError::EngineStopped);
                };
                member.peers.epochs = epochs;
                let mut settings = member.zab.settings();
                // The consensus may have dropped a configuration for a snapshot that then failed.
                let proposed = member.peers.proposed().into_iter();
                let proposed = proposed.chain(settings.proposed_config);
                settings.proposed_config = proposed.max_by_key(|config| config.version);
                self.outputs.extend(member.peers.missed_outputs(&settings));
                member.zab = Zab::new(settings, durable, now, &mut self.outputs);
            }
        }
        self.storage.report_damage();
        self.status_is_stale = true;
        Ok(())
    }

    /// Keeps a damaged standalone server from serving until an administrator accepts the loss.
    /// Returns at once for an undamaged disk and for a member of an ensemble, which a leader can
    /// sync.
    pub(super) fn wait_until_loss_accepted(
        &mut self,
        events: &mpsc::Receiver<EngineEvent>,
    ) -> Result<WaitResult, EngineError> {
        while self.storage.is_damaged() && matches!(self.mode, Mode::Standalone(_)) {
            self.update_status();
            if self.discard_events_for(LOSS_CHECK_INTERVAL, events) == WaitResult::Shutdown {
                return Ok(WaitResult::Shutdown);
            }
            if self.storage.is_loss_accepted() {
                self.reload_disk()?;
            }
        }
        Ok(WaitResult::Resume)
    }

    /// Lets a damaged member vote after an administrator accepted the loss. It must read its disk
    /// again for that.
    pub(super) fn reload_if_loss_accepted(&self) -> Result<(), EngineError> {
        if self.storage.is_loss_accepted() {
            let reason = "an administrator accepted the loss of damaged transactions";
            return Err(EngineError::ReloadDisk(reason));
        }
        Ok(())
    }

    pub(super) fn truncate(&mut self, to: Zxid, reload: bool) -> Result<(), EngineError> {
        self.flush()?;
        match self.storage.truncate(to, reload)? {
            Truncation::Done => self.step(Input::Truncated { to }),
            Truncation::HistoryUnusable => self.step(Input::HistoryUnusable),
        }
    }

    /// Frees this member's tree while the leader's snapshot arrives, so that memory holds only one
    /// of them. If the snapshot does not arrive, the member reads its own tree from the disk again.
    pub(super) fn release_tree(&mut self) -> Result<(), EngineError> {
        if self.serving {
            let reason = "the leader sent a snapshot, but this member is already synchronised";
            return self.step(Input::StepDown { reason });
        }
        self.flush()?;
        self.storage.drop_tree();
        Ok(())
    }

    pub(super) fn install_snapshot(&mut self, zxid: Zxid) -> Result<(), EngineError> {
        self.flush()?;
        let received = self.mode.member_mut().and_then(|member| member.received_snapshot.take());
        let snapshot = received.ok_or(EngineError::MissingSnapshot { zxid })?;
        self.storage.install_snapshot(zxid, snapshot)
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
        let zxid = alone.last_proposed().max(database.last_processed()).next();
        warn!(%zxid, nodes = database.tree.node_count(), "replacing all data with a snapshot");
        self.stop_serving()?;
        database.set_last_processed(zxid);
        self.storage.restore(*database)?;
        self.mode = Mode::Standalone(Standalone::new(zxid));
        self.start_serving()?;
        let _receiver_dropped = result.send(Ok(zxid));
        Ok(())
    }
}
