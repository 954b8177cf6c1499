//! The StatefulSet. It creates missing pods, but does not restart any.

use super::{BuildContext, Kind, labels, metadata, selector, to_json};
use crate::crd::names::LABEL_CLUSTER;
use crate::spec::{ClusterMember, ValidCluster, ValidVolume};
use k8s_openapi::api::apps::v1::{
    StatefulSet, StatefulSetPersistentVolumeClaimRetentionPolicy, StatefulSetSpec,
    StatefulSetUpdateStrategy,
};
use k8s_openapi::api::core::v1::{
    PersistentVolumeClaim, PersistentVolumeClaimSpec, VolumeResourceRequirements,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

/// The volume for snapshots, mounted at /data.
pub(crate) const DATA_VOLUME: &str = "data";
/// The volume for the transaction log, mounted at /data-log.
pub(crate) const LOG_VOLUME: &str = "data-log";

/// The name of a pod's volume claim, as the StatefulSet controller chooses it.
pub(crate) fn claim_name(volume: &str, pod: &str) -> String {
    format!("{volume}-{pod}")
}

/// The member whose claim has this name.
pub(crate) fn member_of_claim(cluster: &ValidCluster, claim: &str) -> Option<ClusterMember> {
    // `data` also matches claims of `data-log`, but what remains of those is no pod's name.
    [DATA_VOLUME, LOG_VOLUME]
        .iter()
        .find_map(|volume| cluster.member_of_pod(claim.strip_prefix(volume)?.strip_prefix('-')?))
}

pub(super) fn stateful_set(cluster: &ValidCluster, context: &BuildContext<'_>) -> Value {
    let current = context.current_claim_templates;
    let mut claims = Vec::new();
    if !cluster.ephemeral {
        claims.push(claim_template(cluster, DATA_VOLUME, &cluster.data, current));
        if let Some(log) = &cluster.log {
            claims.push(claim_template(cluster, LOG_VOLUME, log, current));
        }
    }
    let set = StatefulSet {
        metadata: metadata(cluster, Kind::StatefulSet),
        spec: Some(StatefulSetSpec {
            replicas: Some(i32::from(context.pod_count)),
            service_name: Some(cluster.headless_service()),
            selector: selector(cluster),
            // With ordered starts, the first pod would wait forever for a quorum.
            pod_management_policy: Some("Parallel".to_owned()),
            // The planner decides which pod restarts, based on the members' reports.
            update_strategy: Some(StatefulSetUpdateStrategy {
                type_: Some("OnDelete".to_owned()),
                ..Default::default()
            }),
            // Only `plan::retention` deletes volumes, not a deletion or scaling of the StatefulSet.
            persistent_volume_claim_retention_policy: (!cluster.ephemeral).then(|| {
                StatefulSetPersistentVolumeClaimRetentionPolicy {
                    when_deleted: Some("Retain".to_owned()),
                    when_scaled: Some("Retain".to_owned()),
                }
            }),
            revision_history_limit: Some(5),
            volume_claim_templates: (!claims.is_empty()).then_some(claims),
            ..Default::default()
        }),
        ..Default::default()
    };
    let mut set = to_json(&set);
    set["spec"]["template"] = context.rendered.template.clone();
    set
}

/// A volume claim template. Kubernetes does not allow changes, so an existing one is kept, also if
/// another program has created or changed it. Volumes are expanded individually.
fn claim_template(
    cluster: &ValidCluster,
    name: &str,
    volume: &ValidVolume,
    current: &[PersistentVolumeClaim],
) -> PersistentVolumeClaim {
    if let Some(claim) = current.iter().find(|claim| claim.metadata.name.as_deref() == Some(name)) {
        let mut claim = claim.clone();
        // Without the API server's defaults, the applied hash stays that of the creation.
        claim.status = None;
        if let Some(spec) = &mut claim.spec {
            spec.volume_mode.take_if(|mode| mode == "Filesystem");
        }
        return claim;
    }
    let mut labels = labels(cluster);
    // The labels cannot be changed later, so they contain only what identifies the cluster. Argo CD
    // can prune claims without an owner if they have app.kubernetes.io/instance.
    labels.retain(|key, _| [LABEL_CLUSTER, "app.kubernetes.io/name"].contains(&key.as_str()));
    PersistentVolumeClaim {
        metadata: ObjectMeta {
            name: Some(name.to_owned()),
            labels: Some(labels),
            ..Default::default()
        },
        spec: Some(PersistentVolumeClaimSpec {
            access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
            storage_class_name: volume.storage_class.clone(),
            resources: Some(VolumeResourceRequirements {
                requests: Some([("storage".to_owned(), Quantity(volume.size.clone()))].into()),
                ..Default::default()
            }),
            ..Default::default()
        }),
        ..Default::default()
    }
}
