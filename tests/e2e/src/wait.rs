//! Waiting for a state, instead of for time to pass.

use harness::Outcome;
use std::thread;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Repeats `check` until it succeeds. After `timeout`, returns an error with the last one of `check`.
pub(crate) fn wait_until<T>(
    state: &str,
    timeout: Duration,
    mut check: impl FnMut() -> Outcome<T>,
) -> Outcome<T> {
    let started = Instant::now();
    loop {
        match check() {
            Ok(value) => return Ok(value),
            Err(last) if started.elapsed() > timeout => {
                let seconds = timeout.as_secs();
                return Err(format!("timed out after {seconds} s waiting until {state}: {last}"));
            }
            Err(_) => thread::sleep(POLL_INTERVAL),
        }
    }
}

/// Returns an error with `message` unless the condition holds.
pub(crate) fn ensure(condition: bool, message: impl FnOnce() -> String) -> Outcome {
    if condition { Ok(()) } else { Err(message()) }
}

/// A time limit in seconds, extended in proportion if other programs keep the machine busy.
pub(crate) fn adjust_for_load(seconds: f64) -> f64 {
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let load: f64 =
        load.split_whitespace().next().and_then(|average| average.parse().ok()).unwrap_or(0.0);
    let cores = thread::available_parallelism().map_or(1.0, |cores| cores.get() as f64);
    // Up to 1.5 per core is normal: the cluster itself causes a part of it.
    seconds * (load / cores / 1.5).max(1.0)
}
