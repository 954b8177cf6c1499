//! Commands that visit all nodes of a subtree.

use super::commands::{Executor, write_batches};
use super::print::{Printer, Printout};
use super::syntax::Find;
use super::{Outcome, refuse, refuse_as};
use crate::arguments::Output;
use crate::process::Exit;
use crate::text::{as_strs, count, explain, format_bytes, printable};
use crate::undo::Culprit;
use futures::future::{FutureExt as _, join_all};
use serde_json::json;
use std::cmp::Reverse;
use std::io::{self, IsTerminal};
use wildmatch::WildMatch;
use zk_client::read_children;
use zk_client::{RequestError, Session};
use zk_os::Progress;
use zk_protocol::client::{ErrorCode, OpCode, Stat};
use zk_protocol::jute::text;
use zk_protocol::moment::Moment;
use zk_protocol::paths::{CONFIG_NODE, is_same_or_below};
use zk_protocol::quota::QUOTA_ROOT;

/// Requests in flight. Through a forwarded port, round trips would otherwise take most of the time.
pub(super) const PIPELINE_DEPTH: usize = 256;
/// The nodes that a walk may have read before it returns them.
const READ_AHEAD_MAX: usize = 1024;

struct Node {
    path: String,
    /// 0 for the root of the walk.
    depth: usize,
    is_last_sibling: bool,
    stat: Stat,
    /// Empty unless the walk reads data.
    data: Vec<u8>,
}

/// The children of one node that the walk has not returned yet.
struct Siblings {
    /// What precedes each name in its path.
    prefix: String,
    depth: usize,
    /// The last one first.
    pending: Vec<Pending>,
}

/// A node with its children, or the error of reading it.
type Reading = Result<(Node, Siblings), RequestError>;

/// Small, because a walk can know millions of names.
struct Pending {
    name: Box<str>,
    reading: Option<Box<Reading>>,
}

impl Node {
    fn name(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default()
    }

    /// Formatting the stat takes longer than reading the node, so only JSON has it.
    fn print(&self, out: Printer, text: String) -> Outcome {
        let printout = Printout::new(json!({"path": self.path}), [text]);
        out.print(match out.format {
            Output::Text => printout,
            Output::Json => printout.with_stat(&self.stat, false),
        })
    }
}

impl Siblings {
    /// The prefix, the depth, and the nodes in the order of the walk.
    fn in_order(&mut self) -> (&str, usize, impl Iterator<Item = &mut Pending>) {
        (&self.prefix, self.depth, self.pending.iter_mut().rev())
    }
}

/// Reads a node's stat, its data if the walk needs that, and its children except at the deepest level.
async fn read(session: &Session, options: WalkOptions, path: String, depth: usize) -> Reading {
    let list = async {
        match options.depth_max == Some(depth) {
            true => Ok((Vec::new(), session.stat(&path).await?)),
            false => {
                session.read(OpCode::GET_CHILDREN2, &path, options.watches, read_children).await
            }
        }
    };
    let data =
        async { if options.reads_data { Ok(session.data(&path).await?.0) } else { Ok(None) } };
    let (list, data) = tokio::join!(list, data);
    let ((mut names, stat), data): (_, Option<Vec<u8>>) = (list?, data?);

    if options.skips_system_nodes && session.absolute(&path) == "/" {
        names.retain(|name| name != "zookeeper");
    }
    let pending = names.into_iter().rev().map(|name| Pending { name: name.into(), reading: None });
    let prefix = format!("{}/", path.trim_end_matches('/'));
    let children = Siblings { prefix, depth: depth + 1, pending: pending.collect() };
    let data = data.unwrap_or_default();
    Ok((Node { path, depth, is_last_sibling: false, stat, data }, children))
}

#[derive(Clone, Copy, Default)]
struct WalkOptions {
    depth_max: Option<usize>,
    reads_data: bool,
    watches: bool,
    skips_system_nodes: bool,
}

/// Returns parents before their children, and siblings by name. Skips nodes that are deleted meanwhile.
struct Walk<'a> {
    session: &'a Session,
    options: WalkOptions,
    stack: Vec<Siblings>,
}

impl<'a> Walk<'a> {
    fn new(session: &'a Session, root: &str, options: WalkOptions) -> Self {
        let pending = vec![Pending { name: root.into(), reading: None }];
        Walk {
            session,
            options,
            stack: vec![Siblings { prefix: String::new(), depth: 0, pending }],
        }
    }

    /// The next node, or the error of reading it. `None` at the end of the walk.
    async fn next(&mut self) -> Option<Result<Node, RequestError>> {
        loop {
            let siblings = self.stack.last_mut()?;
            let Some(next) = siblings.pending.last_mut() else {
                self.stack.pop();
                continue;
            };
            let Some(reading) = next.reading.take() else {
                self.read_ahead().await;
                continue;
            };
            siblings.pending.pop();
            match *reading {
                Err(error) if error.code == ErrorCode::NO_NODE && siblings.depth > 0 => {}
                Err(error) => return Some(Err(error)),
                Ok((node, children)) => {
                    let is_last_sibling = node.depth > 0 && siblings.pending.is_empty();
                    self.stack.push(children);
                    return Some(Ok(Node { is_last_sibling, ..node }));
                }
            }
        }
    }

