//! `archive list`: what can be restored.

use super::input::{Input, Opened, Warnings, warn_about};
use crate::cli::Exit;
use crate::cli::disk::{PrintError, Verdict};
use clap::Args;
use serde_json::json;
use std::io::Write;
use zk_archive::{Archive, BackupRecord, BranchSummary, Origin, Scope};
use zk_commands::arguments::{Output, Printing};
use zk_commands::text::{format_bytes, format_duration, printable};
use zk_protocol::moment::{Range, format_time};
use zk_storage::timeline::{Snapshot, Source};

#[derive(Args)]
pub(in crate::cli) struct List {
    #[command(flatten)]
    input: Input,
    #[command(flatten)]
    printing: Printing,
}

/// What a directory or a branch has.
pub(super) struct Content {
    branch: Option<BranchSummary>,
    snapshots: Vec<Snapshot>,
    backups: Vec<BackupRecord>,
    ranges: Vec<Range>,
    gaps: Vec<Range>,
}

impl Content {
    fn of_files(source: &dyn Source, warnings: &Warnings) -> Result<Self, PrintError> {
        let (ranges, snapshots) = (source.ranges()?, source.snapshots()?);
        let between = ranges.windows(2).map(|pair| Range { from: pair[0].to, to: pair[1].from });
        let gaps = Vec::from_iter(between.chain(source.lost_end()));
        if let Some(last) = ranges.last()
            && let Some(Err(error)) = source.transactions(last.to.zxid)?.next()
        {
            warnings.add(format!("{error}; restore {} instead of `latest`", last.to.zxid));
        }
        Ok(Content { branch: None, snapshots, backups: Vec::new(), ranges, gaps })
    }

    pub(super) fn of(archive: &Archive, warnings: &Warnings) -> Result<Self, PrintError> {
        let mut damage = Vec::new();
        let backups = archive.backups(&mut damage)?;
        damage.iter().for_each(|damage| warnings.add(damage.to_string()));
        let (branch, gaps) = (Some(archive.summary()), archive.catalog().gaps());
        Ok(Content { branch, backups, gaps, ..Self::of_files(archive, warnings)? })
    }

    fn origin(&self) -> Option<&Origin> {
        self.branch.as_ref()?.origin.as_ref()
    }

    fn to_json(&self) -> serde_json::Value {
        let describe = |snapshot: &Snapshot| json!({"name": snapshot.name, "at": snapshot.position(), "bytes": snapshot.bytes});
        let snapshots = Vec::from_iter(self.snapshots.iter().map(describe));
        json!({
            "origin": self.origin(), "branch": self.branch, "restorable": self.ranges, "gaps": self.gaps,
            "snapshots": snapshots, "backups": self.backups,
        })
    }

    fn write(&self, out: &mut dyn Write) -> std::io::Result<()> {
        write_origin(self.origin(), &self.ranges, out)?;
        for snapshot in &self.snapshots {
            writeln!(out, "snapshot    {}, {}", snapshot.position(), format_bytes(snapshot.bytes))?;
        }
        for backup in &self.backups {
            writeln!(out, "backup      {}, {}", backup.at, printable(&backup.name))?;
        }
        write_ranges(&self.ranges, &self.gaps, out)
    }
}

impl List {
    pub(super) fn run(
        self,
        warnings: &Warnings,
        out: &mut dyn Write,
    ) -> Result<Verdict, PrintError> {
        let output = self.printing.output;
        let (survey, branch, expectation) = match self.input.open(warnings)? {
            Opened::Archive(survey, branch, expectation) => (survey, branch, expectation),
            Opened::Files(source) => {
                return write_contents(
                    &[Content::of_files(&*source, warnings)?],
                    warnings,
                    output,
                    out,
                );
            }
        };
        let (archives, fork) = branch.or_all(&survey)?;
        fork.into_iter().for_each(|fork| warnings.add(fork));
        let mut contents = Vec::new();
        for archive in &archives {
            // What an abandoned branch lacks is no reason to act.
            if !archive.summary().abandoned || archives.len() == 1 {
                warn_about(archive, Scope::All, &expectation, warnings)?;
            }
            contents.push(Content::of(archive, warnings)?);
        }
        let verdict = write_contents(&contents, warnings, output, out)?;

        let (passed, failure) = survey.last_drills()?;
        if output == Output::Text {
            if let Some(drill) = passed {
                writeln!(
                    out,
                    "drill       passed at {} in {:.1} s",
                    format_time(drill.time),
                    drill.duration_seconds
                )?;
            }
            if let Some(error) = failure {
                writeln!(out, "drill       the last one failed: {}", printable(&error))?;
            }
        }
        Ok(verdict)
    }
}

/// Prints directories or branches, of which the first counts. The verdict is a failure if nothing of
/// that can be restored, and partial if there are gaps or warnings.
pub(super) fn write_contents(
    contents: &[Content],
    warnings: &Warnings,
    output: Output,
    out: &mut dyn Write,
) -> Result<Verdict, PrintError> {
    let [first, others @ ..] = contents else {
        return Ok(Verdict(Some(Exit::Failed)));
    };
    if output == Output::Json {
        let mut line = first.to_json();
        line["otherBranches"] = others.iter().map(Content::to_json).collect();
        line["warnings"] = json!(warnings.0);
        writeln!(out, "{line}")?;
    } else {
        for content in contents {
            if let (Some(branch), [_, ..]) = (&content.branch, others) {
                writeln!(out, "branch      {branch}")?;
            }
            content.write(out)?;
        }
    }
    Ok(match (&first.ranges[..], &first.gaps[..]) {
        ([], _) => Verdict(Some(Exit::Failed)),
        (_, []) => warnings.verdict(),
        _ => Verdict(Some(Exit::Partial)),
    })
}

/// Names the archive's ensemble and age, by which a person recognises a wrong or old copy.
pub(super) fn write_origin(
    origin: Option<&Origin>,
    ranges: &[Range],
    out: &mut dyn Write,
) -> std::io::Result<()> {
    let (Some(origin), Some(last)) = (origin, ranges.last()) else {
        return Ok(());
    };
    let age_ms = zk_os::now().0.saturating_sub(last.to.time.0);
    let age = format_duration(age_ms.try_into().unwrap_or(0));
    writeln!(out, "origin      {}; the archive ends {age} ago", printable(&origin.to_string()))
}

pub(super) fn write_ranges(
    ranges: &[Range],
    gaps: &[Range],
    out: &mut dyn Write,
) -> std::io::Result<()> {
    if ranges.is_empty() {
        writeln!(out, "nothing can be restored: there is no intact snapshot")?;
    }
    let mut lines = Vec::from_iter(ranges.iter().map(|range| ("restorable", range)));
    lines.extend(gaps.iter().map(|gap| ("gap", gap)));
    lines.sort_by_key(|(_, range)| range.from.zxid);
    lines.iter().try_for_each(|(label, range)| writeln!(out, "{label:12}{range}"))
}
