//! Persistent state: the transaction log, snapshots and epoch files in the formats of Apache
//! ZooKeeper 3.9, so that either server can start on the other's disk.
//!
//! All functions block: call them from dedicated threads. Changes are durable when a function
//! returns, unless its documentation says otherwise. Snapshots and small files are written under a
//! temporary name, synced and renamed, and then the directory is synced.

mod directories;
mod dynamic_config;
mod epochs;
mod error;
pub mod files;
mod free_space;
mod identity;
mod inventory;
pub mod log;
mod log_dir_id;
mod purge;
mod quarantine;
mod recover;
pub mod retention;
pub mod scrub;
pub mod snapshot;
mod snapshot_dir;
pub mod timeline;

pub use directories::lock_directory_of;
pub use directories::{Directories, LOCK_FILE};
pub use dynamic_config::DynamicConfigFiles;
pub use epochs::EpochFiles;
pub use error::StorageError;
pub use files::VERSION_DIR;
pub use files::list_logs;
pub use free_space::can_allocate;
pub use identity::ARCHIVE_ID_FILE;
pub use identity::{
    CLUSTER_ID_FILE, INITIALIZE_FILE, MYID_FILE, accept_any_loss, accept_loss_after, is_empty_disk,
    read_cluster_id, remove_initialize_marker, write_cluster_id, write_initialize_marker,
    write_myid,
};
pub use identity::{
    has_initialize_marker, read_restore_record, remove_restore_record, write_restore_record,
};
pub use inventory::{delete_planned, list_gaps, log_step_bytes, mark_gap, take_inventory};
pub use log::{
    LogCursor, LogOptions, LogReader, TornTail, TxnLog, copy_log_start, read_log, read_log_file,
    search_log, sync_and_evict_log, truncate_log_file,
};
pub use purge::{Purged, purge};
pub use quarantine::add_to_quarantine;
pub use quarantine::{QUARANTINE_DIR, delete_quarantined, quarantine_files};
pub use recover::{Damage, RecoverOptions, Recovered, recover, recover_epochs, recover_with};
pub use recover::{follows, inspect, is_next};
pub use snapshot::{
    SnapshotFile, SnapshotInfo, SnapshotOptions, SnapshotWriter, UnpublishedSnapshot,
    list_snapshots, open_snapshot, read_snapshot_stream, save_snapshot, verify_snapshot,
};
pub use snapshot_dir::SnapshotDir;

#[cfg(test)]
mod damage_tests;
#[cfg(test)]
mod tests;
