//! Distinguishes a batch that a power cut interrupted from damage.
//!
//! A batch is written in one piece, over zeros or at the end of the file, and acknowledged only
//! after all of it is durable. A power cut keeps or loses each sector as a whole, in any order. So
//! a torn record lacks something: a sector reads as zeros, or the end is missing. A record that
//! lacks nothing was complete and changed later, and may have been acknowledged.

// No I/O, clock or randomness: see `clippy.toml`.
#![warn(clippy::disallowed_methods, clippy::disallowed_types)]

use super::format::{self, RECORD_HEADER_LEN};
use zk_protocol::ids::Zxid;

/// The smallest unit that every disk writes atomically.
const SECTOR_BYTES: usize = 512;
/// A batch accepts no more transactions once it has this size.
pub(crate) const BATCH_BYTES: usize = 4 << 20;
/// The first bytes of every record are zeros, so zeros there do not indicate a lost sector.
const RECORD_LEADING_ZEROS: usize = 4;

/// The classification of an invalid record and everything after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tail {
    /// Whether a power cut explains it. Otherwise it is damage.
    pub is_torn: bool,
    /// The offset and zxid of the first intact transaction after it.
    pub later_intact: Option<(usize, Zxid)>,
}

/// Classifies `rest`, which starts with an invalid record at offset `at` of its file, after
/// transaction `last`.
pub fn classify(rest: &[u8], at: u64, last: Zxid) -> Tail {
    let end = rest.iter().rposition(|byte| *byte != 0);
    let written = &rest[..end.map_or(0, |end| end + 1)];
    let later_intact = format::find_record(written, last);
    let missing_at = first_missing(written, at);

    // If the first record's header was written, its length is known.
    let lacks_nothing = missing_at >= RECORD_HEADER_LEN && {
        let claims_too_little = format::record_len(written).is_none_or(|len| len <= missing_at);
        let end = written[..missing_at].iter().rposition(|byte| *byte != 0);
        let present = &written[..end.map_or(0, |end| end + 1)];
        claims_too_little
            || format::is_intact_except_length(present)
            || later_intact.is_some_and(|(start, _)| start < missing_at)
    };

    let is_one_batch =
        written.get(BATCH_BYTES..).is_none_or(|far| format::find_record(far, last).is_none());
    Tail { is_torn: !lacks_nothing && is_one_batch, later_intact }
}

/// The offset of the first bytes that may not have been written: a sector of zeros, or the end.
fn first_missing(written: &[u8], at: u64) -> usize {
    let mut start = 0;
    // Any file's size fits into a usize.
    let mut boundary = SECTOR_BYTES - at as usize % SECTOR_BYTES;
    while start < written.len() {
        let sector = &written[start..boundary.min(written.len())];
        let is_always_zero = start == 0 && sector.len() <= RECORD_LEADING_ZEROS;
        if !is_always_zero && sector.iter().all(|byte| *byte == 0) {
            return start;
        }
        (start, boundary) = (boundary, boundary + SECTOR_BYTES);
    }
    written.len()
}