    /// Reads the next unread nodes concurrently, also below nodes that are read but not returned yet. So a
    /// round trip advances all nearby branches by a level.
    async fn read_ahead(&mut self) {
        let (session, options) = (self.session, self.options);
        let mut levels = Vec::from_iter(self.stack.iter_mut().map(Siblings::in_order));
        let (mut reads, mut passed) = (Vec::new(), 0);
        while reads.len() < PIPELINE_DEPTH
            && passed < READ_AHEAD_MAX
            && let Some((prefix, depth, siblings)) = levels.last_mut()
        {
            match siblings.next() {
                None => drop(levels.pop()),
                Some(Pending { name, reading: unread @ None }) => {
                    let reading = read(session, options, format!("{prefix}{name}"), *depth);
                    reads.push(async move { *unread = Some(Box::new(reading.await)) });
                }
                Some(Pending { reading: Some(reading), .. }) => {
                    passed += 1;
                    levels.extend(reading.iter_mut().map(|(_, children)| children.in_order()));
                }
            }
        }
        join_all(reads).await;
    }

    /// Calls `visit` for each node. Reports and skips the subtrees that the user may not read, and
    /// then fails at the end with [`Exit::Partial`].
    async fn visit(mut self, mut visit: impl FnMut(Node) -> Outcome) -> Outcome {
        let mut result = Ok(());
        while let Some(node) = self.next().await {
            match node {
                Err(error) if error.code == ErrorCode::NO_AUTH => {
                    eprintln!("{}", explain(&error));
                    result = refuse_as(
                        Exit::Partial,
                        "the result lacks the subtrees that you may not read",
                    );
                }
                node => visit(node?)?,
            }
        }
        result
    }
}

