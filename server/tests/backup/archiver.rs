//! The archive has no gap, or one that the status names, whatever fails.

use harness::http::{SUPER_DIGEST, SUPERUSER};
use harness::wire::{code, op};
use harness::{Client, Connect, Ensemble, PATIENCE, Programs, S3, Server, wait_for, wait_until};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, fs, thread};
use zk_archive::{Archive, Location, Scope};
use zk_protocol::ids::Zxid;
use zk_storage::timeline::{HistoryError, Source};

const PROGRAM: &str = env!("CARGO_BIN_EXE_zabra");
const STANDBY: &str = "archive.standby=true\n";

fn programs() -> Programs {
    Programs { classpath: env::var("ZOOKEEPER_CLASSPATH").ok(), ..Programs::ours(PROGRAM) }
}

/// The data is in memory, so that other tests' disk writes do not delay the members.
fn configure(s3: &S3, layout: &str, config: &str) -> Ensemble {
    let archive = s3.config("demo");
    let config = format!(
        "{archive}archive.intervalMs=200\nsyncLimit=120\nminSessionTimeout=60000\n\
         maxSessionTimeout=60000\n{SUPER_DIGEST}{config}"
    );
    Ensemble::configure(&programs(), layout, &config).unwrap()
}

fn start(s3: &S3, layout: &str, config: &str) -> Ensemble {
    let mut ensemble = configure(s3, layout, config);
    ensemble.start_all().unwrap();
    ensemble
}

fn open(s3: &S3) -> Archive {
    let [url, endpoint, dir] = s3.location("demo");
    let location = Location {
        url,
        endpoint: Some(endpoint),
        credentials_dir: Some(dir.into()),
        ..Location::default()
    };
    Archive::open(&location).unwrap()
}

/// The files of a directory of the archive, oldest first.
fn files(s3: &S3, dir: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(s3.objects("demo").join(dir)).into_iter().flatten();
    let mut files: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}

pub(crate) fn post(member: &Server, command: &str) -> u16 {
    let path = format!("/commands/{command}");
    member.admin_request("POST", &path).authorization(SUPERUSER).send().unwrap().status
}

/// Creates a node in a session of its own, and returns the session's last zxid.
pub(crate) fn create(member: &Server, path: &str) -> Zxid {
    let mut client = Client::connect(member.client, &Connect::default()).unwrap();
    assert_eq!(client.create(path, b"", 0).unwrap(), code::OK);
    Zxid(client.ask(op::CLOSE_SESSION, b"").unwrap().zxid)
}

pub(crate) fn zxid_of(position: &Value) -> Option<Zxid> {
    let digits = position["zxid"].as_str()?.strip_prefix("0x")?;
    i64::from_str_radix(digits, 16).ok().map(Zxid)
}

#[track_caller]
pub(crate) fn wait_for_status(member: &Server, holds: impl Fn(&Value) -> bool) -> Value {
    let mut status = Value::Null;
    let found = wait_for("the status", PATIENCE, || {
        status = member.admin_page("/member")?.json()["archive"].take();
        holds(&status).then_some(())
    });
    assert!(found.is_ok(), "{status:#}\n{}", member.log_tail(20));
    status
}

#[track_caller]
pub(crate) fn wait_until_archived(member: &Server, zxid: Zxid) -> Value {
    wait_for_status(member, |status| {
        zxid_of(&status["restorable"]["until"]) >= Some(zxid)
            && status["error"].is_null()
            && status["lagSeconds"] == 0.0
    })
}

#[track_caller]
pub(crate) fn create_archived(member: &Server, path: &str) -> Zxid {
    let zxid = create(member, path);
    wait_until_archived(member, zxid);
    zxid
}

#[track_caller]
pub(crate) fn wait_for_error(member: &Server, reason: &str, text: &str) -> Value {
    wait_for_status(member, |status| {
        status["error"]["reason"] == reason && status["error"]["message"].to_string().contains(text)
    })
}

