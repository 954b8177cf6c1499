//! Access to a running member's disk and engine for the admin commands.

use crate::peers::LearnerConnection;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::time::SystemTime;
use zk_protocol::ids::Zxid;
use zk_storage::StorageError;
use zk_storage::timeline::DataDir;
use zk_tree::FrozenDatabase;

/// A snapshot taken on request, open for reading: it stays readable when it is purged.
#[derive(Debug)]
pub struct TakenSnapshot {
    /// The last transaction in it.
    pub zxid: Zxid,
    /// The file.
    pub file: File,
    /// The file's size.
    pub bytes: u64,
}

/// Sizes of a member's files in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DirectorySizes {
    /// Files in dataDir's `version-2`.
    pub data: u64,
    /// Files in dataLogDir's `version-2`.
    pub log: u64,
}

/// Why a snapshot was not restored.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// It is not a snapshot, or it is damaged.
    #[error("the request's body is not a valid snapshot: {0}")]
    InvalidSnapshot(zk_storage::snapshot::InvalidSnapshot),
    /// The members of an ensemble share one history, which none of them can change alone.
    #[error(
        "one member of an ensemble can't be restored alone: stop all members, move their directories version-2 away, give each member a new one with the snapshot, and start them"
    )]
    InEnsemble,
    /// The server stopped meanwhile, or its disk failed.
    #[error("the server stopped or its disk failed; see its log")]
    Failed,
}

/// Access to the disk and the engine. All calls block. Those that return an [`Option`] return `None`
/// if the engine does not answer in time.
pub trait Maintenance: Send + Sync {
    /// Writes a snapshot of this view of the tree.
    ///
    /// # Errors
    /// [`StorageError`]; no file is left then.
    fn take_snapshot(&self, frozen: &FrozenDatabase) -> Result<TakenSnapshot, StorageError>;

    /// Replaces the tree by a snapshot, compressed or not. Returns the zxid that the tree then has.
    ///
    /// # Errors
    /// [`RestoreError`]; the tree is unchanged then.
    fn restore(&self, sent: &mut dyn Read) -> Result<Zxid, RestoreError>;

    /// The zxid of the newest snapshot on the disk, and when it was written.
    ///
    /// # Errors
    /// [`StorageError::Io`].
    fn last_snapshot(&self) -> Result<Option<(Zxid, SystemTime)>, StorageError>;

    /// The sizes of the member's files.
    ///
    /// # Errors
    /// [`StorageError::Io`].
    fn directory_sizes(&self) -> Result<DirectorySizes, StorageError>;

    /// The member's snapshots and transactions up to `committed`.
    fn history(&self, committed: Zxid) -> DataDir;

    /// The ids of global sessions by the time at which they expire without further activity, in
    /// milliseconds since 1970. Empty on followers and observers.
    fn session_expiries(&self) -> Option<BTreeMap<i64, Vec<i64>>>;

    /// The connections of this member's learners.
    fn learner_connections(&self) -> Option<Vec<LearnerConnection>>;

    /// Resets the counters of those connections.
    fn reset_learner_connections(&self) -> Option<()>;

    /// Makes this leader hand over leadership, if it has a successor. Returns at once; the member's
    /// status then shows the result.
    fn hand_over(&self);

    /// Makes this leader propose a new key for session passwords. Returns at once.
    fn change_session_key(&self);
}
