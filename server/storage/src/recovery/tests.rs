//! Recovery, truncation and purge of real files.

use crate::log::search_log;
use crate::retention::inventory::take_inventory;
use crate::retention::scrub;
use crate::*;
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;
use zk_config::Compression;
use zk_protocol::client::OpCode;
use zk_protocol::ids::{Epoch, SessionId, WallMs, Xid, Zxid};
use zk_protocol::jute::Record;
use zk_protocol::txn::{Txn, TxnDigest, TxnEntry, TxnHeader};
use zk_tree::{DIGEST_VERSION, Database, Watches, open_unsafe};

pub(crate) const LOG: LogOptions = LogOptions {
    pre_alloc_bytes: 4096,
    force_sync: true,
    size_limit_bytes: None,
    fsync_warning_threshold: Duration::from_secs(60),
};

pub(crate) const RECOVER: RecoverOptions = RecoverOptions {
    commit_log_count: 5,
    commit_log_bytes_max: usize::MAX,
    db_autocreate: true,
    root_users: Vec::new(),
    trust_empty_snapshot: false,
    extended_types: false,
    snapshot: SnapshotOptions {
        compression: Compression::None,
        digest: true,
        last_processed: true,
    },
};

pub(crate) fn create(zxid: Zxid) -> TxnEntry<'static> {
    TxnEntry {
        header: TxnHeader {
            client_id: SessionId(1),
            cxid: Xid(1),
            zxid,
            time: WallMs(1_000),
            op: OpCode::CREATE,
        },
        txn: Txn::Create {
            path: format!("/n{:x}", zxid.0).into(),
            data: Some(zxid.0.to_be_bytes().to_vec().into()),
            acl: open_unsafe().into(),
            ephemeral: false,
            parent_cversion: -1,
        },
        digest: None,
    }
}

/// A disk in use, and the database that it leads to.
pub(crate) struct TestDisk {
    _temp: tempfile::TempDir,
    pub(crate) directories: Directories,
    pub(crate) snapshots: SnapshotDir,
    pub(crate) log: TxnLog,
    pub(crate) database: Database,
    pub(crate) logs_digests: bool,
}

impl TestDisk {
    pub(crate) fn new() -> Self {
        // In memory if possible, because only the files' content matters here.
        let memory = Path::new("/dev/shm");
        let temp = if memory.is_dir() {
            tempfile::tempdir_in(memory).unwrap()
        } else {
            tempfile::tempdir().unwrap()
        };
        let directories = Directories::open(temp.path(), temp.path(), true).unwrap();
        let recovered = recover_with(&directories, &RECOVER).unwrap();
        assert!(recovered.initialized);
        TestDisk {
            snapshots: SnapshotDir::new(&directories, RECOVER.snapshot),
            log: recovered.open_log(&directories, LOG).unwrap(),
            directories,
            _temp: temp,
            database: recovered.database,
            logs_digests: true,
        }
    }

    pub(crate) fn write(&mut self, zxids: impl IntoIterator<Item = i64>) {
        for zxid in zxids {
            let mut entry = create(Zxid(zxid));
            self.database.apply(&entry, &mut Vec::new(), &mut Watches::new());
            let digest = TxnDigest { version: DIGEST_VERSION, tree_digest: self.database.digest() };
            entry.digest = self.logs_digests.then_some(digest);
            self.log.append(Zxid(zxid), &entry.to_vec()).unwrap();
        }
        self.log.commit().unwrap();
    }

    pub(crate) fn snapshot(&mut self) {
        self.log.roll().unwrap();
        self.snapshots.save(self.database.last_processed(), &self.database.freeze()).unwrap();
    }

    pub(crate) fn purge(&self, retain: usize) -> Result<Purged, StorageError> {
        purge(&self.directories.snapshots(), &self.directories.logs(), retain, None)
    }

    /// Damage is an error.
    fn recover(&self) -> Result<Recovered, StorageError> {
        recover_with(&self.directories, &RECOVER)?.ensure_undamaged()
    }

    pub(crate) fn path(&self, name: &str) -> std::path::PathBuf {
        self.directories.snapshots().join(name)
    }
}

