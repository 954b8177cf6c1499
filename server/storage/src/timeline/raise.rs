//! Keeps the sequence numbers and versions of a restored tree from repeating those of the history
//! after its moment. Clients of the old ensemble may reconnect, and still know them.

use std::collections::HashMap;
use zk_protocol::client::OpCode;
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::paths;
use zk_protocol::txn::Txn;
use zk_protocol::used_versions::{UsedVersions, VersionedNode, Versions};
use zk_tree::{Database, StatPersisted};

/// How many versions and sequence numbers a node is taken to have used in a history that nobody knows.
const UNKNOWN_CHANGES: i32 = 100_000_000;

/// What a path was given after the moment.
#[derive(Clone, Copy)]
pub(super) struct Later {
    counter: Option<i32>,
    versions: UsedVersions,
}

/// Raises the sequence counters as it reads the later history, and the versions at its end.
pub(super) struct Raiser<'a> {
    database: &'a mut Database,
    /// Only for paths that the restored tree has.
    used: HashMap<Box<str>, UsedVersions>,
}

impl<'a> Raiser<'a> {
    pub(super) fn new(database: &'a mut Database) -> Self {
        Raiser { database, used: HashMap::new() }
    }

    pub(super) fn add_transaction(&mut self, txn: &Txn) {
        if let Txn::Multi { txns } = txn
            && txns.iter().all(|(op, _)| *op != OpCode::ERROR)
        {
            return txns.iter().for_each(|(_, txn)| self.add_transaction(txn));
        }

        if let Some((path, cversion)) = txn.created()
            && let Some((parent, _)) = paths::split(path)
        {
            self.database.raise_sequence_counter(parent, cversion);
        }
        if let Some((path, versions)) = UsedVersions::of_operation(txn) {
            self.add(path, Later { counter: None, versions });
        }
    }

    /// Takes each of the clients' nodes to have been written [`UNKNOWN_CHANGES`] times.
    pub(super) fn add_unknown_history(&mut self) {
        let nodes = self.database.tree.get("/").into_iter().flat_map(|root| root.subtree());
        let nodes = Vec::from_iter(nodes.map(|node| (node.path(), node.stat_persisted())));
        // Clients see twice the counter as `cversion`, which must not overflow.
        let skip = |number: i32| match number.checked_add(UNKNOWN_CHANGES) {
            Some(skipped) if skipped < i32::MAX / 2 => skipped,
            _ => number,
        };
        for (path, own) in nodes {
            let (version, cversion) = (skip(own.version), skip(own.cversion));
            let later = StatPersisted { version, cversion, aversion: skip(own.aversion), ..own };
            if !paths::is_same_or_below(&path, "/zookeeper")
                && let Some(later) = self.compare(&path, &later)
            {
                self.add(&path, later);
            }
        }
    }

    /// The changes that a node of a later snapshot shows.
    pub(super) fn compare(&self, path: &str, later: &StatPersisted) -> Option<Later> {
        let own = self.database.tree.get(path)?.stat_persisted();
        let counter = (later.cversion > own.cversion.max(0)).then_some(later.cversion);
        let versions = UsedVersions::of_later_node(versioned(&own), versioned(later));
        (counter.is_some() || !versions.is_empty()).then_some(Later { counter, versions })
    }

    /// Raises the path's sequence counter at once, and notes its later versions for
    /// [`Raiser::raise_versions`].
    pub(super) fn add(&mut self, path: &str, later: Later) {
        if let Some(counter) = later.counter {
            self.database.raise_sequence_counter(path, counter);
        }
        if self.database.tree.get(path).is_some() {
            self.used.entry(paths::canonical(path).into()).or_default().add(later.versions);
        }
    }

    /// Raises each restored node's versions beyond those that the later history has used. Skips the
    /// configuration node and sessions' ephemeral nodes. Returns the number of changed nodes.
    pub(super) fn raise_versions(self) -> usize {
        let mut count = 0;
        for (path, used) in self.used {
            let Some(own) = self.database.tree.get(&path).map(|node| node.stat_persisted()) else {
                continue;
            };
            let is_restored = &*path != paths::CONFIG_NODE
                && !EphemeralKind::of(own.ephemeral_owner, true).is_session();
            let old = versioned(&own).versions;
            let new = used.raise(old);
            if is_restored && new != old {
                self.database.set_versions(&path, new.data, new.acl);
                count += 1;
            }
        }
        count
    }
}

fn versioned(stat: &StatPersisted) -> VersionedNode {
    VersionedNode {
        czxid: stat.czxid,
        versions: Versions { data: stat.version, acl: stat.aversion },
    }
}
