//! The programs of the local cluster: prebuilt from conda-forge, or built from the Go module in `tests/local-cluster/tools`.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use fs_err as fs;

use crate::progress::{Progress, Step};
use crate::project::Project;
use crate::{command, conda, prerequisites};

const NAME: &str = "Kubernetes, CoreDNS and Helm";

/// The prebuilt programs. The Go module has its own versions.
const PACKAGES: [&str; 5] = [
    "kubernetes-server=1.34.3",
    "kubernetes-node=1.34.3",
    "kubernetes-client=1.34.3",
    "kubernetes-helm=4.2.0",
    "coredns=1.8.4",
];

/// The module whose `tool` directives name the programs.
const MODULE: &str = "tests/local-cluster/tools";

/// The files that determine the result of the build.
const SOURCES: [&str; 2] = ["go.mod", "go.sum"];

/// The approximate number of packages that the first build compiles, for the progress output.
const GO_PACKAGES_ABOUT: usize = 2_400;
const BUILD_MINUTES: u32 = 12;

/// The directory of the programs.
#[derive(Debug, Clone)]
pub struct Tools {
    bin: PathBuf,
}

impl Tools {
    /// Downloads or builds the programs, unless they are in the cache.
    pub fn install(project: &Project, progress: &Progress) -> Result<Tools> {
        if let Some(tools) = Tools::in_cache(project)? {
            return Ok(tools);
        }
        if let Some(bin) = conda::install(project, progress, NAME, &PACKAGES, BUILD_MINUTES) {
            return Ok(Tools { bin });
        }
        prerequisites::ensure_installed(project, progress, &[prerequisites::GO])?;
        let bin = project.cached("tools", &project.read_all(MODULE, &SOURCES)?, |bin| {
            progress.step(&format!("Build {NAME}"), |step| build(project, bin, step))
        })?;
        Ok(Tools { bin })
    }

    /// The programs, if the cache has them.
    pub fn in_cache(project: &Project) -> Result<Option<Tools>> {
        let built = project.find_cached("tools", &project.read_all(MODULE, &SOURCES)?);
        let bin = conda::in_cache(project, &PACKAGES).or(built);
        Ok(bin.map(|bin| Tools { bin }))
    }

    /// The path of a program.
    pub fn path(&self, program: &str) -> PathBuf {
        self.bin.join(program)
    }
}

fn build(project: &Project, bin: &Path, step: &Step) -> Result<()> {
    let module = project.root.join(MODULE);
    let version = kubernetes_version(&module.join("go.mod"))?;
    let mut go = command::go(&module, &["build", "-v", "-ldflags"]);
    go.arg(linker_flags(&version)).arg("-o").args([bin, Path::new("tool")]);
    let mut compiled = 0;
    command::run_observed(&mut go, &project.logs().join("tools.log"), |line| {
        compiled += usize::from(!line.starts_with("go: "));
        step.count(compiled, GO_PACKAGES_ABOUT.max(compiled), "packages");
    })
}

/// The version of `k8s.io/kubernetes` that the module requires, such as `v1.35.4`.
fn kubernetes_version(go_mod: &Path) -> Result<String> {
    fs::read_to_string(go_mod)?
        .lines()
        .filter_map(|line| line.trim().strip_prefix("k8s.io/kubernetes "))
        .find_map(|rest| rest.split_whitespace().next())
        .map(str::to_owned)
        .with_context(|| format!("{} does not require k8s.io/kubernetes", go_mod.display()))
}

/// Sets the variables from which the programs of Kubernetes read their version.
fn linker_flags(version: &str) -> String {
    let mut numbers = version.trim_start_matches('v').split('.');
    let (major, minor) = (numbers.next().unwrap_or("1"), numbers.next().unwrap_or("0"));
    let package = "k8s.io/component-base/version";
    format!(
        "-s -w -X {package}.gitVersion={version} -X {package}.gitMajor={major} -X {package}.gitMinor={minor}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const GO_MOD: &str = "tools/go.mod";

    #[test]
    fn the_linker_sets_the_version_in_go_mod() {
        let version = kubernetes_version(Path::new(GO_MOD)).expect("go.mod requires Kubernetes");
        assert!(version.starts_with("v1."), "{version}");
        assert!(linker_flags("v1.35.4").ends_with("gitVersion=v1.35.4 -X k8s.io/component-base/version.gitMajor=1 -X k8s.io/component-base/version.gitMinor=35"));
    }
}
