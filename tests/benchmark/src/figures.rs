//! The figures that are measured, and how they are printed.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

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
    P999Ms,
    CpuUs,
    GapMs,
    ClosedPercent,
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
            Figure::P999Ms => "p99.9",
            Figure::CpuUs => "CPU per request",
            Figure::GapMs => "time without writes",
            Figure::ClosedPercent => "closed connections to other members",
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
            | Figure::P999Ms
            | Figure::GapMs
            | Figure::GapDuringSnapshotMs
            | Figure::LastEventMs => " ms",
            Figure::CpuUs => " µs",
            Figure::IdleCpuPercent | Figure::ClosedPercent => " %",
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

/// A measured value with at least three digits.
pub(crate) fn number(value: f64) -> String {
    match value {
        0.0 | 100.0.. => count(value.round() as u64),
        10.0.. => format!("{value:.1}"),
        _ => format!("{value:.2}"),
    }
}

/// The figures of a measurement for a progress line.
pub(crate) fn line(figures: &Figures) -> String {
    let figures = figures.iter().map(|(figure, value)| {
        let (heading, unit) = (figure.heading(), figure.unit());
        format!("{heading} {}{unit}", number(*value))
    });
    figures.collect::<Vec<_>>().join(", ")
}
