//! Deletes old snapshots and logs, keeps a reserve of free space, and replaces damaged files.
//!
//! | module | content |
//! | --- | --- |
//! | `inventory` | lists the files and measures their volumes |
//! | `plan`, `forecast` | *pure*: which files to delete, and when a disk will be full |
//! | `delete` | deletes the files: by a plan, or by a count of snapshots |
//! | `needed` | *pure*: notices that another program has deleted a needed file |
//! | `scrub`, `scrub_thread` | find damage in files that are no longer written |
//! | `monitor` | the thread that runs these steps once a tick |

mod delete;
mod forecast;
pub(crate) mod inventory;
mod monitor;
mod needed;
mod plan;
#[cfg(test)]
mod plan_tests;
pub(crate) mod scrub;
mod scrub_thread;

pub use delete::{Purged, purge, read_archived_zxid, write_archived_zxid};
pub(crate) use delete::{check_kept_snapshot, delete_all_quarantined};
pub(crate) use inventory::log_step_bytes;
pub(crate) use monitor::start_monitor;
pub use monitor::{DamageStatus, DiskStatus, MonitoredMember, WantedFiles};
