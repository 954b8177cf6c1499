//! Findings, and their text.

use super::facts::SkipReason;
use super::observer::{ObserverSummary, Verdict};
use crate::process::{Exit, Failure};
use crate::text::{count, printable};
use clap::ValueEnum;
use crossterm::style::{Color, Stylize};
use serde::Serialize;
use std::collections::BTreeMap;

/// The names of the checks. Scripts rely on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Check {
    /// The cluster's conditions show a problem, a change or a pause
    Conditions,
    /// An unlisted observer's data has differed from the leader's
    Agreement,
    /// Something prevents a move from Apache ZooKeeper
    Move,
    /// There is no quorum, or more than one leader
    Quorum,
    /// A member does not serve, or will soon be short of memory
    Members,
    /// A snapshot or log is damaged, or a member's data differs
    Damage,
    /// A member can't resolve a member's name within 3 s
    Dns,
    /// A member is more than 2 s behind, or is slow to acknowledge
    Lag,
    /// A disk has less than 15 % free, will be full within 30 days, or shortens undo
    DiskSpace,
    /// 5 % of a member's fsyncs take longer than --max-fsync-ms
    Fsync,
    /// A certificate expires within 14 days, or can't be loaded
    Certificates,
    /// A keytab lacks keys, or logins can be replayed
    Kerberos,
    /// Any client can lock the others out, or see other tenants' paths
    Access,
    /// Two members' clocks are a second apart
    Clocks,
    /// A limit delays a client, or one client causes most of the load
    Load,
    /// Watches take over 80 % of watchMaxBytes
    Watches,
    /// Clients have asked for more than maxSessionTimeout
    Timeouts,
    /// A node's data or list of children takes over half of jute.maxbuffer
    LargeNodes,
    /// The data needs a setting that the members lack
    Settings,
    /// There is one voter, or an even number
    Size,
    /// One machine or zone has several voters
    Placement,
    /// The archive fails, or without one, nobody has downloaded a snapshot lately. It can't see copies of files
    Backups,
    /// The members have no volumes, or autopurge is off
    Storage,
    /// The pods have a CPU limit
    CpuLimit,
    /// The operator has another warning
    Operator,
}

impl Check {
    /// As `--skip` takes it.
    pub fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }
}

/// How serious a problem is. The more serious one sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Something fails now.
    Error,
    /// Something is slow, or a risk.
    Warning,
}

impl Severity {
    pub(crate) fn exit(self) -> Exit {
        if self == Self::Error { Exit::Failed } else { Exit::Partial }
    }

    pub(crate) fn colour(self) -> Color {
        if self == Self::Error { Color::Red } else { Color::Yellow }
    }

    /// An error if something fails now, and otherwise a warning.
    pub(super) fn error_if(fails_now: bool) -> Self {
        if fails_now { Self::Error } else { Self::Warning }
    }
}

/// A problem, and what to do about it.
#[derive(Debug, Serialize)]
#[allow(missing_docs)] // As in the JSON output.
pub struct Finding {
    pub severity: Severity,
    pub check: Check,
    pub problem: String,
    pub advice: &'static str,
    /// What to run next.
    pub command: Option<String>,
}

/// What `doctor` has found in one subject.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct DoctorReport {
    pub(super) subject: String,
    /// The conditions first, and then the most serious ones.
    pub findings: Vec<Finding>,
    /// Checks that lacked facts, with the first reason.
    #[serde(serialize_with = "as_list")]
    pub not_checked: BTreeMap<Check, String>,
    /// Only for an unlisted observer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) observer: Option<ObserverSummary>,
    /// Whether that observer's ensemble could move.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) verdict: Option<Verdict>,
    /// A member has refused the password.
    #[serde(skip)]
    pub(super) refusal: Option<Failure>,
}

/// Serializes the skipped checks as a list of objects. As keys, their kebab-case names would clash
/// with the camelCase of all other keys.
fn as_list<S: serde::Serializer>(all: &BTreeMap<Check, String>, out: S) -> Result<S::Ok, S::Error> {
    out.collect_seq(
        all.iter().map(|(check, reason)| serde_json::json!({"check": check, "reason": reason})),
    )
}

/// The width of the labels in front of the text.
const INDENT: usize = 9;

impl DoctorReport {
    pub(super) fn add(
        &mut self,
        severity: Severity,
        check: Check,
        problem: String,
        advice: &'static str,
    ) {
        self.findings.push(Finding { severity, check, problem, advice, command: None });
    }

    /// Records that `check` could not run completely. Only the first reason is kept.
    pub(super) fn skip(&mut self, check: Check, reason: &str) {
        self.not_checked.entry(check).or_insert(reason.to_owned());
    }

    /// Returns the facts, or records that `check` lacks them.
    pub(super) fn require<'a, T>(
        &mut self,
        check: Check,
        facts: &'a Result<T, SkipReason>,
    ) -> Option<&'a T> {
        if let Err(SkipReason(reason)) = facts {
            self.skip(check, reason);
        }
        facts.as_ref().ok()
    }

    /// The report as text, wrapped at `columns`. Consecutive findings with the same advice share
    /// one "to do".
    pub(super) fn text(&self, columns: usize, has_colour: bool) -> String {
        let paragraph = |label: &str, colour, text: &str| {
            let (label, text) = (format!("{label:INDENT$}"), wrap(&printable(text), columns));
            if has_colour {
                format!("{}{text}\n", label.with(colour))
            } else {
                format!("{label}{text}\n")
            }
        };
        let mut out = String::new();
        for group in self.findings.chunk_by(|a, b| a.advice == b.advice) {
            for finding in group {
                let text = format!("{} [{}]", finding.problem, finding.check.name());
                out += &match finding.severity {
                    Severity::Error => paragraph("error", Color::Red, &text),
                    Severity::Warning => paragraph("warning", Color::Yellow, &text),
                };
            }
            out += &paragraph("  to do", Color::Cyan, group[0].advice);
            // A wrapped command could not be pasted.
            out.extend(group[0].command.iter().map(|command| format!("{:INDENT$}{command}\n", "")));
            out.push('\n');
        }
        for (check, reason) in &self.not_checked {
            out += &paragraph("skipped", Color::Blue, &format!("{reason} [{}]", check.name()));
            out.push('\n');
        }
        if let (Some(observer), Some(verdict)) = (&self.observer, self.verdict) {
            for (label, text) in observer.paragraphs(verdict) {
                out += &paragraph(label, Color::Green, &text);
            }
            out.push('\n');
        }
        let found =
            |severity| self.findings.iter().filter(|finding| finding.severity == severity).count();
        let mut summary = match (found(Severity::Error), found(Severity::Warning)) {
            (0, 0) => "no problems found".to_owned(),
            (errors, warnings) => {
                format!("{}, {}", count(errors, "error"), count(warnings, "warning"))
            }
        };
        if !self.not_checked.is_empty() {
            summary += &format!(", {} skipped", count(self.not_checked.len(), "check"));
        }
        format!("{out}{}: {summary}\n", printable(&self.subject))
    }
}

/// Breaks text that follows a label into lines, between words.
fn wrap(text: &str, columns: usize) -> String {
    let (mut out, mut column) = (String::new(), INDENT);
    for word in text.split_inclusive(' ') {
        let width = word.chars().count();
        if column > INDENT && column + width > columns {
            out += &format!("\n{:INDENT$}", "");
            column = INDENT;
        }
        out += word;
        column += width;
    }
    out
}
