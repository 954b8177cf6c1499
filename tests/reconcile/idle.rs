//! The cost of a cluster that needs no change.

use crate::reconcile::test_cluster::{TestCluster, size};

#[tokio::test]
async fn a_check_of_an_idle_cluster_reads_one_secret_and_writes_nothing() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    let usage = |cluster: &TestCluster| {
        let state = cluster.state();
        (state.reads, state.writes.len(), state.member_queries)
    };
    let (reads, writes, queries) = usage(&cluster);
    cluster.run(5).await;
    // Only the leader is queried, which reports on its followers.
    assert_eq!(usage(&cluster), (reads + 5, writes, queries + 5));
    // The leader reports a follower that is out of sync.
    cluster.state().ensemble.lagging = [1].into();
    cluster.run(1).await;
    assert!(!cluster.is_true("Ready"));
    cluster.state().ensemble.lagging.clear();
    cluster.settle().await;
    let reads = cluster.state().reads;
    // A member reports another leader.
    cluster.state().ensemble.leader = Some(1);
    cluster.run(1).await;
    assert!(cluster.state().reads > reads + 1);
    assert_eq!(cluster.status().leader.as_deref(), Some("demo-0"));
}

#[tokio::test]
async fn the_operators_own_write_of_the_status_does_not_make_it_read_all_objects_again() {
    let cluster = TestCluster::ready(size(3, 0)).await;
    let reads = || cluster.state().reads;
    let version = || cluster.resource().metadata.resource_version;
    // The operator reads all objects and writes only the observed generation.
    cluster.touch();
    let (reads_before, version_before) = (reads(), version());
    cluster.run(1).await;
    assert_ne!(version(), version_before);
    let reads_after = reads();
    assert!(reads_after > reads_before + 1);
    cluster.run(2).await;
    assert_eq!(reads(), reads_after + 2);
    // A person's change is not mistaken for the operator's write.
    cluster.annotate("test", "yes");
    cluster.run(1).await;
    assert!(reads() > reads_after + 3);
}

#[tokio::test]
async fn pruned_secrets_are_noticed_at_the_next_check_and_a_single_one_within_four() {
    for (removed, checks) in [("/secrets/", 1), ("/secrets/demo-authorities", 4)] {
        let cluster = TestCluster::ready(size(3, 0)).await;
        cluster.state().remove_objects(removed);
        cluster.run(checks).await;
        assert!(cluster.warning("CredentialsReplaced").is_some(), "{removed}");
    }
}
