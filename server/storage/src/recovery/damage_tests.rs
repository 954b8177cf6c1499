//! Recovery after damage. Either everything that was synced is recovered, or the member reports what
//! is intact and does not vote.

use super::quarantine::*;
use super::tests::{LOG, RECOVER, TestDisk, names};
use super::{recover_epochs, take_over_from_java};
use crate::files::epochs::Epochs;
use crate::files::quarantine::*;
use crate::log::watermark;
use crate::log::watermark::WATERMARK_FILE;
use crate::*;
use proptest::prelude::*;
use std::fs;
use std::path::Path;
use zk_config::ServerConfig;
use zk_protocol::ids::Zxid;

fn cases() -> u32 {
    let cases = std::env::var("ZABRA_DISK_CASES").ok();
    cases.and_then(|cases| cases.parse().ok()).unwrap_or(192)
}

/// An event in the normal life of a disk.
#[derive(Clone, Debug)]
enum Step {
    /// This many transactions.
    Write(i64),
    /// A snapshot, and a new log file.
    Snapshot,
    /// A snapshot without a new log file, as a learner writes it.
    SnapshotAlone,
    /// A new log file.
    Roll,
    /// The process is killed, and another one opens the log.
    Restart,
    /// The first transaction of a new epoch.
    Epoch,
    Purge,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (1_i64..8).prop_map(Step::Write),
        1 => Just(Step::Snapshot),
        1 => Just(Step::SnapshotAlone),
        1 => Just(Step::Roll),
        1 => Just(Step::Restart),
        1 => Just(Step::Epoch),
        1 => Just(Step::Purge),
    ]
}

/// Damage to one file.
#[derive(Clone, Debug)]
enum Damage {
    /// Some bits of one byte change.
    Flip(u8),
    /// The file ends here.
    Cut,
    /// This many bytes read as zeros, like a block that never reached the disk.
    Zero(usize),
    /// These bytes replace others.
    Garble(Vec<u8>),
    /// These bytes are appended.
    Append(Vec<u8>),
}

fn damage() -> impl Strategy<Value = Damage> {
    prop_oneof![
        (1_u8..=255).prop_map(Damage::Flip),
        Just(Damage::Cut),
        (1_usize..600).prop_map(Damage::Zero),
        proptest::collection::vec(any::<u8>(), 1..200).prop_map(Damage::Garble),
        proptest::collection::vec(any::<u8>(), 1..5000).prop_map(Damage::Append),
    ]
}

/// Returns the offset of the first difference.
fn inflict(damage: &Damage, path: &Path, at: usize) -> u64 {
    let mut bytes = fs::read(path).unwrap();
    let at = if bytes.is_empty() { 0 } else { at % bytes.len() };
    let before = bytes.clone();
    match damage {
        Damage::Flip(bits) => {
            if let Some(byte) = bytes.get_mut(at) {
                *byte ^= bits;
            }
        }
        Damage::Cut => bytes.truncate(at),
        Damage::Zero(len) => {
            let end = bytes.len().min(at + len);
            bytes[at..end].fill(0);
        }
        Damage::Garble(garbage) => {
            let end = bytes.len().min(at + garbage.len());
            bytes[at..end].copy_from_slice(&garbage[..end - at]);
        }
        Damage::Append(garbage) => bytes.extend_from_slice(garbage),
    }
    fs::write(path, &bytes).unwrap();
    let same = before.iter().zip(&bytes).take_while(|(a, b)| a == b);
    same.count() as u64
}

/// A disk with a history, and the tree's digest after each transaction.
struct WrittenHistory {
    member: TestDisk,
    digests: Vec<(Zxid, i64)>,
}

fn write_history(steps: &[Step]) -> WrittenHistory {
    let mut member = TestDisk::new();
    // Recovery must not depend on them.
    member.logs_digests = false;
    let mut digests = vec![(Zxid::ZERO, member.database.digest())];
    let mut write = |member: &mut TestDisk, zxid: Zxid| {
        member.write([zxid.0]);
        digests.push((zxid, member.database.digest()));
    };
    for step in steps {
        let last = member.database.last_processed();
        match step {
            Step::Write(count) => {
                for n in 1..=*count {
                    write(&mut member, Zxid(last.0 + n));
                }
            }
            Step::Epoch => write(&mut member, Zxid::new(last.epoch().next(), 1)),
            Step::Snapshot => member.snapshot(),
            Step::SnapshotAlone => {
                let frozen = member.database.freeze();
                member.snapshots.save(last, &frozen).unwrap();
            }
            Step::Roll => member.log.roll().unwrap(),
            Step::Purge => {
                member.purge(3).unwrap();
            }
            Step::Restart => {
                let recovered = recover_with(&member.directories, &RECOVER).unwrap();
                member.log = recovered.open_log(&member.directories, LOG).unwrap();
            }
        }
    }
    WrittenHistory { member, digests }
}

