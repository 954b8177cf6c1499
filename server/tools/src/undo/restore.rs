//! `restore`: lists the writes that return a subtree to an earlier moment, asks, and sends them.

use super::apply::apply;
use super::authors::{Author, Authors};
use super::goal::Goal;
use super::included::IncludedChange;
use super::nodes::{describe, node_json};
use super::plan::{Action, Difference, Plan, plan};
use super::sources::{Current, Sources};
use super::timeline::{State, Timeline};
use super::writer::OnceWriter;
use super::{UndoError, parse_path, print_line};
use crate::arguments::{Output, Printing, moment, zxid};
use crate::process::{Failure, print, run};
use crate::target::{Location, TargetOptions};
use crate::terminal::{can_ask, confirm, paint};
use crate::text::{count, explain, printable};
use clap::Args;
use crossterm::style::Color;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use zk_admin_api::history::{Node, Selection};
use zk_client::{Session, SessionOptions};
use zk_os::now;
use zk_protocol::client::Stat;
use zk_protocol::client::describe::cut;
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::ids::Zxid;
use zk_protocol::moment::{Moment, Position};
use zk_protocol::paths::{is_same_or_below, parent};

/// Lines of text in each list, except in a dry run.
const LINES_MAX: usize = 20;
const ACTIONS: [(Action, &str, Color); 5] = [
    (Action::Create, "create", Color::Green),
    (Action::Change, "change", Color::Yellow),
    (Action::Delete, "delete", Color::Red),
    (Action::Replace, "replace", Color::Magenta),
    (Action::Keep, "keep", Color::Cyan),
];

#[derive(Args)]
#[command(allow_missing_positional = true)]
pub struct RestoreCommand<L: Location> {
    #[command(flatten)]
    target: TargetOptions<L>,
    #[command(flatten)]
    options: RestoreArguments,
}

#[derive(Args)]
struct RestoreArguments {
    /// The root of the subtree.
    #[arg(value_parser = parse_path)]
    path: String,
    /// The moment to return to: an age such as 10m, a time such as 2026-12-17T10:00:00Z, or the zxid
    /// of the last transaction to keep. `history` suggests commands with the right zxid.
    #[arg(long, value_name = "MOMENT", value_parser = moment)]
    at: Moment,
    /// Do not ask.
    #[arg(short, long)]
    yes: bool,
    /// List all writes, and change nothing.
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Where an incomplete restore began, so that one command undoes all of its runs. That restore
    /// prints the value.
    #[arg(long, value_name = "ZXID:PATH", value_parser = parse_origin)]
    resume: Option<(Zxid, String)>,
    #[command(flatten)]
    printing: Printing,
}

/// Parses the value of `--resume`: `ZXID:PATH`.
fn parse_origin(text: &str) -> Result<(Zxid, String), String> {
    let (start, path) = text.split_once(':').ok_or("expected a value such as 0x100000002:/app")?;
    Ok((zxid(start)?, parse_path(path)?))
}

impl<L: Location> RestoreCommand<L> {
    pub(crate) fn execute(self) -> Result<(), Failure> {
        run(self.run())
    }

    /// Derives the wanted state from the history, compares it with the current nodes, and runs the
    /// resulting plan.
    async fn run(self) -> Result<(), Failure> {
        let (options, sources) =
            (&self.options, &Sources::find(self.target.resolve().await?).await?);
        let path = &options.path;
        let selection =
            Selection { path: path.clone(), recursive: true, context: true, brief: false };
        let mut timeline = Timeline { sources, selection };
        let State { nodes, position: moment } = timeline.state(options.at).await?;
        let included = IncludedChange::find(&timeline, options.at, moment).await?;

        let mut goal = Goal::new(nodes);
        timeline.selection.brief = true;
        timeline.walk(moment, Moment::Latest, &mut goal).await?;
        let current = &sources.read_current(&timeline.selection).await?;
        goal.finish(&current.nodes);

        if !goal.nodes.contains_key(path) && !current.nodes.contains_key(path) {
            let history = sources.target.command("history", &[path]);
            let mut phrase = format!(
                "exists neither now nor at {moment}; check the path, or see when the node existed:\n  {history}"
            );
            if let Some(included) = &included {
                phrase += &format!("\nnote: {}", included.explain(&sources.target));
            }
            return Err(UndoError::NoNode(path.clone(), phrase).into());
        }
        let plan = plan(path, &goal.nodes, &current.nodes);
        Restore { options, sources, moment, included, goal: &goal, current, plan }.run().await
    }
}

