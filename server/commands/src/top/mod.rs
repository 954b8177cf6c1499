//! `top`: the members of an ensemble and the sources of its load. `poll` reads the AdminServers,
//! `view` derives rates, `tables` formats them, and `live` draws them on a terminal. `advice`
//! proposes limits. `monitor` is for the console, and also reads servers without our AdminServer.

mod advice;
mod live;
mod monitor;
mod poll;
mod tables;
mod view;

pub use advice::{Advice, Step};
pub use monitor::Monitor;
pub use tables::number;
pub use view::{LoadRow, MemberRow, Rates, View};

use crate::arguments::{Output, Printing};
use crate::process::{Exit, Failure, block_on};
use crate::target::{Location, Target, TargetError, TargetOptions};
use crate::text::printable_json;
use clap::{Args, value_parser};
use poll::Poller;
use std::io::{self, IsTerminal as _, Write as _};
use std::process::ExitCode;
use std::time::Duration;
use zk_admin_api::usage::{Measure, Window};

/// Rows of each list in text that is not drawn on a screen.
const PRINTED_ROWS: usize = 10;

/// The options of `top`.
#[derive(Args)]
pub struct Top<L: Location> {
    /// Print one view, measured over one interval, and exit.
    #[arg(long)]
    once: bool,
    /// Seconds between two views.
    #[arg(long, value_name = "SECONDS", default_value_t = 1, value_parser = value_parser!(u64).range(1..=3600))]
    interval: u64,
    /// The period over which the load of clients, users, paths and operations is averaged.
    #[arg(long, value_enum, default_value = "minute")]
    window: Window,
    /// The column by which they are sorted.
    #[arg(long, value_enum, default_value = "requests")]
    sort: Measure,
    #[command(flatten)]
    printing: Printing,
    #[command(flatten)]
    target: TargetOptions<L>,
}

/// What is shown, and how often.
#[derive(Clone, Copy)]
struct Options {
    interval: Duration,
    window: Window,
    sort: Measure,
}

#[derive(Debug, thiserror::Error)]
enum TopError {
    #[error(transparent)]
    Target(#[from] TargetError),
    #[error("no member answers: {1}")]
    NoAnswer(Exit, String),
    #[error("can't print the view: {0}")]
    Output(#[from] io::Error),
}

impl<L: Location> Top<L> {
    /// Runs the command.
    pub fn execute(self) -> Result<ExitCode, Failure> {
        match block_on(self.run()).map_err(|error| Failure::new(Exit::Failed, error))? {
            Err(TopError::Output(error)) if error.kind() == io::ErrorKind::BrokenPipe => {
                Ok(ExitCode::SUCCESS)
            }
            Err(TopError::Target(error)) => Err(error.into()),
            Err(error @ TopError::NoAnswer(exit, _)) => Err(Failure::new(exit, error)),
            result => result.map_err(|error| Failure::new(Exit::Failed, error)),
        }
    }

    async fn run(self) -> Result<ExitCode, TopError> {
        let target = self.target.resolve().await?;
        let options = Options {
            interval: Duration::from_secs(self.interval),
            window: self.window,
            sort: self.sort,
        };
        let output = self.printing.output;
        let is_dumb = std::env::var_os("TERM").is_some_and(|name| name == "dumb");
        let has_screen = io::stdout().is_terminal() && io::stdin().is_terminal() && !is_dumb;
        if has_screen && !self.once && output == Output::Text {
            print_advice(&live::run(&target, options).await?)?;
            Ok(ExitCode::SUCCESS)
        } else {
            print(&target, options, output, self.once).await
        }
    }
}

fn print_advice(view: &View) -> io::Result<()> {
    view.advice.iter().try_for_each(|advice| io::stdout().write_all(advice.text().as_bytes()))
}

/// Prints a view after each interval, for ever. With `once`, ends after the first view, with
/// [`Exit::Partial`] if a member has a problem.
async fn print(
    target: &Target,
    options: Options,
    output: Output,
    once: bool,
) -> Result<ExitCode, TopError> {
    let mut poller = Poller::new(target).await?;
    poller.read_all(options).await;
    poller.require_an_answer()?;
    let mut out = io::stdout();
    loop {
        tokio::time::sleep(options.interval).await;
        poller.read_all(options).await;
        let view = poller.view(options);
        match output {
            Output::Json => {
                let json = serde_json::to_string(&view).map_err(io::Error::from)?;
                write!(out, "{}", printable_json(&json))?;
            }
            Output::Text => {
                for line in tables::lines(&view, options.sort, PRINTED_ROWS, usize::MAX) {
                    writeln!(out, "{}", line.content())?;
                }
                print_advice(&view)?;
            }
        }
        writeln!(out)?;
        if once {
            poller.require_an_answer()?;
            let is_complete = view.members.iter().all(|member| member.problem.is_none());
            return Ok(if is_complete { ExitCode::SUCCESS } else { Exit::Partial.into() });
        }
    }
}
