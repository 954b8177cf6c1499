//! The commands that write to an archive: `import`, `choose` and `delete-backup`.

use super::input::{Access, Place, Warnings, open_data_dir};
use super::list::{Content, write_contents};
use crate::cli::disk::{PrintError, Verdict};
use clap::Args;
use serde_json::json;
use std::io::Write;
use std::path::PathBuf;
use zk_commands::arguments::{Output, Printing};
use zk_commands::text::printable;
use zk_os::Progress;
use zk_storage::timeline::Source;

#[derive(Args)]
pub(in crate::cli) struct Import {
    /// The server's dataDir.
    data_dir: PathBuf,
    /// An unused place for the archive: s3://, gs://, az:// or file://.
    url: String,
    /// The server's dataLogDir. Default: its dataDir.
    #[arg(long, value_name = "DIR")]
    from_log_dir: Option<PathBuf>,
    /// Import into object storage without a key. Whoever reads the bucket can then read all znodes.
    #[arg(long)]
    allow_unencrypted: bool,
    #[command(flatten)]
    access: Access,
    #[command(flatten)]
    printing: Printing,
}

impl Import {
    pub(super) fn run(
        self,
        warnings: &Warnings,
        out: &mut dyn Write,
    ) -> Result<Verdict, PrintError> {
        let source = open_data_dir(&self.data_dir, self.from_log_dir.as_deref(), warnings)?;
        let mut location = self.access.at(Some(self.url))?;
        location.allows_unencrypted |= self.allow_unencrypted;
        let (progress, mut bytes) = (Progress::new("bytes uploaded", 0), 0);
        let archive = zk_archive::import(&source, &location, &mut |done| {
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
        write_contents(&[Content::of(&archive, warnings)?], warnings, self.printing.output, out)
    }
}

#[derive(Args)]
pub(in crate::cli) struct Choose {
    #[command(flatten)]
    place: Place,
    /// The branch to keep, by the id that `list` prints.
    #[arg(long, value_name = "ID")]
    branch: String,
    #[command(flatten)]
    printing: Printing,
}

impl Choose {
    pub(super) fn run(self, out: &mut dyn Write) -> Result<Verdict, PrintError> {
        let survey = self.place.survey()?;
        let archive = survey.branch(&self.branch)?;
        archive.choose()?;
        let mut chosen = archive.summary();
        chosen.abandoned = false;
        let others =
            survey.archives().map(|other| other.summary()).filter(|other| other.id != chosen.id);
        let others = Vec::from_iter(
            others.map(|other| zk_archive::BranchSummary { abandoned: true, ..other }),
        );
        match self.printing.output {
            Output::Json => writeln!(out, "{}", json!({"chosen": chosen, "abandoned": others}))?,
            Output::Text => {
                writeln!(out, "chosen      {chosen}")?;
                others.iter().try_for_each(|other| writeln!(out, "branch      {other}"))?;
            }
        }
        Ok(Verdict(None))
    }
}

#[derive(Args)]
pub(in crate::cli) struct DeleteBackup {
    #[command(flatten)]
    place: Place,
    /// The backup.
    #[arg(long)]
    name: String,
    #[command(flatten)]
    printing: Printing,
}

impl DeleteBackup {
    pub(super) fn run(self, out: &mut dyn Write) -> Result<Verdict, PrintError> {
        self.place.survey()?.delete_backup(&self.name)?;
        match self.printing.output {
            Output::Json => writeln!(out, "{}", json!({"deleted": self.name}))?,
            Output::Text => {
                writeln!(
                    out,
                    "deleted the name {}; its snapshot expires like any other",
                    printable(&self.name)
                )?;
            }
        }
        Ok(Verdict(None))
    }
}
