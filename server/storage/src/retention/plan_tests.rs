use super::forecast::Forecast;
use super::plan::*;
use std::path::PathBuf;
use std::time::Duration;
use zk_protocol::ids::{WallMs, Zxid};

const HOUR_MS: i64 = 3_600_000;
const POLICY: Policy = Policy {
    may_delete: true,
    is_purge_due: false,
    retain_count: 3,
    retain_ms: 24 * HOUR_MS,
    reserve_bytes_max: 100,
    step_bytes: 10,
    has_log_size_limit: false,
    snapshot_bytes: 10,
    shrunk_bytes: 0,
    archived: None,
    syncing_from: None,
    now: WallMs(30 * HOUR_MS),
};
const DUE: Policy = Policy { is_purge_due: true, ..POLICY };

fn volume(own_bytes: u64, free_bytes: u64) -> Volume {
    Volume { size_bytes: own_bytes + free_bytes, free_bytes, own_bytes, quarantined_bytes: 0 }
}

/// In each of the last `hours` up to hour 30: a snapshot at 100 times the hour, and a log of 100
/// bytes after it.
fn hourly(hours: u8, snapshot_bytes: u64, free_bytes: u64) -> Inventory {
    let files = |offset: i64, bytes| {
        let file = |hour| StoredFile {
            path: PathBuf::new(),
            zxid: Zxid(hour * 100 + offset),
            bytes,
            modified: WallMs(hour * HOUR_MS),
        };
        (31 - i64::from(hours)..=30).map(file).collect()
    };
    let own_bytes = u64::from(hours) * (snapshot_bytes + 100);
    Inventory {
        snapshots: files(0, snapshot_bytes),
        logs: files(1, 100),
        gaps: Vec::new(),
        volumes: vec![volume(own_bytes, free_bytes)],
    }
}

/// The oldest remaining snapshot and log.
fn oldest(files: Inventory, policy: &Policy) -> (i64, i64) {
    let files = Plan::new(files, policy).remaining;
    (files.snapshots[0].zxid.0, files.logs[0].zxid.0)
}

#[test]
fn a_purge_keeps_a_snapshot_from_before_the_retained_hours_and_all_logs_since() {
    let files = || hourly(30, 10, 10_000);
    assert_eq!(oldest(files(), &POLICY), (100, 101));
    assert_eq!(oldest(files(), &DUE), (600, 601));
    let retain_ms = 0;
    assert_eq!(oldest(files(), &Policy { retain_ms, ..DUE }), (2800, 2801));
    // The log before has transaction 601.
    let mut late_roll = files();
    late_roll.logs[5].zxid = Zxid(602);
    assert_eq!(oldest(late_roll, &DUE), (600, 501));
}

#[test]
fn files_before_a_gap_are_kept_as_long_as_others_but_undo_is_promised_only_after_it() {
    let files = Inventory { gaps: vec![Zxid(2000)], ..hourly(30, 10, 10_000) };
    assert_eq!(oldest(files.clone(), &DUE), (600, 601));
    assert_eq!(Plan::new(files, &DUE).remaining.undo_base().unwrap().zxid, Zxid(2000));
}

#[test]
fn the_oldest_history_is_deleted_until_a_fifth_is_free_and_quarantined_files_before_it() {
    let mut files = hourly(20, 10, 300);
    assert_eq!(oldest(files.clone(), &POLICY), (1300, 1301));
    files.volumes[0].quarantined_bytes = 200;
    let plan = Plan::new(files, &POLICY);
    assert!(plan.deletes_quarantined && plan.delete.is_empty());
}

#[test]
fn large_snapshots_are_thinned_before_any_log_is_deleted() {
    let plan = Plan::new(hourly(20, 400, 0), &POLICY);
    assert_eq!(plan.remaining.logs.len(), 20);
    assert_eq!(plan.remaining.snapshots.len(), 15);
}

#[test]
fn undo_begins_at_the_last_gap_whose_snapshot_is_not_thinned() {
    let mut files = hourly(20, 400, 10_000);
    files.gaps = vec![Zxid(1200), Zxid(9000)];
    let files = Plan::new(files, &DUE).remaining;
    assert!(files.snapshots.len() < 10);
    assert_eq!(files.undo_base().unwrap().zxid, Zxid(1200));
}

#[test]
fn a_short_snapshot_volume_costs_no_logs_on_another_volume() {
    let mut files = hourly(20, 10, 0);
    files.volumes = vec![volume(200, 0), volume(2000, 2000)];
    let files = Plan::new(files, &POLICY).remaining;
    assert_eq!((files.snapshots.len(), files.logs.len()), (14, 20));
}

#[test]
fn a_shared_file_system_costs_history_only_when_little_is_free_and_never_the_newest() {
    let shared = |free_bytes| {
        let mut files = hourly(20, 10, free_bytes);
        files.volumes[0].size_bytes = 1_000_000;
        files
    };
    assert_eq!(oldest(shared(5000), &POLICY), (1100, 1101));
    let mut policy = POLICY;
    policy.reserve_bytes_max = 50_000;
    assert_eq!(oldest(shared(0), &policy), (3000, 3001));
    policy.may_delete = false;
    assert_eq!(oldest(shared(0), &policy), (1100, 1101));
}

