//! The time by which sessions expire. It does not count while their clients can't renew them: while this
//! process is paused, and while a leader has no quorum. It never runs faster than the member's clock.

/// Longer than any wait of the engine, and than two rounds of pings.
const RUN_ON_MS_MAX: i64 = 750;

/// A clock in milliseconds that stops unless it is told to run on.
pub struct SessionClock {
    run_on_ms: i64,
    /// On the member's clock.
    stops_at_ms: i64,
    /// How far it is behind the member's clock, without the present stop.
    stopped_ms: i64,
}

impl SessionClock {
    pub(crate) fn new(tick_ms: i32) -> Self {
        // The engine runs twice a tick.
        let run_on_ms = (i64::from(tick_ms) * 3 / 4).clamp(1, RUN_ON_MS_MAX);
        SessionClock { run_on_ms, stops_at_ms: 0, stopped_ms: 0 }
    }

    /// What it shows at this time of the member's clock.
    #[must_use]
    pub fn at(&self, now_ms: i64) -> i64 {
        now_ms.min(self.stops_at_ms) - self.stopped_ms
    }

    /// Keeps this clock running for a while, and restarts it if it has stopped.
    pub(crate) fn run_on(&mut self, now_ms: i64) {
        self.stopped_ms += (now_ms - self.stops_at_ms).max(0);
        self.stops_at_ms = now_ms + self.run_on_ms;
    }

    /// The time of the member's clock at which this one shows `at_ms`, if it does not stop again.
    #[must_use]
    pub fn to_member_ms(&self, at_ms: i64) -> i64 {
        at_ms.saturating_add(self.stopped_ms)
    }

    /// The same, but `None` if it stops before.
    #[must_use]
    pub fn reaches(&self, at_ms: i64) -> Option<i64> {
        Some(self.to_member_ms(at_ms)).filter(|at_ms| *at_ms <= self.stops_at_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_counts_only_until_the_clock_stops() {
        let mut clock = SessionClock::new(2_000);
        clock.run_on(0);
        assert_eq!([750, 751].map(|at_ms| clock.reaches(at_ms)), [Some(750), None]);

        assert_eq!(clock.at(60_000), 750);
        clock.run_on(60_000);
        assert_eq!((clock.at(60_100), clock.to_member_ms(850)), (850, 60_100));
    }
}
