//! Faults. Most occur while one ensemble restarts its members and another one gets more members.

pub(super) mod api_server;
pub(super) mod bad_specs;
pub(super) mod disconnects;
pub(super) mod drain;
pub(super) mod full_disk;
pub(super) mod nodes;

use crate::ensemble::{self, Ensemble, MemberPod, NAME, READY_TIMEOUT};
use crate::kube::{Kube, condition, is_true};
use crate::suite::Suite;
use crate::wait::{ensure, wait_until};
use crate::writer::{Writer, now};
use harness::Outcome;
use serde_json::{Value, json};
use std::cell::Cell;
use std::thread;

/// The number of voters before and after the scale-up.
const OLD_VOTERS: usize = 3;
const NEW_VOTERS: usize = 5;

/// An ensemble that is being changed, and a client that writes to it.
struct ChangingEnsemble<'a> {
    suite: &'a Suite,
    name: &'static str,
    before: Ensemble,
    writer: Writer,
    /// When the client started.
    since: f64,
}

/// A rollout and a scale-up, both incomplete: some members of the first ensemble have restarted, and
/// one of two new members of the second one has its vote.
struct Changes<'a> {
    rollout: ChangingEnsemble<'a>,
    scale_up: ChangingEnsemble<'a>,
    claim: HeldClaim,
}

/// The volume claim of the last new member. It is being deleted, but has a finalizer. The scale-up
/// waits until it is gone.
struct HeldClaim {
    kube: Kube,
    is_released: Cell<bool>,
}

/// Creates both ensembles, unless they exist, and ends their idle periods.
fn prepare(rolling: &mut Suite, scaling: &mut Suite) -> Outcome {
    for suite in [rolling, scaling] {
        suite.apply_example()?;
        suite.end_idle_period();
    }
    Ok(())
}

/// Runs two functions at the same time.
fn in_parallel<T: Send>(
    one: impl FnOnce() -> Outcome<T> + Send,
    other: impl FnOnce() -> Outcome<T> + Send,
) -> Outcome<(T, T)> {
    thread::scope(|scope| {
        let one = scope.spawn(move || (one(), crate::notes::take()));
        let other = other();
        let (one, notes) =
            one.join().unwrap_or_else(|_| (Err("a thread panicked".to_owned()), String::new()));
        crate::notes::add(notes.trim_end());
        Ok((one?, other?))
    })
}

impl<'a> ChangingEnsemble<'a> {
    fn new(suite: &'a Suite, name: &'static str, before: Ensemble, root: &str) -> Outcome<Self> {
        let writer = suite.start_writer(&before, root, 100)?;
        Ok(Self { suite, name, before, writer, since: now() })
    }

    fn resource(&self) -> Outcome<Value> {
        self.suite.kube.get(&["zk", self.name])
    }

    fn pods(&self) -> Outcome<Vec<Value>> {
        self.suite.kube.list_of_cluster("pods", self.name)
    }

    /// Splits the earlier members into those whose pods were deleted since, and the others.
    fn split_by_restart(&self, pods: &[Value]) -> (Vec<&MemberPod>, Vec<&MemberPod>) {
        let members = self.before.members.iter();
        members.partition(|member| {
            !pods.iter().any(|pod| {
                pod["metadata"]["uid"] == member.uid
                    && pod["metadata"]["deletionTimestamp"].is_null()
            })
        })
    }

    /// Fails if the pod of any of these members was replaced.
    fn ensure_not_restarted(&self, members: &[&MemberPod]) -> Outcome {
        let pods = self.pods()?;
        for member in members {
            let mut uids = pods.iter().map(|pod| &pod["metadata"]["uid"]);
            ensure(uids.any(|uid| *uid == member.uid), || format!("{} was restarted", member.pod))?;
        }
        Ok(())
    }

