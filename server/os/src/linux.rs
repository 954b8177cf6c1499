//! The calls on Linux.

use memmap2::MmapMut;
use rustix::fs::{
    Advice, AtFlags, FallocateFlags, OFlags, StatxFlags, fadvise, fallocate, fcntl_setfl, fstatfs,
    statx,
};
use socket2::SockRef;
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::time::Duration;

/// The certificate authorities that the system trusts.
pub const SYSTEM_AUTHORITIES: &str = "/etc/ssl/certs/ca-certificates.crt";

/// The highest soft limit of open files that this process may set. `None` means unlimited.
pub fn open_files_max() -> Option<u64> {
    rustix::process::getrlimit(rustix::process::Resource::Nofile).maximum
}

/// The size of the machine's memory.
pub fn memory_bytes() -> u64 {
    let machine = rustix::system::sysinfo();
    machine.totalram.saturating_mul(machine.mem_unit.into())
}

/// Sets the nice value of the calling thread only.
pub fn set_thread_priority(nice: i32) -> io::Result<()> {
    Ok(rustix::process::setpriority_process(None, nice)?)
}

/// Makes the kernel end the connection when sent data stays unacknowledged for `timeout`.
pub fn set_tcp_user_timeout(stream: &impl AsFd, timeout: Duration) -> io::Result<()> {
    SockRef::from(stream).set_tcp_user_timeout(Some(timeout))
}

/// Makes the kernel repeat a lost packet six times at the same interval before it doubles the interval. That
/// applies only while fewer than four packets are in flight. Source: Linux's `networking/tcp-thin.rst`.
pub fn set_tcp_linear_timeouts(stream: &impl AsFd) -> io::Result<()> {
    SockRef::from(stream).set_tcp_thin_linear_timeouts(true)
}

/// Makes the kernel accept more data only while less than `bytes` wait to be sent. Data that is sent
/// and not acknowledged does not count.
pub fn limit_unsent_bytes(stream: &impl AsFd, bytes: u32) -> io::Result<()> {
    SockRef::from(stream).set_tcp_notsent_lowat(bytes)
}

/// Reserves the blocks of a range, and extends the file to its end. Returns `false` and changes
/// nothing if the file system does not support that.
pub fn allocate(file: &File, at: u64, bytes: u64) -> io::Result<bool> {
    match fallocate(file, FallocateFlags::empty(), at, bytes) {
        Ok(()) => Ok(true),
        Err(rustix::io::Errno::OPNOTSUPP | rustix::io::Errno::NOSYS) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Frees the blocks of a range of zeros if the file system can. The file keeps its length.
pub fn deallocate(file: &File, at: u64, bytes: u64) {
    let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    let _only_costs_space = fallocate(file, flags, at, bytes);
}

/// Drops a file from the page cache. Only advice: file systems in memory ignore it.
pub fn evict(file: &File) {
    let _ = fadvise(file, 0, None, Advice::DontNeed);
}

/// Switches a file to direct I/O in blocks of `block_bytes`, and returns an aligned buffer for it.
/// `None` if the file system is unsuitable; the file is unchanged then.
pub fn enable_direct_io(file: &File, block_bytes: usize, buffer_bytes: usize) -> Option<MmapMut> {
    // Other threads read the growing log through the page cache. These file systems invalidate
    // it after each uncached write. Source of the numbers: statfs(2).
    let is_ext4_or_xfs = matches!(fstatfs(file).ok()?.f_type, 0xef53 | 0x5846_5342);
    // Both alignments are 0 without direct I/O, and before Linux 6.1. Source: statx(2).
    let status = statx(file, "", AtFlags::EMPTY_PATH, StatxFlags::DIOALIGN).ok()?;
    let fits = |alignment: u32| block_bytes.is_multiple_of(alignment as usize);
    if !(is_ext4_or_xfs && fits(status.stx_dio_mem_align) && fits(status.stx_dio_offset_align)) {
        return None;
    }
    let buffer = MmapMut::map_anon(buffer_bytes).ok()?;
    let _only_costs_time = buffer.advise(memmap2::Advice::HugePage);
    fcntl_setfl(file, OFlags::DIRECT).ok()?;
    Some(buffer)
}
