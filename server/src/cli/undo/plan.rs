//! Compares a subtree's old and current state, and derives the writes that restore it. No I/O.

use super::nodes::Nodes;
use crate::history::items::Node;
use crate::proto::{Acl, Perms};
use crate::tree::paths::{is_same_or_below, parent};
use std::collections::HashSet;

/// What has happened to a node since the moment.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Status {
    Added,
    Changed,
    Deleted,
    /// The node differs, but restoring it would delete an ephemeral node.
    Kept,
}

pub(super) struct Difference<'a> {
    pub(super) path: &'a str,
    pub(super) status: Status,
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
    },
    /// For a node whose counter no create of a child raises.
    RaiseCounter {
        then: &'a Node,
    },
}

pub(super) struct Plan<'a> {
    pub(super) differences: Vec<Difference<'a>>,
    pub(super) steps: Vec<(&'a str, Step<'a>)>,
}

/// `then` and `now` also have the ancestors of `root`. The counters in `then` are the highest since.
pub(super) fn plan<'a>(root: &str, then: &'a Nodes, now: &'a Nodes) -> Plan<'a> {
    let added = now.keys().filter(|path| !then.contains_key(*path));
    let mut paths: Vec<&str> = then.keys().chain(added).map(String::as_str).collect();
    // Depth first, so that a parent and its first child are created together.
    paths.sort_by(|a, b| a.split('/').cmp(b.split('/')));
    let restorable = |path: &str| then.get(path).filter(|node| !node.kind.is_session());
    let needs_ancestors = restorable(root).is_some();
    let pinned = ancestors_of_ephemerals(now);
    let (mut blocked, mut replaced) = (HashSet::new(), HashSet::new());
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
        let mut create = |then: &'a Node| {
            let parent_counter = parent_counter();
            writes.pop_if(|(last, step)| {
                matches!(step, Step::RaiseCounter { .. }) && *last == parent(path)
            });
            writes.push((
                path,
                Step::Create {
                    then,
                    parent_counter,
                },
            ));
            writes.extend((then.counter > 0).then_some((path, Step::RaiseCounter { then })));
        };
        let status = match (then, now) {
            (Some(_), _) if is_blocked => Status::Kept,
            (None, Some(_)) if pinned.contains(path) => Status::Kept,
            (None, Some(now)) if !is_blocked => {
                deletions.push((path, Step::Delete { now }));
                Status::Added
            }
            (None, _) => continue,
            (Some(then), None) => {
                create(then);
                Status::Deleted
            }
            // Only a create sets the kind.
            (Some(then), Some(now))
                if replaced.contains(parent(path))
                    || (then.kind != now.kind && !pinned.contains(path)) =>
            {
                replaced.insert(path);
                deletions.push((path, Step::Delete { now }));
                create(then);
                Status::Changed
            }
            (Some(then), Some(now)) => match updates(then, now) {
                steps if steps.is_empty() && then.kind == now.kind => continue,
                steps if steps.is_empty() => Status::Kept,
                steps => {
                    writes.extend(steps.into_iter().map(|step| (path, step)));
                    Status::Changed
                }
            },
        };
        differences.push(Difference {
            path,
            status,
            then,
            now,
        });
    }
    // Deletions come first, because they free quota.
    let steps = deletions.into_iter().rev().chain(writes).collect();
    Plan { differences, steps }
}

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

fn updates<'a>(then: &'a Node, now: &'a Node) -> Vec<Step<'a>> {
    // Private data must never be stored under a public list.
    let is_public = |acl: &Acl| acl.id.scheme == "world" && acl.perms.allows(Perms::READ);
    let is_acl_first = then.acl != now.acl && !then.acl.iter().any(is_public);
    let aversion = now.aversion.wrapping_add(is_acl_first.into());
    let steps = [
        is_acl_first.then_some(Step::SetAcl { then, now }),
        (then.data != now.data).then_some(Step::SetData {
            then,
            now,
            aversion,
        }),
        (then.acl != now.acl && !is_acl_first).then_some(Step::SetAcl { then, now }),
        (then.counter > now.counter).then_some(Step::RaiseCounter { then }),
    ];
    steps.into_iter().flatten().collect()
}
