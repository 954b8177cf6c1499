//! The command line: one file for each command.

mod accept_loss;
mod archive;
mod compare;
mod compare_logs;
mod container;
mod dev;
mod disk;
mod doctor;
mod init;
mod leave;
mod logging;
mod manuals;
mod memory;
mod open_files;
mod purge;
mod ready;
mod run;
mod shell;
mod snapshot;
mod target;
mod text;
mod top;
mod trim;
mod txnlog;
mod undo;

use crate::admin::connection::AdminSecurity;
use clap::{Parser, Subcommand};
use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use zk_config::{PeerTlsConfig, ServerConfig};
use zk_metrics::log_writer;
use zk_protocol::moment::{InvalidMoment, Moment};
use zk_protocol::server_list::HostPort;
use zk_tls::{PeerTls, TlsError};

/// The exit code of a command that failed.
pub(crate) const FAILED: u8 = 1;
/// The exit code for an invalid configuration or command line.
pub(crate) const USAGE: u8 = 2;
/// The name under which kubectl finds the program for `kubectl zk`.
const PLUGIN: &str = "kubectl-zk";
/// The name under which kubectl finds the program that completes `kubectl zk`.
const PLUGIN_COMPLETION: &str = "kubectl_complete-zk";

/// A ZooKeeper server with the protocols and disk formats of Apache ZooKeeper 3.9.
#[derive(Parser)]
#[command(name = "zookeeper-server", version = crate::admin::VERSION)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

/// Inspect a ZooKeeperCluster. Finds its members, forwards their ports and logs in by running kubectl.
#[derive(Parser)]
#[command(name = PLUGIN, bin_name = "kubectl zk", version = crate::admin::VERSION)]
struct Plugin {
    #[command(subcommand)]
    tool: Tool,
}

/// The commands that the program has under both of its names.
#[derive(Subcommand)]
enum Tool {
    /// Examine an ensemble, a manifest or a data directory, and say what is wrong and what to do.
    ///
    /// Exits with 0 if it finds nothing, 1 for errors, 3 for warnings only, and 2 if it can't start.
    Doctor(Box<doctor::Doctor>),
    /// Read and change nodes, with the commands of zkCli.sh and more.
    ///
    /// Without a command, reads commands from the terminal or from standard input.
    Shell(Box<shell::Shell>),
    /// Show the members of an ensemble, and the clients and paths that cause its load.
    Top(Box<top::Top>),
    /// List who changed a node, when, and from what to what. Needs the superuser.
    History(Box<undo::History>),
    /// Return a subtree to an earlier moment, while clients continue. Needs the superuser.
    ///
    /// Shows what was added, changed and deleted since then, and asks before it changes anything.
    Restore(Box<undo::Restore>),
    /// Print a script that completes this program's commands and options.
    Completions {
        /// The shell that will load the script.
        shell: clap_complete::Shell,
    },
    /// Write a man page for each command.
    Man {
        /// The directory for the pages, such as ~/.local/share/man/man1.
        dir: PathBuf,
    },
}

impl Tool {
    fn execute(self) -> ExitCode {
        match self {
            Tool::Doctor(doctor) => doctor.execute(),
            Tool::Shell(shell) => shell.execute(),
            Tool::Completions { shell } => manuals::print_completions(shell),
            Tool::Man { dir } => manuals::write_man_pages(&dir),
            Tool::History(history) => history.execute(),
            Tool::Restore(restore) => restore.execute(),
            Tool::Top(top) => top.execute(),
        }
    }
}

#[derive(Subcommand)]
enum Command {
    /// Run three members on this machine, to develop an application or to try the tools.
    ///
    /// The members listen only on 127.0.0.1, and stop with this command. While they run, shell, top,
    /// history, restore and doctor use them by default, as the superuser.
    Dev(dev::Dev),
    /// Run a server in the foreground.
    Run(run::Run),
    /// Run a server as the main process of a container.
    ///
    /// Uses the container's zoo.cfg, or creates one from the official image's ZOO_* variables. If
    /// started as root, changes the owner of the data directories to user 10001 and continues as
    /// that user.
    Container(container::Container),
    /// Check whether this server is serving clients. Usable as a container's health check.
    Ready(ready::Ready),
    /// Prepare a member's data directories before the first start.
    Init(init::Init),
    /// Wait until this member can stop without its ensemble losing the quorum.
    Leave(leave::Leave),
    /// Accept the loss of damaged transactions, so that a server can use the rest of its data.
    AcceptLoss(accept_loss::AcceptLoss),
    /// List, verify, restore or create an archive of snapshots and transactions.
    #[command(subcommand)]
    Archive(archive::ArchiveCommand),
    /// Print all keys of zoo.cfg with their values, defaults and meaning, as Markdown.
    Keys,
    /// Print all metrics with their types and meaning, as Markdown.
    MetricNames,
    /// Delete old snapshots, and the transaction logs that only they need.
    Purge(purge::Purge),
    /// Print, verify or compare snapshots.
    #[command(subcommand)]
    Snapshot(snapshot::Snapshot),
    /// Print, verify, compare or trim transaction logs.
    #[command(subcommand)]
    Txnlog(txnlog::TxnLog),
    #[command(flatten)]
    Tool(Box<Tool>),
}

