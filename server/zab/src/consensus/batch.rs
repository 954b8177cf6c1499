//! Batches of consecutive transactions that share one buffer.

use bytes::Bytes;
use std::collections::VecDeque;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use zk_protocol::ids::Zxid;

/// An opaque transaction and its position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Its position.
    pub zxid: Zxid,
    /// Header, transaction and digest, as in a proposal and in the log.
    pub payload: Bytes,
}

/// One or more transactions with consecutive zxids. Cloning and splitting take constant time, and
/// every part keeps the whole buffer in memory.
///
/// A batch has no meaning for the protocol: members may group the same transactions differently.
#[derive(Clone)]
pub struct Batch {
    shared: Arc<Payloads>,
    first: Zxid,
    /// This batch's part of [`Payloads::ranges`]; never empty.
    indexes: Range<usize>,
}

struct Payloads {
    buffer: Bytes,
    ranges: Vec<Range<usize>>,
}

impl Batch {
    /// The transactions from `first` on, whose payloads are these `ranges` of `buffer`. `None` if
    /// there is no range, or if one is not in the buffer.
    #[must_use]
    pub fn new(first: Zxid, buffer: Bytes, ranges: Vec<Range<usize>>) -> Option<Self> {
        let is_in_buffer = |range: &Range<usize>| buffer.get(range.clone()).is_some();
        (!ranges.is_empty() && ranges.iter().all(is_in_buffer)).then(|| Batch {
            first,
            indexes: 0..ranges.len(),
            shared: Arc::new(Payloads { buffer, ranges }),
        })
    }

    /// The position of the first transaction.
    #[must_use]
    pub fn first(&self) -> Zxid {
        self.first
    }

    /// The position of the last transaction.
    #[must_use]
    pub fn last(&self) -> Zxid {
        self.first.plus(self.count() - 1)
    }

    /// The number of transactions.
    #[must_use]
    pub fn count(&self) -> usize {
        self.indexes.len()
    }

    /// The total length of the payloads.
    #[must_use]
    pub fn payload_bytes(&self) -> usize {
        self.ranges().iter().map(|range| range.end - range.start).sum()
    }

    /// The positions and payloads, oldest first.
    #[inline]
    pub fn payloads(&self) -> impl DoubleEndedIterator<Item = (Zxid, &[u8])> {
        let (first, buffer) = (self.first, &*self.shared.buffer);
        let ranges = self.ranges().iter().enumerate();
        ranges.map(move |(at, range)| (first.plus(at), &buffer[range.clone()]))
    }

    /// The transactions one by one, oldest first. Slower than [`Batch::payloads`].
    pub fn entries(&self) -> impl DoubleEndedIterator<Item = Entry> {
        self.ranges().iter().enumerate().map(|(at, range)| Entry {
            zxid: self.first.plus(at),
            payload: self.shared.buffer.slice(range.clone()),
        })
    }

    /// The transactions up to `zxid`, and those after it.
    #[must_use]
    pub(crate) fn split_after(mut self, zxid: Zxid) -> (Option<Batch>, Option<Batch>) {
        if zxid < self.first {
            return (None, Some(self));
        }
        if zxid >= self.last() {
            return (Some(self), None);
        }
        let split = self.indexes.start + zxid.0.abs_diff(self.first.0) as usize + 1;
        let rest = Batch {
            shared: Arc::clone(&self.shared),
            first: zxid.next(),
            indexes: split..self.indexes.end,
        };
        self.indexes.end = split;
        (Some(self), Some(rest))
    }

    /// Removes the transactions of a queue's first batch up to `end`.
    pub fn pop_up_to(queue: &mut VecDeque<Batch>, end: Zxid) -> Option<Batch> {
        let (removed, rest) = queue.pop_front()?.split_after(end);
        if let Some(rest) = rest {
            queue.push_front(rest);
        }
        removed
    }

    fn ranges(&self) -> &[Range<usize>] {
        &self.shared.ranges[self.indexes.clone()]
    }
}

impl From<Entry> for Batch {
    fn from(Entry { zxid, payload }: Entry) -> Self {
        let whole = 0..payload.len();
        Batch {
            first: zxid,
            indexes: 0..1,
            shared: Arc::new(Payloads { buffer: payload, ranges: vec![whole] }),
        }
    }
}

impl PartialEq for Batch {
    fn eq(&self, other: &Self) -> bool {
        self.payloads().eq(other.payloads())
    }
}

impl Eq for Batch {}

/// Without the payloads, which contain the data of clients.
impl fmt::Debug for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (first, last, bytes) = (self.first, self.last(), self.payload_bytes());
        write!(f, "transactions {first} to {last} of {bytes} bytes")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_can_be_split_at_every_position_and_split_again() {
        let ranges = vec![0..1, 2..4, 4..4, 5..8];
        let batch = Batch::new(Zxid(7), Bytes::from_static(b"a bb ccc"), ranges).unwrap();
        let all = batch.entries().collect::<Vec<_>>();
        let payloads = all.iter().map(|entry| (entry.zxid.0, &entry.payload[..]));
        assert!(payloads.eq([(7, &b"a"[..]), (8, b"bb"), (9, b""), (10, b"ccc")]));
        assert_eq!(batch.payload_bytes(), 6);
        for low in (5..12).map(Zxid) {
            for high in (low.0..12).map(Zxid) {
                let rest = batch.clone().split_after(low).1;
                let middle = rest.and_then(|rest| rest.split_after(high).0);
                let expected = all.iter().filter(|entry| low < entry.zxid && entry.zxid <= high);
                assert!(middle.iter().flat_map(Batch::entries).eq(expected.cloned()));
            }
        }
    }

    #[test]
    fn a_batch_has_at_least_one_payload_and_none_outside_of_its_buffer() {
        let new = |ranges| Batch::new(Zxid(1), Bytes::from_static(b"abc"), ranges);
        assert_eq!(new(Vec::new()), None);
        assert_eq!(new(vec![0..1, 2..4]), None);
    }
}
