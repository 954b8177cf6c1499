//! Nodes as they will be once all proposals are applied. Source: `ZooKeeperServer.java`
//! outstandingChanges, ChangeRecord.

use crate::database::{
    AccessList, StatPersisted, Tree, UsageTable, digest_with_stat, is_outside_digest, node_digest,
    node_usage, replace_in_sum,
};
use crate::hash::{HashMap, RandomState};
use crate::sparse_tables::ShrinkIfSparse as _;
use hashbrown::HashTable;
use std::collections::VecDeque;
use std::hash::BuildHasher as _;
use std::mem;
use std::ops::Range;
use std::sync::Arc;
use zk_protocol::ids::{SessionId, WallMs, Zxid};
use zk_protocol::tenant::Usage;

/// The part of a node that preparing needs.
#[derive(Clone, Debug)]
pub(super) struct NodeState {
    /// Private, because `digest` depends on it.
    stat: StatPersisted,
    pub(crate) num_children: u32,
    /// `None` is the open list. Most nodes have it, and then need no reference count.
    pub(crate) acl: Option<Arc<AccessList>>,
    /// For quotas.
    pub(crate) data_length: usize,
    digest: u32,
    /// What the tree's digest includes for this node, until [`Changes::push`] replaces it.
    counted_digest: u32,
    outside_digest: bool,
}

impl NodeState {
    pub(super) fn created(
        path: &str,
        data: Option<&[u8]>,
        stat: StatPersisted,
        acl: Arc<AccessList>,
    ) -> Self {
        NodeState {
            stat,
            num_children: 0,
            acl: Some(acl),
            data_length: data.map_or(0, <[u8]>::len),
            digest: node_digest(key(path), data, &stat),
            counted_digest: 0,
            outside_digest: is_outside_digest(path),
        }
    }

    pub(super) fn stat(&self) -> &StatPersisted {
        &self.stat
    }

    pub(super) fn usage(&self, path: &str) -> Usage {
        node_usage(path, self.data_length, self.acl.as_deref())
    }

    pub(super) fn set_data(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        version: i32,
        mzxid: Zxid,
        mtime: WallMs,
    ) {
        (self.stat.version, self.stat.mzxid, self.stat.mtime) = (version, mzxid, mtime);
        self.data_length = data.map_or(0, <[u8]>::len);
        self.digest = node_digest(key(path), data, &self.stat);
    }

    pub(super) fn change_stat(&mut self, change: impl FnOnce(&mut StatPersisted)) {
        let before = self.stat;
        change(&mut self.stat);
        if !self.outside_digest {
            self.digest = digest_with_stat(self.digest, &before, &self.stat);
        }
    }
}

/// One node's change by one transaction.
#[derive(Debug)]
struct Change {
    zxid: Zxid,
    /// Its range in [`Paths`].
    path: Range<usize>,
    path_hash: u64,
    /// `None` for a deleted node.
    state: Option<NodeState>,
    /// The tree's digest after this change and all before it.
    tree_digest: i64,
    /// The number of the node's previous change, for a rollback.
    previous: Option<u64>,
}

/// What one change adds to a tenant's subtree.
#[derive(Debug)]
struct UsageChange {
    zxid: Zxid,
    /// The root of the subtree.
    root: Box<str>,
    added: Usage,
}

/// All changes that are proposed but not applied, oldest first.
#[derive(Debug, Default)]
pub(super) struct Changes {
    queue: VecDeque<Change>,
    /// The number of the queue's first change; never decreases.
    first: u64,
    paths: Paths,
    /// The number of each node's last change, by the hash of its path.
    latest: HashTable<u64>,
    hasher: RandomState,
    /// By owner, the changes after which a node has that owner, oldest first. The end of a session
    /// must not search all changes.
    owned: HashMap<SessionId, VecDeque<u64>>,
    /// What the changes add to tenants' subtrees, oldest first.
    usage_changes: VecDeque<UsageChange>,
    /// Their sums.
    usage: UsageTable,
}

/// The paths of all changes in their order, in one allocation.
#[derive(Debug, Default)]
struct Paths {
    text: String,
    /// Bytes that were removed before `text`. Offsets count from the first path ever added.
    removed_bytes: usize,
}

impl Paths {
    fn end(&self) -> usize {
        self.removed_bytes + self.text.len()
    }

