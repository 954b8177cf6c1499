//! Objects that the cluster does not own but whose names it needs.

use crate::reconcile::fake_api::{CONFIG_MAP, CREATED, STATEFUL_SET, claim_path, path, pod_path};
use crate::reconcile::test_cluster::{CLUSTER, TestCluster, size};
use serde_json::{Value, json};

/// The paths of the objects that a cluster with services for its members needs: one of each kind.
fn needed_paths() -> Vec<String> {
    vec![
        STATEFUL_SET.to_owned(),
        CONFIG_MAP.to_owned(),
        path("services", "demo-headless"),
        path("services", "demo-client"),
        path("services", "demo-1"),
        path("serviceaccounts", "demo"),
        path("secrets", "demo-auth"),
        path("secrets", "demo-binding"),
        claim_path(1),
        "/apis/policy/v1/namespaces/default/poddisruptionbudgets/demo".to_owned(),
        "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies/demo-members".to_owned(),
    ]
}

fn with_every_object() -> Value {
    json!({"replicas": 3, "services": {"members": {}}, "networkPolicy": {"clients": []}})
}

fn name_of(path: &str) -> &str {
    path.rsplit('/').next().expect("a name")
}

/// An object that the operator did not create.
fn foreign_object(path: &str) -> Value {
    json!({"metadata": {"name": name_of(path), "creationTimestamp": CREATED}, "spec": {"foreign": true}})
}

#[tokio::test]
async fn a_foreign_object_of_any_kind_is_reported_and_never_changed() {
    for path in needed_paths() {
        println!("{path}");
        let mut cluster = TestCluster::new(with_every_object());
        cluster.state().insert(&path, foreign_object(&path));
        // The simulated StatefulSet controller changes the status.
        let content = |cluster: &TestCluster| {
            ["metadata", "spec"].map(|part| cluster.object(&path)[part].clone())
        };
        let before = content(&cluster);
        cluster.run(4).await;
        assert_eq!(content(&cluster), before, "{path}");
        let message = cluster.assert_degraded("NameConflict");
        assert!(message.contains(&format!(" {} ", name_of(&path))), "{path}: {message}");
        cluster.assert_only_status_written_since(0);
        let events = cluster.state().events.clone();
        assert_eq!(events.len(), 1, "{events:?}");
        cluster.state().objects.remove(&path);
        cluster.settle_ready().await;
    }
}

#[tokio::test]
async fn a_foreign_object_that_is_created_after_the_operators_read_is_not_changed() {
    // The operator does not create volume claims.
    for path in needed_paths().into_iter().filter(|path| *path != claim_path(1)) {
        println!("{path}");
        let cluster = TestCluster::new(with_every_object());
        cluster.state().concurrent_write = Some((path.clone(), foreign_object(&path)));
        cluster.run(6).await;
        let is_created = cluster.state().concurrent_write.is_none();
        assert!(is_created, "the operator never wrote {path}");
        assert_eq!(cluster.object(&path)["spec"], json!({"foreign": true}), "{path}");
        cluster.assert_degraded("NameConflict");
    }
}

#[tokio::test]
async fn a_foreign_object_that_replaces_an_owned_one_after_the_operators_read_is_not_changed() {
    let cluster = TestCluster::ready(with_every_object()).await;
    let path = path("services", "demo-client");
    cluster.state().concurrent_write = Some((path.clone(), foreign_object(&path)));
    cluster.edit(|resource| {
        resource["spec"]["services"]["client"] = json!({"annotations": {"a": "b"}});
    });
    cluster.run(3).await;
    assert_eq!(cluster.object(&path)["spec"], json!({"foreign": true}));
    cluster.assert_degraded("NameConflict");
    assert!(cluster.is_true("QuorumAvailable"));
}

#[tokio::test]
async fn a_foreign_config_map_with_the_clusters_name_is_not_changed_and_causes_only_a_warning() {
    let mut cluster = TestCluster::new(size(3, 0));
    let path = path("configmaps", "demo");
    cluster.state().insert(&path, foreign_object(&path));
    let before = cluster.object(&path);
    cluster.settle_ready().await;
    assert_eq!(cluster.object(&path), before);
    let warnings = cluster.warnings();
    let start = "the ConfigMap demo was not created by the operator";
    assert!(warnings[0].starts_with(start), "{warnings:?}");
    // The operator creates its own as soon as the name is free.
    cluster.state().objects.remove(&path);
    cluster.touch();
    cluster.settle().await;
    assert!(cluster.object(&path)["data"]["ZOOKEEPER"].is_string());
    assert_eq!(cluster.status().warnings, None);
}

