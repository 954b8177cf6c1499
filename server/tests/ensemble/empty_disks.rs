//! With default settings, an empty disk does not vote beside data.

use crate::ensemble::clients::{connect, create, has_node};
use crate::ensemble::{configure, delete_data, wait_until_logged};
use harness::http::{SUPER_DIGEST, SUPERUSER};
use harness::{Ensemble, PATIENCE, Server, wait_for};
use std::fs;
use std::process::Command;
use zk_storage::read_log_file;
use zookeeper_client::{Acls, CreateMode};

fn new_ensemble(layout: &str) -> Ensemble {
    let ensemble = configure(layout, "");
    ensemble.remove_initialize_files().unwrap();
    ensemble
}

/// Member 1 has `/last`, which member 2 has acknowledged too, and member 3 has missed. None runs, and the
/// disk of member 2 is lost. The member at the index `leader` has led before.
async fn with_lost_disk(leader: usize) -> Ensemble {
    let mut ensemble = new_ensemble("SSS");
    ensemble.start_all().unwrap();
    ensemble.elect(leader).unwrap();
    create(&connect(ensemble.members[2].client).await, "/first", b"").await;
    ensemble.members[2].kill();
    ensemble.leader_except(Some(2)).unwrap();
    create(&connect(ensemble.members[0].client).await, "/last", b"").await;
    ensemble.members.iter_mut().for_each(Server::kill);
    delete_data(&ensemble.members[1]);
    ensemble
}

/// Starts these members. The first one must wait, and give this reason.
fn assert_waits(ensemble: &mut Ensemble, started: &[usize], reason: &str) {
    started.iter().for_each(|index| ensemble.members[*index].start().unwrap());
    let member = &ensemble.members[started[0]];
    // It is logged after three seconds, which is enough for an election.
    let ended = || member.mode().is_some() || member.log().contains(reason);
    wait_for("the end of the election", PATIENCE, || ended().then_some(())).unwrap();
    assert!(ensemble.members.iter().all(|member| member.mode().is_none()), "a member serves");
    let page = member.admin_page("/ready").unwrap().text();
    assert!(page.contains(reason) && page.contains("accept-loss --after 0x0"), "{page}");
}

fn let_vote(member: &Server) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_zabra"));
    command.args(["accept-loss", "--after", "0x0", "--data-dir"]).arg(member.dir.join("data"));
    assert!(command.output().unwrap().status.success());
}

#[test]
fn a_new_ensemble_forms_once_all_voters_run() {
    let mut ensemble = new_ensemble("SSSs");
    assert_waits(&mut ensemble, &[0, 1], "may have data (server.3)");
    ensemble.members[2].start().unwrap();
    ensemble.wait_until_all_serve().unwrap();
    ensemble.start_all().unwrap();
    assert!(!ensemble.members[0].admin_page("/member").unwrap().text().contains("empty disk"));
}

