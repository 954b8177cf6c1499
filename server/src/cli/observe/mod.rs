//! `zabra observe`: finds the members of a running ensemble, and follows them as an unlisted observer.
//!
//! | module | content |
//! | --- | --- |
//! | `settings` | *pure*: the observer's zoo.cfg, and its id |
//! | `directory` | the observer's files |
//! | `ports` | whether the members' ports can be reached |

mod directory;
mod ports;
mod settings;

use super::logging::Logging;
use super::run::Run;
use super::tools_tls::ToolsTls;
use super::{Exit, block_on, fail, key_value};
use crate::admin::client::request;
use crate::admin::connection::AdminSecurity;
use crate::engine::{EngineError, forget_recent_snapshots};
use clap::Args;
use directory::Directory;
use settings::Settings;
use std::fs::{self, File};
use std::io::{self, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};
use zk_admin_api::member::MemberReport;
use zk_client::http::Method;
use zk_commands::discovery::{Discovered, discover};
use zk_commands::process::Failure;
use zk_commands::target::{ClientOptions, ConnectString, ObserverRecord};
use zk_commands::text::{count, format_bytes, shell_quoted};
use zk_config::ConfigError;
use zk_protocol::server_list::{HostPort, ServerListError};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// An ensemble with a leader answers within milliseconds.
const ELECTION_PATIENCE: Duration = Duration::from_secs(10);

#[derive(Args)]
pub(super) struct Observe {
    /// The ensemble's connect string. The tools write through these members.
    #[arg(value_name = "HOST:PORT,...", value_parser = ConnectString::parse)]
    servers: ConnectString,
    /// The observer's directory. It gets a copy of all data, regardless of ACLs.
    #[arg(long, value_name = "DIR", default_value = "zabra-observer")]
    data_dir: PathBuf,
    /// Where to archive: s3://BUCKET/PATH, gs://, az:// or file://. Default: `archive` in the directory.
    #[arg(long, value_name = "URL")]
    archive: Option<String>,
    /// A member's zoo.cfg, from which to take the server.N lines, and TLS and logins between members.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Set a key of the observer's zoo.cfg. Can be repeated.
    #[arg(short = 'D', value_name = "KEY=VALUE", value_parser = key_value)]
    define: Vec<(String, String)>,
    /// The port on 127.0.0.1 at which the tools reach the observer.
    #[arg(long, value_name = "PORT", default_value_t = 8181)]
    admin_port: u16,
    /// Serve metrics for Prometheus on this port, at all addresses.
    #[arg(long, value_name = "PORT")]
    metrics_port: Option<u16>,
    /// Check the members and their ports, show the cost, and do not join.
    #[arg(long)]
    dry_run: bool,
    /// Skip the pause that follows several snapshots, because you have removed their cause.
    #[arg(long)]
    now: bool,
    #[command(flatten)]
    client: ClientOptions<ToolsTls>,
    #[command(flatten)]
    logging: Logging,
}

