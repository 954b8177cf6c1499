//! A change that no member can start with: an image that does not exist, or a configuration that the
//! server rejects. It must stop only one member.

use super::{Changes, ChangingEnsemble, in_parallel, is_ready, prepare};
use crate::ensemble::{MemberPod, NAME, READY_TIMEOUT};
use crate::kube::{OPERATOR_NAMESPACE, condition, degraded};
use crate::operator;
use crate::registry::EmptyRegistry;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::Outcome;
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// The longest time without an acknowledged write, in seconds.
const GAP_MAX: f64 = 5.0;

struct BadChange {
    name: &'static str,
    spec: Value,
    correction: Value,
    /// What the message of `Degraded` must contain.
    words: [&'static str; 2],
}

pub(crate) fn missing_image(rolling: &mut Suite, scaling: &mut Suite) -> Outcome {
    let _registry = EmptyRegistry::start(&rolling.environment)?;
    let change = BadChange {
        name: "image",
        spec: json!({"image": EmptyRegistry::missing_image()}),
        correction: json!({"image": null}),
        words: ["Image", "does-not-exist"],
    };
    run(rolling, scaling, &change)?;
    upgrade_to_missing_image([rolling, scaling])
}

pub(crate) fn rejected_config(rolling: &mut Suite, scaling: &mut Suite) -> Outcome {
    let change = BadChange {
        name: "config",
        // The API server has no rule for the values of this key, but the server does.
        spec: json!({"config": {"localSessionsEnabled": "many"}}),
        correction: json!({"config": {"localSessionsEnabled": null}}),
        words: ["CrashLoopBackOff", "localSessionsEnabled"],
    };
    run(rolling, scaling, &change)
}

fn run(rolling: &mut Suite, scaling: &mut Suite, change: &BadChange) -> Outcome {
    prepare(rolling, scaling)?;
    let changes = Changes::start(rolling, scaling, change.name, None)?;
    let outcome = in_parallel(
        || check_bad_change(&changes.rollout, change),
        || check_bad_change(&changes.scale_up, change),
    );
    // Corrected even after a failure, because the next cases need both ensembles.
    let corrected = Instant::now();
    in_parallel(
        || rolling.kube.patch_spec(NAME, &change.correction),
        || scaling.kube.patch_spec(NAME, &change.correction),
    )?;
    outcome?;
    changes.complete(GAP_MAX)?;
    note!(
        "  both changes complete {:.1} s after the correction",
        corrected.elapsed().as_secs_f32()
    );
    Ok(())
}

/// Makes the change. The conditions must report it, and only one member may stop, however often the
/// operator reconciles.
fn check_bad_change(ensemble: &ChangingEnsemble<'_>, change: &BadChange) -> Outcome {
    let (suite, kube) = (ensemble.suite, &ensemble.suite.kube);
    kube.patch_spec(NAME, &change.spec)?;
    let problem = |resource: &Value| degraded(resource, "MemberCannotRun", &change.words);
    let message =
        wait_until("the problem is reported", READY_TIMEOUT, || problem(&ensemble.resource()?))?;
    note!("  {message}");
    wait_until("one member has stopped", READY_TIMEOUT, || ensure_one_stopped(ensemble))?;
    let count = operator::reconcile_count(kube, &suite.environment)?;
    suite.wait_for_reconciles(count, 6, Duration::from_secs(60))?;
    wait_until("the problem is still reported", READY_TIMEOUT, || {
        let resource = ensemble.resource()?;
        for (type_, expected) in
            [("Ready", "False"), ("Progressing", "True"), ("QuorumAvailable", "True")]
        {
            let found = condition(&resource, type_);
            let status = found.as_ref().map(|found| found.status.as_str());
            ensure(status == Some(expected), || format!("{type_} is {found:?}"))?;
        }
        problem(&resource)
    })?;
    ensure_one_stopped(ensemble)
}

/// Fails unless exactly one member does not serve. The leader must not have restarted, unless all other
/// members had restarted before the bad change.
fn ensure_one_stopped(ensemble: &ChangingEnsemble<'_>) -> Outcome {
    let pods = ensemble.pods()?;
    let stopped = pods.iter().filter(|pod| !is_ready(pod));
    let stopped: Vec<&Value> = stopped.map(|pod| &pod["metadata"]["name"]).collect();
    ensure(stopped.len() == 1, || format!("{stopped:?} do not serve"))?;
    let (restarted, remaining) = ensemble.split_by_restart(&pods);
    let leader = ensemble.before.leader.as_str();
    ensure(remaining.is_empty() || restarted.iter().all(|member| member.pod != leader), || {
        format!("{restarted:?} restarted before the leader {leader} was the last one")
    })
}

/// Upgrades the operator to a release whose server image does not exist. That must stop one member of
/// one ensemble, and the next release must correct it.
fn upgrade_to_missing_image(suites: [&Suite; 2]) -> Outcome {
    let members = || {
        let [first, second] = suites.map(|suite| suite.wait_until_ready(NAME));
        Ok::<Vec<MemberPod>, String>([first?.members, second?.members].concat())
    };
    let before = members()?;
    let (kube, environment) = (&suites[0].kube, &suites[0].environment);
    let image = format!("defaultServerImage={:?}", EmptyRegistry::missing_image());
    operator::install_with(kube, environment, OPERATOR_NAMESPACE, &[&image])?;
    let state = "the update of one ensemble fails and that of the other one waits";
    let outcome = wait_until(state, READY_TIMEOUT, || {
        let mut found = Vec::new();
        for suite in suites {
            let resource = suite.kube.get(&["zk", NAME])?;
            let update = resource["status"]["update"]["state"].as_str();
            let degraded = condition(&resource, "Degraded").map(|found| found.reason);
            found.push((update.unwrap_or_default().to_owned(), degraded.unwrap_or_default()));
        }
        found.sort();
        let expected = [("RollingOut", "MemberCannotRun"), ("Waiting", "AsExpected")];
        let expected = expected.map(|(update, degraded)| (update.to_owned(), degraded.to_owned()));
        ensure(found == expected, || format!("{found:?}"))
    });
    // Corrected even after a failure, because the next cases need both ensembles.
    operator::install(kube, environment)?;
    outcome?;
    let after = members()?;
    let changed = before.iter().filter(|member| !after.contains(member));
    let count = changed.count();
    ensure(count == 1, || format!("{count} members were restarted"))
}
