//! Finds the object of an archive that a member's log continues, and appends the log to it.
//!
//! An upload can do no harm, so nothing here refuses one. Readers find out whether the histories of
//! several writers agree.

use crate::Result;
use crate::download::unless_damaged;
use crate::local_log::{LocalLog, Tail};
use crate::names::{Kind, Layout, Likeness, Mark, Object, Point, Writer};
use crate::objects::Objects;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use zk_protocol::ids::Zxid;

/// A writer, and the log that follows its last upload.
pub(crate) struct Appender {
    pub(crate) writer: Writer,
    pub(crate) head: Point,
    pub(crate) tail: Tail,
}

impl Appender {
    /// Uploads the next segment up to `until`, which must be durable. `None` if there is nothing left.
    pub(crate) fn append(&mut self, objects: &Objects, until: Zxid) -> Result<Option<Object>> {
        let log = self.tail.read(self.head.zxid, until)?;
        let segment = objects.put_segment(self.writer, self.head, log)?;
        self.head = segment.map_or(self.head, |segment| segment.end_point());
        Ok(segment)
    }
}

/// Where a member's history meets the archive.
pub(crate) struct Meeting {
    /// The highest zxid of any snapshot or segment. `None` for a new archive.
    pub(crate) archived: Option<Zxid>,
    /// Where to begin, and the log from there. `None` if the archive needs a snapshot first.
    pub(crate) start: Option<(Point, Tail)>,
}

/// Finds the last object up to `committed` whose end is in the member's history.
pub(crate) fn meet(objects: &Objects, local: &LocalLog, committed: Zxid) -> Result<Meeting> {
    /// How many transactions before the last one each listing begins. The first one usually has the
    /// archive's end.
    const DISTANCES: [i64; 4] = [1 << 9, 1 << 14, 1 << 19, 1 << 24];
    let mut histories = objects.check_key_for_uploads()?;
    let (mut archived, mut head, mut checked_from) = (None, None, committed.next());
    let mut point = None;
    for distance in DISTANCES.map(Some).into_iter().chain([None]) {
        let from = checked_from.min(committed);
        let first = distance.map_or(Ok(Zxid::ZERO), |distance| local.count_back(from, distance))?;
        if first >= checked_from {
            continue;
        }
        let listed = objects.list_from(first, &mut histories)?.by_writer.into_values().flatten();
        let mut candidates = Vec::from_iter(listed.filter(|object| object.kind != Kind::Heartbeat));
        archived = archived.max(candidates.iter().map(|object| object.last).max());
        candidates.retain(|object| object.last < checked_from);
        candidates.sort_by_key(|object| (Reverse(object.last), object.kind));
        head = head.or(candidates.first().map(|object| object.last));

        point = find_own(objects, local, &candidates)?;
        if point.is_some() {
            break;
        }
        checked_from = first;
    }

    // A log that passes the archive's end is uploaded from before it, so that readers see the fork.
    if let (None, Some(head)) = (point, head) {
        point = local.point_before(objects, head)?;
    }
    let start = match point {
        Some(point) => local.tail_after(point.zxid, committed)?.map(|tail| (point, tail)),
        None => None,
    };
    Ok(Meeting { archived, start })
}

/// The end of the first of `candidates` that the member has, too. The highest zxid comes first.
pub(crate) fn find_own(
    objects: &Objects,
    local: &LocalLog,
    candidates: &[Object],
) -> Result<Option<Point>> {
    // The marks of the first layout cost a download each.
    let (mut rest, mut count, mut downloads_left) = (candidates, 4, 4);
    while !rest.is_empty() {
        // In growing groups, because each reads the log from its oldest candidate on.
        let group;
        (group, rest) = rest.split_at(count.min(rest.len()));
        count = count.saturating_mul(16);

        let marks = local.marks(objects, &BTreeSet::from_iter(group.iter().map(|one| one.last)))?;
        for (candidate, own) in group.iter().filter_map(|one| Some((one, *marks.get(&one.last)?))) {
            let mut mark = candidate.mark;
            if candidate.layout == Layout::First && downloads_left > 0 {
                downloads_left -= 1;
                mark = unless_damaged(download_mark(objects, candidate))?.unwrap_or_default();
            }
            if own.compare(mark) == Likeness::Same {
                return Ok(Some(Point { zxid: candidate.last, mark: own }));
            }
        }
    }
    Ok(None)
}

fn download_mark(objects: &Objects, object: &Object) -> Result<Mark> {
    if object.is_snapshot() {
        return objects.check_snapshot(object);
    }
    let last = objects.read_segment(object)?.pop();
    Ok(last.map_or_else(Mark::default, |last| objects.mark_of(&last.payload)))
}
