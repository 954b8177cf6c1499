//! `archive verify` and `archive drill`.

use super::input::{BranchOption, Expectation, Place, warn};
use super::list::{write_origin, write_ranges};
use crate::cli::Exit;
use crate::cli::disk::{PrintError, Verdict, archive_exit};
use clap::Args;
use serde_json::json;
use std::io::Write;
use std::time::Instant;
use zk_archive::{Archive, Scope};
use zk_commands::arguments::{Output, Printing};
use zk_commands::text::{count, format_bytes, printable};
use zk_os::Progress;
use zk_protocol::moment::{Moment, Range};
use zk_storage::timeline::Source;

#[derive(Args)]
pub(in crate::cli) struct Verify {
    #[command(flatten)]
    place: Place,
    /// Check only what a restore of `latest` needs.
    #[arg(long)]
    latest: bool,
    #[command(flatten)]
    expectation: Expectation,
    #[command(flatten)]
    branch: BranchOption,
    #[command(flatten)]
    printing: Printing,
}

/// What a verification has found.
#[derive(Default)]
struct Findings {
    problems: Vec<String>,
    exits: Vec<Exit>,
    bytes: u64,
}

impl Findings {
    fn add(&mut self, problem: String, exit: Exit) {
        // Branches share their first objects.
        if !self.problems.contains(&problem) {
            self.problems.push(problem);
            self.exits.push(exit);
        }
    }

    /// Verifies a branch, and returns its gaps.
    fn verify(&mut self, archive: &mut Archive, scope: Scope) -> Vec<Range> {
        let mut errors = archive.listed_damage(scope);
        let (mut progress, mut bytes) = (None, 0);
        errors.extend(archive.verify(scope, &mut |done, total| {
            let progress = progress.get_or_insert_with(|| Progress::new("verifying", total));
            progress.advance(done.saturating_sub(bytes));
            bytes = done;
        }));
        self.bytes += bytes;
        errors.iter().for_each(|error| self.add(error.to_string(), archive_exit(error)));

        let lost_end = archive.lost_end();
        let gaps =
            if scope == Scope::All { archive.catalog().gaps() } else { Vec::from_iter(lost_end) };
        for gap in &gaps {
            let (from, to) = (gap.from.zxid, gap.to.zxid);
            let problem = match lost_end == Some(*gap) {
                true => format!(
                    "transactions are missing after {from}; restore that zxid instead of `latest`"
                ),
                false => format!("the moments between {from} and {to} can't be restored"),
            };
            self.add(problem, Exit::Failed);
        }
        gaps
    }
}

impl Verify {
    pub(super) fn run(self, out: &mut dyn Write) -> Result<Verdict, PrintError> {
        let (mut archives, fork) = self.branch.or_all(&self.place.survey()?)?;
        let mut archive = archives.remove(0);
        let doubt = self.expectation.check(&archive)?;
        doubt.iter().cloned().chain(archive.unknown_objects()).for_each(warn);

        let scope = if self.latest { Scope::Newest } else { Scope::All };
        let mut found = Findings::default();
        fork.into_iter().for_each(|fork| found.add(fork, Exit::Failed));
        let gaps = found.verify(&mut archive, scope);
        for other in archives.iter_mut().filter(|other| !other.summary().abandoned) {
            found.verify(other, scope);
        }

        let (ranges, Findings { problems, exits, bytes }) = (archive.ranges()?, found);
        if self.printing.output == Output::Json {
            let line = json!({
                "origin": archive.origin(),
                "whole": problems.is_empty(),
                "problems": problems,
                "bytes": bytes,
                "restorable": ranges,
                "gaps": gaps,
            });
            writeln!(out, "{line}")?;
        } else {
            for problem in &problems {
                writeln!(out, "problem     {}", printable(problem))?;
            }
            write_ranges(&ranges, &gaps, out)?;
            write_origin(archive.origin(), &ranges, out)?;
            let result = match problems.len() {
                0 if self.latest => "no damage in what `latest` needs".to_owned(),
                0 => "no damage".to_owned(),
                found => count(found, "problem"),
            };
            writeln!(out, "verified    {}, {result}", format_bytes(bytes))?;
        }
        // Damage comes before a failed download.
        let failure = exits.into_iter().min_by_key(|exit| *exit as u8);
        Ok(Verdict(failure.or(doubt.is_some().then_some(Exit::Partial))))
    }
}

#[derive(Args)]
pub(in crate::cli) struct Drill {
    #[command(flatten)]
    place: Place,
    /// Record nothing, as for credentials that may only read.
    #[arg(long)]
    no_record: bool,
    #[command(flatten)]
    branch: BranchOption,
    #[command(flatten)]
    printing: Printing,
}

impl Drill {
    pub(super) fn run(self, out: &mut dyn Write) -> Result<Verdict, PrintError> {
        let started = Instant::now();
        let survey = self.place.survey()?;
        let result =
            self.branch.at(&survey, Moment::Latest)?.drill(started).map_err(PrintError::from);
        let recorded = match self.no_record {
            true => Ok(()),
            false => survey.record_drill(result.as_ref().map_err(ToString::to_string)),
        };

        let drill = result?;
        match self.printing.output {
            Output::Json => writeln!(out, "{}", json!(drill))?,
            Output::Text => writeln!(
                out,
                "restored {} nodes as of {} in {:.1} s; the tree's digest matches the ensemble's at {}",
                drill.nodes, drill.at, drill.duration_seconds, drill.compared_at
            )?,
        }
        recorded?;
        Ok(Verdict(None))
    }
}
