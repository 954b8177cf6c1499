//! Conformance tests: the same random requests to Apache ZooKeeper's server and to this project's,
//! compared reply by reply.
//!
//! `ZABRA_SERVER` names this project's binary, `ZOOKEEPER_CLASSPATH` Apache's jars. A
//! difference is printed with its seed and the shortest sequence that still shows it.

mod compare;
mod execution;
mod generate;
mod lanes;
mod normalize;
mod options;
mod request;
mod shrink;
mod tree;

use lanes::{Plan, run_plan};
use libtest_mimic::{Arguments, Trial};
use options::Options;
use std::process::ExitCode;

const PLANS: [(&str, Plan); 3] = [
    (
        "standalone_with_ttl_nodes_and_quotas",
        Plan {
            config: "extendedTypesEnabled=true\nenforceQuota=true\n",
            is_ensemble: false,
            exclusive: 1500,
            parallel: 8000,
        },
    ),
    (
        "standalone_with_defaults",
        Plan { config: "", is_ensemble: false, exclusive: 300, parallel: 700 },
    ),
    (
        "ensemble_of_three",
        Plan {
            config: "extendedTypesEnabled=true\n",
            is_ensemble: true,
            exclusive: 0,
            parallel: 250,
        },
    ),
];

fn main() -> ExitCode {
    let mut arguments = Arguments::from_args();
    // Each case uses the whole machine.
    arguments.test_threads = Some(1);
    let trials = PLANS.map(|(name, plan)| {
        Trial::test(name, move || {
            println!("{name}: {}", run_plan(&Options::read()?, plan)?);
            Ok(())
        })
    });
    harness::suite::run(&arguments, "Java", trials.into())
}
