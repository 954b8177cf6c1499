//! What the status says about the members' disks.

use crate::reconcile::test_cluster::{TestCluster, size};
use k8s_openapi::jiff::SignedDuration;
use serde_json::json;

#[tokio::test]
async fn the_undo_range_and_the_forecast_are_written_only_after_large_changes() {
    let mut cluster = TestCluster::ready(size(1, 0)).await;
    let time = |clock: &str| format!("2026-01-01T{clock}:00Z");
    for ([undo, full], expected) in [
        (["02:00", "20:00"], ["02:00", "20:00"]),
        (["02:30", "17:00"], ["02:00", "20:00"]),
        (["03:30", "17:00"], ["03:30", "17:00"]),
        (["03:30", "06:00"], ["03:30", "06:00"]),
    ] {
        let disk = json!({"undoFrom": {"zxid": "0x1", "time": time(undo)}, "fullAt": time(full)});
        cluster.state().disks.insert(1, disk);
        cluster.replace_operator();
        cluster.run(1).await;
        let status = json!(cluster.status());
        assert_eq!(json!([status["undoFrom"], status["diskFullAt"]]), json!(expected.map(time)));
    }
    assert!(cluster.warnings()[0].contains("demo-0 will run out within a day"));
    cluster.assert_ready();
}

#[tokio::test]
async fn refused_writes_a_low_disk_and_unrepaired_damage_need_a_person() {
    let mut cluster = TestCluster::ready(size(1, 0)).await;
    let damage = |repaired| json!({"lastDamage": {"problem": "checksum", "repaired": repaired}});
    for (disk, reason) in [
        (json!({"low": true, "refusingWrites": true}), "WritesRefused"),
        (json!({"low": true}), "DiskLow"),
        (damage(false), "FileDamaged"),
    ] {
        cluster.state().disks.insert(1, disk);
        cluster.run(1).await;
        assert!(cluster.assert_degraded(reason).contains("demo-0"));
        cluster.state().disks.insert(1, damage(true));
        cluster.settle_ready().await;
    }
}

#[tokio::test]
async fn a_restart_waits_if_the_others_lack_the_disk_space_to_accept_writes() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    cluster.state().disks.insert(2, json!({"low": true}));
    cluster.set("config", json!({"snapCount": 9}));
    cluster.run(20).await;
    // Its own restart may be what gives it a larger volume.
    cluster.assert_restarts(1);
    assert!(cluster.restarts()[0].contains("demo-1"), "{:?}", cluster.restarts());
    assert_eq!(cluster.blocked_by(), ["OthersAreQuorum"]);

    // Writes are refused anyway.
    let mut refusing = cluster.fork();
    refusing.state().disks.extend([1, 3].map(|id| (id, json!({"low": true}))));
    refusing.settle().await;
    refusing.assert_restarts(3);

    let mut without_memory = cluster.fork();
    let refusal = json!({"refusingWrites": true});
    without_memory.state().memories.extend([1, 2, 3].map(|id| (id, refusal.clone())));
    without_memory.settle().await;
    without_memory.assert_restarts(3);

    cluster.state().disks.clear();
    cluster.settle_ready().await;
    cluster.assert_restarts(3);
}

#[tokio::test]
async fn a_new_cluster_has_its_undo_range_when_it_is_ready_and_does_not_write_it_again() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    assert!(cluster.status().undo_from.is_some());
    cluster.state().now += SignedDuration::from_hours(5);
    cluster.replace_operator();
    assert_eq!(cluster.settle().await, 0);
}

#[tokio::test]
async fn an_undo_range_that_is_reported_late_is_written_at_the_next_check() {
    let mut cluster = TestCluster::new(size(1, 0));
    cluster.state().disks.insert(1, json!(null));
    cluster.settle_ready().await;
    cluster.state().disks.clear();
    assert_eq!(cluster.settle().await, 1);
    assert!(cluster.status().undo_from.is_some());
}

#[tokio::test]
async fn a_problem_that_returns_on_another_member_gets_an_event_that_names_it() {
    let mut cluster = TestCluster::ready(size(3, 0)).await;
    for id in [1, 2] {
        cluster.state().ensemble.damaged_disks = [id].into();
        cluster.touch();
        cluster.run(1).await;
        cluster.assert_degraded("MemberFault");
        cluster.state().ensemble.damaged_disks.clear();
        cluster.settle_ready().await;
    }
    let events = cluster.events("MemberFault");
    let pods: Vec<_> = events.iter().filter_map(|event| event.get(..6)).collect();
    assert_eq!(pods, ["demo-0", "demo-1"]);
}

#[tokio::test]
async fn a_shortened_undo_is_a_warning() {
    let cluster = TestCluster::ready(size(1, 0)).await;
    cluster.state().disks.insert(1, json!({"undoShortened": true}));
    cluster.run(1).await;
    assert!(cluster.warning("UndoShortened").is_some());
    cluster.assert_ready();
}
