//! `zookeeper-server archive`: lists, verifies, restores and creates archives.

use super::disk::{PrintError, run_listing, version_dir};
use clap::{Args, Subcommand};
use serde_json::json;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use zk_archive::{Archive, Location, Scope};
use zk_os::Progress;
use zk_protocol::moment::{Moment, Range};
use zk_storage::timeline;
use zk_storage::timeline::{DataDir, Source};
use zk_storage::{Directories, list_logs, list_snapshots};
use zk_tools::arguments::{Output, Printing};
use zk_tools::text::{format_bytes, printable};

#[derive(Subcommand)]
pub(super) enum ArchiveCommand {
    /// Print the moments that can be restored, the gaps between them, and the snapshots.
    List(List),
    /// Download an archive and check its checksums. Exits with 1 if anything is damaged, or
    /// if `latest` can't be restored.
    Verify(Verify),
    /// Create the data directory of a new ensemble from a moment of the past.
    ///
    /// This server and Apache ZooKeeper 3.9 can start from the result. For several members, restore
    /// once and copy the directory version-2 to each of them.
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
struct Origin {
    /// An archive (s3://, gs://, az:// or file://), or the dataDir of a stopped server.
    #[arg(value_name = "URL|DATA_DIR")]
    from: String,
    /// That server's dataLogDir. Default: its dataDir.
    #[arg(long, value_name = "DIR")]
    from_log_dir: Option<PathBuf>,
    #[command(flatten)]
    access: Access,
}

impl Origin {
    fn open(self) -> Result<Box<dyn Source>, PrintError> {
        match (self.from.contains("://"), self.from_log_dir.as_deref()) {
            (false, logs) => Ok(Box::new(open_data_dir(Path::new(&self.from), logs)?)),
            (true, None) => Ok(Box::new(Archive::open(&self.access.at(self.from))?)),
            (true, Some(_)) => Err(PrintError::Usage(
                "--from-log-dir is for a data directory, not for an archive".to_owned(),
            )),
        }
    }
}

fn open_data_dir(data: &Path, logs: Option<&Path>) -> Result<DataDir, PrintError> {
    let (snapshots, logs) = (version_dir(data), version_dir(logs.unwrap_or(data)));
    if list_snapshots(&snapshots)?.is_empty() {
        return Err(PrintError::Usage(format!(
            "found no snapshot in {}; name a server's dataDir, or an archive by its URL, such as file:///backup",
            data.display()
        )));
    }
    if list_logs(&logs)?.is_empty() {
        warn(format!(
            "found no transaction log in {}, so later changes than the snapshots are missing; name the dataLogDir with --from-log-dir",
            logs.display()
        ));
    }
    Ok(DataDir::new(snapshots, logs, None))
}

pub(super) fn warn(problem: String) {
    eprintln!("warning: {}", printable(&problem));
}

#[derive(Args)]
pub(super) struct List {
    #[command(flatten)]
    origin: Origin,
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
    #[command(flatten)]
    origin: Origin,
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
        run_listing(|out| match self {
            Self::List(list) => write_content(&*list.origin.open()?, list.printing.output, out),
            Self::Verify(verify) => verify.run(out),
            Self::Restore(restore) => restore.run(out),
            Self::Import(import) => import.run(out),
        })
    }
}

/// Returns whether anything can be restored.
fn write_content(
    source: &dyn Source,
    output: Output,
    out: &mut dyn Write,
) -> Result<bool, PrintError> {
    let (ranges, snapshots) = (source.ranges()?, source.snapshots()?);
    if output == Output::Json {
        let describe = |it: &timeline::Snapshot| json!({"name": it.name, "at": it.position(), "bytes": it.bytes});
        let snapshots: Vec<_> = snapshots.iter().map(describe).collect();
        writeln!(
            out,
            "{}",
            json!({"restorable": ranges, "lostEnd": source.lost_end(), "snapshots": snapshots})
        )?;
    } else {
        for snapshot in snapshots {
            writeln!(out, "snapshot    {}, {}", snapshot.position(), format_bytes(snapshot.bytes))?;
        }
        write_ranges(&ranges, out)?;
        if let Some(gap) = source.lost_end() {
            writeln!(out, "gap         {gap}")?;
        }
    }
    Ok(!ranges.is_empty())
}

fn write_ranges(ranges: &[Range], out: &mut dyn Write) -> std::io::Result<()> {
    if ranges.is_empty() {
        writeln!(out, "nothing can be restored: there is no snapshot")?;
    }
    for (index, range) in ranges.iter().enumerate() {
        writeln!(out, "restorable  {range}")?;
        if let Some(next) = ranges.get(index + 1) {
            writeln!(out, "gap         {} to {}", range.to, next.from)?;
        }
    }
    Ok(())
}

impl Verify {
    fn run(self, out: &mut dyn Write) -> Result<bool, PrintError> {
        let archive = Archive::open(&self.access.at(self.url))?;
        let scope = if self.latest { Scope::Newest } else { Scope::All };
        let (mut progress, mut bytes) = (None, 0);
        let verified = archive.verify(scope, &mut |done, total| {
            let progress = progress.get_or_insert_with(|| Progress::new("verifying", total));
            progress.advance(done.saturating_sub(bytes));
            bytes = done;
        });
        drop(progress);
        let verified = verified.and_then(|()| archive.check_listing(scope));
        let ranges = archive.ranges()?;
        let is_whole = verified.is_ok() && !ranges.is_empty();
        if self.printing.output == Output::Json {
            let problem = verified.err().map(|error| error.to_string());
            writeln!(
                out,
                "{}",
                json!({"whole": is_whole, "problem": problem, "bytes": bytes, "restorable": ranges})
            )?;
        } else {
            verified?;
            write_ranges(&ranges, out)?;
            writeln!(out, "verified    {}, no damage", format_bytes(bytes))?;
        }
        Ok(is_whole)
    }
}

impl Restore {
    fn run(self, out: &mut dyn Write) -> Result<bool, PrintError> {
        let source = self.origin.open()?;
        let logs = self.data_log_dir.as_ref().unwrap_or(&self.data_dir);
        let target = Directories::open(&self.data_dir, logs, true)?;
        let restored = timeline::restore(&*source, self.at, &target, self.ignore_digest, &warn)?;
        match self.printing.output {
            Output::Text => writeln!(out, "{restored}")?,
            Output::Json => {
                let line = json!({
                    "at": restored.position,
                    "startZxid": restored.start.to_string(),
                    "nodes": restored.nodes,
                    "closedSessions": restored.closed_sessions,
                });
                writeln!(out, "{line}")?;
            }
        }
        Ok(true)
    }
}

impl Import {
    fn run(self, out: &mut dyn Write) -> Result<bool, PrintError> {
        let source = open_data_dir(&self.data_dir, self.from_log_dir.as_deref())?;
        let (progress, mut bytes) = (Progress::new("bytes uploaded", 0), 0);
        let archive = zk_archive::import(&source, &self.access.at(self.url), &mut |done| {
            progress.advance(done.saturating_sub(bytes));
            bytes = done;
        })?;
        drop(progress);
        let imported = archive.snapshots()?;
        for snapshot in source.snapshots()? {
            if !imported.iter().any(|it| it.zxid == snapshot.zxid) {
                warn(format!("{} is damaged, and was skipped", snapshot.name));
            }
        }
        write_content(&archive, self.printing.output, out)
    }
}
