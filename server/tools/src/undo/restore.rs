//! `restore`: shows how a subtree differs from an earlier moment, asks, and writes the old state.

use super::apply::apply;
use super::nodes::{Nodes, describe, node_json, raise_counter, replay};
use super::plan::{Difference, Plan, Status, plan};
use super::{Outcome, ReachableMembers, UndoError, count_nodes, execute, parse_path, path_option};
use crate::arguments::{Output, zxid};
use crate::process::Failure;
use crate::target::{Location, TargetOptions};
use crate::text::{printable, printable_json};
use clap::{ArgGroup, Args};
use serde_json::{Value, json};
use std::io::{self, IsTerminal, Write};
use zk_admin_api::history::Item;
use zk_client::SessionOptions;
use zk_os::now;
use zk_protocol::client::ErrorCode;
use zk_protocol::client::describe::cut;
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::moment::{Moment, format_time};

/// Lines of text for each status, except in a dry run.
const LINES_MAX: usize = 20;
const STATUSES: [(Status, &str); 5] = [
    (Status::Added, "added"),
    (Status::Changed, "changed"),
    (Status::Deleted, "deleted"),
    (Status::Replaced, "replaced"),
    (Status::Kept, "kept"),
];

#[derive(Args)]
pub struct RestoreCommand<L: Location> {
    #[command(flatten)]
    target: TargetOptions<L>,
    #[command(flatten)]
    options: RestoreArguments,
}

#[derive(Args)]
#[command(group(ArgGroup::new("moment").required(true)))]
struct RestoreArguments {
    /// The root of the subtree.
    #[arg(long, value_parser = parse_path)]
    path: String,
    /// The moment to return to: "10 minutes ago", 2026-12-17T10:00:00Z, or a zxid.
    #[arg(long, value_name = "MOMENT", group = "moment", value_parser = crate::arguments::moment)]
    at: Option<Moment>,
    /// Return to the state just before this transaction. `history` lists the zxids.
    #[arg(long, value_name = "ZXID", value_parser = zxid, group = "moment")]
    before: Option<Zxid>,
    /// Do not ask.
    #[arg(short, long)]
    yes: bool,
    /// List all differences, and change nothing.
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Output format.
    #[arg(short, long, value_enum, default_value = "text")]
    output: Output,
}

/// The subtree and its ancestors, at the moment and now.
#[derive(Default)]
struct States {
    then: Nodes,
    then_zxid: Zxid,
    then_time: WallMs,
    next_zxid: Zxid,
    now: Nodes,
    now_zxid: Option<Zxid>,
    request_bytes_max: usize,
    warning: Option<String>,
}

impl States {
    fn add(&mut self, item: Item) {
        match item {
            Item::Snapshot(_) => *self = States::default(),
            Item::Node(path, node) if self.now_zxid.is_some() => {
                raise_counter(&mut self.then, &path, node.counter);
                self.now.insert(path, node);
            }
            Item::Node(path, node) => drop(self.then.insert(path, node)),
            Item::Change(entry) => replay(&mut self.then, entry),
            Item::Counter(path, counter) => raise_counter(&mut self.then, &path, counter),
            Item::Reached(last, next) => {
                (self.then_zxid, self.then_time, self.next_zxid) = (last.zxid, last.time, next);
            }
            Item::Incomplete(reason) => self.warning = Some(printable(&reason)),
            Item::Current(zxid, bytes_max) => {
                self.now_zxid = Some(zxid);
                self.request_bytes_max = bytes_max.try_into().unwrap_or_default();
            }
            _ => {}
        }
    }
}

impl<L: Location> RestoreCommand<L> {
    pub(crate) fn execute(self) -> Result<(), Failure> {
        execute(async { self.options.run(ReachableMembers::find(self.target).await?).await })
    }
}

impl RestoreArguments {
    async fn run(&self, members: ReachableMembers) -> Outcome {
        let states = self.read(&members).await?;
        let plan = plan(&self.path, &states.then, &states.now);
        match self.show(&plan, &states) {
            Err(error) if self.dry_run && error.kind() == io::ErrorKind::BrokenPipe => {}
            shown => shown?,
        }
        if self.dry_run {
            return Ok(());
        }
        if !plan.stages.is_empty() {
            if !self.yes {
                let (path, name) = (printable(&self.path), members.target.name());
                confirm(&format!("Restore {path} of {name}?"))?;
            }
            self.write(&members, &plan, &states).await?;
        }
        plan.find_obstacle(&states.now).map_or(Ok(()), |(path, session)| {
            let again = self.options_for(states.then_zxid);
            Err(UndoError::Kept(printable(&cut(path)), session, again))
        })
    }

    fn options_for(&self, zxid: Zxid) -> String {
        format!("{} --at {zxid}", path_option(&self.path))
    }

