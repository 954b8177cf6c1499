//! The file operations of the log, as traits so that tests can make each of them fail.

use super::uncached::UncachedWriter;
use crate::error::is_full;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

pub(super) trait FileSystem: Send {
    fn create(&mut self, path: &Path) -> io::Result<Box<dyn LogFile>>;
    fn sync_dir(&mut self, dir: &Path) -> io::Result<()>;
    fn remove(&mut self, path: &Path) -> io::Result<()>;
}

pub(super) trait LogFile: Send {
    /// Makes all further writes bypass the page cache, if the file system can. Call it at most once.
    fn bypass_page_cache(&mut self);
    /// Writes `bytes`, and after them about `zeros` zeros. The file must have only zeros there.
    fn write_all_at(&mut self, bytes: &[u8], at: u64, zeros: usize) -> io::Result<()>;
    fn sync_data(&mut self) -> io::Result<()>;
    /// Extends the file with zeros, and reserves the blocks if the file system can.
    fn grow(&mut self, from: u64, to: u64) -> io::Result<()>;
    fn set_len(&mut self, len: u64) -> io::Result<()>;
    /// Frees the blocks of zeros if the file system can. Readers see no change.
    fn release(&mut self, _from: u64, _to: u64) {}
}

pub(super) struct RealFileSystem;

impl FileSystem for RealFileSystem {
    fn create(&mut self, path: &Path) -> io::Result<Box<dyn LogFile>> {
        let file =
            OpenOptions::new().read(true).write(true).create(true).truncate(true).open(path)?;
        Ok(Box::new(RealFile { file, uncached: None }))
    }

    fn sync_dir(&mut self, dir: &Path) -> io::Result<()> {
        File::open(dir)?.sync_all()
    }

    fn remove(&mut self, path: &Path) -> io::Result<()> {
        std::fs::remove_file(path)
    }
}

struct RealFile {
    file: File,
    uncached: Option<UncachedWriter>,
}

impl LogFile for RealFile {
    fn bypass_page_cache(&mut self) {
        self.uncached = UncachedWriter::enable(&self.file);
    }

    fn write_all_at(&mut self, bytes: &[u8], at: u64, zeros: usize) -> io::Result<()> {
        if let Some(uncached) = &mut self.uncached {
            return uncached.write_all_at(&self.file, bytes, at, zeros);
        }
        self.file.write_all_at(bytes, at)?;
        if zeros == 0 {
            return Ok(());
        }
        let end = at + bytes.len() as u64;
        match self.file.write_all_at(&vec![0; zeros], end) {
            // The bytes do not need that space.
            Err(error) if is_full(&error) => Ok(()),
            written => written,
        }
    }

    fn sync_data(&mut self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn grow(&mut self, from: u64, to: u64) -> io::Result<()> {
        if zk_os::allocate(&self.file, from, to - from)? {
            return Ok(());
        }
        // The file is sparse then, as Java's always are.
        self.file.set_len(to)
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn release(&mut self, from: u64, to: u64) {
        zk_os::deallocate(&self.file, from, to - from);
    }
}
