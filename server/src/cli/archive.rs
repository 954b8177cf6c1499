//! `zabra archive`: lists, verifies, restores and creates archives.

use super::Exit;
use super::disk::{PrintError, Verdict, archive_exit, run_listing, snapshot_at, version_dir};
use crate::data_needs::{logins, missing_settings};
use clap::{Args, Subcommand};
use serde_json::json;
use std::cell::RefCell;
use std::cmp::Reverse;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use zk_archive::{Archive, BackupRecord, Location, Origin, Scope};
use zk_config::ServerConfig;
use zk_os::Progress;
use zk_protocol::moment::{Moment, Range};
use zk_storage::timeline;
use zk_storage::timeline::{DataDir, LoneSnapshot, RestoreSettings, Restored, Source};
use zk_storage::{Directories, list_logs, list_snapshots};
use zk_tools::arguments::{Output, Printing};
use zk_tools::text::{count, format_bytes, format_duration, printable};

#[derive(Subcommand)]
pub(super) enum ArchiveCommand {
    /// Print the moments that can be restored, the gaps between them, and the snapshots.
    ///
    /// Exits with 3 if anything is missing. Only `verify` checks the content of snapshots.
    List(List),
    /// Download an archive, and list all damage and what can still be restored.
    ///
    /// Exits with 1 if anything is damaged or missing, unless it has expired. Exits with 3 if the
    /// archive may be another ensemble's.
    Verify(Verify),
    /// Create the data directory of a new ensemble from a moment of the past.
    ///
    /// Zabra and Apache ZooKeeper 3.9 can start from the result. For several members, restore
    /// once and copy the directory version-2 to each of them. Exits with 3 if it has restored the
    /// data with warnings.
    Restore(Restore),
    /// Create an archive from the data directory of a stopped server, this one or Apache's.
    Import(Import),
}

#[derive(Args)]
struct Access {
    /// The URL of an S3-compatible or other storage server.
    #[arg(long, value_name = "URL")]
    endpoint: Option<String>,
    /// The region of the S3 bucket.
    #[arg(long)]
    region: Option<String>,
    /// A directory with a file for each credential, such as AWS_ACCESS_KEY_ID. Default: the
    /// environment variables with these names.
    #[arg(long, value_name = "DIR")]
    credentials_dir: Option<PathBuf>,
    /// The file with the key of an encrypted archive.
    #[arg(long, value_name = "FILE")]
    encryption_key_file: Option<PathBuf>,
}

impl Access {
    fn at(self, url: String) -> Location {
        Location {
            url,
            endpoint: self.endpoint,
            region: self.region,
            credentials_dir: self.credentials_dir,
            encryption_key_file: self.encryption_key_file,
        }
    }
}

#[derive(Args)]
struct Expectation {
    /// Fail unless the archive is from this ensemble: its cluster id, a member's host, or the URL that
    /// it wrote to. Default: only warn if the archive is in another bucket or path than it was written to.
    #[arg(long, value_name = "NAME")]
    origin: Option<String>,
}

impl Expectation {
    /// Fails if the archive is not from `--origin`. Without that option, returns a warning if the archive
    /// may be another ensemble's.
    fn check(&self, archive: &Archive) -> Result<Option<String>, PrintError> {
        let Some(name) = &self.origin else {
            return Ok(archive.doubt_about_origin());
        };
        match archive.origin() {
            Some(origin) if origin.is_named(name) => Ok(None),
            other => {
                let found = other.map_or("an unknown ensemble".to_owned(), ToString::to_string);
                Err(PrintError::NotFound(format!(
                    "the archive is not from {name}, but from {}",
                    printable(&found)
                )))
            }
        }
    }
}

/// An archive or a data directory.
struct Opened {
    source: Box<dyn Source>,
    origin: Option<Origin>,
    backups: Vec<BackupRecord>,
}

impl From<Archive> for Opened {
    fn from(archive: Archive) -> Self {
        Opened { origin: archive.origin().cloned(), source: Box::new(archive), backups: Vec::new() }
    }
}

