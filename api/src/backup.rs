//! The archive of a ZooKeeperCluster, and the resource ZooKeeperBackup. The doc comments are what
//! `kubectl explain` prints.

// The derive macros generate private copies of these public types.
#![allow(unreachable_pub)]
// Clippy mistakes columns of the same type for a repeated attribute.
#![allow(clippy::duplicated_attributes)]

use crate::common::{NameRef, SecretKeyRef, conditions};
use crate::rules;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, Time};
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;
use zk_admin_api::custom_resource;

/// Continuous archive of snapshots and transactions.
#[derive(Clone, Debug, Default, Deserialize, KubeSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Backup {
    /// Where the archive is written. Each ensemble needs its own. A change restarts the members one
    /// at a time.
    pub destination: ArchiveLocation,
    /// Lets a new archive in object storage begin without `destination.encryptionKeySecretRef`. Whoever
    /// reads the bucket can then read all znodes. An existing archive continues without this field. A
    /// change restarts the members one at a time.
    #[serde(rename = "allowUnencrypted", skip_serializing_if = "Option::is_none")]
    pub allows_unencrypted: Option<bool>,
    /// Entry of a Secret (by default `key`) with at least 32 random bytes. The operator seals the generated
    /// passwords and the clients' CA with it for the archive, and a rebuild brings them back. No pod
    /// mounts it. Setting or removing it restarts the members one at a time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sealing_key_secret_ref: Option<SecretKeyRef>,
    /// When a snapshot is archived, as a cron expression of five fields in UTC. Transactions are
    /// archived all the time. A change restarts no member. Defaults to `0 3 * * *`.
    #[schemars(length(min = 1, max = 128))]
    #[x_kube(validation = rules::schedule_is_valid())]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// What the archive keeps.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention: Option<ArchiveRetention>,
    /// What a new ensemble does if the destination has data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore_policy: Option<RestorePolicy>,
    /// The branch from which to rebuild if the archive has a fork. The condition Degraded names the
    /// branches. A change restarts the members one at a time.
    #[schemars(regex(pattern = "^[0-9a-f]{16}$"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore_branch: Option<String>,
}

/// What an ensemble without volumes of an earlier one does at its creation if the destination has data.
/// Never: it does not start. IfPresent: it restores the last transaction, in place of `restoreFrom`, and
/// continues the archive. That requires an archive of the same name and namespace that no other ensemble
/// writes. A change restarts the members one at a time. Defaults to Never.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
pub enum RestorePolicy {
    /// It waits for a person.
    #[default]
    Never,
    /// It restores the archive, and continues it.
    IfPresent,
}

/// Location of an archive: `url` or `volumeClaimRef`.
#[derive(Clone, Debug, Default, Deserialize, KubeSchema, PartialEq, Serialize)]
#[x_kube(validation = rules::url_or_volume_claim())]
#[serde(rename_all = "camelCase")]
pub struct ArchiveLocation {
    /// Bucket and path: `s3://bucket/path`, `gs://bucket/path` or `az://container/path`.
    #[schemars(length(max = 512))]
    #[x_kube(validation = rules::archive_url_is_valid())]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// Address of the storage service, such as `https://minio.storage:9000`. Defaults to the cloud's.
    #[schemars(length(min = 1, max = 512))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// Region of an S3 bucket.
    #[schemars(length(min = 1, max = 63))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// Secret in the same namespace with keys such as `AWS_ACCESS_KEY_ID`, and `ca.crt` for a private
    /// authority. New content restarts no member. Defaults to the identity of the pod.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials_secret_ref: Option<NameRef>,
    /// Entry of a Secret (by default `key`) that encrypts the archive. Without that key, the archive
    /// cannot be restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub encryption_key_secret_ref: Option<SecretKeyRef>,
    /// PersistentVolumeClaim in the same namespace that contains the archive. All members mount a
    /// destination, so it needs the access mode ReadWriteMany.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume_claim_ref: Option<NameRef>,
}

/// What an archive keeps.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveRetention {
    /// Days for which every moment stays restorable. Defaults to 7.
    #[schemars(range(min = 1, max = 36500))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub days: Option<i32>,
    /// Number of snapshots that are kept, however old they are. Defaults to 3.
    #[schemars(range(min = 1, max = 36500))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<i32>,
}

