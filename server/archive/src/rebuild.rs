//! Lets an ensemble that is rebuilt from an archive continue it.
//!
//! Its first snapshot names the transaction that it was rebuilt from. If the old ensemble returns and
//! writes, the archive has a fork, as with any other second writer.

use crate::names::{Kind, Object, Point};
use crate::records::Origin;
use crate::{Archive, ArchiveError, Result};
use std::thread;
use std::time::Duration;
use zk_os::now;
use zk_storage::timeline::PreparedRestore;

/// A running archiver uploads something at least once in so many intervals: a minute by default.
pub(crate) const HEARTBEAT_INTERVALS: u32 = 12;
const SILENT_INTERVALS: u32 = HEARTBEAT_INTERVALS + 3;

/// Calls `open` until the archive has had no upload for 15 intervals. `None` if uploads continue.
/// Calls `announce` before each wait.
pub fn wait_for_silence<E>(
    interval: Duration,
    mut open: impl FnMut() -> std::result::Result<Archive, E>,
    mut announce: impl FnMut(Duration),
) -> std::result::Result<Option<Archive>, E> {
    let mut known = None;
    // The last upload of an ensemble that stops may arrive during the first wait.
    for is_last_look in [false, false, true] {
        let archive = open()?;
        let end = archive.catalog.end();
        let age_ms = end.map_or(i64::MAX, |end| now().0.saturating_sub(end.time.0));
        let age = Duration::from_millis(age_ms.try_into().unwrap_or(0));
        let rest = (interval * SILENT_INTERVALS).saturating_sub(age);
        // The writer's clock may be ahead.
        if rest.is_zero() || known.replace(end) == Some(end) {
            return Ok(Some(archive));
        }
        if !is_last_look {
            announce(rest);
            thread::sleep(rest);
        }
    }
    Ok(None)
}

impl Archive {
    /// Uploads the first snapshot of the ensemble that is rebuilt from this branch. If there are other
    /// branches, it becomes the one that counts. After a failure, the restore can be repeated.
    pub fn record_rebuild(&self, origin: &Origin, restore: &PreparedRestore) -> Result<()> {
        let (objects, restored) = (self.objects(), &restore.restored);
        let head = self.catalog.head().ok_or_else(|| ArchiveError::NotFound(self.survey.url()))?;
        if self.survey.branches.len() > 1 {
            self.choose()?;
        }
        let start = Point {
            zxid: restored.start,
            mark: objects.mark_of_tree(Some(restored.tree.digest())),
        };
        let snapshot = Object::at(
            Kind::Snapshot,
            objects.announce_writer(origin)?,
            start,
            now().max(head.time),
        );
        objects
            .put_snapshot(snapshot.following(head.end_point()), restore.open_snapshot()?)
            .map(drop)
    }
}
