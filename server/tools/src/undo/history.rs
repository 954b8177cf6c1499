//! `history`: who changed a subtree, when, and from what to what.

use super::accidents::{Accidents, Change, Series};
use super::apply::TEMPORARY_CHILD;
use super::authors::{Authors, ENSEMBLE};
use super::nodes::{Nodes, describe, node_json, paths_of_both};
use super::sources::Sources;
use super::timeline::{Gap, State, Timeline, Visitor};
use super::{Outcome, UndoError, indent, parse_path, print_json};
use crate::arguments::{Output, Printing, moment};
use crate::process::{Failure, print, run};
use crate::target::{Location, Target, TargetOptions};
use crate::text::{as_strs, count, printable, table};
use clap::Args;
use serde_json::json;
use std::collections::VecDeque;
use zk_admin_api::history::{Item, Node, Selection};
use zk_protocol::client::describe::cut;
use zk_protocol::ids::{Epoch, Zxid};
use zk_protocol::moment::{Moment, Position, Range, format_time};
use zk_protocol::paths::is_same_or_below;

#[derive(Args)]
#[command(allow_missing_positional = true)]
pub struct HistoryCommand<L: Location> {
    #[command(flatten)]
    target: TargetOptions<L>,
    #[command(flatten)]
    options: HistoryArguments,
}

#[derive(Args)]
struct HistoryArguments {
    /// The root of the subtree. It need not exist any more.
    #[arg(value_parser = parse_path)]
    path: String,
    /// Leave out the nodes below it.
    #[arg(long)]
    node_only: bool,
    /// Only changes after this moment: 1h, 2026-12-17T10:00:00Z, or a zxid. Default: as far back as
    /// the members' disks reach.
    #[arg(long, value_name = "MOMENT", value_parser = moment)]
    since: Option<Moment>,
    /// Only changes up to this moment.
    #[arg(long, value_name = "MOMENT", default_value = "latest", value_parser = moment)]
    until: Moment,
    /// List only the newest changes; 0 lists all.
    #[arg(long, value_name = "COUNT", default_value_t = 100)]
    limit: usize,
    #[command(flatten)]
    printing: Printing,
}

/// What `history` collects while it replays the transactions.
struct Changes<'a> {
    options: &'a HistoryArguments,
    /// The root of the subtree.
    root: &'a str,
    /// The root's deletion, if the root is gone.
    removal: Option<Change>,
    start: Position,
    /// Why an earlier start could not be read.
    start_errors: Vec<String>,
    /// The subtree and its ancestors.
    nodes: Nodes,
    /// The highest ancestor that was deleted.
    deleted_ancestor: Option<String>,
    newest: VecDeque<Change>,
    total: usize,
    /// With their reasons.
    gaps: Vec<(Range, Vec<String>)>,
    accidents: Accidents,
}

