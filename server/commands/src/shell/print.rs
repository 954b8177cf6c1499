//! Results as text or JSON.

use super::Outcome;
use crate::arguments::Output;
use crate::gzip::lines_for_terminal;
use crate::text::{json_line, printable};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use std::io::{self, IsTerminal, Write};
use zk_protocol::client::Stat;
use zk_protocol::moment::format_time;

/// A result in both formats.
pub(super) struct Printout {
    json: Value,
    lines: Vec<String>,
}

impl Printout {
    pub(super) fn new(json: Value, lines: impl IntoIterator<Item = String>) -> Self {
        let lines = lines.into_iter().collect();
        Printout { json, lines }
    }

    /// Adds a node's stat. JSON always has the stat, text only if `is_shown`. The text has zkCli's
    /// names, and JSON the protocol's.
    pub(super) fn with_stat(mut self, stat: &Stat, is_shown: bool) -> Self {
        for (label, key, value) in [
            ("cZxid", "czxid", json!(stat.czxid.to_string())),
            ("ctime", "ctime", json!(format_time(stat.ctime))),
            ("mZxid", "mzxid", json!(stat.mzxid.to_string())),
            ("mtime", "mtime", json!(format_time(stat.mtime))),
            ("pZxid", "pzxid", json!(stat.pzxid.to_string())),
            ("cversion", "cversion", json!(stat.cversion)),
            ("dataVersion", "version", json!(stat.version)),
            ("aclVersion", "aversion", json!(stat.aversion)),
            ("ephemeralOwner", "ephemeralOwner", json!(stat.ephemeral_owner.to_string())),
            ("dataLength", "dataLength", json!(stat.data_length)),
            ("numChildren", "numChildren", json!(stat.num_children)),
        ] {
            if is_shown {
                self.lines.push(format!("{label} = {value}").replace('"', ""));
            }
            self.json["stat"][key] = value;
        }
        self
    }

    /// Complete lines that are safe for a terminal.
    pub(super) fn render(&self, format: Output) -> String {
        let safe = |line: &String| line.split('\t').map(printable).collect::<Vec<_>>().join("\t");
        match format {
            Output::Text => self.lines.iter().map(|line| safe(line) + "\n").collect(),
            Output::Json => json_line(&self.json),
        }
    }
}

#[derive(Clone, Copy)]
pub(super) struct Printer {
    pub(super) format: Output,
    /// Whether the process runs only one command.
    pub(super) is_one_shot: bool,
}

impl Printer {
    pub(super) fn print(self, printout: Printout) -> Outcome {
        Ok(io::stdout().write_all(printout.render(self.format).as_bytes())?)
    }

    /// Writes `data` unchanged if text goes to a pipe or a file, and returns no lines. Otherwise
    /// returns the lines for the caller to print: text or a hex dump. `is_last` says that the
    /// command prints nothing more. A one-shot command then adds no newline, so its output is
    /// exactly the data.
    pub(super) fn pass_through(self, data: &[u8], is_last: bool) -> Outcome<Vec<String>> {
        let mut out = io::stdout();
        if self.format == Output::Json {
            return Ok(Vec::new());
        }
        if out.is_terminal() {
            return Ok(lines_for_terminal(data));
        }
        out.write_all(data)?;
        if !(self.is_one_shot && is_last) {
            writeln!(out)?;
        }
        out.flush()?;
        Ok(Vec::new())
    }
}

/// A node as JSON: with `data` if its data is text, and otherwise with `dataBase64`. `is_binary`
/// forces `dataBase64`.
pub(super) fn node_json(path: &str, data: Option<&[u8]>, is_binary: bool) -> Value {
    match data.map(str::from_utf8).transpose() {
        Ok(text) if !is_binary => json!({"path": path, "data": text}),
        _ => json!({"path": path, "dataBase64": data.map(|data| BASE64_STANDARD.encode(data))}),
    }
}
