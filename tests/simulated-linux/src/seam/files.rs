//! Files and directories. Each call first suffers the disk's delays and faults.

use crate::descriptors::{Fd, Kind, OpenFile, Result};
use crate::disk::{Access, BLOCK_BYTES, Crash, Directory, Disk, File, Inode, Node, ROOT};
use crate::scheduler::{Condition, Kernel, kernel, sleep, wait, wait_for};
use libc::{AT_FDCWD, c_char, c_int, c_uint, dirent64};
use std::ffi::CStr;
use std::hash::Hash;
use std::sync::MutexGuard;
use std::time::Duration;

/// Waits as long as a call of this kind takes. Does not return if the process crashes.
fn begin(access: Access) -> MutexGuard<'static, Kernel> {
    let mut locked = kernel();
    let (host, sync_delay) = (locked.host(), locked.hardware().sync_delay);
    let longest = sync_delay + locked.disk().faults.delay;
    let delay = if access == Access::Sync { locked.delay(longest) } else { Duration::ZERO };
    drop(locked);
    if access != Access::Read {
        sleep(delay);
    }
    let works = |kernel: &mut Kernel| kernel.disk().faults.hang.is_none_or(|hung| hung < access);
    wait_for(Condition::Disk(host), None, |kernel| works(kernel).then_some(()));

    let mut locked = kernel();
    let crash_after = &mut locked.disk().faults.crash_after;
    match crash_after {
        Some((calls @ 1.., _)) if access != Access::Read => *calls -= 1,
        &mut Some((0, crash)) if access != Access::Read => {
            *crash_after = None;
            drop(locked);
            tracing::warn!(?crash, before = ?access, "CRASH");
            let mut locked = kernel();
            let process = locked.process();
            match crash {
                Crash::Process => locked.end_process(process),
                Crash::Power => locked.cut_power(host),
            }
            wait(locked, None, None);
            unreachable!("the process has ended");
        }
        _ => {}
    }
    locked
}

impl Kernel {
    /// The running thread's disk.
    fn disk(&mut self) -> &mut Disk {
        let host = self.host();
        &mut self.hosts[host].disk
    }

    /// Where the relative paths of a call with the argument `dirfd` begin.
    fn start(&mut self, fd: Fd) -> Result<Inode> {
        if fd == AT_FDCWD { Ok(ROOT) } else { Ok(self.file(fd)?.inode) }
    }
}

unsafe fn text<'a>(path: *const c_char) -> Result<&'a str> {
    if path.is_null() {
        return Err(libc::EFAULT);
    }
    CStr::from_ptr(path).to_str().map_err(|_| libc::EINVAL)
}

/// Reads at an offset, or else at the descriptor's, which advances.
pub(super) fn read(fd: Fd, at: Option<u64>, count: usize) -> Result<Vec<u8>> {
    if let Kind::KernelFile(rest) = &mut kernel().descriptor(fd)?.kind {
        return Ok(rest.drain(..count.min(rest.len())).collect());
    }

    let mut kernel = begin(Access::Read);
    let OpenFile { inode, offset, .. } = *kernel.file(fd)?;
    let content = &kernel.disk().file(inode)?.cached;
    let rest = content.get(at.unwrap_or(offset) as usize..).unwrap_or_default();
    let bytes = rest[..count.min(rest.len())].to_vec();
    if at.is_none() {
        kernel.file(fd)?.offset += bytes.len() as u64;
    }
    Ok(bytes)
}

/// Writes at an offset, or else at the descriptor's, which advances.
pub(super) fn write(fd: Fd, at: Option<u64>, bytes: &[u8]) -> Result<isize> {
    let mut kernel = begin(Access::Write);
    let (OpenFile { inode, offset, flags }, now) = (*kernel.file(fd)?, kernel.wall_clock());
    let file = kernel.disk().file(inode)?;
    file.modified = now;
    let appends = flags & libc::O_APPEND != 0;
    let start = if appends { file.cached.len() as u64 } else { at.unwrap_or(offset) };
    let is_aligned =
        (start | (bytes.len() | bytes.as_ptr().addr()) as u64).is_multiple_of(BLOCK_BYTES);
    if flags & libc::O_DIRECT != 0 && !is_aligned {
        return Err(libc::EINVAL);
    }
    let count = kernel.disk().write(inode, start as usize, bytes)?;
    bytes.hash(&mut kernel.digest);
    if at.is_none() {
        kernel.file(fd)?.offset = start + count as u64;
    }
    Ok(count.cast_signed())
}

/// The kernel's own files don't wait for a disk that hangs. Source: proc_pid_status(5).
fn open_kernel_file(path: &str) -> Result<Fd> {
    if path != "/proc/self/status" {
        return Err(libc::ENOENT);
    }

    let mut kernel = kernel();
    let used_kib = kernel.hosts[kernel.host()].used_memory_bytes >> 10;
    let content = format!("RssAnon:\t{used_kib} kB\n");
    Ok(kernel.open(Kind::KernelFile(content.into_bytes())))
}

