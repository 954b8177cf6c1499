//! Recovers from a full or damaged disk.
//!
//! On a full disk, the member discards what it could not write, stops serving and voting, and waits
//! for free space. Then it reads its disk again and rejoins the ensemble as after a restart, with
//! only what is durable. So a member with a full disk neither leads nor acknowledges anything, and
//! never votes with transactions that are only in memory. It resumes without a restart.
//!
//! A member also rejoins like this, without the wait, whenever its state in memory is no longer
//! usable: see [`EngineError::ReloadDisk`].
//!
//! A damaged disk may lack transactions that its server has acknowledged. A member of an ensemble
//! does not vote until a leader has synced it. A standalone server has no leader, so it waits until
//! an administrator accepts the loss.

use super::consensus::Mode;
use super::replace::run_with_heartbeat;
use super::run_loop::{Engine, HEARTBEAT};
use super::standalone::Standalone;
use super::{EngineError, EngineEvent};
use std::path::Path;
use std::time::{Duration, Instant};
use tracing::{error, info, warn};
use zk_metrics::METRICS;
use zk_storage::{Damage, DiskEvent, StorageError};

/// How often a standalone server checks whether the loss was accepted.
const LOSS_CHECK_INTERVAL: Duration = Duration::from_secs(1);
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
        FullDiskBackoff { pause: PAUSE_MIN, resumed_at: None }
    }

    /// Returns the time between checks for a disk that is full at `now`.
    fn next_pause(&mut self, now: Instant) -> Duration {
        let is_soon_full_again =
            self.resumed_at.is_some_and(|since| now.duration_since(since) < STABLE_AFTER);
        self.pause = if is_soon_full_again { (self.pause * 2).min(PAUSE_MAX) } else { PAUSE_MIN };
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
    /// Recovers from the error that ended the run loop. Returns the error if that is not possible.
    pub(super) fn recover(&mut self, mut error: EngineError) -> Result<WaitResult, EngineError> {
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
                self.wait_for_disk_space(problem)
            }
            error => Err(error),
        }
    }

    /// Stops serving and voting, waits for free disk space, and rejoins from disk.
    fn wait_for_disk_space(
        &mut self,
        mut problem: StorageError,
    ) -> Result<WaitResult, EngineError> {
        error!(
            %problem,
            "the disk is full: this member stops serving and voting until there is free disk space; no acknowledged write is lost"
        );
        self.start_recovery(format!("the disk is full: {problem}"));
        let mut pause = self.purge_full_disk(&problem);
        loop {
            if self.discard_events_for(pause) == WaitResult::Shutdown {
                return Ok(WaitResult::Shutdown);
            }
            let disk = &self.disk;
            if !run_with_heartbeat(&self.status, || disk.has_free_space(&problem))? {
                continue;
            }
            match self.reload_disk() {
                Ok(()) => {
                    info!("the disk has free space again: resuming");
                    self.full_disk_backoff.resumed_at = Some(Instant::now());
                    return Ok(WaitResult::Resume);
                }
                Err(EngineError::Storage(next)) if next.is_disk_full() => {
                    problem = next;
                    warn!(%problem, "the disk is full again");
                    pause = self.purge_full_disk(&problem);
                }
                Err(other) => return Err(other),
            }
        }
    }

    /// Deletes old files. Returns the time between checks for free space.
    fn purge_full_disk(&mut self, cause: &StorageError) -> Duration {
        let (disk, purge) = (&self.disk, self.config.borrow().purge.clone());
        if let Err(problem) = run_with_heartbeat(&self.status, || disk.purge_after(cause, &purge)) {
            warn!(%problem, "autopurge failed");
        }
        self.full_disk_backoff.next_pause(Instant::now())
    }

    /// Discards the state in memory, reads the disk and starts an election, as after a restart.
    fn rejoin_from_disk(&mut self, reason: &str) -> Result<(), EngineError> {
        info!(reason, "reading the disk again, as after a restart");
        self.start_recovery("the member is reading its disk again".to_owned());
        self.reload_disk()
    }

    /// Waits for `pause`. Discards the events of clients and other members: they are meant for a
    /// member that participates.
    pub(super) fn discard_events_for(&mut self, pause: Duration) -> WaitResult {
        let until = Instant::now() + pause;
        loop {
            self.status.set_heartbeat(Instant::now());
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return WaitResult::Resume;
            }
            match self.events.wait(left.min(HEARTBEAT)) {
                Some(EngineEvent::Shutdown) => return WaitResult::Shutdown,
                Some(EngineEvent::Disk(DiskEvent::SnapshotDone(result))) => {
                    self.disk.finish_snapshot(result);
                }
                _ => {}
            }
        }
    }

    /// Replaces the state in memory by the content of the disk, as at the start of the process.
    pub(super) fn reload_disk(&mut self) -> Result<(), EngineError> {
        self.drop_tree();
        let disk = &mut self.disk;
        let content = run_with_heartbeat(&self.status, || disk.reopen())?;
        self.set_tree(content.database);
        let now = self.clock.now();
        match &mut self.mode {
            Mode::Standalone(standalone) => *standalone = Standalone::new(content.last_logged),
            Mode::Member(member) => {
                let durable = content.durable.ok_or(EngineError::EngineStopped)?;
                let mut settings = member.zab.settings();
                self.outputs.extend(member.peers.store.restore(&mut settings));
                member.zab.restart(settings, durable, now, &mut self.outputs);
            }
        }
        self.empty_disk_wait = None;
        self.report_damage();
        Ok(())
    }

    /// Keeps a damaged standalone server from serving until an administrator accepts the loss.
    /// Returns at once for an undamaged disk and for a member of an ensemble, which a leader can
    /// sync.
    pub(super) fn wait_until_loss_accepted(&mut self) -> Result<WaitResult, EngineError> {
        while self.disk.damage().is_some() && matches!(self.mode, Mode::Standalone(_)) {
            self.publish_status(true);
            if self.discard_events_for(LOSS_CHECK_INTERVAL) == WaitResult::Shutdown {
                return Ok(WaitResult::Shutdown);
            }
            if self.disk.is_loss_accepted() {
                self.reload_disk()?;
            }
        }
        Ok(WaitResult::Resume)
    }

    /// Lets a damaged member vote after an administrator accepted the loss. It must read its disk
    /// again for that.
    pub(super) fn reload_if_loss_accepted(&self) -> Result<(), EngineError> {
        if self.disk.damage().is_some() && self.disk.is_loss_accepted() {
            let reason = "an administrator accepted the loss of damaged transactions";
            return Err(EngineError::ReloadDisk(reason));
        }
        Ok(())
    }

    /// Publishes, logs and counts the disk's damage, or clears the fault.
    pub(super) fn report_damage(&self) {
        let (is_member, data_dir) =
            (self.mode.member().is_some(), self.disk.directories().data_dir());
        let fault = self.disk.damage().map(|damage| describe_damage(damage, is_member, data_dir));
        if let Some(fault) = &fault {
            error!("{fault}");
            METRICS.disk_damaged_files.add(1);
        }
        self.status.write().fault = fault;
    }
}

