//! Reads a member's own files for the archive.

use crate::names::{Mark, Point};
use crate::objects::Objects;
use crate::{ArchiveError, Result};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::iter;
use std::path::PathBuf;
use zk_protocol::ids::Zxid;
use zk_storage::snapshot::scan;
use zk_storage::timeline::Transaction;
use zk_storage::{LogReader, StorageError, list_gaps, list_snapshots, read_log};

/// A member's two directories `version-2`.
pub(crate) struct LocalLog {
    pub(crate) snapshots: PathBuf,
    pub(crate) logs: PathBuf,
}

/// The next record. Damage is a hole, too.
fn read(reader: &mut LogReader) -> Result<Option<(Zxid, Bytes)>> {
    match reader.next().transpose() {
        Err(error @ StorageError::Io { .. }) => Err(error.into()),
        next => Ok(next.unwrap_or_default()),
    }
}

impl LocalLog {
    /// The marks of those of `zxids` that the log or a snapshot has.
    pub(crate) fn marks(
        &self,
        objects: &Objects,
        zxids: &BTreeSet<Zxid>,
    ) -> Result<BTreeMap<Zxid, Mark>> {
        let mut marks = BTreeMap::new();
        let (Some(first), Some(last)) = (zxids.first(), zxids.last()) else {
            return Ok(marks);
        };
        let mut reader = read_log(&self.logs, *first)?;
        while let Some((zxid, record)) = read(&mut reader)?.filter(|(zxid, _)| zxid <= last) {
            if zxids.contains(&zxid) {
                marks.insert(zxid, objects.mark_of(&record));
            }
        }

        for snapshot in list_snapshots(&self.snapshots)? {
            if zxids.contains(&snapshot.zxid)
                && !marks.contains_key(&snapshot.zxid)
                && let Ok(file) = File::open(&snapshot.path)
                && let Ok(checked) = scan(file, snapshot.zxid, &mut |_, _| {})
                && let Some((_, digest)) = checked.digest.filter(|(at, _)| *at == snapshot.zxid)
            {
                marks.insert(snapshot.zxid, objects.mark_of_tree(Some(digest)));
            }
        }
        Ok(marks)
    }

    /// The last transaction before `zxid` in the file that would have `zxid`.
    fn last_before(&self, zxid: Zxid) -> Result<Option<Zxid>> {
        let mut reader = read_log(&self.logs, zxid)?;
        read(&mut reader)?;
        Ok(reader.last_skipped())
    }

    /// As [`LocalLog::last_before`], with its mark.
    pub(crate) fn point_before(&self, objects: &Objects, zxid: Zxid) -> Result<Option<Point>> {
        let marks = self.marks(objects, &self.last_before(zxid)?.into_iter().collect())?;
        Ok(marks.into_iter().next().map(|(zxid, mark)| Point { zxid, mark }))
    }

    /// The transaction `count` before `zxid`, or the start of the oldest epoch that the log has.
    pub(crate) fn count_back(&self, mut zxid: Zxid, mut count: i64) -> Result<Zxid> {
        while count >= zxid.counter() {
            let start = zxid.epoch().start();
            let Some(before) = self.last_before(start)? else {
                return Ok(start);
            };
            (count, zxid) = (count - zxid.counter(), before);
        }
        Ok(Zxid(zxid.0 - count))
    }

    /// The log after `head`, if it has all transactions from there to `committed`. This reads all of
    /// them: a leader's snapshot leaves a hole, and the records before the hole may never have been
    /// committed.
    pub(crate) fn tail_after(&self, head: Zxid, committed: Zxid) -> Result<Option<Tail>> {
        let snapshots =
            Vec::from_iter(list_snapshots(&self.snapshots)?.iter().map(|file| file.zxid));
        // Where Java's files start a new epoch, only the leader's snapshot or its gap file shows a hole.
        let known = [&snapshots[..], &list_gaps(&self.snapshots)?].concat();

        let mut reader = read_log(&self.logs, head)?;
        let (mut epoch_ends, mut last) = (Vec::new(), head);
        if let Some((zxid, _)) =
            read(&mut reader)?.filter(|(zxid, _)| *zxid != head && head < committed)
        {
            // Otherwise, purged files may have had the rest of the epoch.
            let starts_here = zxid == head.next() || snapshots.contains(&head);
            if !starts_here || !reader.is_next(head, &known) {
                return Ok(None);
            }
            last = zxid;
        }

        while last < committed
            && let Some((zxid, _)) = read(&mut reader)?
            && reader.is_next(last, &known)
        {
            if zxid.epoch() != last.epoch() {
                epoch_ends.push(last);
            }
            last = zxid;
        }
        epoch_ends.push(last);
        let logs = self.logs.clone();
        Ok((last == committed).then_some(Tail { logs, last: head, reader: None, epoch_ends }))
    }
}

