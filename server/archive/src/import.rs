//! Archives a data directory, or copies an archive, once.

use crate::objects::Connection;
use crate::{Archive, ArchiveError, Location, Result};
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
        None => Ok(()),
        Some(_) => Err(ArchiveError::Foreign {
            url: location.url.clone(),
            problem: "it has an archive already",
        }),
    };
    check_unused()?;
    let objects = connection.create()?;
    let (mut end, mut bytes) = (None, 0);
    for snapshot in source.snapshots()? {
        let open = || Ok(source.open_snapshot(&snapshot)?);
        // Apache's server leaves a partial snapshot when it is killed.
        if let Err(problem) = scan(open()?, snapshot.zxid, &mut |_, _| {}) {
            tracing::warn!(snapshot.name, %problem, "skipping a damaged snapshot");
            continue;
        }
        let at = snapshot.position();
        bytes += objects.put_snapshot(at, open)?.bytes;
        progress(bytes);
        if end >= Some(at.zxid) {
            continue;
        }
        let last = end.insert(at.zxid);
        let log = match source.transactions(at.zxid) {
            Err(error) if error.is_loss() => continue,
            log => log?.take_while(|next| !next.as_ref().is_err_and(HistoryError::is_loss)),
        };
        let mut log = log.map(|next| Ok(next?)).fuse();
        while let Some(segment) = objects.put_segment(*last, &mut log)? {
            *last = segment.last;
            bytes += segment.bytes;
            progress(bytes);
        }
    }
    let zxid = end.ok_or_else(|| ArchiveError::local("there is no intact snapshot to archive"))?;
    // A loss at the end must not look like the end of the history.
    source.transactions(zxid)?.next().transpose()?;
    if let Some(time) = source.complete_until() {
        objects.put_heartbeat(Position { zxid, time })?;
    }
    check_unused()?;
    objects.put_manifest()?;
    Archive::list(objects)
}
