//! The AdminServer: probes, the status page that the operator reads, and Java's commands.
//! Source for the commands: `Commands.java`, `JettyAdminServer.java`.

use super::AdminContext;
use super::archive;
use super::audit::audit_request;
use super::backup::{RateLimits, restore, snapshot};
use super::commands::{self, CommandRequest};
use super::connection::{AdminSecurity, Origin};
use super::diagnostics::{RecentLookups, diagnostics, largest_nodes};
use super::hand_over::hand_over;
use super::history::{self, read_history, read_journal};
use super::leave::{self, leave};
use super::log_level;
use super::member::member_report;
use super::page_text::render_page;
use super::serve::serve;
use super::usage::{count_seconds, usage};
use crate::peers::PeerSecurity;
use crate::peers::Refusals;
use axum::body::Body;
use axum::extract::{ConnectInfo, Path, Query, Request, State};
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{Html, IntoResponse, Json, Response};
use axum::routing::{get, post};
use axum::{Extension, Router};
use bytes::Bytes;
use serde_json::{Map, Value, json};
use std::collections::HashMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use zk_config::AdminConfig;
use zk_frontend::listen::{BACKLOG, listen_on};
use zk_frontend::{MemberState, Serving};
use zk_tls::TlsServer;

/// `/live` fails if the engine loop's last heartbeat is older.
const HEARTBEAT_MAX: Duration = Duration::from_secs(15);

/// The certificates of this server's ports, as far as they use TLS.
#[derive(Clone)]
pub struct Certificates {
    /// Those of the client ports.
    pub clients: Option<Arc<TlsServer>>,
    /// Those of `ssl.quorum`, for other members and the AdminServer.
    pub members: PeerSecurity,
}

impl Certificates {
    /// None: no port uses TLS. Must be called on a Tokio runtime.
    #[must_use]
    pub fn none() -> Self {
        Certificates { clients: None, members: PeerSecurity::plain() }
    }
}

/// What all request handlers share.
pub(super) struct AdminState {
    pub(super) service: Arc<AdminContext>,
    pub(super) config: AdminConfig,
    certificates: Certificates,
    /// How to connect to other AdminServers.
    pub(super) security: AdminSecurity,
    /// serializeLastProcessedZxid.enabled.
    pub(super) snapshots_have_zxid: bool,
    pub(super) rate_limits: RateLimits,
    pub(super) recent_lookups: RecentLookups,
    /// Times of shutdown requests count from here.
    pub(super) started: Instant,
    /// Where this server listens. The AdminServers of other members are expected on the same port.
    pub(super) address: SocketAddr,
    pub(super) leave_state: leave::SharedLeaveState,
    /// Permits for pages whose length depends on the number of sessions, connections or watches.
    pub(super) listing_permits: Arc<Semaphore>,
    /// Permits for short pages that wait for the disk or the engine. While a disk is stalled, repeated
    /// requests would otherwise occupy all blocking threads.
    slow_page_permits: Arc<Semaphore>,
    /// Permits for threads that read snapshots and logs.
    pub(super) history_permits: Arc<Semaphore>,
}

impl AdminState {
    pub(super) fn new(
        service: Arc<AdminContext>,
        config: AdminConfig,
        certificates: Certificates,
        snapshots_have_zxid: bool,
        address: SocketAddr,
    ) -> Self {
        let interval = Duration::from_millis(config.rate_limiter_interval_ms.into());
        AdminState {
            service,
            rate_limits: RateLimits::new(interval),
            security: AdminSecurity::new(&config, certificates.members.tls().cloned()),
            config,
            certificates,
            snapshots_have_zxid,
            recent_lookups: RecentLookups::default(),
            started: Instant::now(),
            address,
            leave_state: leave::SharedLeaveState::default(),
            listing_permits: Arc::new(Semaphore::new(LISTINGS_MAX)),
            slow_page_permits: Arc::new(Semaphore::new(SLOW_PAGES_MAX)),
            history_permits: Arc::new(Semaphore::new(history::READERS_MAX)),
        }
    }
}

type Shared = State<Arc<AdminState>>;

