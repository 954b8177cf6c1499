//! A file system that promises no more than POSIX does.
//!
//! Only fsync of a file makes its content and length durable, and only fsync of a directory its
//! entries. A power cut keeps any subset of the other sectors, each in any version that it has had.
//! Of each directory's other changes, it keeps the first few.

use crate::descriptors::Result;
use fastrand::Rng;
use libc::{EEXIST, EISDIR, ENOENT, ENOSPC, ENOTDIR, ENOTEMPTY};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const SECTOR_BYTES: usize = 512;
pub(crate) const BLOCK_BYTES: u64 = 4_096;

pub(crate) type Inode = usize;
pub(crate) const ROOT: Inode = 0;

/// Kinds of calls for files, from those that depend most on the device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    /// fsync and fdatasync.
    Sync,
    /// Changes of files and directories.
    Write,
    /// All other calls.
    Read,
}

/// How a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// As by [`crate::Process::kill`].
    Process,
    /// As by [`crate::Host::cut_power`].
    Power,
}

/// The faults of a disk.
#[derive(Clone, Copy, Debug, Default)]
pub struct DiskFaults {
    /// The longest additional time of each fsync.
    pub delay: Duration,
    /// These calls, and the kinds before them, wait until the fault ends.
    pub hang: Option<Access>,
    /// The disk is full once its files have grown by this many bytes.
    pub free_bytes: Option<u64>,
    /// The next write or fsync fails with EIO. As on Linux, the changes of a failed fsync stay in the
    /// page cache, but no later fsync writes them.
    pub fails: Option<Access>,
    /// After this many writes and syncs, the process crashes before the next one.
    pub crash_after: Option<(u32, Crash)>,
}

#[derive(Default)]
pub(crate) struct File {
    /// What reads return.
    pub(crate) cached: Vec<u8>,
    durable: Vec<u8>,
    unsynced: Vec<FileChange>,
    /// In the time of the wall clock.
    pub(crate) modified: Duration,
}

enum FileChange {
    Length(usize),
    /// The content of the sector at an offset.
    Sector(usize, Vec<u8>),
}

#[derive(Default)]
pub(crate) struct Directory {
    pub(crate) cached: BTreeMap<String, Inode>,
    durable: BTreeMap<String, Inode>,
}

pub(crate) enum Node {
    File(File),
    Directory(Directory),
}

/// Sets or removes a name in a directory.
type EntryChange = (Inode, String, Option<Inode>);

pub(crate) struct Disk {
    pub(crate) nodes: Vec<Node>,
    /// The inner changes are atomic: a rename has two.
    unsynced: Vec<Vec<EntryChange>>,
    pub(crate) total_bytes: u64,
    pub(crate) faults: DiskFaults,
}

impl File {
    /// Makes the changes durable for which `persists` returns true, and forgets the others.
    fn persist(&mut self, mut persists: impl FnMut() -> bool) {
        for change in self.unsynced.drain(..) {
            match change {
                _ if !persists() => {}
                FileChange::Length(length) => self.durable.resize(length, 0),
                FileChange::Sector(at, bytes) => {
                    let durable = self.durable.get_mut(at..).unwrap_or_default();
                    let count = bytes.len().min(durable.len());
                    durable[..count].copy_from_slice(&bytes[..count]);
                }
            }
        }
    }
}

fn blocks(bytes: usize) -> u64 {
    (bytes as u64).next_multiple_of(BLOCK_BYTES)
}

impl Disk {
    pub(crate) fn new(total_bytes: u64) -> Self {
        let nodes = vec![Node::Directory(Directory::default())];
        Disk { nodes, unsynced: Vec::new(), total_bytes, faults: DiskFaults::default() }
    }

    pub(crate) fn file(&mut self, inode: Inode) -> Result<&mut File> {
        match &mut self.nodes[inode] {
            Node::File(file) => Ok(file),
            Node::Directory(_) => Err(EISDIR),
        }
    }

    pub(crate) fn directory(&mut self, inode: Inode) -> Result<&mut Directory> {
        match &mut self.nodes[inode] {
            Node::Directory(directory) => Ok(directory),
            Node::File(_) => Err(ENOTDIR),
        }
    }

    /// Follows a path, which begins at `start` unless it is absolute.
    pub(crate) fn find(&mut self, start: Inode, path: &str) -> Result<Inode> {
        let start = if path.starts_with('/') { ROOT } else { start };
        let mut names = path.split('/').filter(|name| !matches!(*name, "" | "."));
        names
            .try_fold(start, |at, name| self.directory(at)?.cached.get(name).copied().ok_or(ENOENT))
    }

