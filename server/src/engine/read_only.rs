//! Read-only mode (`readonlymode.enabled`): without a quorum, this member serves reads to clients
//! that accept a read-only server. Source: `QuorumPeer.java` run, `ReadOnlyZooKeeperServer.java`.

use std::time::{Duration, Instant};
use zk_config::ServerConfig;

/// An election that ends sooner does not start read-only mode. Source: `QuorumPeer.java` run.
const GRACE_MIN: Duration = Duration::from_secs(2);

/// Determines when read-only mode starts.
pub(super) struct ReadOnly {
    enabled: bool,
    grace: Duration,
    /// `None` unless an election is in progress and read-only mode has not started.
    start_at: Option<Instant>,
}

impl ReadOnly {
    pub(super) fn new(config: &ServerConfig) -> Self {
        let tick = Duration::from_millis(u64::try_from(config.tick_time_ms).unwrap_or(0));
        ReadOnly {
            enabled: config.client.read_only_mode,
            grace: tick.max(GRACE_MIN),
            start_at: None,
        }
    }

    /// Starts the timer when this member starts to look for a leader.
    pub(super) fn start_timer(&mut self, now: Instant) {
        self.start_at = self.enabled.then(|| now + self.grace);
    }

    /// Cancels the timer when the election ends.
    pub(super) fn cancel_timer(&mut self) {
        self.start_at = None;
    }

    /// When to call [`ReadOnly::take_due`].
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.start_at
    }

    /// Returns true once, when the timer has expired.
    pub(super) fn take_due(&mut self) -> bool {
        self.start_at.take_if(|at| Instant::now() >= *at).is_some()
    }
}
