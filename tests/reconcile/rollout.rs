//! Restarts of members: changed pod templates, requested restarts, and pauses.

use crate::reconcile::fake_api::{CREATED, STATEFUL_SET, pod_path};
use crate::reconcile::test_cluster::{TestCluster, size};
use k8s_openapi::jiff::SignedDuration;
use serde_json::{Value, json};

fn image(tag: &str) -> Value {
    json!(format!("ensemble.dev/zabra:{tag}"))
}

#[tokio::test]
async fn a_changed_configuration_restarts_followers_first_and_the_leader_last() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    cluster.set("config", json!({"snapCount": 5000}));
    cluster.settle_ready().await;
    let restarts = cluster.restarts();
    // Server 3 has handed over leadership before its restart.
    for (restart, start) in restarts.iter().zip([
        "demo-1 (server 2, follower) restarts because a setting changed that needs a restart",
        "demo-0 (server 1, follower)",
        "demo-2 (server 3, follower)",
    ]) {
        assert!(restart.starts_with(start), "{restarts:?}");
    }
    cluster.assert_restarts(3);
    assert_eq!(cluster.state().ensemble.handed_over, [3]);
}

#[tokio::test]
async fn a_restart_that_waits_for_a_follower_does_not_read_like_a_lost_quorum() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    cluster.set("config", json!({"snapCount": 5000}));
    while cluster.restarts().is_empty() {
        cluster.run(1).await;
    }
    cluster.state().ensemble.lagging = [2].into();
    cluster.run(3).await;
    cluster.assert_restarts(1);
    let message = cluster.condition("Progressing").message;
    for part in [
        "2 of 3 members still have to restart",
        "needs a restart because a setting changed",
        "The next restart has to wait: ",
        "without demo-0, only 1 of 3 voters would be in sync with the leader",
    ] {
        assert!(message.contains(part), "{message}");
    }
}

#[tokio::test]
async fn a_roll_stops_at_a_member_that_does_not_serve_again_and_reports_it() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    cluster.set("image", json!("crashes"));
    cluster.run(20).await;
    cluster.assert_restarts(1);
    cluster.assert_degraded("MemberCannotRun");
    assert!(cluster.is_true("QuorumAvailable"));
    let blocked = cluster.blocked_by();
    assert!(blocked.iter().any(|by| by == "RestartedMembersAreBack"), "{blocked:?}");
    // The failed member restarts again, although the others are a bare majority.
    cluster.set_spec(size(3, 0));
    cluster.run(20).await;
    cluster.assert_ready();
}

#[tokio::test]
async fn a_member_that_stops_because_its_pod_is_deleted_does_not_degrade_the_cluster() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    let now = json!(cluster.state().now.to_string());
    cluster.edit_object(&pod_path(0), |pod| {
        pod["metadata"]["deletionTimestamp"] = now.clone();
        pod["status"]["phase"] = json!("Succeeded");
        pod["status"]["conditions"][0]["status"] = json!("False");
        pod["status"]["conditions"][0]["lastTransitionTime"] = now;
        pod["status"]["containerStatuses"][0]["ready"] = json!(false);
    });
    cluster.run(1).await;
    assert!(!cluster.is_true("Ready"));
    let degraded = cluster.condition("Degraded");
    assert_eq!((degraded.status.as_str(), degraded.reason.as_str()), ("False", "AsExpected"));
}

#[tokio::test]
async fn the_quorum_is_available_while_the_member_of_a_deleted_pod_keeps_it() {
    // A follower's pod, and the leader's.
    for ordinal in [1, 2] {
        let cluster = TestCluster::ready(size(3, 0)).await;
        assert_eq!(cluster.status().leader.as_deref(), Some("demo-2"));
        cluster.state().ensemble.lagging = [1].into();
        cluster.edit_object(&pod_path(ordinal), |pod| {
            pod["metadata"]["deletionTimestamp"] = json!(CREATED);
        });
        for is_running in [true, false] {
            cluster.state().ensemble.delays_shutdowns = is_running;
            cluster.run(1).await;
            assert_eq!(cluster.is_true("QuorumAvailable"), is_running, "{ordinal}");
            cluster.assert_restarts(0);
        }
    }
}

