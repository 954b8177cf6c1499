//! A second writer does no harm to an archive in a directory, and no object is ever replaced.

use crate::backup::archiver::{
    create, create_archived, post, wait_for_status, wait_until_archived, zxid_of,
};
use crate::backup::bucket::{Bucket, EXPIRES, back_up, copy_disk};
use crate::backup::restore::{configure, exits, fails, succeeds};
use harness::{Ensemble, PATIENCE, wait_until};
use serde_json::json;
use std::collections::BTreeMap;
use std::fs;

#[test]
fn a_copy_of_the_disks_is_a_branch_that_restores_whole_and_expires_only_after_a_choice() {
    // A standalone server continues with the same zxids, and an ensemble in a new epoch.
    for config in ["", "standaloneEnabled=false\n"] {
        let (bucket, config) = (Bucket::new(), format!("{config}{EXPIRES}"));
        let original = bucket.start("S", &config);
        let common = create_archived(&original.members[0], "/common");
        let mut copy = bucket.configure("S", &config);
        copy_disk(&original.members[0], &copy.members[0]);
        copy.start_all().unwrap();
        for (ensemble, path) in [(&copy, "/copy"), (&original, "/original")] {
            create_archived(&ensemble.members[0], path);
        }
        for ensemble in [&copy, &original] {
            wait_for_status(&ensemble.members[0], |status| status["fork"].is_string());
            back_up(&ensemble.members[0], "scheduled_1");
        }
        drop(copy);

        assert!(bucket.run("verify", 1).contains("several branches"));
        assert!(bucket.run("restore --at latest --data-dir refused", 1).contains("--branch"));
        assert_eq!(bucket.restored(&format!("--at {common}"), 0), ["common"]);
        let restore =
            |id: String| (bucket.restored(&format!("--at latest --branch {id}"), 0).join(" "), id);
        let branches = BTreeMap::from_iter(bucket.branches().into_iter().map(restore));
        assert_eq!(Vec::from_iter(branches.keys()), ["common copy", "common original"]);

        bucket.run(&format!("choose --branch {}", branches["common original"]), 0);
        assert_eq!(bucket.restored("--at latest", 0), ["common", "original"]);
        wait_for_status(&original.members[0], |status| status["fork"].is_null());
        create_archived(&original.members[0], "/later");
        back_up(&original.members[0], "scheduled_2");
        wait_until("the expiry", PATIENCE, || bucket.count("snapshots") == 1).unwrap();
        drop(original);
        assert!(bucket.run("verify", 0).contains("no damage"));
        assert_eq!(bucket.restored("--at latest", 0), ["common", "later", "original"]);
    }
}

/// An ensemble that has `/common`, and its copy, which also has `/copy`.
fn original_and_copy(bucket: &Bucket, config: &str) -> [Ensemble; 2] {
    let original = bucket.start("S", config);
    create_archived(&original.members[0], "/common");
    let mut copy = bucket.configure("S", config);
    copy_disk(&original.members[0], &copy.members[0]);
    copy.start_all().unwrap();
    create_archived(&copy.members[0], "/copy");
    [original, copy]
}

#[test]
fn a_time_after_a_fork_is_refused_though_both_branches_have_a_later_snapshot() {
    let bucket = Bucket::new();
    let [original, copy] = original_and_copy(&bucket, "");
    let time = jiff::Timestamp::now();
    back_up(&original.members[0], "scheduled_1");
    create_archived(&copy.members[0], "/later");
    create_archived(&original.members[0], "/original");
    assert!(bucket.run(&format!("restore --at {time} --data-dir new"), 1).contains("--branch"));
}

#[test]
fn a_fork_is_no_failed_drill_and_an_abandoned_ensemble_that_runs_is_reported() {
    let bucket = Bucket::new();
    let [original, _copy] = original_and_copy(&bucket, "");
    let member = &original.members[0];
    create_archived(member, "/original");
    assert!(bucket.run("drill", 1).contains("--branch"));

    let is_original = |id: &String| {
        bucket.restored(&format!("--at latest --branch {id}"), 0) == ["common", "original"]
    };
    let id = bucket.branches().into_iter().find(is_original).unwrap();
    bucket.run(&format!("choose --branch {id}"), 0);
    back_up(member, "scheduled_1");
    let status = wait_for_status(member, |status| status["expiryError"].is_string());
    assert!(status["expiryError"].to_string().contains("still uploads"), "{status}");
    assert_eq!(status["drillError"], json!(null));
}

