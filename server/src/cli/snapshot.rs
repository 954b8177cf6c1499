//! `zabra snapshot`: prints and verifies snapshots.

use super::archive::warn;
use super::compare::Compare;
use super::disk::{PrintError, run_dump, run_listing, snapshot_at, version_dir};
use clap::{Args, Subcommand};
use serde_json::json;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use zk_commands::arguments::{Output, Printing};
use zk_protocol::moment::format_time;
use zk_storage::{StorageError, list_snapshots, open_snapshot, verify_snapshot};
use zk_tree::NodeRef;

#[derive(Subcommand)]
pub(super) enum Snapshot {
    /// Print all nodes of a snapshot with their stat and the length of their data.
    Dump(Dump),
    /// Check the checksums and the structure of a snapshot, or of all snapshots in a directory.
    Verify(Verify),
    /// Print the differences between two snapshots. Exits with 1 if there are any.
    Compare(Compare),
}

#[derive(Args)]
pub(super) struct Dump {
    /// The snapshot file, compressed or not.
    file: PathBuf,
    /// Also print the data of each node. Bytes that are not text are escaped.
    #[arg(long)]
    data: bool,
    #[command(flatten)]
    printing: Printing,
}

#[derive(Args)]
pub(super) struct Verify {
    /// A snapshot file, or a directory with snapshots.
    path: PathBuf,
    #[command(flatten)]
    printing: Printing,
}

impl Snapshot {
    pub(super) fn execute(self) -> ExitCode {
        match self {
            Snapshot::Dump(dump) => run_dump(|out| dump.write(out)),
            Snapshot::Verify(verify) => run_listing(|out| verify.write(out)),
            Snapshot::Compare(compare) => run_listing(|out| compare.write(out)),
        }
    }
}

impl Dump {
    /// Prints the snapshot's sessions and nodes. Always returns true: a snapshot that can't be read is
    /// an error.
    fn write(&self, out: &mut dyn Write) -> Result<bool, PrintError> {
        let (database, info) = open_snapshot(&snapshot_at(&self.file)?)?;
        let mut sessions: Vec<_> = database.sessions().iter().collect();
        sessions.sort();
        match self.printing.output {
            Output::Text => {
                writeln!(out, "zxid {}, {} nodes", info.zxid, info.nodes)?;
                for (session, timeout_ms) in sessions {
                    writeln!(out, "session {session} timeout {timeout_ms} ms")?;
                }
            }
            Output::Json => {
                let sessions: Vec<_> = sessions
                    .iter()
                    .map(|(id, ms)| json!({"id": id.to_string(), "timeoutMs": ms}))
                    .collect();
                let line = json!({"zxid": info.zxid.to_string(), "nodes": info.nodes, "sessions": sessions});
                writeln!(out, "{line}")?;
            }
        }
        // Not recursive, since a deep tree would overflow the stack.
        let mut open: Vec<NodeRef<'_>> = database.tree.get("/").into_iter().collect();
        while let Some(node) = open.pop() {
            self.write_node(&node, out)?;
            let mut children: Vec<_> = node.children().collect();
            children.sort_by(|a, b| b.name().cmp(a.name()));
            open.extend(children);
        }
        Ok(true)
    }

    fn write_node(&self, node: &NodeRef<'_>, out: &mut dyn Write) -> std::io::Result<()> {
        let stat = node.stat();
        let path = node.path();
        match self.printing.output {
            Output::Text => {
                writeln!(out, "{path}")?;
                writeln!(
                    out,
                    "  czxid {} mzxid {} pzxid {} ctime {} mtime {}",
                    stat.czxid,
                    stat.mzxid,
                    stat.pzxid,
                    format_time(stat.ctime),
                    format_time(stat.mtime)
                )?;
                writeln!(
                    out,
                    "  version {} cversion {} aversion {} ephemeralOwner {} dataLength {} numChildren {}",
                    stat.version,
                    stat.cversion,
                    stat.aversion,
                    stat.ephemeral_owner,
                    stat.data_length,
                    stat.num_children
                )?;
                if self.data
                    && let Some(data) = node.data()
                {
                    writeln!(out, "  data {}", escape(data))?;
                }
                Ok(())
            }
            Output::Json => {
                let mut line = json!({
                    "path": path,
                    "czxid": stat.czxid.to_string(),
                    "mzxid": stat.mzxid.to_string(),
                    "pzxid": stat.pzxid.to_string(),
                    "ctime": stat.ctime.0,
                    "mtime": stat.mtime.0,
                    "version": stat.version,
                    "cversion": stat.cversion,
                    "aversion": stat.aversion,
                    "ephemeralOwner": stat.ephemeral_owner.to_string(),
                    "dataLength": stat.data_length,
                    "numChildren": stat.num_children,
                });
                if self.data {
                    line["data"] = node.data().map(escape).into();
                }
                writeln!(out, "{line}")
            }
        }
    }
}

/// Escapes control characters, backslashes and invalid UTF-8.
fn escape(data: &[u8]) -> String {
    let mut text = String::new();
    for chunk in data.utf8_chunks() {
        for character in chunk.valid().chars() {
            if character.is_control() || character == '\\' {
                text.extend(character.escape_default());
            } else {
                text.push(character);
            }
        }
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    text
}

impl Verify {
    /// Prints the result for each snapshot, and returns whether all are undamaged. A file that can't be
    /// read is an error, after the others were checked.
    fn write(&self, out: &mut dyn Write) -> Result<bool, PrintError> {
        let files = if self.path.is_dir() {
            let dir = version_dir(&self.path);
            let files = list_snapshots(&dir)?;
            if files.is_empty() {
                return Err(PrintError::NotFound(format!(
                    "{}: no snapshots in this directory",
                    dir.display()
                )));
            }
            files
        } else {
            vec![snapshot_at(&self.path)?]
        };
        let (mut all_whole, mut unreadable) = (true, None);
        for file in files {
            let name = file.path.display();
            let verified = verify_snapshot(&file);
            all_whole &= verified.is_ok();
            match (verified, self.printing.output) {
                (Ok(info), Output::Text) => {
                    writeln!(
                        out,
                        "{name}: ok, zxid {}, {} nodes, {} sessions, {} bytes",
                        info.zxid, info.nodes, info.sessions, info.bytes
                    )?;
                }
                (Ok(info), Output::Json) => {
                    let line = json!({
                        "file": name.to_string(),
                        "whole": true,
                        "zxid": info.zxid.to_string(),
                        "nodes": info.nodes,
                        "sessions": info.sessions,
                        "bytes": info.bytes,
                    });
                    writeln!(out, "{line}")?;
                }
                (Err(StorageError::InvalidFile { problem, .. }), Output::Text) => {
                    writeln!(out, "{name}: damaged: {problem}")?;
                }
                (Err(StorageError::InvalidFile { problem, .. }), Output::Json) => {
                    let line =
                        json!({"file": name.to_string(), "whole": false, "problem": problem});
                    writeln!(out, "{line}")?;
                }
                (Err(other), _) => {
                    if let Some(earlier) = unreadable.replace(other) {
                        warn(earlier.to_string());
                    }
                }
            }
        }
        unreadable.map_or(Ok(all_whole), |error| Err(error.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_and_invalid_utf_8_are_escaped() {
        assert_eq!(escape("plain ü".as_bytes()), "plain ü");
        assert_eq!(escape(b"a\nb\\\x1b[0m"), "a\\nb\\\\\\u{1b}[0m");
        assert_eq!(escape(b"\xff\x00x"), "\\xff\\u{0}x");
    }
}
