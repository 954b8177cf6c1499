//! Uploads snapshots, verifies the archive and deletes expired objects.

use crate::archiver::{Archiver, LocalSnapshot};
use crate::catalog::{Catalog, DAMAGED_SUFFIX, DAY_MS, Object};
use crate::inventory::Inventory;
use crate::objects::{Connection, Objects};
use crate::status::{Completed, Task};
use crate::{Archive, ArchiveError, Result, Scope};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use std::{io, thread};
use tracing::{info, warn};
use zk_admin_api::archive::SCHEDULED_BACKUP_PREFIX;
use zk_os::now;
use zk_protocol::ids::WallMs;

/// Each new snapshot is verified at once.
const VERIFICATION_INTERVAL: Duration = Duration::from_secs(6 * 3600);
/// Journals are kept longer than transactions, because a session starts before its writes.
const JOURNAL_MARGIN_MS: i64 = 2 * DAY_MS;

/// The loop of the thread that takes and uploads snapshots. It runs until the process ends.
pub(crate) fn run_snapshots(archiver: &Archiver) {
    let mut pending = None;
    loop {
        archiver.wait(archiver.interval());
        let result = upload_snapshot_if_due(archiver, &mut pending);
        archiver.set_task_result(Task::Snapshots, &result);
        if result.is_err() {
            thread::sleep(archiver.backoff());
        }
    }
}

/// Takes a snapshot if a backup or the catalog needs one. The snapshot stays in `pending` until the log
/// is archived up to it and its upload has succeeded.
fn upload_snapshot_if_due(archiver: &Archiver, pending: &mut Option<LocalSnapshot>) -> Result<()> {
    let Some(shipped) = archiver.shipped.lock().clone() else {
        *pending = None;
        return Ok(());
    };
    let is_requested = finish_recorded_backups(archiver, &shipped.objects)?;
    if pending.is_none() && (is_requested || archiver.catalog.lock().1.needs_snapshot(now())) {
        *pending = Some(archiver.take_snapshot()?);
        archiver.wake.notify_all();
    }
    pending.take_if(|local| local.serving_since != shipped.serving_since);
    // The log goes first. Otherwise, the next archiver would continue after a gap.
    if let Some(local) = pending.as_mut().filter(|local| local.at.zxid <= shipped.last) {
        local.at.time = archiver.catalog.lock().1.snapshot_time(local.at);
        let snapshot = local.upload(&shipped.objects)?;
        archiver.update_catalog(&shipped.objects, |catalog| catalog.insert(snapshot));

        // A request may have arrived since the first look, or another member may have completed it.
        finish_recorded_backups(archiver, &shipped.objects)?;
        let completed = archiver.status.lock().completed_by(&snapshot, local.started);
        for backup in completed {
            let name = backup.record.name.clone();
            if !name.starts_with(SCHEDULED_BACKUP_PREFIX) {
                shipped.objects.put_backup(&backup.record)?;
            }
            archiver.status.lock().finish_backup(&name, Ok(backup));
        }
        *pending = None;
    }
    Ok(())
}

/// Answers the requests whose names the archive knows. Returns whether others need a snapshot.
fn finish_recorded_backups(archiver: &Archiver, objects: &Objects) -> Result<bool> {
    let names = archiver.status.lock().running_backups();
    let mut needs_snapshot = false;
    for name in names {
        let outcome = match objects.get_backup(&name) {
            Ok(None) => {
                needs_snapshot = true;
                continue;
            }
            // A new archiver's catalog lacks the older ranges.
            Ok(Some(record)) => match record.range_in(&objects.list_all()?.ranges()) {
                Some(range) => Ok(Completed { record, range }),
                None => Err(ArchiveError::Lost {
                    name: format!("backup {name} at {}", record.at),
                    problem: "is expired or lost; a new backup needs another name",
                }),
            },
            Err(error @ ArchiveError::Damaged { .. }) => Err(error),
            Err(error) => return Err(error),
        };
        archiver.status.lock().finish_backup(&name, outcome);
    }
    Ok(needs_snapshot)
}

