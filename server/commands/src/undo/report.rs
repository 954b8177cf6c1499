//! Where the lists and the summary of a restore go: to the terminal, or into a preview for the console.

use crate::arguments::Output;
use crate::process::{Failure, print, print_line};
use crate::terminal::paint;
use crate::text::printable;
use crossterm::style::Color;
use serde_json::Value;
use zk_protocol::client::describe::cut;

/// Lines of text in each list, except in a dry run.
pub(super) const LINES_MAX: usize = 20;
const PREVIEW_LINES_MAX: usize = 200;

/// For each node, its path and its details as JSON and as text.
pub(super) type Lines<'a, 'p> = &'a mut dyn ExactSizeIterator<Item = (&'p str, Value, String)>;

/// Receives what a restore has to say.
pub(super) trait Report {
    /// The nodes that get the label `action`.
    fn list(
        &mut self,
        action: &'static str,
        colour: Color,
        lines: Lines<'_, '_>,
    ) -> Result<(), Failure>;

    /// A result as JSON, and as escaped text.
    fn say(&mut self, json: &Value, text: &str) -> Result<(), Failure>;
}

/// Standard output.
pub(super) struct Terminal {
    pub(super) output: Output,
    pub(super) is_dry_run: bool,
}

impl Report for Terminal {
    fn list(
        &mut self,
        action: &'static str,
        colour: Color,
        lines: Lines<'_, '_>,
    ) -> Result<(), Failure> {
        let shows_all = self.is_dry_run || self.output == Output::Json;
        let shown = if shows_all { usize::MAX } else { LINES_MAX };
        let (label, more) =
            (paint(&format!("{action:7}"), colour), lines.len().saturating_sub(shown));
        for (path, mut json, details) in lines.take(shown) {
            (json["action"], json["path"]) = (action.into(), path.into());
            self.say(
                &json,
                &format!("{label} {}  {}", printable(&cut(path)), printable(&details)),
            )?;
        }
        if more > 0 {
            print(&format!("{label} {more} more, which --dry-run lists\n"))
        } else {
            Ok(())
        }
    }

    fn say(&mut self, json: &Value, text: &str) -> Result<(), Failure> {
        print_line(self.output, json, text)
    }
}

/// What a restore would do.
#[derive(Default)]
pub struct Preview {
    /// Those that have any nodes.
    pub lists: Vec<List>,
    /// One sentence, and then a line for each note.
    pub summary: String,
    /// Why the result would be incomplete.
    pub problems: Vec<String>,
    /// The number of nodes whose later writes need `--discard-later-writes`.
    pub discarded: usize,
    /// The command that restores. `None` if there is nothing to write.
    pub command: Option<String>,
}

/// The nodes that a restore treats alike.
pub struct List {
    /// Such as `create`.
    pub action: &'static str,
    /// The number of the nodes.
    pub count: usize,
    /// The paths of the first ones, with their details.
    pub lines: Vec<(String, String)>,
}

impl Report for Preview {
    fn list(
        &mut self,
        action: &'static str,
        _: Color,
        lines: Lines<'_, '_>,
    ) -> Result<(), Failure> {
        let count = lines.len();
        let lines =
            lines.take(PREVIEW_LINES_MAX).map(|(path, _, details)| (path.to_owned(), details));
        self.lists.extend((count > 0).then(|| List { action, count, lines: lines.collect() }));
        Ok(())
    }

    fn say(&mut self, _: &Value, text: &str) -> Result<(), Failure> {
        self.summary += text;
        Ok(())
    }
}
