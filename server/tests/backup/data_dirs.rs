//! Restores from data directories that are written here, with gaps and damage at known places.

use crate::backup::restore::{PROGRAM, completes, exits, fails, succeeds};
use std::fs;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;
use zk_config::StorageConfig;
use zk_os::now;
use zk_protocol::client::OpCode;
use zk_protocol::ids::{Epoch, SessionId, WallMs, Xid, Zxid};
use zk_protocol::jute::Record;
use zk_protocol::moment::Moment;
use zk_protocol::txn::{Txn, TxnDigest, TxnEntry, TxnHeader};
use zk_storage::timeline::{DataDir, HistoryError, Source};
use zk_storage::{
    LogOptions, SnapshotOptions, TxnLog, list_snapshots, open_snapshot, save_snapshot,
};
use zk_tree::{DIGEST_VERSION, Database, Watches, open_unsafe};

/// A member's disk in `old`. Each transaction creates a TTL node, at the minute of its epoch and the
/// second of its counter.
struct Disk {
    dir: TempDir,
    log: TxnLog,
    database: Database,
}

#[derive(Clone, Copy, PartialEq)]
enum Fate {
    Logged,
    /// Committed while the member was down.
    Missed,
    /// Logged and never committed.
    Stale,
    /// Logged by a leader with `digest.enabled=false`.
    WithoutDigest,
}

impl Disk {
    /// Has an empty snapshot and three transactions of epoch 1.
    fn new() -> Self {
        let dir = harness::scratch().unwrap();
        let old = dir.path().join("old");
        fs::create_dir(&old).unwrap();
        let options =
            LogOptions { pre_alloc_bytes: 8192, ..LogOptions::of(&StorageConfig::default()) };
        let log = TxnLog::open(&old, options, Zxid::ZERO, &[]).unwrap();
        let mut disk = Disk { dir, log, database: Database::new() };
        disk.snapshot(0);
        disk.write(1, 1..=3, Fate::Logged);
        disk
    }

    fn path(&self) -> &Path {
        self.dir.path()
    }

    fn write(&mut self, epoch: i64, counters: impl Iterator<Item = u32>, fate: Fate) {
        for counter in counters {
            let zxid = Zxid::new(Epoch(epoch), counter);
            let time = WallMs(1000 * (60 * epoch + i64::from(counter)));
            let mut entry = TxnEntry {
                header: TxnHeader {
                    client_id: SessionId(1),
                    cxid: Xid(1),
                    zxid,
                    time,
                    op: OpCode::CREATE_TTL,
                },
                txn: Txn::CreateTtl {
                    path: format!("/{zxid}").into(),
                    data: Some(vec![b'x'; 1000].into()),
                    acl: open_unsafe().into(),
                    parent_cversion: children_and_counter(&self.database).1 + 1,
                    ttl_ms: 1000,
                },
                digest: None,
            };
            if fate != Fate::Stale {
                self.database.apply(&entry, &mut Vec::new(), &mut Watches::new());
                let digest =
                    TxnDigest { version: DIGEST_VERSION, tree_digest: self.database.digest() };
                entry.digest = (fate != Fate::WithoutDigest).then_some(digest);
            }
            if fate != Fate::Missed {
                self.log.append(zxid, &entry.to_vec()).unwrap();
                self.log.commit().unwrap();
            }
        }
    }

    fn snapshot(&mut self, zxid: i64) -> PathBuf {
        self.log.roll().unwrap();
        let (old, frozen) = (self.path().join("old"), self.database.freeze());
        save_snapshot(&old, Zxid(zxid), &frozen, SnapshotOptions::default()).unwrap()
    }

    /// The directory, and an archive of it.
    fn sources(&self) -> [String; 2] {
        let url = format!("file://{}/archive", self.path().display());
        completes(self.path(), &format!("archive import old {url}"));
        ["old".to_owned(), url]
    }

    fn restore(&self, from: &str, at: &str) -> (usize, i32) {
        completes(self.path(), &format!("archive restore {from} --at {at} --data-dir new"));
        let new = self.path().join("new/version-2");
        let (database, info) = open_snapshot(&list_snapshots(&new).unwrap()[0]).unwrap();
        assert_eq!(info.digest, Some((info.zxid, database.digest())));
        fs::remove_dir_all(new).unwrap();
        children_and_counter(&database)
    }

    fn lacks(&self, from: &str, at: &str, reason: &str) {
        let error =
            exits(self.path(), &format!("archive restore {from} --at {at} --data-dir new"), 4);
        assert!(error.contains(reason), "{error}");
    }

