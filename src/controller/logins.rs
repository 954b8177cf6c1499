//! Checks that the members accept a new login. Clients do not repeat a login that was refused.

use super::Operator;
use crate::crd::ZooKeeperUser;
use crate::members::tls::OperatorTls;
use crate::objects::users_version;
use crate::plan::shared_users::ObservedAccess;
use crate::spec::ValidCluster;
use futures::future::join_all;

impl Operator {
    /// Whether all members that answer have read the login, which must be in their Secret.
    pub(super) async fn is_login_in_effect(
        &self,
        resource: &ZooKeeperUser,
        cluster: &ValidCluster,
        observed: &ObservedAccess,
        tls: &OperatorTls,
    ) -> bool {
        // A ready user does not wait for the logins of others. Its own new password interrupts `Ready`.
        let conditions = resource.status.as_ref().and_then(|status| status.conditions.as_ref());
        if conditions.into_iter().flatten().any(|it| it.type_ == "Ready" && it.status == "True") {
            return true;
        }
        let reports =
            join_all(observed.addresses.clone().into_iter().map(|(pod, ip)| async move {
                self.members.read(&cluster.member_of_pod(&pod)?, &ip, tls).await.ok()
            }));
        let reports: Vec<_> = reports.await.into_iter().flatten().collect();
        let version = observed.objects.auth_secret.as_ref().and_then(users_version);
        !reports.is_empty() && reports.iter().all(|report| report.users_version == version)
    }
}