/// Data that a new ensemble starts with.
#[derive(Clone, Debug, Default, Deserialize, KubeSchema, PartialEq, Serialize)]
#[x_kube(validation = rules::archive_or_backup())]
#[serde(rename_all = "camelCase")]
pub struct RestoreFrom {
    /// Completed ZooKeeperBackup in the same namespace, in place of `archive` and `at`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup_ref: Option<NameRef>,
    /// The archive: `backup.destination` of the ensemble that wrote it. It is only read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveLocation>,
    /// Last transaction to restore: a time such as `"2026-12-17T10:00:00Z"`, a zxid such as
    /// `"0x1000004bb"`, or `latest`. Defaults to `latest`.
    #[schemars(length(max = 40))]
    #[x_kube(validation = rules::moment_is_valid())]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    /// The branch to restore if the archive has a fork. The condition Degraded names the branches.
    #[schemars(regex(pattern = "^[0-9a-f]{16}$"))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub branch: Option<String>,
    /// Versions of the nodes that were written after the restored moment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub versions: Option<RestoredVersions>,
}

/// The versions of nodes that were written after the restored moment. Raise: stale conditional writes
/// fail. Keep: for applications that store versions in their data, such as ClickHouse; restart all
/// clients then. Defaults to Raise.
#[derive(Clone, Copy, Debug, Deserialize, Eq, JsonSchema, PartialEq, Serialize)]
pub enum RestoredVersions {
    /// They exceed all later versions in the archive.
    Raise,
    /// They stay as they were at the restored moment.
    Keep,
}

/// Data that an ensemble was restored with.
#[derive(Clone, Debug, Deserialize, JsonSchema, PartialEq, Serialize)]
pub struct RestoredFrom {
    /// URL of the archive. `file:///restore` and `file:///archive` stand for volume claims.
    pub url: String,
    /// Whether it was the ensemble's own archive, by `backup.restorePolicy`.
    #[serde(rename = "rebuilt", skip_serializing_if = "Option::is_none")]
    pub is_rebuild: Option<bool>,
    /// Whether that archive had sealed credentials, by `backup.sealingKeySecretRef`.
    #[serde(rename = "credentials", skip_serializing_if = "Option::is_none")]
    pub has_credentials: Option<bool>,
    /// The requested moment.
    pub at: String,
    /// Last restored transaction.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zxid: Option<String>,
    /// Time of that transaction.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,
    /// The first problems that did not prevent the restore.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warnings: Option<Vec<String>>,
}

impl fmt::Display for RestoredFrom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "restored {} at {}", self.url, self.at)?;
        if let (Some(zxid), Some(time)) = (&self.zxid, &self.time) {
            write!(f, ", up to {zxid} of {}", time.0)?;
        }
        self.warnings.iter().flatten().try_for_each(|warning| write!(f, "; {warning}"))
    }
}

/// Observed state of the archive.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveStatus {
    /// The archive that the other fields describe.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub destination: Option<String>,
    /// Pod of the member that writes the archive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// Time at which the operator chose this member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member_since: Option<Time>,
    /// Earliest time that can be restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restorable_from: Option<Time>,
    /// Latest time that is known to be restorable. While the condition ContinuousArchiving is True,
    /// later times can be restored, too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restorable_to: Option<Time>,
    /// Last transaction that is known to be archived. It is updated about once an hour, and together
    /// with other fields of the status.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_zxid: Option<String>,
    /// Periods that cannot be restored, because their transactions are missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gaps: Option<Vec<ArchiveGap>>,
    /// Time of the newest snapshot in the archive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_snapshot: Option<Time>,
    /// Last check of the archive's objects.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub verification: Option<Verification>,
    /// Last restore of the newest moment that gave the ensemble's tree.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_drill: Option<Drill>,
}

/// Restore of the newest moment that gave the ensemble's tree.
#[derive(Clone, Debug, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Drill {
    /// Time at which it ended.
    pub time: Time,
    /// How long it took, rounded up.
    pub duration_seconds: i64,
    /// Last restored transaction.
    pub zxid: String,
}

