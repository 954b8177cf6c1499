//! An ensemble is migrated from Java to this project's server and back, one server at a time on the
//! same disks, under load.

use super::{Case, swap_program};
use crate::client::{connect, open};
use crate::connection;
use crate::load::LongSession;
use crate::tree::{assert_equal_digests, assert_equal_trees};
use crate::workload::write_through;
use harness::wire::password;
use harness::{Context, Ensemble, Outcome, PATIENCE, Writers, wait_until};
use std::time::Duration;
use zookeeper_client::CreateMode;

/// Snapshots are frequent, so that each program also starts from the other's.
const CONFIG: &str = "snapCount=400\n";

/// This project's server hides it. At Java's servers, it would fail the comparison of trees.
const SECRET_NODE: &str = "/zookeeper/session-passwords";

pub(super) fn cases() -> Vec<Case> {
    let mut cases = Vec::from(
        [("migration and back by SIGTERM", false), ("migration and back by SIGKILL, twice", true)]
            .map(|(name, kills)| {
                let test = async move |ensemble: &mut Ensemble| test(ensemble, kills).await;
                Case::new(name.into(), "JJJ", test).with_config(CONFIG).short_if(!kills)
            }),
    );
    let name = "migration to Java with keyed passwords";
    cases.push(Case::new(name.into(), "SSS", leave_keyed_passwords).with_config(CONFIG));
    cases
}

/// Sessions have passwords that Java cannot check. After the documented preparation, they continue at
/// Java's servers, and the node with the keys is gone.
async fn leave_keyed_passwords(ensemble: &mut Ensemble) -> Outcome<String> {
    ensemble.start_all()?;
    wait_until("keyed passwords", PATIENCE, || {
        let client = connection::open(&ensemble.members[0]);
        client.is_ok_and(|client| client.session.password != password(client.session.id))
    })?;
    let sessions = LongSession::open(ensemble, 0..6).await?;
    ensemble.restart_each_with("", "keyedPasswordsDelayMs=-1\n")?;
    wait_until("the deletion of the keys", PATIENCE, || {
        ensemble.members.iter().any(|server| server.log().contains("deleting the keys"))
    })?;
    for index in 0..ensemble.members.len() {
        let server = &mut ensemble.members[index];
        server.stop()?;
        swap_program(server)?;
        ensemble.start_all()?;
        LongSession::assert_alive(&sessions).await?;
    }
    let nodes = assert_equal_trees(ensemble).await?;
    Ok(format!("{} sessions moved; {nodes} nodes equal", sessions.len()))
}

async fn test(ensemble: &mut Ensemble, kills: bool) -> Outcome<String> {
    ensemble.start_led_by_the_last_voter()?;
    let mut clients = write_through(ensemble, 0..3, "before").await?;
    let sessions = LongSession::open(ensemble, 0..6).await?;
    let writers = Writers::on(ensemble, 2, Duration::from_millis(2))?;
    let mut swaps = 0;
    for to_java in [false, true].repeat(if kills { 2 } else { 1 }) {
        while let Some(index) = next_to_swap(ensemble, to_java)? {
            let server = &mut ensemble.members[index];
            if kills {
                server.kill();
            } else {
                server.stop()?;
            }
            swap_program(server)?;
            ensemble.start_all()?;
            LongSession::assert_alive(&sessions).await?;
            connect(ensemble.members[index].client).await?;
            if swaps == 0 {
                use_secret_node(ensemble).await?;
            }
            swaps += 1;
        }
        if !kills {
            clients.extend(write_through(ensemble, 0..1, &format!("after-{swaps}")).await?);
        }
    }
    tokio::time::sleep(Duration::from_millis(500)).await;
    let report = writers.stop()?;
    report.check_all(ensemble)?;
    let nodes = assert_equal_trees(ensemble).await?;
    Ok(format!("{swaps} servers swapped; {report}; {nodes} nodes equal"))
}

/// Creates and deletes the node through Java's leader, which lets every client do so. The other
/// servers' trees must stay equal to the leader's.
async fn use_secret_node(ensemble: &Ensemble) -> Outcome {
    let leader = &ensemble.members[ensemble.leader()?];
    if !leader.is_java() {
        return Err(format!("{leader} leads, not one of Java's servers"));
    }
    let client = connect(leader.client).await?;
    let created = client.create(SECRET_NODE, b"", &open(CreateMode::Persistent));
    created.await.context(SECRET_NODE)?;
    let deleted = client.delete(SECRET_NODE, None);
    deleted.await.context(SECRET_NODE)?;
    for server in &ensemble.members {
        let client = connect(server.client).await?;
        client.sync("/").await.context(server)?;
        assert_equal_digests(server)?;
    }
    Ok(())
}

/// The next server to swap: followers first, the leader last. `None` if all run the program.
pub(super) fn next_to_swap(ensemble: &Ensemble, to_java: bool) -> Outcome<Option<usize>> {
    let leader = ensemble.leader()?;
    let followers = (0..ensemble.members.len()).filter(|index| *index != leader);
    let mut all = followers.chain([leader]);
    Ok(all.find(|index| ensemble.members[*index].is_java() != to_java))
}
