//! Runs a generated day with both servers, and fails if Zabra's clients are worse off in two runs.

use super::generated::observe;
use super::{HEADINGS, describe};
use harness::Outcome;
use histories::days::{Conditions, Observed};
use histories::environment::Environment;
use std::time::Duration;

/// A difference counts if it shows in each of them.
const RUNS: usize = 2;

#[derive(Clone, Copy, Debug)]
enum Measure {
    ClosedConnections,
    LostSessions,
    LongestWait,
}

impl Measure {
    fn is_worse(self, own: &Observed, control: &Observed) -> bool {
        match self {
            Measure::ClosedConnections => own.closed_connections > control.closed_connections,
            Measure::LostSessions => own.lost_sessions > control.lost_sessions,
            Measure::LongestWait => {
                let [own, control] = [own, control].map(|seen| seen.write_wait.max(seen.read_wait));
                own > control * 3 / 2 && own > control + Duration::from_secs(1)
            }
        }
    }
}

pub(crate) fn compare(conditions: &Conditions, environment: &Environment) -> Outcome<String> {
    let mut worse = vec![Measure::ClosedConnections, Measure::LostSessions, Measure::LongestWait];
    let (mut own, mut control) = (Vec::new(), Vec::new());
    loop {
        // First, so that its members no longer run beside Zabra's.
        let apache = observe(conditions, environment, "J")?.0;
        let (zabra, day) = observe(conditions, environment, "S")?;
        worse.retain(|measure| measure.is_worse(&zabra, &apache));
        own.push(zabra);
        control.push(apache);

        let name = &conditions.name;
        let (own_row, control_row) = (describe(&own), describe(&control));
        let table = format!(
            "{HEADINGS}\n| {name} | Zabra | {own_row} |\n| {name} | Apache | {control_row} |\n"
        );
        if worse.is_empty() {
            return Ok(table);
        }
        if own.len() == RUNS {
            return Err(format!("worse in {worse:?}: {table}{}", day.ensemble.explain(name)));
        }
    }
}
