//! Changes that running pods get without a restart.

use crate::reconcile::fake_api::{STATEFUL_SET, merge, pod_path};
use crate::reconcile::test_cluster::{CLUSTER, TestCluster, size};
use serde_json::{Value, json};
use zabra_operator::crd::effects::{Effect, changes};

fn with_memory(limit: &str) -> Value {
    json!({"resources": {"limits": {"memory": limit}}})
}

async fn with_one_gib() -> TestCluster {
    TestCluster::ready(json!({"replicas": 3, "pod": with_memory("1Gi")})).await
}

#[track_caller]
fn assert_all_run_with(cluster: &TestCluster, memory: &str) {
    for index in cluster.pod_indexes() {
        let resources =
            &cluster.object(&pod_path(index))["status"]["containerStatuses"][0]["resources"];
        assert_eq!([&resources["limits"]["memory"], &resources["requests"]["memory"]], [memory; 2]);
    }
}

#[track_caller]
fn assert_all_restarted(cluster: &TestCluster, cause: &str) {
    let events = cluster.events("RestartingMember");
    assert!(events.len() == 3 && events.iter().all(|event| event.contains(cause)), "{events:?}");
}

#[tokio::test]
async fn labels_and_annotations_are_added_and_removed_beside_those_of_others() {
    let mut cluster = TestCluster::ready(size(3, 1)).await;
    cluster.edit_object(&pod_path(0), |pod| pod["metadata"]["labels"]["mesh"] = json!("on"));
    cluster.set("pod", json!({"labels": {"team": "a"}, "annotations": {"note": "old"}}));
    cluster.settle_ready().await;
    cluster.set("pod", json!({"labels": {"team": "b"}}));
    cluster.set("metadata", json!({"annotations": {"owner": "c"}}));
    cluster.settle_ready().await;

    cluster.assert_restarts(0);
    for index in cluster.pod_indexes() {
        let metadata = &cluster.object(&pod_path(index))["metadata"];
        assert_eq!([&metadata["labels"]["team"], &metadata["annotations"]["owner"]], ["b", "c"]);
        assert!(metadata["annotations"]["note"].is_null());
    }
    assert_eq!(cluster.object(&pod_path(0))["metadata"]["labels"]["mesh"], "on");
}

#[tokio::test]
async fn metadata_that_only_a_new_pod_reads_restarts_the_members() {
    let variable = json!({"name": "TEAM", "valueFrom": {"fieldRef": {"fieldPath": "metadata.labels['team']"}}});
    let overrides = json!({"spec": {"containers": [{"name": "zookeeper", "env": [variable]}]}});
    let ready = TestCluster::ready(json!({"replicas": 3, "pod": {"overrides": overrides}})).await;
    for key in ["sidecar.istio.io/inject", "checksum/config", "team"] {
        let mut cluster = ready.fork();
        cluster.set("pod", json!({"overrides": overrides, "labels": {key: "true"}}));
        cluster.settle_ready().await;
        assert_all_restarted(&cluster, &format!("{key} changed"));
        assert!(predicts_restart(&ready, &cluster), "{key}");
    }
}

#[tokio::test]
async fn members_are_resized_one_at_a_time_and_the_leader_last() {
    let mut cluster = with_one_gib().await;
    cluster.state().ensemble.leader = Some(1);
    cluster.state().pending_resizes = Some("Deferred");
    cluster.set("pod", with_memory("2Gi"));
    cluster.run(20).await;
    assert_eq!(cluster.state().resizing_pods(), [pod_path(1)]);
    assert_eq!(cluster.condition("Ready").reason, "UpdatingInPlace");
    assert_eq!(cluster.status().updated_replicas, Some(0));

    // The new amounts may be why the member no longer answers.
    cluster.state().pending_resizes = None;
    cluster.state().unreachable.insert(2);
    cluster.run(10).await;
    assert_eq!(cluster.events("ResizingMember").len(), 1);

    cluster.state().unreachable.clear();
    cluster.settle_ready().await;
    assert_all_run_with(&cluster, "2Gi");
    cluster.assert_restarts(0);
    let last = cluster.state().writes.iter().rfind(|write| write.starts_with("resize")).cloned();
    assert_eq!(last, Some(format!("resize {}", pod_path(0))));
}