fn damage(path: &Path) {
    let mut bytes = fs::read(path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(path, bytes).unwrap();
}

/// Makes a log file one that Java wrote.
fn remove_link(path: &Path) {
    let file = fs::File::options().write(true).open(path).unwrap();
    file.write_all_at(&log::format::file_header(), 0).unwrap();
}

/// The names of snapshots and logs.
pub(crate) fn names(dir: &Path) -> Vec<String> {
    let mut names: Vec<String> = fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .filter(|name| name != log::watermark::WATERMARK_FILE)
        .collect();
    names.sort();
    names
}

#[test]
fn an_empty_disk_gets_the_snapshot_that_java_writes() {
    let member = TestDisk::new();
    assert_eq!(names(&member.directories.snapshots()), ["snapshot.0"]);
    assert!(member.recover().unwrap().initialized);
}

#[test]
fn an_empty_disk_without_autocreate_is_initialized_only_with_the_marker() {
    let temp = tempfile::tempdir().unwrap();
    let (data, log) = (temp.path().join("data"), temp.path().join("log"));
    let directories = Directories::open(&data, &log, true).unwrap();
    let options = RecoverOptions { db_autocreate: false, ..RECOVER };
    let recovered = recover_with(&directories, &options).unwrap();
    assert!(!recovered.initialized);
    assert_eq!(recovered.last_logged, Zxid(-1));
    assert!(is_empty_disk(&data, &log).unwrap());

    write_initialize_marker(&data, &log).unwrap();
    let recovered = recover_with(&directories, &options).unwrap();
    assert!(recovered.initialized);
    assert_eq!(recovered.last_logged, Zxid::ZERO);
    assert!(!data.join("initialize").exists() && !log.join("initialize").exists());
    assert!(!is_empty_disk(&data, &log).unwrap());
    assert!(recover_with(&directories, &options).unwrap().initialized);
}

#[test]
fn a_disk_is_recovered_from_snapshot_and_log() {
    let mut member = TestDisk::new();
    member.write(1..=20);
    member.snapshot();
    member.write(21..=30);
    let recovered = member.recover().unwrap();
    assert_eq!(recovered.last_logged, Zxid(30));
    assert_eq!(recovered.database.digest(), member.database.digest());
    assert_eq!(recovered.database.last_processed(), Zxid(30));
    let recent: Vec<i64> = recovered.recent.iter().map(|(zxid, _)| zxid.0).collect();
    assert_eq!(recent, [26, 27, 28, 29, 30]);
    let first = TxnEntry::from_slice(&recovered.recent[0].1).unwrap();
    assert_eq!(first.txn, create(Zxid(26)).txn);
}

#[test]
fn every_compression_reads_back_to_the_same_tree() {
    for compression in [Compression::None, Compression::Gzip, Compression::Snappy] {
        for (digest, last_processed) in [(true, true), (true, false), (false, true), (false, false)]
        {
            let mut member = TestDisk::new();
            member.write(1..=2_000);
            let options = SnapshotOptions { compression, digest, last_processed };
            let path = save_snapshot(
                &member.directories.snapshots(),
                Zxid(2_000),
                &member.database.freeze(),
                options,
            )
            .unwrap();
            let info = verify_snapshot(&SnapshotFile::at(&path).unwrap()).unwrap();
            assert_eq!(info.nodes, member.database.tree.node_count());
            assert_eq!(info.digest, digest.then(|| (Zxid(2_000), member.database.digest())));
            fs::remove_dir_all(member.directories.logs()).unwrap();
            fs::create_dir_all(member.directories.logs()).unwrap();
            save_snapshot(
                &member.directories.snapshots(),
                Zxid(2_000),
                &member.database.freeze(),
                options,
            )
            .unwrap();
            let recovered = member.recover().unwrap();
            assert_eq!(recovered.database.digest(), member.database.digest());
        }
    }
}

#[test]
fn a_snapshot_truncated_or_changed_anywhere_is_never_accepted() {
    let mut member = TestDisk::new();
    member.write(1..=3);
    for compression in [Compression::None, Compression::Gzip, Compression::Snappy] {
        let options = SnapshotOptions { compression, ..RECOVER.snapshot };
        let dir = member.directories.snapshots();
        let frozen = member.database.freeze();
        let path = save_snapshot(&dir, Zxid(3), &frozen, options).unwrap();
        let file = SnapshotFile::at(&path).unwrap();
        let bytes = fs::read(&path).unwrap();
        let whole = verify_snapshot(&file).unwrap();
        for cut in 0..bytes.len() {
            fs::write(&path, &bytes[..cut]).unwrap();
            let skimmed = snapshot::check(&file);
            match verify_snapshot(&file) {
                Err(StorageError::InvalidFile { .. }) => {
                    assert!(skimmed.is_err(), "{compression:?} cut at {cut}");
                }
                // Cut between two sections, it is a valid snapshot of an older server.
                Ok(info) => assert_eq!(info.nodes, whole.nodes, "{compression:?} cut at {cut}"),
                Err(other) => panic!("{compression:?} cut at {cut}: {other}"),
            }
        }
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 0x20;
            fs::write(&path, &changed).unwrap();
            // A purge checks as strictly as a start.
            assert_eq!(
                snapshot::check(&file).is_ok(),
                verify_snapshot(&file).is_ok(),
                "{compression:?} byte {at}"
            );
            // Bytes without meaning (dbid, a gzip header's time, the "/" of a seal) may differ.
            if let Ok(info) = verify_snapshot(&file) {
                assert_eq!(
                    SnapshotInfo { bytes: whole.bytes, ..info },
                    whole,
                    "{compression:?} byte {at}"
                );
            }
        }
        fs::remove_file(&path).unwrap();
    }
}

