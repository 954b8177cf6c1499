//! The moments of named backups. The archive has them, so a request that is repeated much later, or to
//! another member, takes no second snapshot under the same name.

use crate::catalog::DAY_MS;
use crate::objects::Objects;
use crate::{Archive, ArchiveError, Result};
use serde::{Deserialize, Serialize};
use zk_protocol::ids::WallMs;
use zk_protocol::moment::{Moment, Position, Range};

const DIRECTORY: &str = "backups";

/// A completed backup. Its record outlasts its data.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BackupRecord {
    /// The name in the request.
    pub name: String,
    /// Its snapshot.
    pub at: Position,
    pub(crate) started: WallMs,
    pub(crate) duration_seconds: f64,
    pub(crate) bytes: u64,
}

impl BackupRecord {
    /// The period that can be restored up to the backup. `None` if its data is expired or lost.
    #[must_use]
    pub fn range_in(&self, ranges: &[Range]) -> Option<Range> {
        let range = ranges.iter().find(|range| range.contains(Moment::Zxid(self.at.zxid)))?;
        Some(Range { from: range.from, to: self.at })
    }
}

impl Objects {
    /// The file of a backup's record. It is named by a hash, because a backup's name can be too
    /// long for a file name.
    fn backup_file(&self, name: &str) -> String {
        format!("{DIRECTORY}/{}.json", self.hash(name))
    }

    pub(crate) fn get_backup(&self, name: &str) -> Result<Option<BackupRecord>> {
        self.get_json(&self.backup_file(name))
    }

    pub(crate) fn put_backup(&self, record: &BackupRecord) -> Result<()> {
        let text = serde_json::to_vec(record).map_err(ArchiveError::local)?;
        self.put(&self.backup_file(&record.name), &text[..]).map(drop)
    }
}

impl Archive {
    /// The named backups that can be restored, oldest first. `report` gets each damaged record.
    pub fn backups(&self, mut report: impl FnMut(ArchiveError)) -> Result<Vec<BackupRecord>> {
        let (objects, ranges) = (&self.objects, self.catalog.ranges());
        let oldest_ms = ranges.first().map_or(0, |range| range.from.time.0);
        let mut files = Vec::new();
        objects.store.list(&objects.path(DIRECTORY), None, |file, meta| {
            // The records of years stay. The margin allows for the storage's clock.
            if meta.last_modified.timestamp_millis() > oldest_ms - DAY_MS {
                files.push(format!("{DIRECTORY}/{file}"));
            }
        })?;

        let mut records: Vec<BackupRecord> = Vec::new();
        for file in files {
            match objects.get_json::<BackupRecord>(&file) {
                Err(error @ ArchiveError::Damaged { .. }) => report(error),
                record => records.extend(record?),
            }
        }
        records.retain(|record| record.range_in(&ranges).is_some());
        records.sort_by_key(|record| record.at.time);
        Ok(records)
    }
}
