//! Copy-on-write collections that are cloned in constant time. The tree and its frozen views share
//! them; a change copies only the part that it touches.

use crate::hash::HashMap;
use crate::sparse_tables::ShrinkIfSparse as _;
use std::array;
use std::fmt;
use triomphe::Arc;
use zk_protocol::ids::SessionId;

/// The number of leaves in a branch. After a clone, the first change in each branch copies this
/// many pointers. The very first change also copies a pointer to each branch (600 for ten million
/// nodes).
const BRANCH: usize = 256;

type Branch<T, const LEAF: usize> = [Arc<[T; LEAF]>; BRANCH];

/// A vector, stored as a root, branches, and leaves of `LEAF` items.
#[derive(Clone)]
pub(super) struct SharedVec<T, const LEAF: usize> {
    root: Arc<Vec<Arc<Branch<T, LEAF>>>>,
    /// The shared leaf of all unused places.
    vacant: Arc<[T; LEAF]>,
    len: usize,
}

impl<T: Clone, const LEAF: usize> SharedVec<T, LEAF> {
    /// `vacant` fills unused places.
    pub(super) fn new(vacant: &T) -> Self {
        SharedVec {
            root: Arc::new(Vec::new()),
            vacant: Arc::new(array::from_fn(|_| vacant.clone())),
            len: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Indexes of branch, leaf and item.
    fn locate(at: usize) -> (usize, usize, usize) {
        let leaf = at / LEAF;
        (leaf / BRANCH, leaf % BRANCH, at % LEAF)
    }

    /// `at` must be below [`SharedVec::len`].
    pub(super) fn get(&self, at: usize) -> &T {
        let (branch, leaf, item) = Self::locate(at);
        &self.root[branch][leaf][item]
    }

    /// As [`SharedVec::get`]; copies the leaf first where it is shared.
    pub(super) fn get_mut(&mut self, at: usize) -> &mut T {
        let (branch, leaf, item) = Self::locate(at);
        let branch = Arc::make_mut(&mut Arc::make_mut(&mut self.root)[branch]);
        &mut Arc::make_mut(&mut branch[leaf])[item]
    }

    /// The reference count of an item's leaf.
    pub(super) fn leaf_owners(&self, at: usize) -> usize {
        let (branch, leaf, _) = Self::locate(at);
        Arc::strong_count(&self.root[branch][leaf])
    }

    /// Returns the item's index.
    pub(super) fn push(&mut self, item: T) -> usize {
        let at = self.len;
        if at == self.root.len() * BRANCH * LEAF {
            let branch = Arc::new(array::from_fn(|_| Arc::clone(&self.vacant)));
            Arc::make_mut(&mut self.root).push(branch);
        }
        self.len += 1;
        *self.get_mut(at) = item;
        at
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &T> {
        let leaves = self.root.iter().flat_map(|branch| branch.iter());
        leaves.flat_map(|leaf| leaf.iter()).take(self.len)
    }

    /// How many of this vector's leaves `other` shares, and how many there are.
    #[cfg(test)]
    pub(super) fn leaves_shared_with(&self, other: &Self) -> (usize, usize) {
        let leaves = |of: &Self| -> Vec<Arc<[T; LEAF]>> {
            let all = of.root.iter().flat_map(|branch| branch.iter().cloned());
            all.take(of.len.div_ceil(LEAF)).collect()
        };
        let (ours, theirs) = (leaves(self), leaves(other));
        let pairs = ours.iter().zip(&theirs);
        let shared = pairs.filter(|(one, other)| Arc::ptr_eq(one, other));
        (shared.count(), ours.len())
    }
}

impl<T, const LEAF: usize> fmt::Debug for SharedVec<T, LEAF> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} items", self.len)
    }
}

/// Tables of a [`SessionMap`]. After a clone, the first change in a table copies it.
const TABLES: usize = 64;

/// A map by session. Session ids are consecutive, so their low bits spread them evenly over the
/// tables.
#[derive(Clone)]
pub struct SessionMap<V> {
    tables: Arc<[Arc<HashMap<SessionId, V>>; TABLES]>,
    len: usize,
}

