//! `zookeeper-server doctor`: says what is wrong, risky or slow, and what to do.
//!
//! `gather` does all I/O and returns `facts`. `checks`, `ensemble` and `manifest` are pure: they turn
//! facts into a `report`.

#[warn(clippy::disallowed_methods, clippy::disallowed_types)]
mod checks;
#[warn(clippy::disallowed_methods, clippy::disallowed_types)]
mod ensemble;
mod facts;
mod gather;
#[warn(clippy::disallowed_methods, clippy::disallowed_types)]
mod manifest;
mod report;

use super::disk::{Output, Printing};
use super::target::TargetOptions;
use super::text::printable_json;
use super::{FAILED, USAGE, block_on, fail};
use clap::Args;
use gather::GatherError;
use report::{Check, Report, Severity};
use std::io::{self, IsTerminal, Write};
use std::path::PathBuf;
use std::process::ExitCode;

/// The exit code for warnings without errors.
const WARNINGS: u8 = 3;
/// Longer lines are hard to read.
const COLUMNS_MAX: u16 = 100;

#[derive(Args)]
pub(super) struct Doctor {
    /// Examine the ZooKeeperClusters in a YAML or JSON file instead of an ensemble; - reads standard
    /// input.
    #[arg(short = 'f', long, value_name = "FILE", conflicts_with = "data_dir")]
    manifest: Option<PathBuf>,
    /// Examine a server's dataDir instead of an ensemble. Changes no file.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// The dataLogDir. Default: the dataDir.
    #[arg(long, value_name = "DIR", requires = "data_dir")]
    data_log_dir: Option<PathBuf>,
    /// Leave out the findings of these checks.
    #[arg(long, value_name = "CHECK", value_delimiter = ',')]
    skip: Vec<Check>,
    #[command(flatten)]
    thresholds: ensemble::Thresholds,
    #[command(flatten)]
    printing: Printing,
    #[command(flatten)]
    target: TargetOptions,
}

impl Doctor {
    pub(super) fn execute(self) -> ExitCode {
        let output = self.printing.output;
        let report = match self.examine() {
            Ok(report) => report,
            Err(error) => return fail(USAGE, error),
        };
        let text = match output {
            Output::Json => printable_json(&serde_json::json!(report).to_string()) + "\n",
            Output::Text if io::stdout().is_terminal() => {
                let columns = crossterm::terminal::size().map_or(COLUMNS_MAX, |size| size.0);
                let has_colour = std::env::var_os("NO_COLOR").is_none();
                report.text(columns.min(COLUMNS_MAX).into(), has_colour)
            }
            Output::Text => report.text(usize::MAX, false),
        };
        if let Err(error) = io::stdout().write_all(text.as_bytes())
            && error.kind() != io::ErrorKind::BrokenPipe
        {
            return fail(USAGE, format!("can't write to standard output: {error}"));
        }
        match report.findings.first().map(|finding| finding.severity) {
            None => ExitCode::SUCCESS,
            Some(Severity::Error) => ExitCode::from(FAILED),
            Some(Severity::Warning) => ExitCode::from(WARNINGS),
        }
    }

    fn examine(self) -> Result<Report, GatherError> {
        let mut report = Report::default();
        if let Some(file) = &self.manifest {
            report.subject = file.display().to_string();
            for cluster in gather::manifest(file)? {
                manifest::check_plan(&cluster, &mut report);
                manifest::check_settings(&cluster, &mut report);
            }
        } else if let Some(data) = &self.data_dir {
            report.subject = data.display().to_string();
            let log = self.data_log_dir.as_ref().unwrap_or(data);
            checks::data_directory(&gather::data_directory(data, log)?, &mut report);
        } else {
            let facts = block_on(async { Ok(gather::ensemble(self.target).await) });
            let facts = facts.map_err(GatherError::Runtime)??;
            report.subject.clone_from(&facts.name);
            ensemble::check(&facts, &self.thresholds, &mut report);
        }
        report.findings.retain(|finding| !self.skip.contains(&finding.check));
        report.not_checked.retain(|check, _| !self.skip.contains(check));
        report.findings.sort_by_key(|finding| (finding.severity, finding.check));
        Ok(report)
    }
}
