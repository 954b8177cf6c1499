//! Selects the events that are measured. Reading the clock takes a tenth as long as a whole read.
//!
//! Each thread measures its first events of every second, then fewer and fewer. A measured event
//! also counts for those skipped before it, so counts and rates stay right.

use std::cell::Cell;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::{Duration, Instant};
use zk_protocol::ids::WallMs;

/// The longest distance between two samples. The mean distance is half of it.
const DISTANCE_MAX: u32 = 1_024;
/// The longest distance grows by one with this many events of the current second.
const EVENTS_PER_STEP: u32 = 4;

/// Seconds since the engine started.
static CLOCK: AtomicU32 = AtomicU32::new(0);

/// Advances the coarse clock of samples and quantiles.
pub fn set_clock(uptime: Duration) {
    let second = uptime.as_secs() as u32;
    // All threads read it, so it is written only when it changes.
    if clock() < second {
        CLOCK.store(second, Relaxed);
    }
}

pub(crate) fn clock() -> u32 {
    CLOCK.load(Relaxed)
}

/// A kind of event. Each is sampled independently.
#[derive(Clone, Copy)]
pub enum Site {
    /// A read from a client's socket.
    Input,
    /// The requests of such a read.
    RequestBatch,
    /// A read request.
    Read,
    /// The reads that waited for a write.
    QueuedReads,
    /// Writes on their way to the engine.
    Submit,
    /// A request that becomes a transaction.
    Prepare,
    /// A batch that is passed to the log.
    Append,
    /// A batch in the queue of the log's thread.
    LogQueue,
    /// One write and sync of the log.
    LogBatch,
    /// A packet in the queue to a learner.
    ToLearner,
    /// A message from the leader.
    FromLeader,
    /// A commit.
    Commit,
    /// The transactions that the engine applies together.
    ApplyBatch,
    /// Those that are applied while the tree is locked once.
    ApplyPiece,
    /// One applied transaction.
    Apply,
    /// The reply to a write.
    Reply,
}

const SITES: usize = Site::Reply as usize + 1;

/// An event that is measured.
#[derive(Clone, Copy, Debug)]
pub struct Sample {
    /// The number of events that it stands for.
    pub weight: u32,
    /// When it began.
    pub at: Instant,
}

/// Counts an event, and returns a sample if it is to be measured.
#[inline]
pub fn sample(site: Site) -> Option<Sample> {
    thread_local! {
        static SAMPLERS: [Sampler; SITES] = const { [const { Sampler::new() }; SITES] };
    }
    let weight = SAMPLERS.with(|samplers| samplers[site as usize].count(clock()))?;
    let at = Instant::now();
    Some(Sample { weight, at })
}

struct Sampler {
    /// Events until the next sample, of `distance` since the last one.
    remaining: Cell<u32>,
    distance: Cell<u32>,
    second: Cell<u32>,
    events_in_second: Cell<u32>,
    random: Cell<u32>,
}

impl Sampler {
    const fn new() -> Self {
        Sampler {
            remaining: Cell::new(1),
            distance: Cell::new(1),
            second: Cell::new(0),
            events_in_second: Cell::new(0),
            random: Cell::new(0),
        }
    }

    /// Counts an event. If it is selected, returns its weight: the number of events since the last
    /// sample. The first event of each second is always selected.
    #[inline]
    fn count(&self, second: u32) -> Option<u32> {
        self.remaining.update(|remaining| remaining - 1);
        (self.remaining.get() == 0 || self.second.get() != second).then(|| self.select(second))
    }

    /// Makes the current event a sample, and returns its weight. Also chooses the distance to the
    /// next sample, which grows with the number of events in this second.
    #[cold]
    fn select(&self, second: u32) -> u32 {
        let weight = self.distance.get() - self.remaining.get();
        let events = if self.second.replace(second) == second {
            self.events_in_second.get().saturating_add(weight)
        } else {
            0
        };
        self.events_in_second.set(events);
        // With a fixed distance, a client that alternates two requests would show only one.
        // This is the linear congruential generator of Numerical Recipes; its low bits are poor.
        self.random.update(|state| state.wrapping_mul(1_664_525).wrapping_add(1_013_904_223));
        let longest = (events / EVENTS_PER_STEP).clamp(1, DISTANCE_MAX);
        self.distance.set(1 + (self.random.get() >> 16) % longest);
        self.remaining.set(self.distance.get());
        weight
    }
}

/// Milliseconds, with their fraction.
pub fn ms(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1e3
}

/// Whole milliseconds since a transaction's time, which is from the leader's clock.
pub fn age_ms(time: WallMs) -> f64 {
    zk_os::now().0.saturating_sub(time.0).max(0) as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_of_many_events_are_measured_and_their_weights_count_all() {
        let sampler = Sampler::new();
        let (mut samples, mut weights) = (0, [0, 0]);
        for event in 0..1_000_000 {
            if let Some(weight) = sampler.count(0) {
                samples += 1;
                weights[event % 2] += weight;
            }
        }
        assert!(samples < 2_500, "{samples}");
        assert!(weights.iter().all(|sum| *sum > 450_000), "{weights:?}");
        let rest = sampler.count(1).unwrap();
        assert_eq!(weights[0] + weights[1] + rest, 1_000_001);
        assert!((0..8).all(|_| sampler.count(1) == Some(1)));
    }
}
