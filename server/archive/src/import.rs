//! Archives a data directory once.

use crate::names::{Kind, Object, Point};
use crate::objects::Objects;
use crate::records::Inventory;
use crate::{Archive, ArchiveError, Location, Origin, Result, Survey};
use zk_protocol::ids::WallMs;
use zk_storage::snapshot::scan;
use zk_storage::timeline::{HistoryError, Source};

/// Uploads all that can be restored from `source` to an unused URL. `progress` gets the bytes that
/// were uploaded so far. An interrupted import leaves an archive whose end is lost, and can be repeated.
///
/// # Errors
/// [`ArchiveError::Changed`] if the URL has an archive.
pub fn import(
    source: &dyn Source,
    location: &Location,
    progress: &mut dyn FnMut(u64),
) -> Result<Archive> {
    let objects = Objects::connect(location, None)?;
    let origin = Origin { url: location.url.clone(), ..Origin::default() };
    check_unused(&objects, &origin)?;
    objects.check_key_for_uploads()?;

    let ranges = source.ranges()?;
    let nothing = || ArchiveError::local("there is no intact snapshot to archive");
    let end = ranges.last().ok_or_else(nothing)?.to;
    // A loss at the end must not look like the end of the history.
    source.transactions(end.zxid)?.next().transpose()?;

    let writer = objects.announce_writer(&origin)?;
    // First, so that no restore takes a part of the import for all of it.
    let time = source.complete_until().unwrap_or(end.time);
    objects.put_heartbeat(writer, Point { zxid: end.zxid, mark: Default::default() }, time)?;

    let mut inventory = Inventory { origin: Some(origin), ..Inventory::default() };
    let (mut head, mut bytes) = (None::<Point>, 0);
    for snapshot in source.snapshots()? {
        // Apache's server leaves a partial snapshot when it is killed.
        let digest = match scan(source.open_snapshot(&snapshot)?, snapshot.zxid, &mut |_, _| {}) {
            Ok(checked) => checked.digest.filter(|(zxid, _)| *zxid == snapshot.zxid),
            Err(problem) => {
                tracing::warn!(snapshot.name, %problem, "skipping a damaged snapshot");
                continue;
            }
        };
        let mark = objects.mark_of_tree(digest.map(|(_, digest)| digest));
        let at = Point { zxid: snapshot.zxid, mark };
        let object = Object::at(Kind::Snapshot, writer, at, snapshot.time);
        let uploaded = objects.put_snapshot(object, source.open_snapshot(&snapshot)?)?;
        inventory.snapshots.insert(uploaded.name());
        bytes += uploaded.bytes;
        progress(bytes);

        // The log that was uploaded after an earlier snapshot may reach this one already.
        if head.is_some_and(|head| head.zxid >= at.zxid) {
            continue;
        }
        let last = head.insert(at);
        let log = match source.transactions(at.zxid) {
            Err(error) if error.is_loss() => continue,
            log => log?.take_while(|next| !next.as_ref().is_err_and(HistoryError::is_loss)),
        };
        let mut log = log.map(|next| Ok(next?)).fuse();
        while let Some(segment) = objects.put_segment(writer, *last, &mut log)? {
            *last = segment.end_point();
            bytes += segment.bytes;
            progress(bytes);
        }
    }

    head.ok_or_else(nothing)?;
    let announced = objects.list_records(crate::records::RECORDS)?.pop();
    objects.put_record(writer, &inventory, announced.map_or(WallMs(0), |name| name.time))?;
    Survey::of(objects)?.branch(&writer.to_string())
}

/// Fails unless the URL has nothing, or only unfinished imports.
fn check_unused(objects: &Objects, import: &Origin) -> Result<()> {
    let survey = match Survey::of(objects.clone()) {
        Err(ArchiveError::NotFound(_)) => return Ok(()),
        survey => survey?,
    };
    let is_unfinished = |writer| {
        let inventory = survey.inventories.get(&writer).map(|(_, inventory)| inventory);
        inventory.is_some_and(|own| own.origin.as_ref() == Some(import) && own.snapshots.is_empty())
    };
    if survey.runs.iter().all(|run| is_unfinished(run.writer)) {
        return Ok(());
    }
    let problem = "has data already; import to an unused URL".to_owned();
    Err(ArchiveError::Changed { url: survey.url(), problem })
}
