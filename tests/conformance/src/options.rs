//! Options from environment variables.

use harness::{Context, Outcome, Programs};
use std::env;
use std::time::Duration;

#[derive(Clone, Debug)]
pub(crate) struct Options {
    pub(crate) programs: Programs,
    /// The seed of the first sequence. Each further one adds 1.
    pub(crate) seed: u64,
    /// How long each case runs parallel sequences, instead of a fixed number of them.
    pub(crate) duration: Option<Duration>,
    /// The number of differences after which a case stops.
    pub(crate) failures: usize,
    /// The number of threads that run sequences.
    pub(crate) lanes: usize,
    /// The number of sequences of every case.
    pub(crate) sequences: Option<u64>,
}

impl Options {
    pub(crate) fn read() -> Outcome<Self> {
        Ok(Options {
            programs: Programs::from_env()?,
            seed: number("CONFORMANCE_SEED")?.unwrap_or(1),
            duration: number("CONFORMANCE_SECONDS")?.map(Duration::from_secs),
            failures: number("CONFORMANCE_FAILURES")?.map_or(1, |count| count as usize),
            lanes: number("CONFORMANCE_LANES")?.map_or(8, |count| count as usize),
            sequences: number("CONFORMANCE_SEQUENCES")?,
        })
    }
}

fn number(name: &str) -> Outcome<Option<u64>> {
    match env::var(name) {
        Ok(text) if !text.is_empty() => text.parse().map(Some).context(name),
        _ => Ok(None),
    }
}
