//! Compares a subtree's old and current state, and derives the writes that restore it. No I/O.

use super::nodes::{Nodes, data, paths_of_both};
use std::collections::HashSet;
use zk_admin_api::history::Node;
use zk_protocol::client::{Acl, Perms};
use zk_protocol::ephemeral::EphemeralKind;
use zk_protocol::ids::SessionId;
use zk_protocol::paths::{is_same_or_below, parent};

/// What a restore does with a node.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Delete,
    Change,
    Create,
    /// The kind of the node or of an ancestor differs, and only a create sets a kind.
    Replace,
    /// The node differs, but restoring all of it would delete an ephemeral node.
    Keep,
}

/// A node that differs between the wanted state (`then`) and the current state (`now`).
pub(super) struct Difference<'a> {
    pub(super) path: &'a str,
    pub(super) action: Action,
    pub(super) then: Option<&'a Node>,
    pub(super) now: Option<&'a Node>,
}

/// A write. `now` is what the node must still be.
#[derive(Clone, Copy)]
pub(super) enum Step<'a> {
    Delete {
        now: &'a Node,
    },
    Create {
        then: &'a Node,
        parent_counter: i32,
    },
    SetData {
        then: &'a Node,
        now: &'a Node,
        aversion: i32,
    },
    SetAcl {
        then: &'a Node,
        now: &'a Node,
        version: i32,
    },
    /// For a node whose counter no create of a child raises.
    RaiseCounter {
        counter: i32,
    },
}

pub(super) type PathStep<'a> = (&'a str, Step<'a>);

/// Steps that may share a multi. Quota that a multi frees is available only after it.
pub(super) struct Stage<'a> {
    pub(super) steps: Vec<PathStep<'a>>,
    /// An interruption would leave intact nodes deleted, so the steps need as few multis as possible.
    pub(super) is_replacement: bool,
}

impl<'a> Stage<'a> {
    /// A stage that deletes, children first, and then writes. `deletions` must have parents before
    /// their children.
    fn new(deletions: Vec<PathStep<'a>>, writes: Vec<PathStep<'a>>, is_replacement: bool) -> Self {
        let steps = deletions.into_iter().rev().chain(writes).collect();
        Stage { steps, is_replacement }
    }
}

/// The nodes that differ, and the stages of writes that restore them, in order.
pub(super) struct Plan<'a> {
    pub(super) differences: Vec<Difference<'a>>,
    pub(super) stages: Vec<Stage<'a>>,
}

/// Derives the writes that turn the subtree `root` from the state `now` into the state `then`.
/// Ephemeral nodes are neither created nor deleted. `then` and `now` also have the ancestors of
/// `root`. `then` has the wanted counters and versions.
pub(super) fn plan<'a>(root: &str, then: &'a Nodes, now: &'a Nodes) -> Plan<'a> {
    // Depth first, so that a parent and its first child are created together.
    let paths = paths_of_both(then, now);
    let restorable = |path: &str| then.get(path).filter(|node| !node.kind.is_session());
    let needs_ancestors = restorable(root).is_some();
    let pinned = ancestors_of_ephemerals(now);
    let (mut blocked, mut shrinks) = (HashSet::new(), Vec::new());
    // The root, the deletions and the writes of each replaced subtree.
    let mut replacements = Vec::<(&str, _, Vec<PathStep<'a>>)>::new();
    let (mut differences, mut deletions, mut writes) = (Vec::new(), Vec::new(), Vec::new());
    for path in paths {
        let parent_counter = || then.get(parent(path)).map_or(0, |node| node.counter);
        let (then, now) = (restorable(path), now.get(path));
        let is_blocked =
            now.is_some_and(|now| now.kind.is_session()) || blocked.contains(parent(path));
        blocked.extend(is_blocked.then_some(path));
        if !is_same_or_below(path, root) && (now.is_some() || !needs_ancestors) {
            continue;
        }
        let mut is_replaced =
            replacements.last().is_some_and(|(top, ..)| is_same_or_below(path, top));
        let has_other_kind = then.zip(now).is_some_and(|(then, now)| then.kind != now.kind);
        if has_other_kind && !is_replaced && !is_blocked && !pinned.contains(path) {
            replacements.push((path, Vec::new(), Vec::new()));
            is_replaced = true;
        }
        let (deletions, writes) = match replacements.last_mut() {
            Some((_, deletions, writes)) if is_replaced => (deletions, writes),
            _ => (&mut deletions, &mut writes),
        };
        let mut create = |then: &'a Node| {
            let parent_counter = parent_counter();
            // The create raises the counter too.
            writes.pop_if(|(last, step)| {
                matches!(step, Step::RaiseCounter { .. }) && *last == parent(path)
            });
            writes.push((path, Step::Create { then, parent_counter }));
            writes.extend(
                (then.counter > 0).then_some((path, Step::RaiseCounter { counter: then.counter })),
            );
        };
        // The order matters: the first arms protect ephemeral nodes and their ancestors.
        let action = match (then, now) {
            (Some(_), _) if is_blocked => Action::Keep,
            (None, Some(_)) if pinned.contains(path) => Action::Keep,
            (None, Some(now)) if !is_blocked => {
                deletions.push((path, Step::Delete { now }));
                Action::Delete
            }
            (None, _) => continue,
            (Some(then), None) => {
                create(then);
                Action::Create
            }
            (Some(then), Some(now)) if is_replaced => {
                deletions.push((path, Step::Delete { now }));
                create(then);
                Action::Replace
            }
            (Some(then), Some(now)) => {
                let (steps, is_counter_low) = (updates(then, now), then.counter > now.counter);
                let is_low = is_counter_low || then.aversion > now.aversion;
                if steps.is_empty() && !is_low && !has_other_kind {
                    continue;
                }
                let steps = steps.into_iter().map(|step| (path, step));
                if data(then).len() < data(now).len() {
                    shrinks.extend(steps);
                } else {
                    writes.extend(steps);
                }
                writes.extend(
                    is_counter_low.then_some((path, Step::RaiseCounter { counter: then.counter })),
                );
                if has_other_kind { Action::Keep } else { Action::Change }
            }
        };
        differences.push(Difference { path, action, then, now });
    }
    // The first stage frees quota.
    let mut stages = vec![Stage::new(deletions, shrinks, false)];
    for (_, deletions, writes) in replacements {
        stages.push(Stage::new(deletions, writes, true));
    }
    stages.push(Stage::new(Vec::new(), writes, false));
    stages.retain(|stage| !stage.steps.is_empty());
    Plan { differences, stages }
}

