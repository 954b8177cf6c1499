//! Threads for work that is not urgent.

use std::io;
use std::thread::{Builder, JoinHandle};

/// While all processors are busy, the thread gets about a tenth of a normal thread's time.
const NICE: i32 = 10;

/// Runs `work` on a low-priority thread. `work` must not hold a lock that other threads need: they
/// would have to wait until this thread gets a processor.
pub fn spawn<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<JoinHandle<T>> {
    Builder::new().name(name.to_owned()).spawn(move || {
        lower_priority();
        work()
    })
}

/// Permanently lowers the priority of the calling thread.
pub(crate) fn lower_priority() {
    if let Err(error) = crate::set_thread_priority(NICE) {
        tracing::debug!(%error, "could not lower the priority of a background thread");
    }
}

/// Drops a value with up to millions of allocations on a new thread. That has normal priority,
/// because the value's successor needs the memory.
pub fn drop_on_thread(value: impl Send + 'static) {
    if let Err(error) = Builder::new().name("drop".into()).spawn(|| drop(value)) {
        tracing::debug!(%error, "can't start a thread to free memory; freed it here");
    }
}
