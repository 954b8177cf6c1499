//! Records the objects that the last release's operator has stored. `tests/reconcile/releases.rs` opens them.

use super::of_last_release;
use crate::cases::adoption::source::Source;
use crate::ensemble::{NAME, READY_TIMEOUT, ensure_ready};
use crate::kube::manifest;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::{Context, Outcome};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::Write;

const KINDS: &str = "zk,zkuser,zookeeperbackup,statefulsets,configmaps,secrets,services,serviceaccounts,pdb,networkpolicies,pvc";

/// Writes the objects of the ensemble `demo`, of its users and of its backups to a new file, one on each line.
pub(super) fn record(suite: &Suite, name: &str) -> Outcome {
    let mut objects = suite.kube.list(&[KINDS, "--all-namespaces"])?;
    objects.retain(|object| {
        let text = |field: &str| object["metadata"][field].as_str().unwrap_or_default();
        let is_unrelated = ["default", "kube-root-ca.crt", "kubernetes"].contains(&text("name"))
            || text("name").contains(super::PINNED);
        ["default", super::TEAM].contains(&text("namespace")) && !is_unrelated
    });

    let dir = of_last_release("kubernetes")?;
    fs::create_dir_all(&dir).context(dir.display())?;
    let mut file = File::create_new(dir.join(format!("{name}.jsonl")))
        .context("samples are recorded only once")?;
    objects.iter().try_for_each(|object| writeln!(file, "{object}")).context(name)
}

/// Records an adoption while it can be reverted, and once it is finished. Then deletes its objects.
pub(super) fn record_adoption(suite: &Suite) -> Outcome {
    let (kube, source) = (&suite.kube, Source::PravegaAsDemo);
    let wait_for = |phase: &str| {
        wait_until(phase, 3 * READY_TIMEOUT, || {
            let resource = kube.get(&["zk", NAME])?;
            ensure(resource["status"]["adoption"]["phase"] == phase, || {
                resource["status"].to_string()
            })?;
            if phase != "AwaitingApproval" {
                ensure_ready(&resource)?;
                kube.run(&[
                    "wait",
                    "zk",
                    NAME,
                    "--for=condition=Progressing=false",
                    "--timeout=0",
                ])?;
            }
            Ok::<Value, _>(resource)
        })
    };
    source.install(suite)?;
    kube.apply(&manifest(NAME, &json!({"replicas": 3, "adopt": {"statefulSetRef": {"name": NAME}, "accessLists": "Ignore"}})))?;
    let plan = wait_for("AwaitingApproval")?["status"]["adoption"]["planId"].take();
    kube.patch_spec(NAME, &json!({"adopt": {"approvedPlan": plan}}))?;
    wait_for("Holding")?;
    record(suite, "adoption-held")?;
    kube.patch_spec(NAME, &json!({"adopt": {"goal": "Finish"}}))?;
    wait_for("Finished")?;
    record(suite, "adoption-finished")?;

    source.release(suite)?;
    kube.run(&["delete", "zk", NAME, "--cascade=foreground"])?;
    kube.run(&[
        "delete",
        "zookeeperclusters.zookeeper.pravega.io,statefulsets,configmaps,secrets,pdb,pvc,pv",
        "--all",
    ])?;
    kube.run(&["delete", "services", "--field-selector=metadata.name!=kubernetes"]).map(drop)
}
