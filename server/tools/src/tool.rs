//! The list of the tools.

use clap::{Command, Subcommand};
use std::path::PathBuf;
use std::process::ExitCode;
use zk_commands::doctor::{DataDirectory, Doctor};
use zk_commands::manuals;
use zk_commands::process::Failure;
use zk_commands::session_key::ChangeSessionKey;
use zk_commands::shell::Shell;
use zk_commands::target::Location;
use zk_commands::top::Top;
use zk_commands::undo::{GetCommand, HistoryCommand, RestoreCommand};
use zk_console::Ui;

/// The commands of both programs. `L` has the options that select the ensemble, and `D` those that
/// select a data directory for `doctor`.
#[derive(Subcommand)]
pub enum Tool<L: Location, D: DataDirectory> {
    /// Show ensembles, their nodes, history and clients in a browser. Only reads.
    ///
    /// Serves the pages on this machine, with your own rights, until you press Ctrl+C.
    Ui(Box<Ui<L>>),
    /// Examine an ensemble or its files, and say what is wrong and what to do.
    ///
    /// Exits with 0 if it finds nothing, 1 for errors, and 3 for warnings only.
    Doctor(Box<Doctor<L, D>>),
    /// Read and change nodes, with the commands of zkCli.sh and more.
    ///
    /// Without a command, reads commands from the terminal or from standard input.
    Shell(Box<Shell<L>>),
    /// Show the clients and paths that cause the load, and how to limit a client that floods.
    Top(Box<Top<L>>),
    /// List who changed a subtree and when, and how to undo likely accidents. Needs the superuser.
    ///
    /// A client is LOGIN@ADDRESS. Behind these tools it is `USER as LOGIN`, with the Kubernetes or Unix user.
    History(Box<HistoryCommand<L>>),
    /// Return a subtree to an earlier moment, while clients continue. Needs the superuser.
    ///
    /// Lists what it will create, change and delete, and asks before it changes anything.
    Restore(Box<RestoreCommand<L>>),
    /// Print a node's data at an earlier moment. Needs the superuser.
    Get(Box<GetCommand<L>>),
    /// Replace the key of the sessions' passwords, which is in every backup. Needs the superuser.
    ///
    /// All clients reconnect once, and keep their sessions.
    ChangeSessionKey(Box<ChangeSessionKey<L>>),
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

impl<L: Location, D: DataDirectory> Tool<L, D> {
    /// Runs the tool. `program` defines all commands of the program, for its completions and man pages.
    ///
    /// # Errors
    /// The caller prints the failure.
    pub fn execute(self, program: fn() -> Command) -> Result<ExitCode, Failure> {
        match self {
            Tool::Ui(ui) => ui.execute()?,
            Tool::Doctor(doctor) => return doctor.execute(),
            Tool::Shell(shell) => shell.execute()?,
            Tool::Top(top) => return top.execute(),
            Tool::History(history) => history.execute()?,
            Tool::Restore(restore) => restore.execute()?,
            Tool::Get(get) => get.execute()?,
            Tool::ChangeSessionKey(change) => change.execute()?,
            Tool::Completions { shell } => manuals::print_completions(program(), shell)?,
            Tool::Man { dir } => manuals::write_man_pages(program(), &dir)?,
        }
        Ok(ExitCode::SUCCESS)
    }
}
