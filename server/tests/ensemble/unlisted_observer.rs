//! `zabra observe`: its evidence, and what it refuses. `tests/interop` has its first day beside Apache's
//! members, and its faults.

use super::configure;
use super::wrong_trees::{configure_apache, create, lose_node_in};
use harness::{Ensemble, Observer};
use serde_json::Value;
use std::fs;
use std::path::Path;

const SERVER: &str = env!("CARGO_BIN_EXE_zabra");
const CONFIG: &str = "maxSessionTimeout=600000\nquorum.allowedAddresses=127.0.0.1\n";

fn observe(ensemble: &mut Ensemble) -> Observer {
    ensemble.start_all().unwrap();
    let mut observer = Observer::new(Path::new(SERVER), ensemble);
    observer.start().unwrap();
    observer.wait_until_it_follows().unwrap();
    observer
}

/// Creates a node, and returns the observer's count of agreed transactions once it has applied that.
fn create_and_wait(ensemble: &Ensemble, observer: &Observer, path: &str) -> u64 {
    let count = |report: &Value| report["observation"]["transactions"].as_u64().unwrap();
    let before = count(&observer.wait_until_it_follows().unwrap());
    create(&ensemble.members[0], path);
    // The session is a transaction, too.
    let report = observer.wait_until("to apply", |report| count(report) >= before + 2).unwrap();
    report["observation"]["agreedTransactions"].as_u64().unwrap()
}

fn restart_without(observer: &mut Observer, path: &str) {
    observer.stop().unwrap();
    let data_dir = observer.dir.join("data");
    lose_node_in(&data_dir, &data_dir, path);
    observer.start().unwrap();
}

fn a_difference_is_reported_for_good(mut ensemble: Ensemble) {
    let mut observer = observe(&mut ensemble);
    let agreed = create_and_wait(&ensemble, &observer, "/lost");
    assert!(agreed >= 2);
    observer
        .tool("doctor", &["--skip=backups"])
        .unwrap()
        .expect(0, "No digest has differed")
        .unwrap();

    restart_without(&mut observer, "/lost");
    observer.wait_until_it_follows().unwrap();
    create(&ensemble.members[0], "/next");
    let report = observer
        .wait_until("to differ", |report| report["observation"]["firstDifference"].is_object());
    let agreed = report.unwrap()["observation"]["agreedTransactions"].as_u64().unwrap();

    // A new snapshot makes the tree right again.
    observer.stop().unwrap();
    fs::remove_dir_all(observer.dir.join("data/version-2")).unwrap();
    observer.options.push("--now".to_owned());
    observer.start().unwrap();
    assert_eq!(create_and_wait(&ensemble, &observer, "/later"), agreed);
    let text = observer.tool("doctor", &["--compare"]).unwrap().expect(1, "has differed").unwrap();
    assert!(
        text.contains(" 0 different") && text.contains("[agreement] or [move] stand"),
        "{text}"
    );
    assert!(!text.contains("has agreed"), "{text}");
}

#[test]
fn a_tree_that_has_differed_never_counts_as_agreement() {
    a_difference_is_reported_for_good(configure("SSS", CONFIG));
}

#[test]
#[ignore = "needs Java"]
fn a_tree_that_has_differed_from_apaches_never_counts_as_agreement() {
    a_difference_is_reported_for_good(configure_apache(
        "J",
        &format!("{CONFIG}standaloneEnabled=false"),
    ));
}

#[test]
fn a_missing_node_that_the_login_may_not_read_is_no_agreement() {
    let mut ensemble = configure("SSS", &format!("{CONFIG}digest.enabled=false"));
    let mut observer = observe(&mut ensemble);
    create_and_wait(&ensemble, &observer, "/lost");
    observer.tool("shell", &["setAcl", "/lost", "ip:192.0.2.1:r"]).unwrap().expect(0, "").unwrap();
    create_and_wait(&ensemble, &observer, "/next");

    restart_without(&mut observer, "/lost");
    observer.wait_until_it_follows().unwrap();
    let doctor = observer.tool("doctor", &["--skip=backups", "--compare"]).unwrap();
    doctor.expect(0, "There is no evidence yet").unwrap();
}

fn an_emptied_ensemble_is_not_followed(mut ensemble: Ensemble) {
    let mut observer = observe(&mut ensemble);
    for path in ["/a", "/b", "/kept"] {
        create_and_wait(&ensemble, &observer, path);
    }
    let last = observer.report().unwrap()["lastZxid"].take();
    observer.stop().unwrap();
    for member in &mut ensemble.members {
        member.kill();
        fs::remove_dir_all(member.dir.join("data/version-2")).unwrap();
    }

    ensemble.start_all().unwrap();
    observer.start().unwrap();
    let has_decided = |report: &Value| report["fault"].is_string() || report["serving"] == true;
    let report = observer.wait_until("to decide", has_decided).unwrap();
    assert_eq!(report["lastZxid"], last, "{report}");
    observer.tool("doctor", &[]).unwrap().expect(1, "has lost data or was restored").unwrap();
}