#[test]
fn logs_that_are_not_archived_remain_until_the_reserve_needs_their_space() {
    let archived = Some(Zxid(250));
    let policy = Policy { archived, ..DUE };
    assert_eq!(oldest(hourly(30, 10, 300), &policy), (200, 201));
    assert_eq!(oldest(hourly(30, 10, 0), &policy), (300, 301));
}

#[test]
fn a_snapshot_is_taken_early_only_if_it_fits_and_frees_logs() {
    let wants = |free, last| POLICY.wants_snapshot(&hourly(1, 10, free), Zxid(last));
    assert!(wants(30, 3050));
    assert!(wants(500, 3050));
    assert!(!wants(30, 3000));
    assert!(!wants(5, 3050));
    assert!(!wants(5000, 3050));
}

#[test]
fn files_that_can_be_deleted_do_not_reduce_the_headroom() {
    let (early, late) = (hourly(10, 10, 2100), hourly(20, 10, 1000));
    let mut policy = POLICY;
    assert_eq!(policy.headroom(&early), policy.headroom(&late));
    policy.may_delete = false;
    assert_eq!(policy.headroom(&late), [900]);
}

#[test]
fn steady_growth_is_forecast_and_a_burst_is_not() {
    let forecasts = |headroom: fn(u64) -> u64| {
        let mut forecast = Forecast::default();
        (0..=1500).map(move |minute| forecast.add(headroom(minute)))
    };
    let left = Some(Duration::from_secs(1500 * 60));
    assert_eq!(forecasts(|minute| 3000 - minute).nth(1500).unwrap(), left);
    assert_eq!(forecasts(|minute| 3000 - minute / 30 * 30).nth(1500).unwrap(), left);
    let burst = |minute: u64| 3000 - (minute.clamp(400, 410) - 400) * 290;
    assert_eq!(forecasts(burst).flatten().next(), None);
}

#[test]
fn a_large_log_ends_if_space_is_short() {
    assert!(!POLICY.wants_new_log(&hourly(1, 10, 5000)));
    let mut files = hourly(1, 10, 30);
    assert!(POLICY.wants_new_log(&files));
    files.logs[0].bytes = POLICY.step_bytes;
    assert!(!POLICY.wants_new_log(&files));
}

#[test]
fn a_snapshot_follows_the_third_log_that_a_start_would_need() {
    let policy = Policy { may_delete: false, ..POLICY };
    let wants_snapshot = |policy: Policy, logs| {
        let mut files = hourly(logs, 10, 5000);
        files.snapshots.truncate(1);
        policy.wants_snapshot(&files, Zxid(3050))
    };
    assert!(!wants_snapshot(policy, 2));
    assert!(wants_snapshot(policy, 3));
    assert!(!wants_snapshot(Policy { has_log_size_limit: true, ..policy }, 3));
}

#[test]
fn the_log_with_a_learners_position_remains_until_the_volume_is_almost_low() {
    let mut policy = POLICY;
    policy.syncing_from = Some(Zxid(1200));
    assert_eq!(oldest(hourly(20, 10, 170), &policy).1, 1101);
    assert!(!policy.wants_snapshot(&hourly(20, 10, 170), Zxid(3050)));
    assert_eq!(oldest(hourly(20, 10, 100), &policy).1, 1201);
}

#[test]
fn a_low_volume_with_nothing_to_delete_has_no_headroom() {
    let mut files = hourly(1, 10, 109);
    files.logs[0].bytes = 30;
    (files.volumes[0].own_bytes, files.volumes[0].size_bytes) = (40, 1000);
    assert_eq!(POLICY.reserve(&files, DATA), 110);
    assert!(!POLICY.wants_snapshot(&files, Zxid(3050)));
    assert_eq!(POLICY.headroom(&files), [0]);
}

#[test]
fn a_volume_with_only_snapshots_reserves_space_for_one_and_gets_one_after_deletes() {
    let mut files = hourly(1, 900, 0);
    files.volumes = vec![volume(900, 100), volume(100, 5000)];
    assert_eq!([0, 1].map(|index| POLICY.reserve(&files, index)), [110, 100]);
    let mut policy = POLICY;
    policy.shrunk_bytes = 890;
    assert!(policy.wants_snapshot(&files, Zxid(3050)));
}

#[test]
fn a_deletion_is_awaited_until_its_space_is_free_also_with_compression() {
    for saved_bytes in [0, 1_000] {
        let mut files = hourly(30, 10, 10_000);
        files.volumes[0].size_bytes -= saved_bytes;
        let mut plan = Plan::new(files.clone(), &DUE);
        let deletion = Deletion::new(&files, &plan, &files).unwrap();
        assert!(!deletion.is_worth_awaiting(&plan.remaining, &DUE));
        plan.remaining.volumes[0].free_bytes = 10_000;
        assert!(deletion.is_worth_awaiting(&plan.remaining, &DUE));
    }
}
