//! Ships committed transactions and the session journal.
//!
//! A member writes to an archive only after it has proved that the archive has its own history.
//! It repeats the proof after each election and each failure of its own.

use crate::archiver::{Archiver, Committed, LocalSnapshot, Shipped};
use crate::catalog::{Catalog, Kind, Object};
use crate::local_log::{Overlap, Tail, find_overlap};
use crate::objects::{Connection, Objects};
use crate::status::Task;
use crate::{ArchiveError, Result};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::PathBuf;
use std::time::{Duration, Instant};
use tracing::{info, warn};
use zk_os::now;
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::jute::Record;
use zk_protocol::txn::TxnEntry;
use zk_storage::{ARCHIVE_ID_FILE, files};
use zk_tree::Database;
use zk_zab::FORGOTTEN_EPOCHS_MAX;

/// How often a member that does not serve checks whether it does.
const SERVING_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Filling a gap uploads all later transactions again, which delays the new ones.
const FILLABLE_GAP_AGE_MS_MAX: i64 = 600_000;

/// The loop of the thread that ships the log: one round in each interval, until the process ends.
pub(crate) fn run(archiver: &Archiver) {
    let mut shipper = Shipper {
        archiver,
        connection: None,
        proved: None,
        epoch_ends: Vec::new(),
        tail: None,
        synced_at: None,
        snapshot: None,
        journal_sizes: BTreeMap::new(),
    };
    loop {
        let started = Instant::now();
        let is_active = archiver.status.lock().is_active;
        // A member that is behind still ships what it has.
        shipper.synced_at = is_active.then(|| archiver.sync().ok()).flatten();
        let committed = archiver.committed();
        let result =
            committed.clone().and_then(|committed| shipper.run_round(committed, is_active));
        if let Err(error) = &result {
            shipper.tail = None;
            *archiver.shipped.lock() = None;
            if !matches!(error, ArchiveError::Storage { .. }) {
                shipper.proved = None;
            }
        }

        let interval = match (&committed, &result) {
            (Err(_), _) => SERVING_POLL_INTERVAL,
            (_, Err(ArchiveError::Foreign { .. })) => archiver.backoff(),
            _ => archiver.interval(),
        };
        // The ensemble logs its own starts and elections.
        match committed {
            Ok(_) => archiver.set_task_result(Task::Log, &result),
            Err(error) => _ = archiver.status.lock().set_error(Task::Log, Some(&error)),
        }

        let spent = result.map_or(Duration::ZERO, |()| started.elapsed());
        archiver.wait(interval.saturating_sub(spent));
    }
}

struct Shipper<'a> {
    archiver: &'a Archiver,
    connection: Option<Connection>,
    /// Outlasts failures of the storage, because a new proof reads the whole backlog.
    proved: Option<Shipped>,
    /// [`Overlap::epoch_ends`] of the last part of the log that was found complete.
    epoch_ends: Vec<Zxid>,
    /// Continues `proved`.
    tail: Option<Tail>,
    /// The start of this round's sync with the leader, if it succeeded.
    synced_at: Option<WallMs>,
    /// Kept until its upload succeeds.
    snapshot: Option<LocalSnapshot>,
    /// As uploaded, by their paths in the archive.
    journal_sizes: BTreeMap<String, u64>,
}

/// A file of this member's session journal.
struct LocalJournal {
    /// Its name in the archive.
    name: String,
    path: PathBuf,
    size: u64,
}

