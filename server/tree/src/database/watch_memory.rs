//! The memory that watches take, and its limits.

/// Limits on the memory of watches; none by default. The frontend enforces them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WatchLimits {
    /// Bytes of all watches of this server.
    pub bytes_max: usize,
    /// Bytes of the watches of one session.
    pub session_bytes_max: usize,
}

impl Default for WatchLimits {
    fn default() -> Self {
        WatchLimits { bytes_max: usize::MAX, session_bytes_max: usize::MAX }
    }
}

/// Sums up the [`session_cost`] of several connections' watches.
pub trait WatchAccount: std::fmt::Debug + Send + Sync {
    /// Replaces `before` by `now` in the sum.
    fn replace_bytes(&self, before: usize, now: usize);
}

/// Memory of a watched path, besides its own bytes.
pub(super) const PATH_BYTES: usize = 128;
/// Memory of each connection that watches a path.
pub(super) const WATCHER_BYTES: usize = 64;

/// What a watched path counts against its session's limit, whether or not others watch it too.
#[must_use]
pub fn session_cost(path: &str) -> usize {
    path.len() + PATH_BYTES + WATCHER_BYTES
}
