//! Returns free memory to the operating system.
//!
//! The allocator assigns each page to the thread that filled it. Only that thread can release the
//! page, even if other threads have freed everything on it. So idle threads would keep the memory
//! of thousands of closed connections, unless they release it before they sleep.

use std::cell::Cell;
use std::thread;
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::time::interval;

/// The minimum interval between two releases by a thread, since each one scans all of its pages.
const RELEASE_INTERVAL: Duration = Duration::from_secs(2);

/// How long a task blocks its thread, so that the next task wakes another thread.
const BUSY: Duration = Duration::from_millis(1);

thread_local! {
    static LAST_RELEASE: Cell<Option<Instant>> = const { Cell::new(None) };
}

/// Releases the calling thread's free memory. For a thread that is about to sleep.
pub(crate) fn release_unused() {
    let now = Instant::now();
    let due = |last: Instant| now.duration_since(last) >= RELEASE_INTERVAL;
    if LAST_RELEASE.get().is_none_or(due) {
        LAST_RELEASE.set(Some(now));
        mimalloc::collect(true);
    }
}

/// Wakes all of the runtime's threads regularly. Otherwise a thread that went to sleep just after
/// thousands of clients disconnected would keep their memory until the next client connects.
pub(crate) async fn wake_threads() {
    let threads = Handle::current().metrics().num_workers();
    let mut rounds = interval(RELEASE_INTERVAL * 2);
    loop {
        rounds.tick().await;
        for _ in 0..threads {
            tokio::spawn(async { thread::sleep(BUSY) });
        }
    }
}
