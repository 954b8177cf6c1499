//! Selects one subtree from snapshots, transactions and the current tree, without building a tree.

use bytes::Bytes;
use std::collections::{HashMap, HashSet};
use std::io::{self, Read};
use std::time::{Duration, Instant};
use zk_admin_api::history::{Item, Node, Selection};
use zk_os::now;
use zk_protocol::client::{Acl, OpCode};
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::ids::Zxid;
use zk_protocol::jute::text;
use zk_protocol::moment::{Moment, Position};
use zk_protocol::paths::{is_same_or_below, parent};
use zk_protocol::txn::{Txn, TxnEntry, TxnHeader};
use zk_storage::snapshot::scan_parts;
use zk_storage::timeline::{HistoryError, Snapshot, Source};
use zk_tree::{FrozenDatabase, NodeRef, OPEN_UNSAFE_ID, SnapshotPart, StatPersisted, open_unsafe};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Receives the selected items.
pub(crate) trait Sink {
    fn send(&self, item: &Item);

    /// Reports the progress of the step `label`, from 0 to 1. Fails if the receiver has disconnected.
    fn report(&self, label: &str, part_done: f64) -> io::Result<()>;
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum SubtreeError {
    #[error(transparent)]
    History(#[from] HistoryError),
    #[error(transparent)]
    Io(#[from] io::Error),
}

pub(crate) type Outcome<T = ()> = Result<T, SubtreeError>;

pub(crate) struct SubtreeReader<'a> {
    pub(crate) selection: Selection,
    /// If set, the only nodes below the selection's path that are sent.
    pub(crate) only: Option<HashSet<String>>,
    pub(crate) sink: &'a dyn Sink,
}

impl SubtreeReader<'_> {
    /// Whether the selection includes `path`: as its own path, below it if `recursive`, or
    /// above it if `context`. `/zookeeper` is never selected: it has the secret of the
    /// sessions' passwords.
    pub(crate) fn selects(&self, path: &str) -> bool {
        let Selection { path: root, recursive, children, context, .. } = &self.selection;
        let is_below =
            *recursive && is_same_or_below(path, root) && (!children || parent(path) == root);
        let is_wanted = path == root
            || (is_below && self.only.as_ref().is_none_or(|only| only.contains(path)))
            || (*context && is_same_or_below(root, path));
        is_wanted && !is_same_or_below(path, "/zookeeper")
    }

    /// Sends the selected nodes of the snapshot `base`, and then an item that says how far the snapshot
    /// is fuzzy.
    pub(crate) fn send_snapshot(
        &self,
        source: &dyn Source,
        base: &Snapshot,
        extended_types: bool,
    ) -> Outcome {
        let input = ReportingReader {
            input: source.open_snapshot(base)?,
            sink: self.sink,
            done: 0,
            total: base.bytes,
        };
        let mut lists = HashMap::from([(OPEN_UNSAFE_ID, open_unsafe())]);
        let checked = scan_parts(input, base.zxid, &mut |part| match part {
            SnapshotPart::Acl(id, entry) => lists.entry(id).or_default().push(entry),
            SnapshotPart::Node { path, data, acl, stat } => {
                let path = text(if path.is_empty() { b"/" } else { path });
                if self.selects(&path) {
                    let acl = lists.get(&acl).map(Vec::as_slice).unwrap_or_default();
                    let kind = EphemeralKind::of(stat.ephemeral_owner, extended_types);
                    self.sink.send(&Item::Node(path.into(), node_item(data, acl, kind, stat)));
                }
            }
        });
        let checked = checked.map_err(|problem| HistoryError::damaged(&base.name, problem))?;
        self.sink.send(&Item::Fuzzy(checked.fuzzy_until));
        Ok(())
    }

    /// Sends the selected changes between `after` and `until`. `patience` is as for [`Self::read_log`].
    pub(crate) fn send_log(
        &self,
        source: &dyn Source,
        after: Zxid,
        until: Moment,
        patience: Duration,
    ) -> Outcome {
        let (mut last, mut items) = (None, Vec::new());
        let next = self.read_log(source, after, until, patience, &mut |position, entry| {
            self.select_parts(entry.header, entry.txn, &mut items);
            if !items.is_empty() {
                items.drain(..).for_each(|item| self.sink.send(&item));
                self.sink.send(&Item::Reached(position));
            }
            last = Some(position);
        });
        // Also after an error, so that another source can continue from there.
        if let Some(last) = last {
            self.sink.send(&Item::Reached(last));
        }
        if let Some(next) = next? {
            self.sink.send(&Item::Next(next));
        }
        Ok(())
    }

    /// Visits all transactions between `after` and `until`, and returns the position of the next one. If
    /// the log ends too early, retries for up to `patience`, because the missing ones may still be written.
    pub(crate) fn read_log(
        &self,
        source: &dyn Source,
        mut after: Zxid,
        until: Moment,
        patience: Duration,
        visit: &mut dyn FnMut(Position, TxnEntry<'_>),
    ) -> Outcome<Option<Position>> {
        let mut stalled = None;
        loop {
            let read = self.read_transactions(source, &mut after, until, visit);
            let patience = match &read {
                Ok(_) => return read,
                Err(SubtreeError::History(HistoryError::Gap { .. })) => patience,
                // A record that is being written can look damaged.
                Err(SubtreeError::History(error)) if error.is_loss() => patience.min(POLL_INTERVAL),
                Err(_) => Duration::ZERO,
            };
            // A real gap ends with a snapshot.
            if stalled.get_or_insert_with(Instant::now).elapsed() >= patience
                || source.snapshots()?.iter().any(|snapshot| snapshot.zxid > after)
            {
                return read;
            }
            self.sink.report("waiting for the log", 0.0)?;
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// One attempt of [`Self::read_log`]. Advances `after`, so that the next attempt can continue there.
    fn read_transactions(
        &self,
        source: &dyn Source,
        after: &mut Zxid,
        until: Moment,
        visit: &mut dyn FnMut(Position, TxnEntry<'_>),
    ) -> Outcome<Option<Position>> {
        let mut start_ms = None;
        let end_ms = now().0 as f64;
        for transaction in source.transactions(*after)? {
            let transaction = transaction?;
            let (position, time_ms) = (transaction.position(), transaction.time.0 as f64);
            if !until.includes(position) {
                return Ok(Some(position));
            }
            let start_ms = *start_ms.get_or_insert(time_ms);
            self.sink.report("reading transactions", (time_ms - start_ms) / (end_ms - start_ms))?;
            visit(position, transaction.decode()?);
            *after = position.zxid;
        }
        Ok(None)
    }

    /// Appends the items for those parts of a transaction that concern the selected nodes.
    fn select_parts(&self, mut header: TxnHeader, txn: Txn, items: &mut Vec<Item>) {
        match txn {
            Txn::Multi { txns } if txns.iter().all(|(op, _)| *op != OpCode::ERROR) => {
                for (op, txn) in txns {
                    self.select_parts(TxnHeader { op, ..header }, txn, items);
                }
            }
            Txn::CloseSession { paths_to_delete } => {
                for path in paths_to_delete.into_iter().flatten() {
                    self.select_parts(header, Txn::Delete { path: path.into() }, items);
                }
                items.extend(self.selection.context.then_some(Item::Closed(header.client_id)));
            }
            Txn::Check { .. } => {}
            mut txn if txn.path().is_some_and(|path| self.selects(path)) => {
                match &mut txn {
                    Txn::Delete { .. } => header.op = OpCode::DELETE,
                    Txn::Create { data, .. } | Txn::SetData { data, .. }
                        if self.selection.brief =>
                    {
                        *data = None
                    }
                    _ => {}
                }
                items.push(Item::Change(TxnEntry { header, txn: txn.into_owned(), digest: None }));
            }
            txn => {
                if self.selection.context
                    && let Some((path, cversion)) = txn.created()
                    && self.selects(parent(path))
                {
                    items.push(Item::Counter(parent(path).to_owned(), cversion));
                }
            }
        }
    }

    /// Sends the selected nodes of `tree`, each before its children.
    pub(crate) fn send_tree(&self, tree: &FrozenDatabase) -> io::Result<()> {
        let send = |node: &NodeRef<'_>| {
            let path = node.path();
            if self.selects(&path) {
                let node = node_item(node.data(), node.acl(), node.kind(), &node.stat_persisted());
                self.sink.send(&Item::Node(path, node));
            }
        };
        let mut top = tree.root();
        for name in self.selection.path.split_terminator('/').skip(1) {
            send(&top);
            match top.children().find(|child| child.name() == name) {
                Some(child) => top = child,
                None => return Ok(()),
            }
        }
        let total = if self.selection.recursive { top.subtree().count() } else { 1 };
        top.subtree().take(total).enumerate().try_for_each(|(done, node)| {
            send(&node);
            self.sink.report("reading the current nodes", done as f64 / total as f64)
        })
    }
}

/// Reports to `sink` how much of a snapshot of `total` bytes has been read.
struct ReportingReader<'a, R> {
    input: R,
    sink: &'a dyn Sink,
    done: usize,
    total: u64,
}

impl<R: Read> Read for ReportingReader<'_, R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        self.sink.report("reading a snapshot", self.done as f64 / self.total as f64)?;
        self.input.read(out).inspect(|bytes| self.done += bytes)
    }
}

fn node_item(data: Option<&[u8]>, acl: &[Acl], kind: EphemeralKind, stat: &StatPersisted) -> Node {
    Node {
        data: data.map(Bytes::copy_from_slice),
        acl: acl.to_vec(),
        kind,
        counter: stat.cversion,
        czxid: stat.czxid,
        version: stat.version,
        aversion: stat.aversion,
    }
}
