//! The state that a restore aims at: that of the moment, or the present with what an accident took.
//! It has no version or sequence counter that clients have seen since with another meaning. No I/O.

use super::accidents::Change;
use super::authors::{Author, ENSEMBLE};
use super::culprit::Culprit;
use super::later_writes::LaterWrites;
use super::nodes::{Nodes, data, has_same_content, paths_of_both, raise_counter, replay};
use super::timeline::{Gap, Visitor};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use zk_admin_api::history::{Item, Node};
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::ids::SessionId;
use zk_protocol::moment::{Position, Range};
use zk_protocol::paths::parent;
use zk_protocol::txn::{Txn, TxnEntry};
use zk_protocol::used_versions::{UsedVersions, VersionedNode, Versions};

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
    pub(super) later_writes: LaterWrites,
    culprit: Culprit,
    /// With a named culprit, the paths that return to the past. All other nodes follow the history.
    taken: BTreeSet<String>,
    /// Whether the culprit has destroyed anything, even only an ephemeral node.
    has_victim: bool,
    /// The overwritten nodes as the culprit has left them, unless another client wrote in between.
    left: Nodes,
    /// The paths that exist now, and did not at the moment.
    added: HashSet<String>,
    /// Only for paths of `nodes`.
    used: HashMap<String, UsedVersions>,
    /// The ephemeral nodes that exist.
    owners: HashMap<String, SessionId>,
}

impl Goal {
    pub(super) fn new(nodes: Nodes, now: &Nodes, culprit: Culprit) -> Self {
        let added = now.keys().filter(|path| !nodes.contains_key(*path)).cloned().collect();
        Goal { owners: owners(&nodes), added, nodes, culprit, ..Goal::default() }
    }

    /// Whether the options name a culprit that has taken nothing.
    pub(super) fn is_innocent(&self) -> bool {
        self.culprit.is_named() && !self.has_victim
    }

    /// Whether a node of the goal stays as it was, whatever is written to it later.
    fn is_held(&self, path: &str) -> bool {
        !self.culprit.is_named() || self.taken.contains(path)
    }

    fn has_taken_below(&self, path: &str) -> bool {
        let prefix = format!("{path}/");
        self.taken.range(prefix.clone()..).next().is_some_and(|next| next.starts_with(&prefix))
    }

    /// Applies a change to a node that is not held. Holds the node as it was if the culprit destroys
    /// it, or if the return of a taken node needs it as an ancestor.
    fn follow(&mut self, entry: TxnEntry<'static>, is_selected: bool) {
        let Some(change) = Change::replay(&mut self.nodes, Item::Change(entry)) else { return };
        let victim = change.victim().filter(|_| is_selected);
        self.has_victim |= victim.is_some();
        let is_victim = victim.is_some_and(|node| !node.kind.is_session());
        let is_ancestor = change.after.is_none() && self.has_taken_below(&change.path);
        if let Some(before) = change.before.filter(|_| is_victim || is_ancestor) {
            self.nodes.insert(change.path.clone(), before);
            self.left.extend(change.after.map(|after| (change.path.clone(), after)));
            self.taken.insert(change.path);
        }
    }

    /// Records which ephemeral nodes exist, and which ones another session deletes in the accident.
    fn track_ephemerals(&mut self, txn: &Txn<'_>, session: SessionId, is_selected: bool) {
        match txn {
            Txn::Create { path, ephemeral: true, .. } => {
                self.owners.insert(path.to_string(), session);
            }
            Txn::Delete { path } => {
                if let Some(owner) = self.owners.remove(&**path)
                    && owner != session
                    && (is_selected || !self.culprit.is_named())
                {
                    self.lost_ephemerals.entry(owner).or_default().push(path.to_string());
                }
            }
            _ => {}
        }
    }

    fn visit_change(&mut self, entry: TxnEntry<'static>) {
        let TxnEntry { header, txn, .. } = &entry;
        let (session, at) = (header.client_id, Position { zxid: header.zxid, time: header.time });
        let path = txn.path().unwrap_or_default().to_owned();
        let (is_deletion, created) = (matches!(txn, Txn::Delete { .. }), txn.created());
        let is_selected = created.is_none() && self.culprit.selects(session, at, is_deletion);
        let used = UsedVersions::of_operation(txn).map(|(_, versions)| versions);
        if let Some((_, counter)) = created {
            raise_counter(&mut self.nodes, parent(&path), counter);
        }
        self.track_ephemerals(txn, session, is_selected);

        if !self.is_held(&path) {
            self.follow(entry, is_selected);
        } else if is_selected && self.later_writes.has_writers(&path) {
            self.left.remove(&path);
        } else if is_selected {
            replay(&mut self.left, Item::Change(entry));
        }
        if !self.is_held(&path) {
            return;
        }
        self.mark_used(&path, used.unwrap_or_default());
        // A node that exists now may be back through an undo, and is still its first writer's.
        if is_deletion && !self.nodes.contains_key(&path) && !self.added.contains(&path) {
            self.later_writes.forget(&path);
        } else {
            if is_selected {
                self.later_writes.blame(&path, Author { session, at }, is_deletion);
            }
            let is_foreign = !is_selected && session != ENSEMBLE;
            self.later_writes.add(&path, is_foreign.then_some(Author { session, at }), is_deletion);
        }
    }

