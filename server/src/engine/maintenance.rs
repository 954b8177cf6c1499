//! Access to the engine for the admin commands, the archiver and the disk's monitor.

use super::EngineEvent;
use super::consensus::Mode;
use super::events::EventSender;
use crate::admin::maintenance::{DirectorySizes, Maintenance, RestoreError, TakenSnapshot};
use crate::engine::run_loop::Engine;
use crate::peers::LearnerConnection;
use crate::status::SharedStatus;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant, SystemTime};
use tokio::sync::watch;
use tracing::info;
use zk_archive::{ArchivedMember, Archiver, Committed};
use zk_config::{PurgeConfig, ServerConfig};
use zk_frontend::{Frontend, Serving};
use zk_os::now;
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::moment::Position;
use zk_storage::retention::{DiskStatus, MonitoredMember, WantedFiles};
use zk_storage::timeline::DataDir;
use zk_storage::{LOG_TIMEOUT, SnapshotDir, StorageError, read_snapshot_stream};
use zk_tree::{Database, FrozenDatabase};

/// A snapshot that is to replace the tree.
pub(super) struct RestoreRequest {
    pub(super) database: Box<Database>,
    pub(super) result: mpsc::Sender<Result<Zxid, RestoreError>>,
}

/// A function that the engine runs between two events.
pub(super) struct Query(pub(super) Box<dyn FnOnce(&Engine) + Send>);

const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) struct DiskMaintenance {
    dir: SnapshotDir,
    extended_types: bool,
    events: EventSender,
}

impl DiskMaintenance {
    pub(super) fn new(dir: SnapshotDir, extended_types: bool, events: EventSender) -> Self {
        DiskMaintenance { dir, extended_types, events }
    }

    fn query<T: Send + 'static>(&self, read: fn(&Engine) -> T) -> Option<T> {
        self.query_within(QUERY_TIMEOUT, read)
    }

    /// Runs `read` on the engine's thread and returns its result. `None` if the engine does not
    /// answer within `timeout`.
    fn query_within<T: Send + 'static>(
        &self,
        timeout: Duration,
        read: fn(&Engine) -> T,
    ) -> Option<T> {
        let (result, receiver) = mpsc::channel();
        let query = Query(Box::new(move |engine| {
            let _receiver_dropped = result.send(read(engine));
        }));
        self.events.send(EngineEvent::Query(query));
        receiver.recv_timeout(timeout).ok()
    }
}

impl Maintenance for DiskMaintenance {
    fn take_snapshot(&self, frozen: &FrozenDatabase) -> Result<TakenSnapshot, StorageError> {
        let zxid = frozen.last_processed();
        let job = self.query_within(LOG_TIMEOUT, |engine| {
            engine.state.is_synchronised().then(|| engine.disk.snapshot_job())
        });
        let job = job.flatten().ok_or(StorageError::SnapshotCancelled)?;
        let path = job.run(&self.dir, frozen)?;
        info!(%zxid, file = %path.display(), "snapshot written on request");
        let opened = File::open(&path).and_then(|file| {
            let bytes = file.metadata()?.len();
            Ok(TakenSnapshot { zxid, file, bytes })
        });
        opened.map_err(|source| StorageError::Io { doing: "read", path, source })
    }

    fn restore(&self, snapshot: &mut dyn Read) -> Result<Zxid, RestoreError> {
        let (mut database, zxid) = read_snapshot_stream(snapshot, self.extended_types)
            .map_err(RestoreError::InvalidSnapshot)?;
        database.set_last_processed(zxid);
        let (result, receiver) = mpsc::channel();
        let database = Box::new(database);
        let event = EngineEvent::Restore(RestoreRequest { database, result });
        self.events.send(event);
        receiver.recv().unwrap_or(Err(RestoreError::Failed))
    }

    fn last_snapshot(&self) -> Result<Option<(Zxid, SystemTime)>, StorageError> {
        self.dir.newest()
    }

    fn directory_sizes(&self) -> Result<DirectorySizes, StorageError> {
        let (data, log) = self.dir.sizes()?;
        Ok(DirectorySizes { data, log })
    }

    fn history(&self, committed: Zxid) -> DataDir {
        let (snapshots, logs) = self.dir.version_dirs();
        DataDir::new(snapshots, logs, Some(committed))
    }

