//! Lets a session expire whose client keeps reconnecting, although it can't work.
//!
//! Each reconnect would renew the session. It would keep its locks for ever, and nobody could take over. Closing
//! the session would be unsafe, because its client may rely on those locks for another timeout. So this member only
//! stops resuming it. Another member may still do so.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use zk_protocol::ids::SessionId;

/// Why a connection was of no use to its client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    /// It was closed for its watches.
    Watches,
    /// It has resumed a session of a shared ensemble, and has not logged in. Its login may be revoked.
    NoLogin,
}

impl Cause {
    const ALL: [Cause; 2] = [Cause::Watches, Cause::NoLogin];

    /// Fewer failures may be those of a client that works.
    fn failures_min(self) -> u32 {
        match self {
            Cause::Watches => 4,
            Cause::NoLogin => 3,
        }
    }

    /// Failures that follow each other within this many timeouts are one series, and a lockout lasts as long.
    fn timeouts_remembered(self) -> u32 {
        match self {
            // Time for the other members' lockouts, and for the session to expire.
            Cause::Watches => 3,
            // Longer than a client can keep a session by going round all members on purpose.
            Cause::NoLogin => 60,
        }
    }
}

struct Series {
    failures: u32,
    /// A whole timeout after the first failure.
    lasts_at: Instant,
    is_lockout: bool,
    ends_at: Instant,
}

#[derive(Default)]
pub(crate) struct Lockouts(Mutex<Table>);

#[derive(Default)]
struct Table {
    series: BTreeMap<(SessionId, Cause), Series>,
    /// Finished series are removed when their number has doubled, so a failure has a constant cost.
    len_after_sweep: usize,
}

impl Lockouts {
    pub(crate) fn add_failure(
        &self,
        session: SessionId,
        cause: Cause,
        timeout: Duration,
        now: Instant,
    ) {
        let mut table = self.0.lock();
        if table.series.len() > 2 * table.len_after_sweep {
            table.series.retain(|_, series| now < series.ends_at);
            table.len_after_sweep = table.series.len();
        }

        let (failures, lasts_at) = match table.series.get(&(session, cause)) {
            Some(series) if now < series.ends_at => {
                (series.failures.saturating_add(1), series.lasts_at)
            }
            _ => (1, now + timeout),
        };
        let is_lockout = failures >= cause.failures_min() && now >= lasts_at;
        let ends_at = now + timeout * cause.timeouts_remembered();
        table.series.insert((session, cause), Series { failures, lasts_at, is_lockout, ends_at });
    }

    /// Ends a series, because a connection has worked, or the session has ended.
    pub(crate) fn forget(&self, session: SessionId, cause: Cause) {
        self.0.lock().series.remove(&(session, cause));
    }

    /// Why the session must not be resumed here.
    pub(crate) fn cause(&self, session: SessionId, now: Instant) -> Option<Cause> {
        let table = self.0.lock();
        Cause::ALL.into_iter().find(|cause| {
            let series = table.series.get(&(session, *cause));
            series.is_some_and(|series| series.is_lockout && now < series.ends_at)
        })
    }
}
