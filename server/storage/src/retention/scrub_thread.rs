//! The thread that slowly reads all old files. [`super::monitor`] judges what it finds.

use super::inventory::take_inventory;
use super::scrub::{Finding, check_file, evict};
use crate::{Directories, StorageError};
use std::sync::mpsc::Sender;
use std::thread::sleep;
use std::time::Duration;
use tracing::warn;

/// A member that has just started needs its disk to catch up.
const FIRST_CHECK_AFTER: Duration = Duration::from_secs(600);
const BURST_BYTES: usize = 1 << 20;
const BYTES_PER_SECOND: f64 = 16e6;

pub(super) enum CheckEvent {
    Found(Finding),
    /// All files were read.
    Completed,
}

pub(super) fn run(directories: &Directories, interval: Duration, events: &Sender<CheckEvent>) {
    sleep(interval.min(FIRST_CHECK_AFTER));
    loop {
        if let Err(error) = check_all(directories, events) {
            warn!(%error, "can't check all snapshots and logs; the next check retries");
        } else if events.send(CheckEvent::Completed).is_err() {
            return;
        }
        sleep(interval);
    }
}

fn check_all(directories: &Directories, events: &Sender<CheckEvent>) -> Result<(), StorageError> {
    let files = take_inventory(directories, 0)?;
    let snapshots = files.snapshots.iter().map(|file| (file, None));
    // The newest log is still being written.
    let logs = files.logs.windows(2).map(|two| (&two[0], Some(two[1].zxid)));
    let mut queue: Vec<_> = snapshots.chain(logs).collect();
    // Recovery needs the newest files.
    queue.sort_by_key(|(file, _)| std::cmp::Reverse(file.zxid));
    let mut burst = 0;
    let mut throttle = |bytes| {
        burst += bytes;
        if burst >= BURST_BYTES {
            sleep(Duration::from_secs_f64(burst as f64 / BYTES_PER_SECOND));
            burst = 0;
        }
    };
    let mut result = Ok(());
    for (file, next_log) in queue {
        evict(&file.path);
        match check_file(file, next_log, &mut throttle) {
            Ok(Some(finding)) => drop(events.send(CheckEvent::Found(finding))),
            Err(error) if file.path.exists() => result = Err(error),
            Ok(None) | Err(_) => {}
        }
        evict(&file.path);
    }
    result
}
