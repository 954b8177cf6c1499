//! Small files that name a disk's owner and allow an empty or damaged disk to vote.

use crate::error::StorageError;
use crate::files;
use crate::files::directories::Directories;
use std::path::{Path, PathBuf};
use zk_protocol::ids::{ServerId, Zxid};

/// Java's name for the marker that lets an empty disk vote. Source: `FileTxnSnapLog.java` restore.
/// Its content can also accept the loss of data on a damaged disk, which may vote then.
pub(crate) const INITIALIZE_FILE: &str = "initialize";
/// The marker's content that accepts any loss.
const ANY_LOSS: &str = "everything";
/// The file with the id of the disk's cluster, beside `myid`. Java has no such file.
const CLUSTER_ID_FILE: &str = "cluster-id";
/// The file in which `init` records what it restored.
pub const RESTORE_RECORD_FILE: &str = "restored-from";
/// The file with the member's id.
pub(crate) const MYID_FILE: &str = "myid";

/// Writes `myid`, or checks an existing one.
///
/// # Errors
/// [`StorageError::WrongMember`] if it has another id.
pub fn write_myid(data_dir: &Path, id: ServerId) -> Result<(), StorageError> {
    let path = data_dir.join(MYID_FILE);
    match files::read_text(&path)? {
        None => files::replace(&path, format!("{id}\n").as_bytes()),
        Some(found) if found.parse() == Ok(id.0) => Ok(()),
        Some(found) => Err(StorageError::WrongMember { path, found, wanted: id }),
    }
}

/// Writes `cluster-id`, or checks an existing one.
///
/// # Errors
/// [`StorageError::WrongCluster`] if it has another id.
pub fn write_cluster_id(data_dir: &Path, id: &str) -> Result<(), StorageError> {
    let path = data_dir.join(CLUSTER_ID_FILE);
    match files::read_text(&path)? {
        None => files::replace(&path, format!("{id}\n").as_bytes()),
        Some(found) if found == id => Ok(()),
        Some(found) => Err(StorageError::WrongCluster { path, found, wanted: id.to_owned() }),
    }
}

/// The id of the disk's cluster, if one was written.
///
/// # Errors
/// [`StorageError::Io`].
pub fn read_cluster_id(data_dir: &Path) -> Result<Option<String>, StorageError> {
    read_id(&data_dir.join(CLUSTER_ID_FILE))
}

/// Whether this can be the id of a cluster or of an adoption. Anything else in their files is damage.
#[must_use]
pub fn is_valid_id(id: &str) -> bool {
    let is_damage =
        |character: char| character.is_control() || character == char::REPLACEMENT_CHARACTER;
    !id.is_empty() && !id.contains(is_damage)
}

/// Reads a file with an id. `None` if there is no file.
pub(crate) fn read_id(path: &Path) -> Result<Option<String>, StorageError> {
    match files::read_text(path)? {
        Some(id) if !is_valid_id(&id) => Err(StorageError::InvalidFile {
            path: path.to_owned(),
            expected: "id",
            problem: "it is empty or not text; restore the file, or delete it".to_owned(),
        }),
        id => Ok(id),
    }
}

/// The marker's paths: Java's script writes it to dataDir, Java's server looks in dataLogDir.
fn marker_paths(data_dir: &Path, log_dir: &Path) -> Vec<PathBuf> {
    let mut paths = vec![data_dir.join(INITIALIZE_FILE)];
    if data_dir != log_dir {
        paths.push(log_dir.join(INITIALIZE_FILE));
    }
    paths
}

/// Lets an empty disk vote with an empty database at the next start.
///
/// # Errors
/// [`StorageError::Io`].
pub fn write_initialize_marker(data_dir: &Path, log_dir: &Path) -> Result<(), StorageError> {
    for path in marker_paths(data_dir, log_dir) {
        files::replace(&path, b"")?;
    }
    Ok(())
}

/// Lets a disk vote at the next start with whatever it has, even if it is damaged or empty.
///
/// # Errors
/// [`StorageError::Io`].
pub fn accept_any_loss(data_dir: &Path) -> Result<(), StorageError> {
    files::replace(&data_dir.join(INITIALIZE_FILE), ANY_LOSS.as_bytes())
}

/// Accepts the loss of all transactions after `zxid`. A damaged disk that is intact up to there
/// votes at the next start, or at once if its server waits for consent.
///
/// # Errors
/// [`StorageError::Io`].
pub fn accept_loss_after(data_dir: &Path, zxid: Zxid) -> Result<(), StorageError> {
    let path = data_dir.join(INITIALIZE_FILE);
    files::replace(&path, zxid.to_string().as_bytes())
}

/// Whether an administrator accepted the loss of the transactions after `last_intact`.
pub(crate) fn is_loss_accepted(
    directories: &Directories,
    last_intact: Zxid,
) -> Result<bool, StorageError> {
    for path in marker_paths(directories.data_dir(), directories.log_dir()) {
        match files::read_text(&path)?.as_deref() {
            None | Some("") => {}
            Some(ANY_LOSS) => return Ok(true),
            Some(given_up) if given_up == last_intact.to_string() => return Ok(true),
            Some(given_up) => tracing::warn!(
                "ignoring the accepted loss after {given_up} in {}: this disk is intact up to {last_intact}",
                path.display()
            ),
        }
    }
    Ok(false)
}

/// Whether the marker lets an empty disk vote: it is Java's, or accepts the loss of everything.
pub(crate) fn may_start_empty(directories: &Directories) -> Result<bool, StorageError> {
    for path in marker_paths(directories.data_dir(), directories.log_dir()) {
        if files::read_text(&path)?.as_deref() == Some("") {
            return Ok(true);
        }
    }
    is_loss_accepted(directories, Zxid::ZERO)
}

pub(crate) fn has_initialize_marker(directories: &Directories) -> bool {
    marker_paths(directories.data_dir(), directories.log_dir()).iter().any(|path| path.exists())
}

/// Deletes the marker.
///
/// # Errors
/// [`StorageError::Io`].
pub fn remove_initialize_marker(data_dir: &Path, log_dir: &Path) -> Result<(), StorageError> {
    for path in marker_paths(data_dir, log_dir) {
        files::remove(&path)?;
    }
    Ok(())
}

/// Whether a disk has neither snapshots nor logs.
///
/// # Errors
/// [`StorageError::Io`].
pub fn is_empty_disk(data_dir: &Path, log_dir: &Path) -> Result<bool, StorageError> {
    for dir in [data_dir, log_dir].map(|root| root.join(files::VERSION_DIR)) {
        for prefix in ["log.", "snapshot."] {
            if !files::list_with_prefix(&dir, prefix)?.is_empty() {
                return Ok(false);
            }
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn myid_is_written_once_and_never_changed() {
        let dir = tempfile::tempdir().unwrap();
        write_myid(dir.path(), ServerId(3)).unwrap();
        write_myid(dir.path(), ServerId(3)).unwrap();
        let refused = write_myid(dir.path(), ServerId(4)).unwrap_err();
        assert_eq!(
            refused.to_string(),
            format!(
                "{}/myid says 3, not 4; this disk belongs to another member",
                dir.path().display()
            )
        );
    }

    #[test]
    fn the_cluster_id_is_written_once_and_never_changed() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(read_cluster_id(dir.path()).unwrap(), None);
        write_cluster_id(dir.path(), "a-1").unwrap();
        write_cluster_id(dir.path(), "a-1").unwrap();
        assert_eq!(read_cluster_id(dir.path()).unwrap().as_deref(), Some("a-1"));
        assert!(write_cluster_id(dir.path(), "b-2").is_err());
    }
}
