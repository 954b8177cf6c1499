//! The checks of a shared ensemble. They apply with `skipACL` too.

use super::changes::NodeState;
use super::{OwnLimit, PrepareContext};
use crate::database::{Tenants, acl, usage_roots};
use crate::sessions::{KeyingMode, SessionPasswords};
use zk_protocol::client::ErrorCode;
use zk_protocol::tenant::{
    Access, CONSENT_NODE, PATH_BYTES_MAX, SETTINGS_ROOT, Tenant, TenantSettings, Usage,
};

impl PrepareContext<'_, '_> {
    /// The node after all proposed changes, for a client. The refusal comes first, so that no other
    /// error reveals a node.
    #[inline(always)]
    pub(super) fn state_for(&self, path: &str, access: Access) -> Result<NodeState, ErrorCode> {
        self.check_isolation(path, access)?;
        self.state(path)
    }

    /// Fails with `NO_AUTH` if the ensemble is shared and the client may not use `path` in this
    /// way.
    #[inline(always)]
    pub(super) fn check_isolation(&self, path: &str, access: Access) -> Result<(), ErrorCode> {
        match self.db.tree.tenants() {
            Some(tenants) if !tenants.allows(&self.request.auth, path, access) => {
                Err(ErrorCode::NO_AUTH)
            }
            _ => Ok(()),
        }
    }

    /// Checks a write to the tenants' settings: the superuser must send it, and a tenant's node
    /// needs valid data. Other paths always pass.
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
        let settings = Tenant::of_settings_path(path)
            .and(data)
            .and_then(|data| TenantSettings::parse(data).ok());
        if settings.is_none() && !rest.is_empty() {
            return Err(self.refuse(OwnLimit::TenantSettings));
        }
        Ok(())
    }

    /// Counts the change of a node against its tenant's quota, and for the budgets. This must be an
    /// operation's last check, because only a refused multi is rolled back.
    #[inline(always)]
    pub(super) fn charge(
        &mut self,
        path: &str,
        change: impl FnOnce() -> Usage,
    ) -> Result<(), ErrorCode> {
        let Some(cost) = &mut self.cost else {
            return Ok(());
        };
        let change = change();
        cost.grown_bytes += change.bytes;
        let Some(tenants) = self.db.tree.tenants() else {
            return Ok(());
        };
        if self.small_writes.is_some() && cost.namespace.is_none() {
            cost.namespace = Tenant::of_path(path).map(|(tenant, _)| tenant.namespace.to_owned());
        }
        self.charge_tenant(tenants, path, change)
    }

    /// Fails unless new sessions get keyed passwords, and no other session still has Apache's. A
    /// shared ensemble can't resume such sessions, because any tenant could compute their
    /// passwords. The superuser can accept their loss by creating [`CONSENT_NODE`].
    #[cold]
    pub(super) fn check_sharing_may_begin(&mut self) -> Result<(), ErrorCode> {
        let passwords = SessionPasswords::of(self.db);
        let sessions = self.db.sessions().iter().map(|(session, _)| *session);
        let mut others = sessions.filter(|session| *session != self.request.session);
        let has_consent = self.changes.exists(&self.db.tree, CONSENT_NODE);
        let may_begin = passwords.mode() == KeyingMode::Keyed
            && (has_consent || !others.any(|session| passwords.is_computable(session)));
        if may_begin { Ok(()) } else { Err(self.refuse(OwnLimit::ComputablePasswords)) }
    }

    /// Adds `change` to the usage of the tenant that owns `path`, if any. Refuses growth beyond the
    /// tenant's or the namespace's quota, except to the superuser.
    fn charge_tenant(
        &mut self,
        tenants: &Tenants,
        path: &str,
        change: Usage,
    ) -> Result<(), ErrorCode> {
        let (Some((tenant, _)), Some([tenant_root, namespace_root])) =
            (Tenant::of_path(path), usage_roots(path))
        else {
            return Ok(());
        };

        // The superuser must be able to restore a subtree.
        if change.bytes > 0 && !self.request.auth.iter().any(acl::is_super) {
            if path.len() > PATH_BYTES_MAX {
                return Err(self.refuse(OwnLimit::TenantPath));
            }
            let own = self.changes.usage(&self.db.tree, tenant_root) + change;
            let namespace = self.changes.usage(&self.db.tree, namespace_root) + change;
            let fits = |used, limit: Option<i64>| limit.is_none_or(|limit| used <= limit);
            let Some(quota) = tenants.get(tenant) else {
                return Err(self.refuse(OwnLimit::NoTenantSettings));
            };
            let namespace_bytes =
                quota.namespace.bytes.or(tenants.namespace_quota(tenant.namespace).bytes);
            let is_within = (change.nodes == 0 || fits(own.nodes, quota.nodes))
                && fits(own.bytes, quota.bytes)
                && fits(namespace.bytes, namespace_bytes);
            if !is_within {
                return Err(ErrorCode::QUOTA_EXCEEDED);
            }
        }
        self.changes.push_usage(self.zxid, tenant_root, change);
        Ok(())
    }
}
