//! Reports connections that the ports for members or the AdminServer refuse.

use std::net::{IpAddr, SocketAddr};
use tracing::info;
use zk_frontend::audit::{AuditLog, Event, Outcome};
use zk_protocol::client::describe::cut;
use zk_tls::HandshakeError;

/// Where refusals are reported.
#[derive(Debug, Default)]
pub(crate) struct Refusals {
    /// The audit log, and the `operation` in its lines.
    audit: Option<(AuditLog, &'static str)>,
}

impl Refusals {
    pub(crate) fn new(audit_log: &AuditLog, operation: &'static str) -> Self {
        Refusals { audit: Some((audit_log.clone(), operation)) }
    }

    /// Writes a failed handshake to the log, and a failed login also to the audit log.
    pub(crate) fn report(&self, what: &str, from: SocketAddr, error: &HandshakeError) {
        if let Some((log, operation)) = &self.audit {
            log.record(audit_event(error, operation, from.ip()));
        }
        Self::log(what, from, &cut(&error.to_string()));
    }

    /// Writes a line to the log only.
    pub(crate) fn log(what: &str, from: SocketAddr, reason: &str) {
        info!(%from, "refused {what}: {}", reason.escape_debug());
    }
}

/// The event for the audit log, if a certificate, a password or an address was missing or refused.
fn audit_event(error: &HandshakeError, operation: &'static str, from: IpAddr) -> Option<Event> {
    let scheme = match error {
        HandshakeError::NoLogin | HandshakeError::LoginFailed(_) => "sasl",
        HandshakeError::UnknownAddress { .. } => "ip",
        _ if error.is_about_certificate() => "x509",
        _ => return None,
    };
    Some(Event {
        ip: Some(from),
        operation,
        scheme: Some(scheme.to_owned()),
        outcome: Outcome::Failure(cut(&error.to_string())),
        ..Event::default()
    })
}
