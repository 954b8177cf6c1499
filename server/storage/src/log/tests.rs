//! Torn records, damage, failures and truncation of the log.

use super::format::{self, FILE_HEADER_LEN};
use super::testing::{OPTIONS, append, open, open_with, payload};
use super::truncate::Truncation;
use super::write::{LARGE_BATCH_BYTES, ZEROED_BYTES, padded_size};
use super::*;
use crate::StorageError;
use std::fs;
use std::path::{Path, PathBuf};
use zk_protocol::ids::{Epoch, Zxid};

fn zxids(dir: &Path, from: i64) -> Vec<i64> {
    read_log(dir, Zxid(from)).unwrap().map(|entry| entry.unwrap().0.0).collect()
}

fn range(from: i64, to: i64) -> Vec<i64> {
    (from..=to).collect()
}

/// The names of the log files.
fn names(dir: &Path) -> Vec<String> {
    let mut names: Vec<String> = fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .filter(|name| name != watermark::WATERMARK_FILE)
        .collect();
    names.sort();
    names
}

/// The length of a file without the zeros at its end.
fn used_len(path: &Path) -> usize {
    let bytes = fs::read(path).unwrap();
    bytes.iter().rposition(|byte| *byte != 0).unwrap() + 1
}

#[test]
fn committed_transactions_are_read_back_across_files_and_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path());
    append(&mut log, 1..=10);
    log.roll().unwrap();
    append(&mut log, 11..=20);
    drop(log);
    let mut log = open(dir.path());
    assert_eq!(log.last_durable(), Zxid(20));
    append(&mut log, 21..=25);
    assert_eq!(names(dir.path()), ["log.1", "log.15", "log.b"]);
    for from in 0..=26 {
        assert_eq!(zxids(dir.path(), from), range(from.max(1), 25), "from {from}");
    }
}

#[test]
fn payloads_are_read_back_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path());
    let payloads: Vec<Vec<u8>> = [0, 1, 5_000, 100_000]
        .iter()
        .enumerate()
        .map(|(index, len)| payload(Zxid(index as i64 + 1), *len))
        .collect();
    for (index, payload) in payloads.iter().enumerate() {
        log.append(Zxid(index as i64 + 1), payload).unwrap();
    }
    log.commit().unwrap();
    let read: Vec<Vec<u8>> =
        read_log(dir.path(), Zxid::ZERO).unwrap().map(|entry| entry.unwrap().1.to_vec()).collect();
    assert_eq!(read, payloads);
}

#[test]
fn files_grow_in_the_steps_of_java() {
    // `FilePaddingTest.java` and `FilePadding.java` calculateFileSizeWithPadding.
    assert_eq!(padded_size(16, 16, 65_536), 65_552);
    assert_eq!(padded_size(61_455, 65_552, 65_536), 65_552);
    assert_eq!(padded_size(61_456, 65_552, 65_536), 131_088);
    assert_eq!(padded_size(70_000, 65_552, 65_536), 131_072);
    assert_eq!(padded_size(70_000, 65_552, 0), 65_552);
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path());
    append(&mut log, [1]);
    let len = || fs::metadata(dir.path().join("log.1")).unwrap().len();
    assert_eq!(len(), 16 + 8192);
    append(&mut log, 2..=100);
    append(&mut log, [101]);
    assert_eq!(len() % 16, 0);
    assert!(used_len(&dir.path().join("log.1")) as u64 <= len());
}

#[test]
fn nothing_reaches_the_disk_before_the_commit() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path());
    log.append(Zxid(1), &payload(Zxid(1), 3)).unwrap();
    assert!(names(dir.path()).is_empty());
    log.commit().unwrap();
    assert_eq!(zxids(dir.path(), 0), [1]);
}

#[test]
fn a_transaction_that_is_not_newer_than_the_last_one_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path());
    append(&mut log, 1..=3);
    assert!(matches!(
        log.append(Zxid(3), &payload(Zxid(3), 1)),
        Err(StorageError::NotAfterLast { .. })
    ));
    append(&mut log, [4]);
    assert_eq!(zxids(dir.path(), 0), range(1, 4));
}

