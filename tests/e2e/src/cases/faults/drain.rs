//! A node is drained. The disruption budget and the operator together must keep both quorums.

use super::nodes::move_operator;
use super::{Changes, ChangingEnsemble, OLD_VOTERS, is_ready, prepare};
use crate::ensemble::{NAME, READY_TIMEOUT};
use crate::environment::NODES;
use crate::kube::Background;
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use harness::Outcome;
use serde_json::json;
use std::collections::BTreeSet;

/// The longest time without an acknowledged write, in seconds.
const GAP_MAX: f64 = 10.0;

pub(crate) fn run(rolling: &mut Suite, scaling: &mut Suite) -> Outcome {
    prepare(rolling, scaling)?;
    let kube = rolling.kube.clone();
    let on_all_nodes = |verb: &str| {
        (1..=NODES).try_for_each(|node| kube.run(&[verb, &format!("node{node}")]).map(drop))
    };
    // While all nodes are cordoned, the second member that restarts stays unschedulable, so the
    // disruption budget is used up when the drain begins.
    let changes = Changes::start_with(rolling, scaling, "drain", None, |rollout| {
        move_operator(&kube, &rollout.before.member(&rollout.before.leader)?.node)?;
        on_all_nodes("cordon")?;
        kube.restart_members(NAME, "drain")?;
        bind_first_restarted(rollout)
    });
    let outcome = changes.and_then(drain);
    // Uncordoned even after a failure, because the next cases need the nodes.
    on_all_nodes("uncordon")?;
    outcome
}

/// Binds the first member that restarts to its old node. The scheduler uses no cordoned node.
fn bind_first_restarted(rollout: &ChangingEnsemble<'_>) -> Outcome {
    let members = &rollout.before.members;
    let member = wait_until("a member restarts", READY_TIMEOUT, || {
        let pods = rollout.pods()?;
        let is_new = |name: &str, uid: &str| {
            let mut metadata = pods.iter().map(|pod| &pod["metadata"]);
            metadata.any(|pod| pod["name"] == name && pod["uid"] != uid)
        };
        let mut members = members.iter();
        let restarted = members.find(|member| is_new(&member.pod, &member.uid));
        restarted.ok_or_else(|| "none yet".to_owned())
    })?;
    let kube = &rollout.suite.kube;
    let path = format!("/api/v1/namespaces/{}/pods/{}/binding", kube.namespace, member.pod);
    let binding = json!({
        "apiVersion": "v1",
        "kind": "Binding",
        "metadata": {"name": member.pod},
        "target": {"kind": "Node", "name": member.node},
    });
    let create = ["create", "--raw", &path, "--filename=-"];
    kube.run_with_input(&create, &binding.to_string()).map(drop)
}

/// Drains the node with the leader of the first ensemble, which the rollout has not restarted yet.
fn drain(changes: Changes<'_>) -> Outcome {
    let (rollout, scale_up) = (&changes.rollout, &changes.scale_up);
    let kube = &rollout.suite.kube;
    let leader = &rollout.before.leader;
    let node = rollout.before.member(leader)?.node.clone();
    let state = "a restart uses up the disruption budget";
    wait_until(state, READY_TIMEOUT, || {
        let pods = rollout.pods()?;
        let ready = pods.iter().filter(|pod| is_ready(pod)).count();
        let allowed = &kube.get(&["pdb", NAME])?["status"]["disruptionsAllowed"];
        ensure(ready < OLD_VOTERS && *allowed == 0, || {
            format!("{ready} members are ready, {allowed} disruptions are allowed")
        })
    })?;
    changes.ensure_incomplete()?;
    let mut pods = scale_up.pods()?;
    pods.retain(|pod| pod["spec"]["nodeName"] == node);

    let of_rollout = ReadyMessages::watch(rollout)?;
    let of_scale_up = ReadyMessages::watch(scale_up)?;
    let command = ["drain", &node, "--timeout=120s"];
    let flags = ["--ignore-daemonsets", "--delete-emptydir-data"];
    let mut drain = kube.start(&[command.as_slice(), &flags].concat())?;
    let eviction = format!("evicting pods/{leader:?} -n {:?}", kube.namespace);
    let state = "the disruption budget refuses the eviction of the leader";
    wait_until(state, READY_TIMEOUT, || {
        let output = drain.output()?;
        let mut evictions = output.lines().filter(|line| line.contains(&eviction));
        ensure(evictions.any(|line| line.contains("disruption budget")), || output.clone())
    })?;
    let others = (1..=NODES).map(|number| format!("node{number}"));
    for other in others.filter(|other| *other != node) {
        kube.run(&["uncordon", &other])?;
    }
    changes.claim.release()?;
    let state = "the drain is complete, and the status has named every evicted member";
    wait_until(state, READY_TIMEOUT, || {
        of_rollout.ensure_names(leader)?;
        for pod in &pods {
            of_scale_up.ensure_names(pod["metadata"]["name"].as_str().unwrap_or_default())?;
        }
        let status = drain.status()?;
        let output = drain.output()?;
        ensure(status.is_some_and(|status| status.success()), || output)
    })?;
    for message in of_rollout.read()?.iter().chain(&of_scale_up.read()?) {
        note!("  {message}");
    }
    let suites = [rollout.suite, scale_up.suite];
    changes.complete(GAP_MAX)?;
    for suite in suites {
        let pods = suite.kube.list(&["pods"])?;
        ensure(pods.iter().all(|pod| pod["spec"]["nodeName"] != node), || {
            format!("{node} was drained, but has members")
        })?;
    }
    Ok(())
}

/// All messages of the condition `Ready` since the watch began. Polling could miss a short one.
struct ReadyMessages(Background);

impl ReadyMessages {
    fn watch(ensemble: &ChangingEnsemble<'_>) -> Outcome<Self> {
        let message = r#"{.status.conditions[?(@.type=="Ready")].message}{"\n"}"#;
        let format = format!("--output=jsonpath={message}");
        let get = ["get", "zk", NAME, "--watch", "--request-timeout=0", &format];
        let messages = Self(ensemble.suite.kube.start(&get)?);
        let state = "kubectl watches the status";
        wait_until(state, READY_TIMEOUT, || {
            ensure(!messages.read()?.is_empty(), || "no output".to_owned())
        })?;
        Ok(messages)
    }

    fn read(&self) -> Outcome<BTreeSet<String>> {
        Ok(self.0.output()?.lines().map(str::to_owned).collect())
    }

    /// Fails unless a message contains the pod in its list of members that do not serve, such as
    /// `(demo-0, demo-1 do not)`.
    fn ensure_names(&self, pod: &str) -> Outcome {
        let messages = self.read()?;
        let mut lists = messages.iter().filter_map(|message| {
            let (_, list) = message.split_once('(')?;
            Some(list.split_once(')')?.0)
        });
        ensure(lists.any(|list| list.contains(" not") && list.contains(pod)), || {
            format!("no message names {pod}: {messages:?}")
        })
    }
}
