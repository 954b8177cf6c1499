//! Reads a member's disk at the start, and again when memory and disk may differ. Long operations
//! run on their own thread, so that the engine's heartbeat continues.

use crate::engine::EngineError;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};
use zk_config::ServerConfig;
use zk_frontend::Service;
use zk_metrics::METRICS;
use zk_protocol::ids::Zxid;
use zk_storage::{
    Damage, Directories, EpochFiles, LogOptions, Recovered, SnapshotDir, StorageError, TxnLog,
    delete_quarantined, log_step_bytes, recover, recover_epochs, snapshot, sync_and_evict_log,
};
use zk_tree::Database;
use zk_zab::{DurableState, Entry};

/// How often a waiting thread updates the heartbeat, which `/live` checks.
pub(crate) const HEARTBEAT: Duration = Duration::from_millis(500);

/// A member's directories, and the settings for reading them.
pub(crate) struct Disk {
    directories: Arc<Directories>,
    config: ServerConfig,
}

/// The content of a disk, with the log open for appends.
pub(crate) struct OpenDisk {
    pub(crate) log: TxnLog,
    pub(crate) database: Database,
    pub(crate) last_logged: Zxid,
    pub(crate) initialized: bool,
    pub(crate) damage: Option<Damage>,
    /// The state from which the consensus starts. `None` for a standalone server.
    pub(crate) durable: Option<(DurableState, EpochFiles)>,
}

impl Disk {
    /// Creates the directories, or checks existing ones, and locks them.
    pub(crate) fn new(config: &ServerConfig) -> Result<Self, StorageError> {
        let directories = Directories::open(
            &config.data_dir,
            &config.data_log_dir,
            config.storage.datadir_autocreate,
        )?;
        Ok(Disk { directories: Arc::new(directories), config: config.clone() })
    }

    pub(crate) fn directories(&self) -> &Directories {
        &self.directories
    }

    pub(crate) fn shared_directories(&self) -> Arc<Directories> {
        Arc::clone(&self.directories)
    }

    pub(super) fn is_in_ensemble(&self) -> bool {
        self.config.is_distributed()
    }

    pub(crate) fn snapshots(&self) -> SnapshotDir {
        SnapshotDir::of(&self.directories, &self.config)
    }

    /// Reads the database and opens the log at its end. Leaves damaged files unchanged.
    pub(crate) fn open(&self) -> Result<OpenDisk, StorageError> {
        let options = LogOptions {
            pre_alloc_bytes: log_step_bytes(&self.directories, &self.config.storage),
            ..LogOptions::of(&self.config.storage)
        };
        if options.force_sync {
            // The member will vote with and acknowledge everything that it reads here.
            sync_and_evict_log(&self.directories.logs())?;
        }
        let mut recovered = self.recover()?;
        let mut epochs = None;
        if self.config.is_distributed() {
            let (known, files) = recover_epochs(&self.directories, &self.config, recovered)?;
            (recovered, epochs) = (known, Some(files));
        }
        let log = recovered.open_log(&self.directories, options)?;
        let recent = recovered.recent.into_iter();
        let recent = recent.map(|(zxid, payload)| Entry { zxid, payload });
        let durable = epochs.map(|epochs| {
            let state = DurableState {
                accepted_epoch: epochs.accepted(),
                current_epoch: epochs.current(),
                last_logged: recovered.initialized.then_some(recovered.last_logged),
                log_from: recovered.log_from,
                epoch_ends: recovered.epoch_ends,
                recent: recent.collect(),
            };
            (state, epochs)
        });
        Ok(OpenDisk {
            log,
            database: recovered.database,
            last_logged: recovered.last_logged,
            initialized: recovered.initialized,
            damage: recovered.damage,
            durable,
        })
    }

    /// Reads the database without opening the log.
    pub(super) fn recover(&self) -> Result<Recovered, StorageError> {
        let started = Instant::now();
        recover(&self.directories, &self.config)
            .inspect(|_| METRICS.dbinittime.add_ms_since(started))
    }