#[test]
fn an_older_snapshot_and_the_log_replace_a_damaged_newest_one() {
    let mut member = TestDisk::new();
    member.write(1..=10);
    member.snapshot();
    member.write(11..=20);
    member.snapshot();
    member.write(21..=25);
    damage(&member.path("snapshot.14"));
    let recovered = member.recover().unwrap();
    assert_eq!(recovered.last_logged, Zxid(25));
    assert_eq!(recovered.database.digest(), member.database.digest());
}

#[test]
fn a_damaged_newest_snapshot_is_an_error_if_the_logs_do_not_reach_it() {
    let mut member = TestDisk::new();
    member.write(1..=10);
    member.snapshot();
    member.write(11..=20);
    member.snapshot();
    member.write(21..=25);
    damage(&member.path("snapshot.14"));
    // Transactions 11 to 20 are in no log any more.
    fs::remove_file(member.path("log.b")).unwrap();
    let refused = member.recover().unwrap_err();
    assert!(
        matches!(refused, StorageError::LogGap { from: Zxid(10), to: Zxid(21), .. }),
        "{refused}"
    );
    // Neither are the later ones.
    fs::remove_file(member.path("log.15")).unwrap();
    let refused = member.recover().unwrap_err();
    assert!(matches!(refused, StorageError::NoUsableSnapshot { .. }), "{refused}");
}

#[test]
fn a_disk_with_nothing_but_damaged_snapshots_has_no_history() {
    let mut member = TestDisk::new();
    member.write(1..=3);
    member.snapshot();
    damage(&member.path("snapshot.0"));
    damage(&member.path("snapshot.3"));
    fs::remove_file(member.path("log.1")).unwrap();
    let refused = member.recover().unwrap_err();
    assert!(matches!(refused, StorageError::NoUsableSnapshot { .. }), "{refused}");
}

#[test]
fn an_incomplete_first_snapshot_is_rewritten() {
    let member = TestDisk::new();
    let bytes = fs::read(member.path("snapshot.0")).unwrap();
    fs::write(member.path("snapshot.0"), &bytes[..bytes.len() / 2]).unwrap();
    assert!(member.recover().unwrap().initialized);
    assert_eq!(fs::read(member.path("snapshot.0")).unwrap(), bytes);
}