    /// The earlier members that have restarted and serve again, and the message of `Progressing`.
    /// Fails unless the rollout has restarted some members, but not all.
    fn rollout_progress(&self) -> Outcome<(Vec<String>, String)> {
        let (resource, pods) = (self.resource()?, self.pods()?);
        let (deleted, remaining) = self.split_by_restart(&pods);
        let serves_again = |member: &&&MemberPod| {
            pods.iter().any(|pod| {
                pod["metadata"]["name"] == member.pod
                    && pod["metadata"]["uid"] != member.uid
                    && is_ready(pod)
            })
        };
        let restarted = deleted.iter().filter(serves_again);
        let restarted: Vec<String> = restarted.map(|member| member.pod.clone()).collect();
        let (reason, message) = progressing(&resource)?;
        ensure(
            !restarted.is_empty()
                && !remaining.is_empty()
                && ["RollingRestart", "HandingOverLeadership"].contains(&reason.as_str()),
            || format!("{restarted:?} have restarted; {message}"),
        )?;
        Ok((restarted, message))
    }

    /// The message of `Progressing`. Fails unless one of the two new members has its vote.
    fn scale_up_progress(&self) -> Outcome<String> {
        let resource = self.resource()?;
        let (_, message) = progressing(&resource)?;
        let voters = &resource["status"]["replicas"];
        let message = format!("{voters} voters; {message}");
        ensure(resource["spec"]["replicas"] == NEW_VOTERS && *voters == OLD_VOTERS + 1, || {
            message.clone()
        })?;
        Ok(message)
    }

    /// Verifies the state after the change, all writes, and the longest gap between them.
    fn complete(self, after: &Ensemble, voters: usize, gap_max: f64) -> Outcome {
        let count = after.members.len();
        ensure(count == voters, || format!("{count} members"))?;
        after.ensure_same_volumes(&self.before)?;
        self.writer.check_longest_gap(self.since, gap_max)?;
        self.suite.stop_and_verify(self.writer, after).map(drop)
    }
}

impl<'a> Changes<'a> {
    /// Starts both changes and waits until both are incomplete. If `excluded_node` is set, the first
    /// new member does not run there.
    fn start(
        rolling: &'a Suite,
        scaling: &'a Suite,
        name: &str,
        excluded_node: Option<&str>,
    ) -> Outcome<Self> {
        Self::start_with(rolling, scaling, name, excluded_node, |_| {
            rolling.kube.restart_members(NAME, name)
        })
    }

    /// The same with another function that starts the rollout.
    fn start_with(
        rolling: &'a Suite,
        scaling: &'a Suite,
        name: &str,
        excluded_node: Option<&str>,
        start_rollout: impl FnOnce(&ChangingEnsemble<'a>) -> Outcome,
    ) -> Outcome<Self> {
        let (rollout, scale_up) = in_parallel(
            || {
                let before = rolling.wait_until_ready(NAME)?;
                ChangingEnsemble::new(rolling, NAME, before, &format!("{name}-rollout"))
            },
            || {
                let before = scale_to_old_voters(scaling)?;
                ChangingEnsemble::new(scaling, NAME, before, &format!("{name}-scale-up"))
            },
        )?;
        let claim = HeldClaim::create(&scaling.kube)?;
        start_scale_up(&scaling.kube, excluded_node)?;
        // The scale-up stops here because of the claim. The rollout would not stop, so it starts last.
        wait_until("one new member has its vote", READY_TIMEOUT, || scale_up.scale_up_progress())?;
        start_rollout(&rollout)?;
        let changes = Self { rollout, scale_up, claim };
        wait_until("one member has restarted", READY_TIMEOUT, || changes.ensure_incomplete())?;
        Ok(changes)
    }

    /// Fails if one of the changes is complete.
    fn ensure_incomplete(&self) -> Outcome {
        note!("  rollout: {}", self.rollout.rollout_progress()?.1);
        note!("  scale-up: {}", self.scale_up.scale_up_progress()?);
        Ok(())
    }

    /// Waits until both changes are complete, and verifies both ensembles.
    fn complete(self, gap_max: f64) -> Outcome {
        self.claim.release()?;
        let (rollout, scale_up) = (self.rollout, self.scale_up);
        in_parallel(
            || {
                let (suite, uids) = (rollout.suite, rollout.before.uids());
                let after = ensemble::wait_until_replaced(&suite.kube, &uids)?;
                rollout.complete(&after, OLD_VOTERS, gap_max)
            },
            || {
                let after = scale_up.suite.wait_until_ready(NAME)?;
                scale_up.complete(&after, NEW_VOTERS, gap_max)
            },
        )
        .map(drop)
    }
}

impl HeldClaim {
    fn name() -> String {
        format!("data-{NAME}-{}", NEW_VOTERS - 1)
    }

