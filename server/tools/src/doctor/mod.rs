//! `doctor`: says what is wrong, risky or slow, and what to do.
//!
//! `gather` does the I/O and returns `facts`; those of a data directory come from the program
//! ([`DataDirectory`]). `checks`, `ensemble` and `manifest` are pure: they turn facts into a `report`.

#[warn(clippy::disallowed_methods, clippy::disallowed_types)]
mod checks;
#[warn(clippy::disallowed_methods, clippy::disallowed_types)]
mod ensemble;
mod facts;
mod gather;
#[warn(clippy::disallowed_methods, clippy::disallowed_types)]
mod manifest;
mod report;

pub use facts::{DirectoryFacts, Disk};

use crate::arguments::{Output, Printing};
use crate::process::{Exit, Failure, block_on, print};
use crate::target::{Location, TargetOptions};
use crate::terminal::has_colour;
use crate::text::printable_json;
use clap::Args;
use gather::GatherError;
use report::{Check, DoctorReport, Severity};
use std::error::Error;
use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::process::ExitCode;

/// Longer lines are hard to read.
const COLUMNS_MAX: u16 = 100;

/// The options that name a data directory. Only the server's program can read one.
pub trait DataDirectory: Args {
    /// Reads the directory without changing it. `None` if the options name none.
    fn read(&self) -> Option<Result<DirectoryFacts, Box<dyn Error>>>;
}

/// For a program that can't read a data directory.
#[derive(Args)]
pub struct NoDataDirectory;

impl DataDirectory for NoDataDirectory {
    fn read(&self) -> Option<Result<DirectoryFacts, Box<dyn Error>>> {
        None
    }
}

/// The options of `doctor`.
#[derive(Args)]
pub struct Doctor<L: Location, D: DataDirectory> {
    /// Examine the ZooKeeperClusters in a YAML or JSON file instead of an ensemble; - reads standard
    /// input.
    #[arg(short = 'f', long, value_name = "FILE")]
    manifest: Option<PathBuf>,
    #[command(flatten)]
    directory: D,
    /// Leave out the findings of these checks.
    #[arg(long, value_name = "CHECK", value_delimiter = ',')]
    skip: Vec<Check>,
    #[command(flatten)]
    thresholds: ensemble::Thresholds,
    #[command(flatten)]
    printing: Printing,
    #[command(flatten)]
    target: TargetOptions<L>,
}

impl<L: Location, D: DataDirectory> Doctor<L, D> {
    pub(crate) fn execute(self) -> Result<ExitCode, Failure> {
        let output = self.printing.output;
        let report = self.examine().map_err(|error| match error {
            GatherError::Target(error) => error.into(),
            error => Failure::new(Exit::Usage, error),
        })?;
        let text = match output {
            Output::Json => printable_json(&serde_json::json!(report).to_string()) + "\n",
            Output::Text if io::stdout().is_terminal() => {
                let columns = crossterm::terminal::size().map_or(COLUMNS_MAX, |size| size.0);

                report.text(columns.min(COLUMNS_MAX).into(), has_colour())
            }
            Output::Text => report.text(usize::MAX, false),
        };
        print(&text)?;
        Ok(match report.findings.first().map(|finding| finding.severity) {
            None => ExitCode::SUCCESS,
            Some(Severity::Error) => Exit::Failed.into(),
            Some(Severity::Warning) => Exit::Partial.into(),
        })
    }

    fn examine(self) -> Result<DoctorReport, GatherError> {
        let mut report = DoctorReport::default();
        if let Some(file) = &self.manifest {
            report.subject = file.display().to_string();
            for cluster in gather::manifest(file)? {
                manifest::check_plan(&cluster, &mut report);
                manifest::check_settings(&cluster, &mut report);
            }
        } else if let Some(facts) = self.directory.read() {
            let facts = facts.map_err(GatherError::Directory)?;
            report.subject.clone_from(&facts.name);
            checks::data_directory(&facts, &mut report);
        } else {
            let facts = block_on(gather::ensemble(self.target)).map_err(GatherError::Runtime)??;
            report.subject.clone_from(&facts.name);
            ensemble::check(&facts, &self.thresholds, &mut report);
        }
        report.findings.retain(|finding| !self.skip.contains(&finding.check));
        report.not_checked.retain(|check, _| !self.skip.contains(check));
        report.findings.sort_by_key(|finding| (finding.severity, finding.check));
        Ok(report)
    }
}
