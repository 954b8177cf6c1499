//! The part of `doctor` that reads a data directory. The checks are in `zk_tools::doctor`.

use crate::admin::diagnostics::find_largest_nodes;
use clap::Args;
use std::io;
use std::path::{Path, PathBuf};
use zk_config::{ClientConfig, IdNeed, read_config};
use zk_storage::{StorageError, VERSION_DIR, list_snapshots, verify_snapshot};
use zk_tools::doctor::{ConfigFacts, DataDirectory, DirectoryFacts, Disk};
use zk_tools::process::{Exit, Failure};

#[derive(Args)]
pub(super) struct DirectoryOptions {
    /// Examine a server's dataDir instead of an ensemble. Changes no file.
    #[arg(long, value_name = "DIR", conflicts_with = "manifest")]
    data_dir: Option<PathBuf>,
    /// The dataLogDir. Default: the dataDir.
    #[arg(long, value_name = "DIR", requires = "data_dir")]
    data_log_dir: Option<PathBuf>,
    /// A member's zoo.cfg: also say whether Zabra would start with it.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Read every node from a member, and compare it with the observer's. That takes two requests for
    /// each node, 16 nodes at a time.
    #[arg(long, requires = "observer")]
    compare: bool,
}

#[derive(Debug, thiserror::Error)]
enum DirectoryError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("can't read {0}: {1}")]
    Read(PathBuf, io::Error),
    #[error("{0} has no ZooKeeper data; name the directory that contains {VERSION_DIR}")]
    NoData(PathBuf),
}

impl DataDirectory for DirectoryOptions {
    fn read(&self) -> Option<Result<DirectoryFacts, Failure>> {
        let data = self.data_dir.as_ref()?;
        Some(gather(data, self.data_log_dir.as_ref().unwrap_or(data)).map_err(|error| {
            let exit = match &error {
                DirectoryError::Read(_, error) => error.into(),
                DirectoryError::NoData(_) => Exit::NotFound,
                _ => Exit::Failed,
            };
            Failure { exit, message: error.to_string() }
        }))
    }

    fn read_config(&self) -> Option<ConfigFacts> {
        let file = self.config.as_ref()?;
        let config = read_config(file, &[], IdNeed::Ignored);
        let warnings = config.map(|config| config.warnings).map_err(Into::into);
        Some(ConfigFacts { name: file.display().to_string(), warnings })
    }

    fn wants_comparison(&self) -> bool {
        self.compare
    }
}

/// Reads a dataDir and its dataLogDir without changing them. Damage becomes part of the facts. A
/// directory that is unreadable or has no data is an error.
fn gather(data: &Path, log: &Path) -> Result<DirectoryFacts, DirectoryError> {
    let mut disks = Vec::new();
    for dir in [data, log] {
        let space = rustix::fs::statvfs(dir)
            .map_err(|error| DirectoryError::Read(dir.into(), error.into()))?;
        let exists = dir.join(VERSION_DIR).try_exists();
        if !exists.map_err(|error| DirectoryError::Read(dir.into(), error))? {
            return Err(DirectoryError::NoData(dir.into()));
        }
        disks.push(Disk {
            name: format!("The disk of {}", dir.display()),
            free_bytes: space.f_bavail.saturating_mul(space.f_frsize),
            size_bytes: space.f_blocks.saturating_mul(space.f_frsize),
        });
    }
    let snapshots = list_snapshots(&data.join(VERSION_DIR))?;
    let errors = snapshots.iter().filter_map(|file| verify_snapshot(file).err());
    // A running server may have purged the file.
    let damaged = errors.filter(|error| {
        !matches!(error, StorageError::Io { source, .. } if source.kind() == std::io::ErrorKind::NotFound)
    });
    let limit_bytes = ClientConfig::default().jute_buffer_bytes_max;
    let database = match zk_storage::inspect(data, log) {
        Ok(Some(database)) => Ok(database),
        Ok(None) => return Err(DirectoryError::NoData(data.into())),
        Err(error) if error.is_damage() => Err(error.into()),
        Err(error) => return Err(error.into()),
    };
    Ok(DirectoryFacts {
        name: data.display().to_string(),
        digest_mismatches: database.as_ref().map_or(0, |database| database.digest_mismatches()),
        tree: database.map(|database| find_largest_nodes(&database.freeze(), limit_bytes)),
        damaged_snapshots: damaged.map(|error| error.to_string()).collect(),
        disks,
        has_log: zk_storage::read_log(&log.join(VERSION_DIR), zk_protocol::ids::Zxid::ZERO)?
            .next()
            .is_some(),
    })
}