#[test]
fn an_observer_keeps_its_copy_if_the_members_lose_their_disks() {
    an_emptied_ensemble_is_not_followed(configure("SSS", CONFIG));
}

#[test]
#[ignore = "needs Java"]
fn an_observer_keeps_its_copy_if_apaches_members_lose_their_disks() {
    let config = format!("{CONFIG}standaloneEnabled=false");
    an_emptied_ensemble_is_not_followed(configure_apache("J", &config));
}

/// With `is_watching`, the observer meets the old disks before their first write.
fn older_disks_are_not_followed(mut ensemble: Ensemble, is_watching: bool) {
    let mut observer = observe(&mut ensemble);
    create_and_wait(&ensemble, &observer, "/a");
    let copy = |ensemble: &Ensemble, from: &str, to: &str| {
        for member in &ensemble.members {
            let _missing = fs::remove_dir_all(member.dir.join(to));
            let mut cp = std::process::Command::new("cp");
            assert!(
                cp.arg("-r").args([from, to]).current_dir(&member.dir).status().unwrap().success()
            );
        }
    };
    copy(&ensemble, "data/version-2", "older");
    create_and_wait(&ensemble, &observer, "/a/lost");
    observer.stop().unwrap();
    ensemble.members.iter_mut().for_each(harness::Server::kill);
    copy(&ensemble, "older", "data/version-2");

    ensemble.start_all().unwrap();
    let has_decided = |report: &Value| report["fault"].is_string() || report["serving"] == true;
    if is_watching {
        observer.start().unwrap();
        observer.wait_until("to decide", has_decided).unwrap();
        observer.stop().unwrap();
    }
    // The second write hides the loss in the tree.
    for path in ["/later", "/a/later"].into_iter().take(1 + usize::from(is_watching)) {
        crate::backup::archiver::create(&ensemble.members[0], path);
    }
    observer.options.push("--now".to_owned());
    observer.start().unwrap();
    let report = observer.wait_until("to decide", has_decided).unwrap();
    assert_eq!(report["serving"], false, "{report}");
    observer.tool("doctor", &[]).unwrap().expect(1, "has lost data or was restored").unwrap();
    observer.tool("history", &["/a"]).unwrap().expect(0, "/a/lost").unwrap();
}

#[test]
fn an_observer_keeps_the_writes_that_older_disks_lack() {
    for is_watching in [true, false] {
        older_disks_are_not_followed(configure("SSS", CONFIG), is_watching);
    }
}

#[test]
#[ignore = "needs Java"]
fn an_observer_keeps_the_writes_that_apaches_older_disks_lack() {
    let config = format!("{CONFIG}standaloneEnabled=false");
    for is_watching in [true, false] {
        older_disks_are_not_followed(configure_apache("J", &config), is_watching);
    }
}

#[test]
fn a_setting_with_which_zabra_would_not_start_stands_in_the_way_of_a_move() {
    let mut ensemble = configure("SSS", CONFIG);
    let observer = observe(&mut ensemble);
    create_and_wait(&ensemble, &observer, "/a");
    let file = ensemble.dir().join("member.cfg");
    fs::write(&file, "dataDir=/data\nclientPort=2181\nssl.crl=true\n").unwrap();

    let doctor = observer.tool("doctor", &[&format!("--config={}", file.display())]).unwrap();
    let text = doctor.expect(1, "ssl.crl").unwrap();
    assert!(text.contains("[agreement] or [move] stand"), "{text}");
}

#[test]
fn a_dry_run_writes_nothing_and_a_directory_is_used_only_for_its_own_ensemble() {
    let mut ensemble = configure("SSS", CONFIG);
    ensemble.start_all().unwrap();
    let mut observer = Observer::new(Path::new(SERVER), &ensemble);
    observer.run_once(&["--dry-run"]).unwrap().expect(0, "The leader sends").unwrap();
    assert!(!observer.dir.exists());

    let own_dir = std::mem::replace(&mut observer.dir, ensemble.members[0].dir.join("data"));
    observer.run_once(&[]).unwrap().expect(2, "not an observer's").unwrap();
    observer.dir = own_dir;
    observer.start().unwrap();
    observer.wait_until_it_follows().unwrap();
    observer.run_once(&[]).unwrap().expect(2, "used by another observer").unwrap();
    observer.stop().unwrap();

    let mut other = configure("SSS", CONFIG);
    other.start_all().unwrap();
    observer.servers = other.connect_string();
    observer.run_once(&[]).unwrap().expect(2, "an ensemble with other members").unwrap();
}

