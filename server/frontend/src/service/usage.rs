//! Attributes the work of this member to its clients.

use super::auth::user_name;
use super::connection::{ConnState, Connection};
use crate::load::{History, SamplingPeriod, shorten};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Instant;
use zk_admin_api::usage::{Client, Counts, UsageReport, Window};
use zk_protocol::client::describe::operation_name;
use zk_protocol::client::{Id, OpCode};

/// Requests and replies of this size always count: they may be too rare for the samples.
pub(super) const LARGE_BYTES: usize = 256 << 10;

/// Takes no samples before the first [`Usage::start_second`].
#[derive(Default)]
pub struct Usage {
    period: AtomicU32,
    /// No other lock is taken while this one is held.
    recorded: Mutex<(History, SamplingPeriod)>,
}

/// A piece of work that is selected for measuring.
#[derive(Clone, Copy)]
pub(super) struct Sample {
    weight: u64,
    started: Instant,
}

impl Sample {
    pub(super) fn start(weight: u64) -> Self {
        Sample { weight, started: Instant::now() }
    }
}

impl Usage {
    /// To be called every second, so that requests need no clock.
    pub fn start_second(&self, now_s: u64) {
        let (history, period) = &mut *self.recorded.lock();
        history.advance(now_s);
        self.period.store(period.start_second(), Relaxed);
    }

    pub fn report(&self, window: Window) -> UsageReport {
        let history = self.recorded.lock().0.clone();
        history.report(window)
    }

    /// Decides whether the connection's next piece of work is measured.
    #[inline]
    pub(super) fn sample(&self, state: &mut ConnState) -> Option<Sample> {
        let weight = state.sampler.next_weight(self.period.load(Relaxed));
        (weight > 0).then(|| Sample::start(weight))
    }

    /// Records work that has just ended, and is a sample or has [`LARGE_BYTES`]. `describe` returns
    /// its client and path, and runs after the time is taken.
    #[cold]
    pub(super) fn record<P: AsRef<str>>(
        &self,
        sample: Option<Sample>,
        op: OpCode,
        counts: Counts,
        describe: impl FnOnce() -> (Client, P),
    ) {
        let (weight, time_ns) =
            sample.map_or((0, 0), |it| (it.weight, nanoseconds_since(it.started)));
        let is_large = counts.bytes >= LARGE_BYTES as u64;
        let mut estimate = Counts { time_ns: time_ns.saturating_mul(weight), ..Counts::default() };
        estimate.add(counts, if is_large { 1 } else { weight });
        let (client, path) = describe();
        let (history, period) = &mut *self.recorded.lock();
        history.add(&client, operation_name(op), path.as_ref(), estimate);
        if self.period.load(Relaxed) > 0 {
            self.period.store(period.add_sample(weight), Relaxed);
        }
    }
}

pub(super) fn nanoseconds_since(start: Instant) -> u64 {
    u64::try_from(start.elapsed().as_nanos()).unwrap_or(u64::MAX)
}

impl Connection {
    pub(super) fn usage_key(&self, state: &ConnState) -> Client {
        // A client can choose any name for `digest`, so verified names come first.
        let find = |scheme| state.auth.iter().find(|id| id.scheme == scheme);
        let id = ["sasl", "x509", "digest", "ip"].into_iter().find_map(find);
        let name = |id: &Id| [&id.scheme, ":", shorten(user_name(id))].concat();
        Client {
            address: (self.peer.ip().to_canonical(), self.peer.port()).into(),
            session: state.session.to_string(),
            user: id.map(name).unwrap_or_default(),
        }
    }
}
