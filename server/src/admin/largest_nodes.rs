//! `/commands/largest_nodes`, not in Java: the nodes and subtrees that fill the tree.

use super::page::{CommandError, Fields, fields};
use serde_json::json;
use std::cmp::Reverse;
use std::sync::Arc;
use tokio::sync::Semaphore;
use zk_admin_api::commands::{LargestNodes, NodeSize, SubtreeSize};
use zk_frontend::Frontend;
use zk_protocol::ids::Zxid;
use zk_tree::{FrozenDatabase, NodeRef};

const LARGEST_NODES: usize = 5;
const PATH_CHARS_MAX: usize = 1024;
/// About what a node takes beside its name and its data.
const NODE_BYTES: u64 = 150;
const NEW_MS: i64 = 3_600_000;

/// The nodes with the most data, and those with the longest lists of children. Visits every node.
/// `limit_bytes` is only copied into the result.
pub(crate) fn find_largest_nodes(tree: &FrozenDatabase, limit_bytes: usize) -> LargestNodes {
    LargestNodes {
        by_data: largest(tree, |node| node.data().map_or(0, <[u8]>::len)),
        // Each name is preceded by its length.
        by_children: largest(tree, |node| {
            node.children().map(|child| 4 + child.name().len()).sum()
        }),
        limit_bytes,
        subtrees: large_subtrees(tree),
    }
}

/// The [`LARGEST_NODES`] nodes with the highest `size`, largest first. Nodes of size 0 are left out.
fn largest(tree: &FrozenDatabase, size: fn(&NodeRef<'_>) -> usize) -> Vec<NodeSize> {
    let mut largest: Vec<(usize, NodeRef<'_>)> = Vec::new();
    for node in tree.root().subtree() {
        let bytes = size(&node);
        let rank = largest.partition_point(|(other, _)| *other >= bytes);
        if bytes > 0 && rank < LARGEST_NODES {
            largest.insert(rank, (bytes, node));
            largest.truncate(LARGEST_NODES);
        }
    }
    let sizes = largest.into_iter().map(|(bytes, node)| NodeSize {
        path: cut_path(&node),
        bytes,
        children: node.num_children(),
    });
    sizes.collect()
}

fn cut_path(node: &NodeRef<'_>) -> String {
    node.path().chars().take(PATH_CHARS_MAX).collect()
}

/// About how much memory a node takes.
pub(super) fn memory_bytes(node: &NodeRef<'_>) -> u64 {
    NODE_BYTES + (node.name().len() + node.data().map_or(0, <[u8]>::len)) as u64
}

/// A subtree whose nodes are being added up.
struct Sum<'a> {
    root: NodeRef<'a>,
    children_left: usize,
    size: SubtreeSize,
    /// The write that best shows who fills it: whether that created a new node, its zxid, and the node.
    /// A leaker's creates are refused while other clients still overwrite.
    newest: ((bool, Zxid), NodeRef<'a>),
}

/// The deepest subtrees that take a tenth of the tree's memory or more, largest first. That finds a
/// leak's parent, whether it leaks children or whole subtrees. Not recursive, because a tree may be
/// as deep as a path is long.
fn large_subtrees(tree: &FrozenDatabase) -> Vec<SubtreeSize> {
    let bytes_min = tree.root().subtree().map(|node| memory_bytes(&node)).sum::<u64>() / 10;
    let new_since = zk_os::now().0 - NEW_MS;
    let (mut found, mut open) = (Vec::new(), Vec::<Sum<'_>>::new());
    for node in tree.root().subtree() {
        let bytes = memory_bytes(&node);
        let stat = node.stat();
        let is_new = stat.ctime.0 > new_since;
        let new_bytes = if is_new { bytes } else { 0 };
        let newest = ((is_new, if is_new { stat.czxid } else { stat.mzxid }), node);
        let size = SubtreeSize { nodes: 1, bytes, new_bytes, ..SubtreeSize::default() };
        open.push(Sum { root: node, children_left: node.num_children(), size, newest });
        while let Some(Sum { root, size, newest, .. }) = open.pop_if(|sum| sum.children_left == 0) {
            let mut parent = open.last_mut();
            parent.iter_mut().for_each(|parent| parent.children_left -= 1);
            if size.bytes >= bytes_min {
                let ((_, zxid), node) = newest;
                let newest = (cut_path(&node), zxid);
                found.push(SubtreeSize { path: cut_path(&root), newest, ..size });
            } else if let Some(parent) = parent {
                parent.size.nodes += size.nodes;
                parent.size.bytes += size.bytes;
                parent.size.new_bytes += size.new_bytes;
                if newest.0 > parent.newest.0 {
                    parent.newest = newest;
                }
            }
        }
    }
    found.sort_by_key(|subtree| Reverse(subtree.bytes));
    found
}

/// The page `largest_nodes`. Waits for one of `permits`, and searches the tree on a blocking thread.
pub(super) async fn largest_nodes(
    frontend: &Frontend,
    permits: &Arc<Semaphore>,
) -> Result<Fields, CommandError> {
    let permit = Arc::clone(permits).acquire_owned().await;
    let tree = frontend.replica.read().freeze();
    let limit_bytes = frontend.config.client.jute_buffer_bytes_max;
    let found = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        find_largest_nodes(&tree, limit_bytes)
    });
    Ok(fields(json!(found.await?)))
}
