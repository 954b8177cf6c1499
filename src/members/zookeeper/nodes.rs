//! The nodes of a shared ensemble: see [`zk_protocol::tenant`]. All requests are the superuser's.

use super::EnsembleError;
use crate::hex::hexadecimal;
use crate::plan::tenants::UserNodes;
use futures::future::{join_all, try_join_all};
use std::collections::BTreeSet;
use zk_client::{RequestError, Session};
use zk_protocol::client::{Acl, ErrorCode, Id, Perms};
use zk_protocol::quota::QUOTA_ROOT;
use zk_protocol::tenant::{ROOT, SETTINGS_ROOT, SHARING_WAITS, Tenant, TenantSettings};

const ANY_VERSION: i32 = -1;

/// Shares the ensemble between exactly these users. Writes nothing if the nodes are as they should
/// be. `None` removes all users, and neither begins nor ends the sharing.
///
/// # Errors
/// The ensemble refused a request, or has a node that the operator cannot rely on.
pub async fn maintain_nodes(
    session: &Session,
    users: Option<&[UserNodes]>,
) -> Result<(), EnsembleError> {
    let Some(users) = users else {
        return remove_other_users(session, &[]).await;
    };
    let owns_root = claim_root(session).await?;
    let settings = users.iter().map(|user| write_settings(session, user, owns_root));
    // A failure for one user must not keep the limits of the others from applying.
    let settings = join_all(settings).await;
    remove_other_users(session, users).await?;
    settings.into_iter().collect::<Result<(), _>>()?;
    if !owns_root {
        return Err(EnsembleError::Refused(format!(
            "the operator did not create the node {ROOT}, so no user may add data. As the superuser, \
             move its data to another node, and delete it"
        )));
    }
    let closed = for_anyone(Perms(0));
    ensure_node(session, ROOT, b"", &closed).await?;
    let parents: BTreeSet<_> = users.iter().map(|it| format!("{ROOT}/{}", it.namespace)).collect();
    try_join_all(parents.iter().map(|path| ensure_node(session, path, b"", &closed))).await?;
    let roots: Vec<_> = users.iter().map(|it| (it.path(), it.root_acl())).collect();
    let roots = join_all(roots.iter().map(|(path, acl)| ensure_node(session, path, b"", acl)));
    roots.await.into_iter().collect::<Result<(), _>>()?;
    let quota = format!("{QUOTA_ROOT}{ROOT}");
    match if_exists(session.stat(&quota).await)? {
        None => Ok(()),
        Some(_) => Err(EnsembleError::Refused(format!(
            "a quota in {quota} could refuse the users' writes. As the superuser, delete that node"
        ))),
    }
}

/// The settings that apply to a tenant. `None` if they or its subtree are missing.
///
/// # Errors
/// The ensemble refused a request.
pub async fn read_settings(
    session: &Session,
    tenant: Tenant<'_>,
) -> Result<Option<TenantSettings>, EnsembleError> {
    let root = if_exists(session.stat(&tenant.path()).await)?;
    let settings = if_exists(session.data(&tenant.settings_path()).await)?;
    Ok(root.and(settings).and_then(|(data, _)| TenantSettings::parse(&data?)))
}

/// Shares the ensemble, so that only the superuser can change [`ROOT`]. Returns whether the operator
/// has created that node, and so all nodes down to the users' own.
///
/// A restore can bring back a stranger's node with any access list and a new zxid. So the proof is a
/// random token, which is the data of both roots, and which only the superuser can read.
async fn claim_root(session: &Session) -> Result<bool, EnsembleError> {
    let closed = for_anyone(Perms(0));
    ensure_node(session, SETTINGS_ROOT, b"", &closed).await?;
    let (token, stat) = session.data(SETTINGS_ROOT).await?;
    let mut token = token.unwrap_or_default();
    if token.is_empty() {
        let mut random = [0; 16];
        getrandom::fill(&mut random).map_err(|error| EnsembleError::Refused(error.to_string()))?;
        token = hexadecimal(&random).into_bytes();
        session.set_data(SETTINGS_ROOT, Some(&token), stat.version).await?;
    }
    if let Some((data, _)) = if_exists(session.data(ROOT).await)? {
        return Ok(data == Some(token));
    }
    session.create(ROOT, Some(&token), &closed).await?;
    Ok(true)
}

async fn write_settings(
    session: &Session,
    user: &UserNodes,
    owns_root: bool,
) -> Result<(), EnsembleError> {
    let mut settings = user.settings.clone();
    if !owns_root {
        (settings.bytes, settings.grants) = (Some(0), Vec::new());
    }
    let data = serde_json::to_vec(&settings).expect("it has string keys only, so it serializes");
    let path = user.tenant().settings_path();
    // The server shows the node only to its tenant.
    ensure_node(session, &path, &data, &for_anyone(Perms::READ)).await?;
    if session.data(&path).await?.0.as_ref() != Some(&data) {
        session.set_data(&path, Some(&data), ANY_VERSION).await?;
    }
    Ok(())
}

/// Deletes the settings of former users. Their data stays.
async fn remove_other_users(session: &Session, users: &[UserNodes]) -> Result<(), EnsembleError> {
    let (names, _) = if_exists(session.children(SETTINGS_ROOT).await)?.unwrap_or_default();
    for name in &names {
        let is_former = |tenant: &Tenant<'_>| users.iter().all(|user| user.tenant() != *tenant);
        let Some(tenant) = Tenant::of_user(name).filter(is_former) else {
            continue;
        };
        session.delete(&tenant.settings_path(), ANY_VERSION).await?;
        // No quota stops the operator, so a team could fill the memory with the roots of new users.
        let root = if_exists(session.stat(&tenant.path()).await)?;
        if root.is_some_and(|it| it.num_children == 0 && it.data_length == 0) {
            // Without settings, the tenant can add no data, but can still raise the version.
            match if_exists(session.delete(&tenant.path(), ANY_VERSION).await) {
                // A creation was in progress.
                Err(error) if error.code == ErrorCode::NOT_EMPTY => {}
                deleted => deleted.map(drop)?,
            }
        }
    }
    Ok(())
}

fn for_anyone(perms: Perms) -> [Acl; 1] {
    [Acl { perms, id: Id::new("world", "anyone") }]
}

fn if_exists<T>(reply: Result<T, RequestError>) -> Result<Option<T>, RequestError> {
    match reply {
        Err(error) if error.code == ErrorCode::NO_NODE => Ok(None),
        reply => reply.map(Some),
    }
}

/// Creates a node, or corrects its access list. It reads first, because members log a failed write.
async fn ensure_node(
    session: &Session,
    path: &str,
    data: &[u8],
    acl: &[Acl],
) -> Result<(), EnsembleError> {
    let Some((stored, stat)) = if_exists(session.acl(path).await)? else {
        return match session.create(path, Some(data), acl).await {
            Err(error) if path == SETTINGS_ROOT && error.code == ErrorCode::BAD_ARGUMENTS => {
                Err(EnsembleError::Refused(SHARING_WAITS.to_owned()))
            }
            created => Ok(created?),
        };
    };
    if stat.ephemeral_owner.0 != 0 {
        let message = format!("the node {path} is ephemeral. As the superuser, delete it");
        return Err(EnsembleError::Refused(message));
    }
    if stored != acl {
        session.set_acl(path, acl, ANY_VERSION).await?;
    }
    Ok(())
}
