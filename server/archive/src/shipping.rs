//! Ships committed transactions, heartbeats and the session journal.

use crate::append::{Appender, meet};
use crate::archiver::{Archiver, Committed, LocalSnapshot, Shipped};
use crate::names::{Likeness, Object, Writer};
use crate::objects::Objects;
use crate::status::Task;
use crate::{ArchiveError, Result};
use std::time::{Duration, Instant};
use tracing::{debug, info, warn};
use zk_protocol::ids::{WallMs, Zxid};
use zk_storage::retention::write_archived_zxid;

/// How often a member that does not serve checks whether it does.
const SERVING_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The loop of the thread that ships the log: one round in each interval, until the process ends.
pub(crate) fn run(archiver: &Archiver) {
    let mut shipper = Shipper { archiver, current: None, announced: None, snapshot: None };
    let mut slow_round = None::<(Instant, bool)>;
    loop {
        let started = Instant::now();
        let is_active = archiver.status.lock().is_active;
        // A member that is behind still ships what it has.
        let synced_at = is_active.then(|| archiver.sync().ok()).flatten();
        let committed = match archiver.committed() {
            Ok(committed) => committed,
            Err(error) => {
                // The ensemble logs its own starts and elections.
                *archiver.shipped.lock() = None;
                archiver.status.lock().set_error(Task::Log, Some(&error));
                archiver.wait(SERVING_POLL_INTERVAL);
                continue;
            }
        };

        let objects = archiver.connect();
        let result = objects.clone().and_then(|objects| match is_active {
            true => shipper.ship(&objects, committed, synced_at),
            false => Ok(()),
        });
        if result.is_err() || !is_active {
            *archiver.shipped.lock() = None;
        }
        // After a failure of the storage it stays, because a new search reads the whole backlog.
        if matches!(result, Err(ArchiveError::Local(_))) {
            shipper.current = None;
        }
        if !is_active {
            (shipper.current, shipper.announced, shipper.snapshot) = (None, None, None);
        }
        archiver.set_task_result(Task::Log, &result);

        let mut carried = archiver.report_restored_credentials();
        if let (Ok(objects), Ok(()), Some(current)) = (&objects, &result, &mut shipper.current) {
            let Current { appender, sealed, .. } = current;
            carried = carried.and(archiver.credentials.upload(objects, appender.writer, sealed));
        }
        archiver.set_task_result(Task::Credentials, &carried);

        if slow_round.is_none_or(|(last, was_active)| {
            last.elapsed() >= archiver.heartbeat_interval() || was_active != is_active
        }) {
            slow_round = Some((Instant::now(), is_active));
            let archived = archiver.status.lock().archived;
            if let Err(error) = write_archived_zxid(&archiver.local.snapshots, is_active, archived)
            {
                debug!(%error, "can't tell `purge` which logs are archived");
            }
            if let Ok(objects) = &objects {
                archiver.set_task_result(Task::Journals, &archiver.upload_journals(objects));
            }
        }

        let spent = result.map_or(Duration::ZERO, |()| started.elapsed());
        archiver.wait(archiver.interval().saturating_sub(spent));
    }
}

struct Shipper<'a> {
    archiver: &'a Archiver,
    current: Option<Current>,
    /// A writer whose run has not begun. Each attempt with a new one would leave a record.
    announced: Option<Writer>,
    /// Kept until its upload succeeds.
    snapshot: Option<LocalSnapshot>,
}

/// This member's run of uploads.
struct Current {
    appender: Appender,
    /// The appender's tail is valid while this stays the same.
    serving_since: Instant,
    last_upload: Option<Instant>,
    /// The credentials that it has uploaded.
    sealed: Option<String>,
}