/// A node's numbers that a restore raises, so that none is used twice.
#[derive(Clone, Copy)]
enum Number {
    Version,
    AclVersion,
    Counter,
}

impl Number {
    const ALL: [Number; 3] = [Number::Version, Number::AclVersion, Number::Counter];

    fn name(self) -> &'static str {
        match self {
            Number::Version => "version",
            Number::AclVersion => "ACL version",
            Number::Counter => "sequence counter",
        }
    }

    fn of_node(self, node: &Node) -> i32 {
        match self {
            Number::Version => node.version,
            Number::AclVersion => node.aversion,
            Number::Counter => node.counter,
        }
    }

    fn of_stat(self, stat: &Stat) -> i32 {
        match self {
            Number::Version => stat.version,
            Number::AclVersion => stat.aversion,
            // A client sees creates plus deletes. Source: `DataNode.java` copyStat.
            Number::Counter => {
                ((stat.cversion.wrapping_add(stat.num_children)).cast_unsigned() / 2).cast_signed()
            }
        }
    }
}

/// A planned restore, with all that is needed to show it and to carry it out.
struct Restore<'a> {
    options: &'a RestoreArguments,
    sources: &'a Sources,
    moment: Position,
    included: Option<IncludedChange>,
    goal: &'a Goal,
    current: &'a Current,
    plan: Plan<'a>,
}

