//! Prints what helps to explain the failure of a case.

use crate::kube::{Kube, OPERATOR_NAMESPACE};
use crate::operator::RELEASE;

/// Prints resources, pods, Events and the ends of the logs.
pub(crate) fn print(kube: &Kube) {
    let show = |command: &str| {
        eprintln!("--- kubectl {command}");
        let arguments: Vec<&str> = command.split(' ').collect();
        let (Ok(output) | Err(output)) = kube.run(&arguments);
        eprintln!("{output}");
    };
    show("get zk --output=yaml");
    show("get pods,statefulset,pvc --output=wide");
    show("get events --sort-by=.metadata.creationTimestamp");
    show(&format!("get pods --namespace {OPERATOR_NAMESPACE} --output=wide"));
    show(&format!("logs --namespace {OPERATOR_NAMESPACE} deployment/{RELEASE} --tail=50"));
    let pods = kube.run(&["get", "pods", "--output=name"]);
    for pod in pods.unwrap_or_default().lines() {
        show(&format!("logs {pod} --all-containers --tail=50"));
        show(&format!("logs {pod} --container=zookeeper --previous --tail=20"));
    }
}
