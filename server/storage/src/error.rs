//! The errors of this crate. Their texts tell an administrator what to do.

use rustix::io::Errno;
use std::io;
use std::path::PathBuf;
use zk_protocol::ids::{Epoch, ServerId, Zxid};
use zk_protocol::jute::JuteError;

/// Why a file or directory can't be used.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// An operation on a file or directory failed.
    #[error("can't {doing} {}: {source}{}", path.display(), hint(source))]
    Io {
        /// The operation, as a verb.
        doing: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The operating system refused a thread.
    #[error("can't start {thread}: {source}")]
    Thread {
        /// The thread's description.
        thread: &'static str,
        /// The cause.
        source: io::Error,
    },
    /// A snapshot was not written.
    #[error(
        "the snapshot was cancelled, because this member stopped serving or the disk of its log hangs"
    )]
    SnapshotCancelled,
    /// A directory is missing, and `datadir.autocreate` is off.
    #[error("{} is missing and datadir.autocreate is false; create it, or check dataDir and dataLogDir", path.display())]
    DirectoryMissing {
        /// The directory.
        path: PathBuf,
    },
    /// A restore into the directory has failed, was killed, or is still running.
    #[error(
        "{path} shows that a restore has not finished; run the restore again, or delete that file to use the directory as it is"
    )]
    UnfinishedRestore {
        /// The marker.
        path: PathBuf,
    },
    /// Snapshots in the directory of logs, or logs in the directory of snapshots.
    #[error("{} holds {found}; check whether dataDir and dataLogDir are swapped. `zabra init` moves the logs to a new dataLogDir", path.display())]
    DirectoriesMixedUp {
        /// The directory.
        path: PathBuf,
        /// What should not be in it.
        found: &'static str,
    },
    /// The directory has no data, but a subdirectory has.
    #[error("{} has no ZooKeeper data, but {} has; use that subdirectory as dataDir or dataLogDir (on Kubernetes: spec.adopt), or move it out of {} to start empty", path.display(), found.display(), path.display())]
    NestedData {
        /// dataDir or dataLogDir.
        path: PathBuf,
        /// The subdirectory.
        found: PathBuf,
    },
    /// Another process uses the directory.
    #[error("{} is in use{}; stop the other server first", path.display(), .holder.map(|pid| format!(" by process {pid}")).unwrap_or_default())]
    InUse {
        /// The directory.
        path: PathBuf,
        /// The other process, if known.
        holder: Option<u32>,
    },
    /// The disk is full. Nothing of the batch was logged; the log can continue once space is free.
    #[error("no space to log transaction {first} in {}; nothing was written, free some space", path.display())]
    DiskFull {
        /// The first transaction of the batch.
        first: Zxid,
        /// The log file or directory.
        path: PathBuf,
    },
    /// An earlier write or fsync failed, so the content of the disk is unknown. The log accepts
    /// nothing more; the server must stop and recover at its next start.
    #[error("the log in {} accepts no transactions after an earlier failure ({reason}); restart the server", path.display())]
    Poisoned {
        /// The log's directory.
        path: PathBuf,
        /// The first failure.
        reason: String,
    },
    /// A transaction was appended that is not newer than the last one.
    #[error("transaction {zxid} can't be logged after {last}")]
    NotAfterLast {
        /// The transaction.
        zxid: Zxid,
        /// The last one in the log.
        last: Zxid,
    },
    /// A payload that is empty or too long.
    #[error("a transaction of {len} bytes can't be logged")]
    BadPayload {
        /// Its length.
        len: usize,
    },
    /// A file is damaged, or not of the type that its name says.
    #[error("{} is not a valid {expected}: {problem}", path.display())]
    InvalidFile {
        /// The file.
        path: PathBuf,
        /// Such as `transaction log` or `snapshot`.
        expected: &'static str,
        /// What is wrong.
        problem: String,
    },
    /// A damaged record that no power cut explains. Acknowledged transactions may be lost.
    #[error("{} is damaged at byte {offset}: {problem}", path.display())]
    LogDamaged {
        /// The log file.
        path: PathBuf,
        /// Where the damage was found.
        offset: u64,
        /// What is wrong.
        problem: String,
    },
    /// A record with a correct checksum that this server does not understand.
    #[error("transaction {zxid} in {} is intact, but this server can't decode it: {source}", path.display())]
    Undecodable {
        /// The log file.
        path: PathBuf,
        /// The transaction.
        zxid: Zxid,
        /// What is wrong.
        source: JuteError,
    },
    /// Transactions are missing between two others.
    #[error("the transactions between {from} and {to} are missing before {}", path.display())]
    LogGap {
        /// The last transaction before the gap.
        from: Zxid,
        /// The first one after it.
        to: Zxid,
        /// The file that has it.
        path: PathBuf,
    },
    /// Durable transactions are missing at the end of the log.
    #[error("the history in {} ends at {found}, but was durable up to {durable}", path.display())]
    LogEndMissing {
        /// The directory of the logs.
        path: PathBuf,
        /// The last transaction found.
        found: Zxid,
        /// The last transaction that was durable.
        durable: Zxid,
    },
    /// The watermark is damaged, or records that an epoch file was.
    #[error("durableZxid in {} or an epoch file was damaged, so the history can't be proved complete", path.display())]
    Untrusted {
        /// The directory of the logs.
        path: PathBuf,
    },
    /// The directory of the logs is new, or not the one that the server last used.
    #[error(
        "the snapshots in {1} belong to another transaction log than that in {0}, whose file ownLogDirId \
         differs or is missing; check dataLogDir (spec.storage.log), and that its volume is mounted", log_dir.display(), snap_dir.display()
    )]
    LogDirChanged {
        /// Where the logs should be.
        log_dir: PathBuf,
        /// Where the snapshots are.
        snap_dir: PathBuf,
    },
    /// Every snapshot is damaged, or the log after the newest intact one ends before a damaged one.
    #[error("no usable snapshot in {}: {problem}", path.display())]
    NoUsableSnapshot {
        /// The directory.
        path: PathBuf,
        /// What was tried.
        problem: String,
    },
    /// Logs without any snapshot. Source: `FileTxnSnapLog.java` restore, ZOOKEEPER-2325 and 3056.
    #[error(
        "{} has transaction logs, but {} has no snapshot. \
         If ZooKeeper 3.4 wrote them, set snapshot.trust.empty=true for one start; otherwise check dataDir, or restore the snapshot", log_dir.display(), snap_dir.display()
    )]
    LogsWithoutSnapshot {
        /// Where the logs are.
        log_dir: PathBuf,
        /// Where a snapshot should be.
        snap_dir: PathBuf,
    },
    /// The history can't be truncated: the remaining snapshots and logs do not lead to `to`.
    #[error(
        "can't truncate to {to}: no snapshot at or before it is left, so the leader must send one"
    )]
    CantTruncate {
        /// The position.
        to: Zxid,
    },
    /// An epoch file is invalid or missing, or contradicts the other one.
    #[error("{}: {problem}", path.display())]
    BadEpoch {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        problem: String,
    },
    /// `currentEpoch` and `acceptedEpoch` are older than the epoch of the last transaction.
    #[error("currentEpoch {current} in {} is older than the epoch of the last transaction, {last}", path.display())]
    EpochBehindLog {
        /// The file.
        path: PathBuf,
        /// Its content.
        current: Epoch,
        /// The last transaction.
        last: Zxid,
    },
    /// `myid` has another member's id.
    #[error("{} says {found}, not {wanted}; this disk belongs to another member", path.display())]
    WrongMember {
        /// The file.
        path: PathBuf,
        /// Its content.
        found: String,
        /// The expected id.
        wanted: ServerId,
    },
    /// `cluster-id` has another cluster's id.
    #[error("{} says {found}, not {wanted}; this disk belongs to another cluster", path.display())]
    WrongCluster {
        /// The file.
        path: PathBuf,
        /// Its content.
        found: String,
        /// The expected id.
        wanted: String,
    },
}

