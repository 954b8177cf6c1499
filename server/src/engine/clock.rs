//! The engine's monotonic clock.

use std::time::{Duration, Instant};
use zk_zab::NowMs;

/// The monotonic clock of the consensus and the sessions: milliseconds since the server started.
#[derive(Clone, Copy)]
pub(super) struct Clock {
    pub(super) started: Instant,
}

impl Clock {
    pub(super) fn now(self) -> NowMs {
        NowMs(u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX))
    }

    /// The time of [`Clock::now`] in the type that sessions use.
    pub(super) fn now_ms(self) -> i64 {
        self.ms_at(Instant::now())
    }

    pub(super) fn ms_at(self, at: Instant) -> i64 {
        i64::try_from(at.saturating_duration_since(self.started).as_millis()).unwrap_or(i64::MAX)
    }

    pub(super) fn instant_at_ms(self, ms: i64) -> Instant {
        self.instant_at(ms.max(0).unsigned_abs())
    }

    pub(super) fn instant_at(self, ms: u64) -> Instant {
        self.started + Duration::from_millis(ms)
    }
}
