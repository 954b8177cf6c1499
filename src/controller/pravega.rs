//! Reconciles the ZookeeperClusters of pravega's operator.

use super::{Operator, ReconcileError};
use crate::apply::WriteOutcome;
use crate::objects::{Kind, ObjectVersion};
use crate::observe::{read_cluster, read_metadata};
use crate::pravega::{
    PravegaCluster, Refusal, Surroundings, Translation, needs_adoption, status, translate,
};
use kube::ResourceExt;
use zk_protocol::server_list::Role;

impl Operator {
    /// Writes the ZooKeeperCluster that serves `resource`, and the status of `resource`.
    pub(super) async fn reconcile_pravega(
        &self,
        resource: &PravegaCluster,
    ) -> Result<(), ReconcileError> {
        let (namespace, name) = (resource.namespace().unwrap_or_default(), resource.name_any());
        let cluster = read_cluster(&self.client, &namespace, &name).await?;
        let cluster = cluster.as_ref();
        let adopts = match cluster {
            Some(it) if self.other_operators.responsible_namespace(it).await.is_some() => {
                return Ok(());
            }
            Some(cluster) => cluster.spec.adopt.is_some(),
            None => {
                let read = |kind| read_metadata(&self.client, &namespace, &name, kind);
                let set = read(Kind::StatefulSet(Role::Participant)).await?;
                needs_adoption(set, read(Kind::AdoptionSecret).await?)
            }
        };
        let lacks_account = match resource.service_account() {
            Some(account) => read_metadata(&self.client, &namespace, account, Kind::ServiceAccount)
                .await?
                .is_none(),
            None => false,
        };
        let surroundings =
            Surroundings { adopts, lacks_account, domain: &self.settings.cluster_domain };
        let outcome = match translate(resource, cluster, surroundings) {
            Ok(Translation { cluster: Some(body), ignored }) => {
                let seen = cluster.map(|cluster| ObjectVersion::of(&cluster.metadata));
                match self.writer.write_cluster(&namespace, &name, body, seen).await {
                    // The change of the cluster triggers the next pass.
                    Ok(WriteOutcome::Outdated) => return Ok(()),
                    Ok(_) => Ok(ignored),
                    Err(error) => Err(Refusal::WriteFailed(error.to_string())),
                }
            }
            other => other.map(|translation| translation.ignored),
        };
        let status = status(&resource.status, cluster, &outcome, (self.clock)());
        if status != resource.status {
            self.writer.write_status(resource, &status).await?;
        }
        Ok(())
    }
}
