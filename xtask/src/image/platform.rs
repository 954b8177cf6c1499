//! The processors for which the server and the operator are built.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use clap::ValueEnum;
use local_cluster::command;
use local_cluster::prerequisites::{Prerequisite, debian, ensure_installed};
use local_cluster::progress::Progress;
use local_cluster::project::Project;

use crate::names::SOURCE_DATE_EPOCH;

const AMD64_PREREQUISITES: [Prerequisite; 1] = [debian("musl-gcc", "musl-tools")];

const ARM64_GCC: &str = "aarch64-linux-gnu-gcc";
const ARM64_PREREQUISITES: [Prerequisite; 2] = [
    debian(ARM64_GCC, "gcc-aarch64-linux-gnu"),
    debian("/usr/aarch64-linux-gnu/include/stdio.h", "libc6-dev-arm64-cross"),
];

/// A processor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Platform {
    /// x86-64
    Amd64,
    /// 64-bit ARM
    Arm64,
}

impl Platform {
    /// The processor of this machine.
    pub(crate) fn host() -> Result<Platform> {
        match std::env::consts::ARCH {
            "x86_64" => Ok(Platform::Amd64),
            "aarch64" => Ok(Platform::Arm64),
            other => bail!("programs are packaged only for amd64 and arm64, not for {other}"),
        }
    }

    /// The name in Docker and Debian.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Platform::Amd64 => "amd64",
            Platform::Arm64 => "arm64",
        }
    }

    /// The target triple.
    pub(crate) fn target(self) -> &'static str {
        match self {
            Platform::Amd64 => "x86_64-unknown-linux-musl",
            Platform::Arm64 => "aarch64-unknown-linux-musl",
        }
    }

    /// The directory of the built programs.
    pub(crate) fn programs(self, project: &Project) -> PathBuf {
        build_directory(project).join(self.target()).join("release")
    }

    /// Installs the C compiler and the Rust target of the build.
    pub(crate) fn install_prerequisites(
        self,
        project: &Project,
        progress: &Progress,
    ) -> Result<()> {
        ensure_installed(project, progress, &AMD64_PREREQUISITES)?;
        if self == Platform::Arm64 {
            ensure_installed(project, progress, &ARM64_PREREQUISITES)?;
        }
        let target = self.target();
        if is_installed(target) {
            return Ok(());
        }
        let reason = "the build needs Rust's standard library for musl";
        if command::find("rustup").is_none() {
            bail!("{reason}: install rustup, or the target {target} of your toolchain");
        }
        progress.step(&format!("Add the target {target}"), |_| {
            command::run(Command::new("rustup").args(["target", "add", target]))
                .with_context(|| format!("{reason}: `rustup target add {target}` failed"))
        })
    }

    /// The command that builds the server and the operator. The build is reproducible, so the programs must not
    /// contain the path of cargo's directory.
    pub(crate) fn cargo(self, project: &Project) -> Command {
        let mut cargo = command::cargo();
        let variable = self.target().to_uppercase().replace('-', "_");
        if let Some(home) = cargo_home() {
            let remap = format!("--remap-path-prefix={}=/cargo", home.display());
            cargo.env(format!("CARGO_TARGET_{variable}_RUSTFLAGS"), remap);
        }
        cargo
            .args(["build", "--release", "--locked", "--target", self.target()])
            .args(["-p", "zabra", "-p", "zabra-operator", "-p", "zk-tools"])
            .current_dir(&project.root)
            .env("CARGO_TARGET_DIR", build_directory(project))
            .env("SOURCE_DATE_EPOCH", SOURCE_DATE_EPOCH);
        match self {
            // For dependencies that contain C code.
            Platform::Amd64 => cargo.env("CC_x86_64_unknown_linux_musl", "musl-gcc"),
            Platform::Arm64 => cargo
                .env("CC_aarch64_unknown_linux_musl", ARM64_GCC)
                .env("CARGO_TARGET_AARCH64_UNKNOWN_LINUX_MUSL_LINKER", ARM64_GCC),
        };
        cargo
    }
}

/// In the common directory, `cargo build --release` would make the next build compile the operator again.
fn build_directory(project: &Project) -> PathBuf {
    project.target.join("dist")
}

fn cargo_home() -> Option<PathBuf> {
    let set = std::env::var_os("CARGO_HOME").map(PathBuf::from);
    set.or_else(|| Some(PathBuf::from(std::env::var_os("HOME")?).join(".cargo")))
}

fn is_installed(target: &str) -> bool {
    let Ok(sysroot) = command::output(Command::new("rustc").args(["--print", "sysroot"])) else {
        return false;
    };
    Path::new(sysroot.trim()).join("lib/rustlib").join(target).join("lib").is_dir()
}
