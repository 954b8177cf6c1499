//! The options that name an archive, and how it is opened.

use crate::cli::Exit;
use crate::cli::disk::{PrintError, Verdict, snapshot_at, version_dir};
use clap::Args;
use std::cell::RefCell;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use zk_archive::{Archive, ArchiveError, Location, Scope, Survey};
use zk_commands::text::printable;
use zk_config::{IdNeed, read_config};
use zk_protocol::moment::Moment;
use zk_storage::timeline::{DataDir, LoneSnapshot, Source};
use zk_storage::{list_logs, list_snapshots};

#[derive(Args)]
pub(super) struct Access {
    /// Take the archive and the settings that reach it from a member's zoo.cfg.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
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
    /// The options take precedence over zoo.cfg.
    pub(super) fn at(self, url: Option<String>) -> Result<Location, PrintError> {
        let config = self.config.map(|file| read_config(&file, &[], IdNeed::Ignored)).transpose();
        let config = config.map_err(|error| PrintError::Usage(error.to_string()))?;
        let configured = config.and_then(|config| Location::of(&config.archive));
        let missing = || PrintError::Usage("the zoo.cfg has no archive.url".to_owned());
        let url = url.or(configured.as_ref().map(|own| own.url.clone())).ok_or_else(missing)?;
        let configured = configured.unwrap_or_default();
        Ok(Location {
            url,
            endpoint: self.endpoint.or(configured.endpoint),
            region: self.region.or(configured.region),
            credentials_dir: self.credentials_dir.or(configured.credentials_dir),
            encryption_key_file: self.encryption_key_file.or(configured.encryption_key_file),
            ..configured
        })
    }
}

/// An archive.
#[derive(Args)]
pub(super) struct Place {
    /// The archive: s3://, gs://, az:// or file://.
    #[arg(required_unless_present = "config")]
    url: Option<String>,
    #[command(flatten)]
    access: Access,
}

impl Place {
    pub(super) fn survey(self) -> Result<Arc<Survey>, PrintError> {
        Ok(Survey::take(&self.access.at(self.url)?)?)
    }
}

#[derive(Args)]
pub(super) struct BranchOption {
    /// The branch of an archive with a fork, by the id that `list` prints.
    #[arg(long, value_name = "ID")]
    branch: Option<String>,
}

impl BranchOption {
    /// The named branch, or else the one that has `moment`.
    pub(super) fn at(&self, survey: &Arc<Survey>, moment: Moment) -> Result<Archive, PrintError> {
        let found =
            self.branch.as_ref().map_or_else(|| survey.branch_at(moment), |id| survey.branch(id));
        found.map_err(|error| match error {
            ArchiveError::Forked { .. } => PrintError::Fork(error),
            error => error.into(),
        })
    }

    /// The named branch, or else all. Also returns the fork, if that concerns the caller.
    pub(super) fn or_all(
        &self,
        survey: &Arc<Survey>,
    ) -> Result<(Vec<Archive>, Option<String>), PrintError> {
        Ok(match self.branch {
            Some(_) => (vec![self.at(survey, Moment::Latest)?], None),
            None => {
                let mut all = Vec::from_iter(survey.archives());
                all.sort_by_key(|archive| archive.summary().abandoned);
                (all, survey.fork().map(|fork| PrintError::Fork(fork).to_string()))
            }
        })
    }
}

#[derive(Args)]
pub(super) struct Expectation {
    /// Fail unless the archive is from this ensemble: its cluster id, a member's host, or the URL that
    /// it wrote to. Default: only warn if the archive is in another bucket or path than it was written to.
    #[arg(long, value_name = "NAME")]
    origin: Option<String>,
}

impl Expectation {
    /// Fails if the archive is not from `--origin`. Without that option, returns a warning if the archive
    /// may be another ensemble's.
    pub(super) fn check(&self, archive: &Archive) -> Result<Option<String>, PrintError> {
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

#[derive(Args)]
pub(super) struct Input {
    /// An archive (s3://, gs://, az:// or file://), the dataDir of a stopped server, or a snapshot's file.
    #[arg(value_name = "URL|DATA_DIR|SNAPSHOT", required_unless_present = "config")]
    from: Option<String>,
    /// That server's dataLogDir. Default: its dataDir.
    #[arg(long, value_name = "DIR")]
    from_log_dir: Option<PathBuf>,
    #[command(flatten)]
    access: Access,
    #[command(flatten)]
    expectation: Expectation,
    #[command(flatten)]
    branch: BranchOption,
}

pub(super) enum Opened {
    Files(Box<dyn Source>),
    Archive(Arc<Survey>, BranchOption, Expectation),
}

/// The warnings that a command has printed.
#[derive(Default)]
pub(super) struct Warnings(pub(super) RefCell<Vec<String>>);

impl Warnings {
    /// Prints a warning, and keeps it for the exit code and the JSON output.
    pub(super) fn add(&self, problem: String) {
        // Branches share their first objects.
        if !self.0.borrow().contains(&problem) {
            self.0.borrow_mut().push(problem.clone());
            warn(problem);
        }
    }

    /// [`Exit::Partial`] if there was a warning, otherwise success.
    pub(super) fn verdict(&self) -> Verdict {
        Verdict((!self.0.borrow().is_empty()).then_some(Exit::Partial))
    }
}

impl Input {
    /// Lists the archive, or opens the files and adds their known problems to `warnings`.
    pub(super) fn open(self, warnings: &Warnings) -> Result<Opened, PrintError> {
        let usage = |text: &str| Err(PrintError::Usage(text.to_owned()));
        let path = self.from.as_deref().filter(|from| !from.contains("://")).map(Path::new);
        match (path, self.from_log_dir.as_deref()) {
            (Some(_), _) if self.expectation.origin.is_some() || self.branch.branch.is_some() => {
                usage("--origin and --branch are for an archive, not for a data directory")
            }
            (Some(file), None) if file.is_file() => {
                Ok(Opened::Files(Box::new(LoneSnapshot::open(&snapshot_at(file)?)?)))
            }
            (Some(dir), logs) => Ok(Opened::Files(Box::new(open_data_dir(dir, logs, warnings)?))),
            (None, None) => {
                let survey = Survey::take(&self.access.at(self.from)?)?;
                Ok(Opened::Archive(survey, self.branch, self.expectation))
            }
            (None, Some(_)) => usage("--from-log-dir is for a data directory, not for an archive"),
        }
    }
}

/// Adds the known problems of a branch to `warnings`. `scope` is the part whose damage matters.
pub(super) fn warn_about(
    archive: &Archive,
    scope: Scope,
    expectation: &Expectation,
    warnings: &Warnings,
) -> Result<(), PrintError> {
    let damage = archive.listed_damage(scope).into_iter().map(|damage| damage.to_string());
    let all = damage.chain(archive.unknown_objects()).chain(expectation.check(archive)?);
    all.for_each(|problem| warnings.add(problem));
    Ok(())
}

/// Opens a server's dataDir, and its dataLogDir `logs` if that is separate. Fails without a snapshot,
/// and warns if there is no transaction log.
pub(super) fn open_data_dir(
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

pub(in crate::cli) fn warn(problem: String) {
    let _closed = writeln!(std::io::stderr(), "warning: {}", printable(&problem));
}
