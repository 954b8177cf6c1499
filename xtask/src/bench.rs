//! `cargo xtask bench`: builds the image's server and the package `benchmark`, which measures it.

use std::ffi::OsString;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail};
use local_cluster::command;
use local_cluster::prerequisites::{GO, debian, ensure_installed};
use local_cluster::progress::Progress;
use local_cluster::project::Project;

use crate::image::{Platform, build_programs};
use crate::programs::S3_SERVER;
use crate::{cargo, java};

/// The Go module with the clients. It also pins the version of etcd.
const GO_MODULE: &str = "tests/benchmark/go";

/// Arguments with which nothing is measured.
const WITHOUT_MEASURING: [&str; 3] = ["--report", "--help", "-h"];

/// Runs the benchmark with its own arguments.
pub(crate) fn bench(project: &Project, progress: &Progress, arguments: &[OsString]) -> Result<()> {
    let log = project.logs().join("bench.log");
    let mut build = cargo::command(project, &["build", "--release", "--locked"]);
    build.args(["--package", "benchmark"]);
    progress.step("Build the benchmark", |step| cargo::build(&mut build, &log, step))?;
    let mut benchmark = Command::new(project.target.join("release/benchmark"));
    benchmark.args(arguments).current_dir(&project.root);
    let has = |wanted: &str| arguments.iter().any(|argument| argument == wanted);
    if WITHOUT_MEASURING.into_iter().any(has) {
        return run(&mut benchmark);
    }
    let programs = build_programs(project, progress, Platform::host()?)?;
    benchmark.env("ZABRA_SERVER", programs.join("zabra"));
    // Two runs would share the CPUs and the directory of the data.
    let _lock = progress.step("Wait for other benchmarks", |_| project.lock("bench"))?;
    if std::env::var_os("TMPDIR").is_none() {
        // /tmp is often in memory, where fsync costs nothing.
        let data = project.target.join("bench-data");
        if data.exists() {
            // An interrupted run leaves gigabytes.
            fs_err::remove_dir_all(&data)?;
        }
        fs_err::create_dir_all(&data)?;
        benchmark.env("TMPDIR", data);
    }
    if !has("--baseline") {
        let classpath = java::classpath(project, progress)?;
        benchmark.env("ZOOKEEPER_CLASSPATH", classpath);
    }
    build_go_programs(project, progress, &mut benchmark, &log)?;
    if has("tree") {
        ensure_installed(project, progress, &[debian("jcmd", "default-jdk-headless")])?;
    }
    if has("backup") || has("soak") {
        benchmark.env("S3_SERVER", S3_SERVER.install(project, progress)?);
    }
    run(&mut benchmark)
}

/// Tests how the clients compute their figures.
pub(crate) fn test_clients(project: &Project, progress: &Progress, log: &Path) -> Result<()> {
    ensure_installed(project, progress, &[GO])?;
    command::run_logged(&mut command::go(&project.root.join(GO_MODULE), &["test"]), log)
}

/// Runs Go's linter on the clients.
pub(crate) fn vet_clients(project: &Project, progress: &Progress, log: &Path) -> Result<()> {
    ensure_installed(project, progress, &[GO])?;
    command::run_logged(&mut command::go(&project.root.join(GO_MODULE), &["vet"]), log)
}

/// Builds the clients and etcd, and passes their paths to the benchmark.
fn build_go_programs(
    project: &Project,
    progress: &Progress,
    benchmark: &mut Command,
    log: &Path,
) -> Result<()> {
    ensure_installed(project, progress, &[GO])?;
    for (name, package, variable) in [
        ("clients", ".", "BENCHMARK_CLIENTS"),
        ("etcd", "go.etcd.io/etcd/server/v3", "BENCHMARK_ETCD"),
    ] {
        let program = project.target.join("bench-programs").join(name);
        let mut build = command::go(&project.root.join(GO_MODULE), &["build", "-o"]);
        build.arg(&program).arg(package);
        progress.step(&format!("Build the benchmark's {name}"), |_| {
            command::run_logged(&mut build, log)
        })?;
        benchmark.env(variable, program);
    }
    Ok(())
}

fn run(benchmark: &mut Command) -> Result<()> {
    let status = benchmark.status().context("start the benchmark")?;
    if !status.success() {
        bail!("the benchmark failed with {status}");
    }
    Ok(())
}
