//! What the threads of a member's archiver share. Threads that serve clients lock only the status.

use crate::catalog::{Catalog, DAY_MS, Retention};
use crate::credentials::CredentialFiles;
use crate::journals::JournalShipper;
use crate::local_log::LocalLog;
use crate::names::{Kind, Object, Point, Writer};
use crate::objects::Objects;
use crate::rebuild::HEARTBEAT_INTERVALS;
use crate::status::{Status, Task};
use crate::{Archive, ArchiveError, BackupRefused, Location, Origin, Result, Survey};
use parking_lot::{Condvar, Mutex};
use std::fs::File;
use std::io::Seek;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use zk_config::{ArchiveConfig, ServerConfig};
use zk_os::now;
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::moment::{Moment, Position, Range};
use zk_storage::{StorageError, VERSION_DIR, files, read_cluster_id};
use zk_tree::FrozenDatabase;

/// In dataDir while a command overrides `archive.standby`: `true` or `false`.
const ACTIVE_FILE: &str = "archive-active";

/// What a member has committed.
#[derive(Clone, Copy, Debug)]
pub struct Committed {
    /// The tree's last transaction, and when the member last had contact with a quorum.
    pub position: Position,
    /// The last committed transaction in the log files.
    pub durable: Zxid,
    /// While it stays the same, the log is not truncated and gets no hole.
    pub serving_since: Instant,
}

/// The member that is archived. Without a quorum, its tree may have transactions that are not
/// committed, so the methods return `None`.
pub trait ArchivedMember: Send + Sync {
    /// What it has committed now.
    fn committed(&self) -> Option<Committed>;
    /// Waits briefly until the tree has all transactions that the leader has committed.
    fn sync(&self) -> Option<()>;
    /// A view of its tree, and what that contains.
    fn freeze(&self) -> Option<(Committed, FrozenDatabase)>;
    /// Writes the view as a snapshot on the member's disk, and opens the file.
    fn save(&self, tree: &FrozenDatabase) -> std::result::Result<File, StorageError>;
}

/// A run that this member writes.
#[derive(Clone)]
pub(crate) struct Shipped {
    pub(crate) objects: Objects,
    pub(crate) writer: Writer,
    pub(crate) last: Zxid,
    pub(crate) serving_since: Instant,
}

impl Shipped {
    /// Lists the archive, and opens the branch that has this run.
    pub(crate) fn open_own_branch(&self) -> Result<Archive> {
        let gone = || ArchiveError::Changed {
            url: self.objects.store.url.clone(),
            problem:
                "has lost all that this member has uploaded; check the bucket's lifecycle rules"
                    .into(),
        };
        let survey = match Survey::of(self.objects.clone()) {
            Err(ArchiveError::NotFound(_)) => return Err(gone()),
            survey => survey?,
        };
        let own = survey.branches_with(self.writer);
        let index = own.iter().min_by_key(|index| survey.is_abandoned(&survey.branches[**index]));
        Ok(Archive::new(&survey, *index.ok_or_else(gone)?))
    }
}

/// What a member knows of its branch between two surveys.
#[derive(Default)]
pub(crate) struct Known {
    /// `None` until the first survey.
    catalog: Option<Catalog>,
    /// Its uploads since the last survey began, which that may have missed.
    uploads: Vec<Object>,
}

impl Known {
    /// Returns what is believed to be restorable.
    pub(crate) fn begin_survey(&mut self) -> Vec<Range> {
        self.uploads.clear();
        self.catalog.iter().flat_map(Catalog::ranges).collect()
    }

    pub(crate) fn newest_snapshot(&self) -> Option<Object> {
        self.catalog.as_ref()?.snapshots.last().copied()
    }

    pub(crate) fn needs_snapshot(&self, now: WallMs, bytes_max: u64) -> bool {
        self.catalog.as_ref().is_some_and(|catalog| catalog.needs_snapshot(now, bytes_max))
    }

    pub(crate) fn snapshot_time(&self, taken: Position) -> WallMs {
        self.catalog.as_ref().map_or(taken.time, |catalog| catalog.snapshot_time(taken))
    }
}

/// Uploads from a file keep no frozen tree in memory, and can be repeated without a new snapshot.
pub(crate) struct LocalSnapshot {
    pub(crate) at: Position,
    pub(crate) serving_since: Instant,
    /// It completes the backups that were requested earlier.
    pub(crate) started: Instant,
    digest: i64,
    file: File,
}

impl LocalSnapshot {
    pub(crate) fn upload(&self, objects: &Objects, writer: Writer) -> Result<Object> {
        (&self.file).rewind().map_err(ArchiveError::local)?;
        let at = Point { zxid: self.at.zxid, mark: objects.mark_of_tree(Some(self.digest)) };
        let snapshot = objects
            .put_snapshot(Object::at(Kind::Snapshot, writer, at, self.at.time), &self.file)?;
        tracing::info!(zxid = %snapshot.last, bytes = snapshot.bytes, "snapshot archived");
        Ok(snapshot)
    }
}

