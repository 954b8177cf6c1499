//! The calls on macOS, where the server is meant for development. `linux.rs` documents them.

#![allow(missing_docs)]

use memmap2::MmapMut;
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::time::Duration;

pub const SYSTEM_AUTHORITIES: &str = "/etc/ssl/cert.pem";

/// The hard limit is usually unlimited, which is not valid as a soft limit. Source: setrlimit(2).
pub fn open_files_max() -> Option<u64> {
    const OPEN_MAX: u64 = 10_240;
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    let valid = limit.maximum.unwrap_or(OPEN_MAX).min(OPEN_MAX);
    // The user may have set a higher one.
    limit.current.map(|current| current.max(valid))
}

pub fn memory_bytes() -> u64 {
    // SAFETY: `sysconf` takes no pointer.
    let value = |name| u64::try_from(unsafe { libc::sysconf(name) }).unwrap_or(0);
    value(libc::_SC_PHYS_PAGES).saturating_mul(value(libc::_SC_PAGESIZE))
}

/// Does nothing, because a nice value would apply to the whole process.
pub fn set_thread_priority(_: i32) -> io::Result<()> {
    Ok(())
}

/// Does nothing, so the system's timeouts for retransmissions and keepalive probes apply.
pub fn set_tcp_user_timeout(_: &impl AsFd, _: Duration) -> io::Result<()> {
    Ok(())
}

/// Does nothing, so each retransmission waits twice as long as the last one.
pub fn set_tcp_linear_timeouts(_: &impl AsFd) -> io::Result<()> {
    Ok(())
}

/// Does nothing, so the size of the socket's buffer is the limit.
pub fn limit_unsent_bytes(_: &impl AsFd, _: u32) -> io::Result<()> {
    Ok(())
}

/// Reserves nothing: APFS copies on write, so a write can need new blocks anyway.
pub fn allocate(_: &File, _: u64, _: u64) -> io::Result<bool> {
    Ok(false)
}

pub fn deallocate(_: &File, _: u64, _: u64) {}

pub fn evict(_: &File) {}

pub fn enable_direct_io(_: &File, _: usize, _: usize) -> Option<MmapMut> {
    None
}
