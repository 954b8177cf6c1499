//! The commands of the book's pages. Stages run them where their programs and servers are.
//!
//! Commands are in `console` blocks. A block that no stage can run is a `text` block, and the page says what it needs:
//! a registry, a name in capitals, or a person who ends it.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use fs_err as fs;
use local_cluster::project::{Project, create_empty_dir};
use local_cluster::{Cluster, command};

/// Pages about Kubernetes. The last one grows the volumes, which can't be undone.
const KUBERNETES: &[&str] = &[
    "start/kubernetes.md",
    "use/clients.md",
    // Installs `kubectl zk`, which later pages may use.
    "operate/tools.md",
    "operate/monitoring.md",
    "operate/undo.md",
    "operate/status.md",
    "operate/recover.md",
    "operate/operator.md",
    "operate/backup.md",
    "operate/security.md",
    "operate/changes.md",
];
/// What every page about Kubernetes expects, and the first one deletes at its end.
const CREATE_DEMO: &str = "kubectl apply --filename deploy/examples/small.yaml
kubectl wait --for=condition=Ready zk/demo --timeout=5m";
/// Pages about Docker Compose.
pub(crate) const COMPOSE: &[&str] = &["start/compose.md"];
/// Pages about the Debian package. The first one removes the package at its end.
pub(crate) const DEBIAN: &[&str] = &["start/debian.md", "move/apache.md"];
/// The page about the programs in `examples`.
pub(crate) const EXAMPLES: &[&str] = &["../examples/README.md"];

/// Where the pages' commands build. In the common directory, they would replace the programs of other stages.
pub(crate) fn build_directory(project: &Project) -> PathBuf {
    project.target.join("pages")
}

/// Where the examples build. Cargo locks a directory while it builds, so in that of the other pages an example
/// could wait for minutes before it starts.
pub(crate) fn examples_build_directory(project: &Project) -> PathBuf {
    project.target.join("examples")
}

/// Runs every block of every page about Kubernetes; a block fails with its first command that fails.
pub(crate) fn run_on_kubernetes(project: &Project, cluster: &Cluster, log: &Path) -> Result<()> {
    let kubectl = cluster.tool("kubectl");
    let tools = kubectl.parent().context("kubectl is in no directory")?;
    let path = std::env::var("PATH").unwrap_or_default();
    let plugins = project.target.join("kubectl-plugins");
    create_empty_dir(&plugins)?;
    let path = format!("{}:{path}", plugins.display());
    for page in KUBERNETES {
        let create_demo = std::iter::once(CREATE_DEMO.to_owned());
        for block in create_demo.chain(commands(project, &[page])?) {
            let mut shell = Command::new("bash");
            shell
                .args(["-euo", "pipefail", "-c", &block])
                .current_dir(&project.root)
                .env("CARGO_TARGET_DIR", build_directory(project))
                .env("XDG_BIN_HOME", &plugins)
                .env("KUBECONFIG", cluster.kubeconfig())
                .env("PATH", format!("{}:{path}", tools.display()));
            command::run_logged(&mut shell, log)
                .with_context(|| format!("docs/{page} has a command that fails:\n{block}"))?;
        }
    }
    Ok(())
}

/// The blocks of these pages. Fails if a page has none.
pub(crate) fn commands(project: &Project, pages: &[&str]) -> Result<Vec<String>> {
    let mut commands = Vec::new();
    for page in pages {
        let blocks = console_blocks(&fs::read_to_string(project.root.join("docs").join(page))?);
        ensure!(!blocks.is_empty(), "docs/{page} has no `console` block");
        commands.extend(blocks);
    }
    Ok(commands)
}

/// The contents of the page's `console` blocks, without their indentation. Leaves out tasks such as `cargo xtask up`,
/// which are stages themselves.
pub(crate) fn console_blocks(page: &str) -> Vec<String> {
    let mut blocks = Vec::new();
    let mut lines = page.lines();
    while let Some(start) = lines.find(|line| line.trim() == "```console") {
        let indentation = start.len() - start.trim_start().len();
        let block = lines
            .by_ref()
            .take_while(|line| line.trim() != "```")
            .map(|line| line.get(indentation..).unwrap_or_default());
        blocks.push(block.collect::<Vec<_>>().join("\n"));
    }
    blocks.retain(|block| !block.starts_with("cargo xtask "));
    blocks
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn only_console_blocks_are_commands() {
        let page = "text\n```text\nno\n```\n1. a\n\n   ```console\n   one\n     two\n   ```\n```console\nthree\n```\n";
        assert_eq!(console_blocks(page), ["one\n  two", "three"]);
    }

    #[test]
    fn the_commands_of_every_page_are_run() {
        let docs = Path::new("../docs");
        let read = |page: &str| fs::read_to_string(docs.join(page)).expect("a page");
        let summary = read("SUMMARY.md");
        let links = summary.split("](").skip(1);
        let pages = links.filter_map(|rest| rest.split(')').next());
        // The commands in `inside` run tests.
        let with_commands: BTreeSet<&str> = pages
            .filter(|page| !page.starts_with("inside/") && !console_blocks(&read(page)).is_empty())
            .collect();
        // The end-to-end cases run these, because they need ensembles of Apache's server.
        let adoptions = &["move/adoption.md", "move/observe.md"];
        let run = [KUBERNETES, COMPOSE, DEBIAN, adoptions].concat();
        assert_eq!(
            BTreeSet::from_iter(run),
            with_commands,
            "the lists at the top of this file, and the pages with commands"
        );
    }
}