    fn push(&mut self, path: &str) -> Range<usize> {
        let start = self.end();
        self.text.push_str(path);
        start..self.end()
    }

    fn get(&self, range: &Range<usize>) -> &str {
        &self.text[range.start - self.removed_bytes..range.end - self.removed_bytes]
    }

    fn truncate(&mut self, end: usize) {
        self.text.truncate(end - self.removed_bytes);
    }

    /// Frees the paths before `start` once they are the larger part, so that few bytes are moved.
    fn release_before(&mut self, start: usize) {
        const KEPT_BYTES: usize = 64 << 10;
        let unused = start - self.removed_bytes;
        if unused > self.text.len() / 2 {
            self.text.drain(..unused);
            self.text.shrink_to(KEPT_BYTES.max(4 * self.text.len()));
            self.removed_bytes = start;
        }
    }
}

/// The path under which a node's changes are stored: "" for the root, which "/" names too. Java
/// keeps the two apart, so that there a setData on the root and a create below it, prepared
/// together, give a wrong digest.
fn key(path: &str) -> &str {
    if path == "/" { "" } else { path }
}

/// The node's `ephemeralOwner`. `None` if that is 0, or if the node is deleted.
fn owner(state: Option<&NodeState>) -> Option<SessionId> {
    state.map(|state| state.stat.ephemeral_owner).filter(|owner| owner.0 != 0)
}

// Some functions are inlined, because copying a state that was just written stalls the CPU.
impl Changes {
    /// The node as it will be after all changes. `None` if it will not exist.
    #[inline(always)]
    pub(super) fn state(&self, tree: &Tree, path: &str) -> Option<NodeState> {
        if let Some(change) = self.last_change(path) {
            return change.state.clone();
        }
        let node = tree.get(path)?;
        Some(NodeState {
            stat: node.stat_persisted(),
            // A tree has fewer than 2^32 nodes.
            num_children: u32::try_from(node.num_children()).unwrap_or(u32::MAX),
            acl: Some(node.access_list()).filter(|acl| !acl.is_open()).cloned(),
            data_length: node.data().map_or(0, <[u8]>::len),
            digest: node.digest(),
            counted_digest: node.digest(),
            outside_digest: is_outside_digest(path),
        })
    }

    pub(super) fn exists(&self, tree: &Tree, path: &str) -> bool {
        match self.last_change(path) {
            Some(change) => change.state.is_some(),
            None => tree.get(path).is_some(),
        }
    }

    /// Whether a change of this node is proposed but not applied.
    pub(super) fn contains(&self, path: &str) -> bool {
        self.last_change(path).is_some()
    }

    fn last_change(&self, path: &str) -> Option<&Change> {
        let path = key(path);
        let is_at_path = |number: &u64| self.paths.get(&self.change(*number).path) == path;
        let number = self.latest.find(self.hasher.hash_one(path), is_at_path)?;
        Some(self.change(*number))
    }

    /// The change with this number, which must be in the queue. `latest` and `owned` have only such
    /// numbers.
    fn change(&self, number: u64) -> &Change {
        &self.queue[(number - self.first) as usize]
    }

    /// The tree's digest after all changes.
    pub(super) fn digest(&self, tree: &Tree) -> i64 {
        match self.queue.back() {
            Some(change) => change.tree_digest,
            None => tree.digest(),
        }
    }

    /// Adds a node that `zxid` creates or changes. A changed one must be the last result of
    /// [`Changes::state`] for its path.
    #[inline(always)]
    pub(super) fn push(&mut self, tree: &Tree, zxid: Zxid, path: &str, mut node: NodeState) {
        let before = mem::replace(&mut node.counted_digest, node.digest);
        let tree_digest = replace_in_sum(self.digest(tree), before, node.digest);
        self.push_change(zxid, path, Some(node), tree_digest);
    }

    /// Adds the deletion of a node by `zxid`.
    pub(super) fn push_deletion(&mut self, tree: &Tree, zxid: Zxid, path: &str, node: &NodeState) {
        let tree_digest = replace_in_sum(self.digest(tree), node.counted_digest, 0);
        self.push_change(zxid, path, None, tree_digest);
    }

