//! Histories of real ensembles under faults.
//!
//! `ZABRA_SERVER` is the server's program, `HISTORIES_CHECKER` the built `checker`, and
//! `HISTORIES_SLOW_DISK` the library of `slow-disk`. Optional variables:
//!
//! - `HISTORIES_SECONDS`: the length of each random run;
//! - `HISTORIES_SEED`: the seed of its faults and requests;
//! - `HISTORIES_KEEP`: a directory for the files of failed runs;
//! - `HISTORIES_LOG_LEVEL`: the `--log-level` of the members;
//! - `HISTORIES_ELECTION_SECONDS`: runs no tests, and counts elections for this long;
//! - `HISTORIES_BAD_DAYS`: runs no tests, and measures each bad day this many times;
//! - `HISTORIES_SEARCH`: runs no tests, and compares the generated days with these seeds;
//! - `HISTORIES_LAST_RELEASE`: the server of the last release, which one of the long tests needs;
//! - `ZOOKEEPER_CLASSPATH`: Apache ZooKeeper's jars, with which only ensembles of both servers run.

mod cases;

use cases::Case;
use cases::bad_days::{self, BadDay};
use harness::{Outcome, suite};
use histories::days::Conditions;
use histories::environment::{BAD_DAYS, ELECTION_SECONDS, Environment, search_seeds};
use histories::network;
use libtest_mimic::{Arguments, Failed, Trial};
use std::process::ExitCode;
use std::time::Instant;

fn main() -> ExitCode {
    let mut arguments = Arguments::from_args();
    // The ensembles wait most of the time, so two of them can share a small machine.
    arguments.test_threads.get_or_insert(2);
    let environment = if !suite::is_requested(&arguments) {
        None
    } else {
        let environment = Environment::read();
        match environment.and_then(|read| network::enter_new_namespace().map(|()| read)) {
            Ok(environment) => Some(environment),
            Err(error) => {
                eprintln!("error: {error}");
                return ExitCode::FAILURE;
            }
        }
    };
    let trial = |name: String, run: Run| trial(name, run, environment.clone());
    let of_case = |case: &'static Case| trial(suite::long_name(case.name), Box::new(case.run));
    let of_day = |day: &BadDay, run| trial(suite::long_name(&format!("bad_day_{}", day.name)), run);

    let seeds = match search_seeds() {
        Ok(seeds) => seeds,
        Err(error) => {
            eprintln!("error: {error}");
            return ExitCode::FAILURE;
        }
    };

    let mut trials = Vec::new();
    if !seeds.is_empty() {
        trials.extend(seeds.into_iter().map(Conditions::new).map(|day| {
            trial(suite::long_name(&day.name), Box::new(move |read| bad_days::compare(&day, read)))
        }));
    } else if std::env::var_os(ELECTION_SECONDS).is_some() {
        trials.extend(cases::elections::ALL.iter().map(of_case));
    } else if std::env::var_os(BAD_DAYS).is_some() {
        trials.extend(
            bad_days::ALL.iter().map(|day| of_day(day, Box::new(|read| day.measure(read)))),
        );
    } else if std::env::var_os("ZOOKEEPER_CLASSPATH").is_some() {
        trials.extend(cases::MIXED.iter().map(of_case));
    } else {
        trials.extend(cases::LONG.iter().map(of_case));
        let tested = bad_days::ALL.iter().filter(|day| day.is_test());
        trials.extend(tested.map(|day| of_day(day, Box::new(|read| day.test(read)))));
        trials.extend(
            cases::SHORT.iter().map(|case| trial(case.name.to_owned(), Box::new(case.run))),
        );
    }
    suite::run(&arguments, "root and Go", trials)
}

/// Returns a report of what happened.
type Run = Box<dyn Fn(&Environment) -> Outcome<String> + Send>;

fn trial(name: String, run: Run, environment: Option<Environment>) -> Trial {
    Trial::test(name.clone(), move || {
        let environment = environment.ok_or("the test is ignored")?;
        let started = Instant::now();
        let report = run(&environment).map_err(Failed::from)?;
        println!("{name}: {report}; {:.1?}", started.elapsed());
        Ok(())
    })
}
