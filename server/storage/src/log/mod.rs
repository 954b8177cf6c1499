//! The transaction log: files of records in Java's format.
//! Source: `FileTxnLog.java`, `FilePadding.java`, `Util.java`.

mod cursor;
pub mod format;
mod read;
pub mod tail;
mod truncate;
mod uncached;
pub mod watermark;
mod window;
mod write;

#[cfg(test)]
pub(crate) mod testing;
#[cfg(test)]
mod tests;

pub(crate) use cursor::{LogCursor, search_log};
pub(crate) use read::position_before;
pub use read::{LogReader, TornTail, follows, read_log, read_log_file};
pub use truncate::{copy_log_start, truncate_log_file};
pub(crate) use write::sync_and_evict_log;
pub use write::{LogOptions, TxnLog};