#[test]
fn a_majority_forms_a_new_ensemble_on_a_request_that_is_used_once() {
    let mut ensemble = new_ensemble("SSS");
    assert_waits(&mut ensemble, &[0, 1], "may have data (server.3)");
    ensemble.members[..2].iter().for_each(let_vote);
    ensemble.wait_until_all_serve().unwrap();
    assert!(!ensemble.members[0].dir.join("data/initialize").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_has_lost_its_disk_does_not_help_to_elect_one_that_is_behind() {
    let mut ensemble = with_lost_disk(0).await;
    assert_waits(&mut ensemble, &[1, 2], "has data (server.3)");
    ensemble.start_all().unwrap();
    for member in &ensemble.members {
        assert!(has_node(member, "/last").await, "{member}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disk_on_which_only_an_unused_standalone_server_has_run_is_empty() {
    let mut ensemble = with_lost_disk(0).await;
    let member = &mut ensemble.members[1];
    let config = fs::read_to_string(member.dir.join("zoo.cfg")).unwrap();
    member.edit_config(|text| text.replace("\nserver.", "\n#server.")).unwrap();
    member.start().unwrap();
    member.wait_for_mode("standalone").unwrap();
    member.stop().unwrap();
    member.edit_config(|_| config).unwrap();
    assert_waits(&mut ensemble, &[1, 2], "has data (server.3)");
}

#[tokio::test(flavor = "multi_thread")]
async fn two_empty_members_do_not_outvote_the_one_with_data() {
    let mut ensemble = with_lost_disk(0).await;
    delete_data(&ensemble.members[2]);
    assert_waits(&mut ensemble, &[1, 2], "may have data (server.1)");
    ensemble.members[0].start().unwrap();
    ensemble.members[1].wait_for_line(&["has data (server.1)"]).unwrap();
    let_vote(&ensemble.members[1]);
    ensemble.wait_until_all_serve().unwrap();
    assert!(has_node(&ensemble.members[2], "/last").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_votes_that_members_repeat_do_not_make_a_serving_ensemble_look_new() {
    let mut ensemble = new_ensemble("SSS");
    ensemble.start_all().unwrap();
    create(&connect(ensemble.connect_string()).await, "/kept", b"").await;
    let follower = ensemble.followers()[0];
    ensemble.members[follower].kill();
    delete_data(&ensemble.members[follower]);
    let formations = |member: &Server| member.log().matches("the ensemble is new").count();
    let before = formations(&ensemble.members[follower]);
    ensemble.start_all().unwrap();
    assert!(has_node(&ensemble.members[follower], "/kept").await);
    assert!(formations(&ensemble.members[follower]) <= before);
}

#[tokio::test(flavor = "multi_thread")]
async fn with_db_autocreate_an_empty_disk_votes_and_the_lost_write_is_kept_aside() {
    // In the second case the write is in an epoch of its own, so the new leader sends a snapshot.
    for (leader, warning) in [(0, "giving up transactions"), (2, "may lack transactions")] {
        let mut ensemble = with_lost_disk(leader).await;
        wait_until_logged(&ensemble.members[0], b"/last");
        ensemble.members[1].edit_config(|text| text + "db.autocreate=true\n").unwrap();
        ensemble.members[1..].iter_mut().for_each(|member| member.start().unwrap());
        ensemble.wait_until_all_serve().unwrap();
        create(&connect(ensemble.members[2].client).await, "/later", b"").await;
        ensemble.start_all().unwrap();
        let member = &ensemble.members[0];
        assert!(!has_node(member, "/last").await);

        let kept = fs::read_dir(member.dir.join("data/version-2/damaged")).unwrap();
        let logs = kept.map(|entry| entry.unwrap().path());
        let logs = logs.filter(|path| path.to_str().unwrap().contains("/log."));
        let mut payloads = logs.flat_map(|log| read_log_file(&log)).map(|record| record.unwrap().1);
        assert!(payloads.any(|payload| payload.windows(5).any(|bytes| bytes == b"/last")));
        member.wait_for_line(&["WARN", warning]).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_snapshot_repeats_no_zxid_no_version_and_no_sequence_number() {
    let sequential = CreateMode::PersistentSequential.with_acls(Acls::anyone_all());
    let mut ensemble = configure("SSS", SUPER_DIGEST);
    ensemble.start_all().unwrap();
    let client = connect(ensemble.members[0].client).await;
    create(&client, "/queue", b"old").await;
    let download = ensemble.members[0].admin_request("GET", "/commands/snapshot");
    let download = download.authorization(SUPERUSER).send().unwrap();
    let zxid = download.header("last_zxid").unwrap().trim_start_matches("0x");
    let file = ensemble.dir().join(format!("snapshot.{zxid}"));
    fs::write(&file, &download.body).unwrap();
    let (_, number) = client.create("/queue/n-", b"", &sequential).await.unwrap();
    let seen = client.set_data("/queue", b"later", None).await.unwrap();

    ensemble.members.iter_mut().for_each(Server::kill);
    ensemble.members.iter().for_each(delete_data);
    for member in &ensemble.members[..2] {
        let mut restore = Command::new(env!("CARGO_BIN_EXE_zabra"));
        restore.args(["archive", "restore"]).arg(&file).args(["--at", "latest", "--data-dir"]);
        let output = restore.arg(member.dir.join("data")).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    ensemble.start_all().unwrap();
    let client = connect(ensemble.members[2].client).await;
    let (data, restored) = client.get_data("/queue").await.unwrap();
    assert!(data == b"old" && restored.version > seen.version, "{restored:?}");
    let (created, next) = client.create("/queue/n-", b"", &sequential).await.unwrap();
    assert!(next > number && created.czxid > seen.mzxid, "{next} {created:?}");
}
