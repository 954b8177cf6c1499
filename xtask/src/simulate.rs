//! `cargo xtask simulate`: runs the simulation of the whole server.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::UNIX_EPOCH;

use anyhow::{Result, ensure};
use local_cluster::command;
use local_cluster::prerequisites::{self, GO};
use local_cluster::progress::Progress;
use local_cluster::project::Project;

use crate::{cargo, kubectl};

pub(crate) const IS_SUPPORTED: bool = cfg!(all(target_os = "linux", target_env = "gnu"));
pub(crate) const PROGRAM: &str = "server-simulation";

/// Builds the program optimised, and replaces this process by it.
pub(crate) fn simulate(
    project: &Project,
    progress: &Progress,
    arguments: &[OsString],
) -> Result<()> {
    ensure!(IS_SUPPORTED, "the simulation needs Linux with glibc");
    let log = project.logs().join("simulate.log");
    let mut simulation = Command::new(build(project, progress, PROGRAM, &log)?);
    simulation.arg("--checker").arg(build_checker(project, progress, "simulation", &log)?);
    kubectl::exec(simulation, arguments)
}

/// The first of the seeds that no earlier search has run. Each second has a thousand of them, and no
/// simulation runs them that fast.
pub(crate) fn first_new_seed() -> u128 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()
}

/// Builds the simulation or the server: optimised, with assertions, and dynamically linked.
pub(crate) fn build(
    project: &Project,
    progress: &Progress,
    program: &str,
    log: &Path,
) -> Result<PathBuf> {
    let mut build = cargo::command(project, &["build", "--profile=simulation", "--locked"]);
    // With the same packages, both programs share the builds of their dependencies.
    build.args(["--package", PROGRAM, "--package=zabra", "--bin", program]);
    progress.step(&format!("Build {program}"), |step| cargo::build(&mut build, log, step))?;
    Ok(project.target.join("simulation").join(program))
}

/// Builds the program that checks histories for linearizability. Each `user` has its own copy, because
/// they can run at the same time.
pub(crate) fn build_checker(
    project: &Project,
    progress: &Progress,
    user: &str,
    log: &Path,
) -> Result<PathBuf> {
    prerequisites::ensure_installed(project, progress, &[GO])?;
    let checker = project.target.join("debug").join(format!("{user}-checker"));
    let module = project.root.join("tests/histories/checker");
    command::run_logged(command::go(&module, &["build", "-o"]).arg(&checker), log)?;
    Ok(checker)
}