    async fn read(&self, members: &ReachableMembers) -> Outcome<States> {
        let before = self.before.map(|zxid| Moment::Zxid(Zxid(zxid.0.max(1) - 1)));
        let moment = before.or(self.at).unwrap_or(Moment::Latest);
        if matches!(moment, Moment::Time(time) if time > now()) {
            return Err(UndoError::Future(moment.to_string()));
        }
        let mut states = States::default();
        let query = format!("recursive=true&restore=true&since={moment}&until={moment}");
        members.read_history(&self.path, &query, |item| states.add(item)).await?;
        let starts_epoch = |zxid: Zxid| {
            zxid.counter() == 0
                && (Some(zxid) <= states.now_zxid || members.has_reached_epoch_of(zxid))
        };
        match (self.before, moment) {
            (Some(zxid), _) if zxid != states.next_zxid => Err(UndoError::NoTransaction(zxid)),
            (None, Moment::Zxid(zxid)) if zxid != states.then_zxid && !starts_epoch(zxid) => {
                Err(UndoError::NoTransaction(zxid))
            }
            _ if states.then.contains_key(&self.path) || states.now.contains_key(&self.path) => {
                Ok(states)
            }
            _ => Err(UndoError::NoNode(self.path.clone())),
        }
    }

    fn print(&self, json: &Value, text: &str) -> io::Result<()> {
        match self.output {
            Output::Json => writeln!(io::stdout(), "{}", printable_json(&json.to_string())),
            Output::Text => writeln!(io::stdout(), "{}", printable(text.trim_end())),
        }
    }

    fn show(&self, plan: &Plan<'_>, states: &States) -> io::Result<()> {
        let shows_all = self.dry_run || self.output == Output::Json;
        let mut counts = [0; STATUSES.len()];
        for ((status, name), count) in STATUSES.into_iter().zip(&mut counts) {
            let differences = plan.differences.iter().filter(|it| it.status == status);
            *count = differences.clone().count();
            let shown = if shows_all { *count } else { LINES_MAX };
            for &Difference { path, then, now, .. } in differences.take(shown) {
                let json = json!({"status": name, "path": path, "then": then.map(node_json), "now": now.map(node_json)});
                let text = format!("{name:8} {}  {}", cut(path), describe(then, now));
                self.print(&json, &text)?;
            }
            if *count > shown {
                writeln!(io::stdout(), "{name:8} {} more, which --dry-run lists", *count - shown)?;
            }
        }
        let [added, changed, deleted, replaced, kept] = counts;
        let (zxid, time) = (states.then_zxid.to_string(), format_time(states.then_time));
        let mut text =
            format!("Since {zxid} ({time}): {added} added, {changed} changed, {deleted} deleted");
        if kept > 0 {
            text += &format!(", {kept} kept because of ephemeral nodes");
        }
        text += &match added {
            _ if plan.differences.is_empty() => ". There is nothing to restore.".to_owned(),
            0 => ".".to_owned(),
            _ => format!(". A restore deletes {}.", count_nodes(added)),
        };
        if replaced > 0 {
            let nodes = count_nodes(replaced);
            text += &format!(" To change a node's kind, a restore deletes and recreates {nodes}.");
        }
        let json = json!({"zxid": zxid, "time": time, "added": added, "changed": changed, "deleted": deleted, "replaced": replaced, "kept": kept});
        self.print(&json, &text)?;
        if let Some(reason) = &states.warning {
            eprintln!(
                "warning: sequence numbers that were used after {zxid} may be used again: {reason}"
            );
        }
        Ok(())
    }

    async fn write(&self, members: &ReachableMembers, plan: &Plan<'_>, states: &States) -> Outcome {
        let undo_at = states.now_zxid.unwrap_or_default();
        let [again, undo] = [states.then_zxid, undo_at].map(|zxid| self.options_for(zxid));
        let session = members.target.open_session(SessionOptions::default()).await?;
        if members.target.kubernetes().is_none()
            && let Err(error) = members.confirm_session(session.first_id).await
        {
            session.close().await;
            return Err(error);
        }
        // Before the first write, because the tool may be killed.
        eprintln!("If this restore is interrupted, run restore with {again}");
        eprintln!("To undo it, run restore with {undo}");
        let skipped = apply(&session, &plan.stages, states.request_bytes_max).await;
        session.close().await;
        let skipped = skipped.map_err(|error| match error.code {
            ErrorCode::QUOTA_EXCEEDED => UndoError::Quota(error, again.clone()),
            _ => UndoError::Interrupted(error, again.clone()),
        })?;
        for (path, reason) in &skipped {
            let json = json!({"status": "skipped", "path": path, "reason": reason});
            self.print(&json, &format!("skipped  {}  {reason}", cut(path)))?;
        }
        let planned = plan.differences.iter().filter(|it| it.status != Status::Kept);
        let restored = planned.filter(|it| !skipped.contains_key(it.path)).count();
        let json =
            json!({"restored": restored, "skipped": skipped.len(), "undoAt": undo_at.to_string()});
        self.print(&json, &format!("Restored {}.", count_nodes(restored)))?;
        match skipped.len() {
            0 => Ok(()),
            count => Err(UndoError::Skipped(count_nodes(count), again)),
        }
    }
}

fn confirm(question: &str) -> Outcome {
    if !io::stdin().is_terminal() || !io::stderr().is_terminal() {
        return Err(UndoError::NeedsConsent);
    }
    eprint!("{question} [y/N] ");
    let mut answer = String::new();
    io::stdin().read_line(&mut answer)?;
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(UndoError::Declined),
    }
}
