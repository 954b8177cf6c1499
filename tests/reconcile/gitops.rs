//! What Helm, Flux and Argo CD see of a cluster.

use crate::reconcile::fake_api::{STATEFUL_SET, pod_path};
use crate::reconcile::test_cluster::{CLUSTER, TestCluster, size};
use k8s_openapi::jiff::SignedDuration;
use serde_json::{Value, json};

impl TestCluster {
    /// The reason of the condition `Stalled`, which exists only while it is True.
    pub(super) fn stalled(&self) -> Option<String> {
        let mut conditions = self.status().conditions.into_iter().flatten();
        let stalled = conditions.find(|condition| condition.type_ == "Stalled")?;
        assert_eq!(stalled.status, "True");
        // Otherwise kstatus would not look at the conditions.
        assert_eq!(self.status().observed_generation, self.resource().metadata.generation);
        Some(stalled.reason)
    }
}

#[tokio::test]
async fn an_invalid_spec_stalls_the_cluster_until_it_is_corrected() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    cluster.set("metadata", json!({"labels": {"zookeeper.ensemble.dev/role": "voter"}}));
    cluster.run(1).await;
    assert_eq!(cluster.stalled().as_deref(), Some("InvalidSpec"));

    cluster.set("metadata", Value::Null);
    cluster.run(1).await;
    assert_eq!(cluster.stalled(), None);
}

#[tokio::test]
async fn a_pod_that_cannot_run_stalls_the_cluster_after_three_minutes_and_not_during_the_remedy() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    cluster.set("image", json!("crashes"));
    cluster.run(10).await;
    cluster.assert_degraded("MemberCannotRun");
    assert_eq!(cluster.stalled(), None);

    cluster.state().now += SignedDuration::from_mins(3);
    cluster.run(1).await;
    assert_eq!(cluster.stalled().as_deref(), Some("MemberCannotRun"));

    // This change does not help, but only time can show that.
    cluster.set("pod", json!({"resources": {"limits": {"memory": "2Gi"}}}));
    for _ in 0..10 {
        cluster.run(1).await;
        cluster.assert_degraded("MemberCannotRun");
        assert_eq!(cluster.stalled(), None);
    }
}

#[tokio::test]
async fn a_charts_usual_labels_are_accepted_and_replace_none_that_monitors_select() {
    let labels = json!({
        "app.kubernetes.io/name": "shop", "app.kubernetes.io/instance": "production",
        "app.kubernetes.io/managed-by": "Helm", "helm.sh/chart": "shop-1.0.0",
    });
    let cluster = TestCluster::ready(json!({"replicas": 3, "metadata": {"labels": labels}})).await;
    let labels = &cluster.object(&pod_path(0))["metadata"]["labels"];
    assert_eq!(labels["helm.sh/chart"], "shop-1.0.0");
    assert_eq!(labels["app.kubernetes.io/name"], "zookeeper");
    assert_eq!(labels["app.kubernetes.io/managed-by"], "zabra-operator");
}

#[tokio::test]
async fn no_object_without_an_owner_can_be_pruned_by_argo_cd() {
    let metadata = json!({
        "labels": {"argocd.argoproj.io/instance": "the-application"},
        "annotations": {"argocd.argoproj.io/tracking-id": "the-application:/Secret:default/a"},
    });
    let auth = json!({"users": [{"name": "alice"}]});
    let cluster =
        TestCluster::ready(json!({"replicas": 3, "metadata": metadata, "auth": auth})).await;

    let mut objects = cluster.state().objects.clone();
    objects.retain(|path, object| {
        path != CLUSTER && object["metadata"]["ownerReferences"][0].is_null()
    });
    // Five Secrets and three claims.
    assert_eq!(objects.len(), 8, "{:?}", objects.keys());
    let template = &cluster.object(STATEFUL_SET)["spec"]["volumeClaimTemplates"][0];
    for object in objects.values().chain([template]) {
        let metadata = &object["metadata"];
        assert!(!metadata.to_string().contains("the-application"), "{metadata}");
        let options = &metadata["annotations"]["argocd.argoproj.io/sync-options"];
        assert_eq!(options, "Prune=false,Delete=false", "{metadata}");
    }
}

#[tokio::test]
async fn a_stalled_cluster_with_a_failing_write_does_not_keep_writing_its_status() {
    let auth = json!({"users": [{"name": "alice"}]});
    let spec = json!({"replicas": 1, "storage": {"type": "Ephemeral"}, "auth": auth});
    let cluster = TestCluster::ready(spec).await;
    cluster.set("config", json!({"snapCount": 5000}));
    cluster.run(5).await;
    assert!(cluster.stalled().is_some());

    cluster.state().old_users_versions.insert(1, Some(0));
    cluster.state().refuses_pod_patches = true;
    let mut writes = Vec::new();
    for _ in 0..3 {
        cluster.reconcile().await.expect_err("the pod cannot be annotated");
        writes.push(cluster.state().writes.len());
    }
    assert_eq!(writes[1], writes[2]);
}

#[tokio::test]
async fn a_cluster_that_waits_for_its_backup_is_not_stalled() {
    let cluster =
        TestCluster::new(json!({"replicas": 3, "restoreFrom": {"backupRef": {"name": "soon"}}}));
    cluster.run(1).await;
    assert!(cluster.assert_degraded("InvalidSpec").contains("wait for it"));
    assert_eq!(cluster.stalled(), None);
}

#[tokio::test]
async fn an_object_that_kubernetes_finds_invalid_stalls_the_cluster_until_the_spec_is_corrected() {
    let mut cluster = TestCluster::ready(json!({"replicas": 1})).await;
    cluster.set(
        "overrides",
        json!({"clientService": {"spec": {"loadBalancerSourceRanges": ["::/0"]}}}),
    );
    let mut writes = Vec::new();
    for _ in 0..2 {
        cluster.reconcile().await.expect_err("the Service is refused");
        assert_eq!(cluster.stalled().as_deref(), Some("ReconcileFailed"));
        writes.push(cluster.state().writes.len());
    }
    assert_eq!(writes[0], writes[1]);

    cluster.set("overrides", json!({}));
    cluster.settle_ready().await;
    assert_eq!(cluster.stalled(), None);
}

#[tokio::test]
async fn a_pod_that_waits_for_a_new_node_is_progressing_for_ten_minutes() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    let created = cluster.state().now;
    let reason_after = async |minutes, scheduled: Value| {
        cluster.edit_object(&pod_path(0), |pod| {
            pod["metadata"]["creationTimestamp"] = json!(created.to_string());
            pod["status"] = json!({"phase": "Pending", "conditions": [scheduled]});
        });
        cluster.touch();
        cluster.state().now = created + SignedDuration::from_mins(minutes);
        // Without the controllers, because they would schedule the pod.
        cluster.reconcile().await.unwrap();
        cluster.condition("Degraded").reason
    };

    let unscheduled = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable",
        "message": "0/2 nodes are available: 2 Insufficient memory."});
    for minutes in [0, 2, 9] {
        assert_eq!(reason_after(minutes, unscheduled.clone()).await, "AsExpected");
        assert!(cluster.condition("Progressing").message.ends_with("2 Insufficient memory"));
    }
    assert_eq!(reason_after(11, unscheduled).await, "MemberCannotRun");

    let at = (created + SignedDuration::from_mins(12)).to_string();
    let scheduled = json!({"type": "PodScheduled", "status": "True", "lastTransitionTime": at});
    assert_eq!(reason_after(16, scheduled.clone()).await, "AsExpected");
    assert_eq!(reason_after(18, scheduled).await, "MemberNotServing");
}
