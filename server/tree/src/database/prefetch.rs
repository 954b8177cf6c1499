//! Loads the nodes of a batch of writes into the CPU's cache.
//!
//! In a large tree, a lookup has about seven cache misses, and each needs the result of the one
//! before. They take longer than the rest of a write. Here, each step runs for many paths in a short
//! loop of its own, so that the CPU waits for their misses at the same time.

use super::node::Slot;
use super::store::Tree;
use arrayvec::ArrayVec;
use std::hint::black_box;

/// A smaller tree stays in the cache.
const NODES_MIN: usize = 10_000;
/// Further nodes would displace the first ones before they are used.
const PATHS_MAX: usize = 1_024;
/// Paths that pass the steps together.
const GROUP_PATHS: usize = 64;
/// The node and its nearest ancestors. Higher ones are shared by many paths, and usually cached.
const LEVELS: usize = 3;

type Group<T> = ArrayVec<T, GROUP_PATHS>;

impl Tree {
    /// Makes the next lookups and changes of these paths faster, and has no other effect. The paths
    /// need not exist or be valid.
    pub fn prefetch<'a>(&self, paths: impl Iterator<Item = &'a [u8]>) {
        if self.slab.len() < NODES_MIN {
            return;
        }
        let mut previous = None;
        let is_new = |path: &&'a [u8]| previous.replace(*path) != Some(path);
        let mut paths = paths.take(PATHS_MAX).filter(is_new);
        loop {
            let group = Group::from_iter(paths.by_ref().take(GROUP_PATHS));
            if group.len() < 2 {
                return;
            }
            self.load_nodes(self.guess_slots(&group));
        }
    }

    /// The probable slot of each path. For a missing node, that of its parent, which a create needs.
    fn guess_slots(&self, paths: &Group<&[u8]>) -> Group<Slot> {
        let hashes = Group::from_iter(paths.iter().map(|path| self.index.hash(path)));
        let slots = Group::from_iter(hashes.into_iter().map(|hash| self.index.guess(hash)));
        let guess_parent = |path: &[u8]| {
            let end = path.iter().rposition(|byte| *byte == b'/')?;
            self.index.guess(self.index.hash(&path[..end]))
        };
        let slots = slots.into_iter().zip(paths);
        slots.filter_map(|(slot, path)| slot.or_else(|| guess_parent(path))).collect()
    }

    /// Reads these nodes and their nearest ancestors, only to bring them into the CPU's cache.
    fn load_nodes(&self, mut slots: Group<Slot>) {
        for _ in 0..LEVELS {
            let nodes = Group::from_iter(slots.iter().map(|slot| self.slab.get(*slot)));
            for (slot, node) in slots.iter_mut().zip(&nodes) {
                // A node spans two cache lines, and a change also reads its leaf's reference count.
                black_box((node.is_vacant(), node.outside_digest(), self.slab.leaf_owners(*slot)));
                *slot = node.parent;
            }
            for node in nodes {
                black_box((node.data().and_then(<[u8]>::last).copied(), node.num_children()));
            }
            slots.retain(|slot| *slot != Slot::ROOT);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::database::StatPersisted;
    use crate::database::acl_table::OPEN_UNSAFE_INDEX;

    #[test]
    fn most_guesses_are_right_and_invalid_paths_are_harmless() {
        let mut tree = Tree::new(false);
        let paths = Vec::from_iter((0..NODES_MIN).map(|number| format!("/{number}")));
        for path in &paths {
            assert!(tree.put_loaded(path, None, &StatPersisted::default(), OPEN_UNSAFE_INDEX));
        }
        for suffix in ["", "/new"] {
            let is_right = |path: &&String| {
                let asked = format!("{path}{suffix}");
                let guessed = tree.guess_slots(&Group::from_iter([asked.as_bytes()]));
                guessed.first().copied() == tree.slot(path)
            };
            assert!(paths.iter().filter(is_right).count() > NODES_MIN * 3 / 4);
        }
        let unusual: [&[u8]; 7] = [b"", b"/", b"//", b"x", b"/\xff", b"/1/", b"/zookeeper/quota"];
        tree.prefetch(unusual.into_iter().cycle());
    }
}
