//! The command `history`, and its text and JSON.

use super::{History, HistoryQuery};
use crate::arguments::{Output, Printing};
use crate::process::{Failure, print, print_json, run};
use crate::target::{Location, Target, TargetOptions};
use crate::text::{count, printable, table};
use crate::undo::accidents::Change;
use crate::undo::apply::TEMPORARY_CHILD;
use crate::undo::indent;
use crate::undo::nodes::node_json;
use clap::Args;
use serde_json::json;
use zk_protocol::client::describe::cut;
use zk_protocol::moment::{Position, format_time};

/// The options of `history`.
#[derive(Args)]
#[command(allow_missing_positional = true)]
pub struct HistoryCommand<L: Location> {
    #[command(flatten)]
    target: TargetOptions<L>,
    #[command(flatten)]
    query: HistoryQuery,
    #[command(flatten)]
    printing: Printing,
}

impl<L: Location> HistoryCommand<L> {
    /// Reads and prints the changes. If the list is incomplete, prints it and then fails.
    pub fn execute(self) -> Result<(), Failure> {
        run(async {
            let target = self.target.resolve().await?;
            let history = self.query.read(target.clone()).await?;
            match self.printing.output {
                Output::Json => history.print_json()?,
                Output::Text if history.has_no_trace => {}
                Output::Text => {
                    history.print_table()?;
                    history.print_summary(&self.query, &target);
                    history.print_accidents();
                    history.print_deleted_ancestor(&self.query, &target);
                }
            }
            history.failure.map_or(Ok(()), Err)
        })
    }
}

impl History {
    fn print_table(&self) -> Result<(), Failure> {
        let mut rows = vec![["TIME", "ZXID", "CLIENT", "OPERATION", "NODE"].map(String::from)];
        for (change @ Change { at, operation, path, .. }, client) in &self.changes {
            let (time, client) = match client {
                Some(client) => (format_time(at.time), client.name.clone()),
                None => ("in the gap after".to_owned(), "unknown".to_owned()),
            };
            let mut node = format!("{}  {}", cut(path), change.describe());
            node.extend(path.ends_with(TEMPORARY_CHILD).then_some(
                "(a restore's temporary node, which raises the parent's sequence counter)",
            ));
            rows.push([time, at.zxid.to_string(), client, (*operation).to_owned(), node]);
        }
        if rows.len() > 1 { print(&(table(&rows).join("\n") + "\n")) } else { Ok(()) }
    }

    /// Prints the number of changes, and how to see more, on standard error.
    fn print_summary(&self, query: &HistoryQuery, target: &Target) {
        let History { total, period, .. } = self;
        match self.changes.len() {
            listed if listed == *total => eprintln!("{} {period}.", count(listed, "change")),
            listed => {
                eprintln!("The last {listed} of {total} changes {period}; --limit 0 lists all.")
            }
        }
        if self.is_recent {
            eprintln!("To search earlier changes for accidents too, add --since.");
        }
        if !self.unavailable.is_empty() {
            eprintln!(
                "Some sources can't be read, so older changes and the names of clients may \
                 be missing:{}",
                indent(&self.unavailable)
            );
        }
        if let Some(Position { zxid, time }) = self.archive_start {
            let command = target.command("history", &[&query.path, "--since", &zxid.to_string()]);
            eprintln!(
                "The archive reaches back to {}. To list the changes since then:\n  {command}",
                format_time(time)
            );
        }
        if query.node_only && *total > 0 {
            eprintln!("Without --node-only, `history` also suggests commands that undo changes.");
        }
    }

    /// Prints each likely accident on standard error, with the command that undoes it.
    fn print_accidents(&self) {
        if !self.accidents.is_empty() {
            eprintln!("\nLikely accidents, and how to bring back the nodes of each:");
        }
        for accident in &self.accidents {
            let time = format_time(accident.start.time);
            let who = match &accident.client {
                Some(client) => format!("{time}  {}", client.name),
                None => format!("after {time}  an unknown client"),
            };
            let doubt = accident.doubt.as_ref().map(|doubt| format!(" (perhaps {doubt})"));
            eprintln!(
                "{who} {}{}\n  {}",
                accident.what(),
                doubt.unwrap_or_default(),
                accident.undo
            );
        }
    }

    /// If an ancestor of the path was deleted, prints the command that lists that larger deletion.
    fn print_deleted_ancestor(&self, query: &HistoryQuery, target: &Target) {
        let Some(ancestor) = &self.deleted_ancestor else { return };
        let since = query.since.map(|since| ["--since".to_owned(), since.to_string()]);
        let arguments = [ancestor].into_iter().chain(since.iter().flatten()).map(String::as_str);
        let command = target.command("history", &Vec::from_iter(arguments));
        let ancestor = printable(ancestor);
        eprintln!(
            "\nThe ancestor {ancestor} was deleted, too. To list that whole deletion:\n  {command}"
        );
    }

    /// One object for each change, and then a summary.
    fn print_json(&self) -> Result<(), Failure> {
        for (change, client) in &self.changes {
            print_json(&json!({
                "time": change.at.time,
                "zxid": change.at.zxid,
                "inGap": client.is_none(),
                "client": client.as_ref().map(|client| &client.json),
                "operation": change.operation,
                "endsSession": change.ends_session,
                "path": change.path,
                "before": change.before.as_ref().map(node_json),
                "after": change.after.as_ref().map(node_json),
            }))?;
        }
        let accidents = Vec::from_iter(self.accidents.iter().map(|accident| {
            json!({
                "time": accident.start.time,
                "zxid": accident.start.zxid,
                "client": accident.client.as_ref().map(|client| &client.json),
                "operation": if accident.is_deletion { "delete" } else { "change" },
                "path": accident.root,
                "count": accident.count,
                "undo": accident.undo,
            })
        }));
        print_json(&json!({"summary": {
            "start": self.start,
            "changes": self.total,
            "gaps": self.gaps,
            "unavailable": self.unavailable,
            "accidents": accidents,
            "deletedAncestor": self.deleted_ancestor,
        }}))
    }
}
