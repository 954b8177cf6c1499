//! Members run without the operator, and a new installation does not restart them.

use crate::ensemble::{self, NAME};
use crate::operator;
use crate::suite::Suite;
use crate::wait::ensure;
use crate::writer::now;
use harness::Outcome;
use std::time::Duration;

pub(super) fn run(suite: &mut Suite) -> Outcome {
    let before = suite.ensemble()?;
    suite.end_idle_period();
    let kube = &suite.kube;
    let earlier = ensemble::restart_events(kube)?.len();
    let mut writer = suite.start_writer(&before, "reinstall", 100)?;
    let since = now();
    let claims = || kube.run(&["get", "pvc", "--output=jsonpath={.items[*].metadata.uid}"]);
    let claims_before = claims()?;
    operator::uninstall(kube)?;
    writer.wait_for_writes(100)?;
    kube.run(&["get", "crd", "zookeeperclusters.zookeeper.ensemble.dev"])?;
    kube.run(&["get", "zk", NAME])?;
    for member in &before.members {
        let metadata = &kube.get(&["pod", &member.pod])?["metadata"];
        ensure(metadata["uid"] == member.uid && metadata["deletionTimestamp"].is_null(), || {
            format!("{} was deleted together with the operator", member.pod)
        })?;
        let report = ensemble::member_report(&member.uid)?;
        ensure(report["serving"] == true, || format!("{} does not serve: {report}", member.pod))?;
    }
    let claims_after = claims()?;
    ensure(!claims_after.is_empty() && claims_after == claims_before, || {
        format!("the volume claims changed from {claims_before} to {claims_after}")
    })?;
    writer.verify(&before.members, Some(100))?;

    // An operator for some namespaces has no permissions in the others.
    let namespaces = [kube.namespace.as_str(), "default"];
    operator::install_for(kube, &suite.environment, &namespaces)?;
    let notes = kube.helm(&["get", "notes", operator::RELEASE])?;
    ensure(notes.contains("Create an ensemble"), || format!("an installation prints: {notes}"))?;
    let selector = "--selector=app.kubernetes.io/name=zabra-operator";
    let bindings = kube.list(&["clusterrolebindings", selector])?;
    ensure(bindings.is_empty(), || format!("the chart created {bindings:?}"))?;
    // The second reconciliation is caused by a change of the resource.
    let timeout = Duration::from_secs(60);
    let count = suite.wait_for_reconciles(0, 1, timeout)?;
    let annotation = format!("e2e.ensemble.dev/touch={}", kube.namespace);
    kube.run(&["annotate", "zk", NAME, &annotation])?;
    suite.wait_for_reconciles(count, 1, timeout)?;
    let after = suite.wait_until_ready(NAME)?;
    after.ensure_same_members(&before)?;
    let restarts = ensemble::restart_events(kube)?.split_off(earlier);
    ensure(restarts.is_empty(), || format!("the new operator restarted {restarts:?}"))?;
    note!("  longest gap between two writes: {:.2} s", writer.longest_gap(since));
    suite.stop_and_verify(writer, &after)?;
    // The next run on this cluster uses another namespace.
    operator::install(kube, &suite.environment)?;
    // For Helm that was an upgrade, whose user needs other advice than a new one.
    let notes = kube.helm(&["get", "notes", operator::RELEASE])?;
    ensure(notes.contains("--watch") && !notes.contains("Create an ensemble"), || {
        format!("an upgrade prints: {notes}")
    })
}
