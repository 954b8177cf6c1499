//! `shell`: runs one command, the lines of standard input, or a person's input.

mod acl;
mod commands;
mod editor;
mod events;
mod print;
mod quota;
mod subtree;
mod syntax;
mod transfer;

use crate::arguments::Printing;
use crate::command_line::{definition, parse_words, usage_message};
use crate::process::{Exit, Failure};
use crate::target::{ConnectString, Location, Target, TargetError, TargetOptions};
use crate::terminal::{can_ask, confirm, is_yes};
use crate::text::{explain, printable};
use clap::Args;
use commands::Executor;
use editor::{Completion, Editor, add_to_history, new_editor};
use encoding_rs_io::DecodeReaderBytesBuilder;
use events::Events;
use futures::FutureExt;
use print::{Printer, Printout};
use rustyline::error::ReadlineError;
use serde_json::json;
use std::io::{self, IsTerminal};
use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use syntax::{Command, Line, OpenQuote, is_private, split};
use tokio::runtime::{Builder, Handle};
use zk_client::{RequestError, Session, SessionOptions};

/// The options of `shell`.
#[derive(Args)]
pub struct Shell<L: Location> {
    #[command(flatten)]
    target: TargetOptions<L>,
    /// Also accept a server that has no quorum and serves only reads.
    #[arg(short = 'r', long)]
    allow_read_only: bool,
    #[command(flatten)]
    printing: Printing,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, thiserror::Error)]
