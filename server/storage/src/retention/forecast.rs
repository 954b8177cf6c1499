//! Forecasts when a volume's headroom is used up.

// No I/O, clock or randomness: see `clippy.toml`.
#![warn(clippy::disallowed_methods, clippy::disallowed_types)]

use std::collections::VecDeque;
use std::time::Duration;

/// A short window finds fast growth early. A long one finds growth in rare steps.
const WINDOWS_MINUTES: [usize; 3] = [60, 6 * 60, SAMPLES_MAX];
const SAMPLES_MAX: usize = 24 * 60;
const HORIZON_MINUTES: u64 = 30 * 24 * 60;

/// A volume's headroom in bytes, once a minute.
#[derive(Debug, Default)]
pub(super) struct Forecast {
    samples: VecDeque<u64>,
}

impl Forecast {
    pub(super) const INTERVAL: Duration = Duration::from_secs(60);

    /// Adds a sample and returns the time left, if the headroom falls steadily: from each quarter of
    /// a window to the next. The slowest fall counts, so a burst has no effect on the rate.
    pub(super) fn add(&mut self, headroom: u64) -> Option<Duration> {
        if self.samples.len() == SAMPLES_MAX {
            self.samples.pop_front();
        }
        self.samples.push_back(headroom);

        let samples = &*self.samples.make_contiguous();
        let minutes_left = WINDOWS_MINUTES.into_iter().filter_map(|window| {
            let quarters = samples[samples.len().checked_sub(window)?..].chunks(window / 4);
            let peaks: Vec<_> = quarters.filter_map(|part| part.iter().max()).collect();
            let falls = peaks.windows(2).map(|pair| pair[0].saturating_sub(*pair[1]));
            let slowest_fall = falls.min()?;
            let minutes_per_quarter = window as u64 / 4;
            headroom.saturating_mul(minutes_per_quarter).checked_div(slowest_fall)
        });
        let minutes = minutes_left.min().filter(|left| *left <= HORIZON_MINUTES)?;
        Some(Duration::from_secs(minutes * 60))
    }
}
