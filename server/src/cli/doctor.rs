//! The part of `doctor` that reads a zoo.cfg or a data directory. The checks are in `zk_commands::doctor`.

use super::run::read_installation;
use super::{key_value, open_files};
use crate::admin::largest_nodes::find_largest_nodes;
use crate::data_needs::{missing_settings, unknown_schemes};
use crate::engine;
use crate::peers::PeerSecurity;
use clap::Args;
use rustix::fs::Access;
use rustix::io::Errno;
use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};
use zk_commands::doctor::{ConfigFacts, DataDirectory, DirectoryFacts, Disk};
use zk_commands::process::{Exit, Failure};
use zk_config::{IdNeed, ServerConfig, inherited_settings};
use zk_storage::{RecoverOptions, StorageError, VERSION_DIR, list_snapshots, verify_snapshot};
use zk_tree::Database;

#[derive(Args)]
pub(super) struct DirectoryOptions {
    /// Examine a server's dataDir instead of an ensemble. Changes no file.
    #[arg(long, value_name = "DIR", conflicts_with = "manifest")]
    data_dir: Option<PathBuf>,
    /// The dataLogDir. Default: the dataDir.
    #[arg(long, value_name = "DIR", requires = "data_dir")]
    data_log_dir: Option<PathBuf>,
    /// A member's zoo.cfg: say whether Zabra would start with it, and what would differ for clients. Alone,
    /// it also examines that member's data. Changes no file.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// A system property for --config, as for `run`. Options in JVMFLAGS and SERVER_JVMFLAGS count too.
    #[arg(short = 'D', value_name = "KEY=VALUE", value_parser = key_value, requires = "config")]
    define: Vec<(String, String)>,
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
        let log = self.data_log_dir.as_ref().unwrap_or(data);
        Some(gather(data, log, &ServerConfig::default(), |_| {}).map_err(|error| {
            let exit = match &error {
                DirectoryError::Read(_, error) => error.into(),
                DirectoryError::NoData(_) => Exit::NotFound,
                _ => Exit::Failed,
            };
            Failure { exit, message: error.to_string() }
        }))
    }

    fn read_config(&self, is_only_subject: bool) -> Option<ConfigFacts> {
        let file = self.config.as_ref()?;
        let define = [inherited_settings(), self.define.clone()].concat();
        let mut facts = ConfigFacts { name: file.display().to_string(), ..ConfigFacts::default() };
        let with_data = is_only_subject && self.data_dir.is_none();
        facts.refusal = rehearse_start(file, &define, with_data, &mut facts).err();
        Some(facts)
    }

    fn wants_comparison(&self) -> bool {
        self.compare
    }
}

/// Takes the steps of a server's start that only read, in the same order. Without `with_data`, the file may
/// be a copy from another machine.
fn rehearse_start(
    file: &Path,
    define: &[(String, String)],
    with_data: bool,
    facts: &mut ConfigFacts,
) -> Result<(), Box<dyn Error>> {
    let need = if with_data { IdNeed::Required } else { IdNeed::Ignored };
    let mut config = read_installation(file, define, need)?;
    facts.warnings.clone_from(&config.warnings);
    open_files::adjust_limits(&mut config.client)?;
    let (for_clients, for_members) =
        (engine::client_tls(&config)?, PeerSecurity::read_tls(&config)?);
    facts.has_tls_clients = for_clients.is_some();
    facts.warnings.extend(for_clients.iter().flat_map(|tls| tls.warnings()).cloned());
    facts.warnings.extend(for_members.iter().flat_map(|tls| tls.warnings()).cloned());
    if !with_data {
        return Ok(());
    }

    // The server keeps files of its own beside `version-2`, which Apache's does not.
    for dir in [&config.data_dir, &config.data_log_dir] {
        match rustix::fs::access(dir, Access::WRITE_OK) {
            Err(Errno::NOENT) => {
                facts.warnings.push(format!("{} does not exist, so it has no data", dir.display()));
                return Ok(());
            }
            access => {
                access.map_err(|error| format!("can't write to {}: {error}", dir.display()))?
            }
        }
    }

    let mut verdict = Ok(());
    let gathered = gather(&config.data_dir, &config.data_log_dir, &config, |database| {
        verdict = engine::check_list_against_data(&config, database, database.last_processed());
        let tree = database.freeze();
        let missing = missing_settings(&tree, tree.largest_data_bytes(), &config);
        facts.warnings.extend(missing.iter().map(|setting| format!("The data needs {setting}")));
        let unknown = unknown_schemes(&tree).into_iter();
        facts.warnings.extend(unknown.map(|scheme| {
            format!("Access lists use the scheme {scheme:?}, whose entries would admit nobody")
        }));
    });
    match gathered {
        Err(DirectoryError::NoData(dir)) => {
            facts.warnings.push(format!("{} has no ZooKeeper data", dir.display()))
        }
        gathered => facts.directory = Some(gathered?),
    }
    Ok(verdict?)
}

/// Reads a dataDir and its dataLogDir without changing them. Damage becomes part of the facts. A
/// directory that is unreadable or has no data is an error. `examine` gets the database, if that loads.
fn gather(
    data: &Path,
    log: &Path,
    config: &ServerConfig,
    examine: impl FnOnce(&Database),
) -> Result<DirectoryFacts, DirectoryError> {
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
    let limit_bytes = config.client.jute_buffer_bytes_max;
    let options = RecoverOptions::of(&config.storage, config.container.extended_types_enabled);
    let database = match zk_storage::inspect_with(data, log, &options) {
        Ok(Some(database)) => Ok(database),
        Ok(None) => return Err(DirectoryError::NoData(data.into())),
        Err(error) if error.is_damage() => Err(error.into()),
        Err(error) => return Err(error.into()),
    };
    if let Ok(database) = &database {
        examine(database);
    }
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
