//! `spec.restoreFrom`.

use crate::fake_api::{claim_path, pod_path};
use crate::test_cluster::{TestCluster, size};
use serde_json::{Value, json};

fn source(url: &str) -> Value {
    json!({"archive": {"url": url, "credentialsSecret": "s3"}, "at": "0x1a"})
}

fn restoring(source: Value) -> TestCluster {
    TestCluster::new(json!({"replicas": 3, "observers": 1, "restoreFrom": source}))
}

#[tokio::test]
async fn one_member_restores_and_the_ensemble_is_ready_only_at_full_size() {
    let mut cluster = restoring(source("s3://bucket/old"));
    cluster.run(3).await;
    let command = &cluster.object(&pod_path(0))["spec"]["initContainers"][0]["command"];
    assert_eq!(
        command.as_array().unwrap()[10..],
        [
            "--restore-from=s3://bucket/old",
            "--restore-credentials-dir=/restore-credentials",
            "--restore-at=0x1a"
        ]
    );
    for _ in 0..12 {
        assert!(cluster.pod_count() == 1 || cluster.empty_disk_voters() == "false");
        assert!(!cluster.is_true("Ready") || cluster.state().ensemble.roles.len() == 4);
        cluster.replace_operator();
        cluster.run(1).await;
    }
    cluster.assert_ready();
    cluster.assert_restarts(0);
    cluster.set_spec(size(3, 1));
    cluster.settle_ready().await;
    let history = cluster.state().ensemble.history.clone();
    assert!(
        history.iter().map(|roles| roles.len()).eq(1..=4),
        "{history:?}"
    );
}

#[tokio::test]
async fn a_failed_restore_shows_its_error_and_can_be_corrected() {
    let mut cluster = restoring(source("s3://bucket/typo"));
    cluster.state().failing_pods = [0].into();
    cluster.run(3).await;
    cluster.edit_object(&pod_path(0), |pod| {
        pod["status"]["containerStatuses"] = json!([])
    });
    // The pod is ten minutes old.
    cluster.run(1).await;
    assert_eq!(cluster.condition("Ready").reason, "Restoring");
    cluster.edit_object(&pod_path(0), |pod| {
        pod["status"]["initContainerStatuses"] = json!([{"name": "init",
            "state": {"waiting": {"reason": "CrashLoopBackOff"}},
            "lastState": {"terminated": {"exitCode": 1, "message": "reading\nthere is no archive\n"}}}]);
    });
    cluster.run(3).await;
    let message = cluster.assert_degraded("RestoreFailed");
    assert!(
        message.contains("the archive: there is no archive."),
        "{message}"
    );
    assert_eq!(cluster.pod_count(), 1);
    cluster.state().failing_pods.clear();
    cluster.set("restoreFrom", source("s3://bucket/old"));
    cluster.settle_ready().await;
    cluster.assert_restarts(1);
}

#[tokio::test]
async fn the_volume_of_a_restored_archive_is_released_before_other_members_start() {
    let cluster = restoring(json!({"archive": {"volumeClaim": "old-archive"}}));
    let mounts = |ordinal| {
        cluster
            .object(&pod_path(ordinal))
            .to_string()
            .contains("old-archive")
    };
    cluster.run(3).await;
    assert!(mounts(0));
    for _ in 0..14 {
        cluster.run(1).await;
        assert!(!mounts(1));
    }
    cluster.assert_ready();
    assert!(!mounts(0));
}

#[tokio::test]
async fn a_restore_never_replaces_existing_data() {
    let mut formed = TestCluster::ready(size(3, 0)).await;
    formed.set("restoreFrom", source("s3://bucket/old"));
    formed.run(1).await;

    let recreated = restoring(source("s3://bucket/old"));
    let claim = json!({"metadata": {"name": "data-demo-1", "creationTimestamp": "2025-01-01T00:00:00Z",
        "labels": {"zookeeper.ensemble.dev/cluster": "demo"}}});
    recreated.state().insert(&claim_path(1), claim);
    recreated.annotate("bootstrap", "true");
    recreated.run(4).await;
    recreated.assert_degraded("RestoreSkipped");

    for (cluster, pods) in [(&formed, 3), (&recreated, 4)] {
        assert_eq!(
            (cluster.pod_count(), cluster.empty_disk_voters().as_str()),
            (pods, "false")
        );
    }
    formed.settle_ready().await;
}
