//! The continuous archive: snapshots and the transaction log in object storage.
//!
//! `docs/inside/archive.md` describes the format. Reading order: `catalog` (names, and what a
//! listing proves), `encryption`, `store`, `objects`, `read` and `import`; then the parts that run
//! in a member: `archiver`, `local_log`, `shipping` and `upkeep`. All functions block.

mod archiver;
#[warn(clippy::disallowed_methods, clippy::disallowed_types)]
mod catalog;
mod encryption;
mod error;
mod import;
mod local_log;
mod objects;
mod read;
mod shipping;
mod status;
mod store;
mod upkeep;

pub use archiver::{Archiver, Committed, Member, Secret};
pub use catalog::{Catalog, Object};
pub use error::ArchiveError;
pub use import::import;
pub use read::{Archive, Scope};
pub use store::Location;

type Result<T> = std::result::Result<T, ArchiveError>;
