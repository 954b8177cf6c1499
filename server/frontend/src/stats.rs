//! Counters over all connections, updated once per batch to keep atomic operations rare.
//! Source: `ServerStats.java`.

use std::sync::atomic::{AtomicI64, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use zk_metrics::{PROPOSAL_SIZES, RESPONSE_SIZES};

/// Latency of requests that were answered together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Latency {
    /// Number of requests.
    pub count: u64,
    /// Sum in milliseconds.
    pub total_ms: u64,
    /// Minimum in milliseconds; meaningless without requests.
    pub min_ms: u64,
    /// Maximum in milliseconds.
    pub max_ms: u64,
}

impl Latency {
    /// Adds `count` requests with this latency each.
    #[inline]
    pub(crate) fn add(&mut self, count: u64, took: Duration) {
        if count == 0 {
            return;
        }
        let ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
        self.min_ms = if self.count == 0 { ms } else { self.min_ms.min(ms) };
        self.max_ms = self.max_ms.max(ms);
        self.count += count;
        self.total_ms = self.total_ms.saturating_add(ms.saturating_mul(count));
    }

    /// The mean in milliseconds, rounded to four places as in Java.
    #[must_use]
    pub fn average_ms(&self) -> f64 {
        if self.count == 0 {
            return 0.0;
        }
        let mean = self.total_ms as f64 / self.count as f64;
        (mean * 10_000.0).round() / 10_000.0
    }
}

/// The server's counters.
#[derive(Debug, Default)]
pub struct Stats {
    received: AtomicU64,
    sent: AtomicU64,
    count: AtomicU64,
    total_ms: AtomicU64,
    /// One more than the minimum, so that 0 means "none yet".
    min_ms_plus_one: AtomicU64,
    max_ms: AtomicU64,
    local_sessions: AtomicUsize,
    wrong_passwords: AtomicU64,
    plaintext_clients: AtomicI64,
}

impl Stats {
    /// Counts a client that has given a wrong password for a session.
    pub(crate) fn count_wrong_password(&self) {
        self.wrong_passwords.fetch_add(1, Relaxed);
    }

    /// Clients that have given a wrong password for a session.
    #[must_use]
    pub fn wrong_passwords(&self) -> u64 {
        self.wrong_passwords.load(Relaxed)
    }

    /// Counts received packets.
    pub(crate) fn received(&self, packets: u64) {
        self.received.fetch_add(packets, Relaxed);
    }

    /// Counts sent packets.
    pub(crate) fn sent(&self, packets: u64) {
        self.sent.fetch_add(packets, Relaxed);
    }

    /// Counts answered requests.
    pub(crate) fn answered(&self, batch: &Latency) {
        if batch.count == 0 {
            return;
        }
        self.count.fetch_add(batch.count, Relaxed);
        if batch.total_ms > 0 {
            self.total_ms.fetch_add(batch.total_ms, Relaxed);
            self.max_ms.fetch_max(batch.max_ms, Relaxed);
        }
        let biased = batch.min_ms + 1;
        let known = self.min_ms_plus_one.load(Relaxed);
        if known == 0 || biased < known {
            // Two concurrent batches may leave the larger minimum.
            self.min_ms_plus_one.store(biased, Relaxed);
        }
    }

    /// Sets [`Stats::local_sessions`].
    pub fn set_local_sessions(&self, count: usize) {
        self.local_sessions.store(count, Relaxed);
    }

    /// The number of sessions that only this member knows (`localSessionsEnabled`).
    #[must_use]
    pub fn local_sessions(&self) -> usize {
        self.local_sessions.load(Relaxed)
    }

    /// Changes the number of clients without TLS.
    pub(crate) fn add_plaintext_clients(&self, change: i64) {
        self.plaintext_clients.fetch_add(change, Relaxed);
    }

    /// Clients that are connected without TLS, except over the loopback interface.
    #[must_use]
    pub fn plaintext_clients(&self) -> i64 {
        self.plaintext_clients.load(Relaxed)
    }

    /// Packets received.
    #[must_use]
    pub fn packets_received(&self) -> u64 {
        self.received.load(Relaxed)
    }

    /// Packets sent.
    #[must_use]
    pub fn packets_sent(&self) -> u64 {
        self.sent.load(Relaxed)
    }

    /// Latency since the start or the last reset.
    #[must_use]
    pub fn latency(&self) -> Latency {
        Latency {
            count: self.count.load(Relaxed),
            total_ms: self.total_ms.load(Relaxed),
            min_ms: self.min_ms_plus_one.load(Relaxed).saturating_sub(1),
            max_ms: self.max_ms.load(Relaxed),
        }
    }

    /// Resets all counters but those of sessions, clients and wrong passwords.
    pub fn reset(&self) {
        PROPOSAL_SIZES.reset();
        RESPONSE_SIZES.reset();
        for counter in [
            &self.received,
            &self.sent,
            &self.count,
            &self.total_ms,
            &self.min_ms_plus_one,
            &self.max_ms,
        ] {
            counter.store(0, Relaxed);
        }
    }
}
