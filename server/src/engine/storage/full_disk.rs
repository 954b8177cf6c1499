//! Frees space on a full disk, and determines how often to check whether the member can resume.

use super::Storage;
use super::disk::run_with_heartbeat;
use std::path::Path;
use std::time::{Duration, Instant};
use tracing::warn;
use zk_storage::{StorageError, can_allocate};

/// Time between two checks for free space. It doubles if the disk is soon full again.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// If the disk fills up later than this after a member resumed, the pause is reset.
const STABLE_AFTER: Duration = Duration::from_secs(60);
/// Free space that is enough for zoo.cfg and the files of two configurations.
const CONFIG_BYTES: u64 = 16 << 10;

/// Determines how often to check for free space.
pub(super) struct FullDiskBackoff {
    pause: Duration,
    resumed_at: Option<Instant>,
}

impl FullDiskBackoff {
    pub(super) fn new() -> Self {
        FullDiskBackoff { pause: PAUSE_MIN, resumed_at: None }
    }

    /// Returns the time between checks for a disk that is full at `now`.
    fn next_pause(&mut self, now: Instant) -> Duration {
        let is_soon_full_again =
            self.resumed_at.is_some_and(|since| now.duration_since(since) < STABLE_AFTER);
        self.pause = if is_soon_full_again { (self.pause * 2).min(PAUSE_MAX) } else { PAUSE_MIN };
        self.pause
    }
}

impl Storage {
    /// Deletes old files if the disk with the data is full. Returns the time between checks for
    /// free space.
    pub(crate) fn purge_full_disk(&mut self, cause: &StorageError) -> Duration {
        if self.other_full_directory(cause).is_none()
            && let Err(problem) = run_with_heartbeat(&self.service, || self.disk.purge())
        {
            warn!(%problem, "autopurge failed");
        }
        self.full_disk_backoff.next_pause(Instant::now())
    }

    /// Whether the member can resume after `cause`.
    pub(crate) fn has_free_space(&self, cause: &StorageError) -> Result<bool, StorageError> {
        match self.other_full_directory(cause) {
            // The next write of the configuration handles any other error.
            Some(dir) => Ok(can_allocate(dir, CONFIG_BYTES).unwrap_or(true)),
            None => self.disk.has_free_space(),
        }
    }

    /// The directory of the failed write, unless it is in dataDir or dataLogDir. The files of the
    /// configuration can be on another disk.
    fn other_full_directory<'a>(&self, cause: &'a StorageError) -> Option<&'a Path> {
        let StorageError::Io { path, .. } = cause else {
            return None;
        };
        let own = self.disk.directories();
        let is_own = path.starts_with(own.data_dir()) || path.starts_with(own.log_dir());
        path.parent().filter(|_| !is_own)
    }

    pub(crate) fn note_resumed(&mut self) {
        self.full_disk_backoff.resumed_at = Some(Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_is_soon_full_again_is_checked_less_often() {
        let mut backoff = FullDiskBackoff::new();
        let start = Instant::now();
        assert_eq!(backoff.next_pause(start), PAUSE_MIN);
        backoff.resumed_at = Some(start);
        let soon = start + Duration::from_secs(1);
        assert_eq!(backoff.next_pause(soon), PAUSE_MIN * 2);
        for _ in 0..10 {
            backoff.next_pause(soon);
        }
        assert_eq!(backoff.next_pause(soon), PAUSE_MAX);
        assert_eq!(backoff.next_pause(start + STABLE_AFTER), PAUSE_MIN);
    }
}
