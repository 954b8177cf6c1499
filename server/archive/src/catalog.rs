//! Names of objects, and what follows from a listing: restorable ranges, gaps and expiry. No I/O.

use std::collections::BTreeSet;
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::moment::{Position, Range};

pub(crate) const DAY_MS: i64 = 86_400_000;
/// An empty object with this suffix marks the object without it as damaged.
pub(crate) const DAMAGED_SUFFIX: &str = ".damaged";
/// A shorter log is replayed in seconds, however small its snapshot is.
const LOG_BYTES_PER_SNAPSHOT_MIN: u64 = 256 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Segment,
    Snapshot,
    GzipSnapshot,
    SnappySnapshot,
}

/// A snapshot or a log segment, as its name describes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Object {
    /// The transaction before a segment's first. For a snapshot, it equals `last`.
    pub(crate) after: Zxid,
    /// Its last transaction.
    pub(crate) last: Zxid,
    /// The time of a segment's last transaction, or when a snapshot was taken.
    pub(crate) time: WallMs,
    /// Its size in the storage.
    pub bytes: u64,
    pub(crate) checksum: u64,
    pub(crate) kind: Kind,
}

impl Object {
    /// The object's name within its history. The last zxid comes first, so that a listing can start
    /// at a known position.
    pub(crate) fn name(&self) -> String {
        let (last, after) = (self.last.0, self.after.0);
        let rest = format!("{}-{:016x}", self.time.0.max(0), self.checksum);
        match self.kind {
            Kind::Segment => format!("logs/{last:016x}-{after:016x}-{rest}"),
            Kind::Snapshot => format!("snapshots/{last:016x}-{rest}"),
            Kind::GzipSnapshot => format!("snapshots/{last:016x}-{rest}.gz"),
            Kind::SnappySnapshot => format!("snapshots/{last:016x}-{rest}.snappy"),
        }
    }

    /// The object that `name` describes, with the size `bytes`. `None` unless [`Object::name`]
    /// returns exactly this name.
    pub(crate) fn parse(name: &str, bytes: u64) -> Option<Self> {
        let fields: Vec<&str> = name.split(['/', '-', '.']).collect();
        let (kind, last, after, time, sum) = match fields[..] {
            ["logs", last, after, time, sum] if after < last => {
                (Kind::Segment, last, after, time, sum)
            }
            ["snapshots", at, time, sum] => (Kind::Snapshot, at, at, time, sum),
            ["snapshots", at, time, sum, "gz"] => (Kind::GzipSnapshot, at, at, time, sum),
            ["snapshots", at, time, sum, "snappy"] => (Kind::SnappySnapshot, at, at, time, sum),
            _ => return None,
        };
        let object = Object {
            after: Zxid(i64::from_str_radix(after, 16).ok()?),
            last: Zxid(i64::from_str_radix(last, 16).ok()?),
            time: WallMs(time.parse().ok()?),
            bytes,
            checksum: u64::from_str_radix(sum, 16).ok()?,
            kind,
        };
        (object.name() == name).then_some(object)
    }

    pub(crate) fn is_snapshot(&self) -> bool {
        self.kind != Kind::Segment
    }

    /// Whether it expires when `base` becomes the oldest snapshot. A segment that ends at the base
    /// stays: members compare their logs with it.
    pub(crate) fn precedes(&self, base: &Object) -> bool {
        self.last < base.last
            || (self.is_snapshot() && (self.last, self.time) < (base.last, base.time))
    }

    pub(crate) fn end(&self) -> Position {
        Position { zxid: self.last, time: self.time }
    }
}

/// The objects of an archive. Segments overlap if two members have uploaded at the same time.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    /// Oldest first.
    pub snapshots: BTreeSet<Object>,
    /// Oldest first.
    pub(crate) segments: BTreeSet<Object>,
    /// Objects that failed a verification, and lost snapshots. No restore uses them.
    pub damaged: BTreeSet<Object>,
    /// The listed names that describe neither a snapshot nor a segment.
    pub(crate) unknown: BTreeSet<String>,
    /// At this time, the ensemble had no later transaction than this one.
    pub(crate) heartbeat: Option<Position>,
}

impl Catalog {
    fn set_of(&mut self, object: &Object) -> &mut BTreeSet<Object> {
        match object.kind {
            Kind::Segment => &mut self.segments,
            _ => &mut self.snapshots,
        }
    }

    pub(crate) fn insert(&mut self, object: Object) {
        self.set_of(&object).insert(object);
    }

