//! The Services: DNS names for the members, and routes for clients to all members, to the
//! observers, and to each member.

use super::{Kind, metadata, selector_labels};
use crate::crd::names::{LABEL_POD_NAME, PORT_ADMIN, PORT_CLIENT, PORT_ELECTION, PORT_QUORUM};
use crate::crd::rules::OBSERVER_ID_OFFSET;
use crate::crd::spec::{ClientService, IpFamilyPolicy};
use crate::spec::{ClusterMember, ValidCluster};
use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use zk_protocol::server_list::Role;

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
    let ports = cluster.client_ports().into_iter();
    ports.map(|number| port(name(number), number)).collect()
}

/// Gives every pod a DNS name, also before it is ready: members need the names to form a quorum.
pub(super) fn headless_service(cluster: &ValidCluster) -> Service {
    let mut ports = client_ports(cluster);
    ports.extend([
        port("quorum", PORT_QUORUM),
        port("election", PORT_ELECTION),
        port("admin", i32::from(PORT_ADMIN)),
        port("metrics", cluster.constraints.metrics_port),
    ]);
    Service {
        metadata: metadata(cluster, Kind::HeadlessService),
        spec: Some(ServiceSpec {
            cluster_ip: Some("None".to_owned()),
            publish_not_ready_addresses: Some(true),
            selector: Some(selector_labels(cluster, None)),
            ports: Some(ports),
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// Routes clients to serving members.
pub(super) fn client_service(cluster: &ValidCluster) -> Service {
    service_for_clients(
        cluster,
        Kind::ClientService,
        cluster.client_service.clone(),
        client_ports(cluster),
    )
}

/// A Service for clients that is named like the cluster. None unless the spec asks for it.
pub(super) fn alias_service(cluster: &ValidCluster) -> Option<Service> {
    let alias = cluster.alias_service.clone()?;
    let mut ports = client_ports(cluster);
    for plaintext in ports.iter_mut().filter(|port| port.port == PORT_CLIENT) {
        plaintext.port = alias.port.unwrap_or(PORT_CLIENT);
    }
    Some(service_for_clients(cluster, Kind::AliasService, alias.options, ports))
}

fn service_for_clients(
    cluster: &ValidCluster,
    kind: Kind,
    options: ClientService,
    ports: Vec<ServicePort>,
) -> Service {
    let mut metadata = metadata(cluster, kind);
    for (key, value) in options.annotations.into_iter().flatten() {
        metadata.annotations.get_or_insert_default().insert(key, value);
    }
    Service {
        metadata,
        spec: Some(ServiceSpec {
            type_: Some(options.type_.unwrap_or_default().as_str().to_owned()),
            ip_family_policy: options.ip_family_policy.map(policy),
            load_balancer_source_ranges: options.load_balancer_source_ranges,
            selector: Some(selector_labels(cluster, None)),
            ports: Some(ports),
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// Routes clients to serving observers.
pub(super) fn observer_service(cluster: &ValidCluster) -> Service {
    Service {
        metadata: metadata(cluster, Kind::ObserverService),
        spec: Some(ServiceSpec {
            selector: Some(selector_labels(cluster, Some(Role::Observer))),
            ports: Some(client_ports(cluster)),
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// Routes to one member while it serves, and refuses connections at once while it does not.
pub(super) fn member_service(cluster: &ValidCluster, member: &ClusterMember) -> Service {
    let options = cluster.member_services.clone().unwrap_or_default();
    let mut metadata = metadata(cluster, Kind::service_of(member));
    for (key, value) in options.annotations.into_iter().flatten() {
        metadata
            .annotations
            .get_or_insert_default()
            .insert(key, expand_placeholders(&value, member));
    }
    Service {
        metadata,
        spec: Some(ServiceSpec {
            type_: Some(options.type_.unwrap_or_default().as_str().to_owned()),
            ip_family_policy: options.ip_family_policy.map(policy),
            load_balancer_source_ranges: options.load_balancer_source_ranges,
            selector: Some([(LABEL_POD_NAME.to_owned(), member.pod.clone())].into()),
            ports: Some(client_ports(cluster)),
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// The Service of a removed member. It refuses connections, and needs no load balancer. It stays
/// because running applications still have its name: Kazoo would wait for a deleted address, and
/// the clients for Go and C don't start with a name that does not resolve.
pub(super) fn former_member_service(cluster: &ValidCluster, member: &ClusterMember) -> Service {
    let mut service = member_service(cluster, member);
    let spec = service.spec.get_or_insert_default();
    if spec.type_.as_deref() == Some("LoadBalancer") {
        (spec.type_, spec.load_balancer_source_ranges) = (Some("ClusterIP".to_owned()), None);
        // Kubernetes refuses some annotations of load balancers on other Services.
        service.metadata = metadata(cluster, Kind::service_of(member));
    }
    service
}

/// Replaces `{pod}` and `{ordinal}` in a text of the spec. Observers continue at 100, so that no two
/// members get the same text.
pub(crate) fn expand_placeholders(text: &str, member: &ClusterMember) -> String {
    let offset = if member.role == Role::Observer { OBSERVER_ID_OFFSET } else { 0 };
    let ordinal = member.ordinal.saturating_add(offset);
    text.replace("{pod}", &member.pod).replace("{ordinal}", &ordinal.to_string())
}
