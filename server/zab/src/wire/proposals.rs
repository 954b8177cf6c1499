//! Encodes and decodes proposals a batch at a time. On the wire, each transaction is a PROPOSAL
//! packet of its own, as with Apache's members.

use super::USUAL_PACKET_BYTES;
use super::packet::PacketType;
use crate::consensus::Batch;
use bytes::Bytes;
use std::mem;
use std::ops::Range;
use zk_protocol::ids::Zxid;
use zk_protocol::jute::{Reader, Record, Writer};

/// A batch with this many bytes is full.
const BATCH_BYTES: usize = 32 << 10;

/// Collects the transactions of a leader's next batch.
#[derive(Debug, Default)]
pub struct BatchEncoder {
    first: Zxid,
    buffer: Writer,
    ranges: Vec<Range<usize>>,
}

impl BatchEncoder {
    /// The number of collected transactions.
    #[must_use]
    pub fn count(&self) -> usize {
        self.ranges.len()
    }

    /// Whether the batch should be taken before the next transaction is added.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.buffer.len() >= BATCH_BYTES
    }

    /// Adds the transaction at `zxid`, which must follow the last collected one.
    #[inline]
    pub fn push(&mut self, zxid: Zxid, transaction: &impl Record) {
        if self.ranges.is_empty() {
            self.first = zxid;
        }
        debug_assert_eq!(zxid, self.first.plus(self.count()));
        let start = self.buffer.len();
        self.buffer.reserve(transaction.size_hint());
        transaction.write(&mut self.buffer);
        self.ranges.push(start..self.buffer.len());
    }

    /// Takes the collected transactions. The batch has no spare capacity, because limits on memory
    /// count only lengths.
    pub fn take(&mut self) -> Option<Batch> {
        if self.ranges.is_empty() {
            return None;
        }
        let buffer = if self.buffer.len() > 2 * BATCH_BYTES {
            // A large transaction is not copied, and its memory is not kept.
            mem::take(&mut self.buffer).into_vec().into_boxed_slice().into()
        } else {
            Bytes::copy_from_slice(self.buffer.as_slice())
        };
        self.buffer.truncate(0);
        // A copy has no spare capacity, and the next batch need not grow.
        let ranges = self.ranges.clone();
        self.ranges.clear();
        Batch::new(self.first, buffer, ranges)
    }
}

/// Appends a PROPOSAL packet.
#[inline]
pub fn write_proposal(zxid: Zxid, payload: &[u8], out: &mut Writer) {
    out.int(PacketType::PROPOSAL.0);
    out.long(zxid.0);
    out.buffer(payload);
    // The list of identities is null.
    out.int(-1);
}

/// Reads the complete PROPOSAL packets at the start of `input`, as long as their zxids are
/// consecutive in one epoch. Stops before any other packet, and before an invalid one.
pub fn read_proposals(input: &mut Reader<'_>) -> Option<Batch> {
    const RESERVED_RANGES_MAX: usize = 128;
    let bytes = input.rest();
    let (mut first, mut end, mut ranges) = (Zxid::ZERO, 0, Vec::new());
    while let Some((zxid, payload, packet_end)) = parse_proposal(bytes, end) {
        if ranges.is_empty() {
            first = zxid;
            ranges.reserve((bytes.len() / USUAL_PACKET_BYTES).min(RESERVED_RANGES_MAX));
        } else if zxid != first.plus(ranges.len()) || zxid.epoch() != first.epoch() {
            break;
        }
        ranges.push(payload);
        end = packet_end;
    }
    // A leader that sends a COMMIT after each proposal causes many short batches.
    ranges.shrink_to(2 * ranges.len());
    Batch::new(first, input.take_bytes(end).ok()?, ranges)
}

/// The zxid, the payload and the end of the PROPOSAL packet at `start`.
#[inline]
fn parse_proposal(bytes: &[u8], start: usize) -> Option<(Zxid, Range<usize>, usize)> {
    let mut input = Reader::new(bytes.get(start..)?);
    if input.int().ok()? != PacketType::PROPOSAL.0 {
        return None;
    }
    let zxid = Zxid(input.long().ok()?);
    let length = input.buffer().ok()?.len();
    let payload_end = bytes.len() - input.rest().len();
    let has_identities = input.int().ok()? != -1;
    let end = bytes.len() - input.rest().len();
    (!has_identities).then_some((zxid, payload_end - length..payload_end, end))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::LeaderMessage;
    use crate::wire::FromLeader;
    use zk_protocol::client::Id;

    fn packets(zxids: &[i64]) -> Vec<u8> {
        let mut out = Writer::new();
        for zxid in zxids {
            write_proposal(Zxid(*zxid), &zxid.to_be_bytes(), &mut out);
        }
        out.into_vec()
    }

    /// The number of transactions in each batch, and the number of bytes that are left.
    fn read_all(bytes: &[u8]) -> (Vec<usize>, usize) {
        let mut input = Reader::new(bytes);
        let batches = std::iter::from_fn(|| read_proposals(&mut input));
        let counts = batches.map(|batch| batch.count()).collect();
        (counts, input.rest().len())
    }

    #[test]
    fn a_batch_has_the_bytes_of_its_single_packets() {
        let bytes = packets(&[7, 8, 9]);
        let batch = read_proposals(&mut Reader::new(&bytes)).unwrap();
        let mut payloads = batch.payloads();
        assert!(payloads.all(|(zxid, payload)| payload == zxid.0.to_be_bytes()));
        let message = FromLeader::Zab(LeaderMessage::Proposals(batch.clone()));
        assert_eq!(message.into_vec(), bytes);
    }

    #[test]
    fn a_batch_ends_at_a_gap_and_at_the_end_of_an_epoch() {
        let last = Zxid::COUNTER_MAX;
        let zxids = [1, 2, 4, 4, last - 1, last, last + 1, i64::MAX, i64::MIN];
        assert_eq!(read_all(&packets(&zxids)), (vec![2, 1, 1, 2, 1, 1, 1], 0));
    }

    #[test]
    fn incomplete_packets_and_those_of_other_types_are_left() {
        let bytes = packets(&[1, 2]);
        let length = bytes.len() / 2;
        for end in length..bytes.len() {
            assert_eq!(read_all(&bytes[..end]), (vec![1], end - length));
        }
        let commit = FromLeader::Zab(LeaderMessage::Commit { zxid: Zxid(3) }).into_vec();
        let mixed = [&bytes[..], &commit].concat();
        assert_eq!(read_all(&mixed), (vec![2], commit.len()));
    }

    #[test]
    fn transactions_of_every_length_keep_their_bytes_while_others_follow() {
        let record = |at: usize| Id::new("digest", "x".repeat(at * at * at));
        let (mut encoder, mut batches) = (BatchEncoder::default(), Vec::new());
        let numbers = (0..50).chain([1, 2]).enumerate();
        for (at, number) in numbers.clone() {
            if encoder.is_full() {
                batches.extend(encoder.take());
            }
            encoder.push(Zxid(5).plus(at), &record(number));
        }
        batches.extend(encoder.take());
        assert_eq!(encoder.take(), None);
        let encoded = batches.iter().flat_map(Batch::payloads);
        let expected = numbers.map(|(at, number)| (Zxid(5).plus(at), record(number).to_vec()));
        assert!(expected.eq(encoded.map(|(zxid, payload)| (zxid, payload.to_vec()))));
    }
}
