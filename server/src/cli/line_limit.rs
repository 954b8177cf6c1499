//! Limits the log lines that a client or a stranger can cause at any rate.
//!
//! These are all lines of the frontend, and all others with the field `peer`, `from` or `session`. Each
//! place in the source has its own limit. One address can use only a part of it, so that a stranger's
//! lines do not displace those about a member. A line without an address is counted by its message.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer};
use zk_metrics::METRICS;

const PERIOD: Duration = Duration::from_secs(10);
/// For each place in the source and period.
const LINES_MAX: usize = 100;
const LINES_PER_CAUSE_MAX: usize = 10;

/// A layer that drops the lines over the limit.
#[derive(Default)]
pub(super) struct LineLimit {
    /// By the place in the source.
    periods: Mutex<BTreeMap<&'static str, Period>>,
}

struct Period {
    began: Instant,
    /// The cause of each line that was written.
    causes: Vec<String>,
}

impl LineLimit {
    /// Whether a line may be written, which is then counted. `place` is its place in the source, and
    /// `cause` the result of [`cause_of`].
    fn allows(&self, place: &'static str, cause: String, now: Instant) -> bool {
        let mut periods = self.periods.lock();
        let period = periods.entry(place).or_insert(Period { began: now, causes: Vec::new() });
        if now >= period.began + PERIOD {
            *period = Period { began: now, causes: Vec::new() };
        }

        let of_cause = period.causes.iter().filter(|earlier| **earlier == cause);
        let is_allowed = period.causes.len() < LINES_MAX && of_cause.count() < LINES_PER_CAUSE_MAX;
        if is_allowed {
            period.causes.push(cause);
        }
        is_allowed
    }
}

impl<S: Subscriber> Layer<S> for LineLimit {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let metadata = event.metadata();
        let is_about_client = metadata.target().starts_with("zk_frontend")
            || event.fields().any(|field| matches!(field.name(), "peer" | "from" | "session"));
        if !is_about_client || *metadata.level() > Level::INFO {
            return true;
        }

        let is_allowed = self.allows(metadata.name(), cause_of(event), Instant::now());
        METRICS.log_lines_suppressed.add((!is_allowed).into());
        is_allowed
    }
}

/// The IP address that the line names, or else its message.
fn cause_of(event: &Event<'_>) -> String {
    let address = event.fields().find(|field| matches!(field.name(), "peer" | "from"));
    let name = address.map_or("message", |field| field.name());
    let mut text = String::new();
    event.record(&mut |field: &Field, value: &dyn Debug| {
        if field.name() == name {
            text = format!("{value:?}");
        }
    });
    text.parse().map_or(text, |address: SocketAddr| address.ip().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
    use tracing::warn;
    use tracing_subscriber::layer::SubscriberExt as _;

    struct Counter(Arc<AtomicUsize>);

    impl<S: Subscriber> Layer<S> for Counter {
        fn on_event(&self, _: &Event<'_>, _: Context<'_, S>) {
            self.0.fetch_add(1, Relaxed);
        }
    }

    /// How many of 200 lines are written.
    fn count_written(log: impl Fn(u8)) -> usize {
        let count = Arc::<AtomicUsize>::default();
        let limited = tracing_subscriber::registry().with(LineLimit::default());
        let subscriber = limited.with(Counter(Arc::clone(&count)));
        tracing::subscriber::with_default(subscriber, || (0..200).for_each(log));
        count.load(Relaxed)
    }

    #[test]
    fn lines_are_limited_by_address_by_message_and_in_total() {
        let from = |host, port: u8| SocketAddr::from(([10, 0, 0, host], port.into()));
        assert_eq!(count_written(|port| warn!(peer = %from(1, port), "reason {port}")), 10);
        assert_eq!(count_written(|port| warn!(from = %from(port / 199, port), "refused")), 11);
        assert_eq!(count_written(|host| warn!(peer = %from(host, 1), "refused")), 100);
        assert_eq!(count_written(|session| warn!(session, "reason {}", session % 2)), 20);
        assert_eq!(count_written(|_| warn!(target: "zk_frontend::serve", "too long")), 10);
        assert_eq!(count_written(|member| warn!(member, "a learner was disconnected")), 200);
    }

    #[test]
    fn each_period_has_the_whole_limit() {
        let (limit, started) = (LineLimit::default(), Instant::now());
        let times = (0..300).map(|tenths| started + Duration::from_millis(100 * tenths));
        assert_eq!(times.filter(|now| limit.allows("here", String::new(), *now)).count(), 30);
    }
}
