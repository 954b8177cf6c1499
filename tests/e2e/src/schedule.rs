//! Decides when each case runs: alone, or at the same time as a case of the other ensemble.

use crate::suite::Suite;
use crate::{diagnosis, notes};
use harness::Outcome;
use libtest_mimic::{Arguments, Failed, Trial};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Instant;

/// A case that uses one ensemble.
type Run = fn(&mut Suite) -> Outcome;

/// A case and when it may run. It creates what it needs, and leaves Ready ensembles of three members.
#[derive(Clone, Copy)]
pub(crate) enum Case {
    /// Uses the first ensemble, while no other case runs.
    Alone(Run),
    /// Uses one ensemble, while cases of the other lane may run.
    InLane(Lane, Run),
    /// Uses both ensembles. The second one may end with more members.
    WithBoth(fn(&mut Suite, &mut Suite) -> Outcome),
}

/// One of the two ensembles.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(crate) enum Lane {
    First,
    Second,
}

/// The result of a case, with its output.
struct CaseReport {
    notes: String,
    outcome: Outcome,
}

/// A selected case. Its trial receives the report.
struct Planned {
    name: &'static str,
    case: Case,
    report: Sender<CaseReport>,
}

/// The selected cases, in order.
pub(crate) struct Schedule(Vec<Planned>);

/// Returns the cases that the arguments select, and a trial for every case.
pub(crate) fn schedule(
    cases: &[(&'static str, Case)],
    arguments: &Arguments,
) -> (Schedule, Vec<Trial>) {
    let mut planned = Vec::new();
    let mut trials = Vec::new();
    for (name, case) in cases {
        let (report, reports) = channel();
        trials.push(trial(name, reports));
        if is_selected(name, arguments) {
            planned.push(Planned { name, case: *case, report });
        }
    }
    (Schedule(planned), trials)
}

/// A trial that waits for the report of its case.
fn trial(name: &'static str, reports: Receiver<CaseReport>) -> Trial {
    Trial::test(name, move || {
        let report = reports.recv().map_err(|_| Failed::from("the case did not run"))?;
        print!("\n{}", report.notes);
        report.outcome.map_err(Failed::from)
    })
}

/// The same decision as libtest-mimic's.
fn is_selected(name: &str, arguments: &Arguments) -> bool {
    let matches = |part: &String| match arguments.exact {
        true => name == part,
        false => name.contains(part.as_str()),
    };
    arguments.filter.as_ref().is_none_or(matches) && !arguments.skip.iter().any(matches)
}

impl Planned {
    /// Runs the case and sends the report. Returns whether the case succeeded.
    fn run(self, case: impl FnOnce() -> Outcome) -> bool {
        let started = Instant::now();
        let outcome = catch_unwind(AssertUnwindSafe(case))
            .unwrap_or_else(|_| Err("the case panicked".to_owned()));
        let duration = started.elapsed().as_secs_f32();
        // In the format of nextest, from which xtask finds the slowest tests.
        let result = if outcome.is_ok() { "PASS" } else { "FAIL" };
        notes::add(&format!("{result} [{duration:.1}s] e2e {}", self.name));
        if let Err(error) = &outcome {
            eprintln!("\n{} failed: {error}\n", self.name);
        }
        let succeeded = outcome.is_ok();
        let notes = notes::take();
        // The trial does not exist if libtest-mimic selected other cases.
        let _ = self.report.send(CaseReport { notes, outcome });
        succeeded
    }

    /// Runs a case with one ensemble, and prints the ensemble's state if it fails.
    fn run_with(self, suite: &mut Suite, case: Run) {
        if !self.run(|| case(suite)) {
            diagnosis::print(&suite.kube);
        }
    }
}

impl Schedule {
    pub(crate) fn contains(&self, name: &str) -> bool {
        self.0.iter().any(|planned| planned.name == name)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Runs the cases.
    pub(crate) fn run(self, first: &mut Suite, second: &mut Suite) {
        let mut cases = self.0.into_iter().peekable();
        while let Some(planned) = cases.next() {
            match planned.case {
                Case::Alone(case) => planned.run_with(first, case),
                Case::WithBoth(case) => {
                    if !planned.run(|| case(first, second)) {
                        diagnosis::print(&first.kube);
                        diagnosis::print(&second.kube);
                    }
                }
                Case::InLane(lane, case) => {
                    let mut group = vec![(planned, lane, case)];
                    while let Some(Case::InLane(lane, case)) = cases.peek().map(|next| next.case) {
                        group.extend(cases.next().map(|planned| (planned, lane, case)));
                    }
                    let (of_first, of_second): (Vec<_>, Vec<_>) =
                        group.into_iter().partition(|(_, lane, _)| *lane == Lane::First);
                    thread::scope(|scope| {
                        for (cases, suite) in [(of_first, &mut *first), (of_second, &mut *second)] {
                            scope.spawn(|| {
                                for (planned, _, case) in cases {
                                    planned.run_with(suite, case);
                                }
                            });
                        }
                    });
                }
            }
        }
    }
}
