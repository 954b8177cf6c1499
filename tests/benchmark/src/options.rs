//! The command line.

use crate::topics::Topic;
use clap::Parser;
use std::path::PathBuf;
use std::time::Duration;

/// Measure the server beside Apache ZooKeeper, and write the results to the documentation
#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask bench")]
pub(crate) struct Options {
    /// What to measure [default: operator failover]
    pub(crate) topics: Vec<Topic>,
    /// Measure only what has this in its name, such as `reads` or `one client`,
    /// or `1,000,000 nodes`
    #[arg(long, value_name = "TEXT")]
    pub(crate) only: Option<String>,
    /// Compare with this build of the server instead of Apache's; the results are only printed
    #[arg(long, value_name = "FILE")]
    pub(crate) baseline: Option<PathBuf>,
    /// Seconds for which each load is measured; `backup` takes at least 10 [default: 3, and 20 for
    /// `operator`]
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: Option<u64>,
    /// How often each is repeated; the tables have the medians [default: 3, and 1 for `operator`
    /// and `failover`]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: Option<u32>,
    /// A further option of Apache's JVM; the results are only printed
    #[arg(long, value_name = "OPTION", allow_hyphen_values = true, conflicts_with = "baseline")]
    pub(crate) jvm: Vec<String>,
    /// Measure nothing, and generate the tables and plots from the last results
    #[arg(long)]
    pub(crate) report: bool,
    /// The directory whose README.md and docs/inside get the results
    #[arg(long, value_name = "DIRECTORY", default_value = ".")]
    pub(crate) root: PathBuf,
}

impl Options {
    /// How long a load is measured. The median of short rounds would hide the snapshots.
    pub(crate) fn length(&self, topic: Topic) -> Duration {
        Duration::from_secs(self.seconds.unwrap_or(if topic == Topic::Operator { 20 } else { 3 }))
    }

    pub(crate) fn rounds(&self, topic: Topic) -> u32 {
        self.rounds.unwrap_or(if Topic::DEFAULT.contains(&topic) { 1 } else { 3 })
    }
}

/// The error for an `--only` that selects nothing.
pub(crate) fn no_match(labels: &[String]) -> String {
    let labels = labels.join("\n  ");
    format!("--only matches none of these measurements:\n  {labels}")
}
