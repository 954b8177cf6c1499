//! Runs Cargo, and shows the progress of its builds.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::Result;
use local_cluster::command;
use local_cluster::progress::Step;
use local_cluster::project::Project;

/// The last units of a build are the large ones: this workspace's own crates.
const LARGE_UNITS: usize = 8;
/// One of them takes as long as this many other units.
const LARGE_UNIT_WEIGHT: usize = 25;
/// Cargo counts the units that need no compiling within this time.
const FRESH_WITHIN: Duration = Duration::from_secs(2);

/// Cargo in this repository.
pub(crate) fn command(project: &Project, arguments: &[&str]) -> Command {
    let mut cargo = command::cargo();
    cargo.args(arguments).current_dir(&project.root).env("CARGO_TARGET_DIR", &project.target);
    cargo
}

/// Runs a command that compiles, and shows its progress and the time left.
pub(crate) fn build(cargo: &mut Command, log: &Path, step: &Step) -> Result<()> {
    cargo.envs([
        ("CARGO_TERM_PROGRESS_WHEN", "always"),
        ("CARGO_TERM_PROGRESS_WIDTH", "80"),
        ("CARGO_TERM_COLOR", "never"),
    ]);
    let (mut first_at, mut fresh) = (None, 0);
    command::run_observed(cargo, log, |line| {
        let Some((done, total)) = parse_progress(line) else {
            return;
        };
        if first_at.get_or_insert_with(Instant::now).elapsed() < FRESH_WITHIN {
            fresh = done;
        }
        // If only large units are left, their number says nothing about the time.
        let known_work = if 2 * fresh < total { work(done, total) } else { 0 };
        step.estimate(&format!("{done} of {total} crates"), known_work, work(total, total));
    })
}

/// The amount of work in the first `done` units of a build.
fn work(done: usize, total: usize) -> usize {
    done + (done + LARGE_UNITS).saturating_sub(total) * LARGE_UNIT_WEIGHT
}

/// The two numbers in Cargo's progress bar.
fn parse_progress(line: &str) -> Option<(usize, usize)> {
    let (_, counts) = line.split_once("Building [")?.1.split_once("] ")?;
    let (done, total) = counts.split([':', ' ']).next()?.split_once('/')?;
    Some((done.parse().ok()?, total.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_progress_bar_has_counts() {
        let bar = "    Building [=======>     ] 120/412: syn, ring(build)   \r";
        assert_eq!(parse_progress(bar), Some((120, 412)));
        assert_eq!(parse_progress("   Compiling syn v2.0.1\n"), None);
    }
}
