//! Why an archive can't be read or written.

use std::fmt::Display;
use zk_storage::StorageError;
use zk_storage::timeline::HistoryError;

pub(crate) type Result<T> = std::result::Result<T, ArchiveError>;

/// Its text is one line without secrets.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    /// A request to the storage failed.
    #[error("can't {doing} {url}: {problem}; check the endpoint, the bucket and the credentials")]
    Storage {
        /// The request, as a verb.
        doing: &'static str,
        /// The archive.
        url: String,
        /// The cause.
        problem: String,
        /// The kind of the cause.
        fault: StorageFault,
    },
    /// The URL has no archive.
    #[error("there is no archive at {0}; check the URL")]
    NotFound(String),
    /// A file with credentials or the key can't be used.
    #[error("{0}")]
    InvalidSecret(String),
    /// The URL or another setting can't be used.
    #[error("{0}")]
    InvalidSettings(String),
    /// The archive has another key, or none.
    #[error("the archive {url} {problem}")]
    WrongKey {
        /// The archive.
        url: String,
        /// The mismatch, and what to do.
        problem: &'static str,
    },
    /// Its histories contradict each other, and nobody has chosen one.
    #[error("the archive {url} has several branches: {branches}; choose one")]
    Forked {
        /// The archive.
        url: String,
        /// A description of each.
        branches: String,
    },
    /// It has nothing of this name.
    #[error("the archive {url} has no {what}")]
    Unknown {
        /// The archive.
        url: String,
        /// The kind and the name.
        what: String,
    },
    /// Another program has added or deleted objects.
    #[error("the archive {url} {problem}")]
    Changed {
        /// The archive.
        url: String,
        /// The change, and what to do.
        problem: String,
    },
    /// An object has changed since its upload.
    #[error("the archive's object {name} is damaged: {problem}")]
    Damaged {
        /// Its name below the archive's URL.
        name: String,
        /// The evidence.
        problem: String,
    },
    /// An object that the archive should have can't be used.
    #[error("the archive's {name} {problem}")]
    Lost {
        /// Its name below the archive's URL.
        name: String,
        /// What happened, and the consequence.
        problem: &'static str,
    },
    /// The member or directory that is archived failed.
    #[error("{0}")]
    Local(String),
}

/// Why a request to the storage failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StorageFault {
    /// The credentials are missing or wrong, or lack a permission.
    Denied,
    /// The bucket or the object does not exist.
    NotFound,
    /// Any other cause.
    Unavailable,
}

/// Why a member does not start a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupRefused {
    /// Another member archives.
    #[error("this member is a standby; ask the member that archives")]
    Standby,
    /// All backups that the status can list are still running.
    #[error("too many backups are running; try again later")]
    TooMany,
}

impl ArchiveError {
    pub(crate) fn local(problem: impl Display) -> Self {
        ArchiveError::Local(problem.to_string())
    }

    pub(crate) fn damaged(name: &str, problem: impl Display) -> Self {
        ArchiveError::Damaged { name: name.to_owned(), problem: problem.to_string() }
    }

    pub(crate) fn is_not_found(&self) -> bool {
        matches!(self, ArchiveError::Storage { fault: StorageFault::NotFound, .. })
    }

    /// The `reason` in `/member`.
    pub(crate) fn reason(&self) -> &'static str {
        match self {
            ArchiveError::Storage { .. } => "StorageFailed",
            ArchiveError::InvalidSettings(_)
            | ArchiveError::InvalidSecret(_)
            | ArchiveError::Unknown { .. }
            | ArchiveError::NotFound(_) => "InvalidSettings",
            ArchiveError::WrongKey { .. } => "WrongKey",
            ArchiveError::Changed { .. }
            | ArchiveError::Forked { .. }
            | ArchiveError::Damaged { .. }
            | ArchiveError::Lost { .. } => "Damaged",
            ArchiveError::Local(_) => "MemberFailed",
        }
    }
}

impl From<StorageError> for ArchiveError {
    fn from(error: StorageError) -> Self {
        ArchiveError::local(error)
    }
}

impl From<HistoryError> for ArchiveError {
    fn from(error: HistoryError) -> Self {
        ArchiveError::local(error)
    }
}

impl From<ArchiveError> for HistoryError {
    fn from(error: ArchiveError) -> Self {
        match error {
            ArchiveError::Damaged { name, problem } => HistoryError::Damaged { name, problem },
            other => HistoryError::Unavailable(Box::new(other)),
        }
    }
}