    pub(crate) fn remove(&mut self, object: &Object) {
        self.set_of(object).remove(object);
        self.damaged.remove(object);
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
        let ends = self.objects().chain(&self.damaged).map(Object::end);
        ends.chain(self.heartbeat).max_by_key(|end| (end.zxid, end.time))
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

    /// What can't be restored before, between and after the ranges.
    #[must_use]
    pub fn gaps(&self) -> Vec<Range> {
        let ranges = self.ranges();
        let first_lost = self.damaged.iter().find(|object| object.is_snapshot());
        let before_first = first_lost
            .zip(ranges.first())
            .map(|(lost, first)| Range { from: lost.end(), to: first.from });

        let gap_ends = ranges.iter().skip(1).map(|next| next.from).chain(self.end());
        let after_each =
            ranges.iter().zip(gap_ends).map(|(range, to)| Range { from: range.to, to });

        let gaps = before_first.into_iter().chain(after_each);
        gaps.filter(|gap| gap.from.zxid < gap.to.zxid).collect()
    }

    /// What can't be restored after the last range.
    pub(crate) fn lost_end(&self) -> Option<Range> {
        let (from, to) = (self.ranges().last()?.to, self.end()?);
        (from.zxid < to.zxid).then_some(Range { from, to })
    }

    /// Whether a restore of the last transaction would fail or take too long.
    pub(crate) fn needs_snapshot(&self, now: WallMs) -> bool {
        let Some(newest) = self.snapshots.last() else {
            return true;
        };
        let log = || self.chain(newest.last);
        let log_bytes_max = newest.bytes.saturating_mul(4).max(LOG_BYTES_PER_SNAPSHOT_MIN);
        let is_newer = |object: &Object| (object.last, object.time) > (newest.last, newest.time);

        now.0.saturating_sub(newest.time.0) >= DAY_MS
            || total_bytes(log()) > log_bytes_max
            || log().last().unwrap_or(newest).last < self.highest_zxid()
            || self.damaged.iter().any(is_newer)
    }

    /// The objects that are not needed for a restore to `oldest` or later, nor for one from the
    /// newest `count` snapshots or from the `verified` one. Snapshots come first: an interrupted
    /// deletion then leaves no gap.
    pub(crate) fn expired(&self, verified: &Object, oldest: WallMs, count: usize) -> Vec<Object> {
        // The new base is the oldest snapshot that stays, so it is one of the `count`.
        let candidates = self.snapshots.len().saturating_sub(count.saturating_sub(1));
        // All earlier snapshots must be old too: one member's clock can be wrong.
        let is_old = |base: &&Object| *base <= verified && base.time <= oldest;
        let Some(base) = self.snapshots.iter().take(candidates).take_while(is_old).last() else {
            return Vec::new();
        };

        let others = self.segments.iter().chain(&self.damaged);
        let others = others.filter(|object| object.precedes(base));
        self.snapshots.range(..base).chain(others).copied().collect()
    }
}

pub(crate) fn total_bytes<'a>(objects: impl Iterator<Item = &'a Object>) -> u64 {
    objects.fold(0, |sum, object| sum.saturating_add(object.bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// A snapshot if both zxids are equal. Its time is its last zxid.
    fn object(after: i64, last: i64) -> Object {
        Object {
            after: Zxid(after),
            last: Zxid(last),
            time: WallMs(last),
            bytes: 1,
            checksum: 0xabc,
            kind: if after == last { Kind::Snapshot } else { Kind::Segment },
        }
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
    fn only_exact_names_are_objects() {
        let packed = Object { kind: Kind::GzipSnapshot, ..object(7, 7) };
        for object in [object(1, 1 << 32), object(0, 0), packed] {
            assert_eq!(Object::parse(&object.name(), 1), Some(object));
            assert_eq!(Object::parse(&(object.name() + DAMAGED_SUFFIX), 1), None);
        }
        assert_eq!(Object::parse("logs/2-1-5-abc", 1), None);
        assert_eq!(Object::parse(&object(2, 1).name(), 1), None);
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
        assert!(catalog.needs_snapshot(WallMs(99)));
    }

    #[test]
    fn a_snapshot_is_due_daily_after_a_long_log_and_after_damage() {
        let mut long = catalog(&[(0, 0), (0, 4)]);
        let mut damaged = long.clone();
        assert!(!long.needs_snapshot(WallMs(DAY_MS - 1)));
        assert!(long.needs_snapshot(WallMs(DAY_MS)));
        long.insert(Object { bytes: LOG_BYTES_PER_SNAPSHOT_MIN, ..object(4, 5) });
        assert!(long.needs_snapshot(WallMs(9)));
        damaged.mark_damaged(object(3, 3));
        assert!(damaged.needs_snapshot(WallMs(9)));
        damaged.insert(object(4, 4));
        assert!(!damaged.needs_snapshot(WallMs(9)));
    }

    #[test]
    fn age_count_and_verification_each_keep_a_snapshot() {
        let catalog = catalog(&[(0, 0), (0, 2), (2, 5), (4, 4), (5, 9), (8, 8)]);
        let expired = |at, oldest, count| catalog.expired(&object(at, at), WallMs(oldest), count);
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
        assert_eq!(catalog.expired(&slow, WallMs(3), 1), []);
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
            let before = restorable(&all);
            for view in views {
                let Some(verified) = view.snapshots.last() else { continue };
                for object in view.expired(verified, WallMs(oldest), 1) {
                    all.remove(&object);
                    prop_assert_eq!(&restorable(&all), &before);
                }
            }
        }
    }
}