#[tokio::test]
async fn while_a_cluster_is_paused_only_status_is_written_and_afterwards_all_changes_are_made() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    let writes = cluster.state().writes.len();
    cluster.set("paused", json!(true));
    cluster.run(5).await;
    assert!(cluster.is_true("Paused"));
    cluster.assert_ready();
    cluster.set("config", json!({"snapCount": 9}));
    cluster.run(5).await;
    let ready = cluster.condition("Ready");
    assert_eq!([ready.status, ready.reason], ["False", "Paused"]);
    cluster.set("replicas", json!(5));
    cluster.set("services", json!({"members": {}}));
    cluster.run(5).await;
    cluster.assert_only_status_written_since(writes);
    cluster.set("paused", json!(false));
    cluster.settle_ready().await;
    assert!(!cluster.is_true("Paused"));
    // The two new members start with the new configuration.
    cluster.assert_restarts(3);
    assert_eq!(cluster.state().ensemble.roles.len(), 5);
}

#[tokio::test]
async fn an_unsupported_version_change_is_refused_until_an_annotation_allows_it() {
    let mut cluster = TestCluster::ready(json!({"replicas": 3, "image": image("0.1.0")})).await;
    cluster.set("image", image("0.3.0"));
    cluster.run(10).await;
    cluster.assert_degraded("UnsupportedVersionChange");
    assert!(!cluster.is_true("Ready"));
    cluster.assert_restarts(0);
    cluster.annotate("allow-version-change", "0.4.0");
    cluster.run(3).await;
    cluster.assert_degraded("UnsupportedVersionChange");
    // Nor does the check depend on a StatefulSet, which is recreated for new volumes.
    cluster.set("storage", json!({"data": {"size": "20Gi"}}));
    cluster.run(10).await;
    cluster.assert_degraded("UnsupportedVersionChange");
    cluster.assert_restarts(0);
    cluster.annotate("allow-version-change", "0.3.0");
    cluster.settle().await;
    cluster.assert_restarts(3);
    let pod = &cluster.object(STATEFUL_SET)["spec"]["template"]["spec"];
    assert_eq!(pod["containers"][0]["image"], image("0.3.0"));
}

#[tokio::test]
async fn an_upgrade_is_taken_back_half_way_or_after_its_end() {
    for upgraded in [1, 3] {
        let mut cluster = TestCluster::ready(json!({"replicas": 3, "image": image("0.1.0")})).await;
        cluster.set("image", image("0.2.0"));
        while cluster.restarts().len() < upgraded {
            cluster.run(1).await;
        }
        cluster.set("image", image("0.1.0"));
        cluster.settle_ready().await;
        cluster.assert_restarts(2 * upgraded);
        assert_eq!(cluster.status().version.as_deref(), Some("3.9.5-0.1.0"));
    }
}

#[tokio::test]
async fn a_stopped_ensemble_may_skip_versions_upwards_only() {
    let mut cluster = TestCluster::ready(json!({"replicas": 3, "image": image("0.3.0")})).await;
    cluster.set_spec(json!({"replicas": 0, "image": image("0.1.0")}));
    cluster.run(10).await;
    assert!(cluster.assert_degraded("UnsupportedVersionChange").contains("restore a backup"));
    cluster.set("image", image("0.7.0"));
    cluster.settle().await;
    cluster.set("replicas", json!(3));
    cluster.settle_ready().await;
    assert_eq!(cluster.status().version.as_deref(), Some("3.9.5-0.7.0"));
    cluster.assert_restarts(0);
}

#[tokio::test]
async fn a_requested_restart_of_one_pod_or_of_all_happens_exactly_once() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    cluster.edit_object(&pod_path(1), |pod| {
        pod["metadata"]["annotations"]["zookeeper.ensemble.dev/restart-pod"] = json!("yes");
    });
    cluster.touch();
    cluster.settle_ready().await;
    cluster.assert_restarts(1);
    let restart = cluster.restarts().remove(0);
    let start = "demo-1 (server 2, follower) restarts because a restart was requested";
    assert!(restart.starts_with(start), "{restart}");
    cluster.set("restartedAt", json!("now"));
    for _ in 0..2 {
        cluster.settle().await;
        cluster.assert_restarts(1 + 3);
        cluster.set("restartedAt", Value::Null);
        cluster.annotate("bootstrap", "true");
    }
}

