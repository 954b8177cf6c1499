//! The format of a log file: a header of 16 bytes, then records, then zeros.
//!
//! A record is `long checksum`, `int length`, payload, `B`. The checksum is the Adler-32 of the
//! payload alone, contrary to the Javadoc. Source: `FileTxnLog.java` append, `Util.java`
//! writeTxnBytes. A length of 0 is the end, because files are filled with zeros in advance.
//!
//! The zxid of an epoch's first transaction does not tell where the history ended before. So a file
//! that begins an epoch has a *link* to that position in its header. The link takes the place of
//! the dbid, which Java sets to 0 and ignores.

// No I/O, clock or randomness: see `clippy.toml`.
#![warn(clippy::disallowed_methods, clippy::disallowed_types)]

use simd_adler32::Adler32;
use std::sync::LazyLock;
use zk_protocol::ids::{Epoch, Zxid};

/// `ZKLG`. Source: `FileTxnLog.java` TXNLOG_MAGIC.
const MAGIC: [u8; 4] = *b"ZKLG";
const VERSION: i32 = 2;
/// Bytes of a log file's header.
pub const FILE_HEADER_LEN: usize = 16;
/// Where a file's header has its link.
const LINK_OFFSET: usize = 8;
/// A link has no checksum. It is multiplied by this number instead, so that a flipped bit gives an
/// impossible position and not a neighbouring one.
const LINK_FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;
const LINK_FACTOR_INVERSE: u64 = 0xf1de_83e1_9937_733d;
/// Bytes before the payload.
pub(super) const RECORD_HEADER_LEN: usize = 12;
/// Source: `Util.java` writeTxnBytes.
const END_OF_RECORD: u8 = b'B';
/// The length of a transaction's header, and the offset of the zxid in it.
/// Source: `zookeeper.jute`, TxnHeader.
const TXN_HEADER_LEN: usize = 32;
const ZXID_OFFSET: usize = 12;

/// The header of a file without a link, as Java writes it.
pub fn file_header() -> [u8; FILE_HEADER_LEN] {
    let mut header = [0; FILE_HEADER_LEN];
    header[..4].copy_from_slice(&MAGIC);
    header[4..8].copy_from_slice(&VERSION.to_be_bytes());
    header
}

/// Whether this is the first transaction of a leader.
pub(super) fn begins_epoch(zxid: Zxid) -> bool {
    zxid.counter() == 1 && zxid.epoch() > Epoch(0)
}

/// The header of a file that continues the history after `previous` with `first`.
pub(super) fn linked_file_header(previous: Zxid, first: Zxid) -> [u8; FILE_HEADER_LEN] {
    let mut header = file_header();
    if begins_epoch(first) {
        // The complement, because 0 means that there is no link.
        let link = (!previous.0).cast_unsigned().wrapping_mul(LINK_FACTOR);
        header[LINK_OFFSET..].copy_from_slice(&link.to_be_bytes());
    }
    header
}

/// The link in a file's header, if it has one.
pub(super) fn link_of(header: &[u8]) -> Option<Zxid> {
    let link = u64::from_be_bytes(*header.get(LINK_OFFSET..)?.first_chunk()?);
    (link != 0).then(|| Zxid(!link.wrapping_mul(LINK_FACTOR_INVERSE).cast_signed()))
}

/// Whether these bytes are a header without its end.
pub(super) fn is_partial_header(bytes: &[u8]) -> bool {
    let fixed = &bytes[..bytes.len().min(LINK_OFFSET)];
    bytes.len() < FILE_HEADER_LEN && file_header().starts_with(fixed)
}

/// Why a file does not start like a log.
#[derive(Debug, thiserror::Error)]
pub enum HeaderError {
    /// The file is too short.
    #[error("it ends within its header")]
    Incomplete,
    /// The first bytes are these.
    #[error("it starts with {0:02x?}, not with ZKLG")]
    Magic([u8; 4]),
    /// The file has this version.
    #[error("its version is {0}, only {VERSION} is known")]
    Version(i32),
}

/// Checks a file's header, except its link.
pub fn check_file_header(header: &[u8]) -> Result<(), HeaderError> {
    let header = header.first_chunk::<FILE_HEADER_LEN>().ok_or(HeaderError::Incomplete)?;
    let field = |at: usize| [header[at], header[at + 1], header[at + 2], header[at + 3]];
    match (field(0), i32::from_be_bytes(field(4))) {
        (MAGIC, VERSION) => Ok(()),
        (MAGIC, version) => Err(HeaderError::Version(version)),
        (magic, _) => Err(HeaderError::Magic(magic)),
    }
}

fn checksum_of(payload: &[u8]) -> u32 {
    // `Adler32::new` checks the CPU's features each time.
    static EMPTY: LazyLock<Adler32> = LazyLock::new(Adler32::new);
    let mut sum = EMPTY.clone();
    sum.write(payload);
    sum.finish()
}

