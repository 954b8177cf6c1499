//! The pool of outstanding writes. It keeps the queues between members short, however slow their links or
//! disks are. No write is refused.
//!
//! A commit, a sync or a small write waits behind all earlier writes. So the pool has only as many bytes as
//! the ensemble has lately completed in a second. A slow fsync takes no longer for more writes, so it also
//! covers the time that the disk needs.
//!
//! Each connection may always have a few small writes, and waits for its own replies beyond that. Large writes
//! take turns for their parts of the pool, and keep them until they are answered.

use super::wait_state::WaitState;
use crate::connection::{ConnState, Connection, RequestQueue, Wait};
use crate::request::ClientRequest;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use zk_protocol::client::record::paths_in_request;
use zk_protocol::client::reply::REQUEST_HEADER;

/// The pool of an idle member.
const BYTES_MIN: usize = 128 << 10;
/// Longer writes are large.
const SMALL_BYTES: usize = 64 << 10;
/// A large write takes as many of these parts as it has of the pool's bytes.
const PARTS: usize = 1 << 10;
/// The pool for large writes of an idle member, which knows nothing against its links.
const LARGE_BYTES_MIN: usize = 8 << 20;
/// That of a standalone server, which has no links to keep busy.
const STANDALONE_BYTES: usize = 1 << 20;
/// A multi also counts by its operations. Those of a whole pool keep the leader's engine and every member's
/// locks busy for tens of milliseconds, however fast the network is.
const OPERATIONS_PER_PART: usize = 40;
/// A connection with fewer outstanding bytes never waits for the others.
const CONNECTION_BYTES_MIN: usize = 16 << 10;
/// How long the outstanding writes should take at most.
const DRAIN_TIME: Duration = Duration::from_secs(1);
/// How many times the disk's time is added. A write waits for two fsyncs, and the age of an unfinished
/// one is half of its time on average.
const DISK_TIMES: u32 = 4;
/// The shortest time over which the rate is measured.
const SAMPLE_TIME: Duration = Duration::from_millis(200);

/// The limit on the bytes of this member's outstanding writes.
pub struct WritePool {
    /// The two sums wrap around.
    submitted_bytes: AtomicUsize,
    finished_bytes: AtomicUsize,
    bytes_max: Arc<AtomicUsize>,
    sample: Mutex<Sample>,
    parts: Arc<Semaphore>,
    /// The one place in the queue for `parts` of all connections without a namespace.
    turn: Arc<Semaphore>,
}

/// The current measurement of the rate.
struct Sample {
    began: Instant,
    /// [`WritePool::finished_bytes`] then.
    finished_bytes: usize,
    /// The longest recent write to the disk. It decays with each sample.
    disk_time: Duration,
}

impl Default for WritePool {
    /// Without a limit, until [`WritePool::adjust`] is called.
    fn default() -> Self {
        WritePool {
            submitted_bytes: AtomicUsize::new(0),
            finished_bytes: AtomicUsize::new(0),
            bytes_max: Arc::new(AtomicUsize::new(usize::MAX)),
            parts: Arc::new(Semaphore::new(PARTS)),
            turn: Arc::new(Semaphore::new(1)),
            sample: Mutex::new(Sample {
                began: Instant::now(),
                finished_bytes: 0,
                disk_time: Duration::ZERO,
            }),
        }
    }
}

impl WritePool {
    /// Sets the limit to what was completed lately. A member of an ensemble calls it several times a second.
    /// `disk_wait` is the age of its log's oldest unfinished write.
    pub fn adjust(&self, now: Instant, disk_wait: Duration) {
        let mut sample = self.sample.lock();
        sample.disk_time = sample.disk_time.max(disk_wait);
        let elapsed = now.saturating_duration_since(sample.began);
        if elapsed < SAMPLE_TIME {
            return;
        }

        let finished = self.finished_bytes.load(Relaxed);
        let drain_time = DRAIN_TIME + sample.disk_time * DISK_TIMES;
        let bytes = finished.wrapping_sub(sample.finished_bytes) as f64
            * drain_time.div_duration_f64(elapsed);
        // Writes finish in batches, so one sample says little. Before the first sample there is no limit,
        // and the limit then starts at its minimum.
        let earlier = self.bytes_max.load(Relaxed);
        let is_first_sample = earlier == usize::MAX;
        let smoothed = if is_first_sample { 0 } else { earlier / 4 * 3 + bytes as usize / 4 };
        self.bytes_max.store(smoothed.max(BYTES_MIN), Relaxed);
        *sample =
            Sample { began: now, finished_bytes: finished, disk_time: sample.disk_time * 3 / 4 };
    }

