//! The steps that put the quorum at risk: a hand-over, a change of the membership, and a restart.

use super::{ApplyError, WriteOutcome, Writer, patch_params, required, write_error, write_outcome};
use crate::crd::ZooKeeperCluster;
use crate::crd::names::{ANNOTATION_HAND_OVER, ANNOTATION_RESTARTING};
use crate::members::tls::OperatorTls;
use crate::members::zookeeper::{EnsembleError, MembershipChange};
use crate::objects::Kind;
use crate::observe::api;
use crate::plan::observed::SuperuserPassword;
use crate::plan::restart_permit::RestartPermit;
use crate::plan::rollout::HAND_OVER_GRACE;
use crate::plan::{HandOver, Reconfig, Restart};
use crate::reasons::EventReason;
use crate::spec::{EffectiveCluster, ValidCluster};
use k8s_openapi::api::core::v1::{ObjectReference, Pod};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use kube::api::{Api, DeleteParams, Patch, Preconditions};
use kube::runtime::events::EventType;
use serde_json::json;
use std::time::Duration;
use tokio::time::timeout;
use zk_protocol::server_list::Role;

impl Writer {
    /// Sets `annotation` on the voters' StatefulSet to the UID of a pod that is about to restart or to hand
    /// over, and the time `at`. Later passes of any operator read it, and wait for that step. Returns the new
    /// resourceVersion; None if it is no longer `resource_version`, so only one of two decisions succeeds.
    async fn announce(
        &self,
        cluster: &ValidCluster,
        annotation: &str,
        pod_uid: &str,
        at: Timestamp,
        resource_version: &str,
    ) -> Result<Option<String>, ApplyError> {
        let announcement = json!({"metadata": {
            "resourceVersion": resource_version,
            "annotations": {annotation: format!("{pod_uid} {at}")}
        }});
        let sets = api(&self.client, &cluster.namespace, Kind::StatefulSet(Role::Participant));
        let written =
            sets.patch(&cluster.name, &patch_params(), &Patch::Merge(&announcement)).await;
        let version = written.as_ref().ok().and_then(ResourceExt::resource_version);
        let done = write_outcome(written.map(drop)).map_err(write_error(format!(
            "annotate StatefulSet {}/{}",
            cluster.namespace, cluster.name
        )))?;
        Ok(if done == WriteOutcome::Written { version } else { None })
    }

    /// Asks the leader to hand over leadership before its restart, and records the request on the
    /// StatefulSet. A refusal is no error: at SIGTERM the leader hands over, too.
    pub(super) async fn hand_over(
        &self,
        resource: &ZooKeeperCluster,
        cluster: &ValidCluster,
        tls: &OperatorTls,
        request: &HandOver,
    ) -> Result<WriteOutcome, ApplyError> {
        let now = (self.clock)();
        let announced = self
            .announce(
                cluster,
                ANNOTATION_HAND_OVER,
                &request.uid,
                now,
                &request.stateful_set_version,
            )
            .await?;
        let Some(version) = announced else {
            return Ok(WriteOutcome::Outdated);
        };
        let pod = &request.member.pod;
        match self.ensemble.hand_over(&request.address, tls).await {
            Ok(()) => {
                let note = format!("{pod} handed over leadership at the operator's request");
                self.record_normal_event(
                    resource,
                    EventReason::HandingOverLeadership,
                    "HandOver",
                    note,
                )
                .await;
            }
            Err(refused) => {
                tracing::warn!(
                    namespace = cluster.namespace,
                    name = cluster.name,
                    pod,
                    %refused,
                    "the leader did not hand over leadership; it tries again when its pod stops"
                );
                // Backdate the recorded request, so that the next pass does not wait for the hand-over.
                self.announce(
                    cluster,
                    ANNOTATION_HAND_OVER,
                    &request.uid,
                    now - HAND_OVER_GRACE,
                    &version,
                )
                .await?;
            }
        }
        Ok(WriteOutcome::Written)
    }