fn is_kernel_file(fd: Fd) -> bool {
    kernel().descriptor(fd).is_ok_and(|descriptor| matches!(descriptor.kind, Kind::KernelFile(_)))
}

fn open(start: Fd, path: &str, flags: c_int) -> Result<Fd> {
    if path.starts_with("/proc/") {
        return open_kernel_file(path);
    }
    let has = |flag| flags & flag != 0;
    let mut kernel = begin(if has(libc::O_CREAT) { Access::Write } else { Access::Read });
    let start = kernel.start(start)?;
    let disk = kernel.disk();
    let inode = match disk.find(start, path) {
        Ok(_) if has(libc::O_EXCL) => return Err(libc::EEXIST),
        Err(_) if has(libc::O_CREAT) => disk.create(start, path, Node::File(File::default()))?,
        found => found?,
    };
    if has(libc::O_DIRECTORY) {
        disk.directory(inode)?;
    } else if has(libc::O_TRUNC) {
        disk.set_length(inode, 0)?;
    }
    Ok(kernel.open(Kind::File(OpenFile { inode, offset: 0, flags })))
}

/// Calls `change` with the file's disk and inode.
fn change_file(
    fd: Fd,
    access: Access,
    change: impl FnOnce(&mut Disk, Inode) -> Result,
) -> Result<c_int> {
    let mut kernel = begin(access);
    let inode = kernel.file(fd)?.inode;
    change(kernel.disk(), inode).map(|()| 0)
}

/// A `DIR`.
struct Listing {
    fd: Fd,
    /// Names, and whether they are directories. The last one is returned first.
    entries: Vec<(String, bool)>,
    current: dirent64,
}

