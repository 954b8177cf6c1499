//! Labels, CPU and memory change under writing clients, and no member restarts.

use super::faults::disconnects::Clients;
use crate::ensemble::{self, Ensemble, NAME, READY_TIMEOUT};
use crate::kube::{degraded, manifest};
use crate::network::get_admin_page;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::{Context, Outcome};
use serde_json::json;
use std::time::Instant;

pub(super) fn run(suite: &mut Suite) -> Outcome {
    suite.run_in_own_namespace("in-place", &[], check)
}

fn check(suite: &Suite) -> Outcome {
    let kube = &suite.kube;
    let spec = json!({
        "replicas": 3,
        "storage": {"data": {"size": "1Gi"}},
        "pod": {"resources": {"requests": {"cpu": "10m", "memory": "1Mi"}}},
    });
    kube.apply(&manifest(NAME, &spec))?;
    let before = suite.wait_until_ready(NAME)?;
    let mut clients = Clients::start(suite, &before)?;

    kube.patch_spec(NAME, &json!({"pod": {"resources": {"limits": {"memory": "2Mi"}}}}))?;
    wait_until("the limit is refused", READY_TIMEOUT, || {
        degraded(&kube.get(&["zk", NAME])?, "MemoryLimitTooLow", &["set at least"])
    })?;

    // A first limit, a higher one and a lower one.
    for (limit_mib, cpu) in [(512, "10m"), (1024, "20m"), (384, "20m")] {
        let (limit, started) = (format!("{limit_mib}Mi"), Instant::now());
        let change = json!({
            "metadata": {"labels": {"size": limit}},
            "pod": {"resources": {"requests": {"cpu": cpu}, "limits": {"memory": limit}}},
        });
        kube.plugin(&["diff", NAME, "--patch", &json!({"spec": change}).to_string()])?;
        kube.patch_spec(NAME, &change)?;
        suite.wait_until_ready(NAME)?.ensure_same_members(&before)?;
        note!("  all members have {limit} after {:.1?}", started.elapsed());
        let labelled = kube.list(&["pods", &format!("--selector=size={limit}")])?.len();
        ensure(labelled == 3, || format!("{labelled} pods have the label"))?;
        wait_until("the budgets follow", READY_TIMEOUT, || {
            check_budgets(&before, limit_mib << 20)
        })?;
    }
    let failures = clients.count("labels and memory change", None, clients.wait_for_writes()?);
    ensure(failures.is_empty(), || failures.join("\n"))?;
    drop(clients);

    // Kubernetes can't remove a limit from a running pod.
    let file = suite.directory().join("first.json");
    std::fs::write(&file, manifest(NAME, &spec).to_string()).context(file.display())?;
    let diff = kube
        .plugin_command(&["diff", NAME, "--filename", &file.to_string_lossy()])
        .output()
        .context("run diff")?;
    ensure(diff.status.code() == Some(3), || format!("diff predicts no restart: {diff:?}"))?;
    kube.patch_spec(NAME, &json!({"pod": {"resources": {"limits": null}}}))?;
    ensemble::wait_until_replaced(kube, &before.uids())?;
    let restarts = ensemble::restart_events(kube)?;
    let explained = restarts.iter().filter(|(_, note)| note.contains("cannot be removed"));
    ensure(explained.count() == 3, || format!("{restarts:?}"))
}

fn check_budgets(ensemble: &Ensemble, limit_bytes: u64) -> Outcome {
    for member in &ensemble.members {
        let page = get_admin_page(&member.uid, "/commands/configuration")?;
        for budget in ["connection_memory_max_bytes", "commit_log_max_bytes"] {
            ensure(page[budget] == limit_bytes / 8, || {
                format!("{budget} of {}: {page}", member.pod)
            })?;
        }
    }
    Ok(())
}
