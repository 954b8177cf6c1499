//! What the threads of a member's archiver share. Threads that serve clients lock only the status.

use crate::catalog::{Catalog, Object};
use crate::objects::Objects;
use crate::read::Secret;
use crate::status::{Status, Task};
use crate::{ArchiveError, BackupRefused, Location, Origin, Result};
use parking_lot::{Condvar, Mutex};
use std::fs::File;
use std::io::Seek;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use zk_config::{ArchiveConfig, ServerConfig};
use zk_os::now;
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::moment::Position;
use zk_storage::{StorageError, VERSION_DIR, files, read_cluster_id};
use zk_tree::FrozenDatabase;

/// In dataDir while a command overrides `archive.standby`: `true` or `false`.
const ACTIVE_FILE: &str = "archive-active";

/// What a member has committed.
#[derive(Clone, Copy, Debug)]
pub struct Committed {
    /// The tree's last transaction, and when the member last had contact with a quorum.
    pub position: Position,
    /// The tree's digest.
    pub digest: i64,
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
    /// The node with the keys of session passwords, and when it changed.
    fn secret(&self) -> Option<Secret>;
    /// A view of its tree, and what that contains.
    fn freeze(&self) -> Option<(Committed, FrozenDatabase)>;
    /// Writes the view as a snapshot on the member's disk, and opens the file.
    fn save(&self, tree: &FrozenDatabase) -> std::result::Result<File, StorageError>;
}

/// An archive that this member has continued.
#[derive(Clone)]
pub(crate) struct Shipped {
    pub(crate) objects: Objects,
    pub(crate) last: Zxid,
    pub(crate) serving_since: Instant,
}

/// Uploads from a file keep no frozen tree in memory, and can be repeated without a new snapshot.
pub(crate) struct LocalSnapshot {
    pub(crate) at: Position,
    pub(crate) serving_since: Instant,
    /// It completes the backups that were requested earlier.
    pub(crate) started: Instant,
    file: File,
}

impl LocalSnapshot {
    pub(crate) fn upload(&self, objects: &Objects) -> Result<Object> {
        let snapshot = objects.put_snapshot(self.at, || {
            (&self.file).rewind().map_err(ArchiveError::local)?;
            Ok(&self.file)
        })?;
        tracing::info!(zxid = %snapshot.last, bytes = snapshot.bytes, "snapshot archived");
        Ok(snapshot)
    }
}

/// Ships one member's transactions and snapshots, on threads of its own.
pub struct Archiver {
    /// What it records about its ensemble.
    pub origin: Origin,
    location: Location,
    pub(crate) config: ArchiveConfig,
    /// `archive.retainDays` and `archive.retainCount`, as they are in effect.
    pub(crate) retention: Mutex<(u32, usize)>,
    pub(crate) server_id: i64,
    pub(crate) data_dir: PathBuf,
    pub(crate) snapshots: PathBuf,
    pub(crate) logs: PathBuf,
    member: Arc<dyn ArchivedMember>,
    /// A history and its objects. Locked before the status.
    pub(crate) catalog: Mutex<(String, Catalog)>,
    /// `None` on a standby, and while shipping fails.
    pub(crate) shipped: Mutex<Option<Shipped>>,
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
        let origin = Origin {
            url: location.url.clone(),
            cluster_id: read_cluster_id(&config.data_dir).unwrap_or_default(),
            hosts: config
                .ensemble
                .members
                .values()
                .map(|member| member.address().host.clone())
                .collect(),
        };
        let archiver = Archiver {
            origin,
            location,
            config: config.archive.clone(),
            retention: Mutex::new((config.archive.retain_days, config.archive.retain_count)),
            server_id: config.server_id.map_or(0, |id| id.0),
            data_dir: config.data_dir.clone(),
            snapshots: config.data_dir.join(VERSION_DIR),
            logs: config.data_log_dir.join(VERSION_DIR),
            member,
            catalog: Mutex::default(),
            shipped: Mutex::default(),
            status: Mutex::default(),
            activation: Mutex::default(),
            wake: Condvar::new(),
        };
        archiver.status.lock().set_active(is_active);
        archiver
    }

    /// Changes which objects expire, from the next verification on.
    pub fn set_retention(&self, config: &ArchiveConfig) {
        *self.retention.lock() = (config.retain_days, config.retain_count);
    }

    /// Where the archive is.
    pub fn location(&self) -> &Location {
        &self.location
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
        let overrides_config = is_active == self.config.standby;
        if overrides_config {
            files::replace(&path, is_active.to_string().as_bytes())?;
        } else {
            files::remove(&path)?;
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
        Duration::from_millis(self.config.interval_ms.into())
    }

    /// The pause after a failure of work that is expensive to repeat.
    pub(crate) fn backoff(&self) -> Duration {
        self.interval() * 12
    }

    pub(crate) fn wait(&self, time: Duration) {
        crate::store::release_memory();
        self.wake.wait_for(&mut self.status.lock(), time);
    }

    pub(crate) fn committed(&self) -> Result<Committed> {
        self.member.committed().ok_or_else(not_serving)
    }

    pub(crate) fn secret(&self) -> Result<Secret> {
        self.member.secret().ok_or_else(not_serving)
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

    /// Changes the catalog and the status, unless the manifest names another history by now.
    pub(crate) fn update_catalog(&self, objects: &Objects, change: impl FnOnce(&mut Catalog)) {
        let (history, catalog) = &mut *self.catalog.lock();
        if *history == objects.history {
            change(catalog);
            let summary = (&*catalog).into();
            self.status.lock().summary = Some(summary);
        }
    }
}

fn not_serving() -> ArchiveError {
    ArchiveError::local(
        "this member does not serve; archiving continues when the member is in sync with a leader",
    )
}
