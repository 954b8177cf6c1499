//! Interoperation tests: this project's server and Apache ZooKeeper's in one ensemble, and on each
//! other's disks.
//!
//! `ZABRA_SERVER` names this project's binary, `ZOOKEEPER_CLASSPATH` Apache's jars. `INTEROP_KEEP`
//! names a directory that receives the files of an ensemble whose case fails. The class path of an
//! older release is in a variable such as `ZOOKEEPER_CLASSPATH_3_4_14`.

mod cases;
mod client;
mod connection;
mod load;
mod sessions;
mod tree;
mod workload;

use cases::Case;
use harness::{Context, Ensemble, Outcome, Programs, suite};
use libtest_mimic::{Arguments, Trial};
use std::env;
use std::path::Path;
use std::process::ExitCode;
use std::time::Instant;
use tokio::runtime::Runtime;

/// Lines of every `zoo.cfg`. Both programs must be able to run with the same file.
const CONFIG: &str =
    "standaloneEnabled=false\nadmin.enableServer=false\nextendedTypesEnabled=true\n";

/// Options of both programs. Settings in `zoo.cfg` override them.
const OPTIONS: [&str; 4] = [
    // Java reads this setting from its command line only.
    "-Dznode.container.checkIntervalMs=300",
    // A Java leader has to send a DIFF even to a learner that missed much. Under load its snapshots
    // contain later transactions too, which Java's learners then count as digest mismatches.
    "-Dzookeeper.commitLogCount=10000",
    // Java ignores these keys. This project's server uses them, as they come last, and sends snapshots.
    "-DcommitLogCount=200",
    "-DsnapshotSizeFactor=0.33",
];

fn main() -> ExitCode {
    let mut arguments = Arguments::from_args();
    // Two ensembles at a time would disturb each other's timing.
    arguments.test_threads = Some(1);
    let trials = cases::all().into_iter().map(|case| {
        let name = if case.is_short { case.name.clone() } else { suite::long_name(&case.name) };
        Trial::test(name, move || Ok(run_case(&case)?))
    });
    suite::run(&arguments, "Java", trials.collect())
}

fn run_case(case: &Case) -> Outcome {
    let begun = Instant::now();
    let runtime = Runtime::new().context("can't start tokio")?;
    // Zabra's members may form the first quorum before Apache's have started.
    let is_mixed = case.layout.contains('S') && case.layout.contains('J');
    let passwords = if is_mixed { "keyedPasswordsDelayMs=-1\n" } else { "" };
    let config = format!("{CONFIG}{passwords}{}", case.config);
    let mut ensemble = Ensemble::configure(&Programs::from_env()?, case.layout, &config)?;
    for server in &mut ensemble.members {
        server.options = OPTIONS.map(String::from).into();
    }
    let result = (case.run)(&runtime, &mut ensemble);
    match &result {
        Ok(summary) => {
            let seconds = begun.elapsed().as_secs_f32();
            println!("{}: {summary}; {seconds:.1} s", case.name);
        }
        Err(_) => {
            for server in &ensemble.members {
                eprintln!("{}", server.log_tail(60));
            }
            if let Ok(directory) = env::var("INTEROP_KEEP") {
                ensemble.keep(Path::new(&directory))?;
            }
        }
    }
    result.map(drop)
}