#[test]
fn a_rebuild_gets_the_credentials_of_the_chosen_branch() {
    let bucket = Bucket::new();
    let [original, copy] = original_and_copy(&bucket, "archive.sealedFile=DIR/sealed\n");
    for (ensemble, name) in [(&copy, "copy"), (&original, "original")] {
        let records = bucket.count("records");
        // As long as those of a hundred users.
        fs::write(ensemble.members[0].dir.join("sealed"), "-".repeat(20_000) + name).unwrap();
        create_archived(&ensemble.members[0], &format!("/of-{name}"));
        create_archived(&ensemble.members[0], &format!("/of-{name}/next"));
        assert!(bucket.count("records") > records);
    }
    let location = zk_archive::Location { url: bucket.url(), ..Default::default() };
    let dir = harness::scratch().unwrap();
    let survey = zk_archive::Survey::take(&location).unwrap();
    for id in bucket.branches() {
        assert!(survey.branch(&id).unwrap().restore_credentials(dir.path()).unwrap());
        let sealed = fs::read_to_string(dir.path().join("restored-credentials")).unwrap();
        let sealed = &sealed[20_000..];
        assert!(
            bucket
                .restored(&format!("--at latest --branch {id}"), 0)
                .contains(&format!("of-{sealed}"))
        );
    }
}

#[test]
fn unreadable_credentials_are_reported_and_begin_no_new_writer() {
    let bucket = Bucket::new();
    let ensemble = bucket.start("S", "archive.sealedFile=DIR/sealed\n");
    let member = &ensemble.members[0];
    create_archived(member, "/a");
    fs::create_dir(member.dir.join("sealed")).unwrap();
    wait_for_status(member, |status| status["error"].to_string().contains("sealed"));
    for path in ["/b", "/c"] {
        let zxid = create(member, path);
        wait_for_status(member, |status| zxid_of(&status["restorable"]["until"]) == Some(zxid));
    }
    assert_eq!(member.log().matches("archiving the log").count(), 1);
}

#[test]
fn a_copy_from_before_the_archive_began_is_a_branch_too() {
    let (bucket, config) = (Bucket::new(), "standaloneEnabled=false\narchive.standby=true\n");
    let original = bucket.start("S", config);
    create(&original.members[0], "/common");
    let mut copy = bucket.configure("S", config);
    copy_disk(&original.members[0], &copy.members[0]);
    create(&original.members[0], "/original");
    assert_eq!(post(&original.members[0], "archive?active=true"), 200);
    wait_for_status(&original.members[0], |status| status["restorable"].is_object());
    drop(original);

    copy.start_all().unwrap();
    create(&copy.members[0], "/copy");
    assert_eq!(post(&copy.members[0], "archive?active=true"), 200);
    wait_for_status(&copy.members[0], |status| {
        status["fork"].is_string() && status["restorable"].is_object()
    });
    let restore = |id| bucket.restored(&format!("--at latest --branch {id}"), 0);
    let trees = Vec::from_iter(bucket.branches().into_iter().map(restore));
    assert_eq!(trees, [["common", "copy"], ["common", "original"]]);
}

#[test]
fn another_ensemble_with_higher_zxids_neither_continues_an_archive_nor_expires_it() {
    let bucket = Bucket::new();
    let start = |id, config: &str| {
        let mut ensemble = bucket.configure("S", config);
        fs::write(ensemble.members[0].dir.join("data/cluster-id"), id).unwrap();
        ensemble.start_all().unwrap();
        ensemble
    };
    create_archived(&start("first", "").members[0], "/first");
    let second = start("second", &format!("standaloneEnabled=false\n{EXPIRES}"));
    create_archived(&second.members[0], "/second");
    back_up(&second.members[0], "scheduled_1");
    let restore = |id| bucket.restored(&format!("--at latest --branch {id}"), 0);
    assert_eq!(Vec::from_iter(bucket.branches().into_iter().map(restore)), [["second"], ["first"]]);
}

#[test]
fn members_that_archive_at_once_are_no_fork_and_replace_no_object() {
    let bucket = Bucket::new();
    let mut ensemble = bucket.start("SSS", "");
    let (mut names, mut seen) = (Vec::new(), BTreeMap::new());
    for round in 0..3 {
        for member in &ensemble.members {
            names.push(format!("{round}{}", member.id));
            create_archived(member, &format!("/{}", names.last().unwrap()));
        }
        back_up(&ensemble.members[round], &format!("round-{round}"));
        ensemble.members[round].stop().unwrap();
        ensemble.start_all().unwrap();
        for (path, inode) in bucket.objects() {
            assert_eq!(*seen.entry(path.clone()).or_insert(inode), inode, "{path:?}");
        }
    }
    assert!(bucket.run("verify", 0).contains("no damage"));
    assert_eq!(bucket.restored("--at latest", 0), names);
}

