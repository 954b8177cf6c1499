//! Compares an observer's tree with what a client reads from a member, while other clients write.
//!
//! The observer's tree is read before and after the member's nodes. A node that the member shows
//! differently is a difference only if the observer has seen no change of it in between.

use super::nodes::{Nodes, data};
use super::sources::{Current, Sources};
use crate::process::{Exit, Failure};
use crate::target::Target;
use crate::text::explain;
use futures::{StreamExt, stream};
use serde::Serialize;
use std::collections::HashMap;
use zk_admin_api::history::{Node, Selection};
use zk_client::{RequestError, Session, SessionOptions};
use zk_os::Progress;
use zk_protocol::client::{Acl, ErrorCode, Stat};
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::paths::{is_same_or_below, parent};

/// Nodes that are read at the same time: few, because the member also serves others.
const NODES_AT_ONCE: usize = 16;

/// The result of a comparison. The nodes below `/zookeeper` are left out: each member writes its own.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Comparison {
    /// Nodes with the same data, versions, owner, ACL and children.
    pub(crate) equal: usize,
    /// Nodes that clients have changed during the comparison.
    pub(crate) changed: usize,
    /// Nodes that the login may not read.
    pub(crate) unreadable: usize,
    /// The paths of the nodes that differ, or that only one side has.
    pub(crate) different: Vec<String>,
}

/// What a member shows of one of the observer's nodes.
enum Reading {
    Equal,
    Unreadable,
    /// The node is different or missing.
    Other,
    /// The node is equal, but has these children that the observer should have had.
    MoreChildren(Vec<String>),
}

/// Compares each node of the observer's tree with the same node on a member. `target` must name an
/// observer.
pub(crate) async fn compare(target: &Target) -> Result<Comparison, Failure> {
    let before = read_tree(target).await?;
    let session = target.open_session(SessionOptions::default()).await?;
    let read = read_all(&session, &before).await;
    // The observer must have all that the member has shown.
    let end = session.sync("/").await;
    session.close().await;
    let failed = |error: RequestError| Failure::new(Exit::from(error.code), explain(&error));
    let (mut comparison, suspects) = read.map_err(failed)?;

    let mut sources = Sources::find(target.clone()).await?;
    sources.require_applied(end.map_err(failed)?);
    let after = sources.read_current(&whole_tree()).await?.nodes;
    for path in suspects {
        if is_unchanged(path, &before.nodes, &after) {
            comparison.different.push(path.to_owned());
        } else {
            comparison.changed += 1;
        }
    }
    comparison.different.sort();
    Ok(comparison)
}

fn whole_tree() -> Selection {
    Selection { path: "/".to_owned(), recursive: true, ..Selection::default() }
}

/// Reads all current nodes of the observer.
async fn read_tree(target: &Target) -> Result<Current, Failure> {
    Ok(Sources::find(target.clone()).await?.read_current(&whole_tree()).await?)
}

/// Reads each node of the observer's `tree` from a member. Returns the comparison so far, and the
/// paths of the nodes that the member shows differently. The caller checks whether a client has
/// changed those meanwhile.
async fn read_all<'a>(
    session: &Session,
    tree: &'a Current,
) -> Result<(Comparison, Vec<&'a str>), RequestError> {
    // The member must have all that the observer had.
    session.sync("/").await?;
    let mut children = HashMap::<&str, i32>::new();
    for path in tree.nodes.keys().filter(|path| *path != "/") {
        *children.entry(parent(path)).or_default() += 1;
    }

    let nodes = tree.nodes.iter().filter(|(path, _)| !is_same_or_below(path, "/zookeeper"));
    let progress = Progress::new("comparing", nodes.clone().count() as u64);
    let read = async |(path, node): (&'a String, &'a Node)| {
        let count = children.get(path.as_str()).copied().unwrap_or(0);
        (path.as_str(), read_node(session, tree, path, node, count).await)
    };
    let mut readings = stream::iter(nodes).map(read).buffer_unordered(NODES_AT_ONCE);

    let (mut comparison, mut suspects) = (Comparison::default(), Vec::new());
    while let Some((path, reading)) = readings.next().await {
        let reading = match reading {
            Err(error) if error.code == ErrorCode::NO_NODE => Reading::Other,
            Err(error) if error.code == ErrorCode::NO_AUTH => Reading::Unreadable,
            reading => reading?,
        };
        match reading {
            Reading::Equal => comparison.equal += 1,
            Reading::Unreadable => comparison.unreadable += 1,
            Reading::Other => suspects.push(path),
            Reading::MoreChildren(paths) => comparison.different.extend(paths),
        }
        progress.advance(1);
    }
    Ok((comparison, suspects))
}

/// Reads one node from the member, and compares it with the observer's `node`. `children` is the
/// number of the node's children in `tree`.
async fn read_node(
    session: &Session,
    tree: &Current,
    path: &str,
    node: &Node,
    children: i32,
) -> Result<Reading, RequestError> {
    let (shown_data, stat) = session.data(path).await?;
    let (acl, _) = session.acl(path).await?;
    if shown_data.unwrap_or_default() != data(node)
        || !has_stat(node, &stat)
        || !has_acl(node, &acl)
    {
        return Ok(Reading::Other);
    }
    if stat.num_children == children && stat.pzxid <= tree.zxid {
        return Ok(Reading::Equal);
    }

    let mut missed = Vec::new();
    for name in session.children(path).await?.0 {
        let child = format!("{}/{name}", path.trim_end_matches('/'));
        if tree.nodes.contains_key(&child) || child == "/zookeeper" {
            continue;
        }
        match session.stat(&child).await {
            Ok(stat) if stat.czxid <= tree.zxid => missed.push(child),
            Err(error) if error.code != ErrorCode::NO_NODE => return Err(error),
            // A client has created or deleted it meanwhile.
            _ => {}
        }
    }
    Ok(if missed.is_empty() { Reading::Equal } else { Reading::MoreChildren(missed) })
}

/// Whether a member's `stat` has the owner, the creation zxid and the versions of `node`.
fn has_stat(node: &Node, stat: &Stat) -> bool {
    let has_owner = match node.kind {
        EphemeralKind::Session(session) => stat.ephemeral_owner == session,
        // Releases differ in the owner that they show for containers and TTL nodes.
        _ => !EphemeralKind::of(stat.ephemeral_owner, true).is_session(),
    };
    has_owner
        && (stat.czxid, stat.version, stat.aversion) == (node.czxid, node.version, node.aversion)
}

/// Whether the ACL that a member has `shown` is that of `node`.
fn has_acl(node: &Node, shown: &[Acl]) -> bool {
    // Without the permission `a`, a client sees `x` in place of a password's hash.
    let is_same = |own: &Acl, shown: &Acl| {
        let hides_own_id = match shown.id.id.strip_suffix(":x") {
            Some(user) if shown.id.scheme == "digest" => own.id.id.split(':').next() == Some(user),
            _ => false,
        };
        let has_id = hides_own_id || own.id.id == shown.id.id;
        own.perms == shown.perms && own.id.scheme == shown.id.scheme && has_id
    };
    node.acl.len() == shown.len()
        && node.acl.iter().zip(shown).all(|(own, shown)| is_same(own, shown))
}

/// Whether the node at `path` has the same creation zxid and versions in both trees, or is in
/// neither.
fn is_unchanged(path: &str, before: &Nodes, after: &Nodes) -> bool {
    let numbers =
        |nodes: &Nodes| nodes.get(path).map(|node| (node.czxid, node.version, node.aversion));
    numbers(before) == numbers(after)
}
