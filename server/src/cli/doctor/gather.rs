//! Gathers facts from members and files, and changes nothing.

use super::facts::{DirectoryFacts, Disk, EnsembleFacts, MemberFacts};
use crate::admin::diagnostics::LargestNodes;
use crate::cli::target::{Member, Target, TargetError, TargetOptions};
use futures::future::join_all;
use jiff::Timestamp;
use serde::Deserialize;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::{fs, io};
use zk_config::ClientConfig;
use zk_storage::{StorageError, VERSION_DIR, list_snapshots, verify_snapshot};

#[derive(Debug, thiserror::Error)]
pub(super) enum GatherError {
    #[error(transparent)]
    Target(#[from] TargetError),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("can't start the runtime for network requests: {0}")]
    Runtime(io::Error),
    #[error("can't read {0}: {1}")]
    Read(PathBuf, io::Error),
    #[error("{0} is not valid YAML: {1}")]
    Yaml(PathBuf, serde_norway::Error),
    #[error("{0} contains no ZooKeeperCluster")]
    NoCluster(PathBuf),
    #[error("{0} has no ZooKeeper data; name the directory that contains {VERSION_DIR}")]
    NoData(PathBuf),
}

pub(super) async fn ensemble(options: TargetOptions) -> Result<EnsembleFacts, GatherError> {
    let target = options.resolve().await?;
    let all = target.members().await?;
    let pods = match target.kubernetes() {
        Some(kubernetes) => kubernetes.pods().await?,
        None => Vec::new(),
    };
    let answers = join_all(all.iter().map(|at| member(&target, at, &pods))).await;
    let (mut members, mut unreachable, mut serving) = (Vec::new(), Vec::new(), None);
    for (at, answer) in all.iter().zip(answers) {
        match answer {
            Ok(facts) => {
                serving = serving.or(facts.status.serving.then_some(at));
                members.push(facts);
            }
            Err(error) => unreachable.push(error.to_string()),
        }
    }
    let largest_nodes = match serving {
        Some(at) => target.get_protected(at, "/commands/largest_nodes").await.map_err(skip_reason),
        None => Err("This check needs a member that answers and serves clients.".to_owned()),
    };
    Ok(EnsembleFacts {
        name: target.name(),
        members,
        unreachable,
        largest_nodes,
        resource: target.kubernetes().map(|kubernetes| kubernetes.resource.clone()),
        now: Timestamp::now(),
    })
}

async fn member(target: &Target, at: &Member, pods: &[Value]) -> Result<MemberFacts, TargetError> {
    let status = target.get(at, "/member").await?;
    let before_ms = Timestamp::now().as_millisecond();
    let diagnostics = target.get(at, "/commands/diagnostics").await.map_err(skip_reason);
    let request_ms = (before_ms, Timestamp::now().as_millisecond());
    let mut monitor = target.get::<Value>(at, "/commands/monitor").await.map_err(skip_reason);
    if monitor.as_ref().is_ok_and(|page| page["watch_memory_limit_bytes"].is_null()) {
        monitor = Err(format!("{} runs a release without these metrics.", at.name));
    }
    let pod = pods.iter().find(|pod| pod["metadata"]["name"] == at.name);
    Ok(MemberFacts {
        name: at.name.clone(),
        node: pod.and_then(|pod| pod["spec"]["nodeName"].as_str()).map(str::to_owned),
        status,
        monitor,
        usage: target.get_protected(at, "/commands/usage?window=minute").await.map_err(skip_reason),
        diagnostics,
        request_ms,
    })
}

/// Why the checks that need a page are skipped.
fn skip_reason(error: TargetError) -> String {
    match error {
        TargetError::Page { status: 401 | 403, .. } => {
            "This check needs the superuser's password: use --user super --password-file FILE."
                .to_owned()
        }
        error => error.to_string(),
    }
}

/// The ZooKeeperClusters in a file with several documents or a `List`.
pub(super) fn manifest(file: &Path) -> Result<Vec<Value>, GatherError> {
    let text = if file == Path::new("-") {
        io::read_to_string(io::stdin())
    } else {
        fs::read_to_string(file)
    };
    let text = text.map_err(|error| GatherError::Read(file.into(), error))?;
    let mut objects = Vec::new();
    for document in serde_norway::Deserializer::from_str(&text) {
        let object =
            Value::deserialize(document).map_err(|error| GatherError::Yaml(file.into(), error))?;
        match object["items"].as_array() {
            Some(items) => objects.extend_from_slice(items),
            None => objects.push(object),
        }
    }
    objects.retain(|object| object["kind"] == "ZooKeeperCluster");
    if objects.is_empty() {
        return Err(GatherError::NoCluster(file.into()));
    }
    Ok(objects)
}

pub(super) fn data_directory(data: &Path, log: &Path) -> Result<DirectoryFacts, GatherError> {
    let mut disks = Vec::new();
    for dir in [data, log] {
        let space = rustix::fs::statvfs(dir)
            .map_err(|error| GatherError::Read(dir.into(), error.into()))?;
        if !dir.join(VERSION_DIR).is_dir() {
            return Err(GatherError::NoData(dir.into()));
        }
        disks.push(Disk {
            name: format!("The disk of {}", dir.display()),
            free_bytes: space.f_bavail.saturating_mul(space.f_frsize),
            size_bytes: space.f_blocks.saturating_mul(space.f_frsize),
        });
    }
    let snapshots = list_snapshots(&data.join(VERSION_DIR))?;
    let errors = snapshots.iter().filter_map(|file| verify_snapshot(file).err());
    // Other errors are no damage: a running server may have purged the file.
    let damaged = errors.filter(|error| matches!(error, StorageError::InvalidFile { .. }));
    let limit_bytes = ClientConfig::default().jute_buffer_bytes_max;
    let database = match zk_storage::inspect(data, log) {
        Ok(Some(database)) => Ok(database),
        Ok(None) => return Err(GatherError::NoData(data.into())),
        Err(error) if error.is_damage() => Err(error.to_string()),
        Err(error) => return Err(error.into()),
    };
    Ok(DirectoryFacts {
        digest_mismatches: database.as_ref().map_or(0, |it| it.digest_mismatches()),
        tree: database.map(|it| LargestNodes::of(&it.freeze(), limit_bytes)),
        damaged_snapshots: damaged.map(|error| error.to_string()).collect(),
        disks,
        has_log: zk_storage::read_log(&log.join(VERSION_DIR), zk_protocol::ids::Zxid::ZERO)?
            .next()
            .is_some(),
    })
}
