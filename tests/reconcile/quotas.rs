//! What the teams of a shared ensemble store.

use crate::reconcile::shared_users::{PATH, USER, provide_login, reconcile_user, shared_cluster};
use crate::reconcile::test_cluster::TestCluster;
use k8s_openapi::jiff::SignedDuration;
use serde_json::{Value, json};
use zabra_operator::plan::shared_nodes::Znode;

/// Gives the user, whose quota is 100 nodes, this many. Returns its status afterwards.
async fn store(cluster: &mut TestCluster, nodes: usize) -> Value {
    {
        let znodes = &mut cluster.state().znodes;
        znodes.retain(|path, _| !path.starts_with(&format!("{PATH}/")));
        znodes.extend((1..nodes).map(|n| (format!("{PATH}/{n}"), Znode::default())));
    }
    cluster.settle_ready().await;
    assert_eq!(reconcile_user(cluster).await.0, "LoginAvailable");
    cluster.object(USER)["status"].clone()
}

#[tokio::test]
async fn a_user_near_its_quota_is_reported_once_to_its_team_and_to_the_owner() {
    let mut cluster = shared_cluster().await;
    provide_login(&mut cluster).await;
    let first = cluster.object(USER)["status"].clone();
    assert_eq!(first["usage"]["nodes"], 1);
    assert_eq!(store(&mut cluster, 89).await, first, "new figures alone wait");
    cluster.state().now += SignedDuration::from_mins(10);
    assert_eq!(store(&mut cluster, 89).await["usage"]["quotaPercent"], 89);
    assert_eq!(cluster.warning("UsersNearQuota"), None);

    for nodes in [100, 76, 95] {
        let degraded = &store(&mut cluster, nodes).await["conditions"][1];
        assert_eq!(
            json!([degraded["type"], degraded["reason"]]),
            json!(["Degraded", "QuotaAlmostUsed"])
        );
        assert!(degraded["message"].as_str().expect("a message").contains("100 of 100 nodes"));
        assert!(cluster.warning("UsersNearQuota").expect("a warning").ends_with(": team-a.orders"));
    }
    assert_eq!(
        ["QuotaAlmostUsed", "UsersNearQuota"].map(|reason| cluster.events(reason).len()),
        [1, 1]
    );
    let line =
        r#"user_quota_used_percent{namespace="default",name="demo",user="team-a.orders"} 95"#;
    assert!(cluster.metrics().await.contains(line));

    cluster.state().now += SignedDuration::from_mins(10);
    assert_eq!(store(&mut cluster, 74).await["conditions"][1], Value::Null);
    assert_eq!(cluster.warning("UsersNearQuota"), None);
}

#[tokio::test]
async fn the_data_of_a_removed_team_is_reported_until_it_is_deleted() {
    for others in [json!([]), json!(["team-b"])] {
        let mut cluster = shared_cluster().await;
        provide_login(&mut cluster).await;
        store(&mut cluster, 100).await;
        assert_eq!(cluster.warning("FormerTeamsHaveData"), None);

        cluster.set("auth", json!({"userNamespaces": others}));
        cluster.settle_ready().await;
        cluster.run(3).await;
        let warning = cluster.warning("FormerTeamsHaveData").expect("a warning");
        assert!(warning.contains("/namespaces/team-a (100 nodes, "), "{warning}");
        assert_eq!(cluster.warning("UsersNearQuota"), None);

        cluster.state().znodes.retain(|path, _| !path.starts_with(PATH));
        cluster.settle_ready().await;
        assert_eq!(cluster.warning("FormerTeamsHaveData"), None);
    }
}
