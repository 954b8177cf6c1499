//! A seed determines its run.

#![cfg(all(target_os = "linux", target_env = "gnu"))]

use std::process::Command;

/// The timeline, and the summary with the digest of all events.
fn output(seed: u64, log_level: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_server-simulation"));
    command.args(["--seed", &seed.to_string(), "--log-level", log_level]);
    let output = command.output().expect("the program starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("it prints text")
}

#[test]
fn two_runs_of_a_seed_are_equal() {
    let first = output(1, "debug");
    assert!(first.contains("FAULT") && first.contains("serving clients"), "{first}");
    let second = output(1, "debug");
    assert_eq!(first.lines().zip(second.lines()).find(|(one, other)| one != other), None);

    let summary = first.lines().last();
    assert_eq!(output(1, "error").lines().last(), summary, "the log level changes the run");
    assert_ne!(output(2, "error").lines().last(), summary);
}