#[test]
fn a_file_above_its_limit_is_followed_by_a_new_one() {
    let dir = tempfile::tempdir().unwrap();
    let options = LogOptions { size_limit_bytes: Some(300), ..OPTIONS };
    let mut log = open_with(dir.path(), options);
    for zxid in 1..=20 {
        append(&mut log, [zxid]);
    }
    assert!(names(dir.path()).len() > 3, "{:?}", names(dir.path()));
    assert_eq!(zxids(dir.path(), 0), range(1, 20));
}

/// Three records, the offset of the last one, and the file without the zeros at its end.
fn three_records(dir: &Path) -> (PathBuf, usize, Vec<u8>) {
    let mut log = open(dir);
    append(&mut log, 1..=2);
    let path = dir.join("log.1");
    let last = used_len(&path);
    append(&mut log, [3]);
    let mut bytes = fs::read(&path).unwrap();
    bytes.truncate(used_len(&path));
    (path, last, bytes)
}

#[test]
fn a_file_cut_at_any_byte_of_its_last_record_keeps_everything_before() {
    let dir = tempfile::tempdir().unwrap();
    let (path, last, bytes) = three_records(dir.path());
    for zeros in [0, 1, 13, 5000] {
        for cut in last..bytes.len() {
            let mut torn = bytes[..cut].to_vec();
            torn.resize(cut + zeros, 0);
            fs::write(&path, &torn).unwrap();
            let mut reader = read_log(dir.path(), Zxid::ZERO).unwrap();
            let read: Vec<i64> = reader.by_ref().map(|entry| entry.unwrap().0.0).collect();
            assert_eq!(read, [1, 2], "cut at {cut}, {zeros} zeros");
            // A start of only zeros can't be told from the zeros after the last record.
            let whole_zeros = torn[last..].iter().all(|byte| *byte == 0);
            assert_eq!(reader.torn().is_empty(), whole_zeros, "cut at {cut}");
            if let [tail] = reader.torn() {
                assert_eq!(tail.offset, last as u64);
            }
            // Opened for writing, the log continues as if the record had never been there.
            let mut log = open(dir.path());
            assert_eq!(log.last_durable(), Zxid(2));
            append(&mut log, 3..=4);
            assert_eq!(zxids(dir.path(), 0), range(1, 4), "cut at {cut}");
            fs::remove_file(dir.path().join("log.3")).unwrap();
        }
    }
}

fn read_errors(dir: &Path) -> Vec<StorageError> {
    let errors = read_log(dir, Zxid::ZERO).unwrap().filter_map(Result::err);
    errors.collect()
}

#[test]
fn a_flipped_bit_in_the_last_record_is_damage_and_not_a_torn_write() {
    let dir = tempfile::tempdir().unwrap();
    let (path, last, bytes) = three_records(dir.path());
    for at in last..bytes.len() {
        for bit in 0..8 {
            let mut rotten = bytes.clone();
            rotten[at] ^= 1 << bit;
            rotten.resize(bytes.len() + 4096, 0);
            fs::write(&path, &rotten).unwrap();
            let found = read_errors(dir.path());
            assert!(
                matches!(found.as_slice(), [StorageError::LogDamaged { .. }]),
                "byte {at} bit {bit}: {found:?}"
            );
        }
    }
}