    fn refuses(&self, from: &str, at: &str, reason: &str) {
        fails(self.path(), &format!("archive restore {from} --at {at} --data-dir new"), reason);
    }
}

/// Of the root, without `/zookeeper`.
fn children_and_counter(database: &Database) -> (usize, i32) {
    let root = database.tree.get("/").unwrap();
    (root.num_children() - 1, root.stat_persisted().cversion)
}

fn damage(file: &Path) {
    let mut bytes = fs::read(file).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(file, bytes).unwrap();
}

#[test]
fn a_gap_at_the_end_of_an_epoch_is_found_and_named() {
    for snapshot in [0x1_0000_0005, 0x2_0000_0000] {
        let mut disk = Disk::new();
        disk.write(1, 4..=5, Fate::Missed);
        let snapshot = disk.snapshot(snapshot);
        disk.write(2, 1..=2, Fate::Logged);
        for from in disk.sources() {
            assert_eq!(disk.restore(&from, "0x100000003"), (3, 7));
            assert_eq!(disk.restore(&from, "1970-01-01T00:02:01.5Z"), (6, 7));
            disk.lacks(&from, "0x100000004", "to 1970-01-01T00:01:03.000Z (0x100000003), or from");
            disk.lacks(&from, "1970-01-01T00:01:04Z", "in a gap");
            disk.lacks(&from, "1970-01-01T00:00:01Z", "before the start");
            disk.lacks(&from, "0x200000003", "after the end");
            disk.lacks(&from, "1971-01-01T00:00:00Z", "after the end");
            assert!(exits(disk.path(), &format!("archive list {from}"), 3).contains("\ngap "));
        }
        damage(&snapshot);
        disk.refuses("old", "0x200000001", "is damaged");
        fs::remove_file(&snapshot).unwrap();
        disk.refuses("old", "latest", "leader's after 0x100000003");
        let mark = snapshot.with_file_name("gap");
        fs::write(mark.with_extension(snapshot.extension().unwrap()), "").unwrap();
        assert!(!exits(disk.path(), "archive list old", 3).contains("0x200000002"));
    }
}

#[test]
fn proposals_that_a_leaders_snapshot_replaced_are_not_history() {
    let mut disk = Disk::new();
    disk.write(1, 4..=5, Fate::Stale);
    disk.write(2, 1..=2, Fate::Missed);
    disk.snapshot(0x2_0000_0002);
    for from in disk.sources() {
        assert_eq!(disk.restore(&from, "0x100000003"), (3, 5));
        disk.lacks(&from, "0x100000004", "in a gap");
    }
}

#[test]
fn a_snapshot_at_the_start_of_an_epoch_is_no_gap() {
    let mut disk = Disk::new();
    disk.snapshot(0x2_0000_0000);
    disk.write(2, 1..=2, Fate::Logged);
    for from in disk.sources() {
        assert_eq!(disk.restore(&from, "1970-01-01T00:01:30Z"), (3, 5));
        assert_eq!(disk.restore(&from, "latest"), (5, 5));
    }
}

#[test]
fn a_disk_does_not_continue_an_epoch_whose_logs_are_purged() {
    let mut disk = Disk::new();
    disk.log.roll().unwrap();
    disk.write(2, 1..=2, Fate::Logged);
    disk.snapshot(0x2_0000_0002);
    let old = disk.path().join("old");
    let source = DataDir::new(old.clone(), old.clone(), None);
    let next = |after| source.transactions(Zxid(after)).unwrap().next().unwrap();
    assert_eq!(next(0x1_0000_0003).unwrap().zxid, Zxid(0x2_0000_0001));
    for name in ["snapshot.0", "log.100000001"] {
        fs::remove_file(old.join(name)).unwrap();
    }
    assert!(matches!(next(0x1_0000_0002), Err(HistoryError::Gap { .. })));
}

#[test]
fn a_zxid_above_the_end_of_its_epoch_is_refused() {
    let mut disk = Disk::new();
    disk.write(2, 1..=2, Fate::Logged);
    disk.lacks("old", "0x100000009", "no transaction 0x100000009");
    assert_eq!(disk.restore("old", "0x200000000"), (3, 5));
}

#[test]
fn a_restored_ensemble_starts_far_above_the_last_epoch_of_its_source() {
    let mut disk = Disk::new();
    disk.write(2, 1..=2, Fate::Logged);
    let new = disk.path().join("new/version-2");
    for from in disk.sources() {
        let restore = format!("archive restore {from} --at 0x100000002 --data-dir new");
        succeeds(disk.path(), &restore);
        let (_, info) = open_snapshot(&list_snapshots(&new).unwrap()[0]).unwrap();
        assert_eq!(info.zxid.epoch(), Epoch(10_002));
        fs::remove_dir_all(&new).unwrap();
    }
}

