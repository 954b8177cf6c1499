//! Volumes: their growth, their replacement and their retention.

use crate::reconcile::fake_api::{CREATED, STATEFUL_SET, claim_path, path, pod_path};
use crate::reconcile::test_cluster::{CLUSTER, TestCluster, size};
use k8s_openapi::jiff::SignedDuration;
use serde_json::{Value, json};

fn with_size(size: &str) -> Value {
    json!({"replicas": 3, "storage": {"data": {"size": size}}})
}

fn with_retention(replicas: u8, retention: &str) -> Value {
    json!({"replicas": replicas, "storage": {"retention": {"whenScaled": retention, "whenDeleted": retention}}})
}

/// The UIDs of the first three pods or claims.
fn uids(cluster: &TestCluster, path: fn(u64) -> String) -> [Value; 3] {
    [0, 1, 2].map(|ordinal| cluster.object(&path(ordinal))["metadata"]["uid"].clone())
}

#[tokio::test]
async fn growing_volumes_expands_the_claims_and_recreates_the_statefulset_without_a_restart() {
    let mut cluster = TestCluster::ready(with_size("1Gi")).await;
    let (pods, old_set) = (uids(&cluster, pod_path), cluster.object(STATEFUL_SET));
    cluster.set_spec(with_size("2Gi"));
    cluster.settle_ready().await;
    let set = cluster.object(STATEFUL_SET);
    let mut claims = vec![set["spec"]["volumeClaimTemplates"][0].clone()];
    claims.extend((0..3).map(|ordinal| cluster.object(&claim_path(ordinal))));
    for claim in claims {
        assert_eq!(claim["spec"]["resources"]["requests"]["storage"], "2Gi");
    }
    assert_ne!(set["metadata"]["uid"], old_set["metadata"]["uid"]);
    assert_eq!(uids(&cluster, pod_path), pods);
    cluster.assert_restarts(0);
}

#[tokio::test]
async fn a_storage_class_that_does_not_allow_expansion_is_reported() {
    let mut cluster = TestCluster::ready(with_size("1Gi")).await;
    let class = json!({"metadata": {"name": "standard"}, "provisioner": "none", "allowVolumeExpansion": false});
    let path = "/apis/storage.k8s.io/v1/storageclasses/standard";
    cluster.state().insert(path, class);
    cluster.set_spec(with_size("2Gi"));
    cluster.run(5).await;
    cluster.assert_degraded("VolumeNotExpandable");
    assert!(cluster.is_true("QuorumAvailable"));
    cluster.state().disks.insert(1, json!({"low": true}));
    cluster.run(1).await;
    assert!(cluster.assert_degraded("DiskLow").contains("allowVolumeExpansion"));
    cluster.state().disks.remove(&1);
    cluster.set_spec(with_size("1Gi"));
    cluster.settle_ready().await;
}

#[tokio::test]
async fn a_volume_that_stays_smaller_than_its_claim_causes_a_warning() {
    let mut cluster = TestCluster::ready(with_size("2Gi")).await;
    let now = cluster.state().now.to_string();
    cluster.edit_object(&claim_path(1), |claim| {
        claim["metadata"]["managedFields"] = json!([{"time": now}]);
        claim["status"] = json!({"capacity": {"storage": "1Gi"}});
    });
    cluster.touch();
    cluster.settle_ready().await;
    assert_eq!(cluster.status().warnings, None);
    cluster.state().now += SignedDuration::from_mins(6);
    cluster.settle_ready().await;
    let warnings = cluster.warnings();
    assert!(warnings[0].starts_with("data-demo-1 has not grown from 1Gi to 2Gi"));
    cluster.edit_object(&claim_path(1), |claim| {
        claim["status"]["capacity"]["storage"] = json!("2048Mi");
    });
    cluster.touch();
    cluster.settle_ready().await;
    assert_eq!(cluster.status().warnings, None);
}

