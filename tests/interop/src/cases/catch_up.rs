//! How a server that was down catches up with a leader of the other program: by DIFF, SNAP or TRUNC.

use super::Case;
use crate::client::{connect, connect_with, connector, ensure, open};
use crate::tree::assert_equal_trees;
use harness::{Context, Ensemble, Outcome, PATIENCE, Server, wait_until};
use std::time::Duration;
use zookeeper_client::CreateMode;

/// The leader sends a DIFF only of transactions in memory, of which Java keeps at least 500.
const FROM_MEMORY: &str = "commitLogCount=500\nsnapshotSizeFactor=-1\n";
/// The leader also sends a DIFF of transactions that only its log has.
const FROM_LOG: &str = "commitLogCount=500\nsnapshotSizeFactor=0\n";

pub(super) fn cases() -> Vec<Case> {
    let mut cases = Vec::new();
    // In the first layout the second server is the learner, in the second one the third server.
    for (learner, leader, miss_layout, diverge_layout) in
        [("ours", "Java", "JSJ", "JJS"), ("Java", "ours", "SJS", "SSJ")]
    {
        for (what, config, missed, method) in [
            ("a DIFF", FROM_MEMORY, 20, "DIFF"),
            ("a SNAP", FROM_MEMORY, 700, "SNAP"),
            ("a DIFF of the log", FROM_LOG, 700, "DIFF"),
        ] {
            let name = format!("catch-up: {learner} receives {what} from {leader}");
            let test = async move |ensemble: &mut Ensemble| miss(ensemble, missed, method).await;
            cases.push(
                Case::new(name, miss_layout, test).with_config(config).short_if(method == "SNAP"),
            );
        }
        // Once it has written in a later epoch, Java sends no TRUNC, and must get none.
        for (when, writes_later, method) in
            [("", false, "TRUNC"), (" after a later epoch began", true, "SNAP")]
        {
            let name =
                format!("catch-up: {learner} discards uncommitted transactions for {leader}{when}");
            let test =
                async move |ensemble: &mut Ensemble| diverge(ensemble, writes_later, method).await;
            let case = Case::new(name, diverge_layout, test);
            cases.push(case.with_config("maxSessionTimeout=600000\n"));
        }
    }
    cases
}

/// Restarts a server, and checks in its log how it caught up.
async fn restart(ensemble: &mut Ensemble, index: usize, method: &str) -> Outcome<usize> {
    let start = ensemble.members[index].log().len();
    ensemble.start_all()?;
    let nodes = assert_equal_trees(ensemble).await?;
    let server = &ensemble.members[index];
    let message = match (server.is_java(), method) {
        (true, "DIFF") => "Getting a diff from the leader",
        (true, "SNAP") => "Getting a snapshot from leader",
        (true, _) => "Truncating log to get in sync with the leader",
        (false, "DIFF") => "synchronising with the leader",
        (false, "SNAP") => "installing the leader's snapshot",
        (false, _) => "truncating the log: the leader does not have the later transactions",
    };
    if server.log()[start..].contains(message) {
        return Ok(nodes);
    }
    Err(format!("{server} did not log `{message}`"))
}

/// The second server misses writes.
async fn miss(ensemble: &mut Ensemble, missed: usize, method: &str) -> Outcome<String> {
    ensemble.start_led_by_the_last_voter()?;
    let client = connect(ensemble.members[2].client).await?;
    ensure(&client, "/missed").await?;
    client
        .create("/ephemeral", b"", &open(CreateMode::Ephemeral))
        .await
        .context("create /ephemeral")?;
    ensemble.members[1].stop()?;
    for number in 0..missed {
        ensure(&client, &format!("/missed/{number}")).await?;
    }
    let nodes = restart(ensemble, 1, method).await?;
    // Its own disk must have what it received.
    ensemble.members[1].kill();
    restart(ensemble, 1, "DIFF").await?;
    Ok(format!("{missed} writes missed, {nodes} nodes equal"))
}

/// The third server leads and logs a write that no other server receives. Then the others elect a
/// leader, which writes before the third server returns if `writes_later` is set.
async fn diverge(ensemble: &mut Ensemble, writes_later: bool, method: &str) -> Outcome<String> {
    ensemble.start_led_by_the_last_voter()?;
    // The session's expiry would be a write of the next leader.
    let lasting = || connector().with_session_timeout(Duration::from_secs(600));
    let client = connect_with(lasting, ensemble.members[2].client).await?;
    for number in 0..10 {
        ensure(&client, &format!("/kept-{number}")).await?;
    }
    // Paused, not killed: the leader would step down, perhaps before it has logged the write.
    ensemble.members[0].pause()?;
    ensemble.members[1].pause()?;
    let options = open(CreateMode::Persistent);
    let lost = client.create("/lost", b"", &options);
    wait_until("the leader to log /lost", PATIENCE, || {
        ensemble.members[2].find_log_with(b"/lost").is_some()
    })?;
    let result = tokio::time::timeout(Duration::from_millis(200), lost).await;
    ensemble.members.iter_mut().for_each(Server::kill);
    if matches!(result, Ok(Ok(_))) {
        return Err("a leader without followers acknowledged a write".into());
    }
    drop(client);
    ensemble.members[0].start()?;
    ensemble.members[1].start()?;
    ensemble.leader()?;
    if writes_later {
        let client = connect(ensemble.members[1].client).await?;
        ensure(&client, "/later").await?;
    }
    let nodes = restart(ensemble, 2, method).await?;
    // Its own disk must have lost the write too.
    ensemble.members[2].kill();
    ensemble.start_all()?;
    assert_equal_trees(ensemble).await?;
    Ok(format!("{nodes} nodes equal"))
}