    fn session_expiries(&self) -> Option<BTreeMap<i64, Vec<i64>>> {
        let (started_ms, expiries) = self.query(|engine| {
            let started_ms = jiff::Timestamp::now().as_millisecond() - engine.clock.now_ms();
            (started_ms, engine.sessions.expiries())
        })?;
        let mut by_second = BTreeMap::<_, Vec<_>>::new();
        for (session, at_ms) in expiries {
            let second = started_ms.saturating_add(at_ms) / 1000;
            by_second.entry(second * 1000).or_default().push(session.0);
        }
        Some(by_second)
    }

    fn learner_connections(&self) -> Option<Vec<LearnerConnection>> {
        self.query(|engine| match &engine.mode {
            Mode::Member(member) => member.peers.learners.connections(),
            Mode::Standalone(_) => Vec::new(),
        })
    }

    fn reset_learner_connections(&self) -> Option<()> {
        self.query(|engine| {
            if let Mode::Member(member) = &engine.mode {
                member.peers.learners.reset_counters();
            }
        })
    }

    fn hand_over(&self) {
        self.events.send(EngineEvent::HandOver);
    }

    fn change_session_key(&self) {
        self.events.send(EngineEvent::ChangeSessionKey);
    }
}

/// The engine reads the tree for the archiver, whose threads are too slow to hold its lock.
impl ArchivedMember for DiskMaintenance {
    fn committed(&self) -> Option<Committed> {
        self.query(committed)?
    }

    fn sync(&self) -> Option<()> {
        let (done, receiver) = mpsc::channel();
        self.events.send(EngineEvent::Sync(done));
        receiver.recv_timeout(QUERY_TIMEOUT).ok()
    }

    fn freeze(&self) -> Option<(Committed, FrozenDatabase)> {
        self.query(|engine| Some((committed(engine)?, engine.frontend.replica.read().freeze())))?
    }

    fn save(&self, tree: &FrozenDatabase) -> Result<File, StorageError> {
        self.take_snapshot(tree).map(|taken| taken.file)
    }
}

/// The position of this member's tree, for the archiver. `None` unless the member serves
/// clients outside of read-only mode.
fn committed(engine: &Engine) -> Option<Committed> {
    let serving_since = serving_since(&engine.frontend, &engine.status)?;
    let database = engine.frontend.replica.read();
    let zxid = database.last_processed();
    let time = WallMs(now().0 - engine.sessions.without_contact_ms(&engine.mode));
    Some(Committed {
        position: Position { zxid, time },
        durable: engine.mode.zab().map_or(zxid, |zab| zab.history().durable().min(zxid)),
        serving_since,
    })
}

fn serving_since(frontend: &Frontend, status: &SharedStatus) -> Option<Instant> {
    match frontend.serving() {
        None | Some(Serving::ReadOnly) => None,
        Some(_) => Some(status.read().serving_since),
    }
}

/// This member, as the disk's monitor sees it.
pub(super) struct MonitorLink {
    pub(super) frontend: Arc<Frontend>,
    pub(super) status: Arc<SharedStatus>,
    pub(super) archiver: Option<Arc<Archiver>>,
    pub(super) config: watch::Receiver<ServerConfig>,
    pub(super) events: EventSender,
}

impl MonitoredMember for MonitorLink {
    fn serving_since(&self) -> Option<Instant> {
        serving_since(&self.frontend, &self.status)
    }

    fn freeze_if_changed(&self, known: Zxid) -> Option<FrozenDatabase> {
        let database = self.frontend.replica.read();
        (database.last_processed() != known).then(|| database.freeze())
    }

    fn archived(&self) -> Option<Zxid> {
        self.archiver.as_ref()?.archived()
    }

    fn syncing_from(&self) -> Option<Zxid> {
        self.status.read().syncing_from
    }

    fn purge_config(&self) -> PurgeConfig {
        self.config.borrow().purge.clone()
    }

    fn publish(&self, status: DiskStatus) {
        self.status.write().disk = Some(status);
    }

    fn report(&self, is_low: bool, wanted: WantedFiles) -> bool {
        self.events.send(EngineEvent::DiskMeasured { is_low, wanted })
    }
}
