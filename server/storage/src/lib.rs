//! A server's disk: the transaction log, snapshots and epoch files in the formats of Apache
//! ZooKeeper 3.9, so that either server can start on the other's disk. This crate knows no clients,
//! no network and no async runtime.
//!
//! All functions block. Changes are durable when a function returns, unless its documentation says
//! otherwise. Snapshots and small files are written under a temporary name, synced and renamed, and
//! then the directory is synced.
//!
//! | module | content |
//! | --- | --- |
//! | [`files`] | the directories, and the small files in them: epochs, ids, markers, configurations. `migration` has the names of format 1. `quarantine` keeps damaged, replaced and given-up files |
//! | [`log`] | the transaction log: its format, appends, reads, truncation |
//! | [`snapshot`] | snapshot files. `truncate` quarantines those that a leader's history lacks |
//! | `recovery` | reads a disk at the start, and tells damage from a torn write. `adoption` takes over Apache's |
//! | [`retention`] | deletes old snapshots and logs, keeps free space, and finds damaged files |
//! | `move_log` | moves the log to a new dataLogDir |
//! | `disk` | [`Disk`]: the disk of a running server, with the threads that write to it |
//! | [`timeline`] | reads the past from a data directory or an archive, and restores a moment |
//!
//! Only `retention` deletes a finished snapshot outside of `version-2/damaged`. The exception is that of a
//! standalone server without any change, at its first start as a member.
//!
//! ```
//! use zk_protocol::ids::Zxid;
//! use zk_storage::{Directories, SnapshotOptions, inspect, save_snapshot};
//! use zk_tree::Database;
//!
//! let temp = tempfile::tempdir()?;
//! let directories = Directories::open(temp.path(), temp.path(), true)?;
//! let frozen = Database::new().freeze();
//! save_snapshot(&directories.snapshots(), Zxid(7), &frozen, SnapshotOptions::default())?;
//!
//! let recovered = inspect(temp.path(), temp.path())?.expect("the disk is not empty");
//! assert_eq!(recovered.last_processed(), Zxid(7));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod disk;
mod error;
pub mod files;
pub mod log;
mod move_log;
mod recovery;
pub mod retention;
pub mod snapshot;
pub mod timeline;

pub use disk::{
    Disk, DiskContent, DiskEvent, DiskSink, LOG_TIMEOUT, LogRange, SnapshotJob, Truncation,
};
pub use error::StorageError;
pub use files::directories::{Directories, has_lock_file, lock_directory_of};
pub use files::dynamic_config::DynamicConfigFiles;
pub use files::gaps::{gaps_marked_from, list_gaps};
pub use files::identity::{
    RESTORE_RECORD_FILE, accept_any_loss, accept_loss_after, is_empty_disk, is_valid_id,
    read_cluster_id, remove_initialize_marker, write_cluster_id, write_initialize_marker,
    write_myid,
};
pub use files::quarantine::delete_quarantined;
pub use files::{LOCK_FILE, VERSION_DIR, list_logs};
pub use log::{
    LogOptions, LogReader, TornTail, TxnLog, copy_log_start, follows, read_log, read_log_file,
    truncate_log_file,
};
pub use move_log::move_log;
pub use recovery::adoption::{adopt, check_no_nested_data};
pub use recovery::{
    Damage, RecoverOptions, Recovered, check_log_dir, inspect, inspect_with, recover_with,
};
pub use retention::{Purged, purge};
pub use snapshot::{
    SnapshotDir, SnapshotFile, SnapshotInfo, SnapshotOptions, SnapshotWriter, UnpublishedSnapshot,
    list_snapshots, open_snapshot, read_snapshot_stream, save_snapshot, verify_snapshot,
};
