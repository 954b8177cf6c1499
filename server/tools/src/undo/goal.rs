//! The state that a restore aims at: that of the moment, but with no version or sequence counter that
//! clients have seen since with another meaning. No I/O.

use super::nodes::{Nodes, raise_counter};
use super::timeline::{Gap, Visitor};
use std::collections::{BTreeMap, HashMap};
use zk_admin_api::history::{Item, Node};
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::ids::SessionId;
use zk_protocol::moment::Range;
use zk_protocol::paths::parent;
use zk_protocol::txn::{Txn, TxnEntry};
use zk_protocol::used_versions::{UsedVersions, VersionedNode, Versions};

/// Visits everything after the moment, and then the current nodes.
#[derive(Default)]
pub(super) struct Goal {
    pub(super) nodes: Nodes,
    /// The versions of the moment, for the nodes that have a higher one in `nodes`.
    pub(super) old_versions: BTreeMap<String, i32>,
    /// Ephemeral nodes that were deleted without their session, which may still rely on them.
    pub(super) lost_ephemerals: HashMap<SessionId, Vec<String>>,
    /// The numbers that were used in these gaps are unknown.
    pub(super) gaps: Vec<Range>,
    /// Only for paths of `nodes`.
    used: HashMap<String, UsedVersions>,
    /// The ephemeral nodes that exist.
    owners: HashMap<String, SessionId>,
}

impl Goal {
    pub(super) fn new(nodes: Nodes) -> Self {
        Goal { owners: owners(&nodes), nodes, ..Goal::default() }
    }

    /// Completes the goal with the current nodes `now`. Chooses each node's versions, and forgets
    /// the lost ephemeral nodes that their sessions have created again.
    pub(super) fn finish(&mut self, now: &Nodes) {
        self.observe(now);
        for (path, used) in self.used.drain() {
            let Some(node) = self.nodes.get_mut(&path) else { continue };
            let Versions { data: version, acl } = choose_versions(node, used, now.get(&path));
            node.aversion = acl;
            if version != node.version {
                self.old_versions.insert(path, std::mem::replace(&mut node.version, version));
            }
        }
        self.lost_ephemerals.retain(|session, paths| {
            paths.retain(|path| {
                now.get(path).is_none_or(|node| node.kind != EphemeralKind::Session(*session))
            });
            paths.sort();
            paths.dedup();
            !paths.is_empty()
        });
    }

    /// Records versions that clients may have seen at `path`, if the goal has that node.
    fn mark_used(&mut self, path: &str, versions: UsedVersions) {
        if !versions.is_empty() && self.nodes.contains_key(path) {
            self.used.entry(path.to_owned()).or_default().add(versions);
        }
    }

    /// Takes the sequence counters and the used versions from a later state of the nodes. This
    /// covers transactions that were not visited, such as those in a gap.
    fn observe(&mut self, later: &Nodes) {
        for (path, node) in later {
            raise_counter(&mut self.nodes, path, node.counter);
            let Some(old) = self.nodes.get(path) else { continue };
            self.mark_used(path, UsedVersions::of_later_node(versioned(old), versioned(node)));
        }
    }
}

impl Visitor for Goal {
    fn visit(&mut self, item: Item) {
        match item {
            Item::Counter(path, counter) => raise_counter(&mut self.nodes, &path, counter),
            Item::Closed(session) => drop(self.lost_ephemerals.remove(&session)),
            Item::Change(TxnEntry { header, txn, .. }) => {
                if let Some((path, counter)) = txn.created() {
                    raise_counter(&mut self.nodes, parent(path), counter);
                }
                if let Some((path, versions)) = UsedVersions::of_operation(&txn) {
                    self.mark_used(path, versions);
                }
                match txn {
                    Txn::Create { path, ephemeral: true, .. } => {
                        self.owners.insert(path.into(), header.client_id);
                    }
                    Txn::Delete { path } => {
                        if let Some(owner) = self.owners.remove(&*path)
                            && owner != header.client_id
                        {
                            self.lost_ephemerals.entry(owner).or_default().push(path.into());
                        }
                    }
                    _ => {}
                }
            }
            _ => {}
        }
    }

    /// Records the gap. An ephemeral node that vanished in the gap counts as lost, because it is
    /// unknown who deleted it.
    fn skip(&mut self, Gap { from, to, .. }: Gap) {
        self.gaps.push(Range { from, to: to.position });
        self.observe(&to.nodes);
        for (path, owner) in std::mem::replace(&mut self.owners, owners(&to.nodes)) {
            if self.owners.get(&path) != Some(&owner) {
                self.lost_ephemerals.entry(owner).or_default().push(path);
            }
        }
    }
}

/// The session of each ephemeral node, by path.
fn owners(nodes: &Nodes) -> HashMap<String, SessionId> {
    let owned = nodes.iter().filter_map(|(path, node)| match node.kind {
        EphemeralKind::Session(owner) => Some((path.clone(), owner)),
        _ => None,
    });
    owned.collect()
}

fn versioned(node: &Node) -> VersionedNode {
    VersionedNode {
        czxid: node.czxid,
        versions: Versions { data: node.version, acl: node.aversion },
    }
}

/// The data version and the ACL version that the restored node `then` gets, given the versions
/// `used` since. If the current node `now` has the old content and the highest version so far, it
/// keeps that version and needs no write.
fn choose_versions(then: &Node, used: UsedVersions, now: Option<&Node>) -> Versions {
    let mut chosen = used.raise(versioned(then).versions);
    let Some(now) = now else {
        return chosen;
    };
    let is_highest =
        |version, old: i32, used: Option<i32>| used.is_some_and(|used| version >= old.max(used));
    if now.data == then.data && is_highest(now.version, then.version, used.data) {
        chosen.data = now.version;
    }
    if now.acl == then.acl && is_highest(now.aversion, then.aversion, used.acl) {
        chosen.acl = now.aversion;
    }
    chosen
}
