//! Selects one subtree from snapshots, transactions and the current tree, without building a tree.

use super::history_items::{Item, Node};
use std::collections::HashMap;
use std::io::{self, Read};
use std::time::{Duration, Instant};
use zk_os::now;
use zk_protocol::client::OpCode;
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::ids::Zxid;
use zk_protocol::jute::text;
use zk_protocol::moment::{Moment, Position};
use zk_protocol::paths::{is_same_or_below, parent};
use zk_protocol::txn::{Txn, TxnEntry, TxnHeader};
use zk_storage::snapshot::scan_parts;
use zk_storage::timeline::{HistoryError, Snapshot, Source, Transaction};
use zk_tree::{FrozenDatabase, NodeRef, OPEN_UNSAFE_ID, SnapshotPart, open_unsafe};

/// A member applies what a quorum has stored, so its own log can be behind its tree for this long.
const LOG_DELAY_MAX: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Receives the selected items.
pub(crate) trait Sink {
    fn send(&self, item: &Item);

    /// Fails if the receiver has disconnected.
    fn report(&self, label: &str, part_done: f64) -> io::Result<()>;
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum SubtreeError {
    #[error(transparent)]
    History(#[from] HistoryError),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("the history begins only at {0}")]
    TooEarly(Position),
    #[error("the history ends with transaction {0}")]
    TooLate(Zxid),
    #[error("there is no snapshot")]
    NoSnapshot,
    #[error("the snapshot has parts of transactions up to {0}; choose a later moment")]
    Fuzzy(Zxid),
}

type Outcome<T = ()> = Result<T, SubtreeError>;

pub(crate) struct SubtreeReader<'a> {
    pub(crate) disk: &'a dyn Source,
    /// Is read first. The disk has the transactions that are not archived yet.
    pub(crate) archive: Option<&'a dyn Source>,
    /// The last committed transaction.
    pub(crate) end: Zxid,
    pub(crate) extended_types: bool,
    pub(crate) root: &'a str,
    pub(crate) is_recursive: bool,
    /// A restore also needs the root's ancestors, and the sequence counters up to `end`.
    pub(crate) is_restore: bool,
    pub(crate) until: Moment,
    pub(crate) sink: &'a dyn Sink,
}

impl SubtreeReader<'_> {
    /// Starts with the newest usable snapshot up to `since`, or without it with the oldest.
    pub(crate) fn send_past(&self, since: Option<Moment>) -> Outcome {
        if matches!(self.until, Moment::Zxid(zxid) if zxid > self.end && zxid.counter() > 0) {
            return Err(SubtreeError::TooLate(self.end));
        }
        let source = self.archive.unwrap_or(self.disk);
        let mut bases = source.snapshots()?;
        let oldest = bases.first().ok_or(SubtreeError::NoSnapshot)?;
        let mut failure = SubtreeError::TooEarly(oldest.position());
        bases.retain(|base| self.until.includes(base.position()));
        if let Some(since) = since {
            bases.retain(|base| since.includes(base.position()));
            bases.reverse();
            // A file's time is not from the leader's clock, so a snapshot may be later than it seems.
            // Prefer one whose next transaction shows that it is not.
            let is_proven = |base: &Snapshot| {
                let next = source.transactions(base.zxid).ok().and_then(|mut all| all.next()?.ok());
                next.is_some_and(|next| since.includes(next.position()))
            };
            if matches!(since, Moment::Time(_)) && self.archive.is_none() {
                let unproven = bases.iter().position(is_proven).unwrap_or(0);
                bases.rotate_left(unproven);
            }
        }
        let mut gap_after = None;
        for base in bases {
            if Some(base.zxid) <= gap_after {
                continue;
            }
            let mut last = base.position();
            let sent = self.send_snapshot(source, &base).and_then(|fuzzy_until| {
                let sent = self.send_changes(&mut last, fuzzy_until);
                if let Err(SubtreeError::History(_)) = sent {
                    gap_after = Some(last.zxid);
                }
                sent
            });
            match sent {
                Ok(()) => return Ok(()),
                Err(error) => failure = error,
            }
            self.sink.report("trying another snapshot", 0.0)?;
        }
        Err(failure)
    }

    /// `/zookeeper` is never selected: it has the secret of the sessions' passwords.
    fn selects(&self, path: &str) -> bool {
        let is_wanted = path == self.root
            || (self.is_recursive && is_same_or_below(path, self.root))
            || (self.is_restore && is_same_or_below(self.root, path));
        is_wanted && !is_same_or_below(path, "/zookeeper")
    }

