//! Frozen views of a database.

use super::acl_table::Lists;
use super::node::{OwnedList, STAT_BYTES, Slot};
use super::read::{NodeRef, NodeSlot, Nodes};
use super::secret::Secret;
use super::shared::SessionMap;
use super::slab::Slab;
use zk_protocol::client::Id;
use zk_protocol::ids::{SessionId, Zxid};

/// A database as it was at one moment, readable without a lock. Taken in constant time.
///
/// While it exists, the database copies what it changes. So drop it as soon as it has been read.
#[derive(Clone, Debug)]
pub struct FrozenDatabase {
    pub(super) slab: Slab,
    pub(super) lists: Lists,
    pub(super) sessions: SessionMap<i32>,
    pub(super) ephemerals: SessionMap<OwnedList>,
    pub(super) containers: OwnedList,
    pub(super) ttls: OwnedList,
    pub(super) secret: Option<Secret>,
    pub(super) extended_types: bool,
    pub(super) last_processed: Zxid,
    pub(super) digest: i64,
    pub(super) data_size: i64,
}

impl FrozenDatabase {
    pub(super) fn nodes(&self) -> Nodes<'_> {
        Nodes { slab: &self.slab, lists: &self.lists, extended_types: self.extended_types }
    }

    /// The node `/`.
    pub fn root(&self) -> NodeRef<'_> {
        self.nodes().at(Slot::ROOT)
    }

    /// The node at a place that was taken from this view.
    pub fn at(&self, place: NodeSlot) -> NodeRef<'_> {
        self.nodes().at(place.0)
    }

    /// The last transaction in the view.
    #[must_use]
    pub fn last_processed(&self) -> Zxid {
        self.last_processed
    }

    /// The tree's digest at that transaction.
    #[must_use]
    pub fn digest(&self) -> i64 {
        self.digest
    }

    /// The number of nodes.
    #[must_use]
    pub fn node_count(&self) -> usize {
        self.slab.len()
    }

    /// Sessions with their timeouts in milliseconds.
    #[must_use]
    pub fn sessions(&self) -> &SessionMap<i32> {
        &self.sessions
    }

    /// Sessions that have ephemeral nodes.
    pub fn sessions_with_ephemerals(&self) -> impl Iterator<Item = SessionId> + '_ {
        self.ephemerals.keys().copied()
    }

    /// A session's ephemeral nodes, newest first.
    pub fn ephemerals(&self, session: SessionId) -> impl Iterator<Item = NodeRef<'_>> {
        let owned = self.ephemerals.get(&session).copied();
        self.nodes().owned(owned.unwrap_or_default())
    }

    /// Container nodes, which the leader deletes once they are empty.
    pub fn containers(&self) -> impl Iterator<Item = NodeRef<'_>> {
        self.nodes().owned(self.containers)
    }

    /// Nodes with a time to live.
    pub fn ttls(&self) -> impl Iterator<Item = NodeRef<'_>> {
        self.nodes().owned(self.ttls)
    }

    /// The identities in all access lists, with repetitions.
    pub fn acl_identities(&self) -> impl Iterator<Item = &Id> {
        self.lists
            .iter()
            .filter(|entry| !entry.missing)
            .flat_map(|entry| entry.list.iter().map(|acl| &acl.id))
    }

    /// The length of the longest data. Visits every node.
    #[must_use]
    pub fn largest_data_bytes(&self) -> usize {
        self.root().subtree().filter_map(|node| node.data()).map(<[u8]>::len).max().unwrap_or(0)
    }

    /// The estimated size of [`FrozenDatabase::write_snapshot`], without the access lists.
    #[must_use]
    pub fn snapshot_bytes(&self) -> u64 {
        // Two lengths, the access list's id and the stat.
        const NODE_BYTES: u64 = 4 + 4 + 8 + STAT_BYTES as u64;
        const SESSION_BYTES: u64 = 8 + 4;
        let names_and_data = u64::try_from(self.data_size).unwrap_or(0);
        names_and_data
            + self.node_count() as u64 * NODE_BYTES
            + self.sessions.len() as u64 * SESSION_BYTES
    }
}
