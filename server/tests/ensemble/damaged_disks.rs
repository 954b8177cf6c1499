//! Logs with flipped bits or zeroed sectors, and lost volumes.

use crate::ensemble::clients::{connect, create_with_retries, has_node};
use crate::ensemble::{configure, delete_data, start, wait_until_logged};
use harness::wire::{code, create_mode};
use harness::{Client, Connect, Ensemble, PATIENCE, Server, wait_for};
use std::fs;
use std::path::Path;
use std::process::Command;

/// Small log files, which are read faster.
const SMALL_LOGS: &str = "preAllocSize=64\n";

/// Flips a bit of the record that creates a node, in the log of a member that does not run.
fn flip_a_bit(member: &Server, path: &str) {
    let log = member.find_log_with(path.as_bytes()).unwrap();
    let mut bytes = fs::read(&log).unwrap();
    let mut windows = bytes.windows(path.len());
    let at = windows.position(|window| window == path.as_bytes());
    bytes[at.unwrap() + 1] ^= 1;
    fs::write(log, bytes).unwrap();
}

/// Waits until `/ready` reports that the member's log is damaged, and returns the report.
fn wait_for_damage_report(member: &Server) -> String {
    let report = wait_for("a report of the damage", PATIENCE, || {
        let response = member.admin_page("/ready")?;
        let text = response.text();
        (response.status == 503 && text.contains("accept-loss")).then_some(text)
    });
    report.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flipped_bit_in_the_last_record_of_a_member_that_the_quorum_needs_loses_no_acknowledged_write()
 {
    let mut ensemble = start("SSS", SMALL_LOGS);
    let client = connect(ensemble.connect_string()).await;
    let leader = ensemble.leader().unwrap();
    let (damaged, lagging) = ((leader + 1) % 3, (leader + 2) % 3);
    ensemble.members[lagging].kill();
    create_with_retries(&client, "/kept").await;
    ensemble.members[damaged].kill();
    ensemble.members[leader].kill();
    flip_a_bit(&ensemble.members[damaged], "/kept");
    // One lacks the write and the other can't read it: they must not form a quorum without it.
    ensemble.members[lagging].start().unwrap();
    ensemble.members[damaged].start().unwrap();
    let report = wait_for_damage_report(&ensemble.members[damaged]);
    let expected = "does not vote until a leader has synced it";
    assert!(report.contains(expected), "{report}");
    ensemble.start_all().unwrap();
    for member in &ensemble.members {
        assert!(has_node(member, "/kept").await, "{member} lost the write");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_whose_log_is_damaged_in_the_middle_is_synced_by_the_leader_and_votes_again() {
    let mut ensemble = start("SSS", SMALL_LOGS);
    let client = connect(ensemble.connect_string()).await;
    for path in ["/a", "/b", "/c", "/d"] {
        create_with_retries(&client, path).await;
    }
    let leader = ensemble.leader().unwrap();
    let damaged = (leader + 1) % 3;
    wait_until_logged(&ensemble.members[damaged], b"/d");
    ensemble.members[damaged].kill();
    flip_a_bit(&ensemble.members[damaged], "/b");
    ensemble.start_all().unwrap();
    let backup = ensemble.members[damaged].dir.join("data/version-2/damaged");
    let kept = fs::read_dir(backup).expect("the damaged files are kept");
    assert!(kept.count() > 0);
    let counted = ensemble.members[damaged].metric("zk_disk_damaged_files");
    assert!(counted.unwrap() > 0);
    // From here on, a quorum needs its vote.
    ensemble.members[leader].kill();
    ensemble.leader().unwrap();
    create_with_retries(&client, "/e").await;
    for path in ["/a", "/b", "/c", "/d", "/e"] {
        assert!(has_node(&ensemble.members[damaged], path).await, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_its_log_volume_has_no_vote_until_a_leader_has_synced_it() {
    let mut ensemble = start("SSS", &format!("{SMALL_LOGS}dataLogDir=DIR/logs\n"));
    let client = connect(ensemble.connect_string()).await;
    create_with_retries(&client, "/kept").await;
    let logs = ensemble.members[0].dir.join("logs");
    let unmounted = logs.with_extension("unmounted");
    ensemble.members.iter_mut().for_each(Server::kill);
    fs::rename(&logs, &unmounted).unwrap();
    ensemble.members[0].start().unwrap();
    let report = wait_for_damage_report(&ensemble.members[0]);
    assert!(report.contains("check dataLogDir"), "{report}");
    ensemble.start_all().unwrap();
    assert!(has_node(&ensemble.members[0], "/kept").await);
    // It votes again after a restart.
    ensemble.members.iter_mut().for_each(Server::kill);
    ensemble.members[0].start().unwrap();
    ensemble.members[1].start().unwrap();
    ensemble.leader().unwrap();
    // The old volume lacks what the member has acknowledged since.
    ensemble.members.iter_mut().for_each(Server::kill);
    fs::remove_dir_all(&logs).unwrap();
    fs::rename(&unmounted, &logs).unwrap();
    ensemble.members[0].start().unwrap();
    wait_for_damage_report(&ensemble.members[0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_gets_a_log_volume_loses_it_and_gets_the_stale_one_back() {
    let mut ensemble = start("SSS", SMALL_LOGS);
    let dir = ensemble.members[0].dir.clone();
    let with_volume = [format!("-DdataLogDir={}", dir.join("logs").display())];
    let zabra = |command: &str, options: &[String]| {
        let mut program = Command::new(env!("CARGO_BIN_EXE_zabra"));
        program.args(command.split(' ')).arg(dir.join("zoo.cfg")).args(options).output().unwrap()
    };
    // The second member misses the write, and then has only the first one to get it from.
    let mut write_and_restart = async |path, options: &[String]| {
        ensemble.members[1..].iter_mut().for_each(Server::kill);
        ensemble.members[2].start().unwrap();
        ensemble.leader().unwrap();
        create_with_retries(&connect(ensemble.connect_string()).await, path).await;
        ensemble.members.iter_mut().for_each(Server::kill);
        let init = zabra("init --id=1", options);
        assert!(init.status.success(), "{init:?}");
        ensemble.members[0].options = options.to_vec();
        ensemble.members[0].start().unwrap();
        ensemble.members[1].start().unwrap();
        if options.is_empty() {
            wait_for_damage_report(&ensemble.members[0]);
            ensemble.members[2].start().unwrap();
        }
        ensemble.leader().unwrap();
        for member in &mut ensemble.members[..2] {
            member.wait_until_it_serves().unwrap();
            assert!(has_node(member, path).await, "{member} lost {path}");
        }
    };
    write_and_restart("/moved", &with_volume).await;
    let purge = zabra("purge", &[]);
    assert!(String::from_utf8_lossy(&purge.stderr).contains("--data-log-dir"), "{purge:?}");
    assert!(
        zabra("purge", &[format!("--data-log-dir={}", dir.join("logs").display())])
            .status
            .success()
    );
    write_and_restart("/on-the-volume", &[]).await;
    write_and_restart("/without-the-volume", &with_volume).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_returns_with_an_abandoned_history_does_not_replace_later_writes() {
    let mut ensemble = start("SSS", &format!("db.autocreate=true\n{SMALL_LOGS}"));
    let mut write_with = async |running: [usize; 2], path, emptied: Option<usize>| {
        ensemble.members.iter_mut().for_each(Server::kill);
        if let Some(emptied) = emptied {
            delete_data(&ensemble.members[emptied]);
        }
        for member in running {
            ensemble.members[member].start().unwrap();
        }
        ensemble.leader().unwrap();
        create_with_retries(&connect(ensemble.connect_string()).await, path).await;
    };
    write_with([1, 2], "/abandoned", None).await;
    write_with([1, 2], "/abandoned-too", None).await;
    write_with([0, 1], "/kept", Some(1)).await;
    ensemble.start_all().unwrap();
    for member in &ensemble.members {
        assert!(has_node(member, "/kept").await, "{member} lost the write");
        assert!(!has_node(member, "/abandoned").await, "{member} differs");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn members_that_were_different_standalone_servers_get_the_leaders_data() {
    let mut ensemble = configure("SS", SMALL_LOGS);
    let paths = ["/first", "/second"];
    for (member, path) in ensemble.members.iter().zip(paths) {
        let mut alone = start("S", SMALL_LOGS);
        let client = connect(alone.connect_string()).await;
        create_with_retries(&client, path).await;
        alone.members[0].kill();
        let [from, to] =
            [&alone.members[0], member].map(|server| server.dir.join("data/version-2"));
        fs::rename(from, to).unwrap();
    }
    ensemble.start_all().unwrap();
    let leader = ensemble.leader().unwrap();
    assert!(has_node(&ensemble.members[1 - leader], paths[leader]).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_votes_after_an_accepted_loss_does_not_outrank_one_with_more_data() {
    let mut ensemble = start("SSS", SMALL_LOGS);
    create_with_retries(&connect(ensemble.connect_string()).await, "/kept").await;
    wait_until_logged(&ensemble.members[0], b"/kept");
    wait_until_logged(&ensemble.members[1], b"/kept");
    // The first member misses an election.
    ensemble.members.iter_mut().for_each(Server::kill);
    ensemble.members[1].start().unwrap();
    ensemble.members[2].start().unwrap();
    ensemble.leader().unwrap();
    ensemble.members.iter_mut().for_each(Server::kill);
    flip_a_bit(&ensemble.members[1], "/kept");
    zk_storage::accept_any_loss(&ensemble.members[1].dir.join("data")).unwrap();
    ensemble.members[0].start().unwrap();
    ensemble.members[1].start().unwrap();
    ensemble.leader().unwrap();
    assert!(has_node(&ensemble.members[1], "/kept").await);
}

/// Zeroes the last used sector of a log file.
fn zero_last_sector(log: &Path) {
    let mut bytes = fs::read(log).unwrap();
    let last = bytes.iter().rposition(|byte| *byte != 0).unwrap();
    bytes[last / 512 * 512..=last].fill(0);
    fs::write(log, bytes).unwrap();
}

/// Two of three members log `write` as the end of an epoch, and then a later epoch. One of them
/// loses the last sector of the first epoch, and is started with the third member.
async fn lose_the_end_of_an_epoch(config: &str, write: impl AsyncFnOnce(&Server)) -> Ensemble {
    let mut ensemble = start("SSS", &format!("{SMALL_LOGS}{config}"));
    let leader = ensemble.leader().unwrap();
    let (damaged, lagging) = ((leader + 1) % 3, (leader + 2) % 3);
    let client = connect(ensemble.members[leader].client).await;
    create_with_retries(&client, "/first").await;
    ensemble.members[lagging].kill();
    write(&ensemble.members[leader]).await;
    let log = ensemble.members[damaged].find_log_with(b"/first").unwrap();
    ensemble.members.iter_mut().for_each(Server::kill);
    ensemble.members[leader].start().unwrap();
    ensemble.members[damaged].start().unwrap();
    ensemble.leader().unwrap();
    create_with_retries(&connect(ensemble.members[damaged].client).await, "/later").await;
    ensemble.members.iter_mut().for_each(Server::kill);
    zero_last_sector(&log);
    ensemble.members[damaged].start().unwrap();
    ensemble.members[lagging].start().unwrap();
    let member = &ensemble.members[damaged];
    let outcome = wait_for("a report of the damage, or a quorum", PATIENCE, || {
        let report = member.admin_page("/ready").map(|response| response.text());
        report.filter(|text| text.contains("accept-loss")).or_else(|| member.mode())
    });
    let outcome = outcome.unwrap();
    assert!(outcome.contains("are missing before"), "the damaged member reports: {outcome}");
    println!("{outcome}");
    ensemble.start_all().unwrap();
    ensemble
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standalone_server_with_a_damaged_log_waits_until_an_administrator_accepts_the_loss() {
    let mut ensemble = start("S", SMALL_LOGS);
    let server = &mut ensemble.members[0];
    let client = connect(server.client).await;
    for path in ["/a", "/b", "/c"] {
        create_with_retries(&client, path).await;
    }
    server.kill();
    flip_a_bit(server, "/b");
    server.start().unwrap();
    let report = wait_for_damage_report(server);
    let command = report.split('`').nth(1).expect("the report has a command");
    let mut words = command.split(' ');
    assert_eq!(words.next(), Some("zabra"), "{report}");
    let accepted = Command::new(env!("CARGO_BIN_EXE_zabra")).args(words).output().unwrap();
    assert!(accepted.status.success(), "{accepted:?}");
    server.wait_until_it_serves().unwrap();
    assert!(has_node(server, "/a").await);
    assert!(!has_node(server, "/b").await && !has_node(server, "/c").await);
}

/// `cargo xtask test` leaves these out.
mod full {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_member_that_lost_sessions_at_the_end_of_an_epoch_has_no_vote() {
        let mut sessions = Vec::new();
        let request = Connect { timeout_ms: 30_000, ..Connect::default() };
        // More than a sector of transactions that leave the digest unchanged.
        let open = async |leader: &Server| {
            sessions.extend((0..12).map(|_| Client::connect(leader.client, &request).unwrap()));
        };
        let ensemble = lose_the_end_of_an_epoch("", open).await;
        for member in &ensemble.members {
            let resume = Connect::resume(&sessions.last().unwrap().session);
            let mut client = Client::connect(member.client, &resume).unwrap();
            let created = client.create(&format!("/{}", member.id), b"", create_mode::EPHEMERAL);
            assert_eq!(created.unwrap(), code::OK, "{member} lost the session");
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_member_without_digests_that_lost_the_end_of_an_epoch_has_no_vote() {
        let write = async |leader: &Server| {
            // This client leaves its session open, so the create is the last transaction.
            let request = Connect { timeout_ms: 30_000, ..Connect::default() };
            let mut client = Client::connect(leader.client, &request).unwrap();
            assert_eq!(
                client.create("/kept", &[7; 1_000], create_mode::PERSISTENT).unwrap(),
                code::OK
            );
        };
        let ensemble = lose_the_end_of_an_epoch("digest.enabled=false\n", write).await;
        for member in &ensemble.members {
            assert!(has_node(member, "/kept").await, "{member} lost the write");
        }
    }
}