#[tokio::test]
async fn a_size_that_the_volumes_have_not_reached_can_be_corrected() {
    let mut mistyped = TestCluster::ready(with_size("10Gi")).await;
    mistyped.set_spec(with_size("200Ti"));
    mistyped.settle_ready().await;
    for (index, size) in [(0, "10Gi"), (1, "10Gi"), (2, "200Ti")] {
        mistyped.edit_object(&claim_path(index), |claim| {
            claim["status"]["capacity"] = json!({"storage": size})
        });
    }

    let mut replaced = mistyped.fork();
    replaced.set("storage", json!({"data": {"size": "20Gi"}, "mismatchPolicy": "Replace"}));
    replaced.settle_ready().await;
    replaced.assert_restarts(3);

    for (size, expected) in [("20Gi", ["20Gi", "20Gi", "200Ti"]), ("10Gi", ["200Ti"; 3])] {
        let mut cluster = mistyped.fork();
        cluster.set_spec(with_size(size));
        cluster.settle_ready().await;
        let requested = |index| {
            cluster.object(&claim_path(index))["spec"]["resources"]["requests"]["storage"].take()
        };
        assert_eq!([0, 1, 2].map(requested), expected);
        cluster.assert_restarts(0);
    }
}

#[tokio::test]
async fn volumes_survive_a_statefulset_that_is_deleted_or_scaled_by_hand() {
    for retention in ["Retain", "Delete"] {
        let mut cluster = TestCluster::ready(with_retention(3, retention)).await;
        let claims = uids(&cluster, claim_path);
        cluster.state().delete_stateful_set();
        cluster.touch();
        cluster.settle_ready().await;
        assert_eq!(uids(&cluster, claim_path), claims, "{retention}");
        cluster.edit_object(STATEFUL_SET, |set| set["spec"]["replicas"] = json!(0));
        cluster.tick();
        cluster.touch();
        cluster.settle_ready().await;
        assert_eq!(uids(&cluster, claim_path), claims, "{retention}");
    }
}

#[tokio::test]
async fn the_resource_owns_its_volumes_only_while_the_policy_is_to_delete_them() {
    let mut cluster = TestCluster::ready(with_retention(3, "Delete")).await;
    let uid = cluster.object(CLUSTER)["metadata"]["uid"].clone();
    let owners = |cluster: &TestCluster, ordinal: u64| {
        cluster.object(&claim_path(ordinal))["metadata"]["ownerReferences"].clone()
    };
    assert_eq!(owners(&cluster, 1)[0]["uid"], uid);
    assert_eq!(owners(&cluster, 1)[0]["controller"], Value::Null);
    cluster.set_spec(with_retention(3, "Retain"));
    cluster.settle().await;
    assert_eq!(owners(&cluster, 1), json!([]));
    // The new policy does not apply to the volume of a member that was removed before.
    cluster.set_spec(with_retention(1, "Retain"));
    cluster.settle().await;
    cluster.set_spec(with_retention(1, "Delete"));
    cluster.settle().await;
    assert!(cluster.object(&claim_path(1)).is_object());
    assert_eq!(owners(&cluster, 0)[0]["uid"], uid);
}

#[tokio::test]
async fn a_volume_template_with_another_storage_class_is_kept_because_it_is_immutable() {
    let mut cluster = TestCluster::ready(with_retention(1, "Retain")).await;
    cluster.edit_object(STATEFUL_SET, |set| {
        set["spec"]["volumeClaimTemplates"][0]["spec"]["storageClassName"] = json!("mapped");
    });
    let templates =
        |cluster: &TestCluster| cluster.object(STATEFUL_SET)["spec"]["volumeClaimTemplates"].take();
    let before = templates(&cluster);
    cluster.set_spec(with_retention(3, "Retain"));
    cluster.settle_ready().await;
    assert_eq!(templates(&cluster), before);
}