/// The loop of the thread that verifies the archive and then deletes expired objects. It does so
/// after each new snapshot, and every [`VERIFICATION_INTERVAL`].
pub(crate) fn run_verification(archiver: &Archiver) {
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

        let result = verify(archiver, shipped.objects, verified).map(|found| {
            let Verified { archive, expired, deletion } = found;
            let deleted = expire(archiver, &archive, expired.as_deref().unwrap_or_default());
            let expiry_error = deleted.and(expired).err();
            if let Some(error) = &expiry_error {
                warn!(%error, "expired objects stay until the next verification");
            }
            archiver.status.lock().expiry_error = expiry_error;

            verified = archive.catalog.snapshots.last().copied();
            due = Instant::now() + VERIFICATION_INTERVAL;
            deletion
        });
        archiver.status.lock().verification = Some((now(), result.clone().flatten()));
        if let Err(error) = result {
            warn!(%error, "the verification of the archive failed, and will be repeated");
            due = Instant::now();
            thread::sleep(archiver.backoff());
        }
    }
}

struct Verified {
    archive: Archive,
    /// The objects that may be deleted now, or the storage's error that forbids deletions.
    expired: Result<Vec<Object>>,
    /// Reported until the next regular verification, because a repetition would not find it again.
    deletion: Result<()>,
}

/// Lists the archive, and checks the newest snapshot and the recent segments. Marks damaged
/// objects, and finds the expired ones. Lost and damaged objects leave the catalog, which may then
/// need a new snapshot. `verified` is the snapshot of the previous verification.
fn verify(archiver: &Archiver, objects: Objects, verified: Option<Object>) -> Result<Verified> {
    let before = archiver.catalog.lock().1.clone();
    let mut archive = Archive::list(objects)?;
    let Archive { objects, catalog: listed, .. } = &archive;
    check_no_other_ensemble(archiver, listed)?;
    // The expiry replaces a damaged inventory, and what it knew of losses.
    let inventory =
        if archive.inventory.is_some() { Ok(()) } else { objects.get_inventory().map(drop) };
    let deletion = check_no_early_deletion(archiver, &before, &archive)
        .inspect_err(|error| warn!(%error, "older moments can't be restored any more"))
        .and(inventory);
    archiver.update_catalog(objects, move |catalog| {
        // Uploads during the listing stay.
        before.objects().for_each(|object| catalog.remove(object));
        listed.objects().for_each(|object| catalog.insert(*object));
        catalog.damaged.clone_from(&listed.damaged);
    });

    let previous = verified.or(listed.snapshots.iter().nth_back(1).copied());
    let start = previous.min(listed.snapshots.last().copied());
    let scope = start.map_or(Scope::Newest, |start| Scope::After(start.last));
    let known_damaged = listed.damaged.clone();
    let errors = archive.verify(scope, &mut |_, _| {});
    let mut newly_damaged = &archive.catalog.damaged - &known_damaged;
    for error in &errors {
        warn!(%error, "an object of the archive failed its verification");
    }

    let result = match errors.into_iter().next() {
        Some(first) => Err(first),
        None => match find_expired(archiver, &archive) {
            // An old snapshot may be in cold storage. Each retry would download the newest one again.
            Err(error @ ArchiveError::Storage { .. }) => Ok(Err(error)),
            expired => expired.map(Ok),
        },
    };

    if let Err(ArchiveError::Damaged { name, .. }) = &result {
        newly_damaged
            .extend(archive.catalog.snapshots.iter().find(|base| name.ends_with(&base.name())));
    }
    for object in newly_damaged {
        archive.objects.put(&(object.name() + DAMAGED_SUFFIX), io::empty())?;
        archiver.update_catalog(&archive.objects, |catalog| catalog.mark_damaged(object));
    }
    Ok(Verified { expired: result?, archive, deletion })
}

/// Fails if the archive has a later transaction than this ensemble. A copy of the ensemble's disks
/// can cause that: the copy passes the proof of the history, and continues in a later epoch.
fn check_no_other_ensemble(archiver: &Archiver, listed: &Catalog) -> Result<()> {
    let last = listed.highest_zxid();
    if archiver.archived() >= Some(last) {
        return Ok(());
    }
    // Another member may have archived it.
    archiver.sync()?;
    if archiver.committed()?.position.zxid >= last {
        return Ok(());
    }
    Err(ArchiveError::Changed {
        url: archiver.location().url.clone(),
        problem: format!(
            "has the transaction {last} of another ensemble, such as a copy of this one's disks; \
             give both ensembles unused URLs"
        ),
    })
}

