//! Lost disks: too few are left for a quorum, and only a person may give up their data.

use crate::reconcile::fake_api::{CREATED, STATEFUL_SET, path, pod_path};
use crate::reconcile::test_cluster::{TestCluster, size};
use serde_json::json;

#[tokio::test]
async fn a_lost_majority_of_disks_is_reported_and_recovered_only_with_consent() {
    let mut cluster = TestCluster::ready(size(5, 0)).await;
    cluster.state().lose_quorum(&[1, 2, 3]);
    cluster.run(2).await;
    cluster.assert_degraded("QuorumLost");
    let quorum = cluster.condition("QuorumAvailable");
    assert_eq!((quorum.status.as_str(), quorum.reason.as_str()), ("False", "NoLeader"));
    assert_eq!(cluster.empty_disk_voters(), "false");
    let consent = cluster.requested_consent().expect("a request for consent");
    cluster.annotate("recover-quorum", &consent);
    cluster.run(1).await;
    // Two members have data and three are a majority, so one empty disk may vote.
    assert_eq!(cluster.empty_disk_voters(), "1");
    cluster.run(3).await;
    cluster.assert_restarts(1);
    assert!(cluster.restarts()[0].starts_with("demo-0 "));
    cluster.state().ensemble.empty_disks.clear();
    for ordinal in 0..5 {
        cluster.state().objects.remove(&pod_path(ordinal));
    }
    cluster.settle_ready().await;
    assert_eq!(cluster.empty_disk_voters(), "false");
}

#[tokio::test]
async fn a_damaged_disk_is_not_reported_as_empty_and_gets_a_vote_before_an_empty_one() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    cluster.state().lose_quorum(&[1, 2, 3]);
    cluster.state().ensemble.damaged_disks = [1, 2, 3].into();
    cluster.run(3).await;
    let message = cluster.condition("Degraded").message;
    assert!(message.contains("run accept-loss"), "{message}");
    assert!(message.contains("Keep the volumes"), "{message}");
    cluster.state().lose_quorum(&[1, 2]);
    cluster.state().ensemble.damaged_disks = [2].into();
    cluster.run(3).await;
    let message = cluster.condition("Degraded").message;
    let disks = "demo-1 has a damaged disk; demo-0 has an empty disk";
    assert!(message.contains(disks), "{message}");
    let consent = cluster.requested_consent().expect("a request for consent");
    cluster.annotate("recover-quorum", &consent);
    cluster.run(1).await;
    assert_eq!(cluster.empty_disk_voters(), "2");
}

#[tokio::test]
async fn a_consent_names_the_lost_members_and_is_valid_for_that_loss_only() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    // The disk of demo-0 is lost while the node of demo-1 is down, which may have newer writes.
    let lose_disks = || {
        cluster.state().lose_quorum(&[1]);
        cluster.edit_object(&pod_path(1), |pod| {
            pod["metadata"]["deletionTimestamp"] = json!(CREATED);
        });
    };
    lose_disks();
    cluster.annotate("recover-quorum", "accept-data-loss");
    cluster.run(3).await;
    assert_eq!(cluster.empty_disk_voters(), "false", "the consent names no member");
    let message = cluster.condition("Degraded").message;
    for part in [
        "demo-0 has an empty disk; demo-1 does not answer (last seen 2026-",
        "at zxid 0x100000001). Bring back demo-1",
    ] {
        assert!(message.contains(part), "{message}");
    }
    let consent = cluster.requested_consent().expect("a request for consent");
    let members = "accept-loss-of:demo-0,demo-1:2026-";
    assert!(consent.starts_with(members), "{consent}");
    cluster.annotate("recover-quorum", &consent);
    cluster.run(1).await;
    assert_eq!(cluster.empty_disk_voters(), "1");
    cluster.run(5).await;
    assert!(cluster.is_true("QuorumAvailable"));
    assert_eq!(cluster.empty_disk_voters(), "false");
    // The same disks are lost again. The annotation still has the old consent.
    lose_disks();
    cluster.run(5).await;
    assert!(!cluster.is_true("QuorumAvailable"));
    assert_eq!(cluster.empty_disk_voters(), "false");
    assert_ne!(cluster.requested_consent(), Some(consent));
}

