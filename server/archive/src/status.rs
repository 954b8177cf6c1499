//! What an archiver reports in `/member` and as metrics.

use crate::backups::BackupRecord;
use crate::catalog::Catalog;
use crate::names::Object;
use crate::{ArchiveError, BackupRefused, Result};
use std::time::{Duration, Instant};
use zk_admin_api::archive::{
    ArchiveFailure, ArchiveReport, BackupReport, BackupState, DrillReport, Period,
    SCHEDULED_BACKUP_PREFIX, VerificationReport,
};
use zk_metrics::{METRICS, Report};
use zk_os::now;
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::moment::{Position, Range};

const GAPS_SHOWN: usize = 20;
const BACKUPS_MAX: usize = 32;
/// A backup that is older fails with the next error of a snapshot, or if the log has failed as long.
const BACKUP_RETRY_TIME: Duration = Duration::from_secs(300);

#[derive(Clone, Copy, Debug)]
pub(crate) enum Task {
    Log,
    Snapshots,
    Journals,
    Credentials,
}

pub(crate) struct Summary {
    /// Without those of named backups that have outlasted the retention.
    ranges: Vec<Range>,
    gaps: Vec<Range>,
    newest_snapshot: Option<Position>,
    bytes: u64,
}

impl From<&Catalog> for Summary {
    fn from(catalog: &Catalog) -> Self {
        let mut ranges = catalog.ranges();
        ranges.retain(|range| range.to.zxid >= catalog.expired_before);
        Summary {
            ranges,
            gaps: catalog.gaps(),
            newest_snapshot: catalog.snapshots.last().map(Object::end),
            bytes: catalog.bytes(),
        }
    }
}

/// What the last survey of the archive has found.
#[derive(Clone)]
pub(crate) struct Findings {
    pub(crate) fork: Option<ArchiveError>,
    pub(crate) drill: Option<DrillReport>,
    pub(crate) drill_error: Option<String>,
    pub(crate) named_backups: Vec<Zxid>,
}

struct Backup {
    name: String,
    requested: Instant,
    started: WallMs,
    outcome: Option<Result<Completed>>,
}

pub(crate) struct Completed {
    pub(crate) record: BackupRecord,
    pub(crate) range: Range,
}

#[derive(Default)]
pub struct Status {
    pub(crate) is_active: bool,
    /// The last archived transaction, once this member has continued the archive.
    pub(crate) archived: Option<Zxid>,
    /// No transaction before this time waits for its upload.
    pub(crate) current_at: WallMs,
    pub(crate) summary: Option<Summary>,
    pub(crate) findings: Option<Findings>,
    pub(crate) restored_credentials: Option<String>,
    pub(crate) verification: Option<(WallMs, Result<()>)>,
    /// Only a warning: the archive grows, but stays complete.
    pub(crate) expiry_error: Option<ArchiveError>,
    /// By [`Task`], each with the time of the first failure in a row.
    errors: [Option<(ArchiveError, WallMs)>; 4],
    backups: Vec<Backup>,
}

impl Status {
    pub(crate) fn set_active(&mut self, is_active: bool) {
        if is_active != self.is_active {
            // The next archiver gets these requests again.
            self.backups.retain(|backup| backup.outcome.is_some());
            *self = Status {
                is_active,
                current_at: now(),
                restored_credentials: self.restored_credentials.take(),
                backups: std::mem::take(&mut self.backups),
                ..Status::default()
            };
        }
    }

