//! Reconciles ZooKeeperBackups: snapshots on demand.

use super::{CHECK_INTERVAL, Operator, ReconcileError, SLOW_POLL_INTERVAL};
use crate::apply::WriteOutcome;
use crate::crd::names::ANNOTATION_TAKEN_AT;
use crate::crd::{ZooKeeperBackup, ZooKeeperBackupStatus, ZooKeeperCluster};
use crate::observe::{Observation, ObserveError, observe, read_cluster};
use crate::plan::archive::ArchiveCommand;
use crate::reasons::BackupReason;
use crate::status::{BackupProgress, backup_reason, backup_status};
use kube::ResourceExt;
use std::time::Duration;
use zk_admin_api::archive::{BackupReport, BackupState};
use zk_protocol::ids::WallMs;

fn pending(message: impl Into<String>) -> BackupProgress {
    BackupProgress::Pending(message.into())
}

fn in_other_archive(moment: &str) -> BackupProgress {
    let message = format!(
        "the backup was taken at {moment}, and is not in the cluster's current archive. Restore \
         it with restoreFrom.archive and restoreFrom.at"
    );
    BackupProgress::Reported(Box::default(), BackupReason::Failed, Some(message))
}

/// The time until a backup is checked again. None if its state is final.
fn delay(status: Option<&ZooKeeperBackupStatus>) -> Option<Duration> {
    match backup_reason(status) {
        BackupReason::Pending => Some(CHECK_INTERVAL),
        BackupReason::Running => Some(SLOW_POLL_INTERVAL),
        BackupReason::Completed | BackupReason::Failed => None,
    }
}

impl Operator {
    /// Reconciles one backup. Returns the delay until its next reconciliation, if it needs one.
    pub async fn reconcile_backup(
        &self,
        backup: &ZooKeeperBackup,
    ) -> Result<Option<Duration>, ReconcileError> {
        if delay(backup.status.as_ref()).is_none() || backup.metadata.deletion_timestamp.is_some() {
            return Ok(None);
        }
        let (namespace, name) =
            (backup.namespace().unwrap_or_default(), &backup.spec.cluster_ref.name);
        let progress = match read_cluster(&self.client, &namespace, name).await? {
            Some(resource) => {
                if self.other_operators.responsible_namespace(&resource).await.is_some() {
                    return Ok(Some(CHECK_INTERVAL));
                }
                self.request_backup(&resource, backup).await?
            }
            None => pending(format!("there is no ZooKeeperCluster {namespace}/{name}")),
        };
        let status = backup_status(backup, (self.clock)(), progress);
        if backup.status.as_ref() != Some(&status) {
            self.writer.write_status(backup, &status).await?;
        }
        Ok(delay(Some(&status)))
    }

    /// Requests the backup unless a member reports it. So it is repeated if the archiver changes.
    /// The archive records the moment of each name, so a repeated request never changes it.
    async fn request_backup(
        &self,
        resource: &ZooKeeperCluster,
        backup: &ZooKeeperBackup,
    ) -> Result<BackupProgress, ReconcileError> {
        if resource.spec.backup.is_none() {
            return Ok(pending("set spec.backup in the ZooKeeperCluster"));
        }
        let observation = observe(&self.reader, &self.settings, resource).await;
        if let Err(ObserveError::InvalidSpec(error) | ObserveError::IncompleteSpec(error)) =
            &observation
        {
            return Ok(pending(format!("the ZooKeeperCluster is invalid: {error}")));
        }
        let Observation { cluster, observed, tls } = observation?;

        // Another archive does not know the name, and would take a new snapshot.
        let in_archive = format!(" in {}", cluster.destination().unwrap_or_default());
        let taken_at = backup.annotations().get(ANNOTATION_TAKEN_AT);
        if let Some(moment) = taken_at.filter(|moment| !moment.ends_with(&in_archive)) {
            return Ok(in_other_archive(moment));
        }

        let archiver = observed
            .archive_status()
            .and_then(|status| cluster.member_of_pod(status.member.as_ref()?))
            .filter(|member| observed.has_destination(&cluster, &member.pod))
            .filter(|member| observed.archive(member.id).is_some_and(|report| report.active));

        let name = backup.name_any();
        // An earlier resource of this name may have failed.
        let was_requested = backup_reason(backup.status.as_ref()) == BackupReason::Running;
        for member in &cluster.members {
            let report = observed.archive(member.id).and_then(|report| report.backup(&name));
            if let Some(report) = report
                && observed.has_destination(&cluster, &member.pod)
                && (report.state == BackupState::Completed
                    || (was_requested && archiver.as_ref() == Some(member)))
            {
                let progress = BackupProgress::reported(&cluster, &member.pod, report);
                let moment = report.zxid.map(|zxid| format!("{zxid}{in_archive}"));
                return Ok(match (moment, taken_at) {
                    // The archive was deleted, and has begun again.
                    (Some(moment), Some(first)) if moment != *first => in_other_archive(first),
                    (Some(moment), None) => match self.writer.record_moment(backup, &moment).await?
                    {
                        WriteOutcome::Outdated => pending("recording the backup's moment"),
                        _ => progress,
                    },
                    _ => progress,
                });
            }
        }

        let Some(member) = archiver else {
            return Ok(pending(
                "no member archives: see the ZooKeeperCluster's condition ContinuousArchiving",
            ));
        };
        let pod = &member.pod;
        let commands = [(member.clone(), ArchiveCommand::Backup(name))];
        let sent = self.writer.command_archivers(resource, &observed, &tls, &commands);
        Ok(match sent.await {
            Ok(()) => {
                let started = WallMs(observed.now.as_millisecond());
                BackupProgress::reported(
                    &cluster,
                    pod,
                    &BackupReport { started, ..Default::default() },
                )
            }
            Err(error) => pending(format!("{pod} did not begin the backup: {error}; retrying")),
        })
    }
}
