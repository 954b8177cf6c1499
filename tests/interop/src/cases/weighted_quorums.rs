//! Hierarchical quorums: votes count by groups and weights.

use super::Case;
use crate::load::LongSession;
use crate::tree::assert_equal_trees;
use harness::{Ensemble, Outcome, PATIENCE, Writers, wait_until};
use std::time::Duration;

/// How long a majority that is no quorum must not serve: several times as long as an election.
const OBSERVATION: Duration = Duration::from_secs(1);
/// Leaders that are killed without load until both programs have led.
const IDLE_KILLS_MAX: usize = 6;

/// An ensemble in which a majority is not always a quorum.
#[derive(Clone, Copy)]
struct Quorums {
    config: &'static str,
    /// The server without which there is no quorum.
    required: Option<usize>,
    /// Servers without which the others are a majority but no quorum.
    decisive: &'static [usize],
    /// Leaders that are killed under load.
    kills: usize,
}

/// A quorum is two of three servers, of which one is the first.
const WEIGHTS: Quorums = Quorums {
    config: "group.1=1:2:3\nweight.1=2\nweight.2=1\nweight.3=1\n",
    required: Some(1),
    decisive: &[1],
    kills: 1,
};
/// A quorum has a majority in two of three groups, so two of the servers 2, 3 and 4 are one.
const GROUPS: Quorums = Quorums {
    config: "group.1=1:2\ngroup.2=3\ngroup.3=4:5\n\
             weight.1=1\nweight.2=2\nweight.3=1\nweight.4=1\nweight.5=0\n",
    required: None,
    decisive: &[2, 4],
    kills: 4,
};

pub(super) fn cases() -> Vec<Case> {
    [
        ("weights", "SJS", WEIGHTS),
        ("weights", "JSJ", WEIGHTS),
        ("groups", "SJSJS", GROUPS),
        ("groups", "JSJSJ", GROUPS),
    ]
    .map(|(kind, layout, quorums)| {
        let test = async move |ensemble: &mut Ensemble| test(ensemble, quorums).await;
        let name = format!("quorums by {kind} in {layout}");
        Case::new(name, layout, test).with_config(quorums.config)
    })
    .into()
}

async fn test(ensemble: &mut Ensemble, quorums: Quorums) -> Outcome<String> {
    ensemble.start_all()?;
    // Sessions might expire meanwhile, so they are opened later.
    stop_decisive_servers(ensemble, quorums)?;
    let sessions = LongSession::open(ensemble, 0..ensemble.members.len()).await?;
    // With equal logs the highest id wins, which belongs to the other program than the former
    // leader's. A slow server may still miss an election.
    let mut leaders = vec![ensemble.leader()?];
    while leaders.len() <= IDLE_KILLS_MAX && !both_led(ensemble, &leaders) {
        assert_equal_trees(ensemble).await?;
        wait_until("the comparison's sessions to close", PATIENCE, || {
            let mut servers = ensemble.members.iter();
            servers.all(|server| server.metric("zk_global_sessions") == Ok(sessions.len() as i64))
        })?;
        leaders.push(kill_leader(ensemble, quorums)?);
    }
    let writers = Writers::on(ensemble, 1, Duration::from_millis(5))?;
    for _ in 0..quorums.kills {
        tokio::time::sleep(Duration::from_millis(300)).await;
        leaders.push(kill_leader(ensemble, quorums)?);
    }
    let report = writers.stop()?;
    LongSession::assert_alive(&sessions).await?;
    report.check_all(ensemble)?;
    let nodes = assert_equal_trees(ensemble).await?;
    let ids = leaders.iter().map(|index| index + 1).collect::<Vec<_>>();
    if !both_led(ensemble, &leaders) {
        return Err(format!("servers {ids:?} led, which run the same program"));
    }
    Ok(format!("servers {ids:?} led; {report}; {nodes} nodes equal"))
}

fn both_led(ensemble: &Ensemble, leaders: &[usize]) -> bool {
    let is_java = |index: &usize| ensemble.members[*index].is_java();
    leaders.iter().any(is_java) && !leaders.iter().all(is_java)
}

/// Kills and restarts the leader. Returns the next one.
fn kill_leader(ensemble: &mut Ensemble, quorums: Quorums) -> Outcome<usize> {
    let leader = ensemble.leader()?;
    ensemble.members[leader].kill();
    if quorums.required != Some(ensemble.members[leader].id) {
        ensemble.leader()?;
    }
    ensemble.start_all()?;
    let next = ensemble.leader()?;
    let server = &ensemble.members[next];
    if quorums.config.contains(&format!("weight.{}=0\n", server.id)) {
        return Err(format!("{server} leads and has no weight"));
    }
    Ok(next)
}

/// Checks that a majority without a quorum does not serve.
fn stop_decisive_servers(ensemble: &mut Ensemble, quorums: Quorums) -> Outcome {
    for id in quorums.decisive {
        ensemble.members[id - 1].kill();
    }
    let servers = &ensemble.members;
    let serving = || servers.iter().find(|server| server.mode().is_some());
    wait_until("no server to serve", PATIENCE, || serving().is_none())?;
    std::thread::sleep(OBSERVATION);
    if let Some(server) = serving() {
        return Err(format!("{server} serves without a quorum"));
    }
    ensemble.start_all()
}
