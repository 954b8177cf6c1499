//! A full disk. The member discards what it could not write, stops serving and voting, and waits
//! for free space. Then it reads its disk again and rejoins the ensemble as after a restart, with
//! only what is durable. So a member with a full disk neither leads nor acknowledges anything, and
//! never votes with transactions that are only in memory. It resumes without a restart.
//!
//! A member also rejoins like this, without the wait, whenever its state in memory is no longer
//! usable: see [`NodeError::ReloadDisk`].

use super::disk::{HEARTBEAT, OpenDisk, durable_state, run_with_heartbeat};
use super::engine::{Engine, Mode};
use super::log_thread::LogThread;
use super::standalone::Standalone;
use super::{NodeError, NodeEvent};
use crate::storage::StorageError;
use crate::zab::Zab;
use std::sync::mpsc;
use std::time::{Duration, Instant};
use tracing::{error, info, warn};

/// Time between two checks for free space. It doubles if the disk is soon full again.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// If the disk fills up later than this after a member resumed, the pause is reset.
const STABLE_AFTER: Duration = Duration::from_secs(60);

/// Determines how often to check for free space.
pub(super) struct FullDiskBackoff {
    pause: Duration,
    resumed_at: Option<Instant>,
}

impl FullDiskBackoff {
    pub(super) fn new() -> Self {
        FullDiskBackoff {
            pause: PAUSE_MIN,
            resumed_at: None,
        }
    }

    /// Returns the time between checks for a disk that is full at `now`.
    fn next_pause(&mut self, now: Instant) -> Duration {
        let is_soon_full_again = self
            .resumed_at
            .is_some_and(|since| now.duration_since(since) < STABLE_AFTER);
        self.pause = if is_soon_full_again {
            (self.pause * 2).min(PAUSE_MAX)
        } else {
            PAUSE_MIN
        };
        self.pause
    }
}

/// Why a wait ended.
#[derive(PartialEq, Eq)]
pub(super) enum WaitResult {
    /// The member continues.
    Resume,
    /// The member was asked to shut down.
    Shutdown,
}

impl Engine {
    /// Stops serving and voting, waits for free disk space, and rejoins from disk.
    pub(super) fn wait_for_disk_space(
        &mut self,
        problem: &StorageError,
        events: &mpsc::Receiver<NodeEvent>,
    ) -> Result<WaitResult, NodeError> {
        error!(
            %problem,
            "the disk is full: this member stops serving and voting until there is free disk space; no acknowledged write is lost"
        );
        self.stop_participating(format!("the disk is full: {problem}"));
        if let Err(problem) = run_with_heartbeat(&self.service, || self.storage.disk.purge()) {
            warn!(%problem, "autopurge failed");
        }
        let pause = self.storage.full_disk_backoff.next_pause(Instant::now());
        loop {
            if self.discard_events_for(pause, events) == WaitResult::Shutdown {
                return Ok(WaitResult::Shutdown);
            }
            if !self.storage.disk.has_free_space()? {
                continue;
            }
            match self.reload_disk() {
                Ok(()) => {
                    info!("the disk has free space again: resuming");
                    self.storage.full_disk_backoff.resumed_at = Some(Instant::now());
                    return Ok(WaitResult::Resume);
                }
                Err(NodeError::Storage(problem)) if problem.is_disk_full() => {
                    warn!(%problem, "the disk is full again");
                }
                Err(other) => return Err(other),
            }
        }
    }

    /// Discards the state in memory, reads the disk and starts an election, as after a restart.
    pub(super) fn rejoin_from_disk(&mut self, reason: &str) -> Result<(), NodeError> {
        warn!(reason, "reading the disk again, as after a restart");
        self.stop_participating("the member is reading its disk again".to_owned());
        self.reload_disk()
    }

