//! For the console: a node with its children at a moment, and the client behind a session.

use super::authors::{Author, Authors};
use super::sources::Sources;
use super::timeline::{State, Timeline};
use crate::process::Failure;
use crate::target::Target;
use std::collections::BTreeMap;
use zk_admin_api::history::{Node, Selection};
use zk_protocol::ids::SessionId;
use zk_protocol::moment::{Moment, Position};
use zk_protocol::paths::parent;

/// A node and its children after a transaction.
pub struct Past {
    /// That transaction.
    pub position: Position,
    /// `None` if the node did not exist.
    pub node: Option<Node>,
    /// By path.
    pub children: BTreeMap<String, Node>,
}

/// Reads the node `path` and its children as they were at a moment. Needs the superuser.
pub async fn read_past(target: Target, path: &str, at: Moment) -> Result<Past, Failure> {
    let sources = &Sources::find(target).await?;
    let selection = Selection {
        path: path.to_owned(),
        recursive: true,
        children: true,
        ..Selection::default()
    };
    let State { mut nodes, position } = Timeline { sources, selection }.state(at).await?;
    let node = nodes.remove(path);
    nodes.retain(|child, _| parent(child) == path);
    Ok(Past { position, node, children: nodes })
}

/// Names the client that had `session` at a transaction, as escaped text. `None` if no journal has it.
/// Needs the superuser.
pub async fn name_client(
    target: Target,
    session: SessionId,
    at: Position,
) -> Result<Option<String>, Failure> {
    let (sources, author) = (Sources::find(target).await?, Author { session, at });
    let mut authors = Authors::read(&sources, &[author]).await?;
    authors.find_pods(&sources.target, [author].into_iter()).await;
    Ok(authors.of(author).map(|_| authors.name(author)))
}
