//! The errors of the engine.

use std::io;
use std::path::PathBuf;
use zk_protocol::ids::{ServerId, Zxid};
use zk_protocol::jute::JuteError;
use zk_storage::StorageError;
use zk_tls::TlsError;

/// Why a server can't start or continue.
#[derive(Debug, thiserror::Error)]
pub enum EngineError {
    /// An operation on the disk failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// A committed transaction can't be decoded.
    #[error("the committed transaction {zxid} can't be decoded: {source}")]
    Undecodable {
        /// The transaction.
        zxid: Zxid,
        /// The cause.
        source: JuteError,
    },
    /// After a truncation, the disk still has later transactions.
    #[error(
        "the log was truncated to {to}, but the disk has a newer snapshot, {at}: delete the content of dataDir and dataLogDir, except myid, and the member copies everything from the leader"
    )]
    TruncationFailed {
        /// The last transaction to keep.
        to: Zxid,
        /// The last transaction on the disk.
        at: Zxid,
    },
    /// The leader announced a snapshot with SNAP, but the snapshot is missing.
    #[error("the leader announced a snapshot at {zxid}, but did not send it")]
    MissingSnapshot {
        /// The snapshot's position.
        zxid: Zxid,
    },
    /// The state in memory is no longer usable. The member does not stop, but reads its disk and
    /// rejoins the ensemble.
    #[error("the member must read its disk again: {0}")]
    ReloadDisk(&'static str),
    /// A port can't be opened.
    #[error("can't listen on {port} {address}: {source}")]
    Listen {
        /// The purpose of the port.
        port: &'static str,
        /// The configured address.
        address: String,
        /// The cause.
        source: io::Error,
    },
    /// The TLS configuration is invalid.
    #[error("TLS: {0}")]
    Tls(#[from] TlsError),
    /// The operating system refused a thread, a task or a signal handler.
    #[error("can't {operation}: {source}")]
    System {
        /// The operation, as a verb.
        operation: &'static str,
        /// The cause.
        source: io::Error,
    },
    /// No `server.N` line has this member's id.
    #[error("server.{0} is not in the configuration")]
    NotConfigured(ServerId),
    /// The dynamic file contradicts the data.
    #[error(
        "{} may be outdated: this server's data has a newer, different list of members. The server does \
         not start, because an outdated list can lead to a second leader. Read /zookeeper/config from a \
         running member, and copy that list into the file. If the file is correct (you edited it on \
         purpose, or the data is a copy from another ensemble), move the file's lines into zoo.cfg and \
         remove dynamicConfigFile. The list in this server's data has version {version}:\n{members}",
        file.display()
    )]
    OutdatedMembers {
        /// The dynamic file.
        file: PathBuf,
        /// The version in `/zookeeper/config`.
        version: Zxid,
        /// The other lines of that node.
        members: String,
    },
    /// The newest dynamic file is not the one that the configuration names, and the data has not led to it.
    #[error(
        "{} lists other members than the configuration, and this server's data does not confirm it. The \
         server does not start, because a leftover list can lead to a second leader. Compare it with \
         /zookeeper/config of a running member. If it is left over, delete it and the older files of that \
         name. If it is right, copy its lines into the configuration",
        .0.display()
    )]
    UnconfirmedMembers(PathBuf),
    /// An unlisted observer can't read what it has recorded.
    #[error("{} is damaged: {source}; delete this file, and the observer starts a new record of its comparisons with the leader", file.display())]
    DamagedEvidence {
        /// The file.
        file: PathBuf,
        /// The cause.
        source: serde_json::Error,
    },
    /// The engine's thread, or one that it needs, has panicked.
    #[error("the server's engine has stopped unexpectedly")]
    EngineStopped,
}
