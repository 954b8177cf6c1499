//! Stored data that cannot be read is reported by its name.

use super::{ARCHIVE, PROGRAM, init_restored, releases, run, with_samples};
use crate::backup::archiver::wait_for_status;
use harness::http::SUPERUSER;
use harness::wire::code;
use harness::{Client, Connect, Ensemble, Observer, Programs};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use zk_protocol::client::OpCode;
use zk_protocol::ids::{SessionId, WallMs, Xid, Zxid};
use zk_protocol::txn::{Txn, TxnEntry, TxnHeader};
use zk_storage::{SnapshotOptions, save_snapshot};
use zk_tree::{Database, SECRET_NODE, Watches};

const GARBAGE: [&[u8]; 3] = [b"", b"\x01garbage\n", b"\xff\xfe"];

/// The last release's samples.
fn samples() -> Ensemble {
    let ensemble = with_samples(releases().last().unwrap());
    super::forget_membership(&ensemble);
    ensemble
}

fn files_below(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect()
}

/// Creates a file that not even root can read: a link to itself.
fn create_unreadable(path: &Path) {
    symlink(path.file_name().unwrap(), path).unwrap();
}

/// Replaces a file by each kind of garbage in turn, and passes its name to `check`.
fn for_each_damage(file: &str, check: impl Fn(&mut Ensemble, &str)) {
    for garbage in GARBAGE {
        println!("{file}: {}", garbage.escape_ascii());
        let mut ensemble = samples();
        fs::write(ensemble.dir().join(file), garbage).unwrap();
        check(&mut ensemble, file.rsplit('/').next().unwrap());
    }
}

#[test]
fn a_member_names_each_small_file_that_it_cannot_read() {
    for file in [
        "data/myid",
        "data/cluster-id",
        "data/archive-active",
        "data/zoo.cfg.dynamic.next",
        "data/version-2/acceptedEpoch",
        "data/version-2/currentEpoch",
        "data/version-2/expectedLogDirId",
        "log/version-2/ownLogDirId",
        "log/version-2/durableZxid",
    ] {
        for_each_damage(&format!("member-1/{file}"), |ensemble, name| {
            ensemble.members[0].start().unwrap();
            ensemble.members[0].wait_for_line(&[name]).unwrap();
        });
    }
}

#[test]
fn init_names_each_record_that_it_cannot_read() {
    for_each_damage("restored/restored-from", |ensemble, name| {
        init_restored(PROGRAM, ensemble.dir(), "file:///other", "").expect(1, name).unwrap();
    });
    for_each_damage("member-1/data/adoption-id", |ensemble, name| {
        let init = "init member-1/zoo.cfg --id 1 --adopt p-1";
        run(PROGRAM, ensemble.dir(), init).expect(1, name).unwrap();
    });
}

#[test]
fn init_stores_no_id_that_a_member_could_not_read() {
    let ensemble = super::configure(PROGRAM.as_ref(), "S");
    let dir = ensemble.dir();
    fs::write(dir.join("empty"), "\n").unwrap();
    for (option, code) in [("--cluster-id=", 2), ("--adopt=\t", 2), ("--adopt-file=empty", 1)] {
        let init = format!("init member-1/zoo.cfg --id 1 {option}");
        run(PROGRAM, dir, &init).expect(code, "one line of text").unwrap();
    }
    assert!(
        ["cluster-id", "adoption-id"]
            .iter()
            .all(|name| !dir.join("member-1/data").join(name).exists())
    );
}

#[test]
fn an_observer_replaces_no_file_that_it_cannot_read() {
    for file in ["observer.json", "zoo.cfg", "data/observation.json"] {
        for_each_damage(&format!("observer/{file}"), |ensemble, name| {
            let path = ensemble.dir().join("observer").join(file);
            let garbage = fs::read(&path).unwrap();
            let observer = Observer::new(PROGRAM.as_ref(), ensemble);
            observer.run_once(&[]).unwrap().expect(1, name).unwrap();
            assert_eq!(fs::read(path).unwrap(), garbage);
        });
    }
}

#[test]
fn a_verification_names_each_object_of_an_archive_that_it_cannot_read() {
    let ensemble = samples();
    let dir = ensemble.dir();
    for (archive, arguments) in [("archive", ARCHIVE), ("imported", "file://DIR/imported")] {
        for path in files_below(&dir.join(archive)) {
            let intact = fs::read(&path).unwrap();
            fs::write(&path, GARBAGE[1]).unwrap();
            let output = run(PROGRAM, dir, &format!("archive verify {arguments}"));
            let name = path.file_name().unwrap().to_str().unwrap();
            assert!(output.code != 0 && output.text.contains(name), "{name}: {output:?}");
            fs::write(path, intact).unwrap();
        }
    }
}