#[test]
fn an_override_is_needed_for_one_start_only() {
    // The file that is lost, the end with snapshot.trust.empty, and the intact end.
    for (lost, trusted, intact) in [("snapshot.0", 3, 0), ("log.2", 3, 1), ("log.3", 2, 2)] {
        for (trust_empty_snapshot, end) in [(true, trusted), (false, intact)] {
            let mut member = TestDisk::new();
            for zxid in 1..=3 {
                member.write([zxid]);
                member.log.roll().unwrap();
            }
            fs::remove_file(member.path(lost)).unwrap();
            assert!(member.recover().unwrap_err().is_damage());
            if !trust_empty_snapshot {
                accept_loss_after(member.directories.data_dir(), Zxid(intact)).unwrap();
            }
            let options = RecoverOptions { trust_empty_snapshot, ..RECOVER };
            let first = recover_with(&member.directories, &options).unwrap();
            let second = member.recover().unwrap();
            assert_eq!([first.last_logged, second.last_logged], [Zxid(end); 2], "{lost}");
            assert_eq!(first.database.digest(), second.database.digest());
        }
    }
}

#[test]
fn an_adoption_accepts_logs_without_a_snapshot_only_from_the_first_transaction() {
    for first in [1, 2, Zxid::new(Epoch(2), 1).0] {
        let mut member = TestDisk::new();
        member.write(first..first + 3);
        fs::remove_file(member.path("snapshot.0")).unwrap();
        let config = zk_config::ServerConfig::without_file(&[]).unwrap();
        adopt(&member.directories, &config, "id").unwrap();
        assert_eq!(member.recover().is_ok(), first == 1);
    }
}

#[test]
fn a_missing_log_between_two_is_noticed() {
    let mut member = TestDisk::new();
    for start in [1, 11, 21] {
        member.write(start..start + 10);
        member.log.roll().unwrap();
    }
    fs::remove_file(member.path("log.b")).unwrap();
    let refused = member.recover().unwrap_err();
    assert!(
        matches!(refused, StorageError::LogGap { from: Zxid(10), to: Zxid(21), .. }),
        "{refused}"
    );
}

#[test]
fn a_new_epoch_is_no_gap() {
    let mut member = TestDisk::new();
    member.write(1..=3);
    member.write((1..=3).map(|counter| Zxid::new(Epoch(2), counter).0));
    let recovered = member.recover().unwrap();
    assert_eq!(recovered.last_logged, Zxid::new(Epoch(2), 3));
    assert_eq!(recovered.database.digest(), member.database.digest());
}

/// No zxid is missing, and a digest proves nothing. Its count makes the members compare their trees.
#[test]
fn transactions_missing_before_a_file_of_java_count_as_digest_mismatches() {
    let mut member = TestDisk::new();
    member.write(1..=3);
    let end = member.log.file_bytes();
    member.write(4..=5);
    member.log.roll().unwrap();
    member.write((1..=3).map(|counter| Zxid::new(Epoch(2), counter).0));
    remove_link(&member.path("log.200000001"));
    let log = member.path("log.1");
    fs::OpenOptions::new().write(true).open(&log).unwrap().set_len(end).unwrap();
    assert_eq!(member.recover().unwrap().database.digest_mismatches(), 3);
}

#[test]
fn every_reader_notices_that_the_end_of_an_epoch_is_missing() {
    use crate::timeline::{DataDir, Source};
    let at = |epoch, counter| Zxid::new(Epoch(epoch), counter);
    for kept_bytes in [None, Some(0), Some(512)] {
        let mut member = TestDisk::new();
        member.logs_digests = false;
        for epoch in 1..=3 {
            member.write(at(epoch, 1).0..=at(epoch, 8).0);
            member.log.roll().unwrap();
        }
        let (dir, path) = (member.directories.logs(), member.path("log.200000001"));
        match kept_bytes {
            None => fs::remove_file(path).unwrap(),
            Some(len) => fs::write(&path, &fs::read(&path).unwrap()[..len]).unwrap(),
        }
        assert!(matches!(member.recover(), Err(StorageError::LogGap { .. })));
        let source = DataDir::new(dir.clone(), dir, None);
        assert!(source.transactions(Zxid::ZERO).unwrap().any(|transaction| transaction.is_err()));
        let logs = take_inventory(&member.directories, 0).unwrap().logs;
        let finding = scrub::check_file(&logs[logs.len() - 2], Some(at(3, 1)), &mut |_| {});
        assert_eq!(finding.unwrap().unwrap().obsolete_at, at(2, 8));
        member.snapshot();
        assert!(member.snapshots.prepare_truncation(at(3, 0)).is_err());
        // The evidence outlives the file that has the link.
        assert_eq!(member.log.truncate(at(3, 0)).unwrap(), at(2, 8));
    }
}

