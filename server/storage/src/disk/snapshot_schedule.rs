//! Decides when a snapshot is due. Each begins a new log file. Source: `SyncRequestProcessor.java`
//! shouldSnapshot.
//!
//! By Apache's rule alone, a busy member with a large tree writes snapshots without a pause. They
//! take most of its disk's bandwidth, and hardly shorten the next start. So unless `snapCount` is
//! set, a pause follows each snapshot. It ends early once the new log is large, which limits what a
//! start must replay.
//!
//! A truncation and a transfer to a learner read a log file from its start, so files should be small.
//! But a file never ends here without a snapshot: scripts that keep the newest few logs rely on that.

use std::time::Instant;

/// Source: `ZooKeeperServer.java` DEFAULT_SNAP_COUNT.
const DEFAULT_SNAP_COUNT: u32 = 100_000;
/// The longest pause after a snapshot, as a multiple of the snapshot's duration.
const PAUSE_FACTOR: f64 = 40.0;
/// A pause ends once the log is as large as the tree, or has this size.
const PAUSED_LOG_BYTES_MAX: u64 = 200 << 20;
/// Few but large transactions cause a snapshot once the log has this size. With their checksums, they
/// almost fill the default `preAllocSize`.
const LARGE_LOG_BYTES: u64 = 48 << 20;
/// The log must also be this many times as large as the tree, so that such snapshots add few writes.
const LARGE_LOG_TREES: u64 = 4;

/// Counts logged transactions.
pub(super) struct SnapshotSchedule {
    /// `snapCount`, if it is set.
    snap_count: Option<u32>,
    /// The maximum size of the log between snapshots; 0 for no limit.
    snap_bytes: u64,
    /// Each limit applies at a random fraction of its value, so that members don't take snapshots
    /// at the same time.
    random: u64,
    /// Transactions since the last snapshot began.
    transactions: u64,
    /// Their size.
    bytes: u64,
    /// The tree's size at the last snapshot.
    tree_bytes: u64,
    writing_since: Option<Instant>,
    pause_end: Option<Instant>,
}

impl SnapshotSchedule {
    /// Each member needs another `seed`.
    pub(super) fn new(snap_count: Option<u32>, snap_bytes: u64, seed: u64) -> Self {
        SnapshotSchedule {
            snap_count,
            snap_bytes,
            random: next_random(seed),
            transactions: 0,
            bytes: 0,
            tree_bytes: 0,
            writing_since: None,
            pause_end: None,
        }
    }

    pub(super) fn count_logged(&mut self, transactions: usize, bytes: usize) {
        self.transactions += transactions as u64;
        self.bytes += bytes as u64;
    }

    pub(super) fn is_writing(&self) -> bool {
        self.writing_since.is_some()
    }

    /// Whether a snapshot should start: the log since the last one is large, or it has enough
    /// transactions and no pause delays the snapshot. Calls `now` only to check for a pause.
    pub(super) fn is_due(&self, now: impl FnOnce() -> Instant) -> bool {
        if self.is_writing() {
            return false;
        }
        if self.snap_bytes > 0 && self.exceeds(self.bytes, self.snap_bytes as f64) {
            return true;
        }
        if self.exceeds(self.bytes, LARGE_LOG_BYTES.max(LARGE_LOG_TREES * self.tree_bytes) as f64) {
            return true;
        }
        self.exceeds_snap_count()
            && (self.exceeds(self.bytes, self.tree_bytes.min(PAUSED_LOG_BYTES_MAX) as f64)
                || self.pause_end.is_none_or(|end| end <= now()))
    }

    /// A snapshot of `tree_bytes` begins, with a new log file.
    pub(super) fn start(&mut self, now: Instant, tree_bytes: u64) {
        *self = SnapshotSchedule {
            tree_bytes,
            writing_since: Some(now),
            ..Self::new(self.snap_count, self.snap_bytes, self.random)
        };
    }

    pub(super) fn finish(&mut self, now: Instant) {
        if let Some(since) = self.writing_since.take()
            && self.snap_count.is_none()
        {
            self.pause_end = Some(now + (now - since).mul_f64(PAUSE_FACTOR * self.fraction()));
        }
    }

    fn exceeds_snap_count(&self) -> bool {
        let limit = self.snap_count.unwrap_or(DEFAULT_SNAP_COUNT);
        self.exceeds(self.transactions, limit.into())
    }

    /// Whether `value` is above this schedule's random [fraction](Self::fraction) of `limit`.
    fn exceeds(&self, value: u64, limit: f64) -> bool {
        value as f64 > limit * self.fraction()
    }

    /// Between 0.5 and 1. Source: `SyncRequestProcessor.java` resetSnapshotStats.
    fn fraction(&self) -> f64 {
        0.5 + (self.random >> 32) as f64 / (1_u64 << 33) as f64
    }
}

fn next_random(previous: u64) -> u64 {
    previous.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;
    use std::time::Duration;

    const GB: u64 = 1_000_000_000;

    /// Logs transactions of 100 bytes for an hour. A snapshot takes 2 s. Returns the seconds between
    /// the starts of snapshots.
    fn run(mut schedule: SnapshotSchedule, per_second: usize, tree_bytes: u64) -> Vec<u64> {
        let (begun, mut starts) = (Instant::now(), Vec::new());
        for second in 0..3_600 {
            let now = begun + Duration::from_secs(second);
            schedule.count_logged(per_second, per_second * 100);
            if starts.last().is_some_and(|start| start + 2 == second) {
                schedule.finish(now);
            }
            if schedule.is_due(|| now) {
                schedule.start(now, tree_bytes);
                starts.push(second);
            }
        }
        starts.windows(2).map(|two| two[1] - two[0]).collect()
    }

    #[test]
    fn a_pause_delays_only_frequent_snapshots_of_a_large_tree() {
        for (case, snap_count, snap_bytes, per_second, tree_bytes, seconds) in [
            ("a full pause", None, 0, 10_000, GB, 42..=82),
            ("few writes", None, 0, 200, GB, 250..=500),
            ("a smaller tree", None, 0, 20_000, GB / 25, 10..=20),
            ("a large log", None, 0, 100_000, GB, 11..=21),
            ("snapCount", Some(100_000), 0, 20_000, GB, 3..=5),
            ("snapSizeLimitInKb", None, GB / 25, 20_000, GB, 10..=20),
        ] {
            let schedule = SnapshotSchedule::new(snap_count, snap_bytes, 1);
            let intervals = run(schedule, per_second, tree_bytes);
            let are_expected = intervals.iter().all(|interval| seconds.contains(interval));
            assert!(are_expected && intervals.len() > 5, "{case}: {intervals:?}");
        }
    }

    #[test]
    fn a_few_large_transactions_cause_a_snapshot_only_of_a_small_tree() {
        for (tree_bytes, is_due) in [(1 << 20, true), (30 << 20, false)] {
            let (mut schedule, now) = (SnapshotSchedule::new(None, 0, 1), Instant::now());
            schedule.start(now, tree_bytes);
            schedule.finish(now);
            schedule.count_logged(50, 50 << 20);
            assert_eq!(schedule.is_due(|| now), is_due, "{tree_bytes}");
        }
    }

    #[test]
    fn the_intervals_differ_between_members_and_between_snapshots() {
        let intervals = |seed| run(SnapshotSchedule::new(None, 0, seed), 20_000, GB / 4);
        assert_ne!(intervals(0), intervals(1));
        assert!(BTreeSet::from_iter(intervals(0)).len() > 10);
    }
}
