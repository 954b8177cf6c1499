//! Programs that tests need: prebuilt from conda-forge, or else built once, into the cache.

use std::path::PathBuf;

use anyhow::Result;
use local_cluster::prerequisites::{GO, ensure_installed};
use local_cluster::progress::Progress;
use local_cluster::project::Project;
use local_cluster::{command, conda};

use crate::cargo;

/// A program. Its crate and its package in conda-forge have the same name.
pub(crate) struct Program {
    name: &'static str,
    version: &'static str,
    source: Source,
    /// The duration of the build on two cores, if conda-forge has the program.
    avoidable_minutes: Option<u32>,
}

enum Source {
    /// A crate, with options of `cargo install`.
    Crate(&'static [&'static str]),
    /// The path of a Go package.
    Go(&'static str),
}

/// For a program that uses the CPU for a few seconds, an optimised build would only cost time.
const SHORT_BUILD: Source =
    Source::Crate(&["--no-default-features", "--debug", "--config=profile.dev.debug=false"]);

pub(crate) const NEXTEST: Program = Program {
    name: "cargo-nextest",
    version: "0.9.132",
    source: SHORT_BUILD,
    avoidable_minutes: Some(3),
};

pub(crate) const MDBOOK: Program =
    Program { name: "mdbook", version: "0.5.2", source: SHORT_BUILD, avoidable_minutes: Some(1) };

pub(crate) const CARGO_DENY: Program = Program {
    name: "cargo-deny",
    version: "0.19.0",
    source: SHORT_BUILD,
    avoidable_minutes: Some(2),
};

pub(crate) const ACTIONLINT: Program = Program {
    name: "actionlint",
    version: "1.7.12",
    source: Source::Go("github.com/rhysd/actionlint/cmd/actionlint"),
    avoidable_minutes: Some(1),
};

pub(crate) const ZIZMOR: Program =
    Program { name: "zizmor", version: "1.23.1", source: SHORT_BUILD, avoidable_minutes: Some(4) };

pub(crate) const COSIGN: Program = Program {
    name: "cosign",
    version: "3.0.4",
    source: Source::Go("github.com/sigstore/cosign/v3/cmd/cosign"),
    avoidable_minutes: Some(8),
};

pub(crate) const KUBE_ROUTER: Program = Program {
    name: "kube-router",
    version: "2.1.0",
    source: Source::Go("github.com/cloudnativelabs/kube-router/v2/cmd/kube-router"),
    avoidable_minutes: None,
};

/// It stores each object as a file, which tests read and damage. MinIO and SeaweedFS have formats of their own.
pub(crate) const S3_SERVER: Program = Program {
    name: "s3s-fs",
    version: "0.14.1",
    source: Source::Crate(&["--features=binary"]),
    avoidable_minutes: None,
};

/// Installs MinIO, which has Object Lock, and returns its path.
pub(crate) fn minio(project: &Project, progress: &Progress) -> Result<PathBuf> {
    const PACKAGE: &[&str] = &["minio-server=2025.01.20.14.49.07"];
    Ok(conda::download(project, progress, "MinIO", PACKAGE)?.join("minio"))
}

impl Program {
    /// Installs the program unless the cache has it, and returns its path.
    pub(crate) fn install(&self, project: &Project, progress: &Progress) -> Result<PathBuf> {
        let package = format!("{}={}", self.name, self.version);
        let built = project.find_cached(self.name, package.as_bytes());
        let download = || {
            let minutes = self.avoidable_minutes?;
            conda::install(project, progress, self.name, &[&package], minutes)
        };
        let cached = conda::in_cache(project, &[&package]).or(built.map(|root| root.join("bin")));
        let bin = match cached.or_else(download) {
            Some(bin) => bin,
            None => self.build(project, progress, &package)?.join("bin"),
        };
        Ok(bin.join(self.name))
    }

    fn build(&self, project: &Project, progress: &Progress, package: &str) -> Result<PathBuf> {
        let Program { name, version, .. } = self;
        let (title, log) = (format!("Build {name}"), project.logs().join(format!("{name}.log")));
        project.cached(name, package.as_bytes(), |root| match self.source {
            Source::Crate(options) => {
                let mut install = command::cargo();
                // In the project's build directory, it would block other builds.
                install.env_remove("CARGO_TARGET_DIR");
                install.args(["install", "--locked", name, "--version", version]);
                install.args(options).arg("--root").arg(root);
                progress.step(&title, |step| cargo::build(&mut install, &log, step))
            }
            Source::Go(path) => {
                ensure_installed(project, progress, &[GO])?;
                let mut install = command::go(root, &["install", &format!("{path}@v{version}")]);
                install.env("GOBIN", root.join("bin"));
                progress.step(&title, |_| command::run_logged(&mut install, &log))
            }
        })
    }
}
