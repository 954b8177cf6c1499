//! The replicated state: nodes and sessions. [`Database::apply`] turns a transaction into a
//! reply, watch events and a digest. Recovery, replication and tests all use it; reads use
//! [`Tree::get`].
//!
//! Nodes live in a slab; an index finds them by the hash of their full path. [`Database::freeze`]
//! shares the slab copy-on-write. So snapshots are exact, where Java's are fuzzy, and neither
//! snapshots nor long reads block writes.

mod access_list;
pub mod acl;
mod acl_table;
mod apply;
mod child_lists;
mod digest;
mod frozen;
mod index;
mod joined;
mod limit;
mod node;
mod path_set;
mod prefetch;
mod quotas;
mod read;
mod recount;
mod reply;
mod secret;
mod sharded;
mod shared;
mod slab;
mod snapshot;
mod store;
mod tenants;
#[cfg(test)]
mod tests;
mod watch_memory;
mod watchers;
mod watches;

pub use access_list::AccessList;
pub use acl_table::OPEN_UNSAFE_ID;
pub use acl_table::{open_unsafe, read_unsafe};
pub use apply::{Applied, DigestCheck, DigestChecks, OpResult, Outcome};
pub use child_lists::ChildLists;
pub use digest::DIGEST_VERSION;
pub(crate) use digest::{digest_with_stat, is_outside_digest, node_digest, replace_in_sum};
pub use frozen::FrozenDatabase;
pub use limit::Limit;
pub use node::StatPersisted;
pub use read::{NodeRef, PathPrefix};
pub use reply::write_reply;
pub use secret::SECRET_NODE;
pub(crate) use secret::access_list as secret_access_list;
pub(crate) use secret::is_reserved;
pub use shared::SessionMap;
pub use snapshot::{SnapshotCounts, SnapshotError, read_snapshot, read_snapshot_with};
pub use snapshot::{SnapshotPart, read_leader_snapshot, scan_snapshot};
pub use store::Tree;
pub use tenants::Tenants;
pub(crate) use tenants::{UsageTable, node_usage, usage_roots};
pub use watch_memory::{WatchAccount, WatchLimits, session_cost};
pub use watches::{
    EventKind, EventSink, FiredEvent, PreviousWatches, Recipient, WatchEvent, WatchMode,
    WatcherType, Watches,
};

use std::collections::VecDeque;
use std::sync::Arc;
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::ids::{SessionId, WallMs, Zxid};
use zk_protocol::paths::CONFIG_NODE;

/// The tree and the sessions after the transaction [`Database::last_processed`].
#[derive(Debug)]
pub struct Database {
    /// The nodes.
    pub tree: Tree,
    /// Encoded lists of the children of `tree`'s nodes.
    pub child_lists: Arc<ChildLists>,
    /// Timeouts in milliseconds.
    sessions: SessionMap<i32>,
    last_processed: Zxid,
    /// Set for a tree from a fuzzy snapshot: digests are not compared before this zxid. At this
    /// zxid, the tree must have this digest, if the snapshot has one.
    fuzzy_until: Option<(Zxid, Option<i64>)>,
    digest_checks: DigestChecks,
    matches_last_digest: bool,
    digest_log: VecDeque<(Zxid, i64)>,
}

impl Default for Database {
    fn default() -> Self {
        Self::new()
    }
}

impl Database {
    /// The state of a new ensemble, without extended types.
    #[must_use]
    pub fn new() -> Self {
        Self::with_extended_types(false)
    }

    /// As [`Database::new`], with `zookeeper.extendedTypesEnabled`: whether TTL nodes are
    /// distinguished from ephemeral ones.
    #[must_use]
    pub fn with_extended_types(extended_types: bool) -> Self {
        Self::with_tree(Tree::new(extended_types))
    }

    fn with_tree(tree: Tree) -> Self {
        Database {
            tree,
            child_lists: Arc::default(),
            sessions: SessionMap::default(),
            last_processed: Zxid::ZERO,
            fuzzy_until: None,
            digest_checks: DigestChecks::default(),
            matches_last_digest: false,
            digest_log: VecDeque::new(),
        }
    }

    /// The ensemble's sessions, without local ones, and their timeouts in milliseconds.
    #[must_use]
    pub fn sessions(&self) -> &SessionMap<i32> {
        &self.sessions
    }

    /// The last transaction that was applied.
    #[must_use]
    pub fn last_processed(&self) -> Zxid {
        self.last_processed
    }

    /// Sets the zxid of a tree that does not come from transactions, such as a snapshot's.
    pub fn set_last_processed(&mut self, zxid: Zxid) {
        self.last_processed = zxid;
    }

    /// Marks the tree as read from a fuzzy snapshot: Java writes one while it applies transactions
    /// up to `zxid`. `digest` is the tree's at `zxid` (`DataTree.java` digestFromLoadedSnapshot).
    /// Digests are not compared before `zxid`.
    pub fn set_fuzzy_until(&mut self, zxid: Zxid, digest: Option<i64>) {
        self.fuzzy_until = (zxid > self.last_processed).then_some((zxid, digest));
    }

