//! A node loses its power, or its connection to the other nodes.

use super::{Changes, ChangingEnsemble, OLD_VOTERS, in_parallel, prepare, scale_to_old_voters};
use crate::ensemble::{Ensemble, NAME, READY_TIMEOUT};
use crate::kube::{Kube, OPERATOR_NAMESPACE, condition, is_true};
use crate::operator;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::Outcome;
use std::time::{Duration, Instant};

/// The longest time without an acknowledged write, in seconds. The Service may route clients to the
/// lost pod for 20 s, until Kubernetes notices.
const GAP_MAX: f64 = 40.0;

struct Fault {
    name: &'static str,
    /// The actions of `cargo xtask node` that cause and repair the fault.
    cause: &'static str,
    repair: &'static str,
}

/// The node with the leader of the first ensemble, which the rollout has not restarted yet, dies.
pub(crate) fn die(rolling: &mut Suite, scaling: &mut Suite) -> Outcome {
    let (ensemble, _) = spread_both(rolling, scaling)?;
    let fault = Fault { name: "death", cause: "stop", repair: "start" };
    run(rolling, scaling, &ensemble, &fault)
}

/// The node with the leader of the second ensemble, which gets new members, is isolated.
pub(crate) fn isolate(rolling: &mut Suite, scaling: &mut Suite) -> Outcome {
    let (_, ensemble) = spread_both(rolling, scaling)?;
    let fault = Fault { name: "isolation", cause: "isolate", repair: "join" };
    run(rolling, scaling, &ensemble, &fault)
}

fn spread_both(rolling: &mut Suite, scaling: &mut Suite) -> Outcome<(Ensemble, Ensemble)> {
    prepare(rolling, scaling)?;
    in_parallel(|| spread(rolling), || spread(scaling))
}

/// Causes a fault of the node that has the leader of `ensemble`.
fn run(rolling: &Suite, scaling: &Suite, ensemble: &Ensemble, fault: &Fault) -> Outcome {
    let node = ensemble.member(&ensemble.leader)?.node.as_str();
    move_operator(&rolling.kube, node)?;
    let mut changes = Changes::start(rolling, scaling, fault.name, Some(node))?;
    rolling.change_node(fault.cause, node)?;
    // The scale-up continues without the node. The rollout must not.
    let outcome = changes
        .claim
        .release()
        .and_then(|()| {
            in_parallel(
                || check_missing_member(&mut changes.rollout, node),
                || check_missing_member(&mut changes.scale_up, node),
            )
        })
        .and_then(|_| check_paused_rollout(&changes.rollout));
    rolling.change_node(fault.repair, node)?;
    outcome?;
    let repaired = Instant::now();
    changes.complete(GAP_MAX)?;
    note!(
        "  both changes complete {:.1} s after the node's return",
        repaired.elapsed().as_secs_f32()
    );
    Ok(())
}

/// Waits until the status names the member on the node, another leader and a quorum. Writes must
/// continue.
fn check_missing_member(ensemble: &mut ChangingEnsemble<'_>, node: &str) -> Outcome {
    let members = ensemble.before.members.iter();
    let missing: Vec<_> = members.filter(|member| member.node == node).collect();
    let [missing] = missing.as_slice() else {
        return Err(format!("{} members were on {node}", missing.len()));
    };
    let pod = missing.pod.as_str();
    let state = "another member leads and the missing one is reported";
    let message = wait_until(state, Duration::from_secs(60), || {
        let resource = ensemble.resource()?;
        let leader = &resource["status"]["leader"];
        ensure(leader != pod && leader.is_string(), || format!("the leader is {leader}"))?;
        ensure(is_true(&resource, "QuorumAvailable"), || {
            format!("{:?}", condition(&resource, "QuorumAvailable"))
        })?;
        match condition(&resource, "Ready") {
            Some(ready) if ready.status == "False" && ready.message.contains(pod) => {
                Ok(format!("{}: {}", ready.reason, ready.message))
            }
            other => Err(format!("Ready is {other:?}")),
        }
    })?;
    note!("  {message}");
    ensemble.writer.wait_for_writes(100)
}

/// Waits until the status says what blocks the rollout. No further member may restart.
fn check_paused_rollout(rollout: &ChangingEnsemble<'_>) -> Outcome {
    let suite = rollout.suite;
    let pods = rollout.pods()?;
    let (_, remaining) = rollout.split_by_restart(&pods);
    let state = "the status says what blocks the rollout";
    let blocked_by = wait_until(state, READY_TIMEOUT, || {
        let mut resource = rollout.resource()?;
        let blocked_by = resource["status"]["blockedBy"].take();
        ensure(blocked_by.is_array(), || format!("{resource}"))?;
        Ok(blocked_by)
    })?;
    note!("  blocked by {blocked_by}");
    let count = operator::reconcile_count(&suite.kube, &suite.environment)?;
    suite.wait_for_reconciles(count, 4, Duration::from_secs(60))?;
    rollout.ensure_not_restarted(&remaining)
}

/// Moves the operator to another node, so that it can report the fault.
pub(super) fn move_operator(kube: &Kube, node: &str) -> Outcome {
    let mut pods = operator::pods(kube)?;
    pods.retain(|pod| pod["spec"]["nodeName"] == node);
    let names = pods.iter().filter_map(|pod| pod["metadata"]["name"].as_str());
    let names: Vec<String> = names.map(str::to_owned).collect();
    kube.run(&["cordon", node])?;
    let moved = operator::delete_pods(kube, &names, &[])
        .and_then(|()| operator::wait_for_rollout(kube, OPERATOR_NAMESPACE));
    kube.run(&["uncordon", node])?;
    moved
}

/// Moves members until each of the three has its own node.
pub(super) fn spread(suite: &Suite) -> Outcome<Ensemble> {
    scale_to_old_voters(suite)?;
    wait_until("every member has its own node", READY_TIMEOUT, || {
        let ensemble = suite.wait_until_ready(NAME)?;
        let members = &ensemble.members;
        ensure(members.len() == OLD_VOTERS, || format!("{members:?}"))?;
        let shares_node = members.iter().find(|member| {
            let on_node = members.iter().filter(|other| other.node == member.node);
            on_node.count() > 1
        });
        let Some(member) = shares_node else {
            return Ok(ensemble);
        };
        suite.kube.run(&["delete", "pod", &member.pod])?;
        Err(format!("{} shared {}", member.pod, member.node))
    })
}
