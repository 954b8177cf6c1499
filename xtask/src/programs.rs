//! Rust programs that tests need. Each is built once, into the cache.

use std::path::{Path, PathBuf};

use anyhow::Result;
use local_cluster::command;
use local_cluster::project::Project;

/// A crate with a program of the same name.
pub(crate) struct Program {
    name: &'static str,
    version: &'static str,
    /// Options of `cargo install`.
    options: &'static [&'static str],
}

/// For a program that runs for a few seconds, an optimised build would only cost time.
const SHORT_BUILD: &[&str] = &[
    "--no-default-features",
    "--debug",
    "--config=profile.dev.debug=false",
];

pub(crate) const MDBOOK: Program = Program {
    name: "mdbook",
    version: "0.5.4",
    options: SHORT_BUILD,
};

pub(crate) const CARGO_DENY: Program = Program {
    name: "cargo-deny",
    version: "0.22.3",
    options: SHORT_BUILD,
};

pub(crate) const S3_SERVER: Program = Program {
    name: "s3s-fs",
    version: "0.14.1",
    options: &["--features=binary"],
};

impl Program {
    /// Installs the program unless the cache has it, and returns its path.
    pub(crate) fn install(&self, project: &Project, log: &Path) -> Result<PathBuf> {
        let root = project.cache.join(self.name);
        let mut install = command::cargo();
        // In the project's build directory, it would block the builds of other stages.
        install.env_remove("CARGO_TARGET_DIR");
        install.args(["install", "--locked", self.name, "--version", self.version]);
        command::run_logged(install.args(self.options).arg("--root").arg(&root), log)?;
        Ok(root.join("bin").join(self.name))
    }
}