    /// Stops serving clients and members, and discards all unfinished work.
    fn stop_participating(&mut self, fault: String) {
        self.serving = false;
        self.measurements.note_not_serving();
        self.service.stop_serving();
        if let Some(peers) = self.peers() {
            peers.learners.set_leading(false);
            peers.election.discard_notifications();
        }
        if let Some(member) = self.member_mut() {
            member.link = None;
            member.received_snapshot = None;
            member.read_ahead.clear();
            member.read_only.cancel_timer();
        }
        self.writes.proposed.clear();
        self.writes.postponed.clear();
        self.writes.deliveries.clear();
        self.storage.to_log.clear();
        self.storage.held_messages.clear();
        self.outputs.clear();
        self.writes.preparer.reset();
        self.clear_sessions();
        self.update_write_refusal();
        let mut status = self.service.status.write();
        status.fault = Some(fault);
        status.state = crate::service::MemberState::Looking;
        status.leader_id = None;
        status.learners.clear();
    }

    /// Waits for `pause`. Discards the events of clients and other members: they are meant for a
    /// member that participates.
    pub(super) fn discard_events_for(
        &mut self,
        pause: Duration,
        events: &mpsc::Receiver<NodeEvent>,
    ) -> WaitResult {
        let until = Instant::now() + pause;
        loop {
            self.service.status.write().heartbeat = Instant::now();
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return WaitResult::Resume;
            }
            match events.recv_timeout(left.min(HEARTBEAT)) {
                Ok(NodeEvent::Shutdown) | Err(mpsc::RecvTimeoutError::Disconnected) => {
                    return WaitResult::Shutdown;
                }
                Ok(NodeEvent::SnapshotDone(result)) => self.storage.snapshots.finish(result),
                Ok(_) | Err(mpsc::RecvTimeoutError::Timeout) => {}
            }
        }
    }

    /// Replaces the state in memory by the content of the disk, as at the start of the process.
    pub(super) fn reload_disk(&mut self) -> Result<(), NodeError> {
        // The log thread may still be writing transactions that were appended before the failure.
        self.storage.log.stop();
        self.drop_tree();
        let OpenDisk {
            log,
            recovered,
            epochs,
        } = run_with_heartbeat(&self.service, || self.storage.disk.open())?;
        let generation = self.storage.log.generation() + 1;
        self.storage.log =
            LogThread::start(log, self.events.clone(), generation).map_err(|source| {
                NodeError::System {
                    operation: "start the log's thread",
                    source,
                }
            })?;
        let last_logged = recovered.last_logged;
        self.service.replace_database(recovered.database);
        let now = self.now();
        match &mut self.mode {
            Mode::Standalone(standalone) => *standalone = Standalone::new(last_logged),
            Mode::Member(member) => {
                let Some(epochs) = epochs else {
                    return Err(NodeError::EngineStopped);
                };
                member.peers.epochs = epochs;
                let durable = durable_state(
                    &member.peers.epochs,
                    recovered.initialized,
                    last_logged,
                    recovered.log_from,
                    recovered.epoch_ends,
                    recovered.recent,
                );
                let settings = member.zab.settings();
                member.zab = Zab::new(settings, durable, now, &mut self.outputs);
            }
        }
        self.storage.counts_as_empty = false;
        self.storage.damage = recovered.damage;
        self.report_damage();
        self.storage.tree_released = false;
        self.status_is_stale = true;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_is_soon_full_again_is_checked_less_often() {
        let mut backoff = FullDiskBackoff::new();
        let start = Instant::now();
        assert_eq!(backoff.next_pause(start), PAUSE_MIN);
        backoff.resumed_at = Some(start);
        let soon = start + Duration::from_secs(1);
        assert_eq!(backoff.next_pause(soon), PAUSE_MIN * 2);
        for _ in 0..10 {
            backoff.next_pause(soon);
        }
        assert_eq!(backoff.next_pause(soon), PAUSE_MAX);
        assert_eq!(backoff.next_pause(start + STABLE_AFTER), PAUSE_MIN);
    }
}
