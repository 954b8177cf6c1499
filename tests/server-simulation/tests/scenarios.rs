//! Runs each scripted scenario in a process of its own.

#![cfg(all(target_os = "linux", target_env = "gnu"))]

use std::process::{Command, Output};

fn run(arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_server-simulation"));
    command.args(arguments).output().expect("the program starts")
}

#[test]
fn clients_notice_no_more_of_a_fault_than_its_scenario_allows() {
    let names = String::from_utf8(run(&["--list-scenarios"]).stdout).expect("it prints text");
    assert!(!names.is_empty());
    let mut failures = String::new();
    for name in names.lines() {
        let output = run(&["--seed=1", "--scenario", name]);
        if !output.status.success() {
            let error = String::from_utf8_lossy(&output.stderr);
            failures += &format!("cargo xtask simulate --seed 1 --scenario {name}\n{error}\n");
        }
    }
    assert!(failures.is_empty(), "{failures}");
}

/// `cargo xtask test` leaves these out.
mod full {
    #[test]
    fn no_pair_of_conditions_costs_more_than_its_disks_and_links_make_necessary() {
        // In the last one, pings arrive behind large writes that wait for a slow disk.
        for seed in (0..78).chain([323]) {
            let output = super::run(&["--days", &format!("--seed={seed}")]);
            assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        }
    }

    #[test]
    fn ten_times_the_capacity_costs_no_connection_and_ends_with_its_cause() {
        for sharing in ["unshared", "shared"] {
            let output = super::run(&["--seed=1", "--overload", sharing]);
            assert!(
                output.status.success(),
                "{sharing}: {}",
                String::from_utf8_lossy(&output.stderr)
            );
        }
    }
}
