//! What happened when: the faults, the clients' sessions, and the members' logs.

use super::coverage::{self, Feature};
use histories::checks::expiry::Expiries;
use histories::history::unix_ms;
use parking_lot::Mutex;
use simulated_linux::Host;
use std::collections::BTreeMap;
use std::fmt::{Debug, Display, Write as _};
use std::time::Duration;
use tracing::field::Field;
use tracing::level_filters::LevelFilter;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};
use tracing_subscriber::util::SubscriberInitExt as _;

static LINES: Mutex<String> = Mutex::new(String::new());
static ERRORS: Mutex<Vec<(Host, String)>> = Mutex::new(Vec::new());
static HOLD_ENDS: Mutex<Vec<(Host, Duration)>> = Mutex::new(Vec::new());
static RECOVERIES: Mutex<Vec<Duration>> = Mutex::new(Vec::new());
static COPIES: Mutex<Vec<(Host, usize)>> = Mutex::new(Vec::new());
static EXPIRIES: Mutex<BTreeMap<i64, ProposedExpiry>> = Mutex::new(BTreeMap::new());

/// Of two proposals for a session, only the greater one can have been committed. A leader that wakes
/// from a pause proposes later than its successor, but in an older epoch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct ProposedExpiry {
    /// `None` on a standalone server.
    epoch: Option<u32>,
    unix_ms: u64,
}

/// Adds the members' log lines up to `level` from now on.
pub(super) fn start(level: Level) {
    // The server evaluates the fields of all lines, so that `level` does not change a run.
    tracing_subscriber::registry().with(LevelFilter::DEBUG).with(Logs(level)).init();
}

/// Adds a line of the calling thread's host.
pub(super) fn record(text: impl Display) {
    let (now, host) = (simulated_linux::now(), Host::current().map(Host::name));
    let line = format!("{:11.6} {:8} {text}\n", now.as_secs_f64(), host.unwrap_or_default());
    LINES.lock().push_str(&line);
}

pub(super) fn print() {
    print!("{}", LINES.lock());
}

/// When a leader proposed to close each session that has expired.
pub(super) fn expiries() -> Expiries {
    EXPIRIES.lock().iter().map(|(session, proposed)| (*session, proposed.unix_ms)).collect()
}

/// The members' log lines of the level ERROR.
pub(super) fn errors() -> Vec<(Host, String)> {
    ERRORS.lock().clone()
}

/// When members continued on connections that they had held without a leader.
pub(super) fn hold_ends() -> Vec<(Host, Duration)> {
    HOLD_ENDS.lock().clone()
}

/// When members stopped serving because their disks were full.
pub(super) fn recoveries() -> Vec<Duration> {
    RECOVERIES.lock().clone()
}

/// Whether the member with this id got the leader's snapshot since that leader's election.
pub(super) fn is_copy_of(leader: Host, id: usize) -> bool {
    COPIES.lock().contains(&(leader, id))
}

/// The value of a line's first field, if the line begins with this message and that field's name.
fn first_field<'a>(text: &'a str, prefix: &str) -> Option<&'a str> {
    text.strip_prefix(prefix)?.split(' ').next()
}

struct Logs(Level);

impl<S: Subscriber> Layer<S> for Logs {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let (level, target) = (*event.metadata().level(), event.metadata().target());
        let is_needed = target.contains("sessions") || target.ends_with("lifecycle");
        if level > self.0.max(Level::INFO) && !is_needed {
            return;
        }
        let mut text = String::new();
        event.record(&mut |field: &Field, value: &dyn Debug| {
            let _never_fails = match field.name() {
                "message" => write!(text, "{value:?}"),
                name => write!(text, " {name}={value:?}"),
            };
        });
        let expired = first_field(&text, "session expired session=0x");
        if let Some(session) = expired.and_then(|id| u64::from_str_radix(id, 16).ok()) {
            let epoch = text.split_once(" epoch=").and_then(|(_, epoch)| epoch.parse().ok());
            let proposed = ProposedExpiry { epoch, unix_ms: unix_ms() };
            let mut expiries = EXPIRIES.lock();
            let known = expiries.entry(session.cast_signed()).or_insert(proposed);
            *known = proposed.max(*known);
        }
        let changed = first_field(&text, "the state has changed transition=");
        if let Some(transition) = changed {
            coverage::count_transition(transition);
        }
        if changed == Some("Recover") {
            RECOVERIES.lock().push(simulated_linux::now());
        }
        if level <= self.0 || expired.is_some() || (changed.is_some() && self.0 >= Level::INFO) {
            record(format_args!("{level:5} {text}"));
        }
        if text.starts_with("continuing on the clients' connections") {
            HOLD_ENDS.lock().extend(Host::current().map(|host| (host, simulated_linux::now())));
        }
        if text.starts_with("elected") {
            COPIES.lock().retain(|(leader, _)| Some(*leader) != Host::current());
        }
        if let Some(id) = first_field(&text, "sending a snapshot to a learner member=") {
            COPIES.lock().extend(Host::current().zip(id.parse().ok()));
        }
        if text.starts_with("the leader's snapshot has replaced this member's files") {
            coverage::count(Feature::WrongTreeReplaced);
        }
        if level == Level::ERROR {
            ERRORS.lock().extend(Host::current().map(|host| (host, text)));
        }
    }
}