#[tokio::test]
async fn a_sidecar_that_crashes_in_every_pod_is_reported_and_does_not_block_a_roll() {
    let sidecar = json!({"name": "exporter", "image": "crashes"});
    let mut cluster = TestCluster::new(json!({"replicas": 3, "config": {"snapCount": 5000},
        "pod": {"overrides": {"spec": {"containers": [sidecar]}}}}));
    cluster.run(8).await;
    assert!(cluster.is_true("QuorumAvailable"));
    cluster.assert_degraded("SidecarFailed");
    // The fake API server panics if the deletion of a pod loses the quorum.
    cluster.set("config", json!({"snapCount": 6000}));
    cluster.run(30).await;
    cluster.assert_restarts(3);
    cluster.set("pod", json!({}));
    cluster.settle_ready().await;
}

#[tokio::test]
async fn a_pod_that_a_failed_node_does_not_release_is_reported_with_the_commands_that_delete_it() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    cluster.edit_object(&pod_path(1), |pod| {
        pod["metadata"]["deletionTimestamp"] = json!(CREATED);
        pod["spec"]["nodeName"] = json!("worker-3");
    });
    cluster.set("config", json!({"snapCount": 5000}));
    cluster.run(5).await;
    cluster.assert_restarts(0);
    let message = cluster.assert_degraded("NodeUnresponsive");
    for command in [
        "kubectl taint node worker-3 node.kubernetes.io/out-of-service=nodeshutdown:NoExecute",
        "kubectl delete pod demo-1 --namespace default --force",
    ] {
        assert!(message.contains(command), "{message}");
    }
    cluster.state().objects.remove(&pod_path(1));
    cluster.settle_ready().await;
}

#[tokio::test]
async fn a_pod_that_kubernetes_does_not_create_is_reported_after_five_minutes() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    cluster.state().objects.remove(&pod_path(1));
    cluster.reconcile().await.expect("the pass succeeds");
    assert!(!cluster.is_true("Degraded"));
    cluster.state().now += SignedDuration::from_mins(6);
    cluster.reconcile().await.expect("the pass succeeds");
    let message = cluster.assert_degraded("MemberCannotRun");
    assert!(message.contains("does not create the pod demo-1"), "{message}");
}

#[tokio::test]
async fn a_new_members_pod_is_reported_if_kubernetes_does_not_create_it_within_five_minutes() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    // The first of two new members takes six minutes to synchronise.
    cluster.state().ensemble.lagging = [4].into();
    cluster.set_spec(size(5, 0));
    cluster.run(10).await;
    cluster.state().now += SignedDuration::from_mins(6);
    cluster.state().ensemble.lagging.clear();
    for _ in 0..10 {
        if cluster.pod_count() < 5 {
            cluster.tick();
        }
        cluster.reconcile().await.expect("the pass succeeds");
    }
    assert_eq!(cluster.pod_count(), 5);
    assert!(!cluster.is_true("Degraded"));
    cluster.state().now += SignedDuration::from_mins(6);
    cluster.reconcile().await.expect("the pass succeeds");
    let message = cluster.assert_degraded("MemberCannotRun");
    assert!(message.contains("pod demo-4"), "{message}");
}

#[tokio::test]
async fn a_member_that_does_not_serve_is_reported_although_its_sidecar_is_unready_too() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    cluster.edit_object(&pod_path(1), |pod| {
        pod["status"]["conditions"][0]["status"] = json!("False");
        let containers = pod["status"]["containerStatuses"].as_array_mut();
        let containers = containers.expect("containers");
        containers[0]["ready"] = json!(false);
        let mut sidecar = containers[0].clone();
        sidecar["name"] = json!("exporter");
        containers.push(sidecar);
    });
    cluster.touch();
    cluster.reconcile().await.expect("the pass succeeds");
    assert!(!cluster.is_true("Degraded"));
    cluster.state().now += SignedDuration::from_mins(6);
    cluster.reconcile().await.expect("the pass succeeds");
    let message = cluster.assert_degraded("MemberNotServing");
    assert!(message.starts_with("demo-1 "), "{message}");
}

#[tokio::test]
async fn a_follower_that_lags_for_five_minutes_is_reported() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    cluster.state().ensemble.lagging = [1].into();
    cluster.run(1).await;
    assert!(!cluster.is_true("Degraded"));
    cluster.state().now += SignedDuration::from_mins(6);
    cluster.run(1).await;
    let message = cluster.assert_degraded("MemberNotServing");
    assert!(message.contains("demo-0 stays behind"), "{message}");
}

