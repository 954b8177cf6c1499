//! The programs of the local cluster, built from the Go module in `deploy/local/tools`.

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context, Result, bail};
use fs_err as fs;

use crate::progress::{Progress, Step};
use crate::project::Project;
use crate::{command, prerequisites};

/// The module whose `tool` directives name the programs.
const MODULE: &str = "deploy/local/tools";

/// The files that determine the result of the build.
const SOURCES: [&str; 3] = ["go.mod", "go.sum", "pause/main.go"];

const PROGRAMS: [&str; 9] = [
    "coredns",
    "helm",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-proxy",
    "kube-scheduler",
    "kubectl",
    "kubelet",
    "pause",
];

/// The approximate number of packages that the first build compiles, for the progress output.
const PACKAGES_ABOUT: usize = 2_400;

/// The directory of the built programs.
#[derive(Debug, Clone)]
pub struct Tools {
    bin: PathBuf,
}

impl Tools {
    /// Builds the programs unless they are in the cache.
    pub fn build(project: &Project, progress: &Progress) -> Result<Tools> {
        let tools = Tools::in_cache(project)?;
        if tools.are_built() {
            return Ok(tools);
        }
        let _lock = project.lock("tools.build")?;
        if tools.are_built() {
            return Ok(tools);
        }
        prerequisites::ensure_installed(project, progress, &[prerequisites::GO])?;
        progress.step(
            "Build Kubernetes, CoreDNS and Helm from Go modules (once)",
            |step| {
                build(
                    &project.root.join(MODULE),
                    &tools.bin,
                    &project.logs().join("tools.log"),
                    step,
                )
            },
        )?;
        Ok(tools)
    }

    /// The programs in the cache, which may be missing.
    pub fn in_cache(project: &Project) -> Result<Tools> {
        let module = project.root.join(MODULE);
        let mut inputs = Vec::new();
        for source in SOURCES {
            inputs.extend(fs::read(module.join(source))?);
        }
        Ok(Tools {
            bin: project.cache_for("tools", &inputs),
        })
    }

    /// Returns whether every program exists.
    pub fn are_built(&self) -> bool {
        PROGRAMS.iter().all(|program| self.path(program).is_file())
    }

    /// The path of a program.
    pub fn path(&self, program: &str) -> PathBuf {
        self.bin.join(program)
    }
}

fn build(module: &Path, bin: &Path, log: &Path, step: &Step) -> Result<()> {
    let version = kubernetes_version(&module.join("go.mod"))?;
    // The directory gets its final name when the build is complete.
    let unfinished = bin.with_extension("unfinished");
    fs::create_dir_all(&unfinished)?;
    let mut go = command::go(module, &["build", "-v", "-ldflags"]);
    go.arg(linker_flags(&version))
        .arg("-o")
        .arg(&unfinished)
        .arg("tool");
    let mut child = go
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .context("start go build")?;
    let output = child.stderr.take().expect("standard error is a pipe");
    let mut log_file = command::open_log(log)?;
    let mut compiled = 0;
    for line in BufReader::new(output).lines() {
        let line = line.context("read the output of go build")?;
        writeln!(log_file, "{line}")?;
        if !line.starts_with("go: ") {
            compiled += 1;
        }
        step.count(compiled, PACKAGES_ABOUT.max(compiled), "packages");
    }
    let status = child.wait().context("wait for go build")?;
    if !status.success() {
        bail!(
            "go build failed with {status}; the end of {}:\n{}",
            log.display(),
            command::tail(&fs::read_to_string(log)?, 30)
        );
    }
    if bin.exists() {
        fs::remove_dir_all(bin)?;
    }
    Ok(fs::rename(&unfinished, bin)?)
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

    #[test]
    fn the_programs_are_the_tools_of_the_module() {
        let text = fs::read_to_string(GO_MOD).expect("go.mod");
        let tools = text
            .split("tool (")
            .nth(1)
            .and_then(|rest| rest.split(')').next())
            .expect("a tool block");
        let mut names: Vec<&str> = tools
            .split_whitespace()
            .filter_map(|path| path.rsplit('/').next())
            .collect();
        names.sort_unstable();
        assert_eq!(names, PROGRAMS);
    }
}
