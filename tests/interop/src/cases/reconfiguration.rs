//! Ensembles change their members under load, then each server continues on the other program's
//! configuration files.

use super::{Case, swap_program};
use crate::client::connect;
use crate::tree::assert_equal_trees;
use harness::{Context, Ensemble, Outcome, PATIENCE, Server, Writers, wait_until};
use std::fs;
use std::time::{Duration, Instant};
use zookeeper_client::{EnsembleUpdate, Error};

/// Error codes that `zookeeper-client` has no name for: NEWCONFIGNOQUORUM and
/// RECONFIGINPROGRESS of `KeeperException.java`.
const TEMPORARY_ERRORS: [i32; 2] = [-13, -14];
/// The index of the server that joins the others.
const JOINER: usize = 3;
/// Java's last member may leave before all programs are swapped, so the way back must stay open.
const CONFIG: &str = "reconfigEnabled=true\nskipACL=yes\nkeyedPasswordsDelayMs=-1\n";

pub(super) fn cases() -> Vec<Case> {
    ["JSJS", "SJSJ", "JJSJ", "SSJS"]
        .map(|layout| {
            let name = format!("reconfiguration of {layout}");
            Case::new(name, layout, test).with_config(CONFIG).short_if(layout == "JSJS")
        })
        .into()
}

/// A server's line in a dynamic configuration.
pub(super) fn server_line(server: &Server, role: &str) -> String {
    format!(
        "server.{}=127.0.0.1:{}:{}:{role};{}",
        server.id, server.quorum_port, server.election_port, server.client
    )
}

/// Removes the joiner from a server's `zoo.cfg`.
fn remove_joiner(server: &Server) -> Outcome {
    let path = server.dir.join("zoo.cfg");
    let text = fs::read_to_string(&path).context(server)?;
    let joiner = format!("server.{}=", JOINER + 1);
    let lines = text.lines().filter(|line| !line.starts_with(&joiner));
    fs::write(&path, lines.collect::<Vec<_>>().join("\n") + "\n").context(server)
}

/// Changes the ensemble's members and returns the new configuration.
pub(super) async fn reconfigure(
    cluster: &str,
    joining: &[&str],
    leaving: &[&str],
) -> Outcome<String> {
    let mut client = connect(cluster).await?;
    let deadline = Instant::now() + PATIENCE;
    loop {
        let update = EnsembleUpdate::Incremental {
            joinings: joining.iter().copied(),
            leavings: leaving.iter().copied(),
        };
        let error = match client.update_ensemble(update, None).await {
            Ok((config, _)) => return Ok(String::from_utf8_lossy(&config).into_owned()),
            Err(error) => error,
        };
        let is_temporary = match &error {
            Error::UnexpectedErrorCode(code) => TEMPORARY_ERRORS.contains(code),
            Error::ConnectionLoss | Error::SessionExpired | Error::SessionMoved => true,
            // The connection was reset, or timed out.
            Error::Custom(_) => true,
            _ => false,
        };
        if !is_temporary || Instant::now() >= deadline {
            return Err(format!("reconfig +{joining:?} -{leaving:?}: {error}"));
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
        if client.state().is_terminated() {
            client = connect(cluster).await?;
        }
    }
}

async fn test(ensemble: &mut Ensemble) -> Outcome<String> {
    for server in &mut ensemble.members[..JOINER] {
        remove_joiner(server)?;
        server.start()?;
    }
    ensemble.wait_until_all_serve()?;
    // Under load, a Java leader's snapshot contains later transactions. A Java joiner's file does not
    // say so, and both programs count digest mismatches when they start from it.
    let joins_early =
        ensemble.members[ensemble.leader()?].is_java() && ensemble.members[JOINER].is_java();
    if joins_early {
        ensemble.members[JOINER].start()?;
        ensemble.wait_until_all_serve()?;
    }
    let cluster = ensemble.connect_string();
    let writers = Writers::on(ensemble, 1, Duration::from_millis(5))?;

    if !joins_early {
        ensemble.members[JOINER].start()?;
    }
    let joiner = server_line(&ensemble.members[JOINER], "participant");
    reconfigure(&cluster, &[&joiner], &[]).await?;
    ensemble.wait_until_all_serve()?;

    // A follower becomes an observer and a follower again.
    let leader = ensemble.leader()?;
    let follower = &ensemble.members[usize::from(leader == 0)];
    reconfigure(&cluster, &[&server_line(follower, "observer")], &[]).await?;
    follower.wait_for_mode("observer")?;
    reconfigure(&cluster, &[&server_line(follower, "participant")], &[]).await?;
    wait_until("the observer to vote again", PATIENCE, || {
        follower.mode().is_some_and(|mode| mode != "observer")
    })?;

    // The leader leaves the ensemble.
    let leader = ensemble.leader()?;
    let id = ensemble.members[leader].id.to_string();
    let config = reconfigure(&cluster, &[], &[&id]).await?;
    let voters = config.matches(":participant").count();
    if voters != JOINER {
        return Err(format!("{voters} voters are left: {config}"));
    }
    ensemble.members[leader].stop()?;
    ensemble.wait_until_all_serve()?;
    let next = ensemble.leader()?;
    let report = writers.stop()?;
    report.check_all(ensemble)?;
    let nodes = assert_equal_trees(ensemble).await?;

    for index in (0..ensemble.members.len()).filter(|index| *index != leader) {
        let server = &mut ensemble.members[index];
        server.stop()?;
        swap_program(server)?;
        server.start()?;
        ensemble.wait_until_all_serve()?;
    }
    report.check_all(ensemble)?;
    let more = assert_equal_trees(ensemble).await?;
    Ok(format!(
        "{report}; server {} led after server {id} left; {nodes} nodes equal, {more} after all \
         programs were swapped",
        ensemble.members[next].id
    ))
}
