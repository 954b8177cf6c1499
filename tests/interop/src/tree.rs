//! Compares the trees of all servers, field by field.

use crate::client::connect;
use harness::{Context, Ensemble, Outcome, Server};
use std::collections::BTreeMap;

/// Paths whose requests are sent together.
const BATCH: usize = 200;

/// Data, ACL and stat of each node as text, by path.
type Tree = BTreeMap<String, String>;

/// Reads a server's tree with all transactions committed so far.
pub(crate) async fn read(server: &Server, skipped: &[&str]) -> Outcome<Tree> {
    let client = connect(server.client).await?;
    client.sync("/").await.context("sync")?;
    let mut tree = Tree::new();
    let mut level = vec!["/".to_owned()];
    while !level.is_empty() {
        let mut next_level = Vec::new();
        for paths in level.chunks(BATCH) {
            // Each call sends its request at once.
            let requests = paths
                .iter()
                .map(|path| {
                    (path, client.get_data(path), client.get_acl(path), client.list_children(path))
                })
                .collect::<Vec<_>>();
            for (path, data, acl, children) in requests {
                let (mut data, mut stat) = data.await.context(format!("getData {path}"))?;
                let (acl, _) = acl.await.context(format!("getACL {path}"))?;
                let children = children.await.context(format!("getChildren {path}"))?;
                let parent = path.trim_end_matches('/');
                let children = children.iter().map(|name| format!("{parent}/{name}"));
                if path == "/zookeeper/config" {
                    // Each server writes this node itself when it starts to serve. Apache's lists the
                    // members in the order of a hash table, whose size depends on how it was filled.
                    stat.mtime = 0;
                    let mut lines = Vec::from_iter(data.split(|byte| *byte == b'\n'));
                    lines.sort_unstable();
                    data = lines.join(&b'\n');
                }
                let data = data.escape_ascii();
                tree.insert(path.clone(), format!("{data} {acl:?} {stat:?}"));
                next_level.extend(children.filter(|path| !skipped.contains(&path.as_str())));
            }
        }
        level = next_level;
    }
    Ok(tree)
}

/// Fails if a server has counted a digest that differs from the leader's.
pub(crate) fn assert_equal_digests(server: &Server) -> Outcome {
    // Java has digests since 3.6.
    if server.is_java() && server.ask("mntr").is_some_and(|text| !text.contains("digest")) {
        return Ok(());
    }
    match server.metric("zk_digest_mismatches_count")? {
        0 => Ok(()),
        mismatches => Err(format!("{server} counts {mismatches} digest mismatches")),
    }
}

/// Fails if the trees of two running servers differ, or if a server has counted a digest that
/// differs from the leader's. Returns the number of nodes.
pub(crate) async fn assert_equal_trees(ensemble: &Ensemble) -> Outcome<usize> {
    assert_equal_trees_except(ensemble, &[]).await
}

/// The same without some subtrees.
pub(crate) async fn assert_equal_trees_except(
    ensemble: &Ensemble,
    skipped: &[&str],
) -> Outcome<usize> {
    let mut first: Option<(&Server, Tree)> = None;
    for server in ensemble.members.iter().filter(|server| server.is_running()) {
        let tree = read(server, skipped).await.context(server)?;
        assert_equal_digests(server)?;
        match &first {
            None => first = Some((server, tree)),
            Some((other, expected)) => compare((other, expected), (server, &tree))?,
        }
    }
    let (_, tree) = first.ok_or("no server runs")?;
    Ok(tree.len())
}

/// Fails if two trees differ.
pub(crate) fn compare(
    (one, tree): (&Server, &Tree),
    (other, other_tree): (&Server, &Tree),
) -> Outcome {
    let mut paths = tree.keys().chain(other_tree.keys()).collect::<Vec<_>>();
    paths.sort_unstable();
    paths.dedup();
    paths.retain(|path| tree.get(*path) != other_tree.get(*path));
    if paths.is_empty() {
        return Ok(());
    }
    let mut text = format!("{one} and {other} differ in {} nodes", paths.len());
    for path in paths.into_iter().take(5) {
        let (node, other_node) = (tree.get(path), other_tree.get(path));
        text += &format!("\n  {path}\n    {one}: {node:?}\n    {other}: {other_node:?}");
    }
    Err(text)
}
