//! Results, as `results.json` stores them.

use crate::topics::Topic;
use harness::{Context, Outcome};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// What is measured. The tables' columns have this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Figure {
    ScatteredPerSecond,
    PerSecond,
    PerSecondDuringSnapshot,
    GapDuringSnapshotMs,
    MedianMs,
    P99Ms,
    CpuUs,
    GapMs,
    LastEventMs,
    OpenedPerSecond,
    IdleCpuPercent,
    MemoryMib,
    SnapshotS,
    RestartS,
    CatchUpS,
    LagS,
}

impl Figure {
    /// The heading of its column.
    pub(crate) fn heading(self) -> &'static str {
        match self {
            Figure::ScatteredPerSecond => "writes to random nodes per second",
            Figure::PerSecond => "requests per second",
            Figure::PerSecondDuringSnapshot => "during a snapshot",
            Figure::GapDuringSnapshotMs => "time without writes during a snapshot",
            Figure::MedianMs => "median",
            Figure::P99Ms => "p99",
            Figure::CpuUs => "CPU per request",
            Figure::GapMs => "time without writes",
            Figure::LastEventMs => "last event after",
            Figure::OpenedPerSecond => "sessions opened per second",
            Figure::IdleCpuPercent => "CPU while idle",
            Figure::MemoryMib => "memory",
            Figure::SnapshotS => "snapshot",
            Figure::RestartS => "restart",
            Figure::CatchUpS => "catch-up from an empty disk",
            Figure::LagS => "longest lag",
        }
    }

    pub(crate) fn unit(self) -> &'static str {
        match self {
            Figure::ScatteredPerSecond
            | Figure::PerSecond
            | Figure::PerSecondDuringSnapshot
            | Figure::OpenedPerSecond => "",
            Figure::MedianMs
            | Figure::P99Ms
            | Figure::GapMs
            | Figure::GapDuringSnapshotMs
            | Figure::LastEventMs => " ms",
            Figure::CpuUs => " µs",
            Figure::IdleCpuPercent => " %",
            Figure::MemoryMib => " MiB",
            Figure::SnapshotS | Figure::RestartS | Figure::CatchUpS | Figure::LagS => " s",
        }
    }

    /// How many times better `this` is than `other`.
    pub(crate) fn ratio(self, this: f64, other: f64) -> f64 {
        match self {
            Figure::ScatteredPerSecond
            | Figure::PerSecond
            | Figure::PerSecondDuringSnapshot
            | Figure::OpenedPerSecond => this / other,
            _ => other / this,
        }
    }
}

pub(crate) type Figures = BTreeMap<Figure, f64>;

/// The figures of one server in one round.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Sample {
    pub(crate) topic: Topic,
    pub(crate) name: String,
    /// The size by which the topic's costs grow, such as the number of nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) size: Option<u64>,
    pub(crate) server: String,
    /// The day in UTC.
    pub(crate) date: String,
    /// The machine's CPUs.
    pub(crate) cpus: usize,
    /// How long a load was measured.
    pub(crate) seconds: u64,
    pub(crate) figures: Figures,
}

impl Sample {
    /// Whether both are of the same measurement, perhaps of different servers.
    pub(crate) fn is_like(&self, other: &Sample) -> bool {
        (self.topic, &self.name, self.size) == (other.topic, &other.name, other.size)
    }
}

/// Reads the results in a file; none if it does not exist.
pub(crate) fn read(path: &Path) -> Outcome<Vec<Sample>> {
    if !path.exists() {
        return Ok(Vec::new());
    }
    let text = fs::read(path).context(path.display())?;
    serde_json::from_slice(&text).context(path.display())
}

/// Writes new results to a file, in place of older ones of the same measurements.
pub(crate) fn merge(path: &Path, new: &[Sample]) -> Outcome<Vec<Sample>> {
    let mut all = read(path)?;
    all.retain(|old| !new.iter().any(|new| new.is_like(old)));
    all.extend_from_slice(new);
    // One sample a line, so that changes are easy to read.
    let lines = all.iter().map(serde_json::to_string);
    let lines = lines.collect::<Result<Vec<_>, _>>().context("results")?;
    let text = format!("[\n{}\n]\n", lines.join(",\n"));
    if let Some(dir) = path.parent() {
        fs::create_dir_all(dir).context(dir.display())?;
    }
    fs::write(path, text).context(path.display())?;
    Ok(all)
}

/// The median of each figure.
pub(crate) fn medians<'a>(samples: impl Iterator<Item = &'a Figures>) -> Figures {
    let mut rounds = BTreeMap::<Figure, Vec<f64>>::new();
    for (figure, value) in samples.flatten() {
        rounds.entry(*figure).or_default().push(*value);
    }
    let median = |mut values: Vec<f64>| {
        values.sort_unstable_by(f64::total_cmp);
        let upper = values[values.len() / 2];
        (values[(values.len() - 1) / 2] + upper) / 2.0
    };
    let figures = rounds.into_iter();
    figures.map(|(figure, values)| (figure, median(values))).collect()
}
