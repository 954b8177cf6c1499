//! An ensemble's load over time, with its elections and restarts. No I/O.

use std::collections::{BTreeMap, VecDeque};
use zk_commands::top::MemberRow;
use zk_protocol::ids::{Epoch, WallMs};

const KEPT_MS: i64 = 30 * 60_000;

/// The whole ensemble at one time. `None`: not measured.
pub(crate) struct Sample {
    pub(crate) time: WallMs,
    pub(crate) requests_per_second: Option<f64>,
    /// The mean of the slowest member.
    pub(crate) read_ms: Option<f64>,
    pub(crate) write_ms: Option<f64>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Event {
    Election,
    /// With the member's name.
    Restart(String),
}

/// The last half hour, oldest first.
#[derive(Default)]
pub(crate) struct Samples {
    pub(crate) all: VecDeque<Sample>,
    /// With the time of the sample that has shown each.
    pub(crate) events: VecDeque<(WallMs, Event)>,
    epoch: Option<Epoch>,
    /// The last one that each member has reported.
    uptimes_ms: BTreeMap<String, u64>,
}

impl Samples {
    pub(crate) fn add(&mut self, time: WallMs, members: &[MemberRow]) {
        let values = |value: fn(&MemberRow) -> Option<f64>| members.iter().filter_map(value);
        self.all.push_back(Sample {
            time,
            requests_per_second: values(|member| member.requests_per_second).reduce(|a, b| a + b),
            read_ms: values(|member| member.read_ms).reduce(f64::max),
            write_ms: values(|member| member.write_ms).reduce(f64::max),
        });

        let epoch = members.iter().filter_map(|member| member.epoch).max();
        if self.epoch.is_some() && epoch > self.epoch {
            self.events.push_back((time, Event::Election));
        }
        self.epoch = self.epoch.max(epoch);
        for member in members {
            if let Some(uptime) = member.uptime_ms
                && self.uptimes_ms.insert(member.name.clone(), uptime) > Some(uptime)
            {
                self.events.push_back((time, Event::Restart(member.name.clone())));
            }
        }

        self.all.retain(|sample| time.0 - sample.time.0 <= KEPT_MS);
        self.events.retain(|(seen, _)| time.0 - seen.0 <= KEPT_MS);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_election_and_a_restart_are_noticed_across_an_outage_and_forgotten_later() {
        let member = |epoch: Option<i64>, uptime_ms| MemberRow {
            name: "a".to_owned(),
            epoch: epoch.map(Epoch),
            uptime_ms,
            ..MemberRow::default()
        };
        let mut samples = Samples::default();
        let rows = [(Some(4), Some(9000)), (None, None), (Some(5), Some(10)), (Some(5), Some(20))];
        for (time, (epoch, uptime)) in (0..).zip(rows) {
            samples.add(WallMs(time), &[member(epoch, uptime)]);
        }
        let restart = Event::Restart("a".to_owned());
        assert_eq!(samples.events, [(WallMs(2), Event::Election), (WallMs(2), restart)]);

        samples.add(WallMs(KEPT_MS + 3), &[]);
        assert_eq!((samples.all.len(), samples.events.len()), (2, 0));
    }
}