#[test]
fn an_observer_restarts_while_its_ensemble_is_down_and_follows_when_it_returns() {
    let mut ensemble = configure("SSS", CONFIG);
    let mut observer = observe(&mut ensemble);
    let agreed = create_and_wait(&ensemble, &observer, "/a");
    observer.stop().unwrap();
    observer.tool("doctor", &[]).unwrap().expect(6, "does not run").unwrap();
    ensemble.members.iter_mut().for_each(harness::Server::kill);

    observer.start().unwrap();
    observer.wait_until("to look for a leader", |report| report["state"] == "looking").unwrap();
    observer.tool("doctor", &[]).unwrap().expect(1, "does not follow the ensemble").unwrap();
    observer.tool("history", &["/a"]).unwrap().expect(0, "create").unwrap();
    observer.tool("get", &["/a", "--at=latest"]).unwrap().expect(0, "").unwrap();
    ensemble.start_all().unwrap();
    assert!(create_and_wait(&ensemble, &observer, "/b") >= agreed + 2);
}

#[test]
fn closed_ports_and_a_standalone_server_are_named_before_anything_is_written() {
    let mut ensemble = configure("S", "");
    ensemble.start_all().unwrap();
    let observer = Observer::new(Path::new(SERVER), &ensemble);
    observer.run_once(&[]).unwrap().expect(2, "standaloneEnabled=false").unwrap();

    let mut ensemble = configure("SSS", CONFIG);
    ensemble.start_all().unwrap();
    let observer = Observer::new(Path::new(SERVER), &ensemble);
    let closed = ["-Dserver.1=127.0.0.1:1:2", "-Dserver.2=127.0.0.1:1:2"];
    observer
        .run_once(&closed)
        .unwrap()
        .expect(6, "server.2: the election port 127.0.0.1:2")
        .unwrap();
    assert!(!observer.dir.exists());
}

/// `cargo xtask test` leaves these out.
mod full {
    use super::*;

    #[test]
    fn without_digests_only_a_comparison_by_reading_is_evidence() {
        let mut ensemble = configure("SSS", &format!("{CONFIG}digest.enabled=false"));
        let mut observer = observe(&mut ensemble);
        create_and_wait(&ensemble, &observer, "/parent");
        assert_eq!(create_and_wait(&ensemble, &observer, "/parent/lost"), 0);
        let doctor = |observer: &Observer, option| {
            observer.tool("doctor", &["--skip=backups", option]).unwrap()
        };
        doctor(&observer, "--output=json").expect(0, r#""verdict":"noEvidence""#).unwrap();
        doctor(&observer, "--compare").expect(0, "Nothing that was checked stands").unwrap();

        restart_without(&mut observer, "/parent/lost");
        observer.wait_until_it_follows().unwrap();
        doctor(&observer, "--compare").expect(1, "differ in 1 node: /parent/lost.").unwrap();
    }

    #[test]
    fn an_observer_that_restarts_while_its_ensemble_is_down_reads_its_archive() {
        let mut ensemble = configure("SSS", CONFIG);
        ensemble.start_all().unwrap();
        let mut observer = Observer::new(Path::new(SERVER), &ensemble);
        observer.options.extend(["-DsnapCount=10", "-DsnapshotSizeFactor=0"].map(str::to_owned));
        observer.start().unwrap();
        observer
            .wait_until("to archive", |report| report["archive"]["restorable"].is_object())
            .unwrap();
        (0..20).for_each(|number| _ = create_and_wait(&ensemble, &observer, &format!("/{number}")));
        observer.stop().unwrap();
        ensemble.members.iter_mut().for_each(harness::Server::kill);

        let dir = observer.dir.join("data/version-2");
        let mut snapshots = zk_storage::list_snapshots(&dir).unwrap();
        let newest = snapshots.remove(0).zxid;
        snapshots.iter().for_each(|old| fs::remove_file(&old.path).unwrap());
        for logs in
            zk_storage::list_logs(&dir).unwrap().windows(2).filter(|logs| logs[1].0 < newest)
        {
            fs::remove_file(&logs[0].1).unwrap();
        }
        observer.start().unwrap();
        observer.wait_until("to look for a leader", |report| report["state"] == "looking").unwrap();
        observer.tool("history", &["/0", "--since=1h"]).unwrap().expect(3, "1 change").unwrap();
    }
}
