//! `cargo xtask fuzz`: runs the fuzz targets in `server/fuzz` without cargo-fuzz and with the stable toolchain.
//!
//! cargo-fuzz compiles the targets with coverage, which the stable toolchain supports, and with address sanitizers,
//! which it does not. Sanitizers find little in safe code.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use clap::Args;
use fs_err as fs;
use local_cluster::command;
use local_cluster::prerequisites::{self, debian};
use local_cluster::progress::Progress;
use local_cluster::project::{Project, create_empty_dir};

/// The binaries in `server/fuzz/Cargo.toml`.
const TARGETS: [&str; 8] = [
    "requests",
    "transactions",
    "quorum",
    "snapshots",
    "logs",
    "credentials",
    "configuration",
    "kerberos",
];

/// The flags of `cargo fuzz build --sanitizer none`.
const FLAGS: [&str; 8] = [
    "--cfg=fuzzing",
    "-Cpasses=sancov-module",
    "-Cllvm-args=-sanitizer-coverage-level=4",
    "-Cllvm-args=-sanitizer-coverage-inline-8bit-counters",
    "-Cllvm-args=-sanitizer-coverage-pc-table",
    "-Cllvm-args=-sanitizer-coverage-trace-compares",
    "-Cllvm-args=-simplifycfg-branch-fold-threshold=0",
    "-Ccodegen-units=4",
];

/// The number of inputs for each target in [`check`]. They depend only on the committed corpus, so a change can't
/// fail because of an old bug that a new random input finds.
const CHECK_INPUTS: u32 = 50_000;
/// An input of the targets `configuration` and `kerberos` takes up to twenty times as long as the slowest others.
const CHECK_SLOW_INPUTS: u32 = 6_000;

/// The options of `fuzz`.
#[derive(Debug, Clone, Args)]
pub(crate) struct FuzzOptions {
    /// Run only this target
    target: Option<String>,
    /// The time for each target in seconds
    #[arg(long, default_value_t = 60)]
    seconds: u32,
    /// Add the inputs that increase the coverage to the committed corpus
    #[arg(long)]
    merge: bool,
}

/// Runs the targets with random inputs.
pub(crate) fn fuzz(project: &Project, progress: &Progress, options: &FuzzOptions) -> Result<()> {
    let log = project.logs().join("fuzz.log");
    let fuzz = Fuzz::build(project, progress, &log)?;
    for target in TARGETS {
        if options.target.as_deref().is_some_and(|only| only != target) {
            continue;
        }
        progress.step(&format!("Fuzz {target}"), |_| fuzz.search(target, options.seconds, &log))?;
        if options.merge {
            fuzz.merge(target, &log)?;
        }
    }
    Ok(())
}

/// Runs the targets with the same inputs each time, for continuous integration.
pub(crate) fn check(project: &Project, progress: &Progress, log: &Path) -> Result<()> {
    let fuzz = Fuzz::build(project, progress, log)?;
    TARGETS.into_iter().try_for_each(|target| fuzz.check(target, log))
}

/// The built targets.
struct Fuzz {
    /// The package, which contains the committed corpus.
    package: PathBuf,
    /// The directory of new inputs.
    work: PathBuf,
    programs: PathBuf,
}

impl Fuzz {
    fn build(project: &Project, progress: &Progress, log: &Path) -> Result<Fuzz> {
        // The targets compile libFuzzer from its sources.
        prerequisites::ensure_installed(project, progress, &[debian("c++", "g++")])?;
        let package = project.root.join("server/fuzz");
        let work = project.target.join("fuzz");
        let host = host()?;
        let mut cargo = command::cargo();
        // After a change of the server's dependencies, run `cargo update -w` in `server/fuzz`.
        cargo
            .args(["build", "--release", "--locked", "--target", &host])
            .current_dir(&package)
            .env("CARGO_TARGET_DIR", &work)
            .env("CARGO_ENCODED_RUSTFLAGS", FLAGS.join("\x1f"));
        command::run_logged(&mut cargo, log)?;
        Ok(Fuzz { programs: work.join(host).join("release"), package, work })
    }

    /// Searches for new inputs, starting from all known ones.
    fn search(&self, target: &str, seconds: u32, log: &Path) -> Result<()> {
        let found = self.work.join("corpus").join(target);
        fs::create_dir_all(&found)?;
        let mut program = self.program(target)?;
        program.arg(format!("-max_total_time={seconds}"));
        self.run(target, program.arg(found).arg(self.corpus(target)?), log)
    }

    fn check(&self, target: &str, log: &Path) -> Result<()> {
        // libFuzzer writes new inputs to the first directory only.
        let found = self.work.join("discarded").join(target);
        create_empty_dir(&found)?;
        let mut program = self.program(target)?;
        let inputs = match target {
            "configuration" | "kerberos" => CHECK_SLOW_INPUTS,
            _ => CHECK_INPUTS,
        };
        program.arg("-seed=1").arg(format!("-runs={inputs}"));
        self.run(target, program.arg(found).arg(self.corpus(target)?), log)
    }

    fn program(&self, target: &str) -> Result<Command> {
        let artifacts = self.work.join("artifacts");
        fs::create_dir_all(&artifacts)?;
        let artifacts = artifacts.display();
        let mut program = Command::new(self.programs.join(target));
        program
            .args(["-timeout=10", "-rss_limit_mb=2048", "-max_len=8192"])
            .arg("-print_final_stats=1")
            .arg(format!("-artifact_prefix={artifacts}/{target}-"));
        Ok(program)
    }

    fn run(&self, target: &str, program: &mut Command, log: &Path) -> Result<()> {
        command::run_logged(program, log).with_context(|| {
            let artifacts = self.work.join("artifacts");
            format!("{target} failed; the input is in {}", artifacts.display())
        })
    }

    fn corpus(&self, target: &str) -> Result<PathBuf> {
        let corpus = self.package.join("corpus").join(target);
        if !corpus.is_dir() {
            bail!("{} is missing", corpus.display());
        }
        Ok(corpus)
    }

    fn merge(&self, target: &str, log: &Path) -> Result<()> {
        let mut program = Command::new(self.programs.join(target));
        program
            .args(["-merge=1", "-max_len=8192"])
            .arg(self.corpus(target)?)
            .arg(self.work.join("corpus").join(target));
        command::run_logged(&mut program, log)
    }
}

/// The target triple of this machine. With an explicit `--target`, cargo does not apply the flags to build scripts.
fn host() -> Result<String> {
    let version = command::output(Command::new("rustc").arg("-vV"))?;
    version
        .lines()
        .find_map(|line| line.strip_prefix("host: "))
        .map(str::to_owned)
        .context("`rustc -vV` prints no host")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_targets_are_those_of_the_fuzz_package() {
        let manifest = Path::new("../server/fuzz/Cargo.toml");
        let text = fs::read_to_string(manifest).expect("the manifest");
        let bins = text.split("[[bin]]").skip(1).map(|bin| {
            let name = bin.lines().find_map(|line| line.strip_prefix("name = "));
            name.expect("a name").trim_matches('"')
        });
        assert!(bins.eq(TARGETS));
    }
}
