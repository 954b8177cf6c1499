//! `get`: a node's data at a moment.

use super::nodes::{data, node_json};
use super::sources::Sources;
use super::timeline::{State, Timeline};
use super::{UndoError, parse_path, print_json};
use crate::arguments::{Output, Printing, moment};
use crate::gzip::lines_for_terminal;
use crate::process::{Failure, print, run};
use crate::target::{Location, TargetOptions};
use crate::text::printable;
use clap::Args;
use serde_json::json;
use std::io::{self, IsTerminal};
use zk_admin_api::history::Selection;
use zk_protocol::moment::Moment;

/// The options of `get`.
#[derive(Args)]
#[command(allow_missing_positional = true)]
pub struct GetCommand<L: Location> {
    #[command(flatten)]
    target: TargetOptions<L>,
    /// The node. It need not exist any more.
    #[arg(value_parser = parse_path)]
    path: String,
    /// The moment: an age such as 10m, a time such as 2026-12-17T10:00:00Z, or the zxid of the last
    /// transaction to include.
    #[arg(long, value_name = "MOMENT", default_value = "latest", value_parser = moment)]
    at: Moment,
    #[command(flatten)]
    printing: Printing,
}

impl<L: Location> GetCommand<L> {
    /// Runs the command.
    pub fn execute(self) -> Result<(), Failure> {
        run(self.run())
    }

    /// Prints the node at the moment. As text, a pipe or a file gets the exact bytes, and a
    /// terminal gets escaped text or a hex dump.
    async fn run(self) -> Result<(), Failure> {
        let (path, sources) = (self.path, &Sources::find(self.target.resolve().await?).await?);
        let selection = Selection { path: path.clone(), ..Selection::default() };
        let State { nodes, position } = Timeline { sources, selection }.state(self.at).await?;
        let Some(node) = nodes.get(&path) else {
            let history = sources.target.command("history", &[&path]);
            let phrase =
                format!("did not exist at {position}. To see when the node existed:\n  {history}");
            return Err(UndoError::NoNode(path, phrase).into());
        };
        if self.printing.output == Output::Json {
            let mut json = node_json(node);
            (json["path"], json["at"]) = (json!(path), json!(position));
            return print_json(&json);
        }
        if !io::stdout().is_terminal() {
            return print(data(node));
        }
        let lines =
            Vec::from_iter(lines_for_terminal(data(node)).iter().map(|line| printable(line)));
        print(&(lines.join("\n") + "\n"))
    }
}
