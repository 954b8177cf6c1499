//! Arguments, output and errors that the commands for files share.

use super::{Exit, fail};
use clap::Args;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use zk_archive::{ArchiveError, StorageFault};
use zk_config::{IdNeed, PurgeConfig, read_config};
use zk_storage::timeline::{HistoryError, RestoreError};
use zk_storage::{SnapshotFile, StorageError, VERSION_DIR};

#[derive(Args)]
pub(super) struct DataDirs {
    /// The server's zoo.cfg, which has dataDir and dataLogDir.
    #[arg(required_unless_present = "data_dir")]
    config: Option<PathBuf>,
    /// The dataDir. Use this option if there is no zoo.cfg.
    #[arg(long, value_name = "DIR", conflicts_with = "config")]
    data_dir: Option<PathBuf>,
    /// The dataLogDir. Default: that of zoo.cfg, or the dataDir.
    #[arg(long, value_name = "DIR")]
    data_log_dir: Option<PathBuf>,
}

/// What a command needs from a server's configuration.
pub(super) struct DiskSettings {
    pub(super) data_dir: PathBuf,
    pub(super) log_dir: PathBuf,
    pub(super) purge: PurgeConfig,
}

impl DataDirs {
    /// Finds the directories in the options and in zoo.cfg. Fails for directories that no server has
    /// used, where a command would have no effect.
    pub(super) fn read(&self) -> Result<DiskSettings, PrintError> {
        let mut disk = match &self.config {
            Some(file) => {
                let config = read_config(file, &[], IdNeed::Ignored)
                    .map_err(|error| PrintError::Usage(error.to_string()))?;
                DiskSettings {
                    data_dir: config.data_dir,
                    log_dir: config.data_log_dir,
                    purge: config.purge,
                }
            }
            None => {
                let data = self.data_dir.clone().unwrap_or_default();
                DiskSettings {
                    data_dir: data.clone(),
                    log_dir: data,
                    purge: PurgeConfig::default(),
                }
            }
        };
        if let Some(log_dir) = &self.data_log_dir {
            disk.log_dir.clone_from(log_dir);
        }

        for dir in [&disk.data_dir, &disk.log_dir].map(|root| root.join(VERSION_DIR)) {
            if let Err(error) = dir.metadata() {
                return Err(PrintError::Usage(format!(
                    "{}: {error}; name the directory that contains {VERSION_DIR}",
                    dir.display()
                )));
            }
        }
        Ok(disk)
    }
}

/// Accepts a dataDir or its `version-2`, and returns the latter.
pub(super) fn version_dir(dir: &Path) -> PathBuf {
    let inner = dir.join(VERSION_DIR);
    if inner.is_dir() { inner } else { dir.to_owned() }
}

pub(super) fn snapshot_at(path: &Path) -> Result<SnapshotFile, PrintError> {
    SnapshotFile::at(path).ok_or_else(|| {
        PrintError::Usage(format!(
            "{}: not a snapshot: the name must be snapshot.<zxid>, with .gz or .snappy if compressed",
            path.display()
        ))
    })
}

/// The exit code of a command that has finished; `None` if all is well.
pub(super) struct Verdict(pub(super) Option<Exit>);

impl From<bool> for Verdict {
    fn from(is_good: bool) -> Self {
        Verdict((!is_good).then_some(Exit::Failed))
    }
}

/// Runs a command that only prints. A closed pipe (`| head`) ends it, and is no failure. `work` returns
/// whether all is well.
pub(super) fn run_dump(work: impl FnOnce(&mut dyn Write) -> Result<bool, PrintError>) -> ExitCode {
    run_printing(io::stdout().lock(), work)
}

/// Runs a command whose exit code reports a result, such as damage. If its pipe is closed, the command
/// continues without output, so that the code is still right.
pub(super) fn run_listing<V: Into<Verdict>>(
    work: impl FnOnce(&mut dyn Write) -> Result<V, PrintError>,
) -> ExitCode {
    run_printing(ClosableStdout, work)
}

