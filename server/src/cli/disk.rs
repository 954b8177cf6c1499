//! Arguments, output and errors that the commands for files share.

use super::{Exit, fail};
use clap::Args;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use zk_config::{IdNeed, PurgeConfig, read_config};
use zk_storage::{SnapshotFile, VERSION_DIR};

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
    /// Fails for directories that no server has used, where a command would have no effect.
    pub(super) fn read(&self) -> Result<DiskSettings, PrintError> {
        let (data_dir, log_dir, purge) = match &self.config {
            Some(file) => {
                let config = read_config(file, &[], IdNeed::Ignored)
                    .map_err(|error| PrintError::Usage(error.to_string()))?;
                (config.data_dir, config.data_log_dir, config.purge)
            }
            None => {
                let data = self.data_dir.clone().unwrap_or_default();
                (data.clone(), data, PurgeConfig::default())
            }
        };
        let log_dir = self.data_log_dir.clone().unwrap_or(log_dir);
        for dir in [&data_dir, &log_dir].map(|root| root.join(VERSION_DIR)) {
            if let Err(error) = dir.metadata() {
                return Err(PrintError::Usage(format!(
                    "{}: {error}; name the directory that contains {VERSION_DIR}",
                    dir.display()
                )));
            }
        }
        Ok(DiskSettings { data_dir, log_dir, purge })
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

/// Runs a command that prints to standard output. Exits with 0 if `work` found no problem, with 1
/// if it found one or failed, and with 2 if its arguments are wrong. A closed pipe (`| head`) is no
/// failure.
pub(super) fn run_listing(
    work: impl FnOnce(&mut dyn Write) -> Result<bool, PrintError>,
) -> ExitCode {
    let mut out = io::BufWriter::new(io::stdout().lock());
    let result = work(&mut out);
    let flushed = out.flush().map_err(PrintError::from);
    match result.and_then(|good| flushed.map(|()| good)) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => Exit::Failed.into(),
        Err(PrintError::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => {
            ExitCode::SUCCESS
        }
        Err(error @ PrintError::Usage(_)) => fail(Exit::Usage, error),
        Err(error) => fail(Exit::Failed, error),
    }
}

#[derive(Debug, thiserror::Error)]
pub(super) enum PrintError {
    #[error(transparent)]
    Storage(#[from] zk_storage::StorageError),
    #[error(transparent)]
    Archive(#[from] zk_archive::ArchiveError),
    #[error(transparent)]
    History(#[from] zk_storage::timeline::HistoryError),
    #[error(transparent)]
    Restore(#[from] zk_storage::timeline::RestoreError),
    #[error("can't write to standard output: {0}")]
    Output(#[from] io::Error),
    #[error("{0}")]
    Usage(String),
}
