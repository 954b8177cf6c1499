//! The same configuration and the same requests, after the loss of all disks.

use crate::backup::archiver::{create_archived, post, wait_for_status};
use crate::backup::model::connect;
use crate::backup::restore::{configure, exits, fails, succeeds};
use harness::wire::code;
use harness::{Connect, Ensemble, Server};
use serde_json::Value;
use std::fs;
use std::path::Path;

const INIT: &str = "init zoo.cfg --id 1 --cluster-id demo --bootstrap true";
const REBUILD: &str = "init zoo.cfg --id 1 --cluster-id demo --bootstrap true --restore-if-present";

fn url(bucket: &Path) -> String {
    format!("file://{}/archive", bucket.display())
}

/// One member with an empty disk.
fn configured(bucket: &Path) -> Ensemble {
    configure(
        "S",
        &format!("archive.url={}\narchive.intervalMs=100\ndb.autocreate=false\n", url(bucket)),
    )
}

fn started(bucket: &Path) -> Ensemble {
    let mut ensemble = configured(bucket);
    succeeds(&ensemble.members[0].dir, REBUILD);
    ensemble.start_all().unwrap();
    ensemble
}

fn has_node(member: &Server, path: &str) -> bool {
    let child = connect(member, Connect::default()).create(&format!("{path}/child"), b"", 0);
    child.unwrap() != code::NO_NODE
}

fn back_up(member: &Server) -> Value {
    assert_eq!(post(member, "backup?name=before-upgrade"), 200);
    let mut status = wait_for_status(member, |status| status["backups"][0]["state"] != "running");
    status["backups"][0].take()
}

#[test]
fn each_rebuilt_ensemble_has_the_data_and_continues_the_archive() {
    let bucket = harness::scratch().unwrap();
    let paths = ["/first", "/second", "/third"];
    let mut zxids = Vec::new();
    for (index, path) in paths.iter().enumerate() {
        let ensemble = started(bucket.path());
        let member = &ensemble.members[0];
        assert!(paths[..index].iter().all(|earlier| has_node(member, earlier)));
        zxids.push(create_archived(member, path));
        let status = wait_for_status(member, |status| status["verification"].is_object());
        assert_eq!(status["verification"]["error"], Value::Null);
        assert_eq!((&status["gaps"], &status["fork"]), (&Value::Array(Vec::new()), &Value::Null));
    }
    assert!(
        succeeds(bucket.path(), &format!("archive verify {}", url(bucket.path())))
            .contains("no damage")
    );

    let restore =
        format!("archive restore {} --at {} --data-dir old", url(bucket.path()), zxids[0]);
    assert!(
        exits(bucket.path(), &restore, 3).contains(&format!("({}); sessions closed", zxids[0]))
    );
}

#[test]
fn no_ensemble_starts_empty_beside_an_archive_that_has_data_or_is_unreadable() {
    let bucket = harness::scratch().unwrap();
    let new = configured(bucket.path());
    let dir = &new.members[0].dir;
    assert!(succeeds(dir, INIT).contains("may bootstrap"));

    create_archived(&started(bucket.path()).members[0], "/data");
    fails(dir, INIT, "restorePolicy");
    assert!(!dir.join("data/initialize").exists());

    for command in [INIT, REBUILD] {
        let without_key = format!("{command} -D archive.encryptionKeyFile=missing");
        assert!(exits(dir, &without_key, 5).contains("may have data"));
    }
    let copy = configured(bucket.path());
    fails(&copy.members[0].dir, &REBUILD.replace("demo", "staging"), "another name or namespace");
    fs::remove_dir_all(bucket.path().join("archive/records")).unwrap();
    fails(dir, REBUILD, "no intact inventory");
}

#[test]
fn the_ensembles_own_archive_takes_precedence_over_its_first_source() {
    let bucket = harness::scratch().unwrap();
    create_archived(&started(bucket.path()).members[0], "/data");
    let new = configured(bucket.path());
    let init = format!("{REBUILD} --restore-from file:///deleted --restore-at 0x1");
    assert!(succeeds(&new.members[0].dir, &init).contains("restored"));
    assert!(succeeds(&new.members[0].dir, &init).contains("has data"));
}

#[test]
fn a_backup_that_is_requested_again_keeps_its_moment_or_fails() {
    let bucket = harness::scratch().unwrap();
    let old = started(bucket.path());
    create_archived(&old.members[0], "/data");
    let first = back_up(&old.members[0]);
    assert_eq!(first["state"], "completed");
    create_archived(&old.members[0], "/damage");
    drop(old);
    let list = format!("archive list {}", url(bucket.path()));
    assert!(succeeds(bucket.path(), &list).contains("before-upgrade"));
    let old_snapshots =
        Vec::from_iter(fs::read_dir(bucket.path().join("archive/snapshots")).unwrap().flatten());

    let mut new = started(bucket.path());
    let again = back_up(&new.members[0]);
    for field in ["state", "zxid", "started", "range"] {
        assert_eq!(again[field], first[field]);
    }

    new.members[0].kill();
    old_snapshots.iter().for_each(|file| fs::remove_file(file.path()).unwrap());
    new.start_all().unwrap();
    assert!(back_up(&new.members[0])["error"].to_string().contains("use another name"));
}

#[test]
fn no_rebuild_begins_beside_an_idle_ensemble_that_lives() {
    let bucket = harness::scratch().unwrap();
    let old = started(bucket.path());
    create_archived(&old.members[0], "/data");
    let new = configured(bucket.path());
    // So that a busy machine does not delay a heartbeat for too long.
    new.members[0].edit_config(|text| text.replace("intervalMs=100", "intervalMs=300")).unwrap();
    fails(&new.members[0].dir, REBUILD, "another one writes");
    drop(old);
    assert!(succeeds(&new.members[0].dir, REBUILD).contains("restored"));
}

#[test]
fn an_ensemble_that_returns_after_its_rebuild_is_a_fork_at_which_a_person_chooses() {
    let bucket = harness::scratch().unwrap();
    let old = started(bucket.path());
    create_archived(&old.members[0], "/data");
    old.members[0].pause().unwrap();
    let new = started(bucket.path());
    old.members[0].resume().unwrap();
    create_archived(&new.members[0], "/new");
    create_archived(&old.members[0], "/old");
    for ensemble in [old, new] {
        wait_for_status(&ensemble.members[0], |status| status["fork"].is_string());
    }

    let mut third = configured(bucket.path());
    let dir = &third.members[0].dir;
    fails(dir, REBUILD, "several branches");
    let list = exits(dir, "archive list --config zoo.cfg -o json", 3);
    let list: Value = list.lines().next().unwrap().parse().unwrap();
    let older = list["otherBranches"][0]["branch"]["id"].as_str().unwrap();
    succeeds(dir, &format!("{REBUILD} --restore-branch {older}"));
    third.start_all().unwrap();
    let member = &third.members[0];
    assert_eq!(["/data", "/old", "/new"].map(|path| has_node(member, path)), [true, true, false]);
    create_archived(member, "/third");
    assert_eq!(
        wait_for_status(member, |status| status["verification"].is_object())["fork"],
        Value::Null
    );
    succeeds(&member.dir, "archive verify --config zoo.cfg");
}
