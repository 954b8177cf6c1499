//! The results and times of a run.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::time::Duration;

use super::{Form, Stage};

/// The number of tests in the list of the slowest.
const SLOWEST: usize = 10;

/// The result of a stage.
#[derive(Debug, Clone)]
pub(super) struct Outcome {
    pub stage: Stage,
    pub verdict: Verdict,
    pub duration: Duration,
    /// The duration and the name of each test.
    pub tests: Vec<(Duration, String)>,
    pub failed_tests: BTreeSet<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Passed,
    Failed,
    /// The stage did not run, for this reason.
    Skipped(&'static str),
}

impl Outcome {
    pub(super) fn skipped(stage: Stage, reason: &'static str) -> Outcome {
        Outcome {
            stage,
            verdict: Verdict::Skipped(reason),
            duration: Duration::ZERO,
            tests: Vec::new(),
            failed_tests: BTreeSet::new(),
        }
    }
}

/// The slowest tests and a table of the stages. `total` is less than the sum if stages ran in parallel.
pub(super) fn report(outcomes: &[Outcome], total: Duration) -> String {
    let mut text = String::new();
    let mut tests: Vec<_> = outcomes.iter().flat_map(|outcome| &outcome.tests).collect();
    tests.sort_by(|first, second| second.cmp(first));
    let test_count = tests.len();
    if test_count > 0 {
        text += "the slowest tests:\n";
        for (duration, name) in tests.into_iter().take(SLOWEST) {
            let _ = writeln!(text, "{:>7.1} s  {name}", duration.as_secs_f32());
        }
        text.push('\n');
    }
    let (mut passed, mut failed, mut skipped) = (0, 0, 0);
    for outcome in outcomes {
        let seconds = outcome.duration.as_secs_f32();
        let (count, result) = match outcome.verdict {
            Verdict::Passed => (&mut passed, format!("passed {seconds:>8.1} s")),
            Verdict::Failed => (&mut failed, format!("FAILED {seconds:>8.1} s")),
            Verdict::Skipped(reason) => (&mut skipped, format!("skipped: {reason}")),
        };
        *count += 1;
        let _ = writeln!(text, "{:<17}{result}", outcome.stage.name());
    }
    let _ = writeln!(text, "{:<24}{:>8.1} s\n", "total", total.as_secs_f32());
    let stages = format!("{passed} passed, {failed} failed, {skipped} skipped");
    text + &format!("{test_count} tests passed; stages: {stages}\n")
}

/// A command for each test that has failed, or for its stage if that names none.
pub(super) fn repetitions(outcomes: &[Outcome], form: Form) -> String {
    if form == Form::Long {
        return "This form draws new seeds each time, so take the failed one from its log."
            .to_owned();
    }
    let form = format!("{form:?}").to_lowercase();
    let mut commands = vec!["To see it again:".to_owned()];
    for outcome in outcomes.iter().filter(|outcome| outcome.verdict == Verdict::Failed) {
        let stage = format!("  cargo xtask test {form} --only {}", outcome.stage.name());
        let of_test = |name: &String| format!("{stage} --name '{}'", name.replace('\'', r"'\''"));
        if outcome.stage.has_single_tests() && !outcome.failed_tests.is_empty() {
            commands.extend(outcome.failed_tests.iter().map(of_test));
        } else {
            commands.push(stage);
        }
    }
    commands.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_failure_has_a_command_that_repeats_it() {
        let failed = |stage, tests: &[&str]| Outcome {
            verdict: Verdict::Failed,
            failed_tests: tests.iter().map(|name| (*name).to_owned()).collect(),
            ..Outcome::skipped(stage, "")
        };
        let outcomes = [
            failed(Stage::Fmt, &[]),
            Outcome::skipped(Stage::Up, ""),
            failed(Stage::Interop, &["it's"]),
        ];
        assert_eq!(
            repetitions(&outcomes, Form::Full),
            "To see it again:\n  cargo xtask test full --only fmt\n  cargo xtask test full --only interop --name 'it'\\''s'"
        );
    }

    #[test]
    fn the_report_names_the_ten_slowest_tests_and_counts_the_stages() {
        let test = |seconds| (Duration::from_secs(seconds), format!("test_{seconds}"));
        let unit = Outcome {
            stage: Stage::Unit,
            verdict: Verdict::Failed,
            duration: Duration::ZERO,
            tests: (1..=11).map(test).collect(),
            failed_tests: BTreeSet::new(),
        };
        let text = report(&[unit, Outcome::skipped(Stage::Up, "why")], Duration::ZERO);
        assert_eq!(text.lines().nth(1), Some("   11.0 s  test_11"));
        assert!(text.contains("test_2\n") && !text.contains("test_1\n"));
        assert!(text.contains("skipped: why"));
        assert_eq!(
            text.lines().last(),
            Some("11 tests passed; stages: 0 passed, 1 failed, 1 skipped")
        );
    }
}
