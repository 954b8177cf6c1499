//! Reads the past of an ensemble: snapshots and the committed transactions after them, from a data
//! directory or an archive. All functions block.

mod data_dir;
mod lone_snapshot;
mod raise;
mod restore;
mod unfinished;

pub(crate) use data_dir::CLOCK_MARGIN_MS;
pub use data_dir::DataDir;
pub use lone_snapshot::LoneSnapshot;
pub use restore::{
    PreparedRestore, Rehearsal, RestoreError, RestoreSettings, Restored, prepare_restore, rehearse,
    restore,
};
pub(crate) use unfinished::check_no_unfinished_restore;
pub use unfinished::{begin_restore, discard_unfinished_restore};

use crate::StorageError;
use bytes::Bytes;
use std::fmt::Display;
use std::io::Read;
use zk_protocol::ids::{WallMs, Zxid};
use zk_protocol::jute::{Reader, Record};
use zk_protocol::moment::{Moment, Position, Range};
use zk_protocol::txn::{TxnEntry, TxnHeader};

/// A place that has snapshots and transactions.
pub trait Source {
    /// The snapshots, oldest first. Their content is unchecked.
    fn snapshots(&self) -> Result<Vec<Snapshot>, HistoryError>;

    /// The bytes of a snapshot's file, which may be compressed.
    fn open_snapshot(&self, snapshot: &Snapshot) -> Result<Box<dyn Read + '_>, HistoryError>;

    /// The committed transactions after a snapshot or transaction. They end with
    /// [`HistoryError::Gap`] if the source has anything later that they do not lead to.
    fn transactions(&self, after: Zxid) -> Result<Transactions<'_>, HistoryError>;

    /// What can be restored, oldest first. May read all transactions.
    fn ranges(&self) -> Result<Vec<Range>, HistoryError>;

    /// What is known to be lost after the last range.
    fn lost_end(&self) -> Option<Range> {
        None
    }

    /// Up to this time, the ensemble is known to have had no transaction after the source's last.
    fn complete_until(&self) -> Option<WallMs>;

    /// Whether the source has followed its ensemble, so that it knows about all versions and sequence
    /// numbers which clients have seen.
    fn reaches_end(&self) -> bool {
        true
    }
}

/// Transactions in order. Do not continue after an error.
pub type Transactions<'a> = Box<dyn Iterator<Item = Result<Transaction, HistoryError>> + 'a>;

/// A snapshot of a [`Source`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// Every transaction up to here is included. Java's snapshots can have parts of later ones.
    pub zxid: Zxid,
    /// The time of that transaction, or a later time.
    pub time: WallMs,
    /// The size of the file.
    pub bytes: u64,
    /// The file's path or key.
    pub name: String,
}

impl Snapshot {
    /// Its zxid and time.
    #[must_use]
    pub fn position(&self) -> Position {
        let Snapshot { zxid, time, .. } = *self;
        Position { zxid, time }
    }
}

/// An encoded transaction.
#[derive(Clone, Debug)]
pub struct Transaction {
    /// Its zxid.
    pub zxid: Zxid,
    /// When the leader prepared it.
    pub time: WallMs,
    /// The payload of its log record.
    pub payload: Bytes,
}

impl Transaction {
    /// Decodes only the header.
    pub fn new(payload: Bytes) -> Result<Self, HistoryError> {
        let TxnHeader { zxid, time, .. } = TxnHeader::read(&mut Reader::new(&payload))
            .map_err(|error| HistoryError::damaged("a transaction", error))?;
        Ok(Transaction { zxid, time, payload })
    }

    /// Decodes all of it.
    pub fn decode(&self) -> Result<TxnEntry<'_>, HistoryError> {
        TxnEntry::read_borrowed(&mut Reader::new(&self.payload))
            .map_err(|error| HistoryError::damaged(format!("transaction {}", self.zxid), error))
    }

    /// Its zxid and time.
    #[must_use]
    pub fn position(&self) -> Position {
        let Transaction { zxid, time, .. } = *self;
        Position { zxid, time }
    }
}