    /// Whether a member that stopped because of a full disk can resume.
    pub(crate) fn has_free_space(&self) -> Result<bool, StorageError> {
        let step = self.config.storage.pre_alloc_bytes;
        self.directories.have_free_space(step)
    }

    /// Like [`Self::purge`], but first loads the snapshot that would remain. It may have a valid
    /// checksum and still be unusable, and no tree in memory could replace it.
    pub(crate) fn purge_before_start(&self) -> Result<(), StorageError> {
        if self.config.purge.purge_interval_hours == 0 {
            return Ok(());
        }
        let files = snapshot::list_snapshots(&self.directories.snapshots())?;
        if let Some(kept) = files.iter().find(|file| snapshot::check(file).is_ok()) {
            snapshot::load(kept, self.config.container.extended_types_enabled)?;
        }
        self.purge()
    }

    /// If autopurge is enabled, deletes everything that the newest intact snapshot does not need.
    /// The older snapshots that autopurge usually retains could keep the disk full.
    pub(super) fn purge(&self) -> Result<(), StorageError> {
        if self.config.purge.purge_interval_hours > 0 {
            let purged = self.snapshots().purge(1)?;
            tracing::info!(
                files = purged.files.len(),
                "the disk is full: deleted old snapshots and logs"
            );
            // A leader's snapshot has replaced these files, or an administrator accepted their
            // loss.
            delete_quarantined(&self.directories.snapshots())?;
            delete_quarantined(&self.directories.logs())?;
        }
        Ok(())
    }
}

/// Runs `work` on its own thread and waits for it, updating the heartbeat. Reading or writing a
/// large tree can take minutes, and `/live` must fail only for a hanging engine, not for a slow
/// disk.
pub(super) fn run_with_heartbeat<T: Send>(
    service: &Service,
    work: impl FnOnce() -> Result<T, StorageError> + Send,
) -> Result<T, EngineError> {
    thread::scope(|scope| {
        let (done, result) = mpsc::channel();
        thread::Builder::new()
            .name("disk".into())
            .spawn_scoped(scope, move || {
                // The receiver waits below.
                let _ = done.send(work());
            })
            .map_err(|source| EngineError::System {
                operation: "start a thread for the disk",
                source,
            })?;
        loop {
            match result.recv_timeout(HEARTBEAT) {
                Ok(result) => return Ok(result?),
                Err(mpsc::RecvTimeoutError::Timeout) => {
                    service.status.write().heartbeat = Instant::now();
                }
                // The thread has panicked; the scope will panic too.
                Err(mpsc::RecvTimeoutError::Disconnected) => {
                    return Err(EngineError::EngineStopped);
                }
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn a_purge_before_the_start_needs_a_snapshot_that_can_be_loaded() {
        let temp = tempfile::tempdir().unwrap();
        let mut config = ServerConfig::without_file(&[]).unwrap();
        (config.data_dir, config.data_log_dir) = (temp.path().into(), temp.path().into());
        config.purge.purge_interval_hours = 1;
        let disk = Disk::new(&config).unwrap();
        for zxid in [Zxid(1), Zxid(2)] {
            let mut database = Database::new();
            database.set_last_processed(zxid);
            disk.snapshots().save(zxid, &database.freeze()).unwrap();
        }
        let files = snapshot::list_snapshots(&disk.directories.snapshots()).unwrap();
        let intact = fs::read(&files[0].path).unwrap();
        let at = intact.windows(3).position(|it| it == b"zoo").unwrap();
        // The children of /zookeeper lose their parent, but Adler-32 stays the same.
        fs::write(&files[0].path, [&intact[..at], b"{mp", &intact[at + 3..]].concat()).unwrap();
        snapshot::check(&files[0]).unwrap();
        assert!(disk.purge_before_start().is_err() && files[1].path.exists());
        fs::write(&files[0].path, intact).unwrap();
        assert!(disk.purge_before_start().is_ok() && !files[1].path.exists());
    }
}
