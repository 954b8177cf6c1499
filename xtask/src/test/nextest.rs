//! One build of all tests, and runs of parts of it with nextest. The short form omits each module `full`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result};
use fs_err as fs;
use local_cluster::command;
use local_cluster::progress::{Progress, Step};
use local_cluster::project::Project;
use serde_json::Value;

use crate::cargo;
use crate::programs::NEXTEST;

/// The files in the build directory from which nextest finds the tests. With them it does not run Cargo, so it does
/// not wait for the builds of other stages.
const BINARIES: &str = "nextest-binaries.json";
const METADATA: &str = "nextest-metadata.json";

/// Builds the programs and all tests.
///
/// Always for the whole workspace: with `--package`, Cargo selects other features of the dependencies, and builds
/// them and the server again.
pub(super) fn build(project: &Project, progress: &Progress, log: &Path, step: &Step) -> Result<()> {
    let mut list = nextest(project, progress, "list")?;
    let tests = ["test", "--workspace", "--locked", "--tests", "--no-run"];
    cargo::build(&mut cargo::command(project, &tests), log, step)?;
    let slow_disk = ["build", "--package=slow-disk", "--locked"];
    command::run_logged(&mut cargo::command(project, &slow_disk), log)?;
    list.args(["--workspace", "--locked", "--list-type=binaries-only"]);
    let binaries = command::output(list.arg("--message-format=json"))?;
    fs::write(project.target.join(BINARIES), binaries)?;
    let metadata = ["metadata", "--format-version=1", "--locked"];
    let metadata = command::output(&mut cargo::command(project, &metadata))?;
    Ok(fs::write(project.target.join(METADATA), metadata)?)
}

/// The command that runs the built tests that a profile and a filterset select.
pub(super) fn command(
    project: &Project,
    progress: &Progress,
    profile: &str,
    filter: &str,
) -> Result<Command> {
    // Most tests wait most of the time.
    let threads = 2 * thread::available_parallelism().map_or(1, usize::from);
    let mut run = nextest(project, progress, "run")?;
    run.args(["--profile", profile, "--filterset", filter, "--color=never"])
        .arg(format!("--test-threads={threads}"))
        .arg("--binaries-metadata")
        .arg(project.target.join(BINARIES))
        .arg("--cargo-metadata")
        .arg(project.target.join(METADATA));
    Ok(run)
}

fn nextest(project: &Project, progress: &Progress, action: &str) -> Result<Command> {
    let mut nextest = Command::new(NEXTEST.install(project, progress)?);
    command::remove_package_variables(&mut nextest);
    nextest
        .args(["nextest", action])
        .current_dir(&project.root)
        .env("CARGO_TARGET_DIR", &project.target);
    Ok(nextest)
}

/// Runs a [`command()`], and shows how many tests are done.
pub(super) fn run(nextest: &mut Command, log: &Path, step: &Step) -> Result<()> {
    command::run_observed(nextest, log, |line| {
        if let Some((done, total)) = result(line).and_then(|(_, rest)| counts(rest)) {
            step.count(done, total, "tests");
        }
    })
}

/// The path of a built test program, such as `e2e::e2e`.
pub(super) fn program(project: &Project, id: &str) -> Result<PathBuf> {
    let binaries: Value = serde_json::from_slice(&fs::read(project.target.join(BINARIES))?)?;
    let path = binaries["rust-binaries"][id]["binary-path"].as_str();
    Ok(path.with_context(|| format!("{id} is not built"))?.into())
}

/// The duration and the name of each test that passed, from the output.
pub(super) fn durations(output: &str) -> Vec<(Duration, String)> {
    let without_counts = |rest: &str| match counts(rest).and(rest.split_once(") ")) {
        Some((_, name)) => name.to_owned(),
        None => rest.to_owned(),
    };
    let results = output.lines().filter_map(result);
    results.map(|(duration, rest)| (duration, without_counts(rest))).collect()
}

/// The names of the tests that failed or hung, from the output.
pub(super) fn failures(output: &str) -> BTreeSet<String> {
    let name = |line: &str| {
        let (verdict, rest) = line.trim().split_once(" [")?;
        let (_program, name) = rest.split_once(") ")?.1.split_once(' ')?;
        (["FAIL", "TIMEOUT"].contains(&verdict) || verdict.starts_with("SIG"))
            .then(|| name.to_owned())
    };
    output.lines().filter_map(name).collect()
}

/// Splits a line such as `PASS [ 1.250s] ( 7/20) package name` after the duration.
fn result(line: &str) -> Option<(Duration, &str)> {
    let (seconds, rest) = line.trim().strip_prefix("PASS [")?.split_once("s] ")?;
    let duration = Duration::try_from_secs_f64(seconds.trim().parse().ok()?).ok()?;
    Some((duration, rest))
}

fn counts(rest: &str) -> Option<(usize, usize)> {
    let (done, total) = rest.strip_prefix('(')?.split_once(')')?.0.split_once('/')?;
    Some((done.trim().parse().ok()?, total.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_test_is_named_once_and_without_its_program() {
        let failure = "   FAIL [   1.250s] ( 7/20) interop::interop a (b) c\n";
        let others = "PASS [2.0s] (8/20) a d\nSIGABRT [2.0s] (9/20) a e::f\n";
        assert_eq!(
            Vec::from_iter(failures(&[failure, others, failure].concat())),
            ["a (b) c", "e::f"]
        );
    }

    #[test]
    fn durations_come_from_the_lines_of_passed_tests() {
        let output =
            "   PASS [   1.250s] ( 7/20) a b (c) d\n  SLOW [> 60.000s] a e\nPASS [2.0s] e2e f\n";
        let expected = [(1250, "a b (c) d"), (2000, "e2e f")];
        let expected = expected.map(|(ms, name)| (Duration::from_millis(ms), name.to_owned()));
        assert_eq!(durations(output), expected);
    }
}