#[test]
fn a_leaders_snapshot_at_the_end_of_an_epoch_is_no_damage() {
    let mut member = TestDisk::new();
    member.write(1..=3);
    member.snapshots.mark_gap(Zxid(9)).unwrap();
    member.snapshots.save(Zxid(9), &member.database.freeze()).unwrap();
    member.log.continue_after_snapshot(Zxid(9)).unwrap();
    let first = Zxid::new(Epoch(2), 1);
    member.write([first.0]);
    assert_eq!(member.recover().unwrap().last_logged, first);
    let files = take_inventory(&member.directories, 0).unwrap();
    let finding = scrub::check_file(&files.logs[0], Some(first), &mut |_| {});
    assert!(finding.unwrap().unwrap().is_expected_gap(&files, Zxid::ZERO));
}

#[test]
fn a_history_continues_after_a_snapshot_ahead_of_the_log() {
    let mut member = TestDisk::new();
    member.write(1..=3);
    // The leader sent its tree at 100.
    let mut sent = Database::new();
    sent.apply(&create(Zxid(100)), &mut Vec::new(), &mut Watches::new());
    member.snapshots.save(Zxid(100), &sent.freeze()).unwrap();
    member.log.continue_after_snapshot(Zxid(100)).unwrap();
    member.database = sent;
    member.write(101..=103);
    let recovered = member.recover().unwrap();
    assert_eq!(recovered.last_logged, Zxid(103));
    assert_eq!(recovered.database.digest(), member.database.digest());
}

/// The missing transactions leave the digest unchanged, like those that create sessions.
#[test]
fn the_log_does_not_replace_a_damaged_snapshot_that_a_leader_sent() {
    let epoch_start = Epoch(2).start();
    for (zxid, is_marked, is_complete) in [
        (Zxid(100), false, false),
        (epoch_start, true, false),
        (epoch_start, false, true),
        (Zxid(3), true, true),
    ] {
        let mut member = TestDisk::new();
        member.write(1..=3);
        if is_marked {
            member.snapshots.mark_gap(zxid).unwrap();
        }
        damage(&member.snapshots.save(zxid, &member.database.freeze()).unwrap());
        member.log.continue_after_snapshot(zxid).unwrap();
        member.write([epoch_start.next().0]);
        assert_eq!(member.recover().is_ok(), zxid == Zxid(3), "{zxid}");
        remove_link(&member.path("log.200000001"));
        assert_eq!(member.recover().is_ok(), is_complete, "{zxid}");
    }
}

#[test]
fn truncation_also_deletes_newer_snapshots() {
    let mut member = TestDisk::new();
    member.write(1..=10);
    member.snapshot();
    let digest_at_10 = member.database.digest();
    member.write(11..=20);
    member.snapshot();
    member.write(21..=22);
    member.snapshots.prepare_truncation(Zxid(10)).unwrap();
    // After an interruption here, the whole history is still there.
    assert_eq!(member.recover().unwrap().last_logged, Zxid(22));
    assert_eq!(member.log.truncate(Zxid(10)).unwrap(), Zxid(10));
    let recovered = member.recover().unwrap();
    assert_eq!(recovered.last_logged, Zxid(10));
    assert_eq!(recovered.database.digest(), digest_at_10);
}

#[test]
fn a_truncation_to_an_unreachable_position_is_refused_before_any_change() {
    let mut member = TestDisk::new();
    member.write(1..=10);
    member.snapshot();
    member.write(11..=20);
    member.snapshot();
    fs::remove_file(member.path("log.b")).unwrap();
    fs::remove_file(member.path("snapshot.0")).unwrap();
    let before = names(&member.directories.snapshots());
    for to in [5, 15] {
        let refused = member.snapshots.prepare_truncation(Zxid(to)).unwrap_err();
        assert!(matches!(refused, StorageError::CantTruncate { .. }), "{refused}");
    }
    assert_eq!(names(&member.directories.snapshots()), before);
}

