//! Who may use which node of a shared ensemble, and what each tenant stores. See
//! [`zk_protocol::tenant`].

use super::access_list::AccessList;
use super::store::Tree;
use crate::hash::HashMap;
use std::collections::BTreeMap;
use std::sync::Arc;
use zk_protocol::client::Id;
use zk_protocol::paths::{CONFIG_NODE, canonical, is_same_or_below};
use zk_protocol::quota::QUOTA_ROOT;
use zk_protocol::tenant::{
    Access, NamespaceQuota, Principal, ROOT, SETTINGS_ROOT, SharedUsage, Tenant, TenantSettings,
    Usage,
};

/// The settings of a shared ensemble's tenants.
#[derive(Clone, Debug, Default)]
pub struct Tenants {
    namespaces: BTreeMap<String, Namespace>,
}

#[derive(Clone, Debug, Default)]
struct Namespace {
    /// By the tenant's name.
    settings: BTreeMap<String, Arc<TenantSettings>>,
    /// Derived from `settings`, because each write needs it.
    quota: NamespaceQuota,
}

impl Tenants {
    /// The settings of one tenant.
    #[must_use]
    pub fn get(&self, tenant: Tenant<'_>) -> Option<&TenantSettings> {
        Some(self.namespaces.get(tenant.namespace)?.settings.get(tenant.name)?)
    }

    /// The limits of a namespace. Each of its tenants has them; if they differ, the first name counts.
    #[must_use]
    pub fn namespace_quota(&self, namespace: &str) -> NamespaceQuota {
        self.namespaces.get(namespace).map(|namespace| namespace.quota).unwrap_or_default()
    }

    /// All tenants that have settings, sorted by namespace.
    pub fn iter(&self) -> impl Iterator<Item = (Tenant<'_>, &TenantSettings)> {
        self.namespaces.iter().flat_map(|(namespace, Namespace { settings: by_name, .. })| {
            by_name.iter().map(|(name, settings)| (Tenant { namespace, name }, &**settings))
        })
    }

    /// Whether a client with these identities may use `path`, if the access list allows it too. The
    /// answer does not depend on which nodes exist, so a refusal reveals nothing.
    #[must_use]
    pub fn allows(&self, ids: &[Id], path: &str, access: Access) -> bool {
        let client = Principal::of(ids);
        if client == Principal::Superuser {
            return true;
        }
        if let Some((owner, within)) = Tenant::of_path(path) {
            let mut grants = self.get(owner).into_iter().flat_map(|settings| &settings.grants);
            return client == Principal::Tenant(owner)
                || grants.any(|grant| {
                    grant.access >= access
                        && is_same_or_below(within, &grant.path)
                        && Principal::of_user(&grant.user) == client
                });
        }
        if is_same_or_below(path, SETTINGS_ROOT) {
            let subject = Tenant::of_settings_path(path).or_else(|| Tenant::of_usage_path(path));
            return access == Access::Read && subject.map(Principal::Tenant) == Some(client);
        }
        match client {
            // Clients follow the membership in this node.
            _ if path == CONFIG_NODE && access == Access::Read => true,
            // One of Apache's quotas would count the tenants' nodes, and could refuse their writes.
            _ if is_same_or_below(path.strip_prefix(QUOTA_ROOT).unwrap_or(path), ROOT) => false,
            Principal::Superuser | Principal::User(_) => true,
            Principal::Tenant(_) => false,
            Principal::Anonymous => {
                !canonical(path).is_empty() && !is_same_or_below(path, "/zookeeper")
            }
        }
    }

    /// Replaces a tenant's settings, or removes them with `None`. Updates its namespace's quota.
    fn set(&mut self, tenant: Tenant<'_>, settings: Option<TenantSettings>) {
        let Namespace { settings: by_name, quota } =
            self.namespaces.entry(tenant.namespace.to_owned()).or_default();
        match settings {
            Some(settings) => by_name.insert(tenant.name.to_owned(), Arc::new(settings)),
            None => by_name.remove(tenant.name),
        };
        let quotas = || by_name.values().map(|settings| settings.namespace);
        *quota = NamespaceQuota {
            bytes: quotas().find_map(|quota| quota.bytes),
            requests_per_second: quotas().find_map(|quota| quota.requests_per_second),
            bytes_per_second: quotas().find_map(|quota| quota.bytes_per_second),
            log_bytes_per_day: quotas().find_map(|quota| quota.log_bytes_per_day),
        };
        if by_name.is_empty() {
            self.namespaces.remove(tenant.namespace);
        }
    }
}