    /// The directory and the name of a path's last part, and what that name refers to.
    fn entry(&mut self, start: Inode, path: &str) -> Result<EntryChange> {
        let (parent, name) = path.split_at(path.rfind('/').map_or(0, |slash| slash + 1));
        let parent = self.find(start, parent)?;
        Ok((parent, name.to_owned(), self.directory(parent)?.cached.get(name).copied()))
    }

    fn change_entries(&mut self, changes: Vec<EntryChange>) -> Result {
        for (directory, name, inode) in &changes {
            set_entry(&mut self.directory(*directory)?.cached, name.clone(), *inode);
        }
        self.unsynced.push(changes);
        Ok(())
    }

    pub(crate) fn create(&mut self, start: Inode, path: &str, node: Node) -> Result<Inode> {
        let (parent, name, None) = self.entry(start, path)? else {
            return Err(EEXIST);
        };
        self.nodes.push(node);
        let inode = self.nodes.len() - 1;
        self.change_entries(vec![(parent, name, Some(inode))]).map(|()| inode)
    }

    pub(crate) fn remove(&mut self, start: Inode, path: &str, is_directory: bool) -> Result {
        let (parent, name, inode) = self.entry(start, path)?;
        self.release(inode.ok_or(ENOENT)?, is_directory)?;
        self.change_entries(vec![(parent, name, None)])
    }

    pub(crate) fn rename(&mut self, from: &str, to: &str) -> Result {
        let (old_parent, old_name, inode) = self.entry(ROOT, from)?;
        let (new_parent, new_name, replaced) = self.entry(ROOT, to)?;
        let is_directory = self.directory(inode.ok_or(ENOENT)?).is_ok();
        if let Some(replaced) = replaced {
            self.release(replaced, is_directory)?;
        }
        self.change_entries(vec![(old_parent, old_name, None), (new_parent, new_name, inode)])
    }

    /// Gives a file another name. Its space counts once for each name.
    pub(crate) fn link(&mut self, from: &str, to: &str) -> Result {
        let inode = self.find(ROOT, from)?;
        self.file(inode)?;
        let (parent, name, None) = self.entry(ROOT, to)? else {
            return Err(EEXIST);
        };
        self.change_entries(vec![(parent, name, Some(inode))])
    }

    /// Checks that a node may lose its name, and frees its space.
    fn release(&mut self, inode: Inode, is_directory: bool) -> Result {
        if is_directory {
            return self.directory(inode)?.cached.is_empty().then_some(()).ok_or(ENOTEMPTY);
        }
        let bytes = blocks(self.file(inode)?.cached.len());
        self.faults.free_bytes = self.faults.free_bytes.map(|free| free + bytes);
        Ok(())
    }

    fn used_bytes(&self, inode: Inode) -> u64 {
        match &self.nodes[inode] {
            Node::File(file) => blocks(file.cached.len()),
            Node::Directory(directory) => {
                directory.cached.values().map(|inode| self.used_bytes(*inode)).sum()
            }
        }
    }

    pub(crate) fn free_bytes(&self) -> u64 {
        let free = self.total_bytes.saturating_sub(self.used_bytes(ROOT));
        free.min(self.faults.free_bytes.unwrap_or(u64::MAX))
    }

    pub(crate) fn set_length(&mut self, inode: Inode, length: usize) -> Result {
        let (old, new) = (blocks(self.file(inode)?.cached.len()), blocks(length));
        if new > old && new - old > self.free_bytes() {
            return Err(ENOSPC);
        }
        self.faults.free_bytes = self.faults.free_bytes.map(|free| free + old - new);
        let file = self.file(inode)?;
        file.cached.resize(length, 0);
        file.unsynced.push(FileChange::Length(length));
        Ok(())
    }

    /// Returns how many bytes were written: fewer than all if the disk becomes full.
    pub(crate) fn write(&mut self, inode: Inode, at: usize, bytes: &[u8]) -> Result<usize> {
        let (length, mut end) = (self.file(inode)?.cached.len(), at + bytes.len());
        if end > length {
            let fitting = blocks(length) + self.free_bytes() / BLOCK_BYTES * BLOCK_BYTES;
            end = end.min(fitting as usize);
            if end <= at {
                return Err(ENOSPC);
            }
            self.set_length(inode, end)?;
        }
        let file = self.file(inode)?;
        file.cached[at..end].copy_from_slice(&bytes[..end - at]);
        for start in (at - at % SECTOR_BYTES..end).step_by(SECTOR_BYTES) {
            let sector = &file.cached[start..file.cached.len().min(start + SECTOR_BYTES)];
            file.unsynced.push(FileChange::Sector(start, sector.to_vec()));
        }
        self.check_failure(Access::Write).map(|()| end - at)
    }

