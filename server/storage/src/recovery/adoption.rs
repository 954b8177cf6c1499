//! Takes over a disk that Apache's server has used.
//!
//! Its tree may differ from the leader's without any sign in the files: old releases write faulty
//! snapshots, and have no digests. So the member replaces it at its next synchronisation.

use crate::error::StorageError;
use crate::files::directories::Directories;
use crate::files::identity::is_empty_disk;
use crate::files::{self, VERSION_DIR, epochs};
use crate::snapshot::{SnapshotOptions, list_snapshots, save_snapshot};
use std::fs;
use std::path::{Path, PathBuf};
use zk_config::ServerConfig;
use zk_protocol::ids::{Epoch, Zxid};
use zk_tree::Database;

/// Beside `myid`: the id of the last adoption.
const ADOPTION_ID_FILE: &str = "adoption-id";

/// An empty file that exists until a leader's snapshot has replaced the adopted files, or the member
/// has served with them. Java ignores it.
pub(crate) fn marker_path(directories: &Directories) -> PathBuf {
    directories.snapshots().join("adopted")
}

/// Once for each `id`, marks the files to be replaced by the leader's snapshot, and deletes what an
/// earlier, reverted adoption has left. Check first that the disk belongs to this member.
pub fn adopt(
    directories: &Directories,
    config: &ServerConfig,
    id: &str,
) -> Result<(), StorageError> {
    let data_dir = directories.data_dir();
    let record = data_dir.join(ADOPTION_ID_FILE);
    match files::identity::read_id(&record)? {
        Some(earlier) if earlier == id.trim() => return Ok(()),
        Some(_) => remove_stored_membership(config)?,
        None => {}
    }
    if !is_empty_disk(data_dir, directories.log_dir())? {
        add_first_snapshot(directories)?;
        files::replace(&marker_path(directories), b"")?;
    }
    // Last, so that the next attempt completes an interrupted one.
    files::replace(&record, id.as_bytes())
}

/// ZooKeeper 3.4 writes no snapshot of the empty tree (ZOOKEEPER-3056). Adds it if the logs begin with
/// the first transaction of a standalone server, or of an ensemble whose epoch files are here.
fn add_first_snapshot(directories: &Directories) -> Result<(), StorageError> {
    let dir = directories.snapshots();
    let has_start_of = |epoch: Epoch| {
        let name = files::log_name(epoch.start().next());
        // The log may not have moved to dataLogDir yet.
        dir.join(&name).exists() || directories.logs().join(&name).exists()
    };
    let is_complete =
        has_start_of(Epoch(0)) || (has_start_of(Epoch(1)) && epochs::has_file_of_java(&dir));
    if is_complete && list_snapshots(&dir)?.is_empty() {
        save_snapshot(&dir, Zxid::ZERO, &Database::new().freeze(), SnapshotOptions::default())?;
    }
    Ok(())
}

/// Deletes the stored dynamic configurations if zoo.cfg lists the members, because Apache's server
/// has then not kept those files up to date.
fn remove_stored_membership(config: &ServerConfig) -> Result<(), StorageError> {
    if !config.has_static_members {
        return Ok(());
    }
    let Some(next) = config.dynamic.next() else {
        return Ok(());
    };

    let prefix = format!("{}.", next.file_stem().unwrap_or_default().display());
    let dir = Path::new(".").join(next.with_file_name(""));
    for path in &files::list_with_prefix(&dir, &prefix)? {
        files::remove(path)?;
    }
    Ok(())
}

/// Fails if the disk only looks empty, because its data is in a subdirectory.
pub fn check_no_nested_data(data_dir: &Path, log_dir: &Path) -> Result<(), StorageError> {
    /// Enough for `zookeeper/data`.
    const DEPTH_MAX: usize = 2;
    if !is_empty_disk(data_dir, log_dir)? {
        return Ok(());
    }
    for root in [data_dir, log_dir] {
        if let Some(found) = find_data_below(root, DEPTH_MAX) {
            return Err(StorageError::NestedData { path: root.to_owned(), found });
        }
    }
    Ok(())
}

/// Finds a directory with snapshots or logs, at most `depth` levels below `dir`. Skips unreadable
/// directories such as `lost+found`, and hidden ones such as a filer's `.snapshot`.
fn find_data_below(dir: &Path, depth: usize) -> Option<PathBuf> {
    let depth = depth.checked_sub(1)?;
    let entries = fs::read_dir(dir).ok()?.flatten();
    let visible = entries.filter(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    let mut paths = visible.map(|entry| entry.path()).filter(|path| !path.ends_with(VERSION_DIR));
    paths.find_map(|path| match is_empty_disk(&path, &path) {
        Ok(false) => Some(path),
        _ => find_data_below(&path, depth),
    })
}
