//! Limits how often a log line appears that any client can cause.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Instant;

/// The time between two lines.
const INTERVAL_MS: u64 = 10_000;

/// The limits for lines about clients that are refused.
#[derive(Debug, Default)]
pub(crate) struct LogLimits {
    pub(crate) wrong_password: LogLimit,
    pub(crate) plaintext: LogLimit,
    pub(crate) tls: RefusalLogLimit,
    pub(crate) by_reason: Mutex<BTreeMap<&'static str, LogLimit>>,
}

/// The limit for one kind of line.
#[derive(Debug)]
pub(crate) struct LogLimit {
    started: Instant,
    /// When the last line was written: milliseconds since the start, plus one.
    last: AtomicU64,
}

impl Default for LogLimit {
    fn default() -> Self {
        LogLimit { started: Instant::now(), last: AtomicU64::new(0) }
    }
}

impl LogLimit {
    /// Whether to write the line now.
    pub(crate) fn allows_now(&self) -> bool {
        self.allows(u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX))
    }

    fn allows(&self, now_ms: u64) -> bool {
        let last = self.last.load(Relaxed);
        let is_due = last == 0 || now_ms >= last.saturating_add(INTERVAL_MS - 1);
        let now = now_ms.saturating_add(1);
        is_due && self.last.compare_exchange(last, now, Relaxed, Relaxed).is_ok()
    }
}

/// The limit for a port's lines about refused connections. In each interval, an address gets one line
/// for each of a few reasons. So a stranger's lines do not displace those about a member.
#[derive(Debug, Default)]
pub struct RefusalLogLimit {
    interval: LogLimit,
    written: Mutex<Vec<(IpAddr, String)>>,
}

impl RefusalLogLimit {
    const LINES_MAX: usize = 32;
    const LINES_PER_ADDRESS_MAX: usize = 8;

    /// Whether to write the line now.
    pub fn allows_now(&self, from: IpAddr, reason: &str) -> bool {
        if self.interval.allows_now() {
            self.written.lock().clear();
        }
        self.allows(from, reason)
    }

    fn allows(&self, from: IpAddr, reason: &str) -> bool {
        let mut written = self.written.lock();
        let of_address = || written.iter().filter(|(address, _)| *address == from);
        let is_allowed = written.len() < Self::LINES_MAX
            && of_address().count() < Self::LINES_PER_ADDRESS_MAX
            && of_address().all(|(_, earlier)| earlier != reason);
        if is_allowed {
            written.push((from, reason.to_owned()));
        }
        is_allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_many_lines_few_are_written() {
        let limit = LogLimit::default();
        let written = (0..60_000).step_by(100).filter(|now| limit.allows(*now));
        assert_eq!(written.count(), 6);
    }

    #[test]
    fn refusals_are_limited_by_reason_by_address_and_in_total() {
        let limit = RefusalLogLimit::default();
        let allows = |host, reason: u8| limit.allows([10, 0, 0, host].into(), &reason.to_string());
        assert_eq!((0..100).filter(|reason| allows(1, *reason)).count(), 8);
        assert_eq!((0..100).filter(|_| allows(2, 0)).count(), 1);
        assert_eq!((3..100).filter(|host| allows(*host, 0)).count(), 32 - 9);
    }
}
