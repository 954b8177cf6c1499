//! `cargo xtask bench`: builds the servers and the package `benchmark`, which measures them.

use std::ffi::OsString;
use std::process::Command;

use anyhow::{Context, Result, bail};
use local_cluster::command;
use local_cluster::progress::Progress;
use local_cluster::project::Project;

use crate::java;
use crate::programs::S3_SERVER;

/// Arguments with which no server of Apache's is measured.
const WITHOUT_JAVA: [&str; 5] = ["--baseline", "--report", "--help", "-h", "hostile"];

/// Runs the benchmark with its own arguments.
pub(crate) fn bench(project: &Project, progress: &Progress, arguments: &[OsString]) -> Result<()> {
    let log = project.logs().join("bench.log");
    let mut build = cargo(project, &["build", "--release", "--locked"]);
    build.args(["--package", "benchmark", "--package", "zookeeper-server"]);
    progress.step("Build the server and the benchmark", |_| {
        command::run_logged(&mut build, &log)
    })?;
    let programs = project.target.join("release");
    let mut benchmark = Command::new(programs.join("benchmark"));
    benchmark
        .args(arguments)
        .current_dir(&project.root)
        .env("BENCHMARK_SERVER", programs.join("zookeeper-server"));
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
    let needs_no_java = |argument: &OsString| WITHOUT_JAVA.iter().any(|it| argument == it);
    if !arguments.iter().any(needs_no_java) {
        let classpath = java::classpath(project, progress)?;
        benchmark.env("BENCHMARK_JAVA_CLASSPATH", classpath);
    }
    if arguments.iter().any(|argument| argument == "backup") {
        let server = progress.step("Build the S3 server", |_| S3_SERVER.install(project, &log))?;
        benchmark.env("S3_SERVER", server);
    }
    let status = benchmark.status().context("start the benchmark")?;
    if !status.success() {
        bail!("the benchmark failed with {status}");
    }
    Ok(())
}

/// Cargo in this repository.
pub(crate) fn cargo(project: &Project, arguments: &[&str]) -> Command {
    let mut cargo = command::cargo();
    cargo
        .args(arguments)
        .current_dir(&project.root)
        .env("CARGO_TARGET_DIR", &project.target);
    cargo
}
