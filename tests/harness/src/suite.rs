//! Test programs with their own `main`, whose tests need more than `cargo test` provides.

use libtest_mimic::{Arguments, Trial};
use std::process::ExitCode;

/// The name of a trial that only `cargo xtask test full` runs, as if it were in a module `full`.
#[must_use]
pub fn long_name(name: &str) -> String {
    format!("full::{name}")
}

/// Returns whether the arguments make [`run`] run tests, and not only list or ignore them.
#[must_use]
pub fn is_requested(arguments: &Arguments) -> bool {
    !arguments.list && (arguments.ignored || arguments.include_ignored)
}

/// Runs the trials like tests with `#[ignore]`. `needs` is the reason, such as `Java`.
pub fn run(arguments: &Arguments, needs: &str, trials: Vec<Trial>) -> ExitCode {
    if !arguments.list && !is_requested(arguments) {
        println!("\nthese tests need {needs}: cargo xtask test");
    }
    let ignored = trials.into_iter().map(|trial| trial.with_ignored_flag(true));
    libtest_mimic::run(arguments, ignored.collect()).exit_code()
}