#[tokio::test]
async fn a_claim_that_waits_for_a_named_volume_grows_only_once_it_is_bound() {
    let mut cluster = TestCluster::ready(with_size("1Gi")).await;
    cluster.set_spec(with_size("2Gi"));
    cluster.edit_object(&claim_path(0), |claim| claim["spec"]["volumeName"] = json!("kept"));
    for (phase, size) in [("Pending", "1Gi"), ("Bound", "2Gi")] {
        cluster.edit_object(&claim_path(0), |claim| claim["status"]["phase"] = json!(phase));
        cluster.touch();
        cluster.settle_ready().await;
        cluster.assert_restarts(0);
        let claim = cluster.object(&claim_path(0));
        assert_eq!(claim["spec"]["resources"]["requests"]["storage"], size);
    }
}

#[tokio::test]
async fn a_change_to_retain_protects_the_volumes_of_a_paused_cluster() {
    let cluster = TestCluster::ready(with_retention(3, "Delete")).await;
    cluster.set_spec(with_retention(3, "Retain"));
    cluster.set("paused", json!(true));
    cluster.run(3).await;
    let claim = cluster.object(&claim_path(1));
    assert_eq!(claim["metadata"]["ownerReferences"], json!([]));
}

fn delete_used_claim(cluster: &TestCluster, ordinal: u64) {
    cluster.edit_object(&pod_path(ordinal), |pod| pod["spec"]["nodeName"] = json!("worker"));
    cluster.edit_object(&claim_path(ordinal), |claim| {
        claim["metadata"]["deletionTimestamp"] = json!(CREATED);
    });
}

#[tokio::test]
async fn a_deleted_claim_does_not_block_the_repair_of_another_pod() {
    let cluster = TestCluster::ready(with_retention(3, "Retain")).await;
    cluster.state().failing_pods = [1, 2].into();
    for ordinal in [1, 2] {
        cluster.state().objects.remove(&pod_path(ordinal));
    }
    cluster.run(3).await;
    delete_used_claim(&cluster, 2);
    cluster.state().failing_pods = [2].into();
    cluster.set("config", json!({"snapCount": 5000}));
    cluster.run(6).await;
    assert!(cluster.is_true("QuorumAvailable"));
    assert!(cluster.restarts()[0].starts_with("demo-1 "));
}

#[tokio::test]
async fn a_recovery_gives_up_a_deleted_claim_only_if_its_disk_is_empty() {
    for (damaged, restarted) in [
        (vec![], Some("demo-0")),
        (vec![1, 2], Some("demo-1")),
        // The damaged disk may have the newest data, so the empty one does not vote in its place.
        (vec![1], None),
    ] {
        let cluster = TestCluster::ready(with_retention(3, "Retain")).await;
        cluster.state().lose_quorum(&[1, 2]);
        cluster.state().ensemble.damaged_disks = damaged.into_iter().collect();
        delete_used_claim(&cluster, 0);
        cluster.run(3).await;
        let consent = cluster.requested_consent().expect("a request for consent");
        cluster.annotate("recover-quorum", &consent);
        cluster.run(3).await;
        let restarts = cluster.restarts();
        let pods: Vec<_> =
            restarts.iter().filter_map(|restart| restart.split(' ').next()).collect();
        assert_eq!(pods, restarted.as_slice());
    }
}

#[tokio::test]
async fn a_deleted_claim_is_reported_and_its_pod_restarts_only_if_the_others_are_a_quorum() {
    for (replicas, restarts) in [(1, 0), (3, 3)] {
        let cluster = TestCluster::ready(with_retention(replicas, "Retain")).await;
        delete_used_claim(&cluster, 0);
        cluster.set("restartedAt", json!("now"));
        cluster.run(1).await;
        let message = cluster.assert_degraded("VolumeBeingDeleted");
        assert!(message.contains("data-demo-0"), "{message}");
        cluster.run(20).await;
        cluster.assert_restarts(restarts);
        cluster.set("replicas", json!(3));
        cluster.run(30).await;
        cluster.assert_restarts(restarts.max(1));
    }
}

fn of_class(class: &str, policy: &str) -> Value {
    json!({"data": {"size": "1Gi", "storageClassName": class}, "mismatchPolicy": policy})
}

