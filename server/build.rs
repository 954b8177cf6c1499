//! Sets `BUILD_TIME`, the date in the server's version, in seconds since 1970.
//!
//! It is the time of the last commit that changed the sources of one of the server's crates, so that
//! a commit always builds the same program. Without git, it is `SOURCE_DATE_EPOCH`, or else the
//! current time.

use std::path::PathBuf;
use std::process::Command;
use std::time::UNIX_EPOCH;

fn main() {
    let crates = std::fs::read_dir(".").into_iter().flatten().flatten();
    let mut sources: Vec<_> =
        crates.map(|entry| entry.path().join("src")).filter(|dir| dir.is_dir()).collect();
    sources.push("src".into());
    // Not `.git`: a commit must not cause a recompilation.
    for dir in &sources {
        println!("cargo::rerun-if-changed={}", dir.display());
    }
    let seconds = commit_time(&sources).or_else(|| {
        println!("cargo::rerun-if-env-changed=SOURCE_DATE_EPOCH");
        std::env::var("SOURCE_DATE_EPOCH").ok()?.parse().ok()
    });
    let seconds = seconds.unwrap_or_else(|| UNIX_EPOCH.elapsed().unwrap_or_default().as_secs());
    println!("cargo::rustc-env=BUILD_TIME={seconds}");
}

fn commit_time(sources: &[PathBuf]) -> Option<u64> {
    let log = ["log", "-1", "--no-show-signature", "--format=%ct", "--"];
    let output = Command::new("git").args(log).args(sources).output().ok()?;
    String::from_utf8(output.stdout).ok()?.trim().parse().ok()
}
