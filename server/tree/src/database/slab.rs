//! The storage of a tree's nodes.

use super::node::{Node, Slot};
use super::shared::SharedVec;

/// Nodes that are copied together when a shared one changes. With their reference count they fit
/// into the allocator's size class of 5 KiB.
const LEAF: usize = 63;

/// The nodes by slot. Cloned in constant time for a frozen view.
#[derive(Clone, Debug)]
pub(super) struct Slab {
    nodes: SharedVec<Node, LEAF>,
    free: Slot,
    live: usize,
}

impl Slab {
    pub(super) fn new() -> Self {
        Slab { nodes: SharedVec::new(&Node::vacant(Slot::NONE)), free: Slot::NONE, live: 0 }
    }

    pub(super) fn len(&self) -> usize {
        self.live
    }

    /// `slot` is always in use: the index and all links drop it when its node is removed.
    pub(super) fn get(&self, slot: Slot) -> &Node {
        self.nodes.get(slot.0 as usize)
    }

    /// Copies the node's leaf first where a frozen view shares it.
    pub(super) fn get_mut(&mut self, slot: Slot) -> &mut Node {
        self.nodes.get_mut(slot.0 as usize)
    }

    /// As [`SharedVec::leaf_owners`].
    pub(super) fn leaf_owners(&self, slot: Slot) -> usize {
        self.nodes.leaf_owners(slot.0 as usize)
    }

    /// Whether all 2^32 - 1 slots are in use.
    pub(super) fn is_full(&self) -> bool {
        self.free == Slot::NONE && self.nodes.len() >= Slot::NONE.0 as usize
    }

    /// Stores a node in a free slot, or else in a new one. The caller has checked
    /// [`Slab::is_full`].
    pub(super) fn insert(&mut self, node: Node) -> Slot {
        self.live += 1;
        if let Some(slot) = self.free.to_option() {
            let place = self.get_mut(slot);
            let next = place.next;
            *place = node;
            self.free = next;
            return slot;
        }
        let slot = u32::try_from(self.nodes.push(node));
        Slot(slot.expect("the caller has checked is_full"))
    }

    /// As [`SharedVec::leaves_shared_with`].
    #[cfg(test)]
    pub(super) fn leaves_shared_with(&self, other: &Self) -> (usize, usize) {
        self.nodes.leaves_shared_with(&other.nodes)
    }

    pub(super) fn remove(&mut self, slot: Slot) -> Node {
        let vacant = Node::vacant(self.free);
        let node = std::mem::replace(self.get_mut(slot), vacant);
        debug_assert!(!node.is_vacant());
        self.free = slot;
        self.live -= 1;
        node
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::database::node::StatPersisted;

    fn node(name: &str) -> Node {
        Node::new(name, None, &StatPersisted::default(), 0, false)
    }

    #[test]
    fn slots_are_reused_and_a_frozen_view_keeps_its_nodes() {
        let mut slab = Slab::new();
        let slots: Vec<Slot> = (0..200).map(|n| slab.insert(node(&n.to_string()))).collect();
        let frozen = slab.clone();
        assert_eq!(slab.remove(slots[70]).name(), "70");
        assert_eq!(slab.remove(slots[71]).name(), "71");
        assert_eq!(slab.insert(node("new")), slots[71]);
        slab.get_mut(slots[3]).set_data(Some(b"changed"));
        assert_eq!(slab.len(), 199);
        assert_eq!(slab.get(slots[71]).name(), "new");
        for (n, slot) in slots.iter().enumerate() {
            assert_eq!(frozen.get(*slot).name(), n.to_string());
            assert_eq!(frozen.get(*slot).data(), None);
        }
    }
}
