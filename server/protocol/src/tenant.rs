//! Tenants: the users of an ensemble that teams share. Apache's server has none.
//!
//! An ensemble is *shared* while the node [`SETTINGS_ROOT`] exists. Then each user with a name like
//! `team-a.orders` is a tenant, and owns the subtree `/namespaces/team-a/orders`. Since all of this is
//! in the tree, the members agree on it at every zxid, and a backup includes it.

use crate::client::Id;
use crate::paths;
use serde::de::Error;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroU64;

/// The subtrees of all tenants are below this node.
pub const ROOT: &str = "/namespaces";
/// Has a child with the [`TenantSettings`] of each tenant. Only the superuser can create it, because
/// of the access list of its parent.
pub const SETTINGS_ROOT: &str = "/zookeeper/config/tenants";
/// For this path, getData returns a [`SharedUsage`] as JSON, to the superuser only. No node has it.
pub const USAGE_NODE: &str = "/zookeeper/config/tenants/usage";
/// By creating this node, the superuser agrees that sharing begins although sessions have Apache's
/// passwords. Those sessions expire at their next reconnect.
pub const CONSENT_NODE: &str = "/zookeeper/config/share-now";
/// Why the creation of [`SETTINGS_ROOT`] fails with BadArguments, and what to do.
pub const SHARING_WAITS: &str = "sharing waits until no session has a password that others can compute. \
    Try again. If that fails too, restart the clients, or create /zookeeper/config/share-now to let their \
    sessions expire at the next reconnect. No member may run Apache's server, or have \
    keyedPasswordsDelayMs=-1 or observerMasterPort";
/// The longest path in a tenant's subtree, from `/` on.
pub const PATH_BYTES_MAX: usize = 4096;

/// The name of a tenant. It is displayed as the name of its user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tenant<'a> {
    /// The team. It contains no dot.
    pub namespace: &'a str,
    /// Unique in the namespace.
    pub name: &'a str,
}

impl<'a> Tenant<'a> {
    /// Parses `NAMESPACE.NAME`, with the characters that Kubernetes allows in names.
    #[must_use]
    pub fn of_user(user: &'a str) -> Option<Self> {
        let (namespace, name) = user.split_once('.')?;
        let is_valid =
            user.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.'));
        (is_valid && !namespace.is_empty() && !name.is_empty())
            .then_some(Tenant { namespace, name })
    }

    /// The tenant whose subtree contains `path`, and the path within that subtree: "" for its root.
    #[must_use]
    #[inline]
    pub fn of_path(path: &'a str) -> Option<(Self, &'a str)> {
        let (namespace, rest) = path.strip_prefix(ROOT)?.strip_prefix('/')?.split_once('/')?;
        let (name, within) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        Some((Tenant { namespace, name }, within))
    }

    /// The tenant whose [`Tenant::settings_path`] is `path`. `None` for any other path.
    #[must_use]
    pub fn of_settings_path(path: &'a str) -> Option<Self> {
        Self::of_user(path.strip_prefix(SETTINGS_ROOT)?.strip_prefix('/')?)
    }

    /// The tenant whose [`Usage`] getData returns for `path`, as JSON. No node has such a path.
    #[must_use]
    pub fn of_usage_path(path: &'a str) -> Option<Self> {
        Self::of_settings_path(path.strip_suffix("/usage")?)
    }

    /// The root of its subtree.
    #[must_use]
    pub fn path(self) -> String {
        format!("{ROOT}/{}/{}", self.namespace, self.name)
    }

    /// The node with its [`TenantSettings`].
    #[must_use]
    pub fn settings_path(self) -> String {
        format!("{SETTINGS_ROOT}/{self}")
    }
}

impl fmt::Display for Tenant<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.namespace, self.name)
    }
}

/// The identity that decides who a client is: the first one from a password, ticket or certificate.
#[must_use]
pub fn login_of(ids: &[Id]) -> Option<&Id> {
    ids.iter().find(|id| matches!(id.scheme.as_str(), "sasl" | "x509"))
}