    /// Records a task's error, or clears it with `None`. Returns whether the task's result has
    /// changed. An error can also fail running backups: see [`BACKUP_RETRY_TIME`].
    pub(crate) fn set_error(&mut self, task: Task, error: Option<&ArchiveError>) -> bool {
        let (old, since) = self.errors[task as usize].take().unzip();
        let has_lasted =
            since.is_some_and(|since| seconds_since(since) > BACKUP_RETRY_TIME.as_secs_f64());
        let fails_old_backups = match task {
            Task::Log => has_lasted,
            Task::Snapshots => true,
            Task::Journals | Task::Credentials => false,
        };
        if fails_old_backups && let Some(error) = error {
            for backup in &mut self.backups {
                if backup.requested.elapsed() > BACKUP_RETRY_TIME {
                    backup.outcome.get_or_insert_with(|| Err(error.clone()));
                }
            }
        }

        self.errors[task as usize] = error.map(|error| (error.clone(), since.unwrap_or_else(now)));
        old.as_ref() != error
    }

    /// Adds a running backup, unless one of this name is running. If the list is full, the oldest
    /// finished backup is removed.
    pub(crate) fn add_backup(&mut self, name: &str) -> std::result::Result<(), BackupRefused> {
        if !self.is_active {
            return Err(BackupRefused::Standby);
        }
        // The archive says whether a name is still used. It has no record of a scheduled backup.
        let is_scheduled = name.starts_with(SCHEDULED_BACKUP_PREFIX);
        let stays = |backup: &Backup| {
            backup.outcome.as_ref().is_none_or(|done| is_scheduled && done.is_ok())
        };
        self.backups.retain(|backup| backup.name != name || stays(backup));
        if self.backups.iter().any(|backup| backup.name == name) {
            return Ok(());
        }

        if self.backups.len() == BACKUPS_MAX {
            let oldest = self.backups.iter().position(|backup| backup.outcome.is_some());
            self.backups.remove(oldest.ok_or(BackupRefused::TooMany)?);
        }
        self.backups.push(Backup {
            name: name.to_owned(),
            requested: Instant::now(),
            started: now(),
            outcome: None,
        });
        Ok(())
    }

    pub(crate) fn running_backups(&self) -> Vec<String> {
        let running = self.backups.iter().filter(|backup| backup.outcome.is_none());
        running.map(|backup| backup.name.clone()).collect()
    }

    /// The results of the running backups that a snapshot completes.
    pub(crate) fn completed_by(&self, snapshot: &Object, taken: Instant) -> Vec<Completed> {
        let to = snapshot.end();
        let ranges = self.summary.iter().flat_map(|summary| &summary.ranges);
        let from = ranges.map(|range| range.from).rfind(|from| from.zxid <= to.zxid).unwrap_or(to);

        let complete = |backup: &Backup| Completed {
            record: BackupRecord {
                name: backup.name.clone(),
                at: to,
                started: backup.started,
                duration_seconds: backup.requested.elapsed().as_secs_f64(),
                bytes: snapshot.bytes,
            },
            range: Range { from, to },
        };
        let running = self.backups.iter().filter(|backup| backup.outcome.is_none());
        running.filter(|backup| backup.requested <= taken).map(complete).collect()
    }

    pub(crate) fn finish_backup(&mut self, name: &str, outcome: Result<Completed>) {
        if let Some(backup) = self.backups.iter_mut().find(|backup| backup.name == name) {
            backup.outcome.get_or_insert(outcome);
        }
    }

    fn lag_seconds(&self, applied: Zxid) -> f64 {
        if self.archived >= Some(applied) { 0.0 } else { seconds_since(self.current_at) }
    }

