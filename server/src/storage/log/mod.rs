//! The transaction log: files of records in Java's format, byte for byte.
//! Source: `FileTxnLog.java`, `FilePadding.java`, `Util.java`.

mod cursor;
mod file_system;
pub(crate) mod format;
mod read;
mod tail;
mod truncate;
mod uncached;
pub(crate) mod watermark;
mod window;
mod write;

#[cfg(test)]
pub(crate) mod faulty;
#[cfg(test)]
pub(crate) mod tests;

pub use cursor::{LogCursor, search_log};
pub(crate) use tail::BATCH_BYTES;

pub use read::{LogReader, TornTail, read_log, read_log_file};
pub use truncate::{copy_log_start, truncate_log_file};
pub use write::{LogOptions, TxnLog, sync_and_evict_log};
