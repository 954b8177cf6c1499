//! Gathers facts from members and files, and changes nothing.

use super::facts::{EnsembleFacts, MemberFacts, SkipReason};
use super::{memory, slowness};
use crate::manifest_file::read_manifest;
use crate::process::{Exit, Failure};
use crate::target::{ClusterResource, Kubernetes, MemberAddress, Target, TargetError};
use crate::undo::find_writers;
use futures::future::join_all;
use jiff::Timestamp;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::OnceLock;
use zk_admin_api::commands::Diagnostics;

/// The Lease of the cluster's operator. Null if the status names no operator.
pub(crate) async fn operator_lease(
    cluster: &Kubernetes,
    resource: &ClusterResource,
) -> Result<Value, TargetError> {
    let Some(namespace) = &resource.status.operator else {
        return Ok(Value::Null);
    };
    cluster.kubectl.in_namespace(namespace).get(&["lease/zabra-operator"]).await
}

/// Reads the pages of all members. A member that does not answer becomes a fact, not an error.
/// `max_fsync_ms` says which members are slow. `refusal` gets the first refusal of the password.
pub(super) async fn ensemble(
    target: &Target,
    max_fsync_ms: u32,
    refusal: &OnceLock<TargetError>,
) -> Result<EnsembleFacts, TargetError> {
    let all = target.members().await?;
    let pods = match target.kubernetes() {
        Some(kubernetes) => kubernetes.pods().await?,
        None => Vec::new(),
    };
    let answers = join_all(all.iter().map(|at| member(target, at, &pods, refusal))).await;
    let (mut members, mut unreachable, mut serving) = (Vec::new(), Vec::new(), None);
    for (at, answer) in all.iter().zip(answers) {
        match answer {
            Ok(facts) => {
                serving = serving.or(facts.status.serving.then_some(at));
                members.push(facts);
            }
            // A missing permission says nothing about the member.
            Err(TargetError::Unreachable { member, source })
                if source.kind() == io::ErrorKind::PermissionDenied
                    && target.kubernetes().is_some() =>
            {
                return Err(TargetError::Unreachable { member, source });
            }
            Err(error) => unreachable.push(error.to_string()),
        }
    }
    let measure = async |member: &MemberFacts| {
        let at = all.iter().find(|at| at.name == member.name);
        let at = at.filter(|_| slowness::needs_scheduling(member, &members, max_fsync_ms))?;
        target
            .get::<Diagnostics>(at, "/commands/diagnostics?scheduling=true")
            .await
            .ok()?
            .scheduling
    };
    let measured = join_all(members.iter().map(measure)).await;
    for (member, scheduling) in members.iter_mut().zip(measured) {
        member.scheduling = scheduling;
    }
    let largest_nodes = match serving {
        Some(at) => protected_page(target, at, "/commands/largest_nodes", refusal).await,
        None => {
            Err(SkipReason("This check needs a member that answers and serves clients.".to_owned()))
        }
    };
    let (writers, now) = (BTreeMap::new(), Timestamp::now());
    let mut facts = EnsembleFacts { members, unreachable, largest_nodes, writers, now };
    let writes = Vec::from_iter(memory::suspects(&facts).iter().map(|subtree| &subtree.newest));
    if !writes.is_empty() {
        facts.writers = find_writers(target, &writes).await;
    }
    Ok(facts)
}

/// Reads one member's pages. Fails only if `/member` can't be read; for other pages, the facts have
/// the reason.
async fn member(
    target: &Target,
    at: &MemberAddress,
    pods: &[Value],
    refusal: &OnceLock<TargetError>,
) -> Result<MemberFacts, TargetError> {
    let status = target.member_report(at).await?;
    let before_ms = Timestamp::now().as_millisecond();
    let diagnostics = target.get(at, "/commands/diagnostics").await.map_err(skip_reason);
    let request_ms = (before_ms, Timestamp::now().as_millisecond());
    let monitor = target.get(at, "/commands/monitor").await.map_err(skip_reason);
    let pod = pods.iter().find(|pod| pod["metadata"]["name"] == at.name);
    Ok(MemberFacts {
        name: at.name.clone(),
        node: pod.and_then(|pod| pod["spec"]["nodeName"].as_str()).map(str::to_owned),
        status,
        monitor,
        usage: protected_page(target, at, "/commands/usage?window=minute", refusal).await,
        diagnostics,
        request_ms,
        scheduling: None,
    })
}

/// Reads a page that needs the superuser. The other checks still run after a wrong password.
async fn protected_page<T: DeserializeOwned>(
    target: &Target,
    at: &MemberAddress,
    path: &str,
    refusal: &OnceLock<TargetError>,
) -> Result<T, SkipReason> {
    target.get_protected(at, path).await.map_err(|error| match error {
        TargetError::NotSuperuser(_) | TargetError::Unproven(_) => {
            SkipReason(refusal.get_or_init(|| error).to_string())
        }
        error => skip_reason(error),
    })
}

/// Why the checks that need a page are skipped.
fn skip_reason(error: TargetError) -> SkipReason {
    SkipReason(match error {
        TargetError::Page { status: 401 | 403, .. } => {
            "This check needs the superuser's password: use --user super --password-file FILE. \
             `kubectl zk` needs the permission to read its Secret instead."
                .to_owned()
        }
        error => error.to_string(),
    })
}

/// The ZooKeeperClusters in a file with several documents or a `List`.
pub(super) fn manifest(file: &Path) -> Result<Vec<Value>, Failure> {
    let text = read_manifest(file)?;
    let file = file.display();
    let mut objects = Vec::new();
    for document in serde_norway::Deserializer::from_str(&text) {
        let object = Value::deserialize(document).map_err(|error| {
            Failure::new(Exit::Usage, format!("{file} is not valid YAML: {error}"))
        })?;
        match object["items"].as_array() {
            Some(items) => objects.extend_from_slice(items),
            None => objects.push(object),
        }
    }
    objects.retain(|object| object["kind"] == "ZooKeeperCluster");
    if objects.is_empty() {
        return Err(Failure::new(Exit::NotFound, format!("{file} contains no ZooKeeperCluster")));
    }
    Ok(objects)
}