impl StorageError {
    /// Wraps an I/O error; `doing` is the operation, as a verb.
    pub fn io(
        doing: &'static str,
        path: impl Into<PathBuf>,
    ) -> impl FnOnce(io::Error) -> StorageError {
        let path = path.into();
        move |source| StorageError::Io { doing, path, source }
    }

    /// Whether the disk may lack something that this server has acknowledged. A leader can repair
    /// that, a restart can't.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        match self {
            StorageError::InvalidFile { .. }
            | StorageError::LogDamaged { .. }
            | StorageError::LogGap { .. }
            | StorageError::Undecodable { .. }
            | StorageError::LogEndMissing { .. }
            | StorageError::Untrusted { .. }
            | StorageError::LogDirChanged { .. }
            | StorageError::NoUsableSnapshot { .. }
            | StorageError::LogsWithoutSnapshot { .. }
            | StorageError::BadEpoch { .. }
            | StorageError::EpochBehindLog { .. } => true,
            // An unreadable sector.
            StorageError::Io { doing, source, .. } => {
                *doing == "read" && source.raw_os_error() == Some(Errno::IO.raw_os_error())
            }
            StorageError::Thread { .. }
            | StorageError::SnapshotCancelled
            | StorageError::DirectoryMissing { .. }
            | StorageError::UnfinishedRestore { .. }
            | StorageError::DirectoriesMixedUp { .. }
            | StorageError::InUse { .. }
            | StorageError::NestedData { .. }
            | StorageError::DiskFull { .. }
            | StorageError::Poisoned { .. }
            | StorageError::NotAfterLast { .. }
            | StorageError::BadPayload { .. }
            | StorageError::CantTruncate { .. }
            | StorageError::WrongMember { .. }
            | StorageError::WrongCluster { .. } => false,
        }
    }

    /// Whether the disk is full or the quota is used up. The server can wait until that is over.
    #[must_use]
    pub fn is_disk_full(&self) -> bool {
        match self {
            StorageError::DiskFull { .. } => true,
            StorageError::Io { source, .. } => is_full(source),
            _ => false,
        }
    }

    /// Whether the administrator's set-up makes a write impossible: by permissions, a read-only or
    /// missing directory, a file that is a mount point, or a path that zoo.cfg's encoding can't
    /// represent.
    #[must_use]
    pub fn is_unwritable(&self) -> bool {
        use io::ErrorKind::{
            InvalidData, NotFound, PermissionDenied, ReadOnlyFilesystem, ResourceBusy,
        };
        let StorageError::Io { source, .. } = self else {
            return false;
        };
        matches!(
            source.kind(),
            PermissionDenied | ReadOnlyFilesystem | NotFound | ResourceBusy | InvalidData
        )
    }
}

/// Whether an error means that the disk is full.
pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Advice for common errors.
fn hint(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::PermissionDenied => {
            "; the user that runs the server needs to read and write it"
        }
        io::ErrorKind::ReadOnlyFilesystem => "; mount it writable, or point dataDir elsewhere",
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => "; free some space",
        _ => "",
    }
}