/// The last transaction that ends before `offset` of a log file, or in an earlier file.
fn last_before(member: &TestDisk, file: &Path, offset: u64) -> Zxid {
    let first = |path: &Path| files::parse_log_name(path.file_name()?.to_str()?);
    let mut last = Zxid::ZERO;
    let mut reader = read_log(&member.directories.logs(), Zxid::ZERO).unwrap();
    while let Some(entry) = reader.next() {
        let (zxid, _) = entry.unwrap();
        let (path, end) = reader.position().unwrap();
        if first(path) > first(file) || (path == file && end > offset) {
            break;
        }
        last = zxid;
    }
    last
}

/// Does what a server's start does.
fn start(member: &TestDisk) -> Result<Recovered, StorageError> {
    let recovered = recover_with(&member.directories, &RECOVER)?;
    recovered.open_log(&member.directories, LOG)?;
    Ok(recovered)
}

/// The end of a recovered history, and the tree's digest.
fn state(recovered: &Recovered) -> (Zxid, i64) {
    assert!(recovered.initialized && recovered.damage.is_none());
    assert_eq!(recovered.database.last_processed(), recovered.last_logged);
    (recovered.last_logged, recovered.database.digest())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(cases()))]

    #[test]
    fn a_damaged_disk_recovers_everything_or_reports_its_last_intact_transaction(
        steps in proptest::collection::vec(step(), 1..18),
        which in any::<prop::sample::Index>(),
        at in any::<usize>(),
        damage in damage(),
    ) {
        let WrittenHistory { member, digests } = write_history(&steps);
        let end = *digests.last().unwrap();
        prop_assert_eq!(state(&start(&member).unwrap()), end, "without any damage");
        let dir = member.directories.snapshots();
        let mut files = names(&dir);
        files.push(WATERMARK_FILE.into());
        let name = &files[which.index(files.len())];
        let path = dir.join(name);
        // The last transaction before the damage, found in the undamaged file.
        let untouched = {
            let whole = fs::read(&path).unwrap();
            let offset = inflict(&damage, &path, at);
            let damaged = fs::read(&path).unwrap();
            fs::write(&path, &whole).unwrap();
            let untouched = if name.starts_with("log.") {
                last_before(&member, &path, offset)
            } else {
                Zxid::ZERO
            };
            fs::write(&path, damaged).unwrap();
            untouched
        };
        let recovered = start(&member).unwrap();
        let Some(damage) = recovered.damage else {
            prop_assert_eq!(state(&recovered), end, "a part was recovered and counts as complete");
            // What the first start changed on the disk has lost nothing.
            prop_assert_eq!(state(&start(&member).unwrap()), end);
            return Ok(());
        };
        let text = damage.problem.to_string();
        prop_assert!(text.contains(dir.to_str().unwrap()), "no file named: {text}");
        prop_assert!(!recovered.initialized && recovered.database.last_processed() == Zxid(-1));
        let whole_to = damage.last_intact;
        prop_assert!(whole_to >= untouched, "{text}: intact up to {whole_to}, but {untouched} was not damaged");
        // Accepting another loss has no effect.
        accept_loss_after(member.directories.data_dir(), end.0.next()).unwrap();
        prop_assert!(start(&member).unwrap().damage.is_some());
        accept_loss_after(member.directories.data_dir(), whole_to).unwrap();
        let known = digests.iter().find(|(zxid, _)| *zxid == whole_to).copied();
        prop_assert_eq!(Some(state(&start(&member).unwrap())), known, "{}", text);
        prop_assert_eq!(Some(state(&start(&member).unwrap())), known);
    }

}