#[derive(Debug, thiserror::Error)]
enum ObserveError {
    #[error("{}", .0.message)]
    Discovery(Failure),
    #[error(
        "the members do not report their addresses{0}. Pass a member's zoo.cfg, or a file with its server.N lines, \
         with --config FILE"
    )]
    NoMembers(String),
    #[error("can't read {}: {problem}. Restore that file, or delete it to go on without it", path.display())]
    Unreadable { path: PathBuf, problem: String },
    #[error("the list of members is invalid: {0}")]
    InvalidMembers(#[from] ServerListError),
    #[error(
        "server.{0} has the host 0.0.0.0, which is valid only on its own machine. Name it with \
         -D server.{0}=HOST:{1}"
    )]
    Wildcard(i64, String),
    #[error(
        "can't reach a majority of the voters:\n  {}\nOpen these ports for this machine. If the members have other \
         addresses from here, pass those as server.N lines with --config FILE",
        .0.join("\n  ")
    )]
    Unreachable(Vec<String>),
    #[error("can't listen on port {0}: {1}; choose another one with --admin-port")]
    AdminPort(u16, io::Error),
    #[error("can't {action} {}: {source}", path.display())]
    Io { action: &'static str, path: PathBuf, source: io::Error },
    #[error("{} {problem}; choose another directory with --data-dir", dir.display())]
    Directory { dir: PathBuf, problem: &'static str },
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Engine(#[from] EngineError),
}

impl ObserveError {
    fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| ObserveError::Io { action, path, source }
    }

    fn exit(&self) -> Exit {
        match self {
            ObserveError::Discovery(failure) => failure.exit,
            ObserveError::Unreachable(_) => Exit::Unavailable,
            ObserveError::Io { source, .. } => source.into(),
            ObserveError::AdminPort(..)
            | ObserveError::Engine(_)
            | ObserveError::Unreadable { .. } => Exit::Failed,
            _ => Exit::Usage,
        }
    }
}

type Outcome<T = ()> = Result<T, ObserveError>;

impl Observe {
    pub(super) fn execute(self) -> ExitCode {
        let prepared =
            if self.dry_run { self.survey().map(|_| None) } else { self.prepare().map(Some) };
        let (directory, _lock) = match prepared {
            Ok(Some(prepared)) => prepared,
            Ok(None) => return ExitCode::SUCCESS,
            Err(error) => return fail(error.exit(), error),
        };

        let (admin, introduction) =
            (HostPort::new(ObserverRecord::HOST, self.admin_port), self.introduction());
        std::thread::spawn(move || block_on(announce(&admin, &introduction)));
        let config = Some(directory.config_file());
        let (define, root_users) = Default::default();
        Run { config, define, exit_with_stdin: false, root_users, logging: self.logging }.execute()
    }

    /// Surveys the ensemble and writes the observer's files. The directory stays locked until the
    /// returned file is closed.
    fn prepare(&self) -> Outcome<(Directory, File)> {
        let directory = Directory::new(&self.data_dir)?;
        let surveyed = match (self.survey(), directory.last_discovered()?) {
            // Its tools may be needed most while the ensemble is down.
            (Err(error), Some(found)) if error.exit() == Exit::Unavailable => {
                print(&format!("{error}\nThe observer starts with the members that it knows."));
                (self.settings(&found)?, None)
            }
            (surveyed, _) => surveyed?,
        };
        let (settings, release) = surveyed;

        let lock = directory.lock()?;
        TcpListener::bind((ObserverRecord::HOST, self.admin_port))
            .map_err(|error| ObserveError::AdminPort(self.admin_port, error))?;
        directory.write(settings, self, release)?;
        if self.now {
            forget_recent_snapshots(&directory.data_dir())?;
        }
        Ok((directory, lock))
    }

    /// Asks the members, checks their ports, and prints the result. Also returns their release.
    fn survey(&self) -> Outcome<(Settings, Option<String>)> {
        let mut found =
            discover(self.servers.clone(), &self.client).map_err(ObserveError::Discovery)?;
        let settings = self.settings(&found)?;
        let problems = ports::check(&settings.ensemble)?;

        found.releases.sort();
        found.releases.dedup();
        let release = (!found.releases.is_empty()).then(|| found.releases.join(" and "));
        print(&describe(&settings, &found, release.as_deref(), &problems));
        Ok((settings, release))
    }

    fn settings(&self, found: &Discovered) -> Outcome<Settings> {
        let member_file = match &self.config {
            Some(file) => fs::read(file).map_err(ObserveError::io("read", file))?,
            None => Vec::new(),
        };
        Settings::new(found, &member_file, &self.define)
    }

    fn introduction(&self) -> String {
        let program = std::env::args().next().unwrap_or_default();
        let observer = format!("--observer {}", shell_quoted(&self.data_dir.to_string_lossy()));
        let login: String =
            self.client.selection().iter().map(|word| format!(" {}", shell_quoted(word))).collect();
        format!(
            "\nThe observer has the ensemble's data, and follows its leader. Use another terminal now.

See whether its tree agrees with the leader's:
  {program} doctor {observer}
See what has changed, and how to undo it:
  {program} history {observer}{login} /PATH
See the members, the nodes and their history in a browser:
  {program} ui {observer}{login}

Press Ctrl+C to stop. The ensemble needs no cleanup."
        )
    }
}

/// What was found, and what joining costs.
fn describe(
    settings: &Settings,
    found: &Discovered,
    release: Option<&str>,
    problems: &[String],
) -> String {
    let voters = count(settings.ensemble.voters().count(), "voter");
    let mut text =
        format!("The ensemble has {voters}, and runs release {}:\n", release.unwrap_or("unknown"));
    for voter in settings.ensemble.voters() {
        let address = voter.address();
        text += &format!("  server.{}  {}:{}\n", voter.id, address.quorum(), address.election_port);
    }
    for problem in problems {
        text +=
            &format!("Warning: {problem}. The observer can't follow this member if it leads.\n");
    }
    if release.is_some_and(|release| release.starts_with("3.4.") || release.starts_with("3.5.")) {
        text +=
            "This release sends no digests. `doctor --compare` compares the trees by reading.\n";
    }

    let size = match (found.nodes, found.data_bytes) {
        (Some(nodes), Some(bytes)) => {
            format!(" ({nodes} nodes, {} of paths and data)", format_bytes(bytes))
        }
        (Some(nodes), None) => format!(" ({nodes} nodes)"),
        _ => String::new(),
    };
    text + &format!(
        "The leader sends a new observer its tree once{size}, and then each\ntransaction. It never waits for \
         the observer, which has no vote."
    )
}

/// Prints the introduction once the observer is in sync, and a hint if it finds no leader.
async fn announce(admin: &HostPort, introduction: &str) {
    let mut hint_at = Some(Instant::now() + ELECTION_PATIENCE);
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let page = request(&AdminSecurity::default(), admin, Method::GET, "/member").await;
        let Some(report) =
            page.ok().and_then(|page| serde_json::from_str::<MemberReport>(&page.body).ok())
        else {
            continue;
        };
        if report.serving {
            return print(introduction);
        }
        let is_stuck = report.leader_id.is_none() && report.fault.is_none();
        if is_stuck && hint_at.take_if(|at| *at <= Instant::now()).is_some() {
            print(
                "\nNo member has named a leader yet. If the members use TLS or logins between them, the observer \
                 needs the same:\npass a member's zoo.cfg with --config, and its JAAS file with \
                 -D java.security.auth.login.config=FILE.\nOtherwise, Zabra's members need this \
                 machine's address in quorum.allowedAddresses.",
            );
        }
    }
}

/// Unlike `println!`, does not panic if standard output is closed.
fn print(text: &str) {
    let _closed = writeln!(io::stdout(), "{text}");
}