/// The clients' nodes in the archived log after a zxid. Fails at a gap or a damaged object.
fn archived_paths(s3: &S3, after: Zxid) -> Vec<String> {
    let mut archive = open(s3);
    assert_eq!(archive.verify(Scope::All, &mut |_, _| {}), []);
    let entries = archive
        .transactions(after)
        .unwrap()
        .map(|next| next.unwrap().decode().unwrap().into_owned());
    let paths = entries.filter_map(|entry| entry.txn.path().map(str::to_owned));
    paths.filter(|path| !path.starts_with("/zookeeper")).collect()
}

#[track_caller]
pub(crate) fn assert_doctor_finds(member: &Server, text: &str) {
    let mut doctor = Command::new(PROGRAM);
    doctor.args([
        "doctor",
        "--timeout=60",
        "--output=json",
        &format!("--server={}", member.client),
    ]);
    let output = doctor.arg(format!("--admin=127.0.0.1:{}", member.admin_port)).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains(text), "{output:?}");
}

#[test]
#[ignore = "needs an S3 server: cargo xtask test full"]
fn a_standby_continues_for_a_killed_archiver_in_a_new_epoch_without_a_gap() {
    let s3 = S3::start().unwrap();
    let mut ensemble = start(&s3, "SSS", STANDBY);
    let first = ensemble.leader().unwrap();
    assert_eq!(post(&ensemble.members[first], "archive?active=true"), 200);
    let start = create_archived(&ensemble.members[first], "/start");
    create(&ensemble.members[first], "/a");
    ensemble.members[first].kill();
    let second = ensemble.leader().unwrap();
    create(&ensemble.members[second], "/b");
    wait_until("the standby's session journal", PATIENCE, || {
        let id = ensemble.members[second].id.to_string();
        let server = |file: &PathBuf| Some(file.file_name()?.to_str()?.split('-').nth(1)? == id);
        files(&s3, "sessions").iter().any(|file| server(file) == Some(true))
    })
    .unwrap();
    assert_eq!(post(&ensemble.members[second], "archive?active=true"), 200);
    let end = create_archived(&ensemble.members[second], "/c");
    assert!(end.epoch() > start.epoch());
    assert_eq!(archived_paths(&s3, start), ["/a", "/b", "/c"]);

    // The first archiver is still active when it returns.
    ensemble.start_all().unwrap();
    create_archived(&ensemble.members[first], "/d");
    assert_eq!(archived_paths(&s3, start), ["/a", "/b", "/c", "/d"]);
}