/// Empty files, as a full disk leaves them (ZOOKEEPER-2325, 2332, 3082).
#[test]
fn empty_files_left_by_a_full_disk_are_distinguished_from_lost_data() {
    let mut member = TestDisk::new();
    member.write(1..=10);
    member.snapshot();
    member.write(11..=12);
    let digest = member.database.digest();
    for empty in ["snapshot.c", "snapshot.c.gz", "snapshot.c.snappy", "log.d"] {
        fs::write(member.path(empty), b"").unwrap();
        let recovered = start(&member).unwrap();
        assert_eq!(recovered.last_logged, Zxid(12), "{empty}");
        assert_eq!(recovered.database.digest(), digest, "{empty}");
        let _ = fs::remove_file(member.path(empty));
    }
    // An empty log that must have had transactions.
    fs::write(member.path("log.1"), b"").unwrap();
    fs::write(member.path("snapshot.a"), b"").unwrap();
    let problem = start(&member).unwrap().damage.unwrap().problem;
    assert!(matches!(problem, StorageError::LogGap { .. }), "{problem}");
}

/// Intact transactions after a gap belong to the batch that a power cut interrupted, if the
/// watermark shows how far the log was durable before.
#[test]
fn a_gap_before_intact_transactions_is_damage_without_a_watermark() {
    let mut member = TestDisk::new();
    member.write(1..=60);
    inflict(&Damage::Zero(512), &member.path("log.1"), 1024);
    let logs = member.directories.logs();
    watermark::write(&logs, Zxid(1)).unwrap();
    let known = fs::read(logs.join(WATERMARK_FILE)).unwrap();
    // As on a disk that comes from Java, also after a first start.
    fs::remove_file(logs.join(WATERMARK_FILE)).unwrap();
    for _ in 0..2 {
        let damage = start(&member).unwrap().damage.unwrap();
        let problem = damage.problem.to_string();
        assert!(problem.contains("is intact"), "{problem}");
    }
    fs::write(logs.join(WATERMARK_FILE), known).unwrap();
    assert!(start(&member).unwrap().damage.is_none());
}

#[test]
fn a_log_that_ends_before_the_watermark_is_damaged_even_if_its_end_is_intact() {
    let mut member = TestDisk::new();
    member.write(1..=5);
    let end = member.log.file_bytes();
    member.write([6]);
    truncate_log_file(&member.path("log.1"), end).unwrap();
    let damage = start(&member).unwrap().damage.unwrap();
    assert_eq!((damage.last_intact, damage.last_durable), (Zxid(5), Some(Zxid(6))));
    assert!(matches!(damage.problem, StorageError::LogEndMissing { .. }), "{}", damage.problem);
    // A disk that lost everything does not count as a new one either.
    fs::remove_file(member.path("log.1")).unwrap();
    fs::remove_file(member.path("snapshot.0")).unwrap();
    assert!(start(&member).unwrap().damage.is_some());
    // Nor if a person accepted the loss of its last transaction only.
    let data_dir = member.directories.data_dir();
    accept_loss_after(data_dir, Zxid(5)).unwrap();
    assert!(start(&member).unwrap().damage.is_some());
    accept_loss_after(data_dir, Zxid::ZERO).unwrap();
    assert!(start(&member).unwrap().damage.is_none());
}

#[test]
fn quarantined_files_are_kept_until_the_next_damage() {
    let mut member = TestDisk::new();
    let aside = member.path(QUARANTINE_DIR);
    for last in [Zxid(3), Zxid(6)] {
        member.write(last.0 - 2..=last.0);
        let frozen = member.database.freeze();
        // The tree that a leader sent.
        let sent = member.snapshots.save(last, &frozen).unwrap();
        quarantine_files(&member.directories, &sent).unwrap();
        member.log = TxnLog::open_beside_damage(&member.directories.logs(), LOG).unwrap();
        member.log.continue_after_snapshot(last).unwrap();
        let snapshot = format!("snapshot.{last:x}", last = last.0);
        assert_eq!(names(&member.directories.snapshots()), [QUARANTINE_DIR, &snapshot]);
        assert_eq!(start(&member).unwrap().last_logged, last);
    }
    assert_eq!(names(&aside), ["log.4", "snapshot.3"]);
}