impl Visitor for Changes<'_> {
    fn visit(&mut self, item: Item) {
        if let Some(change) = Change::replay(&mut self.nodes, item) {
            let is_listed = self.is_listed(change.at);
            self.add(change, is_listed);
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
                    self.add(
                        Change { session: None, at: from, operation, path, before, after },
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

impl Changes<'_> {
    /// Whether a transaction is later than `--since`.
    fn is_listed(&self, position: Position) -> bool {
        !self.options.since.is_some_and(|since| since.includes(position))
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
        if !self.options.node_only {
            self.accidents.add(&change, is_listed);
        }
        if is_listed {
            self.newest.push_back(change);
            self.total += 1;
            // Keeps only the newest `limit` changes. A limit of 0 keeps all.
            if (1..self.total).contains(&self.options.limit) {
                self.newest.pop_front();
            }
        }
    }

    /// Whether the path neither exists nor has changed in the period.
    fn has_no_trace(&self) -> bool {
        self.total == 0 && !self.nodes.contains_key(self.root)
    }

    /// The listed period as a phrase: "since …" or "between … and …".
    fn period(&self) -> String {
        let since = self.options.since.filter(|since| since.includes(self.start));
        let since = since.unwrap_or(Moment::Time(self.start.time));
        match self.options.until {
            Moment::Latest => format!("since {since}"),
            until => format!("between {since} and {until}"),
        }
    }

    /// Fails if the list does not cover the whole period, or if the path never existed in that
    /// period.
    fn check(&self, sources: &Sources) -> Outcome {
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
        if self.options.since.is_some() && self.is_listed(self.start) && !starts_at_creation {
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
            return Err(UndoError::NoNode(self.options.path.clone(), phrase));
        }
        Ok(())
    }
}

impl<L: Location> HistoryCommand<L> {
    pub(crate) fn execute(self) -> Result<(), Failure> {
        run(async { self.options.run(&Sources::find(self.target.resolve().await?).await?).await })
    }
}

impl HistoryArguments {
    /// Reads and prints the changes. If the list is incomplete, prints it and then fails.
    async fn run(&self, sources: &Sources) -> Result<(), Failure> {
        let mut changes = self.read(sources, &self.path, self.since).await?;
        // An archive can have months of transactions. Without --since, it is the last resort.
        let mut earlier = sources
            .archive_start()
            .filter(|start| self.since.is_none() && start.zxid < changes.start.zxid);
        let needs_archive = changes.has_no_trace() || !self.until.includes(changes.start);
        let mut since = self.since;
        if needs_archive && let Some(start) = earlier.take() {
            since = Some(Moment::Zxid(start.zxid));
            changes = self.read(sources, &self.path, since).await?;
        }
        if !self.until.includes(changes.start) {
            return Err(UndoError::TooEarly(changes.start, sources.errors.clone()).into());
        }

        // If the path went with an ancestor, undoing only its own deletion would leave the rest broken.
        let wider = match (&changes.removal, &changes.deleted_ancestor) {
            (Some(_), Some(ancestor)) if !self.node_only => {
                Some(self.read(sources, ancestor, since).await?)
            }
            _ => None,
        };
        let Changes { accidents, nodes, .. } = wider.as_ref().unwrap_or(&changes);

        let listed = changes.newest.iter().rev().filter_map(Change::author);
        let candidates = accidents.candidates().into_iter().filter_map(|series| series.author);
        let wanted = Vec::from_iter(listed.clone().chain(candidates));
        let mut authors = Authors::read(sources, &wanted).await?;
        let accidents =
            accidents.likely(nodes, changes.removal.as_ref(), |author| authors.is_person(author));
        let shown = accidents.iter().filter_map(|series| series.author).chain(listed);
        let target = &sources.target;
        authors.find_pods(target, shown).await;
        let listing = Listing { changes: &changes, nodes, accidents, authors, target };
        match self.printing.output {
            Output::Json => listing.print_json()?,
            Output::Text if changes.has_no_trace() => {}
            Output::Text => {
                listing.print_table()?;
                listing.print_summary(earlier);
            }
        }
        Ok(changes.check(sources)?)
    }

    /// Replays the history from the snapshot that [`Timeline::start`] chooses for `since` up to
    /// `--until`, and collects the changes in the subtree `root`.
    async fn read<'a>(
        &'a self,
        sources: &Sources,
        root: &'a str,
        since: Option<Moment>,
    ) -> Outcome<Changes<'a>> {
        let (path, recursive) = (root.to_owned(), !self.node_only);
        let timeline = Timeline {
            sources,
            selection: Selection { path, recursive, context: true, brief: false },
        };
        let (State { nodes, position: start }, start_errors) = timeline.start(since).await?;
        let mut changes = Changes {
            options: self,
            root,
            removal: None,
            start,
            start_errors,
            nodes,
            deleted_ancestor: None,
            newest: VecDeque::new(),
            total: 0,
            gaps: Vec::new(),
            accidents: Accidents::default(),
        };
        timeline.walk(start, self.until, &mut changes).await?;
        Ok(changes)
    }
}

/// The changes with their clients and the likely accidents, ready to print.
struct Listing<'a> {
    changes: &'a Changes<'a>,
    /// The subtree in which the accidents were searched, as it is at the end of the period.
    nodes: &'a Nodes,
    accidents: Vec<&'a Series>,
    authors: Authors,
    target: &'a Target,
}