/// Runs `work` with a buffer before `out`, and turns its verdict or error into the exit code.
fn run_printing<V: Into<Verdict>>(
    out: impl Write,
    work: impl FnOnce(&mut dyn Write) -> Result<V, PrintError>,
) -> ExitCode {
    let mut out = io::BufWriter::new(out);
    let result = work(&mut out);
    let flushed = unless_closed(out.flush(), ()).map_err(PrintError::from);
    match result.and_then(|verdict| flushed.map(|()| verdict.into())) {
        Ok(Verdict(exit)) => exit.map_or(ExitCode::SUCCESS, ExitCode::from),
        Err(PrintError::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => {
            ExitCode::SUCCESS
        }
        Err(error) => fail(error.exit(), error),
    }
}

/// Standard output that discards all bytes once its pipe is closed.
struct ClosableStdout;

impl Write for ClosableStdout {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        unless_closed(io::stdout().write(bytes), bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        unless_closed(io::stdout().flush(), ())
    }
}

/// Returns `result`, but `Ok(instead)` in place of the error of a closed pipe.
fn unless_closed<T>(result: io::Result<T>, instead: T) -> io::Result<T> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(instead),
        result => result,
    }
}

#[derive(Debug, thiserror::Error)]
pub(super) enum PrintError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    History(#[from] HistoryError),
    #[error(transparent)]
    Restore(#[from] RestoreError),
    #[error("{0} with --branch, or for good with `archive choose`")]
    Fork(ArchiveError),
    #[error("can't write to standard output: {0}")]
    Output(#[from] io::Error),
    #[error("{0}")]
    Usage(String),
    #[error("{0}")]
    NotFound(String),
}

impl PrintError {
    fn exit(&self) -> Exit {
        match self {
            PrintError::Storage(error) => storage_exit(error),
            PrintError::Archive(error) => archive_exit(error),
            PrintError::History(error) => history_exit(error),
            PrintError::Restore(error) => restore_exit(error),
            PrintError::Output(_) | PrintError::Fork(_) => Exit::Failed,
            PrintError::Usage(_) => Exit::Usage,
            PrintError::NotFound(_) => Exit::NotFound,
        }
    }
}

fn storage_exit(error: &StorageError) -> Exit {
    match error {
        StorageError::Io { source, .. } => source.into(),
        _ => Exit::Failed,
    }
}

pub(super) fn archive_exit(error: &ArchiveError) -> Exit {
    match error {
        ArchiveError::InvalidSettings(_) => Exit::Usage,
        ArchiveError::NotFound(_)
        | ArchiveError::Unknown { .. }
        | ArchiveError::Storage { fault: StorageFault::NotFound, .. } => Exit::NotFound,
        ArchiveError::WrongKey { .. }
        | ArchiveError::InvalidSecret(_)
        | ArchiveError::Storage { fault: StorageFault::Denied, .. } => Exit::Denied,
        ArchiveError::Storage { .. } => Exit::Unavailable,
        _ => Exit::Failed,
    }
}

fn history_exit(error: &HistoryError) -> Exit {
    match error {
        HistoryError::NotCovered { .. } => Exit::NotFound,
        HistoryError::Storage(error) => storage_exit(error),
        HistoryError::Unavailable(error) => {
            error.downcast_ref().map_or(Exit::Unavailable, archive_exit)
        }
        HistoryError::Gap { .. } | HistoryError::Damaged { .. } => Exit::Failed,
    }
}

pub(super) fn restore_exit(error: &RestoreError) -> Exit {
    match error {
        RestoreError::History(error) => history_exit(error),
        RestoreError::Storage(error) => storage_exit(error),
        RestoreError::NoTransaction(..) | RestoreError::Fuzzy { .. } => Exit::NotFound,
        _ => Exit::Failed,
    }
}
