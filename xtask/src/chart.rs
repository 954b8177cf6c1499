//! Tests the Helm chart.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use anyhow::{Result, bail, ensure};
use local_cluster::command;

/// The parts of the value `monitoring`, which are off by default.
const MONITORING: [&str; 4] = ["serviceMonitor", "podMonitor", "prometheusRule", "dashboard"];

/// Lints the chart and renders it with different values.
pub(crate) fn check(helm: &Path, chart: &Path, log: &Path) -> Result<()> {
    command::run_logged(Command::new(helm).args(["lint", "--strict"]).arg(chart), log)?;
    let template = |values: &[String]| {
        let mut command = Command::new(helm);
        command
            .args(["template", "zookeeper-operator", "--include-crds"])
            .args(["--namespace", "operators"])
            .arg(chart);
        for value in values {
            command.args(["--set-json", value]);
        }
        command::output(&mut command)
    };
    let default = template(&[])?;
    ensure!(
        has_kind(&default, "ClusterRole") && has_kind(&default, "ClusterRoleBinding"),
        "without watchNamespaces, the operator has no permissions in all namespaces"
    );
    ensure!(
        !default.contains("WATCH_NAMESPACE"),
        "without watchNamespaces, the operator does not watch all namespaces"
    );
    let monitoring = MONITORING.map(|part| format!("monitoring.{part}.enabled=true"));
    let mut values = monitoring.to_vec();
    values.push(r#"watchNamespaces=["two","one"]"#.to_owned());
    check_namespaces(&template(&values)?, &["one", "two"])?;
    let runbooks = r#"monitoring.prometheusRule={"enabled":true,"runbookUrl":"https://docs/page"}"#;
    let rendered = template(&[runbooks.to_owned()])?;
    let count = |text: &str| rendered.matches(text).count();
    ensure!(
        count("- alert: ") > 0 && count("- alert: ") == count("https://docs/page#zookeeper"),
        "an alert has no runbook_url"
    );
    if template(&[r#"watchNamespaces=["No Name"]"#.to_owned()]).is_ok() {
        bail!("the chart accepts the invalid namespace `No Name`");
    }
    for value in ["image.repository=\"mirror/zk\"", "image.tag=\"1@sha256:0\""] {
        if template(&[value.to_owned()]).is_ok() {
            bail!("with {value}, the chart guesses the name of the server's image");
        }
    }
    Ok(())
}

/// Checks that the operator watches exactly these namespaces and has permissions in no others.
fn check_namespaces(rendered: &str, namespaces: &[&str]) -> Result<()> {
    ensure!(
        !has_kind(rendered, "ClusterRole") && !has_kind(rendered, "ClusterRoleBinding"),
        "the operator has permissions in all namespaces"
    );
    for kind in ["Role", "RoleBinding"] {
        let found: BTreeSet<&str> = documents(rendered, kind)
            .filter(|document| !document.contains("-lease\n"))
            .filter_map(|document| field(document, "  namespace: "))
            .collect();
        let expected: BTreeSet<&str> = namespaces.iter().copied().collect();
        ensure!(found == expected, "{kind}s are in {found:?}");
    }
    let value = format!("value: {:?}", namespaces.join(","));
    ensure!(rendered.contains(&value), "the Deployment does not contain `{value}`");
    ensure!(has_kind(rendered, "PodMonitor"), "there is no PodMonitor");
    for monitor in documents(rendered, "PodMonitor") {
        ensure!(
            namespaces.iter().all(|namespace| monitor.contains(&format!("- {namespace}\n"))),
            "the PodMonitor selects other namespaces: {monitor}"
        );
    }
    Ok(())
}

fn documents<'a>(rendered: &'a str, kind: &str) -> impl Iterator<Item = &'a str> {
    let line = format!("kind: {kind}\n");
    rendered.split("\n---\n").filter(move |document| {
        document.contains(&format!("\n{line}")) || document.starts_with(&line)
    })
}

fn has_kind(rendered: &str, kind: &str) -> bool {
    documents(rendered, kind).next().is_some()
}

fn field<'a>(document: &'a str, key: &str) -> Option<&'a str> {
    document.lines().find_map(|line| line.strip_prefix(key))
}
