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

const BLOCK: &str = "```console\n";

/// Gives the commands a kubeconfig in `$0` whose namespace is `$1`.
const PROLOGUE: &str = r#"cp "$KUBECONFIG" "$0"
KUBECONFIG=$0
kubectl config set-context --current --namespace "$1""#;

/// Runs the `console` blocks of a section about the source.
pub(super) fn run(suite: &Suite, source: Source, heading: &str) -> Outcome {
    let page = super::read(suite, "docs/move/adoption.md")?.replace(PRAVEGA_NAME, source.name());
    let [bitnami, pravega] =
        sections(&page, "##", ["From Bitnami's chart", "From pravega's operator"])?;
    let tested = [PLAN, MOVE_IN, GO_BACK, FINISH, CLAIM];
    let texts = sections(if source.is_pravega() { pravega } else { bitnami }, "###", tested)?;
    let text = tested.into_iter().zip(texts).find(|(title, _)| *title == heading);
    run_blocks(suite, heading, text.unwrap_or_default().1)
}

/// Creates the Secret that an observer needs beside a secured release of Bitnami's chart.
pub(super) fn secure_observer(suite: &Suite) -> Outcome {
    const HEADING: &str = "On Kubernetes";
    let page = super::read(suite, "docs/move/observe.md")?;
    let [text] = sections(&page, "##", [HEADING])?;
    run_blocks(suite, HEADING, text)
}

/// The texts below the `tested` headings of a level. Fails if any other part has commands.
fn sections<'a, const N: usize>(
    text: &'a str,
    level: &str,
    tested: [&str; N],
) -> Outcome<[&'a str; N]> {
    let mut found = [""; N];
    for (title, body) in text.split(&format!("\n{level} ")).filter_map(|part| part.split_once('\n'))
    {
        match tested.iter().position(|heading| *heading == title) {
            Some(index) => found[index] = body,
            None => {
                ensure(!body.contains(BLOCK), || format!("no case runs the section {title:?}"))?
            }
        }
    }
    Ok(found)
}

fn run_blocks(suite: &Suite, heading: &str, text: &str) -> Outcome {
    let mut script = vec![PROLOGUE];
    script.extend(text.split(BLOCK).skip(1).filter_map(|block| block.split("```").next()));
    ensure(script.len() > 1, || format!("the section {heading:?} has no commands"))?;

    let environment = &suite.environment;
    let tools = [&environment.kubectl, &environment.helm, &environment.plugin]
        .map(|tool| tool.with_file_name("").display().to_string());
    let mut shell = Command::new("bash");
    shell
        .args(["-euo", "pipefail", "-c", &script.join("\n")])
        .arg(suite.directory().join("kubeconfig"))
        .arg(&suite.kube.namespace)
        .current_dir(&environment.project)
        // The page asks the reader to set these two.
        .env("claim", EXISTING_CLAIM)
        .env("chart", chart_directory(suite))
        .env("KUBECONFIG", &environment.kubeconfig)
        .env("PATH", format!("{}:{}", tools.join(":"), env::var("PATH").unwrap_or_default()));
    note!("{}", run_command(&mut shell)?);
    Ok(())
}
