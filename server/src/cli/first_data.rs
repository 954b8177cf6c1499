//! The data that `zabra init` gives a new ensemble.
//!
//! | the ensemble's own archive, `archive.url` | the ensemble starts with |
//! | --- | --- |
//! | is empty, or there is none | the data of `--restore-from`, or else empty |
//! | has data | its last transaction, with `--restore-if-present`. Otherwise it does not start |
//! | can't be read | it does not start |

use super::Exit;
use super::archive::{describe_changes, warn};
use super::disk::{archive_exit, restore_exit};
use super::restore_record::{Record, Request};
use clap::Args;
use std::cell::RefCell;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;
use zk_archive::{Archive, ArchiveError, Location, Origin, Scope, Survey, wait_for_silence};
use zk_config::ServerConfig;
use zk_protocol::ids::ServerId;
use zk_protocol::moment::{InvalidMoment, Moment, format_time};
use zk_storage::timeline::{RestoreError, RestoreSettings, Restored, prepare_restore};
use zk_storage::{Directories, StorageError, read_cluster_id};

/// Kubernetes truncates a termination message after 4096 bytes.
const WARNINGS_MAX: usize = 4;
const WARNING_BYTES_MAX: usize = 400;

#[derive(Args)]
pub(super) struct RestoreOptions {
    /// While --bootstrap is true, fill an empty disk from archive.url if that archive has data, and
    /// let this ensemble continue it. The archive must have had no upload for 75 s. The member must
    /// be the only one in zoo.cfg. This takes precedence over --restore-from.
    #[arg(long)]
    restore_if_present: bool,
    /// Fill an empty disk from this archive while --bootstrap is true. The member must be the only
    /// one in zoo.cfg; add the others afterwards.
    #[arg(long, value_name = "URL", requires = "restore_at")]
    restore_from: Option<String>,
    /// The moment to restore: a time, a zxid or `latest`.
    #[arg(long, value_name = "MOMENT", requires = "restore_from")]
    restore_at: Option<String>,
    /// Fail if there is nothing to restore, instead of starting empty.
    #[arg(long)]
    restore_required: bool,
    /// The branch to restore if the archive has a fork, as --branch of `archive restore`. A rebuild
    /// also chooses that branch.
    #[arg(long, value_name = "ID")]
    restore_branch: Option<String>,
    /// As --endpoint of `archive restore`.
    #[arg(long, value_name = "URL", requires = "restore_from")]
    restore_endpoint: Option<String>,
    /// As --region of `archive restore`.
    #[arg(long, value_name = "REGION", requires = "restore_from")]
    restore_region: Option<String>,
    /// As --credentials-dir of `archive restore`.
    #[arg(long, value_name = "DIR", requires = "restore_from")]
    restore_credentials_dir: Option<PathBuf>,
    /// As --encryption-key-file of `archive restore`.
    #[arg(long, value_name = "FILE", requires = "restore_from")]
    restore_encryption_key_file: Option<PathBuf>,
    /// As --keep-versions of `archive restore`.
    #[arg(long, requires = "restore_from")]
    restore_keep_versions: bool,
    /// If this disk was restored, write the result and its first warnings to this file, as JSON.
    #[arg(long, value_name = "FILE")]
    restore_report: Option<PathBuf>,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum FirstDataError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("can't restore: {0}")]
    Archive(#[from] ArchiveError),
    #[error("can't restore: {0}")]
    Restore(#[from] RestoreError),
    #[error("can't restore: the moment is invalid: {0}")]
    Moment(InvalidMoment),
    #[error(
        "can't restore: zoo.cfg lists other members than server.{0}; restore one member, then add the others"
    )]
    NotAlone(ServerId),
    #[error(
        "this disk was already restored with other settings ({0}); to keep its data, set them back or remove them; to restore again, delete the ensemble with its disks"
    )]
    AlreadyRestored(String),
    #[error("can't restore: this disk has the data of an earlier ensemble; use an empty one")]
    NotEmpty,
    #[error("the ensemble is not created, because its archive may have data: {0}")]
    UnreadableDestination(ArchiveError),
    #[error(
        "the ensemble is not created, because its archive {0} has data; to continue with that data, set spec.backup.restorePolicy to IfPresent (--restore-if-present); otherwise archive to an unused URL"
    )]
    UsedDestination(String),
    #[error(
        "the ensemble is not created, because its archive may be from a cluster of another name or namespace ({0}); archive to an unused URL, and use spec.restoreFrom (--restore-from) for a copy"
    )]
    OtherCluster(String),
    #[error(
        "the ensemble is not created, because another one writes its archive {0}; archive to an unused URL, or stop that ensemble"
    )]
    InUse(String),
    #[error(
        "the ensemble is not created, because its own archive is empty, and the backup that it is to restore is not completed; wait for that ZooKeeperBackup, or correct spec.restoreFrom"
    )]
    NothingToRestore,
    #[error(
        "can't restore: {0} with --restore-branch (on Kubernetes, spec.backup.restoreBranch for a rebuild, otherwise spec.restoreFrom.branch)"
    )]
    Forked(ArchiveError),
}

