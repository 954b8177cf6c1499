//! Creates Python environments. The one of the tests contains a ZooKeeper client.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;
use fs_err as fs;
use local_cluster::command;
use local_cluster::prerequisites::{self, debian};
use local_cluster::progress::Progress;
use local_cluster::project::Project;

/// The interpreter in an environment.
const PYTHON: &str = "bin/python";

/// Creates the environment of the tests, and returns the path of its Python.
pub(crate) fn create_environment(project: &Project, progress: &Progress) -> Result<PathBuf> {
    let name = "the Python packages of the tests";
    install(project, progress, "xtask/requirements.txt", name)
}

/// Creates an environment with ClickHouse's engine, and returns the path of its Python.
pub(crate) fn install_clickhouse(project: &Project, progress: &Progress) -> Result<PathBuf> {
    install(project, progress, "xtask/requirements-clickhouse.txt", "ClickHouse")
}

/// Runs Ruff with the settings in `ruff.toml`.
pub(crate) fn lint(project: &Project, progress: &Progress, log: &Path) -> Result<()> {
    let mut ruff =
        Command::new(install(project, progress, "xtask/requirements-lints.txt", "Ruff")?);
    command::run_logged(
        ruff.args(["-m", "ruff", "check", "--no-cache"]).current_dir(&project.root),
        log,
    )
}

/// Creates an environment unless it is in the cache, and returns the path of its Python. The file
/// `requirements` lists the packages with exact versions and hashes.
pub(crate) fn install(
    project: &Project,
    progress: &Progress,
    requirements: &str,
    name: &str,
) -> Result<PathBuf> {
    let requirements = project.root.join(requirements);
    let inputs = fs::read(&requirements)?;
    // An upgrade of the system's Python can break the link to it.
    if let Some(environment) = project.find_cached("python", &inputs)
        && !command::succeeds(Command::new(environment.join(PYTHON)).arg("--version"))
    {
        fs::remove_dir_all(environment)?;
    }
    let environment = project.cached("python", &inputs, |environment| {
        create(project, progress, environment)?;
        progress.step(&format!("Install {name}"), |_| {
            command::run(
                Command::new(environment.join(PYTHON))
                    .args(["-m", "pip", "install", "--quiet"])
                    .args(["--disable-pip-version-check", "--require-hashes"])
                    .args(["--no-deps", "--only-binary=:all:", "--requirement"])
                    .arg(&requirements),
            )
        })
    })?;
    Ok(environment.join(PYTHON))
}

/// Creates an environment without packages.
fn create(project: &Project, progress: &Progress, environment: &Path) -> Result<()> {
    prerequisites::ensure_installed(project, progress, &[debian("python3", "python3")])?;
    let create = || {
        let venv = ["-m", "venv", "--clear"];
        command::run(Command::new("python3").args(venv).arg(environment))
    };
    if let Err(error) = create() {
        // Debian has the module venv in another package.
        if !prerequisites::can_install_packages() {
            return Err(error.context("create a Python environment (Debian: python3-venv)"));
        }
        prerequisites::install_packages(project, progress, &["python3-venv"])?;
        create()?;
    }
    Ok(())
}