#[tokio::test]
async fn members_restart_with_the_reason_if_kubernetes_does_not_resize_them() {
    let ready = with_one_gib().await;
    let mut cluster = ready.fork();
    cluster.state().has_no_resize = true;
    cluster.set("pod", with_memory("2Gi"));
    assert!(cluster.settle().await < 60);
    assert_all_run_with(&cluster, "2Gi");
    assert_all_restarted(&cluster, "no subresource");

    let mut cluster = ready.fork();
    cluster.set("pod", json!({}));
    cluster.settle_ready().await;
    assert_all_restarted(&cluster, "limits cannot be removed");

    let mut cluster = ready.fork();
    cluster.set("pod", json!({"resources": {"limits": {"cpu": "1", "memory": "1Gi"}}}));
    cluster.settle_ready().await;
    assert_all_restarted(&cluster, "QoS class");
}

#[tokio::test]
async fn members_restart_if_a_policy_refuses_new_labels_on_running_pods() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    cluster.state().refuses_pod_patches = true;
    cluster.set("pod", json!({"labels": {"team": "a"}}));
    cluster.settle_ready().await;
    assert_all_restarted(&cluster, "Forbidden");
}

#[tokio::test]
async fn a_stop_does_not_let_a_low_limit_through_and_a_mistaken_raise_can_be_taken_back() {
    let mut cluster = with_one_gib().await;
    cluster.state().memories.insert(3, json!({"usedBytes": 800 << 20}));
    for replicas in [3, 0, 3] {
        cluster.set_spec(json!({"replicas": replicas, "pod": with_memory("256Mi")}));
        cluster.run(10).await;
    }
    assert_all_run_with(&cluster, "1Gi");

    cluster.state().pending_resizes = Some("Deferred");
    cluster.set("pod", with_memory("200Gi"));
    cluster.run(10).await;
    cluster.set("pod", with_memory("1Gi"));
    cluster.settle_ready().await;
    cluster.assert_restarts(0);
}

#[tokio::test]
async fn a_resize_that_stays_pending_ends_in_a_restart_unless_it_is_taken_back() {
    let mut cluster = with_one_gib().await;
    cluster.state().pending_resizes = Some("Infeasible");
    cluster.set("pod", with_memory("2Gi"));
    cluster.run(10).await;
    let message = cluster.condition("Progressing").message;
    assert!(message.contains("enough resource") && message.contains("restarts at"), "{message}");

    let late = cluster.fork();
    late.state().now += k8s_openapi::jiff::SignedDuration::from_mins(2);
    late.run(10).await;
    late.assert_restarts(1);
    assert!(late.events("RestartingMember")[0].contains("enough resource"));

    cluster.state().pending_resizes = None;
    cluster.set("pod", with_memory("1Gi"));
    cluster.settle_ready().await;
    assert_all_run_with(&cluster, "1Gi");
    cluster.assert_restarts(0);
}

#[tokio::test]
async fn a_limit_near_the_used_memory_reaches_neither_a_pod_nor_the_template() {
    let mut cluster = with_one_gib().await;
    cluster.state().memories.insert(2, json!({"usedBytes": 400 << 20}));
    cluster.set("pod", with_memory("512Mi"));
    cluster.set("metadata", json!({"labels": {"team": "a"}}));
    cluster.run(20).await;
    assert!(cluster.assert_degraded("MemoryLimitTooLow").contains("at least 544Mi"));
    cluster.state().unreachable.insert(2);
    cluster.touch();
    cluster.run(5).await;
    assert_all_run_with(&cluster, "1Gi");
    assert!(!cluster.object(STATEFUL_SET).to_string().contains("512Mi"));
    assert_eq!(cluster.object(&pod_path(0))["metadata"]["labels"]["team"], "a");

    cluster.state().unreachable.clear();
    cluster.set("pod", with_memory("544Mi"));
    cluster.settle_ready().await;
    assert_all_run_with(&cluster, "544Mi");
    cluster.assert_restarts(0);
}