#[test]
#[ignore = "needs an S3 server: cargo xtask test full"]
fn an_outage_of_the_storage_and_new_credentials_leave_no_gap() {
    let mut s3 = S3::start().unwrap();
    let ensemble = start(&s3, "S", "snapCount=20\n");
    let member = &ensemble.members[0];
    let start = create_archived(member, "/start");
    s3.kill();
    let seconds = env::var("BACKUP_OUTAGE_SECONDS").map_or(1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs(seconds);
    let (mut paths, mut last) = (Vec::new(), start);
    while paths.len() < 10 || Instant::now() < end {
        let path = format!("/{}", paths.len());
        last = create(member, &path);
        paths.push(path);
        thread::sleep(Duration::from_millis(100));
    }
    let status = wait_for_error(member, "StorageFailed", "Connection refused");
    assert_ne!(status["lagSeconds"], 0.0);
    assert_eq!(member.metric("zk_archive_failing"), Ok(1));
    assert_doctor_finds(member, "can't archive");

    s3.secret = "the-second-secret".into();
    s3.restart().unwrap();
    wait_for_error(member, "StorageFailed", "SignatureDoesNotMatch");
    s3.write_credentials().unwrap();
    assert_eq!(wait_until_archived(member, last)["gaps"], json!([]));
    assert_eq!(archived_paths(&s3, start), paths);
    assert_eq!(files(&s3, "snapshots").len(), 1);
}

#[test]
#[ignore = "needs an S3 server: cargo xtask test full"]
fn two_archivers_write_one_history_that_the_documented_script_restores_into_java() {
    let s3 = S3::start().unwrap();
    let ensemble = start(&s3, "SS", "");
    let wait_for_both = |zxid| {
        for member in &ensemble.members {
            wait_until_archived(member, zxid);
        }
    };
    let start = create(&ensemble.members[0], "/start");
    wait_for_both(start);
    let mut paths: Vec<_> = (0..40).map(|number| format!("/{number}")).collect();
    for (path, member) in paths.iter().zip(ensemble.members.iter().cycle()) {
        create(member, path);
    }
    wait_for_both(create(&ensemble.members[0], "/end"));
    paths.push("/end".into());
    drop(ensemble);
    assert_eq!(archived_paths(&s3, start), paths);

    let mut java = Ensemble::configure(&programs(), "J", "tickTime=30000\n").unwrap();
    let page = include_str!("../../../docs/inside/formats.md");
    let script = page.split("```").find_map(|block| block.strip_prefix("bash")).unwrap();
    let mut bash = Command::new("bash");
    bash.args(["-c", script, "to-data-dir"])
        .arg(s3.objects("demo"))
        .arg(java.members[0].dir.join("data"));
    assert!(bash.status().unwrap().success());
    java.start_all().unwrap();
    let mut client = Client::connect(java.members[0].client, &Connect::default()).unwrap();
    for path in paths {
        assert_eq!(client.create(&path, b"", 0).unwrap(), code::NODE_EXISTS, "{path}");
    }
}

#[test]
#[ignore = "needs an S3 server: cargo xtask test full"]
fn logs_that_were_purged_before_their_upload_are_a_gap_in_the_status() {
    let mut s3 = S3::start().unwrap();
    let mut ensemble = start(&s3, "S", "");
    let member = &mut ensemble.members[0];
    let before = create_archived(member, "/before");
    s3.kill();
    let lost = create(member, "/lost");
    let snapshot =
        member.admin_request("GET", "/commands/snapshot").authorization(SUPERUSER).send();
    assert_eq!(snapshot.unwrap().status, 200);
    member.stop().unwrap();
    member
        .wait_for_line(&[
            "the archive lacks the last transactions",
            &before.to_string(),
            &lost.to_string(),
        ])
        .unwrap();
    fs::remove_file(member.dir.join("data/version-2/log.1")).unwrap();
    s3.restart().unwrap();
    ensemble.start_all().unwrap();
    let member = &ensemble.members[0];
    let status = wait_until_archived(member, lost);
    assert_eq!(zxid_of(&status["gaps"][0]["from"]), Some(before));
    assert_eq!(zxid_of(&status["gaps"][0]["until"]), Some(lost));
    assert_doctor_finds(member, "The archive has a gap between");
    create_archived(member, "/after");
    assert_eq!(archived_paths(&s3, lost), ["/after"]);
    let next = open(&s3).transactions(before).unwrap().next();
    assert!(matches!(next, Some(Err(HistoryError::Gap { .. }))));
}

#[test]
#[ignore = "needs an S3 server: cargo xtask test full"]
fn the_next_archiver_fills_the_gap_of_one_that_was_synced_with_a_snapshot() {
    let s3 = S3::start().unwrap();
    let config = "standaloneEnabled=false\ncommitLogCount=0\nsnapshotSizeFactor=-1\n";
    let mut ensemble = start(&s3, "Ss", &format!("{STANDBY}{config}"));
    assert_eq!(post(&ensemble.members[1], "archive?active=true"), 200);
    let start = create_archived(&ensemble.members[1], "/start");
    ensemble.members[1].kill();
    let missed = create(&ensemble.members[0], "/missed");
    ensemble.start_all().unwrap();
    let status = wait_until_archived(&ensemble.members[1], missed);
    assert_eq!(zxid_of(&status["gaps"][0]["from"]), Some(start));
    assert_eq!(post(&ensemble.members[0], "archive?active=true"), 200);
    wait_until_archived(&ensemble.members[0], missed);
    wait_for_status(&ensemble.members[0], |status| status["gaps"] == json!([]));
    assert_eq!(archived_paths(&s3, start), ["/missed"]);
}

#[test]
#[ignore = "needs an S3 server: cargo xtask test full"]
fn a_damaged_segment_is_found_and_uploaded_again() {
    let s3 = S3::start().unwrap();
    let mut ensemble = start(&s3, "S", "");
    let start = create_archived(&ensemble.members[0], "/start");
    create_archived(&ensemble.members[0], "/a");
    ensemble.members[0].kill();
    fs::write(files(&s3, "logs").pop().unwrap(), "damage").unwrap();
    ensemble.start_all().unwrap();
    ensemble.members[0].wait_for_line(&["filled a gap"]).unwrap();
    wait_for_status(&ensemble.members[0], |status| {
        status["verification"].get("error") == Some(&Value::Null) && status["gaps"] == json!([])
    });
    assert_eq!(archived_paths(&s3, start), ["/a"]);
}

#[test]
#[ignore = "needs an S3 server: cargo xtask test full"]
fn a_backup_is_taken_once_for_each_name_and_lets_older_objects_expire() {
    let s3 = S3::start().unwrap();
    let ensemble =
        start(&s3, "S", &format!("{STANDBY}archive.retainDays=0\narchive.retainCount=1\n"));
    let member = &ensemble.members[0];
    let anonymous = member.admin_request("POST", "/commands/archive?active=true").send();
    assert_eq!(anonymous.unwrap().status, 401);
    assert_eq!(post(member, "archive?active=yes"), 400);
    assert_eq!(post(member, "backup?name=a/b"), 400);
    assert_eq!(post(member, "backup?name=nightly"), 409);
    assert_doctor_finds(member, "No member archives");
    assert_eq!(post(member, "archive?active=true"), 200);
    create_archived(member, "/start");
    create_archived(member, "/a");
    let last = create(member, "/b");
    assert_eq!(post(member, "backup?name=nightly"), 200);
    let status = wait_for_status(member, |status| status["backups"][0]["state"] == "completed");
    assert_eq!(zxid_of(&status["backups"][0]), Some(last));
    wait_for_status(member, |status| zxid_of(&status["restorable"]["from"]) == Some(last));
    wait_until("the expiry", PATIENCE, || files(&s3, "logs").len() == 1).unwrap();
    assert_eq!(post(member, "backup?name=nightly"), 200);
    let later = wait_for_status(member, |status| status["backups"][0]["state"] == "completed");
    assert_eq!(later["backups"][0]["started"], status["backups"][0]["started"]);
    assert_eq!(["snapshots", "logs"].map(|dir| files(&s3, dir).len()), [1, 1]);

    let now = Some(zk_os::now());
    let is_later = || open(&s3).complete_until() > now;
    wait_until("an idle ensemble's heartbeat", PATIENCE, is_later).unwrap();
}

#[test]
#[ignore = "needs an S3 server: cargo xtask test full"]
fn a_backup_waits_for_a_sync_with_the_leader_which_may_be_apaches() {
    let s3 = S3::start().unwrap();
    let ensemble = start(&s3, "SJ", "initLimit=240\n");
    let (member, leader) = (&ensemble.members[0], &ensemble.members[1]);
    assert_eq!(ensemble.leader(), Ok(1));
    create_archived(member, "/start");
    leader.pause().unwrap();
    assert_eq!(post(member, "backup?name=b"), 200);
    let is_completed = |status: &Value| status["backups"][0]["state"] == "completed";
    let status =
        wait_for_status(member, |status| is_completed(status) || !status["error"].is_null());
    leader.resume().unwrap();
    assert!(!is_completed(&status));
    wait_for_status(member, is_completed);
}

fn stop_after_three_snapshots(s3: &S3) -> Ensemble {
    let mut ensemble = start(s3, "S", "");
    let member = &mut ensemble.members[0];
    create_archived(member, "/start");
    for index in 0..2 {
        create_archived(member, &format!("/{index}"));
        assert_eq!(post(member, &format!("backup?name=scheduled_{index}")), 200);
        wait_for_status(member, |status| status["backups"][index]["state"] == "completed");
    }
    member.kill();
    ensemble
}

#[test]
#[ignore = "needs an S3 server: cargo xtask test full"]
fn an_unreadable_base_stops_the_expiry_but_not_the_verification() {
    let s3 = S3::start().unwrap();
    let mut ensemble = stop_after_three_snapshots(&s3);
    let snapshots = files(&s3, "snapshots");
    // The server lists this object and fails to send it, as with cold storage.
    fs::remove_file(&snapshots[1]).unwrap();
    std::os::unix::fs::symlink(s3.objects(""), &snapshots[1]).unwrap();
    let expiry = "archive.retainDays=0\narchive.retainCount=2\n";
    ensemble.members[0].edit_config(|text| text + expiry).unwrap();
    ensemble.start_all().unwrap();
    // A missing object ends the retries of the download, whose delays are random.
    ensemble.members[0].wait_for_line(&["Retrying"]).unwrap();
    fs::remove_file(&snapshots[1]).unwrap();
    let status = wait_for_status(&ensemble.members[0], |status| status["verification"].is_object());
    assert_eq!(status["verification"]["error"], Value::Null);
    assert!(status["expiryError"].as_str().unwrap().starts_with("can't read"));
    assert!(snapshots[0].exists());
}

#[test]
#[ignore = "needs an S3 server: cargo xtask test full"]
fn the_log_before_a_new_snapshot_and_the_base_of_an_expiry_are_verified() {
    for (dir, expiry) in
        [("logs", ""), ("snapshots", "archive.retainDays=0\narchive.retainCount=2\n")]
    {
        let s3 = S3::start().unwrap();
        let mut ensemble = stop_after_three_snapshots(&s3);
        let member = &mut ensemble.members[0];
        let snapshots = files(&s3, "snapshots");
        let damaged = match dir {
            "logs" => files(&s3, dir).pop().unwrap(),
            _ => snapshots[1].clone(),
        };
        fs::write(&damaged, "damage").unwrap();
        member.edit_config(|text| text + expiry).unwrap();
        ensemble.start_all().unwrap();
        wait_for_status(&ensemble.members[0], |status| {
            status["verification"].get("error") == Some(&Value::Null)
        });
        let name = damaged.file_name().unwrap().to_str().unwrap();
        ensemble.members[0].wait_for_line(&["failed its verification", name]).unwrap();
        assert!(snapshots[0].exists());
    }
}

#[test]
fn an_archive_names_its_origin_and_is_refused_if_another_one_is_expected() {
    let ensemble = Ensemble::start(&programs(), "S", "archive.url=file://DIR/archive").unwrap();
    let url = format!("file://{}/archive", ensemble.members[0].dir.display());
    Client::connect(ensemble.members[0].client, &Connect::default()).unwrap();
    let verify = |options: &[&str]| {
        Command::new(PROGRAM).args(["archive", "verify", &url]).args(options).output().unwrap()
    };
    wait_until("the archive", PATIENCE, || verify(&[]).status.success()).unwrap();

    let own = String::from_utf8(verify(&["--origin", &url]).stdout).unwrap();
    assert!(own.contains(&format!("origin      {url}, member ")), "{own}");
    let other = verify(&["--origin", "zk1.example.com"]);
    assert!(!other.status.success());
    assert!(String::from_utf8_lossy(&other.stderr).contains("not from zk1.example.com"));
}