#[test]
fn a_record_that_lacks_a_whole_sector_is_torn_and_one_that_lacks_a_part_is_damaged() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path());
    append(&mut log, [1]);
    let path = dir.path().join("log.1");
    let end = used_len(&path);
    for zxid in 2..=9 {
        log.append(Zxid(zxid), &payload(Zxid(zxid), 700)).unwrap();
    }
    log.commit().unwrap();
    let bytes = fs::read(&path).unwrap();
    for sector in end / 512..used_len(&path).div_ceil(512) {
        let lost = (sector * 512).max(end)..(sector + 1) * 512;
        let mut torn = bytes.clone();
        torn[lost.clone()].fill(0);
        fs::write(&path, &torn).unwrap();
        let mut reader = read_log(dir.path(), Zxid::ZERO).unwrap();
        assert!(reader.all(|entry| entry.is_ok()), "sector {sector}");
        let [tail] = reader.torn() else {
            panic!("sector {sector}: {:?}", reader.torn());
        };
        assert!(tail.offset < lost.end as u64);
        // A power cut loses no part of a sector if data follows it.
        if lost.end < used_len(&path) {
            torn[lost.start + 100] = 7;
            fs::write(&path, &torn).unwrap();
            assert_eq!(read_errors(dir.path()).len(), 1, "a part of sector {sector}");
        }
    }
}

#[test]
fn only_a_possible_start_of_a_record_is_torn() {
    let dir = tempfile::tempdir().unwrap();
    let (path, _, bytes) = three_records(dir.path());
    for (behind, is_torn) in [(&[1_u8][..], true), (&[0, 0, 0, 0, 1], true), (&[0xff; 300], false)]
    {
        fs::write(&path, [&bytes, behind].concat()).unwrap();
        assert_eq!(read_errors(dir.path()).is_empty(), is_torn, "{behind:?}");
    }
}

#[test]
fn damage_before_an_intact_record_is_an_error_at_every_byte() {
    let dir = tempfile::tempdir().unwrap();
    let (path, last, bytes) = three_records(dir.path());
    let first_end = FILE_HEADER_LEN + (last - FILE_HEADER_LEN) / 2;
    for at in FILE_HEADER_LEN..first_end - 2 {
        let mut damaged = bytes.clone();
        damaged[at] ^= 0x10;
        fs::write(&path, &damaged).unwrap();
        let errors = read_errors(dir.path());
        assert!(
            matches!(errors.as_slice(), [StorageError::LogDamaged { .. }]),
            "byte {at}: {errors:?}"
        );
    }
}

#[test]
fn a_zeroed_record_before_an_intact_record_is_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let (path, last, mut bytes) = three_records(dir.path());
    bytes[FILE_HEADER_LEN..last].fill(0);
    fs::write(&path, &bytes).unwrap();
    let first = read_log(dir.path(), Zxid::ZERO).unwrap().next();
    assert!(matches!(first, Some(Err(StorageError::LogDamaged { .. }))));
}

#[test]
fn a_damaged_end_of_an_older_file_is_an_error_unless_the_next_transaction_follows() {
    let dir = tempfile::tempdir().unwrap();
    let (path, last, bytes) = three_records(dir.path());
    // Java leaves a torn 3 in place and writes 3 again into a new file.
    fs::write(&path, &bytes[..last + 20]).unwrap();
    let next = |zxid: i64| {
        let mut file = format::file_header().to_vec();
        let payload = payload(Zxid(zxid), 1);
        format::write_record(&mut file, &payload, payload.len() as i32);
        fs::write(dir.path().join(format!("log.{zxid:x}")), file).unwrap();
    };
    next(3);
    assert_eq!(zxids(dir.path(), 0), [1, 2, 3]);
    fs::remove_file(dir.path().join("log.3")).unwrap();
    next(4);
    let errors = read_log(dir.path(), Zxid::ZERO).unwrap().filter(Result::is_err);
    assert_eq!(errors.count(), 1);
    fs::remove_file(dir.path().join("log.4")).unwrap();
    // A new epoch begins: the torn record was not committed, but the damaged one may have been.
    next(Zxid::new(Epoch(1), 1).0);
    assert_eq!(zxids(dir.path(), 0).len(), 3);
    let mut damaged = bytes.clone();
    damaged[last + 30] ^= 1;
    fs::write(&path, &damaged).unwrap();
    let errors = read_log(dir.path(), Zxid::ZERO).unwrap().filter(Result::is_err);
    assert_eq!(errors.count(), 1);
}