    /// Sends a `reconfig`, which the ensemble refuses if its membership changed since the decision.
    pub(super) async fn reconfigure(
        &self,
        resource: &ZooKeeperCluster,
        cluster: &EffectiveCluster,
        tls: &OperatorTls,
        superuser: &SuperuserPassword,
        reconfig: &Reconfig,
    ) -> Result<WriteOutcome, ApplyError> {
        let what = || format!("change the membership so that {reconfig}");
        let password = required(superuser, &what())?;
        let change = MembershipChange {
            server_lines: reconfig.server_lines(cluster),
            from_version: reconfig.from.version,
        };
        let sent = self.ensemble.reconfigure(&reconfig.leader_ip, tls, password, &change).await;
        match sent {
            Ok(()) => {
                tracing::info!(namespace = cluster.namespace, name = cluster.name, %reconfig, "changed the membership");
                let note = reconfig.to_string();
                self.record_normal_event(
                    resource,
                    EventReason::MembershipChanged,
                    "Reconfigure",
                    note,
                )
                .await;
                Ok(WriteOutcome::Written)
            }
            Err(EnsembleError::Outdated) => Ok(WriteOutcome::Outdated),
            Err(EnsembleError::Unconfirmed(why)) => {
                // The next reconciliation sees whether the membership changed, and retries if not.
                tracing::warn!(namespace = cluster.namespace, name = cluster.name, %reconfig, why, "the ensemble did not confirm the membership change; checking again");
                Ok(WriteOutcome::Outdated)
            }
            Err(source) => Err(ApplyError::Ensemble { what: what(), source }),
        }
    }

    /// Deletes a pod. No other function deletes pods. The permit proves that the deletion is safe.
    ///
    /// First the restart is announced on the StatefulSet, at the resourceVersion that the decision
    /// is based on. Any other restart changes that version. So an outdated decision fails here,
    /// even that of an operator that lost its lease.
    async fn delete_pod(
        &self,
        resource: &ZooKeeperCluster,
        cluster: &ValidCluster,
        permit: &RestartPermit,
    ) -> Result<WriteOutcome, ApplyError> {
        let target = permit.target();
        let announced = self
            .announce(
                cluster,
                ANNOTATION_RESTARTING,
                &target.uid,
                (self.clock)(),
                &target.stateful_set_version,
            )
            .await?;
        // If the restart replaces volumes, delete their claims before the pod. Kubernetes keeps the claims as
        // long as the pod exists, and then creates the next pod with new ones.
        if announced.is_none()
            || self.change_claims(resource, &target.claims).await? != WriteOutcome::Written
        {
            return Ok(WriteOutcome::Outdated);
        }
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), &cluster.namespace);
        let exactly = Preconditions {
            uid: Some(target.uid.clone()),
            resource_version: Some(target.resource_version.clone()),
        };
        let deleted =
            pods.delete(&target.pod, &DeleteParams::default().preconditions(exactly)).await;
        let what = format!("delete pod {}/{}", cluster.namespace, target.pod);
        write_outcome(deleted.map(drop)).map_err(write_error(what))
    }

    /// Deletes a member's pod, so that it restarts from the newest template. A request that is still under
    /// way after `time_left` is given up.
    pub(super) async fn restart(
        &self,
        resource: &ZooKeeperCluster,
        cluster: &ValidCluster,
        restart: &Restart,
        time_left: Duration,
    ) -> Result<WriteOutcome, ApplyError> {
        let deletion = timeout(time_left, self.delete_pod(resource, cluster, &restart.permit));
        let done = deletion.await.unwrap_or(Ok(WriteOutcome::Postponed))?;
        if done == WriteOutcome::Written {
            let Restart { permit, id, role, reason } = restart;
            let (target, because) = (permit.target(), permit.because());
            let pod = &target.pod;
            let note = format!("{pod} (server {id}, {role}) restarts because {reason}: {because}");
            tracing::info!(namespace = cluster.namespace, name = cluster.name, pod, role, %reason, "restarting member");
            let related = ObjectReference {
                api_version: Some("v1".to_owned()),
                kind: Some("Pod".to_owned()),
                name: Some(pod.clone()),
                namespace: Some(cluster.namespace.clone()),
                uid: Some(target.uid.clone()),
                ..ObjectReference::default()
            };
            self.record_event(
                resource,
                EventType::Normal,
                EventReason::RestartingMember.name(),
                "RestartMember",
                note,
                Some(related),
            )
            .await;
        }
        Ok(done)
    }
}
