//! What follows from the objects of one branch: restorable ranges, gaps and expiry. No I/O.

use crate::names::{Kind, Object};
use std::collections::BTreeSet;
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::moment::{Position, Range};

pub(crate) const DAY_MS: i64 = 86_400_000;
/// A shorter log is replayed in seconds, however small its snapshot is. That holds for a log that
/// has shrunk to a tenth by its compression, too.
const LOG_BYTES_PER_SNAPSHOT_MIN: u64 = 64 << 20;

/// What an archive keeps.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Retention {
    /// Each moment since this time.
    pub(crate) since: WallMs,
    /// So many snapshots, with the log after them.
    pub(crate) count: usize,
    /// Outweighs the others, but not the newest snapshot.
    pub(crate) bytes_max: u64,
}

/// The objects of a branch. Segments overlap if two members have uploaded at the same time.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    /// Oldest first.
    pub snapshots: BTreeSet<Object>,
    /// Oldest first.
    pub(crate) segments: BTreeSet<Object>,
    /// Objects that failed a verification, and lost snapshots. No restore uses them.
    pub damaged: BTreeSet<Object>,
    /// At this time, the ensemble had no later transaction than this one.
    pub(crate) heartbeat: Option<Position>,
    /// Of the history before this zxid, only named backups have to exist.
    pub(crate) expired_before: Zxid,
}

impl Catalog {
    pub(crate) fn insert(&mut self, object: Object) {
        match object.kind {
            Kind::Segment => _ = self.segments.insert(object),
            Kind::Snapshot => _ = self.snapshots.insert(object),
            Kind::Heartbeat => {
                self.heartbeat = latest(self.heartbeat.into_iter().chain([object.end()]))
            }
        }
    }

    pub(crate) fn remove(&mut self, object: &Object) {
        for set in [&mut self.segments, &mut self.snapshots, &mut self.damaged] {
            set.remove(object);
        }
    }

    pub(crate) fn mark_damaged(&mut self, object: Object) {
        self.remove(&object);
        self.damaged.insert(object);
    }

    pub(crate) fn objects(&self) -> impl Iterator<Item = &Object> {
        self.snapshots.iter().chain(&self.segments)
    }

