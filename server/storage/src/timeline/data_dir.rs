//! The history in a member's directories, written by Zabra or by Apache's server.
//!
//! The logs alone are not a history. A member that receives a leader's snapshot keeps its old logs.
//! They can end in proposals that were never committed. If a new epoch follows the snapshot, the
//! zxids show no gap either. The evidence is a snapshot that the logs do not lead to.

use super::{HistoryError, Snapshot, Source, Transaction, Transactions, until_error};
use crate::{
    SnapshotFile, StorageError, follows, list_gaps, list_logs, list_snapshots, read_log,
    read_log_file, snapshot,
};
use std::fs::File;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use zk_os::now;
use zk_protocol::ids::{Epoch, WallMs, Zxid};
use zk_protocol::moment::Range;

/// Reads a member's files without locking or changing them.
#[derive(Clone, Debug)]
pub struct DataDir {
    snapshots: PathBuf,
    logs: PathBuf,
    committed: Option<Zxid>,
}

impl DataDir {
    /// `snapshots` and `logs` are `version-2` directories. `committed` is the last committed and
    /// durable transaction of a running member. Without it, the history ends where the log does.
    #[must_use]
    pub fn new(snapshots: PathBuf, logs: PathBuf, committed: Option<Zxid>) -> Self {
        DataDir { snapshots, logs, committed }
    }

    fn end(&self) -> Zxid {
        self.committed.unwrap_or(Zxid(i64::MAX))
    }

    /// The snapshots up to the last committed transaction, oldest first.
    fn snapshot_files(&self) -> Result<Vec<SnapshotFile>, StorageError> {
        let files = list_snapshots(&self.snapshots)?.into_iter().rev();
        Ok(files.filter(|file| file.zxid <= self.end()).collect())
    }

    /// Looks for a gap between the epoch of `from` and a later epoch's snapshot. If the logs have
    /// such a gap, returns the last transaction before it that is known to be committed. Otherwise
    /// returns `None`.
    fn end_before_gap(
        &self,
        from: Zxid,
        files: &[SnapshotFile],
    ) -> Result<Option<Zxid>, HistoryError> {
        let epoch = from.epoch();
        let (earlier, later) =
            files.split_at(files.partition_point(|file| file.zxid.epoch() <= epoch));
        let Some(witness) = later.first() else {
            return Ok(None);
        };
        match self.leads_to_next_epoch(from, earlier, later) {
            Ok(true) => return Ok(None),
            Err(error) if !error.is_loss() => return Err(error),
            Ok(false) | Err(_) => {}
        }

        // A transaction that left its zxid in a later snapshot was committed, as were all before it.
        let known = earlier.last().map_or(Zxid::ZERO, |file| file.zxid);
        let mut proven = known;
        let Ok(input) = File::open(&witness.path) else {
            return Ok(Some(known));
        };
        let scanned = snapshot::scan(input, witness.zxid, &mut |_, stat| {
            let zxids = [stat.czxid, stat.mzxid, stat.pzxid].into_iter();
            proven = zxids.filter(|zxid| zxid.epoch() == epoch).fold(proven, Zxid::max);
        });
        Ok(Some(scanned.map_or(known, |_| proven)))
    }

    /// Whether the logs have all transactions from the epoch of `from` up to the next epoch. `earlier` are
    /// the snapshots up to the epoch of `from`, and `later` the others.
    fn leads_to_next_epoch(
        &self,
        from: Zxid,
        earlier: &[SnapshotFile],
        later: &[SnapshotFile],
    ) -> Result<bool, HistoryError> {
        let mut starts = list_logs(&self.logs)?.into_iter().map(|(first, _)| first);
        let last_file = starts.rfind(|first| first.epoch() <= from.epoch());
        let (mut last, mut next) = (None, None);
        for entry in read_log(&self.logs, last_file.unwrap_or(from).max(from))? {
            let (zxid, payload) = entry?;
            if zxid.epoch() > from.epoch() {
                // Only a standalone server's counter overflows, and it commits all that it logs.
                if zxid.counter() == 0 {
                    return Ok(true);
                }
                next = Some(zxid);
                break;
            }
            last = Some(payload);
        }

        let digest_of = |file| Some(snapshot::check(file).ok()?.digest?.1);
        for file in later.iter().take_while(|file| next.is_none_or(|next| file.zxid < next)) {
            if file.zxid.counter() != 0 {
                return Ok(false);
            }
            // The start of an epoch is no transaction. Only digests show whether any are missing.
            let before = match last.clone() {
                Some(last) => {
                    Transaction::new(last)?.decode()?.digest.map(|digest| digest.tree_digest)
                }
                None if file.zxid == Epoch(1).start() && digest_of(file).is_none() => continue,
                None => earlier.last().and_then(digest_of),
            };
            if before.is_none() || before != digest_of(file) {
                return Ok(false);
            }
        }
        Ok(next.is_none_or(|next| next.counter() == 1))
    }
}

