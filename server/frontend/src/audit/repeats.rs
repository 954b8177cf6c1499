//! Counts repeated logins and failures instead of writing them. Changes are always written.

use super::event::{Event, LOGIN, Outcome};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};
use zk_protocol::client::Id;

const PERIOD: Duration = Duration::from_secs(10);
/// Lines of one [`Kind`] in a period.
const LINES_PER_KIND: u64 = 10;
/// After this many lines in a period, all addresses count as one. This also bounds the table.
const LINES_BY_ADDRESS_MAX: usize = 5_000;

/// What repeated events have in common. It has no text that a client can choose.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Kind {
    ip: Option<IpAddr>,
    /// The scheme and the name of each verified identity.
    user: Vec<(String, String)>,
    operation: &'static str,
    is_failure: bool,
}

/// The events of one period, which begins with the first of them.
#[derive(Debug, Default)]
pub(super) struct Repeats {
    pub(super) period_end: Option<Instant>,
    /// The number of events, and the outcome of the last omitted one.
    kinds: BTreeMap<Kind, (u64, Outcome)>,
    lines: usize,
}

impl Repeats {
    /// Counts the event. Returns it if it gets a line of its own.
    pub(super) fn filter(&mut self, event: Event) -> Option<Event> {
        let is_failure = matches!(event.outcome, Outcome::Failure(_));
        if !is_failure && event.operation != LOGIN {
            return Some(event);
        }
        self.period_end.get_or_insert_with(|| Instant::now() + PERIOD);
        let verified = event.user.iter().filter(|id| id.scheme != "digest" && id.scheme != "ip");
        let kind = Kind {
            ip: if self.lines < LINES_BY_ADDRESS_MAX { event.ip } else { None },
            user: verified.map(|id| (id.scheme.clone(), id.id.clone())).collect(),
            operation: event.operation,
            is_failure,
        };
        let (count, outcome) = self.kinds.entry(kind).or_default();
        *count += 1;
        if *count > LINES_PER_KIND {
            *outcome = event.outcome;
            return None;
        }
        self.lines += 1;
        Some(event)
    }

    /// One event for the omitted ones of each kind.
    pub(super) fn into_summaries(self) -> impl Iterator<Item = Event> {
        let omitted = self.kinds.into_iter().filter(|(_, (count, _))| *count > LINES_PER_KIND);
        omitted.map(|(kind, (count, outcome))| Event {
            ip: kind.ip,
            user: kind.user.into_iter().map(|(scheme, id)| Id { scheme, id }).collect(),
            operation: kind.operation,
            outcome,
            repeated: count - LINES_PER_KIND,
            ..Event::default()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_from_many_addresses_is_counted_and_hides_no_user_and_no_change() {
        let mut repeats = Repeats::default();
        let login = |host: u32| Event {
            ip: Some(host.to_be_bytes().into()),
            operation: LOGIN,
            ..Event::default()
        };
        let written = (0..20_000).filter_map(|host| repeats.filter(login(host))).count();
        assert_eq!((written, repeats.kinds.len()), (5_010, 5_001));
        let alice = Event { user: [Id::new("sasl", "alice")].into(), ..login(0) };
        assert!(repeats.filter(alice).is_some());
        assert!(
            (0..100).all(|_| repeats.filter(Event { operation: "setAcl", ..login(0) }).is_some())
        );
        let summaries = repeats.into_summaries().map(|event| (event.ip, event.repeated));
        assert_eq!(summaries.collect::<Vec<_>>(), [(None, 14_990)]);
    }
}
