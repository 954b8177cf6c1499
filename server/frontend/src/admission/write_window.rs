//! Keeps the queues between members short, however slow their links or disks are.
//!
//! A commit, a sync or a small write waits behind all earlier writes. So this member's clients may have only
//! as many bytes outstanding as the ensemble has lately completed in a second. Beyond that, each connection
//! may still have one write, or a few small ones. No write is refused, and the connections take turns.
//!
//! A slow fsync takes no longer for more writes. So the window also covers the time that the disk needs.

use crate::connection::RequestQueue;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// The window of an idle member.
const BYTES_MIN: usize = 128 << 10;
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
pub struct WriteWindow {
    /// The two sums wrap around.
    submitted_bytes: AtomicUsize,
    finished_bytes: AtomicUsize,
    bytes_max: AtomicUsize,
    sample: Mutex<Sample>,
}

/// The current measurement of the rate.
struct Sample {
    began: Instant,
    /// [`WriteWindow::finished_bytes`] then.
    finished_bytes: usize,
    /// The longest recent write to the disk. It decays with each sample.
    disk_time: Duration,
}

impl Default for WriteWindow {
    /// Without a limit, until [`WriteWindow::adjust`] is called.
    fn default() -> Self {
        WriteWindow {
            submitted_bytes: AtomicUsize::new(0),
            finished_bytes: AtomicUsize::new(0),
            bytes_max: AtomicUsize::new(usize::MAX),
            sample: Mutex::new(Sample {
                began: Instant::now(),
                finished_bytes: 0,
                disk_time: Duration::ZERO,
            }),
        }
    }
}

impl WriteWindow {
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
        let (window, start) = (WriteWindow::default(), Instant::now());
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
    fn the_window_grows_while_only_the_disk_is_slow() {
        const SAMPLES_PER_FSYNC: u32 = 5;
        let (window, start) = (WriteWindow::default(), Instant::now());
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
