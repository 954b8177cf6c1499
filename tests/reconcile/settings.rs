//! Changes that running members apply, and what members report about their memory.

use crate::reconcile::fake_api::pod_path;
use crate::reconcile::test_cluster::{TestCluster, size};
use k8s_openapi::jiff::SignedDuration;
use serde_json::{Value, json};

#[tokio::test]
async fn a_live_setting_restarts_no_member_and_the_cluster_is_ready_once_all_have_applied_it() {
    let mut cluster = TestCluster::ready(size(3, 1)).await;
    cluster.state().old_config_maps = [2].into();
    cluster.set("config", json!({"maxClientCnxns": 500, "audit.enable": false}));
    cluster.set("logLevel", json!("Debug"));
    cluster.run(5).await;
    let ready = cluster.condition("Ready");
    assert_eq!([ready.status, ready.reason], ["False", "ApplyingSettings"]);
    assert!(ready.message.contains("waiting for demo-1 to apply"), "{}", ready.message);
    let paused = cluster.fork();
    paused.set("paused", json!(true));
    paused.run(2).await;
    assert!(!paused.is_true("Ready"));
    cluster.state().old_config_maps.clear();
    cluster.settle_ready().await;
    for line in ["maxClientCnxns=500", "audit.enable=false", "logLevel=debug"] {
        assert!(cluster.config_file("zoo.cfg").lines().any(|other| other == line), "{line}");
    }
    cluster.set("config", json!({"maxClientCnxns": "invalid"}));
    cluster.run(3).await;
    cluster.assert_degraded("SettingsRejected");
    cluster.set("config", Value::Null);
    cluster.settle_ready().await;
    cluster.assert_restarts(0);
}

#[tokio::test]
async fn low_memory_is_a_warning_and_refused_writes_degrade_the_cluster() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    cluster.state().memories.insert(1, json!({"low": true}));
    cluster.touch();
    cluster.run(1).await;
    cluster.assert_ready();
    assert!(cluster.warning("MemoryLow").unwrap().contains("on demo-0:"));
    cluster.state().memories.insert(3, json!({"refusingWrites": true}));
    cluster.run(1).await;
    assert!(
        cluster.assert_degraded("WritesRefused").contains("memory is near its limit on demo-0")
    );
}

fn record_kill(cluster: &TestCluster, index: u64, edit: impl FnOnce(&mut Value)) {
    let now = cluster.state().now.to_string();
    cluster.edit_object(&pod_path(index), |pod| {
        let server = &mut pod["status"]["containerStatuses"][0];
        server["lastState"] =
            json!({"terminated": {"exitCode": 137, "reason": "OOMKilled", "finishedAt": now}});
        edit(server);
    });
    cluster.touch();
}

#[tokio::test]
async fn a_killed_server_that_serves_again_is_a_warning_for_an_hour() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    record_kill(&cluster, 1, |_| {});
    cluster.settle_ready().await;
    let warning = cluster.warning("MemberFailed").unwrap();
    assert!(warning.contains("demo-1") && warning.contains("OOMKilled"), "{warning}");
    cluster.state().now += SignedDuration::from_mins(61);
    cluster.touch();
    cluster.settle_ready().await;
    assert_eq!(cluster.status().warnings, None);
}

#[tokio::test]
async fn a_lost_quorum_is_reported_with_kubernetes_reason_for_each_missing_voter() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    cluster.state().lose_quorum(&[]);
    record_kill(&cluster, 0, |server| {
        server["state"] = json!({"waiting": {"reason": "CrashLoopBackOff"}})
    });
    record_kill(&cluster, 1, |server| server["state"] = server["lastState"].take());
    cluster.reconcile().await.unwrap();
    for message in
        [cluster.assert_degraded("QuorumLost"), cluster.condition("QuorumAvailable").message]
    {
        assert_eq!(message.matches("OOMKilled").count(), 2, "{message}");
        assert!(!message.contains("connection refused"), "{message}");
    }
}

#[tokio::test]
async fn a_setting_that_the_data_needs_is_a_warning() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    cluster.state().missing_settings.push("enforceQuota=true".into());
    cluster.touch();
    cluster.run(1).await;
    cluster.assert_ready();
    assert!(cluster.warning("SettingMissing").unwrap().contains("needs enforceQuota=true"));
}

#[tokio::test]
async fn a_key_that_the_members_do_not_know_causes_one_warning() {
    let cluster = TestCluster::ready(json!({"replicas": 3, "config": {"maxClientCnxn": 9}})).await;
    assert_eq!(cluster.events("SettingUnknown"), ["in spec.config, maxClientCnxn is unknown"]);
}

#[tokio::test]
async fn a_new_ensemble_without_a_memory_limit_refuses_writes_before_its_node_is_full() {
    let server = json!({"name": "zookeeper", "resources": {"limits": {"memory": "8Gi"}}});
    for (pod, expected) in [
        (json!({}), Some(1_u64 << 30)),
        (json!({"resources": {"requests": {"memory": "4Gi"}}}), Some(4 << 30)),
        (json!({"resources": {"limits": {"memory": "4Gi"}}}), None),
        (json!({"overrides": {"spec": {"containers": [server]}}}), None),
    ] {
        let cluster = TestCluster::ready(json!({"replicas": 3, "pod": pod})).await;
        let config = cluster.config_file("zoo.cfg");
        let number = |key| config.lines().find_map(|line| line.strip_prefix(key)?.parse().ok());
        assert_eq!(number("memoryLimitBytes="), expected, "{pod}");
        assert_eq!(number("commitLogMaxBytes="), expected.map(|bytes| bytes / 8), "{pod}");
    }
}
