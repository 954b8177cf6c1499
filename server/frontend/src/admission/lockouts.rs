//! Lets a session expire whose connections keep being closed for its watches.
//!
//! Such a client can't work, but each reconnect would renew its session. It would keep its locks for ever,
//! and nobody could take over. Closing the session would be unsafe, because its client may rely on those
//! locks for another timeout. So this member only stops resuming it. Another member may still do so.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use zk_protocol::ids::SessionId;

/// Refusals that follow each other within this many timeouts are one series. A lockout lasts as long, which
/// leaves the other members time for theirs, and the session time to expire.
const TIMEOUTS_REMEMBERED: u32 = 3;
/// Fewer refusals may be single failed requests of a client that works.
const REFUSALS_MIN: u32 = 4;

struct Series {
    refusals: u32,
    first_at: Instant,
    last_at: Instant,
    timeout: Duration,
}

impl Series {
    fn is_over(&self, now: Instant) -> bool {
        now >= self.last_at + self.timeout * TIMEOUTS_REMEMBERED
    }
}

#[derive(Default)]
pub(crate) struct Lockouts {
    series: BTreeMap<SessionId, Series>,
    /// Finished series are removed when their number has doubled, so a refusal has a constant cost.
    len_after_sweep: usize,
}

impl Lockouts {
    /// Records that a connection was closed for its watches. It was opened at `opened_at`.
    pub(crate) fn add_refusal(
        &mut self,
        session: SessionId,
        timeout: Duration,
        opened_at: Instant,
        now: Instant,
    ) {
        if self.series.len() > 2 * self.len_after_sweep {
            self.series.retain(|_, series| !series.is_over(now));
            self.len_after_sweep = self.series.len();
        }
        let has_worked = now >= opened_at + timeout / 2;
        let series = match self.series.remove(&session) {
            Some(series) if !series.is_over(now) && !has_worked => {
                Series { refusals: series.refusals.saturating_add(1), last_at: now, ..series }
            }
            _ => Series { refusals: 1, first_at: now, last_at: now, timeout },
        };
        self.series.insert(session, series);
    }

    /// Whether the session must not be resumed here.
    pub(crate) fn contains(&self, session: SessionId, now: Instant) -> bool {
        self.series.get(&session).is_some_and(|series| {
            series.refusals >= REFUSALS_MIN
                && series.last_at >= series.first_at + series.timeout
                && !series.is_over(now)
        })
    }
}
