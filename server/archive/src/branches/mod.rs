//! Sorts the objects of all writers into histories that do not contradict each other. No I/O.
//!
//! A writer's objects are a [`Run`]. A [`Branch`] is the run that reaches furthest, the parts of runs
//! that lead to it, and each other run that fits in. Members of one ensemble give one branch. A copy
//! of the ensemble, or another ensemble, gives a second one as soon as the two differ.

use crate::Result;
use crate::names::{Kind, Likeness, Mark, Object, Point, Writer};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use zk_protocol::ids::Zxid;
use zk_protocol::moment::Position;

/// By how much the clocks of one ensemble's members may differ.
const CLOCK_MARGIN_MS: i64 = 300_000;

/// What the names do not show.
pub(crate) trait Evidence {
    /// The mark of a transaction in a segment. `None` if the segment passes that zxid without it.
    fn mark_in(&mut self, segment: &Object, zxid: Zxid) -> Result<Option<Mark>>;
    /// Whether `later` may be the ensemble of `earlier`, with a gap between them.
    fn may_continue(&self, earlier: &Run, later: Writer) -> bool;
}

/// A part of a run without a hole.
#[derive(Clone, Copy)]
struct Span {
    first: Object,
    last: Zxid,
}

/// The objects of one writer.
pub(crate) struct Run {
    pub(crate) writer: Writer,
    /// By their last zxids, and not empty.
    pub(crate) objects: Vec<Object>,
    spans: Vec<Span>,
    pub(crate) end: Position,
}

impl Run {
    /// `None` without objects.
    pub(crate) fn new(mut objects: Vec<Object>) -> Option<Self> {
        // At one zxid, a snapshot comes before the segment that follows it.
        objects.sort_unstable_by_key(|object| (object.after, object.last, object.kind));
        let mut spans: Vec<Span> = Vec::new();
        for object in &objects {
            match spans.last_mut() {
                Some(span) if object.after <= span.last => span.last = span.last.max(object.last),
                _ => spans.push(Span { first: *object, last: object.last }),
            }
        }
        objects.sort_unstable_by_key(|object| (object.last, object.time, *object));
        objects.dedup();
        objects.shrink_to_fit();
        let last = *objects.last()?;
        Some(Run { writer: last.writer, objects, spans, end: last.end() })
    }

    /// The objects that end at `zxid` or later.
    fn reaching(&self, zxid: Zxid) -> &[Object] {
        &self.objects[self.objects.partition_point(|object| object.last < zxid)..]
    }

    fn has_data_ending_at(&self, point: Point) -> bool {
        let mut ending = self.reaching(point.zxid).iter().take_while(|end| end.last == point.zxid);
        // The first is enough: a segment sorts before a snapshot, and has the better mark.
        let data = ending.find(|object| object.kind != Kind::Heartbeat);
        data.is_some_and(|object| object.mark.compare(point.mark) != Likeness::Different)
    }

    /// The mark of a zxid in one of its spans. `None` if its history lacks that transaction.
    fn mark_at(&self, zxid: Zxid, evidence: &mut dyn Evidence) -> Result<Option<Mark>> {
        let reaching = self.reaching(zxid).iter();
        let around = Vec::from_iter(reaching.filter(|object| object.after <= zxid));
        let ends = around.iter().flat_map(|object| [object.start_point(), object.end_point()]);
        let named = ends.filter(|point| point.zxid == zxid).map(|point| point.mark);
        let named = named.max_by_key(|mark| (mark.transaction != 0, mark.tree != 0));
        let segment =
            around.iter().find(|object| object.kind == Kind::Segment && object.after < zxid);
        match (named, segment) {
            (Some(mark), _) if mark.transaction != 0 => Ok(Some(mark)),
            // The start of an epoch is no transaction.
            (_, Some(_)) if zxid.counter() == 0 => Ok(Some(named.unwrap_or_default())),
            (_, Some(segment)) => evidence.mark_in(segment, zxid),
            (named, None) => Ok(named),
        }
    }
}

/// The runs of a history, by their indexes, each with the last zxid that belongs to that history.
type Parts = BTreeMap<usize, Zxid>;

/// One history.
pub(crate) struct Branch {
    /// The index of the run that reaches furthest.
    pub(crate) tip: usize,
    parts: Parts,
    /// The runs that have nothing outside of this branch.
    pub(crate) whole: BTreeSet<usize>,
}

impl Branch {
    /// Whether it has the history of a run up to `zxid`.
    pub(crate) fn includes(&self, run: usize, zxid: Zxid) -> bool {
        self.parts.get(&run).is_some_and(|cut| zxid <= *cut)
    }

    pub(crate) fn contains(&self, run: usize, object: &Object) -> bool {
        match object.kind {
            Kind::Heartbeat => self.whole.contains(&run),
            _ => self.includes(run, object.last),
        }
    }

    pub(crate) fn objects<'a>(&'a self, runs: &'a [Run]) -> impl Iterator<Item = &'a Object> {
        self.parts.keys().flat_map(move |run| {
            runs[*run].objects.iter().filter(move |object| self.contains(*run, object))
        })
    }

