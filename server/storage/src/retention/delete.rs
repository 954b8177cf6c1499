//! Deletes old snapshots and logs. A serving member follows a [`Plan`]. The command `purge`, and a
//! member whose disk is full, keep a count of snapshots: one, on a full disk (`disk/free_space.rs`).

use super::plan::Plan;
use crate::error::StorageError;
use crate::files;
use crate::files::directories::Directories;
use crate::files::gaps::gap_path;
use crate::files::quarantine::delete_quarantined;
use crate::snapshot;
use crate::snapshot::list_snapshots;
use std::path::{Path, PathBuf};
use zk_config::ServerConfig;
use zk_protocol::ids::Zxid;

/// Beside the snapshots while a member archives: a zxid up to which the archive is complete.
const ARCHIVED_FILE: &str = "archivedZxid";

/// Tells the command `purge` whether a member archives, and how far it has got if that is known.
pub fn write_archived_zxid(
    dir: &Path,
    archives: bool,
    zxid: Option<Zxid>,
) -> Result<(), StorageError> {
    let path = dir.join(ARCHIVED_FILE);
    let known = read_archived_zxid(dir).unwrap_or_default();
    match zxid.or(known).unwrap_or(Zxid::ZERO) {
        _ if !archives => files::remove(&path).map(drop),
        zxid if known == Some(zxid) => Ok(()),
        zxid => files::replace(&path, zxid.0.to_string().as_bytes()),
    }
}

/// `None` unless the member archives.
pub fn read_archived_zxid(dir: &Path) -> Result<Option<Zxid>, StorageError> {
    let path = dir.join(ARCHIVED_FILE);
    let zxid = files::read_text(&path)?.map(|text| text.parse().map(Zxid)).transpose();
    zxid.map_err(|error| StorageError::InvalidFile {
        path,
        expected: "zxid",
        problem: error.to_string(),
    })
}

/// Loads the snapshot that a purge would keep. It may have a valid checksum and still be unusable.
pub(crate) fn check_kept_snapshot(
    directories: &Directories,
    config: &ServerConfig,
) -> Result<(), StorageError> {
    let files = list_snapshots(&directories.snapshots())?;
    let kept = files.iter().find(|file| snapshot::check(file).is_ok());
    kept.map_or(Ok(()), |kept| {
        snapshot::load(kept, config.container.extended_types_enabled).map(drop)
    })
}

/// Deletes the plan's files, and the marks of gaps that precede all remaining files.
pub(super) fn delete_planned(directories: &Directories, plan: &Plan) -> Result<(), StorageError> {
    if plan.deletes_quarantined {
        delete_all_quarantined(directories)?;
    }
    for path in &plan.delete {
        files::remove(path)?;
    }
    let kept = &plan.remaining;
    let oldest = kept.snapshots.iter().chain(&kept.logs).map(|file| file.zxid).min();
    for gap in kept.gaps.iter().filter(|gap| Some(**gap) < oldest) {
        files::remove(&gap_path(&directories.snapshots(), *gap))?;
    }
    Ok(())
}

pub(crate) fn delete_all_quarantined(directories: &Directories) -> Result<(), StorageError> {
    delete_quarantined(&directories.snapshots())?;
    delete_quarantined(&directories.logs()).map(drop)
}

/// The result of a purge.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Purged {
    /// The deleted files, snapshots first.
    pub files: Vec<PathBuf>,
    /// The oldest remaining snapshot. The logs from its zxid on remain too.
    pub oldest_kept: Option<Zxid>,
}

/// Deletes the snapshots older than the newest `retain` intact ones, and the logs that no remaining
/// snapshot needs. Deletes nothing if there are fewer intact snapshots. Source: `PurgeTxnLog.java`.
/// The log after `archived` stays, with a snapshot before it.
///
/// # Errors
/// [`StorageError::Io`].
pub fn purge(
    snap_dir: &Path,
    log_dir: &Path,
    retain: usize,
    archived: Option<Zxid>,
) -> Result<Purged, StorageError> {
    let snapshots = list_snapshots(snap_dir)?;
    // Damaged snapshots don't count. Otherwise, partial ones that a full disk caused would in time
    // displace the intact ones.
    let mut kept = Vec::new();
    for file in &snapshots {
        if kept.len() == retain.max(1) {
            break;
        }
        match snapshot::check(file) {
            Ok(_) => kept.push(file),
            Err(StorageError::InvalidFile { .. }) => {}
            Err(other) => return Err(other),
        }
    }
    let oldest = match kept.last() {
        Some(file) if kept.len() == retain.max(1) => file.zxid,
        _ => return Ok(Purged::default()),
    };

    // An archiver continues after its last upload, and needs the log from there.
    let oldest = match archived {
        Some(archived) if archived < oldest => {
            let before = snapshots.iter().map(|file| file.zxid).filter(|zxid| *zxid <= archived);
            before.max().unwrap_or(Zxid::ZERO)
        }
        _ => oldest,
    };

    let mut files: Vec<PathBuf> =
        snapshots.iter().filter(|file| file.zxid < oldest).map(|file| file.path.clone()).collect();
    let logs = files::list_logs(log_dir)?;
    // The last log that starts at or before the snapshot can have later transactions.
    let needed = logs.iter().rposition(|(first, _)| *first <= oldest);
    let unneeded = logs.into_iter().take(needed.unwrap_or(0));
    files.extend(unneeded.map(|(_, path)| path));

    for path in &files {
        files::remove(path)?;
    }
    Ok(Purged { files, oldest_kept: Some(oldest) })
}