/// Period that cannot be restored.
#[derive(Clone, Debug, Deserialize, JsonSchema, PartialEq, Serialize)]
pub struct ArchiveGap {
    /// Last time before the gap that can be restored.
    pub from: Time,
    /// First time after the gap that can be restored.
    pub to: Time,
}

/// Check of an archive's objects.
#[derive(Clone, Debug, Deserialize, JsonSchema, PartialEq, Serialize)]
pub struct Verification {
    /// Time of the check.
    pub time: Time,
    /// Why the check failed. Unset if it passed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

custom_resource! {
    /// Request to archive a snapshot now. The archive records the name, so a later resource of the same
    /// name stands for the same moment. The snapshot stays until `kubectl zk archive delete-backup`.
    #[derive(Clone, Debug, Default, Deserialize, KubeSchema, PartialEq, Serialize)]
    #[kube(
        version = "v1beta1",
        kind = "ZooKeeperBackup",
        plural = "zookeeperbackups",
        shortname = "zkbackup",
        category = "zookeeper",
        namespaced,
        doc = "A snapshot on demand in the archive of an ensemble.",
        status = "ZooKeeperBackupStatus",
        derive = "PartialEq",
        printcolumn(
            name = "Cluster",
            type_ = "string",
            json_path = ".spec.clusterRef.name",
            description = "Name of the ZooKeeperCluster"
        ),
        printcolumn(
            name = "Status",
            type_ = "string",
            json_path = ".status.conditions[?(@.type==\"Ready\")].reason",
            description = "Progress of the backup"
        ),
        printcolumn(
            name = "Zxid",
            type_ = "string",
            json_path = ".status.zxid",
            description = "Last transaction in the backup"
        ),
        printcolumn(
            name = "Bytes",
            type_ = "integer",
            json_path = ".status.sizeBytes",
            description = "Size of the snapshot"
        ),
        printcolumn(
            name = "Completed",
            type_ = "date",
            json_path = ".status.completionTime",
            description = "End of the backup"
        ),
        printcolumn(
            name = "Message",
            type_ = "string",
            json_path = ".status.conditions[?(@.type==\"Ready\")].message",
            description = "Why the backup waits or failed"
        ),
        printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
    )]
    #[serde(rename_all = "camelCase")]
    pub struct ZooKeeperBackupSpec {
        /// A ZooKeeperCluster with `spec.backup`, in the same namespace. Immutable.
        #[x_kube(validation = rules::cluster_of_backup_is_immutable())]
        pub cluster_ref: NameRef,
    }
}

impl ZooKeeperBackupStatus {
    /// Whether the backup began before `resource` was created. Then an earlier resource of the same
    /// name requested the snapshot. False if either time is unknown.
    pub fn is_older_than(&self, resource: &ObjectMeta) -> bool {
        /// The times are from the clocks of a member and of the API server.
        const CLOCK_MARGIN_SECONDS: i64 = 5;
        let (Some(created), Some(started)) = (&resource.creation_timestamp, &self.start_time)
        else {
            return false;
        };
        created.0.as_second() - started.0.as_second() > CLOCK_MARGIN_SECONDS
    }
}

/// Observed state of the backup.
#[derive(Clone, Debug, Default, Deserialize, JsonSchema, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ZooKeeperBackupStatus {
    /// Generation of the resource that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Ready: the snapshot is in the archive. Its reason is Pending, Running, Completed or Failed.
    /// A completed backup fails if the archive loses it. Stalled: the backup has failed.
    #[schemars(schema_with = "conditions")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conditions: Option<Vec<Condition>>,
    /// Pod of the member that takes the snapshot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// Last transaction in the backup: the value for `restoreFrom.at`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zxid: Option<String>,
    /// Size of the snapshot in the archive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub size_bytes: Option<i64>,
    /// Time at which the member began the backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start_time: Option<Time>,
    /// Time at which the backup was completed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub completion_time: Option<Time>,
    /// The archive that contains the backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveLocation>,
    /// Earliest time that the archive could restore when the backup was completed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restorable_from: Option<Time>,
    /// Latest time that the backup covers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restorable_to: Option<Time>,
}
