//! Finds the newest changes of a subtree, so that `history` need not replay all that a disk has.
//!
//! A log can only be read forwards, and a change does not say what it has overwritten. So the search goes back
//! from snapshot to snapshot, and then sends the earlier states of just the nodes that it has seen change.

use super::subtree::{Outcome, SubtreeReader};
use std::collections::{HashSet, VecDeque};
use std::time::Duration;
use zk_admin_api::history::Item;
use zk_protocol::moment::{Moment, Position, Range};
use zk_protocol::paths::is_same_or_below;
use zk_protocol::txn::Txn;
use zk_storage::timeline::{Snapshot, Source};

/// A period has this many changes if they are cheap to find, because accidents are searched among them.
const CHANGES_WANTED: usize = 10_000;
/// The search for those ends at the first snapshot before this many transactions.
const TRANSACTIONS_CHEAP: usize = 100_000;

/// Bounds the paths in memory. For more, the tool replays the history from a snapshot.
const CHANGES_MAX: usize = 200_000;

/// The newest changes of a subtree.
struct Period {
    range: Range,
    /// The newest snapshot up to the start.
    base: Snapshot,
    changed: HashSet<String>,
}

/// The last changes among those that are added, without splitting a transaction.
struct LastChanges {
    /// Each path, with the transaction before the one that has changed it.
    changes: VecDeque<(Position, String)>,
    wanted: usize,
    has_dropped_any: bool,
}

impl LastChanges {
    fn add(&mut self, before: Position, path: &str) {
        self.changes.push_back((before, path.to_owned()));
        while let Some(surplus @ 1..) = self.changes.len().checked_sub(self.wanted)
            && self.changes[0].0 != self.changes[surplus].0
        {
            self.changes.pop_front();
            self.has_dropped_any = true;
        }
    }
}

/// Visits each path that a transaction creates, changes or deletes.
fn visit_paths(txn: &Txn<'_>, visit: &mut impl FnMut(&str)) {
    match txn {
        Txn::Multi { txns } => txns.iter().for_each(|(_, txn)| visit_paths(txn, visit)),
        Txn::CloseSession { paths_to_delete } => {
            paths_to_delete.iter().flatten().for_each(|path| visit(path));
        }
        Txn::Check { .. } => {}
        txn => txn.path().into_iter().for_each(visit),
    }
}

/// A period that ends at `until` and has at least `count` selected changes. `None` if that would be all
/// that `source` has, or more than [`CHANGES_MAX`].
fn find_period(
    reader: &SubtreeReader<'_>,
    source: &dyn Source,
    mut until: Moment,
    count: usize,
    patience: Duration,
) -> Outcome<Option<Period>> {
    if count > CHANGES_MAX {
        return Ok(None);
    }
    let mut snapshots = source.snapshots()?;
    snapshots.retain(|snapshot| until.includes(snapshot.position()));
    let wanted = count.max(CHANGES_WANTED);
    let (mut found, mut transactions, mut end, mut changed) = (0, 0, None, HashSet::new());
    while let Some(base) = snapshots.pop() {
        let mut last = LastChanges {
            changes: VecDeque::new(),
            wanted: wanted - found,
            has_dropped_any: false,
        };
        let mut previous = base.position();
        reader.read_log(source, base.zxid, until, patience, &mut |position, entry| {
            visit_paths(&entry.txn, &mut |path| {
                if reader.selects(path) && is_same_or_below(path, &reader.selection.path) {
                    last.add(previous, path);
                }
            });
            (previous, transactions) = (position, transactions + 1);
        })?;

        let to = *end.get_or_insert(previous);
        let cut = if last.has_dropped_any { last.changes.front() } else { None };
        let from = cut.map_or(base.position(), |(before, _)| *before);
        found += last.changes.len();
        changed.extend(last.changes.into_iter().map(|(_, path)| path));
        let is_enough = found >= wanted || (found >= count && transactions >= TRANSACTIONS_CHEAP);
        if is_enough && (last.has_dropped_any || !snapshots.is_empty()) {
            return Ok(Some(Period { range: Range { from, to }, base, changed }));
        }
        until = Moment::Zxid(base.zxid);
    }
    Ok(None)
}

/// Sends the period of the newest `count` changes up to `until`, or of more. Then sends the nodes that change
/// in it, as they were at its start. Sends nothing if the whole history is needed.
pub(super) fn send_recent(
    reader: SubtreeReader<'_>,
    source: &dyn Source,
    (until, count): (Moment, usize),
    patience: Duration,
    extended_types: bool,
) -> Outcome {
    let Some(Period { range, base, changed }) =
        find_period(&reader, source, until, count, patience)?
    else {
        return Ok(());
    };
    let reader = SubtreeReader { only: Some(changed), ..reader };
    reader.sink.send(&Item::Period(range));
    reader.send_snapshot(source, &base, extended_types)?;
    reader.send_log(source, base.zxid, Moment::Zxid(range.from.zxid), patience)
}

#[cfg(test)]
mod tests {
    use super::*;
    use zk_protocol::ids::{WallMs, Zxid};

    #[test]
    fn the_last_changes_begin_with_a_whole_transaction() {
        let mut last = LastChanges { changes: VecDeque::new(), wanted: 2, has_dropped_any: false };
        let mut add = |zxid, path| {
            last.add(Position { zxid: Zxid(zxid), time: WallMs(0) }, path);
            String::from_iter(last.changes.iter().map(|(_, path)| path.as_str()))
        };
        let kept =
            [(1, "a"), (2, "b"), (2, "c"), (3, "d"), (4, "e")].map(|(zxid, path)| add(zxid, path));
        assert_eq!(kept, ["a", "ab", "bc", "bcd", "de"]);
    }
}
