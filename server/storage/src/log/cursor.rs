//! Reads the log after a position while it grows, for learners that lack more than the leader has
//! in memory. Source: `ZKDatabase.java` getProposalsFromTxnLog.

use super::read::{LogReader, read_log_from_file_start};
use crate::error::StorageError;
use crate::files;
use bytes::Bytes;
use std::path::{Path, PathBuf};
use zk_protocol::ids::Zxid;

/// Progress is reported after each of this many bytes of transactions.
const PROGRESS_BYTES: usize = 256 << 10;

/// Takes the sizes of the transactions that are read, and calls `report` after enough of them.
fn throttled(mut report: impl FnMut()) -> impl FnMut(usize) {
    let mut unreported = 0;
    move |bytes| {
        unreported += bytes;
        if unreported >= PROGRESS_BYTES {
            unreported = 0;
            report();
        }
    }
}

/// Reads the transactions after a position, as far as the files prove that none is missing.
#[derive(Debug)]
pub(crate) struct LogCursor {
    dir: PathBuf,
    reader: LogReader,
    start_after: Zxid,
    /// Read ahead and not returned yet.
    next: Option<(Zxid, Bytes)>,
    last: Zxid,
}

impl LogCursor {
    /// Opens the logs of a `version-2` directory to read after `position`. A durable transaction
    /// must follow it. `log_from` is a position of this history: when the server started, the log
    /// had every transaction after it. Calls `report_progress` while it reads up to `position`.
    /// `None` if the transactions right after `position` have been purged or lost.
    ///
    /// # Errors
    /// [`StorageError`] if the log can't be read.
    pub(crate) fn open(
        dir: &Path,
        position: Zxid,
        log_from: Zxid,
        report_progress: impl FnMut(),
    ) -> Result<Option<Self>, StorageError> {
        let mut count_read = throttled(report_progress);
        let mut reader = read_log_from_file_start(dir, position)?;
        let next = loop {
            match reader.next().transpose()? {
                Some((zxid, payload)) if zxid <= position => count_read(payload.len()),
                next => break next,
            }
        };
        let Some((first, _)) = next else {
            return Ok(None);
        };

        let previous = reader.previous().or((first == log_from.next()).then_some(log_from));
        // A snapshot at `log_from` can be ahead of the record before `first`.
        let previous = previous.map(|previous| previous.max(log_from));
        let Some(start_after) = previous.filter(|previous| *previous <= position) else {
            return Ok(None);
        };
        Ok(Some(LogCursor { dir: dir.to_owned(), reader, start_after, next, last: start_after }))
    }

    /// The last transaction of this history at or before the requested position.
    #[must_use]
    pub(crate) fn start_after(&self) -> Zxid {
        self.start_after
    }

    /// The next transaction up to `until`, which must be durable; `None` after that.
    ///
    /// # Errors
    /// [`StorageError`], also if transactions are missing, or if a file of Java begins an epoch.
    pub(crate) fn next_until(
        &mut self,
        until: Zxid,
    ) -> Result<Option<(Zxid, Bytes)>, StorageError> {
        if self.last >= until {
            return Ok(None);
        }
        let next = match self.next.take() {
            Some(first) => first,
            None => match self.reader.next().transpose()? {
                Some(next) if self.reader.previous() == Some(self.last) => next,
                next => {
                    let to = next.map_or(until, |(zxid, _)| zxid);
                    return Err(StorageError::LogGap {
                        from: self.last,
                        to,
                        path: self.dir.clone(),
                    });
                }
            },
        };
        self.last = next.0;
        Ok(Some(next))
    }

    /// Finds the transactions that were appended since the files were read.
    ///
    /// # Errors
    /// [`StorageError::Io`].
    pub(crate) fn refresh(&mut self) -> Result<(), StorageError> {
        self.reader.refresh(&self.dir)
    }
}

/// The most bytes of log files that a search reads. The learner receives nothing during a search,
/// and times out after initLimit. Sending a tree takes longer, but the learner receives data then.
const SEARCHED_BYTES_MAX: u64 = 512 << 20;

/// The size of the files that have transactions after `position`.
fn file_bytes_after(dir: &Path, position: Zxid) -> Result<u64, StorageError> {
    let logs = files::list_logs(dir)?;
    let first = logs.iter().rposition(|(first, _)| *first <= position);
    let files = logs[first.unwrap_or(0)..].iter();
    // If a file is purged meanwhile, reading the log fails.
    let sizes = files.filter_map(|(_, path)| path.metadata().ok());
    Ok(sizes.map(|file| file.len()).sum())
}

