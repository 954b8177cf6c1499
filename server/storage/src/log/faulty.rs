//! A file system whose operations fail when a test requests it.

use super::file_system::{FileSystem, LogFile, RealFileSystem};
use super::{LogOptions, TxnLog};
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use zk_protocol::ids::Zxid;

#[derive(Clone, Default)]
pub(super) struct Faults(Arc<Mutex<Vec<(&'static str, io::ErrorKind)>>>);

impl Faults {
    /// Makes the next create, sync_dir, remove, write, sync, grow or set_len fail.
    pub(super) fn fail_next(&self, operation: &'static str, kind: io::ErrorKind) {
        self.0.lock().unwrap().push((operation, kind));
    }

    fn check(&self, operation: &'static str) -> io::Result<()> {
        let mut faults = self.0.lock().unwrap();
        match faults.iter().position(|fault| fault.0 == operation) {
            Some(at) => Err(faults.remove(at).1.into()),
            None => Ok(()),
        }
    }
}

struct FaultyFileSystem(Faults, RealFileSystem);
struct FaultyFile(Faults, Box<dyn LogFile>);

impl FileSystem for FaultyFileSystem {
    fn create(&mut self, path: &Path) -> io::Result<Box<dyn LogFile>> {
        self.0.check("create")?;
        Ok(Box::new(FaultyFile(self.0.clone(), self.1.create(path)?)))
    }
    fn sync_dir(&mut self, dir: &Path) -> io::Result<()> {
        self.0.check("sync_dir")?;
        self.1.sync_dir(dir)
    }
    fn remove(&mut self, path: &Path) -> io::Result<()> {
        self.0.check("remove")?;
        self.1.remove(path)
    }
}

impl LogFile for FaultyFile {
    fn bypass_page_cache(&mut self) {
        self.1.bypass_page_cache();
    }
    fn write_all_at(&mut self, bytes: &[u8], at: u64, zeros: usize) -> io::Result<()> {
        if let Err(error) = self.0.check("write") {
            // A failed write has often written a part.
            self.1.write_all_at(&bytes[..bytes.len() / 2], at, 0)?;
            return Err(error);
        }
        self.1.write_all_at(bytes, at, zeros)
    }
    fn sync_data(&mut self) -> io::Result<()> {
        self.0.check("sync")?;
        self.1.sync_data()
    }
    fn grow(&mut self, from: u64, to: u64) -> io::Result<()> {
        self.0.check("grow")?;
        self.1.grow(from, to)
    }
    fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.0.check("set_len")?;
        self.1.set_len(len)
    }
}

pub(super) fn faulty_log(dir: &Path, options: LogOptions) -> (TxnLog, Faults) {
    let faults = Faults::default();
    let medium = FaultyFileSystem(faults.clone(), RealFileSystem);
    let log = TxnLog::with_file_system(dir, options, Zxid::ZERO, Box::new(medium));
    (log, faults)
}
