//! The totals and recent quantiles of a series of values, in bounded memory.

use std::collections::BTreeMap;
use std::mem;

/// Quantiles cover the current and the previous window.
const WINDOW_SECONDS: u32 = 60;
/// Dropping these bits of an `f32` rounds it down by less than a sixteenth.
const DROPPED_BITS: u32 = 19;

#[derive(Clone, Debug, Default)]
pub(crate) struct Distribution {
    pub(crate) count: u64,
    pub(crate) sum: f64,
    pub(crate) min: f64,
    pub(crate) max: f64,
    /// For each bound of a histogram, the values between the previous bound and it.
    pub(crate) buckets: Vec<u64>,
    window: u32,
    /// How often each rounded value occurred, in the previous and in the current window.
    recent: BTreeMap<u32, [u64; 2]>,
}

impl Distribution {
    /// Records `value` as if it had occurred `weight` times. `bounds` are the upper bounds of a
    /// histogram, empty for other metrics. `second` is the time on the coarse clock.
    pub(crate) fn add(&mut self, value: f64, weight: u64, bounds: &[f64], second: u32) {
        self.min = if self.count == 0 { value } else { self.min.min(value) };
        self.max = self.max.max(value);
        self.count += weight;
        self.sum += value * weight as f64;
        self.buckets.resize(bounds.len(), 0);
        let index = bounds.partition_point(|bound| *bound < value);
        if let Some(bucket) = self.buckets.get_mut(index) {
            *bucket += weight;
        }
        self.expire(second);
        let rounded = (value as f32).to_bits() >> DROPPED_BITS;
        self.recent.entry(rounded).or_default()[1] += weight;
    }

    /// Removes the values of old windows from the quantiles.
    pub(crate) fn expire(&mut self, second: u32) {
        let window = self.window.max(second / WINDOW_SECONDS);
        let windows_passed = window - mem::replace(&mut self.window, window);
        match windows_passed {
            0 => {}
            1 => self.recent.retain(|_, [previous, current]| {
                *previous = mem::take(current);
                *previous > 0
            }),
            _ => self.recent.clear(),
        }
    }

    /// The approximate value that this `fraction` of the recent values does not exceed. `None`
    /// without recent values.
    pub(crate) fn quantile(&self, fraction: f64) -> Option<f64> {
        let rank = self.recent.values().flatten().sum::<u64>() as f64 * fraction;
        let mut seen = 0;
        let (rounded, _) = self.recent.iter().find(|(_, [previous, current])| {
            seen += previous + current;
            seen as f64 >= rank
        })?;
        Some(f64::from(f32::from_bits(rounded << DROPPED_BITS)).max(self.min))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_cover_two_windows_and_totals_cover_everything() {
        let mut values = Distribution::default();
        for value in 1..=1_000 {
            values.add(value.into(), 1, &[], 59);
        }
        assert_eq!(values.quantile(0.5), Some(496.0));
        values.add(3.0, 9_000, &[], 60);
        assert_eq!(values.quantile(0.5), Some(3.0));
        assert_eq!(values.quantile(0.99), Some(896.0));
        values.expire(120);
        assert_eq!(values.quantile(0.99), Some(3.0));
        values.expire(240);
        assert_eq!(values.quantile(0.5), None);
        assert_eq!((values.count, values.sum), (10_000, 527_500.0));
        assert_eq!((values.min, values.max), (1.0, 1_000.0));
    }
}
