//! Reads and writes the znodes of an ensemble that namespaces share. Each *tenant*, which is a ZooKeeperUser,
//! has a subtree, and a znode with its *settings*: its limits and grants. All requests are the superuser's.

use super::EnsembleError;
use crate::hex::hexadecimal;
use crate::plan::shared_nodes::{NodeChange, NodeWrite, NodesFailure, Znode, Znodes, quota_path};
use crate::plan::tenants::UserNodes;
use futures::future::{join_all, try_join_all};
use std::collections::BTreeSet;
use zk_client::{RequestError, Session};
use zk_protocol::client::ErrorCode;
use zk_protocol::tenant::{
    ROOT, SETTINGS_ROOT, SHARING_WAITS, SharedUsage, Tenant, TenantSettings, USAGE_NODE,
};

const ANY_VERSION: i32 = -1;

/// Reads the znodes that these users depend on, those of these namespaces, and the settings of all other users.
///
/// # Errors
/// The ensemble refused a request.
pub async fn read_nodes(
    session: &Session,
    users: &[UserNodes],
    namespaces: &BTreeSet<String>,
) -> Result<Znodes, EnsembleError> {
    // Sharing begins when `SETTINGS_ROOT` is created. Until then any client can change the other znodes, so
    // reading them proves nothing.
    let Some((names, _)) = if_exists(session.children(SETTINGS_ROOT).await)? else {
        return Ok(Znodes::new());
    };
    let mut paths = BTreeSet::from([SETTINGS_ROOT.to_owned(), ROOT.to_owned(), quota_path()]);
    paths.extend(names.iter().filter_map(|name| Tenant::of_user(name)).map(Tenant::settings_path));
    paths.extend(namespaces.iter().map(|namespace| format!("{ROOT}/{namespace}")));
    for user in users {
        paths.extend([user.parent_path(), user.path()]);
    }

    let nodes = try_join_all(paths.into_iter().map(|path| async move {
        if_exists(read_node(session, &path).await.map(|node| (path, node)))
    }));
    let mut nodes = Znodes::from_iter(nodes.await?.into_iter().flatten());
    if let Some(data) = read_usage(session).await? {
        nodes.insert(USAGE_NODE.to_owned(), Znode { data, ..Znode::default() });
    }
    Ok(nodes)
}

/// `None` if the ensemble is not shared, or its leader is of a release without that node.
async fn read_usage(session: &Session) -> Result<Option<Vec<u8>>, RequestError> {
    Ok(if_exists(session.data(USAGE_NODE).await)?.and_then(|(data, _)| data))
}

/// Reads a znode's ACL, stat and data. The data of a tenant's root is not read, and is left empty.
async fn read_node(session: &Session, path: &str) -> Result<Znode, RequestError> {
    let (acl, stat) = session.acl(path).await?;
    // Each tenant can store a megabyte in its own znode.
    let data = if Tenant::of_path(path).is_some() { None } else { session.data(path).await?.0 };
    Ok(Znode { data: data.unwrap_or_default(), acl, stat })
}

/// Carries out the writes. Neighbours of the same depth are sent together. A failure cancels no other
/// write, so that one user cannot keep the limits of the others from applying.
///
/// # Errors
/// The first failure.
pub async fn write_nodes(session: &Session, writes: &[NodeWrite]) -> Result<(), EnsembleError> {
    fn have_same_depth(one: &NodeWrite, other: &NodeWrite) -> bool {
        one.path.matches('/').count() == other.path.matches('/').count()
    }

    let mut results = Vec::new();
    for batch in writes.chunk_by(have_same_depth) {
        results.extend(join_all(batch.iter().map(|write| write_node(session, write))).await);
    }
    results.into_iter().collect()
}

async fn write_node(session: &Session, write: &NodeWrite) -> Result<(), EnsembleError> {
    let NodeWrite { path, change } = write;
    let written = match change {
        NodeChange::Create { data, acl } => session.create(path, Some(data), acl).await,
        NodeChange::SetData { data, version } => {
            session.set_data(path, Some(data), *version).await.map(drop)
        }
        NodeChange::SetToken { version } => {
            session.set_data(path, Some(random_token()?.as_bytes()), *version).await.map(drop)
        }
        NodeChange::SetAcl { acl, version } => session.set_acl(path, acl, *version).await.map(drop),
        NodeChange::Delete { version } => session.delete(path, *version).await,
        NodeChange::DeleteIfEmpty => delete_if_empty(session, path).await,
    };
    written.map_err(|error| match error.code {
        ErrorCode::BAD_ARGUMENTS if path == SETTINGS_ROOT => {
            EnsembleError::Refused(SHARING_WAITS.to_owned())
        }
        ErrorCode::BAD_VERSION | ErrorCode::NODE_EXISTS => {
            EnsembleError::Unconfirmed(format!("the node {path} has changed in the meantime"))
        }
        _ => error.into(),
    })
}

fn random_token() -> Result<String, EnsembleError> {
    let mut random = [0; 16];
    getrandom::fill(&mut random).map_err(|error| EnsembleError::Refused(error.to_string()))?;
    Ok(hexadecimal(&random))
}

/// Deletes a znode that has neither children nor data. Also succeeds if the znode is missing or stays.
async fn delete_if_empty(session: &Session, path: &str) -> Result<(), RequestError> {
    let stat = if_exists(session.stat(path).await)?;
    if stat.is_none_or(|stat| stat.num_children > 0 || stat.data_length > 0) {
        return Ok(());
    }
    // The tenant's settings are deleted, so it can add no data. It could still raise the version to make the
    // deletion fail, so any version will do.
    match if_exists(session.delete(path, ANY_VERSION).await) {
        // A creation was in progress.
        Err(error) if error.code == ErrorCode::NOT_EMPTY => Ok(()),
        deleted => deleted.map(drop),
    }
}

/// What the ensemble knows about a tenant.
#[derive(Debug, Default)]
pub struct StoredTenant {
    /// The settings that apply. `None` until the cluster's pass has created both the settings and the
    /// tenant's subtree.
    pub settings: Option<TenantSettings>,
    /// What all teams store.
    pub usage: SharedUsage,
}

/// Reads a tenant's settings and usage.
///
/// # Errors
/// The ensemble refused a request.
pub async fn read_settings(
    session: &Session,
    tenant: Tenant<'_>,
) -> Result<StoredTenant, EnsembleError> {
    let root = if_exists(session.stat(&tenant.path()).await)?;
    let settings = if_exists(session.data(&tenant.settings_path()).await)?;
    let usage = read_usage(session).await?.and_then(|data| serde_json::from_slice(&data).ok());
    Ok(StoredTenant {
        settings: root
            .and(settings)
            .and_then(|(data, _)| TenantSettings::parse_stored(&data?).ok()),
        usage: usage.unwrap_or_default(),
    })
}

/// Turns the error `NO_NODE` into `Ok(None)`.
fn if_exists<T>(reply: Result<T, RequestError>) -> Result<Option<T>, RequestError> {
    match reply {
        Err(error) if error.code == ErrorCode::NO_NODE => Ok(None),
        reply => reply.map(Some),
    }
}

impl From<EnsembleError> for NodesFailure {
    fn from(error: EnsembleError) -> Self {
        let is_transient = matches!(error, EnsembleError::Unconfirmed(_));
        Self { message: error.to_string(), is_transient }
    }
}
