//! Membership changes: more and fewer members, and new addresses.

use crate::reconcile::fake_api::{CREATED, claim_path, path, pod_path};
use crate::reconcile::test_cluster::{TestCluster, size};
use serde_json::json;

#[tokio::test]
async fn a_new_member_gets_its_vote_only_once_it_is_in_sync_and_one_at_a_time() {
    let mut cluster = TestCluster::ready(size(1, 0)).await;
    for (voters, observers) in [(3, 0), (5, 0), (3, 1), (4, 2), (1, 0)] {
        cluster.set_spec(size(voters, observers));
        cluster.settle_ready().await;
        let members = cluster.state().ensemble.roles.len();
        assert_eq!(i32::try_from(members), Ok(voters + observers));
        assert_eq!(cluster.pod_count(), members as u64);
    }
    let history = cluster.state().ensemble.history.clone();
    for step in history.windows(2) {
        let changes = (1..=109).filter(|id| step[0].get(id) != step[1].get(id));
        assert_eq!(changes.count(), 1, "{step:?}");
    }
    cluster.assert_restarts(0);
}

#[tokio::test]
async fn shrinking_removes_the_member_before_its_pod_and_keeps_its_volume_if_the_policy_says_so() {
    for (retention, keeps_volume) in [("Retain", true), ("Delete", false)] {
        let spec = json!({"replicas": 5, "storage": {"retention": {"whenScaled": retention, "whenDeleted": retention}}});
        let mut cluster = TestCluster::ready(spec).await;
        cluster.set("replicas", json!(3));
        // The fake ensemble panics if a new membership has no quorum.
        for _ in 0..30 {
            cluster.run(1).await;
            let (pods, members) = (cluster.pod_count(), cluster.state().ensemble.roles.len());
            assert!(pods >= members as u64, "{pods} pods for {members} members");
        }
        cluster.settle_ready().await;
        assert_eq!(cluster.pod_count(), 3);
        // The leader hands over before it loses its vote.
        assert_eq!(cluster.state().ensemble.handed_over, [5]);
        assert_eq!(cluster.object(&claim_path(4)).is_object(), keeps_volume, "{retention}");
    }
}

#[tokio::test]
async fn a_new_cluster_domain_is_used_for_members_and_clients_only_once_dns_resolves_its_names() {
    let mut cluster = TestCluster::new(size(3, 0));
    cluster.state().dns_domain = "svc.cluster.local".to_owned();
    cluster.settle_ready().await;
    let published = |cluster: &TestCluster| {
        [
            cluster.object(&path("configmaps", "demo"))["data"].to_string(),
            cluster.object(&path("secrets", "demo-binding"))["data"].to_string(),
            cluster.status().client_endpoint.expect("an address"),
            cluster.config_file("zoo.cfg"),
        ]
    };
    let before = published(&cluster);
    cluster.settings.cluster_domain = "new.example".to_owned();
    cluster.replace_operator();
    cluster.settle().await;
    cluster.assert_degraded("WrongClusterDomain");
    assert_eq!(published(&cluster), before);
    // Without any member to query, the operator does not know whether the names resolve.
    cluster.state().unreachable = [1, 2, 3].into();
    cluster.run(3).await;
    assert_eq!(published(&cluster), before);
    cluster.state().unreachable.clear();
    assert_eq!(cluster.state().ensemble.version, 0);
    // New members join with names in the old domain.
    cluster.set_spec(size(5, 0));
    cluster.settle().await;
    let assert_hosts_in = |cluster: &TestCluster, domain: &str| {
        let hosts = cluster.state().ensemble.hosts.clone();
        assert_eq!(hosts.len(), 5);
        assert!(hosts.values().all(|host| host.ends_with(domain)), "{hosts:?}");
    };
    assert_hosts_in(&cluster, ".default.svc.cluster.local");
    assert_eq!(cluster.state().ensemble.version, 2);
    cluster.state().dns_domain = "svc.new.example".to_owned();
    cluster.settle_ready().await;
    assert_hosts_in(&cluster, ".default.svc.new.example");
    let [discovery, _, endpoint, _] = published(&cluster);
    assert!(!discovery.contains("cluster.local"), "{discovery}");
    assert_eq!(endpoint, "demo-client.default.svc.new.example:2181");
    // Each address changes once, and the leader hands over before its own changes.
    assert_eq!(cluster.state().ensemble.version, 2 + 5);
    assert_eq!(cluster.state().ensemble.handed_over, [5]);
    cluster.assert_restarts(0);
}