    /// Appends a change to the queue, and indexes it by path and owner. `after` is `None` for a
    /// deletion.
    #[inline(always)]
    fn push_change(&mut self, zxid: Zxid, path: &str, after: Option<NodeState>, tree_digest: i64) {
        let path = key(path);
        let path_hash = self.hasher.hash_one(path);
        let number = self.first + self.queue.len() as u64;
        if let Some(owner) = owner(after.as_ref()) {
            self.owned.entry(owner).or_default().push_back(number);
        }
        let change = |number: &u64| &self.queue[(number - self.first) as usize];
        let is_at_path = |number: &u64| self.paths.get(&change(number).path) == path;
        let entry = self.latest.entry(path_hash, is_at_path, |number| change(number).path_hash);
        let previous = mem::replace(entry.or_insert(number).get_mut(), number);
        self.queue.push_back(Change {
            zxid,
            path: self.paths.push(path),
            path_hash,
            state: after,
            tree_digest,
            previous: (previous != number).then_some(previous),
        });
    }

    /// [`Tree::usage`] after all changes.
    pub(super) fn usage(&self, tree: &Tree, root: &str) -> Usage {
        tree.usage(root) + self.usage.get(root)
    }

    /// Adds to the usage of the tenant with this root. A change of a node by `zxid` must follow.
    pub(super) fn push_usage(&mut self, zxid: Zxid, root: &str, change: Usage) {
        self.usage.add(root, || change);
        self.usage_changes.push_back(UsageChange { zxid, root: root.into(), added: change });
    }

    /// Removes all changes of a refused request.
    pub(super) fn roll_back(&mut self, zxid: Zxid) {
        while let Some(change) = self.usage_changes.pop_back_if(|change| change.zxid == zxid) {
            self.usage.add(&change.root, || -change.added);
        }
        while let Some(change) = self.queue.pop_back_if(|change| change.zxid == zxid) {
            self.remove_from_owner(owner(change.state.as_ref()), VecDeque::pop_back);
            self.paths.truncate(change.path.start);
            let number = self.first + self.queue.len() as u64;
            if let Ok(mut entry) =
                self.latest.find_entry(change.path_hash, |latest| *latest == number)
            {
                match change.previous.filter(|previous| *previous >= self.first) {
                    Some(previous) => *entry.get_mut() = previous,
                    None => drop(entry.remove()),
                }
            }
        }
    }

    /// Removes the changes up to `zxid`, which the tree has by now.
    pub(super) fn remove_applied(&mut self, zxid: Zxid) {
        let mut count = 0;
        while let Some(change) = self.queue.get(count).filter(|change| change.zxid <= zxid) {
            let number = self.first + count as u64;
            if let Ok(entry) = self.latest.find_entry(change.path_hash, |latest| *latest == number)
            {
                entry.remove();
            }
            self.remove_from_owner(owner(change.state.as_ref()), VecDeque::pop_front);
            count += 1;
        }
        if count > 0 {
            self.paths.release_before(self.queue[count - 1].path.end);
            self.queue.drain(..count);
            self.first += count as u64;
            while let Some(change) = self.usage_changes.pop_front_if(|change| change.zxid <= zxid) {
                self.usage.add(&change.root, || -change.added);
            }
        }
    }

    /// Removes a change that has left the queue from its owner's list. `pop` must take it from the
    /// same end as in the queue.
    fn remove_from_owner(
        &mut self,
        owner: Option<SessionId>,
        pop: fn(&mut VecDeque<u64>) -> Option<u64>,
    ) {
        if let Some(owner) = owner
            && let Some(numbers) = self.owned.get_mut(&owner)
        {
            pop(numbers);
            if numbers.is_empty() {
                self.owned.remove(&owner);
                self.owned.shrink_if_sparse();
            }
        }
    }

    pub(super) fn clear(&mut self) {
        self.first += self.queue.len() as u64;
        self.queue.clear();
        self.paths = Paths::default();
        self.latest.clear();
        self.owned.clear();
        self.usage_changes.clear();
        self.usage = UsageTable::default();
    }

    /// Paths where a change has left a node of the session. Later changes may have deleted it.
    pub(super) fn owned_by(&self, session: SessionId) -> impl Iterator<Item = &str> {
        let numbers = self.owned.get(&session).into_iter().flatten();
        numbers.map(|number| self.paths.get(&self.change(*number).path))
    }

    /// The number of changes that have left the front of the queue so far.
    pub(super) fn removed(&self) -> u64 {
        self.first
    }

    pub(super) fn len(&self) -> usize {
        self.queue.len()
    }
}
