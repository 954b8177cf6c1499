//! The `spec` of a ZooKeeperCluster. The doc comments are what `kubectl explain` prints.
//!
//! The schema has no defaults: they would be written into the user's resource, and a new release
//! could not change them.

// The derive macros generate private copies of these public types.
#![allow(unreachable_pub)]

use super::backup::{Backup, RestoreFrom};
use super::protections::PROTECTIONS;
use super::rules;
use super::status::ZooKeeperClusterStatus;
use super::user::UserQuota;
use k8s_openapi::api::core::v1::{
    Affinity, LocalObjectReference, ResourceRequirements, Toleration, TopologySpreadConstraint,
};
use k8s_openapi::api::networking::v1::NetworkPolicyPeer;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Desired state of the ensemble. Only `replicas` is required.
#[derive(Clone, CustomResource, Debug, Default, Deserialize, KubeSchema, PartialEq, Serialize)]
#[kube(
    group = "zookeeper.ensemble.dev",
    version = "v1alpha1",
    kind = "ZooKeeperCluster",
    plural = "zookeeperclusters",
    shortname = "zk",
    category = "all",
    category = "zookeeper",
    namespaced,
    doc = "A ZooKeeper ensemble that the operator runs.",
    status = "ZooKeeperClusterStatus",
    derive = "PartialEq",
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = ".status.ready",
        description = "Serving members of desired members"
    ),
    printcolumn(
        name = "Leader",
        type_ = "string",
        json_path = ".status.leader",
        description = "Pod of the leader"
    ),
    printcolumn(
        name = "Version",
        type_ = "string",
        json_path = ".status.version",
        description = "Version of the server"
    ),
    printcolumn(
        name = "Status",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason",
        description = "Reason of the condition Ready"
    ),
    printcolumn(
        name = "Quorum",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"QuorumAvailable\")].status",
        description = "Whether a quorum serves clients",
        priority = 1
    ),
    printcolumn(
        name = "Endpoint",
        type_ = "string",
        json_path = ".status.clientEndpoint",
        description = "Address for clients in Kubernetes",
        priority = 1
    ),
    printcolumn(
        name = "Update",
        type_ = "string",
        json_path = ".status.update.state",
        description = "State of the pods' update to the operator's release",
        priority = 1
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = rules::cluster_name_is_valid(),
    validation = rules::volume_never_shrinks("data"),
    validation = rules::volume_never_shrinks("log"),
    validation = rules::restore_is_not_added(),
    validation = rules::restore_is_not_abandoned(),
    validation = rules::completed_restore_is_immutable()
)]
#[x_kube(
    validation = rules::server_ids_in_range(),
    validation = rules::first_server_id_is_immutable(),
    validation = rules::storage_class_is_immutable("data"),
    validation = rules::storage_class_is_immutable("log"),
    validation = rules::log_volume_is_immutable(),
    validation = rules::ephemeral_is_immutable(),
    validation = rules::ephemeral_or_volumes(),
    validation = rules::destination_is_not_the_source(),
    validation = rules::backup_has_member_tls()
)]
#[serde(rename_all = "camelCase")]
pub struct ZooKeeperClusterSpec {
    /// Number of voting members. 3 tolerate the loss of one, 5 the loss of two. An even number
    /// tolerates no more than the odd number below it. With 1 or 2, every restart interrupts
    /// service. Members are added and removed one at a time. `kubectl scale` works, too.
    #[x_kube(validation = rules::replicas_in_range())]
    pub replicas: i32,

    /// Number of members that do not vote. They answer reads, and writes do not wait for them.
    /// Their pods come after the voters' pods. Defaults to 0.
    #[x_kube(validation = rules::observers_in_range())]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observers: Option<i32>,

    /// Container image of the server. Defaults to the server of the operator's release. A change
    /// restarts the members one at a time, the leader last.
    #[schemars(length(min = 1, max = 512))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,

    /// When to pull the image.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image_pull_policy: Option<ImagePullPolicy>,