/// A snapshot stands for the moment this long after its file's time. The clock of file times is coarse, and
/// differs from the leader's.
pub(crate) const CLOCK_MARGIN_MS: i64 = 1000;

impl Source for DataDir {
    fn snapshots(&self) -> Result<Vec<Snapshot>, HistoryError> {
        let logs = list_logs(&self.logs)?;
        let describe = |file: SnapshotFile| {
            // The file may have been purged meanwhile.
            let meta = file.path.metadata().ok()?;
            let margin = meta.mtime_nsec() / 1_000_000 + CLOCK_MARGIN_MS;
            let written = WallMs(meta.mtime().saturating_mul(1000).saturating_add(margin));
            // A copied file has the time of the copy.
            let next_log = logs.get(logs.partition_point(|(first, _)| *first <= file.zxid));
            let next = next_log.and_then(|(_, path)| read_log_file(path).next()?.ok());
            let next = next.and_then(|(_, payload)| Transaction::new(payload).ok());
            Some(Snapshot {
                zxid: file.zxid,
                time: next.map_or(written, |next| next.time.min(written)),
                bytes: meta.len(),
                name: file.path.display().to_string(),
            })
        };
        Ok(self.snapshot_files()?.into_iter().filter_map(describe).collect())
    }

    fn open_snapshot(&self, snapshot: &Snapshot) -> Result<Box<dyn Read + '_>, HistoryError> {
        let file = File::open(&snapshot.name).map_err(StorageError::io("read", &snapshot.name))?;
        Ok(Box::new(file))
    }

    /// Reads the transactions after `after` from the log. Ends with [`HistoryError::Gap`] where the log may
    /// lack some, for example because the member caught up by a leader's snapshot. Zxids alone can't show
    /// that an epoch's last transactions are missing, so the snapshots' positions are consulted too.
    fn transactions(&self, after: Zxid) -> Result<Transactions<'_>, HistoryError> {
        let mut files = self.snapshot_files()?;
        // A leader's snapshot counts even if it was damaged and removed since.
        let received = list_gaps(&self.snapshots)?.into_iter();
        let received = received.filter(|zxid| *zxid <= self.end());
        let path = |zxid: Zxid| self.snapshots.join(format!("snapshot.{:x}", zxid.0));
        files.extend(received.filter_map(|zxid| SnapshotFile::at(&path(zxid))));
        files.sort_by_key(|file| file.zxid);
        files.dedup_by_key(|file| file.zxid);

        let mut gap_after = self.end_before_gap(after, &files)?;
        let mut reader = read_log(&self.logs, after.next())?;
        let mut last = after;
        Ok(until_error(move || {
            if last >= self.end() {
                return Ok(None);
            }
            let gap = Err(HistoryError::Gap { after: last });
            let next = reader.next().transpose()?;
            let next = next.filter(|(zxid, _)| *zxid <= self.end());
            // The log's part of this epoch ends here. A later snapshot of the epoch proves that it went on.
            if next.as_ref().is_none_or(|(zxid, _)| *zxid != last.next()) {
                let is_skipped = |zxid: Zxid| zxid > last && zxid.epoch() == last.epoch();
                if gap_after.is_some() || files.iter().any(|file| is_skipped(file.zxid)) {
                    return gap;
                }
            }
            let Some((zxid, payload)) = next else {
                // A zxid with the counter 0 is the start of an epoch, and has no record.
                let is_complete = self.committed.is_none_or(|end| end.counter() == 0);
                return if is_complete { Ok(None) } else { gap };
            };

            if zxid.epoch() != last.epoch() {
                // If `after` is from another source, purged logs may have had the rest of its epoch.
                let is_logged = reader
                    .last_skipped()
                    .is_some_and(|before| before == after || after.counter() == 0);
                if last == after && !is_logged && files.iter().all(|file| file.zxid != after) {
                    return gap;
                }
                gap_after = self.end_before_gap(zxid, &files)?;
            }

            // `end_before_gap` judges a link to a snapshot at the start of an epoch.
            let lacks_end =
                reader.previous().is_some_and(|previous| previous > last && previous.counter() > 0);
            if lacks_end || !follows(last, zxid) || gap_after.is_some_and(|end| zxid > end) {
                return gap;
            }
            last = zxid;
            Transaction::new(payload).map(Some)
        }))
    }

    fn ranges(&self) -> Result<Vec<Range>, HistoryError> {
        let mut ranges: Vec<Range> = Vec::new();
        for from in self.snapshots()?.iter().map(Snapshot::position) {
            if ranges.last().is_some_and(|last| from.zxid <= last.to.zxid) {
                continue;
            }
            let mut to = from;
            for transaction in self.transactions(from.zxid)? {
                match transaction {
                    Ok(transaction) => to = transaction.position(),
                    Err(error) if error.is_loss() => {}
                    Err(error) => return Err(error),
                }
            }
            ranges.push(Range { from, to });
        }
        Ok(ranges)
    }

    fn complete_until(&self) -> Option<WallMs> {
        self.committed.map(|_| now())
    }
}