#[test]
fn a_member_with_a_damaged_epoch_file_has_no_vote_until_a_leader_has_synced_it() {
    let mut member = TestDisk::new();
    member.write(1..=3);
    let config = ServerConfig::without_file(&[]).unwrap();
    let open = |member: &TestDisk| {
        let recovered = start(member).unwrap();
        recover_epochs(&member.directories, &config, recovered).unwrap()
    };
    assert_eq!(state(&open(&member).0).0, Zxid(3));
    for damaged in [&b""[..], b"1x", b"-1", b"\xb1"] {
        fs::write(member.path("acceptedEpoch"), damaged).unwrap();
        // Also at the second start, which finds the file rewritten.
        for _ in 0..2 {
            let (recovered, _) = open(&member);
            assert!(!recovered.initialized);
            assert_eq!(recovered.damage.unwrap().last_intact, Zxid(3));
        }
    }
    // The tree that a leader sent.
    let sent = member.snapshots.save(Zxid(9), &member.database.freeze()).unwrap();
    quarantine_files(&member.directories, &sent).unwrap();
    member.log = TxnLog::open_beside_damage(&member.directories.logs(), LOG).unwrap();
    member.log.continue_after_snapshot(Zxid(9)).unwrap();
    assert!(open(&member).0.damage.is_none());
}

#[test]
fn a_torn_log_after_an_older_damaged_one_is_opened_at_the_recovered_end() {
    let mut member = TestDisk::new();
    member.write(1..=10);
    member.snapshot();
    let synced = fs::read(member.path(WATERMARK_FILE)).unwrap();
    member.write([11]);
    inflict(&Damage::Flip(1), &member.path("log.1"), 100);
    inflict(&Damage::Cut, &member.path("log.b"), 60);
    fs::write(member.path(WATERMARK_FILE), synced).unwrap();
    // The snapshot has everything that the damaged file had.
    let recovered = start(&member).unwrap();
    assert_eq!(state(&recovered).0, Zxid(10));
}

#[test]
fn the_watermark_does_not_cover_a_log_file_that_java_wrote_later() {
    let mut member = TestDisk::new();
    member.write(1..=5);
    let synced = fs::read(member.path(WATERMARK_FILE)).unwrap();
    member.log.roll().unwrap();
    member.write(6..=60);
    // Java does not update the watermark.
    fs::write(member.path(WATERMARK_FILE), synced).unwrap();
    inflict(&Damage::Zero(512), &member.path("log.6"), 1024);
    let problem = start(&member).unwrap().damage.unwrap().problem.to_string();
    assert!(problem.contains("is intact"), "{problem}");
}

#[test]
fn a_log_that_java_truncated_below_the_watermark_is_complete() {
    let mut member = TestDisk::new();
    Epochs::open(&member.directories.snapshots(), Zxid::ZERO).unwrap();
    member.write(1..=5);
    let end = member.log.file_bytes();
    member.write([6]);
    truncate_log_file(&member.path("log.1"), end).unwrap();
    take_over_from_java(&member.directories, true).unwrap();
    assert!(start(&member).unwrap().damage.is_some());
    fs::write(member.path("acceptedEpoch"), "1").unwrap();
    take_over_from_java(&member.directories, true).unwrap();
    assert_eq!(state(&start(&member).unwrap()).0, Zxid(5));
}

#[test]
fn a_gap_before_intact_transactions_is_damage_after_java_was_the_member() {
    let mut member = TestDisk::new();
    member.write(1..=60);
    inflict(&Damage::Zero(512), &member.path("log.1"), 1024);
    fs::write(member.path("acceptedEpoch"), "1").unwrap();
    take_over_from_java(&member.directories, true).unwrap();
    let problem = start(&member).unwrap().damage.unwrap().problem.to_string();
    assert!(problem.contains("is intact"), "{problem}");
}

#[test]
fn a_log_truncated_to_the_start_of_an_epoch_is_complete() {
    let mut member = TestDisk::new();
    member.write(1..=3);
    let start_of_epoch = Zxid::new(zk_protocol::ids::Epoch(2), 0);
    member.write([start_of_epoch.0 + 1]);
    member.log.truncate(start_of_epoch).unwrap();
    assert_eq!(state(&start(&member).unwrap()).0, Zxid(3));
}

#[test]
fn an_epoch_file_that_outlives_the_data_does_not_rank_an_empty_disk() {
    let member = TestDisk::new();
    fs::remove_file(member.path("snapshot.0")).unwrap();
    fs::write(member.path("currentEpoch"), "7").unwrap();
    fs::write(member.path("acceptedEpoch"), "7").unwrap();
    let last = start(&member).unwrap().last_logged;
    let epochs = Epochs::open(&member.directories.snapshots(), last).unwrap();
    assert_eq!((epochs.current.0, epochs.accepted.0), (0, 7));
}