#[test]
fn an_empty_or_headerless_last_file_is_deleted() {
    for content in [&b""[..], b"ZK", b"ZKLG\0\0\0\x02\0\0\0\0\0\0\0", &[0; 8192]] {
        let dir = tempfile::tempdir().unwrap();
        append(&mut open(dir.path()), 1..=3);
        fs::write(dir.path().join("log.4"), content).unwrap();
        assert_eq!(zxids(dir.path(), 0), [1, 2, 3]);
        let mut log = open(dir.path());
        assert_eq!(log.last_durable(), Zxid(3));
        assert_eq!(names(dir.path()), ["log.1"]);
        append(&mut log, [4]);
        assert_eq!(zxids(dir.path(), 0), range(1, 4));
    }
}

#[test]
fn a_flipped_bit_never_turns_a_link_into_another() {
    let dir = tempfile::tempdir().unwrap();
    let first = Zxid::new(Epoch(2), 1);
    let path = dir.path().join(crate::files::log_name(first));
    for previous in [Zxid::ZERO, Zxid::new(Epoch(1), 7)] {
        append(&mut TxnLog::open(dir.path(), OPTIONS, previous, &[]).unwrap(), [first.0]);
        assert_eq!(position_before(&path), Some(previous));
        let intact = fs::read(&path).unwrap();
        for bit in 0..FILE_HEADER_LEN * 8 {
            let mut damaged = intact.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            fs::write(&path, damaged).unwrap();
            let found = read_errors(dir.path());
            assert!(matches!(found[..], [StorageError::InvalidFile { .. }]), "{bit}: {found:?}");
        }
    }
}

#[test]
fn a_file_that_is_not_a_log_is_an_error() {
    // The second one ends within its header, and does not start like a valid one.
    for content in [&[7; 100][..], b"ZKLG\0\0\0\x03\0"] {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("log.1"), content).unwrap();
        let found = read_errors(dir.path());
        assert!(matches!(found.as_slice(), [StorageError::InvalidFile { .. }]), "{found:?}");
    }
}

#[test]
fn a_transaction_logged_twice_by_java_is_read_once() {
    let dir = tempfile::tempdir().unwrap();
    append(&mut open(dir.path()), 1..=3);
    let mut file = format::file_header().to_vec();
    for zxid in [3, 4] {
        let payload = payload(Zxid(zxid), zxid as usize);
        format::write_record(&mut file, &payload, payload.len() as i32);
    }
    fs::write(dir.path().join("log.3"), &file).unwrap();
    assert_eq!(zxids(dir.path(), 0), range(1, 4));
    // Another transaction with the same zxid belongs to another history.
    let mut file = format::file_header().to_vec();
    let payload = payload(Zxid(3), 30);
    format::write_record(&mut file, &payload, payload.len() as i32);
    fs::write(dir.path().join("log.3"), &file).unwrap();
    assert!(read_log(dir.path(), Zxid(1)).unwrap().any(|entry| entry.is_err()));
}

#[test]
fn truncation_removes_exactly_the_transactions_after_the_position() {
    for to in 0..=26 {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path());
        for files in [1..=10, 11..=11, 12..=25] {
            append(&mut log, files);
            log.roll().unwrap();
        }
        let last = log.truncate(Zxid(to)).unwrap();
        let kept = to.min(25);
        assert_eq!(last, Zxid(kept));
        assert_eq!(zxids(dir.path(), 0), range(1, kept), "to {to}");
        append(&mut log, kept + 1..=kept + 3);
        drop(log);
        let log = open(dir.path());
        assert_eq!(log.last_durable(), Zxid(kept + 3));
        assert_eq!(zxids(dir.path(), 0), range(1, kept + 3), "to {to}");
    }
}

#[test]
fn a_truncation_drops_buffered_transactions() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path());
    append(&mut log, 1..=3);
    log.append(Zxid(4), &payload(Zxid(4), 1)).unwrap();
    assert_eq!(log.truncate(Zxid(9)).unwrap(), Zxid(3));
    append(&mut log, [4]);
    assert_eq!(zxids(dir.path(), 0), range(1, 4));
}

