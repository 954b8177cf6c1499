//! `spec.restoreFrom` and `spec.backup.restorePolicy`.

use crate::reconcile::fake_api::{claim_path, pod_path};
use crate::reconcile::test_cluster::{TestCluster, size};
use serde_json::{Value, json};

fn source(url: &str) -> Value {
    json!({"archive": {"url": url, "credentialsSecretRef": {"name": "s3"}}, "at": "0x1a"})
}

fn restoring(source: Value) -> TestCluster {
    TestCluster::new(json!({"replicas": 3, "observers": {"replicas": 1}, "restoreFrom": source}))
}

#[tokio::test]
async fn one_member_restores_and_the_ensemble_is_ready_only_at_full_size() {
    let mut cluster = restoring(source("s3://bucket/old"));
    cluster.run(3).await;
    let command = &cluster.object(&pod_path(0))["spec"]["initContainers"][0]["command"];
    assert_eq!(
        command.as_array().unwrap()[12..],
        [
            "--restore-from=s3://bucket/old",
            "--restore-credentials-dir=/restore-credentials",
            "--restore-at=0x1a",
            "--restore-report=/dev/termination-log"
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
    assert!(history.iter().map(|roles| roles.len()).eq(1..=4), "{history:?}");
}

/// A cluster whose first pod is ten minutes old, and whose container `init` has these states.
async fn with_init(state: Value, last_state: Value) -> TestCluster {
    let cluster = restoring(source("s3://bucket/typo"));
    cluster.state().failing_pods = [0].into();
    cluster.run(3).await;
    cluster.edit_object(&pod_path(0), |pod| {
        pod["status"]["containerStatuses"] = json!([]);
        pod["status"]["initContainerStatuses"] =
            json!([{"name": "init", "state": state, "lastState": last_state}]);
    });
    cluster.run(2).await;
    cluster
}

#[tokio::test]
async fn only_a_running_first_attempt_may_take_long() {
    let running = with_init(json!({"running": {}}), json!({})).await;
    assert_eq!(running.condition("Ready").reason, "Restoring");
    let unmounted = with_init(json!({"waiting": {"reason": "PodInitializing"}}), json!({})).await;
    unmounted.assert_degraded("MemberNotServing");
    let killed = json!({"terminated": {"exitCode": 137, "reason": "OOMKilled"}});
    let retrying = with_init(json!({"running": {}}), killed.clone()).await;
    assert!(retrying.assert_degraded("RestoreFailed").contains("memory limit"));
    let finished = with_init(
        json!({"terminated": {"exitCode": 0, "finishedAt": "2026-01-01T00:09:00Z"}}),
        killed,
    )
    .await;
    assert_eq!(finished.condition("Ready").reason, "Restoring");
}

#[tokio::test]
async fn a_correction_interrupts_a_running_restore() {
    let cluster = with_init(json!({"running": {}}), json!({})).await;
    let now = json!(cluster.state().now.to_string());
    cluster.edit_object(&pod_path(0), |pod| {
        pod["status"]["conditions"][0]["lastTransitionTime"] = now
    });
    cluster.set("restoreFrom", source("s3://bucket/old"));
    cluster.run(2).await;
    cluster.assert_restarts(1);
}

#[tokio::test]
async fn a_gauge_distinguishes_a_restore_from_a_lost_quorum() {
    let mut cluster = restoring(source("s3://bucket/old"));
    assert!(cluster.sets_gauge("restoring").await);
    cluster.settle_ready().await;
    cluster.state().lose_quorum(&[1, 2]);
    assert!(!cluster.sets_gauge("restoring").await);
}

#[tokio::test]
async fn the_result_of_a_restore_outlives_its_pod_and_a_spec_that_differs_gets_a_warning() {
    let mut cluster = restoring(json!({"archive": {"volumeClaimRef": {"name": "old-archive"}}}));
    cluster.run(3).await;
    let result = json!({"url": "file:///restore", "at": "latest", "zxid": "0x1a",
        "time": "2025-12-24T10:00:00Z", "warnings": ["the digest differs"]});
    cluster.edit_object(&pod_path(0), |pod| {
        let message = result.to_string().replace("00Z", "00.123Z");
        pod["status"]["initContainerStatuses"] = json!([{"name": "init", "ready": true,
            "state": {"terminated": {"exitCode": 0, "message": message}}}]);
    });
    let mut corrected = cluster.fork();
    cluster.settle_ready().await;
    cluster.assert_restarts(1);
    assert_eq!(json!(cluster.status())["restoredFrom"], result);
    assert_eq!(
        cluster.events("Restored"),
        [
            "restored file:///restore at latest, up to 0x1a of 2025-12-24T10:00:00Z; the digest differs"
        ]
    );

    let mut restarted = cluster.fork();
    let replicas = restarted.status().replicas;
    for replicas in [Some(0), replicas] {
        restarted.set("replicas", json!(replicas));
        restarted.settle_ready().await;
        assert_eq!(json!(restarted.status())["restoredFrom"], result);
    }

    // A backup tool copies the volumes together with the resource, which still has restoreFrom.
    let mut copied = cluster.fork();
    copied.edit_object(&claim_path(0), |claim| {
        claim["spec"]["dataSource"] = json!({"kind": "VolumeSnapshot", "name": "nightly"});
    });
    copied.touch();
    copied.settle_ready().await;
    assert!(!copied.is_true("Degraded"));
    // A retained volume reports the restore of an earlier cluster.
    cluster.edit_object(&claim_path(0), |claim| {
        claim["metadata"]["creationTimestamp"] = json!("2025-01-01T00:00:00Z");
    });
    cluster.touch();
    cluster.settle_ready().await;
    assert!(cluster.warning("RestoreSkipped").unwrap().contains("data-demo-0"));

    corrected.edit(|resource| resource["spec"]["restoreFrom"]["at"] = json!("0x10"));
    corrected.settle_ready().await;
    assert!(corrected.warning("RestoreSkipped").unwrap().contains("at latest"));
    corrected.set_spec(size(3, 1));
    corrected.settle_ready().await;
}

#[tokio::test]
async fn a_single_ephemeral_member_gets_a_warning_that_each_pod_restores_again() {
    let spec = json!({"replicas": 1, "storage": {"type": "Ephemeral"}, "restoreFrom": source("s3://bucket/old")});
    let warnings = TestCluster::ready(spec).await.warnings();
    assert!(warnings.concat().contains("restores the archive again"));
}

#[tokio::test]
async fn a_failed_restore_shows_its_error_and_can_be_corrected() {
    let mut cluster = with_init(
        json!({"waiting": {"reason": "CrashLoopBackOff"}}),
        json!({"terminated": {"exitCode": 4, "message": "reading\nthere is no archive\n"}}),
    )
    .await;
    let message = cluster.assert_degraded("RestoreFailed");
    assert!(message.contains("the archive: there is no archive"), "{message}");
    assert_eq!(cluster.pod_count(), 1);
    cluster.state().failing_pods.clear();
    cluster.set("restoreFrom", source("s3://bucket/old"));
    cluster.settle_ready().await;
    cluster.assert_restarts(1);
}

#[tokio::test]
async fn the_volume_of_a_restored_archive_is_released_before_other_members_start() {
    let cluster = restoring(json!({"archive": {"volumeClaimRef": {"name": "old-archive"}}}));
    let mounts = |ordinal| cluster.object(&pod_path(ordinal)).to_string().contains("old-archive");
    cluster.run(3).await;
    assert!(mounts(0));
    for _ in 0..14 {
        cluster.run(1).await;
        assert!(!mounts(1));
    }
    cluster.assert_ready();
    assert!(!mounts(0));
}

async fn add_older_claim(cluster: &TestCluster) {
    let claim = json!({"metadata": {"name": "data-demo-1", "creationTimestamp": "2025-01-01T00:00:00Z",
        "labels": {"zookeeper.ensemble.dev/cluster": "demo"}}});
    cluster.state().insert(&claim_path(1), claim);
    cluster.state().ensemble.empty_disks = (1..=4).collect();
    cluster.annotate("bootstrap", "true");
    cluster.run(4).await;
}

async fn with_older_claim(source: Value) -> TestCluster {
    let cluster = restoring(source);
    add_older_claim(&cluster).await;
    cluster.assert_degraded("PreexistingVolumes");
    assert!(cluster.warning("RestoreSkipped").is_some());
    cluster
}

#[tokio::test]
async fn a_restore_never_replaces_existing_data() {
    let mut formed = TestCluster::ready(size(3, 0)).await;
    formed.set("restoreFrom", source("s3://bucket/old"));
    formed.run(1).await;
    assert_eq!((formed.pod_count(), formed.empty_disk_voters().as_str()), (3, "false"));
    formed.settle_ready().await;
    assert!(formed.warning("RestoreSkipped").is_some());

    for source in
        [source("s3://bucket/old"), json!({"archive": {"volumeClaimRef": {"name": "old"}}})]
    {
        let cluster = with_older_claim(source).await;
        assert_eq!(cluster.status().cluster_id, None);
        assert_eq!((cluster.pod_count(), cluster.empty_disk_voters().as_str()), (4, "false"));
        assert!(cluster.object(&pod_path(0)).to_string().contains("--restore-from"));
    }
}

#[tokio::test]
async fn a_skipped_restore_begins_when_the_older_claim_is_deleted() {
    let mut cluster = with_older_claim(source("s3://bucket/old")).await;
    cluster.state().objects.remove(&claim_path(1));
    cluster.settle_ready().await;
    assert_eq!(cluster.state().ensemble.history[0].len(), 1);
}

fn archived(policy: &str) -> Value {
    let destination = json!({"url": "s3://bucket/demo", "credentialsSecretRef": {"name": "s3"}});
    json!({"replicas": 3, "backup": {"destination": destination, "restorePolicy": policy}})
}

#[tokio::test]
async fn an_ensemble_waits_beside_its_used_archive_until_the_spec_asks_for_a_restore() {
    let mut cluster = TestCluster::new(archived("Never"));
    cluster.state().failing_pods = [0, 1, 2].into();
    cluster.run(3).await;
    let init =
        |cluster: &TestCluster| cluster.object(&pod_path(0))["spec"]["initContainers"].to_string();
    assert!(init(&cluster).contains("/archive-credentials"));
    assert!(!init(&cluster).contains("--restore-if-present"));
    for ordinal in 0..3 {
        cluster.edit_object(&pod_path(ordinal), |pod| {
            pod["status"]["containerStatuses"] = json!([]);
            pod["status"]["initContainerStatuses"] = json!([{"name": "init",
                "state": {"terminated": {"exitCode": 1, "message": "its archive has data"}}}]);
        });
    }
    cluster.run(2).await;
    assert!(cluster.assert_degraded("RestoreFailed").contains("its archive has data"));

    cluster.state().failing_pods.clear();
    cluster.set_spec(archived("IfPresent"));
    cluster.settle_ready().await;
    assert!(init(&cluster).contains("--restore-if-present"));
    let history = cluster.state().ensemble.history.clone();
    assert!(history.iter().map(|roles| roles.len()).eq(1..=3), "{history:?}");
    assert!(cluster.is_true("ContinuousArchiving"));
}

#[tokio::test]
async fn old_volumes_under_new_claims_get_their_members_instead_of_a_restore() {
    let old = TestCluster::ready(archived("IfPresent")).await;
    let mut new = TestCluster::new(archived("IfPresent"));
    new.state().ensemble = old.state().ensemble.clone();
    for _ in 0..10 {
        new.run(1).await;
        // Each new claim is bound to a volume that has the data.
        new.state().ensemble.empty_disks.clear();
    }
    new.settle_ready().await;
    assert_eq!(new.state().ensemble.history, old.state().ensemble.history);
}

#[tokio::test]
async fn a_rebuild_beside_older_claims_asks_for_their_deletion_despite_the_annotation() {
    let cluster = TestCluster::new(archived("IfPresent"));
    add_older_claim(&cluster).await;
    assert!(cluster.assert_degraded("PreexistingVolumes").contains("only into new volumes"));
    assert_eq!(cluster.empty_disk_voters(), "false");
}
