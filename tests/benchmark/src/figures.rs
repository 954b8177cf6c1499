//! The figures that are measured, and how they are printed.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// What is measured. The tables' rows have this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Figure {
    ScatteredPerSecond,
    PerSecond,
    PerSecondDuringSnapshot,
    GapDuringSnapshotMs,
    MedianMs,
    P99Ms,
    P999Ms,
    CpuUs,
    GapMs,
    FailedWrites,
    LastEventMs,
    OpenedPerSecond,
    IdleCpuPercent,
    MemoryMib,
    ArchiveMb,
    DailyMb,
    DailyRequests,
    BackupS,
    RestoreS,
    SnapshotS,
    RestartS,
    CatchUpS,
    LagS,
}

impl Figure {
    fn heading(self) -> &'static str {
        match self {
            Figure::ScatteredPerSecond => "writes to random nodes per second",
            Figure::PerSecond => "requests per second",
            Figure::PerSecondDuringSnapshot => "during a snapshot",
            Figure::GapDuringSnapshotMs => "time without writes during a snapshot",
            Figure::MedianMs => "median latency",
            Figure::P99Ms => "p99 latency",
            Figure::P999Ms => "p99.9 latency",
            Figure::CpuUs => "CPU per request",
            Figure::GapMs => "time without writes",
            Figure::FailedWrites => "failed writes",
            Figure::LastEventMs => "last event after",
            Figure::OpenedPerSecond => "sessions opened per second",
            Figure::IdleCpuPercent => "CPU while idle",
            Figure::MemoryMib => "memory",
            Figure::ArchiveMb => "archive",
            Figure::DailyMb => "stored a day",
            Figure::DailyRequests => "requests to the storage a day",
            Figure::BackupS => "snapshot and upload",
            Figure::RestoreS => "restore",
            Figure::SnapshotS => "snapshot",
            Figure::RestartS => "restart",
            Figure::CatchUpS => "catch-up from an empty disk",
            Figure::LagS => "longest lag",
        }
    }

    fn unit(self) -> &'static str {
        match self {
            Figure::ScatteredPerSecond
            | Figure::PerSecond
            | Figure::PerSecondDuringSnapshot
            | Figure::OpenedPerSecond
            | Figure::DailyRequests
            | Figure::FailedWrites => "",
            Figure::MedianMs
            | Figure::P99Ms
            | Figure::P999Ms
            | Figure::GapMs
            | Figure::GapDuringSnapshotMs
            | Figure::LastEventMs => " ms",
            Figure::CpuUs => " µs",
            Figure::IdleCpuPercent => " %",
            Figure::MemoryMib => " MiB",
            Figure::ArchiveMb | Figure::DailyMb => " MB",
            Figure::BackupS
            | Figure::RestoreS
            | Figure::SnapshotS
            | Figure::RestartS
            | Figure::CatchUpS
            | Figure::LagS => " s",
        }
    }

    /// Its name, with its unit if it has one.
    pub(crate) fn title(self) -> String {
        match self.unit() {
            "" => self.heading().to_owned(),
            unit => format!("{},{unit}", self.heading()),
        }
    }
}

pub(crate) type Figures = BTreeMap<Figure, f64>;

/// The values of a figure in several runs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Spread {
    pub(crate) runs: usize,
    pub(crate) lowest: f64,
    /// Always the value of a run: the mean of two very different runs would describe neither.
    pub(crate) median: f64,
    pub(crate) highest: f64,
}

impl Spread {
    /// `None` without values.
    pub(crate) fn of(values: impl Iterator<Item = f64>) -> Option<Self> {
        let mut values = Vec::from_iter(values);
        values.sort_unstable_by(f64::total_cmp);
        Some(Spread {
            runs: values.len(),
            lowest: *values.first()?,
            median: values[values.len() / 2],
            highest: *values.last()?,
        })
    }
}

impl fmt::Display for Spread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({}–{})", number(self.median), number(self.lowest), number(self.highest))
    }
}

/// A whole number with separators.
pub(crate) fn count(value: u64) -> String {
    let digits = value.to_string();
    let mut grouped = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    grouped
}

/// A measured value, rounded to two significant digits.
pub(crate) fn number(value: f64) -> String {
    let rounded = format!("{value:.1e}").parse().unwrap_or(value);
    if rounded < 10.0 { rounded.to_string() } else { count(rounded as u64) }
}

/// The figures of a measurement for a progress line.
pub(crate) fn line(figures: &Figures) -> String {
    let figures = figures.iter().map(|(figure, value)| {
        let (heading, unit) = (figure.heading(), figure.unit());
        format!("{heading} {}{unit}", number(*value))
    });
    figures.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_have_two_significant_digits() {
        let printed = [0.0, 0.0234, 1.26, 3.0, 9.96, 996.0, 14_947.0, 120_221.0].map(number);
        assert_eq!(printed, ["0", "0.023", "1.3", "3", "10", "1,000", "15,000", "120,000"]);
    }
}
