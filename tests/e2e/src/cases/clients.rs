//! Three client libraries with their default settings and the published connect string keep their
//! sessions during a rolling restart.
//!
//! Each program in `sessions/` opens sessions with a timeout of 10 s and an ephemeral node each, and
//! prints `connected`. Once a file exists, every session writes to its node, which fails if the
//! session has expired. Until then the sessions are idle, so they have the least time to reconnect.

use crate::ensemble::{self, NAME};
use crate::kube::Background;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::Outcome;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// Sessions of each library. A member accepts 60 connections from one address.
const SESSIONS: &str = "20";
const TIMEOUT: Duration = Duration::from_secs(90);

pub(super) fn run(suite: &mut Suite) -> Outcome {
    let before = suite.ensemble()?;
    suite.end_idle_period();
    let (kube, environment) = (&suite.kube, &suite.environment);
    let hosts = kube.read_secret(&format!("{NAME}-binding"), "connectString")?;
    note!("  {hosts}");

    let sources = environment.project.join("tests/e2e/sessions");
    let mut kazoo = with_cluster_dns(suite, &environment.python)?;
    kazoo.arg(sources.join("sessions.py"));
    let mut java = with_cluster_dns(suite, Path::new("java"))?;
    java.args(["-cp", &environment.classpath.clone()?]).arg(sources.join("Sessions.java"));
    let go = with_cluster_dns(suite, &environment.go_clients.clone()?.join("sessions"))?;
    let restarted = suite.directory().join("restarted");
    let mut clients = Vec::new();
    for (name, mut command) in [("kazoo", kazoo), ("Java", java), ("Go", go)] {
        let client = Background::start(command.args([&hosts, SESSIONS]).arg(&restarted))?;
        wait_until(&format!("{name} is connected"), TIMEOUT, || {
            let output = client.output()?;
            ensure(output.lines().any(|line| line == "connected"), || output)
        })?;
        clients.push((name, client));
    }

    kube.plugin(&["hand-over", NAME])?;
    kube.plugin(&["restart", NAME, "--timeout=180"])?;
    let uids = kube.run(&["get", "pods", "--output=jsonpath={.items[*].metadata.uid}"])?;
    ensure(before.members.iter().all(|member| !uids.contains(&member.uid)), || {
        "restart has ended before it replaced all pods".to_owned()
    })?;
    ensemble::wait_until_replaced(kube, &before.uids())?;
    fs::write(&restarted, "").map_err(|error| format!("write {}: {error}", restarted.display()))?;
    for (name, mut client) in clients {
        let status = wait_until(&format!("every session of {name} has written"), TIMEOUT, || {
            client.status()?.ok_or(client.output()?)
        })?;
        let output = client.output()?;
        ensure(status.success(), || format!("a session of {name} could not write:\n{output}"))?;
    }
    Ok(())
}

/// A command that runs `program` in the cluster's network, with the cluster's DNS as its resolver.
pub(super) fn with_cluster_dns(suite: &Suite, program: &Path) -> Outcome<Command> {
    let service = suite.kube.get(&["service", "kube-dns", "--namespace=kube-system"])?;
    let address = service["spec"]["clusterIP"].as_str().ok_or("kube-dns has no address")?;
    let file = suite.directory().join("resolv.conf");
    fs::write(&file, format!("nameserver {address}\n"))
        .map_err(|error| format!("write {}: {error}", file.display()))?;
    let mut command = suite.environment.command("unshare");
    command.args(["--mount", "sh", "-c", r#"mount --bind "$0" /etc/resolv.conf && exec "$@""#]);
    command.arg(file).arg(program);
    Ok(command)
}