    /// Secrets in the same namespace to use for pulling the image.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image_pull_secrets: Option<Vec<LocalObjectReference>>,

    /// Settings for zoo.cfg, such as `tickTime: 2000`. Keys that the operator sets are rejected.
    /// So are values that disable a protection, such as `skipACL: yes`. Defaults: tickTime 2000,
    /// initLimit 10, syncLimit 5, autopurge.purgeInterval 24, autopurge.snapRetainCount 3,
    /// audit.enable true. A change restarts the members one at a time, the leader last.
    #[schemars(schema_with = "config_schema")]
    #[x_kube(
        validation = rules::no_reserved_key(),
        validation = rules::no_tls_key(),
        validation = rules::no_password_in_config(),
        validation = rules::no_property_prefix(),
        validation = rules::no_server_list(),
        validation = rules::no_misspelt_key(),
        validation = rules::values_are_single_lines(),
        validation = rules::numbers_are_small(),
        validation = PROTECTIONS[0].rule(),
        validation = PROTECTIONS[1].rule(),
        validation = PROTECTIONS[2].rule(),
        validation = PROTECTIONS[3].rule(),
        validation = rules::number_within("tickTime", 100, 60_000, "it is the length of a tick in milliseconds, the unit of all timeouts"),
        validation = rules::number_within("initLimit", 1, 10_000, "it is how many ticks a member may take to synchronise with the leader"),
        validation = rules::number_within("syncLimit", 1, 10_000, "it is how many ticks a member may lag behind the leader")
    )]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config: Option<BTreeMap<String, IntOrString>>,

    /// Volumes of the members.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage: Option<Storage>,

    /// Continuous archive of snapshots and transactions, from which any moment can be restored.
    /// Adding or removing it restarts the members one at a time. Defaults to none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<Backup>,

    /// Creates the ensemble with the data of an archive. It cannot be added later. Until the first
    /// quorum it can be corrected. After that it can be removed, which may restart the members one
    /// at a time. Defaults to an empty ensemble.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore_from: Option<RestoreFrom>,

    /// Scheduling and resources of the members' pods. A change restarts the members one at a time,
    /// the leader last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pod: Option<PodOptions>,

    /// Services through which clients reach the ensemble.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub services: Option<Services>,

    /// Network access to the members.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub network_policy: Option<NetworkPolicyOptions>,

    /// Authentication of clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth: Option<Auth>,

    /// Encryption of connections. By default, the operator issues and renews the certificates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,

    /// Server id (myid) of the first pod. The other pods have the ids that follow. Immutable,
    /// because the ids are stored on the members' disks. Defaults to 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub first_server_id: Option<i32>,

    /// When the pods are updated after an upgrade of the operator.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub updates: Option<Updates>,

    /// Stops the operator from changing anything. It still reports status, and applies
    /// `storage.retention: Retain`. Defaults to false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub paused: Option<bool>,
}

/// When the members' pods get the changes that an upgrade of the operator brings to their image,
/// arguments, probes and zoo.cfg. Automatic: one cluster after another. Manual: once you allow the
/// release with the annotation `zookeeper.ensemble.dev/update`. Changes of the spec are always
/// applied at once. Defaults to Automatic.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
pub enum Updates {
    /// Without a person.
    #[default]
    Automatic,
    /// When a person allows the update.
    Manual,
}

/// A map of limited size, which limits the cost of the rules for it.
fn config_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({
        "type": "object",
        "nullable": true,
        "maxProperties": rules::CONFIG_KEYS_MAX,
        "additionalProperties": {
            "x-kubernetes-int-or-string": true,
            "maxLength": rules::CONFIG_VALUE_LENGTH_MAX
        }
    })
}

/// When to pull the image. Always: at every start. IfNotPresent: if the node does not have it.
/// Never: the node must have it. Defaults to IfNotPresent.
// The CRD describes an optional field by the doc comment of its enum, not by the field's own.
#[derive(Clone, Copy, Debug, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
pub enum ImagePullPolicy {
    /// Pull at every start.
    Always,
    /// Pull if the node does not have the image.
    IfNotPresent,
    /// Never pull.
    Never,
}