#[test]
fn members_that_stop_one_after_the_other_archive_each_acknowledged_write() {
    let bucket = Bucket::new();
    let mut ensemble = bucket.configure("SSS", "archive.standby=true\n");
    for member in &ensemble.members {
        member.edit_config(|text| text.replace("intervalMs=100", "intervalMs=60000")).unwrap();
    }
    ensemble.start_all().unwrap();
    assert_eq!(post(&ensemble.members[0], "archive?active=true"), 200);
    wait_for_status(&ensemble.members[0], |status| status["restorable"].is_object());
    create(&ensemble.members[0], "/a");
    ensemble.members[0].stop().unwrap();
    ensemble.leader().unwrap();
    create(&ensemble.members[2], "/b");
    // The last member stops without a quorum.
    ensemble.members[1].kill();
    let is_alone = || {
        ensemble.members[2]
            .admin_page("/member")
            .is_some_and(|page| page.json()["serving"] == false)
    };
    wait_until("the loss of the quorum", PATIENCE, is_alone).unwrap();
    ensemble.members[2].stop().unwrap();
    assert_eq!(bucket.restored("--at latest", 0), ["a", "b"]);
}

#[test]
fn a_named_backup_outlasts_the_retention_until_its_name_is_deleted() {
    let bucket = Bucket::new();
    let ensemble = bucket.start("S", EXPIRES);
    let member = &ensemble.members[0];
    create_archived(member, "/a");
    let named = back_up(member, "before-upgrade");
    let at = format!("--at {}", named["zxid"].as_str().unwrap());
    let expire = |path: &str, snapshots| {
        create_archived(member, &format!("{path}1"));
        let last = create_archived(member, &format!("{path}2"));
        back_up(member, &format!("scheduled_{}", &path[1..]));
        wait_until("the expiry", PATIENCE, || bucket.count("snapshots") == snapshots).unwrap();
        wait_for_status(member, |status| zxid_of(&status["restorable"]["from"]) == Some(last))
    };

    let status = expire("/b", 2);
    assert_eq!((&status["namedBackups"], &status["gaps"]), (&json!([named["zxid"]]), &json!([])));
    assert!(bucket.run("verify", 0).contains("no damage"));
    // The versions that were used since then have expired.
    assert_eq!(bucket.restored(&at, 3), ["a"]);

    bucket.run("delete-backup --name other", 4);
    bucket.run("delete-backup --name before-upgrade", 0);
    assert_eq!(expire("/c", 1)["namedBackups"], json!([]));
    bucket.run(&format!("restore {at} --data-dir new"), 4);
}

#[test]
fn purge_keeps_the_logs_that_the_archive_lacks() {
    let bucket = Bucket::new();
    let mut ensemble = bucket.start("S", "archive.credentialsDir=DIR/credentials\n");
    let (member, credentials) = (&ensemble.members[0], ensemble.members[0].dir.join("credentials"));
    let connect = || {
        fs::create_dir(&credentials).and_then(|()| fs::write(credentials.join("AWS_REGION"), "a"))
    };
    connect().unwrap();
    create_archived(member, "/start");
    fs::remove_dir_all(&credentials).unwrap();
    wait_for_status(member, |status| status["error"].is_object());
    let last = (0..100).map(|number| create(member, &format!("/{number}"))).max().unwrap();
    assert!(zk_storage::list_snapshots(&member.dir.join("data/version-2")).unwrap().len() > 4);

    succeeds(&member.dir, "purge --data-dir data");
    ensemble.members[0].kill();
    connect().unwrap();
    ensemble.start_all().unwrap();
    assert_eq!(wait_until_archived(&ensemble.members[0], last)["gaps"], json!([]));
    let dir = &ensemble.members[0].dir;
    wait_until("the purge", PATIENCE, || succeeds(dir, "purge --data-dir data").contains("log."))
        .unwrap();
}

#[test]
fn no_server_starts_from_a_restore_that_has_not_finished() {
    let bucket = Bucket::new();
    create_archived(&bucket.start("S", "").members[0], "/a");
    let new = configure("S", "");
    let dir = &new.members[0].dir;
    let restore = |at| format!("archive restore {} --at {at} --data-dir data", bucket.url());
    exits(dir, &restore("0x900000000"), 4);
    fails(dir, "run zoo.cfg", "a restore has not finished");

    // As after a kill just before its end.
    succeeds(dir, &restore("latest"));
    fs::write(dir.join("data/version-2/restoring"), "").unwrap();
    fails(dir, "run zoo.cfg", "a restore has not finished");
    succeeds(dir, &restore("latest"));
}
