//! Keeps the sequence numbers and versions of a restored tree from repeating those of the history
//! after its moment. Clients of the old ensemble may reconnect, and still know them.

use std::collections::HashMap;
use zk_protocol::client::OpCode;
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::ids::Zxid;
use zk_protocol::paths;
use zk_protocol::txn::Txn;
use zk_tree::{Database, StatPersisted};

/// What a path was given after the moment.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Later {
    counter: Option<i32>,
    version: Option<i32>,
    aversion: Option<i32>,
}

pub(super) struct Raiser<'a> {
    pub(super) database: &'a mut Database,
    pub(super) moment: Zxid,
    pub(super) keeps_versions: bool,
    /// The nodes with a raised version, each with its `aversion` at the moment.
    pub(super) raised: HashMap<Box<str>, i32>,
}

impl Raiser<'_> {
    pub(super) fn add_transaction(&mut self, txn: &Txn) {
        let none = Later::default();
        if let Some((path, cversion)) = txn.created()
            && let Some((parent, _)) = paths::split(path)
        {
            self.database.raise_sequence_counter(parent, cversion);
            self.raise(path, Later { version: Some(0), aversion: Some(0), ..none });
        }
        match txn {
            Txn::SetData { path, version, .. } => {
                self.raise(path, Later { version: Some(*version), ..none });
            }
            Txn::SetAcl { path, version, .. } => {
                self.raise(path, Later { aversion: Some(*version), ..none });
            }
            Txn::Multi { txns } if txns.iter().all(|(op, _)| *op != OpCode::ERROR) => {
                txns.iter().for_each(|(_, txn)| self.add_transaction(txn));
            }
            _ => {}
        }
    }

    /// The changes that a node of a later snapshot shows.
    pub(super) fn compare(&self, path: &str, stat: &StatPersisted) -> Option<Later> {
        let own = self.database.tree.get(path)?.stat_persisted();
        let aversion = self.raised.get(path).copied().unwrap_or(own.aversion);
        let has_new_acl = stat.czxid > self.moment || stat.aversion != aversion;
        let later = Later {
            counter: (stat.cversion > own.cversion.max(0)).then_some(stat.cversion),
            version: (stat.mzxid > self.moment).then_some(stat.version),
            aversion: has_new_acl.then_some(stat.aversion),
        };
        (later != Later::default()).then_some(later)
    }

    pub(super) fn raise(&mut self, path: &str, later: Later) {
        if let Some(counter) = later.counter {
            self.database.raise_sequence_counter(path, counter);
        }
        let Some(own) = self.database.tree.get(path).map(|node| node.stat_persisted()) else {
            return;
        };
        let is_restored = path != paths::CONFIG_NODE
            && !EphemeralKind::of(own.ephemeral_owner, true).is_session();
        let above =
            |own: i32, later: Option<i32>| later.map_or(own, |it| own.max(it.saturating_add(1)));
        let new = (above(own.version, later.version), above(own.aversion, later.aversion));
        if is_restored && !self.keeps_versions && new != (own.version, own.aversion) {
            self.database.set_versions(path, new.0, new.1);
            self.raised.entry(paths::canonical(path).into()).or_insert(own.aversion);
        }
    }
}
