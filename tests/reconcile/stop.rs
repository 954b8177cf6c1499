//! What clients hold outlasts a stop, and with `Retain` also the resource.

use crate::reconcile::fake_api::{claim_path, path};
use crate::reconcile::test_cluster::{CLUSTER, TestCluster, size};
use k8s_openapi::jiff::SignedDuration;
use serde_json::{Value, json};

fn with_user(when_deleted: &str) -> Value {
    json!({"replicas": 3, "observers": {"replicas": 1}, "auth": {"users": [{"name": "app"}]},
        "storage": {"retention": {"whenScaled": "Delete", "whenDeleted": when_deleted}}})
}

fn credentials(cluster: &TestCluster) -> [String; 5] {
    [
        ("demo-superuser", "password"),
        ("demo-user-app", "password"),
        ("demo-user-app", "tls.crt"),
        ("demo-binding", "ca.crt"),
        ("demo-binding", "connectString"),
    ]
    .map(|(secret, key)| cluster.secret(secret, key))
}

/// The UIDs of all objects but the pods.
fn uids(cluster: &TestCluster) -> Vec<Value> {
    let objects = cluster.state().objects.clone().into_iter();
    let others = objects.filter(|(path, _)| !path.contains("/pods/"));
    others.map(|(_, object)| object["metadata"]["uid"].clone()).collect()
}

#[tokio::test]
async fn zero_replicas_stop_all_members_and_keep_everything_else() {
    let mut cluster = TestCluster::ready(with_user("Delete")).await;
    let before = (credentials(&cluster), uids(&cluster), cluster.state().ensemble.history.clone());
    cluster.set("replicas", json!(0));
    cluster.settle_ready().await;
    cluster.state().now += SignedDuration::from_hours(8);
    cluster.touch();
    cluster.settle_ready().await;
    assert!(cluster.state().objects.keys().all(|path| !path.contains("/pods/")));
    assert_eq!(
        [cluster.condition("Ready").reason, cluster.condition("QuorumAvailable").reason],
        ["Stopped"; 2]
    );
    assert_eq!((cluster.status().replicas, cluster.status().warnings), (Some(0), None));
    assert!(!cluster.metrics().await.contains("quorum_available{"), "an alert would fire");
    cluster.set("replicas", json!(3));
    while !cluster.run_once().await {
        assert!(!cluster.is_true("Degraded"), "{:?}", cluster.condition("Degraded"));
        assert_eq!(cluster.empty_disk_voters(), "false");
    }
    cluster.assert_ready();
    assert_eq!(
        (credentials(&cluster), uids(&cluster), cluster.state().ensemble.history.clone()),
        before
    );
}

#[tokio::test]
async fn a_start_may_take_longer_than_an_election() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    cluster.set("replicas", json!(0));
    cluster.settle_ready().await;
    cluster.set("replicas", json!(3));
    // Without `tick`, no pod is created.
    for (minutes, is_lost) in [(0, false), (0, false), (2, false), (4, true)] {
        cluster.state().now += SignedDuration::from_mins(minutes);
        cluster.reconcile().await.unwrap();
        assert_eq!(cluster.condition("Degraded").reason == "QuorumLost", is_lost, "{minutes}");
    }
}

#[tokio::test]
async fn a_stopped_ensemble_starts_with_its_old_members_and_then_gets_the_new_size() {
    let mut cluster = TestCluster::ready(size(5, 0)).await;
    for voters in [0, 1] {
        cluster.set_spec(size(voters, 0));
        cluster.settle_ready().await;
    }
    let history = cluster.state().ensemble.history.clone();
    assert!(history.iter().map(|roles| roles.len()).eq((1..=5).rev()), "{history:?}");
}

#[tokio::test]
async fn an_ensemble_without_volumes_is_not_stopped() {
    let cluster =
        TestCluster::ready(json!({"replicas": 3, "storage": {"type": "Ephemeral"}})).await;
    cluster.set("replicas", json!(0));
    cluster.run(3).await;
    assert!(cluster.assert_degraded("InvalidSpec").contains("would delete all data"));
    assert_eq!(cluster.pod_count(), 3);
}

/// Deletes the resource with all that it owns, and creates it again.
fn recreate(cluster: &TestCluster) {
    let is_unowned = |object: &Value| object["metadata"]["ownerReferences"][0].is_null();
    cluster.state().objects.retain(|_, object| is_unowned(object));
    cluster.edit(|resource| {
        resource["metadata"]["uid"] = json!("another");
        resource["status"] = Value::Null;
    });
}

#[tokio::test]
async fn a_cluster_that_is_created_again_has_its_old_credentials_unless_they_were_to_be_deleted() {
    let deleted = TestCluster::ready(with_user("Delete")).await;
    let (mut retained, before) = (deleted.fork(), credentials(&deleted));
    recreate(&deleted);
    assert!(deleted.state().objects.keys().eq([CLUSTER]));
    // Even a paused operator protects them.
    retained.set_spec(with_user("Retain"));
    retained.set("paused", json!(true));
    retained.settle().await;
    recreate(&retained);
    assert!(retained.object(&claim_path(0)).is_object());
    retained.set("paused", json!(false));
    // A cluster that never serves takes nothing of its predecessor with it.
    let failed = retained.fork();
    failed.set_spec(with_user("Delete"));
    failed.set("image", json!("crashes"));
    let earlier = json!("2025-01-01T00:00:00Z");
    failed.edit_object(&claim_path(0), |claim| claim["metadata"]["creationTimestamp"] = earlier);
    failed.run(8).await;
    recreate(&failed);
    assert_eq!(failed.secret("demo-superuser", "password"), before[0]);
    retained.settle_ready().await;
    assert_eq!((credentials(&retained), retained.status().warnings), (before, None));
}

#[tokio::test]
async fn a_lost_secret_is_replaced_with_a_warning_for_a_day() {
    let ready = TestCluster::ready(with_user("Retain")).await;
    for secret in ["demo-superuser", "demo-user-app", "demo-authorities"] {
        let mut cluster = ready.fork();
        cluster.state().objects.remove(&path("secrets", secret));
        cluster.settle_ready().await;
        let warning = cluster.warning("CredentialsReplaced").unwrap_or_default();
        assert!(warning.contains(secret), "{secret}: {warning}");
        assert_eq!(cluster.events("CredentialsReplaced"), [warning]);
        cluster.state().now += SignedDuration::from_hours(25);
        cluster.touch();
        cluster.settle_ready().await;
        assert_eq!(cluster.warning("CredentialsReplaced"), None);
    }
}
