//! Lists a running member's files, and measures their volumes.

use super::plan::{Inventory, StoredFile, Volume, step_bytes};
use crate::error::StorageError;
use crate::files;
use crate::files::directories::Directories;
use crate::files::gaps::list_gaps;
use crate::files::quarantine::QUARANTINE_DIR;
use crate::snapshot::list_snapshots;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use zk_config::StorageConfig;
use zk_protocol::ids::{WallMs, Zxid};

/// Reads the disk space and modification time of each file. Leaves out files that were deleted
/// since they were listed.
fn measure(
    files: impl IntoIterator<Item = (Zxid, PathBuf)>,
) -> Result<Vec<StoredFile>, StorageError> {
    let mut measured = Vec::new();
    for (zxid, path) in files {
        match fs::metadata(&path) {
            Ok(meta) => measured.push(StoredFile {
                path,
                zxid,
                // `st_blocks` counts units of 512 bytes on every file system.
                bytes: meta.blocks() * 512,
                modified: WallMs(
                    meta.mtime().clamp(0, u32::MAX.into()) * 1000 + meta.mtime_nsec() / 1_000_000,
                ),
            }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(StorageError::io("inspect", path)(error)),
        }
    }
    Ok(measured)
}

fn total_bytes(files: &[StoredFile]) -> u64 {
    files.iter().map(|file| file.bytes).sum()
}

fn bytes_with_prefix(dir: &Path, prefix: &str) -> Result<u64, StorageError> {
    let paths = files::list_with_prefix(dir, prefix)?;
    let found = measure(paths.into_iter().map(|path| (Zxid::ZERO, path)))?;
    Ok(total_bytes(&found))
}

/// The file system of a directory with `files`, and its device number.
fn volume(dir: &Path, files: &[StoredFile]) -> Result<(Volume, u64), StorageError> {
    let quarantined_bytes = bytes_with_prefix(&dir.join(QUARANTINE_DIR), "")?;
    let stat = rustix::fs::statvfs(dir).map_err(io::Error::from);
    let stat = stat.map_err(StorageError::io("inspect", dir))?;
    let meta = fs::metadata(dir).map_err(StorageError::io("inspect", dir))?;
    let volume = Volume {
        size_bytes: stat.f_blocks.saturating_mul(stat.f_frsize),
        free_bytes: stat.f_bavail.saturating_mul(stat.f_frsize),
        own_bytes: total_bytes(files) + quarantined_bytes,
        quarantined_bytes,
    };
    Ok((volume, meta.dev()))
}

/// [`step_bytes`] on the volume of the logs.
pub(crate) fn log_step_bytes(directories: &Directories, config: &StorageConfig) -> u64 {
    let stat = rustix::fs::statvfs(directories.logs());
    step_bytes(config, stat.map_or(0, |stat| stat.f_blocks.saturating_mul(stat.f_frsize)))
}

/// Reads only directories and metadata. `snapshot_bytes` are kept free for the next snapshot.
pub(crate) fn take_inventory(
    directories: &Directories,
    snapshot_bytes: u64,
) -> Result<Inventory, StorageError> {
    let (snap_dir, log_dir) = (directories.snapshots(), directories.logs());
    // A leader's snapshot is written before the log that follows it, so logs are listed first.
    let logs = measure(files::list_logs(&log_dir)?)?;
    let unfinished_bytes = bytes_with_prefix(&snap_dir, "tmp.snapshot.")?.min(snapshot_bytes);
    let snapshots = list_snapshots(&snap_dir)?.into_iter().rev();
    let snapshots = measure(snapshots.map(|file| (file.zxid, file.path)))?;

    let (mut data, data_device) = volume(&snap_dir, &snapshots)?;
    // An unfinished snapshot uses the space that is kept free for it.
    data.free_bytes = data.free_bytes.saturating_add(unfinished_bytes);
    let (log, log_device) = volume(&log_dir, &logs)?;

    // Directories with project quotas have one device, but different sizes.
    let volumes = if snap_dir == log_dir {
        data.own_bytes += total_bytes(&logs);
        vec![data]
    } else if (data_device, data.size_bytes) == (log_device, log.size_bytes) {
        data.own_bytes += log.own_bytes;
        data.quarantined_bytes += log.quarantined_bytes;
        data.free_bytes = data.free_bytes.min(log.free_bytes.saturating_add(unfinished_bytes));
        vec![data]
    } else {
        vec![data, log]
    };
    Ok(Inventory { snapshots, logs, gaps: list_gaps(&snap_dir)?, volumes })
}
