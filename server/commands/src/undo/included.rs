//! Notices when a restore's moment includes what the user probably wants to undo.
//!
//! `--at ZXID` is the state *after* that transaction, but `history` lists each deletion with its
//! own zxid. A restore to such a zxid does not bring that node back. And a time can fall into the
//! middle of a `deleteall`.

use super::Outcome;
use super::accidents::{Accidents, Change, PAUSE_MS, Series, preceding};
use super::nodes::Nodes;
use super::timeline::{Gap, State, Timeline, Visitor};
use crate::target::Target;
use crate::text::{as_strs, printable};
use zk_admin_api::history::Item;
use zk_protocol::client::describe::cut;
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::moment::{Moment, Position, format_time};
use zk_protocol::paths::is_same_or_below;

/// The most snapshots that the search for a series' beginning reads. The series of a queue's
/// consumer may reach back through all of them.
const SNAPSHOTS_MAX: usize = 3;

/// Changes in the subtree that a restore keeps, although they may belong to the accident.
pub(super) struct IncludedChange {
    kind: Kind,
    /// Whether the user has probably copied the zxid from a deletion's row in `history`.
    is_zxid_of_deletion: bool,
}

enum Kind {
    /// The moment's own transaction overwrote the node.
    Overwrite { zxid: Zxid, path: String },
    /// The moment's own transaction is the last deletion of its series, or the only one.
    EndOfSeries(Series),
    /// The series has deletions on both sides of the moment.
    MiddleOfSeries(Series),
}

impl IncludedChange {
    /// Examines the changes around `moment`, which is the last transaction that `asked` includes.
    /// Returns `None` if none is suspicious, or if the history has no state before the moment.
    pub(super) async fn find(
        timeline: &Timeline<'_>,
        asked: Moment,
        moment: Position,
    ) -> Outcome<Option<Self>> {
        let mut found = None;
        let mut searched_from = moment.zxid;
        for _ in 0..SNAPSHOTS_MAX {
            let before = Moment::Zxid(preceding(searched_from));
            let (State { nodes, position: snapshot }, _) = timeline.start(Some(before)).await?;
            if snapshot.zxid >= searched_from {
                break;
            }

            let mut search = Search::new(&timeline.selection.path, asked, moment.zxid, nodes);
            // A snapshot has its file's time, which could end the walk before it begins.
            let from = Position { zxid: snapshot.zxid, time: moment.time };
            let until = Moment::Time(WallMs(moment.time.0.saturating_add(PAUSE_MS)));
            timeline.walk(from, until, &mut search).await?;

            let needs_older_snapshot = search.may_have_missed_beginning(snapshot);
            found = search.finish();
            if !needs_older_snapshot {
                break;
            }
            searched_from = snapshot.zxid;
        }
        Ok(found)
    }

    /// Whether the restore must not look successful: its zxid is a deletion's, and it brings back
    /// only the later nodes of that series, or does nothing at all.
    pub(super) fn is_problem(&self, has_writes: bool) -> bool {
        let is_split = matches!(self.kind, Kind::MiddleOfSeries(_));
        self.is_zxid_of_deletion && (is_split || !has_writes)
    }

    /// What the restore does not undo, and a command for the case that it should. Only the user
    /// knows: the changes may be an application's ordinary work.
    pub(super) fn explain(&self, target: &Target) -> String {
        let (place, series) = match &self.kind {
            Kind::Overwrite { zxid, path } => {
                return format!(
                    "transaction {zxid} itself changed {}, and this restore keeps that change. \
                     If it was a mistake too, see where the mistake began:\n  {}",
                    printable(&cut(path)),
                    target.command("history", &[path])
                );
            }
            Kind::EndOfSeries(series) => ("at the end", series),
            Kind::MiddleOfSeries(series) => ("in the middle", series),
        };
        format!(
            "that moment is {place} of a series of deletions in {}, which one client began at {}. \
             This restore does not bring back what the series had deleted by then. \
             If those deletions were a mistake too, undo the whole series:\n  {}",
            printable(&cut(&series.root)),
            format_time(series.start.time),
            // The series may continue beyond the search.
            target.command("restore", &as_strs(&series.undo_arguments(None)))
        )
    }
}

/// Groups the changes around the moment into the same series as `history` does. No I/O.
struct Search<'a> {
    root: &'a str,
    asked: Moment,
    moment: Zxid,
    nodes: Nodes,
    accidents: Accidents,
    /// A node that the moment's own transaction overwrote.
    overwritten: Option<String>,
    /// The series to which the moment's own transaction added a deletion.
    own_series: Option<Series>,
    /// Of the series with deletions on both sides of the moment, the one that began last. An older
    /// one is more likely an application's work.
    split_series: Option<Series>,
    /// The earliest start of a series that has a deletion at the moment or after it.
    earliest_start: Option<WallMs>,
    /// Whether `history` would suggest the asked zxid, because a series begins right after it.
    is_suggested: bool,
}

impl<'a> Search<'a> {
    fn new(root: &'a str, asked: Moment, moment: Zxid, nodes: Nodes) -> Self {
        Search {
            root,
            asked,
            moment,
            nodes,
            accidents: Accidents::default(),
            overwritten: None,
            own_series: None,
            split_series: None,
            earliest_start: None,
            is_suggested: false,
        }
    }

    /// Whether a series that matters may have deletions before the snapshot.
    fn may_have_missed_beginning(&self, snapshot: Position) -> bool {
        let is_close = |start: WallMs| start.0.saturating_sub(snapshot.time.0) < PAUSE_MS;
        snapshot.zxid > Zxid::ZERO && self.earliest_start.is_some_and(is_close)
    }

    fn finish(self) -> Option<IncludedChange> {
        let is_zxid_of_deletion = self.own_series.is_some()
            && self.asked == Moment::Zxid(self.moment)
            && !self.is_suggested;
        let kind = match (self.own_series, self.split_series, self.overwritten) {
            (Some(own), ..) if own.last.zxid > self.moment => Kind::MiddleOfSeries(own),
            (Some(own), ..) => Kind::EndOfSeries(own),
            (None, Some(split), _) => Kind::MiddleOfSeries(split),
            (None, None, Some(path)) => Kind::Overwrite { zxid: self.moment, path },
            (None, None, None) => return None,
        };
        Some(IncludedChange { kind, is_zxid_of_deletion })
    }
}

impl Visitor for Search<'_> {
    fn visit(&mut self, item: Item) {
        let Some(change) = Change::replay(&mut self.nodes, item) else { return };
        if !is_same_or_below(&change.path, self.root) {
            return;
        }
        let Some(series) = self.accidents.add(&change, false) else { return };
        let zxid = change.at.zxid;
        if zxid < self.moment {
            return;
        }

        self.is_suggested |= self.asked == Moment::Zxid(series.undo_zxid());
        if !series.is_deletion {
            if zxid == self.moment {
                self.overwritten.get_or_insert(change.path);
            }
            return;
        }

        let start = series.start;
        self.earliest_start =
            Some(self.earliest_start.map_or(start.time, |time| time.min(start.time)));
        let is_own = self.own_series.as_ref().is_some_and(|own| own.start == start);
        if zxid == self.moment || is_own {
            self.own_series = Some(series.clone());
        } else if start.zxid <= self.moment
            && self.split_series.as_ref().is_none_or(|split| split.start.zxid <= start.zxid)
        {
            self.split_series = Some(series.clone());
        }
    }

    fn skip(&mut self, gap: Gap) {
        self.nodes = gap.to.nodes;
    }
}
