//! The engine's clocks. To save CPU time, the proposals of one event share a reading of them.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use zk_protocol::ids::WallMs;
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
        i64::try_from(self.now().0).unwrap_or(i64::MAX)
    }

    pub(super) fn instant_at(self, ms: u64) -> Instant {
        self.started + Duration::from_millis(ms)
    }
}

/// The wall-clock time, for transaction headers.
pub(super) fn wall_now() -> WallMs {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    WallMs(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
}