    /// The size of all snapshots and segments.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        total_bytes(self.objects())
    }

    /// The object that reaches furthest; a segment if there is a choice.
    pub(crate) fn head(&self) -> Option<Object> {
        self.objects().max_by_key(|object| object.last).copied()
    }

    /// The last position that was ever archived, even if its object is lost.
    pub(crate) fn end(&self) -> Option<Position> {
        latest(self.objects().chain(&self.damaged).map(Object::end).chain(self.heartbeat))
    }

    /// The last transaction that was ever archived, even if it can't be restored.
    #[must_use]
    pub fn highest_zxid(&self) -> Zxid {
        self.end().map_or(Zxid::ZERO, |end| end.zxid)
    }

    /// The segments that continue `position` without a gap. Each ends later than the one before.
    pub(crate) fn chain(&self, mut position: Zxid) -> impl Iterator<Item = &Object> {
        self.segments.iter().filter(move |segment| {
            let continues = segment.after <= position && position < segment.last;
            if continues {
                position = segment.last;
            }
            continues
        })
    }

    /// The time for a snapshot's name. The leader's clock can be ahead of this member's, and a
    /// snapshot must not look older than its transactions.
    pub(crate) fn snapshot_time(&self, taken: Position) -> WallMs {
        let segment = self.segments.iter().find(|segment| segment.last >= taken.zxid);
        segment.map_or(taken.time, |segment| segment.time.max(taken.time))
    }

    /// What can be restored, oldest first.
    #[must_use]
    pub fn ranges(&self) -> Vec<Range> {
        let mut ranges: Vec<Range> = Vec::new();
        for from in self.snapshots.iter().map(Object::end) {
            if ranges.last().is_some_and(|range| from.zxid <= range.to.zxid) {
                continue;
            }
            let mut to = self.chain(from.zxid).last().map_or(from, Object::end);
            for known in self.snapshots.iter().map(Object::end).chain(self.heartbeat) {
                if known.zxid == to.zxid {
                    to.time = to.time.max(known.time);
                }
            }
            ranges.push(Range { from, to });
        }
        ranges
    }

    /// What can't be restored before, between and after the ranges. Neither an expired period nor the
    /// time before a rebuild is a gap.
    #[must_use]
    pub fn gaps(&self) -> Vec<Range> {
        let mut ranges = self.ranges();
        ranges.retain(|range| range.to.zxid >= self.expired_before);
        let first_lost = self.damaged.iter().find(|object| object.is_snapshot());
        let before_first = first_lost
            .zip(ranges.first())
            .map(|(lost, first)| Range { from: lost.end(), to: first.from });

        let gap_ends = ranges.iter().skip(1).map(|next| next.from).chain(self.end());
        let after_each =
            ranges.iter().zip(gap_ends).map(|(range, to)| Range { from: range.to, to });

        let is_rebuild = |gap: &Range| {
            let mut snapshots = self.snapshots.iter();
            snapshots.any(|first| (first.after, first.last) == (gap.from.zxid, gap.to.zxid))
        };
        let gaps = before_first.into_iter().chain(after_each);
        gaps.filter(|gap| gap.from.zxid < gap.to.zxid && gap.to.zxid > self.expired_before)
            .filter(|gap| !is_rebuild(gap))
            .collect()
    }

    /// What can't be restored after the last range.
    pub(crate) fn lost_end(&self) -> Option<Range> {
        let (from, to) = (self.ranges().last()?.to, self.end()?);
        (from.zxid < to.zxid).then_some(Range { from, to })
    }

    /// Whether a restore of the last transaction would fail or take too long, or the log could not
    /// expire in time to stay below `bytes_max`.
    pub(crate) fn needs_snapshot(&self, now: WallMs, bytes_max: u64) -> bool {
        let Some(newest) = self.snapshots.last() else {
            return true;
        };
        let log = || self.chain(newest.last);
        let log_bytes_max = newest.bytes.saturating_mul(4).max(LOG_BYTES_PER_SNAPSHOT_MIN);
        let log_bytes_max = log_bytes_max.min(newest.bytes.max(bytes_max / 8));
        let is_newer = |object: &Object| (object.last, object.time) > (newest.last, newest.time);

        now.0.saturating_sub(newest.time.0) >= DAY_MS
            || total_bytes(log()) > log_bytes_max
            || log().last().unwrap_or(newest).last < self.highest_zxid()
            || self.damaged.iter().any(is_newer)
    }

    /// The oldest snapshot that has to stay with all later objects. It is not newer than the
    /// `verified` one. `None` if that is not known to be any later than the first.
    pub(crate) fn base(&self, verified: &Object, retention: Retention) -> Option<Object> {
        let usable = || self.snapshots.iter().take_while(|base| *base <= verified);
        // The base is one of the `count`.
        let candidates = self.snapshots.len().saturating_sub(retention.count.saturating_sub(1));
        // All earlier snapshots must be old too: one member's clock can be wrong.
        let by_age = usable().take(candidates).take_while(|base| base.time <= retention.since);

        // The other half is for what arrives until the next expiry.
        let fits = |base: &&Object| {
            let kept = self.objects().filter(|object| !precedes(object, base));
            total_bytes(kept) <= retention.bytes_max / 2
        };
        let by_size = (self.bytes() > retention.bytes_max / 2)
            .then(|| usable().find(fits).or(usable().last()))
            .flatten();
        by_age.last().max(by_size).copied()
    }

    /// The objects that expire when `base` becomes the oldest snapshot, except those of the `named`
    /// backups. Snapshots come first: an interrupted deletion then leaves no gap.
    pub(crate) fn expired(&self, base: &Object, named: &BTreeSet<Zxid>) -> Vec<Object> {
        let kept = BTreeSet::from_iter(named.iter().flat_map(|zxid| self.needed_for(*zxid)));
        let all = self.snapshots.iter().chain(&self.segments).chain(&self.damaged);
        all.filter(|object| precedes(object, base) && !kept.contains(object)).copied().collect()
    }

    /// What restores a zxid: its snapshot, or else an earlier one and the log since.
    fn needed_for(&self, zxid: Zxid) -> Vec<&Object> {
        let earlier = || self.snapshots.iter().rfind(|snapshot| snapshot.last < zxid);
        let mut needed = Vec::from_iter(self.snapshot_at(zxid).or_else(earlier));
        if let Some(start) = needed.first().map(|base| base.last).filter(|start| *start < zxid) {
            needed.extend(self.chain(start).take_while(|segment| segment.after < zxid));
        }
        needed
    }

    pub(crate) fn snapshot_at(&self, zxid: Zxid) -> Option<&Object> {
        self.snapshots.iter().find(|snapshot| snapshot.last == zxid)
    }

    /// A catalog with the same ranges and size, in which adjacent segments before the newest snapshot
    /// are one. A member keeps this one, whose memory does not grow with the retention.
    pub(crate) fn condensed(&self) -> Catalog {
        let newest = self.snapshots.last().map_or(Zxid::ZERO, |snapshot| snapshot.last);
        let mut segments: Vec<Object> = Vec::new();
        for next in &self.segments {
            match segments.last_mut() {
                Some(open) if next.after <= open.last && next.last <= newest => {
                    let end = if next.last > open.last { *next } else { *open };
                    let bytes = open.bytes.saturating_add(next.bytes);
                    *open = Object { bytes, ..end.following(open.start_point()) };
                }
                _ => segments.push(*next),
            }
        }
        Catalog {
            snapshots: self.snapshots.clone(),
            segments: segments.into_iter().collect(),
            damaged: self.damaged.clone(),
            ..*self
        }
    }
}

