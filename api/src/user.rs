//! The resource ZooKeeperUser. The doc comments are what `kubectl explain` prints.

// The derive macros generate private copies of these public types.
#![allow(unreachable_pub)]

use crate::common::{Metadata, conditions};
use crate::kerberos::{PRINCIPAL_PATTERN, PRINCIPALS_MAX};
use crate::rules;
use crate::status::Binding;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use zk_admin_api::custom_resource;

/// Each member keeps the grants in memory, and searches them for each request of another user.
pub const GRANTS_MAX: usize = 16;
/// The longest path of a grant.
pub const GRANT_PATH_LENGTH_MAX: usize = 256;

custom_resource! {
    /// Login to an ensemble that teams share. Only `clusterRef` is required.
    #[derive(Clone, Debug, Default, Deserialize, KubeSchema, PartialEq, Serialize)]
    #[kube(
        version = "v1beta1",
        kind = "ZooKeeperUser",
        plural = "zookeeperusers",
        shortname = "zkuser",
        category = "zookeeper",
        namespaced,
        doc = "A login to a shared ensemble, with nodes of its own.",
        status = "ZooKeeperUserStatus",
        derive = "PartialEq",
        printcolumn(
            name = "Ready",
            type_ = "string",
            json_path = ".status.conditions[?(@.type==\"Ready\")].status",
            description = "Whether the login works"
        ),
        printcolumn(
            name = "Status",
            type_ = "string",
            json_path = ".status.conditions[?(@.type==\"Ready\")].reason",
            description = "Reason of the condition Ready"
        ),
        printcolumn(
            name = "Path",
            type_ = "string",
            json_path = ".status.path",
            description = "Node below which the user's nodes are"
        ),
        printcolumn(
            name = "Quota%",
            type_ = "integer",
            json_path = ".status.usage.quotaPercent",
            description = "How much of its fullest quota the user has used"
        ),
        printcolumn(
            name = "Secret",
            type_ = "string",
            json_path = ".status.binding.name",
            description = "Secret with everything that a client needs to connect"
        ),
        printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
        validation = rules::shared_user_name_is_valid()
    )]
    #[serde(rename_all = "camelCase")]
    pub struct ZooKeeperUserSpec {
        /// The ensemble. Immutable. Its `spec.auth.userNamespaces` has to contain this resource's
        /// namespace.
        #[x_kube(validation = rules::cluster_is_immutable())]
        pub cluster_ref: ClusterReference,
        /// Labels and annotations of the user's Secret.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub metadata: Option<Metadata>,
        /// Limits for the user's nodes and requests. A change restarts no member. The cluster's
        /// `spec.auth.namespaceQuota` and `maxUserQuota` apply too. Defaults to none.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub quota: Option<UserQuota>,
        /// Nodes of this user that other users may use, if their access lists allow it too. Defaults to
        /// none.
        #[schemars(length(max = GRANTS_MAX))]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub grants: Option<Vec<UserGrant>>,
        /// Kerberos principals that log in as this user, such as `hbase/*@EXAMPLE.COM` for all hosts. The
        /// cluster's `spec.auth.kerberos.namespacePrincipals` has to allow them. Defaults to none.
        #[schemars(length(max = PRINCIPALS_MAX), inner(length(max = 256), pattern(PRINCIPAL_PATTERN)))]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub kerberos_principals: Option<Vec<String>>,
    }
}

/// Access of another user to a node and to all nodes below it.
#[derive(Clone, Debug, Deserialize, JsonSchema, PartialEq, Serialize)]
pub struct UserGrant {
    /// The other user: `<namespace>.<name>` of a ZooKeeperUser, or a name in the cluster's
    /// `spec.auth.users`.
    #[schemars(length(max = 128), pattern("^[A-Za-z0-9][A-Za-z0-9._@-]*$"))]
    pub user: String,
    /// The node as this user's clients see it, such as `/public`. `/` grants all nodes.
    #[schemars(length(max = GRANT_PATH_LENGTH_MAX), pattern("^(/|(/[^/]+)+)$"))]
    pub path: String,
    /// What the other user may do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access: Option<GrantAccess>,
}

