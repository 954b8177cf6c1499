//! Does what GitOps tools do repeatedly: applies the same manifest, and looks for differences.

use crate::ensemble::NAME;
use crate::objects;
use crate::operator;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::Outcome;
use std::time::Duration;

pub(super) fn run(suite: &mut Suite) -> Outcome {
    suite.ensemble()?;
    // The field manager `gitops` writes the resource.
    suite.end_idle_period();
    let example = suite.small_example();
    let kube = &suite.kube;
    let before = objects::read(kube, NAME)?;
    let generation = || Ok::<_, String>(kube.get(&["zk", NAME])?["metadata"]["generation"].clone());
    let first = generation()?;
    for _ in 0..3 {
        let output = kube.run(&["apply", "--filename", &example])?;
        ensure(output.contains("unchanged"), || output.clone())?;
        // `kubectl diff` fails if there is a difference.
        let difference = kube.run(&["diff", "--filename", &example])?;
        ensure(difference.is_empty(), || difference.clone())?;
    }
    let output = kube.run(&["apply", "--dry-run=server", "--filename", &example])?;
    ensure(output.contains("unchanged (server dry run)"), || output.clone())?;
    // Another field manager takes over every field that the manifest sets.
    let apply = ["apply", "--server-side", "--force-conflicts"];
    let manager = ["--field-manager=gitops", "--filename", &example];
    for _ in 0..2 {
        kube.run(&[apply, manager].concat())?;
    }
    run_second_operator(suite)?;
    let mut changes = objects::changes(&before, &objects::read(kube, NAME)?);
    // The resource itself records the new field manager.
    changes.retain(|change| !change.starts_with(&format!("ZooKeeperCluster {NAME}")));
    ensure(changes.is_empty(), || {
        format!("applying the same manifest again caused writes: {changes:?}")
    })?;
    let last = generation()?;
    ensure(last == first, || {
        format!("the generation changed from {first} to {last}, although the spec never changed")
    })?;
    // The first field manager takes its fields back.
    kube.run(&["apply", "--filename", &example])?;
    suite.begin_idle_period()
}

/// Installs an operator in another namespace that watches the same cluster with another server image.
/// It must report that it leaves the cluster alone.
fn run_second_operator(suite: &Suite) -> Outcome {
    let kube = &suite.kube;
    let namespace = format!("{}-operator", kube.namespace);
    let watched = format!("watchNamespaces=[{:?}]", kube.namespace);
    let image = "defaultServerImage=\"another:1\"";
    let values = [watched.as_str(), image, "crds.install=false"];
    let outcome = operator::install_with(kube, &suite.environment, &namespace, &values);
    let outcome = outcome.and_then(|()| {
        let state = "the second operator leaves the cluster alone";
        wait_until(state, Duration::from_secs(30), || {
            let events = kube.list(&["events.events.k8s.io"])?;
            let mut reasons = events.iter().map(|event| &event["reason"]);
            ensure(reasons.any(|reason| reason == "ManagedByOtherOperator"), || {
                format!("no such Event among {}", events.len())
            })
        })
    });
    let uninstalled = kube.helm(&["uninstall", operator::RELEASE, "--namespace", &namespace]);
    let deleted = kube.delete_namespace(&namespace);
    // The first error is the most useful one.
    outcome.and(uninstalled.map(drop)).and(deleted)
}
