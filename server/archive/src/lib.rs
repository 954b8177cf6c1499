//! The continuous archive: snapshots and the transaction log in object storage.
//! `docs/inside/formats.md` describes the format. The functions block, so threads that serve clients
//! may only read an archiver's status. This crate never changes a member's tree, log or snapshots.
//!
//! | module | content |
//! | --- | --- |
//! | `names`, `branches`, `catalog` | *pure*: the names of objects, their histories, and what one history can restore |
//! | `location`, `store`, `encryption` | the storage at a [`Location`] |
//! | `objects`, `download`, `listing` | upload, download and list snapshots, segments and heartbeats |
//! | `records`, `backups`, `journals`, `credentials` | the other objects |
//! | `first_layout` | reads the archives of formats 1 and 2 |
//! | `survey`, `read` | a [`Survey`] has all branches at a URL, and an [`Archive`] reads one |
//! | `verify`, `drill`, `expiry`, `rebuild`, `import` | what can be done with a branch |
//! | `status`, `archiver` | the state of a member's [`Archiver`] |
//! | `local_log`, `append` | find where a member's log continues the archive |
//! | `threads` | runs `shipping`, `snapshots` and `upkeep`, and the last upload |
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

mod append;
mod archiver;
mod backups;
#[warn(clippy::disallowed_methods, clippy::disallowed_types)]
mod branches;
#[warn(clippy::disallowed_methods, clippy::disallowed_types)]
mod catalog;
mod credentials;
mod download;
mod drill;
mod encryption;
mod error;
mod expiry;
mod first_layout;
mod import;
mod journals;
mod listing;
mod local_log;
mod location;
#[warn(clippy::disallowed_methods, clippy::disallowed_types)]
mod names;
mod objects;
mod read;
mod rebuild;
mod records;
mod shipping;
mod snapshots;
mod status;
mod store;
mod survey;
mod threads;
mod upkeep;
mod verify;

pub use archiver::{ArchivedMember, Archiver, Committed};
pub use backups::BackupRecord;
pub use catalog::Catalog;
pub use error::{ArchiveError, BackupRefused, StorageFault};
pub use import::import;
pub use location::Location;
pub use names::Object;
pub use read::Archive;
pub use rebuild::wait_for_silence;
pub use records::Origin;
pub use survey::{BranchSummary, Survey};
pub use verify::Scope;

use error::Result;
