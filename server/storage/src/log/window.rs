//! Reads a file in chunks, and keeps at least the whole current record in memory.

use super::format::{self, Parsed, RECORD_HEADER_LEN};
use crate::error::StorageError;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

const CHUNK_BYTES: usize = 256 * 1024;

#[derive(Debug)]
pub(super) struct Window {
    path: PathBuf,
    file: File,
    /// Bytes of the file that are not read yet.
    unread: u64,
    /// Bytes read; those before `start` are consumed.
    bytes: Vec<u8>,
    start: usize,
    /// The file offset of `start`.
    position: u64,
}

impl Window {
    pub(super) fn open(path: &Path) -> Result<Self, StorageError> {
        let file = File::open(path).map_err(StorageError::io("read", path))?;
        let meta = file.metadata().map_err(StorageError::io("read", path))?;
        Ok(Window {
            path: path.to_owned(),
            file,
            unread: meta.len(),
            bytes: Vec::new(),
            start: 0,
            position: 0,
        })
    }

    pub(super) fn position(&self) -> u64 {
        self.position
    }

    /// Discards what was read ahead, and updates the file's length.
    pub(super) fn refresh(&mut self) -> Result<(), StorageError> {
        self.bytes.clear();
        self.start = 0;
        let len = self.file.metadata().and_then(|meta| {
            self.file.seek(SeekFrom::Start(self.position))?;
            Ok(meta.len())
        });
        let len = len.map_err(StorageError::io("read", &self.path))?;
        self.unread = len.saturating_sub(self.position);
        Ok(())
    }

    /// The next bytes: at least `len`, unless the file ends before.
    pub(super) fn peek(&mut self, len: usize) -> Result<&[u8], StorageError> {
        let have = self.bytes.len() - self.start;
        if have < len && self.unread > 0 {
            self.bytes.drain(..self.start);
            self.start = 0;
            let wanted = (len - have).max(CHUNK_BYTES) as u64;
            let wanted = wanted.min(self.unread);
            let read = Read::by_ref(&mut self.file)
                .take(wanted)
                .read_to_end(&mut self.bytes)
                .and_then(|read| {
                    if read as u64 == wanted {
                        Ok(())
                    } else {
                        Err(io::ErrorKind::UnexpectedEof.into())
                    }
                });
            read.map_err(StorageError::io("read", &self.path))?;
            self.unread -= wanted;
        }
        Ok(&self.bytes[self.start..])
    }

    /// Skips bytes that [`Window::peek`] or [`Window::peek_record`] returned.
    pub(super) fn skip(&mut self, len: usize) {
        debug_assert!(self.start + len <= self.bytes.len());
        self.start += len;
        self.position += len as u64;
    }

    /// Parses the next record. Reads only its header if its length exceeds the file.
    pub(super) fn peek_record(&mut self) -> Result<Parsed<'_>, StorageError> {
        let left = self.unread + (self.bytes.len() - self.start) as u64;
        let header = self.peek(RECORD_HEADER_LEN)?;
        let wanted = match format::record_len(header) {
            Some(len) if len as u64 <= left => len,
            _ => RECORD_HEADER_LEN,
        };
        self.peek(wanted).map(format::parse_record)
    }

    /// Whether the rest of the file is zeros. Nothing can be read after this call.
    pub(super) fn is_rest_zero(&mut self) -> Result<bool, StorageError> {
        Ok(is_zero(&self.bytes[self.start..])
            && only_zeros(&mut self.file).map_err(StorageError::io("read", &self.path))?)
    }
}

/// A file's content from `offset` on; `None` if more than `max` bytes precede the zeros at its end.
pub(super) fn read_rest(
    path: &Path,
    offset: u64,
    max: usize,
) -> Result<Option<Vec<u8>>, StorageError> {
    let read = || -> io::Result<Option<Vec<u8>>> {
        let mut file = File::open(path)?;
        file.seek(SeekFrom::Start(offset))?;
        let mut rest = Vec::new();
        file.by_ref().take(max as u64).read_to_end(&mut rest)?;
        Ok(only_zeros(&mut file)?.then_some(rest))
    };
    read().map_err(StorageError::io("read", path))
}

fn only_zeros(file: &mut File) -> io::Result<bool> {
    let mut piece = vec![0; CHUNK_BYTES];
    loop {
        match file.read(&mut piece)? {
            0 => return Ok(true),
            read if is_zero(&piece[..read]) => {}
            _ => return Ok(false),
        }
    }
}

/// Whether all bytes are 0. Compares whole chunks: without optimisation, a loop over bytes takes
/// seconds for the 64 MB by which a log grows, and every start checks them.
fn is_zero(bytes: &[u8]) -> bool {
    const ZEROS: [u8; 4096] = [0; 4096];
    bytes.chunks(ZEROS.len()).all(|chunk| chunk == &ZEROS[..chunk.len()])
}
