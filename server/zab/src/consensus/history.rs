//! A member's log: where it ends, and what of it is committed and durable.

use super::batch::{Batch, Entry};
use super::settings::DurableState;
use std::collections::VecDeque;
use zk_protocol::ids::Zxid;

/// The least [`History::backlog_bytes_max`].
const BACKLOG_BYTES_MIN: usize = 16 << 20;

/// Estimated memory of a transaction that waits for our disk, besides its payload.
const ENTRY_OVERHEAD_BYTES: usize = 192;

/// Memory of a batch besides its payloads. It matters if most batches have one transaction.
const BATCH_OVERHEAD_BYTES: usize = 128;

/// The queue of recent transactions never shrinks below this capacity.
const RECENT_CAPACITY_MIN: usize = 512;

/// The log's positions and newest transactions.
#[derive(Debug)]
pub struct History {
    /// Committed and delivered, oldest first: everything after `recent_from`. Limited by
    /// `recent_max` and `recent_bytes_max`, but transactions that are not durable always stay. All
    /// others can be read from the disk.
    recent: VecDeque<Batch>,
    recent_from: Zxid,
    recent_count: usize,
    recent_bytes: usize,
    recent_max: usize,
    recent_bytes_max: usize,
    /// Logged after `committed`, oldest first.
    pending: VecDeque<Batch>,
    pending_bytes: usize,
    /// The end of the log; `None` for a disk never initialised.
    last_logged: Option<Zxid>,
    /// Everything up to here has been delivered.
    committed: Zxid,
    /// Everything up to here is durable.
    persisted: Zxid,
    /// The log on disk is known to be complete after this position. It can't be read from, or
    /// truncated to, an earlier one.
    log_from: Zxid,
}

impl History {
    pub(super) fn new(durable: DurableState, recent_max: usize, recent_bytes_max: usize) -> Self {
        let end = durable.last_logged.unwrap_or(Zxid::ZERO);
        let mut history = History {
            log_from: durable.log_from,
            recent_from: durable.recent.first().map_or(end, |entry| entry.zxid),
            recent_bytes: durable.recent.iter().map(|entry| entry.payload.len()).sum(),
            recent_count: durable.recent.len(),
            recent: durable.recent.into_iter().map(Batch::from).collect(),
            recent_max,
            recent_bytes_max,
            pending: VecDeque::new(),
            pending_bytes: 0,
            last_logged: durable.last_logged,
            committed: end,
            persisted: end,
        };
        history.trim_recent();
        history
    }

    /// The end of the log; `None` for a disk never initialised, -1 on the wire.
    #[must_use]
    pub fn last_logged(&self) -> Option<Zxid> {
        self.last_logged
    }

    /// The end of the log, 0 if it is empty.
    #[must_use]
    pub fn end(&self) -> Zxid {
        self.last_logged.unwrap_or(Zxid::ZERO)
    }

    /// The last transaction delivered to the tree.
    #[must_use]
    pub fn committed(&self) -> Zxid {
        self.committed
    }

    /// The last durable transaction.
    #[must_use]
    pub fn durable(&self) -> Zxid {
        self.persisted
    }

    /// Whether all of the log is durable.
    #[must_use]
    pub(crate) fn is_durable(&self) -> bool {
        self.persisted >= self.end()
    }

    /// Bytes of the committed transactions in memory.
    #[must_use]
    pub fn recent_bytes(&self) -> usize {
        self.recent_bytes
    }

    fn recent_memory_bytes(&self) -> usize {
        self.recent_bytes + self.recent.len() * BATCH_OVERHEAD_BYTES
    }

    /// How many bytes of committed transactions may wait in memory: for our disk, or to be applied.
    #[must_use]
    pub fn backlog_bytes_max(&self) -> usize {
        self.recent_bytes_max.max(BACKLOG_BYTES_MIN)
    }

    /// Whether too many committed transactions in memory wait for our disk.
    pub(super) fn disk_lags(&self) -> bool {
        // A durable transaction is kept only while `recent` is within its limits.
        let is_durable = |batch: &Batch| batch.first() <= self.persisted;
        if self.recent.front().is_some_and(is_durable) {
            return false;
        }
        let bytes = self.recent_memory_bytes() + self.recent_count * ENTRY_OVERHEAD_BYTES;
        let bytes_max = self.backlog_bytes_max();
        let payloads = self.recent.iter().flat_map(Batch::payloads);
        let lengths = payloads.map(|(_, payload)| payload.len());
        // A single transaction may be larger than the limit, even with a fast disk.
        bytes > bytes_max && bytes - lengths.max().unwrap_or(0) > bytes_max
    }