/// Why the past can't be read.
#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    /// Transactions are missing.
    #[error("the history has a gap after transaction {after}")]
    Gap {
        /// The last transaction before the gap.
        after: Zxid,
    },
    /// The moment is before the start, in a gap, or after the end.
    #[error("{}", moment.explain_absence(ranges))]
    NotCovered {
        /// The requested moment.
        moment: Moment,
        /// What can be restored.
        ranges: Vec<Range>,
    },
    /// A snapshot or transaction is invalid.
    #[error("{name} is damaged: {problem}")]
    Damaged {
        /// What is damaged.
        name: String,
        /// What is wrong.
        problem: String,
    },
    /// A local file can't be used.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// An archive can't be read now.
    #[error(transparent)]
    Unavailable(Box<dyn std::error::Error + Send + Sync>),
}

impl HistoryError {
    /// [`HistoryError::Damaged`].
    pub fn damaged(name: impl Into<String>, problem: impl Display) -> Self {
        HistoryError::Damaged { name: name.into(), problem: problem.to_string() }
    }

    /// Whether a part of the history is missing or damaged. Other parts may still be readable.
    #[must_use]
    pub fn is_loss(&self) -> bool {
        match self {
            HistoryError::Gap { .. } | HistoryError::Damaged { .. } => true,
            HistoryError::Storage(error) => error.is_damage(),
            HistoryError::NotCovered { .. } | HistoryError::Unavailable(_) => false,
        }
    }
}

fn not_covered(source: &dyn Source, moment: Moment) -> HistoryError {
    match source.ranges() {
        Ok(ranges) => HistoryError::NotCovered { moment, ranges },
        Err(error) => error,
    }
}

/// The snapshots up to a moment, newest first; at least one. Use the next one if a snapshot is
/// damaged, or has parts of transactions after the moment.
pub(crate) fn bases(source: &dyn Source, moment: Moment) -> Result<Vec<Snapshot>, HistoryError> {
    let mut snapshots = source.snapshots()?;
    snapshots.retain(|snapshot| moment.includes(snapshot.position()));
    snapshots.reverse();
    if snapshots.is_empty() {
        return Err(not_covered(source, moment));
    }
    Ok(snapshots)
}

/// The transactions that lead from a snapshot to a moment. They end with
/// [`HistoryError::NotCovered`] if the moment is in a gap or after the end.
pub(crate) fn transactions_until<'a>(
    source: &'a dyn Source,
    base: &Snapshot,
    moment: Moment,
) -> Result<Transactions<'a>, HistoryError> {
    let mut last = base.position();
    if moment == Moment::Zxid(last.zxid) {
        return Ok(Box::new(std::iter::empty()));
    }
    let mut transactions = source.transactions(last.zxid)?;
    Ok(until_error(move || {
        if moment == Moment::Zxid(last.zxid) {
            return Ok(None);
        }
        let is_reached = match (transactions.next().transpose(), moment) {
            (Ok(Some(next)), _) => {
                last = next.position();
                return Ok(moment.includes(last).then_some(next));
            }
            (Ok(None), Moment::Latest) => true,
            (Ok(None), Moment::Time(time)) => {
                time <= last.time || Some(time) <= source.complete_until()
            }
            (Err(HistoryError::Gap { .. }), Moment::Time(time)) => time <= last.time,
            (Ok(None) | Err(HistoryError::Gap { .. }), Moment::Zxid(_)) => false,
            (Err(error), _) => return Err(error),
        };
        if is_reached { Ok(None) } else { Err(not_covered(source, moment)) }
    }))
}

/// Calls `next` until it returns `None` or an error.
fn until_error<'a>(
    mut next: impl FnMut() -> Result<Option<Transaction>, HistoryError> + 'a,
) -> Transactions<'a> {
    let mut has_ended = false;
    Box::new(std::iter::from_fn(move || {
        let item = if has_ended { None } else { next().transpose() };
        has_ended = !matches!(item, Some(Ok(_)));
        item
    }))
}
