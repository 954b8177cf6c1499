//! The field `archive` of `/member`. It also shows the results of `POST /commands/archive` and
//! `POST /commands/backup`.

use serde::{Deserialize, Serialize};
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::moment::Position;

/// The lag above which an archive is not up to date.
pub const LAG_SECONDS_MAX: f64 = 60.0;

/// The archive keeps no record of backups whose names begin like this. No ZooKeeperBackup has such a name.
pub const SCHEDULED_BACKUP_PREFIX: &str = "scheduled_";

/// A member's archiver. A standby reports only `active`, `error` and `backups`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ArchiveReport {
    /// Whether this member writes the archive.
    pub active: bool,
    /// The age of the oldest write that is not archived.
    pub lag_seconds: Option<f64>,
    /// Why the member cannot write to the archive.
    pub error: Option<ArchiveFailure>,
    /// Why the member cannot delete expired data.
    pub expiry_error: Option<String>,
    /// The first and the last moment that can be restored.
    pub restorable: Option<Period>,
    /// The latest periods in between that cannot be restored.
    pub gaps: Vec<Period>,
    /// The newest snapshot in the archive.
    pub newest_snapshot: Option<Position>,
    /// The size of all objects in the archive.
    pub size_bytes: u64,
    /// The last check of the archive.
    pub verification: Option<VerificationReport>,
    /// The last backups that were requested since the member started.
    pub backups: Vec<BackupReport>,
    /// The zxids of the named backups that can be restored. `None` until the archive was listed.
    pub named_backups: Option<Vec<Zxid>>,
    /// The archive's branches, unless only this member's counts.
    pub fork: Option<String>,
    /// The last drill that has passed.
    pub drill: Option<DrillReport>,
    /// Why a later drill has failed.
    pub drill_error: Option<String>,
    /// The sealed credentials that a rebuild has found, until the operator has sealed its own. Also on
    /// a standby.
    pub restored_credentials: Option<String>,
}

impl ArchiveReport {
    /// Whether the archive is more than [`LAG_SECONDS_MAX`] behind.
    pub fn lags(&self) -> bool {
        self.lag_seconds.is_some_and(|lag| lag > LAG_SECONDS_MAX)
    }

    /// The backup with this name.
    pub fn backup(&self, name: &str) -> Option<&BackupReport> {
        self.backups.iter().find(|backup| backup.name == name)
    }
}

/// An error of an archiver.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveFailure {
    /// Such as StorageFailed, MemberFailed or WrongKey.
    pub reason: String,
    /// What happened.
    pub message: String,
    /// When it first happened.
    pub since: WallMs,
}

/// A period in an ensemble's history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Period {
    /// Its beginning.
    pub from: Position,
    /// Its end.
    pub until: Position,
}

/// A check of the archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerificationReport {
    /// When it ended.
    pub time: WallMs,
    /// Why it failed.
    pub error: Option<String>,
}

/// A restore of the newest moment that has given the ensemble's tree. Archives store it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DrillReport {
    /// When it ended.
    pub time: WallMs,
    /// How long it took.
    pub duration_seconds: f64,
    /// The last restored transaction.
    pub at: Position,
    /// The last zxid for which the ensemble has recorded a digest. Releases of Apache's server before
    /// 3.6 record none with their transactions.
    pub compared_at: Zxid,
    /// The size of the tree.
    pub nodes: u64,
}

/// A requested backup. Its figures are known once it is completed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct BackupReport {
    /// The name in the request.
    pub name: String,
    /// Its progress.
    pub state: BackupState,
    /// When it was requested. A completed backup has the time of the request that took its snapshot.
    pub started: WallMs,
    /// Why it failed.
    pub error: Option<String>,
    /// The snapshot's last transaction.
    pub zxid: Option<Zxid>,
    /// The snapshot's size.
    pub size_bytes: Option<u64>,
    /// How long it took.
    pub duration_seconds: Option<f64>,
    /// The period that can be restored up to it.
    pub range: Option<Period>,
}

/// The progress of a backup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BackupState {
    /// The snapshot is in the archive.
    Completed,
    /// The member stopped retrying.
    Failed,
    /// The member takes or uploads the snapshot. Also stands for the states of a later build.
    #[default]
    #[serde(other)]
    Running,
}
