//! Reads a member's own log for the archive.

use crate::{ArchiveError, Result};
use bytes::Bytes;
use std::iter;
use std::path::Path;
use zk_protocol::ids::Zxid;
use zk_storage::timeline::Transaction;
use zk_storage::{LogReader, StorageError, list_gaps, list_snapshots, read_log};

/// What a member's log has at and after the archive's last transaction.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Overlap {
    /// The record with the same zxid.
    pub(crate) record: Option<Bytes>,
    /// The log passes that zxid without having it, so it is another history.
    pub(crate) has_forked: bool,
    /// The log has all committed transactions after it.
    pub(crate) continues: bool,
    /// The last transaction that was read of each epoch.
    pub(crate) epoch_ends: Vec<Zxid>,
}

/// Compares the member's log with `head`, the archive's last transaction, and checks that the log
/// continues from there to `committed`. This reads all of that log: a leader's snapshot leaves a
/// hole, and the records before the hole may never have been committed.
pub(crate) fn find_overlap(
    snapshots: &Path,
    logs: &Path,
    head: Zxid,
    committed: Zxid,
) -> Result<Overlap> {
    let gaps = list_gaps(snapshots)?;
    let snapshots: Vec<Zxid> = list_snapshots(snapshots)?.iter().map(|file| file.zxid).collect();
    // Where Java's files start a new epoch, only the leader's snapshot or its gap file shows a hole.
    let known = [&snapshots[..], &gaps].concat();
    let read = |reader: &mut LogReader| match reader.next().transpose() {
        Err(error @ StorageError::Io { .. }) => Err(error),
        // Damage is a hole, too.
        next => Ok(next.unwrap_or_default()),
    };

    let mut reader = read_log(logs, head)?;
    let (mut overlap, mut last) = (Overlap::default(), head);
    match read(&mut reader)? {
        Some((zxid, record)) if zxid == head => overlap.record = Some(record),
        Some((zxid, _)) if head < committed => {
            let passes = reader.last_skipped().is_some_and(|before| reader.is_next(before, &known));
            overlap.has_forked = passes && head.counter() > 0;
            // Otherwise, purged files may have had the rest of the epoch.
            let starts_here = zxid == head.next() || snapshots.contains(&head);
            if !starts_here || !reader.is_next(head, &known) {
                return Ok(overlap);
            }
            last = zxid;
        }
        _ => {}
    }

    while last < committed
        && let Some((zxid, _)) = read(&mut reader)?
        && reader.is_next(last, &known)
    {
        if zxid.epoch() != last.epoch() {
            overlap.epoch_ends.push(last);
        }
        last = zxid;
    }
    overlap.epoch_ends.push(last);
    overlap.continues = last == committed;
    Ok(overlap)
}

/// Follows the log while it grows. Valid only until the member stops serving.
pub(crate) struct Tail {
    pub(crate) last: Zxid,
    /// Never reads beyond the durable records: a reader that has reached the end stays there.
    reader: Option<LogReader>,
    /// From [`find_overlap`]. In Java's files, they show if the rest of an epoch was purged since.
    epoch_ends: Vec<Zxid>,
}

impl Tail {
    pub(crate) fn after(last: Zxid, epoch_ends: &[Zxid]) -> Self {
        Tail { last, reader: None, epoch_ends: epoch_ends.to_vec() }
    }

    /// Returns the transactions after `self.last` up to `until`, which must be durable. The
    /// iterator yields an error if one is missing.
    pub(crate) fn read_until(
        &mut self,
        logs: &Path,
        until: Zxid,
    ) -> Result<impl Iterator<Item = Result<Transaction>>> {
        match &mut self.reader {
            _ if until <= self.last => {}
            Some(reader) => reader.refresh(logs)?,
            None => self.reader = Some(read_log(logs, self.last.next())?),
        }
        Ok(iter::from_fn(move || (self.last < until).then(|| self.read_next())))
    }

