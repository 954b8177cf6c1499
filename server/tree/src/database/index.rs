//! Finds nodes by full path without a second copy of any path.

use super::node::Slot;
use super::sharded::ShardedTable;
use super::slab::Slab;
use crate::hash::RandomState;
use std::hash::BuildHasher as _;

/// Slots by the hash of their node's full path. The root is not in it.
#[derive(Clone, Debug, Default)]
pub(super) struct Index {
    slots: ShardedTable<Slot>,
    /// Randomly seeded, so that clients cannot choose names that collide.
    hasher: RandomState,
}

/// Spreads a 32-bit hash over the 64 bits that a hash table uses.
pub(super) fn spread(path_hash: u32) -> u64 {
    u64::from(path_hash).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

impl Index {
    pub(super) fn hash(&self, path: &[u8]) -> u32 {
        #[allow(clippy::cast_possible_truncation)] // 32 bits are enough.
        let hash = self.hasher.hash_one(path) as u32;
        hash
    }

    pub(super) fn find(&self, slab: &Slab, path: &str) -> Option<Slot> {
        let hash = self.hash(path.as_bytes());
        let is_wanted = |slot: &Slot| is_at(slab, *slot, hash, path);
        self.slots.find(spread(hash), is_wanted).copied()
    }

    /// Like [`Index::find`], but reads no node. So a few percent of the results are other nodes.
    #[inline]
    pub(super) fn guess(&self, hash: u32) -> Option<Slot> {
        self.slots.find(spread(hash), |_| true).copied()
    }

    /// Adds a node to the index.
    /// The node must be in the slab with its `path_hash` set, and not in the index.
    pub(super) fn insert(&mut self, slab: &Slab, slot: Slot) {
        let hash_of = |slot: &Slot| spread(slab.get(*slot).path_hash);
        self.slots.insert(hash_of(&slot), slot, hash_of);
    }

    /// Removes a node from the index.
    /// The node must still be in the slab.
    pub(super) fn remove(&mut self, slab: &Slab, slot: Slot) {
        let hash_of = |slot: &Slot| spread(slab.get(*slot).path_hash);
        let is_wanted = |other: &Slot| *other == slot;
        self.slots.remove(hash_of(&slot), is_wanted, hash_of);
    }
}

/// Whether the node at `slot` has this path, whose hash is `hash`. Compares the names of the node
/// and its ancestors, last name first.
fn is_at(slab: &Slab, slot: Slot, hash: u32, path: &str) -> bool {
    let mut node = slab.get(slot);
    if node.path_hash != hash {
        return false;
    }
    let mut rest = path.as_bytes();
    let mut at = slot;
    while at != Slot::ROOT {
        let Some(head) = rest.strip_suffix(node.name_bytes()) else {
            return false;
        };
        let Some(head) = head.strip_suffix(b"/") else {
            return false;
        };
        rest = head;
        at = node.parent;
        node = slab.get(at);
    }
    rest.is_empty()
}
