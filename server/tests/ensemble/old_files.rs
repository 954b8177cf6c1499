//! Old snapshots and logs: how long they are kept, and what happens if they are damaged.

use crate::ensemble::clients::{connect, create_with_retries, has_node};
use crate::ensemble::start;
use harness::http::{SUPER_DIGEST, SUPERUSER};
use harness::{PATIENCE, Server, wait_for, wait_until};
use serde_json::Value;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

const CHECKS: &str = "preAllocSize=64\ndiskCheckIntervalSeconds=1\n";

/// Waits until `disk` of the page `/member` meets a condition.
#[track_caller]
pub(crate) fn wait_for_disk(member: &Server, holds: impl Fn(&Value) -> bool) -> Value {
    let disk = || Some(member.admin_page("/member")?.json()["disk"].take());
    let found = wait_for("the disk's state", PATIENCE, || disk().filter(&holds));
    assert!(found.is_ok(), "{:?}\n{}", disk(), member.log_tail(30));
    found.unwrap()
}

pub(crate) fn doctor(member: &Server) -> String {
    let admin = format!("--admin=127.0.0.1:{}", member.admin_port);
    let mut doctor = Command::new(env!("CARGO_BIN_EXE_zabra"));
    let output = doctor.args(["doctor", "--timeout=60", &admin]).output();
    String::from_utf8(output.unwrap().stdout).unwrap()
}

/// Flips a bit of `text` in place.
fn damage(path: &Path, text: &str) {
    let bytes = fs::read(path).unwrap();
    let at = bytes.windows(text.len()).position(|window| window == text.as_bytes()).unwrap() + 1;
    let file = File::options().write(true).open(path).unwrap();
    file.write_all_at(&[bytes[at] ^ 1], at as u64).unwrap();
}

async fn write(member: &Server, path: &str) {
    create_with_retries(&connect(member.client).await, path).await;
}

/// Writes after each check of the disk, until a write is in another file than `log`. Returns that file.
async fn write_into_new_log(server: &Server, log: &Path, prefix: &str) -> PathBuf {
    for number in 0..10 {
        let before = wait_for_disk(server, Value::is_object);
        wait_for_disk(server, |now| now["lastCheck"] != before["lastCheck"]);
        let path = format!("{prefix}{number}");
        write(server, &path).await;
        let newest = server.find_log_with(path.as_bytes()).unwrap();
        if newest != log {
            return newest;
        }
    }
    panic!("{} does not end", log.display());
}

fn restart(member: &mut Server) {
    member.kill();
    member.start().unwrap();
    member.wait_until_it_serves().unwrap();
}

/// Starts a server and takes `count` snapshots. Returns all of them, oldest first.
async fn start_with_snapshots(config: &str, count: usize) -> (harness::Ensemble, Vec<PathBuf>) {
    let ensemble =
        start("S", &format!("{config}admin.rateLimiterIntervalInMS=0\n{}", SUPER_DIGEST));
    let server = &ensemble.members[0];
    for number in 0..count {
        write(server, &format!("/node{number}")).await;
        let taken =
            server.admin_request("GET", "/commands/snapshot").authorization(SUPERUSER).send();
        assert_eq!(taken.unwrap().status, 200);
    }
    let files = zk_storage::list_snapshots(&server.dir.join("data/version-2"));
    let paths = files.unwrap().into_iter().rev().map(|file| file.path).collect();
    (ensemble, paths)
}

