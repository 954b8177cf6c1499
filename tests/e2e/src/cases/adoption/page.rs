//! Runs the commands of the book's pages about the sources.

use super::source::{EXISTING_CLAIM, PRAVEGA_NAME, Source, chart_directory};
use crate::kube::run_command;
use crate::suite::Suite;
use crate::wait::ensure;
use harness::Outcome;
use std::env;
use std::process::Command;

/// The sections that have commands. Some case runs each.
pub(super) const PLAN: &str = "Read the plan";
pub(super) const MOVE_IN: &str = "Move in";
pub(super) const GO_BACK: &str = "Go back";
pub(super) const FINISH: &str = "Finish";
pub(super) const CLAIM: &str = "An existing claim";

/// Gives the commands a kubeconfig in `$0` whose namespace is `$1`.
const PROLOGUE: &str = r#"cp "$KUBECONFIG" "$0"
KUBECONFIG=$0
kubectl config set-context --current --namespace "$1""#;

/// Runs the `console` blocks of a section of the source's page.
pub(super) fn run(suite: &Suite, source: Source, heading: &str) -> Outcome {
    let path = if source.is_pravega() { "docs/move/pravega.md" } else { "docs/move/bitnami.md" };
    let page = super::read(suite, path)?.replace(PRAVEGA_NAME, source.name());
    run_section(suite, path, &page, heading, &[PLAN, MOVE_IN, GO_BACK, FINISH, CLAIM])
}

/// Creates the Secret that an observer needs beside a secured release of Bitnami's chart.
pub(super) fn secure_observer(suite: &Suite) -> Outcome {
    const PATH: &str = "docs/move/observe.md";
    const HEADING: &str = "On Kubernetes";
    run_section(suite, PATH, &super::read(suite, PATH)?, HEADING, &[HEADING])
}

/// `tested` are the sections that may have commands.
fn run_section(suite: &Suite, path: &str, page: &str, heading: &str, tested: &[&str]) -> Outcome {
    let mut script = vec![PROLOGUE];
    for (title, text) in page.split("\n## ").filter_map(|section| section.split_once('\n')) {
        for block in text.split("```console\n").skip(1) {
            ensure(tested.contains(&title), || {
                format!("no case runs the section {title:?} of {path}")
            })?;
            if title == heading {
                script.extend(block.split("```").next());
            }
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
        // Bitnami's page asks the reader to set these two.
        .env("claim", EXISTING_CLAIM)
        .env("chart", chart_directory(suite))
        .env("KUBECONFIG", &environment.kubeconfig)
        .env("PATH", format!("{}:{}", tools.join(":"), env::var("PATH").unwrap_or_default()));
    note!("{}", run_command(&mut shell)?);
    Ok(())
}