#[tokio::test]
async fn an_idle_member_keeps_enough_memory_for_clients() {
    let cluster = with_one_gib().await;
    cluster.state().memories.insert(2, json!({"usedBytes": 4 << 20}));
    cluster.set("pod", with_memory("7Mi"));
    cluster.run(5).await;
    assert!(cluster.assert_degraded("MemoryLimitTooLow").contains("at least 32Mi"));
}

fn predicts_restart(before: &TestCluster, after: &TestCluster) -> bool {
    let predicted = changes(&before.object(CLUSTER)["spec"], &after.object(CLUSTER)["spec"], false);
    predicted.iter().any(|change| change.effect == Effect::Restart)
}

const CHANGES: &str = r#"{"replicas": 5}
{"observers": {"replicas": 2, "pod": {"labels": {"team": "a"}}}}
{"observers": {"pod": {"resources": {"requests": {"cpu": "1"}}}}}
{"image": "other:1"}
{"config": {"maxClientCnxns": 9}, "logLevel": "Debug"}
{"config": {"snapCount": 9000}}
{"restartedAt": "now"}
{"metadata": {"labels": {"team": "a"}}}
{"pod": {"annotations": {"linkerd.io/inject": "enabled"}}}
{"pod": {"resources": {"requests": {"cpu": "1"}, "limits": {"memory": "2Gi"}}}}
{"pod": {"resources": {"limits": {"cpu": 1}}}}
{"pod": {"resources": null}}
{"pod": {"nodeSelector": {"disk": "fast"}}}
{"storage": {"data": {"size": "20Gi"}, "retention": {"whenScaled": "Delete"}}}
{"storage": {"data": {"size": "1Gi"}, "mismatchPolicy": "Replace"}}
{"storage": {"log": {"size": "1Gi"}}}
{"storage": {"log": {}}}
{"services": {"client": {"type": "NodePort"}}, "updatePolicy": "Manual", "dryRunPolicy": "Never"}
{"auth": {"users": [{"name": "a"}, {"name": "b"}]}}
{"auth": {"users": null}}
{"auth": {"requireAuthentication": true}}
{"tls": {"clients": {"plaintext": "Denied"}}}
{"backup": {"schedule": "0 4 * * *", "retention": {"days": 3}}}
{"backup": {"destination": {"url": "s3://bucket/other"}}}"#;

#[tokio::test]
async fn the_plugin_predicts_which_changes_restart_members() {
    let ready = TestCluster::ready(json!({
        "replicas": 3,
        "pod": with_memory("1Gi"),
        "observers": {"replicas": 1},
        "auth": {"users": [{"name": "a"}]},
        "backup": {"destination": {"url": "s3://bucket/demo"}},
    }))
    .await;
    for patch in CHANGES.lines() {
        let cluster = ready.fork();
        cluster.edit(|resource| {
            merge(&mut resource["spec"], &serde_json::from_str(patch).expect("JSON"))
        });
        cluster.run(12).await;
        assert_ne!(cluster.condition("Ready").reason, "InvalidSpec", "{patch}");

        assert_eq!(predicts_restart(&ready, &cluster), !cluster.restarts().is_empty(), "{patch}");
    }
}

#[tokio::test]
async fn a_field_that_is_newer_than_the_operator_reaches_the_dry_run_and_the_pods() {
    let mut cluster = TestCluster::ready(json!({"replicas": 3})).await;
    cluster.state().admission = Some(|_, object| {
        let lacks_field = object["kind"] == "Pod" && object["spec"]["fieldOfTomorrow"].is_null();
        lacks_field.then(|| "fieldOfTomorrow is required".to_owned())
    });
    cluster.set("pod", json!({"overrides": {"spec": {"fieldOfTomorrow": "x"}}}));
    cluster.settle_ready().await;
    for index in 0..3 {
        assert_eq!(cluster.object(&pod_path(index))["spec"]["fieldOfTomorrow"], "x");
    }
}
