//! `doctor`: says what is wrong, risky or slow, and what to do.
//!
//! `gather` does the I/O and returns `facts`; those of a data directory come from the program
//! ([`DataDirectory`]). The other modules are pure: they turn facts into a `report`.

#[warn(clippy::disallowed_methods, clippy::disallowed_types)]
mod checks;
#[warn(clippy::disallowed_methods, clippy::disallowed_types)]
mod conditions;
#[warn(clippy::disallowed_methods, clippy::disallowed_types)]
mod ensemble;
mod facts;
mod gather;
#[warn(clippy::disallowed_methods, clippy::disallowed_types)]
mod kerberos;
#[warn(clippy::disallowed_methods, clippy::disallowed_types)]
mod manifest;
#[warn(clippy::disallowed_methods, clippy::disallowed_types)]
mod memory;
#[warn(clippy::disallowed_methods, clippy::disallowed_types)]
mod observer;
mod report;
#[warn(clippy::disallowed_methods, clippy::disallowed_types)]
mod slowness;

pub use conditions::Condition;
pub(crate) use conditions::staleness;
pub use ensemble::CERTIFICATE_DAYS_MIN;
pub(crate) use ensemble::LAG_MS_MAX;
pub use facts::{ConfigFacts, DirectoryFacts, Disk};
pub(crate) use gather::operator_lease;
pub use report::{Check, DoctorReport, Finding, Severity};

use crate::arguments::{Output, Printing};
use crate::process::{Exit, Failure, print, run};
use crate::target::{Fleet, Location, Target, TargetOptions};
use crate::terminal::has_colour;
use crate::text::json_line;
use crate::undo;
use clap::Args;
use ensemble::Thresholds;
use futures::StreamExt as _;
use jiff::Timestamp;
use serde_json::{Value, json};
use std::io::{self, IsTerminal};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::OnceLock;

/// Longer lines are hard to read.
const COLUMNS_MAX: u16 = 100;
/// Each cluster takes a kubectl process for each of its members.
const CLUSTERS_AT_ONCE: usize = 4;

/// The options that only one program has. The server's name a data directory or a zoo.cfg.
pub trait DataDirectory: Args {
    /// Reads the directory without changing it. `None` if the options name none.
    fn read(&self) -> Option<Result<DirectoryFacts, Failure>>;

    /// Reads a member's zoo.cfg. `None` if the options name none. If it `is_only_subject`, also the
    /// member's data.
    fn read_config(&self, _is_only_subject: bool) -> Option<ConfigFacts> {
        None
    }

    /// Whether the options ask to compare an observer's tree with a member's.
    fn wants_comparison(&self) -> bool {
        false
    }

    /// Whether the options ask for all ZooKeeperClusters.
    fn wants_all_clusters(&self) -> bool {
        false
    }
}

/// The options that only the plugin has. It can't read a data directory.
#[derive(Args)]
pub struct PluginOptions {
    /// Examine each cluster of all namespaces.
    #[arg(short = 'A', long, conflicts_with_all = ["cluster", "manifest"])]
    all_namespaces: bool,
}

impl DataDirectory for PluginOptions {
    fn read(&self) -> Option<Result<DirectoryFacts, Failure>> {
        None
    }

    fn wants_all_clusters(&self) -> bool {
        self.all_namespaces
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
    thresholds: Thresholds,
    #[command(flatten)]
    printing: Printing,
    #[command(flatten)]
    target: TargetOptions<L>,
}

impl<L: Location, D: DataDirectory> Doctor<L, D> {
    /// Examines the subject and prints the report. The most severe finding decides the exit code.
    /// If the examination fails midway, or the password is wrong, prints any findings and then fails.
    pub fn execute(mut self) -> Result<ExitCode, Failure> {
        if self.directory.wants_all_clusters() {
            return run(self.examine_all());
        }
        let output = self.printing.output;
        let (skip, mut report) = (std::mem::take(&mut self.skip), DoctorReport::default());
        let examined = self.examine(&mut report);
        finish(&mut report, &skip);
        let text = render(&report, output);
        let exit = report.findings.iter().map(|finding| finding.severity).min().map(Severity::exit);
        if examined.is_ok() || exit.is_some() {
            print(&text)?;
        }
        if let Some(refusal) = report.refusal {
            return Err(refusal);
        }
        match examined {
            Ok(()) => Ok(exit.map_or(ExitCode::SUCCESS, ExitCode::from)),
            Err(failure) if exit == Some(Exit::Failed) => {
                Err(Failure { exit: Exit::Failed, ..failure })
            }
            Err(failure) => Err(failure),
        }
    }