#[tokio::test]
async fn a_recreated_cluster_waits_until_its_old_objects_are_deleted_and_uses_its_old_volumes() {
    let mut cluster = TestCluster::ready(with_every_object()).await;
    let old_claim = cluster.object(&claim_path(0));
    // The resource is recreated before the garbage collector deletes the old objects.
    cluster.edit(|resource| {
        resource["metadata"]["uid"] = json!("another");
        resource["status"] = Value::Null;
    });
    let writes = cluster.state().writes.len();
    for _ in 0..4 {
        cluster.reconcile().await.expect("the pass succeeds");
    }
    cluster.assert_only_status_written_since(writes);
    assert_eq!(cluster.condition("Progressing").reason, "WaitingForDeletion");
    // The old members still serve, but do not belong to the new cluster.
    assert!(!cluster.is_true("QuorumAvailable"));
    assert_eq!(cluster.status().cluster_id, None);
    cluster
        .state()
        .objects
        .retain(|path, _| path == CLUSTER || path.contains("/persistentvolumeclaims/"));
    cluster.state().ensemble.roles.clear();
    cluster.settle_ready().await;
    let claim = cluster.object(&claim_path(0));
    assert_eq!(claim["metadata"]["uid"], old_claim["metadata"]["uid"]);
}

/// Only a change of the StatefulSet ends the back-off of its controller, which could not create a pod.
#[tokio::test]
async fn the_stateful_set_changes_whenever_a_pod_of_a_deleted_cluster_releases_its_name() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    cluster.edit(|resource| {
        resource["metadata"]["uid"] = json!("another");
        resource["status"] = Value::Null;
    });
    let outlives_cluster = |path: &str| path.contains("claims/") || path.contains("/pods/");
    cluster.state().objects.retain(|path, _| path == CLUSTER || outlives_cluster(path));
    cluster.state().ensemble.roles.clear();
    // Kubernetes' controllers do not run meanwhile.
    let settled_version = async || {
        for _ in 0..10 {
            cluster.reconcile().await.expect("the pass succeeds");
        }
        cluster.object(STATEFUL_SET)["metadata"]["resourceVersion"].clone()
    };

    let mut version = settled_version().await;
    for ordinal in 0..3 {
        assert_eq!(settled_version().await, version, "the operator writes without a reason");
        cluster.state().objects.remove(&pod_path(ordinal));
        let next_version = settled_version().await;
        assert_ne!(
            next_version, version,
            "nothing tells the controller that pod {ordinal} is gone"
        );
        version = next_version;
    }
    cluster.settle_ready().await;
}

#[tokio::test]
async fn an_object_without_a_controller_is_adopted_once_its_annotation_names_the_cluster() {
    let path = path("services", "demo-headless");
    let adoptable_by = |cluster: &str| {
        let mut object = foreign_object(&path);
        object["metadata"]["annotations"] = json!({"zookeeper.ensemble.dev/adopt": cluster});
        object
    };
    let mut cluster = TestCluster::new(size(3, 0));
    cluster.state().insert(&path, adoptable_by("another"));
    cluster.run(2).await;
    cluster.assert_degraded("NameConflict");
    cluster.state().insert(&path, adoptable_by("demo"));
    cluster.settle_ready().await;
    let owner = &cluster.object(&path)["metadata"]["ownerReferences"][0];
    assert_eq!(owner["name"], "demo");
}

#[tokio::test]
async fn objects_that_have_lost_their_owner_are_to_be_adopted_and_not_deleted() {
    let mut cluster = TestCluster::ready(with_every_object()).await;
    let mut owned = cluster.state().objects.clone();
    owned
        .retain(|_, object| object["metadata"]["ownerReferences"][0]["kind"] == "ZooKeeperCluster");
    let set_metadata = |key: &str, value: Value| {
        for path in owned.keys() {
            cluster.edit_object(path, |object| object["metadata"][key] = value.clone());
        }
        cluster.touch();
    };
    set_metadata("ownerReferences", json!([]));
    cluster.run(2).await;
    let message = cluster.assert_degraded("NameConflict");
    assert!(message.contains("kubectl annotate"), "{message}");
    assert!(!message.contains("delete or rename"), "{message}");
    assert_eq!(cluster.condition("QuorumAvailable").status, "Unknown");
    set_metadata("annotations", json!({"zookeeper.ensemble.dev/adopt": "demo"}));
    cluster.settle_ready().await;
    cluster.assert_restarts(0);
}
