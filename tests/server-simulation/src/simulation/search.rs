//! Runs many seeds, each in a process of its own.

use super::run::Summary;
use clap::Args;
use harness::{Context as _, Outcome};
use parking_lot::Mutex;
use std::io::{self, IsTerminal};
use std::num::NonZero;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

/// A search that is too slow for these takes longer.
const SEEDS_MIN: u64 = 8;

#[derive(Args)]
pub(super) struct Search {
    /// Start new seeds for this long.
    #[arg(long, default_value_t = 120, conflicts_with = "seed")]
    seconds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 0, conflicts_with = "seed")]
    first: u64,
    /// Seeds that run at the same time [default: the number of processors].
    #[arg(long, conflicts_with = "seed")]
    jobs: Option<NonZero<usize>>,
    /// Continue after a seed has failed.
    #[arg(long, conflicts_with = "seed")]
    keep_going: bool,
}

/// What a seed gives.
#[derive(Clone, Copy)]
pub(super) enum Kind<'a> {
    Faults { checker: Option<&'a Path> },
    Days,
}

#[derive(Default)]
struct Progress {
    started: u64,
    passed: u64,
    failed: Vec<u64>,
    total: Summary,
}

impl Search {
    pub(super) fn run(&self, kind: Kind<'_>) -> Outcome {
        let end = Instant::now() + Duration::from_secs(self.seconds);
        let jobs = self.jobs.or(thread::available_parallelism().ok()).map_or(1, NonZero::get);
        let progress = Mutex::default();
        thread::scope(|scope| {
            for _ in 0..jobs {
                scope.spawn(|| self.run_seeds(end, kind, &progress));
            }
        });
        let Progress { started, passed, failed, total } = progress.into_inner();
        let Summary { seconds, operations, coverage, .. } = total;
        let hours = seconds as f64 / 3_600.0;
        print!(
            "{passed} of {started} seeds from {} on passed, with {hours:.1} simulated hours",
            self.first
        );
        let missing = match kind {
            Kind::Faults { .. } => {
                println!(" and {operations} operations\n\n{coverage}");
                coverage.missing(passed)
            }
            Kind::Days => {
                println!();
                Vec::new()
            }
        };
        if !failed.is_empty() {
            return Err(format!("these seeds failed: {failed:?}"));
        }
        if !missing.is_empty() {
            return Err(format!("these never occurred in {passed} seeds: {}", missing.join(", ")));
        }
        Ok(())
    }

    fn run_seeds(&self, end: Instant, kind: Kind<'_>, progress: &Mutex<Progress>) {
        let mut known = progress.lock();
        while (Instant::now() < end || known.started < SEEDS_MIN)
            && (self.keep_going || known.failed.is_empty())
        {
            let seed = self.first + known.started;
            known.started += 1;
            drop(known);
            let outcome = run_process(seed, kind);
            known = progress.lock();
            match outcome {
                Ok(summary) => {
                    known.passed += 1;
                    known.total.add(summary);
                }
                Err(error) => {
                    println!("seed {seed} failed: {error}");
                    let days = if matches!(kind, Kind::Days) { " --days" } else { "" };
                    println!("its timeline: cargo xtask simulate{days} --seed {seed}\n");
                    known.failed.push(seed);
                }
            }
            if io::stderr().is_terminal() {
                let left = end.saturating_duration_since(Instant::now()).as_secs();
                eprint!("{} seeds passed, {left} s left\x1b[K\r", known.passed);
            }
        }
    }
}

fn run_process(seed: u64, kind: Kind<'_>) -> Outcome<Summary> {
    let mut command = Command::new(std::env::current_exe().context("find this program")?);
    command.args(["--log-level=error", "--seed", &seed.to_string()]);
    match kind {
        Kind::Faults { checker: Some(checker) } => command.arg("--checker").arg(checker),
        Kind::Faults { checker: None } => &mut command,
        Kind::Days => command.arg("--days"),
    };
    let output = command.output().context("start this program")?;
    if !output.status.success() {
        return Err(format!(
            "{}\n{}",
            output.status,
            String::from_utf8_lossy(&output.stderr).trim()
        ));
    }
    let printed = String::from_utf8_lossy(&output.stdout);
    serde_json::from_str(printed.lines().last().unwrap_or_default()).context("read the summary")
}
