//! Reads the disk at the start, and again when memory and disk may differ.

use super::log_thread::LogThread;
use super::snapshots::Snapshots;
use super::{Disk, DiskSink};
use crate::files::identity::{has_initialize_marker, write_initialize_marker};
use crate::files::{self, sync_dir};
use crate::log::sync_and_evict_log;
use crate::recovery::{adoption, first_tree, recover_epochs, take_over_from_java};
use crate::retention::log_step_bytes;
use crate::{
    Damage, Directories, LogOptions, RecoverOptions, Recovered, StorageError, TxnLog, recover_with,
};
use std::sync::Arc;
use std::time::Instant;
use zk_config::{EmptyDisk, ServerConfig};
use zk_metrics::METRICS;
use zk_protocol::ids::Zxid;
use zk_tree::Database;
use zk_zab::{DurableState, Entry};

/// The state from which a server starts.
pub struct DiskContent {
    /// The tree with every logged transaction; empty if the disk is damaged.
    pub database: Database,
    /// The last of these transactions.
    pub last_logged: Zxid,
    /// See [`Recovered::initialized`].
    pub initialized: bool,
    /// The state of the consensus; `None` for a standalone server.
    pub durable: Option<DurableState>,
}

impl Disk {
    /// Locks the directories, reads them, and starts the log thread. Leaves damaged files unchanged.
    pub fn open(
        config: &ServerConfig,
        sink: DiskSink,
    ) -> Result<(Self, DiskContent), StorageError> {
        let directories = lock_directories(config)?;
        crate::timeline::check_no_unfinished_restore(&directories)?;
        let (content, log, damage) = read(&directories, config)?;
        let disk = Disk {
            config: config.clone(),
            log: LogThread::start(log, Arc::clone(&sink), 0)?,
            queued: Vec::new(),
            snapshots: Snapshots::new(&directories, config),
            is_tree_wrong: false,
            is_adopted: files::exists(&adoption::marker_path(&directories))?,
            current_epoch: content.durable.as_ref().map(|durable| durable.current_epoch),
            directories: Arc::new(directories),
            sink,
            sendable_end: Arc::default(),
            damage,
        };
        Ok((disk, content))
    }

    /// Waits until the log thread has written what was submitted. Then reads the disk as
    /// [`Disk::open`] does.
    pub fn reopen(&mut self) -> Result<DiskContent, StorageError> {
        self.log.stop();
        let _history = self.directories.lock_history();
        let (content, log, damage) = read(&self.directories, &self.config)?;
        self.log = LogThread::start(log, Arc::clone(&self.sink), self.log.generation() + 1)?;
        self.damage = damage;
        self.is_adopted = files::exists(&adoption::marker_path(&self.directories))?;
        self.current_epoch = content.durable.as_ref().map(|durable| durable.current_epoch);
        Ok(content)
    }

    /// Reads only the tree, while the log stays open. Damage is an error.
    pub fn read_tree(&self) -> Result<Database, StorageError> {
        let _history = self.directories.lock_history();
        Ok(recover(&self.directories, &self.config)?.ensure_undamaged()?.database)
    }

    /// Why the disk may lack acknowledged transactions. A leader's snapshot ends that, and so does
    /// an accepted loss.
    pub fn damage(&self) -> Option<&Damage> {
        self.damage.as_ref()
    }

    /// Whether an administrator has accepted that a damaged or empty disk lacks transactions. It takes
    /// effect with [`Disk::reopen`].
    pub fn is_loss_accepted(&self) -> bool {
        has_initialize_marker(&self.directories)
    }

    /// Lets an empty disk vote, from [`Disk::reopen`] on.
    pub fn accept_empty(&self) -> Result<(), StorageError> {
        write_initialize_marker(self.directories.data_dir(), self.directories.log_dir())
    }
}

pub(super) fn lock_directories(config: &ServerConfig) -> Result<Directories, StorageError> {
    Directories::open(&config.data_dir, &config.data_log_dir, config.storage.datadir_autocreate)
}

fn recover(directories: &Directories, config: &ServerConfig) -> Result<Recovered, StorageError> {
    let started = Instant::now();
    let options = RecoverOptions {
        db_autocreate: config.empty_disk() == EmptyDisk::Votes,
        ..RecoverOptions::of(&config.storage, config.container.extended_types_enabled)
    };
    recover_with(directories, &options).inspect(|_| METRICS.dbinittime.add_ms_since(started))
}

/// Reads the history, and opens the log at its end.
fn read(
    directories: &Directories,
    config: &ServerConfig,
) -> Result<(DiskContent, TxnLog, Option<Damage>), StorageError> {
    let options = LogOptions {
        pre_alloc_bytes: log_step_bytes(directories, &config.storage),
        ..LogOptions::of(&config.storage)
    };
    if options.force_sync {
        // The member will vote with and acknowledge everything that it reads here.
        sync_and_evict_log(&directories.logs())?;
        sync_dir(&directories.snapshots())?;
    }

    take_over_from_java(directories, config.is_distributed())?;
    let must_prove =
        config.empty_disk() == EmptyDisk::VotesIfAllAreEmpty && !has_initialize_marker(directories);
    let mut recovered = recover(directories, config)?;
    if must_prove && first_tree::is_unused(directories, &recovered)? {
        first_tree::remove(directories)?;
        recovered = recover(directories, config)?;
    }
    let mut epochs = None;
    if config.is_distributed() {
        let (known, files) = recover_epochs(directories, config, recovered)?;
        (recovered, epochs) = (known, Some(files));
    }

    let log = recovered.open_log(directories, options)?;
    let Recovered { database, last_logged, initialized, recent, damage, .. } = recovered;
    let durable = epochs.map(|epochs| DurableState {
        accepted_epoch: epochs.accepted,
        current_epoch: epochs.current,
        last_logged: initialized.then_some(last_logged),
        log_from: recovered.log_from,
        recent: recent.into_iter().map(|(zxid, payload)| Entry { zxid, payload }).collect(),
    });
    Ok((DiskContent { database, last_logged, initialized, durable }, log, damage))
}