    fn create(kube: &Kube) -> Outcome<Self> {
        let name = Self::name();
        let finalizers = json!(["e2e.ensemble.dev/hold"]);
        let claims = kube.list(&["pvc"])?;
        let find = |name: &str| {
            let mut claims = claims.iter();
            claims.find(|claim| claim["metadata"]["name"] == name)
        };
        if find(&name).is_some() {
            // An earlier case has scaled up the ensemble.
            let patch = json!({"metadata": {"finalizers": finalizers}});
            kube.patch("pvc", &name, &patch)?;
        } else {
            let first = find(&format!("data-{NAME}-0")).ok_or("the first member has no volume")?;
            kube.apply(&json!({
                "apiVersion": "v1",
                "kind": "PersistentVolumeClaim",
                "metadata": {
                    "name": name,
                    "labels": first["metadata"]["labels"],
                    "finalizers": finalizers,
                },
                "spec": {
                    "accessModes": ["ReadWriteOnce"],
                    "storageClassName": "",
                    "resources": {"requests": {"storage": "1Gi"}},
                },
            }))?;
        }
        let claim = Self { kube: kube.clone(), is_released: Cell::new(false) };
        kube.run(&["delete", "pvc", &name, "--wait=false"])?;
        Ok(claim)
    }

    /// Removes the finalizer, so that the scale-up continues.
    fn release(&self) -> Outcome {
        if self.is_released.replace(true) {
            return Ok(());
        }
        let patch = json!({"metadata": {"finalizers": null}});
        self.kube.patch("pvc", &Self::name(), &patch)
    }
}

impl Drop for HeldClaim {
    fn drop(&mut self) {
        // With the finalizer, the namespace could not be deleted.
        let _ = self.release();
    }
}

/// Scales an ensemble to the old number of voters, and waits until the other pods are deleted.
fn scale_to_old_voters(suite: &Suite) -> Outcome<Ensemble> {
    let kube = &suite.kube;
    if kube.get(&["zk", NAME])?["spec"]["replicas"] != OLD_VOTERS {
        kube.scale(NAME, OLD_VOTERS)?;
    }
    wait_until("three pods are left", READY_TIMEOUT, || {
        let count = kube.list_of_cluster("pods", NAME)?.len();
        ensure(count == OLD_VOTERS, || format!("{count} pods"))
    })?;
    suite.wait_until_ready(NAME)
}

/// Scales an ensemble up, and waits until the first new member has a node. With two of four voters on
/// one node, the loss of that node would lose the quorum, so one node can be excluded.
fn start_scale_up(kube: &Kube, excluded_node: Option<&str>) -> Outcome {
    if let Some(node) = excluded_node {
        kube.run(&["cordon", node])?;
    }
    let scheduled = kube.scale(NAME, NEW_VOTERS).and_then(|()| {
        wait_until("the first new member has a node", READY_TIMEOUT, || {
            let pod = kube.get(&["pod", &format!("{NAME}-{OLD_VOTERS}")])?;
            ensure(pod["spec"]["nodeName"].is_string(), || "none".to_owned())
        })
    });
    if let Some(node) = excluded_node {
        kube.run(&["uncordon", node])?;
    }
    scheduled
}

/// The reason of `Progressing`, and the reason together with the message. Fails unless it is True.
fn progressing(resource: &Value) -> Outcome<(String, String)> {
    match condition(resource, "Progressing") {
        Some(found) if found.status == "True" => {
            let message = format!("{}: {}", found.reason, found.message);
            Ok((found.reason, message))
        }
        other => Err(format!("Progressing is {other:?}")),
    }
}

/// Whether a pod is ready and not being deleted.
fn is_ready(pod: &Value) -> bool {
    pod["metadata"]["deletionTimestamp"].is_null() && is_true(pod, "Ready")
}