#[tokio::test]
async fn pods_on_dead_nodes_do_not_serve_although_their_containers_stay_ready() {
    for (dead, condition_reason, seconds, expected, words) in [
        (1, None, 310, "NodeUnresponsive", "its node worker"),
        (2, None, 40, "QuorumLost", "its node worker"),
        (3, None, 40, "QuorumLost", "its node worker"),
        (3, Some("ReadinessGatesNotReady"), 70, "MembersUnreachable", "NetworkPolicies"),
    ] {
        let cluster = TestCluster::ready(size(3, 0)).await;
        let now = cluster.state().now.to_string();
        for id in 1..=dead {
            cluster.state().unreachable.insert(id);
            cluster.edit_object(&pod_path(u64::from(id) - 1), |pod| {
                pod["spec"]["nodeName"] = json!("worker");
                pod["status"]["conditions"] = json!([{"type": "Ready", "status": "False",
                    "reason": condition_reason, "lastTransitionTime": now}]);
            });
        }
        cluster.touch();
        // Without the controllers, because no kubelet updates these pods.
        cluster.reconcile().await.unwrap();
        assert!(!cluster.is_true("Degraded"));
        cluster.state().now += SignedDuration::from_secs(seconds);
        cluster.reconcile().await.unwrap();
        let message = cluster.assert_degraded(expected);
        assert!(message.contains(words), "{message}");
        assert_eq!(cluster.is_true("QuorumAvailable"), expected != "QuorumLost");
    }
}

#[tokio::test]
async fn a_server_that_exceeds_its_memory_limit_is_reported_as_such() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    cluster.edit_object(&pod_path(0), |pod| {
        let server = &mut pod["status"]["containerStatuses"][0];
        server["state"] = json!({"waiting": {"reason": "CrashLoopBackOff"}});
        server["lastState"] =
            json!({"terminated": {"exitCode": 137, "reason": "OOMKilled", "message": "serving"}});
    });
    cluster.run(1).await;
    let message = cluster.assert_degraded("MemberCannotRun");
    assert!(message.contains("memory limit"), "{message}");
}

#[tokio::test]
async fn the_status_repeats_the_output_of_the_server_and_of_no_other_program_or_file() {
    for (field, value, is_repeated) in [
        ("terminationMessagePath", json!("/dev/termination-log"), true),
        ("terminationMessagePath", json!("/secret/password"), false),
        ("command", json!(["cat", "/secret/password"]), false),
        ("args", json!(["$(PASSWORD)"]), false),
    ] {
        let cluster = TestCluster::ready(size(3, 0)).await;
        cluster.edit_object(&pod_path(0), |pod| {
            pod["spec"]["containers"][0][field] = value;
            let server = &mut pod["status"]["containerStatuses"][0];
            server["state"] = json!({"waiting": {"reason": "CrashLoopBackOff"}});
            server["lastState"] = json!({"terminated": {"exitCode": 1, "message": "sesame"}});
        });
        cluster.run(1).await;
        let message = cluster.assert_degraded("MemberCannotRun");
        assert_eq!(message.contains("sesame"), is_repeated, "{field}: {message}");
    }
}

#[tokio::test]
async fn a_crash_loop_is_also_reported_between_its_back_offs() {
    const UNREADY: &str = "2026-01-01T00:00:00Z";
    // A run that started earlier was ready, so its end is no crash loop yet.
    for (started, is_loop) in [(UNREADY, true), ("2025-12-31T00:00:00Z", false)] {
        let killed =
            json!({"terminated": {"exitCode": 137, "reason": "OOMKilled", "startedAt": started}});
        for state in [json!({"running": {}}), killed.clone()] {
            let cluster = TestCluster::ready(size(3, 0)).await;
            cluster.edit_object(&pod_path(0), |pod| {
                pod["status"]["conditions"] = json!([{"type": "Ready", "status": "False",
                    "reason": "ContainersNotReady", "lastTransitionTime": UNREADY}]);
                let server = &mut pod["status"]["containerStatuses"][0];
                server["ready"] = json!(false);
                server["restartCount"] = json!(2);
                server["state"] = state.clone();
                server["lastState"] = killed.clone();
            });
            cluster.touch();
            cluster.reconcile().await.unwrap();
            let message = cluster.condition("Degraded").message;
            assert_eq!(message.contains("memory limit"), is_loop, "{state}: {message}");
        }
    }
}

