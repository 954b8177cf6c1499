//! The nodes of a ZooKeeperUser: its own node with an access control list, and its quota.

use super::EnsembleError;
use crate::crd::names::SHARED_ROOT;
use crate::plan::shared_users::UserNodes;
use zk_client::{RequestError, Session, read_multi_error};
use zk_protocol::client::create::{CreateMode, CreateRequest};
use zk_protocol::client::multi::{MultiRequest, WriteOp};
use zk_protocol::client::{Acl, ErrorCode, Id, OpCode, Perms};
use zk_protocol::jute::Record;
use zk_protocol::quota::{QUOTA_ROOT, StatsTrack, limit_path, stat_path};

/// The limits of the quota, as a node's data. None: the user has no quota.
fn limits(nodes: &UserNodes) -> Option<String> {
    let (count, bytes) = (nodes.nodes_max, nodes.bytes_max);
    (count.is_some() || bytes.is_some()).then(|| {
        let mut limits = StatsTrack::default();
        limits.set("byteHardLimit", bytes.unwrap_or(-1));
        limits.set("countHardLimit", count.unwrap_or(-1));
        limits.to_data()
    })
}

const ANY_VERSION: i32 = -1;

/// Only the superuser can create nodes below `/zookeeper/config`. So this one proves that the operator
/// created [`SHARED_ROOT`], and no client has prepared nodes or quotas there.
const PROOF: &str = "/zookeeper/config/namespaces";

/// Creates and corrects the nodes, as the superuser. Writes nothing if they are as they should be.
///
/// # Errors
/// The ensemble refused a request, or the root of all users' nodes belongs to somebody else.
pub async fn maintain_nodes(
    session: &Session,
    nodes: Option<&UserNodes>,
) -> Result<(), EnsembleError> {
    if !exists(session, PROOF).await? {
        create_roots(session).await?;
    }
    let Some(nodes) = nodes else {
        return Ok(());
    };
    let parent = format!("{SHARED_ROOT}/{}", nodes.namespace);
    create_or_correct(session, &parent, "", &closed()).await?;
    let changes = Perms(Perms::ALL.0 & !Perms::ADMIN.0);
    let own = [
        Acl { perms: changes, id: Id::new("x509", format!("CN={}", nodes.user)) },
        Acl { perms: changes, id: Id::new("sasl", &nodes.user) },
    ];
    create_or_correct(session, &nodes.path(), "", &own).await?;
    maintain_quota(session, nodes).await
}

fn for_anyone(perms: Perms) -> [Acl; 1] {
    [Acl { perms, id: Id::new("world", "anyone") }]
}

/// Only the superuser can use the node, and create nodes below it.
fn closed() -> [Acl; 1] {
    for_anyone(Perms(0))
}

/// Creates the roots of all users' nodes and quotas. One transaction creates all nodes, or none.
async fn create_roots(session: &Session) -> Result<(), EnsembleError> {
    let mut paths = Vec::new();
    for root in [SHARED_ROOT.to_owned(), format!("{QUOTA_ROOT}{SHARED_ROOT}")] {
        // Anybody may delete the root while it is empty, because its parent is open.
        paths.extend([root.clone(), format!("{root}/.keep")]);
    }
    paths.push(PROOF.to_owned());
    let create = |path: &String| {
        let (path, flags) = (path.clone(), CreateMode::Persistent as i32);
        let request =
            CreateRequest { path, data: Some(Default::default()), acl: closed().into(), flags };
        WriteOp::Create(OpCode::CREATE, request)
    };
    let multi = MultiRequest { ops: paths.iter().map(create).collect() };
    match session.request(OpCode::MULTI, SHARED_ROOT, multi.to_vec(), read_multi_error).await? {
        None => Ok(()),
        Some((_, ErrorCode::NODE_EXISTS)) => Err(EnsembleError::Refused(format!(
            "the node {SHARED_ROOT} or {QUOTA_ROOT}{SHARED_ROOT} exists, and the operator did not create \
             it. Move its data to another node, and delete it"
        ))),
        Some((index, code)) => {
            Err(RequestError { code, path: paths.get(index).cloned().unwrap_or_default() }.into())
        }
    }
}

/// Source: `SetQuotaCommand.java`, createQuota.
async fn maintain_quota(session: &Session, nodes: &UserNodes) -> Result<(), EnsembleError> {
    let quota = format!("{QUOTA_ROOT}{}", nodes.path());
    let limits_path = limit_path(&nodes.path());
    let counts_path = stat_path(&nodes.path());
    let Some(limits) = limits(nodes) else {
        delete(session, &limits_path).await?;
        return delete(session, &counts_path).await;
    };
    // Otherwise the user could change the quota.
    let readable = for_anyone(Perms::READ);
    let namespace = format!("{QUOTA_ROOT}{SHARED_ROOT}/{}", nodes.namespace);
    for path in [&namespace, &quota] {
        create_or_correct(session, path, "", &readable).await?;
    }
    create_or_correct(session, &limits_path, &limits, &readable).await?;
    if session.data(&limits_path).await?.0.as_deref() != Some(limits.as_bytes()) {
        session.set_data(&limits_path, Some(limits.as_bytes()), ANY_VERSION).await?;
    }
    // The server counts as soon as this node exists.
    create_or_correct(session, &counts_path, &StatsTrack::from_counts(0, 0).to_data(), &readable)
        .await
}

async fn exists(session: &Session, path: &str) -> Result<bool, RequestError> {
    match session.stat(path).await {
        Err(error) if error.code == ErrorCode::NO_NODE => Ok(false),
        stat => stat.map(|_| true),
    }
}

/// Creates a node, or corrects its access control list.
async fn create_or_correct(
    session: &Session,
    path: &str,
    data: &str,
    acl: &[Acl],
) -> Result<(), EnsembleError> {
    // Members would log even a create that fails.
    if !exists(session, path).await? {
        session.create(path, Some(data.as_bytes()), acl).await?;
    }
    if session.acl(path).await?.0 != acl {
        session.set_acl(path, acl, ANY_VERSION).await?;
    }
    Ok(())
}

async fn delete(session: &Session, path: &str) -> Result<(), EnsembleError> {
    if exists(session, path).await? {
        session.delete(path, ANY_VERSION).await?;
    }
    Ok(())
}
