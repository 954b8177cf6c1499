//! The command line.

use crate::topics::Topic;
use clap::Parser;
use std::path::PathBuf;

/// Measure the server beside Apache ZooKeeper, and write the results to the documentation
#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask bench")]
pub(crate) struct Options {
    /// What to measure [default: throughput failover]
    pub(crate) topics: Vec<Topic>,
    /// Measure only what has this in its name, such as `reads` or `one client`,
    /// or `1,000,000 nodes`
    #[arg(long, value_name = "TEXT")]
    pub(crate) only: Option<String>,
    /// Compare with this build of the server instead of Apache's; the results are only printed
    #[arg(long, value_name = "FILE")]
    pub(crate) baseline: Option<PathBuf>,
    /// Seconds for which each load is measured; `backup` takes at least 10
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) seconds: u64,
    /// How often each is repeated; the tables have the medians
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rounds: u32,
    /// A further option of Apache's JVM; the results are only printed
    #[arg(long, value_name = "OPTION", allow_hyphen_values = true, conflicts_with = "baseline")]
    pub(crate) jvm: Vec<String>,
    /// Measure nothing, and generate the tables and plots from the last results
    #[arg(long)]
    pub(crate) report: bool,
    /// The page for the tables; plots and results.json are in the directory `performance` beside it
    #[arg(long, value_name = "FILE", default_value = "docs/inside/measurements.md")]
    pub(crate) page: PathBuf,
}

/// The error for an `--only` that selects nothing.
pub(crate) fn no_match(labels: &[String]) -> String {
    let labels = labels.join("\n  ");
    format!("--only matches none of these measurements:\n  {labels}")
}
