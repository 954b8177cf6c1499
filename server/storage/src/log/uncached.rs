//! Writes a log file without the page cache (`O_DIRECT`).
//!
//! For a large batch, the kernel spends most of its time allocating and filling pages that are
//! seldom read. An uncached write avoids that, but must consist of whole blocks in aligned memory.
//! It is durable only after fdatasync, like any other write.

use memmap2::MmapMut;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

/// The alignment of every write, in the file and in memory.
const BLOCK_BYTES: usize = 4 << 10;
/// One huge page. The disk's driver then transfers a batch as a single segment.
const BUFFER_BYTES: usize = 2 << 20;

/// Extends writes to whole blocks: with the file's content before them, and zeros after them.
pub(super) struct UncachedWriter {
    buffer: MmapMut,
    /// The end of the last write, if it succeeded. `buffer` then starts with that offset's block.
    end: Option<u64>,
}

impl UncachedWriter {
    /// Switches a readable file to direct I/O. All further writes must use the result. `None` if
    /// the file system is unsuitable; the file is unchanged then.
    pub(super) fn enable(file: &File) -> Option<Self> {
        let buffer = zk_os::enable_direct_io(file, BLOCK_BYTES, BUFFER_BYTES)?;
        Some(UncachedWriter { buffer, end: None })
    }

    /// Writes `bytes` at an offset within the file or at its end. About `zeros` zeros follow them,
    /// at least up to the end of their last block.
    pub(super) fn write_all_at(
        &mut self,
        file: &File,
        mut bytes: &[u8],
        mut at: u64,
        zeros: usize,
    ) -> io::Result<()> {
        // The bytes of the first block that precede the write.
        let mut kept = (at % BLOCK_BYTES as u64) as usize;
        if self.end.take() != Some(at)
            && kept > 0
            && file.read_at(&mut self.buffer[..BLOCK_BYTES], at - kept as u64)? < kept
        {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        while !bytes.is_empty() {
            let (part, rest) = bytes.split_at(bytes.len().min(BUFFER_BYTES - kept));
            let filled = kept + part.len();
            let padded = (filled + zeros).next_multiple_of(BLOCK_BYTES).min(BUFFER_BYTES);
            self.buffer[kept..filled].copy_from_slice(part);
            self.buffer[filled..padded].fill(0);
            file.write_all_at(&self.buffer[..padded], at - kept as u64)?;

            bytes = rest;
            at += part.len() as u64;
            kept = filled % BLOCK_BYTES;
            self.buffer.copy_within(filled - kept..filled, 0);
        }
        self.end = Some(at);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use tempfile::NamedTempFile;

    /// On other file systems than ext4 and XFS, the tests check only the content of the blocks.
    fn writer_of(file: &File) -> UncachedWriter {
        UncachedWriter::enable(file).unwrap_or_else(|| UncachedWriter {
            buffer: MmapMut::map_anon(BUFFER_BYTES).unwrap(),
            end: None,
        })
    }

    fn lengths() -> impl Strategy<Value = usize> {
        prop_oneof![
            6 => 1..3 * BLOCK_BYTES,
            3 => BLOCK_BYTES - 1..=BLOCK_BYTES + 1,
            1 => BUFFER_BYTES - BLOCK_BYTES..BUFFER_BYTES + BLOCK_BYTES,
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn the_file_has_all_writes_that_were_not_undone_and_then_zeros(
            first in lengths(),
            writes in prop::collection::vec((lengths(), prop::bool::weighted(0.3)), 1..10),
        ) {
            let (file, path) = NamedTempFile::new()?.into_parts();
            // A prime period, so that shifted bytes differ.
            let pattern = Vec::from_iter(1..=251).repeat(2 * BUFFER_BYTES / 251);
            let mut expected = pattern[..first].to_vec();
            file.write_all_at(&expected, 0)?;
            let mut writer = writer_of(&file);
            for (length, is_undone) in writes {
                let (bytes, at) = (&pattern[length % 251..][..length], expected.len());
                writer.write_all_at(&file, bytes, at as u64, 0)?;
                expected.extend_from_slice(bytes);
                expected.resize(expected.len().next_multiple_of(BLOCK_BYTES), 0);
                prop_assert!(std::fs::read(&path)? == expected);
                expected.truncate(at + length);
                if is_undone {
                    file.set_len(at as u64)?;
                    expected.truncate(at);
                }
            }
        }
    }

    #[test]
    fn a_concurrent_reader_sees_every_completed_write() {
        const LENGTH: usize = 1_000;
        let (file, path) = NamedTempFile::new().unwrap().into_parts();
        file.set_len(BUFFER_BYTES as u64).unwrap();
        let (completed, offsets) = std::sync::mpsc::sync_channel(0);
        let writing = std::thread::spawn(move || {
            let mut writer = writer_of(&file);
            for at in (0..).step_by(LENGTH).take(1_000) {
                writer.write_all_at(&file, &[1; LENGTH], at, 0).unwrap();
                completed.send(at).unwrap();
            }
        });
        // Each read also caches the blocks of the next write while that is in progress.
        let (reader, mut read) = (File::open(&path).unwrap(), [0; 4 * BLOCK_BYTES]);
        for at in offsets {
            reader.read_exact_at(&mut read, at).unwrap();
            assert!(read.starts_with(&[1; LENGTH]), "stale bytes at {at}");
        }
        writing.join().unwrap();
    }
}