#[tokio::test]
async fn a_pod_that_stays_unready_with_a_ready_server_is_reported() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    let now = cluster.state().now.to_string();
    cluster.edit_object(&pod_path(0), |pod| {
        pod["status"]["conditions"] = json!([{"type": "Ready", "status": "False",
            "reason": "ReadinessGatesNotReady", "lastTransitionTime": now}]);
    });
    cluster.touch();
    cluster.reconcile().await.unwrap();
    assert!(!cluster.is_true("Degraded"));
    cluster.state().now += SignedDuration::from_mins(6);
    cluster.reconcile().await.unwrap();
    let message = cluster.assert_degraded("MemberNotServing");
    assert!(message.contains("readiness gates"), "{message}");
}

/// An ensemble without volumes, with a change that needs a restart.
async fn changed_without_volumes(voters: i32) -> TestCluster {
    let cluster =
        TestCluster::ready(json!({"replicas": voters, "storage": {"type": "Ephemeral"}})).await;
    cluster.set("config", json!({"snapCount": 5000}));
    cluster.run(10).await;
    cluster
}

#[tokio::test]
async fn too_few_members_without_volumes_restart_only_after_others_have_joined() {
    for voters in [1, 2] {
        let mut cluster = changed_without_volumes(voters).await;
        cluster.assert_restarts(0);
        cluster.assert_degraded("RestartWouldLoseData");
        assert_eq!(cluster.stalled().as_deref(), Some("RestartWouldLoseData"));

        cluster.set("replicas", json!(3));
        cluster.settle_ready().await;
        cluster.assert_restarts(voters as usize);
        for restart in cluster.restarts() {
            assert!(restart.contains("the others are a quorum without it"), "{restart}");
        }
    }
}

#[tokio::test]
async fn deleting_the_only_pod_without_a_volume_completes_a_change() {
    let mut cluster = changed_without_volumes(2).await;
    for (replicas, is_advised) in [(2, false), (1, true)] {
        cluster.set("replicas", json!(replicas));
        cluster.run(15).await;
        let message = cluster.assert_degraded("RestartWouldLoseData");
        assert_eq!(message.contains("delete the pod"), is_advised, "{message}");
    }
    cluster.state().objects.remove(&pod_path(0));
    cluster.settle_ready().await;
    cluster.assert_restarts(0);
}

#[tokio::test]
async fn a_stuck_pod_without_a_volume_is_replaced_only_if_its_server_has_never_run() {
    let changed = changed_without_volumes(1).await;
    for (reason, runs, restarts) in [("ImagePullBackOff", 0, 1), ("CrashLoopBackOff", 3, 0)] {
        let cluster = changed.fork();
        cluster.edit_object(&pod_path(0), |pod| {
            let server = &mut pod["status"]["containerStatuses"][0];
            server["state"] = json!({"waiting": {"reason": reason}});
            (server["ready"], server["restartCount"]) = (json!(false), json!(runs));
            pod["status"]["conditions"][0]["status"] = json!("False");
        });
        cluster.run(1).await;
        cluster.assert_restarts(restarts);
        assert_eq!(cluster.assert_degraded("QuorumLost").contains("delete the pod"), restarts == 0);
    }
}

#[tokio::test]
async fn a_pod_with_damaged_data_and_no_volume_is_not_replaced() {
    let cluster = changed_without_volumes(1).await;
    cluster.state().lose_quorum(&[1]);
    cluster.state().ensemble.damaged_disks.insert(1);
    cluster.run(3).await;
    cluster.assert_restarts(0);
    assert_eq!(cluster.blocked_by(), ["DataSurvives"]);
}

#[tokio::test]
async fn members_count_as_unreachable_by_their_own_silence_and_not_by_anothers_absence() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    cluster.state().ensemble.lagging = [1].into();
    cluster.run(100).await;
    assert!(!cluster.is_true("Ready"));

    let later = cluster.fork();
    later.state().now += SignedDuration::from_mins(6);
    later.run(1).await;
    later.state().unreachable = [1, 2, 3].into();
    later.run(1).await;
    assert_ne!(later.condition("Degraded").reason, "MembersUnreachable");

    cluster.state().unreachable = [1, 2, 3].into();
    cluster.run(30).await;
    assert!(!cluster.is_true("Degraded"), "{:?}", cluster.condition("Degraded"));
    cluster.run(35).await;
    cluster.assert_degraded("MembersUnreachable");
}
