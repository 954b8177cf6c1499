//! Standard error of a server, which does not wait for its reader.
//!
//! A container's log driver stops reading while its backend is down. That happens to all members at
//! once, so it must not stop them. A file can be on a disk that hangs.

use crate::METRICS;
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{mem, thread};
use tracing::warn;

/// Enough for several thousand lines.
const QUEUE_BYTES_MAX: usize = 1 << 20;
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

static HAS_THREAD: AtomicBool = AtomicBool::new(false);
static QUEUE: Mutex<Queue> = Mutex::new(Queue { lines: VecDeque::new(), bytes: 0, dropped: 0 });
/// Notified when a line is added or written.
static CHANGED: Condvar = Condvar::new();

struct Queue {
    lines: VecDeque<Vec<u8>>,
    /// Includes the line that is being written.
    bytes: usize,
    /// Dropped lines that no warning has reported yet.
    dropped: u64,
}

/// Takes whole lines. After [`start_thread`], it queues them, or drops them while the queue is full.
pub struct Lines;

impl Write for Lines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if !HAS_THREAD.load(Ordering::Relaxed) {
            return io::stderr().write_all(line).map(|()| line.len());
        }
        let mut queue = QUEUE.lock();
        if queue.bytes < QUEUE_BYTES_MAX {
            queue.bytes += line.len();
            queue.lines.push_back(line.to_vec());
            CHANGED.notify_all();
        } else {
            queue.dropped += 1;
            METRICS.log_lines_dropped.add(1);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Starts the thread that writes the lines.
pub fn start_thread() -> io::Result<()> {
    thread::Builder::new().name("stderr".into()).spawn(write_lines)?;
    HAS_THREAD.store(true, Ordering::Relaxed);
    Ok(())
}

/// Waits up to a second for the queued lines. Call it before the process ends.
pub fn flush() {
    CHANGED.wait_while_for(&mut QUEUE.lock(), |queue| queue.bytes > 0, FLUSH_TIMEOUT);
}

/// Calls [`flush`] at every return from a function, and after a panic.
pub struct FlushOnDrop;

impl Drop for FlushOnDrop {
    fn drop(&mut self) {
        flush();
    }
}

/// The loop of the thread that writes queued lines to standard error. After lines were dropped, it
/// logs their number once the queue is less than half full.
fn write_lines() {
    let mut queue = QUEUE.lock();
    loop {
        if queue.dropped > 0 && queue.bytes < QUEUE_BYTES_MAX / 2 {
            let lines = mem::take(&mut queue.dropped);
            MutexGuard::unlocked(&mut queue, || {
                warn!(
                    lines,
                    "dropped log lines: standard error was not read in time; check the log collector"
                );
            });
        }
        let Some(line) = queue.lines.pop_front() else {
            CHANGED.wait(&mut queue);
            continue;
        };
        // One system call for each line, so that the audit log can share the pipe.
        if MutexGuard::unlocked(&mut queue, || io::stderr().write_all(&line)).is_err() {
            METRICS.log_lines_dropped.add(1);
        }
        queue.bytes -= line.len();
        CHANGED.notify_all();
    }
}