/// Whether `object` expires when `base` becomes the oldest snapshot. A segment that ends at the base
/// stays: members compare their logs with it.
fn precedes(object: &Object, base: &Object) -> bool {
    object.last < base.last
        || (object.is_snapshot() && (object.last, object.time) < (base.last, base.time))
}

fn latest(positions: impl Iterator<Item = Position>) -> Option<Position> {
    positions.max_by_key(|position| (position.zxid, position.time))
}

pub(crate) fn total_bytes<'a>(objects: impl Iterator<Item = &'a Object>) -> u64 {
    objects.fold(0, |sum, object| sum.saturating_add(object.bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::names::{Mark, Point, Writer};
    use proptest::prelude::*;

    /// A snapshot if both zxids are equal. Its time is its last zxid.
    fn object(after: i64, last: i64) -> Object {
        let kind = if after == last { Kind::Snapshot } else { Kind::Segment };
        let at = Point { zxid: Zxid(last), mark: Mark::default() };
        Object { after: Zxid(after), bytes: 1, ..Object::at(kind, Writer(1), at, WallMs(last)) }
    }

    fn expired(catalog: &Catalog, verified: &Object, since: i64, count: usize) -> Vec<Object> {
        let retention = Retention { since: WallMs(since), count, bytes_max: u64::MAX };
        let base = catalog.base(verified, retention);
        base.map_or(Vec::new(), |base| catalog.expired(&base, &BTreeSet::new()))
    }

    fn catalog(objects: &[(i64, i64)]) -> Catalog {
        let mut catalog = Catalog::default();
        for (after, last) in objects {
            catalog.insert(object(*after, *last));
        }
        catalog
    }

    fn zxids(ranges: &[Range]) -> Vec<(i64, i64)> {
        ranges.iter().map(|range| (range.from.zxid.0, range.to.zxid.0)).collect()
    }

    #[test]
    fn a_rebuild_is_no_gap_unless_the_end_before_it_is_lost() {
        let mut catalog = catalog(&[(0, 0), (0, 4), (4, 6), (50, 55)]);
        catalog.insert(Object { after: Zxid(6), ..object(50, 50) });
        assert_eq!(zxids(&catalog.ranges()), [(0, 6), (50, 55)]);
        assert_eq!(catalog.gaps(), []);
        catalog.remove(&object(4, 6));
        assert_eq!(zxids(&catalog.gaps()), [(4, 50)]);
    }

    #[test]
    fn a_named_backup_outlasts_the_log_around_it_without_a_gap() {
        let mut catalog = catalog(&[(0, 0), (0, 2), (2, 2), (2, 5), (5, 9), (8, 8)]);
        for object in catalog.expired(&object(8, 8), &BTreeSet::from([Zxid(2)])) {
            catalog.remove(&object);
        }
        catalog.expired_before = Zxid(8);
        assert_eq!(zxids(&catalog.ranges()), [(2, 2), (8, 9)]);
        assert_eq!(catalog.gaps(), []);
    }

    #[test]
    fn a_named_backup_whose_snapshot_is_damaged_keeps_what_restores_it() {
        let mut catalog =
            catalog(&[(0, 0), (0, 1), (1, 1), (1, 2), (2, 4), (4, 5), (5, 9), (8, 8)]);
        catalog.mark_damaged(object(3, 3));
        for object in catalog.expired(&object(8, 8), &BTreeSet::from([Zxid(3)])) {
            catalog.remove(&object);
        }
        assert_eq!(zxids(&catalog.ranges()), [(1, 4), (8, 9)]);
    }

    #[test]
    fn a_limit_of_the_size_gives_up_the_oldest_part() {
        let catalog = catalog(&[(0, 0), (0, 2), (2, 5), (4, 4), (5, 9), (8, 8)]);
        let base = |bytes_max| {
            let retention = Retention { since: WallMs(-1), count: 3, bytes_max };
            catalog.base(&object(8, 8), retention).map(|base| base.last.0)
        };
        assert_eq!([12, 8, 4, 0].map(base), [None, Some(4), Some(8), Some(8)]);
        let short = self::catalog(&[(0, 0), (0, 2), (2, 5)]);
        assert_eq!([16, 8].map(|max| short.needs_snapshot(WallMs(5), max)), [false, true]);
    }

    #[test]
    fn overlapping_segments_are_one_range_and_a_gap_lasts_until_the_next_snapshot() {
        let catalog = catalog(&[(0, 0), (0, 4), (1, 2), (3, 6), (5, 5), (7, 12), (9, 9), (13, 14)]);
        assert_eq!(zxids(&catalog.ranges()), [(0, 6), (9, 12)]);
        assert_eq!(zxids(&catalog.gaps()), [(6, 9), (12, 14)]);
    }

    #[test]
    fn the_heartbeat_extends_a_range_in_time_and_reveals_a_lost_last_segment() {
        let mut catalog = catalog(&[(0, 0), (0, 4), (4, 6)]);
        catalog.heartbeat = Some(Position { zxid: Zxid(6), time: WallMs(99) });
        assert_eq!(catalog.ranges()[0].to.time, WallMs(99));
        catalog.remove(&object(4, 6));
        assert_eq!(catalog.ranges()[0].to.time, WallMs(4));
        assert_eq!(zxids(&catalog.gaps()), [(4, 6)]);
        assert!(catalog.needs_snapshot(WallMs(99), u64::MAX));
    }

    #[test]
    fn a_snapshot_is_due_daily_after_a_long_log_and_after_damage() {
        let mut long = catalog(&[(0, 0), (0, 4)]);
        let mut damaged = long.clone();
        assert!(!long.needs_snapshot(WallMs(DAY_MS - 1), u64::MAX));
        assert!(long.needs_snapshot(WallMs(DAY_MS), u64::MAX));
        long.insert(Object { bytes: LOG_BYTES_PER_SNAPSHOT_MIN, ..object(4, 5) });
        assert!(long.needs_snapshot(WallMs(9), u64::MAX));
        damaged.mark_damaged(object(3, 3));
        assert!(damaged.needs_snapshot(WallMs(9), u64::MAX));
        damaged.insert(object(4, 4));
        assert!(!damaged.needs_snapshot(WallMs(9), u64::MAX));
    }

    #[test]
    fn age_count_and_verification_each_keep_a_snapshot() {
        let catalog = catalog(&[(0, 0), (0, 2), (2, 5), (4, 4), (5, 9), (8, 8)]);
        let expired = |at, oldest, count| expired(&catalog, &object(at, at), oldest, count);
        let before_4 = [object(0, 0), object(0, 2)];
        assert_eq!(expired(8, 7, 1), before_4);
        assert_eq!(expired(8, 99, 2), before_4);
        assert_eq!(expired(4, 99, 1), before_4);
        assert_eq!(expired(8, 99, 4), []);
        assert_eq!(expired(8, 99, 1), [object(0, 0), object(4, 4), object(0, 2), object(2, 5)]);
    }

    #[test]
    fn a_slow_clock_neither_backdates_a_snapshot_nor_expires_recent_ones() {
        let mut catalog = catalog(&[(5, 5), (5, 6), (6, 8), (8, 9)]);
        let slow = Object { time: WallMs(1), ..object(7, 7) };
        assert_eq!(catalog.snapshot_time(slow.end()), WallMs(8));
        catalog.insert(slow);
        assert_eq!(expired(&catalog, &slow, 3, 1), []);
    }

    proptest! {
        #[test]
        fn archivers_with_partial_listings_never_expire_the_newest_chain(
            objects in prop::collection::vec((0..30_i64, 0..5_i64, any::<[bool; 2]>()), 0..50),
            oldest in 0..40_i64,
        ) {
            let (mut all, mut views) = (catalog(&[]), [catalog(&[]), catalog(&[])]);
            for (after, len, listed) in objects {
                all.insert(object(after, after + len));
                for (view, _) in views.iter_mut().zip(listed).filter(|(_, listed)| *listed) {
                    view.insert(object(after, after + len));
                }
            }
            let restorable = |catalog: &Catalog| -> Vec<i64> {
                let ranges = zxids(&catalog.ranges());
                let newest = ranges.last().map(|(_, to)| *to);
                ranges.iter().flat_map(|(from, to)| oldest.max(*from)..=*to).chain(newest).collect()
            };
            let (before, condensed) = (restorable(&all), all.condensed());
            prop_assert_eq!(zxids(&condensed.ranges()), zxids(&all.ranges()));
            prop_assert_eq!(condensed.bytes(), all.bytes());
            for view in views {
                let Some(verified) = view.snapshots.last() else { continue };
                for object in expired(&view, verified, oldest, 1) {
                    all.remove(&object);
                    prop_assert_eq!(&restorable(&all), &before);
                }
            }
        }
    }
}
