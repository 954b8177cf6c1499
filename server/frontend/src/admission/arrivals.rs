//! Arrival times of input that waits at the request throttle: a request that has waited for longer
//! than `throttled_op_wait_time` is refused. Source: `RequestThrottler.java` shouldThrottleOp.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Bytes that arrive this soon after others are merged with them, so that a client that sends byte
/// by byte costs no more than others.
const MERGE_WITHIN: Duration = Duration::from_millis(10);

/// The waiting bytes of a connection, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Arrivals {
    pieces: VecDeque<(Instant, usize)>,
    bytes: usize,
}

impl Arrivals {
    pub(crate) fn add(&mut self, at: Instant, bytes: usize) {
        if bytes == 0 {
            return;
        }
        self.bytes += bytes;
        match self.pieces.back_mut() {
            Some((since, piece)) if at.duration_since(*since) < MERGE_WITHIN => *piece += bytes,
            _ => self.pieces.push_back((at, bytes)),
        }
    }

    /// Sets the total of waiting bytes. Those not counted before have arrived at `at`.
    pub(crate) fn set_waiting(&mut self, at: Instant, bytes: usize) {
        self.add(at, bytes.saturating_sub(self.bytes));
    }

    /// Removes a request of this length from the front. Returns the time since its last byte came.
    pub(crate) fn remove(&mut self, now: Instant, bytes: usize) -> Duration {
        let mut left = bytes.min(self.bytes);
        self.bytes -= left;
        let mut waited = Duration::ZERO;
        while left > 0
            && let Some((since, piece)) = self.pieces.front_mut()
        {
            waited = now.duration_since(*since);
            let part = left.min(*piece);
            *piece -= part;
            left -= part;
            if *piece == 0 {
                self.pieces.pop_front();
            }
        }
        waited
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn each_request_has_waited_since_its_last_byte_came() {
        let start = Instant::now();
        let mut arrivals = Arrivals::default();
        arrivals.set_waiting(start, 100);
        arrivals.set_waiting(start + 50 * MS, 100);
        arrivals.add(start + 200 * MS, 30);
        arrivals.add(start + 205 * MS, 30);
        let now = start + 1000 * MS;
        assert_eq!(arrivals.remove(now, 60), 1000 * MS);
        assert_eq!(arrivals.remove(now, 40), 1000 * MS);
        assert_eq!(arrivals.remove(now, 60), 800 * MS);
        assert_eq!(arrivals.remove(now, 60), Duration::ZERO, "it just arrived");
        assert!(arrivals.pieces.is_empty() && arrivals.bytes == 0);
    }

    #[test]
    fn a_request_in_two_pieces_has_waited_since_the_second() {
        let start = Instant::now();
        let mut arrivals = Arrivals::default();
        arrivals.set_waiting(start, 10);
        arrivals.add(start + 400 * MS, 10);
        assert_eq!(arrivals.remove(start + 500 * MS, 15), 100 * MS);
        assert_eq!(arrivals.remove(start + 500 * MS, 5), 100 * MS);
    }
}