/// Runs the command line of this process.
#[must_use]
pub fn main() -> ExitCode {
    if is_called(PLUGIN_COMPLETION) {
        return manuals::complete_for_kubectl();
    }
    let arguments = shell::with_long_options(std::env::args_os());
    if is_plugin() {
        return Plugin::parse_from(arguments).tool.execute();
    }
    let Cli { command } = Cli::parse_from(arguments);
    match command {
        Command::Dev(dev) => dev.execute(),
        Command::Run(run) => run.execute(),
        Command::Container(container) => container.execute(),
        Command::Ready(ready) => ready.execute(),
        Command::Init(init) => init.execute(),
        Command::Leave(leave) => leave.execute(),
        Command::AcceptLoss(accept) => accept.execute(),
        Command::Archive(archive) => archive.execute(),
        Command::Keys => {
            print!("{}", zk_config::reference());
            ExitCode::SUCCESS
        }
        Command::MetricNames => {
            print!("{}", zk_metrics::reference());
            ExitCode::SUCCESS
        }
        Command::Purge(purge) => purge.execute(),
        Command::Snapshot(snapshot) => snapshot.execute(),
        Command::Txnlog(txnlog) => txnlog.execute(),
        Command::Tool(tool) => tool.execute(),
    }
}

fn is_called(name: &str) -> bool {
    let program = std::env::args_os().next().unwrap_or_default();
    Path::new(&program).ends_with(name)
}

fn is_plugin() -> bool {
    is_called(PLUGIN) || is_called(PLUGIN_COMPLETION)
}

/// Prints the error as one line on standard error, and returns the exit code.
fn fail(code: u8, error: impl Display) -> ExitCode {
    let name = if is_plugin() { "kubectl zk" } else { "zookeeper-server" };
    let _closed = log_writer::Lines.write_all(format!("{name}: {error}\n").as_bytes());
    ExitCode::from(code)
}

/// Runs a future on the current thread.
fn block_on<T>(future: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().build()?.block_on(future)
}

/// The directory for this user's state.
fn state_dir() -> io::Result<PathBuf> {
    let state = std::env::var_os("XDG_STATE_HOME").map(PathBuf::from);
    let state = state.filter(|dir| dir.is_absolute());
    let state = state.or_else(|| Some(std::env::home_dir()?.join(".local/state")));
    let state = state.ok_or_else(|| io::Error::other("HOME is not set"))?;
    Ok(state.join("zookeeper-server"))
}

fn create_state_dir() -> io::Result<PathBuf> {
    let dir = state_dir()?;
    fs::create_dir_all(&dir).map(|()| dir)
}

/// Opens a file to read and write. Only this user can read a new file.
fn open_private(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    options.read(true).write(true).create(true).truncate(false);
    options.mode(0o600).open(path)
}

/// The address of this host's own AdminServer, and how to connect to it.
fn own_admin_server(config: &ServerConfig) -> Result<(HostPort, AdminSecurity), TlsError> {
    let admin = &config.admin;
    let tls = PeerTlsConfig {
        // Certificates need not name this address, which may be 127.0.0.1.
        verify_hosts: false,
        ..config.peer_tls.clone()
    };
    let tls = admin.uses_tls().then(|| PeerTls::new(&tls)).transpose()?;
    let security = AdminSecurity::new(admin, tls.map(Arc::new));
    let host = match admin.address.as_str() {
        "0.0.0.0" => "127.0.0.1",
        "::" => "::1",
        host => host,
    };
    Ok((HostPort::new(host, admin.port), security))
}

fn moment(text: &str) -> Result<Moment, InvalidMoment> {
    Moment::parse(text, zk_os::now())
}

/// Parses the `key=value` of a `-D` option.
fn key_value(text: &str) -> Result<(String, String), String> {
    text.split_once('=')
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .ok_or_else(|| format!("`{text}` is not key=value"))
}
