//! The file operations of the log, as traits so that tests can make each of them fail.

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
    fn write_all_at(&mut self, bytes: &[u8], at: u64) -> io::Result<()>;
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
        let file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .open(path)?;
        Ok(Box::new(file))
    }

    fn sync_dir(&mut self, dir: &Path) -> io::Result<()> {
        File::open(dir)?.sync_all()
    }

    fn remove(&mut self, path: &Path) -> io::Result<()> {
        std::fs::remove_file(path)
    }
}

impl LogFile for File {
    fn write_all_at(&mut self, bytes: &[u8], at: u64) -> io::Result<()> {
        FileExt::write_all_at(self, bytes, at)
    }

    fn sync_data(&mut self) -> io::Result<()> {
        File::sync_data(self)
    }

    fn grow(&mut self, from: u64, to: u64) -> io::Result<()> {
        let flags = rustix::fs::FallocateFlags::empty();
        match rustix::fs::fallocate(&*self, flags, from, to - from) {
            Ok(()) => Ok(()),
            // Without `fallocate` the file is sparse, as Java's always are.
            Err(rustix::io::Errno::OPNOTSUPP | rustix::io::Errno::NOSYS) => File::set_len(self, to),
            Err(error) => Err(error.into()),
        }
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        File::set_len(self, len)
    }

    fn release(&mut self, from: u64, to: u64) {
        use rustix::fs::FallocateFlags;
        let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        let _only_costs_space = rustix::fs::fallocate(&*self, flags, from, to - from);
    }
}
