//! The transaction log: files of records in Java's format, byte for byte.
//! Source: `FileTxnLog.java`, `FilePadding.java`, `Util.java`.

mod cursor;
mod file_system;
pub mod format;
mod read;
pub mod tail;
mod truncate;
mod uncached;
pub mod watermark;
mod window;
mod write;

#[cfg(any(test, feature = "testing"))]
pub mod faulty;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
mod tests;

pub use cursor::{LogCursor, search_log};
pub use tail::BATCH_BYTES;

pub use read::{LogReader, TornTail, read_log, read_log_file};
pub use truncate::{copy_log_start, truncate_log_file};
pub use write::{LogOptions, TxnLog, sync_and_evict_log};