    pub(crate) fn sync(&mut self, inode: Inode) -> Result {
        let result = self.check_failure(Access::Sync);
        match (&mut self.nodes[inode], result) {
            (Node::File(file), Ok(())) => file.persist(|| true),
            (Node::File(file), _) => {
                file.unsynced.retain(|change| matches!(change, FileChange::Length(_)))
            }
            (_, Ok(())) => self
                .persist_entries(|change| change.iter().any(|(directory, ..)| *directory == inode)),
            _ => {}
        }
        result
    }

    fn check_failure(&mut self, access: Access) -> Result {
        self.faults.fails.take_if(|failing| *failing == access).map_or(Ok(()), |_| Err(libc::EIO))
    }

    /// Drops a file from the page cache, unless it has changes to write.
    pub(crate) fn evict(&mut self, inode: Inode) {
        if let Ok(file) = self.file(inode)
            && file.unsynced.is_empty()
        {
            file.cached.clone_from(&file.durable);
        }
    }

    /// Makes the chosen changes durable, and all earlier ones of their directories.
    fn persist_entries(&mut self, mut is_chosen: impl FnMut(&[EntryChange]) -> bool) {
        let mut directories = BTreeSet::new();
        let mut persisted = Vec::new();
        for index in (0..self.unsynced.len()).rev() {
            let change = &self.unsynced[index];
            if change.iter().any(|(directory, ..)| directories.contains(directory))
                || is_chosen(change)
            {
                directories.extend(change.iter().map(|(directory, ..)| *directory));
                persisted.push(self.unsynced.remove(index));
            }
        }
        for (directory, name, inode) in persisted.into_iter().rev().flatten() {
            if let Ok(directory) = self.directory(directory) {
                set_entry(&mut directory.durable, name, inode);
            }
        }
    }

    pub(crate) fn sync_everything(&mut self) {
        self.restart(|| true);
    }

    pub(crate) fn cut_power(&mut self, random: &mut Rng) {
        let percent = [0, 10, 50, 90][random.usize(..4)];
        self.restart(|| random.u8(..100) < percent);
    }

    fn restart(&mut self, mut persists: impl FnMut() -> bool) {
        self.persist_entries(|_| persists());
        self.unsynced.clear();
        for node in &mut self.nodes {
            match node {
                Node::Directory(directory) => directory.cached.clone_from(&directory.durable),
                Node::File(file) => {
                    file.persist(&mut persists);
                    file.cached.clone_from(&file.durable);
                }
            }
        }
    }
}

fn set_entry(entries: &mut BTreeMap<String, Inode>, name: String, inode: Option<Inode>) {
    match inode {
        Some(inode) => entries.insert(name, inode),
        None => entries.remove(&name),
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What the power cuts of many seeds leave of `/file` after `prepare`.
    fn after_power_cuts(prepare: impl Fn(&mut Disk, Inode) -> Result) -> BTreeSet<Option<Vec<u8>>> {
        let content = |seed| {
            let mut disk = Disk::new(1 << 20);
            let inode = disk.create(ROOT, "/file", Node::File(File::default())).unwrap();
            prepare(&mut disk, inode).unwrap();
            disk.cut_power(&mut Rng::with_seed(seed));
            let inode = disk.find(ROOT, "/file").ok()?;
            Some(disk.file(inode).unwrap().cached.iter().copied().step_by(SECTOR_BYTES).collect())
        };
        (0..200).map(content).collect()
    }

    #[test]
    fn a_synced_file_can_be_lost_until_its_directory_is_synced() {
        let write = |disk: &mut Disk, inode| disk.write(inode, 0, &[1]).and(disk.sync(inode));
        assert_eq!(after_power_cuts(write), [None, Some(vec![1])].into());
        let with_directory = |disk: &mut Disk, inode| write(disk, inode).and(disk.sync(ROOT));
        assert_eq!(after_power_cuts(with_directory), [Some(vec![1])].into());
    }

    #[test]
    fn a_power_cut_keeps_any_subset_of_the_unsynced_sectors() {
        let found = after_power_cuts(|disk, inode| {
            disk.sync(ROOT)?;
            disk.write(inode, 0, &[1; 2 * SECTOR_BYTES]).map(drop)
        });
        let expected = [vec![], vec![0, 0], vec![0, 1], vec![1, 0], vec![1, 1]];
        assert_eq!(found, expected.map(Some).into());
    }

    #[test]
    fn no_later_sync_writes_the_sectors_of_a_failed_one() {
        let found = after_power_cuts(|disk, inode| {
            disk.write(inode, 0, &[1])?;
            disk.faults.fails = Some(Access::Sync);
            assert_eq!(disk.sync(inode), Err(libc::EIO));
            disk.sync(inode).and(disk.sync(ROOT))
        });
        assert_eq!(found, [Some(vec![0])].into());
    }
}
