//! Archives a data directory, or copies an archive, once.

use crate::objects::Connection;
use crate::{Archive, ArchiveError, Location, Origin, Result};
use zk_protocol::moment::Position;
use zk_storage::snapshot::scan;
use zk_storage::timeline::{HistoryError, Source};

/// Uploads all that can be restored from `source` to an unused URL. `progress` gets the bytes that
/// were uploaded so far. An interrupted import leaves no archive, and can be repeated.
///
/// # Errors
/// [`ArchiveError::Foreign`] if the URL has an archive.
pub fn import(
    source: &dyn Source,
    location: &Location,
    progress: &mut dyn FnMut(u64),
) -> Result<Archive> {
    let connection = Connection::new(location, None)?;
    let check_unused = || match connection.open()? {
        None if connection.find_histories()?.is_empty() => Ok(()),
        _ => Err(ArchiveError::Foreign {
            url: location.url.clone(),
            problem: "the URL has an archive already",
        }),
    };
    check_unused()?;
    let objects = connection.create()?;

    let mut end: Option<Position> = None;
    let mut bytes = 0;
    let mut snapshots = Vec::new();
    for snapshot in source.snapshots()? {
        let open = || Ok(source.open_snapshot(&snapshot)?);
        // Apache's server leaves a partial snapshot when it is killed.
        if let Err(problem) = scan(open()?, snapshot.zxid, &mut |_, _| {}) {
            tracing::warn!(snapshot.name, %problem, "skipping a damaged snapshot");
            continue;
        }

        let at = snapshot.position();
        let uploaded = objects.put_snapshot(at, open)?;
        snapshots.push(uploaded);
        bytes += uploaded.bytes;
        progress(bytes);

        // The log that was uploaded after an earlier snapshot may reach this one already.
        if end.is_some_and(|end| end.zxid >= at.zxid) {
            continue;
        }
        let last = end.insert(at);
        let log = match source.transactions(at.zxid) {
            Err(error) if error.is_loss() => continue,
            log => log?.take_while(|next| !next.as_ref().is_err_and(HistoryError::is_loss)),
        };
        let mut log = log.map(|next| Ok(next?)).fuse();
        while let Some(segment) = objects.put_segment(last.zxid, &mut log)? {
            *last = segment.end();
            bytes += segment.bytes;
            progress(bytes);
        }
    }

    let Position { zxid, time } =
        end.ok_or_else(|| ArchiveError::local("there is no intact snapshot to archive"))?;
    // A loss at the end must not look like the end of the history.
    source.transactions(zxid)?.next().transpose()?;

    check_unused()?;
    let origin = Origin { url: location.url.clone(), ..Origin::default() };
    objects.publish(
        origin,
        &snapshots,
        Position { zxid, time: source.complete_until().unwrap_or(time) },
    )?;
    Archive::list(objects)
}
