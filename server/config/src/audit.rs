//! The audit log.

use crate::key::{flag, path, protection, section};
use std::path::PathBuf;

section! {
    /// The audit log.
    pub struct AuditConfig {
        /// Writes a line for each login, each request without permission, and each change of an access control
        /// list or of the ensemble.
        enabled: bool = protection("audit.enable", false);
        /// Also writes a line for each session that begins or ends, and for each node that a client
        /// creates, changes or deletes.
        includes_writes: bool = flag("audit.writes", false).only_here();
        /// File to which the lines are appended. It can be renamed at any time.
        file: Option<PathBuf> =
            path("audit.file").not_empty().optional().default_text("standard output").only_here();
    }
}

/// The session journal records each connection again this often, because a connection may outlive
/// its file. The archive keeps journals that much longer than transactions.
pub const JOURNAL_RENEWAL_INTERVAL: std::time::Duration = std::time::Duration::from_secs(12 * 3600);