enum ShellError {
    #[error(transparent)]
    Target(#[from] TargetError),
    #[error("{}", explain(.0))]
    Request(#[from] RequestError),
    #[error("{}", usage_message(.0))]
    Syntax(#[from] clap::Error),
    #[error("{0}; the line is not shown, because it may contain a password")]
    PrivateSyntax(clap::error::ErrorKind),
    #[error(transparent)]
    Quote(#[from] OpenQuote),
    #[error("{}", printable(.1))]
    Refused(Exit, String),
    #[error("{}: {}", .0.display(), printable(.1))]
    File(PathBuf, String),
    #[error("input or output failed: {0}")]
    Io(#[from] io::Error),
    #[error("can't use the terminal: {0}")]
    Terminal(#[from] ReadlineError),
    #[error("interrupted; changes made so far stay")]
    Interrupted,
    #[error("line {0}: {1}")]
    Script(usize, Box<ShellError>),
}

type Outcome<T = ()> = Result<T, ShellError>;

/// Fails with `reason` and the general exit code [`Exit::Failed`].
fn refuse<T>(reason: impl Into<String>) -> Outcome<T> {
    refuse_as(Exit::Failed, reason)
}

fn refuse_as<T>(exit: Exit, reason: impl Into<String>) -> Outcome<T> {
    Err(ShellError::Refused(exit, reason.into()))
}

fn file_error(file: &Path, error: impl ToString) -> ShellError {
    ShellError::File(file.to_owned(), error.to_string())
}

fn read_file(file: &Path) -> Outcome<Vec<u8>> {
    std::fs::read(file).map_err(|error| file_error(file, error))
}

impl ShellError {
    fn is_closed_pipe(&self) -> bool {
        matches!(self, Self::Io(error) if error.kind() == io::ErrorKind::BrokenPipe)
    }

    fn exit_code(&self) -> Exit {
        match self {
            Self::Syntax(_) | Self::PrivateSyntax(_) | Self::Quote(_) => Exit::Usage,
            Self::Script(_, error) => error.exit_code(),
            Self::Target(error) => error.exit(),
            Self::Request(error) => error.code.into(),
            Self::Refused(exit, _) => *exit,
            _ => Exit::Failed,
        }
    }
}

impl<L: Location> Shell<L> {
    /// Runs the shell.
    pub fn execute(self) -> Result<(), Failure> {
        match self.run() {
            Err(error) if !error.is_closed_pipe() => Err(Failure::new(error.exit_code(), error)),
            _ => Ok(()),
        }
    }

    fn run(self) -> Outcome {
        // The worker keeps the session alive while this thread waits for a key or a full pipe.
        let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let is_one_shot = self.command.is_some();
        let is_interactive = !is_one_shot && io::stdin().is_terminal();
        let mut shell = Interpreter {
            runtime: runtime.handle().clone(),
            syntax: definition::<Line>(),
            target: runtime.block_on(self.target.resolve())?,
            options: SessionOptions {
                allows_read_only: self.allow_read_only,
                replaces_expired: is_interactive,
                ..SessionOptions::default()
            },
            out: Printer { format: self.printing.output, is_one_shot },
            editor: is_interactive.then(new_editor).transpose()?,
            session: None,
            events: None,
            prints_watches: Arc::new(true.into()),
            history: Vec::new(),
            has_quit: false,
        };
        shell.connect(None)?;
        let result = match self.command {
            Some(command) => shell.run_one(command),
            None if is_interactive => shell.run_interactive(),
            None => shell.run_script(),
        };
        shell.close();
        result
    }
}

/// The state of a running shell: its session, its line editor and its history.
struct Interpreter {
    runtime: Handle,
    syntax: clap::Command,
    target: Target,
    options: SessionOptions,
    out: Printer,
    editor: Option<Editor>,
    session: Option<Rc<Session>>,
    /// `None` if a thread prints them.
    events: Option<Events>,
    prints_watches: Arc<AtomicBool>,
    history: Vec<String>,
    has_quit: bool,
}

impl Interpreter {
    /// Runs the command from the command line. If that sets a watch, waits for the watch's events.
    fn run_one(&mut self, command: Command) -> Outcome {
        let mut awaited = command.awaited_events();
        self.execute(Line::Command(command))?;
        while let (1.., Some(events)) = (awaited, &mut self.events) {
            awaited -= usize::from(self.runtime.block_on(events.print_next())?);
        }
        Ok(())
    }

    /// Runs the lines of standard input. Stops at the first failure, because later commands may
    /// depend on it.
    fn run_script(&mut self) -> Outcome {
        let script = BufReader::new(
            DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(io::stdin()),
        );
        for (number, line) in (1..).zip(script.lines()) {
            let result = self.run_line(&line?);
            result.map_err(|error| ShellError::Script(number, error.into()))?;
            if self.has_quit {
                break;
            }
        }
        Ok(())
    }

    /// Runs a person's input until `quit` or Ctrl-D. A failed command only prints its error.
    fn run_interactive(&mut self) -> Outcome {
        eprintln!("Connected. `help` lists the commands, Tab completes them, and Ctrl-D exits.");
        let prompt = match self.target.kubernetes() {
            Some(_) => format!("{}> ", self.target.name()),
            None => "zk> ".to_owned(),
        };
        while let (false, Some(editor)) = (self.has_quit, &mut self.editor) {
            let input = match editor.readline(&prompt) {
                Err(ReadlineError::Interrupted) => continue,
                Err(ReadlineError::Eof) => break,
                input => input?,
            };
            // Pasted text may have several lines.
            if let Err(error) = input.lines().try_for_each(|line| self.run_line(line)) {
                eprint!("{}", Failure::new(error.exit_code(), error).line("error"));
            }
        }
        Ok(())
    }

    /// Parses and runs one line, and prints the events that have arrived. Skips blank lines and
    /// comments. Lines that may contain a password stay out of the history.
    fn run_line(&mut self, text: &str) -> Outcome {
        if self.has_quit || matches!(text.trim_start().chars().next(), None | Some('#')) {
            return Ok(());
        }
        if let (false, Some(editor)) = (is_private(text), &mut self.editor) {
            add_to_history(editor, text);
        }
        let line = match parse_words(&self.syntax, &split(text)?) {
            Err(help) if !help.use_stderr() => return Ok(help.print()?),
            Err(error) if self.editor.is_none() && is_private(text) => {
                return Err(ShellError::PrivateSyntax(error.kind()));
            }
            line => line?,
        };
        // A `redo` in the history could repeat itself.
        if !is_private(text) && !matches!(line, Line::Redo { .. }) {
            self.history.push(text.to_owned());
        }
        self.print_events()?;
        self.execute(line)?;
        self.print_events()
    }

    fn print_events(&mut self) -> Outcome {
        let events = self.events.as_mut();
        events.map_or(Ok(()), |events| self.runtime.block_on(events.print_received()))
    }

    fn execute(&mut self, line: Line) -> Outcome {
        if let Line::Command(Command::Deleteall { node, yes: false, .. }) = &line
            && can_ask()
        {
            let question = self.wait(self.executor()?.deletion_question(&node.path))?;
            if !self.confirm(&question)? {
                return refuse("nothing was deleted");
            }
        }
        match line {
            Line::Command(command) => self.wait(self.executor()?.execute(command))?,
            Line::Addauth { scheme, auth } => self.wait(self.executor()?.add_auth(scheme, auth))?,
            Line::Removewatches(watches) => self.wait(self.executor()?.remove_watches(watches))?,
            Line::Printwatches { on: Some(on) } => self.prints_watches.store(on, Ordering::Relaxed),
            Line::Printwatches { on: None } => {
                let on = self.prints_watches.load(Ordering::Relaxed);
                let text = format!("printwatches is {}", if on { "on" } else { "off" });
                self.out.print(Printout::new(json!({"printwatches": on}), [text]))?;
            }
            Line::Connect { servers } => self.connect(servers)?,
            Line::Close => self.close(),
            Line::History => {
                let lines = self.history.iter().enumerate();
                let lines = lines.map(|(number, line)| format!("{number} - {line}"));
                self.out.print(Printout::new(json!({"history": self.history}), lines))?;
            }
            Line::Redo { number } => match self.history.get(number).cloned() {
                Some(line) => self.run_line(&line)?,
                None => return refuse(format!("the history has no command {number}")),
            },
            Line::Quit => self.has_quit = true,
        }
        Ok(())
    }

    /// Asks a question, and returns whether the answer is yes. Uses the line editor if there is
    /// one, because it has the keys that were typed ahead and handles Ctrl-C.
    fn confirm(&mut self, question: &str) -> io::Result<bool> {
        match &mut self.editor {
            Some(editor) => Ok(editor
                .readline(&format!("{question} [y/N] "))
                .is_ok_and(|answer| is_yes(&answer))),
            None => confirm(question),
        }
    }

    fn executor(&self) -> Outcome<Executor<'_>> {
        match &self.session {
            Some(session) => Ok(Executor { session, target: &self.target, out: self.out }),
            None => refuse("the session is closed; `connect` opens a new one"),
        }
    }

    /// Blocks until `work` is done. In an interactive shell, Ctrl-C cancels `work` instead of
    /// ending the program.
    fn wait<T>(&self, work: impl Future<Output = Outcome<T>>) -> Outcome<T> {
        self.runtime.block_on(async {
            tokio::select! {
                biased;
                Ok(()) = tokio::signal::ctrl_c(), if self.editor.is_some() => Err(ShellError::Interrupted),
                result = work => result,
            }
        })
    }

    /// Opens a new session, at `servers` or else at the same servers. Closes the old session first:
    /// after a failure, commands must not go to the previous servers.
    fn connect(&mut self, servers: Option<ConnectString>) -> Outcome {
        if let Some(servers) = servers {
            let Some(target) = self.target.with_servers(servers) else {
                return refuse("this shell is for one ZooKeeperCluster; start another shell");
            };
            self.target = target;
        }
        self.close();
        let session = self.target.open_session(self.options.clone());
        let session = Rc::new(self.wait(async { Ok(session.await?) })?);
        self.events = session.events().map(|receiver| Events {
            receiver,
            out: self.out,
            prints_watches: Arc::clone(&self.prints_watches),
        });
        if let Some(editor) = &mut self.editor {
            editor.set_helper(Some(Completion {
                session: Rc::downgrade(&session),
                runtime: self.runtime.clone(),
            }));
            if let Ok(terminal) = editor.create_external_printer()
                && let Some(events) = self.events.take()
            {
                events.print_in_background(terminal);
            }
        }
        self.session = Some(session);
        Ok(())
    }

    fn close(&mut self) {
        self.events = None;
        if let Some(session) = self.session.take() {
            // If this is interrupted, the session expires instead.
            drop(self.wait(session.close().map(Ok)));
        }
    }
}