/// Names the archive's ensemble and age, by which a person recognises a wrong or old copy.
fn write_origin(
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

#[derive(Args)]
struct Input {
    /// An archive (s3://, gs://, az:// or file://), the dataDir of a stopped server, or a snapshot's file.
    #[arg(value_name = "URL|DATA_DIR|SNAPSHOT")]
    from: String,
    /// That server's dataLogDir. Default: its dataDir.
    #[arg(long, value_name = "DIR")]
    from_log_dir: Option<PathBuf>,
    #[command(flatten)]
    access: Access,
    #[command(flatten)]
    expectation: Expectation,
}

/// The warnings that a command has printed.
#[derive(Default)]
struct Warnings(RefCell<Vec<String>>);

impl Warnings {
    /// Prints a warning, and keeps it for the exit code and the JSON output.
    fn add(&self, problem: String) {
        self.0.borrow_mut().push(problem.clone());
        warn(problem);
    }

    /// [`Exit::Partial`] if there was a warning, otherwise success.
    fn verdict(&self) -> Verdict {
        Verdict((!self.0.borrow().is_empty()).then_some(Exit::Partial))
    }
}

impl Input {
    /// Opens the archive or the data directory, and adds its known problems to `warnings`. `scope` is
    /// the part of an archive whose damage matters. Backups are listed only with [`Scope::All`].
    fn open(self, scope: Scope, warnings: &Warnings) -> Result<Opened, PrintError> {
        match (self.from.contains("://"), self.from_log_dir.as_deref()) {
            (false, _) if self.expectation.origin.is_some() => Err(PrintError::Usage(
                "--origin is for an archive, not for a data directory".to_owned(),
            )),
            (false, None) if Path::new(&self.from).is_file() => {
                let source = Box::new(LoneSnapshot::open(&snapshot_at(Path::new(&self.from))?)?);
                Ok(Opened { source, origin: None, backups: Vec::new() })
            }
            (false, logs) => {
                let source = Box::new(open_data_dir(Path::new(&self.from), logs, warnings)?);
                Ok(Opened { source, origin: None, backups: Vec::new() })
            }
            (true, None) => {
                let archive = Archive::open(&self.access.at(self.from))?;
                for damage in archive.listed_damage(scope) {
                    warnings.add(damage.to_string());
                }
                archive.unknown_objects().for_each(|unknown| warnings.add(unknown));
                if let Some(doubt) = self.expectation.check(&archive)? {
                    warnings.add(doubt);
                }
                let backups = match scope {
                    Scope::All => archive.backups(|damage| warnings.add(damage.to_string()))?,
                    _ => Vec::new(),
                };
                Ok(Opened { backups, ..archive.into() })
            }
            (true, Some(_)) => Err(PrintError::Usage(
                "--from-log-dir is for a data directory, not for an archive".to_owned(),
            )),
        }
    }
}

/// Opens a server's dataDir, and its dataLogDir `logs` if that is separate. Fails without a snapshot,
/// and warns if there is no transaction log.
fn open_data_dir(
    data: &Path,
    logs: Option<&Path>,
    warnings: &Warnings,
) -> Result<DataDir, PrintError> {
    let (snapshots, logs) = (version_dir(data), version_dir(logs.unwrap_or(data)));
    if list_snapshots(&snapshots)?.is_empty() {
        return Err(PrintError::NotFound(format!(
            "found no snapshot in {}; name a server's dataDir, or an archive by its URL, such as file:///backup",
            data.display()
        )));
    }
    if list_logs(&logs)?.is_empty() {
        warnings.add(format!(
            "found no transaction log in {}, so later changes than the snapshots are missing; name the dataLogDir with --from-log-dir",
            logs.display()
        ));
    }
    Ok(DataDir::new(snapshots, logs, None))
}

pub(super) fn warn(problem: String) {
    let _closed = writeln!(std::io::stderr(), "warning: {}", printable(&problem));
}

#[derive(Args)]
pub(super) struct List {
    #[command(flatten)]
    input: Input,
    #[command(flatten)]
    printing: Printing,
}

#[derive(Args)]
pub(super) struct Verify {
    /// The archive: s3://, gs://, az:// or file://.
    url: String,
    /// Check only what a restore of `latest` needs.
    #[arg(long)]
    latest: bool,
    #[command(flatten)]
    expectation: Expectation,
    #[command(flatten)]
    access: Access,
    #[command(flatten)]
    printing: Printing,
}

#[derive(Args)]
pub(super) struct Restore {
    /// A time (2026-12-17T10:00:00Z), an age ("10 minutes ago"), the zxid of the last transaction
    /// to keep (0x100000a2f), or `latest`.
    #[arg(long, value_name = "MOMENT", value_parser = zk_tools::arguments::moment)]
    at: Moment,
    /// The new dataDir. Its version-2 must be missing or empty.
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// The new dataLogDir, whose version-2 must be missing or empty, too. Default: the dataDir.
    #[arg(long, value_name = "DIR")]
    data_log_dir: Option<PathBuf>,
    /// Only warn if the tree's digest differs from the one that the leader recorded.
    #[arg(long)]
    ignore_digest: bool,
    /// Give all nodes their versions of the moment. By default, a node that was written later gets a
    /// higher version than any that it had, so that stale conditional writes fail. Use this option if
    /// the applications are restored to the same moment.
    #[arg(long)]
    keep_versions: bool,
    #[command(flatten)]
    input: Input,
    #[command(flatten)]
    printing: Printing,
}

#[derive(Args)]
pub(super) struct Import {
    /// The server's dataDir.
    data_dir: PathBuf,
    /// An unused place for the archive: s3://, gs://, az:// or file://.
    url: String,
    /// The server's dataLogDir. Default: its dataDir.
    #[arg(long, value_name = "DIR")]
    from_log_dir: Option<PathBuf>,
    #[command(flatten)]
    access: Access,
    #[command(flatten)]
    printing: Printing,
}

impl ArchiveCommand {
    pub(super) fn execute(self) -> ExitCode {
        super::create_private_files();
        let warnings = &Warnings::default();
        run_listing(|out| match self {
            Self::List(List { input, printing }) => {
                write_content(&input.open(Scope::All, warnings)?, warnings, printing.output, out)
            }
            Self::Verify(verify) => verify.run(out),
            Self::Restore(restore) => restore.run(warnings, out),
            Self::Import(import) => import.run(warnings, out),
        })
    }
}

/// Prints the snapshots, backups, restorable ranges and gaps of a source. The verdict is a failure if
/// nothing can be restored, and partial if there are gaps or warnings.
fn write_content(
    Opened { source, origin, backups }: &Opened,
    warnings: &Warnings,
    output: Output,
    out: &mut dyn Write,
) -> Result<Verdict, PrintError> {
    let (ranges, snapshots) = (source.ranges()?, source.snapshots()?);
    let between = ranges.windows(2).map(|pair| Range { from: pair[0].to, to: pair[1].from });
    let gaps = Vec::from_iter(between.chain(source.lost_end()));
    if let Some(last) = ranges.last()
        && let Some(Err(error)) = source.transactions(last.to.zxid)?.next()
    {
        warnings.add(format!("{error}; restore {} instead of `latest`", last.to.zxid));
    }
    if output == Output::Json {
        let describe = |snapshot: &timeline::Snapshot| json!({"name": snapshot.name, "at": snapshot.position(), "bytes": snapshot.bytes});
        let snapshots: Vec<_> = snapshots.iter().map(describe).collect();
        let line = json!({"origin": origin, "restorable": ranges, "gaps": gaps, "snapshots": snapshots, "backups": backups, "warnings": warnings.0});
        writeln!(out, "{line}")?;
    } else {
        write_origin(origin.as_ref(), &ranges, out)?;
        for snapshot in snapshots {
            writeln!(out, "snapshot    {}, {}", snapshot.position(), format_bytes(snapshot.bytes))?;
        }
        for backup in backups {
            writeln!(out, "backup      {}, {}", backup.at, printable(&backup.name))?;
        }
        write_ranges(&ranges, &gaps, out)?;
    }
    Ok(match (&ranges[..], &gaps[..]) {
        ([], _) => Verdict(Some(Exit::Failed)),
        (_, []) => warnings.verdict(),
        _ => Verdict(Some(Exit::Partial)),
    })
}

fn write_ranges(ranges: &[Range], gaps: &[Range], out: &mut dyn Write) -> std::io::Result<()> {
    if ranges.is_empty() {
        writeln!(out, "nothing can be restored: there is no intact snapshot")?;
    }
    let mut lines = Vec::from_iter(ranges.iter().map(|range| ("restorable", range)));
    lines.extend(gaps.iter().map(|gap| ("gap", gap)));
    lines.sort_by_key(|(_, range)| range.from.zxid);
    lines.iter().try_for_each(|(label, range)| writeln!(out, "{label:12}{range}"))
}

impl Verify {
    fn run(self, out: &mut dyn Write) -> Result<Verdict, PrintError> {
        let mut archive = Archive::open(&self.access.at(self.url))?;
        let doubt = self.expectation.check(&archive)?;
        doubt.iter().cloned().chain(archive.unknown_objects()).for_each(warn);
        let scope = if self.latest { Scope::Newest } else { Scope::All };
        let mut errors = archive.listed_damage(scope);
        let (mut progress, mut bytes) = (None, 0);
        errors.extend(archive.verify(scope, &mut |done, total| {
            let progress = progress.get_or_insert_with(|| Progress::new("verifying", total));
            progress.advance(done.saturating_sub(bytes));
            bytes = done;
        }));
        drop(progress);
        let (ranges, lost_end) = (archive.ranges()?, archive.lost_end());
        let gaps = if self.latest { Vec::from_iter(lost_end) } else { archive.catalog().gaps() };
        let mut problems = Vec::from_iter(errors.iter().map(ToString::to_string));
        problems.extend(gaps.iter().map(|gap| {
            let Range { from, to } = gap;
            match lost_end == Some(*gap) {
                true => format!(
                    "transactions are missing after {}; restore that zxid instead of `latest`",
                    from.zxid
                ),
                false => {
                    format!("the moments between {} and {} can't be restored", from.zxid, to.zxid)
                }
            }
        }));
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
        let exit_for_gaps = (!gaps.is_empty()).then_some(Exit::Failed);
        let exits = errors.iter().map(archive_exit).chain(exit_for_gaps);
        let failure = exits.min_by_key(|exit| *exit as u8);
        let exit_for_doubt = doubt.is_some().then_some(Exit::Partial);
        Ok(Verdict(failure.or(exit_for_doubt)))
    }
}

/// Describes how the restored tree differs from the original, and what the user has to do about it.
pub(super) fn describe_changes(restored: &Restored) -> Vec<String> {
    let mut changes = Vec::new();
    let mut tops = Vec::from_iter(&restored.ephemerals);
    tops.sort_by_key(|(_, nodes)| Reverse(**nodes));
    if !tops.is_empty() {
        changes.push(format!(
            "{} did not come back; restart the clients that had them under {}",
            count(restored.ephemerals.values().sum(), "ephemeral node"),
            list_first(tops.iter().map(|(top, nodes)| format!("{top} ({nodes})")))
        ));
    }
    if restored.raised_versions > 0 {
        changes.push(format!(
            "raised the versions of {} with later writes, so that stale conditional writes fail; \
             if an application stores versions in its data, as ClickHouse does, restore again with \
             --keep-versions (on Kubernetes, restoreFrom.versions: Keep)",
            count(restored.raised_versions, "node")
        ));
    }
    let logins = logins(&restored.tree);
    if !logins.is_empty() {
        changes.push(format!(
            "passwords and certificates are not restored; check that these users can log in: {}",
            list_first(logins.into_iter())
        ));
    }
    changes
}

/// Joins the first few items with commas, and says how many more there are.
fn list_first(items: impl ExactSizeIterator<Item = String>) -> String {
    const SHOWN: usize = 8;
    let rest = (items.len() > SHOWN).then(|| format!("and {} more", items.len() - SHOWN));
    printable(&Vec::from_iter(items.take(SHOWN).chain(rest)).join(", "))
}

impl Restore {
    fn run(self, warnings: &Warnings, out: &mut dyn Write) -> Result<Verdict, PrintError> {
        let defaults = ServerConfig::without_file(&[])
            .map_err(|error| PrintError::Usage(error.to_string()))?;
        let Opened { source, origin, .. } = self.input.open(Scope::Newest, warnings)?;
        let logs = self.data_log_dir.as_ref().unwrap_or(&self.data_dir);
        let target = Directories::open(&self.data_dir, logs, true)?;
        let settings = RestoreSettings {
            ignores_digest: self.ignore_digest,
            keeps_versions: self.keep_versions,
        };
        let restored = timeline::restore(&*source, self.at, &target, settings, &|warning| {
            warnings.add(warning)
        })?;
        let needed =
            missing_settings(&restored.tree, restored.tree.largest_data_bytes(), &defaults);
        match self.printing.output {
            Output::Text => {
                writeln!(out, "{restored}")?;
                write_origin(origin.as_ref(), &source.ranges()?, out)?;
                for change in describe_changes(&restored) {
                    writeln!(out, "{change}")?;
                }
                for setting in &needed {
                    writeln!(out, "the data needs {setting}")?;
                }
            }
            Output::Json => {
                let line = json!({
                    "origin": origin,
                    "at": restored.position,
                    "startZxid": restored.start.to_string(),
                    "nodes": restored.tree.node_count(),
                    "closedSessions": restored.closed_sessions,
                    "missingEphemerals": restored.ephemerals,
                    "raisedVersions": restored.raised_versions,
                    "neededLogins": logins(&restored.tree),
                    "neededSettings": needed,
                    "warnings": warnings.0,
                });
                writeln!(out, "{line}")?;
            }
        }
        Ok(warnings.verdict())
    }
}

impl Import {
    fn run(self, warnings: &Warnings, out: &mut dyn Write) -> Result<Verdict, PrintError> {
        let source = open_data_dir(&self.data_dir, self.from_log_dir.as_deref(), warnings)?;
        let (progress, mut bytes) = (Progress::new("bytes uploaded", 0), 0);
        let archive = zk_archive::import(&source, &self.access.at(self.url), &mut |done| {
            progress.advance(done.saturating_sub(bytes));
            bytes = done;
        })?;
        drop(progress);
        let imported = archive.snapshots()?;
        for snapshot in source.snapshots()? {
            if !imported.iter().any(|copy| copy.zxid == snapshot.zxid) {
                warnings.add(format!("{} is damaged, and was skipped", snapshot.name));
            }
        }
        write_content(&archive.into(), warnings, self.printing.output, out)
    }
}