impl FirstDataError {
    pub(super) fn exit(&self) -> Exit {
        match self {
            Self::Archive(cause) | Self::UnreadableDestination(cause) => archive_exit(cause),
            Self::Restore(cause) => restore_exit(cause),
            _ => Exit::Failed,
        }
    }
}

/// What to restore.
struct Source {
    location: Location,
    moment: Moment,
    request: Request,
}

impl RestoreOptions {
    /// Fills the empty disk of a new ensemble's member. `None` if the ensemble starts empty.
    pub(super) fn fill(
        &self,
        id: ServerId,
        config: &ServerConfig,
        target: &Directories,
    ) -> Result<Option<Restored>, FirstDataError> {
        let Some(source) = self.choose_source(config)? else {
            return if self.restore_required {
                Err(FirstDataError::NothingToRestore)
            } else {
                Ok(None)
            };
        };
        // Members that each restore from a growing archive would have different trees at one zxid.
        if config.ensemble.members.keys().any(|member| *member != id) {
            return Err(FirstDataError::NotAlone(id));
        }

        let open = || self.open(&source, config);
        let archive = if source.request.is_rebuild {
            let interval = Duration::from_millis(config.archive.interval_ms.into());
            let url = &source.location.url;
            let announce = |wait: Duration| {
                println!("checking for {} s that no other ensemble writes {url}", wait.as_secs());
            };
            wait_for_silence(interval, open, announce)?.ok_or(FirstDataError::InUse(url.clone()))?
        } else {
            open()?
        };
        self.restore(archive, source, config, target).map(Some)
    }

    /// Opens the branch to restore. For a rebuild, it must be that of this ensemble's predecessor.
    fn open(&self, source: &Source, config: &ServerConfig) -> Result<Archive, FirstDataError> {
        let survey = Survey::take(&source.location)?;
        // A manifest can keep the branch of an earlier rebuild.
        let is_settled = source.request.is_rebuild && survey.fork().is_none();
        let archive = match &self.restore_branch {
            Some(id) if !is_settled => survey.branch(id),
            _ => survey.branch_at(source.moment),
        };
        let archive = archive.map_err(|error| match error {
            ArchiveError::Forked { .. } => FirstDataError::Forked(error),
            error => error.into(),
        })?;

        // A copy of the manifest in another namespace must not continue the archive.
        match archive.origin() {
            _ if !source.request.is_rebuild => Ok(archive),
            Some(origin) if origin.cluster_id == read_cluster_id(&config.data_dir)? => Ok(archive),
            Some(origin) => Err(FirstDataError::OtherCluster(origin.to_string())),
            None => Err(FirstDataError::OtherCluster(
                "no intact inventory names its ensemble".to_owned(),
            )),
        }
    }

    /// What to restore, as the table at the top of this module shows. `None` if the ensemble starts
    /// empty.
    fn choose_source(&self, config: &ServerConfig) -> Result<Option<Source>, FirstDataError> {
        if let Some(own) = Location::of(&config.archive)
            && Survey::is_used(&own).map_err(FirstDataError::UnreadableDestination)?
        {
            if !self.restore_if_present {
                return Err(FirstDataError::UsedDestination(own.url));
            }
            let request = Request {
                url: own.url.clone(),
                endpoint: own.endpoint.clone(),
                at: "latest".to_owned(),
                keeps_versions: false,
                is_rebuild: true,
            };
            return Ok(Some(Source { location: own, moment: Moment::Latest, request }));
        }

        let Some(request) = self.request() else {
            return Ok(None);
        };
        let location = Location {
            url: request.url.clone(),
            endpoint: self.restore_endpoint.clone(),
            region: self.restore_region.clone(),
            credentials_dir: self.restore_credentials_dir.clone(),
            encryption_key_file: self.restore_encryption_key_file.clone(),
            ..Location::default()
        };
        // Parsed only here, so that an invalid moment never stops a member that has data.
        let moment = zk_commands::arguments::moment(&request.at).map_err(FirstDataError::Moment)?;
        Ok(Some(Source { location, moment, request }))
    }

