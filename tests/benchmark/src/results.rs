//! Results, as `results.json` stores them.

use crate::figures::Figures;
use harness::{Context, Outcome};
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// One whole run of the default benchmark.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Results {
    pub(crate) conditions: Conditions,
    pub(crate) samples: Vec<Sample>,
}

/// What was measured, when and where.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Conditions {
    /// The day in UTC.
    pub(crate) date: String,
    /// It ends with `-dirty` if files differed from the commit.
    pub(crate) commit: String,
    pub(crate) cpus: usize,
    pub(crate) processor: String,
    pub(crate) java: String,
    /// How long each load was measured.
    pub(crate) seconds: u64,
}

/// The figures of one server in one run of a measurement.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Sample {
    pub(crate) measurement: String,
    pub(crate) server: String,
    pub(crate) figures: Figures,
}

impl Conditions {
    /// Those of this machine and this clone.
    pub(crate) fn now(length: Duration) -> Self {
        let cpu_info = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
        let model = cpu_info.lines().find_map(|line| line.strip_prefix("model name\t: "));
        Conditions {
            date: jiff::Timestamp::now().strftime("%F").to_string(),
            commit: commit(),
            cpus: std::thread::available_parallelism().map_or(1, usize::from),
            processor: model.unwrap_or(std::env::consts::ARCH).to_owned(),
            java: first_line("java", &["--version"]),
            seconds: length.as_secs(),
        }
    }
}

/// The current commit, with `-dirty` if the code has changes. Runs write their results to the
/// documents, so those do not count.
fn commit() -> String {
    let commit = first_line("git", &["describe", "--always"]);
    let diff = ["diff", "--quiet", "HEAD", "--", ":!docs", ":!README.md"];
    let is_clean = Command::new("git").args(diff).status().is_ok_and(|status| status.success());
    if is_clean { commit } else { format!("{commit}-dirty") }
}

fn first_line(program: &str, arguments: &[&str]) -> String {
    let output = Command::new(program).args(arguments).output();
    let printed = output.map(|output| output.stdout).unwrap_or_default();
    String::from_utf8_lossy(&printed).lines().next().unwrap_or("unknown").to_owned()
}

impl Results {
    pub(crate) fn read(path: &Path) -> Outcome<Self> {
        let text = fs::read(path).context(path.display())?;
        serde_json::from_slice(&text).context(path.display())
    }

    /// JSON with one sample a line, so that runs are easy to compare.
    pub(crate) fn to_json(&self) -> Outcome<String> {
        let conditions = serde_json::to_string(&self.conditions).context("the conditions")?;
        let lines = self.samples.iter().map(serde_json::to_string);
        let lines = lines.collect::<Result<Vec<_>, _>>().context("the samples")?.join(",\n");
        Ok(format!("{{\"conditions\":{conditions},\n\"samples\":[\n{lines}\n]}}\n"))
    }
}
