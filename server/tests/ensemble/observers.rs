//! Observers that learn from followers. The interoperability tests cover observers beside Java's
//! servers.

use crate::ensemble::clients::{connect, create, has_node};
use crate::ensemble::{ENSEMBLE_OF_ONE, configure, use_own_addresses};
use harness::{Ensemble, PATIENCE, free_ports, wait_until};

/// Starts members that all have the same `observerMasterPort`, at addresses of their own.
fn start_with_observer_masters(layout: &str) -> Ensemble {
    let port = free_ports(1)[0];
    let config = format!("{ENSEMBLE_OF_ONE}observerMasterPort={port}\n");
    let mut ensemble = configure(layout, &config);
    use_own_addresses(&ensemble);
    ensemble.start_all().unwrap();
    ensemble
}

#[tokio::test(flavor = "multi_thread")]
async fn an_observer_learns_from_the_leader_if_there_are_no_followers() {
    let ensemble = start_with_observer_masters("Ss");
    let observer = &ensemble.members[1];
    assert_eq!(observer.mode().as_deref(), Some("observer"));
    let client = connect(observer.client).await;
    create(&client, "/through-the-observer", b"").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn observers_learn_from_followers_and_switch_to_another_when_theirs_dies() {
    let mut ensemble = start_with_observer_masters("SSSss");
    let leader = ensemble.leader().unwrap();
    let client = connect(ensemble.members[4].client).await;
    create(&client, "/first", b"").await;
    let followers = ensemble.followers();
    for (killed, remaining) in [(followers[0], followers[1]), (followers[1], followers[0])] {
        ensemble.members[killed].kill();
        let observers_at = |index: usize| ensemble.members[index].metric("zk_synced_observers");
        wait_until("the observers to switch", PATIENCE, || {
            observers_at(remaining) == Ok(2) && observers_at(leader) == Ok(0)
        })
        .unwrap();
        ensemble.wait_until_all_serve().unwrap();
        let path = format!("/with-{remaining}");
        let client = connect(ensemble.members[3].client).await;
        create(&client, &path, b"").await;
        assert!(has_node(&ensemble.members[4], &path).await);
        ensemble.start_all().unwrap();
    }
}
