//! Reports connections that the ports for members or the AdminServer refuse.

use super::tls::HandshakeError;
use crate::audit::{AuditLog, cut};
use crate::service::RefusalLogLimit;
use std::net::SocketAddr;
use tracing::info;

/// Where refusals are reported.
#[derive(Debug, Default)]
pub(crate) struct Refusals {
    /// The audit log, and the `operation` in its lines.
    audit: Option<(AuditLog, &'static str)>,
    limit: RefusalLogLimit,
}

impl Refusals {
    pub(crate) fn new(audit_log: Option<&AuditLog>, operation: &'static str) -> Self {
        Refusals {
            audit: audit_log.map(|log| (log.clone(), operation)),
            limit: RefusalLogLimit::default(),
        }
    }

    /// Writes a failed handshake to the log, and a failed login also to the audit log.
    pub(crate) fn report(&self, what: &str, from: SocketAddr, error: &HandshakeError) {
        if let Some((log, operation)) = &self.audit {
            log.record(error.audit_event(operation, from.ip()));
        }
        self.log(what, from, &cut(&error.to_string()));
    }

    /// Writes a line to the log, unless there are too many.
    pub(crate) fn log(&self, what: &str, from: SocketAddr, reason: &str) {
        if self.limit.allows_now(from.ip(), reason) {
            info!(%from, "refused {what}: {}", reason.escape_debug());
        }
    }
}
