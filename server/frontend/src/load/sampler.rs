//! Selects the work that is measured, since measuring costs more than answering a read.
//!
//! With a period of `n`, each piece of work is selected with the probability 1/`n` and then counts
//! `n` times. The period follows the load, so the cost per second is nearly constant.

const SAMPLES_PER_SECOND: u64 = 500;

/// One connection's random numbers. A plain counter would miss parts of a repeating pattern.
#[derive(Debug)]
pub(crate) struct Sampler(u64);

impl Sampler {
    pub(crate) fn new(seed: u64) -> Self {
        Sampler(seed)
    }

    /// How many times the next piece of work counts: `period` or 0.
    #[inline]
    pub(crate) fn next_weight(&mut self, period: u32) -> u64 {
        // Source: Knuth's linear congruential generator for MMIX.
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        let period = u64::from(period);
        if (self.0 >> 32) * period < 1 << 32 { period } else { 0 }
    }
}

/// Derives the period from the weights of this second and the previous one.
#[derive(Debug, Default)]
pub(super) struct SamplingPeriod {
    previous: u64,
    current: u64,
}

impl SamplingPeriod {
    /// Counts a sample that stands for `weight` pieces of work. Returns the period that yields
    /// about [`SAMPLES_PER_SECOND`] at the current load.
    pub(super) fn add_sample(&mut self, weight: u64) -> u32 {
        self.current = self.current.saturating_add(weight);
        let period = self.current.max(self.previous) / SAMPLES_PER_SECOND + 1;
        u32::try_from(period).unwrap_or(u32::MAX)
    }

    /// Makes the current second the previous one. Returns the period for the new second.
    pub(super) fn start_second(&mut self) -> u32 {
        self.previous = std::mem::take(&mut self.current);
        self.add_sample(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn light_load_is_counted_exactly_and_heavy_load_is_estimated_from_few_samples() {
        let (mut sampler, mut control) = (Sampler::new(1), SamplingPeriod::default());
        let mut run_second = |requests| {
            let (mut period, mut samples, mut estimate) = (control.start_second(), 0, 0);
            for _ in 0..requests {
                let weight = sampler.next_weight(period);
                if weight > 0 {
                    period = control.add_sample(weight);
                    samples += 1;
                    estimate += weight;
                }
            }
            (samples, estimate)
        };
        for samples_max in [5000, 600, 600] {
            let (samples, estimate) = run_second(1_000_000);
            assert!(samples < samples_max, "{samples}");
            assert!((850_000..1_150_000).contains(&estimate), "{estimate}");
        }
        run_second(0);
        assert_eq!(run_second(499), (499, 499));
    }
}
