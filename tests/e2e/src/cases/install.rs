//! Follows the README from a cluster without the operator to a Ready ensemble.

use crate::ensemble::NAME;
use crate::kube::OPERATOR_NAMESPACE;
use crate::operator;
use crate::suite::Suite;
use crate::wait::{adjust_for_load, ensure, wait_until};
use harness::Outcome;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// How long the ensemble may take to become Ready after `kubectl apply`, in seconds. The nodes have
/// the images already.
const READY_SECONDS_MAX: f64 = 15.0;
const CRD: &str = "zookeeperclusters.zookeeper.ensemble.dev";

pub(super) fn run(suite: &mut Suite) -> Outcome {
    uninstall_earlier_release(suite)?;
    suite.create_namespace()?;
    let started = Instant::now();
    operator::install(&suite.kube, &suite.environment)?;
    let installed = Instant::now();
    let (kube, resource) = (&suite.kube, format!("zk/{NAME}"));
    kube.run(&["apply", "--filename", &suite.small_example()])?;
    kube.run(&["wait", "--for=condition=Ready", &resource, "--timeout=180s"])?;
    let duration = installed.elapsed().as_secs_f64();
    note!(
        "  operator ready after {:.1} s, ensemble {duration:.1} s later",
        (installed - started).as_secs_f32()
    );
    ensure(duration < adjust_for_load(READY_SECONDS_MAX), || {
        format!("the ensemble became Ready only after {duration:.1} s")
    })?;
    let members = suite.wait_until_ready(NAME)?.members;
    let nodes: BTreeSet<&str> = members.iter().map(|member| member.node.as_str()).collect();
    ensure(nodes.len() == 3, || format!("the three members share nodes: {nodes:?}"))?;
    let ids: Vec<u64> = members.iter().map(|member| member.id).collect();
    ensure(ids == [1, 2, 3], || format!("the server ids are {ids:?}"))?;
    suite.begin_idle_period()
}

/// Removes the operator and the CRD of an earlier run or of `cargo xtask up`.
fn uninstall_earlier_release(suite: &Suite) -> Outcome {
    let kube = &suite.kube;
    let crd = kube.run(&["get", "crd", CRD, "--ignore-not-found"])?;
    if !crd.is_empty() {
        // The namespace of an earlier run may still be terminating.
        let state = "the ZooKeeperClusters of earlier runs are deleted";
        wait_until(state, Duration::from_secs(120), || {
            let clusters = kube.run(&["get", "zk", "--all-namespaces", "--no-headers"])?;
            ensure(clusters.is_empty(), || {
                format!("delete these, or use another cluster: {clusters}")
            })
        })?;
    }
    if operator::is_installed(kube)? {
        operator::uninstall(kube)?;
    }
    // The uninstalled operator lost its rights before it could release the Lease.
    let lease = ["delete", "lease", operator::RELEASE, "--ignore-not-found"];
    let namespace = ["--namespace", OPERATOR_NAMESPACE];
    kube.run(&[lease.as_slice(), &namespace].concat())?;
    kube.run(&["delete", "crd", CRD, "--ignore-not-found", "--timeout=60s"]).map(drop)
}