#[test]
fn a_wrong_digest_is_restored_only_on_request() {
    let mut disk = Disk::new();
    disk.write(1, 4..=4, Fate::Stale);
    disk.write(1, 5..=5, Fate::Logged);
    disk.refuses("old", "latest", "leader's after 0x100000003");
    assert_eq!(disk.restore("old", "latest --ignore-digest").0, 5);
}

#[test]
fn a_drill_does_not_pass_for_writes_without_a_digest() {
    let mut disk = Disk::new();
    disk.write(1, 4..=5, Fate::WithoutDigest);
    let [_, url] = disk.sources();
    fails(disk.path(), &format!("archive drill {url}"), "digest.enabled");
}

#[test]
fn a_fuzzy_snapshot_restores_only_moments_after_its_end() {
    let mut disk = Disk::new();
    let exact = disk.snapshot(0x1_0000_0003);
    fs::rename(&exact, exact.with_extension("100000001")).unwrap();
    for from in disk.sources() {
        assert_eq!(disk.restore(&from, "0x100000002"), (2, 3));
        assert_eq!(disk.restore(&from, "latest"), (3, 3));
    }
    fs::remove_file(exact.with_extension("0")).unwrap();
    disk.lacks("old", "0x100000002", "up to 0x100000003");
}

#[test]
fn an_import_continues_after_a_damaged_log_only_with_a_later_snapshot() {
    let mut disk = Disk::new();
    // Enough that the middle of the file is not padding.
    disk.write(1, 4..=16, Fate::Logged);
    let snapshot = disk.snapshot(0x1_0000_0010);
    disk.write(1, 17..=18, Fate::Logged);
    damage(&disk.path().join("old/log.100000001"));
    for from in disk.sources() {
        assert_eq!(disk.restore(&from, "0x100000002").0, 2);
        assert_eq!(disk.restore(&from, "latest"), (18, 18));
    }
    fs::remove_file(snapshot).unwrap();
    let import = format!("archive import old file://{}/other", disk.path().display());
    fails(disk.path(), &import, "log.100000001");
    exits(disk.path(), &import.replace("import old", "list"), 4);
    assert!(exits(disk.path(), "archive list old", 3).contains("log.100000001"));
}