impl Listing<'_> {
    /// The `restore` command that undoes the series.
    fn undo(&self, series: &Series) -> String {
        self.target.command(
            "restore",
            &as_strs(&series.undo_arguments(Some(Moment::Zxid(series.last.zxid)))),
        )
    }

    fn print_table(&self) -> Result<(), Failure> {
        let mut rows = vec![["TIME", "ZXID", "CLIENT", "OPERATION", "NODE"].map(String::from)];
        for change @ Change { at, operation, path, before, after, .. } in &self.changes.newest {
            let [time, zxid, client] = match change.author() {
                Some(author) => {
                    [format_time(at.time), at.zxid.to_string(), self.authors.name(author)]
                }
                None => ["in the gap after".to_owned(), at.zxid.to_string(), "unknown".to_owned()],
            };
            let mut node = format!("{}  {}", cut(path), describe(before.as_ref(), after.as_ref()));
            node.extend(path.ends_with(TEMPORARY_CHILD).then_some(
                "(a restore's temporary node, which raises the parent's sequence counter)",
            ));
            rows.push([time, zxid, client, (*operation).to_owned(), node]);
        }
        if rows.len() > 1 { print(&(table(&rows).join("\n") + "\n")) } else { Ok(()) }
    }

    /// Prints the number of changes and the advice on standard error. `archive_start` is set if the
    /// archive has older changes that were not read.
    fn print_summary(&self, archive_start: Option<Position>) {
        let Changes { newest, total, options, .. } = self.changes;
        let period = self.changes.period();
        match newest.len() {
            listed if listed == *total => eprintln!("{} {period}.", count(listed, "change")),
            listed => {
                eprintln!("The last {listed} of {total} changes {period}; --limit 0 lists all.")
            }
        }
        if !self.authors.errors.is_empty() {
            eprintln!(
                "Some sources can't be read, so older changes and the names of clients may \
                 be missing:{}",
                indent(&self.authors.errors)
            );
        }
        if let Some(Position { zxid, time }) = archive_start {
            let command =
                self.target.command("history", &[&options.path, "--since", &zxid.to_string()]);
            eprintln!(
                "The archive reaches back to {}. To list the changes since then:\n  {command}",
                format_time(time)
            );
        }
        if options.node_only && *total > 0 {
            eprintln!("Without --node-only, `history` also suggests commands that undo changes.");
        }
        self.print_accidents();
        self.print_deleted_ancestor();
    }

    /// Prints each likely accident on standard error, with the command that undoes it.
    fn print_accidents(&self) {
        if !self.accidents.is_empty() {
            eprintln!("\nLikely accidents, and how to bring back the nodes of each:");
        }
        for series in &self.accidents {
            let (time, root) = (format_time(series.start.time), printable(&cut(&series.root)));
            let who = match series.author {
                Some(author) => format!("{time}  {}", self.authors.name(author)),
                None => format!("after {time}  an unknown client"),
            };
            let what = match (series.is_deletion, series.count) {
                (true, 1) => format!("deleted {root}"),
                (true, count) => format!("deleted {count} nodes of {root}"),
                (false, 1) => format!("changed {root}"),
                (false, count) => format!("made {count} changes in {root}"),
            };
            let doubt = self.doubt(series).map(|doubt| format!(" (perhaps {doubt})"));
            eprintln!("{who} {what}{}\n  {}", doubt.unwrap_or_default(), self.undo(series));
        }
    }

    /// Why the user may not want to undo the series.
    fn doubt(&self, series: &Series) -> Option<String> {
        if let Some(path) = series.restored_node(self.nodes) {
            let state = if series.is_deletion { "exists" } else { "has its earlier value" };
            return Some(format!("already undone: {} {state} again", printable(&cut(path))));
        }
        let is_application = !self.authors.is_person(series.author?);
        is_application.then(|| "an application's normal work".to_owned())
    }

    /// If an ancestor of the path was deleted, prints the command that lists that larger deletion.
    fn print_deleted_ancestor(&self) {
        if let Some(ancestor) = &self.changes.deleted_ancestor {
            let since =
                self.changes.options.since.map(|since| ["--since".to_owned(), since.to_string()]);
            let arguments = Vec::from_iter(
                [ancestor].into_iter().chain(since.iter().flatten()).map(String::as_str),
            );
            let (ancestor, command) =
                (printable(ancestor), self.target.command("history", &arguments));
            eprintln!(
                "\nThe ancestor {ancestor} was deleted, too. To list that whole deletion:\n  {command}"
            );
        }
    }

    /// One object for each change, and then a summary.
    fn print_json(&self) -> Result<(), Failure> {
        let Changes { newest, total, start, gaps, .. } = self.changes;
        for change in newest {
            print_json(&json!({
                "time": change.at.time,
                "zxid": change.at.zxid,
                "inGap": change.session.is_none(),
                "client": change.author().map(|author| self.authors.json(author)),
                "operation": change.operation,
                "path": change.path,
                "before": change.before.as_ref().map(node_json),
                "after": change.after.as_ref().map(node_json),
            }))?;
        }
        let accidents = Vec::from_iter(self.accidents.iter().map(|series| {
            json!({
                "time": series.start.time,
                "zxid": series.start.zxid,
                "client": series.author.map(|author| self.authors.json(author)),
                "operation": if series.is_deletion { "delete" } else { "change" },
                "path": series.root,
                "count": series.count,
                "undo": self.undo(series),
            })
        }));
        print_json(&json!({"summary": {
            "start": start,
            "changes": total,
            "gaps": Vec::from_iter(gaps.iter().map(|(gap, _)| gap)),
            "unavailable": self.authors.errors,
            "accidents": accidents,
            "deletedAncestor": self.changes.deleted_ancestor,
        }}))
    }
}