/// The number of [`AdminState::listing_permits`]. A page holds its permit until it is sent.
const LISTINGS_MAX: usize = 2;
/// The number of [`AdminState::slow_page_permits`].
const SLOW_PAGES_MAX: usize = 16;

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
        service: Arc<AdminContext>,
        config: AdminConfig,
        certificates: Certificates,
        snapshots_have_zxid: bool,
    ) {
        // `/commands`, `commands` and `/commands/` are equivalent.
        let url = format!("/{}", config.command_url.trim_matches('/'));
        let commands = format!("{}/{{name}}", url.trim_end_matches('/'));
        // A listening socket always has an address.
        let address = self.local_address();
        let address = address.unwrap_or((Ipv4Addr::UNSPECIFIED, 0).into());
        let admin = AdminState::new(service, config, certificates, snapshots_have_zxid, address);
        let audit_log = admin.service.audit_log();
        let mut security = admin.security.clone();
        security.refusals = Arc::new(Refusals::new(audit_log, "adminLogin"));
        let mut app = Router::new()
            .route("/member", get(member))
            .route("/leave", post(leave))
            .route(&commands, get(get_command).post(post_command));
        app = app.route(&url, get(list_commands));
        if url != "/" {
            app = app.route(&format!("{url}/"), get(list_commands));
        }
        if admin.config.need_client_auth {
            let trusts_loopback = admin.config.trust_loopback;
            app = app.route_layer(from_fn(move |origin, request, next| {
                require_certificate(trusts_loopback, origin, request, next)
            }));
        }
        if let Some(log) = audit_log {
            app = app.route_layer(from_fn_with_state(log.clone(), audit_request));
        }
        // Kubernetes' probes have no certificate.
        app = app.route("/live", get(live)).route("/ready", get(ready));
        let seconds = count_seconds(Arc::clone(&admin.service));
        let pages = serve(self.socket, app.with_state(Arc::new(admin)), security);
        tokio::join!(seconds, pages);
    }
}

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

/// Liveness: fails when the engine loop has not updated its heartbeat for [`HEARTBEAT_MAX`], unless it
/// waits for the disk. A restart would not make that faster.
async fn live(State(admin): Shared) -> Response {
    let age = admin.service.status.read().heartbeat.elapsed();
    if age > HEARTBEAT_MAX && !admin.service.is_writing_log() {
        let text =
            format!("the engine loop has not updated its heartbeat for {} s\n", age.as_secs());
        return (StatusCode::SERVICE_UNAVAILABLE, text).into_response();
    }
    (StatusCode::OK, "live\n").into_response()
}

