//! Uploads snapshots: those that the archive needs, and those of requested backups.

use crate::Result;
use crate::archiver::{Archiver, LocalSnapshot, Shipped};
use crate::status::{Completed, Task};
use std::collections::BTreeSet;
use std::thread;
use zk_admin_api::archive::SCHEDULED_BACKUP_PREFIX;
use zk_os::now;
use zk_protocol::ids::WallMs;

/// The loop of the thread that takes and uploads snapshots. It runs until the process ends.
pub(crate) fn run(archiver: &Archiver) {
    let mut pending = None;
    loop {
        archiver.wait(archiver.interval());
        let result = upload_if_due(archiver, &mut pending);
        archiver.set_task_result(Task::Snapshots, &result);
        if result.is_err() {
            thread::sleep(archiver.heartbeat_interval());
        }
    }
}

/// Takes a snapshot if a backup or the catalog needs one. The snapshot stays in `pending` until the log
/// is archived up to it and its upload has succeeded.
fn upload_if_due(archiver: &Archiver, pending: &mut Option<LocalSnapshot>) -> Result<()> {
    let Some(shipped) = archiver.shipped.lock().clone() else {
        *pending = None;
        return Ok(());
    };
    pending.take_if(|local| local.serving_since != shipped.serving_since);
    if pending.is_none() {
        let bytes_max = archiver.retention().bytes_max;
        let is_needed = archiver.known.lock().needs_snapshot(now(), bytes_max);
        if finish_recorded_backups(archiver, &shipped)? || is_needed {
            *pending = Some(archiver.take_snapshot()?);
            archiver.wake.notify_all();
        }
    }
    // The log goes first. Otherwise, the next archiver would continue after a gap.
    if let Some(local) = pending.as_mut().filter(|local| local.at.zxid <= shipped.last) {
        local.at.time = archiver.known.lock().snapshot_time(local.at);
        let snapshot = local.upload(&shipped.objects, shipped.writer)?;
        archiver.add_upload(snapshot);

        // Another member may have completed a backup meanwhile.
        finish_recorded_backups(archiver, &shipped)?;
        let completed = archiver.status.lock().completed_by(&snapshot, local.started);
        for backup in completed {
            let name = backup.record.name.clone();
            if !name.starts_with(SCHEDULED_BACKUP_PREFIX) {
                shipped.objects.put_record(shipped.writer, &backup.record, WallMs(0))?;
            }
            archiver.status.lock().finish_backup(&name, Ok(backup));
        }
        *pending = None;
        archiver.wake.notify_all();
    }
    Ok(())
}

/// Answers the requests whose names the archive knows. Returns whether others need a snapshot.
fn finish_recorded_backups(archiver: &Archiver, shipped: &Shipped) -> Result<bool> {
    let mut names = BTreeSet::from_iter(archiver.status.lock().running_backups());
    if names.iter().all(|name| name.starts_with(SCHEDULED_BACKUP_PREFIX)) {
        return Ok(!names.is_empty());
    }
    let histories = shipped.objects.check_key()?.readable;
    let mut recorded = shipped.objects.read_backups(&histories, &mut Vec::new())?;
    // Of several records with one name, the oldest counts.
    recorded.retain(|stored| names.remove(&stored.record.name));
    if !recorded.is_empty() {
        let archive = shipped.open_own_branch()?;
        let ranges = archive.catalog.ranges();
        for stored in recorded {
            let (range, record) = (archive.range_of(&stored, &ranges), stored.record);
            let outcome = range.map(|range| Completed { record: record.clone(), range });
            archiver
                .status
                .lock()
                .finish_backup(&record.name, outcome.ok_or_else(|| record.lost()));
        }
    }
    Ok(!names.is_empty())
}
