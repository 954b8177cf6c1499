//! Named backups. The archive has their moments, so a request that is repeated much later, or to
//! another member, takes no second snapshot. Their snapshots stay until their names are deleted.

use crate::first_layout::History;
use crate::names::Writer;
use crate::objects::Objects;
use crate::records::Record;
use crate::{Archive, ArchiveError, Result, Survey};
use serde::{Deserialize, Serialize};
use zk_protocol::ids::WallMs;
use zk_protocol::moment::{Moment, Position, Range};

/// A completed backup.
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

impl Record for BackupRecord {
    const DIR: &str = "backups";
    const KIND: &str = "backup";
}

/// A record, and where it is stored.
pub(crate) struct StoredBackup {
    pub(crate) record: BackupRecord,
    pub(crate) writer: Writer,
    object: String,
    /// An earlier release has recorded it, and may have let its data expire.
    may_have_expired: bool,
}

impl Objects {
    /// The named backups of all branches, oldest first.
    pub(crate) fn read_backups(
        &self,
        histories: &[History],
        damage: &mut Vec<ArchiveError>,
    ) -> Result<Vec<StoredBackup>> {
        let mut all = Vec::new();
        for history in histories {
            all.extend(history.read_backups(self, damage)?.into_iter().map(|(object, record)| {
                StoredBackup { record, writer: history.writer, object, may_have_expired: true }
            }));
        }
        let names = self.list_records(BackupRecord::DIR)?;
        all.extend(self.read_records(names.iter(), damage)?.into_iter().map(|(name, record)| {
            StoredBackup {
                record,
                writer: name.writer,
                object: name.listed.name,
                may_have_expired: false,
            }
        }));
        all.sort_by_key(|stored| stored.record.at.time);
        Ok(all)
    }
}

impl Survey {
    /// Deletes the name of a backup. Its snapshot then expires like any other.
    pub fn delete_backup(&self, name: &str) -> Result<()> {
        let mut all = self.objects.read_backups(&self.histories, &mut Vec::new())?;
        all.retain(|stored| stored.record.name == name);
        if all.is_empty() {
            let what = format!("backup {}", name.escape_debug());
            return Err(ArchiveError::Unknown { url: self.url(), what });
        }
        self.objects.store.delete(all.into_iter().map(|stored| stored.object))
    }
}

impl Archive {
    /// Whether the backup was taken on another branch, and not on this one.
    pub(crate) fn is_elsewhere(&self, stored: &StoredBackup) -> bool {
        let Some(run) = self.survey.run_of(stored.writer) else {
            return false;
        };
        let zxid = stored.record.at.zxid;
        !self.branch().includes(run, zxid)
            && self.survey.branches.iter().any(|other| other.includes(run, zxid))
    }

    /// The period that can be restored up to a backup. `None` if this branch lacks its data.
    pub(crate) fn range_of(&self, stored: &StoredBackup, ranges: &[Range]) -> Option<Range> {
        let to = stored.record.at;
        let range = ranges.iter().find(|range| range.contains(Moment::Zxid(to.zxid)))?;
        (!self.is_elsewhere(stored)).then_some(Range { from: range.from, to })
    }

    /// The named backups that can be restored, oldest first. `damage` gets each lost one, and each
    /// damaged record.
    pub fn backups(&self, damage: &mut Vec<ArchiveError>) -> Result<Vec<BackupRecord>> {
        let (ranges, mut restorable) = (self.catalog.ranges(), Vec::new());
        for stored in self.objects().read_backups(&self.survey.histories, damage)? {
            if self.range_of(&stored, &ranges).is_some() {
                restorable.push(stored.record);
            } else if !stored.may_have_expired && !self.is_elsewhere(&stored) {
                damage.push(stored.record.lost());
            }
        }
        Ok(restorable)
    }
}

impl BackupRecord {
    pub(crate) fn lost(&self) -> ArchiveError {
        ArchiveError::Lost {
            name: format!("backup {} at {}", self.name.escape_debug(), self.at),
            problem: "can't be restored from this ensemble's history; delete it, or use another name",
        }
    }
}