    /// Logged and not committed yet, oldest first.
    #[must_use]
    pub fn pending(&self) -> &VecDeque<Batch> {
        &self.pending
    }

    /// Bytes of [`History::pending`].
    pub fn pending_bytes(&self) -> usize {
        self.pending_bytes
    }

    /// Whether the transaction at `zxid` is logged and not committed yet.
    pub(super) fn is_pending(&self, zxid: Zxid) -> bool {
        let at = self.pending.partition_point(|batch| batch.last() < zxid);
        self.pending.get(at).is_some_and(|batch| batch.first() <= zxid)
    }

    pub(super) fn append(&mut self, batch: Batch) {
        self.last_logged = Some(batch.last());
        self.pending_bytes += batch.payload_bytes();
        self.pending.push_back(batch);
    }

    /// Records that the log is durable up to `zxid`, and frees the memory that only waited for
    /// that.
    pub(super) fn persisted(&mut self, zxid: Zxid) {
        // `zxid` may belong to entries that have been truncated since.
        self.persisted = self.persisted.max(zxid.min(self.end()));
        self.trim_recent();
        let used = self.recent.len().max(RECENT_CAPACITY_MIN);
        if used < self.recent.capacity() / 8 {
            self.recent.shrink_to(used * 2);
        }
    }

    /// Committed transactions after `position`, oldest first; `None` if some are only on disk.
    pub(super) fn committed_after(&self, position: Zxid) -> Option<impl Iterator<Item = Entry>> {
        let split = self.recent.partition_point(|batch| batch.last() <= position);
        let entries = self.recent.range(split..).flat_map(Batch::entries);
        (position >= self.recent_from)
            .then(|| entries.skip_while(move |entry| entry.zxid <= position))
    }

    /// The last committed position up to `end`; `None` if it is only on disk.
    pub(super) fn last_committed_up_to(&self, end: Zxid) -> Option<Zxid> {
        let split = self.recent.partition_point(|batch| batch.first() <= end);
        let last = split.checked_sub(1).and_then(|last| self.recent.get(last));
        (end >= self.recent_from)
            .then(|| last.map_or(self.recent_from, |batch| batch.last().min(end)))
    }

    pub(super) fn log_from(&self) -> Zxid {
        self.log_from
    }

    /// Commits and returns the transactions of the oldest pending batch, up to `end`.
    pub(super) fn commit_next(&mut self, end: Zxid) -> Option<Batch> {
        let batch = Batch::pop_up_to(&mut self.pending, end)?;
        self.committed = batch.last();
        self.recent_count += batch.count();
        let bytes = batch.payload_bytes();
        self.pending_bytes -= bytes;
        self.recent_bytes += bytes;
        self.recent.push_back(batch.clone());
        self.trim_recent();
        Some(batch)
    }

    /// Removes everything after `to`. Returns whether delivered transactions were removed.
    pub(super) fn truncate(&mut self, to: Zxid) -> bool {
        for batches in [&mut self.pending, &mut self.recent] {
            while let Some(batch) = batches.pop_back_if(|batch| batch.last() > to) {
                batches.extend(batch.split_after(to).0);
            }
        }
        self.recent_count = self.recent.iter().map(Batch::count).sum();
        self.recent_bytes = self.recent.iter().map(Batch::payload_bytes).sum();
        self.pending_bytes = self.pending.iter().map(Batch::payload_bytes).sum();
        let undelivers = self.committed > to;
        self.last_logged = Some(to.min(self.end()));
        self.committed = self.committed.min(to);
        self.recent_from = self.recent_from.min(to);
        // `Output::Truncate` makes the rest durable; earlier appends are not reported any more.
        self.persisted = self.end();
        undelivers
    }

    /// Forgets the whole history, as on a disk that was never initialised.
    pub(super) fn mark_uninitialized(&mut self) {
        self.reset(Zxid::ZERO);
        self.last_logged = None;
    }

