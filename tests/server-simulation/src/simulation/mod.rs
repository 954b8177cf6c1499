//! The program. Reading order: a seed's [`plan`] describes an [`ensemble`], which [`run`] starts
//! with its [`clients`], and in which the [`nemesis`] injects faults and [`damage`]. The [`checks`]
//! follow, and the [`timeline`] tells what happened. [`search`] does all that for many seeds.

mod checks;
mod clients;
mod damage;
mod ensemble;
mod nemesis;
mod plan;
mod run;
mod search;
mod timeline;

use clap::Parser;
use harness::{Context as _, Outcome};
use histories::checks::linearizability;
use plan::Plan;
use run::Summary;
use std::path::PathBuf;
use std::process::ExitCode;
use tracing::Level;

/// Runs ensembles on simulated machines. `cargo xtask simulate` builds and starts this program.
#[derive(Parser)]
struct Arguments {
    /// Run this seed, and print its timeline.
    #[arg(long)]
    seed: Option<u64>,
    /// The most detailed lines of the members' logs that the timeline has: warn, info or debug.
    #[arg(long, default_value = "info", requires = "seed")]
    log_level: Level,
    /// The built `tests/histories/checker`. Without it, only zxids show the order of writes.
    #[arg(long)]
    checker: Option<PathBuf>,
    #[command(flatten)]
    search: search::Search,
}

pub(crate) fn main() -> ExitCode {
    let arguments = Arguments::parse();
    let outcome = match arguments.seed {
        Some(seed) => run_seed(seed, &arguments),
        None => arguments.search.run(arguments.checker.as_deref()),
    };
    outcome
        .inspect_err(|error| eprintln!("{error}"))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

/// Prints the timeline, and then the [`Summary`] as a line of JSON.
fn run_seed(seed: u64, arguments: &Arguments) -> Outcome {
    let plan = Plan::new(seed);
    println!("{plan}");
    timeline::start(arguments.log_level);
    let run = simulated_linux::run(seed, move || run::run(&plan));
    timeline::print();
    let run = run?;
    let (history, summary) = run.result?;
    if let Some(checker) = &arguments.checker {
        let dir = harness::scratch().context("create a directory")?;
        let checked = linearizability::check(checker, &history, &dir.path().join("history.json"))?;
        checked
            .map_err(|report| format!("{report}; the history is in {}", dir.keep().display()))?;
    }
    let summary = Summary { seconds: run.duration.as_secs(), digest: run.digest, ..summary };
    println!("{}", serde_json::to_string(&summary).context("print the summary")?);
    Ok(())
}