/// Readiness: succeeds while this member serves reads and writes. Fails in read-only mode.
async fn ready(State(admin): Shared) -> Response {
    match admin.service.serving() {
        Some(Serving::ReadOnly) => {
            let text = "read-only: this member has no connection to a quorum\n";
            (StatusCode::SERVICE_UNAVAILABLE, text).into_response()
        }
        Some(serving) => {
            let text = format!("serving as {}\n", serving.as_str());
            (StatusCode::OK, text).into_response()
        }
        None => {
            let status = admin.service.status.read();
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
async fn member(State(admin): Shared) -> Json<Value> {
    Json(json!(member_report(&admin.service, &admin.certificates)))
}

async fn list_commands(State(admin): Shared) -> Html<String> {
    let url = format!("/{}", admin.config.command_url.trim_matches('/'));
    let url = url.trim_end_matches('/');
    let links: Vec<String> = commands::COMMANDS
        .iter()
        .map(|(name, _)| format!("<a href=\"{url}/{name}\">{name}</a>\n<br/>"))
        .collect();
    Html(links.join("\n"))
}

/// Runs a command. The status codes are Java's. Source: `Commands.java` runCommand.
async fn get_command(
    State(admin): Shared,
    Path(asked): Path<String>,
    Query(arguments): Query<HashMap<String, String>>,
    ConnectInfo(from): ConnectInfo<SocketAddr>,
    request: Parts,
) -> Response {
    let Some(name) = commands::full_name(&asked) else {
        return match asked.as_str() {
            "history" => history::stream(&admin, &asked, &request, from, read_history),
            "has_session" => history::has_session(&admin, &asked, &arguments, &request, from),
            "session_journal" => history::stream(&admin, &asked, &request, from, read_journal),
            _ => unknown_command(&asked),
        };
    };
    match name {
        "snapshot" => snapshot(&admin, &asked, &arguments, &request, from).await,
        "usage" => {
            let window = arguments.get("window").map(String::as_str);
            usage(&admin, window, &request, from).await
        }
        "diagnostics" => diagnostics(admin).await,
        "largest_nodes" => largest_nodes(&admin, &request, from).await,
        log_level::NAME if arguments.is_empty() => log_level::show(),
        log_level::NAME => {
            let text = "use POST to change the log level";
            page(StatusCode::METHOD_NOT_ALLOWED, name, error_body(text))
        }
        "restore" => {
            let text = "use POST to restore a snapshot";
            page(StatusCode::METHOD_NOT_ALLOWED, name, error_body(text))
        }
        name => {
            let service = Arc::clone(&admin.service);
            let asked = CommandRequest { name, trace_mask: arguments.get("traceMask").cloned() };
            let turn = if commands::is_listing(name) {
                Arc::clone(&admin.listing_permits).acquire_owned().await.ok()
            } else if commands::is_slow(name) {
                Arc::clone(&admin.slow_page_permits).acquire_owned().await.ok()
            } else {
                None
            };
            // The thread keeps the permit even if the client disconnects.
            let written = tokio::task::spawn_blocking(move || {
                let body = commands::run_command(&service, &asked);
                render_page(&service, &with_common_fields(name, body))
                    .map(|text| json_response(text, turn.filter(|_| commands::is_listing(name))))
            });
            let problem = match written.await {
                Ok(Ok(response)) => return response,
                Ok(Err(problem)) => problem.to_string(),
                Err(problem) => problem.to_string(),
            };
            page(StatusCode::INTERNAL_SERVER_ERROR, name, error_body(&problem))
        }
    }
}

async fn post_command(
    State(admin): Shared,
    Path(asked): Path<String>,
    Query(arguments): Query<HashMap<String, String>>,
    ConnectInfo(from): ConnectInfo<SocketAddr>,
    request: Parts,
    body: Body,
) -> Response {
    match commands::full_name(&asked) {
        None if archive::NAMES.contains(&asked.as_str()) => {
            archive::run(&admin, &asked, &arguments, &request, from).await
        }
        None if asked == "hand_over" => hand_over(&admin, &request, from).await,
        None => unknown_command(&asked),
        Some(log_level::NAME) => log_level::change(&admin, arguments.get("level"), &request, from),
        Some("restore") => restore(&admin, &asked, &request, from, body).await,
        Some(name) => {
            let text = format!("use GET for {name}");
            page(StatusCode::METHOD_NOT_ALLOWED, name, error_body(&text))
        }
    }
}

/// Responds with a JSON page, and holds its permit until the page's memory is freed.
fn json_response(bytes: Vec<u8>, turn: Option<OwnedSemaphorePermit>) -> Response {
    struct Text {
        bytes: Vec<u8>,
        _permit: Option<OwnedSemaphorePermit>,
    }
    impl AsRef<[u8]> for Text {
        fn as_ref(&self) -> &[u8] {
            &self.bytes
        }
    }
    let text = Bytes::from_owner(Text { bytes, _permit: turn });
    ([(CONTENT_TYPE, "application/json")], text).into_response()
}

fn unknown_command(asked: &str) -> Response {
    let text = format!("Unknown command: {asked}");
    page(StatusCode::OK, asked, error_body(&text))
}

pub(super) fn error_body(text: &str) -> Map<String, Value> {
    Map::from_iter([("error".to_owned(), Value::from(text))])
}

/// A page with the fields that all pages have: `command` and `error`.
pub(super) fn page(code: StatusCode, name: &str, body: Map<String, Value>) -> Response {
    (code, Json(with_common_fields(name, body))).into_response()
}

fn with_common_fields(name: &str, mut body: Map<String, Value>) -> Map<String, Value> {
    body.insert("command".to_owned(), Value::from(name));
    body.entry("error").or_insert(Value::Null);
    body
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use zk_frontend::Settings;
    use zk_tree::Database;

    #[tokio::test]
    async fn a_cancelled_command_keeps_its_permit_while_its_thread_runs() {
        let service = zk_frontend::Service::new(Settings::default(), Database::new(), 0);
        service.start_serving(Serving::Standalone);
        let (config, address) = (AdminConfig::default(), (Ipv4Addr::LOCALHOST, 1).into());
        let service = AdminContext::new(service).into();
        let admin = AdminState::new(service, config, Certificates::none(), true, address);
        let admin = Arc::new(admin);
        let _blocks_the_thread = admin.service.database.write();
        for (name, permits, count) in [
            ("dump", &admin.listing_permits, LISTINGS_MAX),
            ("server_stats", &admin.slow_page_permits, SLOW_PAGES_MAX),
        ] {
            let (state, name) = (State(Arc::clone(&admin)), Path(name.to_owned()));
            let (request, ()) = Request::new(()).into_parts();
            let page = get_command(state, name, Query::default(), ConnectInfo(address), request);
            assert!(page.now_or_never().is_none());
            assert_eq!(permits.available_permits(), count - 1);
        }
    }
}
