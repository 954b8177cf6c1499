//! Lists a running member's files for [`crate::retention`], and deletes what it decides.

use crate::directories::Directories;
use crate::error::StorageError;
use crate::files;
use crate::quarantine::{QUARANTINE_DIR, delete_quarantined};
use crate::retention::{Inventory, Plan, StoredFile, Volume, step_bytes};
use crate::snapshot::list_snapshots;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use zk_config::StorageConfig;
use zk_protocol::ids::{WallMs, Zxid};

fn gap_path(snap_dir: &Path, zxid: Zxid) -> PathBuf {
    snap_dir.join(format!("gap.{:x}", zxid.0))
}

/// Records that the earlier logs do not lead to `zxid`. Durable with the next snapshot.
pub fn mark_gap(snap_dir: &Path, zxid: Zxid) -> Result<(), StorageError> {
    let path = gap_path(snap_dir, zxid);
    let created = File::create(&path);
    created.map(drop).map_err(StorageError::io("create", path))
}

/// The positions of [`mark_gap`], oldest first.
pub fn list_gaps(snap_dir: &Path) -> Result<Vec<Zxid>, StorageError> {
    let parse = |name: &str| Some((files::parse_zxid(name.strip_prefix("gap.")?)?, ()));
    let gaps = files::list(snap_dir, parse)?;
    Ok(gaps.into_iter().map(|(zxid, ..)| zxid).collect())
}

/// Leaves out files that were deleted since they were listed.
fn measure(
    files: impl IntoIterator<Item = (Zxid, PathBuf)>,
) -> Result<Vec<StoredFile>, StorageError> {
    let mut measured = Vec::new();
    for (zxid, path) in files {
        match fs::metadata(&path) {
            Ok(meta) => measured.push(StoredFile {
                path,
                zxid,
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
    let found = files::list(dir, |name| name.starts_with(prefix).then_some((Zxid::ZERO, ())))?;
    let found = measure(found.into_iter().map(|(zxid, path, ())| (zxid, path)))?;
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
pub fn log_step_bytes(directories: &Directories, config: &StorageConfig) -> u64 {
    let stat = rustix::fs::statvfs(directories.logs());
    step_bytes(config, stat.map_or(0, |it| it.f_blocks.saturating_mul(it.f_frsize)))
}

/// Reads only directories and metadata. `snapshot_bytes` are kept free for the next snapshot.
pub fn take_inventory(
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

pub fn delete_planned(directories: &Directories, plan: &Plan) -> Result<(), StorageError> {
    if plan.deletes_quarantined {
        delete_quarantined(&directories.snapshots())?;
        delete_quarantined(&directories.logs())?;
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