/// Describes the damage, the possible loss and what to do.
fn describe_damage(damage: &Damage, is_member: bool, data_dir: &Path) -> String {
    let Damage { problem, last_intact, last_durable } = damage;
    let lost = match last_durable {
        Some(lost_to) => format!("the transactions after {last_intact}, at least up to {lost_to}"),
        None => format!("any transactions after {last_intact}"),
    };
    let command =
        format!("`zabra accept-loss --after {last_intact} --data-dir {}`", data_dir.display());
    let state = if is_member {
        "This member does not vote until a leader has synced it"
    } else {
        "This server does not serve"
    };
    let condition =
        if is_member { "the other members can't elect a leader" } else { "you have no backup" };
    let exception = if is_member { ", unless another voter has them" } else { "" };

    // Advice must not give up data that may be intact.
    let first_condition = match problem {
        StorageError::LogsWithoutSnapshot { .. } => return format!("{problem}. {state}"),
        StorageError::Undecodable { .. } => {
            return format!(
                "{problem}. {state}. Run the server that wrote the file until it has taken a snapshot"
            );
        }
        StorageError::LogDirChanged { .. } => "the log's volume is lost for good, and ",
        StorageError::Io { .. } => "the device stays unreadable, and ",
        StorageError::LogGap { .. } => "you can't put a missing file back, and ",
        _ => "",
    };
    let mut advice = format!(
        "{problem}. {state}. If {first_condition}{condition}, {command} continues with the intact transactions. \
         That loses {lost}{exception}"
    );
    if let StorageError::LogGap { .. } = problem {
        advice += ". Instead, one start with snapshot.trust.empty=true keeps the transactions after the gap, \
                   though the tree may then be inconsistent";
        if is_member {
            advice += ". Use that setting only if no voter has the missing transactions: this member could \
                       win the election against an intact one";
        }
    }
    advice
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_advice_gives_up_logs_that_only_lack_a_snapshot() {
        let problem =
            StorageError::LogsWithoutSnapshot { log_dir: "/a".into(), snap_dir: "/a".into() };
        let damage = Damage { problem, last_intact: Default::default(), last_durable: None };
        for is_member in [false, true] {
            let advice = describe_damage(&damage, is_member, Path::new("/a"));
            assert!(advice.contains("trust.empty") && !advice.contains("accept-loss"), "{advice}");
        }
    }

    #[test]
    fn a_member_is_advised_to_skip_a_gap_only_if_no_voter_can_fill_it() {
        let (from, to, path) = Default::default();
        let problem = StorageError::LogGap { from, to, path };
        let damage = Damage { problem, last_intact: from, last_durable: None };
        for is_member in [false, true] {
            let advice = describe_damage(&damage, is_member, Path::new("/a"));
            assert_eq!(advice.contains("only if no voter has"), is_member, "{advice}");
        }
    }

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
