//! Converts a time span between the clocks of two machines.

/// Sessions never expire early as long as no monotonic clock of a member or client runs faster than
/// another one by more than this. A clock that stops while its machine is suspended breaks the bound.
pub const CLOCK_DRIFT_PERCENT_MAX: i64 = 1;

/// Clocks are read in whole milliseconds.
const ROUNDING_MS: i64 = 1;

/// How long to wait until `ms` have passed on every other clock.
pub(crate) fn at_least_ms(ms: i64) -> i64 {
    ms.saturating_mul(100 + CLOCK_DRIFT_PERCENT_MAX).saturating_add(99) / 100 + ROUNDING_MS
}

/// A time span that ends before `ms` have passed on any other clock.
pub(crate) fn at_most_ms(ms: i64) -> i64 {
    ms.saturating_mul(100) / (100 + CLOCK_DRIFT_PERCENT_MAX) - ROUNDING_MS
}
