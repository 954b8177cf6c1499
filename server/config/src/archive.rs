//! The continuous archive.

use crate::key::{flag, number, path, section, text};
use std::path::PathBuf;

section! {
    /// The continuous archive.
    pub struct ArchiveConfig {
        /// Where snapshots and the log are archived: `s3://BUCKET/PATH`, `gs://BUCKET/PATH`,
        /// `az://CONTAINER/PATH` or `file:///PATH`. Each ensemble needs its own.
        url: Option<String> = text("archive.url", "").not_empty().optional().only_here();
        /// The storage server, such as `https://s3.example.com`.
        endpoint: Option<String> =
            text("archive.endpoint", "").optional().default_text("the provider's").only_here();
        /// The region of an S3 bucket.
        region: Option<String> = text("archive.region", "").optional().only_here();
        /// Directory with a file for each credential, such as `AWS_ACCESS_KEY_ID`, and `ca.crt` for
        /// a private certificate authority. Changes need no restart.
        credentials_dir: Option<PathBuf> =
            path("archive.credentialsDir").optional().default_text("the environment").only_here();
        /// File with at least 32 random bytes, with which the archive is encrypted.
        encryption_key_file: Option<PathBuf> =
            path("archive.encryptionKeyFile").not_empty().optional().only_here();
        /// Lets a new archive in object storage begin without a key. Whoever reads the bucket can
        /// then read all znodes.
        allows_unencrypted: bool = flag("archive.allowUnencrypted", false).only_here();
        /// File with credentials that the operator has sealed. The archive keeps its content for a
        /// rebuild.
        sealed_file: Option<PathBuf> = path("archive.sealedFile").not_empty().optional().only_here();
        /// Days for which every transaction stays restorable.
        retain_days: u32 = number("archive.retainDays", 0, 36_500, 7).only_here();
        /// Snapshots that are kept with the log after them, however old they are.
        retain_count: usize = number("archive.retainCount", 1, 100_000, 3).only_here();
        /// Size in bytes that the archive should stay below. It gives up its oldest part for that,
        /// whatever the other two limits say. 0: no limit.
        bytes_max: u64 = number("archive.maxBytes", 0, 1 << 60, 0).only_here();
        /// Milliseconds between uploads of the log.
        interval_ms: u32 = number("archive.intervalMs", 10, 60_000, 5000).only_here();
        /// Uploads only the session journal and, when it stops, the last transactions, until
        /// `POST /commands/archive?active=true`.
        standby: bool = flag("archive.standby", false).only_here();
    }
}