/// Volumes of the members.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Storage {
    /// Volume for snapshots, and for the transaction log unless it has its own volume.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data: Option<Volume>,
    /// Separate volume for the transaction log. Every write waits for this disk, so a fast one
    /// reduces the latency of writes. Cannot be added or removed later.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log: Option<Volume>,
    /// What happens to volumes that are no longer used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention: Option<Retention>,
    /// Keeps data in the pods instead of in volumes, for tests. A deleted pod loses its data, and
    /// the loss of a majority loses all data. Immutable. Defaults to false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ephemeral: Option<bool>,
}

/// Volume of each member.
#[derive(Clone, Debug, Default, Deserialize, KubeSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Volume {
    /// Size of the volume. It can be increased if the storage class allows expansion, but never
    /// decreased. Defaults to 10Gi.
    #[schemars(length(max = 32))]
    #[x_kube(validation = rules::size_is_a_quantity())]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size: Option<String>,
    /// StorageClass of the volume. Immutable. Defaults to the cluster's default class.
    #[schemars(length(max = 253))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage_class_name: Option<String>,
}

/// What happens to the volumes when a member is removed or the cluster is deleted. Retain: they are
/// kept, and a member or cluster of the same name uses them again. Delete: they are deleted with
/// their data. Defaults to Retain.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
pub enum Retention {
    /// They are kept.
    #[default]
    Retain,
    /// They are deleted when the member is removed or the cluster is deleted.
    Delete,
}

/// Scheduling and resources of the members' pods.
#[derive(Clone, Debug, Default, Deserialize, KubeSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PodOptions {
    /// CPU and memory. Defaults to requests of 100m and 256Mi, without limits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourceRequirements>,
    /// Affinity of the pods. Defaults to preferring a different node for each member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub affinity: Option<Affinity>,
    /// Topology spread constraints of the pods. Defaults to spreading the members over zones where
    /// possible.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topology_spread_constraints: Option<Vec<TopologySpreadConstraint>>,
    /// Tolerations of the pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tolerations: Option<Vec<Toleration>>,
    /// Labels that a node must have to run the pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_selector: Option<BTreeMap<String, String>>,
    /// Additional labels of the pods. The operator's own labels take precedence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<BTreeMap<String, String>>,
    /// Additional annotations of the pods. The operator's own annotations take precedence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub annotations: Option<BTreeMap<String, String>>,
    /// PriorityClass of the pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority_class_name: Option<String>,
    /// Seconds that a member has to hand over leadership and shut down. Defaults to 60.
    #[schemars(range(min = 1, max = 3600))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub termination_grace_period_seconds: Option<i64>,
    /// Pod template (`metadata` and `spec`) that is merged into the operator's template, like a
    /// strategic merge patch of `kubectl patch`. A container named `zookeeper` changes the server's
    /// container; any other name adds a sidecar. Changes are at your own risk. Labels and
    /// annotations that the operator relies on cannot be changed.
    #[schemars(schema_with = "any_object")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overrides: Option<serde_json::Value>,
}

/// An object of any content, which the API server stores unchanged.
fn any_object(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({
        "type": "object",
        "nullable": true,
        "x-kubernetes-preserve-unknown-fields": true
    })
}

/// Services through which clients reach the ensemble.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Services {
    /// Service `<name>-client`, which routes to serving members only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<ClientService>,
    /// Creates a Service for each member, named like its pod. Clients outside of Kubernetes need
    /// them, because they have to reach each member individually. Defaults to none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<MemberServices>,
}

/// Services for the individual members.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberServices {
    /// Type of the Services.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub type_: Option<ServiceType>,
    /// Whether the Services have IPv4 and IPv6 addresses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ip_family_policy: Option<IpFamilyPolicy>,
    /// Annotations of the Services. `{pod}` and `{ordinal}` are replaced by the member's values.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub annotations: Option<BTreeMap<String, String>>,
    /// Host at which clients reach a member, such as `{pod}.zk.example.com`. Defaults to the
    /// address of the load balancer or of the node.
    #[schemars(length(min = 1, max = 253))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
}