#[test]
fn an_archiver_reports_a_damaged_inventory() {
    let mut ensemble = samples();
    let objects = files_below(&ensemble.dir().join("archive"));
    let inventory = objects.iter().find(|path| path.ends_with("inventory.json"));
    fs::write(inventory.unwrap(), GARBAGE[1]).unwrap();
    ensemble.start_all().unwrap();
    wait_for_status(&ensemble.members[0], |status| {
        status["verification"]["error"].to_string().contains("inventory.json")
    });
}

#[test]
fn the_tools_name_an_object_of_an_archive_whose_name_they_cannot_read() {
    let ensemble = samples();
    let dir = ensemble.dir();
    let objects = files_below(&dir.join("archive"));
    let snapshot = objects.iter().find(|path| path.parent().unwrap().ends_with("snapshots"));
    fs::write(snapshot.unwrap().with_file_name("later.zstd"), "").unwrap();
    for command in ["verify", "list"] {
        let output = run(PROGRAM, dir, &format!("archive {command} {ARCHIVE}"));
        assert!(output.text.contains("snapshots/later.zstd has an unknown name"), "{output:?}");
    }
    run(PROGRAM, dir, &format!("archive verify {ARCHIVE}")).expect(0, "").unwrap();
}

#[test]
fn a_member_names_a_session_journal_that_it_cannot_read() {
    let mut ensemble = samples();
    let journal = files_below(&ensemble.dir().join("member-1/data/sessions")).remove(0);
    fs::write(&journal, GARBAGE[1]).unwrap();
    ensemble.start_all().unwrap();
    let member = &ensemble.members[0];
    let page = "/commands/session_journal?since=0&until=0&sessions=0x1&archive=false";
    assert_eq!(
        member.admin_request("GET", page).authorization(SUPERUSER).send().unwrap().status,
        200
    );
    member.wait_for_line(&[journal.to_str().unwrap(), "authors are missing"]).unwrap();
}

#[test]
fn an_archiver_names_a_session_journal_that_it_cannot_read() {
    let mut ensemble = samples();
    ensemble.start_all().unwrap();
    create_unreadable(&ensemble.dir().join("member-1/data/sessions/17.jsonl"));
    wait_for_status(&ensemble.members[0], |status| status.to_string().contains("17.jsonl"));
}

#[test]
fn a_member_does_not_start_if_it_cannot_tell_whether_its_disk_was_adopted() {
    let mut ensemble = samples();
    create_unreadable(&ensemble.dir().join("member-1/data/version-2/adopted"));
    ensemble.members[0].start().unwrap();
    ensemble.members[0].wait_for_line(&["can't read", "version-2/adopted"]).unwrap();
}

#[test]
fn doctor_names_a_snapshot_and_a_directory_that_it_cannot_read() {
    let ensemble = samples();
    let dir = ensemble.dir();
    create_unreadable(&dir.join("member-1/data/version-2/snapshot.1"));
    let output = run(PROGRAM, dir, "doctor --data-dir member-1/data --data-log-dir member-1/log");
    assert!(output.text.contains("version-2/snapshot.1:"), "{output:?}");

    create_unreadable(&dir.join("version-2"));
    run(PROGRAM, dir, "doctor --data-dir .").expect(1, "can't read").unwrap();
}

#[test]
fn a_leader_does_not_replace_keys_of_session_passwords_that_it_cannot_read() {
    let mut database = Database::new();
    let (client_id, zxid) = (SessionId(0), Zxid(1));
    let header = TxnHeader { client_id, cxid: Xid(0), zxid, time: WallMs(1), op: OpCode::CREATE };
    let txn = Txn::Create {
        path: SECRET_NODE.into(),
        data: Some(b"\x09of a later release".into()),
        acl: Vec::new().into(),
        ephemeral: false,
        parent_cversion: 0,
    };
    database.apply(&TxnEntry { header, txn, digest: None }, &mut Vec::new(), &mut Watches::new());

    let programs = Programs::ours(PROGRAM);
    let mut ensemble = Ensemble::configure(&programs, "S", "keyedPasswordsDelayMs=0\n").unwrap();
    let snapshots = ensemble.members[0].dir.join("data/version-2");
    fs::create_dir_all(&snapshots).unwrap();
    save_snapshot(&snapshots, zxid, &database.freeze(), SnapshotOptions::default()).unwrap();
    ensemble.start_all().unwrap();
    let member = &ensemble.members[0];
    let mut client = Client::connect(member.client, &Connect::default()).unwrap();
    assert_eq!(client.create("/after", b"", 0).unwrap(), code::OK);
    assert_eq!(member.find_log_with(SECRET_NODE.as_bytes()), None);
    member.wait_for_line(&["can't read", SECRET_NODE]).unwrap();
}
