//! `backup`: creates a ZooKeeperBackup.

use super::wait::{State, wait};
use super::{KUBECTL_TIMEOUT, Request, require_running};
use crate::process::{Exit, Failure, print_line};
use crate::target::{BackupResource, ClusterResource, Target};
use crate::text::{format_bytes, printable, shell_quoted};
use clap::Args;
use jiff::Timestamp;
use serde_json::{Value, json};
use zabra_api::ZooKeeperBackupStatus;
use zabra_api::backup::ZooKeeperBackupSpec;
use zabra_api::common::NameRef;
use zabra_api::reasons::BackupReason;
use zk_admin_api::api_group::GROUP;

#[derive(Args)]
pub struct Backup {
    /// The name of the ZooKeeperBackup. Default: the cluster's name and the time in UTC.
    #[arg(long)]
    name: Option<String>,
    #[command(flatten)]
    request: Request,
}

impl Backup {
    /// Creates a ZooKeeperBackup. Unless `--no-wait` is given, waits for it and prints how to
    /// restore it.
    pub(super) async fn run(self) -> Result<(), Failure> {
        let request = self.request;
        let target = request.kubectl.find(request.cluster.as_deref(), KUBECTL_TIMEOUT).await?;
        let (cluster, output) = (target.cluster(), request.printing.output);
        let resource = &cluster.resource;
        require_running(&target, resource)?;
        if resource.spec.backup.is_none() {
            return Err(no_archive(&target, resource.name()));
        }
        let now = Timestamp::now().strftime("%Y%m%d-%H%M%S");
        let backup = self.name.unwrap_or_else(|| format!("{}-{now}", resource.name()));
        let spec = json!(ZooKeeperBackupSpec {
            cluster_ref: NameRef { name: resource.name().to_owned() }
        });
        cluster.kubectl.create(&manifest("ZooKeeperBackup", &backup, &spec)).await?;

        let object = format!("zookeeperbackups.{GROUP}/{backup}");
        let mut result =
            json!({"cluster": target.name(), "name": backup, "completed": !request.no_wait});
        if request.no_wait {
            let watch = target.cluster().kubectl.advice(&["get", &object, "--watch"]);
            let text = format!("Requested the backup {backup}. To follow it:\n  {watch}");
            return print_line(output, &result, &text);
        }
        let read = async || state(cluster.kubectl.get(&[&object]).await?.into());
        let status = wait(&target, request.timeout, output, read).await?;
        result["zxid"] = json!(status.zxid);
        result["sizeBytes"] = json!(status.size_bytes);
        result["member"] = json!(status.member);
        result["completionTime"] = json!(status.completion_time);
        result["archive"] = json!(status.archive);
        let zxid = printable(&status.zxid.unwrap_or_default());
        let size = status.size_bytes.unwrap_or(0).unsigned_abs();
        let restore = restore_command(&target, resource, &backup);
        result["restoreCommand"] = json!(restore);
        let text = format!(
            "The backup {backup} is complete: {}, up to the zxid {zxid}.\n\n\
             To see what restoring this backup would change (replace / to see one subtree):\n  {}\n\
             To create a new ensemble from this backup:\n  {restore}",
            format_bytes(size),
            target.command("restore", &["/", "--at", &zxid, "--dry-run"]),
        );
        print_line(output, &result, &text)
    }
}

fn manifest(kind: &str, name: &str, spec: &Value) -> Value {
    let version = format!("{GROUP}/v1beta1");
    json!({"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec})
}

/// The progress of a backup, from its condition `Ready`. Fails if the backup has failed, or if its
/// status describes an earlier backup with the same name.
fn state(backup: BackupResource) -> Result<State<ZooKeeperBackupStatus>, Failure> {
    let Some(ready) = backup.ready() else {
        return Ok(State::Unobserved);
    };
    let (name, reason) = (backup.name(), printable(&ready.message));
    match BackupReason::parse(&ready.reason) {
        Some(BackupReason::Completed) if backup.status.is_older_than(&backup.metadata) => {
            Err(Failure::new(Exit::Failed, format!("{name}: {reason}. Choose another name")))
        }
        Some(BackupReason::Completed) => Ok(State::Finished(backup.status)),
        Some(BackupReason::Failed) => {
            Err(Failure::new(Exit::Failed, format!("the backup {name} failed: {reason}")))
        }
        _ => Ok(State::Waiting { done: 0, total: 1, reason }),
    }
}

/// The command line that creates a new cluster from `backup`. That cluster has the settings that
/// the data may need, but not this cluster's archive and addresses.
fn restore_command(target: &Target, cluster: &ClusterResource, backup: &str) -> String {
    let mut spec = cluster.json["spec"].as_object().cloned().unwrap_or_default();
    for field in ["adopt", "backup", "compatibility", "overrides", "paused", "services"] {
        spec.remove(field);
    }
    spec.insert("restoreFrom".to_owned(), json!({"backupRef": {"name": backup}}));
    let new_name = format!("{:.30}-restored", cluster.name());
    let json = manifest("ZooKeeperCluster", &new_name, &spec.into()).to_string();
    format!(
        "printf %s {} | {}",
        shell_quoted(&json),
        target.cluster().kubectl.advice(&["create", "-f", "-"])
    )
}

/// The failure for a cluster without `spec.backup`, with commands that add an archive or export the
/// nodes.
pub(super) fn no_archive(target: &Target, name: &str) -> Failure {
    let destination = json!({"url": format!("s3://BUCKET/{name}"), "credentialsSecretRef": {"name": "SECRET"}, "encryptionKeySecretRef": {"name": "KEY"}});
    let text = format!(
        "{name} has no archive, because spec.backup is not set. Setting it restarts the members one at a time.\n\
         With your BUCKET, a SECRET that has AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and a Secret KEY with 32 random bytes in `key`:\n  {}\n\
         To copy the nodes to a file instead, one after another:\n  {} > {name}.export",
        target.cluster().patch_command(&json!({"backup": {"destination": destination}})),
        target.command("shell", &["export", "/"]),
    );
    Failure::new(Exit::NotFound, text)
}
