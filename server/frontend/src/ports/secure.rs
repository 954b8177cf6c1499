//! Serves accepted sockets, with or without TLS.

use super::task::{ConnectionGuard, Task};
use super::writer::SharedWriter;
use crate::audit::{Login, Outcome};
use crate::listen::is_over_loopback;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;
use zk_metrics::METRICS;
use zk_protocol::client::Id;
use zk_protocol::client::describe::cut;
use zk_tls::{HandshakeError, TlsServer, begins_with_handshake};

/// Whether the connections of a port use TLS.
#[derive(Clone, Debug, Default)]
pub enum Security {
    /// Never.
    #[default]
    Plain,
    /// Always.
    Tls(Arc<TlsServer>),
    /// Each client decides (`client.portUnification`).
    Either(Arc<TlsServer>),
}

pub(super) async fn serve(stream: TcpStream, security: Security, mut forget: ConnectionGuard) {
    let handshake = Duration::from_millis(forget.service().settings.handshake_timeout_ms);
    let tls = match security {
        Security::Plain => None,
        Security::Tls(tls) => {
            forget.connection().state.lock().is_on_secure_port = true;
            Some(tls)
        }
        Security::Either(tls) => match timeout(handshake, begins_with_handshake(&stream)).await {
            Ok(Ok(true)) => Some(tls),
            Ok(Ok(false)) => None,
            Ok(Err(_)) | Err(_) => return,
        },
    };
    if tls.is_none() && !is_over_loopback(&stream) {
        if forget.service().settings.client.require_tls {
            if forget.service().plaintext_log.allows_now() {
                tracing::warn!(peer = %forget.connection().peer,
                    "closing connections without TLS: clients must use it (client.requireTls)");
            }
            return;
        }
        forget.count_as_plaintext();
        METRICS.non_mtls_remote_conn_count.add(1);
    } else if tls.is_none() {
        METRICS.non_mtls_local_conn_count.add(1);
    }
    let Some(tls) = tls else {
        let (read, write) = stream.into_split();
        let write = Arc::new(write);
        forget.connection().set_socket(Arc::downgrade(&write));
        let stream = tokio::io::join(read, SharedWriter(write));
        Task::new(forget, stream).run().await;
        return;
    };
    let peer = forget.connection().peer;
    let in_progress = METRICS.outstanding_tls_handshake.hold();
    let should_log = |reason: &str| forget.service().tls_log.allows_now(peer.ip(), reason);
    let secured = match timeout(handshake, tls.accept(stream, peer)).await {
        Ok(Ok(secured)) => secured,
        Ok(Err(HandshakeError::Failed(error))) if error.kind() == io::ErrorKind::UnexpectedEof => {
            // Port probes do this.
            tracing::debug!(%peer, "a connection was closed during its TLS handshake");
            return;
        }
        Ok(Err(error)) => {
            METRICS.unsuccessful_handshake.add(1);
            let is_about_certificate = error.is_about_certificate();
            let error = error.to_string();
            if is_about_certificate {
                record_login(&forget, Outcome::Failure(cut(&error)));
            }
            if should_log(&error) {
                tracing::warn!(%peer, error = %error.escape_debug(), "closing a connection: its TLS handshake failed");
            }
            return;
        }
        Err(_) => {
            METRICS.unsuccessful_handshake.add(1);
            if should_log("timeout") {
                tracing::warn!(%peer, ms = forget.service().settings.handshake_timeout_ms,
                    "closing a connection: its TLS handshake timed out");
            }
            return;
        }
    };
    drop(in_progress);
    if let Some(subject) = secured.subject {
        let settings = &forget.service().settings.auth;
        let mut ids = Vec::new();
        // Source: X509AuthenticationProvider.java handleAuthentication.
        if settings.x509_super_user.as_deref() == Some(subject.as_str()) {
            ids.push(Id::new("super", subject.clone()));
        }
        let outcome = if settings.accepts_subject(&subject) {
            ids.push(Id::new("x509", subject));
            let mut state = forget.connection().state.lock();
            if state.add_identities(ids, settings.identity_bytes_max) {
                Outcome::Success
            } else {
                tracing::warn!(%peer, identityMaxBytes = settings.identity_bytes_max,
                    "a client certificate is ignored: its subject exceeds identityMaxBytes");
                Outcome::Failure("the subject exceeds identityMaxBytes".to_owned())
            }
        } else {
            let reason = cut(&format!("{subject} is no user"));
            if should_log(&reason) {
                tracing::warn!(%peer, reason = %reason.escape_debug(), "a client certificate is ignored");
            }
            Outcome::Failure(reason)
        };
        record_login(&forget, outcome);
    }
    Task::new(forget, secured.stream).run().await;
}

fn record_login(forget: &ConnectionGuard, outcome: Outcome) {
    let connection = forget.connection();
    let login = Login::new("x509", outcome);
    let state = connection.state.lock();
    forget.service().record_login(connection, &state, login);
}

#[cfg(test)]
#[path = "secure_tests.rs"]
mod tests;