replace! {
    fn open64(path: *const c_char, flags: c_int, _mode: c_uint) -> Fd {
        open(AT_FDCWD, text(path)?, flags)
    }

    fn openat64(start: Fd, path: *const c_char, flags: c_int, _mode: c_uint) -> Fd {
        open(start, text(path)?, flags)
    }

    fn pread64(fd: Fd, buffer: *mut u8, count: usize, at: u64) -> isize {
        read(fd, Some(at), count).map(|bytes| super::copy_out(&bytes, buffer))
    }

    fn pwrite64(fd: Fd, buffer: *const u8, count: usize, at: u64) -> isize {
        write(fd, Some(at), std::slice::from_raw_parts(buffer, count))
    }

    fn lseek64(fd: Fd, distance: i64, from: c_int) -> i64 {
        let mut kernel = kernel();
        let OpenFile { inode, offset, .. } = *kernel.file(fd)?;
        let from = match from {
            libc::SEEK_SET => 0,
            libc::SEEK_CUR => offset,
            libc::SEEK_END => kernel.disk().file(inode)?.cached.len() as u64,
            other => super::unsupported("the seek", other),
        };
        let offset = from.checked_add_signed(distance).ok_or(libc::EINVAL)?;
        kernel.file(fd)?.offset = offset;
        Ok(offset.cast_signed())
    }

    fn fsync(fd: Fd) -> c_int {
        change_file(fd, Access::Sync, Disk::sync)
    }

    fn fdatasync(fd: Fd) -> c_int {
        change_file(fd, Access::Sync, Disk::sync)
    }

    fn ftruncate64(fd: Fd, length: usize) -> c_int {
        change_file(fd, Access::Write, |disk, inode| disk.set_length(inode, length))
    }

    fn fallocate64(fd: Fd, mode: c_int, at: usize, count: usize) -> c_int {
        change_file(fd, Access::Write, |disk, inode| {
            let length = disk.file(inode)?.cached.len();
            if mode & libc::FALLOC_FL_PUNCH_HOLE == 0 {
                return disk.set_length(inode, length.max(at + count));
            }
            disk.write(inode, at.min(length), &vec![0; count.min(length.saturating_sub(at))]).map(drop)
        })
    }

    fn posix_fadvise64(fd: Fd, _at: i64, _count: i64, advice: c_int) -> c_int {
        change_file(fd, Access::Read, |disk, inode| {
            if advice == libc::POSIX_FADV_DONTNEED {
                disk.evict(inode);
            }
            Ok(())
        })
    }

    // No two processes compete for a file.
    fn flock(_fd: Fd, _operation: c_int) -> c_int {
        Ok(0)
    }

    fn mkdir(path: *const c_char, _mode: c_uint) -> c_int {
        let directory = Node::Directory(Directory::default());
        begin(Access::Write).disk().create(ROOT, text(path)?, directory).map(|_| 0)
    }

    fn rename(from: *const c_char, to: *const c_char) -> c_int {
        begin(Access::Write).disk().rename(text(from)?, text(to)?).map(|()| 0)
    }

    fn linkat(_from_start: Fd, from: *const c_char, _to_start: Fd, to: *const c_char, _flags: c_int) -> c_int {
        begin(Access::Write).disk().link(text(from)?, text(to)?).map(|()| 0)
    }

    fn unlinkat(start: Fd, path: *const c_char, flags: c_int) -> c_int {
        let mut kernel = begin(Access::Write);
        let start = kernel.start(start)?;
        kernel.disk().remove(start, text(path)?, flags & libc::AT_REMOVEDIR != 0).map(|()| 0)
    }

    fn unlink(path: *const c_char) -> c_int {
        Ok(unlinkat(AT_FDCWD, path, 0))
    }

    fn statx(start: Fd, path: *const c_char, _flags: c_int, _mask: c_uint, out: *mut libc::statx) -> c_int {
        let path = text(path)?;
        if is_kernel_file(start) {
            out.write_bytes(0, 1);
            ((*out).stx_mask, (*out).stx_mode) = (libc::STATX_BASIC_STATS, (libc::S_IFREG | 0o444) as u16);
            return Ok(0);
        }
        let mut kernel = begin(Access::Read);
        let (start, has_direct_io) = (kernel.start(start)?, kernel.hardware().has_direct_io);
        let inode = kernel.disk().find(start, path)?;
        out.write_bytes(0, 1);
        let out = &mut *out;
        (out.stx_mask, out.stx_ino) = (libc::STATX_BASIC_STATS | libc::STATX_DIOALIGN, inode as u64);
        (out.stx_mode, out.stx_nlink) = ((libc::S_IFDIR | 0o755) as u16, 1);
        if let Ok(File { cached, modified, .. }) = kernel.disk().file(inode) {
            (out.stx_mode, out.stx_size) = ((libc::S_IFREG | 0o644) as u16, cached.len() as u64);
            out.stx_blocks = out.stx_size.next_multiple_of(BLOCK_BYTES) / 512;
            out.stx_mtime.tv_sec = modified.as_secs().cast_signed();
            out.stx_mtime.tv_nsec = modified.subsec_nanos();
        }
        if has_direct_io {
            (out.stx_dio_mem_align, out.stx_dio_offset_align) = (BLOCK_BYTES as u32, BLOCK_BYTES as u32);
        }
        Ok(0)
    }

    fn statvfs64(path: *const c_char, out: *mut libc::statvfs64) -> c_int {
        let mut kernel = begin(Access::Read);
        let disk = kernel.disk();
        disk.find(ROOT, text(path)?)?;
        out.write_bytes(0, 1);
        let (out, free) = (&mut *out, disk.free_bytes() / BLOCK_BYTES);
        (out.f_bsize, out.f_frsize) = (BLOCK_BYTES, BLOCK_BYTES);
        (out.f_blocks, out.f_bfree, out.f_bavail) = (disk.total_bytes / BLOCK_BYTES, free, free);
        Ok(0)
    }

    fn fstatfs64(_fd: Fd, out: *mut libc::statfs64) -> c_int {
        out.write_bytes(0, 1);
        (*out).f_type = libc::EXT4_SUPER_MAGIC;
        Ok(0)
    }

    fn opendir(path: *const c_char) -> *mut Listing {
        Ok(fdopendir(open(AT_FDCWD, text(path)?, libc::O_DIRECTORY)?))
    }

    fn fdopendir(fd: Fd) -> *mut Listing {
        let mut kernel = kernel();
        let inode = kernel.file(fd)?.inode;
        let disk = kernel.disk();
        let entries = disk.directory(inode)?.cached.clone().into_iter();
        let mut entries: Vec<_> =
            entries.map(|(name, child)| (name, disk.directory(child).is_ok())).collect();
        kernel.random.shuffle(&mut entries);
        Ok(Box::into_raw(Box::new(Listing { fd, entries, current: std::mem::zeroed() })))
    }

    fn readdir64(listing: *mut Listing) -> *mut dirent64 {
        let Listing { entries, current, .. } = &mut *listing;
        let (name, is_directory) = entries.pop().ok_or(0)?;
        current.d_type = if is_directory { libc::DT_DIR } else { libc::DT_REG };
        current.d_name.fill(0);
        current.d_name.iter_mut().zip(name.bytes()).for_each(|(out, byte)| *out = byte as c_char);
        Ok(std::ptr::from_mut(current))
    }

    fn dirfd(listing: *mut Listing) -> Fd {
        Ok((*listing).fd)
    }

    fn closedir(listing: *mut Listing) -> c_int {
        kernel().close(Box::from_raw(listing).fd);
        Ok(0)
    }
}
