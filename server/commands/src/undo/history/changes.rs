//! Replays a period, and collects its changes and the series among them.

use super::HistoryQuery;
use crate::undo::accidents::{Accidents, Change};
use crate::undo::authors::ENSEMBLE;
use crate::undo::nodes::{Nodes, paths_of_both};
use crate::undo::sources::Sources;
use crate::undo::timeline::{Gap, State, Timeline, Visitor};
use crate::undo::{Outcome, UndoError, indent};
use std::collections::VecDeque;
use zk_admin_api::history::{Item, Node, Selection};
use zk_protocol::ids::{Epoch, Zxid};
use zk_protocol::moment::{Moment, Position, Range};
use zk_protocol::paths::is_same_or_below;

/// How far back a replay begins.
#[derive(Clone, Copy)]
pub(super) enum Reach {
    /// At least this many changes before the end.
    Newest(usize),
    /// At this moment, or else as early as the members' disks allow.
    Since(Option<Moment>),
}

/// What `history` collects while it replays the transactions.
pub(super) struct Changes<'a> {
    query: &'a HistoryQuery,
    /// The root of the subtree.
    root: &'a str,
    /// The root's deletion, if the root is gone.
    pub(super) removal: Option<Change>,
    pub(super) start: Position,
    /// Whether only the newest changes were read. `nodes` then lacks those that have not changed.
    pub(super) is_recent: bool,
    /// Why an earlier start could not be read.
    start_errors: Vec<String>,
    /// The subtree and its ancestors.
    pub(super) nodes: Nodes,
    /// The highest ancestor that was deleted.
    pub(super) deleted_ancestor: Option<String>,
    pub(super) newest: VecDeque<Change>,
    pub(super) total: usize,
    /// With their reasons.
    pub(super) gaps: Vec<(Range, Vec<String>)>,
    pub(super) accidents: Accidents,
    /// Whether the current transaction ends a session.
    is_closing: bool,
}

impl Visitor for Changes<'_> {
    fn visit(&mut self, item: Item) {
        match item {
            Item::Closed(_) => self.is_closing = true,
            Item::Reached(position) if std::mem::take(&mut self.is_closing) => {
                let closing = self.newest.iter_mut().rev().take_while(|last| last.at == position);
                closing.for_each(|change| change.ends_session = true);
            }
            item => {
                if let Some(change) = Change::replay(&mut self.nodes, item) {
                    let is_listed = self.is_listed(change.at);
                    self.add(change, is_listed);
                }
            }
        }
    }

    /// Lists the differences between the states before and after a gap, in place of the gap's
    /// unknown changes.
    fn skip(&mut self, Gap { from, to, reasons }: Gap) {
        let old = std::mem::take(&mut self.nodes);
        if self.is_listed(to.position) {
            self.gaps.push((Range { from, to: to.position }, reasons));
            for path in paths_of_both(&old, &to.nodes) {
                let (old, new) = (old.get(path), to.nodes.get(path));
                let mut add = |operation: &'static str,
                               before: Option<&Node>,
                               after: Option<&Node>| {
                    let (path, before, after) = (path.to_owned(), before.cloned(), after.cloned());
                    let (session, ends_session) = (None, false);
                    self.add(
                        Change { session, at: from, operation, path, before, after, ends_session },
                        true,
                    );
                };
                match (old, new) {
                    (Some(earlier), Some(later)) if earlier.czxid == later.czxid => {
                        if earlier.version != later.version {
                            add("setData", old, new);
                        } else if earlier.aversion != later.aversion {
                            add("setAcl", old, new);
                        }
                    }
                    _ => {
                        if old.is_some() {
                            add("delete", old, None);
                        }
                        if new.is_some() {
                            add("create", None, new);
                        }
                    }
                }
            }
        }
        self.nodes = to.nodes;
    }
}

