//! Reconciles ZooKeeperBackups: snapshots on demand.

use super::{CHECK_INTERVAL, Operator, ReconcileError, SLOW_POLL_INTERVAL};
use crate::crd::backup::BackupPhase;
use crate::crd::{ZooKeeperBackup, ZooKeeperBackupStatus, ZooKeeperCluster};
use crate::observe::{ObserveError, observe, read_cluster};
use crate::plan::archive::ArchiveCommand;
use crate::plan::reports::{BackupReport, BackupState};
use crate::spec::RequestedCluster;
use crate::status::backup_status;
use kube::ResourceExt;
use std::time::Duration;

fn pending(message: impl Into<String>) -> ZooKeeperBackupStatus {
    ZooKeeperBackupStatus { message: Some(message.into()), ..Default::default() }
}

/// The time until a backup is checked again. None if its phase is final.
fn delay(status: &ZooKeeperBackupStatus) -> Option<Duration> {
    match status.phase {
        BackupPhase::Pending => Some(CHECK_INTERVAL),
        BackupPhase::Running => Some(SLOW_POLL_INTERVAL),
        BackupPhase::Completed | BackupPhase::Failed => None,
    }
}

impl Operator {
    /// Reconciles one backup. Returns the delay until its next reconciliation, if it needs one.
    pub async fn reconcile_backup(
        &self,
        backup: &ZooKeeperBackup,
    ) -> Result<Option<Duration>, ReconcileError> {
        let is_final = backup.status.as_ref().is_some_and(|status| delay(status).is_none());
        if is_final || backup.metadata.deletion_timestamp.is_some() {
            return Ok(None);
        }
        let (namespace, name) = (backup.namespace().unwrap_or_default(), &backup.spec.cluster);
        let status = match read_cluster(&self.client, &namespace, name).await? {
            Some(resource) => {
                if self.other_operators.responsible_namespace(&resource).await.is_some() {
                    return Ok(Some(CHECK_INTERVAL));
                }
                // A later resource of the same name is another backup.
                self.request_backup(&resource, backup.uid().unwrap_or_default()).await?
            }
            None => pending(format!("there is no ZooKeeperCluster {namespace}/{name}")),
        };
        if backup.status.as_ref() != Some(&status) {
            self.writer.write_status(backup, &status).await?;
        }
        Ok(delay(&status))
    }

    /// Requests the backup unless a member reports it. So it is repeated if the archiver changes.
    async fn request_backup(
        &self,
        resource: &ZooKeeperCluster,
        name: String,
    ) -> Result<ZooKeeperBackupStatus, ObserveError> {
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
                return Ok(backup_status(&member.pod, report));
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
            Ok(()) => backup_status(pod, &BackupReport::default()),
            Err(error) => pending(format!("{pod} did not begin the backup: {error}; retrying")),
        })
    }
}
