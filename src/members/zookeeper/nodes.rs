//! The nodes of a ZooKeeperUser: its own node with an access control list, and its quota.

use super::{EnsembleError, classify_error};
use crate::crd::names::SHARED_ROOT;
use crate::plan::shared_users::UserNodes;
use zookeeper_client::{Acl, Acls, AuthId, Client, CreateMode, Error, Permission};

/// The limits as Java's servers read them. Source: `StatsTrack.java` toString.
fn limits(nodes: &UserNodes) -> Option<String> {
    let (count, bytes) = (nodes.nodes_max, nodes.bytes_max);
    (count.is_some() || bytes.is_some()).then(|| {
        format!(
            "count=-1,bytes=-1=;byteHardLimit={};countHardLimit={}",
            bytes.unwrap_or(-1),
            count.unwrap_or(-1)
        )
    })
}

const QUOTA_ROOT: &str = "/zookeeper/quota";

/// Only the superuser can create nodes below `/zookeeper/config`. So this one proves that the operator
/// created [`SHARED_ROOT`], and no client has prepared nodes or quotas there.
const PROOF: &str = "/zookeeper/config/namespaces";

/// Creates and corrects the nodes, as the superuser. Writes nothing if they are as they should be.
///
/// # Errors
/// The ensemble refused a request, or the root of all users' nodes belongs to somebody else.
pub async fn maintain_nodes(
    client: &Client,
    nodes: Option<&UserNodes>,
) -> Result<(), EnsembleError> {
    if !exists(client, PROOF).await? {
        create_roots(client).await?;
    }
    let Some(nodes) = nodes else {
        return Ok(());
    };
    let parent = format!("{SHARED_ROOT}/{}", nodes.namespace);
    create_or_correct(client, &parent, "", &closed()).await?;
    let changes = Permission::READ | Permission::WRITE | Permission::CREATE | Permission::DELETE;
    let own = [
        Acl::new(changes, AuthId::new("x509", &format!("CN={}", nodes.user))),
        Acl::new(changes, AuthId::new("sasl", &nodes.user)),
    ];
    create_or_correct(client, &nodes.path(), "", &own).await?;
    maintain_quota(client, nodes).await
}

/// Only the superuser can use the node, and create nodes below it.
fn closed() -> [Acl; 1] {
    [Acl::new(Permission::NONE, AuthId::anyone())]
}

/// Creates the roots of all users' nodes and quotas. One transaction creates all nodes, or none.
async fn create_roots(client: &Client) -> Result<(), EnsembleError> {
    let acl = closed();
    let options = CreateMode::Persistent.with_acls(Acls::new(&acl));
    let mut writer = client.new_multi_writer();
    for root in [SHARED_ROOT.to_owned(), format!("{QUOTA_ROOT}{SHARED_ROOT}")] {
        // Anybody may delete the root while it is empty, because its parent is open.
        for path in [&root, &format!("{root}/.keep")] {
            writer.add_create(path, b"", &options).map_err(failed)?;
        }
    }
    writer.add_create(PROOF, b"", &options).map_err(failed)?;
    writer.commit().await.map(drop).map_err(|error| match error.into() {
        Error::NodeExists => EnsembleError::Refused(format!(
            "the node {SHARED_ROOT} or {QUOTA_ROOT}{SHARED_ROOT} exists, and the operator did not create \
             it. Move its data to another node, and delete it"
        )),
        error => failed(error),
    })
}

/// Source: `SetQuotaCommand.java`, createQuota.
async fn maintain_quota(client: &Client, nodes: &UserNodes) -> Result<(), EnsembleError> {
    let quota = format!("{QUOTA_ROOT}{}", nodes.path());
    let limits_path = format!("{quota}/zookeeper_limits");
    let counts_path = format!("{quota}/zookeeper_stats");
    let Some(limits) = limits(nodes) else {
        delete(client, &limits_path).await?;
        return delete(client, &counts_path).await;
    };
    // Otherwise the user could change the quota.
    let readable = [Acl::new(Permission::READ, AuthId::anyone())];
    let namespace = format!("{QUOTA_ROOT}{SHARED_ROOT}/{}", nodes.namespace);
    for path in [&namespace, &quota] {
        create_or_correct(client, path, "", &readable).await?;
    }
    create_or_correct(client, &limits_path, &limits, &readable).await?;
    if client.get_data(&limits_path).await.map_err(failed)?.0 != limits.as_bytes() {
        let written = client.set_data(&limits_path, limits.as_bytes(), None).await;
        written.map_err(failed)?;
    }
    // The server counts as soon as this node exists.
    create_or_correct(client, &counts_path, "count=0,bytes=0", &readable).await
}

fn failed(error: Error) -> EnsembleError {
    classify_error(&error)
}

async fn exists(client: &Client, path: &str) -> Result<bool, EnsembleError> {
    let stat = client.check_stat(path).await.map_err(failed)?;
    Ok(stat.is_some())
}

/// Creates a node unless it exists.
async fn create(client: &Client, path: &str, data: &str, acl: &[Acl]) -> Result<(), EnsembleError> {
    // Members would log even a request that fails.
    if exists(client, path).await? {
        return Ok(());
    }
    let options = CreateMode::Persistent.with_acls(Acls::new(acl));
    let created = client.create(path, data.as_bytes(), &options).await;
    created.map(drop).map_err(failed)
}

/// Creates a node, or corrects its access control list.
async fn create_or_correct(
    client: &Client,
    path: &str,
    data: &str,
    acl: &[Acl],
) -> Result<(), EnsembleError> {
    create(client, path, data, acl).await?;
    if client.get_acl(path).await.map_err(failed)?.0 != acl {
        let written = client.set_acl(path, acl, None).await;
        written.map_err(failed)?;
    }
    Ok(())
}

async fn delete(client: &Client, path: &str) -> Result<(), EnsembleError> {
    if exists(client, path).await? {
        client.delete(path, None).await.map_err(failed)?;
    }
    Ok(())
}
