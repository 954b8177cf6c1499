//! Notices when a restore's moment includes what the user probably wants to undo.
//!
//! `--at ZXID` is the state *after* that transaction, but `history` lists each deletion with its
//! own zxid. A restore to such a zxid does not bring that node back.

use super::accidents::{Accidents, Change, PAUSE_MS, preceding};
use super::nodes::Nodes;
use super::timeline::{Gap, Timeline, Visitor};
use super::{Outcome, UndoError};
use zk_admin_api::history::Item;
use zk_protocol::client::describe::cut;
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::moment::{Moment, Position};
use zk_protocol::paths::is_same_or_below;
use zk_protocol::txn::Txn;

/// A deletion or an overwrite in the subtree by the moment's own transaction.
pub(super) struct IncludedChange {
    zxid: Zxid,
    path: String,
    kind: Kind,
    /// The moment that undoes the overwrite, or the deletion's whole series.
    earlier: Zxid,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Overwrite,
    /// The last deletion of its series, or the only one.
    LastDeletion,
    /// The series continues after the moment.
    DeletionWithinSeries,
}

impl IncludedChange {
    /// Finds a deletion or an overwrite in the subtree by the transaction at `moment`. Returns
    /// `None` if that transaction destroyed nothing, or if the history has no state before it.
    pub(super) async fn find(timeline: &Timeline<'_>, moment: Position) -> Outcome<Option<Self>> {
        if !may_be_destructive(timeline, moment).await? {
            return Ok(None);
        }
        let (start, _) = timeline.start(Some(Moment::Zxid(preceding(moment.zxid)))).await?;
        if start.position.zxid >= moment.zxid {
            return Ok(None);
        }

        let mut search = Search {
            root: &timeline.selection.path,
            moment: moment.zxid,
            nodes: start.nodes,
            accidents: Accidents::default(),
            found: None,
        };
        // A snapshot has its file's time, which could end the walk before it begins.
        let from = Position { zxid: start.position.zxid, time: moment.time };
        let until = Moment::Time(WallMs(moment.time.0.saturating_add(PAUSE_MS)));
        timeline.walk(from, until, &mut search).await?;
        Ok(search.found)
    }

    /// Whether the restore brings back only some nodes of a series, such as a `deleteall`.
    pub(super) fn splits_series(&self) -> bool {
        self.kind == Kind::DeletionWithinSeries
    }

    /// What the restore does not undo, and what to pass instead. The path is not escaped.
    pub(super) fn explain(&self) -> String {
        let (zxid, earlier, path) = (self.zxid, self.earlier, cut(&self.path));
        match self.kind {
            Kind::Overwrite => format!(
                "transaction {zxid} itself changed {path}, and this restore keeps that change. \
                 To undo that change too, use --at {earlier}"
            ),
            Kind::LastDeletion => format!(
                "transaction {zxid} itself deleted {path}, so this restore does not bring that \
                 node back. To undo that deletion and the rest of its series too, use --at {earlier}"
            ),
            Kind::DeletionWithinSeries => format!(
                "transaction {zxid} is in the middle of a series of deletions. It deleted {path}, \
                 so this restore brings back only the nodes that were deleted later. \
                 To undo the whole series, use --at {earlier}"
            ),
        }
    }
}

/// Whether the moment's transaction may have deleted or overwritten a selected node. Reads only
/// that transaction, so that most restores need no second snapshot.
async fn may_be_destructive(timeline: &Timeline<'_>, moment: Position) -> Outcome<bool> {
    // At the start of an epoch, the log has no transaction with the preceding zxid to read from.
    if moment.zxid.counter() <= 1 {
        return Ok(moment.zxid.counter() == 1);
    }
    let mut is_destructive = false;
    let check = |item: Item| {
        if let Item::Change(entry) = item {
            is_destructive |=
                matches!(entry.txn, Txn::Delete { .. } | Txn::SetData { .. } | Txn::SetAcl { .. });
        }
    };
    let mut last = Position { zxid: preceding(moment.zxid), time: moment.time };
    let read = timeline.follow(&mut last, Moment::Zxid(moment.zxid), check).await;
    match read {
        Ok(()) | Err(UndoError::Gap(..)) => Ok(is_destructive),
        Err(error) => Err(error),
    }
}

/// Groups the changes around the moment into the same series as `history` does.
struct Search<'a> {
    root: &'a str,
    moment: Zxid,
    nodes: Nodes,
    accidents: Accidents,
    found: Option<IncludedChange>,
}

impl Visitor for Search<'_> {
    /// Records the destructive change at the moment, and notices if its series continues later.
    fn visit(&mut self, item: Item) {
        let Some(change) = Change::replay(&mut self.nodes, item) else { return };
        if !is_same_or_below(&change.path, self.root) {
            return;
        }
        let Some(series) = self.accidents.add(&change, false) else { return };

        let zxid = change.at.zxid;
        if zxid == self.moment {
            let (kind, earlier) = if series.is_deletion {
                (Kind::LastDeletion, series.undo_zxid())
            } else {
                (Kind::Overwrite, preceding(zxid))
            };
            // Of a multi's changes, a deletion matters most.
            if self.found.as_ref().is_none_or(|found| found.kind == Kind::Overwrite) {
                self.found = Some(IncludedChange { zxid, path: change.path, kind, earlier });
            }
        } else if let Some(found) = &mut self.found
            && found.kind == Kind::LastDeletion
            && series.is_deletion
            && series.undo_zxid() == found.earlier
        {
            found.kind = Kind::DeletionWithinSeries;
        }
    }

    fn skip(&mut self, gap: Gap) {
        self.nodes = gap.to.nodes;
    }
}
