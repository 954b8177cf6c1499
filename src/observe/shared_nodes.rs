//! Reads the znodes of a shared ensemble from its leader.

use super::{LeaderAccess, Reader};
use crate::crd::ZooKeeperClusterStatus;
use crate::members::zookeeper::{EnsembleError, StoredTenant, known_password};
use crate::plan::observed::{PodView, ReportError};
use crate::plan::own_objects::OwnObjects;
use crate::plan::shared_nodes::{ObservedNodes, has_open_warning};
use crate::plan::shared_users::{SharedUsers, has_former_tenant};
use crate::spec::{ServerId, ValidCluster};
use std::collections::BTreeMap;
use zk_admin_api::member::{MemberReport, MemberState};
use zk_protocol::tenant::Tenant;

/// Whether this pass has to read the znodes of tenants (ZooKeeperUsers). It does if the cluster allows
/// tenants, still has the login of a former one, or has a warning about these znodes. It does not
/// while the cluster is paused, or may run Apache's server.
pub(super) fn are_due(
    cluster: &ValidCluster,
    status: Option<&ZooKeeperClusterStatus>,
    objects: &OwnObjects,
    pods: &BTreeMap<String, PodView>,
) -> bool {
    let may_have_tenants = !cluster.user_namespaces.is_empty()
        || has_open_warning(status)
        || has_former_tenant(cluster, objects);
    // Apache's server does not isolate tenants.
    let may_run_apache =
        cluster.constraints.may_run_apache || pods.values().any(PodView::runs_apache);
    may_have_tenants && !may_run_apache && !cluster.paused
}

/// The address of the member that reports that it leads; of several, the one with the highest zxid. Choosing
/// a former leader is harmless, because it cannot open a session.
pub(super) fn leader_ip(
    cluster: &ValidCluster,
    pods: &BTreeMap<String, PodView>,
    reports: &BTreeMap<ServerId, Result<MemberReport, ReportError>>,
) -> Option<String> {
    let answers = reports.iter().filter_map(|(id, report)| Some((id, report.as_ref().ok()?)));
    let leaders = answers.filter(|(_, report)| {
        report.serving
            && matches!(report.state.known(), Some(MemberState::Leading | MemberState::Standalone))
    });
    let (id, _) = leaders.max_by_key(|(_, report)| report.last_zxid)?;
    pods.get(&cluster.member_with_id(*id)?.pod)?.ip.clone()
}

impl Reader {
    /// Reads the znodes of the cluster's ZooKeeperUsers from the leader. A failure is part of the
    /// result and does not end the pass, which may have to repair the ensemble.
    pub(super) async fn read_nodes(
        &self,
        cluster: &ValidCluster,
        shared_users: &SharedUsers,
        leader: Option<LeaderAccess>,
    ) -> ObservedNodes {
        let Some(LeaderAccess { ip, tls, superuser }) = leader else {
            let error = EnsembleError::Unconfirmed("the ensemble has no leader".to_owned());
            return ObservedNodes::Failed(error.into());
        };
        let users = shared_users.nodes(cluster);
        let read = async {
            let password = known_password(&superuser)?;
            self.ensemble.read_nodes(&ip, &tls, password, &users, &cluster.user_namespaces).await
        };
        match read.await {
            Ok(nodes) => ObservedNodes::Read { leader_ip: ip, nodes },
            Err(error) => {
                tracing::warn!(namespace = cluster.namespace, name = cluster.name, %error, "cannot read the nodes of ZooKeeperUsers");
                ObservedNodes::Failed(error.into())
            }
        }
    }

    /// The settings that apply to a tenant, and what the teams store.
    pub(crate) async fn read_settings(
        &self,
        LeaderAccess { ip, tls, superuser }: &LeaderAccess,
        tenant: Tenant<'_>,
    ) -> Result<StoredTenant, EnsembleError> {
        self.ensemble.read_settings(ip, tls, known_password(superuser)?, tenant).await
    }
}
