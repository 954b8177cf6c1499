//! Finds the pod behind a client's address.

use crate::target::{Kubernetes, elements, name};
use std::net::IpAddr;

/// The running pod with this IP address, as `namespace/name`. Searches only the cluster's namespace
/// if the person may not list all pods.
pub(super) async fn pod_at(cluster: &Kubernetes, address: IpAddr) -> Option<String> {
    // A pod that has ended still shows its former address.
    let selector = format!("--field-selector=status.podIP={address},status.phase=Running");
    let list = match cluster.kubectl.get(&["pods", &selector, "--all-namespaces"]).await {
        Ok(list) => list,
        Err(_) => cluster.kubectl.get(&["pods", &selector]).await.ok()?,
    };
    // A node's address may be that of any of its processes, or of clients behind a NodePort.
    let pod = elements(&list["items"]).iter().find(|pod| pod["spec"]["hostNetwork"] != true)?;
    Some(format!("{}/{}", pod["metadata"]["namespace"].as_str()?, name(pod)))
}