    fn read_next(&mut self) -> Result<Transaction> {
        let next = self.reader.as_mut().and_then(Iterator::next).transpose()?;
        match next.zip(self.reader.as_ref()) {
            Some(((zxid, record), reader)) if reader.is_next(self.last, &self.epoch_ends) => {
                self.last = zxid;
                Ok(Transaction::new(record)?)
            }
            _ => Err(ArchiveError::Local(format!(
                "this member's log lacks the transactions after {}",
                self.last
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use zk_storage::log::format::{file_header, write_record};

    /// The first digit is the epoch.
    fn zxid(digits: i64) -> i64 {
        ((digits / 10) << 32) + digits % 10
    }

    /// Each transaction gets its own file.
    fn write_files(snapshot: i64, log: &[i64]) -> tempfile::TempDir {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path();
        fs::write(dir.join(format!("snapshot.{:x}", zxid(snapshot))), "").unwrap();
        for zxid in log.iter().copied().map(zxid) {
            let mut file = file_header().to_vec();
            write_record(&mut file, &[&[0; 12][..], &zxid.to_be_bytes(), &[0; 12]].concat(), 32);
            fs::write(dir.join(format!("log.{zxid:x}")), file).unwrap();
        }
        temp
    }

    /// Returns `has_forked` and `continues`.
    fn overlap(snapshot: i64, log: &[i64], head: i64, committed: i64) -> (bool, bool) {
        let temp = write_files(snapshot, log);
        let dir = temp.path();
        let found = find_overlap(dir, dir, Zxid(zxid(head)), Zxid(zxid(committed))).unwrap();
        assert_eq!(found.record.is_some(), log.contains(&head));
        if snapshot != head {
            // A gap file has the same effect when its snapshot is gone.
            let path = |kind| dir.join(format!("{kind}.{:x}", zxid(snapshot)));
            fs::rename(path("snapshot"), path("gap")).unwrap();
            let marked = find_overlap(dir, dir, Zxid(zxid(head)), Zxid(zxid(committed)));
            assert_eq!(marked.unwrap(), found);
        }
        (found.has_forked, found.continues)
    }

    #[test]
    fn a_log_continues_across_epochs_from_a_record_or_a_snapshot() {
        assert_eq!(overlap(0, &[11, 12, 21, 22], 11, 21), (false, true));
        assert_eq!(overlap(15, &[11, 21], 15, 21), (false, true));
        assert_eq!(overlap(15, &[], 15, 15), (false, true));
    }

    #[test]
    fn a_leaders_snapshot_or_a_purge_is_a_hole_even_where_an_epoch_starts() {
        assert_eq!(overlap(15, &[11, 12, 21], 11, 21), (false, false));
        assert_eq!(overlap(15, &[11, 12, 21], 13, 21), (false, false));
        assert_eq!(overlap(23, &[11, 12], 11, 23), (false, false));
        assert_eq!(overlap(22, &[21, 22], 11, 22), (false, false));
    }

    #[test]
    fn a_log_that_lost_archived_transactions_has_forked() {
        assert_eq!(overlap(12, &[11, 12, 21], 13, 21), (true, false));
    }

    #[test]
    fn the_end_of_an_epoch_that_is_purged_after_the_proof_is_not_skipped() {
        let temp = write_files(0, &[11, 12, 21]);
        let (dir, head, end) = (temp.path(), Zxid(zxid(11)), Zxid(zxid(21)));
        let overlap = find_overlap(dir, dir, head, end).unwrap();
        for purged in [11, 12] {
            fs::remove_file(dir.join(format!("log.{:x}", zxid(purged)))).unwrap();
        }
        let mut tail = Tail::after(head, &overlap.epoch_ends);
        assert!(tail.read_until(dir, end).unwrap().next().unwrap().is_err());
        assert_eq!(tail.last, head);
    }
}