/// Authentication of clients.
#[derive(Clone, Debug, Default, Deserialize, KubeSchema, PartialEq, Serialize)]
#[x_kube(validation = rules::required_login_has_users())]
#[serde(rename_all = "camelCase")]
pub struct Auth {
    /// Secret with the password of the superuser (`super`) in its key `password`. Defaults to the
    /// Secret `<name>-superuser`, with a password that the operator generates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub superuser: Option<SecretName>,
    /// Users who log in with a password (SASL DIGEST-MD5) or with a certificate. ACLs name them
    /// `sasl:<name>` and `x509:CN=<name>`. A changed password takes effect without a restart. Adding
    /// the first user or removing the last one restarts the members one at a time. Users of the
    /// scheme `digest` (`addauth`) need no entry, because ACLs contain the hashes of their passwords.
    /// Defaults to none: nobody can log in with SASL.
    #[schemars(length(max = 100))]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".to_owned()]))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub users: Option<Vec<User>>,
    /// Namespaces that may share this ensemble: their ZooKeeperUsers get a login, and nodes below
    /// `/namespaces/<namespace>`. The first namespace restarts the members one at a time. Defaults to
    /// none.
    #[schemars(length(max = 100), inner(length(min = 1, max = 63), pattern(rules::NAME_PATTERN)))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user_namespaces: Option<Vec<String>>,
    /// Largest quota of each ZooKeeperUser. A user who asks for more, or for no limit, gets this
    /// quota. A change restarts no member. Defaults to none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_user_quota: Option<UserQuota>,
    /// Serves only clients that have logged in as one of the users or as the superuser, with a
    /// password or a certificate. A change restarts the members one at a time. Defaults to false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub require_authentication: Option<bool>,
}

/// User who logs in with a password or a certificate.
#[derive(Clone, Debug, Default, Deserialize, KubeSchema, PartialEq, Serialize)]
#[x_kube(
    validation = rules::generated_secret_can_be_named(),
    validation = rules::key_needs_secret_name()
)]
#[serde(rename_all = "camelCase")]
pub struct User {
    /// Name of the user.
    #[schemars(length(min = 1, max = 128))]
    #[x_kube(validation = rules::user_name_is_valid())]
    pub name: String,
    /// Name of a Secret with the password, in the same namespace. Defaults to the Secret
    /// `<cluster>-user-<name>`, which the operator creates with a password, a certificate and all
    /// else that a client needs to connect.
    #[schemars(length(min = 1, max = 253))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_name: Option<String>,
    /// Key of the password in the Secret. Defaults to `password`.
    #[schemars(length(min = 1, max = 253))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

/// Reference to a Secret in the same namespace.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SecretName {
    /// Name of the Secret.
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: String,
}

/// Encryption of connections.
#[derive(Clone, Debug, Default, Deserialize, KubeSchema, PartialEq, Serialize)]
#[x_kube(validation = rules::one_source_of_the_client_certificate())]
#[serde(rename_all = "camelCase")]
pub struct Tls {
    /// TLS between members. A change restarts the members one at a time, three times.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<MemberTls>,
    /// Clients without TLS. A change restarts the members one at a time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plaintext: Option<Plaintext>,
    /// Days for which the operator's certificates for members and users are valid. The operator
    /// renews them after two thirds of this time, or after 60 days if that is sooner. Members with an
    /// expired certificate cannot form a quorum. A change restarts no member. Defaults to 365.
    #[schemars(range(min = 1, max = 365))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_lifetime_days: Option<i32>,
    /// Issuer of cert-manager that issues the certificate of the secure client port. Connections
    /// between members keep the operator's certificates. A change restarts no member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issuer_ref: Option<IssuerRef>,
    /// Secret of type `kubernetes.io/tls` with your own certificate for the secure client port, in
    /// the same namespace. The operator checks it, and does not renew it. A change restarts no
    /// member.
    #[schemars(length(min = 1, max = 253))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_name: Option<String>,
}

