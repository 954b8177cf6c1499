//! Runs the commands of the book's pages about the sources.

use super::source::{PRAVEGA_NAME, Source};
use crate::kube::run_command;
use crate::suite::Suite;
use crate::wait::ensure;
use harness::Outcome;
use std::env;
use std::process::Command;

/// The sections that have commands. Both pages have each, and some case runs each.
pub(super) const PLAN: &str = "Read the plan";
pub(super) const MOVE_IN: &str = "Move in";
pub(super) const GO_BACK: &str = "Go back";
pub(super) const FINISH: &str = "Finish";

/// Gives the commands a kubeconfig in `$0` whose namespace is `$1`.
const PROLOGUE: &str = r#"cp "$KUBECONFIG" "$0"
KUBECONFIG=$0
kubectl config set-context --current --namespace "$1""#;

/// Runs the `console` blocks of a section.
pub(super) fn run(suite: &Suite, source: Source, heading: &str) -> Outcome {
    let path = if source.is_pravega() { "docs/move/pravega.md" } else { "docs/move/bitnami.md" };
    let page = super::read(suite, path)?.replace(PRAVEGA_NAME, source.name());
    let mut script = vec![PROLOGUE];
    for (title, text) in page.split("\n## ").filter_map(|section| section.split_once('\n')) {
        for block in text.split("```console\n").skip(1) {
            ensure([PLAN, MOVE_IN, GO_BACK, FINISH].contains(&title), || {
                format!("no case runs the section {title:?} of {path}")
            })?;
            script.extend(block.split("```").next().filter(|_| title == heading));
        }
    }
    ensure(script.len() > 1, || format!("{path} has no commands in the section {heading:?}"))?;
    let environment = &suite.environment;
    let tools = [&environment.kubectl, &environment.helm, &environment.plugin]
        .map(|tool| tool.with_file_name("").display().to_string());
    let mut shell = Command::new("bash");
    shell
        .args(["-euo", "pipefail", "-c", &script.join("\n")])
        .arg(suite.directory().join("kubeconfig"))
        .arg(&suite.kube.namespace)
        .current_dir(&environment.project)
        .env("KUBECONFIG", &environment.kubeconfig)
        .env("PATH", format!("{}:{}", tools.join(":"), env::var("PATH").unwrap_or_default()));
    note!("{}", run_command(&mut shell)?);
    Ok(())
}
