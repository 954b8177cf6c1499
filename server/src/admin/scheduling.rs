//! Measures whether this member's threads get the CPU when they need it. Every time that a member
//! measures, such as an fsync's, includes these delays.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, thread};
use zk_admin_api::commands::Scheduling;
use zk_config::cgroup_dirs;

const DURATION: Duration = Duration::from_secs(1);
const SLEEP: Duration = Duration::from_millis(5);
/// An idle machine's timers are this late too.
const LATENESS_MIN: Duration = Duration::from_millis(2);

/// Blocks for [`DURATION`].
pub(super) fn measure() -> Scheduling {
    let waited = || Some(times(Path::new("/proc/thread-self"))?.1);
    let (waited_before, ran_before, throttled_before) =
        (waited(), run_times(), throttled_periods());
    let (began, mut late, mut longest) = (Instant::now(), Duration::ZERO, Duration::ZERO);
    let mut woke = began;
    while woke - began < DURATION {
        thread::sleep(SLEEP);
        let slept = std::mem::replace(&mut woke, Instant::now());
        let delay = (woke - slept).saturating_sub(SLEEP + LATENESS_MIN);
        (late, longest) = (late + delay, longest.max(delay));
    }
    let ran = run_times().into_iter();
    let busiest = ran.filter_map(|(id, ran)| ran.checked_sub(*ran_before.get(&id)?)).max();
    let ms = |duration: Duration| duration.as_millis() as u64;
    Scheduling {
        late_ms: ms(late),
        longest_ms: ms(longest),
        waited_ms: waited().zip(waited_before).map(|(now, before)| ms(now.saturating_sub(before))),
        throttled: throttled_periods().saturating_sub(throttled_before),
        busiest_percent: 100 * ms(busiest.unwrap_or_default()) / ms(woke - began),
    }
}

/// How long a thread has run, and how long it has waited to run. Source: Linux's
/// `scheduler/sched-stats.rst`.
fn times(thread: &Path) -> Option<(Duration, Duration)> {
    let text = fs::read_to_string(thread.join("schedstat")).ok()?;
    let mut times = text.split(' ').map(|ns| ns.parse().ok().map(Duration::from_nanos));
    times.next()?.zip(times.next()?)
}

/// By thread id.
fn run_times() -> BTreeMap<OsString, Duration> {
    let threads = fs::read_dir("/proc/self/task").into_iter().flatten().flatten();
    threads.filter_map(|thread| Some((thread.file_name(), times(&thread.path())?.0))).collect()
}

/// How often a CPU limit has stopped this process.
fn throttled_periods() -> u64 {
    let count = |dir: &Path| {
        let text = fs::read_to_string(dir.join("cpu.stat")).ok()?;
        text.lines().find_map(|line| line.strip_prefix("nr_throttled ")?.parse::<u64>().ok())
    };
    cgroup_dirs("cpu").iter().filter_map(|dir| count(dir)).sum()
}
