//! `restore`: lists the writes that undo an accident or return a subtree to an earlier moment, asks,
//! and sends them.

use super::apply::apply;
use super::authors::{Author, Authors, join_first};
use super::culprit::Culprit;
use super::goal::Goal;
use super::included::IncludedChange;
use super::later_writes::{Loss, is_one_deletion, keep_foreign};
use super::nodes::{describe, node_json};
use super::numbers::find_low_number;
use super::plan::{Action, Difference, Plan, plan};
use super::report::{LINES_MAX, Preview, Report, Terminal};
use super::sources::{Current, Sources};
use super::timeline::{State, Timeline};
use super::writer::OnceWriter;
use super::{UndoError, parse_path};
use crate::arguments::{Output, Printing, moment, zxid};
use crate::command_line::usage_message;
use crate::process::{Exit, Failure, run};
use crate::target::{Location, Target, TargetOptions};
use crate::terminal::{can_ask, confirm};
use crate::text::{as_strs, count, explain, printable};
use clap::{Args, Command, FromArgMatches};
use crossterm::style::Color;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use zk_admin_api::history::Selection;
use zk_client::SessionOptions;
use zk_os::now;
use zk_protocol::client::describe::cut;
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::ids::Zxid;
use zk_protocol::moment::{Moment, Position};
use zk_protocol::paths::{is_same_or_below, parent};

const ACTIONS: [(Action, &str, Color); 5] = [
    (Action::Create, "create", Color::Green),
    (Action::Change, "change", Color::Yellow),
    (Action::Delete, "delete", Color::Red),
    (Action::Replace, "replace", Color::Magenta),
    (Action::Keep, "keep", Color::Cyan),
];

/// The options of `restore`.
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
    #[command(flatten)]
    culprit: Culprit,
    /// Restore even if that deletes or winds back what other clients have written since.
    #[arg(long)]
    discard_later_writes: bool,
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
    /// Runs the command.
    pub fn execute(self) -> Result<(), Failure> {
        let options = &self.options;
        let out = &mut Terminal { output: options.printing.output, is_dry_run: options.dry_run };
        run(async {
            let target = self.target.resolve().await?;
            options.with_plan(target, async |restore| restore.run(out).await).await
        })
    }
}

/// What `restore` would do with these `arguments`, which may come from anybody. Writes nothing.
pub async fn preview_restore(target: Target, arguments: &[String]) -> Result<Preview, Failure> {
    let command = RestoreArguments::augment_args(Command::new("restore").no_binary_name(true));
    let options = command
        .try_get_matches_from(arguments)
        .and_then(|matches| RestoreArguments::from_arg_matches(&matches))
        .map_err(|error| Failure::new(Exit::Usage, usage_message(&error)))?;

    let preview = async |restore: Restore<'_>| {
        let mut preview = Preview::default();
        let (problems, discarded) = restore.report_plan(&mut preview).await?;
        // Not from `arguments`: a link must not put a consent into the command.
        let words = options.culprit.arguments(&options.path, Moment::Zxid(restore.moment.zxid));
        let command = restore.sources.target.command("restore", &as_strs(&words));
        let command = restore.has_writes().then_some(command);
        Ok(Preview { problems, discarded, command, ..preview })
    };
    options.with_plan(target, preview).await
}

