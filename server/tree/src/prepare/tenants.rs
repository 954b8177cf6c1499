//! The checks of a shared ensemble. They apply with `skipACL` too.

use super::changes::NodeState;
use super::{OwnLimit, PrepareContext};
use crate::database::{Tenants, acl, usage_roots};
use zk_protocol::client::ErrorCode;
use zk_protocol::tenant::{Access, PATH_BYTES_MAX, SETTINGS_ROOT, Tenant, TenantSettings, Usage};

impl PrepareContext<'_, '_> {
    /// The node after all proposed changes, for a client. The refusal comes first, so that no other
    /// error reveals a node.
    #[inline(always)]
    pub(super) fn state_for(&self, path: &str, access: Access) -> Result<NodeState, ErrorCode> {
        self.check_isolation(path, access)?;
        self.state(path)
    }

    #[inline(always)]
    pub(super) fn check_isolation(&self, path: &str, access: Access) -> Result<(), ErrorCode> {
        match self.db.tree.tenants() {
            Some(tenants) if !tenants.allows(&self.request.auth, path, access) => {
                Err(ErrorCode::NO_AUTH)
            }
            _ => Ok(()),
        }
    }

    /// Checks the new data of a node, if it has settings of tenants.
    #[inline(always)]
    pub(super) fn check_settings(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
    ) -> Result<(), ErrorCode> {
        let Some(rest) = path.strip_prefix(SETTINGS_ROOT) else {
            return Ok(());
        };
        // With `skipACL`, any client could otherwise share the ensemble, and so close `/`.
        if !self.request.auth.iter().any(acl::is_super) {
            return Err(ErrorCode::NO_AUTH);
        }
        let settings = Tenant::of_settings_path(path).and(data).and_then(TenantSettings::parse);
        if settings.is_none() && !rest.is_empty() {
            return Err(self.refuse(OwnLimit::TenantSettings));
        }
        Ok(())
    }

    /// Counts the change of a node against its tenant's quota. This must be an operation's last
    /// check, because only a refused multi is rolled back.
    #[inline(always)]
    pub(super) fn charge(
        &mut self,
        path: &str,
        change: impl FnOnce() -> Usage,
    ) -> Result<(), ErrorCode> {
        let Some(tenants) = self.db.tree.tenants() else {
            return Ok(());
        };
        self.charge_tenant(tenants, path, change())
    }

    fn charge_tenant(
        &mut self,
        tenants: &Tenants,
        path: &str,
        change: Usage,
    ) -> Result<(), ErrorCode> {
        let Some(((tenant, _), roots)) = Tenant::of_path(path).zip(usage_roots(path)) else {
            return Ok(());
        };
        // The superuser must be able to restore a subtree.
        if change.bytes > 0 && !self.request.auth.iter().any(acl::is_super) {
            if path.len() > PATH_BYTES_MAX {
                return Err(self.refuse(OwnLimit::TenantPath));
            }
            let [own, namespace] =
                roots.map(|root| self.changes.usage(&self.db.tree, root) + change);
            let fits = |used, limit: Option<i64>| limit.is_none_or(|limit| used <= limit);
            let is_within = |quota: &TenantSettings| {
                (change.nodes == 0 || fits(own.nodes, quota.nodes))
                    && fits(own.bytes, quota.bytes)
                    && fits(namespace.bytes, quota.namespace_bytes)
            };
            if !tenants.get(tenant).is_some_and(is_within) {
                return Err(ErrorCode::QUOTA_EXCEEDED);
            }
        }
        self.changes.push_usage(self.zxid, roots[0], change);
        Ok(())
    }
}
