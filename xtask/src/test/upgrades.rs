//! The stages that upgrade from the last release and return to it, by the changelog's steps.

use std::env;
use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use local_cluster::progress::Step;
use local_cluster::{Cluster, command};

use super::nextest;
use super::stages::Session;
use crate::names::VERSION;
use crate::programs::S3_SERVER;
use crate::upgrades::{Build, Release, changelog, surface};

/// The filterset of the tests that need the last release's programs.
pub(super) const TESTS: &str = "binary(server) & test(/^releases::(rolling|record)::/)";
/// With this variable, the stages first write the samples and the surface of the last release.
const RECORD: &str = "RECORD_RELEASE";

impl Session<'_> {
    /// Rolls ensembles of processes.
    pub(super) fn upgrade_on_machines(&self, log: &Path, step: &Step) -> Result<()> {
        let (release, build) = self.last_release()?;
        let run = |module: &str| {
            let mut tests = self.ignored_tests(&format!("{TESTS} & test(/::{module}::/)"))?;
            self.describe_upgrade(&mut tests, &release, &build, "on machines")?;
            nextest::run(&mut tests, log, step)
        };

        if env::var_os(RECORD).is_some() {
            surface::record(&release, &build)?;
            run("record")?;
        }
        run("rolling")
    }

    /// Upgrades the chart on a new cluster, because the last release must be the first to install its CRDs.
    pub(super) fn upgrade_on_kubernetes(&self, log: &Path) -> Result<()> {
        let (release, build) = self.last_release()?;
        self.run_xtask(&["down"], log)?;
        let mut up = self.xtask(&["up", "--memory", "--cluster-only", "--programs"])?;
        command::run_logged(up.arg(self.built("")), log)?;
        Cluster::find(self.project, self.instance)?.import_images(&build.images)?;

        let mut tests = self.e2e_command()?;
        self.describe_upgrade(&mut tests, &release, &build, "on Kubernetes")?;
        tests.env("S3_SERVER", S3_SERVER.install(self.project, self.progress)?);
        command::run_logged(&mut tests, log)
    }

    pub(super) fn last_release(&self) -> Result<(Release, Build)> {
        let release = Release::last(&self.project.root)?;
        let build = release.build(self.project, self.progress)?;
        ensure!(
            build.version()? != VERSION,
            "the last release is {VERSION}, too: raise the version in Cargo.toml"
        );
        Ok((release, build))
    }

    /// Tells the tests where the last release is, and the changelog's commands for a `place`.
    fn describe_upgrade(
        &self,
        tests: &mut Command,
        release: &Release,
        build: &Build,
        place: &str,
    ) -> Result<()> {
        let version = build.version()?;
        let steps = |heading: String| changelog::steps(&self.project.root, &heading);
        tests
            .env("LAST_RELEASE_VERSION", &version)
            .env("LAST_RELEASE_SOURCE", &build.source)
            .env("LAST_RELEASE_SERVER", build.programs.join("zabra"))
            .env("LAST_RELEASE_SAMPLES", &release.dir)
            .env("UPGRADE_STEPS", steps(format!("Upgrade from {version} {place}"))?)
            .env("RETURN_STEPS", steps(format!("Return to {version} {place}"))?);
        Ok(())
    }
}