#[test]
fn a_leftover_of_an_interrupted_snapshot_is_deleted() {
    let member = TestDisk::new();
    fs::write(member.path("tmp.snapshot.5"), b"half").unwrap();
    member.recover().unwrap();
    assert_eq!(names(&member.directories.snapshots()), ["snapshot.0"]);
}

#[test]
fn a_purge_keeps_intact_snapshots_and_the_logs_that_they_need() {
    let mut member = TestDisk::new();
    let mut next = 1;
    for _ in 0..6 {
        member.write(next..next + 5);
        member.snapshot();
        next += 5;
    }
    member.write(next..next + 2);
    damage(&member.path("snapshot.19"));
    let purged = member.purge(3).unwrap();
    assert_eq!(purged.oldest_kept, Some(Zxid(15)));
    assert_eq!(
        names(&member.directories.snapshots()),
        [
            "log.10",
            "log.15",
            "log.1a",
            "log.1f",
            "log.b",
            "snapshot.14",
            "snapshot.19",
            "snapshot.1e",
            "snapshot.f"
        ]
    );
    // Each remaining snapshot leads to the end of the history.
    for newest in ["snapshot.1e", "snapshot.19", "snapshot.14"] {
        let recovered = member.recover().unwrap();
        assert_eq!(recovered.database.digest(), member.database.digest());
        fs::remove_file(member.path(newest)).unwrap();
    }
    let recovered = member.recover().unwrap();
    assert_eq!(recovered.database.digest(), member.database.digest());
}

#[test]
fn a_purge_with_too_few_snapshots_deletes_nothing() {
    let mut member = TestDisk::new();
    member.write(1..=5);
    member.snapshot();
    let before = names(&member.directories.snapshots());
    assert_eq!(member.purge(3).unwrap(), Purged::default());
    assert_eq!(names(&member.directories.snapshots()), before);
}

#[test]
fn a_log_that_spans_several_snapshots_is_kept_for_the_oldest() {
    let mut member = TestDisk::new();
    member.write(1..=5);
    for zxid in 6..=9 {
        // Snapshots without a new log file, as a learner writes them.
        member.write([zxid]);
        member.snapshots.save(Zxid(zxid), &member.database.freeze()).unwrap();
    }
    member.purge(3).unwrap();
    assert_eq!(
        names(&member.directories.snapshots()),
        ["log.1", "snapshot.7", "snapshot.8", "snapshot.9"]
    );
}

#[test]
fn a_check_stops_reading_a_deleted_file() {
    let mut member = TestDisk::new();
    for zxid in 1..=8 {
        let mut entry = create(Zxid(zxid));
        if let Txn::Create { data, .. } = &mut entry.txn {
            *data = Some(vec![1; 512 << 10].into());
        }
        member.database.apply(&entry, &mut Vec::new(), &mut Watches::new());
        member.log.append(Zxid(zxid), &entry.to_vec()).unwrap();
    }
    member.snapshot();
    let files = take_inventory(&member.directories, 0).unwrap();
    for (file, next) in [(&files.snapshots[1], None), (&files.logs[0], Some(Zxid(9)))] {
        let mut read = 0;
        let checked = scrub::check_file(file, next, &mut |bytes| {
            let _ = fs::remove_file(&file.path);
            read += bytes;
        });
        assert!(read < 3 << 20 && !matches!(checked, Ok(None)), "{read}");
    }
}

#[test]
fn a_verified_snapshot_is_read_again_only_if_it_has_changed() {
    let member = TestDisk::new();
    let mut files = take_inventory(&member.directories, 0).unwrap();
    let (file, mut verified) = (&mut files.snapshots[0], scrub::Verified::default());
    assert!(verified.check(file, &mut |_| {}).unwrap().is_none());
    verified.check(file, &mut |_| panic!("read again")).unwrap();
    damage(&file.path);
    file.modified.0 += 1;
    assert!(verified.check(file, &mut |_| {}).unwrap().is_some());
}