    /// Prints a report for each cluster. A cluster that can't be examined gets an error among its findings.
    async fn examine_all(self) -> Result<ExitCode, Failure> {
        let Fleet::Clusters(clusters) = &self.target.resolve_fleet().await? else {
            unreachable!("only the plugin has the option");
        };
        let all = clusters.list_all().await?;
        if all.is_empty() {
            return Err(Failure::new(Exit::NotFound, "no namespace has a ZooKeeperCluster"));
        }

        let examine = async |target: Target| {
            let mut report = DoctorReport { subject: target.name(), ..DoctorReport::default() };
            let examined = match clusters.log_in(target).await {
                Ok(target) => examine_ensemble(&target, &self.thresholds, false, &mut report).await,
                Err(error) => Err(error.into()),
            };
            if let Some(failure) = examined.err().or(report.refusal.take()) {
                let problem = format!("The examination has failed: {}", failure.message);
                let advice = "Run doctor for this cluster alone, once the cause is gone.";
                report.add(Severity::Error, Check::Members, problem, advice);
            }
            finish(&mut report, &self.skip);
            report
        };
        let mut reports = futures::stream::iter(all).map(examine).buffered(CLUSTERS_AT_ONCE);
        let mut severities = Vec::new();
        while let Some(report) = reports.next().await {
            let separator = if self.printing.output == Output::Text { "\n" } else { "" };
            print(&(render(&report, self.printing.output) + separator))?;
            severities.extend(report.findings.iter().map(|finding| finding.severity));
        }
        Ok(severities.into_iter().min().map_or(ExitCode::SUCCESS, |worst| worst.exit().into()))
    }

