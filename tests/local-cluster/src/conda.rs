//! Prebuilt programs from conda-forge.

use std::path::{Path, PathBuf};
use std::process::Command;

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
/// If that is not possible, prints why, and returns `None`. The caller then builds the programs, which takes about
/// `build_minutes` on two cores.
pub fn install(
    project: &Project,
    progress: &Progress,
    name: &str,
    packages: &[&str],
    build_minutes: u32,
) -> Option<PathBuf> {
    let building = format!("{name}: the build takes about {build_minutes} min on two cores");
    let Some(installer) = INSTALLERS.into_iter().find_map(command::find) else {
        progress.note(&format!(
            "{building}. With micromamba, mamba or conda in PATH, a download of seconds replaces it."
        ));
        return None;
    };
    let create = |dir: &Path| {
        let mut create = Command::new(installer);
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
    if let Err(error) = project.cached("conda", packages.join(" ").as_bytes(), create) {
        progress.note(&format!("{error:#}\n  {building}"));
    }
    in_cache(project, packages)
}