    /// The zxid at which a tree from a fuzzy snapshot becomes consistent. None if it is consistent.
    pub fn fuzzy_until(&self) -> Option<Zxid> {
        self.fuzzy_until.map(|(zxid, _)| zxid)
    }

    /// The tree's digest.
    #[must_use]
    pub fn digest(&self) -> i64 {
        self.tree.digest()
    }

    /// Recent digests, oldest first. All members record them at the same transactions.
    pub fn digest_log(&self) -> impl Iterator<Item = (Zxid, i64)> {
        self.digest_log.iter().copied()
    }

    /// Records the tree's digest at every 128th zxid, so that members can be compared.
    /// Source: `DataTree.java` logZxidDigest.
    fn log_digest(&mut self, zxid: Zxid) {
        const INTERVAL: i64 = 128;
        const ENTRIES_MAX: usize = 1024;
        if zxid.0 % INTERVAL == 0 && self.fuzzy_until.is_none() {
            if self.digest_log.len() == ENTRIES_MAX {
                self.digest_log.pop_front();
            }
            self.digest_log.push_back((zxid, self.digest()));
        }
    }

    /// Whether the last applied transaction had a digest, and the tree had the same.
    #[must_use]
    pub fn matches_last_digest(&self) -> bool {
        self.matches_last_digest
    }

    /// Applied transactions whose digest differed from the tree's.
    #[must_use]
    pub fn digest_mismatches(&self) -> u64 {
        self.digest_checks.mismatches
    }

    /// The results for all transactions that were applied to this tree.
    #[must_use]
    pub fn digest_checks(&self) -> DigestChecks {
        self.digest_checks
    }

    /// Sets the configuration node when a member starts serving, and creates it where an old
    /// snapshot lacks it. `version` is the configuration's, a zxid. Source: `ZKDatabase.java`
    /// initConfigInZKDatabase.
    pub fn set_config(&mut self, config: &[u8], version: Zxid, now: WallMs) {
        if self.tree.get(CONFIG_NODE).is_none() {
            self.tree.add_config_node();
        }
        // Fails only in a tree without /zookeeper, which no server has ever written.
        let _ = self.tree.set_data(CONFIG_NODE, Some(config), -1, version, now);
    }

    /// Makes `counter` the lowest number of the node's next sequential child, if the node exists.
    pub fn raise_sequence_counter(&mut self, path: &str, counter: i32) {
        if let Some(pzxid) = self.tree.get(path).map(|node| node.stat_persisted().pzxid) {
            let _ = self.tree.set_cversion_pzxid(path, counter, pzxid);
        }
    }

    /// Sets the versions of a node's data and access list, if the node exists.
    pub fn set_versions(&mut self, path: &str, version: i32, aversion: i32) {
        let Some(slot) = self.tree.slot(path) else {
            return;
        };
        self.tree.update_stat(slot, |node| {
            node.version = version;
            // Most nodes have no memory allocated for it.
            if node.extra().aversion != aversion {
                node.extra_mut().aversion = aversion;
            }
        });
    }

    /// Makes this the state of a new ensemble at `zxid`: without sessions, ephemeral nodes and members.
    /// `secret` becomes the data of its secret, which counts as unchanged since 1970.
    /// `deleted` gets the path of each ephemeral node.
    pub fn start_new_ensemble(
        &mut self,
        zxid: Zxid,
        secret: Vec<u8>,
        deleted: &mut dyn FnMut(&str),
    ) {
        let stat = node::StatPersisted::created(zxid, WallMs(0), SessionId(0));
        self.tree.secret = Some(secret::Secret { data: secret.into(), stat });
        let sessions = std::mem::take(&mut self.sessions);
        let owners: Vec<_> = self.tree.ephemerals.keys().copied().collect();
        for owner in owners {
            // Without extended types, the owners include the markers of TTL nodes.
            if sessions.contains_key(&owner) || EphemeralKind::of(owner, true).is_session() {
                for path in self.tree.ephemerals(owner) {
                    let _ = self.tree.delete(&path, zxid);
                    deleted(&path);
                }
            }
        }
        self.set_config(b"", Zxid::ZERO, WallMs(0));
        self.last_processed = zxid;
    }

    /// A view of the current state that later writes do not change. Takes constant time.
    #[must_use]
    pub fn freeze(&self) -> FrozenDatabase {
        let tree = &self.tree;
        FrozenDatabase {
            slab: tree.slab.clone(),
            lists: tree.acls.lists().clone(),
            sessions: self.sessions.clone(),
            ephemerals: tree.ephemerals.clone(),
            containers: tree.containers,
            ttls: tree.ttls,
            secret: tree.secret.clone(),
            extended_types: tree.extended_types,
            last_processed: self.last_processed,
            digest: tree.digest(),
            data_size: tree.data_size,
        }
    }
}
