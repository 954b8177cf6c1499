//! Uploads snapshots, verifies the archive and deletes expired objects.

use super::archiver::{Archiver, LocalSnapshot};
use super::catalog::{DAMAGED_SUFFIX, DAY_MS, Object};
use super::objects::Objects;
use super::status::Task;
use super::{Archive, ArchiveError, Result, Scope};
use crate::history::now;
use crate::ids::WallMs;
use std::time::{Duration, Instant};
use std::{io, thread};
use tracing::{info, warn};

/// Each new snapshot is verified at once.
const VERIFICATION_INTERVAL: Duration = Duration::from_secs(6 * 3600);
/// Journals are kept longer than transactions, because a session starts before its writes.
const JOURNAL_MARGIN_MS: i64 = 2 * DAY_MS;

pub(super) fn run_snapshots(archiver: &Archiver) {
    let mut pending = None;
    loop {
        archiver.wait(archiver.interval());
        let result = upload_snapshot_if_due(archiver, &mut pending);
        archiver.note_result(Task::Snapshots, &result);
        if result.is_err() {
            thread::sleep(archiver.backoff());
        }
    }
}

fn upload_snapshot_if_due(archiver: &Archiver, pending: &mut Option<LocalSnapshot>) -> Result<()> {
    let Some(shipped) = archiver.shipped.lock().clone() else {
        *pending = None;
        return Ok(());
    };
    let is_requested = archiver.status.lock().has_running_backup();
    if pending.is_none() && (is_requested || archiver.catalog.lock().1.needs_snapshot(now())) {
        *pending = Some(archiver.take_snapshot()?);
        archiver.wake.notify_all();
    }
    pending.take_if(|local| local.serving_since != shipped.serving_since);
    // The log goes first. Otherwise, the next archiver would continue after a gap.
    if let Some(local) = pending
        .as_ref()
        .filter(|local| local.at.zxid <= shipped.last)
    {
        let snapshot = local.upload(&shipped.objects)?;
        archiver.update_catalog(&shipped.objects, |catalog| catalog.insert(snapshot));
        archiver
            .status
            .lock()
            .complete_backups(local.started, &snapshot);
        *pending = None;
    }
    Ok(())
}

pub(super) fn run_verification(archiver: &Archiver) {
    let (mut verified, mut due) = (None, Instant::now());
    loop {
        archiver.wait(archiver.interval());
        let Some(shipped) = archiver.shipped.lock().clone() else {
            continue;
        };
        let newest = archiver.catalog.lock().1.snapshots.last().copied();
        if newest == verified
            && Instant::now() < due
            && archiver.status.lock().verification.is_some()
        {
            continue;
        }
        let result = verify(archiver, shipped.objects).map(|archive| {
            let expiry = expire(archiver, &archive);
            archiver.note_result(Task::Expiry, &expiry);
            let pause = expiry.map_or(archiver.backoff() * 10, |()| VERIFICATION_INTERVAL);
            (verified, due) = (
                archive.catalog.snapshots.last().copied(),
                Instant::now() + pause,
            );
        });
        archiver.status.lock().verification = Some((now(), result.clone()));
        if let Err(error) = result {
            warn!(%error, "the verification of the archive failed, and will be repeated");
            due = Instant::now();
            thread::sleep(archiver.backoff());
        }
    }
}

/// Removes lost and damaged objects from the catalog, which then needs a snapshot.
fn verify(archiver: &Archiver, objects: Objects) -> Result<Archive> {
    let before = archiver.catalog.lock().1.clone();
    let archive = Archive::list(objects)?;
    let Archive {
        objects,
        catalog: listed,
    } = &archive;
    archiver.update_catalog(objects, move |catalog| {
        // Uploads during the listing stay.
        before.objects().for_each(|object| catalog.remove(object));
        listed.objects().for_each(|object| catalog.insert(*object));
        catalog.damaged.clone_from(&listed.damaged);
    });
    let result = archive.verify(Scope::Newest, &mut |_, _| {});
    if let Err(ArchiveError::Damaged { name, .. }) = &result
        && let Some(object) = listed
            .objects()
            .find(|object| name.ends_with(&object.name()))
    {
        objects.put(&(object.name() + DAMAGED_SUFFIX), io::empty())?;
        archiver.update_catalog(objects, |catalog| catalog.mark_damaged(*object));
    }
    result.map(|()| archive)
}

/// Requires that the archive's newest snapshot was verified.
fn expire(archiver: &Archiver, Archive { objects, catalog }: &Archive) -> Result<()> {
    let Some(verified) = catalog.snapshots.last() else {
        return Ok(());
    };
    let oldest = WallMs(now().0 - i64::from(archiver.config.retain_days) * DAY_MS);
    let expired = catalog.expired(verified, oldest, archiver.config.retain_count);
    if expired.is_empty() {
        return Ok(());
    }
    // One call deletes concurrently, in any order.
    for group in expired.chunk_by(|a, b| a.kind == b.kind) {
        objects.delete(group.iter().map(Object::name))?;
    }
    let marked = expired
        .iter()
        .filter(|object| catalog.damaged.contains(object));
    objects.delete(marked.map(|object| object.name() + DAMAGED_SUFFIX))?;
    archiver.update_catalog(objects, |catalog| {
        expired.iter().for_each(|object| catalog.remove(object))
    });
    info!(
        objects = expired.len(),
        "deleted expired objects from the archive"
    );

    let base = catalog
        .snapshots
        .iter()
        .find(|it| !expired.contains(it))
        .unwrap_or(verified);
    let mut journals = objects.list_journals()?;
    journals.retain(|(_, uploaded)| uploaded.0 < base.time.0 - JOURNAL_MARGIN_MS);
    objects.delete(journals.into_iter().map(|(name, _)| name))
}
