//! Expands volume claims, changes their owners, and deletes those of removed members.

use super::{ApplyError, WriteOutcome, Writer, patch_params, write_error, write_outcome};
use crate::crd::ZooKeeperCluster;
use crate::plan::{ClaimAction, ClaimChange, Growth};
use crate::reasons::EventReason;
use crate::spec::ValidCluster;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::{Api, DeleteParams, Patch, Preconditions};
use serde_json::json;

impl Writer {
    /// Requests a larger volume.
    pub(super) async fn expand_volume(
        &self,
        resource: &ZooKeeperCluster,
        cluster: &ValidCluster,
        growth: &Growth,
    ) -> Result<WriteOutcome, ApplyError> {
        let claims: Api<PersistentVolumeClaim> =
            Api::namespaced(self.client.clone(), &cluster.namespace);
        let patch = json!({
            "metadata": {"resourceVersion": growth.resource_version},
            "spec": {"resources": {"requests": {"storage": growth.to}}}
        });
        let written = claims.patch(&growth.claim, &patch_params(), &Patch::Merge(&patch)).await;
        let what =
            format!("expand volume claim {} from {} to {}", growth.claim, growth.from, growth.to);
        let done = write_outcome(written.map(drop)).map_err(write_error(what))?;
        if done == WriteOutcome::Written {
            let note = format!(
                "expanding volume claim {} from {} to {}",
                growth.claim, growth.from, growth.to
            );
            self.record_normal_event(resource, EventReason::ExpandingVolume, "GrowVolume", note)
                .await;
        }
        Ok(done)
    }

    /// Changes the owners of volume claims, or deletes the claims.
    pub(super) async fn change_claims(
        &self,
        resource: &ZooKeeperCluster,
        cluster: &ValidCluster,
        changes: &[ClaimChange],
    ) -> Result<WriteOutcome, ApplyError> {
        let claims: Api<PersistentVolumeClaim> =
            Api::namespaced(self.client.clone(), &cluster.namespace);
        for ClaimChange { claim, uid, resource_version, action } in changes {
            let written = match action {
                ClaimAction::SetOwners(owners) => {
                    let patch = json!({"metadata": {
                        "resourceVersion": resource_version, "ownerReferences": owners
                    }});
                    let patched = claims.patch(claim, &patch_params(), &Patch::Merge(&patch)).await;
                    patched.map(drop)
                }
                ClaimAction::Delete => {
                    let exactly = Preconditions {
                        uid: Some(uid.clone()),
                        resource_version: Some(resource_version.clone()),
                    };
                    let params = DeleteParams::default().preconditions(exactly);
                    claims.delete(claim, &params).await.map(drop)
                }
            };
            let what = format!("change volume claim {}/{claim}", cluster.namespace);
            let done = write_outcome(written).map_err(write_error(what))?;
            if done != WriteOutcome::Written {
                return Ok(done);
            }
            if *action == ClaimAction::Delete {
                let note = format!(
                    "deleted {claim}: its member was removed, and storage.retention is Delete"
                );
                self.record_normal_event(
                    resource,
                    EventReason::DeletingVolume,
                    "DeleteVolume",
                    note,
                )
                .await;
            }
        }
        Ok(WriteOutcome::Written)
    }
}
