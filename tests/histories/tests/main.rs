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
//! - `ZOOKEEPER_CLASSPATH`: Apache ZooKeeper's jars, which adds ensembles of both servers.

mod cases;

use cases::Case;
use harness::suite;
use histories::environment::{ELECTION_SECONDS, Environment};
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
    let has_java = std::env::var_os("ZOOKEEPER_CLASSPATH").is_some();
    let mixed = if has_java { cases::MIXED } else { &[] };
    let (short, long) = match std::env::var_os(ELECTION_SECONDS) {
        Some(_) => (&[][..], vec![cases::elections::ALL]),
        None => (cases::SHORT, vec![cases::LONG, mixed]),
    };

    let short = short.iter().map(|case| (case.name.to_owned(), case));
    let long = long.into_iter().flatten().map(|case| (suite::long_name(case.name), case));
    let trials =
        long.chain(short).map(|(name, case)| trial(name, case, environment.clone())).collect();
    suite::run(&arguments, "root and Go", trials)
}

fn trial(name: String, case: &'static Case, environment: Option<Environment>) -> Trial {
    Trial::test(name, move || {
        let environment = environment.ok_or("the test is ignored")?;
        let started = Instant::now();
        let report = (case.run)(&environment).map_err(Failed::from)?;
        println!("{}: {report}; {:.1?}", case.name, started.elapsed());
        Ok(())
    })
}
