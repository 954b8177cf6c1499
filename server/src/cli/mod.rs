//! The command line: one file for each of the server's own commands. The tools for a running
//! ensemble are in `zk_tools`.

mod accept_loss;
mod archive;
mod compare;
mod compare_logs;
mod container;
mod dev;
mod disk;
mod doctor;
mod first_data;
mod init;
mod installation;
mod leave;
mod line_limit;
mod logging;
mod observe;
mod open_files;
mod owner;
mod private_dir;
mod purge;
mod ready;
mod restore_record;
mod run;
mod shared_memory;
mod snapshot;
mod tools_tls;
mod trim;
mod txnlog;

use crate::admin::connection::AdminSecurity;
use clap::{Parser, Subcommand};
use std::fmt::Display;
use std::io::Write;
use std::process::ExitCode;
use std::sync::Arc;
use zk_commands::command_line;
use zk_commands::process::{Exit, Failure, block_on};
use zk_commands::target::AddressOptions;
use zk_config::{PeerTlsConfig, ServerConfig};
use zk_metrics::log_writer;
use zk_protocol::server_list::HostPort;
use zk_tls::{PeerTls, TlsError};
use zk_tools::Tool;

/// Zabra, a server that is compatible with Apache ZooKeeper 3.9.
#[derive(Parser)]
#[command(name = "zabra", version = crate::admin::VERSION)]
struct Cli {
    #[command(subcommand)]
    command: Command,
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
    /// Follow a running ensemble without a vote, for backups, undo and evidence.
    ///
    /// The members may run Apache's server, and need no change or restart. The observer writes nothing to the
    /// ensemble, and serves no clients. doctor, history, get and restore use it with --observer.
    Observe(Box<observe::Observe>),
    /// Run a server as the main process of a container.
    ///
    /// Uses the container's zoo.cfg, or creates one from the variables of the official image, Bitnami's
    /// or Confluent's. If started as root, gives the data directories to another user, and continues
    /// as that user.
    Container(container::Container),
    /// Check whether this server is serving clients. Usable as a container's health check.
    Ready(ready::Ready),
    /// Prepare a member's data directories before the first start.
    Init(init::Init),
    /// Wait until this member can stop without its ensemble losing the quorum.
    Leave(leave::Leave),
    /// Accept the loss of transactions, so that a server votes with a damaged or empty disk.
    AcceptLoss(accept_loss::AcceptLoss),
    /// List, verify, drill, restore or create an archive of snapshots and transactions.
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
    Tool(
        Box<
            Tool<
                AddressOptions<tools_tls::ToolsTls, installation::Installation>,
                doctor::DirectoryOptions,
            >,
        >,
    ),
}

/// Runs the command line of this process.
pub fn main() -> ExitCode {
    let Cli { command } = command_line::parse();
    if let Command::Archive(_) | Command::Snapshot(_) | Command::Txnlog(_) | Command::Tool(_) =
        command
    {
        shared_memory::stop_before_the_limit();
    }

    match command {
        Command::Dev(dev) => dev.execute(),
        Command::Run(run) => run.with_inherited_settings().execute(),
        Command::Observe(observe) => observe.execute(),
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
        Command::Tool(tool) => tool
            .execute(command_line::definition::<Cli>)
            .unwrap_or_else(|failure| fail(failure.exit, failure.message)),
    }
}

/// Denies other users all access to the files and directories that this process creates from now on. A
/// command must not call it before it changes to the user who needs them.
fn create_private_files() {
    use rustix::fs::Mode;
    rustix::process::umask(rustix::process::umask(Mode::RWXO) | Mode::RWXO);
}

/// Prints the error as one line on standard error, and returns the exit code.
fn fail(exit: Exit, error: impl Display) -> ExitCode {
    let line = Failure { exit, message: error.to_string() }.line("zabra");
    let _closed = log_writer::Lines.write_all(line.as_bytes());
    exit.into()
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
    Ok((own_address(&admin.address, admin.port), security))
}

/// Where this host reaches a port that it has bound.
fn own_address(bound: &str, port: u16) -> HostPort {
    let host = match bound {
        "0.0.0.0" => "127.0.0.1",
        "::" => "::1",
        host => host,
    };
    HostPort::new(host, port)
}

/// Parses the `key=value` of a `-D` option.
fn key_value(text: &str) -> Result<(String, String), String> {
    text.split_once('=')
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .ok_or_else(|| format!("`{text}` is not key=value"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_command_has_examples_that_parse() {
        zk_commands::command_line::assert_examples_parse::<super::Cli>("zabra ");
    }
}
