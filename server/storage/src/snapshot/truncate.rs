//! Deletes the snapshots with transactions that a leader's history lacks. For old snapshots, see
//! [`crate::retention`].

use super::{SnapshotDir, check, list_snapshots};
use crate::error::StorageError;
use crate::files;
use crate::log::read_log;
use zk_protocol::ids::Zxid;

impl SnapshotDir {
    /// Deletes every snapshot with transactions after `to`, before the log is truncated to `to`.
    /// After a crash in between, an older snapshot and the complete log remain: the history is too
    /// long, but has no gap. Java can leave a gap (ZOOKEEPER-5094), and keeps the newer snapshots.
    ///
    /// # Errors
    /// [`StorageError::CantTruncate`], before anything is deleted, if the remaining snapshots and
    /// the log do not lead to `to`. The leader must send a snapshot then.
    pub(crate) fn prepare_truncation(&self, to: Zxid) -> Result<(), StorageError> {
        let mut to_delete = Vec::new();
        let mut base = None;
        for file in list_snapshots(&self.snapshots)? {
            if file.zxid > to {
                to_delete.push(file.path);
                continue;
            }
            match check(&file) {
                // Java's snapshots can have parts of transactions after the zxid in their name.
                Ok(info) if info.fuzzy_until <= to => {
                    base = Some(file.zxid);
                    break;
                }
                Ok(_) | Err(StorageError::InvalidFile { .. }) => to_delete.push(file.path),
                Err(other) => return Err(other),
            }
        }

        if to_delete.is_empty() {
            return Ok(());
        }
        match base {
            Some(base) if self.log_connects(base, to)? => {}
            _ => return Err(StorageError::CantTruncate { to }),
        }

        for path in to_delete {
            files::remove(&path)?;
        }
        Ok(())
    }

    /// Deletes every snapshot newer than `zxid`, after the leader's tree at `zxid` was saved and
    /// the log truncated, so that the next start uses that tree.
    ///
    /// # Errors
    /// [`StorageError::Io`].
    pub(crate) fn delete_newer(&self, zxid: Zxid) -> Result<(), StorageError> {
        for file in list_snapshots(&self.snapshots)? {
            if file.zxid > zxid {
                files::remove(&file.path)?;
            }
        }
        Ok(())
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
