//! Builds cert-manager for the end-to-end tests.

use std::path::{Path, PathBuf};

use anyhow::Result;
use fs_err as fs;
use local_cluster::command::{self, go};
use local_cluster::prerequisites::{GO, ensure_installed};
use local_cluster::progress::Progress;
use local_cluster::project::Project;

/// The module with the program.
const MODULE: &str = "tests/e2e/cert-manager";
/// The files that determine the result of the build.
const SOURCES: [&str; 3] = ["go.mod", "go.sum", "main.go"];

/// Returns the directory with the program `cert-manager` and its resource definitions in `crds`.
/// Builds it unless it is in the cache. The first build takes minutes.
pub(crate) fn build(project: &Project, progress: &Progress, log: &Path) -> Result<PathBuf> {
    let module = project.root.join(MODULE);
    project.cached("cert-manager", &project.read_all(MODULE, &SOURCES)?, |built| {
        ensure_installed(project, progress, &[GO])?;
        let crds = built.join("crds");
        fs::create_dir_all(&crds)?;
        let program = built.join("cert-manager");
        // It issues a few certificates, so an optimised build would only cost time.
        let mut build = go(&module, &["build", "-gcflags=all=-N -l -dwarf=false", "-o"]);
        command::run_logged(build.arg(program).args(["-ldflags=-s -w", "."]), log)?;
        let dependency = "github.com/cert-manager/cert-manager";
        let mut list = go(&module, &["list", "-m", "-f={{.Dir}}", dependency]);
        let source = PathBuf::from(command::output(&mut list)?.trim());
        for definition in fs::read_dir(source.join("deploy/crds"))? {
            let definition = definition?;
            fs::write(crds.join(definition.file_name()), fs::read(definition.path())?)?;
        }
        Ok(())
    })
}
