//! `export`, `import` and `diff`. An export is a JSON array with one node on each line, so that a
//! truncated file is invalid. Its paths are relative to the exported node, which is `/`.

use super::acl::{InvalidAcl, format_entry, is_masked, parse_entry};
use super::commands::{Executor, ancestors, unless};
use super::print::Printout;
use super::subtree::PIPELINE_DEPTH;
use super::syntax::{Diff, Export, Import};
use super::{Outcome, ShellError, file_error, read_file, refuse, refuse_as};
use crate::process::Exit;
use crate::text::{explain, printable_json};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use futures::future::try_join_all;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use zk_client::RequestError;
use zk_client::relative;
use zk_protocol::client::{Acl, ErrorCode, OPEN_ACL, Perms, Stat};
use zk_protocol::paths;

/// A node in a file.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Entry {
    path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data_base64: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    acl: Vec<String>,
}

#[derive(Debug, thiserror::Error)]
enum InvalidExport {
    #[error("it {}", zk_protocol::text::GARBLED)]
    Garbled,
    #[error("not a complete export: {0}")]
    Json(#[from] serde_json::Error),
    #[error("{0}: {1}")]
    Entry(String, InvalidEntry),
    #[error("{0} is not preceded by its parent")]
    NoParent(String),
    #[error("{0} is listed twice")]
    Repeated(String),
}

#[derive(Debug, thiserror::Error)]
enum InvalidEntry {
    #[error(transparent)]
    Path(#[from] paths::PathError),
    #[error("invalid base64")]
    Base64(#[from] base64::DecodeError),
    #[error("it has both data and dataBase64")]
    TwoValues,
    #[error(transparent)]
    Acl(#[from] InvalidAcl),
}

struct Content {
    data: Option<Vec<u8>>,
    /// Empty if access control lists are ignored.
    acl: Vec<Acl>,
}

/// By relative path, so parents precede their children.
type Subtree = BTreeMap<String, Content>;

impl Content {
    fn into_entry(self, path: String) -> Entry {
        let (data, data_base64) = match self.data.map(String::from_utf8).transpose() {
            Ok(text) => (text, None),
            Err(binary) => (None, Some(BASE64_STANDARD.encode(binary.as_bytes()))),
        };
        let acl = self.acl.iter().map(format_entry).collect();
        Entry { path, data, data_base64, acl }
    }

    fn from_entry(entry: &Entry, with_acl: bool) -> Result<Self, InvalidEntry> {
        paths::validate(&entry.path)?;
        let data = match (&entry.data, &entry.data_base64) {
            (text, None) => text.clone().map(String::into_bytes),
            (None, Some(text)) => Some(BASE64_STANDARD.decode(text)?),
            (Some(_), Some(_)) => return Err(InvalidEntry::TwoValues),
        };
        let acl = if with_acl {
            entry.acl.iter().map(|text| parse_entry(text)).collect::<Result<_, _>>()?
        } else {
            Vec::new()
        };
        Ok(Content { data, acl })
    }

    /// The fields that differ. Missing data equals empty data, and the order in a list is irrelevant.
    fn differences(&self, other: &Content) -> Vec<&'static str> {
        let mut fields = Vec::new();
        if self.data.as_deref().unwrap_or_default() != other.data.as_deref().unwrap_or_default() {
            fields.push("data");
        }
        let [ours, theirs] = [&self.acl, &other.acl].map(BTreeSet::from_iter);
        if !ours.is_empty() && !theirs.is_empty() && ours != theirs {
            fields.push("acl");
        }
        fields
    }
}

/// Parses an export. Each node must be listed once, and after its parent. Without `with_acl`, ACLs
/// are ignored.
fn parse_export(bytes: &[u8], with_acl: bool) -> Result<Subtree, InvalidExport> {
    let text = zk_protocol::text::decode_strictly(bytes).ok_or(InvalidExport::Garbled)?;
    let entries: Vec<Entry> = serde_json::from_str(&text)?;
    let mut subtree = Subtree::new();
    for entry in entries {
        let path = &entry.path;
        let content = Content::from_entry(&entry, with_acl)
            .map_err(|error| InvalidExport::Entry(path.clone(), error))?;
        let parent = ancestors(path).next_back().unwrap_or("/");
        if path != "/" && !subtree.contains_key(parent) {
            return Err(InvalidExport::NoParent(entry.path));
        }
        if subtree.insert(path.clone(), content).is_some() {
            return Err(InvalidExport::Repeated(entry.path));
        }
    }
    Ok(subtree)
}

fn read_export(file: &Path, with_acl: bool) -> Outcome<Subtree> {
    parse_export(&read_file(file)?, with_acl).map_err(|error| file_error(file, error))
}

/// The absolute path for a path of an export, in which `/` stands for `root`.
fn join(root: &str, relative: &str) -> String {
    match relative {
        "/" => root.to_owned(),
        _ => format!("{}{relative}", root.trim_end_matches('/')),
    }
}

/// What an import does to one node.
struct Change<'a> {
    path: String,
    content: &'a Content,
    /// The stat of an existing node, and its fields that differ.
    existing: Option<(Stat, Vec<&'static str>)>,
}

impl Executor<'_> {
    /// Reads a node's data and stat, and its ACL if `with_acl`. `None` if the node does not exist.
    /// Fails if the server hides a password's hash in the ACL.
    async fn read_content(self, path: &str, with_acl: bool) -> Outcome<Option<(Content, Stat)>> {
        let read = async {
            let (data, stat) = self.session.data(path).await?;
            let acl = if with_acl { self.session.acl(path).await?.0 } else { Vec::new() };
            Ok((Content { data, acl }, stat))
        };
        let node = unless(ErrorCode::NO_NODE, read.await)?;
        if node.iter().flat_map(|(node, _)| &node.acl).any(is_masked) {
            return refuse_as(
                Exit::Denied,
                format!(
                    "{path}: reading its access control list needs the permission `a`; log in, or use --no-acl"
                ),
            );
        }
        Ok(node)
    }

    /// Visits the persistent nodes of a subtree, with their relative paths.
    async fn visit_contents(
        self,
        root: &str,
        with_acl: bool,
        mut visit: impl FnMut(String, Content) -> Outcome,
    ) -> Outcome {
        for paths in self.paths(root).await?.chunks(PIPELINE_DEPTH) {
            let nodes = paths.iter().map(|path| self.read_content(path, with_acl));
            for (path, node) in paths.iter().zip(try_join_all(nodes).await?) {
                if let Some((content, _)) = node.filter(|(_, stat)| stat.ephemeral_owner.0 == 0) {
                    visit(relative(root, path), content)?;
                }
            }
        }
        Ok(())
    }

    async fn read_subtree(self, root: &str, with_acl: bool) -> Outcome<Subtree> {
        let mut subtree = Subtree::new();
        let insert = |path, content| {
            subtree.insert(path, content);
            Ok(())
        };
        self.visit_contents(root, with_acl, insert).await?;
        Ok(subtree)
    }

    /// Writes a subtree to standard output or to a new file. Removes the file if the export is
    /// incomplete.
    pub(super) async fn export(self, export: Export) -> Outcome {
        let Some(name) = &export.file else {
            return match self.write_export(&export, io::stdout()).await {
                Err(ShellError::Io(error)) => refuse(format!("the export is incomplete: {error}")),
                result => result.map(drop),
            };
        };
        let file = File::options().write(true).create_new(true).mode(0o600).open(name);
        let file = file.map_err(|error| file_error(name, error))?;
        let count = self.write_export(&export, &file).await;
        let count = count.inspect_err(|_| drop(fs::remove_file(name)))?;
        file.sync_all().map_err(|error| file_error(name, error))?;
        self.out.print(Printout::new(json!({"exported": count}), [format!("{count} exported")]))
    }

    /// Writes the subtree's JSON array to `out`, and returns the number of nodes.
    async fn write_export(self, export: &Export, out: impl Write) -> Outcome<usize> {
        let (mut out, mut count) = (BufWriter::new(out), 0);
        let write = |path, content: Content| {
            let entry =
                serde_json::to_string(&content.into_entry(path)).map_err(io::Error::from)?;
            let separator = if count == 0 { '[' } else { ',' };
            count += 1;
            Ok(write!(out, "{separator}\n{}", printable_json(&entry))?)
        };
        self.visit_contents(&export.node.path, !export.no_acl, write).await?;
        writeln!(out, "{}", if count == 0 { "[]" } else { "\n]" })?;
        out.flush()?;
        Ok(count)
    }

    /// Creates the nodes of an export, and with `--overwrite` changes those that differ. Checks the
    /// whole file and all existing nodes before the first write.
    pub(super) async fn import(self, import: Import) -> Outcome {
        let subtree = Vec::from_iter(read_export(&import.file, !import.no_acl)?);
        let mut changes = Vec::new();
        for nodes in subtree.chunks(PIPELINE_DEPTH) {
            let plans = nodes
                .iter()
                .map(|(path, content)| self.plan(join(&import.node.path, path), content));
            changes.extend(try_join_all(plans).await?.into_iter().flatten());
        }
        let mut conflicts = changes.iter().filter(|change| change.existing.is_some());
        let changed = conflicts.clone().count();
        if let (false, Some(Change { path, .. })) = (import.overwrite, conflicts.next()) {
            let (root, file) =
                (self.session.absolute(&import.node.path), import.file.to_string_lossy());
            let mut words = vec!["diff", &root, "--file", &file];
            words.extend(import.no_acl.then_some("--no-acl"));
            let diff = self.target.command("shell", &words);
            return refuse(format!(
                "nothing was imported: {path} exists and differs ({changed} in total); \
                 --overwrite changes such nodes. To list them: {diff}"
            ));
        }
        if let Some(parent) = ancestors(&import.node.path).next_back() {
            unless(ErrorCode::NO_AUTH, self.session.stat(parent).await)?;
        }
        for changes in changes.chunks(PIPELINE_DEPTH) {
            let applied = try_join_all(changes.iter().map(|change| self.apply(change))).await;
            applied.or_else(|error| {
                let advice = match error.code {
                    ErrorCode::NO_AUTH => "repeat the import as the superuser",
                    _ => "repeat the import when this error is resolved",
                };
                refuse_as(
                    Exit::Partial,
                    format!("the import is incomplete; {advice}: {}", explain(&error)),
                )
            })?;
        }
        let (created, unchanged) = (changes.len() - changed, subtree.len() - changes.len());
        self.out.print(Printout::new(
            json!({"created": created, "changed": changed, "unchanged": unchanged}),
            [format!("{created} created, {changed} changed, {unchanged} unchanged")],
        ))
    }

    /// What an import must do to give `path` this content. `None` if the node has it already. Fails
    /// if the node is ephemeral.
    async fn plan(self, path: String, content: &Content) -> Outcome<Option<Change<'_>>> {
        let existing = self.read_content(&path, !content.acl.is_empty()).await?;
        if existing.iter().any(|(_, stat)| stat.ephemeral_owner.0 != 0) {
            return refuse(format!(
                "nothing was imported: {path} is ephemeral, and ends with its session; delete it first"
            ));
        }
        let existing = existing.map(|(current, stat)| (stat, current.differences(content)));
        let is_needed = existing.as_ref().is_none_or(|(_, fields)| !fields.is_empty());
        Ok(is_needed.then_some(Change { path, content, existing }))
    }