impl Shipper<'_> {
    /// Uploads the durable transactions that the archive lacks, or else a heartbeat if one is due.
    /// `synced_at` is the start of this round's sync with the leader, if that succeeded.
    fn ship(
        &mut self,
        objects: &Objects,
        committed: Committed,
        synced_at: Option<WallMs>,
    ) -> Result<()> {
        let archiver = self.archiver;
        let complete_at = synced_at.map(|synced_at| committed.position.time.min(synced_at));
        if let Some(time) = complete_at
            && archiver.archived() >= Some(committed.position.zxid)
        {
            archiver.status.lock().current_at = time;
        }

        let current = match self.resume(objects, committed)? {
            Some(current) => current,
            None => self.begin(objects, committed)?,
        };
        self.announced = None;
        let Current { appender, serving_since, last_upload, .. } = self.current.insert(current);
        loop {
            let segment = appender.append(objects, committed.durable)?;
            let mut uploaded = segment;
            if let Some(segment) = segment {
                archiver.status.lock().current_at = segment.time;
            } else if let Some(time) = complete_at
                && appender.head.zxid == committed.position.zxid
            {
                archiver.status.lock().current_at = time;
                if last_upload.is_none_or(|last| last.elapsed() >= archiver.heartbeat_interval()) {
                    uploaded = Some(objects.put_heartbeat(appender.writer, appender.head, time)?);
                }
            }
            if let Some(object) = uploaded {
                *last_upload = Some(Instant::now());
                archiver.add_upload(object);
            }

            archiver.status.lock().archived = Some(appender.head.zxid);
            archiver.set_task_result(Task::Log, &Ok(()));
            // The other threads find their branch by the writer's objects.
            *archiver.shipped.lock() = last_upload.map(|_| Shipped {
                objects: objects.clone(),
                writer: appender.writer,
                last: appender.head.zxid,
                serving_since: *serving_since,
            });
            archiver.last_shipped.lock().clone_from(&archiver.shipped.lock());
            archiver.wake.notify_all();
            if segment.is_none() || !archiver.status.lock().is_active || archiver.is_stopping() {
                return Ok(());
            }
        }
    }

    /// The current run, if the log still continues it. An election can leave a hole in the log.
    fn resume(&mut self, objects: &Objects, committed: Committed) -> Result<Option<Current>> {
        let serving_since = committed.serving_since;
        if self.snapshot.take_if(|snapshot| snapshot.serving_since != serving_since).is_some() {
            // Its upload may have arrived, and this history may no longer contain it.
            self.announced = None;
        }
        let current =
            self.current.take().filter(|current| objects.has_key_of(current.appender.writer));
        let Some(mut current) = current else {
            return Ok(None);
        };
        if current.serving_since != serving_since {
            let (local, head) = (&self.archiver.local, current.appender.head);
            let own = local.marks(objects, &[head.zxid].into())?.pop_first();
            let is_same = own.is_some_and(|(_, own)| own.compare(head.mark) == Likeness::Same);
            let (true, Some(tail)) = (is_same, local.tail_after(head.zxid, committed.durable)?)
            else {
                return Ok(None);
            };
            (current.appender.tail, current.serving_since) = (tail, serving_since);
        }
        Ok(Some(current))
    }

    /// Begins a run after an object of the archive, or else with a snapshot.
    fn begin(&mut self, objects: &Objects, committed: Committed) -> Result<Current> {
        let archiver = self.archiver;
        *archiver.shipped.lock() = None;
        let meeting = meet(objects, &archiver.local, committed.durable)?;
        let writer = match self.announced.filter(|writer| objects.has_key_of(*writer)) {
            Some(writer) => writer,
            None => *self.announced.insert(objects.announce_writer(&archiver.origin)?),
        };
        let serving_since = committed.serving_since;
        if let Some((head, tail)) = meeting.start {
            info!(url = objects.store.url, after = %head.zxid, %writer, "archiving the log");
            self.snapshot = None;
            archiver.status.lock().archived = Some(head.zxid);
            return Ok(Current {
                appender: Appender { writer, head, tail },
                serving_since,
                last_upload: None,
                sealed: None,
            });
        }

        let local = match self.snapshot.take() {
            Some(local) => local,
            None => archiver.take_snapshot()?,
        };
        let local = self.snapshot.insert(local);
        let (snapshot, serving_since) = (local.upload(objects, writer)?, local.serving_since);
        self.snapshot = None;
        archiver.add_upload(snapshot);
        if let Some(end) = meeting.archived {
            warn!(%end, "this member's log does not reach back to the archive's end; archiving continues from a new snapshot");
        }
        info!(url = objects.store.url, after = %snapshot.last, %writer, "archiving the log");
        let appender = appender_after(archiver, &snapshot)?;
        Ok(Current { appender, serving_since, last_upload: Some(Instant::now()), sealed: None })
    }
}

fn appender_after(archiver: &Archiver, snapshot: &Object) -> Result<Appender> {
    let tail = archiver.local.tail_after(snapshot.last, snapshot.last)?;
    let tail =
        tail.ok_or_else(|| ArchiveError::local("this member's log ends before its snapshot"))?;
    Ok(Appender { writer: snapshot.writer, head: snapshot.end_point(), tail })
}

/// Uploads what the archive lacks up to `committed`, after the member has stopped. `progress` gets
/// each zxid up to which the archive is known to be complete.
pub(crate) fn ship_rest(
    archiver: &Archiver,
    committed: Zxid,
    progress: &dyn Fn(Zxid),
) -> Result<()> {
    // Kubernetes empties the volume of a Secret that is deleted with its namespace.
    let objects = archiver.connect().or_else(|error| archiver.last_connection().ok_or(error))?;
    let meeting = meet(&objects, &archiver.local, committed)?;
    match meeting.start {
        Some((head, tail)) if head.zxid < committed => {
            progress(head.zxid);
            let writer = objects.announce_writer(&archiver.origin)?;
            let (mut appender, mut time) = (Appender { writer, head, tail }, WallMs(0));
            while let Some(segment) = appender.append(&objects, committed)? {
                progress(segment.last);
                time = segment.time;
            }
            // It shows if the last segment is lost.
            objects.put_heartbeat(writer, appender.head, time)?;
        }
        None if meeting.archived < Some(committed) => {
            meeting.archived.into_iter().for_each(progress);
            return Err(ArchiveError::local(
                "this member's log does not reach back to the archive's end",
            ));
        }
        _ => progress(committed),
    }
    archiver.upload_journals(&objects)
}