/// What the other user may do. Read: read and watch the nodes. ReadWrite: also change, create and
/// delete nodes, which count against this user's quota. Defaults to Read.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
pub enum GrantAccess {
    /// Read and watch the nodes.
    #[default]
    Read,
    /// Also change, create and delete nodes.
    ReadWrite,
}

/// Reference to a ZooKeeperCluster.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterReference {
    /// Name of the ZooKeeperCluster.
    #[schemars(length(min = 1, max = 63), pattern(rules::NAME_PATTERN))]
    pub name: String,
    /// Namespace of the ZooKeeperCluster. Defaults to the namespace of this resource.
    #[schemars(length(min = 1, max = 63), pattern(rules::NAME_PATTERN))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
}

/// Limits for a user's nodes and requests.
#[derive(Clone, Debug, Default, Deserialize, KubeSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct UserQuota {
    /// Number of nodes, including the user's own node. Defaults to no limit.
    #[schemars(range(min = 1))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes: Option<i64>,
    /// Size of all nodes with their paths and access lists, such as 100Mi. Defaults to the limit of
    /// the namespace.
    #[schemars(length(max = 32))]
    #[x_kube(validation = rules::size_is_a_quantity())]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes: Option<Quantity>,
    /// Requests that each member accepts per second. Defaults to no limit.
    #[schemars(range(min = 1))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests_per_second: Option<i64>,
    /// Bytes of requests and of replies to reads, per second and member, such as 10Mi. Defaults to no
    /// limit.
    #[schemars(length(max = 32))]
    #[x_kube(validation = rules::size_is_a_quantity())]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<Quantity>,
}

/// Limits for all users of a namespace together.
#[derive(Clone, Debug, Default, Deserialize, KubeSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct NamespaceQuota {
    /// Size of all nodes, including those of deleted ZooKeeperUsers. Defaults to an equal share of a
    /// quarter of the memory limit in `pod.resources`, or else of the memory request.
    #[schemars(length(max = 32))]
    #[x_kube(validation = rules::size_is_a_quantity())]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes: Option<Quantity>,
    /// Requests that each member accepts per second. Faster ones wait. Defaults to no limit.
    #[schemars(range(min = 1))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests_per_second: Option<i64>,
    /// Bytes of requests and of replies to reads, per second and member, such as 10Mi. Defaults to no
    /// limit.
    #[schemars(length(max = 32))]
    #[x_kube(validation = rules::size_is_a_quantity())]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<Quantity>,
    /// Bytes of writes per day. Beyond them, writes of more than 1 KiB fail, so that the log keeps the
    /// other namespaces' undo. Defaults to an equal share of half of the log's volume for each
    /// `autopurge.retainHours`.
    #[schemars(length(max = 32))]
    #[x_kube(validation = rules::size_is_a_quantity())]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_bytes_per_day: Option<Quantity>,
}

/// Observed state of the login.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ZooKeeperUserStatus {
    /// Generation of the resource that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Ready: the Secret, the node and its quota are as the spec says. Degraded: a quota is almost used.
    #[schemars(schema_with = "conditions")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conditions: Option<Vec<Condition>>,
    /// Node below which the user's nodes are. It is part of the connect strings, so that clients
    /// see it as `/`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// Secret with everything that a client needs to connect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub binding: Option<Binding>,
    /// What the user stores. It is updated about every ten minutes, and when a quota is almost used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub usage: Option<UserUsage>,
}

/// What a user stores, counted as for its quota.
#[derive(Clone, Debug, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct UserUsage {
    /// Number of the user's nodes.
    pub nodes: i64,
    /// Their size.
    pub bytes: i64,
    /// Size of the nodes of all users of the namespace, including former ones.
    pub namespace_bytes: i64,
    /// Share of its limit, for whichever of these three is nearest to that.
    pub quota_percent: i64,
    /// When this was read.
    pub time: Time,
}
