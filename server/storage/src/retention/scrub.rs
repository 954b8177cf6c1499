//! Verifies files that are no longer written, while the server runs.

use super::plan::{Inventory, StoredFile};
use crate::error::StorageError;
use crate::files::log_name;
use crate::log::{follows, position_before, read_log_file};
use crate::snapshot::scan;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use zk_protocol::ids::Zxid;

/// A file that failed its check.
#[derive(Debug)]
pub(crate) struct Finding {
    pub file: StoredFile,
    /// The log after this one; `None` for a snapshot.
    pub next_log: Option<Zxid>,
    /// With an intact snapshot at this position or a later one, recovery does not need the file.
    pub obsolete_at: Zxid,
    pub problem: StorageError,
}

impl Finding {
    /// False if the file was deleted, truncated or replaced since before it was read.
    pub(crate) fn applies_to(&self, files: &Inventory) -> bool {
        let is_same =
            |file: &StoredFile| file.path == self.file.path && file.modified == self.file.modified;
        match self.next_log {
            None => files.snapshots.iter().any(is_same),
            Some(next) => files.logs.windows(2).any(|two| is_same(&two[0]) && two[1].zxid == next),
        }
    }

    /// Whether this is a gap that a leader's snapshot has left. Before `marked_from`, any gap may be
    /// one. A snapshot inside proves nothing, because the member takes one near the end of most logs.
    pub(crate) fn is_expected_gap(&self, files: &Inventory, marked_from: Zxid) -> bool {
        let StorageError::LogGap { from, to, .. } = self.problem else {
            return false;
        };
        files.snapshots.iter().any(|file| file.zxid >= self.obsolete_at)
            && (from < marked_from || files.gaps.iter().any(|gap| from < *gap && *gap < to))
    }

    /// The file itself, and for a log all earlier files, in the order of a purge. Java's files
    /// do not show that a log is missing at the end of an epoch, so the archiver could read the
    /// logs around it as a complete history.
    pub(crate) fn unusable_files(&self, files: &Inventory) -> Vec<PathBuf> {
        if self.next_log.is_none() {
            return vec![self.file.path.clone()];
        }
        let end = self.obsolete_at;
        let snapshots = files.snapshots.iter().filter(|file| file.zxid < end);
        let logs = files.logs.iter().filter(|file| file.zxid <= end);
        snapshots.chain(logs).map(|file| file.path.clone()).collect()
    }
}

/// Drops a file from the page cache, so that the next read returns what the disk has.
pub(crate) fn evict(path: &Path) {
    if let Ok(file) = File::open(path) {
        zk_os::evict(&file);
    }
}

/// The snapshots that were recently read from the disk and found intact.
#[derive(Default)]
pub(crate) struct Verified(Vec<(StoredFile, Instant)>);

impl Verified {
    /// Checks a snapshot on the disk, unless it was found intact in the last five minutes. `None`
    /// if it is intact.
    pub(crate) fn check(
        &mut self,
        file: &StoredFile,
        on_read: &mut dyn FnMut(usize),
    ) -> Result<Option<Finding>, StorageError> {
        const VALID_FOR: Duration = Duration::from_secs(300);
        self.0.retain(|(_, at)| at.elapsed() < VALID_FOR);
        if self.0.iter().any(|(known, _)| known == file) {
            return Ok(None);
        }
        evict(&file.path);
        let finding = check_file(file, None, on_read)?;
        if finding.is_none() {
            self.0.push((file.clone(), Instant::now()));
        }
        Ok(finding)
    }
}

type Throttle<'a> = &'a mut dyn FnMut(usize) -> io::Result<()>;

struct Throttled<'a>(File, Throttle<'a>);

impl Read for Throttled<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes = self.0.read(buffer)?;
        self.1(bytes).map(|()| bytes)
    }
}

/// Checks a snapshot, or the log before `next_log`. Returns the damage, or `None` if the file is
/// intact. Calls `throttle` with the number of bytes that it reads.
pub(crate) fn check_file(
    file: &StoredFile,
    next_log: Option<Zxid>,
    throttle: &mut dyn FnMut(usize),
) -> Result<Option<Finding>, StorageError> {
    const BURST_BYTES: usize = 1 << 20;
    let mut burst = 0;
    let throttle = &mut |bytes| {
        throttle(bytes);
        burst += bytes;
        if burst >= BURST_BYTES {
            burst = 0;
            // A deleted file keeps its space while it is open.
            if matches!(file.path.try_exists(), Ok(false)) {
                return Err(io::ErrorKind::NotFound.into());
            }
        }
        Ok(())
    };
    let (checked, obsolete_at) = match next_log {
        None => (check_snapshot(file, throttle), file.zxid),
        Some(next) => {
            // The logs may or may not lead to a snapshot at the start of an epoch.
            let end = position_before(&file.path.with_file_name(log_name(next)));
            let end = end.filter(|end| end.counter() > 0);
            let obsolete_at = end.unwrap_or(Zxid(next.0 - 1)).max(file.zxid);
            (check_log(file, next, end, throttle), obsolete_at)
        }
    };
    match checked {
        Err(problem) if problem.is_damage() => {
            Ok(Some(Finding { file: file.clone(), next_log, obsolete_at, problem }))
        }
        other => other.map(|()| None),
    }
}

fn check_snapshot(file: &StoredFile, throttle: Throttle<'_>) -> Result<(), StorageError> {
    let open = File::open(&file.path).map_err(StorageError::io("read", &file.path))?;
    let scanned = scan(Throttled(open, throttle), file.zxid, &mut |_, _| {});
    scanned.map(drop).map_err(|problem| problem.in_file(&file.path))
}

/// Checks that a log file is intact and leads to `next`, the first transaction of the next log.
/// `end` is the transaction that the file must reach, if the next log records it.
fn check_log(
    file: &StoredFile,
    next: Zxid,
    end: Option<Zxid>,
    throttle: Throttle<'_>,
) -> Result<(), StorageError> {
    let mut reader = read_log_file(&file.path);
    let mut last = Zxid(file.zxid.0 - 1);
    for entry in reader.by_ref() {
        let (zxid, payload) = entry?;
        throttle(payload.len()).map_err(StorageError::io("read", &file.path))?;
        last = zxid;
        // Java can leave a torn record here, or repeat transactions in the next file.
        if last >= end.unwrap_or(Zxid(next.0 - 1)) {
            return Ok(());
        }
    }
    let path = file.path.clone();
    match reader.torn().first() {
        Some(tail) if tail.later_intact.is_some() => Err(StorageError::LogDamaged {
            path,
            offset: tail.offset,
            problem: format!("{}, but a later transaction is intact", tail.reason),
        }),
        _ if follows(last, next) && end <= Some(last) => Ok(()),
        _ => Err(StorageError::LogGap { from: last, to: next, path }),
    }
}