/// Issuer of cert-manager.
#[derive(Clone, Debug, Default, Deserialize, KubeSchema, PartialEq, Serialize)]
#[x_kube(validation = rules::issuer_kind_is_known())]
#[serde(rename_all = "camelCase")]
pub struct IssuerRef {
    /// Name of the issuer.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// Issuer (in the same namespace), ClusterIssuer, or a kind of `group`. Defaults to Issuer.
    #[schemars(length(min = 1, max = 63))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// API group of an external issuer. Defaults to `cert-manager.io`.
    #[schemars(length(min = 1, max = 253))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
}

/// Whether clients may connect without TLS. Allowed: they may, on port 2181. Denied: members accept
/// only TLS, on port 2281, except through `kubectl port-forward` and from their own pod. The number
/// of clients that use no TLS is in `status.plaintextClients`. Defaults to Allowed.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
pub enum Plaintext {
    /// Clients may connect without TLS.
    #[default]
    Allowed,
    /// Clients must use TLS.
    Denied,
}

/// Whether members use TLS for connections to each other. Required: they accept only members with a
/// certificate. Disabled: they use no TLS.
/// Defaults to Required.
#[derive(Clone, Copy, Debug, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
pub enum MemberTls {
    /// Members accept only members with a certificate.
    Required,
    /// Members use no TLS.
    Disabled,
}

/// Service for clients.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientService {
    /// Type of the Service.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub type_: Option<ServiceType>,
    /// Whether the Service has IPv4 and IPv6 addresses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ip_family_policy: Option<IpFamilyPolicy>,
    /// Annotations of the Service, such as options for a cloud's load balancer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub annotations: Option<BTreeMap<String, String>>,
}

/// Type of the Service. ClusterIP: reachable inside Kubernetes only. NodePort: reachable through a
/// port of every node. LoadBalancer: reachable through the cloud's load balancer.
/// Defaults to ClusterIP.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
pub enum ServiceType {
    /// Reachable inside Kubernetes only.
    #[default]
    ClusterIP,
    /// Reachable through a port of every node.
    NodePort,
    /// Reachable through the cloud's load balancer.
    LoadBalancer,
}

impl ServiceType {
    /// The type as written in a Service.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ClusterIP => "ClusterIP",
            Self::NodePort => "NodePort",
            Self::LoadBalancer => "LoadBalancer",
        }
    }
}

/// Address families of a Service. SingleStack: the cluster's first one. PreferDualStack: both if the
/// cluster has both. RequireDualStack: both, or the Service is refused. Defaults to SingleStack.
#[derive(Clone, Copy, Debug, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
pub enum IpFamilyPolicy {
    /// The cluster's first family.
    SingleStack,
    /// Both families if the cluster has both.
    PreferDualStack,
    /// Both families.
    RequireDualStack,
}

impl IpFamilyPolicy {
    /// The policy as written in a Service.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::SingleStack => "SingleStack",
            Self::PreferDualStack => "PreferDualStack",
            Self::RequireDualStack => "RequireDualStack",
        }
    }
}

/// Network access to the members.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NetworkPolicyOptions {
    /// Whether the operator may write a NetworkPolicy. It does so if `clients` or `metrics` is set, if
    /// other policies isolate the members' pods, or if `tls.members` is Disabled. Defaults to true.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// Who may connect to the ports for clients. An empty list excludes everybody. By default, other
    /// NetworkPolicies decide, and without any, everybody may connect.
    #[schemars(length(max = 100))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clients: Option<Vec<NetworkPolicyPeer>>,
    /// Who may read the metrics. The same rules hold as for `clients`.
    #[schemars(length(max = 100))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metrics: Option<Vec<NetworkPolicyPeer>>,
}