/// Appends the record of a transaction. `len` is the payload's length.
pub fn write_record(out: &mut Vec<u8>, payload: &[u8], len: i32) {
    out.reserve(RECORD_HEADER_LEN + payload.len() + 1);
    out.extend_from_slice(&u64::from(checksum_of(payload)).to_be_bytes());
    out.extend_from_slice(&len.to_be_bytes());
    out.extend_from_slice(payload);
    out.push(END_OF_RECORD);
}

/// What a log file has at some offset.
#[derive(Debug, PartialEq, Eq)]
pub enum Parsed<'a> {
    /// An intact record.
    Record {
        /// Of its transaction.
        zxid: Zxid,
        /// The Adler-32 of the payload.
        checksum: u32,
        /// The encoded transaction.
        payload: &'a [u8],
        /// Its bytes, with the header and the end mark.
        len: usize,
    },
    /// The end of the file, or a length of 0.
    End,
    /// An invalid record.
    Bad(&'static str),
}

/// Parses the record at the start of `bytes`. Pass the whole record if the file has all of it: a
/// record that is longer than `bytes` is invalid.
pub fn parse_record(bytes: &[u8]) -> Parsed<'_> {
    if bytes.is_empty() {
        return Parsed::End;
    }
    if bytes.len() < RECORD_HEADER_LEN {
        return if bytes.iter().all(|byte| *byte == 0) {
            Parsed::End
        } else {
            Parsed::Bad("a record ends early")
        };
    }
    let (header, rest) = bytes.split_at(RECORD_HEADER_LEN);
    let (checksum, len) = header.split_at(8);
    if len == [0; 4] {
        return if checksum == [0; 8] {
            Parsed::End
        } else {
            Parsed::Bad("a record has a checksum, but a length of 0")
        };
    }
    let Some(len) = record_len(bytes) else {
        return Parsed::Bad("a record has a negative length");
    };
    let Some(record) = rest.get(..len - RECORD_HEADER_LEN) else {
        return Parsed::Bad("a record is longer than the rest of the file");
    };
    let (payload, end) = record.split_at(record.len() - 1);
    if end != [END_OF_RECORD] {
        return Parsed::Bad("a record has no end mark");
    }
    let sum = checksum_of(payload);
    if checksum != u64::from(sum).to_be_bytes() {
        return Parsed::Bad("a record's checksum does not match");
    }
    match zxid_of(payload) {
        Some(zxid) => Parsed::Record { zxid, checksum: sum, payload, len },
        None => Parsed::Bad("a record is too short for a transaction"),
    }
}

fn zxid_of(payload: &[u8]) -> Option<Zxid> {
    let zxid = payload.get(..TXN_HEADER_LEN)?[ZXID_OFFSET..].first_chunk()?;
    Some(Zxid(i64::from_be_bytes(*zxid)))
}

/// The length of the first record with header and end mark; `None` if the header is invalid.
pub fn record_len(bytes: &[u8]) -> Option<usize> {
    let len = bytes.get(8..RECORD_HEADER_LEN)?.try_into().ok()?;
    let len = usize::try_from(i32::from_be_bytes(len)).ok()?;
    (len > 0).then_some(RECORD_HEADER_LEN + len + 1)
}

/// Whether `bytes` are one record that is intact except for the length in its header.
pub(super) fn is_intact_except_length(bytes: &[u8]) -> bool {
    let Some((header, record)) = bytes.split_at_checked(RECORD_HEADER_LEN) else {
        return false;
    };
    let Some((end, payload)) = record.split_last() else {
        return false;
    };
    *end == END_OF_RECORD && header.starts_with(&u64::from(checksum_of(payload)).to_be_bytes())
}

/// Searches every offset for an intact record with a zxid after `last`. Returns offset and zxid.
pub(super) fn find_record(bytes: &[u8], last: Zxid) -> Option<(usize, Zxid)> {
    // The checksum's four high bytes are always 0, and a payload is never shorter than a
    // transaction's header. Checking that first avoids a checksum at almost every offset.
    let positions = bytes.len().saturating_sub(RECORD_HEADER_LEN + TXN_HEADER_LEN);
    let mut at = 0;
    while at < positions {
        let window = &bytes[at..];
        if window[..4] != [0; 4] {
            at += 1;
            continue;
        }
        let len = i32::from_be_bytes([window[8], window[9], window[10], window[11]]);
        let long_enough = usize::try_from(len).is_ok_and(|len| len >= TXN_HEADER_LEN);
        if long_enough
            && let Parsed::Record { zxid, .. } = parse_record(window)
            && zxid > last
        {
            return Some((at, zxid));
        }
        at += 1;
    }
    None
}