    /// Its first snapshot or segment that ends after `zxid`.
    pub(crate) fn next_after<'a>(&self, runs: &'a [Run], zxid: Zxid) -> Option<&'a Object> {
        let firsts = self.parts.iter().filter_map(|(run, cut)| {
            runs[*run].reaching(zxid.next()).first().filter(|object| object.last <= *cut)
        });
        firsts.min_by_key(|object| (object.last, object.time))
    }
}

struct Sorter<'a> {
    runs: &'a [Run],
    /// For each run, the runs whose objects it names as predecessors, and where.
    predecessors: Vec<Vec<(usize, Zxid)>>,
    evidence: &'a mut dyn Evidence,
}

/// The branches of an archive, the one with the highest zxid first.
pub(crate) fn find_branches(runs: &[Run], evidence: &mut dyn Evidence) -> Result<Vec<Branch>> {
    let predecessors_of = |run: &Run| {
        let firsts = run.spans.iter().map(|span| span.first);
        let starts = firsts.filter(|first| !first.is_snapshot() || first.is_rebuild());
        let found = starts.flat_map(|first| {
            let others = (0..runs.len()).filter(move |other| runs[*other].writer != first.writer);
            let named =
                others.filter(move |other| runs[*other].has_data_ending_at(first.start_point()));
            named.map(move |other| (other, first.after))
        });
        Vec::from_iter(found)
    };
    let mut sorter =
        Sorter { runs, predecessors: runs.iter().map(predecessors_of).collect(), evidence };

    let mut order = Vec::from_iter(0..runs.len());
    order.sort_by_key(|run| Reverse((runs[*run].end.zxid, runs[*run].end.time)));
    let mut branches: Vec<Branch> = Vec::new();
    for tip in order.iter().copied() {
        if branches.iter().any(|branch| branch.whole.contains(&tip)) {
            continue;
        }
        let mut branch = Branch { tip, parts: sorter.ancestry(tip), whole: BTreeSet::from([tip]) };
        for run in order.iter().copied().filter(|run| *run != tip) {
            sorter.join_if_it_fits(&mut branch, run)?;
        }
        branches.push(branch);
    }
    Ok(branches)
}

impl Sorter<'_> {
    /// A whole run, and what leads to it by the names.
    fn ancestry(&self, run: usize) -> Parts {
        let (mut parts, mut open) = (Parts::new(), vec![(run, self.runs[run].end.zxid)]);
        while let Some((run, cut)) = open.pop() {
            if parts.get(&run).is_none_or(|known| *known < cut) {
                parts.insert(run, cut);
                open.extend(self.predecessors[run].iter().filter(|(_, at)| *at <= cut));
            }
        }
        parts
    }

    fn join_if_it_fits(&mut self, branch: &mut Branch, index: usize) -> Result<()> {
        let (runs, end) = (self.runs, self.runs[index].end);
        if end.zxid > runs[branch.tip].end.zxid {
            return Ok(());
        }
        let mut added = self.ancestry(index);
        added.retain(|run, cut| !branch.includes(*run, *cut));

        let mut meets = branch.includes(index, end.zxid);
        for own in &added {
            for other in branch.parts.iter().filter(|other| other.0 != own.0) {
                for zxid in self.last_common_zxids(own, other) {
                    if self.compare(*own.0, *other.0, zxid)? == Likeness::Different {
                        return Ok(());
                    }
                    meets |= zxid == end.zxid;
                }
            }
        }

        if let Some(next) = branch.next_after(runs, end.zxid) {
            // Where the histories meet, only a heartbeat can say that this one has stayed behind.
            let mut signs = runs[index].reaching(end.zxid).iter();
            let last_sign = signs.rfind(|object| !meets || object.kind == Kind::Heartbeat);
            let stays_behind = last_sign
                .is_some_and(|sign| sign.time.0 > next.time.0.saturating_add(CLOCK_MARGIN_MS));
            if stays_behind || !(meets || self.evidence.may_continue(&runs[index], next.writer)) {
                return Ok(());
            }
        }
        branch.parts.extend(added);
        branch.whole.insert(index);
        Ok(())
    }

    /// The end of each overlap of two parts. Histories that agree there agree before it, too.
    fn last_common_zxids(&self, own: (&usize, &Zxid), other: (&usize, &Zxid)) -> Vec<Zxid> {
        let spans = |(run, cut): (&usize, &Zxid)| {
            let cut = *cut;
            self.runs[*run].spans.iter().map(move |span| (span.first.after, span.last.min(cut)))
        };
        let overlaps = spans(own).flat_map(|(start, end)| {
            spans(other).map(move |other| (start.max(other.0), end.min(other.1)))
        });
        overlaps.filter(|(start, end)| start <= end).map(|(_, end)| end).collect()
    }

    fn compare(&mut self, own: usize, other: usize, zxid: Zxid) -> Result<Likeness> {
        let own = self.runs[own].mark_at(zxid, self.evidence)?;
        let other = self.runs[other].mark_at(zxid, self.evidence)?;
        Ok(own.zip(other).map_or(Likeness::Different, |(own, other)| own.compare(other)))
    }
}

#[cfg(test)]
mod tests;
