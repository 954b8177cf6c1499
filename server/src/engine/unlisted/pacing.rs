//! Decides when an unlisted observer leaves the leader, and when it returns. No I/O, and no clock.
//!
//! Apache's leader sends a learner whatever it needs, as often as it connects. It keeps what the learner
//! has not read yet in its heap, without a limit (`LearnerHandler.java` queuedPackets).

use std::time::{Duration, Instant};
use zk_protocol::ids::WallMs;

/// The pause after the second snapshot. Each further one makes it four times as long.
const PAUSE_MIN: Duration = Duration::from_secs(15);
const PAUSE_MAX: Duration = Duration::from_hours(1);
/// The snapshots are forgotten once the observer has been in sync for this many times as long as the last
/// one took, and for [`IN_SYNC_MIN`]. So a leader spends at most 1 % of its time on them.
const IN_SYNC_FACTOR: u32 = 100;
const IN_SYNC_MIN: Duration = Duration::from_mins(1);
/// The delay of a link after one that the leader has answered, but that never got in sync.
const RETRY_DELAY: Duration = Duration::from_secs(2);

pub(in crate::engine) struct Pacing {
    recent_snapshots: u32,
    /// Whether the next link must wait for the last snapshot's sake.
    owes_pause: bool,
    /// How long the observer has to stay in sync until `recent_snapshots` is reset.
    probation: Duration,
    link: Link,
    lag: Lag,
    lag_ms_max: i64,
}

/// How far the current or last connection to a leader has come.
#[derive(Clone, Copy, Debug)]
enum Link {
    Unanswered,
    Answered,
    ReceivesSnapshot { since: Instant },
    InSync { since: Instant },
}

/// The time from the leader's clock in a transaction to this server's clock when it applies it. The
/// clocks may differ, so only the growth counts.
#[derive(Clone, Copy, Default)]
struct Lag {
    least_ms: Option<i64>,
    growth_ms: i64,
}

impl Pacing {
    /// A process that starts may have been killed during a snapshot.
    pub(super) fn new(recent_snapshots: u32, lag_ms_max: i64) -> Self {
        Pacing {
            recent_snapshots,
            owes_pause: true,
            probation: IN_SYNC_MIN,
            link: Link::Unanswered,
            lag: Lag::default(),
            lag_ms_max,
        }
    }

    pub(super) fn recent_snapshots(&self) -> u32 {
        self.recent_snapshots
    }

    /// Returns how long the new link has to wait.
    pub(in crate::engine) fn begin_link(&mut self) -> Duration {
        self.lag = Lag::default();
        match std::mem::replace(&mut self.link, Link::Unanswered) {
            Link::Answered | Link::ReceivesSnapshot { .. } => RETRY_DELAY,
            Link::Unanswered | Link::InSync { .. } => Duration::ZERO,
        }
    }

    /// The leader has sent LEADERINFO.
    pub(in crate::engine) fn record_answer(&mut self) {
        self.link = Link::Answered;
    }

    pub(super) fn begin_snapshot(&mut self, now: Instant) {
        self.recent_snapshots = self.recent_snapshots.saturating_add(1);
        self.owes_pause = true;
        self.link = Link::ReceivesSnapshot { since: now };
    }

    /// Call this regularly while the observer is in sync.
    pub(super) fn record_in_sync(&mut self, now: Instant) {
        match self.link {
            Link::InSync { since } if now >= since + self.probation => self.recent_snapshots = 0,
            Link::InSync { .. } => {}
            Link::ReceivesSnapshot { since } => {
                self.probation = IN_SYNC_MIN.max((now - since) * IN_SYNC_FACTOR);
                self.link = Link::InSync { since: now };
            }
            Link::Unanswered | Link::Answered => self.link = Link::InSync { since: now },
        }
    }

    pub(super) fn record_transaction(&mut self, proposed: WallMs, applied: WallMs) {
        let lag_ms = applied.0.saturating_sub(proposed.0);
        let least_ms = self.lag.least_ms.map_or(lag_ms, |least| least.min(lag_ms));
        self.lag = Lag { least_ms: Some(least_ms), growth_ms: lag_ms.saturating_sub(least_ms) };
    }

    /// Whether the leader's backlog for this observer has grown by more than `syncLimit`.
    pub(super) fn is_behind(&self) -> bool {
        self.lag.growth_ms > self.lag_ms_max
    }

    /// How long the observer has to stay away before its next link.
    pub(in crate::engine) fn pause(&self) -> Option<Duration> {
        if !self.owes_pause {
            return None;
        }
        let factor = 4_u32.saturating_pow(self.recent_snapshots.checked_sub(2)?);
        Some(PAUSE_MIN.saturating_mul(factor).min(PAUSE_MAX))
    }

    /// Returns how long the observer has to stay disconnected, and counts that pause as taken. The
    /// caller must wait that long.
    pub(super) fn take_pause(&mut self) -> Option<Duration> {
        let pause = self.pause();
        self.owes_pause = false;
        pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn the_pause_grows_with_each_snapshot_after_the_first() {
        let mut pacing = Pacing::new(0, 10_000);
        let pauses = [(); 8].map(|()| {
            pacing.begin_snapshot(Instant::now());
            pacing.take_pause().map_or(0, |pause| pause.as_secs())
        });
        assert_eq!(pauses, [0, 15, 60, 240, 960, 3600, 3600, 3600]);
        assert_eq!(pacing.pause(), None, "a link without a snapshot causes no pause");
    }

    #[test]
    fn a_restart_does_not_shorten_the_pause() {
        assert_eq!(Pacing::new(1, 10_000).pause(), None);
        assert_eq!(Pacing::new(3, 10_000).pause(), Some(60 * SECOND));
    }

    #[test]
    fn snapshots_are_forgotten_after_a_hundred_times_the_last_ones_duration_in_sync() {
        let (mut pacing, begun) = (Pacing::new(1, 10_000), Instant::now());
        pacing.begin_snapshot(begun);
        pacing.record_in_sync(begun + 3 * SECOND);
        pacing.record_in_sync(begun + 302 * SECOND);
        assert_eq!(pacing.pause(), Some(PAUSE_MIN));
        pacing.record_in_sync(begun + 303 * SECOND);
        assert_eq!(pacing.pause(), None);
    }

    #[test]
    fn only_a_link_that_was_answered_and_never_in_sync_delays_the_next() {
        let mut pacing = Pacing::new(0, 10_000);
        assert_eq!([pacing.begin_link(), pacing.begin_link()], [Duration::ZERO; 2]);
        pacing.record_answer();
        assert_eq!(pacing.begin_link(), RETRY_DELAY);
        pacing.record_answer();
        pacing.record_in_sync(Instant::now());
        assert_eq!(pacing.begin_link(), Duration::ZERO);
    }

    #[test]
    fn a_growing_backlog_counts_and_neither_an_old_one_nor_another_clock() {
        let mut pacing = Pacing::new(0, 10_000);
        let mut is_behind_with = |lag_ms: i64| {
            pacing.record_transaction(WallMs(0), WallMs(lag_ms));
            pacing.is_behind()
        };
        assert_eq!([900_000, 60_000, 70_000].map(&mut is_behind_with), [false; 3]);
        assert!(is_behind_with(70_001));
    }
}