impl Shipper<'_> {
    /// Ships the log, or stands by. Uploads the journals too, if the archive has this member's history.
    fn run_round(&mut self, mut committed: Committed, is_active: bool) -> Result<()> {
        let archiver = self.archiver;
        if let Some(synced_at) = self.synced_at {
            committed.position.time = committed.position.time.min(synced_at);
            if archiver.archived() >= Some(committed.position.zxid) {
                archiver.status.lock().current_at = committed.position.time;
            }
        }

        let connection = Connection::new(archiver.location(), self.connection.take())?;
        let found = self.connection.insert(connection.clone()).open()?;
        let own = if is_active {
            self.ship(&connection, found, committed)?
        } else {
            self.stand_by(self.or_discover(&connection, found)?)?
        };

        archiver.status.lock().can_continue = own.is_some();
        if let Some(objects) = own {
            archiver.set_task_result(Task::Journals, &self.upload_journals(&objects));
        }
        Ok(())
    }

    /// Proves the history early, while the log still reaches back to the archive's head. Returns the
    /// history if this member could continue it.
    fn stand_by(&mut self, found: Option<Objects>) -> Result<Option<Objects>> {
        self.tail = None;
        self.snapshot = None;
        *self.archiver.shipped.lock() = None;
        self.proved = None;
        let Some(objects) = found else {
            return Ok(None);
        };
        if !self.is_proved(&objects)? {
            let Some(head) = self.find_head(&objects)?.filter(|head| head.last > Zxid::ZERO) else {
                return Ok(None);
            };
            self.prove(&objects, &head)?;
        }
        *self.archiver.catalog.lock() = Default::default();
        Ok(Some(objects))
    }

    /// Uploads the durable transactions that the archive lacks. `found` is the history that the manifest
    /// names. Returns the history that was continued; `None` to try again later.
    fn ship(
        &mut self,
        connection: &Connection,
        found: Option<Objects>,
        committed: Committed,
    ) -> Result<Option<Objects>> {
        let archiver = self.archiver;
        let serving_since = committed.serving_since;
        let previous = self.proved.take().filter(|proved| proved.serving_since == serving_since);
        self.snapshot.take_if(|snapshot| snapshot.serving_since != serving_since);
        let (objects, mut tail) = match (found, previous, self.tail.take()) {
            (Some(objects), Some(previous), tail) if objects.id() == previous.objects.id() => {
                (objects, tail.unwrap_or_else(|| Tail::after(previous.last, &self.epoch_ends)))
            }
            (found, ..) => {
                *archiver.shipped.lock() = None;
                self.epoch_ends.clear();
                let Some((objects, last)) = self.resume(connection, found)? else {
                    return Ok(None);
                };
                (objects, Tail::after(last, &self.epoch_ends))
            }
        };

        let mut is_first = archiver.shipped.lock().is_none();
        loop {
            let after = tail.last;
            archiver.status.lock().archived = Some(after);
            let proved = self.proved.insert(Shipped {
                objects: objects.clone(),
                last: after,
                serving_since,
            });
            let log = tail.read_until(&archiver.logs, committed.durable)?;
            let segment = objects.put_segment(after, log)?;
            if let Some(segment) = segment {
                archiver.update_catalog(&objects, |catalog| catalog.insert(segment));
                archiver.status.lock().current_at = segment.time;
            } else if tail.last == committed.position.zxid && self.synced_at.is_some() {
                let result = objects.put_heartbeat(committed.position).map(|()| {
                    archiver.update_catalog(&objects, |catalog| {
                        catalog.heartbeat = Some(committed.position)
                    });
                });
                archiver.set_task_result(Task::Heartbeat, &result);
                archiver.status.lock().current_at = committed.position.time;
            }

            proved.last = tail.last;
            *archiver.shipped.lock() = Some(proved.clone());
            archiver.wake.notify_all();
            if std::mem::take(&mut is_first) {
                info!(url = objects.store.url, %after, "archiving the log");
                archiver.set_task_result(Task::Log, &Ok(()));
            }
            if segment.is_none() || !archiver.status.lock().is_active {
                self.tail = Some(tail);
                return Ok(Some(objects));
            }
        }
    }

    /// Finds or creates the history that this member continues. Returns that history and the
    /// transaction after which to ship the log, or `None` to try again later. Uploads a snapshot if
    /// the log does not reach back to the archive's end.
    fn resume(
        &mut self,
        connection: &Connection,
        found: Option<Objects>,
    ) -> Result<Option<(Objects, Zxid)>> {
        let found = match found {
            None => self.recover_manifest(connection)?,
            found => found,
        };
        let has_manifest = found.is_some();
        let Some(objects) = self.or_discover(connection, found)? else {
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
            if !has_manifest {
                rewrite_manifest(&objects)?;
            }
            self.archiver.update_catalog(&objects, |catalog| {
                self.archiver.status.lock().current_at =
                    catalog.end().map_or(head.time, |end| end.time);
            });
            self.snapshot.take_if(|snapshot| continues || snapshot.at.zxid <= head.last);
            if continues {
                let start = self.find_fillable_gap()?.unwrap_or(head.last);
                return Ok(Some((objects, start)));
            }
        }

        let snapshot = self.upload_snapshot(&objects)?;
        warn!(until = %snapshot.last, "the archive has a gap: this member's log does not reach back to the last archived transaction; archiving continues from a new snapshot");
        self.archiver.update_catalog(&objects, |catalog| catalog.insert(snapshot));
        Ok(Some((objects, snapshot.last)))
    }

    /// The start of a recent gap that this member's log covers. An archiver leaves such a gap if it
    /// restarts and gets its leader's snapshot before another member has taken over.
    fn find_fillable_gap(&mut self) -> Result<Option<Zxid>> {
        let gap = {
            let (_, catalog) = &*self.archiver.catalog.lock();
            // The same segment would get the same name, which is marked.
            let is_damage = |start| catalog.damaged.iter().any(|object| object.after == start);
            catalog.gaps().pop().filter(|gap| !is_damage(gap.from.zxid))
        };
        let Some(gap) = gap.filter(|gap| gap.to.time.0 > now().0 - FILLABLE_GAP_AGE_MS_MAX) else {
            return Ok(None);
        };
        let (start, durable) = (gap.from.zxid, self.archiver.committed()?.durable);
        Ok(self.read_backlog(start, durable)?.continues.then_some(start))
    }

    /// Compares the log with `head`, and remembers the ends of its epochs if it continues from there.
    fn read_backlog(&mut self, head: Zxid, durable: Zxid) -> Result<Overlap> {
        let overlap = find_overlap(&self.archiver.snapshots, &self.archiver.logs, head, durable)?;
        if overlap.continues {
            self.epoch_ends.clone_from(&overlap.epoch_ends);
        }
        Ok(overlap)
    }

    /// Writes a lost manifest again, if this member's history still has objects.
    fn recover_manifest(&self, connection: &Connection) -> Result<Option<Objects>> {
        let Some(id) = self.read_proof()? else {
            return Ok(None);
        };
        let objects = connection.objects_with_id(&id)?;
        // Reading an object checks the key.
        match objects.list_since(now())?.head() {
            Some(head) if head.kind == Kind::Segment => drop(objects.read_segment(&head)?),
            Some(head) => drop(objects.check_snapshot(&head)?),
            None => {
                warn!(
                    url = objects.store.url,
                    "this member's previous archive is not at this URL; starting a new one"
                );
                return Ok(None);
            }
        }
        rewrite_manifest(&objects)?;
        Ok(Some(objects))
    }

    /// Returns `found`, the history that the manifest names. Without a manifest, searches the
    /// storage for a history, because a new history would hide the existing one.
    fn or_discover(
        &self,
        connection: &Connection,
        found: Option<Objects>,
    ) -> Result<Option<Objects>> {
        if found.is_some() {
            return Ok(found);
        }
        let own = self.read_proof()?.map(|id| connection.objects_with_id(&id)).transpose()?;
        connection.discover(own.as_ref().map(|own| own.history.as_str())).map_err(|error| {
            match error {
                ArchiveError::Changed { .. } => self.foreign(
                    "the archive has several histories, and no manifest that names the current one",
                ),
                error => error,
            }
        })
    }

    /// Starts a new history with a snapshot, and returns the history and the snapshot's zxid.
    fn create_history(&mut self, connection: &Connection) -> Result<Option<(Objects, Zxid)>> {
        let objects = connection.create()?;
        let snapshot = self.upload_snapshot(&objects)?;
        if let Some(other) = connection.open()?
            && other.list(Catalog::default())?.highest_zxid() > Zxid::ZERO
        {
            objects.delete([snapshot.name()])?;
            return Err(
                self.foreign("another archiver has meanwhile created an archive at this URL")
            );
        }

        self.store_proof(&objects)?;
        objects.publish(self.archiver.origin.clone(), &[snapshot], snapshot.end())?;
        *self.archiver.catalog.lock() = (objects.history.clone(), Catalog::default());
        self.archiver.update_catalog(&objects, |catalog| catalog.insert(snapshot));
        Ok(Some((objects, snapshot.last)))
    }

    fn upload_snapshot(&mut self, objects: &Objects) -> Result<Object> {
        let local = match self.snapshot.take() {
            Some(local) => local,
            None => self.archiver.take_snapshot()?,
        };
        let snapshot = self.snapshot.insert(local).upload(objects)?;
        self.snapshot = None;
        Ok(snapshot)
    }

    /// Updates the catalog with the objects that were added since the last listing, and returns the
    /// object that reaches furthest. Only the verification lists older objects.
    fn find_head(&self, objects: &Objects) -> Result<Option<Object>> {
        let (history, catalog) = &mut *self.archiver.catalog.lock();
        if *history != objects.history {
            (*history, *catalog) = (objects.history.clone(), Catalog::default());
        }

        let (mut known, head) = (catalog.clone(), catalog.head());
        // The head must be listed again, because it may have been deleted.
        if let Some(head) = &head {
            known.remove(head);
        }
        *catalog = match head {
            Some(_) => objects.list(known)?,
            None => objects.list_since(WallMs(now().0 - FILLABLE_GAP_AGE_MS_MAX))?,
        };
        Ok(catalog.head())
    }

    /// Fails unless the archive has this member's history. Returns whether the log continues it.
    fn prove(&mut self, objects: &Objects, head: &Object) -> Result<bool> {
        let (archiver, zxid) = (self.archiver, head.last);
        let mut committed = archiver.committed()?;
        if objects.takeover.is_some_and(|takeover| committed.position.zxid < takeover.start) {
            return Err(self.foreign(
                "another ensemble was rebuilt from this archive and has taken the archive over",
            ));
        }
        // Another archiver can be ahead of this member for a moment.
        if committed.durable < zxid {
            std::thread::sleep(archiver.interval());
            committed = archiver.committed()?;
        }
        if committed.durable < zxid {
            return Err(self.foreign("the archive has later transactions than this member"));
        }

        let overlap = self.read_backlog(zxid, committed.durable)?;
        let is_same = match compare(archiver, objects, head, &overlap, &committed) {
            // The verification marks it and uploads a snapshot.
            Err(ArchiveError::Damaged { .. }) if self.is_proved(objects)? => None,
            is_same => is_same?,
        };

        // A leader's snapshot hides a fork, but skipped epochs show that the quorum was recovered.
        // They count from the leader's epoch, which can be lower than the head's.
        let may_have_lost_head = !overlap.continues
            && committed.position.zxid.epoch().0 - zxid.epoch().0 > FORGOTTEN_EPOCHS_MAX / 2;
        match is_same {
            Some(false) => {
                files::remove(&archiver.snapshots.join(ARCHIVE_ID_FILE))?;
                return Err(
                    self.foreign("the last archived transaction is not in this ensemble's history")
                );
            }
            _ if may_have_lost_head => {
                return Err(self.foreign(
                    "the ensemble may have lost the last archived transaction, because a member with \
                     an empty disk has voted since then",
                ));
            }
            _ if self.is_proved(objects)? => {}
            Some(true) => self.store_proof(objects)?,
            None => {
                return Err(self.foreign(
                    "this member can't prove that the last archived transaction is from its ensemble \
                     (if only this member's disk is new, let another member archive)",
                ));
            }
        }
        Ok(overlap.continues)
    }

    /// Clears the status of the archive, and returns the error that refuses to write to it.
    fn foreign(&self, problem: &'static str) -> ArchiveError {
        let mut status = self.archiver.status.lock();
        status.can_continue = false;
        status.archived = None;
        status.summary = None;

        let url = self.archiver.location().url.clone();
        ArchiveError::Foreign { url, problem }
    }

    /// The [`Objects::id`] of the history that this member has proved to be its own.
    fn read_proof(&self) -> Result<Option<String>> {
        Ok(files::read_text(&self.archiver.snapshots.join(ARCHIVE_ID_FILE))?)
    }

    fn is_proved(&self, objects: &Objects) -> Result<bool> {
        let proof = self.read_proof()?;
        if proof.as_deref().is_some_and(|id| Objects::parse_id(id).is_err()) {
            warn!("{ARCHIVE_ID_FILE} is damaged; comparing the archive with the log instead");
        }
        Ok(proof == Some(objects.id()))
    }

    fn store_proof(&self, objects: &Objects) -> Result<()> {
        let path = self.archiver.snapshots.join(ARCHIVE_ID_FILE);
        Ok(files::replace(&path, objects.id().as_bytes())?)
    }

    /// Uploads journal files that have grown, newest first, and only a few in each round.
    fn upload_journals(&mut self, objects: &Objects) -> Result<()> {
        const UPLOADS_MAX: usize = 8;
        let mut journals = BTreeMap::new();
        for path in files::list_with_prefix(&self.archiver.data_dir.join("sessions"), "")? {
            if let Some(start) =
                path.file_name().and_then(|name| name.to_str()?.strip_suffix(".jsonl"))
                && let Some(meta) = unless_deleted(&path, fs::metadata(&path))?
            {
                let name = format!("sessions/{start}-{}.jsonl", self.archiver.server_id);
                journals.insert(objects.path(&name), LocalJournal { name, path, size: meta.len() });
            }
        }

        self.journal_sizes.retain(|key, _| journals.contains_key(key));
        journals.retain(|key, journal| self.journal_sizes.get(key) != Some(&journal.size));
        for (key, LocalJournal { name, path, size }) in journals.into_iter().rev().take(UPLOADS_MAX)
        {
            if let Some(file) = unless_deleted(&path, File::open(&path))? {
                objects.put(&name, file)?;
                self.journal_sizes.insert(key, size);
            }
        }
        Ok(())
    }
}