#[test]
fn a_missing_log_is_damage_unless_it_is_marked_or_java_was_the_member() {
    let mut member = TestDisk::new();
    let dir = member.directories.snapshots();
    for zxid in 1..=6 {
        member.write([zxid]);
        member.snapshot();
        if zxid == 3 {
            fs::write(member.path("acceptedEpoch"), "0").unwrap();
            super::take_over_from_java(&member.directories, true).unwrap();
            files::epochs::Epochs::open(&dir, Zxid(zxid)).unwrap();
        }
    }
    for name in ["log.2", "snapshot.2", "log.5"] {
        fs::remove_file(member.path(name)).unwrap();
    }
    let is_expected = |index: usize| {
        let files = take_inventory(&member.directories, 0).unwrap();
        let next = files.logs[index + 1].zxid;
        let finding = scrub::check_file(&files.logs[index], Some(next), &mut |_| {});
        finding.unwrap().unwrap().is_expected_gap(&files, gaps_marked_from(&dir).unwrap())
    };
    assert_eq!([0, 2].map(is_expected), [true, false]);
    member.snapshots.mark_gap(Zxid(5)).unwrap();
    assert!(is_expected(2));
}

#[test]
fn logs_that_were_copied_without_the_other_files_may_have_unmarked_gaps() {
    let mut member = TestDisk::new();
    member.write(1..=3);
    member.snapshot();
    let marked_from = || {
        super::take_over_from_java(&member.directories, false).unwrap();
        gaps_marked_from(&member.directories.snapshots()).unwrap()
    };
    assert_eq!(marked_from(), Zxid::ZERO);
    fs::remove_file(member.path("durableZxid")).unwrap();
    assert_eq!(marked_from(), Zxid(3));
}

#[test]
fn a_log_that_lost_the_end_of_an_epoch_is_not_sent_to_a_learner() {
    let at = |epoch, counter| Zxid::new(Epoch(epoch), counter);
    let mut member = TestDisk::new();
    for epoch in 1..=3 {
        member.write(at(epoch, 1).0..=at(epoch, 5).0);
        member.log.roll().unwrap();
    }
    let dir = member.directories.logs();
    let search = |from| search_log(&dir, from, Zxid::ZERO, at(3, 5), u64::MAX, || {});
    let finds_gap = |from| matches!(search(from), Err(StorageError::LogGap { .. }));
    assert_eq!(search(at(1, 2)).unwrap(), Some(at(1, 2)));
    assert_eq!(search(at(2, 7)).unwrap(), Some(at(2, 5)));

    let second = dir.join("log.200000001");
    let mut reader = read_log_file(&second);
    assert_eq!(reader.nth(2).unwrap().unwrap().0, at(2, 3));
    let file = fs::File::options().write(true).open(&second).unwrap();
    file.set_len(reader.position().unwrap().1).unwrap();
    assert!(finds_gap(at(1, 2)));
    assert_eq!(search(at(2, 3)).unwrap(), None);
    // This learner must not truncate the transaction that the leader's disk has lost.
    assert_eq!(search(at(2, 4)).unwrap(), None);

    fs::remove_file(&second).unwrap();
    assert!(finds_gap(at(1, 2)));
    assert_eq!(search(at(1, 5)).unwrap(), None);
    assert_eq!(search(at(3, 1)).unwrap(), Some(at(3, 1)));

    // Without a link, nothing proves where the epoch ended.
    remove_link(&dir.join("log.300000001"));
    assert!(finds_gap(at(1, 2)));
    assert_eq!(search(at(1, 5)).unwrap(), None);
}

#[test]
fn the_history_of_a_standalone_server_continues_after_its_counter_overflows() {
    use crate::timeline::{DataDir, Source};
    let overflow = 1 << 32;
    for last in [overflow, overflow + 2] {
        let mut member = TestDisk::new();
        member.write([overflow - 3]);
        member.snapshot();
        member.write(overflow - 2..overflow);
        // As if the nodes of these transactions had been deleted.
        member.database = Database::new();
        member.write(overflow..=last);
        member.snapshot();
        let dir = member.directories.snapshots();
        let source = DataDir::new(dir.clone(), dir, None);
        let read = source.transactions(Zxid(overflow - 3)).unwrap();
        let zxids: Vec<_> =
            read.map(|transaction| transaction.unwrap().position().zxid.0).collect();
        assert_eq!(zxids, Vec::from_iter(overflow - 2..=last));
    }
}
