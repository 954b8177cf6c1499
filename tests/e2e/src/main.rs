//! End-to-end tests of the chart, the operator and the server on a real Kubernetes.
//!
//! The cases share two ensembles and run in the order of `cases`, some of them two at a time.
//! Each can also run alone, by a part of its name. The data is verified with kazoo, an independent
//! client.

#[macro_use]
mod notes;

mod cases;
mod crash_proxy;
mod diagnosis;
mod ensemble;
mod environment;
mod kube;
mod network;
mod objects;
mod operator;
mod processes;
mod registry;
mod schedule;
mod small_volumes;
mod suite;
mod wait;
mod writer;

use environment::Environment;
use libtest_mimic::Arguments;
use std::process::ExitCode;
use std::thread;
use suite::Suite;

fn main() -> ExitCode {
    let mut arguments = Arguments::from_args();
    // The schedule decides which cases run at the same time. A trial only waits for its case.
    arguments.test_threads = Some(1);
    let mut cases = cases::MAIN.to_vec();
    if std::env::var_os("E2E_SHORT").is_none() {
        cases.extend(cases::OTHERS);
    }
    if let Ok(parts) = std::env::var("E2E_ONLY") {
        cases.retain(|(name, _)| parts.split(',').any(|part| name.contains(part)));
    }
    let is_upgrade = std::env::var_os("UPGRADE_STEPS").is_some();
    if is_upgrade {
        cases = vec![cases::UPGRADE];
    }
    let (schedule, trials) = schedule::schedule(&cases, &arguments);
    let run = |trials| harness::suite::run(&arguments, "root and Kubernetes", trials);
    if !harness::suite::is_requested(&arguments) {
        return run(trials);
    }
    if schedule.is_empty() {
        eprintln!("error: no case has this name; only `cargo xtask test full` has all cases");
        return ExitCode::FAILURE;
    }
    let suites = Environment::read().and_then(|environment| {
        let first = Suite::new(&environment, "")?;
        if !schedule.contains(cases::INSTALL) && !is_upgrade {
            // The cluster may have the operator of `cargo xtask up`, whose images have another tag.
            operator::install(&first.kube, &environment)?;
        }
        Ok((first, Suite::new(&environment, "-second")?))
    });
    let (mut first, mut second) = match suites {
        Ok(suites) => suites,
        Err(error) => {
            eprintln!("error: {error}");
            return ExitCode::FAILURE;
        }
    };
    let exit_code = thread::scope(|scope| {
        scope.spawn(|| schedule.run(&mut first, &mut second));
        run(trials)
    });
    first.delete_namespace();
    second.delete_namespace();
    exit_code
}
