//! The bytes of a log, so that the server's own functions distinguish torn from damaged records.

use super::disk::Txn;
use super::random::Random;
use zk_protocol::ids::Zxid;
use zk_storage::log::format::{self, Parsed};
use zk_storage::log::tail;
use zk_zab::Entry;

const SECTOR_BYTES: usize = 512;

/// Consecutive records of a log file.
pub(crate) struct LogBytes {
    bytes: Vec<u8>,
    /// Their offset in the file.
    offset: usize,
    /// The transaction before them.
    last: Zxid,
}

/// What a starting member finds.
pub(crate) struct ParsedLog {
    /// How many records are intact, from the first one on.
    pub(crate) intact: usize,
    /// Whether the following records may have been acknowledged.
    pub(crate) is_damaged: bool,
}

impl LogBytes {
    /// Writes `entries` after transaction `last`.
    pub(crate) fn new(entries: &[Entry], last: Zxid, random: &mut Random) -> Self {
        let mut bytes = Vec::new();
        for entry in entries {
            let payload = payload(entry);
            let len = i32::try_from(payload.len()).expect("a short payload");
            format::write_record(&mut bytes, &payload, len);
        }
        // Log files are filled with zeros in advance.
        bytes.resize(bytes.len() + 2 * SECTOR_BYTES, 0);
        let offset = random.below(4 * SECTOR_BYTES);
        LogBytes { bytes, offset, last }
    }

    /// The ranges of `bytes` that are in one sector each.
    fn sectors(&self) -> impl Iterator<Item = std::ops::Range<usize>> + use<> {
        let (offset, len) = (self.offset, self.bytes.len());
        let first = SECTOR_BYTES - offset % SECTOR_BYTES;
        let starts = std::iter::once(0).chain((first..len).step_by(SECTOR_BYTES));
        starts.map(move |start| {
            let end = (offset + start) / SECTOR_BYTES * SECTOR_BYTES + SECTOR_BYTES - offset;
            start..end.min(len)
        })
    }

    /// A power cut during the write: each sector is written or not.
    pub(crate) fn tear(&mut self, random: &mut Random) {
        let lost = random.between(1, 99);
        for sector in self.sectors() {
            if random.chance(lost) {
                self.bytes[sector].fill(0);
            }
        }
    }

    /// Flips a bit of the first record.
    pub(crate) fn flip_bit(&mut self, random: &mut Random) {
        let len = self.first_record_len();
        self.bytes[random.below(len)] ^= 1 << random.below(8);
    }

    /// Fills a few sectors with zeros, from the first record on.
    pub(crate) fn lose_sectors(&mut self, random: &mut Random) {
        let count = 1 + random.below(5);
        for sector in self.sectors().take(count) {
            self.bytes[sector].fill(0);
        }
    }

    /// The file ends within the first record.
    pub(crate) fn truncate(&mut self, random: &mut Random) {
        let len = self.first_record_len();
        self.bytes.truncate(random.below(len));
    }

    fn first_record_len(&self) -> usize {
        format::record_len(&self.bytes).expect("a record")
    }

    pub(crate) fn parse(&self) -> ParsedLog {
        let (mut at, mut last, mut intact) = (0, self.last, 0);
        while let Parsed::Record { zxid, len, .. } = format::parse_record(&self.bytes[at..]) {
            (at, last, intact) = (at + len, zxid, intact + 1);
        }
        let rest = &self.bytes[at..];
        let is_empty = rest.iter().all(|byte| *byte == 0);
        let tail = tail::classify(rest, (self.offset + at) as u64, last);
        ParsedLog { intact, is_damaged: !is_empty && !tail.is_torn }
    }
}

/// A payload of realistic length, with the zxid at its place in `TxnHeader`. Some are longer than a
/// sector.
fn payload(entry: &Entry) -> Vec<u8> {
    let value = Txn::of(entry).map_or(0, |txn| txn.value);
    let len = 40 + value.wrapping_mul(7_919) % 1_200;
    let mut payload = (0..len)
        .map(|at| (value.wrapping_add(at).wrapping_mul(31) % 255 + 1) as u8)
        .collect::<Vec<_>>();
    payload[12..20].copy_from_slice(&entry.zxid.0.to_be_bytes());
    payload
}
