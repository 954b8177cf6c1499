//! `deploy/crds.yaml` and `deploy/operator.yaml`: the manifests for installing the operator without Helm.
//!
//! They are two files, because deleting the CRDs with the operator would delete every ensemble.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, bail};
use fs_err as fs;
use local_cluster::command;
use local_cluster::project::Project;

use super::version;
use crate::names::{CHART, OPERATOR, OPERATOR_NAMESPACE};

/// Renders the manifests from a chart with its default values. Returns the name and the text of each.
pub(crate) fn render(helm: &Path, chart: &Path) -> Result<[(&'static str, String); 2]> {
    let template = |options: &[&str]| {
        let mut helm = Command::new(helm);
        helm.args(["template", OPERATOR]).arg(chart).args(["--namespace", OPERATOR_NAMESPACE]);
        command::output(helm.args(options)).map(|rendered| from_helm(&rendered))
    };
    let origin = "# Generated from charts/zabra-operator by `cargo xtask manifest`.\n";
    let crds = format!(
        "# The CustomResourceDefinitions and their admission policies. Deleting them deletes every ensemble.\n{origin}{}",
        template(&["--show-only", "templates/crd.yaml"])?
    );
    let operator = format!(
        "# The operator:\n\
         #   kubectl apply --server-side -f deploy/crds.yaml -f deploy/operator.yaml\n\
         {origin}apiVersion: v1\nkind: Namespace\nmetadata:\n  name: {OPERATOR_NAMESPACE}\n{}",
        template(&["--set", "crds.install=false"])?
    );
    Ok([("crds.yaml", crds), ("operator.yaml", operator)])
}

/// Removes the labels and comments that only Helm needs.
fn from_helm(rendered: &str) -> String {
    let is_for_helm = |line: &&str| {
        let line = line.trim_start();
        line.starts_with("helm.sh/")
            || line.starts_with("app.kubernetes.io/managed-by: Helm")
            || line.starts_with("# Source: ")
    };
    let mut text = String::new();
    for line in rendered.lines().filter(|line| !is_for_helm(line)) {
        text.push_str(line);
        text.push('\n');
    }
    // Helm 4.2 keeps the empty line at the end of a template, and Helm 4.1 removes it.
    text.replace("\n\n---\n", "\n---\n")
}

/// Writes the copies of the version and the committed manifests. With `check`, only fails if one is stale.
pub(crate) fn generate(project: &Project, helm: &Path, check: bool) -> Result<()> {
    version::update_copies(&project.root, check)?;
    for (name, rendered) in render(helm, &project.root.join(CHART))? {
        let path = project.root.join("deploy").join(name);
        if !check {
            fs::write(&path, rendered)?;
        } else if fs::read_to_string(&path)? != rendered {
            bail!("deploy/{name} is stale: run `cargo xtask manifest`");
        }
    }
    Ok(())
}
