//! Seeded random numbers.

pub use fastrand::Rng;

/// The generator for one part of a run, independent of those for the other parts.
#[must_use]
pub fn for_part(seed: u64, part: u64) -> Rng {
    Rng::with_seed(Rng::with_seed(seed).u64(..) ^ part)
}

/// Random decisions that [`Rng`] lacks.
pub trait RngExt {
    /// Returns true in `percent` of 100 calls.
    fn chance(&mut self, percent: u8) -> bool;

    /// An element of a slice, which is not empty.
    fn pick<T: Copy>(&mut self, from: &[T]) -> T;
}

impl RngExt for Rng {
    fn chance(&mut self, percent: u8) -> bool {
        self.u8(..100) < percent
    }

    fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        from[self.usize(..from.len())]
    }
}
