//! Results, as `results.json` stores them.

use crate::figures::Figures;
use crate::topics::Topic;
use harness::{Context, Outcome};
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::Path;

/// The server to which the others are compared.
pub(crate) const THIS: &str = "this";
/// The server that answers without doing anything.
pub(crate) const NOTHING: &str = "does nothing";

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
