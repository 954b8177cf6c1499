//! The continuous archive: snapshots and the transaction log in object storage.
//! `docs/inside/archive.md` describes the format. The functions block, so threads that serve clients
//! may only read an archiver's status. This crate never changes a member's tree, log or snapshots.
//!
//! | module | content |
//! | --- | --- |
//! | `catalog`, `inventory` | the names of objects, what a listing proves, and what it must contain |
//! | `store`, `encryption`, `objects` | the storage at a [`Location`]; uploads and downloads with checksums |
//! | `read`, `discovery`, `verify`, `import` | [`Archive`] reads and verifies; [`import()`] archives a data directory once |
//! | `status`, `archiver` | the state of a member's [`Archiver`] |
//! | `local_log`, `shipping` | proves that the archive has the member's history, and ships the log. A new history begins with a snapshot, which is deleted if another archiver was first |
//! | `upkeep` | uploads snapshots, verifies, and deletes expired objects |
//! | `backups` | the moments of named backups |
//! | `takeover` | lets a rebuilt ensemble continue the archive of a lost one |
//! | `threads` | runs `shipping` and `upkeep` |
//!
//! ```
//! use zk_archive::{Archive, Location, Scope};
//! use zk_storage::timeline::DataDir;
//!
//! # let (data, bucket) = (tempfile::tempdir()?, tempfile::tempdir()?);
//! # let (data, bucket) = (data.path(), bucket.path().display());
//! # let tree = zk_tree::Database::new().freeze();
//! # zk_storage::save_snapshot(data, tree.last_processed(), &tree, Default::default())?;
//! // `data` is a member's directory with one snapshot.
//! let location = Location { url: format!("file://{bucket}"), ..Location::default() };
//! zk_archive::import(&DataDir::new(data.into(), data.into(), None), &location, &mut |_| {})?;
//!
//! let mut archive = Archive::open(&location)?;
//! assert_eq!(archive.verify(Scope::All, &mut |_, _| {}), []);
//! assert_eq!(archive.catalog().ranges().len(), 1);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod archiver;
mod backups;
#[warn(clippy::disallowed_methods, clippy::disallowed_types)]
mod catalog;
mod discovery;
mod encryption;
mod error;
mod import;
mod inventory;
mod local_log;
mod objects;
mod origin;
mod read;
mod shipping;
mod status;
mod store;
mod takeover;
mod threads;
mod upkeep;
mod verify;

pub use archiver::{ArchivedMember, Archiver, Committed};
pub use backups::BackupRecord;
pub use catalog::{Catalog, Object};
pub use error::{ArchiveError, BackupRefused, StorageFault};
pub use import::import;
pub use origin::Origin;
pub use read::{Archive, Secret};
pub use store::Location;
pub use takeover::Activity;
pub use verify::Scope;

use error::Result;
