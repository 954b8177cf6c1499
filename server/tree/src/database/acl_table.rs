//! Access lists, each stored once, with their ids in snapshots.
//! Source: `ReferenceCountedACLCache.java`.

use super::access_list::AccessList;
use super::index::spread;
use super::shared::SharedVec;
use crate::hash::{HashMap, RandomState};
use hashbrown::HashTable;
use std::hash::BuildHasher as _;
use std::sync::Arc;
use zk_protocol::client::{Acl, Id, OPEN_ACL, Perms};

/// The id of the open list in snapshots, which never contain the list itself.
/// Source: `ReferenceCountedACLCache.java` OPEN_UNSAFE_ACL_ID.
pub const OPEN_UNSAFE_ID: i64 = -1;
pub(super) const OPEN_UNSAFE_INDEX: u32 = 0;

/// Everyone has all permissions. Source: `ZooDefs.java` Ids.OPEN_ACL_UNSAFE.
#[must_use]
pub fn open_unsafe() -> Vec<Acl> {
    OPEN_ACL.to_vec()
}

/// Everyone may read. Source: `ZooDefs.java` Ids.READ_ACL_UNSAFE.
#[must_use]
pub fn read_unsafe() -> Vec<Acl> {
    vec![Acl { perms: Perms::READ, id: Id::new("world", "anyone") }]
}

#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub id: i64,
    pub list: Arc<AccessList>,
    /// A snapshot refers to the id but lacks the list. The list allows nobody and is not written to
    /// snapshots; replaying the log replaces it.
    pub missing: bool,
}

/// Entries that are copied together when a shared one changes.
const LEAF: usize = 64;

/// The lists by index. Cloned in constant time for a frozen view.
#[derive(Clone, Debug)]
pub(super) struct Lists(SharedVec<Option<Entry>, LEAF>);

impl Lists {
    fn entry(&self, place: u32) -> Option<&Entry> {
        self.0.get(place as usize).as_ref()
    }

    pub(super) fn list(&self, place: u32) -> &Arc<AccessList> {
        let entry = self.entry(place);
        &entry.expect("a list is stored as long as a node uses it").list
    }

    pub(super) fn id(&self, place: u32) -> i64 {
        self.entry(place).map_or(OPEN_UNSAFE_ID, |entry| entry.id)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.0.iter().flatten()
    }
}

/// How many nodes use a list. Kept apart from [`Lists`], which frozen views share, because creating
/// or deleting a node changes it.
#[derive(Clone, Copy, Debug, Default)]
struct Usage {
    nodes: u32,
    /// The list's hash, so that `by_list` grows without rehashing lists.
    hash: u32,
}

#[derive(Debug)]
pub(super) struct AclTable {
    lists: Lists,
    usage: Vec<Usage>,
    /// Indexes by the list's hash.
    by_list: HashTable<u32>,
    by_id: HashMap<i64, u32>,
    hasher: RandomState,
    free: Vec<u32>,
    last_id: i64,
    /// The sum of [`AccessList::memory_bytes`].
    pub(super) bytes: usize,
}

impl AclTable {
    pub(super) fn new() -> Self {
        let open =
            Entry { id: OPEN_UNSAFE_ID, list: Arc::new(open_unsafe()[..].into()), missing: false };
        let mut lists = SharedVec::new(&None);
        lists.push(Some(open));
        AclTable {
            lists: Lists(lists),
            // The open list is never released.
            usage: vec![Usage { nodes: 1, hash: 0 }],
            by_list: HashTable::new(),
            by_id: HashMap::from_iter([(OPEN_UNSAFE_ID, OPEN_UNSAFE_INDEX)]),
            hasher: RandomState::default(),
            free: Vec::new(),
            last_id: 0,
            bytes: 0,
        }
    }

    pub(super) fn lists(&self) -> &Lists {
        &self.lists
    }

    pub(super) fn list(&self, place: u32) -> &Arc<AccessList> {
        self.lists.list(place)
    }

    fn hash(&self, list: &[Acl]) -> u32 {
        #[allow(clippy::cast_possible_truncation)] // 32 bits are enough.
        let hash = self.hasher.hash_one(list) as u32;
        hash
    }

    fn find(&self, hash: u32, list: &[Acl]) -> Option<u32> {
        let has_it = |place: &u32| {
            self.usage[*place as usize].hash == hash && self.list(*place)[..] == *list
        };
        self.by_list.find(spread(hash), has_it).copied()
    }

    /// The stored copy of a list, or a new one that is not stored.
    pub(super) fn shared(&self, list: &[Acl]) -> Arc<AccessList> {
        match self.find(self.hash(list), list) {
            Some(place) => Arc::clone(self.list(place)),
            None => Arc::new(list.into()),
        }
    }