#[tokio::test(flavor = "multi_thread")]
async fn autopurge_keeps_an_intact_snapshot_from_before_the_last_day() {
    let config = "autopurge.purgeInterval=1\ndiskReserveMaxBytes=0\n";
    let (mut ensemble, snapshots) = start_with_snapshots("", 6).await;
    let server = &mut ensemble.members[0];
    server.edit_config(|text| text + config).unwrap();
    damage(&snapshots[2], "/node0");
    for (path, hours) in snapshots.iter().zip([50, 40, 30, 20]) {
        let time = SystemTime::now() - Duration::from_secs(hours * 3600);
        File::open(path).unwrap().set_modified(time).unwrap();
    }
    restart(server);
    let base = format!("0x{}", snapshots[1].extension().unwrap().display());
    wait_for_disk(server, |disk| disk["undoFrom"]["zxid"] == *base);
    let kept: Vec<_> = snapshots.iter().map(|path| path.exists()).collect();
    assert_eq!(kept, [false, true, false, true, true, true, true]);
    assert!(server.metric("zk_undo_range_seconds").unwrap() >= 39 * 3600);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_only_snapshot_is_replaced_while_the_server_serves() {
    let (mut ensemble, snapshots) = start_with_snapshots(CHECKS, 1).await;
    let server = &mut ensemble.members[0];
    fs::remove_file(&snapshots[0]).unwrap();
    damage(&snapshots[1], "/node0");
    wait_for_disk(server, |disk| disk["lastDamage"]["repaired"] == true);
    assert!(doctor(server).contains("replaced a damaged file"));
    restart(server);
    assert!(has_node(server, "/node0").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_that_is_damaged_on_a_whole_quorum_is_replaced_and_a_lagging_member_gets_its_writes()
{
    let mut ensemble = start("SSS", &format!("{CHECKS}commitLogCount=0\nsnapshotSizeFactor=0\n"));
    write(&ensemble.members[0], "/first").await;
    ensemble.members[0].kill();
    // Each restart begins a log and an epoch, so the damaged log's absence leaves no gap in zxids.
    let restart_quorum = |ensemble: &mut harness::Ensemble| {
        ensemble.members[1..].iter_mut().for_each(Server::kill);
        for member in &mut ensemble.members[1..] {
            member.start().unwrap();
        }
    };
    for path in ["/second", "/third"] {
        restart_quorum(&mut ensemble);
        write(&ensemble.members[1], path).await;
    }
    for member in &ensemble.members[1..] {
        let log = member.find_log_with(b"/second").unwrap();
        damage(&log, "/second");
        let moved = log.with_file_name("damaged").join(log.file_name().unwrap());
        wait_until("the quarantine", PATIENCE, || moved.exists()).unwrap();
        let disk = wait_for_disk(member, |disk| disk["lastDamage"]["repaired"] == true);
        assert_ne!(disk["undoFrom"]["zxid"], "0x0");
    }
    ensemble.start_all().unwrap();
    assert!(has_node(&ensemble.members[0], "/second").await);

    // The leader's snapshot left a gap in this member's logs, which is no damage.
    let lagging = &ensemble.members[0];
    let mut disk = wait_for_disk(lagging, Value::is_object);
    for _ in 0..2 {
        disk = wait_for_disk(lagging, |now| now["lastCheck"] != disk["lastCheck"]);
    }
    assert_eq!(disk["lastDamage"], Value::Null);
    assert_ne!(disk["undoFrom"]["zxid"], "0x0");

    ensemble.members[0].kill();
    restart_quorum(&mut ensemble);
    assert!(has_node(&ensemble.members[1], "/second").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_only_log_of_a_quiet_server_ends_and_is_checked() {
    let ensemble = start("S", CHECKS);
    let server = &ensemble.members[0];
    write(server, "/first").await;
    let log = server.find_log_with(b"/first").unwrap();
    write_into_new_log(server, &log, "/later").await;
    damage(&log, "/first");
    wait_for_disk(server, |disk| disk["lastDamage"]["repaired"] == true);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_script_that_keeps_the_five_newest_logs_and_snapshots_loses_nothing() {
    let mut ensemble = start("S", CHECKS);
    let server = &mut ensemble.members[0];
    write(server, "/first").await;
    let first_log = server.find_log_with(b"/first").unwrap();
    let mut log = first_log.clone();
    for day in 0..6 {
        log = write_into_new_log(server, &log, &format!("/day{day}-")).await;
    }

    // It has no time to repair anything.
    server.kill();
    let script = "for kind in log snapshot; do ls -t $kind.* | tail -n +6 | xargs rm -f; done";
    let mut shell = Command::new("sh");
    let status = shell.args(["-c", script]).current_dir(log.parent().unwrap()).status();
    assert!(status.unwrap().success() && !first_log.exists());

    restart(server);
    for path in ["/first", "/day0-0", "/day5-0"] {
        assert!(has_node(server, path).await, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_replaces_the_needed_files_that_another_program_deletes_and_warns() {
    for deleted in ["log.", "snapshot."] {
        let (mut ensemble, snapshots) = start_with_snapshots("preAllocSize=64\n", 1).await;
        let server = &mut ensemble.members[0];
        write(server, "/before").await;
        // The status that shows this deletion has seen the other files.
        fs::remove_file(&snapshots[0]).unwrap();
        let newest = format!("0x{}", snapshots[1].extension().unwrap().display());
        wait_for_disk(server, |disk| disk["undoFrom"]["zxid"] == *newest);
        assert!(!server.log().contains("another program"));

        delete_files(snapshots[0].parent().unwrap(), deleted);
        write(server, "/after").await;
        let disk = wait_for_disk(server, |disk| disk["lastDamage"]["repaired"] == true);
        let problem = disk["lastDamage"]["problem"].to_string();
        assert!(problem.contains("another program has deleted") && problem.contains(deleted));

        restart(server);
        for path in ["/node0", "/before", "/after"] {
            assert!(has_node(server, path).await, "{path} without {deleted}*");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_writes_the_deleted_id_of_its_log_directory_again() {
    let mut ensemble = start("S", "dataLogDir=DIR/logs\n");
    let server = &mut ensemble.members[0];
    write(server, "/first").await;
    let dir = server.dir.join("logs/version-2");
    // Scripts take each file whose name begins with `log` for a log.
    let names = fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().file_name());
    let like_logs: Vec<_> =
        names.filter(|name| name.as_encoded_bytes().starts_with(b"log")).collect();
    assert_eq!(like_logs, ["log.1"]);

    let id = dir.join("ownLogDirId");
    fs::remove_file(&id).unwrap();
    server.wait_for_line(&["deleted the id of dataLogDir"]).unwrap();
    restart(server);
    assert!(id.exists() && has_node(server, "/first").await);
}

fn delete_files(dir: &Path, prefix: &str) {
    for entry in fs::read_dir(dir).unwrap().map(Result::unwrap) {
        if entry.file_name().to_string_lossy().starts_with(prefix) {
            fs::remove_file(entry.path()).unwrap();
        }
    }
}