    /// Checks the manifest or the data directory that the options name, or else the running
    /// ensemble. After a failure, the report has what was found until then.
    fn examine(self, report: &mut DoctorReport) -> Result<(), Failure> {
        let has_other_subject = self.manifest.is_some() || self.target.is_named();
        let config = self.directory.read_config(!has_other_subject);
        if let Some(config) = &config {
            checks::config_file(config, report);
        }

        if let Some(file) = &self.manifest {
            report.subject = file.display().to_string();
            for cluster in gather::manifest(file)? {
                conditions::check(&cluster.clone().into(), &Value::Null, Timestamp::now(), report);
                manifest::check_plan(&cluster, report);
                manifest::check_settings(&cluster, report);
            }
        } else if let Some(facts) = self.directory.read().transpose()? {
            report.subject.clone_from(&facts.name);
            checks::data_directory(&facts, report);
        } else if let Some(config) = &config
            && !has_other_subject
        {
            report.subject.clone_from(&config.name);
        } else {
            run(async {
                let target = self.target.resolve().await?;
                let compares = self.directory.wants_comparison();
                examine_ensemble(&target, &self.thresholds, compares, report).await
            })?;
            if report.observer.is_some() && config.is_none() {
                report.skip(
                    Check::Move,
                    "To check the members' settings too, add --config with a member's zoo.cfg.",
                );
            }
        }
        Ok(())
    }
}

/// Adds the verdict, leaves out the checks in `skip`, and sorts the findings.
fn finish(report: &mut DoctorReport, skip: &[Check]) {
    // Before findings are left out: a skipped obstacle is still one.
    let has_obstacles = report.findings.iter().any(|finding| finding.check == Check::Move);
    report.verdict = report.observer.as_ref().map(|observer| observer.verdict(has_obstacles));
    report.findings.retain(|finding| !skip.contains(&finding.check));
    report.not_checked.retain(|check, _| !skip.contains(check));
    report.findings.sort_by_key(|finding| {
        (finding.check != Check::Conditions, finding.severity, finding.check)
    });
}

fn render(report: &DoctorReport, output: Output) -> String {
    match output {
        Output::Json => json_line(&json!(report)),
        Output::Text if io::stdout().is_terminal() => {
            let columns = crossterm::terminal::size().map_or(COLUMNS_MAX, |size| size.0);
            report.text(columns.min(COLUMNS_MAX).into(), has_colour())
        }
        Output::Text => report.text(usize::MAX, false),
    }
}

/// Examines a running ensemble with the default thresholds. After a failure, the report has what was
/// found until then.
pub async fn examine(target: &Target) -> (DoctorReport, Result<(), Failure>) {
    let mut report = DoctorReport::default();
    let examined = examine_ensemble(target, &Thresholds::DEFAULT, false, &mut report).await;
    let examined = report.refusal.take().map_or(examined, Err);
    finish(&mut report, &[]);
    (report, examined)
}

/// Checks a running ensemble or an observer, and on Kubernetes also the resource. With `compares`,
/// also compares an observer's tree with a member's.
async fn examine_ensemble(
    target: &Target,
    thresholds: &Thresholds,
    compares: bool,
    report: &mut DoctorReport,
) -> Result<(), Failure> {
    report.subject = target.name();
    let mut principals = Vec::new();
    if let Some(cluster) = target.kubernetes() {
        // Few users may read the operator's namespace.
        let lease = operator_lease(cluster, &cluster.resource).await.unwrap_or_default();
        conditions::check(&cluster.resource, &lease, Timestamp::now(), report);
        if !cluster.resource.apache_pods().is_empty() {
            report.skip(
                Check::Members,
                "Some members run Apache's server, which doctor can't examine.",
            );
            return Ok(());
        }
        manifest::check_settings(&cluster.resource.json, report);
        manifest::check_status(&cluster.resource.status, report);
        principals.extend(cluster.resource.status.kerberos_principals.iter().flatten().cloned());
    }
    let refusal = OnceLock::new();
    let facts = gather::ensemble(target, thresholds.max_fsync_ms, &refusal).await;
    report.refusal = refusal.into_inner().map(Failure::from);
    match &facts {
        Ok(facts) if facts.observer().is_some() => {
            let release = target.observer.as_ref().and_then(|record| record.release.clone());
            let comparison = if compares { Some(undo::compare(target).await?) } else { None };
            observer::check(facts, release, comparison, report);
        }
        Ok(facts) => {
            ensemble::check(facts, thresholds, report);
            let keytabs =
                facts.members.iter().map(|member| (&*member.name, member.status.kerberos.as_ref()));
            kerberos::check(&Vec::from_iter(keytabs), &principals, report);
        }
        Err(_) => report.skip(Check::Members, "No member was examined."),
    }
    for finding in &mut report.findings {
        finding.command = next_command(finding, target);
    }
    Ok(facts.map(drop)?)
}

/// The command that helps to investigate or fix a finding, if there is one. Most commands exist
/// only on Kubernetes, so the order of the arms matters.
fn next_command(finding: &Finding, target: &Target) -> Option<String> {
    use Check::*;
    Some(match (finding.check, target.kubernetes()) {
        _ if finding.advice == checks::PROTECT_ROOT => {
            target.command("shell", &["setAcl", "/", "world:anyone:cdrw"])
        }
        (Load | Watches, _) => target.command("top", &["--once"]),
        (_, None) | (Clocks | LargeNodes | Agreement | Move, _) => return None,
        (Conditions | Quorum | Members | Certificates | Backups | Operator, _) => {
            target.command("status", &[])
        }
        (Damage | Dns | Lag | Fsync | Kerberos, _) => target.command("logs", &["--level", "warn"]),
        (
            DiskSpace | Access | Size | Placement | Storage | CpuLimit | Settings | Timeouts,
            Some(cluster),
        ) => cluster.command("edit", &[]),
    })
}

/// The findings for a bug report: without those that name nodes or clients.
pub(crate) async fn findings(target: &Target) -> Value {
    let (mut report, _listed_as_skipped) = examine(target).await;
    report.findings.retain(|finding| !matches!(finding.check, Check::LargeNodes | Check::Load));
    json!(report)
}