    /// Adds a use of a list and returns its index. A new list gets the next id.
    pub(super) fn intern(&mut self, list: &[Acl]) -> u32 {
        let hash = self.hash(list);
        let place = if let Some(place) = self.find(hash, list) {
            place
        } else {
            self.last_id = self.last_id.wrapping_add(1);
            self.put(self.last_id, list, hash, false)
        };
        self.add_use(place);
        place
    }

    /// Adds a snapshot's list under its id; no node uses it yet.
    pub(super) fn load(&mut self, id: i64, list: &[Acl]) {
        self.last_id = self.last_id.max(id);
        if !self.by_id.contains_key(&id) {
            self.put(id, list, self.hash(list), false);
        }
    }

    /// The list with this id in a snapshot, without a use of it.
    pub(super) fn list_with_id(&self, id: i64) -> Option<&Arc<AccessList>> {
        self.by_id.get(&id).map(|place| self.list(*place))
    }

    /// Adds a use of the list with this id in a snapshot and returns its index.
    /// A snapshot may lack a list that a node names: that node gets a list that allows nobody.
    pub(super) fn use_id(&mut self, id: i64) -> u32 {
        let place = match self.by_id.get(&id) {
            Some(place) => *place,
            None => {
                let nobody = Acl { perms: Perms(0), id: Id::new("", "") };
                self.put(id, &[nobody], 0, true)
            }
        };
        self.add_use(place);
        place
    }

    /// Stores a list that no node uses yet, and returns its index. For `missing`, see
    /// [`Entry::missing`].
    fn put(&mut self, id: i64, list: &[Acl], hash: u32, missing: bool) -> u32 {
        let entry = Entry { id, list: Arc::new(list.into()), missing };
        let usage = Usage { nodes: 0, hash };
        self.bytes += entry.list.memory_bytes();
        let lists = &mut self.lists.0;
        let place = if let Some(place) = self.free.pop() {
            *lists.get_mut(place as usize) = Some(entry);
            self.usage[place as usize] = usage;
            place
        } else {
            self.usage.push(usage);
            u32::try_from(lists.push(Some(entry))).expect("there are fewer lists than nodes")
        };
        if !missing {
            let usage = &self.usage;
            let hash_at = |place: &u32| spread(usage[*place as usize].hash);
            self.by_list.insert_unique(spread(hash), place, hash_at);
        }
        self.by_id.insert(id, place);
        place
    }

    fn add_use(&mut self, place: u32) {
        if place != OPEN_UNSAFE_INDEX {
            self.usage[place as usize].nodes += 1;
        }
    }

    /// Removes a use of a list, and the list after its last use.
    pub(super) fn release(&mut self, place: u32) {
        if place == OPEN_UNSAFE_INDEX {
            return;
        }
        let usage = &mut self.usage[place as usize];
        usage.nodes = usage.nodes.saturating_sub(1);
        if usage.nodes == 0 {
            self.drop_entry(place);
        }
    }

    /// Removes the lists of a snapshot that no node uses. Source: purgeUnused.
    pub(super) fn purge_unused(&mut self) {
        for place in (1_u32..).take(self.usage.len() - 1) {
            if self.usage[place as usize].nodes == 0 {
                self.drop_entry(place);
            }
        }
    }

    fn drop_entry(&mut self, place: u32) {
        if let Some(entry) = self.lists.0.get_mut(place as usize).take() {
            let hash = spread(self.usage[place as usize].hash);
            if let Ok(listed) = self.by_list.find_entry(hash, |other| *other == place) {
                listed.remove();
            }
            self.by_id.remove(&entry.id);
            self.bytes -= entry.list.memory_bytes();
            self.free.push(place);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(name: &str) -> Vec<Acl> {
        vec![Acl { perms: Perms::ALL, id: Id::new("digest", name) }]
    }

    #[test]
    fn ids_are_assigned_in_order_and_never_reused() {
        let mut table = AclTable::new();
        let a = table.intern(&list("a"));
        let b = table.intern(&list("b"));
        assert_eq!((table.lists.id(a), table.lists.id(b)), (1, 2));
        assert_eq!(table.intern(&list("a")), a);
        table.release(a);
        table.release(a);
        let again = table.intern(&list("a"));
        assert_eq!(table.lists.id(again), 3);
        assert_eq!(table.by_list.len(), 2);
    }

    #[test]
    fn a_list_missing_from_a_snapshot_allows_nobody() {
        let mut table = AclTable::new();
        table.load(9, &list("a"));
        let known = table.use_id(9);
        let unknown = table.use_id(4);
        assert_eq!(table.list(known)[..], list("a")[..]);
        assert_eq!(table.list(unknown)[0].perms, Perms(0));
        assert_eq!(table.use_id(OPEN_UNSAFE_ID), OPEN_UNSAFE_INDEX);
        let place = table.intern(&list("c"));
        assert_eq!(table.lists.id(place), 10);
    }
}
