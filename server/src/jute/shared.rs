//! Encodes many small records with few allocations.

use super::{Record, Writer};
use bytes::{Bytes, BytesMut};
use std::mem;

const BUFFER_BYTES: usize = 16 << 10;
/// A longer record gets its own allocation, so that little of a buffer stays unused.
const SHARED_BYTES_MAX: usize = BUFFER_BYTES / 8;

/// Encodes consecutive records into slices of the same buffer. Each slice keeps its whole buffer in
/// memory, so use this only for records that are freed in their order.
#[derive(Debug, Default)]
pub struct SharedEncoder {
    record: Writer,
    /// The unused end of the current buffer.
    free: BytesMut,
}

impl SharedEncoder {
    /// The same bytes as [`Record::to_vec`].
    pub fn encode(&mut self, record: &impl Record) -> Bytes {
        if record.size_hint() > SHARED_BYTES_MAX {
            return without_spare_capacity(record.to_vec());
        }
        self.record.truncate(0);
        record.write(&mut self.record);
        if self.record.len() > SHARED_BYTES_MAX {
            // The hint was too low.
            return without_spare_capacity(mem::take(&mut self.record).into_vec());
        }
        if self.free.capacity() < self.record.len() {
            self.free = BytesMut::with_capacity(BUFFER_BYTES);
        }
        self.free.extend_from_slice(self.record.as_slice());
        self.free.split().freeze()
    }
}

/// Limits on memory count only the length.
fn without_spare_capacity(mut bytes: Vec<u8>) -> Bytes {
    bytes.shrink_to_fit();
    bytes.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::proto::Id;

    #[test]
    fn records_of_every_length_keep_their_bytes_while_others_follow() {
        let record = |length| Id {
            scheme: "digest".into(),
            id: "x".repeat(length),
        };
        let lengths = (0..2 * SHARED_BYTES_MAX).step_by(7).chain([1]);
        let mut encoder = SharedEncoder::default();
        let encoded: Vec<_> = lengths
            .clone()
            .map(|it| encoder.encode(&record(it)))
            .collect();
        assert!(lengths.map(|it| record(it).to_vec()).eq(encoded));
    }
}