#[test]
fn a_truncation_interrupted_at_any_step_leaves_a_longer_history_without_a_gap() {
    for stop_at in 0..5 {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path());
        for start in [1, 6, 11, 16] {
            append(&mut log, start..start + 5);
            log.roll().unwrap();
        }
        let mut cut = Truncation::plan(dir.path(), Zxid(3)).unwrap();
        assert_eq!(cut.files.len(), 4, "three files deleted, one cut");
        cut.files.truncate(stop_at);
        cut.execute().unwrap();
        // After the crash, the next start reads the files as they are.
        let read = zxids(dir.path(), 0);
        assert_eq!(read, range(1, read.len() as i64), "stopped before step {stop_at}");
        assert!(read.len() >= 3);
        assert_eq!(stop_at == 4, read.len() == 3);
        assert_eq!(open(dir.path()).last_durable(), Zxid(read.len() as i64));
    }
}

#[test]
fn a_history_continues_after_a_snapshot_unless_the_log_is_newer() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path());
    append(&mut log, 1..=3);
    assert!(log.continue_after_snapshot(Zxid(2)).is_err());
    log.continue_after_snapshot(Zxid(100)).unwrap();
    append(&mut log, [101]);
    assert_eq!(names(dir.path()), ["log.1", "log.65"]);
    assert_eq!(zxids(dir.path(), 100), [101]);
}

#[cfg(target_os = "linux")]
#[test]
fn a_failure_other_than_a_full_disk_poisons_the_log_for_good() {
    for (operation, target, pre_alloc_bytes) in
        [("create", "/", 0), ("grow", "/dev/null", 8192), ("sync", "/dev/null", 0)]
    {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open_with(dir.path(), LogOptions { pre_alloc_bytes, ..OPTIONS });
        std::os::unix::fs::symlink(target, dir.path().join("log.1")).unwrap();
        log.append(Zxid(1), &payload(Zxid(1), 10)).unwrap();
        let failed = log.commit().unwrap_err();
        assert!(matches!(failed, StorageError::Io { .. }), "{operation}: {failed}");
        for _ in 0..2 {
            let refused = log.append(Zxid(2), &payload(Zxid(2), 1)).unwrap_err();
            assert!(matches!(refused, StorageError::Poisoned { .. }), "{operation}");
            assert!(log.commit().is_err(), "{operation}");
            assert!(log.roll().is_err(), "{operation}");
            assert!(log.truncate(Zxid::ZERO).is_err(), "{operation}");
        }
        assert_eq!(log.last_durable(), Zxid::ZERO, "{operation}");
    }
}

#[test]
fn a_completed_log_keeps_its_length_and_transactions_but_not_its_unused_blocks() {
    use std::os::unix::fs::MetadataExt;
    let dir = tempfile::tempdir().unwrap();
    let pre_alloc_bytes = 4 << 20;
    let mut log = open_with(dir.path(), LogOptions { pre_alloc_bytes, ..OPTIONS });
    append(&mut log, 1..=2000);
    log.roll().unwrap();
    let meta = fs::metadata(dir.path().join("log.1")).unwrap();
    assert!(meta.len() > pre_alloc_bytes && meta.blocks() * 512 < 1 << 20);
    assert_eq!(read_log(dir.path(), Zxid::ZERO).unwrap().flatten().count(), 2000);
}