/// Fails for losses since the previous listing. Earlier ones stay in the status as gaps.
fn check_no_early_deletion(archiver: &Archiver, before: &Catalog, archive: &Archive) -> Result<()> {
    let (listed, oldest) = (&archive.catalog, retention_start(archiver));
    let gone = before.snapshots.difference(&listed.snapshots);
    let gone = gone.chain(before.segments.difference(&listed.segments));
    let gone = gone.filter(|object| object.time > oldest && !listed.damaged.contains(object));
    let lost = gone.chain(archive.missing.difference(&before.damaged));
    let mut names = BTreeSet::from_iter(lost.map(Object::name));
    names.retain(|name| archive.inventory.as_ref().is_none_or(|known| !known.lost.contains(name)));

    let Some(first) = names.first() else {
        return Ok(());
    };
    Err(ArchiveError::Changed {
        url: archiver.location().url.clone(),
        problem: format!(
            "has lost objects before their expiry ({} in all, such as {first}); check the \
             bucket's lifecycle rules",
            names.len()
        ),
    })
}

fn retention_start(archiver: &Archiver) -> WallMs {
    let (days, _) = *archiver.retention.lock();
    WallMs(now().0 - i64::from(days) * DAY_MS)
}

/// Returns the objects that the retention settings no longer need. First verifies the snapshot that
/// will then be the oldest. The caller must have verified the newest snapshot.
fn find_expired(
    archiver: &Archiver,
    Archive { objects, catalog, .. }: &Archive,
) -> Result<Vec<Object>> {
    let Some(verified) = catalog.snapshots.last() else {
        return Ok(Vec::new());
    };
    let oldest = retention_start(archiver);
    let (_, count) = *archiver.retention.lock();
    let expired = catalog.expired(verified, oldest, count);
    if let Some(base) = new_base(catalog, &expired).filter(|base| *base != verified) {
        objects.check_snapshot(base)?;
    }
    Ok(expired)
}

/// The oldest snapshot that stays; `None` if nothing has expired.
fn new_base<'a>(catalog: &'a Catalog, expired: &[Object]) -> Option<&'a Object> {
    if expired.is_empty() {
        return None;
    }
    catalog.snapshots.iter().find(|snapshot| !expired.contains(snapshot))
}

/// Records what stays in the inventory, and then deletes the rest.
fn expire(
    archiver: &Archiver,
    Archive { objects, catalog, inventory, missing, .. }: &Archive,
    expired: &[Object],
) -> Result<()> {
    // A verification takes long, and this member's manifest would undo a takeover.
    let current = Connection::new(archiver.location(), None)?.open()?;
    if current.is_some_and(|current| current.id() != objects.id()) {
        let url = archiver.location().url.clone();
        return Err(ArchiveError::Foreign {
            url,
            problem: "another ensemble has taken the archive over",
        });
    }

    let base = new_base(catalog, expired);
    let mut journals = objects.list_journals()?;
    for (name, known) in inventory.iter().flat_map(|inventory| &inventory.journals) {
        let journal = journals.entry(name.clone()).or_insert(*known);
        journal.bytes = journal.bytes.max(known.bytes);
    }

    let snapshots = catalog.snapshots.iter().chain(&catalog.damaged);
    let mut kept = Inventory::of(
        archiver.origin.clone(),
        snapshots.filter(|snapshot| !expired.contains(snapshot)),
    );
    kept.lost = missing.iter().map(Object::name).collect();
    let (expired_journals, kept_journals): (BTreeMap<_, _>, _) =
        journals.into_iter().partition(|(_, journal)| {
            base.is_some_and(|base| journal.uploaded.0 < base.time.0 - JOURNAL_MARGIN_MS)
        });
    kept.journals = kept_journals;
    objects.put_inventory(&kept)?;
    if base.is_none() {
        return Ok(());
    }

    // Otherwise, a bucket's rule for old objects would delete the manifest or move it to cold storage.
    objects.put_manifest()?;
    // One call deletes concurrently, in any order.
    for group in expired.chunk_by(|a, b| a.kind == b.kind) {
        objects.delete(group.iter().map(Object::name))?;
    }
    let marked = expired.iter().filter(|object| catalog.damaged.contains(object));
    objects.delete(marked.map(|object| object.name() + DAMAGED_SUFFIX))?;
    archiver.update_catalog(objects, |catalog| {
        expired.iter().for_each(|object| catalog.remove(object))
    });
    info!(objects = expired.len(), "deleted expired objects from the archive");
    objects.delete(expired_journals.into_keys())
}
