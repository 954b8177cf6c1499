//! `spec.auth.kerberos`. The doc comments are what `kubectl explain` prints.

use crate::common::SecretKeyRef;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Realms and services become part of zoo.cfg, and of the commands that create principals.
const NAME_PATTERN: &str = "^[A-Za-z0-9][-A-Za-z0-9._]*$";

/// `NAME@REALM`, `NAME/HOST@REALM` or `NAME/*@REALM`.
pub(crate) const PRINCIPAL_PATTERN: &str = "^[^/@* ]+(/([*]|[^/@* ]+))?@[^/@* ]+$";
/// The same or `*`, in the characters that a list in zoo.cfg can have.
const OWNER_PATTERN: &str = "^([*]|[-A-Za-z0-9._$]+(/([*]|[-A-Za-z0-9._]+))?@[-A-Za-z0-9._]+)$";
/// Members search the principals of all tenants at each login.
pub const PRINCIPALS_MAX: usize = 16;

/// Logins by Kerberos.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Kerberos {
    /// Entry of a Secret (by default `keytab`) with the keys of `status.kerberosPrincipals`. The
    /// Secret can be created later. Members accept tickets for every principal in the keytab.
    pub keytab_ref: SecretKeyRef,
    /// Realm of the members' principals, and the default realm of `authToLocal`.
    #[schemars(length(max = 253), pattern(NAME_PATTERN))]
    pub realm: String,
    /// First part of the names in `status.kerberosPrincipals`. Defaults to `zookeeper`, as in clients.
    #[schemars(length(max = 63), pattern(NAME_PATTERN))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_name: Option<String>,
    /// Rules that derive a user's name from a principal, as in Apache's `security.auth_to_local`. The
    /// first matching rule applies. Defaults to `DEFAULT`: the first part of a principal of `realm`.
    #[schemars(length(min = 1, max = 64), inner(length(max = 512), pattern("^[ -~]+$")))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth_to_local: Option<Vec<String>>,
    /// Leaves `/host` out of a client's identity. Defaults to false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remove_host_from_principal: Option<bool>,
    /// Leaves `@REALM` out of a client's identity. Defaults to false.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remove_realm_from_principal: Option<bool>,
    /// Principals that the ZooKeeperUsers of a namespace may stand for. A principal belongs to at most
    /// one namespace. A change restarts no member. Defaults to none.
    #[schemars(length(max = 64))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace_principals: Option<Vec<NamespacePrincipals>>,
    /// With `userNamespaces`, the principals that may use the nodes outside of `/namespaces`, or `*` for
    /// all. Any other principal needs a ZooKeeperUser. A change restarts the members one at a time.
    /// Defaults to none.
    #[schemars(length(max = 64), inner(length(max = 253), pattern(OWNER_PATTERN)))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner_principals: Option<Vec<String>>,
}

/// The Kerberos principals of a team.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
pub struct NamespacePrincipals {
    /// A namespace of `auth.userNamespaces`.
    #[schemars(length(min = 1, max = 63), pattern(crate::rules::NAME_PATTERN))]
    pub namespace: String,
    /// Whole names, such as `flink@EXAMPLE.COM`. `hbase/*@EXAMPLE.COM` stands for all hosts.
    #[schemars(length(max = PRINCIPALS_MAX), inner(length(max = 256), pattern(PRINCIPAL_PATTERN)))]
    pub principals: Vec<String>,
}
