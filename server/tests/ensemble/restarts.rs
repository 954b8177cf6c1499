//! The history on each member's disk after restarts and changes of the leader.

use crate::ensemble::clients::{connect, create, has_node, start_writer};
use crate::ensemble::old_files::wait_for_disk;
use crate::ensemble::start;
use harness::Ensemble;
use harness::http::{SUPER_DIGEST, SUPERUSER};
use zk_storage::timeline::{DataDir, Source};

const CONFIG: &str = "preAllocSize=64\nsyncLimit=120\nadmin.rateLimiterIntervalInMS=0\n";

/// Returns once all members have the node.
async fn write(ensemble: &Ensemble, path: &str) {
    create(&connect(ensemble.connect_string()).await, path, b"").await;
    for member in &ensemble.members {
        assert!(has_node(member, path).await);
    }
}

/// Stops the members, and counts the gaps in the history of each.
fn count_gaps(ensemble: &mut Ensemble) -> Vec<usize> {
    let count = |member: &mut harness::Server| {
        member.kill();
        let dir = member.dir.join("data/version-2");
        DataDir::new(dir.clone(), dir, None).ranges().unwrap().len() - 1
    };
    ensemble.members.iter_mut().map(count).collect()
}

/// Each member misses more than the leader has in memory, and much more than the tree's size.
async fn restart_each_under_load(config: &str) -> Ensemble {
    let mut ensemble = start("SSS", &format!("{CONFIG}snapCount=1000\n{config}"));
    write(&ensemble, "/busy").await;
    let writer = start_writer(&ensemble);
    let leader = ensemble.leader().unwrap();
    for index in [1, 2, 0].map(|offset| (leader + offset) % 3) {
        ensemble.members[index].stop().unwrap();
        let client = connect(ensemble.members[ensemble.leader().unwrap()].client).await;
        let writes = (0..600).map(|_| client.set_data("/busy", &[7; 1000], None));
        futures::future::try_join_all(writes).await.unwrap();
        ensemble.start_all().unwrap();
    }
    writer.stop_and_check(&ensemble).unwrap();
    ensemble
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rolling_restart_under_load_leaves_the_history_of_each_member_whole() {
    let mut ensemble = restart_each_under_load("").await;
    let undo_from =
        |member| wait_for_disk(member, |disk| disk["undoFrom"].is_object())["undoFrom"].take();
    let reported = Vec::from_iter(ensemble.members.iter().map(undo_from));
    assert_eq!(count_gaps(&mut ensemble), [0; 3]);
    assert!(reported.iter().all(|from| from["zxid"] == "0x0"), "{reported:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_explicit_size_factor_sends_snapshots_and_the_history_before_them_stays() {
    let mut ensemble = restart_each_under_load("snapshotSizeFactor=0.33\n").await;
    assert!(!count_gaps(&mut ensemble).contains(&0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_right_after_a_change_of_the_leader_is_no_gap() {
    for digests in [true, false] {
        let mut ensemble =
            start("SSS", &format!("{CONFIG}{SUPER_DIGEST}digest.enabled={digests}\n"));
        write(&ensemble, "/before").await;
        for _ in 0..3 {
            let leader = ensemble.leader().unwrap();
            ensemble.members[leader].stop().unwrap();
            ensemble.leader().unwrap();
            ensemble.start_all().unwrap();
            for member in &ensemble.members {
                let request = member.admin_request("GET", "/commands/snapshot?streaming=false");
                request.authorization(SUPERUSER).fetch().unwrap();
            }
        }
        write(&ensemble, "/after").await;
        assert_eq!(count_gaps(&mut ensemble), [0; 3], "digest.enabled={digests}");
    }
}