/// The last transaction at or before `position`, if the log has everything from there up to `until`
/// in at most `bytes_max`. `until` must be durable.
/// Source: `ZKDatabase.java` calculateTxnLogSizeLimit, which counts whole files.
///
/// # Errors
/// As [`LogCursor::open`].
pub(crate) fn search_log(
    dir: &Path,
    position: Zxid,
    log_from: Zxid,
    until: Zxid,
    bytes_max: u64,
    mut report_progress: impl FnMut(),
) -> Result<Option<Zxid>, StorageError> {
    if file_bytes_after(dir, position)? > SEARCHED_BYTES_MAX {
        return Ok(None);
    }
    let Some(mut cursor) = LogCursor::open(dir, position, log_from, &mut report_progress)? else {
        return Ok(None);
    };
    let mut count_read = throttled(report_progress);
    let mut bytes = 0;
    while let Some((_, payload)) = cursor.next_until(until)? {
        count_read(payload.len());
        bytes += payload.len() as u64;
        if bytes > bytes_max {
            return Ok(None);
        }
    }
    Ok(Some(cursor.start_after()))
}

#[cfg(test)]
mod tests {
    use super::super::testing::{append, open};
    use super::*;
    use zk_protocol::ids::Epoch;

    const SECOND: i64 = 2 << 32;

    fn read(behind: &mut LogCursor, until: i64) -> Vec<i64> {
        std::iter::from_fn(|| behind.next_until(Zxid(until)).unwrap())
            .map(|(zxid, _)| zxid.0)
            .collect()
    }

    #[test]
    fn a_growing_log_is_read_across_files() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path());
        append(&mut log, 1..=50);
        log.roll().unwrap();
        append(&mut log, 51..=60);
        let mut behind = LogCursor::open(dir.path(), Zxid(20), Zxid::ZERO, || {}).unwrap().unwrap();
        assert_eq!(behind.start_after(), Zxid(20));
        assert_eq!(read(&mut behind, 60), (21..=60).collect::<Vec<_>>());
        append(&mut log, 61..=70);
        log.roll().unwrap();
        append(&mut log, 71..=80);
        behind.refresh().unwrap();
        assert_eq!(read(&mut behind, 75), (61..=75).collect::<Vec<_>>());
        assert_eq!(read(&mut behind, 80), (76..=80).collect::<Vec<_>>());
    }

    #[test]
    fn progress_is_reported_before_and_after_the_position() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path());
        append(&mut log, 1..=20_000);
        let (end, mut reports) = (Zxid(20_000), [0, 0]);
        LogCursor::open(dir.path(), Zxid(19_999), Zxid::ZERO, || reports[0] += 1).unwrap();
        search_log(dir.path(), Zxid(1), Zxid::ZERO, end, u64::MAX, || reports[1] += 1).unwrap();
        assert!(!reports.contains(&0), "{reports:?}");
    }

    #[test]
    fn a_search_finds_where_histories_diverge_and_never_skips_a_gap() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path());
        let first = Epoch(1).start().0;
        append(&mut log, first + 4..=first + 9);
        log.roll().unwrap();
        append(&mut log, SECOND + 1..=SECOND + 9);
        let search = |position: i64, log_from: i64, bytes_max| {
            let (position, log_from) = (Zxid(position), Zxid(log_from));
            let until = Zxid(SECOND + 9);
            search_log(dir.path(), position, log_from, until, bytes_max, || {}).unwrap()
        };
        let any = u64::MAX;
        assert_eq!(search(first + 7, first + 3, any), Some(Zxid(first + 7)));
        // The learner's later transactions are not in this history.
        assert_eq!(search(first + 12, first + 3, any), Some(Zxid(first + 9)));
        // The log begins after a snapshot at this position.
        assert_eq!(search(first + 3, first + 3, any), Some(Zxid(first + 3)));
        assert_eq!(search(first + 2, first + 2, any), None);
        assert_eq!(search(first + 7, first + 3, 200), None);
        // A log that takes long to read is not searched. Here a file has a large hole.
        let older = dir.path().join(format!("log.{:x}", first + 4));
        let file = std::fs::File::options().write(true).open(&older).unwrap();
        let bytes = file.metadata().unwrap().len();
        file.set_len(SEARCHED_BYTES_MAX).unwrap();
        assert_eq!(search(first + 7, first + 3, any), None);
        assert_eq!(search(SECOND + 1, first + 3, any), Some(Zxid(SECOND + 1)));
        file.set_len(bytes).unwrap();
        // With the older file purged, transactions of the first epoch may be missing.
        std::fs::remove_file(dir.path().join(format!("log.{:x}", first + 4))).unwrap();
        assert_eq!(search(first + 7, first + 3, any), None);
        assert_eq!(search(SECOND + 1, first + 3, any), Some(Zxid(SECOND + 1)));
    }
}