#[test]
fn the_background_check_ignores_a_torn_record_and_a_concurrent_truncation() {
    use crate::retention::scrub::check_file;
    use crate::{Directories, retention::inventory::take_inventory};
    let dir = tempfile::tempdir().unwrap();
    let directories = Directories::open(dir.path(), dir.path(), true).unwrap();
    let mut log = open(&directories.logs());
    append(&mut log, 1..=10);
    let end = usize::try_from(log.file_bytes()).unwrap();
    log.roll().unwrap();
    append(&mut log, 11..=20);
    let before = take_inventory(&directories, 0).unwrap();
    let first = &before.logs[0];
    let mut bytes = fs::read(&first.path).unwrap();
    bytes.copy_within(FILE_HEADER_LEN..FILE_HEADER_LEN + 20, end);
    fs::write(&first.path, bytes).unwrap();
    let check = || check_file(first, Some(Zxid(11)), &mut |_| {}).unwrap();
    assert!(check().is_none());

    log.truncate(Zxid(5)).unwrap();
    let finding = check().unwrap();
    assert!(finding.applies_to(&before));
    assert!(!finding.applies_to(&take_inventory(&directories, 0).unwrap()));
}

#[test]
fn zeros_are_written_only_ahead_of_small_batches_and_overwrite_no_transaction() {
    use std::os::unix::fs::FileExt as _;
    for (data_len, expects_zeros) in [(8_000, true), (40_000, false)] {
        let dir = tempfile::tempdir().unwrap();
        let options = LogOptions { pre_alloc_bytes: 4 * ZEROED_BYTES, ..OPTIONS };
        let mut log = open_with(dir.path(), options);
        append(&mut log, [1]);
        let path = dir.path().join("log.1");
        // Written zeros look like preallocated ones, except that they overwrite this mark.
        let (file, mark_at) =
            (fs::File::options().write(true).open(&path).unwrap(), 2 * ZEROED_BYTES - 1);
        file.write_all_at(&[1], mark_at).unwrap();
        let size = file.metadata().unwrap().len();
        while log.file_bytes() < ZEROED_BYTES * 3 / 2 {
            commit_next(&mut log, data_len).unwrap();
        }
        let bytes = fs::read(&path).unwrap();
        assert_eq!((bytes[mark_at as usize] == 0, bytes.len() as u64), (expects_zeros, size));
        file.write_all_at(&[0], mark_at).unwrap();
        assert_eq!(zxids(dir.path(), 0), Vec::from_iter(1..=log.last_durable().0));
    }
}

fn commit_next(log: &mut TxnLog, data_len: usize) -> Result<(), StorageError> {
    let zxid = log.last_durable().next();
    log.append(zxid, &payload(zxid, data_len))?;
    log.commit()
}

#[test]
fn a_log_that_bypasses_the_page_cache_continues_after_zeros() {
    for pre_alloc_bytes in [0, 8192, 4 * ZEROED_BYTES] {
        let dir = tempfile::tempdir().unwrap();
        let options = LogOptions { pre_alloc_bytes, ..OPTIONS };
        let mut log = open_with(dir.path(), options);
        commit_next(&mut log, 1).unwrap();
        commit_next(&mut log, LARGE_BATCH_BYTES).unwrap();
        while log.file_bytes() < ZEROED_BYTES * 3 / 2 {
            commit_next(&mut log, 5_000).unwrap();
        }
        assert_eq!(zxids(dir.path(), 0), range(1, log.last_durable().0));
    }
}

#[test]
fn a_log_that_grows_while_it_is_read_is_not_damaged() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path());
    append(&mut log, [1]);
    let mut read = read_log(dir.path(), Zxid::ZERO).unwrap().map(|entry| entry.unwrap().0.0);
    assert_eq!(read.next(), Some(1));
    append(&mut log, 2..=1_000);
    assert_eq!(Vec::from_iter(read), range(2, 1_000));
}

#[test]
fn a_reader_whose_file_is_purged_continues_only_within_its_epoch() {
    for (next, continues) in [(Zxid(2), true), (Zxid::new(Epoch(1), 1), false)] {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path());
        append(&mut log, [1]);
        let mut reader = read_log(dir.path(), Zxid::ZERO).unwrap();
        reader.next().unwrap().unwrap();
        log.roll().unwrap();
        append(&mut log, [next.0]);
        fs::remove_file(dir.path().join("log.1")).unwrap();
        reader.refresh(dir.path()).unwrap();
        let read = reader.next().map(|entry| entry.unwrap().0);
        assert_eq!(read, continues.then_some(next));
    }
}