/// Ships one member's transactions and snapshots, on threads of its own.
pub struct Archiver {
    /// What it records about its ensemble.
    pub(crate) origin: Origin,
    location: Location,
    /// Its retention is the one in effect.
    config: Mutex<ArchiveConfig>,
    /// The last one whose files could be read.
    connection: Mutex<Option<Objects>>,
    server_id: i64,
    data_dir: PathBuf,
    journals: Mutex<JournalShipper>,
    pub(crate) local: LocalLog,
    pub(crate) credentials: CredentialFiles,
    member: Arc<dyn ArchivedMember>,
    is_stopping: AtomicBool,
    /// Locked before the status.
    pub(crate) known: Mutex<Known>,
    /// `None` on a standby, and while shipping fails.
    pub(crate) shipped: Mutex<Option<Shipped>>,
    /// Stays while the member does not serve, so that its past can still be read.
    pub(crate) last_shipped: Mutex<Option<Shipped>>,
    /// What `/member` and the metrics report.
    pub status: Mutex<Status>,
    /// Makes [`ACTIVE_FILE`] and the status change together.
    activation: Mutex<()>,
    /// Wakes the threads before their interval has passed.
    pub(crate) wake: Condvar,
}

/// Whether the last command has told this member to archive. `None` if zoo.cfg decides.
fn read_command(data_dir: &Path) -> std::result::Result<Option<bool>, StorageError> {
    let path = data_dir.join(ACTIVE_FILE);
    let command = files::read_text(&path)?.map(|text| text.parse::<bool>()).transpose();
    command.map_err(|error| StorageError::InvalidFile {
        path,
        expected: "command",
        problem: error.to_string(),
    })
}

impl Archiver {
    pub(crate) fn new(
        config: &ServerConfig,
        location: Location,
        member: Arc<dyn ArchivedMember>,
    ) -> Self {
        // Two archivers do no harm, and none would.
        let is_active = read_command(&config.data_dir).unwrap_or_else(|error| {
            tracing::warn!(%error, "this member archives until it gets a new command");
            Some(true)
        });
        let is_active = is_active.unwrap_or(!config.archive.standby);
        let archiver = Archiver {
            origin: Origin::of(config, &location),
            location,
            config: Mutex::new(config.archive.clone()),
            connection: Mutex::default(),
            server_id: config.server_id.map_or(0, |id| id.0),
            data_dir: config.data_dir.clone(),
            journals: Mutex::default(),
            local: LocalLog {
                snapshots: config.data_dir.join(VERSION_DIR),
                logs: config.data_log_dir.join(VERSION_DIR),
            },
            credentials: CredentialFiles::new(config.archive.sealed_file.clone(), &config.data_dir),
            member,
            is_stopping: AtomicBool::new(false),
            known: Mutex::default(),
            shipped: Mutex::default(),
            last_shipped: Mutex::default(),
            status: Mutex::default(),
            activation: Mutex::default(),
            wake: Condvar::new(),
        };
        archiver.status.lock().set_active(is_active);
        archiver.set_task_result(Task::Credentials, &archiver.report_restored_credentials());
        archiver
    }

    pub(crate) fn report_restored_credentials(&self) -> Result<()> {
        let restored = self.credentials.read_restored()?;
        self.status.lock().restored_credentials = restored;
        Ok(())
    }

    pub(crate) fn upload_journals(&self, objects: &Objects) -> Result<()> {
        self.journals.lock().upload(objects, &self.data_dir, self.server_id)
    }

    /// Changes which objects expire, from the next verification on.
    pub fn set_retention(&self, config: &ArchiveConfig) {
        let mut own = self.config.lock();
        (own.retain_days, own.retain_count) = (config.retain_days, config.retain_count);
    }

    pub(crate) fn retention(&self) -> Retention {
        let config = self.config.lock();
        Retention {
            since: WallMs(now().0 - i64::from(config.retain_days) * DAY_MS),
            count: config.retain_count,
            bytes_max: if config.bytes_max == 0 { u64::MAX } else { config.bytes_max },
        }
    }

    /// Reads the credentials and the key again.
    pub(crate) fn connect(&self) -> Result<Objects> {
        let objects = Objects::connect(&self.location, self.last_connection().as_ref())?;
        *self.connection.lock() = Some(objects.clone());
        Ok(objects)
    }

    pub(crate) fn last_connection(&self) -> Option<Objects> {
        self.connection.lock().clone()
    }

    /// Opens the branch that this member writes. Before its first upload, that is the only branch.
    pub fn open(&self) -> Result<Archive> {
        let shipped = self.last_shipped.lock().clone();
        if let Some(shipped) = shipped {
            return shipped.open_own_branch();
        }
        let archive = Survey::of(self.connect()?)?.branch_at(Moment::Latest)?;
        match archive.origin().filter(|origin| origin.is_foreign_to(&self.origin)) {
            Some(other) => {
                Err(ArchiveError::local(format!("the archive is another ensemble's: {other}")))
            }
            None => Ok(archive),
        }
    }