fn classes(cluster: &TestCluster) -> Vec<Value> {
    let class = |index| cluster.object(&claim_path(index))["spec"]["storageClassName"].take();
    cluster.pod_indexes().into_iter().map(class).collect()
}

#[tokio::test]
async fn claims_that_were_never_bound_are_replaced_once_the_spec_is_corrected() {
    let stuck = TestCluster::new(json!({"replicas": 3, "storage": of_class("misspelt", "Keep")}));
    stuck.run(5).await;
    let message = stuck.assert_degraded("MemberCannotRun");
    assert!(message.contains("data-demo-0 has the class misspelt, and is not bound"), "{message}");
    let (mut corrected, mut recreated) = (stuck.fork(), stuck.fork());
    corrected.set("storage", json!({"data": {"size": "1Gi"}}));
    corrected.settle_ready().await;
    assert_eq!(classes(&corrected), ["standard"; 3]);
    recreated.state().objects.retain(|path, _| path == CLUSTER || path.contains("claims/"));
    for index in 0..3 {
        let earlier = json!("2025-01-01T00:00:00Z");
        recreated.edit_object(&claim_path(index), |claim| {
            claim["metadata"]["creationTimestamp"] = earlier
        });
    }
    recreated.set("storage", of_class("fast", "Keep"));
    recreated.run(4).await;
    assert_eq!(recreated.empty_disk_voters(), "true");
    recreated.settle_ready().await;
    assert_eq!(classes(&recreated), ["fast"; 3]);
}

#[tokio::test]
async fn an_unbound_claim_that_waits_for_existing_data_is_never_replaced() {
    let stuck = TestCluster::new(json!({"replicas": 1, "storage": of_class("misspelt", "Keep")}));
    stuck.run(5).await;
    for (field, value) in [
        ("volumeName", json!("kept")),
        ("dataSource", json!({"kind": "VolumeSnapshot", "name": "a"})),
    ] {
        let cluster = stuck.fork();
        cluster.edit_object(&claim_path(0), |claim| claim["spec"][field] = value);
        cluster.set("storage", of_class("fast", "Replace"));
        cluster.run(6).await;
        assert_eq!(classes(&cluster), ["misspelt"], "{field}");
    }
}

#[tokio::test]
async fn an_ensemble_moves_to_another_class_only_on_request_and_one_member_at_a_time() {
    let mut cluster = TestCluster::ready(size(3, 1)).await;
    cluster.set("storage", of_class("fast", "Keep"));
    cluster.settle_ready().await;
    let warning = cluster.warning("VolumesDiffer").unwrap();
    assert!(warning.contains("10Gi of class standard instead of 1Gi of class fast"), "{warning}");

    let mut mistyped = cluster.fork();
    mistyped.set("storage", of_class("misspelt", "Replace"));
    mistyped.run(30).await;
    assert!(mistyped.assert_degraded("MemberCannotRun").contains("the class misspelt"));
    assert_eq!(
        classes(&mistyped)[..3].iter().filter(|class| *class == "misspelt").count(),
        1,
        "voters"
    );
    mistyped.set("storage", of_class("standard", "Replace"));
    mistyped.settle_ready().await;

    // Like a class of static volumes, it has no StorageClass object.
    cluster.set("storage", of_class("fast", "Replace"));
    // The fake API panics if a majority of the voters is without its data.
    while !cluster.run_once().await {
        assert!(!cluster.is_true("Degraded"), "{:?}", cluster.condition("Degraded"));
    }
    cluster.assert_ready();
    assert_eq!((classes(&cluster), cluster.status().warnings), (vec![json!("fast"); 4], None));
    cluster.assert_restarts(4);
}