#[test]
fn a_damaged_snapshot_is_reported_and_an_older_one_is_used() {
    let mut disk = Disk::new();
    let snapshot = disk.snapshot(0x1_0000_0003);
    disk.write(1, 4..=5, Fate::Logged);
    let [old, url] = disk.sources();
    let verify = format!("archive verify {url}");
    assert!(succeeds(disk.path(), &format!("{verify} -o json")).contains(r#""whole":true"#));
    let list = succeeds(disk.path(), &format!("archive list {url} -o json"));
    let list: serde_json::Value = serde_json::from_str(&list).unwrap();
    let history = disk.path().join("archive");
    damage(&history.join(list["snapshots"][1]["name"].as_str().unwrap()));
    damage(&snapshot);
    assert!(exits(disk.path(), &verify, 1).contains("damaged"));
    for from in [old, url] {
        assert_eq!(disk.restore(&from, "latest"), (5, 5));
    }
}

#[test]
fn an_imported_archive_shows_the_loss_of_its_last_segment() {
    let disk = Disk::new();
    let [_, url] = disk.sources();
    let history = disk.path().join("archive");
    fs::remove_dir_all(history.join("logs")).unwrap();
    disk.refuses(&url, "latest", "gap after");
    exits(disk.path(), &format!("archive verify {url}"), 1);
}

#[test]
fn a_killed_restore_can_be_repeated_and_a_finished_one_is_not_overwritten() {
    let disk = Disk::new();
    let restore = "archive restore old --at latest --data-dir new";
    // The kernel kills the process when its snapshot exceeds one block.
    let script = format!("ulimit -c 0; ulimit -f 1; exec env --default-signal \"$0\" {restore}");
    let killed =
        Command::new("sh").args(["-c", &script, PROGRAM]).current_dir(disk.path()).output();
    assert!(killed.unwrap().status.signal().is_some());
    let new = disk.path().join("new/version-2");
    assert_eq!(fs::read_dir(&new).unwrap().count(), 2);
    assert_eq!(list_snapshots(&new).unwrap(), []);
    succeeds(disk.path(), restore);
    fails(disk.path(), restore, "never overwrites");
}

#[test]
fn init_restores_only_the_empty_disk_of_a_new_ensembles_only_member() {
    let disk = Disk::new();
    let ([_, url], dir) = (disk.sources(), disk.path());
    let config = "dataDir=new\nclientPort=1\ninitLimit=5\nsyncLimit=5\nstandaloneEnabled=false\nserver.1=a:2:3\n";
    let init = |bootstrap, at| {
        format!(
            "init zoo.cfg --id 1 --bootstrap {bootstrap} --restore-from {url} --restore-at {at}"
        )
    };
    fs::write(dir.join("zoo.cfg"), format!("{config}server.2=b:2:3\n")).unwrap();
    fails(dir, &init(true, "latest"), "restore one member");
    fs::write(dir.join("zoo.cfg"), config).unwrap();
    assert!(succeeds(dir, &init(false, "latest")).contains("joins without a vote"));
    succeeds(dir, "init zoo.cfg --id 1 --bootstrap true");
    assert!(exits(dir, &init(true, "0x900000000"), 4).contains("after the end"));
    assert!(!dir.join("new/initialize").exists());
    assert!(succeeds(dir, &init(true, "latest")).contains("restored 7 nodes"));
    fs::remove_dir_all(dir.join("archive")).unwrap();
    assert!(succeeds(dir, &init(true, "latest")).contains("has data"));
    fs::remove_file(dir.join("new/restored-from")).unwrap();
    fails(dir, &init(true, "latest"), "data of an earlier ensemble");
    succeeds(dir, &init(false, "latest"));
}

#[test]
fn init_does_not_restore_again_after_the_ensemble_has_written_its_own_archive() {
    let disk = Disk::new();
    let ([_, source], dir) = (disk.sources(), disk.path());
    let own = format!("{source}-own");
    let config = format!("dataDir=new\nclientPort=1\narchive.url={own}\n");
    fs::write(dir.join("zoo.cfg"), config).unwrap();
    let init = "init zoo.cfg --id 1 --bootstrap true --restore-at latest --restore-from";
    succeeds(dir, &format!("{init} {source}"));
    completes(dir, &format!("archive import new {own}"));
    fs::remove_dir_all(dir.join("new")).unwrap();
    fails(dir, &format!("{init} {source}"), "has data");
}

#[test]
fn init_reports_what_it_restored_and_refuses_a_late_correction() {
    let mut disk = Disk::new();
    disk.snapshot(0x1_0000_0003);
    disk.write(1, 4..=5, Fate::Logged);
    let ([_, url], dir) = (disk.sources(), disk.path());
    let history = dir.join("archive");
    let snapshots = fs::read_dir(history.join("snapshots")).unwrap().flatten();
    damage(&snapshots.map(|entry| entry.path()).max().unwrap());
    fs::write(dir.join("zoo.cfg"), "dataDir=new\nclientPort=1\n").unwrap();
    let init = |from: &str, at| {
        format!(
            "init zoo.cfg --id 1 --bootstrap true --restore-report report --restore-from {from} --restore-at {at}"
        )
    };
    let printed = succeeds(dir, &init(&url, "latest"));
    let text = fs::read_to_string(dir.join("report")).unwrap();
    let report: serde_json::Value = text.parse().unwrap();
    assert!(report["url"] == *url && report["at"] == "latest", "{text}");
    for key in ["zxid", "time"] {
        assert!(printed.contains(report[key].as_str().unwrap()), "{text}");
    }
    assert!(report["warnings"].to_string().contains("older snapshot"));

    fs::remove_file(dir.join("report")).unwrap();
    fails(dir, &init(&url, "0x1"), "(at: \"latest\")");
    fails(dir, &init("file:///other", "latest"), "already restored");
    // Once the ensemble exists, the options no longer count.
    succeeds(dir, &init(&url, "0x1").replace("--bootstrap true", "--bootstrap false"));
    succeeds(dir, &init(&url, "latest"));
    assert_eq!(fs::read_to_string(dir.join("report")).unwrap(), text);
}

#[test]
fn a_moment_can_be_an_age_and_is_never_guessed() {
    for (text, age_ms) in
        [("10 minutes ago", 600_000), ("1h", 3_600_000), ("1d 1s ago", 86_401_000)]
    {
        let before = now();
        let Ok(Moment::Time(time)) = Moment::parse(text, zk_os::now()) else {
            panic!("{text} is no time")
        };
        assert!((before.0..=now().0).contains(&(time.0 + age_ms)));
    }
    for text in ["", "10:00:00", "2026-12-17T10:00:00", "0x-1", "100000002"] {
        assert!(Moment::parse(text, zk_os::now()).is_err(), "{text}");
    }
}
