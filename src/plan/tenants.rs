//! Derives the limits and grants of a ZooKeeperUser, as the members enforce them.

use crate::crd::kerberos::PRINCIPALS_MAX;
use crate::crd::quantity::parse_bytes;
use crate::crd::rules::is_user_name;
use crate::crd::user::{
    GRANT_PATH_LENGTH_MAX, GRANTS_MAX, GrantAccess, UserGrant, ZooKeeperUserSpec,
};
use crate::objects::smallest_memory_bytes;
use crate::spec::{ValidCluster, parse_quota};
use std::collections::BTreeMap;
use std::num::NonZeroU64;
use zk_protocol::client::{Acl, Id, Perms};
use zk_protocol::paths;
use zk_protocol::tenant::{Access, Grant, NamespaceQuota, ROOT, Tenant, TenantSettings};

/// What a user gets in the tree.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct UserNodes {
    /// The resource's namespace.
    pub namespace: String,
    /// The resource's name.
    pub name: String,
    /// Its limits and grants.
    pub settings: TenantSettings,
}

impl UserNodes {
    /// The limits and grants of a ZooKeeperUser, and a message for each invalid field that says how
    /// to correct it. Such a field counts as unset, so that the owner's limits always apply.
    pub(super) fn new(
        cluster: &ValidCluster,
        tenant: Tenant<'_>,
        spec: &ZooKeeperUserSpec,
    ) -> (Self, Vec<String>) {
        let (own, mut mistakes) = parse_quota("spec.quota", spec.quota.as_ref());
        let mut grants = Vec::new();
        for (index, grant) in spec.grants.iter().flatten().take(GRANTS_MAX).enumerate() {
            match parse_grant(grant) {
                Some(grant) => grants.push(grant),
                None => mistakes.push(format!(
                    "give spec.grants[{index}] a user such as team-b.billing, and a path such as /public"
                )),
            }
        }
        let mut principals = Vec::new();
        for principal in spec.kerberos_principals.iter().flatten().take(PRINCIPALS_MAX) {
            if cluster.kerberos.iter().any(|kerberos| kerberos.allows(tenant.namespace, principal))
            {
                principals.push(principal.clone());
            } else {
                mistakes.push(format!(
                    "remove {principal} from spec.kerberosPrincipals, or ask the ensemble's owner to allow \
                     it in spec.auth.kerberos.namespacePrincipals"
                ));
            }
        }

        let most = &cluster.tenant_limits;
        let quota = most.namespace;
        let namespace = NamespaceQuota {
            bytes: quota.bytes.or_else(|| default_namespace_bytes(cluster)),
            log_bytes_per_day: quota
                .log_bytes_per_day
                .or_else(|| default_log_bytes_per_day(cluster)),
            ..quota
        };
        let settings = TenantSettings {
            nodes: lower(own.nodes, most.nodes),
            bytes: lower(own.bytes, most.bytes),
            requests_per_second: lower(own.requests_per_second, most.requests_per_second),
            bytes_per_second: lower(own.bytes_per_second, most.bytes_per_second),
            namespace,
            grants,
            principals,
        };
        let (namespace, name) = (tenant.namespace.to_owned(), tenant.name.to_owned());
        (Self { namespace, name, settings }, mistakes)
    }

    /// The user's name in the ensemble.
    pub fn tenant(&self) -> Tenant<'_> {
        Tenant { namespace: &self.namespace, name: &self.name }
    }

    /// The user's own node.
    pub fn path(&self) -> String {
        self.tenant().path()
    }

    /// The node that contains those of the namespace's users.
    pub(crate) fn parent_path(&self) -> String {
        format!("{ROOT}/{}", self.namespace)
    }

    /// The access list of the user's own node. It names each user once, as the server stores it.
    pub(crate) fn root_acl(&self) -> Vec<Acl> {
        let mut users = BTreeMap::from([(self.tenant().to_string(), Access::ReadWrite)]);
        for grant in self.settings.grants.iter().filter(|grant| grant.path == "/") {
            let access = users.entry(grant.user.clone()).or_insert(grant.access);
            *access = grant.access.max(*access);
        }
        let entries = users.into_iter().flat_map(|(user, access)| {
            let perms = match access {
                Access::Read => Perms::READ,
                Access::ReadWrite => Perms(Perms::ALL.0 & !Perms::ADMIN.0),
            };
            [Id::new("x509", format!("CN={user}")), Id::new("sasl", user)]
                .map(|id| Acl { perms, id })
        });
        entries.collect()
    }
}

/// The lower of two limits. None is no limit.
fn lower<T: Ord>(one: Option<T>, other: Option<T>) -> Option<T> {
    one.into_iter().chain(other).min()
}

/// Converts a grant of the spec. None if the server would refuse the grant, or an ACL that names
/// its user.
fn parse_grant(UserGrant { user, path, access }: &UserGrant) -> Option<Grant> {
    let is_valid = is_user_name(user)
        && user.matches('@').count() <= 1
        && path.chars().count() <= GRANT_PATH_LENGTH_MAX
        && paths::validate(path).is_ok();
    let access = match access.unwrap_or_default() {
        GrantAccess::Read => Access::Read,
        GrantAccess::ReadWrite => Access::ReadWrite,
    };
    is_valid.then(|| Grant { user: user.clone(), path: path.clone(), access })
}

/// An equal share of a quarter of the smallest member's memory. The rest is for watches, replies,
/// and the nodes that change during a snapshot.
fn default_namespace_bytes(cluster: &ValidCluster) -> Option<i64> {
    let namespaces = i64::try_from(cluster.user_namespaces.len()).ok()?;
    smallest_memory_bytes(cluster)?.checked_div(4 * namespaces)
}

/// An equal share of half of the log's volume, for the time that undo should reach back. The rest is for
/// snapshots, the reserve and the owner's writes.
fn default_log_bytes_per_day(cluster: &ValidCluster) -> Option<NonZeroU64> {
    const HOURS_PER_DAY: u64 = 24;
    let volume = cluster.voters.log.as_ref().or(cluster.voters.data.as_ref())?;
    let volume_bytes = u64::try_from(parse_bytes(&volume.size)?).ok()?;
    let hours = match cluster.config.get("autopurge.retainHours") {
        Some(hours) => hours.parse().ok()?,
        None => HOURS_PER_DAY,
    };
    let share_bytes = volume_bytes.checked_div(2 * cluster.user_namespaces.len() as u64)?;
    NonZeroU64::new(share_bytes.saturating_mul(HOURS_PER_DAY).checked_div(hours)?)
}
