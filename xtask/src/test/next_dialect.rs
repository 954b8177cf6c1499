//! Builds the server of a later release for one test: this source, with a patch that extends the dialect.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use fs_err as fs;
use local_cluster::command;
use local_cluster::prerequisites::{self, debian};
use local_cluster::progress::{Progress, Step};
use local_cluster::project::Project;

use crate::cargo;

const PATCH: &str = "server/tests/ensemble/next_dialect.patch";

/// Returns the path of the program.
pub(super) fn build(
    project: &Project,
    progress: &Progress,
    log: &Path,
    step: &Step,
) -> Result<PathBuf> {
    prerequisites::ensure_installed(project, progress, &[debian("patch", "patch")])?;
    // With the same build directory, its crates would replace those of the other stages.
    let dir = project.target.join("next-dialect");
    let next = Project { root: dir.join("source"), target: dir.join("target"), ..project.clone() };
    copy_source(&project.root, &next.root)?;

    let mut patch = Command::new("patch");
    patch.args(["--strip=1", "--batch", "--input"]).arg(project.root.join(PATCH));
    command::run_logged(patch.current_dir(&next.root), log)
        .with_context(|| format!("apply {PATCH}; adapt it to the changed source"))?;

    let build = ["build", "--locked", "--package=zabra", "--bin=zabra"];
    cargo::build(&mut cargo::command(&next, &build), log, step)?;
    Ok(next.target.join("debug/zabra"))
}

/// Copies the files that Git does not ignore, with their uncommitted changes.
fn copy_source(from: &Path, to: &Path) -> Result<()> {
    if to.exists() {
        fs::remove_dir_all(to)?;
    }
    let list = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
    let names = command::git(from, &list)?;

    // The list also has files that were deleted since the last commit.
    for name in names.split('\0').filter(|name| from.join(name).is_file()) {
        let copy = to.join(name);
        fs::create_dir_all(copy.parent().unwrap_or(to))?;
        fs::copy(from.join(name), copy)?;
    }
    Ok(())
}
