//! Gives the archive of a lost ensemble to the ensemble that is rebuilt from it.
//!
//! The new ensemble continues the same history after a gap, so older moments stay restorable and expire
//! as before. Archivers read the manifest in each round, and stop if it names another ensemble.

use crate::encryption::random;
use crate::objects::{Connection, Objects, Takeover};
use crate::{Archive, ArchiveError, Location, Result};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};
use zk_os::now;
use zk_protocol::moment::Position;
use zk_storage::timeline::PreparedRestore;
use zk_storage::{ARCHIVE_ID_FILE, files};

/// An archive counts as abandoned after this many intervals without an upload: a minute by default.
const SILENT_INTERVALS: u32 = 12;
/// An archive is watched this long even if it looks old, because its writer's clock may be wrong.
const WATCHED_INTERVALS_MIN: u32 = 2;

/// Whether an ensemble writes an archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    /// Nothing was uploaded for twelve intervals.
    Abandoned,
    /// Uploads have continued for twelve intervals.
    InUse,
}

impl Archive {
    /// Watches the archive for 2 to 24 intervals, and adds what is uploaded meanwhile. An archiver
    /// uploads once in each `interval`, also for an idle ensemble.
    pub fn watch(&mut self, interval: Duration) -> Result<Activity> {
        let (started, silence) = (Instant::now(), interval * SILENT_INTERVALS);
        let age_ms = self.catalog.end().map_or(0, |end| now().0.saturating_sub(end.time.0));
        let age = Duration::from_millis(age_ms.try_into().unwrap_or(0));
        let mut deadline =
            started + silence.saturating_sub(age).max(interval * WATCHED_INTERVALS_MIN);

        loop {
            thread::sleep(interval);
            let asked = Instant::now();
            if self.list_new_uploads()? {
                if asked >= started + silence {
                    return Ok(Activity::InUse);
                }
                deadline = Instant::now() + silence;
            } else if asked >= deadline {
                return Ok(Activity::Abandoned);
            }
        }
    }

    /// Returns whether the archive's end has changed.
    fn list_new_uploads(&mut self) -> Result<bool> {
        // A heartbeat that this release can't read may be that of a running ensemble.
        self.objects.get_heartbeat().map_err(|error| match error {
            ArchiveError::Damaged { name, problem } => ArchiveError::damaged(
                &name,
                format!("{problem}; delete it if no ensemble writes this archive"),
            ),
            error => error,
        })?;
        let end = self.catalog.end();
        self.catalog = self.objects.list(self.catalog.clone())?;
        Ok(self.catalog.end() != end)
    }

    /// Makes the restored ensemble the archive's only writer, and stores the proof in the member's
    /// directory of `snapshots`. After a failure, the restore can be repeated.
    ///
    /// # Errors
    /// [`ArchiveError::Changed`] if another ensemble has written since [`Archive::watch`].
    pub fn take_over(
        mut self,
        location: &Location,
        restore: &PreparedRestore,
        snapshots: &Path,
    ) -> Result<()> {
        let changed = || ArchiveError::Changed {
            url: location.url.clone(),
            problem: "was written by another ensemble during the restore".to_owned(),
        };
        if self.list_new_uploads()? {
            return Err(changed());
        }

        // The manifest comes first, because the upload may take long.
        let start = Position { zxid: restore.restored.start, time: now() };
        let takeover = Takeover { start: start.zxid, token: u32::from_be_bytes(random()?) };
        let objects = Objects { takeover: Some(takeover), ..self.objects };
        objects.put_manifest()?;
        objects.put_snapshot(start, || Ok(restore.open_snapshot()?))?;

        // Of two rebuilt ensembles, the one with the later manifest continues.
        let current = Connection::new(location, None)?.open()?;
        if current.is_none_or(|current| current.id() != objects.id()) {
            return Err(changed());
        }
        Ok(files::replace(&snapshots.join(ARCHIVE_ID_FILE), objects.id().as_bytes())?)
    }
}
