//! A seed determines its run.

#![cfg(all(target_os = "linux", target_env = "gnu"))]

use std::process::Command;

/// The timeline, and the summary with the digest of all events.
fn output(log_level: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_server-simulation"));
    command.args(["--seed", "1", "--log-level", log_level]);
    let output = command.output().expect("the program starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("it prints text")
}

/// `cargo xtask test` leaves these out.
mod full {
    use super::*;

    #[test]
    fn two_runs_of_a_seed_are_equal_whatever_they_log() {
        let (first, second) = (output("info"), output("debug"));
        assert!(first.contains("FAULT") && first.contains("serving clients"), "{first}");
        assert!(first.contains(r#""digest":"#) && second.len() > first.len());
        let lines = |output| str::lines(output).filter(|line| !line.contains(" DEBUG "));
        assert_eq!(lines(&first).zip(lines(&second)).find(|(one, other)| one != other), None);
    }
}
