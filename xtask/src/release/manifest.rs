//! `deploy/operator.yaml`: the manifest for installing the operator without Helm.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, bail};
use fs_err as fs;
use local_cluster::command;
use local_cluster::project::Project;

use super::version;
use crate::names::{CHART, OPERATOR, OPERATOR_NAMESPACE};

/// The committed manifest.
const PATH: &str = "deploy/operator.yaml";

/// Renders the manifest from a chart with its default values.
pub(crate) fn render(helm: &Path, chart: &Path) -> Result<String> {
    let rendered = command::output(
        Command::new(helm)
            .args(["template", OPERATOR])
            .arg(chart)
            .args(["--namespace", OPERATOR_NAMESPACE]),
    )?;
    Ok(from_helm(&rendered))
}

/// Adds the Namespace and removes the labels and comments that only Helm needs.
fn from_helm(rendered: &str) -> String {
    let is_for_helm = |line: &&str| {
        let line = line.trim_start();
        line.starts_with("helm.sh/")
            || line.starts_with("app.kubernetes.io/managed-by: Helm")
            || line.starts_with("# Source: ")
    };
    let mut text = format!(
        "# The operator and its CustomResourceDefinitions:\n\
         #   kubectl apply --server-side -f deploy/operator.yaml\n\
         # Generated from charts/zabra-operator by `cargo xtask manifest`.\n\
         apiVersion: v1\nkind: Namespace\nmetadata:\n  name: {OPERATOR_NAMESPACE}\n"
    );
    for line in rendered.lines().filter(|line| !is_for_helm(line)) {
        text.push_str(line);
        text.push('\n');
    }
    // Helm 4.2 keeps the empty line at the end of a template, and Helm 4.1 removes it.
    text.replace("\n\n---\n", "\n---\n")
}

/// Writes the copies of the version and the committed manifest. With `check`, only fails if one is stale.
pub(crate) fn generate(project: &Project, helm: &Path, check: bool) -> Result<()> {
    version::update_copies(&project.root, check)?;
    let path = project.root.join(PATH);
    let rendered = render(helm, &project.root.join(CHART))?;
    if !check {
        fs::write(&path, rendered)?;
    } else if fs::read_to_string(&path)? != rendered {
        bail!("{PATH} is stale: run `cargo xtask manifest`");
    }
    Ok(())
}