#[tokio::test]
async fn a_change_that_would_lose_the_quorum_is_refused_and_reported() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    cluster.state().objects.remove(&pod_path(0));
    cluster.state().failing_pods = [0].into();
    cluster.tick();
    cluster.set_spec(size(1, 0));
    cluster.run(30).await;
    let blocked = cluster.blocked_by();
    assert!(blocked.iter().any(|by| by == "NewVotersAreQuorum"), "{blocked:?}");
    // Of the two remaining voters, only one would be in sync.
    assert_eq!(cluster.state().ensemble.roles.len(), 3);
    assert!(cluster.is_true("QuorumAvailable"));
}

#[tokio::test]
async fn a_member_that_is_added_again_waits_until_its_old_volume_is_deleted() {
    let spec = json!({"replicas": 3, "storage": {"retention": {"whenScaled": "Retain", "whenDeleted": "Retain"}}});
    let mut cluster = TestCluster::ready(spec).await;
    let mut claim = cluster.object(&claim_path(0));
    claim["metadata"]["name"] = json!("data-demo-3");
    claim["metadata"]["deletionTimestamp"] = json!(CREATED);
    cluster.state().insert(&claim_path(3), claim);
    cluster.set("replicas", json!(4));
    cluster.run(10).await;
    assert_eq!(cluster.pod_count(), 3);
    assert_eq!(cluster.blocked_by()[0], "VolumeIsSettled");
    cluster.state().objects.remove(&claim_path(3));
    cluster.settle().await;
    assert_eq!(cluster.pod_count(), 4);
}

#[tokio::test]
async fn even_sizes_are_warned_about() {
    let cluster = TestCluster::ready(size(4, 0)).await;
    let warnings = cluster.warnings();
    assert!(warnings[0].contains("tolerate the loss of 1, just like 3"), "{warnings:?}");
}

#[tokio::test]
async fn a_removed_member_whose_pod_cannot_run_does_not_block_a_rollout() {
    let mut cluster = TestCluster::ready(size(5, 0)).await;
    cluster.state().objects.remove(&pod_path(3));
    cluster.state().failing_pods = [3].into();
    cluster.tick();
    cluster.set_spec(json!({"replicas": 3, "config": {"tickTime": 3000}}));
    cluster.settle_ready().await;
    assert_eq!(cluster.pod_count(), 3);
}

#[tokio::test]
async fn a_removed_member_keeps_its_name_but_no_load_balancer_until_somebody_deletes_its_service() {
    let members = json!({"type": "LoadBalancer", "loadBalancerSourceRanges": ["10.0.0.0/8"], "annotations": {"lb": "x"}});
    let mut cluster =
        TestCluster::ready(json!({"replicas": 4, "services": {"members": members}})).await;
    cluster.set("replicas", json!(3));
    cluster.settle_ready().await;
    let service = cluster.object(&path("services", "demo-3"));
    assert!(
        service["spec"]["type"] == "ClusterIP"
            && service["metadata"]["annotations"]["lb"].is_null()
    );
    assert!(!cluster.secret("demo-binding", "connectString").contains("demo-3"));
    assert!(!cluster.state().ensemble.lists_client_ports);

    cluster.state().remove_objects(&path("services", "demo-3"));
    cluster.touch();
    cluster.settle_ready().await;
    assert!(cluster.object(&path("services", "demo-3")).is_null());
}