impl RestoreArguments {
    /// Derives the wanted state from the history, compares it with the current nodes, and passes the
    /// resulting plan to `proceed`.
    async fn with_plan<T>(
        &self,
        target: Target,
        proceed: impl AsyncFnOnce(Restore<'_>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let (options, mut sources) = (self, Sources::find(target).await?);
        let path = &options.path;
        let selection = Selection {
            path: path.clone(),
            recursive: true,
            context: true,
            ..Selection::default()
        };
        let timeline = Timeline { sources: &sources, selection: selection.clone() };
        let State { nodes, position: moment } = timeline.state(options.at).await?;
        let included = match options.culprit.is_named() {
            true => None,
            false => IncludedChange::find(&timeline, options.at, moment).await?,
        };

        // The history is read last, so that every write in the current nodes has its author.
        let current = &sources.read_current(&selection).await?;
        sources.require_applied(current.zxid);
        let (sources, brief) = (&sources, !options.culprit.is_named());
        let timeline = Timeline { sources, selection: Selection { brief, ..selection } };
        let mut goal = Goal::new(nodes, &current.nodes, options.culprit.clone());
        timeline.walk(moment, Moment::Latest, &mut goal).await?;
        goal.finish(&current.nodes);

        if goal.is_innocent() {
            let history = sources.target.command("history", &[path]);
            let phrase = format!(
                "has lost nothing that these options select after {moment}; to see who changed it:\n  {history}"
            );
            return Err(UndoError::NoNode(path.clone(), phrase).into());
        }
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
        proceed(Restore { options, sources, moment, included, goal: &goal, current, plan }).await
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
    /// Reports the plan. Returns why its result would be incomplete, and the number of nodes whose later
    /// writes it would discard.
    async fn report_plan(&self, out: &mut dyn Report) -> Result<(Vec<String>, usize), Failure> {
        self.report_actions(out)?;
        let mut problems = Vec::from_iter(self.report_lost_ephemerals(out).await?);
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
        let discarded = self.report_later_writes(out).await?;
        self.report_summary(out)?;
        Ok((problems, discarded))
    }

    /// Reports the plan. Unless this is a dry run, asks for consent and writes. Fails if it would
    /// discard later writes, if the result is incomplete, or if a version or a counter stays too low.
    async fn run(&self, out: &mut dyn Report) -> Result<(), Failure> {
        let (mut problems, discarded) = self.report_plan(out).await?;
        if discarded > 0 && !self.options.discard_later_writes {
            let history = self.sources.target.command("history", &[&self.options.path]);
            let advice = match self.options.culprit.is_named() {
                true => String::new(),
                false => format!("To undo only an accident, take its command from:\n  {history}\n"),
            };
            return Err(UndoError::LaterWrites(count(discarded, "node"), advice).into());
        }

        let mut low_numbers = None;
        if self.has_writes() && !self.options.dry_run {
            self.ask(&problems)?;
            low_numbers = self.write(out, &mut problems).await?;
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
        let ((start, root), at) = (self.origin(), Moment::Zxid(self.moment.zxid));
        let mut arguments = self.options.culprit.arguments(&self.options.path, at);
        arguments.extend(["--resume".to_owned(), format!("{start}:{root}")]);
        arguments
            .extend(self.options.discard_later_writes.then(|| "--discard-later-writes".to_owned()));
        self.sources.target.command("restore", &as_strs(&arguments))
    }

    /// Opens a session, sends the plan's writes and reports the result. Adds what is incomplete to
    /// `problems`. Returns a phrase about a version or a counter that has stayed too low, if there
    /// is one.
    async fn write(
        &self,
        out: &mut dyn Report,
        problems: &mut Vec<String>,
    ) -> Result<Option<String>, Failure> {
        let (target, (start, root), again) =
            (&self.sources.target, self.origin(), self.resume_command());
        let session = target.open_session(SessionOptions::default()).await?;
        if target.kubernetes().is_none()
            && let Err(error) = self.sources.confirm_session(session.id()).await
        {
            session.close().await;
            return Err(error.into());
        }
        // Before the first write, because the tool may be killed.
        let undo = target.command("restore", &[root, "--at", &start.to_string()]);
        let text = format!("If this restore is interrupted:  {again}\nTo undo it:  {undo}");
        out.say(&json!({"resume": again, "undo": undo}), &text)?;
        let mut writer =
            OnceWriter::new(target, session, Position { zxid: self.current.zxid, time: now() });
        let mut lists = Vec::new();
        if !self.sources.has_apache_leader() {
            lists.extend(self.plan.low_list_versions());
        }
        let skipped = apply(&mut writer, &self.plan, lists, self.current.request_bytes_max).await;
        let low_numbers = match &skipped {
            Ok(skipped) => {
                let written = self.written().filter(|written| !skipped.contains_key(written.path));
                let written = Vec::from_iter(written);
                find_low_number(&writer.session, &written, self.sources.has_apache_leader()).await
            }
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
        let mut lines = skipped
            .iter()
            .map(|(path, reason)| (*path, json!({"reason": reason}), (*reason).to_owned()));
        out.list("skip", Color::Red, &mut lines)?;
        let restored =
            self.written().filter(|difference| !skipped.contains_key(difference.path)).count();
        let json = json!({"restored": restored, "skipped": skipped.len()});
        out.say(&json, &format!("Restored {}.", count(restored, "node")))?;
        if !skipped.is_empty() {
            let reasons = Vec::from_iter(BTreeSet::from_iter(skipped.values().copied())).join("; ");
            let nodes = count(skipped.len(), "node");
            problems
                .push(format!("the restore skipped {nodes} ({reasons}). To try again:\n  {again}"));
        }
        Ok(low_numbers)
    }

    fn with_action(&self, action: Action) -> impl Iterator<Item = &Difference<'_>> {
        self.plan.differences.iter().filter(move |difference| difference.action == action)
    }

    /// Lists the planned differences, grouped by action.
    fn report_actions(&self, out: &mut dyn Report) -> Result<(), Failure> {
        for (action, name, colour) in ACTIONS {
            let differences = Vec::from_iter(self.with_action(action));
            let mut lines =
                differences.into_iter().map(|&Difference { path, then, now, .. }| {
                    let json = match self.options.printing.output {
                        Output::Json => {
                            json!({"before": now.map(node_json), "after": then.map(node_json)})
                        }
                        Output::Text => Value::Null,
                    };
                    (path, json, describe(now, then))
                });
            out.list(name, colour, &mut lines)?;
        }
        Ok(())
    }

    /// The position at which a session that is still open is looked up.
    fn present(&self) -> Position {
        Position { zxid: self.current.zxid.next(), time: now() }
    }

    /// The later writes that the restore would discard, although they are no part of the accident, or
    /// may be an application's normal work. If no option names the accident, it is one session's
    /// deletions, or else what the person who restores has written.
    async fn find_later_writes(&self) -> Result<Vec<Loss<'_>>, Failure> {
        let is_named = self.options.culprit.is_named();
        let mut losses = self.goal.later_writes.losses(&self.plan.differences, &self.current.nodes);
        if !is_named && is_one_deletion(&losses) {
            return Ok(Vec::new());
        }
        let person = self.sources.target.person().await;
        let writers = losses.iter().flat_map(|loss| loss.writers.iter().chain(&loss.doubtful));
        let authors = Authors::read(self.sources, &Vec::from_iter(writers.copied())).await?;
        let is_own = |writer| person.as_ref().is_some_and(|person| authors.is_of(writer, person));
        keep_foreign(&mut losses, is_own, |writer| authors.is_person(writer), !is_named);
        Ok(losses)
    }

    /// Lists the nodes whose later writes need consent, with the clients that wrote them or watch
    /// them. Returns their number.
    async fn report_later_writes(&self, out: &mut dyn Report) -> Result<usize, Failure> {
        let losses = self.find_later_writes().await?;
        if losses.is_empty() {
            return Ok(0);
        }
        let (watches, at) = (self.sources.read_watchers().await, self.present());
        let watchers = |loss: &Loss<'_>| {
            let sessions = watches.get(loss.path).into_iter().flatten();
            Vec::from_iter(sessions.map(|&session| Author { session, at }))
        };
        let clients = losses.iter().flat_map(|loss| [loss.writers.clone(), watchers(loss)]);
        let clients = Vec::from_iter(clients.flatten());
        let mut authors = Authors::read(self.sources, &clients).await?;
        authors.find_pods(&self.sources.target, clients.into_iter()).await;

        let mut lines = losses.iter().map(|loss| {
            let (json, text) = loss.describe(&watchers(loss), &authors, &self.goal.later_writes);
            (loss.path, json, text)
        });
        out.list("discard", Color::Red, &mut lines)?;
        Ok(losses.len())
    }

    /// Lists the ephemeral nodes that were deleted without their session. Returns a message that
    /// names the clients to restart, or `None` if there are no such nodes. A restore must not
    /// create these nodes: another client may have taken over a lock meanwhile.
    async fn report_lost_ephemerals(
        &self,
        out: &mut dyn Report,
    ) -> Result<Option<String>, Failure> {
        let at = self.present();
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
        let mut authors = Authors::read(self.sources, &owners).await?;
        authors.find_pods(&self.sources.target, owners.iter().copied()).await;
        let mut lines = lost.iter().map(|&(path, owner)| {
            (
                path,
                json!({"client": authors.json(owner)}),
                format!("ephemeral, of {}", authors.name(owner)),
            )
        });
        out.list("omit", Color::Red, &mut lines)?;
        let clients = join_first(owners.iter().map(|owner| authors.name(*owner)), LINES_MAX);
        let nodes = count(lost.len(), "ephemeral node");
        Ok(Some(format!(
            "{nodes} can't be restored. Once the other nodes are back, restart these clients, unless they create their nodes again: {clients}"
        )))
    }

    /// Says how many nodes each action affects, and the notes.
    fn report_summary(&self, out: &mut dyn Report) -> Result<(), Failure> {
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
        let (moment, parts) = (self.moment, parts.join(", "));
        let mut text = match (self.options.culprit.is_named(), parts.is_empty()) {
            (false, true) => format!("Compared with {moment}, there is nothing to restore."),
            (false, false) => format!("To return to {moment}, the restore will {parts}."),
            (true, true) => "All nodes are back, so there is nothing to restore.".to_owned(),
            (true, false) => format!("To undo the accident, the restore will {parts}."),
        };
        text.extend(notes.iter().map(|note| format!("\nnote: {note}")));
        out.say(&json!({"summary": json}), &text)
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