    /// Creates the node, or writes its fields that differ. A write fails if another client has
    /// changed that field since the plan.
    async fn apply(self, change: &Change<'_>) -> Result<(), RequestError> {
        let (path, Content { data, acl }) = (&change.path, change.content);
        let Some((stat, fields)) = &change.existing else {
            let acl = if acl.is_empty() { OPEN_ACL.as_slice() } else { acl };
            return self.session.create(path, data.as_deref(), acl).await;
        };
        let set_data = || self.session.set_data(path, data.as_deref(), stat.version);
        let mut needs_data = fields.contains(&"data");
        if fields.contains(&"acl") {
            // Either list may forbid the write, but only public data may be stored under the old one.
            let is_public = |acl: &Acl| acl.id.scheme == "world" && acl.perms.allows(Perms::READ);
            if needs_data && acl.iter().any(is_public) {
                needs_data = unless(ErrorCode::NO_AUTH, set_data().await)?.is_none();
            }
            self.session.set_acl(path, acl, stat.aversion).await?;
        }
        if needs_data {
            set_data().await?;
        }
        Ok(())
    }

    /// Prints the nodes that differ, in the same form as `snapshot compare`. Fails if there are
    /// any.
    pub(super) async fn diff(self, diff: Diff) -> Outcome {
        let right = match diff.file {
            Some(file) => read_export(&file, !diff.no_acl)?,
            None => self.read_subtree(&diff.other.unwrap_or_default(), !diff.no_acl).await?,
        };
        let left = self.read_subtree(&diff.node.path, !diff.no_acl).await?;
        let mut result = Ok(());
        for path in BTreeSet::from_iter(left.keys().chain(right.keys())) {
            let (mark, side, fields) = match (left.get(path), right.get(path)) {
                (Some(left), Some(right)) => match left.differences(right) {
                    fields if fields.is_empty() => continue,
                    fields => ("~", "both", fields),
                },
                (Some(_), None) => ("-", "left", Vec::new()),
                (None, _) => ("+", "right", Vec::new()),
            };
            let text = [&[mark, path], fields.as_slice()].concat().join(" ");
            let json = json!({"path": path, "in": side, "changed": fields});
            result = refuse("the subtrees differ");
            match self.out.print(Printout::new(json, [text])) {
                Err(error) if error.is_closed_pipe() => break,
                printed => printed?,
            }
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_truncated_or_inconsistent_export_is_refused() {
        for (rest, reason) in [
            ("", "not a complete export"),
            (r#",{"path":"/a/b"}]"#, "its parent"),
            (r#",{"path":"/"}]"#, "twice"),
            (r#",{"path":"/.."}]"#, "the name . or .."),
            (r#",{"path":"/a","dta":""}]"#, "unknown field"),
            (r#",{"path":"/a","dataBase64":"?"}]"#, "invalid base64"),
            (r#",{"path":"/a","acl":["all"]}]"#, "SCHEME:ID"),
        ] {
            let text = r#"[{"path":"/"}"#.to_owned() + rest;
            let error = parse_export(text.as_bytes(), true).err().unwrap().to_string();
            assert!(error.contains(reason), "{error}");
        }
    }
}