/// Who a client is on a shared ensemble.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Principal<'a> {
    /// May use every node.
    Superuser,
    /// May use its subtree, and those that it was granted.
    Tenant(Tenant<'a>),
    /// Another user, who belongs to the ensemble's owner.
    User(&'a str),
    /// Has no login. A `digest` identity does not count, because anybody may choose any name.
    Anonymous,
}

impl<'a> Principal<'a> {
    /// Classifies a client by its connection's identities. The superuser's identity overrides all
    /// others. Of several logins, the first one counts.
    #[must_use]
    pub fn of(ids: &'a [Id]) -> Self {
        if ids.iter().any(|id| id.scheme == "super") {
            return Principal::Superuser;
        }
        let user = login_of(ids).map(|id| match id.scheme.as_str() {
            "x509" => id.id.strip_prefix("CN=").unwrap_or(&id.id),
            _ => &id.id,
        });
        user.map_or(Principal::Anonymous, Principal::of_user)
    }

    /// Classifies a user: a tenant if the name has the form `NAMESPACE.NAME`, else an ordinary
    /// user.
    #[must_use]
    pub fn of_user(user: &'a str) -> Self {
        Tenant::of_user(user).map_or(Principal::User(user), Principal::Tenant)
    }

    /// Whether `path` is at or above the client's own nodes, so that the client knows it to exist.
    #[must_use]
    pub fn has_ancestor(self, path: &str) -> bool {
        match self {
            Principal::Tenant(tenant) => paths::is_same_or_below(&tenant.path(), path),
            _ => path == "/",
        }
    }
}

/// The limits and grants of a tenant, stored as JSON. An absent field is no limit. A tenant without
/// settings can add no data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct TenantSettings {
    /// The limit of [`Usage::nodes`].
    pub nodes: Option<i64>,
    /// The limit of [`Usage::bytes`].
    pub bytes: Option<i64>,
    /// Requests that each member accepts from the tenant.
    pub requests_per_second: Option<NonZeroU64>,
    /// The same for the bytes of requests and of replies to reads.
    pub bytes_per_second: Option<NonZeroU64>,
    /// The limits of all tenants of its namespace together.
    pub namespace: NamespaceQuota,
    /// What other users may do in the tenant's subtree, if the access lists allow it too.
    pub grants: Vec<Grant>,
    /// The Kerberos principals that log in as the tenant, as patterns for [`covers_principal`].
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub principals: Vec<String>,
}

/// The limits of a team. It can create more tenants, so these are the limits that protect other teams.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct NamespaceQuota {
    /// The limit of [`Usage::bytes`], including the subtrees of former tenants.
    pub bytes: Option<i64>,
    /// Requests that each member accepts.
    pub requests_per_second: Option<NonZeroU64>,
    /// The same for the bytes of requests and of replies to reads.
    pub bytes_per_second: Option<NonZeroU64>,
    /// Bytes of writes, which take space in the log until undo no longer needs them.
    pub log_bytes_per_day: Option<NonZeroU64>,
}

impl TenantSettings {
    /// Parses the data that the superuser writes to a tenant's settings node.
    ///
    /// # Errors
    /// The JSON or the path of a grant is invalid.
    pub fn parse(data: &[u8]) -> Result<Self, serde_json::Error> {
        serde_json::from_slice::<Self>(data)?.validated()
    }

    /// Parses the data that any release has stored in such a node.
    ///
    /// # Errors
    /// It is invalid, or has a field of a later release.
    pub fn parse_stored(data: &[u8]) -> Result<Self, serde_json::Error> {
        let mut stored: Value = serde_json::from_slice(data)?;
        // Format 1 has this field in place of `namespace`.
        if let Some(fields) = stored.as_object_mut()
            && !fields.contains_key("namespace")
            && let Some(bytes) = fields.remove("namespaceBytes")
        {
            fields.insert("namespace".to_owned(), json!({"bytes": bytes}));
        }
        serde_json::from_value::<Self>(stored)?.validated()
    }

    fn validated(self) -> Result<Self, serde_json::Error> {
        let are_valid = self.grants.iter().all(|grant| paths::validate(&grant.path).is_ok());
        if are_valid { Ok(self) } else { Err(Error::custom("the path of a grant is invalid")) }
    }

    /// Whether this Kerberos principal logs in as the tenant.
    #[must_use]
    pub fn stands_for(&self, principal: &str) -> bool {
        self.principals.iter().any(|pattern| covers_principal(pattern, principal))
    }
}

/// Whether a pattern covers a Kerberos principal, or another pattern. A pattern is a whole principal,
/// or `NAME/*@REALM` for all hosts.
#[must_use]
pub fn covers_principal(pattern: &str, principal: &str) -> bool {
    let Some(name_and_realm) = pattern.split_once("/*@") else {
        return pattern == principal;
    };
    let Some((name, rest)) = principal.split_once('/') else {
        return false;
    };
    rest.split_once('@').is_some_and(|(_host, realm)| (name, realm) == name_and_realm)
}

/// A part of a tenant's subtree that another user may use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Grant {
    /// The other user's name.
    pub user: String,
    /// The root of that part, within the tenant's subtree. `/` is all of it.
    pub path: String,
    /// What the user may do there.
    pub access: Access,
}

/// What a client does with a node. A greater one includes the lesser.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Access {
    /// Reads or watches it.
    Read,
    /// Also changes it, or creates and deletes its children.
    ReadWrite,
}

/// What a subtree takes of each member's memory, or a change of that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// Nodes, including the subtree's root.
    pub nodes: i64,
    /// Their paths, data and access lists, and a fixed amount for each.
    pub bytes: i64,
}

/// What the teams of a shared ensemble store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SharedUsage {
    /// Each namespace that has nodes, including those of its former tenants.
    pub namespaces: BTreeMap<String, Usage>,
    /// Each tenant that has settings, by the name of its user.
    pub tenants: BTreeMap<String, Usage>,
}

impl std::ops::Add for Usage {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Usage { nodes: self.nodes + other.nodes, bytes: self.bytes + other.bytes }
    }
}

impl std::ops::Neg for Usage {
    type Output = Self;

    fn neg(self) -> Self {
        Usage { nodes: -self.nodes, bytes: -self.bytes }
    }
}
