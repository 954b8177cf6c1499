//! The NetworkPolicy.
//!
//! A pod is open until a first policy selects it, and then reachable only as some policy allows. So
//! the operator writes a policy only where one is needed: a needless one would close other ports.

use super::{BuildContext, Kind, metadata, selector};
use crate::crd::names::{PORT_ADMIN, PORT_CLIENT, PORT_ELECTION, PORT_QUORUM};
use crate::spec::ValidCluster;
use k8s_openapi::api::networking::v1::{
    NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort,
    NetworkPolicySpec,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

/// How others can reach the members without a policy of the operator.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) struct NetworkAccess {
    /// Whether other policies isolate the members' pods.
    pub is_isolated: bool,
    /// Whether a member accepts other members, or shows its pages, without a certificate.
    pub needs_protection: bool,
}

/// Allows these ports. Without `from`, everybody may connect.
fn ingress(ports: &[i32], from: Option<Vec<NetworkPolicyPeer>>) -> NetworkPolicyIngressRule {
    NetworkPolicyIngressRule {
        from,
        ports: Some(
            ports
                .iter()
                .map(|port| NetworkPolicyPort {
                    port: Some(IntOrString::Int(*port)),
                    protocol: Some("TCP".to_owned()),
                    ..Default::default()
                })
                .collect(),
        ),
    }
}

/// The cluster's NetworkPolicy. None if the spec disables it, or if none is needed.
pub(super) fn network_policy(
    cluster: &ValidCluster,
    context: &BuildContext<'_>,
) -> Option<NetworkPolicy> {
    let options = cluster.network_policy.as_ref()?;
    let NetworkAccess { is_isolated, needs_protection } = context.network_access;
    let restricts = options.clients.is_some() || options.metrics.is_some();
    if !restricts && !is_isolated && !needs_protection {
        return None;
    }
    let mut members = selector(cluster, None);
    let mut operator_ports = vec![i32::from(PORT_ADMIN), cluster.constraints.secure_client_port];
    if let Some(labels) = &cluster.constraints.member_selector {
        members.match_labels = Some(labels.clone());
    }
    if cluster.constraints.may_run_apache {
        operator_ports.push(PORT_CLIENT);
    }
    let members = NetworkPolicyPeer { pod_selector: Some(members), ..Default::default() };
    let others = |ports: &[i32], listed: &Option<Vec<NetworkPolicyPeer>>| match listed {
        // An empty `from` would allow everybody.
        Some(listed) if listed.is_empty() => None,
        Some(listed) => Some(ingress(ports, Some(listed.clone()))),
        None if is_isolated => None,
        None => Some(ingress(ports, None)),
    };
    let own = [
        ingress(&[PORT_QUORUM, PORT_ELECTION, i32::from(PORT_ADMIN)], Some(vec![members])),
        ingress(&operator_ports, operator(cluster)),
    ];
    let clients = others(&cluster.client_ports(), &options.clients);
    let metrics = others(&[cluster.constraints.metrics_port], &options.metrics);
    Some(NetworkPolicy {
        metadata: metadata(cluster, Kind::NetworkPolicy),
        spec: Some(NetworkPolicySpec {
            pod_selector: Some(selector(cluster, None)),
            policy_types: Some(vec!["Ingress".to_owned()]),
            ingress: Some(own.into_iter().chain(clients).chain(metrics).collect()),
            ..Default::default()
        }),
    })
}

/// The operator's pods. None for an operator outside of Kubernetes, whose address is unknown.
fn operator(cluster: &ValidCluster) -> Option<Vec<NetworkPolicyPeer>> {
    let namespace = cluster.settings.operator_namespace.clone()?;
    let with_label = |key: &str, value| LabelSelector {
        match_labels: Some([(key.to_owned(), value)].into()),
        ..Default::default()
    };
    let app_name = cluster.settings.operator_app_name.clone();
    Some(vec![NetworkPolicyPeer {
        namespace_selector: Some(with_label("kubernetes.io/metadata.name", namespace)),
        pod_selector: app_name.map(|name| with_label("app.kubernetes.io/name", name)),
        ..Default::default()
    }])
}