/// Follows the log while it grows. Valid only until the member stops serving.
pub(crate) struct Tail {
    logs: PathBuf,
    last: Zxid,
    /// Never reads beyond the durable records: a reader that has reached the end stays there.
    reader: Option<LogReader>,
    /// The last transaction of each epoch. In Java's files, they show if the rest of an epoch was purged since.
    epoch_ends: Vec<Zxid>,
}

impl Tail {
    /// Returns the transactions after `head` up to `until`, which must be durable. The iterator
    /// yields an error if one is missing.
    pub(crate) fn read(
        &mut self,
        head: Zxid,
        until: Zxid,
    ) -> Result<impl Iterator<Item = Result<Transaction>>> {
        // An upload has failed.
        if head != self.last {
            (self.last, self.reader) = (head, None);
        }
        match &mut self.reader {
            _ if until <= self.last => {}
            Some(reader) => reader.refresh(&self.logs)?,
            None => self.reader = Some(read_log(&self.logs, self.last.next())?),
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

    fn local(dir: &tempfile::TempDir) -> LocalLog {
        LocalLog { snapshots: dir.path().into(), logs: dir.path().into() }
    }

    fn continues(snapshot: i64, log: &[i64], head: i64, committed: i64) -> bool {
        let dir = write_files(snapshot, log);
        let find =
            || local(&dir).tail_after(Zxid(zxid(head)), Zxid(zxid(committed))).unwrap().is_some();
        let found = find();
        if snapshot != head {
            // A gap file has the same effect when its snapshot is gone.
            let path = |kind| dir.path().join(format!("{kind}.{:x}", zxid(snapshot)));
            fs::rename(path("snapshot"), path("gap")).unwrap();
            assert_eq!(find(), found);
        }
        found
    }

    #[test]
    fn a_log_continues_across_epochs_from_a_record_or_a_snapshot() {
        assert!(continues(0, &[11, 12, 21, 22], 11, 21));
        assert!(continues(15, &[11, 21], 15, 21));
        assert!(continues(15, &[], 15, 15));
    }

    #[test]
    fn a_leaders_snapshot_or_a_purge_is_a_hole_even_where_an_epoch_starts() {
        assert!(!continues(15, &[11, 12, 21], 11, 21));
        assert!(!continues(15, &[11, 12, 21], 13, 21));
        assert!(!continues(23, &[11, 12], 11, 23));
        assert!(!continues(22, &[21, 22], 11, 22));
    }

    #[test]
    fn a_log_that_lacks_the_head_continues_only_from_before_it() {
        assert!(!continues(12, &[11, 12, 21], 13, 21));
        let dir = write_files(12, &[11, 12, 21]);
        let objects = crate::download::tests::connect(dir.path(), None);
        let before = local(&dir).point_before(&objects, Zxid(zxid(13))).unwrap();
        assert_eq!(before.map(|point| point.zxid), Some(Zxid(zxid(12))));
    }

    #[test]
    fn counting_back_continues_at_the_end_of_the_epoch_before() {
        let dir = write_files(0, &[11, 12, 13, 31, 32]);
        let back = |count| local(&dir).count_back(Zxid(zxid(32)), count).unwrap().0;
        assert_eq!([1, 2, 3, 9].map(back), [31, 13, 12, 10].map(zxid));
    }

    #[test]
    fn the_end_of_an_epoch_that_is_purged_after_the_check_is_not_skipped() {
        let dir = write_files(0, &[11, 12, 21]);
        let (head, end) = (Zxid(zxid(11)), Zxid(zxid(21)));
        let mut tail = local(&dir).tail_after(head, end).unwrap().unwrap();
        for purged in [11, 12] {
            fs::remove_file(dir.path().join(format!("log.{:x}", zxid(purged)))).unwrap();
        }
        assert!(tail.read(head, end).unwrap().next().unwrap().is_err());
    }
}
