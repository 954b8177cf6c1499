//! Ships committed transactions and the session journal.
//!
//! A member writes to an archive only after it has proved that the archive has its own history.
//! It repeats the proof after each election and each failure.

use super::archiver::{Archiver, Committed, LocalSnapshot, Shipped, seconds_since};
use super::catalog::{Catalog, Kind, Object};
use super::local_log::{Overlap, Tail, find_overlap};
use super::objects::{Connection, Objects};
use super::status::Task;
use super::{ArchiveError, Result};
use crate::ids::Zxid;
use crate::jute::Record;
use crate::storage::files;
use crate::txn::TxnEntry;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::time::{Duration, Instant};
use tracing::{info, warn};

/// Names the history that this member has proved to be its own, for when its log no longer can.
/// The file is beside the snapshots, so that it is deleted with them.
const HISTORY_FILE: &str = "archive-id";
/// How often a member that does not serve checks whether it does.
const SERVING_POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) fn run(archiver: &Archiver) {
    let mut shipper = Shipper {
        archiver,
        connection: None,
        tail: None,
        snapshot: None,
        journal_sizes: BTreeMap::new(),
    };
    loop {
        let started = Instant::now();
        let committed = archiver.committed();
        let result = committed
            .clone()
            .and_then(|committed| shipper.run_round(committed));
        if result.is_err() {
            *archiver.shipped.lock() = None;
        }
        let interval = match (&committed, &result) {
            (Err(_), _) => SERVING_POLL_INTERVAL,
            (_, Err(ArchiveError::Foreign { .. })) => archiver.backoff(),
            _ => archiver.interval(),
        };
        // The ensemble logs its own starts and elections.
        match committed {
            Ok(_) => archiver.note_result(Task::Log, &result),
            Err(error) => _ = archiver.status.lock().set_error(Task::Log, Some(&error)),
        }
        let spent = result.map_or(Duration::ZERO, |()| started.elapsed());
        archiver.wait(interval.saturating_sub(spent));
    }
}

impl Archiver {
    pub(super) fn note_result(&self, task: Task, result: &Result<()>) {
        let has_changed = self.status.lock().set_error(task, result.as_ref().err());
        if let (true, Err(error)) = (has_changed, result) {
            warn!(?task, %error, "archiving failed, and will be retried");
        }
    }
}

struct Shipper<'a> {
    archiver: &'a Archiver,
    connection: Option<Connection>,
    /// Belongs to [`Archiver::shipped`].
    tail: Option<Tail>,
    /// Kept until its upload succeeds.
    snapshot: Option<LocalSnapshot>,
    /// As uploaded, by their paths in the archive.
    journal_sizes: BTreeMap<String, u64>,
}

