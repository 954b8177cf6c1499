//! Brings logins to the members, and checks that they are in effect. Clients do not repeat a login
//! that was refused.

use super::{Operator, POLL_INTERVAL, SLOW_POLL_INTERVAL};
use crate::apply::ApplyError;
use crate::crd::ZooKeeperUser;
use crate::members::tls::OperatorTls;
use crate::objects::LoginVersions;
use crate::plan::shared_users::{Grant, ObservedAccess};
use crate::plan::users::UsersRefresh;
use crate::spec::ValidCluster;
use futures::future::join_all;
use std::time::Duration;
use tokio::sync::broadcast;

impl Operator {
    /// The names of the tenants whose passwords change from now on. Their Secrets need an update.
    pub fn changed_tenants(&self) -> broadcast::Receiver<String> {
        self.changed_tenants.subscribe()
    }

    /// Returns when to continue. None if the members have all logins.
    pub(super) async fn refresh_users(
        &self,
        cluster: &ValidCluster,
        refresh: &UsersRefresh,
    ) -> Result<Option<Duration>, ApplyError> {
        for tenant in &refresh.changed_tenants {
            // It fails only if no controller runs.
            self.changed_tenants.send(tenant.clone()).ok();
        }
        self.writer.refresh_users(&cluster.namespace, refresh).await?;
        Ok(if refresh.writes() {
            Some(POLL_INTERVAL)
        } else {
            refresh.is_pending.then_some(SLOW_POLL_INTERVAL)
        })
    }

    /// Whether all members that answer have read the login, which must be in their Secret.
    pub(super) async fn is_login_in_effect(
        &self,
        resource: &ZooKeeperUser,
        Grant { cluster, user, .. }: &Grant<'_>,
        observed: &ObservedAccess,
        tls: &OperatorTls,
    ) -> bool {
        // This saves requests. A password that the members' Secret lacks interrupts `Ready`.
        let conditions = resource.status.as_ref().and_then(|status| status.conditions.as_ref());
        if conditions.into_iter().flatten().any(|it| it.type_ == "Ready" && it.status == "True") {
            return true;
        }
        let reports =
            join_all(observed.addresses.clone().into_iter().map(|(pod, ip)| async move {
                self.members.read(&cluster.member_of_pod(&pod)?, &ip, tls).await.ok()
            }));
        let reports: Vec<_> = reports.await.into_iter().flatten().collect();
        let oldest = reports.iter().map(|report| report.users_version).min().flatten();
        let versions = observed.objects.auth_secret.as_ref().map(LoginVersions::of);
        versions
            .unwrap_or_default()
            .tenants
            .get(&user.name)
            .is_some_and(|since| oldest >= Some(*since))
    }
}
