//! Reconciles ZooKeeperBackups: snapshots on demand.

use super::{CHECK_INTERVAL, Operator, ReconcileError, SLOW_POLL_INTERVAL};
use crate::crd::backup::RestoreFrom;
use crate::crd::{ZooKeeperBackup, ZooKeeperBackupStatus, ZooKeeperCluster};
use crate::observe::{ObserveError, observe, read_backup, read_cluster};
use crate::plan::archive::ArchiveCommand;
use crate::reasons::BackupReason;
use crate::spec::{InvalidSpec, RequestedCluster, invalid};
use crate::status::{BackupProgress, backup_reason, backup_status};
use kube::ResourceExt;
use std::time::Duration;
use zk_admin_api::archive::{BackupReport, BackupState};
use zk_protocol::ids::WallMs;

fn pending(message: impl Into<String>) -> BackupProgress {
    BackupProgress::Pending(message.into())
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
                // A later resource of the same name is another backup.
                self.request_backup(&resource, backup.uid().unwrap_or_default()).await?
            }
            None => pending(format!("there is no ZooKeeperCluster {namespace}/{name}")),
        };
        let status = backup_status(backup, (self.clock)(), progress);
        if backup.status.as_ref() != Some(&status) {
            self.writer.write_status(backup, &status).await?;
        }
        Ok(delay(Some(&status)))
    }

    /// Parses a cluster, with the archive and the zxid of its `restoreFrom.backupRef`.
    pub(super) async fn parse_with_backup(
        &self,
        resource: &ZooKeeperCluster,
    ) -> Result<Result<RequestedCluster, InvalidSpec>, ObserveError> {
        let parsed = RequestedCluster::parse(resource, &self.settings);
        // Afterwards the pods keep the archive that they have.
        let is_restored = resource.status.as_ref().is_some_and(|it| it.cluster_id.is_some());
        let restore = resource.spec.restore_from.as_ref().filter(|_| !is_restored);
        let (Ok(cluster), Some(reference)) =
            (&parsed, restore.and_then(|it| it.backup_ref.as_ref()))
        else {
            return Ok(parsed);
        };
        let backup = read_backup(&self.client, &cluster.namespace, &reference.name).await?;
        let status = backup.and_then(|backup| backup.status);
        let completed =
            status.filter(|status| backup_reason(Some(status)) == BackupReason::Completed);
        let source = completed.and_then(|status| status.archive.zip(status.zxid));
        Ok(match source {
            Some((archive, zxid)) => {
                let mut resolved = resource.clone();
                resolved.spec.restore_from = Some(RestoreFrom {
                    backup_ref: None,
                    archive: Some(archive),
                    at: Some(zxid),
                    versions: restore.and_then(|it| it.versions),
                });
                RequestedCluster::parse(&resolved, &self.settings)
            }
            None => Err(invalid(format!(
                "there is no completed ZooKeeperBackup {}: wait for it, or correct restoreFrom",
                reference.name
            ))),
        })
    }

    /// Requests the backup unless a member reports it. So it is repeated if the archiver changes.
    async fn request_backup(
        &self,
        resource: &ZooKeeperCluster,
        name: String,
    ) -> Result<BackupProgress, ObserveError> {
        let cluster = match RequestedCluster::parse(resource, &self.settings) {
            Ok(cluster) if cluster.backup.is_some() => cluster,
            Ok(_) => return Ok(pending("set spec.backup in the ZooKeeperCluster")),
            Err(error) => return Ok(pending(format!("the ZooKeeperCluster is invalid: {error}"))),
        };
        let (status, members) = (resource.status.as_ref(), self.members.as_ref());
        let (observed, tls) = observe(&self.client, &cluster, status, members, &self.clock).await?;
        let archiver = observed
            .archive_status()
            .and_then(|status| cluster.member_of_pod(status.member.as_ref()?))
            .filter(|member| observed.has_destination(&cluster, &member.pod))
            .filter(|member| observed.archive(member.id).is_some_and(|report| report.active));
        for member in &cluster.members {
            let report = observed.archive(member.id).and_then(|report| report.backup(&name));
            if let Some(report) = report
                && observed.has_destination(&cluster, &member.pod)
                && (report.state == BackupState::Completed || archiver.as_ref() == Some(member))
            {
                return Ok(BackupProgress::reported(&cluster, &member.pod, report));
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