    /// The restore that `--restore-from` asks for, if any.
    fn request(&self) -> Option<Request> {
        Some(Request {
            url: self.restore_from.clone()?,
            endpoint: self.restore_endpoint.clone(),
            at: self.restore_at.clone()?,
            keeps_versions: self.restore_keep_versions,
            is_rebuild: false,
        })
    }

    /// Restores `archive` into `target`, and records the request and the warnings on the disk. For a
    /// rebuild, the archive gets the first snapshot of this ensemble.
    fn restore(
        &self,
        archive: Archive,
        Source { location, moment, request }: Source,
        config: &ServerConfig,
        target: &Directories,
    ) -> Result<Restored, FirstDataError> {
        let warnings = RefCell::new(Vec::<String>::new());
        let shorten = |text: &str| text[..text.floor_char_boundary(WARNING_BYTES_MAX)].to_owned();
        let note = |problem: String| {
            let mut warnings = warnings.borrow_mut();
            if warnings.len() < WARNINGS_MAX {
                warnings.push(shorten(&problem));
            }
            warn(problem);
        };
        archive.doubt_about_origin().into_iter().for_each(&note);
        for damage in archive.listed_damage(Scope::Newest) {
            note(damage.to_string());
        }

        let settings =
            RestoreSettings { keeps_versions: request.keeps_versions, ignores_digest: false };
        let prepared = prepare_restore(&archive, moment, target, settings, &note)?;
        // Never dropped. The running member reports missing settings, until they are set.
        for change in describe_changes(&prepared.restored, !request.is_rebuild) {
            warnings.borrow_mut().push(shorten(&change));
            warn(change);
        }

        // The data comes last, so that the next attempt repeats all that a crash has interrupted.
        let mut has_credentials = false;
        if request.is_rebuild {
            has_credentials = config.archive.sealed_file.is_some()
                && archive.restore_credentials(target.data_dir())?;
            archive.record_rebuild(&Origin::of(config, &location), &prepared)?;
        }
        let record = Record {
            request,
            has_credentials,
            zxid: prepared.restored.position.zxid.to_string(),
            time: format_time(prepared.restored.position.time),
            warnings: Some(warnings.take()).filter(|all| !all.is_empty()),
        };
        record.write(target.data_dir())?;
        let restored = prepared.publish()?;
        self.report(&record);
        Ok(restored)
    }

    /// Reports the restore that has filled this disk. While the ensemble `is_new`, it fails if the
    /// options ask for other data, or may do so. Later, a damaged record does not stop a member.
    pub(super) fn report_earlier(
        &self,
        data_dir: &Path,
        is_new: bool,
    ) -> Result<(), FirstDataError> {
        match (Record::read(data_dir), if is_new { self.request() } else { None }) {
            (Err(error), Some(_)) => return Err(error.into()),
            (Err(error), None) => warn(error.to_string()),
            (Ok(None), Some(_)) => return Err(FirstDataError::NotEmpty),
            (Ok(None), None) => {}
            (Ok(Some(record)), wanted) => {
                if !record.request.is_rebuild
                    && let Some(option) =
                        wanted.and_then(|wanted| record.request.difference_from(&wanted))
                {
                    return Err(FirstDataError::AlreadyRestored(option));
                }
                self.report(&record);
            }
        }
        Ok(())
    }

    /// Writes `record` to the file of `--restore-report`, if that is set. A failure is only a warning.
    fn report(&self, record: &Record) {
        if let Some(path) = &self.restore_report
            && let Err(error) = fs::write(path, record.to_json())
        {
            warn(format!("can't write {}: {error}", path.display()));
        }
    }
}
