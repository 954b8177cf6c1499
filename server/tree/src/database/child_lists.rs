//! The encoded names of many children, kept for the next client that lists them.
//!
//! Children are linked through the slab. In a tree that has aged they lie far apart, so that encoding a list
//! costs a miss of the CPU's cache for each child. And after a change, all watchers list the same parent.

use super::node::Slot;
use super::read::NodeRef;
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use zk_protocol::ids::Zxid;
use zk_protocol::jute::Writer;

/// Fewer children are encoded as fast as they are found here.
const CHILDREN_MIN: usize = 64;
/// The budget for all lists. When it is used up, the cache begins anew.
const BYTES_MAX: usize = 8 << 20;

/// The cache of one database, which its frozen views share. Writes do not touch it: each list carries the
/// `Version` for which it is right.
#[derive(Debug, Default)]
pub struct ChildLists(Mutex<Kept>);

#[derive(Debug, Default)]
struct Kept {
    by_parent: HashMap<Slot, (Version, Arc<[u8]>)>,
    bytes: usize,
}

/// Differs for any two sets of children in one slot. Another node has another `czxid`. A deletion raises
/// `pzxid`. So does a create until the parent's counter overflows, and it always raises `children`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Version {
    czxid: Zxid,
    pzxid: Zxid,
    children: usize,
}

impl Version {
    fn of(parent: &NodeRef<'_>) -> Self {
        let stat = parent.stat_persisted();
        Version { czxid: stat.czxid, pzxid: stat.pzxid, children: parent.num_children() }
    }
}

impl ChildLists {
    fn lock(&self) -> MutexGuard<'_, Kept> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The list of this parent's children, if it is kept.
    #[must_use]
    pub fn get(&self, parent: &NodeRef<'_>) -> Option<Arc<[u8]>> {
        if parent.num_children() < CHILDREN_MIN {
            return None;
        }
        let kept = self.lock();
        let (version, list) = kept.by_parent.get(&parent.slot().0)?;
        (*version == Version::of(parent)).then(|| Arc::clone(list))
    }

    /// Appends the names of all children as a vector of strings.
    pub fn write(&self, parent: &NodeRef<'_>, out: &mut Writer) {
        if let Some(list) = self.get(parent) {
            return out.raw(&list);
        }
        let start = out.len();
        out.count(parent.num_children());
        parent.children().for_each(|child| out.string(child.name()));

        let list = &out.as_slice()[start..];
        if parent.num_children() >= CHILDREN_MIN && list.len() <= BYTES_MAX / 2 {
            self.keep(parent, list.into());
        }
    }

    fn keep(&self, parent: &NodeRef<'_>, list: Arc<[u8]>) {
        let (slot, mut kept) = (parent.slot().0, self.lock());
        if let Some((_, outdated)) = kept.by_parent.remove(&slot) {
            kept.bytes -= outdated.len();
        }
        if kept.bytes + list.len() > BYTES_MAX {
            *kept = Kept::default();
        }
        kept.bytes += list.len();
        kept.by_parent.insert(slot, (Version::of(parent), list));
    }

    #[cfg(test)]
    pub(super) fn bytes(&self) -> usize {
        self.lock().by_parent.values().map(|(_, list)| list.len()).sum()
    }
}