/// Old session journals are deleted at any time.
fn unless_deleted<T>(path: &std::path::Path, read: std::io::Result<T>) -> Result<Option<T>> {
    match read {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(ArchiveError::Local(format!("can't read {}: {error}", path.display()))),
        Ok(found) => Ok(Some(found)),
    }
}

fn rewrite_manifest(objects: &Objects) -> Result<()> {
    objects.put_manifest()?;
    warn!(
        url = objects.store.url,
        "manifest.json was missing and was written again; check the bucket's lifecycle rules"
    );
    Ok(())
}

/// Whether this member has the same record or tree as the archive at `head`. `Some(true)` proves a
/// common history, and `Some(false)` disproves it. `None` if there is nothing to compare, or if
/// another ensemble could have the same tree.
fn compare(
    archiver: &Archiver,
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
    let own_digest = overlap.record.as_deref().and_then(digest_of).or(tree_digest);
    // Equal digests prove nothing if any ensemble could have this tree, such as the empty one.
    let mut is_unique = own_digest != Some(Database::new().digest());

    let archived_digest = if head.kind == Kind::Segment {
        let record = objects.read_segment(head)?.pop().map(|last| last.payload);
        if overlap.record.is_some() {
            return Ok(Some(overlap.record == record));
        }
        record.as_deref().and_then(digest_of)
    } else if own_digest.is_some() {
        let (digest, secret) = objects.check_snapshot(head)?;
        // A snapshot also has the key of the session passwords, which the digest omits. That key
        // identifies an ensemble, but only once a leader has set it: all restores start with the same one.
        if let Some((_, changed)) = secret {
            is_unique = changed > WallMs(0) && secret == archiver.secret()?;
        }
        digest
    } else {
        None
    };

    Ok(match own_digest.zip(archived_digest) {
        Some((own, archived)) if own != archived => Some(false),
        Some(_) if is_unique => Some(true),
        _ => None,
    })
}