    /// Returns the last transaction of which the snapshot may have parts.
    fn send_snapshot(&self, source: &dyn Source, base: &Snapshot) -> Outcome<Zxid> {
        self.sink.send(&Item::Snapshot(base.position()));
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
                    let kind = EphemeralKind::of(stat.ephemeral_owner, self.extended_types);
                    self.sink.send(&Item::Node(path.into(), Node::new(data, acl, kind, stat)));
                }
            }
        });
        let checked = checked.map_err(|problem| HistoryError::damaged(&base.name, problem))?;
        Ok(checked.fuzzy_until)
    }

    fn send_changes(&self, last: &mut Position, fuzzy_until: Zxid) -> Outcome {
        let (mut reached, mut next) = (*last, None);
        let (start_ms, end_ms) = (last.time.0 as f64, now().0 as f64);
        let read = self.read_logs(last, |transaction| {
            let part_done = (transaction.time.0 as f64 - start_ms) / (end_ms - start_ms);
            self.sink.report("reading transactions", part_done)?;
            if next.is_none() && self.until.includes(transaction.position()) {
                reached = transaction.position();
            } else {
                next.get_or_insert(transaction.zxid);
            }
            let TxnEntry { header, txn, .. } = transaction.decode()?;
            self.send_parts(header, txn, next.is_none());
            Ok(next.is_none() || (self.is_restore && reached.zxid >= fuzzy_until))
        });
        match read {
            Err(SubtreeError::History(error))
                if next.is_some() || self.until == Moment::Zxid(reached.zxid) =>
            {
                self.sink.send(&Item::Incomplete(error.to_string()));
            }
            read => read?,
        }
        if reached.zxid < fuzzy_until {
            return Err(SubtreeError::Fuzzy(fuzzy_until));
        }
        self.sink.send(&Item::Reached(reached, next.unwrap_or_default()));
        Ok(())
    }

    /// Visits the transactions after `last`, and advances it, until `visit` returns false.
    fn read_logs(
        &self,
        last: &mut Position,
        mut visit: impl FnMut(&Transaction) -> Outcome<bool>,
    ) -> Outcome {
        let mut read = |source: &dyn Source, last: &mut Position| -> Outcome<bool> {
            for transaction in source.transactions(last.zxid)? {
                let transaction = transaction?;
                if !visit(&transaction)? {
                    return Ok(false);
                }
                *last = transaction.position();
            }
            Ok(true)
        };
        let deadline = Instant::now() + LOG_DELAY_MAX;
        if let Some(archive) = self.archive
            && !read(archive, last)?
        {
            return Ok(());
        }
        loop {
            match read(self.disk, last) {
                // A real gap ends with a snapshot.
                Err(SubtreeError::History(error))
                    if error.is_loss()
                        && Instant::now() < deadline
                        && self.disk.snapshots()?.iter().all(|it| it.zxid <= last.zxid) => {}
                result => return result.map(drop),
            }
            self.sink.report("waiting for the log", 0.0)?;
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Of a transaction that is not included, sends only the counters.
    fn send_parts(&self, header: TxnHeader, txn: Txn, is_included: bool) {
        match txn {
            Txn::Multi { txns } if txns.iter().all(|(op, _)| *op != OpCode::ERROR) => {
                for (op, txn) in txns {
                    self.send_parts(TxnHeader { op, ..header }, txn, is_included);
                }
            }
            Txn::CloseSession { paths_to_delete } => {
                for path in paths_to_delete.into_iter().flatten() {
                    self.send_parts(header, Txn::Delete { path: path.into() }, is_included);
                }
            }
            Txn::Check { .. } => {}
            txn if is_included && txn.path().is_some_and(|path| self.selects(path)) => {
                let op = match txn {
                    Txn::Delete { .. } => OpCode::DELETE,
                    _ => header.op,
                };
                let (header, digest) = (TxnHeader { op, ..header }, None);
                self.sink.send(&Item::Change(TxnEntry { header, txn: txn.into_owned(), digest }));
            }
            txn => {
                if self.is_restore
                    && let Some((path, cversion)) = txn.created()
                    && self.selects(parent(path))
                {
                    self.sink.send(&Item::Counter(parent(path).to_owned(), cversion));
                }
            }
        }
    }

    /// Sends the subtree and its ancestors.
    pub(crate) fn send_tree(&self, tree: &FrozenDatabase) -> io::Result<()> {
        let send = |node: &NodeRef<'_>| {
            let path = node.path();
            if self.selects(&path) {
                let node = Node::new(node.data(), node.acl(), node.kind(), &node.stat_persisted());
                self.sink.send(&Item::Node(path, node));
            }
        };
        let mut top = tree.root();
        for name in self.root.split_terminator('/').skip(1) {
            send(&top);
            match top.children().find(|child| child.name() == name) {
                Some(child) => top = child,
                None => return Ok(()),
            }
        }
        let total = top.subtree().count() as f64;
        top.subtree().enumerate().try_for_each(|(done, node)| {
            send(&node);
            self.sink.report("reading the current nodes", done as f64 / total)
        })
    }
}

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
