//! Read access to the tree.

use super::access_list::AccessList;
use super::acl_table::Lists;
use super::node::{Node, OwnedList, Slot, StatPersisted};
use super::slab::Slab;
use super::store::Tree;
use std::sync::Arc;
use zk_protocol::client::read::Filter;
use zk_protocol::client::{Acl, Stat};
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::ids::SessionId;

/// The nodes of a tree or of a frozen view.
#[derive(Clone, Copy, Debug)]
pub(super) struct Nodes<'a> {
    pub(crate) slab: &'a Slab,
    pub(crate) lists: &'a Lists,
    pub(crate) extended_types: bool,
}

impl<'a> Nodes<'a> {
    pub(super) fn at(self, slot: Slot) -> NodeRef<'a> {
        NodeRef { nodes: self, slot, node: self.slab.get(slot) }
    }

    /// The nodes of an [`OwnedList`], newest first.
    pub(super) fn owned(self, owned: OwnedList) -> impl Iterator<Item = NodeRef<'a>> + use<'a> {
        let mut next = owned.first;
        std::iter::from_fn(move || {
            let node = self.at(next.to_option()?);
            next = node.node.extra().next_owned;
            Some(node)
        })
    }

    /// A node and all below it, parents first, each with its depth relative to the node before: 1
    /// for a child, 0 for a sibling, negative for a sibling of an ancestor. Not recursive, because
    /// a tree may be as deep as a path is long.
    pub(super) fn walk(self, top: Slot) -> impl Iterator<Item = (Slot, i32)> + use<'a> {
        let slab = self.slab;
        let mut next = Some((top, 0));
        std::iter::from_fn(move || {
            let (slot, step) = next?;
            next = slab.get(slot).first_child().to_option().map(|child| (child, 1));
            if next.is_none() {
                let (mut at, mut up) = (slot, 0);
                while at != top {
                    let node = slab.get(at);
                    if let Some(sibling) = node.next.to_option() {
                        next = Some((sibling, up));
                        break;
                    }
                    at = node.parent;
                    up -= 1;
                }
            }
            Some((slot, step))
        })
    }
}

#[derive(Clone, Copy, Debug)]
pub struct NodeSlot(pub(super) Slot);

/// A node of a tree.
#[derive(Clone, Copy, Debug)]
pub struct NodeRef<'a> {
    nodes: Nodes<'a>,
    slot: Slot,
    node: &'a Node,
}

impl<'a> NodeRef<'a> {
    /// The stat that clients see, without the owner markers of containers and TTL nodes.
    #[must_use]
    pub fn stat(&self) -> Stat {
        let stat = self.node.stat();
        let owned = EphemeralKind::of(stat.ephemeral_owner, self.nodes.extended_types).is_session();
        stat.to_client(owned, self.node.data_length(), self.node.num_children())
    }

    /// The stat that is stored on disk.
    #[must_use]
    pub fn stat_persisted(&self) -> StatPersisted {
        self.node.stat()
    }

    /// How long the node lives.
    #[must_use]
    pub fn kind(&self) -> EphemeralKind {
        EphemeralKind::of(self.node.extra().ephemeral_owner, self.nodes.extended_types)
    }

    /// The data; `None` is Java's null, which clients get as null.
    #[must_use]
    pub fn data(&self) -> Option<&'a [u8]> {
        self.node.data()
    }

    /// The access list.
    #[must_use]
    pub fn acl(&self) -> &'a [Acl] {
        self.access_list()
    }

    /// The shared access list, which can check permissions.
    #[must_use]
    pub fn access_list(&self) -> &'a Arc<AccessList> {
        self.nodes.lists.list(self.node.acl)
    }

    /// The last name of the path, "" for the root.
    #[must_use]
    pub fn name(&self) -> &'a str {
        self.node.name()
    }

    /// The number of children.
    #[must_use]
    pub fn num_children(&self) -> usize {
        self.node.num_children() as usize
    }

    /// The children. Clients must not rely on the order (newest first).
    pub fn children(&self) -> impl Iterator<Item = NodeRef<'a>> + use<'a> {
        let nodes = self.nodes;
        let mut next = self.node.first_child();
        std::iter::from_fn(move || {
            let child = nodes.at(next.to_option()?);
            next = child.node.next;
            Some(child)
        })
    }

    /// The children that pass the filter.
    pub fn filtered_children(&self, filter: Filter) -> impl Iterator<Item = NodeRef<'a>> + use<'a> {
        self.children().filter(move |child| {
            filter == Filter::All || child.kind().is_session() == (filter == Filter::Ephemeral)
        })
    }

    /// The full path, "/" for the root. Built from the names of all ancestors: not for hot paths.
    #[must_use]
    pub fn path(&self) -> String {
        let mut path = vec![b'/'; self.path_bytes()];
        let mut end = path.len();
        for name in self.upwards().map(Node::name_bytes) {
            path[end - name.len()..end].copy_from_slice(name);
            end -= name.len() + 1;
        }
        // Names are created from strings.
        String::from_utf8(path).unwrap_or_default()
    }

    /// The length of [`Self::path`].
    #[must_use]
    pub fn path_bytes(&self) -> usize {
        self.upwards().map(|node| node.name_bytes().len() + 1).sum::<usize>().max(1)
    }

    /// The node and its ancestors, without the root.
    fn upwards(&self) -> impl Iterator<Item = &'a Node> + use<'a> {
        let (slab, mut at) = (self.nodes.slab, self.slot);
        std::iter::from_fn(move || {
            let node = (at != Slot::ROOT).then(|| slab.get(at))?;
            at = node.parent;
            Some(node)
        })
    }

    /// The node and all below it, parents first.
    pub fn subtree(&self) -> impl Iterator<Item = NodeRef<'a>> + use<'a> {
        let nodes = self.nodes;
        nodes.walk(self.slot).map(move |(slot, _)| nodes.at(slot))
    }

    /// The node's place, for [`FrozenDatabase::at`](super::FrozenDatabase::at). It is valid in a
    /// view that is taken before the tree changes.
    pub fn slot(&self) -> NodeSlot {
        NodeSlot(self.slot)
    }

    pub(crate) fn digest(&self) -> u32 {
        self.node.digest
    }
}