impl Restore<'_> {
    /// Prints the plan. Unless this is a dry run, asks for consent and writes. Fails if the result
    /// is incomplete, or if a version or a counter stays too low.
    async fn run(&self) -> Result<(), Failure> {
        self.print_actions()?;
        let mut problems = Vec::from_iter(self.print_lost_ephemerals().await?);
        if let Some(included) = &self.included
            && included.is_problem(self.has_writes())
        {
            problems.push(included.explain(&self.sources.target));
        }
        for gap in &self.goal.gaps {
            problems.push(format!(
                "the history has a gap from {gap}; versions and sequence numbers that clients saw \
                 during the gap may be used again"
            ));
        }
        if let Some((path, session)) = self.plan.find_obstacle(&self.current.nodes) {
            let (path, again) = (printable(&cut(path)), self.resume_command());
            problems.push(format!("the kept nodes can't be restored while session {session} has the ephemeral node {path}. Stop that session's client, and run:\n  {again}"));
        }
        self.print_summary()?;

        let mut low_numbers = None;
        if self.has_writes() && !self.options.dry_run {
            self.ask(&problems)?;
            low_numbers = self.write(&mut problems).await?;
        }

        match low_numbers {
            None if problems.is_empty() => Ok(()),
            Some(example) if problems.is_empty() => Err(UndoError::LowVersions(example).into()),
            _ => {
                problems.extend(
                    low_numbers.map(|example| {
                        format!("{example}: Apache's leader can't raise that number")
                    }),
                );
                Err(UndoError::Partial(problems.join("\n")).into())
            }
        }
    }

    fn has_writes(&self) -> bool {
        !self.plan.stages.is_empty() || self.written().next().is_some()
    }

    /// The differences that the restore writes: all except the kept nodes.
    fn written(&self) -> impl Iterator<Item = &Difference<'_>> {
        self.plan.differences.iter().filter(|difference| difference.action != Action::Keep)
    }

    /// Fails unless the user consents, by `--yes` or by an answer on the terminal. Shows `problems`
    /// before the question.
    fn ask(&self, problems: &[String]) -> Result<(), UndoError> {
        if self.options.yes {
            return Ok(());
        }
        if !can_ask() {
            return Err(UndoError::NeedsConsent);
        }
        problems.iter().for_each(|problem| eprintln!("warning: {problem}"));
        let (path, name) = (printable(&self.options.path), self.sources.target.name());
        confirm(&format!("Restore {path} of {name}?"))?.then_some(()).ok_or(UndoError::Declined)
    }

    /// The state before the restore's first run, and the subtree that has all of its writes.
    fn origin(&self) -> (Zxid, &str) {
        let root = self.options.path.as_str();
        let first = self.plan.differences.first().map(|difference| difference.path);
        match &self.options.resume {
            Some((zxid, path)) => (*zxid, path),
            None => (
                self.current.zxid,
                first.filter(|first| is_same_or_below(root, first)).unwrap_or(root),
            ),
        }
    }

    /// The command that continues this restore after an interruption.
    fn resume_command(&self) -> String {
        let ((start, root), at) = (self.origin(), self.moment.zxid.to_string());
        self.sources.target.command(
            "restore",
            &[&self.options.path, "--at", &at, "--resume", &format!("{start}:{root}")],
        )
    }

    /// Opens a session, sends the plan's writes and prints the result. Adds what is incomplete to
    /// `problems`. Returns a phrase about a version or a counter that has stayed too low, if there
    /// is one.
    async fn write(&self, problems: &mut Vec<String>) -> Result<Option<String>, Failure> {
        let (target, (start, root), again) =
            (&self.sources.target, self.origin(), self.resume_command());
        let session = target.open_session(SessionOptions::default()).await?;
        if target.kubernetes().is_none()
            && let Err(error) = self.sources.confirm_session(session.first_id).await
        {
            session.close().await;
            return Err(error.into());
        }
        // Before the first write, because the tool may be killed.
        let undo = target.command("restore", &[root, "--at", &start.to_string()]);
        let text = format!("If this restore is interrupted:  {again}\nTo undo it:  {undo}");
        self.print(&json!({"resume": again, "undo": undo}), &text)?;
        let mut writer =
            OnceWriter::new(target, session, Position { zxid: self.current.zxid, time: now() });
        let mut lists = Vec::new();
        if !self.sources.has_apache_leader() {
            lists.extend(self.plan.low_list_versions());
        }
        let skipped = apply(&mut writer, &self.plan, lists, self.current.request_bytes_max).await;
        let low_numbers = match &skipped {
            Ok(skipped) => self.find_low_number(&writer.session, skipped).await,
            Err(_) => None,
        };
        writer.session.close().await;
        let skipped = match skipped {
            Ok(skipped) => skipped,
            Err(error) => {
                let reason = explain(&error);
                problems
                    .push(format!("the restore is incomplete: {reason}. To finish it:\n  {again}"));
                return Ok(None);
            }
        };
        let lines = skipped
            .iter()
            .map(|(path, reason)| (*path, json!({"reason": reason}), (*reason).to_owned()));
        self.print_list("skip", Color::Red, lines)?;
        let restored =
            self.written().filter(|difference| !skipped.contains_key(difference.path)).count();
        let json = json!({"restored": restored, "skipped": skipped.len()});
        self.print(&json, &format!("Restored {}.", count(restored, "node")))?;
        if !skipped.is_empty() {
            let reasons = Vec::from_iter(BTreeSet::from_iter(skipped.values().copied())).join("; ");
            let nodes = count(skipped.len(), "node");
            problems.push(format!("the restore skipped {nodes} ({reasons}). To try again and overwrite other clients' changes:\n  {again}"));
        }
        Ok(low_numbers)
    }

    /// Checks whether the written nodes got their wanted versions and counters, because Apache's
    /// leader ignores those without an error. For each kind of number, reads only the node that
    /// needed the largest increase. Returns a phrase about the first number that is too low.
    async fn find_low_number(
        &self,
        session: &Session,
        skipped: &BTreeMap<&str, &str>,
    ) -> Option<String> {
        let written = || self.written().filter(|difference| !skipped.contains_key(difference.path));
        let mut created_children = BTreeMap::<&str, i32>::new();
        for created in written().filter(|difference| difference.action != Action::Change) {
            *created_children.entry(parent(created.path)).or_default() += 1;
        }

        for number in Number::ALL {
            let steps = written().filter_map(|difference| {
                let wanted = number.of_node(difference.then?);
                let kept = match difference.now {
                    Some(now) if difference.action == Action::Change => number.of_node(now),
                    _ => 0,
                };
                let mut step = wanted.saturating_sub(kept);
                if let Number::Counter = number {
                    // Each create raises the counter by one under any leader.
                    step -= created_children.get(difference.path).copied().unwrap_or(0);
                }
                Some((step, wanted, difference.path))
            });
            let Some((1.., wanted, path)) = steps.max() else {
                continue;
            };
            let found = match session.stat(path).await {
                Ok(stat) if number.of_stat(&stat) < wanted => number.of_stat(&stat).to_string(),
                // The login may not read the node.
                Err(_) if self.sources.has_apache_leader() => "of a new node".to_owned(),
                _ => continue,
            };
            let (path, name) = (printable(&cut(path)), number.name());
            return Some(format!("{path} has the {name} {found} instead of {wanted}"));
        }
        None
    }

    fn print(&self, json: &Value, text: &str) -> Result<(), Failure> {
        print_line(self.options.printing.output, json, text)
    }

    /// Prints one line for each node, with the label `action`. Each element of `lines` has a path,
    /// and its details as JSON and as text. Text ends after [`LINES_MAX`] lines, except in a dry
    /// run.
    fn print_list<'p>(
        &self,
        action: &str,
        colour: Color,
        mut lines: impl Iterator<Item = (&'p str, Value, String)>,
    ) -> Result<(), Failure> {
        let shows_all = self.options.dry_run || self.options.printing.output == Output::Json;
        let label = paint(&format!("{action:7}"), colour);
        for (path, mut json, details) in
            lines.by_ref().take(if shows_all { usize::MAX } else { LINES_MAX })
        {
            (json["action"], json["path"]) = (action.into(), path.into());
            self.print(
                &json,
                &format!("{label} {}  {}", printable(&cut(path)), printable(&details)),
            )?;
        }
        match lines.count() {
            0 => Ok(()),
            more => print(&format!("{label} {more} more, which --dry-run lists\n")),
        }
    }

    fn with_action(&self, action: Action) -> impl Iterator<Item = &Difference<'_>> {
        self.plan.differences.iter().filter(move |difference| difference.action == action)
    }

    /// Prints the planned differences, grouped by action.
    fn print_actions(&self) -> Result<(), Failure> {
        for (action, name, colour) in ACTIONS {
            let lines = self.with_action(action).map(|&Difference { path, then, now, .. }| {
                let json = match self.options.printing.output {
                    Output::Json => {
                        json!({"before": now.map(node_json), "after": then.map(node_json)})
                    }
                    Output::Text => Value::Null,
                };
                (path, json, describe(now, then))
            });
            self.print_list(name, colour, lines)?;
        }
        Ok(())
    }

    /// Lists the ephemeral nodes that were deleted without their session. Returns a message that
    /// names the clients to restart, or `None` if there are no such nodes. A restore must not
    /// create these nodes: another client may have taken over a lock meanwhile.
    async fn print_lost_ephemerals(&self) -> Result<Option<String>, Failure> {
        let at = Position { zxid: self.current.zxid.next(), time: self.moment.time };
        let lost = self.goal.lost_ephemerals.iter();
        let lost = lost.flat_map(|(&session, paths)| {
            paths.iter().map(move |path| (path.as_str(), Author { session, at }))
        });
        let mut lost = Vec::from_iter(lost);
        if lost.is_empty() {
            return Ok(None);
        }
        lost.sort_by_key(|(path, owner)| (*path, owner.session));
        let owners = Vec::from_iter(lost.iter().map(|(_, owner)| *owner));
        let authors = Authors::read(self.sources, &owners).await?;
        let lines = lost.iter().map(|&(path, owner)| {
            (
                path,
                json!({"client": authors.json(owner)}),
                format!("ephemeral, of {}", authors.name(owner)),
            )
        });
        self.print_list("omit", Color::Red, lines)?;
        let mut clients =
            Vec::from_iter(BTreeSet::from_iter(owners.iter().map(|owner| authors.name(*owner))));
        if clients.len() > LINES_MAX {
            let more = clients.drain(LINES_MAX..).count();
            clients.push(format!("and {more} more"));
        }
        let (nodes, clients) = (count(lost.len(), "ephemeral node"), clients.join(", "));
        Ok(Some(format!(
            "{nodes} can't be restored. Once the other nodes are back, restart these clients, unless they create their nodes again: {clients}"
        )))
    }

    /// Prints how many nodes each action affects, and the notes.
    fn print_summary(&self) -> Result<(), Failure> {
        let mut notes = Vec::from_iter(self.notes().iter().map(|note| printable(note)));
        if let Some(included) = &self.included
            && !included.is_problem(self.has_writes())
        {
            notes.push(included.explain(&self.sources.target));
        }

        let mut parts = Vec::new();
        let mut json = json!({"at": self.moment, "notes": notes});
        for (action, name, _) in ACTIONS {
            let nodes = self.with_action(action).count();
            json[name] = nodes.into();
            parts.extend((nodes > 0).then(|| format!("{name} {}", count(nodes, "node"))));
        }
        let mut text = match parts.is_empty() {
            true => format!("Compared with {}, there is nothing to restore.", self.moment),
            false => {
                format!("To return to {}, the restore will {}.", self.moment, parts.join(", "))
            }
        };
        text.extend(notes.iter().map(|note| format!("\nnote: {note}")));
        self.print(&json!({"summary": json}), &text)
    }

    /// How the result differs from the moment, although the restore is complete.
    fn notes(&self) -> Vec<String> {
        let Goal { nodes, old_versions, lost_ephemerals, .. } = self.goal;
        let mut notes = Vec::new();
        let mut note = |paths: &mut dyn Iterator<Item = &str>, text: &str| match (
            paths.next().map(cut),
            paths.count(),
        ) {
            (None, _) => {}
            (Some(path), 0) => notes.push(format!("{path}: {text}")),
            (Some(path), more) => notes.push(format!("{path} and {more} more: {text}")),
        };
        let created = |has_kind: fn(EphemeralKind) -> bool| {
            let all = self.with_action(Action::Create).chain(self.with_action(Action::Replace));
            all.filter(move |difference| difference.then.is_some_and(|node| has_kind(node.kind)))
                .map(|difference| difference.path)
        };
        note(
            &mut self.with_action(Action::Replace).map(|difference| difference.path),
            "deleted and created again, because only a create sets a node's kind",
        );
        note(
            &mut self.with_action(Action::Keep).map(|difference| difference.path),
            "kept because of ephemeral nodes",
        );
        note(&mut created(|_| true), "created with new zxids and times");
        note(&mut created(|kind| matches!(kind, EphemeralKind::Ttl(_))), "the TTL starts again");
        let lasting = nodes.iter().filter(|(_, node)| !node.kind.is_session());
        let parents = BTreeSet::from_iter(lasting.map(|(path, _)| parent(path)));
        note(
            &mut created(|kind| kind == EphemeralKind::Container)
                .filter(|path| !parents.contains(path)),
            "an empty container, which the ensemble may soon delete again",
        );
        if self.sources.has_apache_leader() {
            note(
                &mut created(|_| true),
                "versions and sequence counters begin again, because Apache's leader can't raise them",
            );
        }
        note(
            &mut old_versions.keys().map(String::as_str).filter(|path| {
                is_same_or_below(path, &self.options.path)
                    && !nodes[*path].kind.is_session()
                    && (self.current.nodes.contains_key(*path) || !self.sources.has_apache_leader())
            }),
            "the version is higher than at that moment, because versions never go back. Check applications that store versions, such as ClickHouse",
        );
        let listed = BTreeSet::from_iter(lost_ephemerals.values().flatten());
        let ended = nodes.iter().filter(|(path, node)| {
            node.kind.is_session()
                && !self.current.nodes.contains_key(*path)
                && !listed.contains(path)
        });
        note(
            &mut ended.map(|(path, _)| path.as_str()),
            "ephemeral, and not restored. Its session has deleted it or has ended",
        );
        notes
    }
}
