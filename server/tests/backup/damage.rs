//! What the commands say about damage of an archive that a server has written to a directory.

use crate::backup::archiver::{create_archived, post, wait_for_status};
use crate::backup::restore::{PROGRAM, configure, exits};
use harness::{Ensemble, S3};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A stopped server, and its archive with three snapshots and several segments after each.
struct Archived {
    ensemble: Ensemble,
    dir: PathBuf,
    url: String,
}

impl Archived {
    fn new() -> Self {
        let mut ensemble = configure("S", "");
        let dir = ensemble.members[0].dir.clone();
        let url = format!("file://{}/archive", dir.display());
        let lines = format!("archive.url={url}\narchive.intervalMs=100\n");
        ensemble.members[0].edit_config(|text| text + &lines).unwrap();
        ensemble.start_all().unwrap();
        let mut archived = Archived { ensemble, dir, url };
        let member = &archived.ensemble.members[0];
        create_archived(member, "/start");
        for round in 0..3 {
            if round > 0 {
                assert_eq!(post(member, &format!("backup?name=scheduled_{round}")), 200);
                wait_for_status(member, |status| {
                    status["backups"][round - 1]["state"] == "completed"
                });
            }
            for name in ["a", "b"] {
                create_archived(member, &format!("/{name}{round}"));
            }
        }
        archived.ensemble.members[0].stop().unwrap();
        assert_eq!(archived.verify_by_member()["verification"]["error"], Value::Null);
        archived
    }

    /// Runs the server until it has verified the archive.
    fn verify_by_member(&mut self) -> Value {
        self.ensemble.start_all().unwrap();
        let status =
            wait_for_status(&self.ensemble.members[0], |status| status["verification"].is_object());
        self.ensemble.members[0].kill();
        status
    }

    fn files(&self, dir: &str) -> Vec<PathBuf> {
        sorted(&self.dir.join("archive").join(dir))
    }

    #[track_caller]
    fn run(&self, command: &str, code: i32) -> String {
        exits(&self.dir, &format!("archive {command} {}", self.url), code)
    }
}

fn sorted(dir: &Path) -> Vec<PathBuf> {
    let mut files = Vec::from_iter(fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()));
    files.retain(|file| !name(file).contains('#'));
    files.sort();
    files
}

fn name(file: &Path) -> &str {
    file.file_name().unwrap().to_str().unwrap()
}

#[test]
fn verify_lists_all_damage_and_the_moments_that_remain() {
    let archive = Archived::new();
    let [logs, snapshots, sessions] =
        ["logs", "snapshots", "sessions"].map(|dir| archive.files(dir));
    let damaged = [&snapshots[0], &snapshots[1], &logs[0], logs.last().unwrap(), &sessions[0]];
    for file in damaged {
        fs::write(file, "damage\n".repeat(1000)).unwrap();
    }
    let report: Value = archive.run("verify -o json", 1).parse().unwrap();
    assert!(
        damaged.iter().all(|file| report["problems"].to_string().contains(name(file))),
        "{report}"
    );
    assert_eq!(report["gaps"].as_array().unwrap().len(), 2, "{report}");
    for end in ["from", "to"] {
        let zxid = report["restorable"][0][end]["zxid"].as_str().unwrap();
        archive.run(&format!("restore --at {zxid} --data-dir {end}"), 3);
    }
}

#[test]
fn a_restarted_member_reports_a_lost_start_until_it_would_have_expired() {
    let mut archive = Archived::new();
    fs::remove_file(&archive.files("snapshots")[0]).unwrap();
    let status = archive.verify_by_member();
    assert!(status["verification"]["error"].to_string().contains("lifecycle"), "{status}");
    assert_eq!(status["gaps"][0]["until"], status["restorable"]["from"]);
    let again = archive.verify_by_member();
    assert_eq!((&again["verification"]["error"], &again["gaps"]), (&Value::Null, &status["gaps"]));
    archive.run("verify", 1);
    archive.run("verify --latest", 0);
    let expiry = "archive.retainDays=0\narchive.retainCount=1\n";
    archive.ensemble.members[0].edit_config(|text| text + expiry).unwrap();
    archive.verify_by_member();
    assert_eq!(archive.files("snapshots").len(), 1);
    archive.run("verify", 0);
}

#[test]
fn a_closed_pipe_does_not_hide_damage() {
    let dir = harness::scratch().unwrap();
    for (command, file) in [("snapshot", "snapshot"), ("txnlog", "log")] {
        // More lines than the output's buffer holds.
        for zxid in 1..200 {
            fs::write(dir.path().join(format!("{file}.{zxid:x}")), [b'x'; 99]).unwrap();
        }
        let (_, closed) = std::io::pipe().unwrap();
        let mut verify = Command::new(PROGRAM);
        verify.args([command, "verify"]).arg(dir.path()).stdout(closed);
        assert_eq!(verify.status().unwrap().code(), Some(1));
        let printed = exits(dir.path(), &format!("{command} verify ."), 1);
        assert_eq!(printed.matches("damaged: ").count(), 199);
    }
}

#[test]
#[ignore = "needs an S3 server: cargo xtask test full"]
fn exit_codes_tell_a_missing_archive_from_wrong_credentials_and_an_outage() {
    let mut s3 = S3::start().unwrap();
    let (dir, list) = (Path::new("/"), format!("archive list {}", s3.arguments("demo").join(" ")));
    exits(dir, &list, 4);
    exits(dir, &list.replace("//bucket", "//other"), 4);
    s3.secret = "a-wrong-secret".into();
    s3.write_credentials().unwrap();
    exits(dir, &list, 5);
    s3.kill();
    exits(dir, &list, 6);
}

#[test]
fn a_drill_passes_only_if_the_newest_moment_is_restored_and_the_member_reports_it() {
    let mut archive = Archived::new();
    let passed: Value =
        exits(&archive.dir, "archive drill --config zoo.cfg -o json", 0).parse().unwrap();
    assert_eq!((&passed["nodes"], &passed["comparedAt"]), (&11.into(), &passed["at"]["zxid"]));
    let status = archive.verify_by_member();
    assert_eq!((&status["drill"], &status["drillError"]), (&passed, &Value::Null));

    // A restore would only warn, and use an older snapshot.
    fs::write(archive.files("snapshots").pop().unwrap(), "damage").unwrap();
    assert!(archive.run("drill", 1).contains("damaged"));
    archive.ensemble.start_all().unwrap();
    let member = &archive.ensemble.members[0];
    let status = wait_for_status(member, |status| status["drillError"].is_string());
    assert_eq!(status["drill"], passed);
    assert!(member.metric("zk_archive_drill_timestamp_seconds").unwrap() > 0);
}

/// `cargo xtask test` leaves these out.
mod full {
    use super::*;

    #[test]
    fn the_deletion_or_truncation_of_any_data_fails_the_verification() {
        let archive = Archived::new();
        let files = ["logs", "snapshots", "sessions"].map(|dir| archive.files(dir)).concat();
        for file in files {
            assert!(archive.run("verify", 0).contains("no damage"));
            let content = fs::read(&file).unwrap();
            fs::remove_file(&file).unwrap();
            assert!(archive.run("verify", 1).contains("\nrestorable "), "{file:?}");
            archive.run("list", if name(&file).ends_with(".jsonl.gz") { 0 } else { 3 });
            fs::write(&file, &content[..content.len() / 2]).unwrap();
            assert!(archive.run("verify", 1).contains(name(&file)), "{file:?}");
            fs::write(&file, content).unwrap();
        }
    }
}
