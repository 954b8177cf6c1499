//! Quarantines the snapshots with transactions that a leader's history lacks. For old snapshots, see
//! [`crate::retention`].

use super::{SnapshotDir, check, list_snapshots};
use crate::error::StorageError;
use crate::files::quarantine::add_to_quarantine;
use crate::log::read_log;
use zk_protocol::ids::Zxid;

impl SnapshotDir {
    /// Quarantines every snapshot with transactions after `to`, before the log is truncated to `to`.
    /// After a crash in between, an older snapshot and the complete log remain: the history is too
    /// long, but has no gap. Java can leave a gap (ZOOKEEPER-5094), and keeps the newer snapshots.
    ///
    /// # Errors
    /// [`StorageError::CantTruncate`], before anything is moved, if the remaining snapshots and
    /// the log do not lead to `to`. The leader must send a snapshot then.
    pub(crate) fn prepare_truncation(&self, to: Zxid) -> Result<(), StorageError> {
        let mut given_up = Vec::new();
        let mut base = None;
        for file in list_snapshots(&self.snapshots)? {
            if file.zxid > to {
                given_up.push(file.path);
                continue;
            }
            match check(&file) {
                // Java's snapshots can have parts of transactions after the zxid in their name.
                Ok(info) if info.fuzzy_until <= to => {
                    base = Some(file.zxid);
                    break;
                }
                Ok(_) | Err(StorageError::InvalidFile { .. }) => given_up.push(file.path),
                Err(other) => return Err(other),
            }
        }

        if given_up.is_empty() {
            return Ok(());
        }
        match base {
            Some(base) if self.log_connects(base, to)? => {}
            _ => return Err(StorageError::CantTruncate { to }),
        }

        add_to_quarantine(&given_up)
    }

    /// Quarantines every snapshot newer than `zxid`, after the leader's tree at `zxid` was saved and
    /// the log truncated, so that the next start uses that tree.
    ///
    /// # Errors
    /// [`StorageError::Io`].
    pub(crate) fn quarantine_newer(&self, zxid: Zxid) -> Result<(), StorageError> {
        let newer = list_snapshots(&self.snapshots)?.into_iter().filter(|file| file.zxid > zxid);
        add_to_quarantine(&Vec::from_iter(newer.map(|file| file.path)))
    }

    /// Whether the log has every transaction between a snapshot and a position.
    fn log_connects(&self, base: Zxid, to: Zxid) -> Result<bool, StorageError> {
        let mut last = base;
        let mut reader = read_log(&self.logs, base.next())?;
        while last < to
            && let Some((zxid, _)) = reader.next().transpose()?
        {
            if !reader.is_next(last, &[]) {
                return Ok(false);
            }
            if zxid > to {
                break;
            }
            last = zxid;
        }
        // `to` can be the start of an epoch, which is no transaction.
        Ok(last == to || (last < to && to.counter() == 0))
    }
}
