//! `/commands/NAME`: finds the command, checks who may run it, and calls its handler. The status
//! codes are Java's. Source: `Commands.java` runCommand.

use super::access::Access;
use super::backup::Backups;
use super::context::AdminContext;
use super::diagnostics::{RecentResults, diagnostics};
use super::hand_over::hand_over;
use super::history::{self, read_history, read_journal};
use super::largest_nodes::largest_nodes;
use super::page::{CommandError, page, with_common_fields};
use super::page_text::render_page;
use super::session_key::change_session_key;
use super::survey::survey;
use super::usage::usage;
use super::{archive, commands, log_level};
use axum::body::Body;
use axum::extract::{ConnectInfo, Path, Query, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use zk_config::{AdminConfig, ClientConfig};
use zk_frontend::Serving;

/// The number of [`Dispatcher::listing_permits`]. A page holds its permit until it is sent.
const LISTINGS_MAX: usize = 2;
/// The number of [`Dispatcher::slow_page_permits`].
const SLOW_PAGES_MAX: usize = 16;
/// The number of [`Dispatcher::history_permits`].
const HISTORY_READERS_MAX: usize = 2;

type Arguments = HashMap<String, String>;

#[derive(Clone, Copy)]
enum Command {
    /// One of Java's pages in [`commands`].
    Page(&'static str),
    Diagnostics,
    ShowLogLevel,
    Usage,
    LargestNodes,
    Survey,
    History,
    SessionJournal,
    HasSession,
    Snapshot,
    Restore,
    SetLogLevel,
    Archive,
    Backup,
    HandOver,
    ChangeSessionKey,
}

impl Command {
    /// The command that a request asks for. `name` must be the full name, not a short form. A wrong
    /// method fails with 405. An unknown name fails with the status 200, as in Java.
    fn parse(method: &Method, name: &str, arguments: &Arguments) -> Result<Self, CommandError> {
        let not_allowed = |text: &str| Err(CommandError::new(StatusCode::METHOD_NOT_ALLOWED, text));
        let is_post = method == Method::POST;
        let command = match name {
            "diagnostics" => Command::Diagnostics,
            "log_level" if is_post => Command::SetLogLevel,
            "log_level" if arguments.is_empty() => Command::ShowLogLevel,
            "log_level" => return not_allowed("use POST to change the log level"),
            "usage" => Command::Usage,
            "largest_nodes" => Command::LargestNodes,
            "survey" => Command::Survey,
            "history" => Command::History,
            "session_journal" => Command::SessionJournal,
            "has_session" => Command::HasSession,
            "snapshot" => Command::Snapshot,
            "restore" => Command::Restore,
            "archive" => Command::Archive,
            "backup" => Command::Backup,
            "hand_over" => Command::HandOver,
            "change_session_key" => Command::ChangeSessionKey,
            _ => Command::Page(commands::full_name(name).ok_or_else(|| {
                CommandError::new(StatusCode::OK, format!("Unknown command: {name}"))
            })?),
        };
        match (command.needs_post(), is_post) {
            (true, false) => not_allowed(&format!("use POST for {name}")),
            (false, true) => not_allowed(&format!("use GET for {name}")),
            _ => Ok(command),
        }
    }

    /// Whether the command changes something.
    fn needs_post(self) -> bool {
        matches!(
            self,
            Command::SetLogLevel
                | Command::Restore
                | Command::Archive
                | Command::Backup
                | Command::HandOver
                | Command::ChangeSessionKey
        )
    }

    fn access(self, clients: &ClientConfig) -> Access {
        match self {
            // It shows sessions or paths, which the client port does not show to everybody.
            Command::Page(name)
                if commands::is_listing(name) && !commands::is_word(name, clients) =>
            {
                Access::Trusted
            }
            Command::Page(_) | Command::Diagnostics | Command::ShowLogLevel => Access::Anybody,
            // It names users and paths regardless of access lists.
            Command::Usage => Access::Trusted,
            // These read or replace data regardless of access lists.
            Command::LargestNodes
            | Command::Survey
            | Command::History
            | Command::SessionJournal
            | Command::HasSession
            | Command::Snapshot
            | Command::Restore => Access::Superuser,
            // These change how the member runs. A log level can hide what happens, or fill a disk.
            Command::SetLogLevel
            | Command::Archive
            | Command::Backup
            | Command::HandOver
            | Command::ChangeSessionKey => Access::Superuser,
        }
    }

    /// Whether the command can run in the member's current state. As in Java, this is checked before
    /// the access.
    fn is_available(self, serving: Option<Serving>) -> bool {
        match self {
            // In read-only mode, the tree may have transactions that were never committed.
            Command::Snapshot => serving.is_some_and(|serving| serving != Serving::ReadOnly),
            Command::Restore => serving.is_some(),
            _ => true,
        }
    }
}

/// Runs commands, and owns what their handlers keep between requests.
pub(super) struct Dispatcher {
    context: Arc<AdminContext>,
    config: AdminConfig,
    backups: Backups,
    recent: RecentResults,
    /// For pages whose length depends on the number of sessions, connections or watches.
    listing_permits: Arc<Semaphore>,
    /// For short pages that wait for the disk or the engine. While a disk is stalled, repeated
    /// requests would otherwise occupy all blocking threads.
    slow_page_permits: Arc<Semaphore>,
    /// For threads that read snapshots and logs.
    history_permits: Arc<Semaphore>,
    /// For the thread that walks a subtree for the console.
    survey_permit: Arc<Semaphore>,
}

/// Handles GET and POST.
pub(super) async fn handle_command(
    State(dispatcher): State<Arc<Dispatcher>>,
    Path(asked): Path<String>,
    Query(arguments): Query<Arguments>,
    ConnectInfo(from): ConnectInfo<SocketAddr>,
    request: Parts,
    body: Body,
) -> Response {
    let name = commands::full_name(&asked).unwrap_or(&asked);
    let result = dispatcher.run(name, &arguments, from, &request, body).await;
    result.unwrap_or_else(|error| error.into_page(&asked, name, from))
}

impl Dispatcher {
    /// `snapshots_have_zxid` is `serializeLastProcessedZxid.enabled`.
    pub(super) fn new(
        context: Arc<AdminContext>,
        config: AdminConfig,
        snapshots_have_zxid: bool,
    ) -> Self {
        Dispatcher {
            context,
            backups: Backups::new(&config, snapshots_have_zxid),
            config,
            recent: RecentResults::default(),
            listing_permits: Arc::new(Semaphore::new(LISTINGS_MAX)),
            slow_page_permits: Arc::new(Semaphore::new(SLOW_PAGES_MAX)),
            history_permits: Arc::new(Semaphore::new(HISTORY_READERS_MAX)),
            survey_permit: Arc::new(Semaphore::new(1)),
        }
    }

    /// Finds the command `name`, checks that it is available and allowed, and runs it.
    async fn run(
        &self,
        name: &str,
        arguments: &Arguments,
        from: SocketAddr,
        request: &Parts,
        body: Body,
    ) -> Result<Response, CommandError> {
        let (context, frontend) = (&self.context, &self.context.frontend);
        let command = Command::parse(&request.method, name, arguments)?;
        if !command.is_available(frontend.serving()) {
            return Err(CommandError::NotServing);
        }
        let access = command.access(&frontend.client_config());
        access.check(&self.config, frontend, request, from.ip()).await?;

        let argument = |key| arguments.get(key).map(String::as_str);
        let stream = |read| history::stream(context, &self.history_permits, &request.uri, read);
        let fields = match command {
            Command::Page(name) => return self.write_page(name, argument("traceMask")).await,
            Command::History => return Ok(stream(read_history)),
            Command::SessionJournal => return Ok(stream(read_journal)),
            Command::Snapshot => {
                return self.backups.snapshot(context, argument("streaming")).await;
            }
            Command::Restore => self.backups.restore(context, from, body).await?,
            Command::Diagnostics => {
                diagnostics(context, &self.recent, argument("scheduling") == Some("true")).await
            }
            Command::LargestNodes => largest_nodes(frontend, &self.listing_permits).await?,
            Command::Survey => {
                survey(frontend, &self.survey_permit, argument("path"), argument("search")).await?
            }
            Command::Usage => usage(frontend, argument("window")).await?,
            Command::HasSession => history::has_session(frontend, argument("id")),
            Command::ShowLogLevel => log_level::show(),
            Command::SetLogLevel => log_level::change(argument("level"), from)?,
            Command::Archive => archive::set_active(context, argument("active")).await?,
            Command::Backup => archive::request_backup(context, argument("name"))?,
            Command::HandOver => hand_over(context, from).await?,
            Command::ChangeSessionKey => change_session_key(context, from).await?,
        };
        Ok(page(name, fields))
    }

    /// Writes one of Java's pages on a blocking thread.
    async fn write_page(
        &self,
        name: &'static str,
        trace_mask: Option<&str>,
    ) -> Result<Response, CommandError> {
        let permit = if commands::is_listing(name) {
            Arc::clone(&self.listing_permits).acquire_owned().await.ok()
        } else if commands::is_slow(name) {
            Arc::clone(&self.slow_page_permits).acquire_owned().await.ok()
        } else {
            None
        };
        let (context, trace_mask) = (Arc::clone(&self.context), trace_mask.map(str::to_owned));
        // The thread keeps the permit even if the client disconnects.
        let write = move || {
            let fields = commands::run_command(&context, name, trace_mask.as_deref())
                .map_err(|error| CommandError::new(StatusCode::OK, error))?;
            let text =
                render_page(&context.frontend.connections, &with_common_fields(name, fields))
                    .map_err(CommandError::internal)?;
            let kept_permit = if commands::is_listing(name) { permit } else { None };
            Ok(json_response(text, kept_permit))
        };
        tokio::task::spawn_blocking(write).await?
    }
}

/// Responds with a JSON page, and holds its permit until the page's memory is freed.
fn json_response(bytes: Vec<u8>, permit: Option<OwnedSemaphorePermit>) -> Response {
    struct Text {
        bytes: Vec<u8>,
        _permit: Option<OwnedSemaphorePermit>,
    }
    impl AsRef<[u8]> for Text {
        fn as_ref(&self) -> &[u8] {
            &self.bytes
        }
    }
    let text = Bytes::from_owner(Text { bytes, _permit: permit });
    ([(CONTENT_TYPE, "application/json")], text).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::connection::Origin;
    use axum::http::Request;
    use futures::FutureExt;
    use zk_frontend::FrontendConfig;
    use zk_frontend::testing::new_frontend;

    fn dispatcher() -> Arc<Dispatcher> {
        let mut config = FrontendConfig::default();
        config.auth.super_digest = Some(config.auth.digest_algorithm.id_of("super:secret"));
        let context = AdminContext::new(new_frontend(config));
        context.frontend.start_serving(Serving::Standalone);
        Arc::new(Dispatcher::new(context.into(), AdminConfig::default(), true))
    }

    /// The status of a request from another host.
    async fn status(dispatcher: &Arc<Dispatcher>, method: &str, uri: &str, login: &str) -> u16 {
        let request = Request::builder().method(method).uri(uri).extension(Origin::default());
        let request = request.header("Authorization", login).body(Body::empty()).unwrap();
        let (request, body) = request.into_parts();
        let name = Path(request.uri.path()[1..].to_owned());
        let arguments = Query::try_from_uri(&request.uri).unwrap();
        let (state, from) = (State(Arc::clone(dispatcher)), ConnectInfo(([10, 0, 0, 1], 1).into()));
        handle_command(state, name, arguments, from, request, body).await.status().as_u16()
    }

    #[tokio::test]
    async fn commands_that_ignore_access_lists_or_control_the_member_need_the_superuser() {
        let dispatcher = dispatcher();
        for (method, names) in [
            (
                "GET",
                &[
                    "usage",
                    "largest_nodes",
                    "survey",
                    "history",
                    "session_journal",
                    "has_session",
                    "snap",
                ][..],
            ),
            (
                "POST",
                &["rest", "log_level", "archive", "backup", "hand_over", "change_session_key"],
            ),
        ] {
            for uri in names.iter().map(|name| format!("/{name}")) {
                assert_eq!(status(&dispatcher, method, &uri, "").await, 401, "{uri}");
                assert_eq!(
                    status(&dispatcher, method, &uri, "digest super:guess").await,
                    403,
                    "{uri}"
                );
            }
        }
        for (uri, expected) in [("/usage?window=hour", 200), ("/usage?window=day", 400)] {
            assert_eq!(status(&dispatcher, "GET", uri, "digest super:secret").await, expected);
        }
    }

    #[tokio::test]
    async fn a_command_with_the_wrong_method_does_not_look_successful() {
        let dispatcher = dispatcher();
        for (method, names) in [
            ("GET", ["restore", "archive", "backup", "hand_over"]),
            ("POST", ["monitor", "diagnostics", "usage", "history"]),
        ] {
            for uri in names.map(|name| format!("/{name}")) {
                let status = status(&dispatcher, method, &uri, "digest super:secret").await;
                assert_eq!(status, 405, "{method} {uri}");
            }
        }
    }

    #[tokio::test]
    async fn a_cancelled_command_keeps_its_permit_while_its_thread_runs() {
        let dispatcher = dispatcher();
        let _blocks_the_thread = dispatcher.context.frontend.replica.write();
        for (uri, permits, count) in [
            ("/dump", &dispatcher.listing_permits, LISTINGS_MAX),
            ("/server_stats", &dispatcher.slow_page_permits, SLOW_PAGES_MAX),
        ] {
            assert!(
                status(&dispatcher, "GET", uri, "digest super:secret").now_or_never().is_none()
            );
            assert_eq!(permits.available_permits(), count - 1);
        }
    }
}
