//! The Services: DNS names for the members, one Service for all clients, and one for each member.

use super::{Kind, metadata, selector_labels};
use crate::crd::names::{
    LABEL_POD_NAME, PORT_ADMIN, PORT_CLIENT, PORT_ELECTION, PORT_METRICS, PORT_QUORUM,
};
use crate::crd::spec::IpFamilyPolicy;
use crate::spec::{ClusterMember, ValidCluster};
use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

fn port(name: &str, port: i32) -> ServicePort {
    ServicePort {
        name: Some(name.to_owned()),
        port,
        protocol: Some("TCP".to_owned()),
        target_port: Some(IntOrString::String(name.to_owned())),
        ..Default::default()
    }
}

fn policy(ip_families: IpFamilyPolicy) -> String {
    ip_families.as_str().to_owned()
}

/// The ports for clients, in the order of [`ValidCluster::client_ports`].
fn client_ports(cluster: &ValidCluster) -> Vec<ServicePort> {
    let name = |number: i32| match number {
        PORT_CLIENT => "client",
        _ => "client-tls",
    };
    let ports = cluster.client_ports().iter();
    ports.map(|number| port(name(*number), *number)).collect()
}

/// Gives every pod a DNS name, also before it is ready: members need the names to form a quorum.
pub(super) fn headless_service(cluster: &ValidCluster) -> Service {
    let mut ports = client_ports(cluster);
    ports.extend([
        port("quorum", PORT_QUORUM),
        port("election", PORT_ELECTION),
        port("admin", i32::from(PORT_ADMIN)),
        port("metrics", PORT_METRICS),
    ]);
    Service {
        metadata: metadata(cluster, Kind::HeadlessService),
        spec: Some(ServiceSpec {
            cluster_ip: Some("None".to_owned()),
            publish_not_ready_addresses: Some(true),
            selector: Some(selector_labels(cluster)),
            ports: Some(ports),
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// Routes clients to serving members.
pub(super) fn client_service(cluster: &ValidCluster) -> Service {
    let mut metadata = metadata(cluster, Kind::ClientService);
    if !cluster.client_service_annotations.is_empty() {
        metadata.annotations = Some(cluster.client_service_annotations.clone());
    }
    Service {
        metadata,
        spec: Some(ServiceSpec {
            type_: Some(cluster.client_service_type.as_str().to_owned()),
            ip_family_policy: cluster.client_service_ip_families.map(policy),
            selector: Some(selector_labels(cluster)),
            ports: Some(client_ports(cluster)),
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// Routes to one member while it serves. None if the spec asks for no member services.
pub(super) fn member_service(cluster: &ValidCluster, ordinal: u8) -> Option<Service> {
    let options = cluster.member_services.as_ref()?;
    let member = cluster.member(ordinal)?;
    let mut metadata = metadata(cluster, Kind::MemberService(ordinal));
    metadata.annotations = options.annotations.as_ref().map(|annotations| {
        annotations
            .iter()
            .map(|(key, value)| (key.clone(), expand_placeholders(value, &member)))
            .collect()
    });
    Some(Service {
        metadata,
        spec: Some(ServiceSpec {
            type_: Some(options.type_.unwrap_or_default().as_str().to_owned()),
            ip_family_policy: options.ip_family_policy.map(policy),
            selector: Some([(LABEL_POD_NAME.to_owned(), member.pod)].into()),
            ports: Some(client_ports(cluster)),
            ..Default::default()
        }),
        ..Default::default()
    })
}

/// Replaces `{pod}` and `{ordinal}` in a text of the spec.
pub(crate) fn expand_placeholders(text: &str, member: &ClusterMember) -> String {
    text.replace("{pod}", &member.pod).replace("{ordinal}", &member.ordinal.to_string())
}
