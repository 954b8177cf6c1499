//! The state that a restore aims at: that of the moment, but with no version or sequence counter that
//! clients have seen since with another meaning. No I/O.

use super::nodes::{Nodes, raise_counter};
use super::timeline::{Gap, Visitor};
use std::collections::{BTreeMap, HashMap};
use zk_admin_api::history::Item;
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::ids::SessionId;
use zk_protocol::moment::Range;
use zk_protocol::paths::parent;
use zk_protocol::txn::{Txn, TxnEntry};

/// Visits everything after the moment, and then the current nodes.
#[derive(Default)]
pub(super) struct Goal {
    pub(super) nodes: Nodes,
    /// The versions of the moment, for the nodes that have a higher one in `nodes`.
    pub(super) old_versions: BTreeMap<String, i32>,
    /// Ephemeral nodes that were deleted without their session, which may still rely on them.
    pub(super) lost_ephemerals: HashMap<SessionId, Vec<String>>,
    /// The numbers that were used in these gaps are unknown.
    pub(super) gaps: Vec<Range>,
    /// The highest versions of data and list that a path of `nodes` got after the moment.
    used: HashMap<String, [Option<i32>; 2]>,
    /// The ephemeral nodes that exist.
    owners: HashMap<String, SessionId>,
}

impl Goal {
    pub(super) fn new(nodes: Nodes) -> Self {
        Goal { owners: owners(&nodes), nodes, ..Goal::default() }
    }

    pub(super) fn finish(&mut self, now: &Nodes) {
        self.observe(now);
        for (path, [data, list]) in self.used.drain() {
            let (Some(node), now) = (self.nodes.get_mut(&path), now.get(&path)) else { continue };
            let version = choose_version(
                node.version,
                data,
                now.filter(|it| it.data == node.data).map(|it| it.version),
            );
            node.aversion = choose_version(
                node.aversion,
                list,
                now.filter(|it| it.acl == node.acl).map(|it| it.aversion),
            );
            if version != node.version {
                self.old_versions.insert(path, std::mem::replace(&mut node.version, version));
            }
        }
        self.lost_ephemerals.retain(|session, paths| {
            paths.retain(|path| {
                now.get(path).is_none_or(|it| it.kind != EphemeralKind::Session(*session))
            });
            paths.sort();
            paths.dedup();
            !paths.is_empty()
        });
    }

    fn mark_used(&mut self, path: &str, versions: [Option<i32>; 2]) {
        if versions != [None, None] && self.nodes.contains_key(path) {
            let used = self.used.entry(path.to_owned()).or_default();
            *used = [used[0].max(versions[0]), used[1].max(versions[1])];
        }
    }

    /// Learns from a later state what the transactions before it would have shown.
    fn observe(&mut self, later: &Nodes) {
        for (path, node) in later {
            raise_counter(&mut self.nodes, path, node.counter);
            let Some(old) = self.nodes.get(path) else { continue };
            let if_new = |then, now| ((old.czxid, then) != (node.czxid, now)).then_some(now);
            // Each node begins with version 0 of its list. Avoiding it would cost a transaction for each.
            let list = if_new(old.aversion, node.aversion).filter(|it| *it != 0);
            self.mark_used(path, [if_new(old.version, node.version), list]);
        }
    }
}

impl Visitor for Goal {
    fn visit(&mut self, item: Item) {
        match item {
            Item::Counter(path, counter) => raise_counter(&mut self.nodes, &path, counter),
            Item::Closed(session) => drop(self.lost_ephemerals.remove(&session)),
            Item::Change(TxnEntry { header, txn, .. }) => {
                if let Some((path, counter)) = txn.created() {
                    raise_counter(&mut self.nodes, parent(path), counter);
                    self.mark_used(path, [Some(0), None]);
                }
                match txn {
                    Txn::SetData { path, version, .. } => {
                        self.mark_used(&path, [Some(version), None])
                    }
                    Txn::SetAcl { path, version, .. } => {
                        self.mark_used(&path, [None, Some(version)])
                    }
                    Txn::Create { path, ephemeral: true, .. } => {
                        self.owners.insert(path.into(), header.client_id);
                    }
                    Txn::Delete { path } => {
                        if let Some(owner) = self.owners.remove(&*path)
                            && owner != header.client_id
                        {
                            self.lost_ephemerals.entry(owner).or_default().push(path.into());
                        }
                    }
                    _ => {}
                }
            }
            _ => {}
        }
    }

    fn skip(&mut self, Gap { from, to, .. }: Gap) {
        self.gaps.push(Range { from, to: to.position });
        self.observe(&to.nodes);
        for (path, owner) in std::mem::replace(&mut self.owners, owners(&to.nodes)) {
            if self.owners.get(&path) != Some(&owner) {
                self.lost_ephemerals.entry(owner).or_default().push(path);
            }
        }
    }
}

fn owners(nodes: &Nodes) -> HashMap<String, SessionId> {
    let owned = nodes.iter().filter_map(|(path, node)| match node.kind {
        EphemeralKind::Session(owner) => Some((path.clone(), owner)),
        _ => None,
    });
    owned.collect()
}

/// Prefers the version of the moment, because applications store it. `unchanged` is the current
/// version, if the node has the old content and so needs no write.
fn choose_version(old: i32, used: Option<i32>, unchanged: Option<i32>) -> i32 {
    match (used, unchanged) {
        (None, _) => old,
        (Some(used), Some(current)) if current >= old.max(used) => current,
        (Some(used), _) => old.max(used.saturating_add(1)),
    }
}