impl<'a> Plan<'a> {
    /// The nodes whose ACL has the right entries after the stages, but too low a version.
    pub(super) fn low_list_versions(&self) -> impl Iterator<Item = (&'a str, &'a Node)> {
        self.differences.iter().filter_map(|difference| {
            let then = difference.then?;
            let version = match difference.action {
                Action::Create | Action::Replace => 0,
                Action::Change => difference.now.filter(|now| now.acl == then.acl)?.aversion,
                Action::Delete | Action::Keep => return None,
            };
            (version < then.aversion).then_some((difference.path, then))
        })
    }

    /// An ephemeral node that prevents the return of an old node, and its session.
    pub(super) fn find_obstacle<'n>(&self, now: &'n Nodes) -> Option<(&'n str, SessionId)> {
        let mut differences = self.differences.iter();
        let kept = differences
            .find(|difference| difference.action == Action::Keep && difference.then.is_some())?
            .path;
        now.iter().find_map(|(path, node)| match node.kind {
            EphemeralKind::Session(session)
                if is_same_or_below(path, kept) || is_same_or_below(kept, path) =>
            {
                Some((path.as_str(), session))
            }
            _ => None,
        })
    }
}

/// The paths that have an ephemeral node below them, so that a restore can't delete them.
fn ancestors_of_ephemerals(nodes: &Nodes) -> HashSet<&str> {
    let mut ancestors = HashSet::new();
    for (path, _) in nodes.iter().filter(|(_, node)| node.kind.is_session()) {
        let mut path = parent(path);
        while ancestors.insert(path) {
            path = parent(path);
        }
    }
    ancestors
}

/// The steps that give an existing node its old data and ACL, in a safe order. Each step expects
/// the version that the step before it leaves.
fn updates<'a>(then: &'a Node, now: &'a Node) -> Vec<Step<'a>> {
    // Private data must never be stored under a public list.
    let is_public = |acl: &Acl| acl.id.scheme == "world" && acl.perms.allows(Perms::READ);
    let is_acl_first = then.acl != now.acl && !then.acl.iter().any(is_public);
    let sets_data = then.data != now.data || then.version > now.version;
    let after = |now: i32, wanted: i32, is_set: bool| match is_set {
        true if wanted > 0 => wanted.max(now.wrapping_add(1)),
        _ => now.wrapping_add(is_set.into()),
    };
    let aversion = after(now.aversion, then.aversion, is_acl_first);
    let version = after(now.version, then.version, sets_data && !is_acl_first);
    let steps = [
        is_acl_first.then_some(Step::SetAcl { then, now, version }),
        sets_data.then_some(Step::SetData { then, now, aversion }),
        (then.acl != now.acl && !is_acl_first).then_some(Step::SetAcl { then, now, version }),
    ];
    steps.into_iter().flatten().collect()
}
