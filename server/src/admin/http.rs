//! The AdminServer's routes: probes, the status page that the operator reads, and the commands.
//! Source: `JettyAdminServer.java`.

use super::audit::audit_request;
use super::browsers::refuse_web_pages;
use super::commands::COMMANDS;
use super::connection::{AdminSecurity, Certificates, Origin};
use super::context::AdminContext;
use super::dispatch::{Dispatcher, handle_command};
use super::leave::{LeaveHandler, leave};
use super::member::member_report;
use super::proof::prove;
use super::serve::serve;
use super::usage::count_seconds;
use crate::peers::Refusals;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{Html, IntoResponse, Json, Response};
use axum::routing::{get, post};
use axum::{Extension, Router};
use serde_json::{Value, json};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use zk_admin_api::member::MemberState;
use zk_config::AdminConfig;
use zk_frontend::Serving;
use zk_frontend::listen::{BACKLOG, listen_on};

/// `/live` fails if the engine loop's last heartbeat is older.
const HEARTBEAT_MAX: Duration = Duration::from_secs(15);

/// The AdminServer, bound to its port.
#[derive(Debug)]
pub struct AdminServer {
    socket: TcpListener,
}

impl AdminServer {
    /// Binds the port.
    ///
    /// # Errors
    /// The system's error, for example if the port is in use.
    pub async fn bind(address: SocketAddr) -> io::Result<Self> {
        Ok(AdminServer { socket: listen_on(address, BACKLOG)? })
    }

    /// The address it is bound to.
    ///
    /// # Errors
    /// The system's error.
    pub fn local_address(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Serves until dropped.
    pub async fn run(
        self,
        context: Arc<AdminContext>,
        config: AdminConfig,
        certificates: Certificates,
        snapshots_have_zxid: bool,
    ) {
        let frontend = Arc::clone(&context.frontend);
        let mut security = AdminSecurity::new(&config, certificates.members.tls().cloned());
        security.refusals = Arc::new(Refusals::new(frontend.audit.log(), "adminLogin"));
        // A listening socket always has an address.
        let address = self.local_address().unwrap_or((Ipv4Addr::UNSPECIFIED, 0).into());
        let leave_handler = LeaveHandler::new(Arc::clone(&context), security.clone(), address);
        let dispatcher = Dispatcher::new(Arc::clone(&context), config.clone(), snapshots_have_zxid);
        let commands = get(handle_command).post(handle_command).with_state(Arc::new(dispatcher));

        // `/commands`, `commands` and `/commands/` are equivalent.
        let url = format!("/{}", config.command_url.trim_matches('/'));
        let url = url.trim_end_matches('/');
        let list = get(list_commands(url));
        let member_state = (Arc::clone(&context), certificates, config.need_client_auth);
        let mut app = Router::new()
            .route("/member", get(member).with_state(member_state))
            .route("/proof", get(prove).with_state((Arc::clone(&context), address.port())))
            .route("/leave", post(leave).with_state(Arc::new(leave_handler)))
            .route(&format!("{url}/{{name}}"), commands)
            .route(&format!("{url}/"), list.clone());
        if !url.is_empty() {
            app = app.route(url, list);
        }
        if config.need_client_auth {
            let trusts_loopback = config.trust_loopback;
            app = app.route_layer(from_fn(move |origin, request, next| {
                require_certificate(trusts_loopback, origin, request, next)
            }));
        }
        app = app.route_layer(from_fn_with_state(address, refuse_web_pages));
        app = app.route_layer(from_fn_with_state(frontend.audit.log().clone(), audit_request));
        // Kubernetes' probes have no certificate.
        app = app.route("/live", get(live)).route("/ready", get(ready));
        let pages = serve(self.socket, app.with_state(context), security);
        tokio::join!(count_seconds(&frontend), pages);
    }
}

/// Middleware for `admin.needClientAuth`: responds with 403 unless the client has a trusted
/// certificate. With `trusts_loopback`, clients on this host need none.
async fn require_certificate(
    trusts_loopback: bool,
    Extension(origin): Extension<Origin>,
    request: Request,
    next: Next,
) -> Response {
    if origin.subject.is_none() && !(trusts_loopback && origin.is_over_loopback) {
        let text = "This page requires a client certificate (admin.needClientAuth).\n";
        return (StatusCode::FORBIDDEN, text).into_response();
    }
    next.run(request).await
}

/// Liveness: fails when the engine loop has not updated its heartbeat for [`HEARTBEAT_MAX`].
async fn live(State(context): State<Arc<AdminContext>>) -> Response {
    let age = context.status.read().heartbeat.elapsed();
    if age > HEARTBEAT_MAX {
        let text =
            format!("the engine loop has not updated its heartbeat for {} s\n", age.as_secs());
        return (StatusCode::SERVICE_UNAVAILABLE, text).into_response();
    }
    (StatusCode::OK, "live\n").into_response()
}

/// Readiness: succeeds while this member serves reads and writes. Fails in read-only mode, and
/// before a stop.
async fn ready(State(context): State<Arc<AdminContext>>) -> Response {
    let is_stopping = context.stop_expected_until.lock().is_some_and(|end| Instant::now() < end);
    match context.frontend.serving_with_contact() {
        Some(_) if is_stopping => {
            let text = "about to stop: `zabra leave` was run for this member\n";
            (StatusCode::SERVICE_UNAVAILABLE, text).into_response()
        }
        Some(Serving::ReadOnly) => {
            let text = "read-only: this member has no connection to a quorum\n";
            (StatusCode::SERVICE_UNAVAILABLE, text).into_response()
        }
        Some(serving) => {
            let text = format!("serving as {}\n", serving.as_str());
            (StatusCode::OK, text).into_response()
        }
        None if context.frontend.serving().is_some() => {
            let text = "not serving: this member's lease has ended, because the member lags or has lost contact with the quorum\n";
            (StatusCode::SERVICE_UNAVAILABLE, text).into_response()
        }
        None => {
            let status = context.status.read();
            let text = match (&status.fault, status.state) {
                (Some(fault), _) => format!("{fault}\n"),
                (None, MemberState::Starting) => "starting: reading its disk\n".into(),
                (None, MemberState::Looking) => "looking for a leader\n".into(),
                (None, _) => "not serving: synchronising with its ensemble\n".into(),
            };
            (StatusCode::SERVICE_UNAVAILABLE, text).into_response()
        }
    }
}

/// The status page that the operator reads.
async fn member(
    State((context, certificates, is_private)): State<(Arc<AdminContext>, Certificates, bool)>,
) -> Json<Value> {
    let mut report = member_report(&context, &certificates);
    report.clients = is_private.then(|| context.frontend.connections.clients());
    Json(json!(report))
}

/// Links to all commands. `url` has no slash at its end.
fn list_commands(url: &str) -> Html<String> {
    let link = |(name, _)| format!("<a href=\"{url}/{name}\">{name}</a>\n<br/>");
    Html(COMMANDS.map(link).join("\n"))
}