impl<'a> Changes<'a> {
    /// Replays the history of the subtree `root` up to the query's `until`.
    pub(super) async fn read(
        sources: &Sources,
        query: &'a HistoryQuery,
        root: &'a str,
        reach: Reach,
    ) -> Outcome<Self> {
        let (path, recursive) = (root.to_owned(), !query.node_only);
        let selection = Selection { path, recursive, context: true, ..Selection::default() };
        let timeline = Timeline { sources, selection };
        let (recent, since) = match reach {
            Reach::Newest(count) => (timeline.start_of_recent(query.until, count).await?, None),
            Reach::Since(since) => (None, since),
        };
        let is_recent = recent.is_some();
        let ((State { nodes, position: start }, start_errors), until) = match recent {
            Some((state, end)) => ((state, Vec::new()), Moment::Zxid(end.zxid)),
            None => (timeline.start(since).await?, query.until),
        };

        let mut changes = Changes {
            query,
            root,
            removal: None,
            start,
            is_recent,
            start_errors,
            nodes,
            deleted_ancestor: None,
            newest: VecDeque::new(),
            total: 0,
            gaps: Vec::new(),
            accidents: Accidents::default(),
            is_closing: false,
        };
        timeline.walk(start, until, &mut changes).await?;
        Ok(changes)
    }

    /// Whether a transaction is later than `--since`.
    fn is_listed(&self, position: Position) -> bool {
        !self.query.since.is_some_and(|since| since.includes(position))
    }

    /// Records a change in the subtree, or the deletion of an ancestor. `is_listed` says whether
    /// the change is later than `--since`. An earlier change only counts towards a series.
    fn add(&mut self, change: Change, is_listed: bool) {
        if change.path == self.root {
            self.removal = change.after.is_none().then(|| change.clone());
        }
        if !is_same_or_below(&change.path, self.root) {
            let is_highest =
                self.deleted_ancestor.iter().all(|ancestor| change.path.len() < ancestor.len());
            if is_listed && is_highest && change.after.is_none() && change.session != Some(ENSEMBLE)
            {
                self.deleted_ancestor = Some(change.path);
            }
            return;
        }
        // A deletion may have begun before --since, and begins with the children.
        if !self.query.node_only {
            self.accidents.add(&change, is_listed);
        }
        if is_listed {
            self.newest.push_back(change);
            self.total += 1;
            // Keeps only the newest `limit` changes. A limit of 0 keeps all.
            if (1..self.total).contains(&self.query.limit) {
                self.newest.pop_front();
            }
        }
    }

    /// Whether the path neither exists nor has changed in the period.
    pub(super) fn has_no_trace(&self) -> bool {
        self.total == 0 && !self.nodes.contains_key(self.root)
    }

    /// The listed period as a phrase: "since …" or "between … and …".
    pub(super) fn period(&self) -> String {
        let since = self.query.since.filter(|since| since.includes(self.start));
        let since = since.unwrap_or(Moment::Time(self.start.time));
        match self.query.until {
            Moment::Latest => format!("since {since}"),
            until => format!("between {since} and {until}"),
        }
    }

    /// Fails if the list does not cover the whole period, or if the path never existed in that
    /// period.
    pub(super) fn check(&self, sources: &Sources) -> Outcome {
        let describe = |(gap, reasons): &(Range, Vec<_>)| {
            format!(
                "the history has a gap from {gap}; for that period, the list shows only how the \
                 nodes differ before and after, not each change or its client{}",
                indent(reasons)
            )
        };
        let mut problems = Vec::from_iter(self.gaps.iter().map(describe));
        let errors = indent(&sources.errors);

        let starts_at_creation = [Zxid::ZERO, Epoch(1).start()].contains(&self.start.zxid);
        if self.query.since.is_some() && self.is_listed(self.start) && !starts_at_creation {
            problems.push(format!(
                "the history begins later than --since, at {}, so earlier changes are not \
                 listed{errors}",
                self.start
            ));
        }
        if !self.start_errors.is_empty() && !starts_at_creation {
            problems.push(format!(
                "the history before {} can't be read{}",
                self.start,
                indent(&self.start_errors)
            ));
        }
        if !problems.is_empty() {
            return Err(UndoError::Partial(problems.join("\n")));
        }
        if self.has_no_trace() {
            let phrase = format!("has not existed {}; check the path{errors}", self.period());
            return Err(UndoError::NoNode(self.query.path.clone(), phrase));
        }
        Ok(())
    }
}