    /// The field `archive` of `/member`. `applied` is the tree's last transaction.
    pub fn page(&self, applied: Zxid) -> ArchiveReport {
        let period = |range: &Range| Period { from: range.from, until: range.to };
        let summary = self.summary.as_ref();
        let all_gaps = summary.map_or(&[][..], |summary| &summary.gaps[..]);
        let gaps = &all_gaps[all_gaps.len().saturating_sub(GAPS_SHOWN)..];
        let restorable = summary.and_then(|summary| {
            Some(Period { from: summary.ranges.first()?.from, until: summary.ranges.last()?.to })
        });

        let backups = self.backups.iter().map(|backup| {
            let (state, done, error) = match &backup.outcome {
                None => (BackupState::Running, None, None),
                Some(Ok(done)) => (BackupState::Completed, Some(done), None),
                Some(Err(error)) => (BackupState::Failed, None, Some(error.to_string())),
            };
            BackupReport {
                name: backup.name.clone(),
                state,
                started: done.map_or(backup.started, |done| done.record.started),
                error,
                zxid: done.map(|done| done.range.to.zxid),
                size_bytes: done.map(|done| done.record.bytes),
                duration_seconds: done.map(|done| done.record.duration_seconds),
                range: done.map(|done| period(&done.range)),
            }
        });

        let findings = self.findings.as_ref();
        ArchiveReport {
            active: self.is_active,
            lag_seconds: self.is_active.then(|| self.lag_seconds(applied)),
            error: self.errors.iter().flatten().next().map(|(error, since)| ArchiveFailure {
                reason: error.reason().to_owned(),
                message: error.to_string(),
                since: *since,
            }),
            expiry_error: self.expiry_error.as_ref().map(ToString::to_string),
            restorable,
            gaps: gaps.iter().map(period).collect(),
            newest_snapshot: summary.and_then(|summary| summary.newest_snapshot),
            size_bytes: summary.map_or(0, |summary| summary.bytes),
            verification: self.verification.as_ref().map(|(time, result)| VerificationReport {
                time: *time,
                error: result.as_ref().err().map(ToString::to_string),
            }),
            backups: backups.collect(),
            restored_credentials: self.restored_credentials.clone(),
            fork: findings.and_then(|found| Some(found.fork.as_ref()?.to_string())),
            drill: findings.and_then(|found| found.drill.clone()),
            drill_error: findings.and_then(|found| found.drill_error.clone()),
            named_backups: findings.map(|found| found.named_backups.clone()),
        }
    }

    pub fn report(&self, applied: Zxid, report: &mut Report) {
        report.set(&METRICS.archive_active, u8::from(self.is_active));
        if !self.is_active {
            return;
        }
        report.set(&METRICS.archive_lag_seconds, self.lag_seconds(applied));
        report.set(&METRICS.archive_failing, u8::from(self.errors.iter().any(Option::is_some)));
        if let Some(summary) = &self.summary {
            report.set(&METRICS.archive_gaps, summary.gaps.len());
            report.set(&METRICS.archive_size_bytes, summary.bytes);
            if let Some(newest) = summary.newest_snapshot {
                report.set(&METRICS.archive_snapshot_age_seconds, seconds_since(newest.time));
            }
        }
        if let Some(Findings { fork, drill, .. }) = &self.findings {
            report.set(&METRICS.archive_forked, u8::from(fork.is_some()));
            let passed = drill.as_ref().map_or(0, |drill| drill.time.0);
            report.set(&METRICS.archive_drill_timestamp_seconds, passed as f64 / 1000.0);
            if let Some(drill) = drill {
                report.set(&METRICS.archive_drill_duration_seconds, drill.duration_seconds);
            }
        }
        if let Some((time, result)) = &self.verification {
            report.set(&METRICS.archive_verification_failed, u8::from(result.is_err()));
            report.set(&METRICS.archive_verification_age_seconds, seconds_since(*time));
        }
    }
}

fn seconds_since(time: WallMs) -> f64 {
    now().0.saturating_sub(time.0).max(0) as f64 / 1000.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_error_of_the_log_fails_a_long_backup() {
        let (mut status, error) = (Status::default(), ArchiveError::local("down"));
        status.set_active(true);
        status.add_backup("long").unwrap();
        status.backups[0].requested -= BACKUP_RETRY_TIME * 2;
        status.set_error(Task::Log, Some(&error));
        assert_eq!(status.running_backups(), ["long"]);
        status.errors[Task::Log as usize] = Some((error.clone(), WallMs(0)));
        status.set_error(Task::Log, Some(&error));
        assert!(status.running_backups().is_empty());

        status.add_backup("long").unwrap();
        assert_eq!(status.running_backups(), ["long"]);
    }
}
