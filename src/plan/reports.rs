//! The parts of `GET /member` about the archive and the disk.

use crate::crd::backup::Verification;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::Deserialize;

/// The lag above which an archive is not up to date.
pub(crate) const LAG_SECONDS_MAX: f64 = 60.0;

/// A member's archiver. A standby reports only `active`, `can_continue` and `error`.
#[derive(Clone, Debug, Default, Deserialize, PartialEq)]
#[serde(default, rename_all = "camelCase")]
pub struct ArchiveReport {
    /// Whether this member writes the archive.
    pub active: bool,
    /// Whether this member has proved that the archive has its ensemble's history.
    pub can_continue: bool,
    /// The age of the oldest write that is not archived.
    pub lag_seconds: Option<f64>,
    /// Why the member cannot write to the archive.
    pub error: Option<ArchiveFailure>,
    /// Why the member cannot delete expired data.
    pub expiry_error: Option<String>,
    /// The first and the last moment that can be restored.
    pub restorable: Option<Span>,
    /// The periods in between that cannot be restored.
    pub gaps: Vec<Span>,
    /// The newest snapshot in the archive.
    pub newest_snapshot: Option<Position>,
    /// The last check of the archive.
    pub verification: Option<Verification>,
    /// The last backups that were requested since the member started.
    pub backups: Vec<BackupReport>,
}

impl ArchiveReport {
    /// Whether the archive is too far behind.
    pub fn lags(&self) -> bool {
        self.lag_seconds.is_some_and(|lag| lag > LAG_SECONDS_MAX)
    }

    /// The backup with this name.
    pub fn backup(&self, name: &str) -> Option<&BackupReport> {
        self.backups.iter().find(|backup| backup.name == name)
    }
}

/// An error of an archiver.
#[derive(Clone, Debug, Deserialize, PartialEq)]
pub struct ArchiveFailure {
    /// Such as StorageFailed, MemberFailed or WrongKey.
    pub reason: String,
    /// What happened.
    pub message: String,
    /// When it first happened.
    pub since: Time,
}

/// A moment in an ensemble's history.
#[derive(Clone, Debug, Deserialize, PartialEq)]
pub struct Position {
    /// The last transaction, in hexadecimal.
    pub zxid: String,
    /// The time.
    pub time: Time,
}

/// A period in an ensemble's history.
#[derive(Clone, Debug, Deserialize, PartialEq)]
pub struct Span {
    /// Its beginning.
    pub from: Position,
    /// Its end.
    pub until: Position,
}

/// A requested backup. Its figures are known once it is completed.
#[derive(Clone, Debug, Default, Deserialize, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct BackupReport {
    /// The name in the request.
    pub name: String,
    /// Its progress.
    pub state: BackupState,
    /// Why it failed.
    pub error: Option<String>,
    /// The snapshot's last transaction.
    pub zxid: Option<String>,
    /// The snapshot's size.
    pub size_bytes: Option<i64>,
    /// How long it took.
    pub duration_seconds: Option<f64>,
    /// The period that can be restored up to it.
    pub range: Option<Span>,
}

/// The progress of a backup.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq)]
#[serde(rename_all = "lowercase")]
pub enum BackupState {
    /// The snapshot is in the archive.
    Completed,
    /// The member stopped retrying.
    Failed,
    /// The member takes or uploads the snapshot.
    #[default]
    #[serde(other)]
    Running,
}

/// A member's disk.
#[derive(Clone, Debug, Default, Deserialize, PartialEq)]
#[serde(default, rename_all = "camelCase")]
pub struct DiskReport {
    /// The oldest snapshot from which the logs are complete.
    pub undo_from: Option<Position>,
    /// Whether less than the reserve is free.
    pub low: bool,
    /// When the disk is full, if it fills steadily.
    pub full_at: Option<Time>,
    /// Whether this leader refuses writes because too many disks are low.
    pub refusing_writes: bool,
    /// The last damage that the member found in its files.
    pub last_damage: Option<Damage>,
}

/// A damaged file.
#[derive(Clone, Debug, Deserialize, PartialEq)]
pub struct Damage {
    /// The file and what is wrong with it.
    pub problem: String,
    /// Whether the member's files are complete again.
    pub repaired: bool,
}
