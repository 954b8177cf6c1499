//! `cargo xtask instructions`: the number of CPU instructions for each step of a request.
//!
//! Unlike times, these numbers do not depend on other work on the machine, so a test can compare them. valgrind counts
//! them. It also hides the CPU's model from the program: with a CPU that has AVX2, CRC-32 and Adler-32 always
//! choose the same code. Other architectures have other counts, so only x86-64 is checked.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use fs_err as fs;
use local_cluster::command;
use local_cluster::prerequisites::{debian, ensure_installed};
use local_cluster::progress::Progress;
use local_cluster::project::{Project, create_empty_dir};

use crate::cargo;
use crate::image::Platform;

/// The package and program that runs the steps.
const PROGRAM: &str = "instruction-counts";
/// The recorded numbers: lines with a request, its step and the instructions.
const RECORDED: &str = "server/instructions.txt";
/// A step may take this many percent more than recorded.
const TOLERANCE_PERCENT: u64 = 3;
/// The program runs each step this many times, and then twice as many times. The difference leaves out the instructions
/// of its start.
const REPEATS: u64 = 400;
const RECORD: &str = "record the new numbers: cargo xtask instructions";

/// Records the numbers, or compares them with the recorded ones.
pub(crate) fn instructions(project: &Project, progress: &Progress, check: bool) -> Result<()> {
    if !cfg!(target_arch = "x86_64") {
        ensure!(check, "record the instructions on x86-64");
        progress.note("instructions are counted only on x86-64");
        return Ok(());
    }
    ensure_installed(project, progress, &[debian("valgrind", "valgrind")])?;
    Platform::Amd64.install_prerequisites(project, progress)?;
    progress.step("Build the server", |step| {
        let mut build = Platform::Amd64.cargo(project);
        let log = project.logs().join("instructions.log");
        cargo::build(build.args(["-p", PROGRAM]), &log, step)
    })?;
    let program = Platform::Amd64.programs(project).join(PROGRAM);
    let dir = project.target.join("instructions");
    let steps = command::output(&mut Command::new(&program))?;
    let mut measured = String::new();
    progress.step("Count instructions", |bar| {
        let total = steps.lines().count();
        for (done, step) in steps.lines().enumerate() {
            bar.count(done, total, "steps");
            let once = least_count(&program, &dir, step, REPEATS)?;
            let twice = least_count(&program, &dir, step, 2 * REPEATS)?;
            measured += &format!("{step} {}\n", twice.saturating_sub(once) / REPEATS);
        }
        Ok(())
    })?;
    let recorded = project.root.join(RECORDED);
    if !check {
        return Ok(fs::write(recorded, measured)?);
    }
    compare(&fs::read_to_string(recorded)?, &measured)
}

/// The smallest of three counts. Single counts vary by about 2 %, which is most of the tolerance.
fn least_count(program: &Path, dir: &Path, step: &str, repeats: u64) -> Result<u64> {
    (0..3).try_fold(u64::MAX, |least, _| Ok(least.min(count(program, dir, step, repeats)?)))
}

/// Runs a step `repeats` times, and returns the instructions from its beginning on.
fn count(program: &Path, dir: &Path, step: &str, repeats: u64) -> Result<u64> {
    create_empty_dir(dir)?;
    let mut valgrind = Command::new("valgrind");
    valgrind
        .args(["--tool=callgrind", "--callgrind-out-file=/dev/null"])
        .args(["--log-fd=1", "--zero-before=*begin_measured_step*"])
        .current_dir(dir)
        .arg(program)
        .args(step.split(' '))
        .arg(repeats.to_string());
    let output = command::output(&mut valgrind)?;
    let total = output.lines().find_map(|line| line.split_once("Collected : "));
    let (_, total) = total.with_context(|| format!("valgrind printed no total:\n{output}"))?;
    Ok(total.trim().parse()?)
}

/// Prints both numbers of each step, and fails if one has risen by more than the tolerance.
fn compare(recorded: &str, measured: &str) -> Result<()> {
    let mut risen = Vec::new();
    for line in measured.lines() {
        let (step, now) = parse(line)?;
        let before = recorded.lines().map(parse).find_map(|line| match line {
            Ok((name, before)) => (name == step).then_some(before),
            Err(_) => None,
        });
        let before = before.with_context(|| format!("{RECORDED} lacks `{step}`; {RECORD}"))?;
        println!("{step:<16}{before:>8} recorded,{now:>8} now");
        if now * 100 > before * (100 + TOLERANCE_PERCENT) {
            risen.push(format!("{step}: {before} instructions before, {now} now"));
        }
    }
    ensure!(
        risen.is_empty(),
        "steps take over {TOLERANCE_PERCENT} % more instructions than recorded in {RECORDED}:\n{}\n\
         if this is necessary, {RECORD}",
        risen.join("\n")
    );
    Ok(())
}

fn parse(line: &str) -> Result<(&str, u64)> {
    let (step, count) = line.rsplit_once(' ').context("a line without a number")?;
    Ok((step, count.parse()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_step_above_the_tolerance_fails() {
        let recorded = "create log 1000\ncreate apply 1000\n";
        compare(recorded, "create log 1030\ncreate apply 900\n").unwrap();
        let error = compare(recorded, "create log 1031\ncreate apply 900\n").unwrap_err();
        let error = error.to_string();
        assert!(error.contains("create log: 1000") && !error.contains("apply"), "{error}");
        assert!(compare(recorded, "getData serve 1\n").is_err());
    }
}
