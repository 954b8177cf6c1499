//! Attributes the work of this member to its clients.

use super::sampler::{Sampler, SamplingPeriod};
use super::windows::LoadWindows;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Instant;
use zk_admin_api::usage::{Client, Counts, UsageReport, Window};
use zk_protocol::client::OpCode;
use zk_protocol::client::describe::operation_name;

/// Requests and replies of this size always count: they may be too rare for the samples.
pub(crate) const LARGE_BYTES: usize = 256 << 10;

/// Measures the load. Takes no samples before the first [`LoadMeter::start_second`].
#[derive(Default)]
pub struct LoadMeter {
    /// One in this many pieces of work is measured; none while it is 0.
    period: AtomicU32,
    /// No other lock is taken while this one is held.
    recorded: Mutex<(LoadWindows, SamplingPeriod)>,
}

/// A piece of work that is selected for measuring.
#[derive(Clone, Copy)]
pub(crate) struct LoadSample {
    weight: u64,
    started: Instant,
}

impl LoadSample {
    /// Starts timing a piece of work that stands for `weight` pieces.
    pub(crate) fn start(weight: u64) -> Self {
        LoadSample { weight, started: Instant::now() }
    }
}

impl LoadMeter {
    /// Advances the windows to `now_s`, the seconds since the start, and adapts the sampling
    /// period. Call it every second, so that requests need no clock.
    pub fn start_second(&self, now_s: u64) {
        let (windows, period) = &mut *self.recorded.lock();
        windows.advance(now_s);
        self.period.store(period.start_second(), Relaxed);
    }

    /// The heaviest sources of load in a window.
    pub fn report(&self, window: Window) -> UsageReport {
        let windows = self.recorded.lock().0.clone();
        windows.report(window)
    }

    /// Decides whether the connection's next piece of work is measured.
    #[inline]
    pub(crate) fn sample(&self, sampler: &mut Sampler) -> Option<LoadSample> {
        let weight = sampler.next_weight(self.period.load(Relaxed));
        (weight > 0).then(|| LoadSample::start(weight))
    }

    /// Records work that has just ended, and is a sample or has [`LARGE_BYTES`]. `describe` returns
    /// its client and path, and runs after the time is taken.
    #[cold]
    pub(crate) fn record<P: AsRef<str>>(
        &self,
        sample: Option<LoadSample>,
        op: OpCode,
        counts: Counts,
        describe: impl FnOnce() -> (Client, P),
    ) {
        let (weight, time_ns) = sample
            .map_or((0, 0), |sample| (sample.weight, sample.started.elapsed().as_nanos() as u64));
        let is_large = counts.bytes >= LARGE_BYTES as u64;
        let mut estimate = Counts { time_ns: time_ns.saturating_mul(weight), ..Counts::default() };
        estimate.add(counts, if is_large { 1 } else { weight });
        let (client, path) = describe();
        let (windows, period) = &mut *self.recorded.lock();
        windows.add(&client, operation_name(op), path.as_ref(), estimate);
        if self.period.load(Relaxed) > 0 {
            self.period.store(period.add_sample(weight), Relaxed);
        }
    }
}

/// The counts of one request with its reply.
pub(crate) fn one_request(bytes: usize, has_set_watch: bool) -> Counts {
    Counts {
        requests: 1,
        bytes: bytes as u64,
        watches: has_set_watch.into(),
        time_ns: 0,
        limited: 0,
    }
}
