//! One snapshot's file as a history.

use super::{CLOCK_MARGIN_MS, HistoryError, Snapshot, Source, Transactions};
use crate::{SnapshotFile, StorageError};
use std::fs::File;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::moment::Range;

/// A snapshot that was downloaded or copied without the logs around it.
pub struct LoneSnapshot(Snapshot);

impl LoneSnapshot {
    /// Its moment is the time of the file.
    pub fn open(file: &SnapshotFile) -> Result<Self, StorageError> {
        let meta = file.path.metadata().map_err(StorageError::io("read", &file.path))?;
        Ok(LoneSnapshot(Snapshot {
            zxid: file.zxid,
            time: WallMs(meta.mtime().saturating_mul(1000).saturating_add(CLOCK_MARGIN_MS)),
            bytes: meta.len(),
            name: file.path.display().to_string(),
        }))
    }
}

impl Source for LoneSnapshot {
    fn snapshots(&self) -> Result<Vec<Snapshot>, HistoryError> {
        Ok(vec![self.0.clone()])
    }

    fn open_snapshot(&self, snapshot: &Snapshot) -> Result<Box<dyn Read + '_>, HistoryError> {
        let file = File::open(&snapshot.name).map_err(StorageError::io("read", &snapshot.name))?;
        Ok(Box::new(file))
    }

    fn transactions(&self, _: Zxid) -> Result<Transactions<'_>, HistoryError> {
        Ok(Box::new(std::iter::empty()))
    }

    fn ranges(&self) -> Result<Vec<Range>, HistoryError> {
        Ok(vec![Range { from: self.0.position(), to: self.0.position() }])
    }

    fn complete_until(&self) -> Option<WallMs> {
        None
    }

    fn reaches_end(&self) -> bool {
        false
    }
}