#[tokio::test]
async fn an_ensemble_that_lost_every_disk_does_not_start_empty_and_reports_what_to_do() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    cluster.state().remove_objects("/pods/");
    cluster.state().remove_objects("/persistentvolumeclaims/");
    cluster.tick();
    cluster.state().lose_quorum(&[1, 2, 3]);
    cluster.run(5).await;
    assert_eq!(cluster.empty_disk_voters(), "false");
    assert!(!cluster.is_true("QuorumAvailable"));
    let message = cluster.assert_degraded("QuorumLost");
    assert!(message.contains("does not start empty by itself"), "{message}");
    cluster.assert_restarts(0);
}

#[tokio::test]
async fn a_recovery_restarts_a_slow_member_again_only_if_it_still_has_no_vote() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    cluster.state().lose_quorum(&[1, 2]);
    cluster.run(3).await;
    let consent = cluster.requested_consent().expect("a request for consent");
    cluster.annotate("recover-quorum", &consent);
    cluster.run(1).await;
    // The pod is newer than the recovery, and has not been ready for a long time.
    cluster.edit_object(&pod_path(0), |pod| {
        pod["metadata"]["creationTimestamp"] = json!("2100-01-01T00:00:00Z");
    });
    cluster.state().unreachable = [1].into();
    cluster.run(3).await;
    cluster.assert_restarts(0);
    cluster.state().unreachable.clear();
    cluster.run(3).await;
    cluster.assert_restarts(1);
}

#[tokio::test]
async fn a_consent_names_an_observer_whose_newer_data_would_be_lost() {
    let cluster = TestCluster::ready(size(3, 2)).await;
    cluster.state().lose_quorum(&[1, 2]);
    cluster.state().ensemble.ahead = [102].into();
    cluster.run(3).await;
    let message = cluster.assert_degraded("QuorumLost");
    assert!(message.contains("observer demo-observer-1 has newer"), "{message}");
    assert!(message.contains(":demo-0,demo-1,demo-observer-1:"), "{message}");
    cluster.state().unreachable = [102].into();
    cluster.run(3).await;
    let message = cluster.assert_degraded("QuorumLost");
    assert!(message.contains("demo-observer-1 does not answer"), "{message}");
    assert!(message.contains(":demo-0,demo-1,demo-observer-1:"), "{message}");
}

#[tokio::test]
async fn members_that_only_a_forged_report_names_get_no_pods() {
    for voters in [15, 255] {
        let cluster = TestCluster::ready(size(3, 0)).await;
        let lines =
            (1..=voters).map(|id| format!("server.{id}=forged-{id}:2888:3888:participant\n"));
        cluster.state().ensemble.forged_config =
            Some(lines.collect::<String>() + "version=fffffffff");
        cluster.run(3).await;
        assert_eq!(cluster.object(STATEFUL_SET)["spec"]["replicas"], 3, "{voters}");
    }
}

/// An ensemble without volumes whose three voters have new pods.
async fn without_data(mut spec: serde_json::Value) -> TestCluster {
    spec["storage"] = json!({"type": "Ephemeral"});
    let cluster = TestCluster::ready(spec).await;
    cluster.state().lose_quorum(&[1, 2, 3]);
    cluster
}

#[tokio::test]
async fn an_ensemble_without_volumes_starts_empty_once_all_members_answer_without_data() {
    let mut cluster = without_data(size(3, 0)).await;
    cluster.state().unreachable = [3].into();
    cluster.run(5).await;
    assert_eq!(cluster.empty_disk_voters(), "false");
    assert!(!cluster.assert_degraded("QuorumLost").contains("volume"));

    cluster.state().unreachable.clear();
    cluster.settle_ready().await;
    assert_eq!(cluster.empty_disk_voters(), "false");
    assert!(cluster.warning("StartedEmpty").is_some());
}

#[tokio::test]
async fn an_ensemble_without_volumes_does_not_start_empty_while_an_observer_or_an_archive_has_data()
{
    let archived = json!({"replicas": 3, "backup": {"destination": {"url": "s3://bucket/demo"}}});
    for (spec, advice) in [(size(3, 1), "all other pods"), (archived, "IfPresent")] {
        let cluster = without_data(spec).await;
        cluster.run(5).await;
        assert_eq!(cluster.empty_disk_voters(), "false");
        assert!(cluster.assert_degraded("QuorumLost").contains(advice));
    }
}

#[tokio::test]
async fn an_archived_ensemble_without_volumes_keeps_its_credentials_for_a_rebuild() {
    let cluster =
        without_data(json!({"replicas": 3, "backup": {"destination": {"url": "s3://a/b"}}})).await;
    let metadata = &cluster.object(&path("secrets", "demo-superuser"))["metadata"];
    assert!(metadata.is_object() && metadata["ownerReferences"].is_null(), "{metadata}");
}
