//! Creates, changes and deletes nodes. Source: `DataTree.java`.

use super::access_list::AccessList;
use super::acl_table::{AclTable, OPEN_UNSAFE_INDEX, read_unsafe};
use super::digest;
use super::index::Index;
use super::node::{Extra, NAME_BYTES_MAX, Node, OwnedList, Slot, StatPersisted};
use super::quotas::Quotas;
use super::read::{NodeRef, Nodes};
use super::recount::Recounts;
use super::secret::Secret;
use super::shared::SessionMap;
use super::slab::Slab;
use super::tenants::{Tenants, UsageTable, node_usage};
use std::sync::Arc;
use zk_protocol::client::{Acl, ErrorCode, Stat};
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::ids::{SessionId, WallMs, Zxid};
use zk_protocol::paths::{CONFIG_NODE, canonical, java_length, split};
use zk_protocol::quota::{self, StatsTrack};
use zk_protocol::tenant::Usage;

/// The tree of nodes.
#[derive(Debug)]
pub struct Tree {
    pub(super) slab: Slab,
    pub(super) index: Index,
    pub(super) acls: AclTable,
    pub(super) ephemerals: SessionMap<OwnedList>,
    pub(super) ephemerals_count: usize,
    pub(super) containers: OwnedList,
    pub(super) ttls: OwnedList,
    pub(super) quotas: Quotas,
    pub(super) recounts: Recounts,
    pub(super) tenants: Option<Arc<Tenants>>,
    /// Counted also while the ensemble is not shared, so that sharing needs no recount.
    pub(super) usage: UsageTable,
    pub(super) secret: Option<Secret>,
    pub(super) extended_types: bool,
    /// Wrapping sum of the nodes' digests.
    pub(super) digest: i64,
    /// Total length of paths and data. Source: `DataTree.java` nodeDataSize.
    pub(super) data_size: i64,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct NewNode<'a> {
    pub path: &'a str,
    pub data: Option<&'a [u8]>,
    pub acl: &'a [Acl],
    pub owner: SessionId,
    /// -1, in logs from before 3.4, increments the parent's cversion.
    pub parent_cversion: i32,
    pub zxid: Zxid,
    pub time: WallMs,
}

impl Tree {
    /// Creates `/`, `/zookeeper`, `/zookeeper/quota` and `/zookeeper/config`.
    /// Source: `DataTree.java` constructor and addConfigNode.
    pub(super) fn new(extended_types: bool) -> Self {
        let mut tree = Tree::empty(extended_types);
        let stat = StatPersisted::default();
        tree.put_loaded("", Some(b""), &stat, OPEN_UNSAFE_INDEX);
        tree.put_loaded("/zookeeper", Some(b""), &stat, OPEN_UNSAFE_INDEX);
        tree.put_loaded(quota::QUOTA_ROOT, Some(b""), &stat, OPEN_UNSAFE_INDEX);
        tree.add_config_node();
        tree
    }

    /// Without a root, which a snapshot provides.
    pub(super) fn empty(extended_types: bool) -> Self {
        Tree {
            slab: Slab::new(),
            index: Index::default(),
            acls: AclTable::new(),
            ephemerals: SessionMap::default(),
            ephemerals_count: 0,
            containers: OwnedList::default(),
            ttls: OwnedList::default(),
            quotas: Quotas::default(),
            recounts: Recounts::default(),
            tenants: None,
            usage: UsageTable::default(),
            secret: None,
            extended_types,
            digest: 0,
            data_size: 0,
        }
    }

    /// Readable by everyone, writable by nobody (ZOOKEEPER-2014).
    pub(super) fn add_config_node(&mut self) {
        let acl = self.acls.intern(&read_unsafe());
        let stat = StatPersisted { aversion: -1, ..StatPersisted::default() };
        self.put_loaded(CONFIG_NODE, Some(b""), &stat, acl);
    }

