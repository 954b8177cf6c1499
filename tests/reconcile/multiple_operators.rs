//! Several operators that watch the same cluster.

use crate::reconcile::fake_api::STATEFUL_SET;
use crate::reconcile::test_cluster::{CLUSTER, TestCluster, new_operator, size};
use k8s_openapi::jiff::SignedDuration;
use serde_json::{Value, json};
use std::sync::Arc;
use zabra_operator::controller::Operator;
use zabra_operator::metrics::Metrics;
use zabra_operator::spec::OperatorSettings;

/// An operator in the namespace `others` with another default image, and its metrics.
fn other_operator(cluster: &TestCluster) -> (Operator, Arc<Metrics>) {
    let settings = OperatorSettings {
        default_image: "ensemble.dev/zabra:another".to_owned(),
        operator_namespace: Some("others".to_owned()),
        ..cluster.settings.clone()
    };
    let metrics = Arc::new(Metrics::default());
    let operator = new_operator(&cluster.api, settings, metrics.clone());
    (operator, metrics)
}

/// Renews the Lease of the operator in this namespace.
fn renew_lease(cluster: &TestCluster, namespace: &str) {
    let path = format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/zabra-operator");
    let now = cluster.state().now.to_string();
    let lease = json!({"spec": {"holderIdentity": "pod", "renewTime": now}});
    cluster.state().insert(&path, lease);
}

/// Both operators reconcile the same version of the resource.
async fn reconcile_by_both(cluster: &TestCluster, other: &Operator) {
    let resource = cluster.resource();
    for operator in [other, &cluster.operator] {
        operator.reconcile(&resource).await.expect("the pass succeeds");
    }
}

fn responsible_operator(cluster: &TestCluster) -> Value {
    cluster.object(CLUSTER)["status"]["operator"].clone()
}

#[tokio::test]
async fn one_of_two_operators_ignores_the_cluster_until_the_lease_of_the_other_expires() {
    let cluster = TestCluster::new(size(3, 0));
    let (other, metrics) = other_operator(&cluster);
    let ignored = r#"zookeeper_operator_cluster_left_alone{namespace="default",name="demo"} 1"#;
    let image = || {
        let pod = cluster.object(STATEFUL_SET)["spec"]["template"]["spec"].clone();
        pod["containers"][0]["image"].clone()
    };
    let mut writes = 0;
    for pass in 0..60 {
        renew_lease(&cluster, "operators");
        renew_lease(&cluster, "others");
        reconcile_by_both(&cluster, &other).await;
        cluster.tick();
        if pass == 40 {
            writes = cluster.state().writes.len();
        }
    }
    cluster.assert_ready();
    assert_eq!(cluster.state().writes.len(), writes);
    assert_eq!(responsible_operator(&cluster), "operators");
    assert_eq!(image(), "ensemble.dev/zabra:test");
    assert_eq!(cluster.events("ManagedByOtherOperator").len(), 1);
    assert!(metrics.encode().contains(ignored), "{}", metrics.encode());
    // The responsible operator is uninstalled. During an upgrade, too, its Lease is not renewed for
    // a moment.
    for second in 0..120 {
        other.reconcile(&cluster.resource()).await.expect("the pass succeeds");
        cluster.tick();
        let is_unchanged = responsible_operator(&cluster) == "operators";
        assert!(second > 50 || is_unchanged, "after {second} s");
    }
    assert_eq!(responsible_operator(&cluster), "others");
    assert_eq!(image(), "ensemble.dev/zabra:another");
    assert!(!metrics.encode().contains(ignored), "{}", metrics.encode());
}

#[tokio::test]
async fn an_annotation_chooses_the_operator_of_a_cluster() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    let (other, _) = other_operator(&cluster);
    renew_lease(&cluster, "operators");
    cluster.annotate("operator", "others");
    reconcile_by_both(&cluster, &other).await;
    assert_eq!(responsible_operator(&cluster), "others");
}

#[tokio::test]
async fn two_operators_at_once_restart_and_change_one_member_at_a_time() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    // Both have the same namespace, as two pods of one Deployment.
    let other = new_operator(&cluster.api, cluster.settings.clone(), Arc::default());
    cluster.set_spec(json!({"replicas": 5, "config": {"snapCount": 5000}}));
    for _ in 0..60 {
        let resource = cluster.resource();
        // A pass may fail with a conflict, because the other operator has changed an object.
        let _results =
            tokio::join!(cluster.operator.reconcile(&resource), other.reconcile(&resource));
        cluster.tick();
    }
    cluster.settle_ready().await;
    cluster.assert_restarts(3);
    let history = cluster.state().ensemble.history.clone();
    assert_eq!(history.len(), 3, "{history:?}");
}

#[tokio::test]
async fn an_operator_keeps_its_clusters_for_the_whole_duration_of_a_long_lease() {
    let cluster = TestCluster::ready(size(1, 0)).await;
    let path = "/apis/coordination.k8s.io/v1/namespaces/operators/leases/zabra-operator";
    cluster
        .state()
        .insert(path, json!({"spec": {"holderIdentity": "pod", "leaseDurationSeconds": 240}}));
    let (other, _) = other_operator(&cluster);
    for (seconds, responsible) in [(0, "operators"), (220, "operators"), (20, "others")] {
        cluster.state().now += SignedDuration::from_secs(seconds);
        other.reconcile(&cluster.resource()).await.expect("the pass succeeds");
        assert_eq!(responsible_operator(&cluster), responsible);
    }
}
