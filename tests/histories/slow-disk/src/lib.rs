//! Makes the fsyncs of a program slow, if it is loaded with `LD_PRELOAD`: replaces the C library's
//! `fsync` and `fdatasync`, and waits before each for as many milliseconds as the file named by
//! `SLOW_DISK` contains. A lower number in the file also ends the waits that have begun.

use std::time::{Duration, Instant};

/// How often a wait reads the file again.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// `fsync(2)` after the delay.
#[unsafe(no_mangle)]
pub extern "C" fn fsync(file: libc::c_int) -> libc::c_int {
    sync(libc::SYS_fsync, file)
}

/// `fdatasync(2)` after the delay.
#[unsafe(no_mangle)]
pub extern "C" fn fdatasync(file: libc::c_int) -> libc::c_int {
    sync(libc::SYS_fdatasync, file)
}

fn delay() -> Option<Duration> {
    let text = std::fs::read_to_string(std::env::var_os("SLOW_DISK")?).ok()?;
    text.trim().parse().ok().map(Duration::from_millis)
}

fn sync(call: libc::c_long, file: libc::c_int) -> libc::c_int {
    let began = Instant::now();
    while let Some(left) = delay().and_then(|delay| delay.checked_sub(began.elapsed())) {
        std::thread::sleep(left.min(POLL_INTERVAL));
    }
    // SAFETY: both calls take only a file descriptor and fail if it is invalid.
    let result = unsafe { libc::syscall(call, file) };
    libc::c_int::try_from(result).unwrap_or(-1)
}
