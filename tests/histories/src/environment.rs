//! The test's settings, from environment variables.

use harness::{Outcome, Programs};
use std::env;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::str::FromStr;
use std::time::Duration;

/// Programs that networks and members need, with their Debian packages.
const TOOLS: [(&str, &str); 5] = [
    ("tc", "iproute2"),
    ("ip", "iproute2"),
    ("iptables-restore", "iptables"),
    ("nsenter", "util-linux"),
    ("setpriv", "util-linux"),
];

/// The variable of [`Environment::election_count_length`].
pub const ELECTION_SECONDS: &str = "HISTORIES_ELECTION_SECONDS";

/// The variable of [`Environment::bad_day_runs`].
pub const BAD_DAYS: &str = "HISTORIES_BAD_DAYS";

/// The variable with the seeds of generated days, such as `0..78`. If set, these days replace the tests.
pub const SEARCH: &str = "HISTORIES_SEARCH";

/// The settings.
#[derive(Clone, Debug)]
pub struct Environment {
    /// The servers.
    pub programs: Programs,
    /// The built `checker`.
    pub checker: PathBuf,
    /// The library that `slow-disk` builds.
    pub slow_disk: PathBuf,
    /// How long each random run injects faults.
    pub length: Duration,
    /// How long each count of elections lasts. If set, these counts replace the tests.
    pub election_count_length: Option<Duration>,
    /// How often each bad day is measured. If set, these measurements replace the tests.
    pub bad_day_runs: Option<u64>,
    /// The seed of the random runs; `None` for a new one.
    pub seed: Option<u64>,
    /// The `--log-level` of this project's servers.
    pub log_level: Option<String>,
    /// Where the files of a failed run are kept.
    pub keep: Option<PathBuf>,
}

impl Environment {
    /// Reads the variables. A missing program or variable is an error, not a reason to skip tests.
    pub fn read() -> Outcome<Self> {
        if !nix::unistd::geteuid().is_root() {
            return Err("network namespaces need root: run the tests as root".into());
        }
        for (program, package) in TOOLS {
            // The exit status does not matter: some of them have no --version.
            Command::new(program)
                .arg("--version")
                .stdin(Stdio::null())
                .stdout(Stdio::null())
                .stderr(Stdio::null())
                .status()
                .map_err(|error| format!("missing {program} (Debian: {package}): {error}"))?;
        }
        Ok(Environment {
            programs: Programs {
                server: file("ZABRA_SERVER", "the zabra binary")?,
                classpath: variable("ZOOKEEPER_CLASSPATH"),
            },
            checker: file("HISTORIES_CHECKER", "the built tests/histories/checker")?,
            slow_disk: file("HISTORIES_SLOW_DISK", "the library of package slow-disk")?,
            length: Duration::from_secs(number("HISTORIES_SECONDS")?.unwrap_or(12)),
            election_count_length: number(ELECTION_SECONDS)?.map(Duration::from_secs),
            bad_day_runs: number(BAD_DAYS)?,
            seed: number("HISTORIES_SEED")?,
            log_level: variable("HISTORIES_LOG_LEVEL"),
            keep: variable("HISTORIES_KEEP").map(PathBuf::from),
        })
    }

    /// The server of the last release.
    pub fn last_release() -> Outcome<PathBuf> {
        file("HISTORIES_LAST_RELEASE", "the zabra binary of the last release")
    }

    /// Whether the members should have their default settings.
    pub fn is_measurement(&self) -> bool {
        self.election_count_length.is_some()
            || self.bad_day_runs.is_some()
            || variable(SEARCH).is_some()
    }

    /// The members' snapCount: small, so that faults hit many snapshots, but larger in long runs,
    /// whose snapshots would fill the memory. Measurements use the default.
    pub fn snap_count(&self) -> u32 {
        if self.is_measurement() {
            100_000
        } else if self.length <= Duration::from_secs(60) {
            500
        } else {
            10_000
        }
    }
}

/// The seeds of [`SEARCH`]: numbers and ranges, with commas between them.
pub fn search_seeds() -> Outcome<Vec<u64>> {
    let mut seeds = Vec::new();
    for part in variable(SEARCH).iter().flat_map(|list| list.split(',')) {
        let parse =
            |text: &str| text.parse::<u64>().map_err(|error| format!("{SEARCH}: {part}: {error}"));
        match part.split_once("..") {
            Some((first, end)) => seeds.extend(parse(first)?..parse(end)?),
            None => seeds.push(parse(part)?),
        }
    }
    Ok(seeds)
}

fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

fn number(name: &str) -> Outcome<Option<u64>> {
    let number = variable(name).as_deref().map(u64::from_str).transpose();
    number.map_err(|error| format!("{name}: {error}"))
}

fn file(name: &str, what: &str) -> Outcome<PathBuf> {
    let path = variable(name).ok_or_else(|| format!("set {name} to {what}"))?;
    // Members run in other directories.
    std::fs::canonicalize(&path).map_err(|error| format!("{name}={path}: {error}"))
}
