//! Observers that learn from followers (`observerMasterPort`), from either program.

use super::Case;
use crate::load::LongSession;
use crate::sessions;
use crate::tree::assert_equal_trees;
use crate::workload::write_through;
use harness::{Context, Ensemble, Outcome, PATIENCE, WriteKind, Writers, free_ports, wait_until};
use std::fs;
use std::ops::Range;
use std::time::Duration;

/// Indexes in both layouts. The first two servers follow.
const LEADER: usize = 2;
const OBSERVERS: Range<usize> = 3..5;

pub(super) fn cases() -> Vec<Case> {
    ["JSSsj", "SJJsj"]
        .map(|layout| {
            let name = format!("observers of followers in {layout}");
            Case::new(name, layout, test)
        })
        .into()
}

/// Gives each server an address of its own, since all have the same port for observers.
pub(super) fn configure(ensemble: &Ensemble) -> Outcome {
    let port = free_ports(1)[0];
    for server in &ensemble.members {
        let path = server.dir.join("zoo.cfg");
        let mut text = fs::read_to_string(&path).context(server)?;
        for id in 1..=ensemble.members.len() {
            let key = format!("server.{id}=127.0.0.");
            text = text.replace(&format!("{key}1:"), &format!("{key}{id}:"));
        }
        text += &format!("observerMasterPort={port}\n");
        fs::write(&path, text).context(server)?;
    }
    Ok(())
}

async fn test(ensemble: &mut Ensemble) -> Outcome<String> {
    configure(ensemble)?;
    ensemble.start_led_by_the_last_voter()?;
    let observers = ensemble.members[OBSERVERS].iter();
    let observers = observers.map(|server| server.client).collect();
    let writers = Writers::start(WriteKind::Create, Duration::from_millis(5), &[observers]);
    let sessions = LongSession::open(ensemble, OBSERVERS).await?;
    let mut clients = Vec::new();
    for (follower, other) in [(1, 0), (0, 1)] {
        ensemble.members[other].kill();
        wait_until_observed(ensemble, follower)?;
        // The observers stay with their follower when the other one returns.
        ensemble.members[other].start()?;
        let name = format!("behind-{follower}");
        clients.extend(write_through(ensemble, OBSERVERS, &name).await?);
        ensemble.wait_until_all_serve()?;
    }
    let moves = sessions::move_through_all(ensemble).await?;
    let report = writers.stop()?;
    LongSession::assert_alive(&sessions).await?;
    report.check_all(ensemble)?;
    let nodes = assert_equal_trees(ensemble).await?;
    if ensemble.leader()? != LEADER {
        return Err("the leader changed without a failure".into());
    }
    Ok(format!("{report}; a session moved {moves} times; {nodes} nodes equal"))
}

/// Waits until all observers learn from one follower and none from the leader.
fn wait_until_observed(ensemble: &Ensemble, follower: usize) -> Outcome {
    let server = &ensemble.members[follower];
    wait_until(&format!("{server} to have all observers"), PATIENCE, || {
        let observers = |index: usize| ensemble.members[index].metric("zk_synced_observers").ok();
        observers(follower) == Some(2) && observers(LEADER) == Some(0)
    })?;
    for observer in &ensemble.members[OBSERVERS] {
        observer.wait_for_mode("observer")?;
    }
    let message = if server.is_java() { "ObserverMaster" } else { "listening for observers" };
    if server.log().contains(message) {
        return Ok(());
    }
    Err(format!("{server} did not log `{message}`"))
}
