//! The time by which sessions expire. It does not count while their clients can't renew them: while this
//! process is paused, and while a leader has no quorum. It never runs faster than the engine's clock.

use crate::engine::clock::Clock;
use std::time::Instant;

/// Longer than any wait of the engine, and than two rounds of pings.
const RUN_ON_MS_MAX: i64 = 750;

/// A clock in milliseconds that stops unless [`SessionClock::run_on`] is called.
pub(super) struct SessionClock {
    clock: Clock,
    run_on_ms: i64,
    /// On the engine's clock.
    stops_at_ms: i64,
    /// How far it is behind the engine's clock, without the present stop.
    stopped_ms: i64,
}

impl SessionClock {
    pub(super) fn new(clock: Clock, tick_ms: i32) -> Self {
        // The engine runs twice a tick.
        let run_on_ms = (i64::from(tick_ms) * 3 / 4).clamp(1, RUN_ON_MS_MAX);
        SessionClock { clock, run_on_ms, stops_at_ms: 0, stopped_ms: 0 }
    }

    pub(super) fn now_ms(&self) -> i64 {
        self.clock.now_ms().min(self.stops_at_ms) - self.stopped_ms
    }

    /// Keeps this clock running for the next `run_on_ms`, and restarts it if it has stopped. Call
    /// this whenever clients can renew their sessions.
    pub(super) fn run_on(&mut self) {
        let now_ms = self.clock.now_ms();
        self.stopped_ms += (now_ms - self.stops_at_ms).max(0);
        self.stops_at_ms = now_ms + self.run_on_ms;
    }

    /// The time of the engine's clock at which this one shows `at_ms`, if it does not stop again.
    pub(super) fn to_engine_ms(&self, at_ms: i64) -> i64 {
        at_ms.saturating_add(self.stopped_ms)
    }

    /// When this clock shows `at_ms`. `None` if it stops before.
    pub(super) fn instant_at(&self, at_ms: i64) -> Option<Instant> {
        let at_ms = self.to_engine_ms(at_ms);
        (at_ms <= self.stops_at_ms).then(|| self.clock.instant_at(at_ms.max(0).unsigned_abs()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_pause_counts_only_until_the_clock_stops() {
        let mut clock = SessionClock::new(Clock { started: Instant::now() }, 2_000);
        clock.run_on();
        let stops_at_ms = clock.stops_at_ms - clock.stopped_ms;
        assert!(
            clock.instant_at(stops_at_ms).is_some() && clock.instant_at(stops_at_ms + 1).is_none()
        );

        clock.clock.started -= Duration::from_secs(60);
        assert_eq!(clock.now_ms(), stops_at_ms);
        clock.run_on();
        assert!((stops_at_ms..=stops_at_ms + RUN_ON_MS_MAX).contains(&clock.now_ms()));
        assert!(clock.to_engine_ms(stops_at_ms) >= 60_000);
    }
}