#[tokio::test]
async fn volumes_are_not_replaced_with_fewer_than_three_voters_or_while_one_is_down() {
    let mut cluster = TestCluster::ready(size(2, 0)).await;
    cluster.set("storage", of_class("fast", "Replace"));
    cluster.set("restartedAt", json!("now"));
    cluster.settle().await;
    cluster.assert_degraded("TooFewVoters");
    cluster.state().failing_pods = [2].into();
    cluster.set("replicas", json!(3));
    cluster.run(20).await;
    assert_eq!(classes(&cluster), ["standard", "standard", "fast"]);
    cluster.state().failing_pods.clear();
    cluster.state().objects.remove(&pod_path(2));
    cluster.settle_ready().await;
    assert_eq!(classes(&cluster), ["fast"; 3]);
}

#[tokio::test]
async fn a_claim_that_a_webhook_has_changed_is_not_replaced_again_and_again() {
    let mut cluster =
        TestCluster::ready(json!({"replicas": 3, "storage": of_class("fast", "Replace")})).await;
    cluster.edit_object(&claim_path(0), |claim| {
        claim["spec"]["storageClassName"] = json!("mapped");
        claim["spec"]["resources"]["requests"]["storage"] = json!("20Gi");
    });
    cluster.touch();
    cluster.settle_ready().await;
    cluster.assert_restarts(0);
}

#[tokio::test]
async fn a_log_volume_is_added_by_a_restart_and_removed_only_with_new_volumes() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    let log_claim = path("persistentvolumeclaims", "data-log-demo-0");
    let mut data = uids(&cluster, claim_path);
    for (storage, restarts, has_log, keeps_data) in [
        (json!({"log": {"size": "1Gi"}}), 3, true, true),
        (json!({}), 3, true, true),
        (json!({"mismatchPolicy": "Replace"}), 6, false, false),
    ] {
        cluster.set("storage", storage);
        cluster.settle_ready().await;
        cluster.assert_restarts(restarts);
        let command = cluster.object(&pod_path(0))["spec"]["containers"][0]["command"].to_string();
        assert_eq!(
            [command.contains("dataLogDir"), cluster.object(&log_claim).is_object()],
            [has_log; 2]
        );
        let before = std::mem::replace(&mut data, uids(&cluster, claim_path));
        assert_eq!(before == data, keeps_data);
    }
}

#[tokio::test]
async fn a_refused_object_leaves_the_pods_their_stateful_set() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    cluster.state().creation_forbidden = true;
    cluster.state().objects.remove(&path("services", "demo-0"));
    cluster.set("storage", json!({"data": {"size": "20Gi"}}));
    for _ in 0..3 {
        assert!(cluster.reconcile().await.is_err());
        cluster.tick();
    }
    assert!(cluster.object(STATEFUL_SET).is_object());
}

#[tokio::test]
async fn a_member_keeps_its_log_volume_while_the_others_are_no_quorum() {
    let mut cluster = TestCluster::ready(json!({"replicas": 3, "storage": {"log": {}}})).await;
    cluster.set("storage", json!({"mismatchPolicy": "Replace"}));
    while cluster.object(STATEFUL_SET)["spec"]["volumeClaimTemplates"][1].is_object()
        || cluster.object(STATEFUL_SET).is_null()
    {
        cluster.run(1).await;
    }
    for index in [0, 1] {
        cluster.edit_object(&pod_path(index), |pod| {
            pod["status"]["containerStatuses"][0]["state"] =
                json!({"waiting": {"reason": "CrashLoopBackOff"}});
            pod["status"]["containerStatuses"][0]["ready"] = json!(false);
            pod["status"]["conditions"][0]["status"] = json!("False");
        });
    }
    for _ in 0..8 {
        cluster.state().now += SignedDuration::from_secs(20);
        cluster.run(1).await;
        for index in cluster.pod_indexes() {
            assert!(cluster.object(&pod_path(index)).to_string().contains("dataLogDir"), "{index}");
        }
    }
    cluster.state().objects.retain(|path, _| *path != pod_path(0) && *path != pod_path(1));
    cluster.settle_ready().await;
    assert!(cluster.object(&path("persistentvolumeclaims", "data-log-demo-0")).is_null());
}