/// The roots of the subtrees that a node counts for: its tenant's and its namespace's.
#[inline]
pub(crate) fn usage_roots(path: &str) -> Option<[&str; 2]> {
    let (tenant, within) = Tenant::of_path(path)?;
    let root = &path[..path.len() - within.len()];
    Some([root, &root[..root.len() - tenant.name.len() - 1]])
}

/// What a node counts against a quota. Nodes share equal access lists, but each counts its own:
/// otherwise a tenant's usage would depend on the others. `None` is the open list.
pub(crate) fn node_usage(path: &str, data_bytes: usize, list: Option<&AccessList>) -> Usage {
    /// A node with an owner or children, and its entry in the index.
    const NODE_BYTES: usize = 200;
    let list_bytes = list.filter(|list| !list.is_open()).map_or(0, AccessList::memory_bytes);
    Usage { nodes: 1, bytes: (NODE_BYTES + path.len() + data_bytes + list_bytes) as i64 }
}

/// A [`Usage`] for each of the [`usage_roots`].
#[derive(Debug, Default)]
pub(crate) struct UsageTable(HashMap<Box<str>, Usage>);

impl UsageTable {
    pub(crate) fn get(&self, root: &str) -> Usage {
        self.0.get(root).copied().unwrap_or_default()
    }

    /// Counts the change of a node, if it is in a tenant's subtree.
    #[inline]
    pub(crate) fn add(&mut self, path: &str, change: impl FnOnce() -> Usage) {
        if let Some(roots) = usage_roots(path) {
            self.add_to_roots(roots, change());
        }
    }

    fn add_to_roots(&mut self, roots: [&str; 2], change: Usage) {
        for root in roots {
            let (root, before) =
                self.0.remove_entry(root).unwrap_or_else(|| (root.into(), Usage::default()));
            if before + change != Usage::default() {
                self.0.insert(root, before + change);
            }
        }
    }
}

impl Tree {
    /// `None` unless the ensemble is shared. A clone does not follow later changes: compare it with
    /// [`Arc::ptr_eq`].
    #[must_use]
    #[inline]
    pub fn tenants(&self) -> Option<&Arc<Tenants>> {
        self.tenants.as_ref()
    }

    /// What the subtree of a tenant or of a namespace takes, by the path of its root.
    #[must_use]
    pub fn usage(&self, root: &str) -> Usage {
        self.usage.get(root)
    }

    /// What all namespaces and all present tenants take.
    #[must_use]
    pub fn shared_usage(&self) -> SharedUsage {
        let namespaces = self.get(ROOT).into_iter().flat_map(|root| root.children());
        let namespaces = namespaces.map(|node| (node.name().to_owned(), self.usage(&node.path())));
        let tenants = self.tenants.iter().flat_map(|tenants| tenants.iter());
        SharedUsage {
            namespaces: namespaces.filter(|(_, usage)| usage.nodes > 0).collect(),
            tenants: tenants
                .map(|(tenant, _)| (tenant.to_string(), self.usage(&tenant.path())))
                .collect(),
        }
    }

    /// Follows the change of a node, if it has settings of tenants.
    #[inline]
    pub(super) fn update_tenants(&mut self, path: &str) {
        if path.starts_with(SETTINGS_ROOT) {
            self.read_tenant_settings(path);
        }
    }

    /// Updates `tenants` after the node at `path` has changed. The ensemble is shared while
    /// [`SETTINGS_ROOT`] exists.
    #[cold]
    fn read_tenant_settings(&mut self, path: &str) {
        let is_shared = self.get(SETTINGS_ROOT).is_some();
        self.tenants = is_shared.then(|| self.tenants.take().unwrap_or_default());
        let Some(tenant) = Tenant::of_settings_path(path) else {
            return;
        };

        let stored = self
            .get(path)
            .map(|node| TenantSettings::parse_stored(node.data().unwrap_or_default()));
        let settings = stored.transpose().unwrap_or_else(|error| {
            let error = error.to_string();
            tracing::warn!(path, error, "can't read a tenant's settings: it can add no data, and its grants and rates do not apply, until the superuser writes them again");
            None
        });
        if let Some(tenants) = &mut self.tenants {
            Arc::make_mut(tenants).set(tenant, settings);
        }
    }
}
