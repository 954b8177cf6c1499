//! `/commands/survey`, not in Java: the sizes of a node's children, and a search below it.

use super::largest_nodes::memory_bytes;
use super::page::{CommandError, Fields, fields};
use serde_json::json;
use std::cmp::Reverse;
use std::sync::Arc;
use tokio::sync::{Semaphore, oneshot};
use zk_admin_api::commands::{BranchSize, Survey};
use zk_frontend::Frontend;
use zk_os::low_priority;
use zk_tree::NodeRef;

const LARGEST_MAX: usize = 12;
const FOUND_MAX: usize = 100;

/// Visits each node below `root` once. An empty `search` finds nothing. `None` once `is_wanted` is false.
fn survey_below(root: NodeRef<'_>, search: &[u8], is_wanted: impl Fn() -> bool) -> Option<Survey> {
    let total = BranchSize { name: root.name().to_owned(), nodes: 1, bytes: memory_bytes(&root) };
    let mut survey = Survey { total, ..Survey::default() };
    let matches = |name: &str| {
        !search.is_empty()
            && name.as_bytes().windows(search.len()).any(|part| part.eq_ignore_ascii_case(search))
    };

    let mut children = Vec::with_capacity(root.num_children());
    for child in root.children() {
        let (mut nodes, mut bytes) = (0, 0);
        for node in child.subtree() {
            if !is_wanted() {
                return None;
            }
            (nodes, bytes) = (nodes + 1, bytes + memory_bytes(&node));
            if matches(node.name()) {
                survey.found_count += 1;
                survey.found.extend((survey.found_count <= FOUND_MAX).then(|| node.path()));
            }
        }
        survey.total.nodes += nodes;
        survey.total.bytes += bytes;
        children.push((Reverse(bytes), child.name(), nodes));
    }

    children.sort_unstable();
    let largest = children.into_iter().take(LARGEST_MAX);
    survey.largest.extend(largest.map(|(Reverse(bytes), name, nodes)| BranchSize {
        name: name.to_owned(),
        nodes,
        bytes,
    }));
    survey.found.sort();
    Some(survey)
}

/// The page `survey`. Waits for one of `permits`, and reads a frozen tree on a thread with a low priority.
pub(super) async fn survey(
    frontend: &Frontend,
    permits: &Arc<Semaphore>,
    path: Option<&str>,
    search: Option<&str>,
) -> Result<Fields, CommandError> {
    let permit = Arc::clone(permits).acquire_owned().await;
    let tree = frontend.replica.read().freeze();
    let [path, search] = [path, search].map(|text| text.unwrap_or_default().to_owned());
    let (result, received) = oneshot::channel();
    let read = move || {
        let mut names = path.split_terminator('/').skip(1);
        let root = names
            .try_fold(tree.root(), |node, name| node.children().find(|child| child.name() == name));
        let survey =
            root.and_then(|root| survey_below(root, search.as_bytes(), || !result.is_closed()));
        drop(result.send(survey.unwrap_or_default()));
        drop(permit);
    };
    low_priority::spawn("survey", read).map_err(CommandError::internal)?;
    Ok(fields(json!(received.await.map_err(CommandError::internal)?)))
}