impl Shipper<'_> {
    fn run_round(&mut self, committed: Committed) -> Result<()> {
        let archiver = self.archiver;
        if archiver.archived() >= Some(committed.position.zxid) {
            archiver.status.lock().current_at = committed.position.time;
        }
        let is_active = archiver.status.lock().is_active;
        let connection = Connection::new(archiver.location(), self.connection.take())?;
        let found = self.connection.insert(connection.clone()).open()?;
        let own = if is_active {
            self.ship(&connection, found, committed)?
        } else {
            self.stand_by(found)?
        };
        archiver.status.lock().can_continue = own.is_some();
        if let Some(objects) = own {
            archiver.note_result(Task::Journals, &self.upload_journals(&objects));
        }
        Ok(())
    }

    /// Proves the history early, while the log still reaches back to the archive's head.
    fn stand_by(&mut self, found: Option<Objects>) -> Result<Option<Objects>> {
        (self.tail, self.snapshot, *self.archiver.shipped.lock()) = (None, None, None);
        let Some(objects) = found else {
            return Ok(None);
        };
        if !self.is_proved(&objects)? {
            let Some(head) = self
                .find_head(&objects)?
                .filter(|head| head.last > Zxid::ZERO)
            else {
                return Ok(None);
            };
            self.prove(&objects, &head)?;
        }
        *self.archiver.catalog.lock() = Default::default();
        Ok(Some(objects))
    }

    fn ship(
        &mut self,
        connection: &Connection,
        found: Option<Objects>,
        committed: Committed,
    ) -> Result<Option<Objects>> {
        let archiver = self.archiver;
        let serving_since = committed.serving_since;
        let previous = archiver
            .shipped
            .lock()
            .clone()
            .filter(|it| it.serving_since == serving_since);
        self.snapshot
            .take_if(|it| it.serving_since != serving_since);
        let (objects, mut tail) = match (found, previous, self.tail.take()) {
            (Some(objects), Some(previous), Some(tail))
                if objects.history == previous.objects.history =>
            {
                (objects, tail)
            }
            (found, ..) => {
                *archiver.shipped.lock() = None;
                let Some((objects, last)) = self.resume(connection, found)? else {
                    return Ok(None);
                };
                (objects, Tail::after(last))
            }
        };
        let mut is_first = archiver.shipped.lock().is_none();
        loop {
            let after = tail.last;
            archiver.status.lock().archived = Some(after);
            let log = tail.read_until(&archiver.logs, committed.durable)?;
            let segment = objects.put_segment(after, log)?;
            if let Some(segment) = segment {
                archiver.update_catalog(&objects, |catalog| catalog.insert(segment));
                archiver.status.lock().current_at = segment.time;
            } else if tail.last == committed.position.zxid {
                objects.put_heartbeat(committed.position)?;
                archiver.update_catalog(&objects, |it| it.heartbeat = Some(committed.position));
                archiver.status.lock().current_at = committed.position.time;
            }
            *archiver.shipped.lock() = Some(Shipped {
                objects: objects.clone(),
                last: tail.last,
                serving_since,
            });
            archiver.wake.notify_all();
            if std::mem::take(&mut is_first) {
                info!(url = objects.store.url, %after, "archiving the log");
                archiver.note_result(Task::Log, &Ok(()));
            }
            if segment.is_none() || !archiver.status.lock().is_active {
                self.tail = Some(tail);
                return Ok(Some(objects));
            }
        }
    }

    /// Returns the transaction after which the log is shipped; `None` to try again later.
    fn resume(
        &mut self,
        connection: &Connection,
        found: Option<Objects>,
    ) -> Result<Option<(Objects, Zxid)>> {
        let Some(objects) = found else {
            return self.create_history(connection);
        };
        let head = self.find_head(&objects)?;
        if head.is_none_or(|head| head.last == Zxid::ZERO) && !self.is_proved(&objects)? {
            // An empty tree proves nothing. The first member with a transaction gets the URL.
            if self.archiver.committed()?.position.zxid > Zxid::ZERO {
                return self.create_history(connection);
            }
            self.archiver.status.lock().archived = Some(Zxid::ZERO);
            return Ok(None);
        }
        if let Some(head) = head {
            let continues = self.prove(&objects, &head)?;
            self.archiver.update_catalog(&objects, |_| {});
            self.snapshot
                .take_if(|snapshot| continues || snapshot.at.zxid <= head.last);
            if continues {
                let start = self.find_fillable_gap()?.unwrap_or(head.last);
                return Ok(Some((objects, start)));
            }
        }
        let snapshot = self.upload_snapshot(&objects)?;
        warn!(until = %snapshot.last, "the archive has a gap: this member's log does not reach back to its end");
        self.archiver
            .update_catalog(&objects, |catalog| catalog.insert(snapshot));
        Ok(Some((objects, snapshot.last)))
    }

    /// The start of a recent gap that this member's log covers. An archiver leaves such a gap if it
    /// restarts and gets its leader's snapshot before another member has taken over.
    fn find_fillable_gap(&self) -> Result<Option<Zxid>> {
        /// All later transactions are uploaded again, which delays the new ones.
        const AGE_SECONDS_MAX: f64 = 600.0;
        let Archiver {
            catalog,
            snapshots,
            logs,
            ..
        } = self.archiver;
        let gap = {
            let (_, catalog) = &*catalog.lock();
            // The same segment would get the same name, which is marked.
            let is_damage = |start| catalog.damaged.iter().any(|it| it.after == start);
            catalog.gaps().pop().filter(|gap| !is_damage(gap.from.zxid))
        };
        let Some(gap) = gap.filter(|gap| seconds_since(gap.to.time) < AGE_SECONDS_MAX) else {
            return Ok(None);
        };
        let (start, durable) = (gap.from.zxid, self.archiver.committed()?.durable);
        Ok(find_overlap(snapshots, logs, start, durable)?
            .continues
            .then_some(start))
    }

    fn create_history(&mut self, connection: &Connection) -> Result<Option<(Objects, Zxid)>> {
        let objects = connection.create()?;
        let snapshot = self.upload_snapshot(&objects)?;
        if let Some(other) = connection.open()?
            && other.list(Catalog::default())?.highest_zxid() > Zxid::ZERO
        {
            objects.delete([snapshot.name()])?;
            return Err(self.foreign("another archiver has started to use it"));
        }
        self.note_proved(&objects)?;
        objects.put_manifest()?;
        *self.archiver.catalog.lock() = (objects.history.clone(), Catalog::default());
        self.archiver
            .update_catalog(&objects, |catalog| catalog.insert(snapshot));
        Ok(Some((objects, snapshot.last)))
    }

    fn upload_snapshot(&mut self, objects: &Objects) -> Result<Object> {
        let local = self
            .snapshot
            .take()
            .map_or_else(|| self.archiver.take_snapshot(), Ok)?;
        let snapshot = self.snapshot.insert(local).upload(objects)?;
        self.snapshot = None;
        Ok(snapshot)
    }

    /// Lists what was added since the last listing.
    fn find_head(&self, objects: &Objects) -> Result<Option<Object>> {
        let (history, catalog) = &mut *self.archiver.catalog.lock();
        if *history != objects.history {
            (*history, *catalog) = (objects.history.clone(), Catalog::default());
        }
        let (mut known, head) = (catalog.clone(), catalog.head());
        // The head must be listed again, because it may have been deleted.
        head.inspect(|head| known.remove(head));
        *catalog = objects.list(known)?;
        Ok(catalog.head())
    }

    /// Fails unless the archive has this member's history. Returns whether the log continues it.
    fn prove(&self, objects: &Objects, head: &Object) -> Result<bool> {
        let (archiver, zxid) = (self.archiver, head.last);
        // Another archiver can be ahead of this member for a moment.
        let mut committed = archiver.committed()?;
        if committed.durable < zxid {
            std::thread::sleep(archiver.interval());
            committed = archiver.committed()?;
        }
        if committed.durable < zxid {
            return Err(self.foreign("it has later transactions than this member"));
        }
        let overlap = find_overlap(&archiver.snapshots, &archiver.logs, zxid, committed.durable)?;
        let is_same = match compare(objects, head, &overlap, &committed) {
            // The verification marks it and uploads a snapshot.
            Err(ArchiveError::Damaged { .. }) if self.is_proved(objects)? => None,
            is_same => is_same?,
        };
        match is_same {
            Some(false) => {
                files::remove(&archiver.snapshots.join(HISTORY_FILE))?;
                return Err(self.foreign("its last transaction is not in this ensemble's history"));
            }
            _ if self.is_proved(objects)? => {}
            Some(true) => self.note_proved(objects)?,
            None => {
                return Err(self.foreign(
                    "this member has never had its last transaction, but an older member may",
                ));
            }
        }
        Ok(overlap.continues)
    }

    fn foreign(&self, problem: &'static str) -> ArchiveError {
        let mut status = self.archiver.status.lock();
        (status.can_continue, status.archived, status.summary) = (false, None, None);
        let url = self.archiver.location().url.clone();
        ArchiveError::Foreign { url, problem }
    }

    fn is_proved(&self, objects: &Objects) -> Result<bool> {
        let proved = files::read_text(&self.archiver.snapshots.join(HISTORY_FILE))?;
        Ok(proved.as_ref() == Some(&objects.history))
    }

    fn note_proved(&self, objects: &Objects) -> Result<()> {
        let path = self.archiver.snapshots.join(HISTORY_FILE);
        Ok(files::replace(&path, objects.history.as_bytes())?)
    }

    /// Uploads journal files that have grown, newest first, and only a few in each round.
    fn upload_journals(&mut self, objects: &Objects) -> Result<()> {
        const UPLOADS_MAX: usize = 8;
        let mut journals = BTreeMap::new();
        // The directory may not exist yet, and old files are deleted at any time.
        let entries = fs::read_dir(self.archiver.data_dir.join("sessions"));
        for entry in entries.into_iter().flatten().flatten() {
            if let Some(start) = entry
                .file_name()
                .to_str()
                .and_then(|it| it.strip_suffix(".jsonl"))
                && let Ok(meta) = entry.metadata()
            {
                let name = format!("sessions/{start}-{}.jsonl", self.archiver.server_id);
                journals.insert(objects.path(&name), (name, entry.path(), meta.len()));
            }
        }
        self.journal_sizes
            .retain(|key, _| journals.contains_key(key));
        journals.retain(|key, (.., size)| self.journal_sizes.get(key) != Some(size));
        for (key, (name, path, size)) in journals.into_iter().rev().take(UPLOADS_MAX) {
            if let Ok(file) = File::open(path) {
                objects.put(&name, file)?;
                self.journal_sizes.insert(key, size);
            }
        }
        Ok(())
    }
}

/// Whether the member has the same record or tree at the archive's head; `None` if it has neither.
fn compare(
    objects: &Objects,
    head: &Object,
    overlap: &Overlap,
    committed: &Committed,
) -> Result<Option<bool>> {
    if overlap.has_forked {
        return Ok(Some(false));
    }
    let digest_of = |record: &[u8]| Some(TxnEntry::from_slice(record).ok()?.digest?.tree_digest);
    let tree_digest = (committed.position.zxid == head.last).then_some(committed.digest);
    let own = overlap
        .record
        .as_deref()
        .and_then(digest_of)
        .or(tree_digest);
    let archived = if head.kind == Kind::Segment {
        let record = objects.read_segment(head)?.pop().map(|last| last.payload);
        if overlap.record.is_some() {
            return Ok(Some(overlap.record == record));
        }
        record.as_deref().and_then(digest_of)
    } else if own.is_some() {
        objects.check_snapshot(head)?
    } else {
        None
    };
    Ok(own.zip(archived).map(|(own, archived)| own == archived))
}
