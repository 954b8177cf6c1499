//! Finds the pod behind a client's address.

use super::kubernetes::{Kubernetes, elements, name};
use jiff::Timestamp;
use serde_json::Value;
use std::net::IpAddr;
use zk_protocol::ids::WallMs;

/// The pods that show one IP address. Addresses are reused, and a pod that has ended still shows its
/// former one.
pub(crate) struct PodsWithAddress(Vec<Value>);

impl PodsWithAddress {
    /// Searches only the cluster's namespace if the person may not list all pods, and finds nothing
    /// if that fails too.
    pub(crate) async fn find(cluster: &Kubernetes, address: IpAddr) -> Self {
        let selector = format!("--field-selector=status.podIP={address}");
        let list = match cluster.kubectl.get(&["pods", &selector, "--all-namespaces"]).await {
            Ok(list) => list,
            Err(_) => cluster.kubectl.get(&["pods", &selector]).await.unwrap_or_default(),
        };
        // A node's address may be that of any of its processes, or of clients behind a NodePort.
        let pods = elements(&list["items"]).iter().filter(|pod| pod["spec"]["hostNetwork"] != true);
        PodsWithAddress(pods.cloned().collect())
    }

    /// The pod that has the address now, as `namespace/name`.
    pub(crate) fn running(&self) -> Option<String> {
        self.0.iter().find(|pod| pod["status"]["phase"] == "Running").and_then(full_name)
    }

    /// The pod that had the address at `time`, as `namespace/name`. Only a container that ran then
    /// proves this: when all containers have restarted, their pod may have another address.
    pub(crate) fn at(&self, time: WallMs) -> Option<String> {
        let ran_then = |pod: &&Value| {
            let lists = ["initContainerStatuses", "containerStatuses"];
            let mut containers = lists.iter().flat_map(|list| elements(&pod["status"][list]));
            containers.any(|container| includes(&container["state"], time))
        };
        self.0.iter().find(ran_then).and_then(full_name)
    }
}

fn full_name(pod: &Value) -> Option<String> {
    Some(format!("{}/{}", pod["metadata"]["namespace"].as_str()?, name(pod)))
}

/// Whether a container with this `state` ran at `time`. Kubernetes records whole seconds.
fn includes(state: &Value, time: WallMs) -> bool {
    let second = |value: &Value| Some(value.as_str()?.parse::<Timestamp>().ok()?.as_second());
    let (running, ended) = (&state["running"], &state["terminated"]);
    let period = match second(&running["startedAt"]) {
        Some(start) => Some((start, i64::MAX)),
        None => second(&ended["startedAt"]).zip(second(&ended["finishedAt"])),
    };
    period.is_some_and(|(start, end)| (start..=end).contains(&time.0.div_euclid(1000)))
}