    pub(crate) fn stop(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Relaxed)
    }

    /// The last archived transaction, while this member archives; `ZERO` until it has read the archive.
    pub fn archived(&self) -> Option<Zxid> {
        let status = self.status.lock();
        status.is_active.then(|| status.archived.unwrap_or(Zxid::ZERO))
    }

    /// Starts or stops shipping; durable on return.
    pub fn set_active(&self, is_active: bool) -> std::result::Result<(), StorageError> {
        let _alone = self.activation.lock();
        let path = self.data_dir.join(ACTIVE_FILE);
        let overrides_config = is_active == self.config.lock().standby;
        if overrides_config {
            files::replace(&path, is_active.to_string().as_bytes())?;
        } else {
            files::remove(&path)?;
        }
        if !is_active {
            *self.known.lock() = Known::default();
        }
        self.status.lock().set_active(is_active);
        self.wake.notify_all();
        Ok(())
    }

    /// Requests a snapshot, unless a backup of this name runs or was ever completed.
    pub fn request_backup(&self, name: &str) -> std::result::Result<(), BackupRefused> {
        self.status.lock().add_backup(name)?;
        self.wake.notify_all();
        Ok(())
    }

    pub(crate) fn interval(&self) -> Duration {
        Duration::from_millis(self.config.lock().interval_ms.into())
    }

    /// Also the pause of other work that costs requests, and after a failure of expensive work.
    pub(crate) fn heartbeat_interval(&self) -> Duration {
        self.interval() * HEARTBEAT_INTERVALS
    }

    pub(crate) fn wait(&self, time: Duration) {
        self.wake.wait_for(&mut self.status.lock(), time);
    }

    pub(crate) fn committed(&self) -> Result<Committed> {
        self.member.committed().ok_or_else(not_serving)
    }

    /// Returns a time up to which the tree has all acknowledged writes.
    pub(crate) fn sync(&self) -> Result<WallMs> {
        let started = now();
        self.member.sync().map(|()| started).ok_or_else(|| {
            ArchiveError::local(
                "this member is behind its leader; archiving continues when the member has caught up",
            )
        })
    }

    /// Waits until the tree has all acknowledged writes, and writes it as a snapshot on this
    /// member's disk, for a later upload.
    pub(crate) fn take_snapshot(&self) -> Result<LocalSnapshot> {
        let started = Instant::now();
        self.sync()?;
        let (committed, tree) = self.member.freeze().ok_or_else(not_serving)?;
        Ok(LocalSnapshot {
            at: Position { zxid: tree.last_processed(), time: now() },
            serving_since: committed.serving_since,
            started,
            digest: tree.digest(),
            file: self.member.save(&tree)?,
        })
    }

    /// Shows the result in the status, and logs a new error.
    pub(crate) fn set_task_result(&self, task: Task, result: &Result<()>) {
        let has_changed = self.status.lock().set_error(task, result.as_ref().err());
        if has_changed && let Err(error) = result {
            tracing::warn!(?task, %error, "archiving failed, and will be retried");
        }
    }

    pub(crate) fn add_upload(&self, object: Object) {
        let mut known = self.known.lock();
        known.uploads.push(object);
        if let Some(catalog) = &mut known.catalog {
            catalog.insert(object);
            let summary = (&*catalog).into();
            self.status.lock().summary = Some(summary);
        }
    }

    /// Replaces what this member knows of its branch by the result of a survey.
    pub(crate) fn set_catalog(&self, listed: &Catalog) {
        let (mut known, mut catalog) = (self.known.lock(), listed.condensed());
        let is_new = |upload: &&Object| {
            let sets = [&listed.snapshots, &listed.segments, &listed.damaged];
            upload.last >= listed.expired_before && !sets.iter().any(|set| set.contains(upload))
        };
        known.uploads.iter().filter(is_new).for_each(|upload| catalog.insert(*upload));
        let summary = (&*known.catalog.insert(catalog)).into();
        self.status.lock().summary = Some(summary);
        self.wake.notify_all();
    }
}

impl Origin {
    /// The origin that a server records.
    #[must_use]
    pub fn of(config: &ServerConfig, location: &Location) -> Self {
        let members = config.ensemble.members.values();
        let mut hosts = Vec::from_iter(members.map(|member| member.address().host.clone()));
        if hosts.is_empty() {
            hosts.push(zk_os::host_name());
        }
        let cluster_id = read_cluster_id(&config.data_dir).unwrap_or_default();
        Origin { url: location.url.clone(), cluster_id, hosts }
    }
}

fn not_serving() -> ArchiveError {
    ArchiveError::local(
        "this member does not serve; archiving continues when the member is in sync with a leader",
    )
}
