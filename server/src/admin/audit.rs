//! Reports to the audit log the requests that need the superuser, and those that are refused.

use super::connection::Origin;
use axum::Extension;
use axum::extract::{ConnectInfo, Request, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::Response;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use zk_frontend::audit::{AuditLog, Event, Outcome};
use zk_protocol::client::Id;
use zk_protocol::client::describe::cut;

/// A request that may belong in the audit log. It is recorded when dropped, because a client that
/// disconnects cancels the handler, but not the handler's effect.
struct AuditedRequest {
    log: AuditLog,
    from: SocketAddr,
    subject: Option<String>,
    method_and_path: String,
    is_by_superuser: AtomicBool,
    status: OnceLock<StatusCode>,
}

impl Drop for AuditedRequest {
    fn drop(&mut self) {
        let superuser = self.is_by_superuser.load(Relaxed).then(|| Id::new("super", ""));
        let status = self.status.take();
        let is_refused = matches!(status, Some(StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN));
        if superuser.is_none() && !is_refused {
            return;
        }
        let subject = self.subject.take().map(|subject| Id::new("x509", subject));
        self.log.record([Event {
            ip: Some(self.from.ip()),
            user: superuser.into_iter().chain(subject).collect(),
            operation: "adminRequest",
            request: Some(cut(&self.method_and_path)),
            outcome: match status {
                None => Outcome::Invoked,
                Some(status) if status.is_success() => Outcome::Success,
                Some(status) => Outcome::Failure(status.to_string()),
            },
            ..Event::default()
        }]);
    }
}

/// The middleware. It must run before all checks of permissions.
pub(super) async fn audit_request(
    State(log): State<AuditLog>,
    ConnectInfo(from): ConnectInfo<SocketAddr>,
    Extension(origin): Extension<Origin>,
    mut request: Request,
    next: Next,
) -> Response {
    let audited = Arc::new(AuditedRequest {
        log,
        from,
        subject: origin.subject,
        method_and_path: format!("{} {}", request.method(), request.uri().path()),
        is_by_superuser: AtomicBool::new(false),
        status: OnceLock::new(),
    });
    request.extensions_mut().insert(Arc::clone(&audited));
    let response = next.run(request).await;
    audited.status.get_or_init(|| response.status());
    response
}

/// Records that the request was allowed because its client is the superuser.
pub(super) fn mark_as_superuser(request: &Parts) {
    if let Some(audited) = request.extensions.get::<Arc<AuditedRequest>>() {
        audited.is_by_superuser.store(true, Relaxed);
    }
}
