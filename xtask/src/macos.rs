//! Checks that the workspace compiles for macOS. Nothing is linked or run.

use std::path::Path;
use std::process::Command;

use anyhow::Result;
use local_cluster::command;
use local_cluster::progress::Progress;
use local_cluster::project::Project;

use crate::{cargo, python};

const TARGET: &str = "aarch64-apple-darwin";

/// Runs clippy for macOS. On other systems, zig compiles the C code of the dependencies.
pub(crate) fn check(project: &Project, progress: &Progress, log: &Path) -> Result<()> {
    let mut cargo =
        cargo::command(project, &["clippy", "--workspace", "--all-targets", "--locked"]);
    // These packages work only on Linux.
    cargo.args(["--exclude=benchmark", "--exclude=slow-disk"]);
    // In the common directory, it would block the builds of other stages.
    cargo.env("CARGO_TARGET_DIR", project.target.join("macos"));
    if !cfg!(target_os = "macos") {
        command::run_logged(Command::new("rustup").args(["target", "add", TARGET]), log)?;
        let python = python::install(project, progress, "xtask/requirements-zig.txt", "zig")?;
        let zig = |arguments| format!("{} -m ziglang {arguments}", python.display());
        cargo
            .args(["--target", TARGET])
            .env(format!("CC_{TARGET}"), zig("cc --target=aarch64-macos"))
            // This overrides mimalloc's `-march`, whose value zig does not know.
            .env(format!("CFLAGS_{TARGET}"), "-mcpu=apple_m1")
            .env(format!("AR_{TARGET}"), zig("ar"))
            // The crate `cc` would add flags for Apple's compiler, which zig rejects.
            .env("CRATE_CC_NO_DEFAULTS", "1")
            .env("ZIG_GLOBAL_CACHE_DIR", project.target.join("zig"));
    }
    command::run_logged(cargo.args(["--", "-D", "warnings"]), log)
}