    #[inline]
    pub(crate) fn add_submitted(&self, bytes: usize) {
        self.submitted_bytes.fetch_add(bytes, Relaxed);
    }

    pub(crate) fn add_finished(&self, bytes: usize) {
        self.finished_bytes.fetch_add(bytes, Relaxed);
    }

    /// Whether a connection's next write must wait for one of its earlier ones.
    #[inline]
    pub(super) fn is_full_for(&self, queue: &RequestQueue) -> bool {
        if queue.held_bytes() < CONNECTION_BYTES_MIN {
            return false;
        }
        // In this order, the difference can't be negative.
        let finished = self.finished_bytes.load(Relaxed);
        self.submitted_bytes.load(Relaxed).wrapping_sub(finished) >= self.bytes_max.load(Relaxed)
    }

    /// Returns a large write's parts, and `None` for a small one. If too few are free, the connection joins
    /// the queue for them.
    #[inline]
    pub(super) fn take_parts(
        &self,
        write: ClientRequest<'_>,
        connection: &Connection,
        state: &ConnState,
        waiting: &mut WaitState,
    ) -> Result<Option<OwnedSemaphorePermit>, Wait> {
        let bytes = REQUEST_HEADER + write.body.len();
        if bytes <= SMALL_BYTES {
            return Ok(None);
        }
        if waiting.large_write.is_requested() {
            return Err(Wait::Semaphore);
        }

        let operations = paths_in_request(write.op, write.body).count();
        let bytes_max = Arc::clone(&self.bytes_max);
        let count = move || count_parts(bytes, operations, bytes_max.load(Relaxed));
        Arc::clone(&self.parts).try_acquire_many_owned(count()).map(Some).map_err(|_| {
            let turn = state.share().map_or(&self.turn, |share| &share.namespace.large_write);
            waiting.large_write.request(&self.parts, count, Some(turn), connection);
            Wait::Semaphore
        })
    }
}

fn count_parts(bytes: usize, operations: usize, pool_bytes: usize) -> u32 {
    let pool_bytes =
        if pool_bytes == usize::MAX { STANDALONE_BYTES } else { pool_bytes.max(LARGE_BYTES_MIN) };
    let count = (bytes / (pool_bytes / PARTS)).max(operations / OPERATIONS_PER_PART);
    count.clamp(1, PARTS) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queue_of(bytes: usize) -> RequestQueue {
        let mut queue = RequestQueue::default();
        queue.pretend_to_hold(bytes);
        queue
    }

    #[test]
    fn the_window_follows_what_the_ensemble_completes_and_spares_small_queues() {
        let (window, start) = (WritePool::default(), Instant::now());
        let (small, large) = (queue_of(CONNECTION_BYTES_MIN - 1), queue_of(CONNECTION_BYTES_MIN));
        window.add_submitted(1 << 20);
        assert!(!window.is_full_for(&large), "a standalone server has no window");

        window.adjust(start + DRAIN_TIME, Duration::ZERO);
        assert!(window.is_full_for(&large) && !window.is_full_for(&small));

        window.add_submitted(10 << 20);
        window.add_finished(10 << 20);
        window.adjust(start + DRAIN_TIME * 2, Duration::ZERO);
        assert!(!window.is_full_for(&large));

        (3..10).for_each(|seconds| window.adjust(start + DRAIN_TIME * seconds, Duration::ZERO));
        assert!(window.is_full_for(&large), "nothing was completed since");
    }

    #[test]
    fn more_large_writes_fit_into_a_larger_pool_but_not_more_operations() {
        let fitting = |bytes, operations, pool| PARTS as u32 / count_parts(bytes, operations, pool);
        assert_eq!([BYTES_MIN, 30 << 20].map(|pool| fitting(600_000, 1, pool)), [14, 53]);
        assert_eq!([BYTES_MIN, 30 << 20].map(|pool| fitting(600_000, 20_000, pool)), [2, 2]);
    }

    #[test]
    fn the_window_grows_while_only_the_disk_is_slow() {
        const SAMPLES_PER_FSYNC: u32 = 5;
        let (window, start) = (WritePool::default(), Instant::now());
        let mut admitted = 0;
        for sample in 1..=10 * SAMPLES_PER_FSYNC {
            // The writes wait for two fsyncs.
            let completes = sample.is_multiple_of(2 * SAMPLES_PER_FSYNC);
            window.add_finished(if completes { admitted } else { 0 });
            window.adjust(start + SAMPLE_TIME * sample, SAMPLE_TIME * (sample % SAMPLES_PER_FSYNC));
            if completes || admitted == 0 {
                admitted = window.bytes_max.load(Relaxed);
            }
        }
        assert!(admitted > 100 * BYTES_MIN, "{admitted} bytes");
    }
}