impl<V: Clone> Default for SessionMap<V> {
    fn default() -> Self {
        let empty = Arc::new(HashMap::default());
        SessionMap { tables: Arc::new(array::from_fn(|_| Arc::clone(&empty))), len: 0 }
    }
}

fn table_of(session: SessionId) -> usize {
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // The low bits alone count.
    let low = session.0 as usize;
    low % TABLES
}

impl<V> SessionMap<V> {
    /// The number of sessions.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether the map is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The session's value.
    #[must_use]
    pub fn get(&self, session: &SessionId) -> Option<&V> {
        self.tables[table_of(*session)].get(session)
    }

    /// Whether the session has a value.
    #[must_use]
    pub fn contains_key(&self, session: &SessionId) -> bool {
        self.get(session).is_some()
    }

    /// All entries, in no order.
    pub fn iter(&self) -> impl Iterator<Item = (&SessionId, &V)> {
        self.tables.iter().flat_map(|table| table.iter())
    }

    /// The sessions, in no order.
    pub fn keys(&self) -> impl Iterator<Item = &SessionId> {
        self.iter().map(|(session, _)| session)
    }
}

impl<V: Clone> SessionMap<V> {
    fn table_mut(&mut self, session: SessionId) -> &mut HashMap<SessionId, V> {
        let tables = Arc::make_mut(&mut self.tables);
        Arc::make_mut(&mut tables[table_of(session)])
    }

    pub(crate) fn insert(&mut self, session: SessionId, value: V) {
        let before = self.table_mut(session).insert(session, value);
        self.len += usize::from(before.is_none());
    }

    pub(crate) fn get_or_default(&mut self, session: SessionId) -> &mut V
    where
        V: Default,
    {
        self.len += usize::from(!self.contains_key(&session));
        self.table_mut(session).entry(session).or_default()
    }

    /// Removes the session, if it is there.
    pub fn remove(&mut self, session: SessionId) {
        if self.contains_key(&session) {
            let table = self.table_mut(session);
            table.remove(&session);
            table.shrink_if_sparse();
            self.len -= 1;
        }
    }
}

impl<V: PartialEq> PartialEq for SessionMap<V> {
    fn eq(&self, other: &Self) -> bool {
        let mut all = self.iter();
        self.len == other.len && all.all(|(session, value)| other.get(session) == Some(value))
    }
}

impl<V: fmt::Debug> fmt::Debug for SessionMap<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Numbers = SharedVec<usize, 4>;

    #[test]
    fn a_copy_keeps_its_items_and_shares_unchanged_leaves() {
        let mut numbers = Numbers::new(&usize::MAX);
        // Several branches.
        let count = 3 * BRANCH * 4 + 2;
        for n in 0..count {
            assert_eq!(numbers.push(n), n);
        }
        let copy = numbers.clone();
        *numbers.get_mut(5) = 0;
        *numbers.get_mut(2 * BRANCH * 4) = 0;
        assert_eq!(numbers.push(count), count);
        assert!(copy.iter().copied().eq(0..count));
        assert_eq!((*copy.get(5), *numbers.get(5), numbers.len()), (5, 0, count + 1));
        let leaves = count.div_ceil(4);
        assert_eq!(numbers.leaves_shared_with(&copy), (leaves - 3, leaves));
    }

    #[test]
    fn a_copy_of_a_session_map_keeps_its_entries() {
        let mut sessions = SessionMap::default();
        for n in 0..1_000 {
            sessions.insert(SessionId(n), n);
        }
        let copy = sessions.clone();
        assert!(copy == sessions);
        sessions.remove(SessionId(7));
        sessions.remove(SessionId(7));
        sessions.insert(SessionId(8), 0);
        *sessions.get_or_default(SessionId(1_000)) += 1;
        assert_eq!((sessions.len(), sessions.iter().count()), (1_000, 1_000));
        assert_eq!((copy.len(), copy.get(&SessionId(7))), (1_000, Some(&7)));
        assert_eq!((copy.get(&SessionId(8)), sessions.get(&SessionId(8))), (Some(&8), Some(&0)));
        assert!(copy != sessions);
    }
}
