//! Reconciles the ZookeeperClusters of pravega's operator.

use super::{Operator, ReconcileError};
use crate::apply::WriteOutcome;
use crate::objects::{Kind, ObjectVersion};
use crate::observe::{read_cluster, read_config_maps, read_is_ephemeral, read_metadata};
use crate::pravega::{
    PravegaCluster, Refusal, Surroundings, Translation, needs_adoption, serves_pravega, status,
    translate,
};
use crate::reasons::EventReason;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::{Resource, ResourceExt};
use zk_protocol::server_list::Role;

impl Operator {
    /// Translates pravega's `resource` into a ZooKeeperCluster of the same name, and writes that. If
    /// pravega's operator has left an ensemble, the cluster adopts it. The result is reported in the status
    /// of `resource`, and a new problem also by Events.
    pub(super) async fn reconcile_pravega(
        &self,
        resource: &PravegaCluster,
    ) -> Result<(), ReconcileError> {
        let (namespace, name) = (resource.namespace().unwrap_or_default(), resource.name_any());
        let cluster = read_cluster(&self.client, &namespace, &name).await?;
        let cluster = cluster.as_ref();
        let adopts = match cluster {
            Some(cluster)
                if self.other_operators.responsible_namespace(cluster).await.is_some() =>
            {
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
        let config_maps =
            read_config_maps(&self.client, &namespace, resource.config_maps().collect()).await?;
        // The spec of an adopted cluster does not have its storage type.
        let is_ephemeral = match cluster {
            Some(_) => read_is_ephemeral(&self.client, &namespace, &name).await?,
            None => None,
        };
        let surroundings = Surroundings {
            adopts,
            lacks_account,
            domain: &self.settings.cluster_domain,
            config_maps: &config_maps,
            is_ephemeral,
        };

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
        if let Some((reason, message)) = status.complaint()
            && status.complaint() != resource.status.complaint()
        {
            for object in with_owners(resource) {
                self.writer
                    .warn_about(
                        &object,
                        reason,
                        "Translate",
                        format!("ZookeeperCluster {name}: {message}"),
                    )
                    .await;
            }
        }
        Ok(())
    }

    /// After pravega's resource of this name was deleted, records an Event on its ZooKeeperCluster that the
    /// ensemble and its volumes stay.
    pub(super) async fn report_kept_ensemble(&self, namespace: &str, name: &str) {
        if let Ok(Some(cluster)) = read_cluster(&self.client, namespace, name).await
            && serves_pravega(&cluster)
        {
            let note = "pravega's ZookeeperCluster was deleted, but the ensemble and its volumes stay, \
                 even with reclaimPolicy Delete. To remove the ensemble, delete this \
                 ZooKeeperCluster or its owner";
            self.writer
                .record_normal_event(
                    &cluster,
                    EventReason::EnsembleKept,
                    "Translate",
                    note.to_owned(),
                )
                .await;
        }
    }
}

/// The resource and its owners. All get its Events, because people look at the resource that they
/// have written, such as a SolrCloud.
fn with_owners(resource: &PravegaCluster) -> Vec<ObjectReference> {
    let owners = resource.owner_references().iter().cloned().map(|owner| ObjectReference {
        api_version: Some(owner.api_version),
        kind: Some(owner.kind),
        name: Some(owner.name),
        uid: Some(owner.uid),
        namespace: resource.namespace(),
        ..ObjectReference::default()
    });
    owners.chain([resource.object_ref(&())]).collect()
}