impl Executor<'_> {
    /// All paths of a subtree, parents first. Those of `/` lack `/zookeeper`.
    pub(super) async fn paths(self, root: &str) -> Result<Vec<String>, RequestError> {
        let options = WalkOptions { skips_system_nodes: true, ..WalkOptions::default() };
        let (mut walk, mut paths) = (Walk::new(self.session, root, options), Vec::new());
        while let Some(node) = walk.next().await {
            paths.push(node?.path);
        }
        Ok(paths)
    }

    pub(super) async fn list_subtree(self, root: &str, watches: bool) -> Outcome {
        let options = WalkOptions { watches, ..WalkOptions::default() };
        let print = |node: Node| node.print(self.out, node.path.clone());
        Walk::new(self.session, root, options).visit(print).await
    }

    /// The paths to delete, parents first, and how many of them are ephemeral.
    async fn plan_deletion(self, root: &str) -> Outcome<(Vec<String>, usize)> {
        let absolute = self.session.absolute(root);
        if root == "/" || ["/zookeeper", QUOTA_ROOT, CONFIG_NODE].contains(&absolute.as_str()) {
            return refuse(format!("{root} can't be deleted; name a node below it"));
        }
        let mut walk = Walk::new(self.session, root, WalkOptions::default());
        let (mut paths, mut ephemeral, progress) = (Vec::new(), 0, Progress::new("Counting", 0));
        while let Some(node) = walk.next().await.transpose()? {
            ephemeral += usize::from(node.stat.ephemeral_owner.0 != 0);
            paths.push(node.path);
            progress.advance(1);
        }
        Ok((paths, ephemeral))
    }

    /// The question to ask before `deleteall`, with the number of nodes that it would delete.
    pub(super) async fn deletion_question(self, root: &str) -> Outcome<String> {
        let (paths, ephemeral) = self.plan_deletion(root).await?;
        let mut subject = printable(&self.session.absolute(root));
        if self.target.kubernetes().is_some() {
            subject += &format!(" in {}", self.target.name());
        }
        let warning = match ephemeral {
            0 => String::new(),
            _ => format!(" ({ephemeral} ephemeral, which no restore brings back)"),
        };
        Ok(format!("Delete {subject}: {}{warning}?", count(paths.len(), "node")))
    }

    /// The command that brings back what this session deletes in a subtree from now on, if there is one.
    async fn undo_command(self, root: &str) -> Outcome<Option<String>> {
        let absolute = self.session.absolute(root);
        let has_no_history = self.target.observer.is_none() && self.target.is_apache().await;
        if is_same_or_below(&absolute, "/zookeeper") || has_no_history {
            return Ok(None);
        }
        let at = Moment::Zxid(self.session.sync(root).await?);
        let arguments = Culprit::new(self.session.id(), true, None).arguments(&absolute, at);
        Ok(Some(self.target.superuser_command("restore", &as_strs(&arguments))))
    }

    /// Deletes a subtree, children first, with `batch` requests at a time. Stops after the first
    /// batch with an error. On a terminal and in JSON, also prints the command that undoes the
    /// deletion.
    pub(super) async fn delete_all(self, root: &str, batch: usize) -> Outcome {
        let (paths, ephemeral) = self.plan_deletion(root).await?;
        let is_json = self.out.format == Output::Json;
        let has_terminal = io::stderr().is_terminal();
        let undo = if has_terminal || is_json { self.undo_command(root).await? } else { None };
        if let (true, Some(undo)) = (has_terminal, &undo) {
            // Before the first deletion, so that it is on the screen however the process ends.
            eprintln!("To undo this deletion:\n  {undo}");
        }
        let total = paths.len();
        let progress = Progress::new("Deleting", total as u64);
        // The version -1 matches any version.
        let delete = |path| self.session.delete(path, -1).inspect(|_| progress.advance(1));
        let batches = paths.rchunks(batch).map(|batch| batch.iter().rev());
        let (deleted, failure) = write_batches(batches, delete).await;
        drop(progress);
        let json = json!({"path": root, "deleted": deleted, "ephemeral": ephemeral, "undo": undo});
        let printed = self.out.print(Printout::new(json, []));
        if let Some(error) = failure {
            let exit = if deleted > 0 { Exit::Partial } else { error.code.into() };
            let error = explain(&error);
            return refuse_as(
                exit,
                format!("{deleted} of {total} nodes are already deleted: {error}"),
            );
        }
        if has_terminal && !is_json {
            eprintln!("Deleted {}.", count(deleted, "node"));
        }
        printed
    }

    pub(super) async fn tree(self, root: &str, depth_max: Option<usize>) -> Outcome {
        let options = WalkOptions { depth_max, ..WalkOptions::default() };
        let mut indents = Vec::new();
        let print = |node: Node| {
            let (branch, indent, name) = match (node.depth, node.is_last_sibling) {
                (0, _) => ("", "", root),
                (_, false) => ("├── ", "│   ", node.name()),
                (_, true) => ("└── ", "    ", node.name()),
            };
            indents.truncate(node.depth);
            let mut line = format!("{}{branch}{name}", indents.concat());
            indents.push(indent);
            if let Ok(bytes @ 1..) = node.stat.data_length.try_into() {
                line += &format!("  {}", format_bytes(bytes));
            }
            if node.stat.ephemeral_owner.0 != 0 {
                line += "  ephemeral";
            }
            if depth_max == Some(node.depth) && node.stat.num_children > 0 {
                line += &format!("  children: {}", node.stat.num_children);
            }
            node.print(self.out, line)
        };
        Walk::new(self.session, root, options).visit(print).await
    }

    pub(super) async fn find(self, find: Find) -> Outcome {
        let options = WalkOptions { reads_data: find.data.is_some(), ..WalkOptions::default() };
        let pattern = WildMatch::new(find.name.as_deref().unwrap_or("*"));
        let print = |node: Node| {
            if pattern.matches(node.name())
                && text(&node.data).contains(find.data.as_deref().unwrap_or_default())
                && (!find.ephemeral || node.stat.ephemeral_owner.0 != 0)
                && node.stat.data_length >= find.min_bytes
                && node.stat.num_children >= find.min_children
            {
                node.print(self.out, node.path.clone())?;
            }
            Ok(())
        };
        Walk::new(self.session, &find.root.path, options).visit(print).await
    }

    /// Runs `du`: prints the bytes and nodes of each subtree down to `depth_max`, the largest
    /// first.
    pub(super) async fn sizes(self, root: &str, depth_max: usize) -> Outcome {
        let mut rows: Vec<(u64, u64, String)> = Vec::new();
        // The rows whose subtrees contain the current node.
        let mut enclosing = Vec::new();
        let count = |node: Node| {
            enclosing.truncate(node.depth);
            if node.depth <= depth_max {
                enclosing.push(rows.len());
                rows.push((0, 0, node.path));
            }
            for row in &enclosing {
                let (bytes, nodes, _) = &mut rows[*row];
                *bytes += u64::from(node.stat.data_length.unsigned_abs());
                *nodes += 1;
            }
            Ok(())
        };
        let result = Walk::new(self.session, root, WalkOptions::default()).visit(count).await;
        rows.sort_by_key(|(bytes, nodes, _)| Reverse((*bytes, *nodes)));
        for (bytes, nodes, path) in rows {
            let unit = if nodes == 1 { "node" } else { "nodes" };
            let text = format!("{:>10} {nodes:>8} {unit:5}  {path}", format_bytes(bytes));
            let json = json!({"path": path, "bytes": bytes, "nodes": nodes});
            self.out.print(Printout::new(json, [text]))?;
        }
        result
    }
}