    /// Restarts the history at a snapshot.
    pub(super) fn reset(&mut self, zxid: Zxid) {
        self.recent.clear();
        self.recent_count = 0;
        self.recent_bytes = 0;
        self.pending.clear();
        self.pending_bytes = 0;
        self.last_logged = Some(zxid);
        self.committed = zxid;
        self.persisted = zxid;
        self.recent_from = zxid;
        self.log_from = zxid;
    }

    pub(super) fn set_recent_bytes_max(&mut self, bytes: usize) {
        self.recent_bytes_max = bytes;
    }

    /// Drops the oldest committed transactions from memory until `recent` is within its limits.
    /// Stops at the first one that is not durable, since it can't be read from the disk yet.
    fn trim_recent(&mut self) {
        while (self.recent_count > self.recent_max
            || self.recent_memory_bytes() > self.recent_bytes_max)
            && let Some(oldest) = self.recent.front().map(Batch::first)
        {
            let excess = self.recent_count.saturating_sub(self.recent_max).max(1);
            let end = oldest.plus(excess - 1).min(self.persisted);
            let Some(removed) = Batch::pop_up_to(&mut self.recent, end) else {
                return;
            };
            self.recent_from = removed.last();
            self.recent_count -= removed.count();
            self.recent_bytes -= removed.payload_bytes();
        }
    }

    pub(super) fn assert_invariants(&self) {
        let (committed, persisted, end) = (self.committed, self.persisted, self.end());
        assert!(
            committed <= end && persisted <= end,
            "committed {committed} or persisted {persisted} is past the log's end {end}"
        );
        match self.pending.front().map(Batch::first) {
            Some(first) => {
                assert!(first > committed, "pending {first} is committed already ({committed})")
            }
            None => assert_eq!(self.pending_bytes, 0, "bytes without a pending transaction"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use zk_protocol::ids::Epoch;

    #[test]
    fn durable_transactions_leave_memory_above_the_byte_limit() {
        let durable = DurableState {
            accepted_epoch: Epoch(1),
            current_epoch: Epoch(1),
            last_logged: Some(Zxid::ZERO),
            recent: Vec::new(),
            log_from: Zxid::ZERO,
        };
        let mut history = History::new(durable, 500, 2_500);
        for first in [1, 6].map(Zxid) {
            let ranges = (0..5).map(|at| at * 1_000..(at + 1) * 1_000).collect();
            history.append(Batch::new(first, vec![0; 5_000].into(), ranges).unwrap());
            history.commit_next(history.end());
        }
        assert_eq!(history.recent_bytes(), 10_000, "none of them is durable");
        history.persisted(Zxid(10));
        assert_eq!((history.recent_count, history.recent_bytes()), (2, 2_000));
        assert!(history.committed_after(Zxid(7)).is_none());
        assert_eq!(history.committed_after(Zxid(8)).map(Iterator::count), Some(2));
        assert_eq!(history.last_committed_up_to(Zxid(9)), Some(Zxid(9)));
        history.truncate(Zxid(9));
        assert_eq!(history.recent_bytes(), 1_000);
    }

    /// 6 MB of committed transactions, none of them durable.
    fn small_transactions(recent_max: usize) -> History {
        let durable = DurableState {
            accepted_epoch: Epoch(1),
            current_epoch: Epoch(1),
            last_logged: Some(Zxid::ZERO),
            recent: Vec::new(),
            log_from: Zxid::ZERO,
        };
        let mut history = History::new(durable, recent_max, BACKLOG_BYTES_MIN);
        for zxid in (1..=100_000).map(Zxid) {
            let payload = Bytes::from_static(&[0; 60]);
            history.append(Entry { zxid, payload }.into());
            history.commit_next(zxid);
        }
        history
    }

    #[test]
    fn small_transactions_count_with_their_overhead() {
        let mut history = small_transactions(usize::MAX);
        assert!(history.disk_lags());
        history.persisted(Zxid(99_000));
        assert!(!history.disk_lags());
        let kept = BACKLOG_BYTES_MIN / (60 + BATCH_OVERHEAD_BYTES);
        assert_eq!(history.recent_bytes(), kept * 60);
    }

    #[test]
    fn the_queue_of_recent_transactions_shrinks_once_they_are_durable() {
        let mut history = small_transactions(500);
        history.persisted(history.end());
        assert_eq!(history.recent.len(), 500);
        assert!(history.recent.capacity() < 4_000);
    }
}