impl Tree {
    /// The tree's copy of an access list, or a new one.
    pub(crate) fn shared_list(&self, list: &[Acl]) -> Arc<AccessList> {
        self.acls.shared(list)
    }

    /// The number of nodes. Java's `mntr` and `srvr` report one more, because getNodeCount
    /// (`DataTree.java`) counts the root as "" and "/".
    #[must_use]
    pub fn node_count(&self) -> usize {
        self.slab.len()
    }

    /// Bytes of paths and data, as Java counts them. Source: cachedApproximateDataSize.
    #[must_use]
    pub fn approximate_data_size(&self) -> i64 {
        self.data_size
    }

    /// Estimated memory of the nodes and their access lists. It is the same on all members.
    #[must_use]
    pub fn memory_bytes(&self) -> u64 {
        const NODE_BYTES: usize = 130;
        (self.node_count() * NODE_BYTES + self.acls.bytes) as u64 + self.data_size.unsigned_abs()
    }

    /// The wrapping sum of all nodes' digests, version [`super::DIGEST_VERSION`].
    #[must_use]
    pub fn digest(&self) -> i64 {
        self.digest
    }

    /// [`Tree::digest`] computed again from every node, for tests and tools.
    #[must_use]
    pub fn digest_recomputed(&self) -> i64 {
        let mut sum = 0_i64;
        for slot in self.subtree(Slot::ROOT) {
            let node = self.at(slot);
            let path = node.path();
            let path = zk_protocol::paths::canonical(&path);
            let digest = super::digest::node_digest(path, node.data(), &node.stat_persisted());
            sum = sum.wrapping_add(digest.into());
        }
        sum
    }

    /// A session's ephemeral nodes, newest first.
    pub fn ephemeral_nodes(&self, session: SessionId) -> impl Iterator<Item = NodeRef<'_>> {
        let owned = self.ephemerals.get(&session).copied();
        self.nodes().owned(owned.unwrap_or_default())
    }

    /// The paths of [`Tree::ephemeral_nodes`].
    #[must_use]
    pub fn ephemerals(&self, session: SessionId) -> Vec<String> {
        let nodes = self.ephemeral_nodes(session);
        nodes.map(|node| node.path()).collect()
    }

    /// The number of ephemeral nodes.
    #[must_use]
    pub fn ephemerals_count(&self) -> usize {
        self.ephemerals_count
    }

    /// The deepest subtree with a quota that contains `path`. Source: `DataTree.java`
    /// getMaxPrefixWithQuota.
    #[must_use]
    pub(crate) fn quota_prefix<'p>(&self, path: &'p str) -> Option<&'p str> {
        self.quotas.deepest(path)
    }

    /// Whether TTL nodes are distinguished from ephemeral ones (`zookeeper.extendedTypesEnabled`).
    #[must_use]
    pub fn extended_types(&self) -> bool {
        self.extended_types
    }
}

/// Selects nodes by the beginning of their paths, without building these.
#[derive(Debug)]
pub struct PathPrefix {
    /// The node that the prefix names up to its last slash.
    parent: Option<Slot>,
    /// The rest, with which a name must begin.
    name: Box<[u8]>,
}

impl PathPrefix {
    /// It is valid until `tree` changes, and in a view that is taken before.
    #[must_use]
    pub fn new(tree: &Tree, prefix: &str) -> Self {
        let (parent, name) = match prefix.rsplit_once('/') {
            Some(("", name)) => (Some(Slot::ROOT), name),
            // The tree has two names for its root.
            Some((path, name)) if !path.starts_with("//") && path != "/" => {
                (tree.get(path).map(|node| node.slot), name)
            }
            _ => (None, ""),
        };
        PathPrefix { parent, name: name.as_bytes().into() }
    }

    /// Whether the path of `node` has the prefix. Never for the root.
    #[must_use]
    pub fn selects(&self, node: &NodeRef<'_>) -> bool {
        let child = node.upwards().find(|node| Some(node.parent) == self.parent);
        let start = child.and_then(|child| child.name_bytes().get(..self.name.len()));
        // The names of siblings mostly differ near their ends.
        start.is_some_and(|start| start.iter().rev().eq(self.name.iter().rev()))
    }
}