    pub(super) fn slot(&self, path: &str) -> Option<Slot> {
        match canonical(path) {
            "" => (self.slab.len() > 0).then_some(Slot::ROOT),
            path => self.index.find(&self.slab, path),
        }
    }

    pub(super) fn nodes(&self) -> Nodes<'_> {
        Nodes { slab: &self.slab, lists: self.acls.lists(), extended_types: self.extended_types }
    }

    pub(super) fn at(&self, slot: Slot) -> NodeRef<'_> {
        self.nodes().at(slot)
    }

    /// The node at a path; "" is the root too, as in Java.
    #[must_use]
    pub fn get(&self, path: &str) -> Option<NodeRef<'_>> {
        self.slot(path).map(|slot| self.at(slot))
    }

    /// Adds a node from a snapshot. False where its parent is missing or the node exists.
    pub(super) fn put_loaded(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        stat: &StatPersisted,
        acl: u32,
    ) -> bool {
        let (parent, name) = match split(path) {
            None if path.is_empty() && self.slab.len() == 0 => (None, ""),
            None => return false,
            Some((parent, name)) => match self.slot(parent) {
                Some(slot) => (Some(slot), name),
                None => return false,
            },
        };
        if parent.is_some() && self.slot(path).is_some() {
            return false;
        }
        self.attach(path, parent, name, data, stat, acl).is_some()
    }

    /// Adds a node to the tree, its index, its digest and its counts. Only the root has no
    /// `parent`. Returns the node's slot, or `None` if the tree is full or the name too long.
    fn attach(
        &mut self,
        path: &str,
        parent: Option<Slot>,
        name: &str,
        data: Option<&[u8]>,
        stat: &StatPersisted,
        acl: u32,
    ) -> Option<Slot> {
        if self.slab.is_full() || name.len() > NAME_BYTES_MAX {
            return None;
        }
        let outside = digest::is_outside_digest(path);
        let mut node = Node::new(name, data, stat, acl, outside);
        node.digest = digest::node_digest(path, data, stat);
        node.path_hash = self.index.hash(path.as_bytes());
        node.parent = parent.unwrap_or(Slot::NONE);
        self.digest = self.digest.wrapping_add(node.digest.into());
        self.data_size += node_size(path, data);
        let slot = self.slab.insert(node);
        if let Some(parent) = parent {
            self.index.insert(&self.slab, slot);
            self.link(parent, slot);
        } else {
            // Java's table has the root twice, as "" and "/".
            self.data_size += node_size("/", data);
        }
        self.link_owned(slot, stat.ephemeral_owner);
        self.count_usage(path, slot, |usage| usage);
        self.update_tenants(path);
        Some(slot)
    }

    /// Adds a node to its tenant's usage, or subtracts it, as `sign` says.
    #[inline]
    fn count_usage(&mut self, path: &str, slot: Slot, sign: fn(Usage) -> Usage) {
        self.usage.add(path, || {
            let node = self.slab.get(slot);
            sign(node_usage(path, node.data_length(), Some(self.acls.list(node.acl))))
        });
    }

    /// The list of nodes with this owner, created for a session's first node. `None` for persistent
    /// nodes.
    fn owned_mut(&mut self, owner: SessionId) -> Option<&mut OwnedList> {
        match EphemeralKind::of(owner, self.extended_types) {
            EphemeralKind::Persistent => None,
            EphemeralKind::Session(session) => Some(self.ephemerals.get_or_default(session)),
            EphemeralKind::Container => Some(&mut self.containers),
            EphemeralKind::Ttl(_) => Some(&mut self.ttls),
        }
    }

    /// Adds a node to its owner's list, unless the node is persistent.
    fn link_owned(&mut self, slot: Slot, owner: SessionId) {
        let Some(owned) = self.owned_mut(owner) else {
            return;
        };
        let next = std::mem::replace(&mut owned.first, slot);
        owned.count += 1;
        self.slab.get_mut(slot).extra_mut().next_owned = next;
        if let Some(next) = next.to_option() {
            self.slab.get_mut(next).extra_mut().previous_owned = slot;
        }
        let kind = EphemeralKind::of(owner, self.extended_types);
        self.ephemerals_count += usize::from(kind.is_session());
    }

    /// Removes a node from its owner's list. `extra` is that of the node, which has already left
    /// the slab.
    fn unlink_owned(&mut self, extra: &Extra) {
        let Some(owned) = self.owned_mut(extra.ephemeral_owner) else {
            return;
        };
        owned.count -= 1;
        let is_last = owned.count == 0;
        let (previous, next) = (extra.previous_owned, extra.next_owned);
        if previous == Slot::NONE {
            owned.first = next;
        }
        if let Some(next) = next.to_option() {
            self.slab.get_mut(next).extra_mut().previous_owned = previous;
        }
        if let Some(previous) = previous.to_option() {
            self.slab.get_mut(previous).extra_mut().next_owned = next;
        }
        let kind = EphemeralKind::of(extra.ephemeral_owner, self.extended_types);
        if let EphemeralKind::Session(session) = kind {
            self.ephemerals_count -= 1;
            if is_last {
                self.ephemerals.remove(session);
            }
        }
    }

    fn link(&mut self, parent: Slot, child: Slot) {
        let extra = self.slab.get_mut(parent).extra_mut();
        let first = extra.first_child;
        extra.first_child = child;
        extra.num_children += 1;
        self.slab.get_mut(child).next = first;
        if let Some(first) = first.to_option() {
            self.slab.get_mut(first).previous = child;
        }
    }

    fn unlink(&mut self, parent: Slot, child: Slot) {
        let (previous, next) = {
            let node = self.slab.get(child);
            (node.previous, node.next)
        };
        if let Some(next) = next.to_option() {
            self.slab.get_mut(next).previous = previous;
        }
        if let Some(previous) = previous.to_option() {
            self.slab.get_mut(previous).next = next;
        }
        let extra = self.slab.get_mut(parent).extra_mut();
        if extra.first_child == child {
            extra.first_child = next;
        }
        extra.num_children -= 1;
    }

    /// Changes a node's stat, and the digests with it.
    pub(super) fn update_stat(&mut self, slot: Slot, change: impl FnOnce(&mut Node)) {
        let node = self.slab.get_mut(slot);
        let before = node.stat();
        change(node);
        if !node.outside_digest() {
            let new = digest::digest_with_stat(node.digest, &before, &node.stat());
            self.digest = digest::replace_in_sum(self.digest, node.digest, new);
            node.digest = new;
        }
    }

    /// Creates a node, and updates its parent and its quota.
    /// Source: `DataTree.java` createNode.
    ///
    /// # Errors
    /// `NO_NODE` without a parent. `NODE_EXISTS` in a replay; the existing node still gets the
    /// access list, as in Java.
    pub(super) fn create(&mut self, new: NewNode<'_>) -> Result<(Slot, Stat), ErrorCode> {
        let (parent_path, name) = split(new.path).ok_or(ErrorCode::NO_NODE)?;
        let parent = self.slot(parent_path).ok_or(ErrorCode::NO_NODE)?;
        let acl = self.acls.intern(new.acl);
        if let Some(existing) = self.slot(new.path) {
            self.count_usage(new.path, existing, |usage| -usage);
            let node = self.slab.get_mut(existing);
            let old = std::mem::replace(&mut node.acl, acl);
            self.acls.release(old);
            self.count_usage(new.path, existing, |usage| usage);
            return Err(ErrorCode::NODE_EXISTS);
        }
        let stat = StatPersisted::created(new.zxid, new.time, new.owner);
        let slot = self
            .attach(new.path, Some(parent), name, new.data, &stat, acl)
            .ok_or(ErrorCode::SYSTEM_ERROR)?;
        self.raise_cversion(parent, new.parent_cversion, new.zxid);
        // Before the quota update, which may change this node's data.
        let stat = self.at(slot).stat();
        self.update_quotas_after_create(new.path, parent_path, name, new.data);
        Ok((slot, stat))
    }

    /// Updates the parent of a new child. Never lowers cversion or pzxid: a replayed create may be
    /// older than the snapshot.
    fn raise_cversion(&mut self, parent: Slot, cversion: i32, zxid: Zxid) {
        self.update_stat(parent, |node| {
            let extra = node.extra_mut();
            let cversion = match cversion {
                -1 => extra.cversion.wrapping_add(1),
                cversion => cversion,
            };
            if cversion > extra.cversion {
                extra.cversion = cversion;
                extra.pzxid = zxid;
            }
        });
    }

    /// Updates the parent where a replayed create finds the node. Source: `DataTree.java`
    /// setCversionPzxid.
    pub(super) fn set_cversion_pzxid(
        &mut self,
        path: &str,
        cversion: i32,
        zxid: Zxid,
    ) -> Result<(), ErrorCode> {
        let slot = self.slot(path).ok_or(ErrorCode::NO_NODE)?;
        self.raise_cversion(slot, cversion, zxid);
        Ok(())
    }

    /// Deletes a node and all nodes below it. Leaders delete only nodes without children, but a log
    /// that says otherwise must not leave orphans. Source: `DataTree.java` deleteNode.
    ///
    /// # Errors
    /// `NO_NODE` if the parent or the node is missing. If only the node is missing, the parent's
    /// pzxid is still raised.
    pub(super) fn delete(&mut self, path: &str, zxid: Zxid) -> Result<DeletedAcls, ErrorCode> {
        let (parent_path, name) = split(path).ok_or(ErrorCode::NO_NODE)?;
        let parent = self.slot(parent_path).ok_or(ErrorCode::NO_NODE)?;
        self.update_stat(parent, |node| {
            if zxid > node.extra().pzxid {
                node.extra_mut().pzxid = zxid;
            }
        });
        let slot = self.slot(path).ok_or(ErrorCode::NO_NODE)?;
        if slot == Slot::ROOT {
            return Err(ErrorCode::NO_NODE);
        }
        while let Some(leaf) = self.find_leaf_below(slot) {
            let leaf_path = self.at(leaf).path();
            self.detach(leaf, &leaf_path);
        }
        let acls = DeletedAcls {
            node: Arc::clone(self.acls.list(self.slab.get(slot).acl)),
            parent: Arc::clone(self.acls.list(self.slab.get(parent).acl)),
        };
        let bytes = self.detach(slot, path);
        if let Some(subject) = quota::subject(parent_path) {
            match name {
                quota::LIMIT_NODE => self.quotas.remove(subject),
                quota::STAT_NODE => self.recounts.remove(subject),
                _ => {}
            }
        }
        self.add_to_quota_counts(path, -1, -bytes);
        Ok(acls)
    }

    /// A descendant of `slot` without children. `None` if `slot` itself has no children.
    fn find_leaf_below(&self, slot: Slot) -> Option<Slot> {
        let mut at = self.slab.get(slot).first_child().to_option()?;
        while let Some(child) = self.slab.get(at).first_child().to_option() {
            at = child;
        }
        Some(at)
    }

    /// Removes a leaf; returns the length of its data.
    fn detach(&mut self, slot: Slot, path: &str) -> i64 {
        let parent = self.slab.get(slot).parent;
        self.count_usage(path, slot, |usage| -usage);
        self.unlink(parent, slot);
        self.index.remove(&self.slab, slot);
        let node = self.slab.remove(slot);
        self.digest = self.digest.wrapping_sub(node.digest.into());
        self.data_size -= node_size(path, node.data());
        self.acls.release(node.acl);
        self.unlink_owned(&node.extra());
        self.update_tenants(path);
        bytes_of(node.data())
    }

    /// Source: `DataTree.java` setData.
    // Inlined, because copying a stat that was just written field by field stalls the CPU.
    /// Replaces a node's data, and updates the digest and all counts. Source: `DataTree.java`
    /// setData.
    #[inline(always)]
    pub(super) fn set_data(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        version: i32,
        zxid: Zxid,
        time: WallMs,
    ) -> Result<(Slot, Stat), ErrorCode> {
        let slot = self.slot(path).ok_or(ErrorCode::NO_NODE)?;
        let node = self.slab.get_mut(slot);
        let before = bytes_of(node.data());
        node.set_data(data);
        node.mtime = time;
        node.mzxid = zxid;
        node.version = version;
        let stored = node.stat();
        let new = digest::node_digest(canonical(path), data, &stored);
        self.digest = digest::replace_in_sum(self.digest, node.digest, new);
        node.digest = new;
        let more = bytes_of(data) - before;
        self.data_size += more;
        let is_owned = EphemeralKind::of(stored.ephemeral_owner, self.extended_types).is_session();
        let stat = stored.to_client(is_owned, node.data_length(), node.num_children());
        self.add_to_quota_counts(path, 0, more);
        self.usage.add(path, || Usage { nodes: 0, bytes: more });
        self.update_tenants(path);
        Ok((slot, stat))
    }

    /// Source: `DataTree.java` setACL.
    pub(super) fn set_acl(
        &mut self,
        path: &str,
        acl: &[Acl],
        version: i32,
    ) -> Result<Slot, ErrorCode> {
        let slot = self.slot(path).ok_or(ErrorCode::NO_NODE)?;
        self.count_usage(path, slot, |usage| -usage);
        // Released first, as in Java: a list that only this node has gets a new id even if it is
        // set again.
        self.acls.release(self.slab.get(slot).acl);
        let acl = self.acls.intern(acl);
        self.update_stat(slot, |node| {
            node.acl = acl;
            node.extra_mut().aversion = version;
        });
        self.count_usage(path, slot, |usage| usage);
        Ok(slot)
    }

    /// Counts a new node for its quota. A limit node starts a quota, and a stat node has its
    /// subtree counted.
    fn update_quotas_after_create(
        &mut self,
        path: &str,
        parent: &str,
        name: &str,
        data: Option<&[u8]>,
    ) {
        if let Some(subject) = quota::subject(parent) {
            if name == quota::LIMIT_NODE {
                self.quotas.add(subject);
            }
            if name == quota::STAT_NODE {
                self.recount(subject);
            }
        }
        self.add_to_quota_counts(path, 1, bytes_of(data));
    }

    /// Adds to the counts of the deepest quota that contains `path`, if there is one.
    /// Source: `DataTree.java` updateQuotaStat.
    fn add_to_quota_counts(&mut self, path: &str, nodes: i64, bytes: i64) {
        let Some(subject) = self.quotas.deepest(path) else {
            return;
        };
        let Some(slot) = self.slot(&quota::stat_path(subject)) else {
            return;
        };
        let data = self.slab.get(slot).data().unwrap_or_default();
        let Some(mut stats) = StatsTrack::parse(data) else {
            return;
        };
        stats.add(nodes, bytes);
        self.slab.get_mut(slot).set_data(Some(stats.to_data().as_bytes()));
    }

    /// The slots of a node and all below it, parents first.
    pub(super) fn subtree(&self, top: Slot) -> impl Iterator<Item = Slot> + '_ {
        self.nodes().walk(top).map(|(slot, _)| slot)
    }
}

/// The access lists that filter a deletion's events.
#[derive(Debug)]
pub(super) struct DeletedAcls {
    pub node: Arc<AccessList>,
    pub parent: Arc<AccessList>,
}

pub(super) fn bytes_of(data: Option<&[u8]>) -> i64 {
    // A slice never has more than isize::MAX bytes.
    i64::try_from(data.map_or(0, <[u8]>::len)).unwrap_or(i64::MAX)
}

fn node_size(path: &str, data: Option<&[u8]>) -> i64 {
    i64::try_from(java_length(path)).unwrap_or(i64::MAX) + bytes_of(data)
}
