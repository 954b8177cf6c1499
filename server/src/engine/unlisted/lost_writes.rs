//! Tells whether a leader's snapshot continues the observer's tree.
//!
//! In one history, a node's last change up to some zxid is the same on every server. So if the leader's
//! node has not changed since that zxid and is older than the observer's, a write was lost. A lost write
//! does not show if its node, or for a creation the parent's list of children, has changed again since.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use zk_protocol::ids::Zxid;
use zk_tree::{NodeRef, Tree};

/// An ensemble loses its newest writes, so the newest nodes are enough.
const NODES_MAX: usize = 1000;

/// What a node's last writes have left.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Changes {
    data: Zxid,
    children: Zxid,
    /// Old releases of Apache's server can lose `children` in a restart, but not these.
    child_counts: (i32, usize),
}

impl Changes {
    fn of(node: NodeRef<'_>) -> Self {
        let stat = node.stat_persisted();
        Changes {
            data: stat.mzxid,
            children: stat.pzxid,
            child_counts: (stat.cversion, node.num_children()),
        }
    }

    fn are_before(self, own: Changes) -> bool {
        self.data < own.data
            || (self.children < own.children && self.child_counts != own.child_counts)
    }
}

/// The most recently changed nodes.
#[derive(Default)]
pub(super) struct LastWrites(Vec<(String, Changes)>);

impl LastWrites {
    /// Leaves out nodes with changes after `committed`, which a leader may lack.
    pub(super) fn of(tree: &Tree, committed: Zxid) -> Self {
        let mut newest = BinaryHeap::new();
        let mut open = Vec::from_iter(tree.get("/").map(|root| root.children()));
        let mut visit = |node: NodeRef<'_>| {
            let stat = node.stat_persisted();
            let last = stat.mzxid.max(stat.pzxid);
            let is_newer = newest.len() < NODES_MAX
                || newest.peek().is_some_and(|Reverse((oldest, _, _))| last > *oldest);
            if last <= committed && is_newer {
                newest.push(Reverse((last, node.path(), Changes::of(node))));
                if newest.len() > NODES_MAX {
                    newest.pop();
                }
            }
        };
        tree.get("/").into_iter().for_each(&mut visit);
        while let (is_top, Some(children)) = (open.len() == 1, open.last_mut()) {
            match children.next() {
                // Each server writes some of those nodes by itself.
                Some(child) if is_top && child.path() == "/zookeeper" => {}
                Some(child) => {
                    open.push(child.children());
                    visit(child);
                }
                None => drop(open.pop()),
            }
        }
        LastWrites(newest.into_iter().map(|Reverse((_, path, zxids))| (path, zxids)).collect())
    }

    /// A node that is older in the leader's tree.
    pub(super) fn find_lost_in(self, leaders: &Tree) -> Option<String> {
        let is_older = |(path, own): &(String, Changes)| {
            leaders.get(path).is_some_and(|node| Changes::of(node).are_before(*own))
        };
        self.0.into_iter().find(is_older).map(|(path, _)| path)
    }
}
