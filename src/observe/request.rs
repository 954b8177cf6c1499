//! Reads what a cluster asks for: its spec, and the objects that complete the spec.

use super::ObserveError;
use super::adoption::observe_adoption;
use super::shared_users::{read_backup, read_shared_users};
use crate::crd::ZooKeeperCluster;
use crate::crd::backup::RestoreFrom;
use crate::plan::adoption::ObservedAdoption;
use crate::plan::shared_users::SharedUsers;
use crate::reasons::BackupReason;
use crate::spec::{OperatorSettings, RequestedCluster, invalid};
use crate::status::backup_reason;
use kube::Client;

/// A complete spec, and what was read for it.
pub(super) struct Request {
    /// With the archive of its backup, the defaults of its adoption, and the logins of its ZooKeeperUsers.
    pub cluster: RequestedCluster,
    pub adoption: Option<ObservedAdoption>,
    pub shared_users: SharedUsers,
}

pub(super) async fn read_request(
    client: &Client,
    settings: &OperatorSettings,
    resource: &ZooKeeperCluster,
) -> Result<Request, ObserveError> {
    let written = RequestedCluster::parse(resource, settings)?;
    // No valid spec has both an adoption and a restore.
    let (mut cluster, adoption) = if written.spec.adopt.is_some() {
        let adoption = observe_adoption(client, &written).await?;
        let inheritance = adoption.record.inheritance.clone();
        (RequestedCluster::parse_adopted(resource, settings, inheritance)?, Some(adoption))
    } else if let Some(resolved) = resolve_backup(client, &written.namespace, resource).await? {
        (RequestedCluster::parse(&resolved, settings)?, None)
    } else {
        (written, None)
    };

    let shared_users = read_shared_users(client, &cluster).await?;
    let logins = shared_users.logins(&cluster);
    cluster.valid.users.extend(logins);
    Ok(Request { cluster, adoption, shared_users })
}

/// The resource with the archive and the zxid of its `restoreFrom.backupRef`. None if it needs none.
async fn resolve_backup(
    client: &Client,
    namespace: &str,
    resource: &ZooKeeperCluster,
) -> Result<Option<ZooKeeperCluster>, ObserveError> {
    let Some(RestoreFrom { backup_ref: Some(reference), versions, .. }) =
        &resource.spec.restore_from
    else {
        return Ok(None);
    };
    // After the restore, the pods keep the archive that they have.
    if resource.status.as_ref().is_some_and(|status| status.cluster_id.is_some()) {
        return Ok(None);
    }

    let name = &reference.name;
    let status = read_backup(client, namespace, name).await?.and_then(|backup| backup.status);
    if backup_reason(status.as_ref()) == BackupReason::Failed {
        return Err(
            invalid(format!("the ZooKeeperBackup {name} has failed: correct restoreFrom")).into()
        );
    }
    let completed = status.filter(|status| backup_reason(Some(status)) == BackupReason::Completed);
    let Some((archive, zxid)) = completed.and_then(|status| status.archive.zip(status.zxid)) else {
        let message = format!(
            "there is no completed ZooKeeperBackup {name}: wait for it, or correct restoreFrom"
        );
        return Err(ObserveError::IncompleteSpec(invalid(message)));
    };

    let mut resolved = resource.clone();
    resolved.spec.restore_from = Some(RestoreFrom {
        backup_ref: None,
        archive: Some(archive),
        at: Some(zxid),
        versions: *versions,
    });
    Ok(Some(resolved))
}
