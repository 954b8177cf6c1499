//! Unpacks a node's data for display. Helix and Pinot store large values in gzip.

use flate2::read::MultiGzDecoder;
use std::borrow::Cow;
use std::io::Read;

/// A megabyte of gzip can unpack to a gigabyte.
pub const UNPACKED_BYTES_MAX: usize = 16 << 20;
/// Source: RFC 1952, with the only compression method that it defines.
const MAGIC: [u8; 3] = [0x1f, 0x8b, 8];

/// How a node's data is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Packing {
    /// As it is.
    Plain,
    /// In gzip.
    Gzip,
    /// In gzip, with more than [`UNPACKED_BYTES_MAX`].
    TooLarge,
    /// It only begins as gzip does.
    Damaged,
}

impl Packing {
    /// A few words for a person who sees the result of [`unpack`].
    pub fn remark(self) -> Option<String> {
        match self {
            Packing::Plain => None,
            Packing::Gzip => Some("unpacked from gzip".to_owned()),
            Packing::TooLarge => {
                Some(format!("gzip with more than {} MiB, not unpacked", UNPACKED_BYTES_MAX >> 20))
            }
            Packing::Damaged => Some("damaged gzip, not unpacked".to_owned()),
        }
    }
}

/// The content of `data` if that is [`Packing::Gzip`], and otherwise `data` itself.
pub fn unpack(data: &[u8]) -> (Cow<'_, [u8]>, Packing) {
    unpack_within(data, UNPACKED_BYTES_MAX)
}

/// Like [`unpack`], with another limit.
pub(crate) fn unpack_within(data: &[u8], bytes_max: usize) -> (Cow<'_, [u8]>, Packing) {
    if !data.starts_with(&MAGIC) {
        return (data.into(), Packing::Plain);
    }
    let mut content = Vec::new();
    match MultiGzDecoder::new(data).take(bytes_max as u64 + 1).read_to_end(&mut content) {
        Ok(bytes) if bytes <= bytes_max => (content.into(), Packing::Gzip),
        Ok(_) => (data.into(), Packing::TooLarge),
        Err(_) => (data.into(), Packing::Damaged),
    }
}

/// The lines that a terminal shows for a node's data: text or a hex dump, which the caller escapes. Says on
/// standard error if they are not the stored bytes.
pub(crate) fn lines_for_terminal(data: &[u8]) -> Vec<String> {
    let (content, packing) = unpack(data);
    if let Some(remark) = packing.remark() {
        eprintln!("({remark}; a pipe or a file gets the stored bytes)");
    }
    match str::from_utf8(&content) {
        Ok(text) => text.lines().map(str::to_owned).collect(),
        Err(_) => crate::text::hex_dump(&content),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use flate2::{Compression, read::GzEncoder};

    fn pack(content: &[u8]) -> Vec<u8> {
        let mut packed = Vec::new();
        GzEncoder::new(content, Compression::fast()).read_to_end(&mut packed).unwrap();
        packed
    }

    #[test]
    fn only_whole_gzip_within_the_limit_is_unpacked() {
        let packed = pack(b"text");
        assert_eq!(unpack(&packed), (b"text"[..].into(), Packing::Gzip));
        let (cut, bomb) = (&packed[..packed.len() - 1], pack(&vec![0; UNPACKED_BYTES_MAX + 1]));
        for (data, packing) in
            [(&b"text"[..], Packing::Plain), (cut, Packing::Damaged), (&bomb, Packing::TooLarge)]
        {
            assert_eq!(unpack(data), (data.into(), packing));
        }
    }
}
