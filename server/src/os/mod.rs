//! The calls that differ between Linux and macOS. No other module depends on the target system.
//!
//! Syncs need nothing here. On macOS, `fsync` leaves the data in the drive's cache, and only
//! `fcntl(F_FULLFSYNC)` makes it durable. `File::sync_all` and `File::sync_data` both make that call
//! on Apple's systems. Source: `fsync` and `datasync` in Rust's `library/std/src/sys/fs/unix.rs`.
//! So the server syncs files and directories only with these two methods, never with rustix or
//! `O_DSYNC`.
//!
//! Code that reads `/proc` or `/sys` treats a missing file as an unknown value.

#[cfg_attr(target_os = "linux", path = "linux.rs")]
#[cfg_attr(target_os = "macos", path = "macos.rs")]
mod target;

pub(crate) use target::*;
