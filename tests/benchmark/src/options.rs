//! The command line.

use crate::plan::{APACHE, ETCD, ZABRA};
use crate::report::RUNS_MIN;
use crate::topics::Topic;
use clap::Parser;
use clap::builder::RangedU64ValueParser;
use std::path::PathBuf;
use std::time::Duration;

/// Measure Zabra beside Apache ZooKeeper and etcd
///
/// A whole comparison with at least five runs replaces the figures of the README and the book. All
/// other results are only printed.
#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask bench")]
pub(crate) struct Options {
    /// What to measure
    #[arg(default_value = "comparison")]
    pub(crate) topics: Vec<Topic>,
    /// Measure only what has this in its name, such as `reads` or `one writer`,
    /// or `1,000,000 nodes`
    #[arg(long, value_name = "TEXT")]
    pub(crate) only: Option<String>,
    /// Compare with this build of the server instead of Apache's and etcd
    #[arg(long, value_name = "FILE")]
    pub(crate) baseline: Option<PathBuf>,
    /// Measure only this server
    #[arg(long, value_parser = [ZABRA, APACHE, ETCD], ignore_case = true, conflicts_with = "baseline")]
    pub(crate) server: Option<String>,
    /// Seconds for which each load is measured; `backup` takes at least 10 [default: 5 with
    /// `comparison`, 7200 with `soak`, otherwise 3]
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: Option<u64>,
    /// How often each measurement is repeated
    #[arg(long, default_value_t = RUNS_MIN, value_parser = RangedU64ValueParser::<usize>::from(1..))]
    pub(crate) runs: usize,
    /// A further option of Apache's JVM
    #[arg(long, value_name = "OPTION", allow_hyphen_values = true, conflicts_with = "baseline")]
    pub(crate) jvm: Vec<String>,
    /// Run the peers of the comparison with their default settings
    #[arg(long, conflicts_with_all = ["baseline", "jvm"])]
    pub(crate) defaults: bool,
    /// Measure nothing, and generate the tables and the plot from the last results
    #[arg(long)]
    pub(crate) report: bool,
    /// The directory whose README.md and docs/inside get the results
    #[arg(long, value_name = "DIRECTORY", default_value = ".")]
    pub(crate) root: PathBuf,
}

impl Options {
    /// How long a load is measured.
    pub(crate) fn length(&self) -> Duration {
        let default = if self.topics == [Topic::Soak] {
            7200
        } else if self.topics.contains(&Topic::Comparison) {
            5
        } else {
            // These topics delete no logs, so longer loads could fill the disk.
            3
        };
        Duration::from_secs(self.seconds.unwrap_or(default))
    }

    /// Whether the servers or their settings differ from the usual ones.
    pub(crate) fn is_experiment(&self) -> bool {
        self.baseline.is_some() || self.server.is_some() || !self.jvm.is_empty() || self.defaults
    }

    /// Only a whole comparison is published, so that all figures share one commit and one machine.
    pub(crate) fn publishes(&self) -> bool {
        self.topics == [Topic::Comparison]
            && self.runs >= RUNS_MIN
            && self.only.is_none()
            && !self.is_experiment()
    }
}

/// The error for an `--only` that selects nothing.
pub(crate) fn no_match(labels: &[String]) -> String {
    let labels = labels.join("\n  ");
    format!("--only matches none of these measurements:\n  {labels}")
}