    /// Completes the goal with the current nodes `now`. Chooses each node's versions, and forgets
    /// the lost ephemeral nodes that their sessions have created again.
    pub(super) fn finish(&mut self, now: &Nodes) {
        self.observe(now);
        for path in &self.taken {
            if let (Some(then), Some(now)) = (self.nodes.get(path), now.get(path))
                && is_between(self.left.get(path), then, now)
            {
                self.later_writes.mark_as_left(path);
            }
        }
        for (path, used) in self.used.drain() {
            let Some(node) = self.nodes.get_mut(&path) else { continue };
            let Versions { data: version, acl } = choose_versions(node, used, now.get(&path));
            node.aversion = acl;
            if version != node.version {
                self.old_versions.insert(path, std::mem::replace(&mut node.version, version));
            }
        }
        self.lost_ephemerals.retain(|session, paths| {
            paths.retain(|path| {
                now.get(path).is_none_or(|node| node.kind != EphemeralKind::Session(*session))
            });
            paths.sort();
            paths.dedup();
            !paths.is_empty()
        });
    }

    /// Records versions that clients may have seen at `path`, if the goal has that node.
    fn mark_used(&mut self, path: &str, versions: UsedVersions) {
        if !versions.is_empty() && self.nodes.contains_key(path) {
            self.used.entry(path.to_owned()).or_default().add(versions);
        }
    }

    /// Takes the nodes that are not held, the sequence counters and the used versions from a later
    /// state. This covers transactions that were not visited, such as those in a gap.
    fn observe(&mut self, later: &Nodes) {
        let gone =
            self.nodes.keys().filter(|path| !self.is_held(path) && !later.contains_key(*path));
        for path in Vec::from_iter(gone.cloned()) {
            if self.has_taken_below(&path) {
                self.taken.insert(path);
            } else {
                self.nodes.remove(&path);
            }
        }
        for (path, node) in later {
            if !self.is_held(path) {
                self.nodes.insert(path.clone(), node.clone());
                continue;
            }
            raise_counter(&mut self.nodes, path, node.counter);
            let Some(old) = self.nodes.get(path) else { continue };
            self.mark_used(path, UsedVersions::of_later_node(versioned(old), versioned(node)));
        }
    }
}

impl Visitor for Goal {
    fn visit(&mut self, item: Item) {
        match item {
            Item::Counter(path, counter) => raise_counter(&mut self.nodes, &path, counter),
            Item::Closed(session) => {
                self.lost_ephemerals.remove(&session);
                self.later_writes.close(session);
            }
            Item::Change(entry) => self.visit_change(entry),
            _ => {}
        }
    }

    /// Records the gap. An ephemeral node that vanished in the gap counts as lost, because it is
    /// unknown who deleted it.
    fn skip(&mut self, Gap { from, to, .. }: Gap) {
        self.gaps.push(Range { from, to: to.position });
        self.observe(&to.nodes);
        for path in paths_of_both(&self.nodes, &to.nodes) {
            match (self.nodes.get(path), to.nodes.get(path)) {
                (Some(held), Some(later)) if has_same_content(held, later) => {}
                (_, later) => self.later_writes.add_in_gap(path, later.is_none()),
            }
        }
        for (path, owner) in std::mem::replace(&mut self.owners, owners(&to.nodes)) {
            if self.owners.get(&path) != Some(&owner) {
                self.lost_ephemerals.entry(owner).or_default().push(path);
            }
        }
    }
}

/// Whether `now` is a state on a restore's way from `left` to `then`. It writes a node's data and its
/// ACL apart, and creates a very large node empty.
fn is_between(left: Option<&Node>, then: &Node, now: &Node) -> bool {
    let has_known_data = [data(then), left.map_or(&[][..], data)].contains(&data(now));
    has_known_data && (now.acl == then.acl || left.is_some_and(|left| now.acl == left.acl))
}

/// The session of each ephemeral node, by path.
fn owners(nodes: &Nodes) -> HashMap<String, SessionId> {
    let owned = nodes.iter().filter_map(|(path, node)| match node.kind {
        EphemeralKind::Session(owner) => Some((path.clone(), owner)),
        _ => None,
    });
    owned.collect()
}

fn versioned(node: &Node) -> VersionedNode {
    VersionedNode {
        czxid: node.czxid,
        versions: Versions { data: node.version, acl: node.aversion },
    }
}

/// The data version and the ACL version that the restored node `then` gets, given the versions
/// `used` since. If the current node `now` has the old content and the highest version so far, it
/// keeps that version and needs no write.
fn choose_versions(then: &Node, used: UsedVersions, now: Option<&Node>) -> Versions {
    let mut chosen = used.raise(versioned(then).versions);
    let Some(now) = now else {
        return chosen;
    };
    let is_highest =
        |version, old: i32, used: Option<i32>| used.is_some_and(|used| version >= old.max(used));
    if now.data == then.data && is_highest(now.version, then.version, used.data) {
        chosen.data = now.version;
    }
    if now.acl == then.acl && is_highest(now.aversion, then.aversion, used.acl) {
        chosen.acl = now.aversion;
    }
    chosen
}
