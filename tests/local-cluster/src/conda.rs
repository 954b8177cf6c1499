//! Prebuilt programs from conda-forge.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::command;
use crate::progress::Progress;
use crate::project::Project;

/// Programs that install packages, the fastest first. All take the same arguments.
const INSTALLERS: [&str; 3] = ["micromamba", "mamba", "conda"];

/// The directory of the packages' programs, if the cache has them.
pub fn in_cache(project: &Project, packages: &[&str]) -> Option<PathBuf> {
    let dir = project.find_cached("conda", packages.join(" ").as_bytes())?;
    Some(dir.join("env/bin"))
}

/// Installs packages, each written as `name=version`, and returns the directory of their programs.
///
/// # Errors
/// There is no installer, or it fails.
pub fn download(
    project: &Project,
    progress: &Progress,
    name: &str,
    packages: &[&str],
) -> Result<PathBuf> {
    let create = |dir: &Path| {
        let installer = INSTALLERS.into_iter().find_map(command::find);
        let missing = format!("to download {name}, put micromamba, mamba or conda into PATH");
        let mut create = Command::new(installer.context(missing)?);
        create
            .args(["create", "--yes", "--quiet", "--prefix"])
            .arg(dir.join("env"))
            .args(["--override-channels", "--channel=conda-forge"])
            .args(packages);
        // Installers share a cache of packages.
        let _lock = project.lock("conda.install")?;
        progress.step(&format!("Download {name}"), |_| {
            command::run_logged(&mut create, &project.logs().join("conda.log"))
        })
    };
    Ok(project.cached("conda", packages.join(" ").as_bytes(), create)?.join("env/bin"))
}

/// As [`download`], but prints the error. The caller then builds the programs, which takes about
/// `build_minutes` on two cores.
pub fn install(
    project: &Project,
    progress: &Progress,
    name: &str,
    packages: &[&str],
    build_minutes: u32,
) -> Option<PathBuf> {
    let building = format!("{name}: the build takes about {build_minutes} min on two cores");
    download(project, progress, name, packages)
        .inspect_err(|error| progress.note(&format!("{error:#}\n  {building}")))
        .ok()
}
